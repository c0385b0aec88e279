#include "api/httpd/domain_patch.h"

#include <errno.h>
#include <string.h>

#include "api/httpd/domain_config.h"
#include "lib/cluster/domain_etag.h"
#include "lib/cluster/next_spec.h"
#include "api/httpd/object_patch.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

json_t *domain_patch_spec_to_json(const Gantry__Domain *d)
{
	Gantry__DomainSpec *spec = next_spec_of_domain(d);
	json_t *json = pbjson_from_message(&spec->base, true);

	gantry__domain_spec__free_unpacked(spec, NULL);
	return json;
}

json_t *domain_patch_ha_policy_to_json(const Gantry__Domain *d)
{
	return d->policy ? pbjson_from_message(&d->policy->base, true) : json_null();
}

/* Depth: that of the messages, as what they do not have is refused behind it. */
json_t *patch_merge_json(json_t *target, const json_t *patch)
{
	const char *key;
	json_t *value;

	if (!json_is_object(patch)) {
		json_decref(target);
		return json_deep_copy(patch);
	}
	if (!json_is_object(target)) {
		json_decref(target);
		target = json_object();
	}
	json_object_foreach ((json_t *)patch, key, value) {
		if (json_is_null(value))
			json_object_del(target, key);
		else
			json_object_set_new(target, key,
					    patch_merge_json(json_incref(json_object_get(target, key)), value));
	}
	return target;
}

static int merge_patch_into_protobuf(json_t *is, const json_t *patch, const ProtobufCMessageDescriptor *kind, void *ret,
				     struct err *err)
{
	json_t *whole = patch_merge_json(is, patch);
	int rc = pbjson_to_message(whole, kind, ret, err);

	json_decref(whole);
	return rc;
}

/* maxmem and maxvcpus that equal memory and vcpus were not set: they keep following them. */
static void update_implicit_maxmem_maxvcpus(Gantry__DomainSpec *spec, const Gantry__DomainSpec *was)
{
	if (was->max_memory_bytes == was->memory_bytes && spec->max_memory_bytes == was->max_memory_bytes)
		spec->max_memory_bytes = spec->memory_bytes;
	if (was->max_vcpus == was->vcpus && spec->max_vcpus == was->max_vcpus)
		spec->max_vcpus = spec->vcpus;
}

/* GET shows a secret as "", so only null removes one. */
static void list_removed_secrets(const json_t *patch, Gantry__CmdDomainEdit *edit)
{
	const json_t *cloud_init = json_object_get(patch, "cloud_init");
	const struct {
		const json_t *owner;
		const char *key;
	} secrets[] = {{cloud_init, "user_data"},
		       {cloud_init, "password_hash"},
		       {json_array_get(json_object_get(patch, "displays"), 0), "vnc_password"}};

	for (size_t i = 0; i < ARRAY_SIZE(secrets); i++)
		if (json_is_null(json_object_get(secrets[i].owner, secrets[i].key)))
			pb_string_append(&edit->removed_fields, &edit->n_removed_fields, secrets[i].key);
}

static int patch_domain_spec(const Gantry__Domain *d, const json_t *patch, Gantry__CmdDomainEdit *edit, struct err *err)
{
	int rc;

	edit->seen = next_spec_of_domain(d);
	if (!patch) {
		edit->spec = next_spec_of_domain(d);
		return 0;
	}
	rc = merge_patch_into_protobuf(domain_patch_spec_to_json(d), patch, &gantry__domain_spec__descriptor,
				       &edit->spec, err);
	if (rc < 0)
		return rc;
	update_implicit_maxmem_maxvcpus(edit->spec, edit->seen);
	list_removed_secrets(patch, edit);
	if (strcmp(edit->spec->name, edit->seen->name) != 0)
		return err_set(err, EINVAL, "domain '%s': to rename it, use POST .../rename", edit->seen->name);
	return 0;
}

static bool json_array_has_label(const json_t *labels, const char *label)
{
	const json_t *one;
	size_t i;

	json_array_foreach (labels, i, one)
		if (json_is_string(one) && strcmp(json_string_value(one), label) == 0)
			return true;
	return false;
}

/* The command has only the differences: "KEY=" removes a label. */
static int patch_domain_labels(const Gantry__Domain *d, const json_t *labels, Gantry__CmdDomainEdit *edit,
			       struct err *err)
{
	const json_t *one;
	size_t i;

	for (i = 0; i < d->n_labels; i++) {
		_cleanup_free_ char *gone = str_printf("%.*s=", (int)strcspn(d->labels[i], "="), d->labels[i]);

		if (!json_array_has_label(labels, d->labels[i]))
			pb_string_append(&edit->labels, &edit->n_labels, gone);
	}
	json_array_foreach (labels, i, one) {
		if (!json_is_string(one) || json_string_length(one) == 0)
			return err_set(err, EINVAL, "'labels' must be a list of strings, such as \"tier=db\"");
		if (!pb_strings_contain(d->labels, d->n_labels, json_string_value(one)))
			pb_string_append(&edit->labels, &edit->n_labels, json_string_value(one));
	}
	return 0;
}

static int apply_domain_patch(const Gantry__Domain *d, const json_t *patch, Gantry__CmdDomainEdit *edit,
			      struct err *err)
{
	static const char *const parts[] = {"spec", "policy", "labels", "ha", "break_reserve"};
	const json_t *policy = json_object_get(patch, "policy"), *labels = json_object_get(patch, "labels");
	const json_t *spec = json_object_get(patch, "spec"), *breaks = json_object_get(patch, "break_reserve");
	const json_t *ha = json_object_get(patch, "ha");
	size_t known = 0;
	int rc;

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		known += json_object_get(patch, parts[i]) != NULL;
	if (!json_is_object(patch) || known != json_object_size(patch) || (spec && !json_is_object(spec)) ||
	    (policy && !json_is_object(policy)) || (labels && !json_is_array(labels)) || (ha && !json_is_boolean(ha)))
		return err_set(err, EINVAL,
			       "domain '%s': only the objects 'spec' and 'policy', the list 'labels' and the boolean "
			       "'ha' can be changed",
			       d->spec->name);
	if (breaks && !json_is_boolean(breaks))
		return err_set(err, EINVAL, "'break_reserve' must be true or false");
	edit->break_reserve = json_is_true(breaks);
	if (ha && json_is_true(ha) != d->ha) {
		edit->ha_choice_case = GANTRY__CMD_DOMAIN_EDIT__HA_CHOICE_HA;
		edit->ha = !d->ha;
	}
	rc = domain_config_check_user_data("domain_edit", patch, err) ?: patch_domain_spec(d, spec, edit, err);
	if (rc == 0 && policy)
		rc = merge_patch_into_protobuf(domain_patch_ha_policy_to_json(d), policy,
					       &gantry__ha_policy__descriptor, &edit->policy, err);
	return rc == 0 && labels ? patch_domain_labels(d, labels, edit, err) : rc;
}

int domain_patch_to_command(const Gantry__Domain *d, const json_t *patch, Gantry__CtlMessage **ret, struct err *err)
{
	Gantry__CmdDomainEdit *edit = PB_NEW(Gantry__CmdDomainEdit, gantry__cmd_domain_edit__init);
	char tag[DOMAIN_TAG_CHARS];
	int rc = apply_domain_patch(d, patch, edit, err);

	if (rc < 0) {
		gantry__cmd_domain_edit__free_unpacked(edit, NULL);
		err->status = STATUS(BAD_DATA);
		return rc;
	}
	domain_etag(d, tag);
	pb_set_string(&edit->domain, d->spec->uuid);
	pb_set_string(&edit->tag, tag);
	*ret = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	(*ret)->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	(*ret)->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	(*ret)->propose->command = PB_NEW(Gantry__Command, gantry__command__init);
	(*ret)->propose->command->body_case = GANTRY__COMMAND__BODY_DOMAIN_EDIT;
	(*ret)->propose->command->domain_edit = edit;
	return 0;
}

/* ---- struct object_patch ------------------------------------------------------------ */

/* The model has only this domain: it was requested by name, uuid or ID. */
static const void *find_domain_to_patch(const Gantry__ClusterModel *m, const char *name)
{
	return m->n_domains > 0 ? m->domains[0] : NULL;
}

static void compute_domain_etag(const void *object, char ret[DOMAIN_TAG_CHARS])
{
	domain_etag(object, ret);
}

static int build_domain_patch_command(const Gantry__ClusterModel *m, const void *object, const json_t *patch,
				      Gantry__CtlMessage **ret, struct err *err)
{
	return domain_patch_to_command(object, patch, ret, err);
}

const struct object_patch patch_domain = {"domain",
					  "list",
					  KIND(DOMAIN),
					  &gantry__domain__descriptor,
					  {"spec", "policy", "labels", "ha"},
					  find_domain_to_patch,
					  compute_domain_etag,
					  build_domain_patch_command};
