#include "lib/formats/libvirt_metadata.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

/* Devices are identified by what the guest knows them by, so that devices can be added to the XML and removed. */
static const struct {
	const char *list, *id;
} devices[] = {{"disks", "vdev"}, {"nics", "mac"}};

/* Returns the changes that turn `have` into `want`, with null for members to remove; or NULL if there are none. */
static json_t *diff_json_object(const json_t *want, const json_t *have)
{
	json_t *rest = json_object(), *value;
	const char *key;

	json_object_foreach ((json_t *)want, key, value) {
		if (!json_equal(value, json_object_get(have, key)))
			json_object_set(rest, key, value);
	}
	json_object_foreach ((json_t *)have, key, value) {
		if (!json_object_get(want, key))
			json_object_set_new(rest, key, json_null());
	}
	if (json_object_size(rest) > 0)
		return rest;
	json_decref(rest);
	return NULL;
}

static const char *spec_json_device_id(const json_t *object, const char *id)
{
	const char *text = json_string_value(json_object_get(object, id));

	return text ? text : "";
}

/* The same for lists: an object with the changes of each device. NULL unless both have the same devices in the same
 * order. */
static json_t *diff_json_device_list(const json_t *want, const json_t *have, const char *id)
{
	json_t *rest = json_object();

	if (json_array_size(want) != json_array_size(have)) {
		json_decref(rest);
		return NULL;
	}
	for (size_t i = 0; i < json_array_size(want); i++) {
		const json_t *a = json_array_get(want, i), *b = json_array_get(have, i);
		json_t *one = NULL;
		if (strcmp(spec_json_device_id(a, id), spec_json_device_id(b, id)) != 0) {
			json_decref(rest);
			return NULL;
		}
		one = diff_json_object(a, b);
		if (one)
			json_object_set_new(rest, spec_json_device_id(a, id), one);
	}
	return rest;
}

char *libvirt__spec_diff_json(const Gantry__DomainSpec *want, const Gantry__DomainSpec *have)
{
	json_t *a = pbjson_from_message(&want->base, false), *b = pbjson_from_message(&have->base, false);
	json_t *lists = json_object();
	char *text = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(devices); i++) {
		json_t *rest = diff_json_device_list(json_object_get(a, devices[i].list),
						     json_object_get(b, devices[i].list), devices[i].id);
		if (!rest)
			continue;
		if (json_object_size(rest) > 0)
			json_object_set(lists, devices[i].list, rest);
		json_decref(rest);
		json_object_del(a, devices[i].list);
		json_object_del(b, devices[i].list);
	}
	json_t *rest = diff_json_object(a, b);
	if (!rest)
		rest = json_object();
	json_object_update(rest, lists);
	if (json_object_size(rest) > 0)
		text = json_dumps(rest, JSON_COMPACT | JSON_SORT_KEYS);
	json_decref(rest);
	json_decref(lists);
	json_decref(a);
	json_decref(b);
	return text;
}

static void merge_json_patch(json_t *object, const json_t *rest)
{
	const char *key;
	json_t *value;

	json_object_foreach ((json_t *)rest, key, value) {
		if (json_is_null(value))
			json_object_del(object, key);
		else
			json_object_set(object, key, value);
	}
}

/* Applies the changes of devices that still exist, and removes them from `rest`. */
static void apply_metadata_device_diffs(json_t *spec, json_t *rest)
{
	for (size_t i = 0; i < ARRAY_SIZE(devices); i++) {
		json_t *changes = json_object_get(rest, devices[i].list),
		       *list = json_object_get(spec, devices[i].list);
		if (!json_is_object(changes))
			continue;
		for (size_t k = 0; k < json_array_size(list); k++) {
			json_t *device = json_array_get(list, k),
			       *change = json_object_get(changes, spec_json_device_id(device, devices[i].id));
			if (json_is_object(change))
				merge_json_patch(device, change);
		}
		json_object_del(rest, devices[i].list);
	}
}

int libvirt__apply_metadata_to_spec(struct foreign_reader *r, const xmlNode *domain)
{
	const xmlNode *metadata = xmlfile__child(domain, "metadata"), *ours = xmlfile__child(metadata, LIBVIRT_ELEMENT);
	ProtobufCMessage *message = NULL;

	if (!ours || !ours->ns || strcmp((const char *)ours->ns->href, LIBVIRT_NAMESPACE) != 0)
		return 0;
	_cleanup_free_ char *text = xmlfile__text(ours);
	json_t *rest = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
	if (!json_is_object(rest)) {
		json_decref(rest);
		return xmlfile__fail(r, ours,
				     "<metadata>: gantry's part is damaged; remove it, or export the domain again");
	}
	json_t *spec = pbjson_from_message(&r->spec->base, false);
	apply_metadata_device_diffs(spec, rest);
	merge_json_patch(spec, rest);
	struct err err = {0};
	int rc = pbjson_to_message(spec, &gantry__domain_spec__descriptor, &message, &err);
	json_decref(spec);
	json_decref(rest);
	if (rc < 0)
		return xmlfile__fail(r, ours,
				     "<metadata>: gantry's part is damaged: %s; remove it, or export the domain again",
				     err.text);
	gantry__domain_spec__free_unpacked(r->spec, NULL);
	r->spec = (Gantry__DomainSpec *)message;
	return 0;
}
