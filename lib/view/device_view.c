#include "lib/view/device_view.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/device_kind.h"
#include "lib/pb/pb.h"

static bool host_device_matches_mapping(const Gantry__Device *named, const Gantry__Host *h,
					const Gantry__HostDevice *device)
{
	struct device_match match;

	return device_parse_match_rule(named->match, &match, NULL) == 0 && device_matches_rule(&match, h->name, device);
}

/* A domain is listed once for each instance of a mediated device. */
static json_t *domains_using_device_json(const Gantry__ClusterModel *s, const Gantry__Host *h,
					 const Gantry__HostDevice *device)
{
	json_t *domains = json_array();

	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__DomainSpec *spec = device_current_or_pending_spec(s->domains[i]);

		for (size_t k = 0; k < spec->n_held && !strcmp(s->domains[i]->host, h->name); k++) {
			bool whole = device_conflicts_with_assigned(h->facts, device, spec->held[k]);

			if (whole || device_is_mdev_instance(device, spec->held[k]))
				json_array_append_new(domains, json_string(spec->name));
			if (whole)
				break;
		}
	}
	return domains;
}

json_t *device_view_host_device_json(const Gantry__ClusterModel *s, const Gantry__Host *h, const Gantry__HostDevice *d)
{
	_cleanup_free_ char *match =
		str_printf("%s:%s%s%s", device_kind_to_string(d->kind), *d->mdev_type ? d->mdev_type : d->id,
			   *d->serial ? ",serial=" : "", d->serial);
	json_t *names = json_array();

	for (size_t i = 0; i < s->n_devices; i++)
		if (host_device_matches_mapping(s->devices[i], h, d))
			json_array_append_new(names, json_string(s->devices[i]->name));
	return json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:o, s:o}", "host", h->name,
			 "kind", device_kind_to_string(d->kind), "address", d->address, "id", d->id, "mdev_type",
			 d->mdev_type, "instances", (json_int_t)(d->kind == DEVICE(MDEV) ? d->instances : 1), "serial",
			 d->serial, "product", d->product, "nic", d->nic, "driver", d->driver, "group", d->group,
			 "obstacle", d->obstacle, "match", match, "names", names, "domains",
			 domains_using_device_json(s, h, d));
}

/* Returns "hostA: 1 of 2 free; hostB: ...". The functions of an IOMMU group count once. Owner: caller. */
static char *format_free_devices_per_host(const Gantry__ClusterModel *s, const json_t *devices)
{
	struct buf text = {0};
	char *joined;

	for (size_t h = 0; h < s->n_hosts; h++) {
		json_t *groups = json_object();
		const char *obstacle = NULL;
		json_int_t all = 0, free_ones = 0;
		const json_t *one;
		size_t i;

		json_array_foreach (devices, i, one) {
			const char *host = json_string_value(json_object_get(one, "host"));
			const char *group = json_string_value(json_object_get(one, "group"));
			const char *why = json_string_value(json_object_get(one, "obstacle"));
			json_int_t n = json_integer_value(json_object_get(one, "instances"));
			json_int_t used = (json_int_t)json_array_size(json_object_get(one, "domains"));

			if (strcmp(host, s->hosts[h]->name) || json_object_get(groups, group))
				continue;
			if (*why) {
				obstacle = why;
				continue;
			}
			if (*group)
				json_object_set_new(groups, group, json_true());
			all += n;
			free_ones += used < n ? n - used : 0;
		}
		if (all)
			buf_printf(&text, "%s%s: %lld of %lld free", text.len ? "; " : "", s->hosts[h]->name, free_ones,
				   all);
		else if (obstacle)
			buf_printf(&text, "%s%s: %s", text.len ? "; " : "", s->hosts[h]->name, obstacle);
		json_decref(groups);
	}
	joined = str_dup(text.len ? buf_str(&text) : "no host has one");
	buf_free(&text);
	return joined;
}

/* Includes the stopped domains. */
static json_t *domains_naming_device_json(const Gantry__ClusterModel *s, const char *name)
{
	json_t *domains = json_array();

	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__DomainSpec *spec = s->domains[i]->spec;

		if (pb_strings_contain(spec->pci, spec->n_pci, name) ||
		    pb_strings_contain(spec->usb, spec->n_usb, name))
			json_array_append_new(domains, json_string(spec->name));
	}
	return domains;
}

json_t *device_view_mapping_json(const Gantry__ClusterModel *s, const Gantry__Device *device)
{
	json_t *devices = json_array();

	for (size_t i = 0; i < s->n_hosts; i++)
		for (size_t k = 0; s->hosts[i]->facts && k < s->hosts[i]->facts->n_devices; k++)
			if (host_device_matches_mapping(device, s->hosts[i], s->hosts[i]->facts->devices[k]))
				json_array_append_new(devices, device_view_host_device_json(
								       s, s->hosts[i], s->hosts[i]->facts->devices[k]));
	_cleanup_free_ char *availability = format_free_devices_per_host(s, devices);
	return json_pack("{s:s, s:s, s:s, s:o, s:o}", "name", device->name, "match", device->match, "availability",
			 availability, "attached_to", domains_naming_device_json(s, device->name), "devices", devices);
}
