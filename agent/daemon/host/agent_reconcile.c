#include "agent/daemon/host/agent_reconcile.h"

#include <inttypes.h>
#include <string.h>

#include "agent/core/goals_check.h"
#include "agent/daemon/domain/domain_devices.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_profile.h"
#include "agent/daemon/domain/domain_xenstore.h"
#include "agent/daemon/domain/host_probe.h"
#include "agent/daemon/guest/domain_backup.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/guest_exit.h"
#include "agent/daemon/guest/domain_mirror.h"
#include "agent/daemon/guest/guest_command.h"
#include "agent/daemon/host/agent_clients.h"
#include "agent/daemon/host/domain_adopt.h"
#include "agent/daemon/host/replica_receivers.h"
#include "agent/daemon/host/fence_keys.h"
#include "agent/daemon/host/domain_qemu.h"
#include "agent/daemon/host/goals_record.h"
#include "agent/daemon/host/host_certificates.h"
#include "agent/daemon/host/fence/host_heartbeats.h"
#include "agent/daemon/host/host_info.h"
#include "agent/daemon/host/host_links.h"
#include "agent/daemon/guest/host_shutdown.h"
#include "agent/daemon/host/fence/host_watchdog.h"
#include "agent/daemon/host/image_task.h"
#include "agent/daemon/host/maintenance.h"
#include "agent/daemon/host/reporter.h"
#include "agent/daemon/host/usage_meter.h"
#include "agent/daemon/host/volume_replicas.h"
#include "agent/daemon/host/volume_task.h"
#include "agent/daemon/migration/dirty_rate.h"
#include "agent/daemon/migration/live_update.h"
#include "agent/daemon/migration/migration_host.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "hypervisor/network/bridge.h"
#include "agent/daemon/guest/guest_run_state.h"

static void reconcile_domain_lifecycle(struct domain *d)
{
	struct agent *a = agent_containing_host(d->host);
	const Gantry__DomainGoal *goal = d->life.goal;
	const enum host_stop stop = host_shutdown_step_domain(d);
	const struct life_host host = {
		.now_ms = host_now_ms(&a->host),
		.name = a->host.conf.name,
		.knows_goals = a->host.goals != NULL,
		.may_start = host_probe_get_state(&a->host) != HOST_PROBE_PENDING &&
			     !goals_are_of_earlier_boot(a->host.goals, a->boot) &&
			     (!goal || d->qemu || volume_replicas_are_ready(a, goal->spec)) &&
			     (d->qemu || !replica_receivers_not_ready_reason(a, d->uuid)),
		.fenced = a->fenced,
		.expelled = a->expelled,
		.stop = stop,
		.qmp_connected = domain_qmp(d) != NULL,
		.held = guest_exit_blocks_resume(d) || !domain_io_error_allows_resume(d) ||
			guest_run_state_blocks_resume(d) || domain_mirror_pauses_guest(d) ||
			domain_backup_pauses_guest(d) || live_update_pauses_guest(d),
		.migration = live_update_get_migration(d) ?: host_find_migration_goal(&a->host, d->uuid),
	};

	if (guest_exit_is_preserved(d) && d->life.actual == ACTUAL_PAUSED && goal &&
	    goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED)
		domain_quit_qemu(d, END_STOPPED, "its guest had ended before, and was kept");
	domain_reconcile(d, &host);
}

const struct domain_part agent_reconcile_part = {.reconcile = reconcile_domain_lifecycle};

static void reconcile_one_domain(struct domain *d)
{
	domain_qemu_reap(d);
	domain_launch_continue_after_probe(d);
	if (!d->host->goals)
		reconcile_domain_lifecycle(d);
	for (size_t i = 0; d->host->goals && i < N_DOMAIN_PARTS; i++)
		if (d->host->parts[i]->reconcile)
			d->host->parts[i]->reconcile(d);
	domain_profile_reconcile(d);
}

/* Removes taps of domains that are no longer here: an agent that was killed between creating a tap and its record
 * leaves some. */
static void remove_orphaned_taps(struct agent *a)
{
	struct err err;
	char **names;
	size_t n;

	if (a->taps_pruned || !a->host.goals)
		return;
	a->taps_pruned = true;
	if (tap_list("vif", &names, &n, &err) < 0) {
		log_warning("leftover taps cannot be found: %s", err.text);
		return;
	}
	for (size_t i = 0; i < n; i++) {
		bool used = false;
		for (struct domain *d = a->host.domains; d; d = d->next)
			for (char **t = d->taps; t && *t; t++)
				used |= strcmp(*t, names[i]) == 0;
		if (!used && tap_delete(names[i], &err) < 0)
			log_warning("%s", err.text);
		free(names[i]);
	}
	free(names);
}

static void log_self_fence(const struct agent *a)
{
	const struct life_host host = {.knows_goals = a->host.goals != NULL, .fenced = true, .expelled = a->expelled};
	unsigned n = 0;

	for (const struct domain *d = a->host.domains; d; d = d->next)
		n += d->qemu && domain_life_is_self_fenced(&d->life, &host);
	if (n != 0)
		log_error("no quorum for %d s: the HA domains of this host are ended now (%u)",
			  SELFFENCE_KILL_MS / 1000, n);
	else
		log_notice("no quorum for %d s: no domain of this host has to be ended", SELFFENCE_KILL_MS / 1000);
}

static void update_self_fence(struct agent *a)
{
	bool was_fenced = a->fenced, was_expelled = a->expelled;
	uint64_t now = clock_boot_ms();

	if (!a->stopping)
		selffence_set_guarded(&a->selffence, host_watchdog_guards(a), now);
	a->fenced = selffence_check_quorum_timeout(&a->selffence, now);
	a->expelled = selffence_is_expelled(&a->selffence) || fence_keys_is_host_fenced(a);
	a->fenced |= a->expelled;
	if (a->fenced > was_fenced || a->expelled > was_expelled)
		log_self_fence(a);
	goals_record_save_self_fence(a);
}

void agent_reconcile(struct agent *a)
{
	update_self_fence(a);
	host_watchdog_arm_and_feed(a);
	host_heartbeats_update(a);
	host_info_read_capacity(a);
	host_probe_update(&a->host);
	host_links_reconcile(a);
	agent_clients_listen_remote(a);
	host_certificates_check(a);
	domain_profile_check_host(&a->host);
	domain_adopt_watch_unmanaged(a);
	if (a->goals_short)
		agent_link_goals_to_domains(a);
	remove_orphaned_taps(a);
	migration_host_reconcile_all(&a->host);
	agent_clients_retry_migration_channels(a);
	volume_replicas_update(a);
	replica_receivers_update(a);
	host_shutdown_update(&a->host);
	for (struct domain *d = a->host.domains; d; d = d->next)
		reconcile_one_domain(d);
	domain_xenstore_update(&a->host);
	domain_devices_run_hostdev_job(&a->host);
	dirty_rate_measure_next_guest(&a->host);
	fence_keys_update_scsi_reservations(a);
	volume_task_reconcile_all(a);
	image_task_delete_saved_images(a);
	maintenance_apply_goals(a);
	guest_command_poll_all_reboots(&a->host);
	reporter_send_if_due(a->reporter);
	usage_meter_update(a);
	agent_free_unused_domains(a);
}
