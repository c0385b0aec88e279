#include "lib/view/device_view.h"

#include <string.h>

#include "lib/cluster/device_kind.h"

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
	json_t *names = json_array();

	for (size_t i = 0; i < s->n_devices; i++)
		if (host_device_matches_mapping(s->devices[i], h, d))
			json_array_append_new(names, json_string(s->devices[i]->name));
	return json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:s, s:s, s:s, s:s, s:s, s:s, s:o, s:o}", "host", h->name,
			 "kind", device_kind_to_string(d->kind), "address", d->address, "id", d->id, "mdev_type",
			 d->mdev_type, "instances", (json_int_t)(d->kind == DEVICE(MDEV) ? d->instances : 1), "serial",
			 d->serial, "product", d->product, "nic", d->nic, "driver", d->driver, "group", d->group,
			 "obstacle", d->obstacle, "names", names, "domains", domains_using_device_json(s, h, d));
}

json_t *device_view_mapping_json(const Gantry__ClusterModel *s, const Gantry__Device *device)
{
	json_t *devices = json_array();

	for (size_t i = 0; i < s->n_hosts; i++)
		for (size_t k = 0; s->hosts[i]->facts && k < s->hosts[i]->facts->n_devices; k++)
			if (host_device_matches_mapping(device, s->hosts[i], s->hosts[i]->facts->devices[k]))
				json_array_append_new(devices, device_view_host_device_json(
								       s, s->hosts[i], s->hosts[i]->facts->devices[k]));
	return json_pack("{s:s, s:s, s:o}", "name", device->name, "match", device->match, "devices", devices);
}
