/* Creates domains and checks specifications. */
#include <stdio.h>

#include "clusterd/core/model/projects/projects.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/device_kind.h"
#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/base/cleanup.h"
#include "lib/base/uuid.h"
#include "lib/spec/spec.h"

#define MIB(bytes) ((unsigned long long)(bytes) >> 20)

static int check_domain_identity(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	const Gantry__Domain *other;
	int rc;

	if (!spec || !model__name_ok(spec->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a domain needs a name of letters, digits and . _ - +, at most %d characters",
				     LIMIT_NAME_CHARS);
	rc = self && model_str_equal(self->spec->name, spec->name) ? 0
								   : model__refuse_id_like_domain_name(a, spec->name);
	if (rc)
		return rc;
	if (!uuid_is_valid(spec->uuid))
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': '%s' is not a uuid in lower case", spec->name,
				     spec->uuid);
	if (!spec->memory_bytes || !spec->vcpus)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': it needs memory and at least one vCPU",
				     spec->name);
	if (!self && a->s->n_domains >= LIMIT_DOMAINS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': the cluster has %d domains already, which is the limit", spec->name,
				     LIMIT_DOMAINS);
	other = model__domain_by_name(a->m, spec->name);
	if (other && other != self)
		return model__refuse(a, STATUS(EXISTS),
				     "domain '%s' exists already: choose another name, or delete it first", spec->name);
	other = model_domain_by_uuid(a->m, spec->uuid);
	if (other && other != self)
		return model__refuse(a, STATUS(EXISTS), "domain '%s': its uuid %s is already used by domain '%s'",
				     spec->name, spec->uuid, other->spec->name);
	return 0;
}

/* Checks whether any host could ever run it, and refuses immediately if not. */
static int check_any_host_has_enough_ram(struct model_apply *a, const Gantry__DomainSpec *spec)
{
	struct buf figures = {0};
	uint64_t needed = 0;
	int rc = 0;

	for (size_t i = 0; i < a->s->n_hosts; i++) {
		const Gantry__Host *h = a->s->hosts[i];

		if (!h->memory_bytes)
			continue;
		needed = memory_demand_on_host(a->m, h, spec, true); /* only a start needs its maxmem */
		if (placement_total_memory(h, spec->huge_pages) >= needed)
			goto out;
		buf_printf(&figures, "%s%s has %llu MiB", figures.len ? ", " : "", h->name,
			   MIB(placement_total_memory(h, spec->huge_pages)));
	}
	if (needed)
		rc = model__refuse(
			a, STATUS(CONSTRAINT), "domain '%s' needs %llu MiB%s and no host has that: %s%s", spec->name,
			MIB(needed), spec->huge_pages ? " in huge pages" : placement_demand_note(spec, needed),
			buf_str(&figures),
			spec->huge_pages ? "; reserve them in /sys/kernel/mm/hugepages, or leave gantry_hugepages out"
					 : "");
out:
	buf_free(&figures);
	return rc;
}

static size_t cloud_init_data_size(const Gantry__DomainSpec *spec)
{
	return spec && spec->cloud_init ? strlen(spec->cloud_init->user_data) : 0;
}

/* Limits the sum of cloud-init data, because an agent's goals are one message and all domains may be on one host. */
static int check_cloud_init_size(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	size_t own = cloud_init_data_size(spec), all = own;

	for (size_t i = 0; own && i < a->s->n_domains; i++)
		if (a->s->domains[i] != self)
			all += cloud_init_data_size(a->s->domains[i]->spec) +
			       cloud_init_data_size(a->s->domains[i]->next_spec);
	if (all <= LIMIT_USER_DATA_BYTES)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s': with its %zu KiB the cluster would have more than %u KiB of user-data: "
			     "remove that of guests which no longer need it ('clusterctl cloud-init DOMAIN --forget')",
			     spec->name, own >> 10, LIMIT_USER_DATA_BYTES >> 10);
}

/* Checks that some host knows the machine type and processor. Succeeds if no host has reported any. */
static int check_machine_and_cpu(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	_cleanup_free_ char *cpu = str_printf("%.*s", (int)strcspn(spec->cpu_model, ","), spec->cpu_model);
	bool machine = !*spec->machine || (self && model_str_equal(self->spec->machine, spec->machine)),
	     model = !*cpu || (self && model_str_equal(self->spec->cpu_model, spec->cpu_model)), requested = false;

	for (size_t i = 0; i < a->s->n_hosts && !(machine && model); i++) {
		const Gantry__HostFacts *facts = a->s->hosts[i]->facts;

		requested |= facts && *facts->machines;
		machine |= facts && model__space_separated_list_has(facts->machines, spec->machine);
		model |= cpu_baseline_has_model(a->s->hosts[i], cpu);
	}
	if (requested && !machine)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': no host supports the machine type '%s' (gantry_machine): "
				     "'qemu-system-x86_64 -machine help' on a host lists the supported ones",
				     spec->name, spec->machine);
	if (requested && !model)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': no host supports the CPU model '%s' (gantry_cpu): 'clusterctl "
				     "cpu-baseline' shows one that all hosts support",
				     spec->name, cpu);
	return 0;
}

int model__validate_spec_fields(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	struct err err = {0};

	if (spec_check(spec, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "%s", err.text);
	/* The task that creates a domain finds its volumes by the disks, so none of these may be removed meanwhile. */
	for (size_t i = 0; self && i < self->spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(a->m, self->spec->disks[i]->pool, self->spec->disks[i]->volume);

		if (v && v->state == VOL(CREATING) && !derived_disk_of_volume(spec, v))
			return model__volume_check_ready(a, v, v->pool, v->name);
	}
	return model__check_passthrough_devices(a, spec) ? (int)a->result->status
							 : check_machine_and_cpu(a, spec, self);
}

int model__validate_domain_spec(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self)
{
	int rc = check_domain_identity(a, spec, self);

	if (!rc)
		rc = model__validate_spec_fields(a, spec, self);

	for (size_t i = 0; !rc && i < spec->n_nics; i++)
		rc = model__nic_check(a, spec, i);
	if (!rc)
		rc = model__check_domain_volumes_usable(a, spec);
	if (!rc)
		rc = model__tpm_check(a, spec, self);
	if (!rc)
		rc = check_cloud_init_size(a, spec, self);
	return rc ? rc : check_any_host_has_enough_ram(a, spec);
}

const char *model__next_host_hint(const struct model *m, const Gantry__DomainSpec *spec, const char *wanted)
{
	const Gantry__Domain *d = *wanted ? model_domain_by_uuid(m, spec->uuid) : NULL;

	return d && model_str_equal(d->next_host, wanted)
		       ? "; 'clusterctl migrate --cold' has chosen that host: repeat it with another one, or none"
		       : "";
}

/* Refuses a start that no host can carry out now, because it would wait unnoticed. */
int model__check_domain_start(struct model_apply *a, const Gantry__DomainSpec *spec, const char *wanted,
			      bool to_cordoned)
{
	struct buf reason = {0};
	int rc = 0;

	if (*wanted && !model_host(a->m, wanted))
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'; see 'clusterctl host list'",
				     spec->name, wanted);
	if (!placement_any_host_fits(a->m, spec,
				     &(struct placement_request){.host = wanted, .to_cordoned = to_cordoned}, &reason))
		rc = model__refuse(a, STATUS(CONSTRAINT), "domain '%s' cannot start on any host now: %s%s", spec->name,
				   buf_str(&reason), model__next_host_hint(a->m, spec, wanted));
	buf_free(&reason);
	return rc;
}

static void add_created_domain_to_result(Gantry__CommandResult *result, const Gantry__DomainSpec *spec)
{
	Gantry__CreatedDomain *created = PB_NEW(Gantry__CreatedDomain, gantry__created_domain__init);

	pb_set_string(&created->name, spec->name);
	pb_set_string(&created->uuid, spec->uuid);
	for (size_t i = 0; i < spec->n_nics; i++)
		pb_string_append(&created->macs, &created->n_macs, spec->nics[i]->mac);
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		_cleanup_free_ char *volume = str_printf("%s/%s", disk->pool, disk->volume);

		if (*disk->volume && derived_is_disk_writable(disk))
			pb_string_append(&created->volumes, &created->n_volumes, volume);
	}
	PB_APPEND(result, created, created);
}

Gantry__Domain *model__domain_add(struct model_apply *a, const Gantry__DomainSpec *spec, bool ha)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	d->spec = pb_clone(spec);
	model__cancel_nvram_deletion(a, d);
	if (!d->spec->max_memory_bytes)
		d->spec->max_memory_bytes = d->spec->memory_bytes;
	if (!d->spec->max_vcpus)
		d->spec->max_vcpus = d->spec->vcpus;
	model__set_disk_formats(a->m, d->spec);
	model__assign_nic_addresses(a, d->spec, NULL);
	model__set_passthrough_host(a, d->spec, NULL);
	device_clear_domain_assignments(d->spec);
	d->spec->device_ports = 0;
	d->id = a->s->next_domain_id++;
	d->ha = ha;
	d->project_id = a->project_id;
	model__reclaim_deleted_domain(a, d);
	model__set_default_ha_policy(d);
	d->created_ms = d->state_since_ms = a->cmd->time_ms;
	PB_APPEND(a->s, domains, d);
	model__index_domain_added(a->m);
	model__attach_domain_references(a, d);
	model__mark_nics_dirty(a);
	add_created_domain_to_result(a->result, d->spec);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-created", "%s was created (%llu MiB, %u vCPU%s)",
			 d->spec->name, MIB(d->spec->memory_bytes), d->spec->vcpus, d->ha ? ", HA" : "");
	return d;
}

/* ---- domains that wait for their volumes: model_clone.c continues their tasks */

int model__clone_check_spec(struct model_apply *a, const Gantry__DomainSpec *spec,
			    bool (*is_new)(const Gantry__Disk *disk))
{
	Gantry__DomainSpec shared = *spec;
	int rc;

	shared.tpm = false; /* it depends on the disks that are left out here */
	shared.n_disks = 0;
	shared.disks = mem_alloc((spec->n_disks + 1) * sizeof(*shared.disks));
	for (size_t i = 0; i < spec->n_disks; i++)
		if (!is_new(spec->disks[i]))
			shared.disks[shared.n_disks++] = spec->disks[i];
	rc = model__validate_domain_spec(a, &shared, NULL);
	free(shared.disks);
	return rc ? rc : model__tpm_check(a, spec, NULL);
}

void model__clone_add_volume(struct model_apply *a, const Gantry__Task *task, const Gantry__DomainSpec *spec,
			     Gantry__Volume *v)
{
	Gantry__Task *part;

	/* model__clone_add_domain() follows. */
	v->created_for = task->restores ? model_domain_by_uuid(a->m, spec->uuid)->id : a->s->next_domain_id;
	v->project_id = a->project_id;
	model__volume_insert(a, v);
	part = model__volume_task_new(a, v, KIND(VOLUME_CREATE));
	part->part_of = task->id;
	pb_set_string(&part->domain_name, spec->name);
}

void model__clone_add_domain(struct model_apply *a, Gantry__Task *task, const Gantry__DomainSpec *spec, bool ha)
{
	Gantry__Clone *clone = PB_NEW(Gantry__Clone, gantry__clone__init);

	pb_set_string(&clone->name, spec->name);
	pb_set_string(&clone->uuid, spec->uuid);
	PB_APPEND(task, clones, clone);
	/* Sets the disks' formats from the volumes. */
	if (!model_domain_by_uuid(a->m, spec->uuid))
		model__vm_genid_discard(model__domain_add(a, spec, ha));
	/* A domain without disks can continue immediately. */
	a->clones_changed = true;
}

/* ---- DOMAIN_CREATE */

struct creation {
	const Gantry__CmdDomainCreate *command;
	Gantry__DomainSpec spec;
	const char *host;			     /* where it has to run; "": anywhere */
	Gantry__Volume *volumes[LIMIT_DOMAIN_DISKS]; /* checked, and not yet in the model; owned */
	size_t n_volumes;
};

/* Returns whether the new volumes are exactly the writable disks. */
static bool do_new_volumes_match_disks(const Gantry__CmdDomainCreate *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->spec->n_disks; i++) {
		const Gantry__Disk *disk = c->spec->disks[i];

		if (derived_is_disk_writable(disk) &&
		    (n == c->n_new_volumes || derived_disk_of_volume(c->spec, c->new_volumes[n++]) != disk))
			return false;
	}
	return n == c->n_new_volumes;
}

static int check_created_spec(struct model_apply *a, const Gantry__CmdDomainCreate *c)
{
	if (!c->spec || !c->n_new_volumes)
		return model__validate_domain_spec(a, c->spec, NULL);
	if (model__clone_check_spec(a, c->spec, derived_is_disk_writable) ||
	    model__validate_spec_fields(a, c->spec, NULL))
		return (int)a->result->status;
	if (!do_new_volumes_match_disks(c))
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': give one new volume for each writable disk, in their order",
				     c->spec->name);
	if (a->s->n_volumes + c->n_new_volumes > LIMIT_VOLUMES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': the cluster would have more than %d volumes, which is the limit",
				     c->spec->name, LIMIT_VOLUMES);
	return 0;
}

/* Returns more, the closer the host is to running the domain. */
static int host_suitability(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec)
{
	char why[256];

	if (model__find_volume_missing_on_host(m, spec, h->name) || !model_is_host_ready(h) ||
	    placement_unreachable_pool(m, h, spec))
		return 0;
	if (placement_incompatibility(m, h, spec, why, sizeof(why)))
		return 1;
	if (placement_cordon_reason(h, why, sizeof(why)) || placement_domain_blocker(m, h, spec, why, sizeof(why)))
		return 2;
	return 3;
}

const char *model__choose_new_volume_host(const struct model *m, const Gantry__DomainSpec *spec,
					  const Gantry__Host *preferred)
{
	const char *best = "";
	uint64_t most = 0;
	int best_rank = -1;

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		uint64_t memory;
		uint32_t vcpus;
		int rank = host_suitability(m, h, spec);

		placement_remaining_capacity(m, h, spec->huge_pages, &memory, &vcpus);
		if (rank < best_rank || (rank == best_rank && memory <= most))
			continue;
		best = h->name;
		best_rank = rank;
		most = memory;
	}
	return preferred && host_suitability(m, preferred, spec) == best_rank ? preferred->name : best;
}

static int plan_new_volume(struct model_apply *a, struct creation *x, Gantry__Volume request)
{
	Gantry__Volume *v;

	/* These need other rights. */
	if (request.file || request.backup || *request.firmware_of)
		return model__refuse(a, STATUS(BAD_DATA),
				     "domain '%s': a new volume is empty, or a copy of another one", x->spec.name);
	request.host = (char *)(*x->host ? x->host : model__choose_new_volume_host(a->m, &x->spec, NULL));
	v = model__volume_from_request(a, &request);
	if (!v)
		return (int)a->result->status;
	x->volumes[x->n_volumes++] = v;
	if (request.size_bytes && request.size_bytes < v->size_bytes)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s': its disk cannot be smaller than the image %s/%s: give it at least %llu MiB",
			x->spec.name, v->copy_from, v->copy_of, MIB(v->size_bytes - 1) + 1);
	if (request.size_bytes > v->size_bytes)
		v->grow_to_bytes = request.size_bytes;
	if (model_pool(a->m, v->pool)->shared)
		return 0;
	if (*x->host && !model_str_equal(x->host, v->host))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' cannot be on %s, because only %s can copy the image %s/%s: keep the "
				     "image in a shared pool ('clusterctl vol move')",
				     x->spec.name, x->host, v->host, v->copy_from, v->copy_of);
	x->host = v->host;
	return 0;
}

/* With its new disk on one host and its ISO image on another, the domain could start nowhere. */
static int check_host_has_other_volumes(struct model_apply *a, const struct creation *x)
{
	const Gantry__Volume *v =
		x->n_volumes && *x->host ? model__find_volume_missing_on_host(a->m, &x->spec, x->host) : NULL;

	if (!v)
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' cannot be on %s, because %s/%s is on %s: create it there, or keep the image "
			     "in a shared pool",
			     x->spec.name, x->host, v->pool, v->name, v->host);
}

static bool may_lack_login(const Gantry__DomainSpec *spec)
{
	const Gantry__CloudInit *c = spec->cloud_init;

	return spec->os != GANTRY__GUEST_OS__GUEST_OS_WINDOWS &&
	       !(c && (c->n_ssh_keys || *c->password_hash || *c->user_data));
}

static void begin_creation_task(struct model_apply *a, struct creation *x)
{
	const Gantry__CmdDomainCreate *c = x->command;
	const Gantry__Volume *first = x->volumes[0];
	Gantry__Task *task = model__task_new(a, KIND(CREATE), NULL);

	pb_set_string(&task->domain_name, x->spec.name);
	/* A role on the pool is enough to follow the task, also when the domain is gone. */
	task->volume = str_printf("%s/%s", first->pool, first->name);
	pb_set_string(&task->destination, c->host);
	task->starts = c->start;
	task->starts_paused = c->paused;
	task->to_cordoned = c->to_cordoned;
	for (size_t i = 0; i < x->n_volumes; i++)
		model__clone_add_volume(a, task, &x->spec, TAKE_PTR(x->volumes[i]));
	model__clone_add_domain(a, task, &x->spec, !c->no_ha);
	if (*first->copy_of && may_lack_login(&x->spec))
		model__task_add_note(a, task, INFO,
				     "if %s is a cloud image, nobody can log in: add a key ('clusterctl cloud-init %s "
				     "--ssh-key FILE'), which applies at the next start",
				     first->copy_of, x->spec.name);
	model__mark_host_dirty(a);
	a->result->task_id = task->id;
}

static void add_checked_domain(struct model_apply *a, struct creation *x)
{
	const Gantry__CmdDomainCreate *c = x->command;
	Gantry__Domain *d;

	if (x->n_volumes)
		begin_creation_task(a, x);
	else
		model__domain_add(a, &x->spec, !c->no_ha);
	d = model_domain_by_uuid(a->m, x->spec.uuid);
	model__set_policy_and_labels(a, d, c->policy, c->labels, c->n_labels);
	model__vm_genid_discard_if_taken(a->m, d);
	d->generation = model__revoked_disk_lease_generation(a->m, d->spec);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	if (!c->start || x->n_volumes)
		return;
	model__domain_begin_start(a, d, KIND(START), c->host)->to_cordoned = c->to_cordoned;
	if (c->paused)
		d->goal = GOAL(PAUSED);
}

int model__domain_create(struct model_apply *a, const Gantry__CmdDomainCreate *c)
{
	struct creation x = {.command = c, .host = c->host};
	int rc;

	/* Their rights were checked as those of new volumes. */
	if (c->n_planned_volumes)
		return model__refuse(a, STATUS(USAGE),
				     "only a dry run without new volumes takes planned volumes: create them first");
	if (c->spec)
		model__tpm_key_reuse(a->m, c->spec);
	rc = check_created_spec(a, c) ?: model__check_policy_and_labels(a, c->spec, c->policy, c->labels, c->n_labels);
	if (!rc && *c->host && !model_host(a->m, c->host))
		rc = model__refuse(a, STATUS(NO_SUCH), "domain '%s': no host '%s'; see 'clusterctl host list'",
				   c->spec->name, c->host);
	if (rc)
		return rc;
	x.spec = *c->spec;
	x.spec.device_host = (char *)model__passthrough_host(a, c->spec, NULL, c->host);
	for (size_t i = 0; !rc && i < c->n_new_volumes; i++)
		rc = plan_new_volume(a, &x, *c->new_volumes[i]);
	rc = rc ?: check_host_has_other_volumes(a, &x);
	if (!rc && c->start)
		rc = model__check_domain_start(a, &x.spec, x.host, c->to_cordoned);
	if (!rc)
		add_checked_domain(a, &x);
	for (size_t i = 0; i < x.n_volumes; i++)
		gantry__volume__free_unpacked(x.volumes[i], NULL);
	return rc;
}

void model__domain_unregister(struct model_apply *a, const Gantry__Domain *d)
{
	model__delete_domain_nvram(a, d);
	/* A domain that is restored from a backup has the same UUID, and other disks. */
	model__mark_saved_images_used(a, d);
	model__async_replica_delete(a, model_domain_by_uuid(a->m, d->spec->uuid));
	model__detach_domain_references(a, d);
	model__keep_deleted_domain(a, d);
	PB_REMOVE(a->s, domains, model_domain_array_index(a->m, d->id));
	model__index_invalidate(a->m);
	a->clones_changed = true; /* the domain may have been a clone in progress */
}
