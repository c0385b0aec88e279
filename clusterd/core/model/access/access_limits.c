/* Finds what needs the right 'limits' in a command: the settings with which the cluster's administrators share the
 * hosts out among domains. */
#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/next_spec.h"
#include "lib/spec/spec.h"

#define POLICY "an HA policy, except for restarts and hung"
#define SHARES "the weight, cap or pinning of vCPUs"
#define DISK_LIMITS "the limits of a disk, or removing a disk that has some"
#define NIC_RATE "the rate of a NIC, or removing a NIC that has one"
#define VIDEO_MEMORY "more than 64 MiB of video memory"
#define VIDEO_MEMORY_FREE_MIB 64 /* no quota counts it */

/* Readiness counts, because other domains wait for it, and because a host probes its address. was NULL: the default. */
static bool policy_affects_others(const Gantry__HaPolicy *was, const Gantry__HaPolicy *policy)
{
	Gantry__HaPolicy allowed = GANTRY__HA_POLICY__INIT;

	if (!policy)
		return false;
	allowed.priority = HA_PRIORITY_DEFAULT;
	allowed.ready_s = HA_READY_S_DEFAULT;
	if (was)
		allowed = *was;
	allowed.restarts = policy->restarts;
	allowed.hung_s = policy->hung_s;
	return !pb_equal(&allowed, policy);
}

static bool same_spec_field(const Gantry__DomainSpec *x, const Gantry__DomainSpec *y, const char *field)
{
	return pb_field_equal(x, y, next_spec_field_by_name(field));
}

static bool same_pinning(const Gantry__DomainSpec *x, const Gantry__DomainSpec *y)
{
	return same_spec_field(x, y, "cpus") && same_spec_field(x, y, "cpus_soft");
}

/* Returns whether each disk of x that has limits is in y with the same volume and limits. */
static bool keeps_disk_limits(const Gantry__DomainSpec *x, const Gantry__DomainSpec *y)
{
	for (size_t i = 0; i < x->n_disks; i++) {
		const Gantry__Disk *disk = x->disks[i], *other = derived_disk_by_vdev(y, disk->vdev);

		if (disk->limits &&
		    (!other || !other->limits || !pb_equal(disk->limits, other->limits) ||
		     !model_str_equal(disk->pool, other->pool) || !model_str_equal(disk->path, other->path) ||
		     !model_str_equal(disk->volume, other->volume)))
			return false;
	}
	return true;
}

static bool keeps_nic_rates(const Gantry__DomainSpec *x, const Gantry__DomainSpec *y)
{
	for (size_t i = 0; i < x->n_nics; i++) {
		const Gantry__Nic *nic = x->nics[i];
		bool kept = !nic->rate_bytes_per_interval;

		for (size_t k = 0; !kept && k < y->n_nics; k++)
			kept = model_str_equal(nic->mac, y->nics[k]->mac) &&
			       nic->rate_bytes_per_interval == y->nics[k]->rate_bytes_per_interval &&
			       nic->rate_interval_us == y->nics[k]->rate_interval_us;
		if (!kept)
			return false;
	}
	return true;
}

/* was may be NULL. */
static bool raises_video_memory(const Gantry__DomainSpec *was, const Gantry__DomainSpec *spec)
{
	return spec->video_memory_mib > VIDEO_MEMORY_FREE_MIB &&
	       (!was || spec->video_memory_mib > was->video_memory_mib);
}

const char *access__changed_limit(const Gantry__DomainSpec *was, const Gantry__DomainSpec *spec)
{
	if (raises_video_memory(was, spec))
		return VIDEO_MEMORY;
	if ((was->cpu_weight ?: SPEC_DEFAULT_WEIGHT) != (spec->cpu_weight ?: SPEC_DEFAULT_WEIGHT) ||
	    was->cap_percent != spec->cap_percent || !same_pinning(was, spec))
		return SHARES;
	if (!keeps_disk_limits(was, spec) || !keeps_disk_limits(spec, was))
		return DISK_LIMITS;
	return keeps_nic_rates(was, spec) && keeps_nic_rates(spec, was) ? NULL : NIC_RATE;
}

/* A new domain may restrict itself, and have what its original has. original may be NULL. */
static const char *limit_in_new_domains(const Gantry__Domain *original, const struct access_object *on)
{
	for (size_t i = 0; i < on->n_specs; i++) {
		const Gantry__DomainSpec *spec = on->specs[i];

		if (raises_video_memory(original ? original->spec : NULL, spec))
			return VIDEO_MEMORY;
		if ((spec->cpu_weight > SPEC_DEFAULT_WEIGHT &&
		     !(original && spec->cpu_weight <= original->spec->cpu_weight)) ||
		    ((spec->n_cpus || spec->n_cpus_soft) && !(original && same_pinning(original->spec, spec))))
			return SHARES;
	}
	return NULL;
}

static const char *limit_in_restore(const struct model *m, const Gantry__CmdBackupRestore *c,
				    const struct access_object *on)
{
	const Gantry__BackupPart *part = c->n_volumes ? c->volumes[0]->backup : NULL;
	const Gantry__Domain *original = part ? model_domain_of_backups(m, part->domain_uuid) : NULL;

	if (policy_affects_others(NULL, c->policy) &&
	    policy_affects_others(original ? original->policy : NULL, c->policy))
		return POLICY;
	return limit_in_new_domains(original, on);
}

void access__keep_limits_in_restore(const Gantry__Domain *original, Gantry__CmdBackupRestore *c)
{
	const Gantry__DomainSpec *was = original->spec;

	if (model_str_equal(was->uuid, c->spec->uuid) && original->policy &&
	    policy_affects_others(original->policy, c->policy)) {
		gantry__ha_policy__free_unpacked(c->policy, NULL);
		c->policy = pb_clone(original->policy);
	}
	if (raises_video_memory(was, c->spec))
		c->spec->video_memory_mib = was->video_memory_mib;
	if (!limit_in_new_domains(original, &(struct access_object){.specs = &c->spec, .n_specs = 1}))
		return;
	c->spec->cpu_weight = was->cpu_weight;
	pb_set_string_array(&c->spec->cpus, &c->spec->n_cpus, was->cpus, was->n_cpus);
	pb_set_string_array(&c->spec->cpus_soft, &c->spec->n_cpus_soft, was->cpus_soft, was->n_cpus_soft);
}

static const char *limit_in_hotplug(const Gantry__DomainSpec *spec, const Gantry__CmdDomainChange *c)
{
	const Gantry__Disk *disk;
	size_t at;

	switch (c->what_case) {
	case GANTRY__CMD_DOMAIN_CHANGE__WHAT_LIMIT_DISK:
		return DISK_LIMITS;
	case GANTRY__CMD_DOMAIN_CHANGE__WHAT_DETACH_DISK:
		disk = derived_disk_by_vdev(spec, c->detach_disk);
		return disk && disk->limits ? DISK_LIMITS : NULL;
	case GANTRY__CMD_DOMAIN_CHANGE__WHAT_DETACH_NIC:
		at = next_spec_find_nic(spec, c->detach_nic);
		return at < spec->n_nics && spec->nics[at]->rate_bytes_per_interval ? NIC_RATE : NULL;
	default:
		return NULL;
	}
}

const char *access__limit_in_command(const struct model *m, const Gantry__Command *command,
				     const struct access_object *on)
{
	const Gantry__Domain *d = model_domain(m, on->source ?: on->domain);
	const Gantry__CmdDomainEdit *edit = command->domain_edit;

	if (!d && !on->creates)
		return NULL;
	switch (command->body_case) {
	case GANTRY__COMMAND__BODY_DOMAIN_PIN:
	case GANTRY__COMMAND__BODY_DOMAIN_SCHED:
		return SHARES;
	case GANTRY__COMMAND__BODY_HA_SET:
		return policy_affects_others(d->policy, command->ha_set->policy) ? POLICY : NULL;
	case GANTRY__COMMAND__BODY_DOMAIN_EDIT:
		if (policy_affects_others(d->policy, edit->policy))
			return POLICY;
		/* A pending edit may lack a disk that has got limits since. */
		if (edit->seen && edit->spec && !same_spec_field(edit->seen, edit->spec, "disks") &&
		    !keeps_disk_limits(d->spec, edit->spec))
			return DISK_LIMITS;
		/* The model only changes a field that still is as it was seen. */
		return edit->seen && edit->spec ? access__changed_limit(edit->seen, edit->spec) : NULL;
	case GANTRY__COMMAND__BODY_DOMAIN_CHANGE:
		return limit_in_hotplug(d->spec, command->domain_change);
	case GANTRY__COMMAND__BODY_DOMAIN_CREATE:
		return policy_affects_others(NULL, command->domain_create->policy) ? POLICY
										   : limit_in_new_domains(d, on);
	case GANTRY__COMMAND__BODY_DOMAIN_CLONE:
		for (size_t i = 0; i < command->domain_clone->n_options; i++)
			if (policy_affects_others(NULL, command->domain_clone->options[i]->policy))
				return POLICY;
		return limit_in_new_domains(d, on);
	case GANTRY__COMMAND__BODY_BACKUP_RESTORE:
		return limit_in_restore(m, command->backup_restore, on);
	default:
		return limit_in_new_domains(d, on);
	}
}
