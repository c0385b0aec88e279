/* The cluster's names for devices of the hosts, and the checks of domains that have devices. */
#include <string.h>

#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/device_choice.h"

#define WHY_MAX 256

static bool spec_uses_device(const Gantry__DomainSpec *spec, const char *name)
{
	return spec &&
	       (pb_strings_contain(spec->pci, spec->n_pci, name) || pb_strings_contain(spec->usb, spec->n_usb, name));
}

static int check_device_mapping_unused(struct model_apply *a, const char *name)
{
	for (size_t i = 0; i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];

		if (spec_uses_device(d->spec, name) || spec_uses_device(d->change, name) ||
		    spec_uses_device(d->next_spec, name))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "device '%s' is attached to domain '%s': detach it first ('clusterctl "
					     "pci-detach', 'clusterctl usbdev-detach')",
					     name, d->spec->name);
	}
	return 0;
}

static size_t device_mapping_index(const struct model_apply *a, const char *name)
{
	size_t at = 0;

	while (at < a->s->n_devices && strcmp(a->s->devices[at]->name, name) < 0)
		at++;
	return at;
}

int model__device_mapping_create(struct model_apply *a, const Gantry__CmdDeviceMappingCreate *c)
{
	const Gantry__Device *was = c->device ? device_find_mapping_by_name(a->s, c->device->name) : NULL;
	struct device_match match, before;
	struct err err;

	if (!c->device || !device_name_is_valid(c->device->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a device needs a name of a letter, then letters, digits and . _ -, at most %d "
				     "characters",
				     LIMIT_KEYWORD_CHARS);
	if (device_parse_match_rule(c->device->match, &match, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "device '%s': %s", c->device->name, err.text);
	if (*match.host && !model_host(a->m, match.host))
		return model__refuse(a, STATUS(NO_SUCH), "device '%s': no host '%s'; see 'clusterctl host list'",
				     c->device->name, match.host);
	if (!was && c->change)
		return model__refuse(a, STATUS(NO_SUCH), "no device '%s'; see 'clusterctl device list'",
				     c->device->name);
	if (was && !c->change)
		return model__refuse(a, STATUS(EXISTS),
				     "device '%s' exists already (%s); 'clusterctl device set' replaces it", was->name,
				     was->match);
	if (!was && a->s->n_devices >= LIMIT_DEVICE_NAMES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "device '%s': the cluster has %d devices already, which is the limit",
				     c->device->name, LIMIT_DEVICE_NAMES);
	/* Domains have it either in `pci` or in `usb`. */
	if (was && device_parse_match_rule(was->match, &before, NULL) == 0 &&
	    (before.kind == DEVICE(USB)) != (match.kind == DEVICE(USB)) && check_device_mapping_unused(a, was->name))
		return (int)a->result->status;
	model__log_event(a, INFO, "device", c->device->name, "device-added", "device mapping %s was set to %s",
			 c->device->name, c->device->match);
	size_t at = device_mapping_index(a, c->device->name);

	if (was)
		PB_REMOVE(a->s, devices, at);
	PB_INSERT(a->s, devices, at, pb_clone(c->device));
	return 0;
}

int model__device_mapping_delete(struct model_apply *a, const Gantry__CmdDeviceMappingDelete *c)
{
	size_t at = device_mapping_index(a, c->name);

	if (!device_find_mapping_by_name(a->s, c->name))
		return model__refuse(a, STATUS(NO_SUCH), "no device '%s'; see 'clusterctl device list'", c->name);
	if (check_device_mapping_unused(a, c->name))
		return (int)a->result->status;
	model__log_event(a, INFO, "device", c->name, "device-removed", "device mapping %s was removed", c->name);
	PB_REMOVE(a->s, devices, at);
	return 0;
}

int model__check_passthrough_devices(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	char text[WHY_MAX];

	if (devices_spec_error(a->m, spec, text, sizeof(text)))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s': %s", spec->name, text);
	return 0;
}

const char *model__passthrough_host(const struct model_apply *a, const Gantry__DomainSpec *spec,
				    const Gantry__Domain *self, const char *wanted)
{
	const Gantry__Host *proposer = model_host_by_node_id(a->m, a->cmd->proposer);

	if (!device_spec_has_pci_usb_address(spec))
		return "";
	if (*spec->device_host)
		return spec->device_host;
	if (self && self->next_spec && *self->next_spec->device_host)
		return self->next_spec->device_host;
	if (self && *self->spec->device_host)
		return self->spec->device_host;
	if (self && *self->host)
		return self->host;
	return *wanted ? wanted : proposer ? proposer->name : "";
}

void model__set_passthrough_host(struct model_apply *a, Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	const char *host = model__passthrough_host(a, spec, self, "");

	if (host != spec->device_host)
		pb_set_string(&spec->device_host, host);
}

int model__reassign_passthrough(struct model_apply *a, const Gantry__Domain *d, Gantry__DomainSpec *spec)
{
	const Gantry__Host *h = *d->host ? model_host(a->m, d->host) : NULL;
	char text[WHY_MAX];
	const char *why;

	if (h)
		pb_set_string(&spec->device_host, h->name);
	model__set_passthrough_host(a, spec, d);
	why = h ? devices_assign_to_domain(a->m, h, spec, false, text, sizeof(text)) : NULL;
	return why ? model__refuse(a, STATUS(CONSTRAINT), "domain '%s' runs on %s: %s", spec->name, h->name, why) : 0;
}

int model__refuse_passthrough_save(struct model_apply *a, const Gantry__Domain *d)
{
	if (!d->spec->n_held)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' has a device of %s (%s), whose state cannot be saved with its memory: detach "
			     "it first, or shut the domain down",
			     d->spec->name, d->host, d->spec->held[0]->item);
}
