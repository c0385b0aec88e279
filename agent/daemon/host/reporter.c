#include "agent/daemon/host/reporter.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/domain_reported_state.h"
#include "agent/daemon/domain/client.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_devices.h"
#include "agent/daemon/domain/domain_resources.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/domain/domain_xenstore.h"
#include "agent/daemon/domain/host_probe.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/domain_backup.h"
#include "agent/daemon/guest/domain_live_restore.h"
#include "agent/daemon/guest/domain_mirror.h"
#include "agent/daemon/guest/domain_save.h"
#include "agent/daemon/host/fence_keys.h"
#include "agent/daemon/domain/network/host_beacons.h"
#include "agent/daemon/host/host_bridge.h"
#include "agent/daemon/host/host_info.h"
#include "agent/daemon/host/host_isolation.h"
#include "agent/daemon/host/host_networks.h"
#include "agent/daemon/host/image_task.h"
#include "agent/daemon/host/maintenance.h"
#include "agent/daemon/host/replica_receivers.h"
#include "agent/daemon/host/volume_replicas.h"
#include "agent/daemon/host/volume_task.h"
#include "agent/daemon/migration/dirty_rate.h"
#include "agent/daemon/migration/migration_host.h"
#include "lib/base/clock.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cpu_load.h"
#include "lib/base/proc_stat.h"
#include "lib/pb/pb.h"
#include "agent/daemon/guest/guest_run_state.h"

#define REPORT_EVERY_MS 1000
#define REPORT_MIGRATING_MS 250
#define COMPARE_EVERY_MS 300 /* for values that change with time alone */
#define CPU_STATS_EVERY_MS 1800

struct reporter {
	struct agent *agent;
	struct buf last; /* packed, without values that change all the time */
	uint64_t sent_ms, compared_ms;
	bool now;
	struct cpu_load load; /* of the host */
	double pressure;
};

struct reporter *reporter_new(struct agent *a)
{
	struct reporter *r = mem_alloc(sizeof(*r));

	r->agent = a;
	return r;
}

void reporter_force_next_report(struct agent *a)
{
	a->reporter->now = true;
	host_schedule_reconcile(&a->host);
}

/* Processor times and resident memory of a domain's QEMU, as of the last look. */
struct cpu_stats {
	Gantry__DomainReport *last;
	uint64_t at_ms;
	struct cpu_load load;
};

DOMAIN_PART_DATA(struct cpu_stats, figures_of, reporter)

static void clear_cpu_stats_state(struct domain *d)
{
	if (figures_of(d)->last)
		gantry__domain_report__free_unpacked(figures_of(d)->last, NULL);
}

const struct domain_part reporter_part = {.size = sizeof(struct cpu_stats), .forget = clear_cpu_stats_state};

static void sample_cpu_stats(struct domain *d, uint64_t now, const struct proc_stat *stat, pid_t pid)
{
	struct cpu_stats *figures = figures_of(d);
	Gantry__DomainReport *f = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);
	uint64_t before = figures->last && figures->last->pid == pid ? figures->last->cpu_time_ns : 0;

	f->pid = pid;
	f->cpu_time_ns = stat->cpu_ns;
	f->resident_bytes = guest_resident_bytes(d);
	if (before != 0 && now > figures->at_ms)
		f->cpu_permille = (uint32_t)((stat->cpu_ns - before) / 1000 / (now - figures->at_ms));
	domain_resources_report_vcpus(d, f);
	if (figures->last)
		gantry__domain_report__free_unpacked(figures->last, NULL);
	figures->last = f;
}

static void clear_reported_vcpu_load(Gantry__DomainReport *figures)
{
	figures->cpu_permille = 0;
	for (size_t i = 0; i < figures->n_vcpus; i++)
		figures->vcpus[i]->busy = false;
}

/* Reads processor times from files, one for each thread. Not for every report, because reports may follow each other
 * quickly and domains are many; and not for each thread while the process has used no time. */
static void report_cpu_stats(struct domain *d, Gantry__DomainReport *r)
{
	struct cpu_stats *f = figures_of(d);
	uint64_t now = host_now_ms(d->host);
	struct proc_stat stat = {0};

	if (!f->last || f->last->pid != r->pid || now - f->at_ms >= CPU_STATS_EVERY_MS) {
		if (f->last && f->last->pid != r->pid)
			f->load = (struct cpu_load){0};
		if (proc_stat_read(r->pid, 0, &stat) == 0)
			cpu_load_add_sample(&f->load, stat.cpu_ns, now);
		if (!f->last || f->last->pid != r->pid || f->last->cpu_time_ns != stat.cpu_ns ||
		    f->last->n_vcpus != d->spec->vcpus)
			sample_cpu_stats(d, now, &stat, r->pid);
		else
			clear_reported_vcpu_load(f->last);
		f->at_ms = now;
	}
	r->cpu_time_ns = f->last->cpu_time_ns;
	r->resident_bytes = f->last->resident_bytes;
	r->cpu_permille = f->last->cpu_permille;
	r->load_1m_permille = (uint32_t)(f->load.load_1m * 1000);
	r->load_10m_permille = (uint32_t)(f->load.load_10m * 1000);
	for (size_t i = 0; i < f->last->n_vcpus; i++)
		PB_APPEND(r, vcpus, pb_clone(f->last->vcpus[i]));
}

/* A guest that was resumed after a storage error counts as running only after a while (domain_io.h). */
static enum actual_state effective_domain_state(const struct domain *d)
{
	/* Paused for a moment: for a backup, or while the cluster decides which volume is the disk. */
	if ((domain_mirror_pauses_guest(d) || domain_backup_pauses_guest(d)) && d->life.actual == ACTUAL_PAUSED &&
	    d->life.goal && d->life.goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING)
		return ACTUAL_RUNNING;
	if (d->life.goal && d->life.goal->live_update &&
	    d->life.goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED &&
	    d->life.actual == ACTUAL_OUTGOING_HELD)
		return ACTUAL_PAUSED;
	return domain_io_error_message(d) && (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_STARTING)
		       ? ACTUAL_PAUSED
		       : d->life.actual;
}

/* Reports drives that are empty although they should have an ISO image (domain_cdrom.h). A lost image is reported until
 * the cluster has recorded that. */
static void report_empty_cdroms(const struct domain *d, const Gantry__DomainGoal *goal, Gantry__DomainReport *r)
{
	for (size_t i = 0; i < d->spec->n_disks && goal->change_task == 0; i++) {
		const Gantry__Disk *have = d->spec->disks[i];
		bool wanted = false;

		for (size_t k = 0; have->empty && k < goal->spec->n_disks; k++)
			wanted |= strcmp(goal->spec->disks[k]->vdev, have->vdev) == 0 && !goal->spec->disks[k]->empty;
		if (wanted && have->pool[0] != '\0')
			pb_string_append(&r->away_cdroms, &r->n_away_cdroms, have->vdev);
		else if (wanted)
			pb_string_append(&r->lost_cdroms, &r->n_lost_cdroms, have->vdev);
	}
}

static void report_domain_parts(const struct domain *d, const Gantry__DomainGoal *goal, Gantry__DomainReport *r)
{
	const struct domain_part *explains = NULL;

	for (size_t i = 0; i < N_DOMAIN_PARTS; i++) {
		const struct domain_part *part = d->host->parts[i];

		if (part->reason && r->reason[0] == '\0') {
			pb_set_string(&r->reason, part->reason(d));
			explains = r->reason[0] != '\0' ? part : NULL;
		}
		if (part->report && d->life.generation == goal->generation)
			part->report(d, r);
	}
	if (explains && explains->stall_cause && (r->still || r->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED))
		r->stall_cause = explains->stall_cause(d);
}

static Gantry__DomainReport *build_domain_report(struct domain *d, const Gantry__DomainGoal *goal, bool changing)
{
	Gantry__DomainReport *r = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);
	struct domain_reported_state reported = domain_reported_state(&(struct domain_facts){
		.goal = goal,
		.actual = guest_run_state_to_report(d, effective_domain_state(d)),
		.generation = d->life.generation,
		.end = d->life.run.end,
		.has_run = d->running_since_ms != 0,
		.ended_generation = d->life.ended.generation,
		.ended_state = d->life.ended.state,
	});

	pb_set_string(&r->uuid, d->uuid);
	r->generation = goal->generation;
	r->state = reported.state;
	if (reported.of == REPORTED_EXIT) {
		pb_set_string(&r->reason, d->life.ended.reason);
		r->guest_shutdown = d->life.ended.guest_shutdown;
		r->guest_reboot = d->life.ended.guest_reboot;
		r->hung = d->life.ended.hung;
		return r;
	}
	if (reported.of == REPORTED_WAITING)
		pb_set_string(&r->reason, "an older QEMU of the domain is being ended");
	report_domain_parts(d, goal, r);
	if (changing && d->life.generation == goal->generation)
		domain_backup_report_progress(d, r);
	if (domain_has_qemu(d) && d->life.generation == goal->generation) {
		r->pid = qemu_process_pid(d->qemu);
		r->running_since_ms = d->running_since_ms;
		report_empty_cdroms(d, goal, r);
		domain_run_report(d, r);
		domain_conditions_report(d, r);
		if (d->vnc)
			pb_set_string(&r->vnc, d->vnc);
		if (changing)
			report_cpu_stats(d, r);
	}
	return r;
}

static void report_storage_pools(const struct agent *a, Gantry__AgentReport *report, bool changing)
{
	Gantry__PoolReport *const *pools;
	size_t n = storage_pool_reports(a->host.storage, &pools);

	for (size_t i = 0; i < n; i++) {
		Gantry__PoolReport *pool = pb_clone(pools[i]);
		if (!changing)
			pool->capacity_bytes = pool->free_bytes = 0;
		pb_set_string_array(&pool->servers, &pool->n_servers, NULL, 0); /* each host finds them itself */
		fence_keys_amend_pool_report(a, pool);
		PB_APPEND(report, pools, pool);
	}
}

/* changing: includes the figures that differ each time; those alone are no reason to send a report at once. */
static Gantry__AgentReport *build_agent_report(const struct agent *a, bool changing)
{
	Gantry__AgentReport *report = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);

	report->host = host_info_to_message(a);
	report->self_fenced = a->fenced;
	report->heartbeats_accepted = a->selffence.guarded &&
				      selffence_needs_heartbeats(&a->selffence, clock_boot_ms()) &&
				      selffence_is_renewed(&a->selffence, clock_boot_ms());
	report->has_qemus = a->unmanaged != NULL;
	for (const struct domain *d = a->host.domains; d && !report->has_qemus; d = d->next)
		report->has_qemus = d->life.actual != ACTUAL_ABSENT;
	report->memory_free_bytes = host_free_memory_bytes(&a->host, GANTRY__HUGE_PAGES__HUGE_PAGES_NONE);
	if (a->host.goals) {
		report->goals_index = a->host.goals->index;
		for (struct domain *d = a->host.domains; d; d = d->next)
			if (d->life.goal)
				PB_APPEND(report, domains, build_domain_report(d, d->life.goal, changing));
		for (size_t i = 0; i < a->refused->n_domains; i++)
			PB_APPEND(report, domains, pb_clone(a->refused->domains[i]));
		for (size_t i = 0; i < a->refused->n_migrations; i++)
			PB_APPEND(report, migrations, pb_clone(a->refused->migrations[i]));
	}
	migration_host_report(&a->host, report, changing);
	volume_task_report(a, report);
	volume_replicas_report(a, report, changing);
	replica_receivers_report(a, report);
	host_report_saves_and_restores(&a->host, report, changing);
	domain_mirror_report_progress(&a->host, report, changing);
	domain_live_restore_report(&a->host, report, changing);
	domain_xenstore_report(&a->host, report);
	image_task_report_deleted_saves(a, report);
	maintenance_report(a, report);
	report_storage_pools(a, report, changing);
	host_bridge_report(a, report);
	host_beacons_report(&a->host, report->host);
	host_isolation_report(a, report);
	host_networks_report(a, report);
	return report;
}

static Gantry__HostLoad *report_host_load(struct reporter *r)
{
	Gantry__HostLoad *load = PB_NEW(Gantry__HostLoad, gantry__host_load__init);
	uint64_t now = host_now_ms(&r->agent->host), cpu_ns;

	if (now - r->load.at_ms >= CPU_STATS_EVERY_MS && cpu_load_read_proc_stat(&cpu_ns) == 0) {
		cpu_load_add_sample(&r->load, cpu_ns, now);
		r->pressure = cpu_load_read_pressure("/proc/pressure/cpu", "some");
	}
	load->load_1m_permille = (uint32_t)(r->load.load_1m * 1000);
	load->load_10m_permille = (uint32_t)(r->load.load_10m * 1000);
	load->pressure_permille = (uint32_t)(r->pressure * 1000);
	load->measured_s = (uint32_t)(r->load.age_ms / 1000);
	return load;
}

/* Facts without the devices would tell the cluster that the host has none. */
static bool has_new_host_facts(const struct agent *a)
{
	uint64_t serial;

	return host_probe_get_facts(&a->host, &serial) && domain_devices_host_scan_done(&a->host) &&
	       (a->facts_reported != serial || domain_devices_hostdevs_changed(&a->host));
}

static void send_agent_report(struct reporter *r)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	message.body_case = GANTRY__AGENT_MESSAGE__BODY_REPORT;
	message.report = build_agent_report(r->agent, true);
	message.report->load = report_host_load(r);
	if (has_new_host_facts(r->agent)) {
		message.report->host->facts =
			pb_clone(host_probe_get_facts(&r->agent->host, &r->agent->facts_reported));
		domain_devices_report_hostdevs(&r->agent->host, message.report->host->facts);
	}
	client_broadcast_to_clusterd(&r->agent->host, &message);
	gantry__agent_report__free_unpacked(message.report, NULL);
	r->sent_ms = host_now_ms(&r->agent->host);
	r->now = false;
}

void reporter_send_if_due(struct reporter *r)
{
	uint64_t now = host_now_ms(&r->agent->host);
	bool moving = migration_host_has_migrations(&r->agent->host) ||
		      host_has_active_save_or_restore(&r->agent->host) ||
		      host_has_active_disk_mirror(&r->agent->host) || host_has_active_backup(&r->agent->host);
	bool due = r->now || has_new_host_facts(r->agent) ||
		   now - r->sent_ms >= (moving ? REPORT_MIGRATING_MS : REPORT_EVERY_MS);
	struct buf packed = {0};

	if (!due && !moving && !r->agent->woken && now - r->compared_ms < COMPARE_EVERY_MS)
		return;
	r->agent->woken = false;
	r->compared_ms = now;
	Gantry__AgentReport *report = build_agent_report(r->agent, false);
	pb_pack(report, &packed);
	gantry__agent_report__free_unpacked(report, NULL);
	bool same = packed.len == r->last.len && memcmp(packed.data, r->last.data, packed.len) == 0;
	if (same && !due) {
		buf_free(&packed);
		return;
	}
	buf_free(&r->last);
	r->last = packed;
	send_agent_report(r);
}
