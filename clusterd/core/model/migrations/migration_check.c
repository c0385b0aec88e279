#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/domains/placement.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/cluster/condition.h"
#include "lib/cluster/pool_kind.h"
#include "clusterd/core/model/hosts/cpu_baseline.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/guest/migration_verdict_internal.h"
#include "lib/spec/host_component.h"

#define MIB(bytes) ((unsigned long long)(bytes) >> 20)
#define BANDWIDTH_SAMPLE_MIN_BYTES (UINT64_C(64) << 20) /* smaller transfers end before the connection is saturated */

/* ---- the domain and its host ---------------------------------------------------- */

static void check_task_blocks_migration(const struct model *m, const Gantry__Domain *d, struct migration_findings *f)
{
	const Gantry__Task *task = model_domain_task(m, d);
	char doing[LIMIT_NAME_CHARS + 64];
	bool may_cancel = task && task->kind == KIND(MIGRATE) && !task->committed;

	if (model_task_is_preemptible(task))
		warn(f, "task", "it is %s, which the migration cancels",
		     model__describe_task(task, doing, sizeof(doing)));
	else if (task)
		not_now(f, "task", "it is %s: wait for it%s ('clusterctl task %s %llu')",
			model__describe_task(task, doing, sizeof(doing)), may_cancel ? ", or cancel it" : "",
			may_cancel ? "cancel" : "watch", (unsigned long long)task->id);
	else
		ok(f, "task", "no other task is working on it");
}

static void check_state_allows_migration(const struct model *m, const Gantry__Domain *d, struct migration_findings *f)
{
	const Gantry__Host *source = model_host(m, d->host);

	if (!*d->host)
		fail(f, "state",
		     "it is %s, and only a running domain can be migrated: start it where you want it ('clusterctl "
		     "start %s')",
		     model__domain_state_string(d->state), d->spec->name);
	else if (!f->once_idle && d->state != DOM(RUNNING) && d->state != DOM(PAUSED) &&
		 !model_domain_blocking_task(m, d)) /* the task has been reported already */
		not_now(f, "state", "it is %s on %s: try again when it runs", model__domain_state_string(d->state),
			d->host);
	else
		ok(f, "state", "it is %s on %s", model__domain_state_string(d->state), d->host);
	if (!*d->host)
		return;
	if (!source || source->state != HOST(ONLINE))
		not_now(f, "source",
			"its host %s is %s: nothing can migrate from there; it is restarted elsewhere once %s is "
			"confirmed dead",
			d->host, source ? model_host_state_string(source->state) : "unknown", d->host);
	else if (!source->agent_connected)
		not_now(f, "source", "the agent of %s is not connected: check clusterd and gantry-agent there",
			d->host);
	else
		ok(f, "source", "%s is online, and its agent is connected", d->host);
}

static void check_nomigrate(const Gantry__Domain *d, struct migration_findings *f)
{
	if (d->spec->nomigrate)
		fail(f, "nomigrate", "its configuration forbids it (nomigrate)");
	else
		ok(f, "nomigrate", "its configuration allows it");
}

#define SHARES_NEED "it shares directories (share=), which migrate only with QEMU 8.2 and virtiofsd 1.12 or later"

static bool can_migrate_shares(const char *qemu_version, const Gantry__Host *h)
{
	return qemu_release(qemu_version) >= qemu_release("8.2") &&
	       !(h && host_qemu_missing_components(h) & 1u << COMPONENT_VIRTIOFSD_MIGRATION);
}

static void check_shares_can_leave(const struct model *m, const Gantry__Domain *d, struct migration_findings *f)
{
	const char *running = model_domain_run(d)->qemu_version;

	if (d->spec->n_shares && *d->host && !can_migrate_shares(running, model_host(m, d->host)))
		fail(f, "shares",
		     SHARES_NEED
		     "; it runs with QEMU %s on %s and lacks them: shut it down and start it on the other host",
		     running, d->host);
}

/* Only virtiofsd can tell whether the destination has the same directories. */
static void check_shares_can_arrive(const Gantry__Domain *d, const Gantry__Host *h, struct migration_findings *f)
{
	if (!d->spec->n_shares)
		return;
	if (!can_migrate_shares(h->qemu_version, h))
		fail(f, "shares", SHARES_NEED "; %s, with QEMU %s, lacks them: choose another host", h->name,
		     h->qemu_version);
	else
		warn(f, "shares",
		     "the migration fails at its end unless %s has the same file systems at the paths of its shares",
		     h->name);
}

/* Checks devices of the host, and disk formats that QEMU cannot migrate. Only QEMU knows about other devices
 * (migration_check_agents). */
static void check_migration_devices(const Gantry__Domain *d, struct migration_findings *f)
{
	if (d->spec->n_held) {
		fail(f, "devices",
		     "it has a passthrough device of %s (%s), which cannot migrate: detach it first, or shut the "
		     "domain down and start it on the other host",
		     d->host, d->spec->held[0]->item);
		return;
	}
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		bool qcow = disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW,
		     vhd = disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_VHD;

		if (!disk->empty && (qcow || vhd)) {
			fail(f, "devices",
			     "its disk %s is a %s image, which QEMU cannot migrate: convert it to qcow2 while the "
			     "domain is off ('qemu-img convert')",
			     disk->vdev, qcow ? "qcow" : "vhd");
			return;
		}
	}
	ok(f, "devices", "all of its disks support migration");
}

/* ---- the destination --------------------------------------------------------------- */

/* Returns whether the host exists and further checks make sense. */
static bool check_migration_dest_host(const Gantry__Domain *d, const Gantry__Host *h, const char *name,
				      bool to_cordoned, struct migration_findings *f)
{
	char text[256];

	if (!h)
		migration_check_add_finding(f, "destination", FAIL, STATUS(NO_SUCH),
					    "there is no such host; see 'clusterctl host list'");
	else if (model_str_equal(d->host, name))
		fail(f, "destination", "it runs there already");
	else if (model_is_host_in_standby(h))
		fail(f, "destination", "%s is %s: choose another host, or wake it ('clusterctl host return %s')", name,
		     model_host_mode_string(h), name);
	else if (h->state != HOST(ONLINE))
		fail(f, "destination", "%s is %s: choose another host ('clusterctl host list')", name,
		     model_host_state_string(h->state));
	else if (!h->agent_connected)
		not_now(f, "destination", "the agent of %s is not connected: check clusterd and gantry-agent there",
			name);
	else if (host_qemu_is_being_probed(h))
		not_now(f, "destination", "%s: %s; try again in a moment", name,
			host_qemu_blocker(h, text, sizeof(text)));
	else if (host_qemu_blocker(h, text, sizeof(text)))
		fail(f, "destination", "%s: %s; choose another host", name, text);
	else if (model_is_host_cordoned(h) && !to_cordoned)
		fail(f, "destination", "%s is %s%s%s: choose another host, 'clusterctl host %s %s', or --force", name,
		     model_host_mode_string(h), *h->mode_reason ? ": " : "", h->mode_reason,
		     model_host_mode_exit_cli_verb(h), name);
	else
		ok(f, "destination", "%s is online, and its agent is connected", name);
	return h && !model_str_equal(d->host, name);
}

static void check_migration_volumes(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
				    struct migration_findings *f)
{
	char where[256] = "";
	const Gantry__Volume *v = model__find_unmovable_volume(m, d->spec, h, where, sizeof(where));
	const Gantry__Volume *follows = model__find_volume_missing_on_host(m, d->spec, h->name);
	const Gantry__Volume *grows = model__find_resizing_disk(m, d->spec);
	const Gantry__Volume *fills = model__find_restoring_disk(m, d->spec);
	const char *lost = placement_unreachable_pool(m, h, d->spec);

	if (grows && !f->once_idle)
		not_now(f, "volumes", "volume '%s/%s' is being resized by task %llu: wait for it", grows->pool,
			grows->name, (unsigned long long)grows->task_id);
	else if (fills && !f->once_idle)
		not_now(f, "volumes", "volume '%s/%s' is still being restored while the domain runs: wait for that",
			fills->pool, fills->name);
	else if (v && pool_is_replicated(model_pool(m, v->pool)))
		fail(f, "volumes", "%s: %s", h->name, where);
	else if (v)
		fail(f, "volumes",
		     "volume '%s/%s' is on %s alone: 'clusterctl migrate %s %s --storage POOL' migrates it, too",
		     v->pool, v->name, v->host, d->spec->name, h->name);
	else if (lost)
		fail(f, "volumes", "%s cannot reach pool '%s' now: 'clusterctl pool list' says why", h->name, lost);
	else if (follows && follows->replica && model_str_equal(follows->replica->host, h->name))
		warn(f, "volumes", "the migration waits until the replica of volume '%s/%s' on %s is current",
		     follows->pool, follows->name, h->name);
	else if (follows)
		warn(f, "volumes",
		     "volume '%s/%s' is replicated to %s first; until that is complete, only %s has its present "
		     "content",
		     follows->pool, follows->name, h->name, follows->host);
	else
		ok(f, "volumes", "%s reaches all of its volumes", h->name);
}

static void check_migration_accel(const Gantry__RunRecord *run, const Gantry__Host *h, struct migration_findings *f)
{
	char text[256];

	if (run_accel_blocker(run, h, text, sizeof(text)))
		fail(f, "accelerator", "%s: %s; choose a host with KVM", h->name, text);
	else if (model_str_equal(run->accel, "tcg") && model_str_equal(h->accel, "kvm"))
		warn(f, "accelerator", "the guest is emulated, and stays so on %s until it is stopped and started",
		     h->name);
	else
		ok(f, "accelerator", "%s on both hosts", *run->accel ? run->accel : "the same");
}

static void check_migration_cpu(const Gantry__RunRecord *run, const Gantry__Host *h, bool any_vendor,
				struct migration_findings *f)
{
	const Gantry__HostFacts *facts = cpu_baseline_host_facts(h, run->accel);
	struct run_copy copy;
	char text[256], other[256];
	const char *blocker = run_cpu_blocker(run, h, text, sizeof(text));
	const char *remaining =
		blocker ? run_cpu_blocker(run_for_any_vendor(run, &copy), h, other, sizeof(other)) : NULL;

	if (remaining)
		fail(f, "cpu", "%s: %s; choose another host, or stop the domain and start it there", h->name,
		     any_vendor ? remaining : blocker);
	else if (blocker && !any_vendor)
		fail(f, "cpu", "%s: %s; --any-vendor migrates it nevertheless, which may crash the guest", h->name,
		     blocker);
	else if (blocker)
		warn(f, "cpu", "%s: %s; the guest may crash there", h->name, blocker);
	else if (!facts || !run->cpu)
		warn(f, "cpu", "whether %s can provide its CPU is not known; QEMU checks that", h->name);
	else if (f->failed_only)
		return;
	else if (guest_cpu_tsc_changes(run->cpu, facts->cpu))
		warn(f, "cpu",
		     "the guest's time stamp counter changes from %u to %u MHz, because %s cannot scale it: a guest "
		     "that uses it instead of a paravirtual clock loses or gains time",
		     (run->cpu->tsc_khz + 500) / 1000, (facts->cpu->tsc_khz + 500) / 1000, h->name);
	else
		ok(f, "cpu", "%s provides all features of %s", h->name, run->cpu->model);
}

/* The kernel's running-nested-guests.rst calls the result undefined. */
static void check_nested_guests(const struct model *m, const Gantry__Domain *d, bool forced,
				struct migration_findings *f)
{
	const Gantry__RunRecord *run = model_domain_run(d);

	if (run->cpu && model_str_equal(run->accel, "kvm") &&
	    cpu_features_has(cpu_features_unpack(run->cpu->features), "svm"))
		endanger(f, forced || model_feature_level(m) < LEVEL_1_1, "cpu",
			 "on AMD's CPUs a guest may crash if it migrates while it runs guests of its own");
}

static void check_migration_hyperv(const Gantry__RunRecord *run, const Gantry__Host *h, struct migration_findings *f)
{
	char text[256];

	if (run_hyperv_blocker(run, h, text, sizeof(text)))
		fail(f, "hyperv", "%s: %s; upgrade the kernel there, or stop and start the domain", h->name, text);
}

static void check_migration_machine_type(const Gantry__RunRecord *run, const Gantry__Host *h,
					 struct migration_findings *f)
{
	char text[256];

	if (run_machine_blocker(run->machine, h, text, sizeof(text)))
		fail(f, "machine", "%s: %s; upgrade QEMU there", h->name, text);
	else if (*run->machine && !strchr(run->machine, '.') &&
		 qemu_release(run->qemu_version) != qemu_release(h->qemu_version))
		fail(f, "machine",
		     "'%s' is a different machine type with QEMU %s than with %s: start the domain with a type that "
		     "has its version in its name",
		     run->machine, run->qemu_version, h->qemu_version);
	else
		ok(f, "machine", "%s knows %s", h->name, *run->machine ? run->machine : "its machine type");
}

static void check_migration_qemu_version(const Gantry__RunRecord *run, const Gantry__Host *h,
					 struct migration_findings *f)
{
	unsigned from = qemu_release(run->qemu_version), to = qemu_release(h->qemu_version);
	char text[256];

	if (run_memory_blocker(run, h, text, sizeof(text)))
		fail(f, "qemu", "%s: %s; upgrade QEMU there, or stop and start the domain", h->name, text);
	else if (run_record_ram_is_unsafe(run, from))
		fail(f, "qemu", "its QEMU %s would lose writes of the emulated guest: stop and start the domain",
		     run->qemu_version);
	else if (from > to && to)
		warn(f, "qemu",
		     "%s has QEMU %s, older than the %s that runs the guest: QEMU supports migration only to the same "
		     "or a newer version",
		     h->name, h->qemu_version, run->qemu_version);
	else
		ok(f, "qemu", "version %s", *h->qemu_version ? h->qemu_version : "not known yet");
}

static void check_migration_run(const Gantry__Domain *d, const Gantry__Host *h, bool any_vendor,
				struct migration_findings *f)
{
	const Gantry__RunRecord *run = model_domain_run(d);

	check_migration_accel(run, h, f);
	check_migration_cpu(run, h, any_vendor, f);
	check_migration_hyperv(run, h, f);
	check_migration_machine_type(run, h, f);
	check_migration_qemu_version(run, h, f);
}

static void check_migration_capacity(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
				     struct migration_findings *f)
{
	uint64_t memory, needed = memory_demand_on_host(m, h, d->spec, d->ballooned);
	uint32_t vcpus;
	char text[256];

	placement_remaining_capacity(m, h, d->spec->huge_pages, &memory, &vcpus);
	if (needed > memory) {
		placement_describe_ram_shortage(h, d->spec, needed, memory, text, sizeof(text));
		fail(f, "capacity", "it %s on %s: free some capacity there or choose another host", text, h->name);
	} else if (d->spec->vcpus > vcpus) {
		fail(f, "capacity",
		     "it needs %u vCPUs, %u are free on %s: free some capacity there or choose another host",
		     d->spec->vcpus, vcpus, h->name);
	} else {
		ok(f, "capacity", "%llu MiB and %u vCPUs are free on %s", MIB(memory), vcpus, h->name);
	}
}

static bool has_expired_certificate(const Gantry__Host *h)
{
	return h && condition_find(h->conditions, h->n_conditions, CONDITION(HOST_CERTIFICATE_EXPIRED));
}

static void check_destination_health(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h, bool forced,
				     struct migration_findings *f)
{
	const Gantry__Host *source = model_host(m, d->host);
	char fault[HOST_HEALTH_CHARS];

	/* A missing network has a check of its own, which nothing overrides. */
	if (placement_unavailable_network(h, d->spec) || MUTANT(degraded_destination))
		return;
	if (!forced && has_expired_certificate(source))
		fail(f, "health",
		     "the certificate of %s has expired, so %s refuses it: see 'clusterctl cluster verify'",
		     source->name, h->name);
	else if (!forced && host_health_find_fault(h, d->spec, source, fault))
		fail(f, "health", "%s is degraded: %s; repair that, choose another host, or use --force", h->name,
		     fault);
	else if (host_health_find_fault(h, d->spec, NULL, fault))
		warn(f, "health", "%s is degraded: %s", h->name, fault);
}

void migration_check_compatible(const struct model *m, const Gantry__Domain *d, const Gantry__Host *h,
				struct migration_findings *f)
{
	check_nomigrate(d, f);
	check_shares_can_leave(m, d, f);
	check_shares_can_arrive(d, h, f);
	check_migration_devices(d, f);
	check_migration_run(d, h, false, f);
	check_nested_guests(m, d, false, f);
	check_destination_health(m, d, h, false, f);
}

void migration_check_source(const struct model *m, const Gantry__Domain *d, struct migration_findings *f)
{
	if (!f->once_idle)
		check_task_blocks_migration(m, d, f);
	check_state_allows_migration(m, d, f);
	check_nomigrate(d, f);
	check_shares_can_leave(m, d, f);
	check_migration_devices(d, f);
}

/* Everything but its capacity. Returns whether the host exists and is another one. */
static bool check_destination_is_fit(const struct model *m, const Gantry__Domain *d, const char *destination,
				     const Gantry__MigrationOptions *options, struct migration_findings *f)
{
	const Gantry__Host *h = model_host(m, destination);
	char text[256];

	if (!check_migration_dest_host(d, h, destination, options && options->to_cordoned, f))
		return false;
	if (host_qemu_component_blocker(m, h, d->spec, text, sizeof(text)))
		fail(f, "components", "%s: %s", h->name, text);
	check_migration_volumes(m, d, h, f);
	if (placement_unavailable_network(h, d->spec))
		fail(f, "network", "%s",
		     placement_describe_unavailable_network(m, h, placement_unavailable_network(h, d->spec), h->name,
							    text, sizeof(text)));
	check_shares_can_arrive(d, h, f);
	check_migration_run(d, h, options && options->any_vendor, f);
	check_nested_guests(m, d, options && options->to_cordoned, f);
	check_destination_health(m, d, h, options && options->to_cordoned, f);
	return true;
}

void migration_check_destination(const struct model *m, const Gantry__Domain *d, const char *destination,
				 const Gantry__MigrationOptions *options, struct migration_findings *f)
{
	if (check_destination_is_fit(m, d, destination, options, f))
		check_migration_capacity(m, d, model_host(m, destination), f);
}

/* The capacity is reserved, and the volumes that move along may still be being created. */
bool migration_check_again(const struct model *m, const Gantry__Domain *d, const Gantry__Task *task,
			   struct buf *ret_why)
{
	struct migration_findings f = {.failed_only = true, .once_idle = true};

	check_destination_is_fit(m, d, task->destination, task->options, &f);
	for (size_t i = 0; i < f.n; i++) {
		if (f.v[i].status == STATUS(RETRY) || (task->arrives_as && model_str_equal(f.v[i].check, "volumes")))
			continue;
		buf_printf(ret_why, "%s", f.v[i].text);
		return true;
	}
	return false;
}

void migration_check_cluster_state(const struct model *m, const Gantry__Domain *d, const char *destination,
				   const Gantry__MigrationOptions *options, struct migration_findings *f)
{
	migration_check_source(m, d, f);
	migration_check_destination(m, d, destination, options, f);
}

/* ---- bandwidth ---------------------------------------------------------------------- */

uint64_t migration_last_bandwidth(const struct model *m, const char *source, const char *destination)
{
	for (size_t i = m->state->n_tasks; i-- > 0;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind != KIND(MIGRATE) || task->state != TASK(DONE) || !task->figures ||
		    task->figures->transferred_bytes < BANDWIDTH_SAMPLE_MIN_BYTES || !task->figures->way_bytes_per_s)
			continue;
		if ((model_str_equal(task->source, source) && model_str_equal(task->destination, destination)) ||
		    (model_str_equal(task->source, destination) && model_str_equal(task->destination, source)))
			return task->figures->way_bytes_per_s;
	}
	return 0;
}

uint64_t migration_bandwidth_limit(const struct model *m, const char *source, const Gantry__MigrationOptions *options)
{
	Gantry__Task task = GANTRY__TASK__INIT;

	task.source = (char *)source;
	task.options = (Gantry__MigrationOptions *)options;
	return model__migration_bandwidth_share(m, &task);
}

/* ---- the result -------------------------------------------------------------------------- */

const char *migration_check_format_timing(const Gantry__MigrationFigures *f, char *buf, size_t size)
{
	const Gantry__MigrationPrediction *p = f ? f->prediction : NULL;
	char pause[48] = "and is paused there";
	int n;

	*buf = '\0';
	if (!f || !f->total_ms)
		return buf;
	if (f->downtime_ms)
		snprintf(pause, sizeof(pause), "paused for %llu ms", (unsigned long long)f->downtime_ms);
	n = snprintf(buf, size, " in %llu.%llu s, %s", (unsigned long long)f->total_ms / 1000,
		     (unsigned long long)f->total_ms % 1000 / 100, pause);
	if (p && n > 0 && (size_t)n < size)
		snprintf(buf + n, size - (size_t)n, " (predicted: %llu.%llu s, %llu ms)",
			 (unsigned long long)p->total_ms / 1000, (unsigned long long)p->total_ms % 1000 / 100,
			 (unsigned long long)p->downtime_ms);
	return buf;
}
