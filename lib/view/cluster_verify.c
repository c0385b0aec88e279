#include "lib/view/cluster_verify.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firewall_owners.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/async_replica.h"
#include "lib/cluster/pool_full.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/objective.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/view/replica_view.h"
#include "lib/view/host_view.h"
#include "lib/view/async_replica_view.h"
#include "lib/view/plan_view.h"
#include "lib/view/pool_capacity.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/wall_time.h"

#define STALL(x) GANTRY__STALL_CAUSE__STALL_CAUSE_##x
#define add findings_add_health_issue
#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define HOST(x) GANTRY__HOST_STATE__HOST_STATE_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x

void findings_add_health_issue(struct findings *f, Gantry__EventSeverity severity, const char *kind, char *subject,
			       char *remedy, const char *fmt, ...)
{
	char text[512];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	f->list = mem_realloc(f->list, mem_round_up_array_capacity(f->n + 1) * sizeof(*f->list));
	f->list[f->n++] = (struct finding){
		.severity = severity, .kind = kind, .subject = subject, .text = str_dup(text), .remedy = remedy};
}

void findings_free_health_report(struct findings *f)
{
	for (size_t i = 0; i < f->n; i++) {
		free(f->list[i].subject);
		free(f->list[i].text);
		free(f->list[i].remedy);
	}
	free(f->list);
	*f = (struct findings){0};
}

json_t *findings_health_report_json(const struct findings *f)
{
	json_t *list = json_array();

	for (size_t i = 0; i < f->n; i++) {
		const struct finding *x = &f->list[i];

		json_array_append_new(
			list, json_pack("{s:s, s:s, s:s, s:s, s:s}", "severity",
					pbjson_enum_to_string(&gantry__event_severity__descriptor, x->severity), "kind",
					x->kind, "subject", x->subject, "text", x->text, "remedy", x->remedy));
	}
	return json_pack("{s:o}", "findings", list);
}

static char *health_issue_host_label(const Gantry__Host *h)
{
	return str_printf("host %s", h->name);
}

static char *health_issue_cluster_label(const struct verify_input *in)
{
	return str_printf("cluster %s", in->m->model->cluster_name);
}

/* ---- hosts */

static void verify_host_maintenance_mode(const Gantry__Roll *roll, const Gantry__Host *h, struct findings *f)
{
	const bool by_roll = h->drain && h->drain->by_roll && roll && roll->step != GANTRY__ROLL_STEP__ROLL_STEP_DONE &&
			     roll->step != GANTRY__ROLL_STEP__ROLL_STEP_ABORTED;

	/* The condition of the roll names the host. 'host return' would open it to guests, half maintained. */
	if (by_roll && roll->paused)
		return;
	if (h->mode == GANTRY__HOST_MODE__HOST_MODE_CORDONED)
		add(f, WARNING, "cordoned", health_issue_host_label(h),
		    str_printf("%sclusterctl host uncordon %s", h->mode_until_boot ? "reboot it, or " : "", h->name),
		    "it accepts no new domains%s%s%s", h->mode_until_boot ? " until it has rebooted" : "",
		    h->mode_reason[0] ? ": " : "", h->mode_reason);
	else if (h->mode != GANTRY__HOST_MODE__HOST_MODE_ACTIVE)
		add(f, WARNING, "maintenance", health_issue_host_label(h),
		    by_roll ? str_dup("wait; see 'clusterctl cluster roll status'")
			    : str_printf("clusterctl host return %s", h->name),
		    "it is in maintenance and accepts no new domains%s%s", h->mode_reason[0] ? ": " : "",
		    h->mode_reason);
}

static void verify_host_state(const struct verify_input *in, const Gantry__Host *h, struct findings *f)
{
	const char *name = pbjson_enum_to_string(&gantry__host_state__descriptor, h->state);

	/* The host is switched off, or about to be, because it is not needed. */
	if (h->mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP)
		return;
	if (host_view_is_down_for_maintenance(in->m, h)) {
		verify_host_maintenance_mode(in->m->model->roll, h, f);
		return;
	}
	if (h->state == HOST(JOINING))
		add(f, WARNING, "host-not-seen", health_issue_host_label(h),
		    str_printf("start it, or run 'clusterctl host delete %s'", h->name),
		    "it was added but has never been online");
	else if (h->state != HOST(ONLINE))
		add(f, ERROR, "host-not-online", health_issue_host_label(h),
		    h->state == HOST(DEAD) ? str_printf("switch it on ('clusterctl host power-on %s'), and it rejoins "
							"by itself; if it is lost for good, run "
							"'clusterctl host delete %s'",
							h->name, h->name)
					   : str_printf("bring it back online, or if it is off for good, run "
							"'clusterctl fence confirm %s --yes'",
							h->name),
		    "%s%s%s", name, h->state_reason[0] ? ": " : "", h->state_reason);
	else if (host_view_is_missing_from_corosync(in->m, h))
		add(f, ERROR, "host-awaited", health_issue_host_label(h),
		    str_printf("start it, or check why it cannot reach the other hosts (run 'clusterctl cluster "
			       "status' there)"),
		    "%s", host_view_state_reason(in->m, h));
	else if (!h->agent_connected)
		add(f, ERROR, "agent-not-connected", health_issue_host_label(h),
		    str_printf("check the service%s gantry-agent on %s", h->worker ? "s clusterd and" : "", h->name),
		    "its agent is not connected: its domains keep running, but it accepts no new ones");
	else if (h->probing && !condition_find(h->conditions, h->n_conditions, CONDITION(HOST_QEMU_UNUSABLE)))
		add(f, WARNING, "host-probing", health_issue_host_label(h),
		    str_printf("wait a moment; if it lasts, see the journal of gantry-agent on %s", h->name),
		    "its agent is still probing QEMU, so it accepts no new domains");
	if (h->unguarded && h->state != HOST(ONLINE))
		add(f, WARNING, "host-unguarded", health_issue_host_label(h),
		    str_printf("once it is off, run 'clusterctl fence confirm %s --yes'", h->name),
		    "it was lost while HA was disarmed, or before it knew of a change of its fence levels or of the "
		    "voters, so its watchdog cannot confirm that it is off");
	verify_host_maintenance_mode(in->m->model->roll, h, f);
	if (h->leftovers)
		add(f, WARNING, "leftovers", health_issue_host_label(h),
		    str_printf("its agent stops them; if they remain, check the journal of gantry-agent on %s",
			       h->name),
		    "%u unknown QEMU process%s there, so it accepts no new domains", h->leftovers,
		    h->leftovers == 1 ? " runs" : "es run");
}

/* The agents of Debian's fence-agents that switch an outlet of a PDU. Their `plug` can name several, with commas. */
static bool is_single_outlet(const Gantry__FenceDevice *d)
{
	static const char *const agents[] = {
		"fence_apc",	  "fence_apc_snmp", "fence_cyberpower_ssh", "fence_eaton_snmp",	    "fence_eaton_ssh",
		"fence_emerson",  "fence_eps",	    "fence_epsr2",	    "fence_ipdu",	    "fence_netio",
		"fence_powerman", "fence_raritan",  "fence_raritan_px3",    "fence_tripplite_snmp", "fence_wti"};

	for (size_t i = 0; i < d->n_params; i++)
		if ((strcmp(d->params[i]->key, "plug") == 0 || strcmp(d->params[i]->key, "port") == 0) &&
		    strchr(d->params[i]->value, ','))
			return false;
	return pb_strings_contain((char *const *)agents, ARRAY_SIZE(agents), d->agent);
}

static void warn_of_single_outlet(const Gantry__Host *h, struct findings *f)
{
	for (size_t i = 0; i < h->n_fence; i++) {
		const Gantry__FenceDevice *d = h->fence[i];

		if (!is_single_outlet(d) || (i && h->fence[i - 1]->level == d->level) ||
		    (i + 1 < h->n_fence && h->fence[i + 1]->level == d->level))
			continue;
		add(f, WARNING, "fence-single-outlet", health_issue_host_label(h),
		    str_printf("name all of its outlets: 'clusterctl fence set %s --level %u AGENT KEY=VALUE... , "
			       "AGENT KEY=VALUE...'",
			       h->name, d->level),
		    "fence level %u switches one outlet: if the host has a second power supply, it would be confirmed "
		    "off while it runs",
		    d->level);
		return;
	}
}

static void verify_host_fence_devices(const Gantry__Host *h, struct findings *f)
{
	if (h->n_fence == 0)
		add(f, ERROR, "no-fence-device", health_issue_host_label(h),
		    str_printf("clusterctl fence set %s AGENT KEY=VALUE...", h->name),
		    "no fence device: if it fails, its domains stay down until an administrator confirms that it is "
		    "off");
	else if (!host_view_can_be_fenced(h))
		add(f, ERROR, "no-watchdog", health_issue_host_label(h),
		    str_printf("set 'watchdog' in its /etc/gantry/host.yaml, or run 'clusterctl fence set %s AGENT'",
			       h->name),
		    "its only fence device is a watchdog, but its agent does not report one: its failure cannot be "
		    "confirmed");
	else if (host_view_count_watchdogs(h) && !h->watchdog[0])
		add(f, WARNING, "no-watchdog", health_issue_host_label(h),
		    str_printf("set 'watchdog' in its /etc/gantry/host.yaml"),
		    "one of its fence devices is a watchdog, but its agent does not report one: this level fails");
}

/* ---- pools */

static const Gantry__PoolReport *find_pool_status_on_host(const Gantry__CtlModel *m, const Gantry__Host *h,
							  const char *pool)
{
	for (size_t i = 0; i < m->n_soft; i++)
		for (size_t k = 0; m->soft[i]->node_id == h->node_id && k < m->soft[i]->n_pools; k++)
			if (strcmp(m->soft[i]->pools[k]->name, pool) == 0)
				return m->soft[i]->pools[k];
	return NULL;
}

static void verify_pool_on_host(const struct verify_input *in, const Gantry__Pool *pool, const Gantry__Host *h,
				struct findings *f)
{
	const Gantry__PoolReport *report = find_pool_status_on_host(in->m, h, pool->name);
	bool lost = pb_strings_contain(h->lost_pools, h->n_lost_pools, pool->name);
	bool reported = report && report->checked && !report->ok;
	_cleanup_free_ char *place = pool_kind_to_string(pool);

	if (lost || reported)
		add(f, ERROR, "pool-lost", health_issue_host_label(h),
		    str_printf("repair the connection from %s to %s; see 'clusterctl pool list'", h->name, place),
		    "it cannot use pool '%s'%s%s", pool->name, reported ? ": " : "", reported ? report->reason : "");
}

#define POOL_FULL_REMEDY "delete volumes, or enlarge the pool; guests are paused when it is full"

/* Warns before a guest has to wait for space. */
static void verify_pool_free_space(const struct verify_input *in, const Gantry__Pool *pool,
				   const Gantry__PoolReport *report, struct findings *f)
{
	uint64_t provisioned = pool_provisioned_bytes(in->m->model, pool->name);
	_cleanup_free_ char *free_text = units_format_bytes(report->free_bytes);
	_cleanup_free_ char *size = units_format_bytes(report->capacity_bytes), *all = units_format_bytes(provisioned);
	/* Ceph's own warning explains a pool that is nearly full although most of its disks have capacity. */
	const char *why = pool_kind_capacity_is_estimate(pool) ? report->reason : "";

	if (pool_is_nearly_full(report, false))
		add(f, WARNING, "pool-full", str_printf("pool %s", pool->name), str_dup(POOL_FULL_REMEDY),
		    "%s%sonly %s of its %s are free, but its volumes can grow to %s", why, *why ? ": " : "", free_text,
		    size, all);
}

/* Each host has a disk of its own for a pool that is not shared. */
static void verify_local_pool(const Gantry__Pool *pool, const Gantry__Host *h, const Gantry__PoolReport *report,
			      struct findings *f)
{
	_cleanup_free_ char *free_text = units_format_bytes(report->free_bytes);
	_cleanup_free_ char *size = units_format_bytes(report->capacity_bytes);

	if (pool_is_nearly_full(report, false))
		add(f, WARNING, "pool-full", health_issue_host_label(h), str_dup(POOL_FULL_REMEDY),
		    "only %s of the %s of its pool '%s' are free", free_text, size, pool->name);
	if (*report->reason)
		add(f, WARNING, "pool-warns", health_issue_host_label(h),
		    str_printf("check the disk of %s there, and the kernel's log", pool->target), "pool '%s': %s",
		    pool->name, report->reason);
}

static void verify_pool_health(const struct verify_input *in, const Gantry__Pool *pool, struct findings *f)
{
	const Gantry__Host *first = NULL;
	uint64_t capacity = 0;

	for (size_t i = 0; i < in->m->model->n_hosts; i++) {
		const Gantry__Host *h = in->m->model->hosts[i];
		const Gantry__PoolReport *report = find_pool_status_on_host(in->m, h, pool->name);
		if (h->state != HOST(ONLINE))
			continue;
		verify_pool_on_host(in, pool, h, f);
		if (!report || !report->ok || report->capacity_bytes == 0)
			continue;
		if (!pool->shared) {
			verify_local_pool(pool, h, report, f);
			continue;
		}
		if (first && report->capacity_bytes != capacity && !pool_kind_capacity_is_estimate(pool))
			add(f, WARNING, "pool-differs", str_printf("pool %s", pool->name),
			    str_printf("compare what is mounted at %s on both hosts", pool->target),
			    "%s and %s report different sizes: they may use different storage", first->name, h->name);
		if (!first) {
			first = h;
			capacity = report->capacity_bytes;
			verify_pool_free_space(in, pool, report, f);
		}
	}
}

/* ---- domains */

static const Gantry__Pool *find_pool(const Gantry__ClusterModel *s, const char *name)
{
	for (size_t i = 0; i < s->n_pools; i++)
		if (strcmp(s->pools[i]->name, name) == 0)
			return s->pools[i];
	return NULL;
}

static void verify_disks_allow_failover(const struct verify_input *in, const Gantry__Domain *d, struct findings *f)
{
	if (firmware_nvram_is_on_host(d->spec))
		add(f, WARNING, "one-host-only", str_printf("domain %s", d->spec->name),
		    str_dup("give it a volume in a shared or replicated pool, and run 'clusterctl reset-nvram'"),
		    "it has no volume and keeps its UEFI variables on its host, so it cannot restart on another one");
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		const Gantry__Pool *pool = find_pool(in->m->model, disk->pool);
		if (disk->empty)
			continue;
		if (pool && !pool->shared && !pool_is_replicated(pool) &&
		    !(d->replica && derived_is_disk_writable(disk)))
			add(f, WARNING, "one-host-only", str_printf("domain %s", d->spec->name),
			    disk->cdrom ? str_printf("run 'clusterctl cd-eject %s %s', or store the ISO image in a "
						     "shared pool ('clusterctl image create')",
						     d->spec->name, disk->vdev)
					: str_dup("move its volumes to a shared pool"),
			    "its disk %s is in pool '%s', which is local to each host, so it cannot restart on another "
			    "host",
			    disk->vdev, pool->name);
		if (disk->pool[0] == '\0' && disk->cdrom)
			add(f, WARNING, "one-host-only", str_printf("domain %s", d->spec->name),
			    str_printf("run 'clusterctl cd-eject %s %s', or store the ISO image in a pool ('clusterctl "
				       "image create')",
				       d->spec->name, disk->vdev),
			    "the ISO image in its drive %s is a local file, %s: it cannot start on hosts without this "
			    "file",
			    disk->vdev, disk->path);
	}
}

static void verify_domain_disk_replicas(const struct verify_input *in, const Gantry__Domain *d, struct findings *f)
{
	const Gantry__Volume *v = replica_view_find_degraded_volume(in->m, d);
	_cleanup_free_ char *text = v ? replica_view_degraded_text(v) : NULL;

	if (v)
		add(f, WARNING, "one-replica", str_printf("domain %s", d->spec->name),
		    v->replica ? str_printf("ensure that %s is online and its disk works; the replica is then updated "
					    "while the domain runs",
					    v->replica->host)
			       : str_printf("provide pool '%s' on another host", v->pool),
		    "%s", text);
}

static char *stalled_guest_remedy(const Gantry__Domain *d)
{
	const char *name = d->spec->name;
	_cleanup_free_ char *restart = str_printf("'clusterctl destroy %s' and 'clusterctl start %s'", name, name);

	switch (d->stall_cause) {
	case STALL(STORAGE_ERROR):
		return str_dup("repair its storage; it then continues automatically");
	case STALL(NO_SPACE):
		return str_dup("free some space, or enlarge the pool; it then continues automatically");
	case STALL(REPOSITORY):
		return str_dup("make the repository of its backup available; it then continues automatically");
	case STALL(IDLE_VCPUS):
		return str_printf("look at 'clusterctl console %s'; if the guest hangs, run %s", name, restart);
	case STALL(SUSPENDED):
		return str_printf("wake it with 'clusterctl trigger %s s3resume', and disable sleep in the guest",
				  name);
	case STALL(RUN_STATE):
		return str_printf("let the tool that has stopped its QEMU resume it, or run %s", restart);
	case STALL(REFUSED):
		return str_printf("remove the cause that QEMU names, and it continues automatically; or run %s",
				  restart);
	case STALL(CORE_DUMP):
		return str_dup("wait until its memory is written; then the domain ends or restarts as configured");
	default:
		return str_printf("remove the cause; if it does not continue then, run %s", restart);
	}
}

static void verify_domain_health(const struct verify_input *in, const Gantry__Domain *d, struct findings *f)
{
	char *subject = str_printf("domain %s", d->spec->name),
	     *start = str_printf("clusterctl start %s", d->spec->name);
	const char *reason = d->reason[0] ? d->reason : "unknown reason";

	if (d->quarantined)
		add(f, ERROR, "quarantined", TAKE_PTR(subject),
		    str_printf("find out why hosts fail while running it; then '%s'", start),
		    "quarantined: %zu hosts in a row failed soon after it had started there", d->n_deaths);
	else if (d->half_reverted[0] != '\0' && d->task_id == 0)
		add(f, ERROR, "half-reverted", TAKE_PTR(subject),
		    str_printf("clusterctl snapshot revert %s %s", d->spec->name, d->half_reverted),
		    "reverting its disks to snapshot %s was interrupted, so it cannot start", d->half_reverted);
	else if (d->state == DOM(FAILED))
		add(f, ERROR, "failed", TAKE_PTR(subject), str_printf("fix the cause; then '%s'", start), "failed: %s",
		    reason);
	else if (d->state == DOM(CRASHED))
		add(f, ERROR, "crashed", TAKE_PTR(subject), TAKE_PTR(start), "crashed: %s", reason);
	else if (d->state == DOM(WAITING))
		add(f, ERROR, "waiting", TAKE_PTR(subject),
		    str_dup("add capacity or bring hosts back online; it then starts automatically"), "waits: %s",
		    reason);
	else if (derived_is_guest_stalled(d))
		add(f, ERROR, "stands-still", TAKE_PTR(subject), stalled_guest_remedy(d), "%s: %s",
		    d->state == DOM(PAUSED) ? "paused" : "stalled", reason);
	else if (d->state == DOM(STOPPED) && d->ended_by_host && d->ha && d->task_id == 0)
		add(f, WARNING, "waits-for-host", TAKE_PTR(subject),
		    str_printf("bring %s back online and uncordon it; or run '%s' to start it on any host",
			       d->last_host, start),
		    "stopped: %s", reason);
	if (d->ha)
		verify_disks_allow_failover(in, d, f);
	verify_domain_disk_replicas(in, d, f);
	free(subject);
	free(start);
}

/* ---- properties that should be the same on all hosts */

static const char *host_clusterd_version(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	for (size_t i = 0; i < m->n_soft; i++)
		if (m->soft[i]->node_id == h->node_id)
			return m->soft[i]->version;
	return "";
}

static const char *host_agent_version(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->agent_version;
}

static const char *host_qemu_version(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->qemu_version;
}

static const char *host_qemu_accelerator(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->accel;
}

static const char *describe_host_migration_network(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->migration_address[0] ? "a separate one" : "the cluster's";
}

static void verify_host_versions_and_config(const struct verify_input *in, struct findings *f)
{
	static const struct {
		const char *what, *remedy;
		const char *(*get)(const Gantry__CtlModel *m, const Gantry__Host *h);
	} things[] = {
		{"versions of clusterd", "finish the upgrade", host_clusterd_version},
		{"versions of gantry-agent", "finish the upgrade", host_agent_version},
		{"versions of QEMU", "finish the upgrade: domains may be unable to migrate to an older version",
		 host_qemu_version},
		{"accelerators", "check why KVM does not work on some hosts (/dev/kvm); guests are slow there",
		 host_qemu_accelerator},
		{"migration networks", "set migration_address in host.yaml on all hosts, or on none",
		 describe_host_migration_network},
	};

	for (size_t i = 0; i < ARRAY_SIZE(things); i++) {
		const char *first = NULL;
		struct buf list = {0};
		bool differ = false;
		for (size_t k = 0; k < in->m->model->n_hosts; k++) {
			const Gantry__Host *h = in->m->model->hosts[k];
			const char *value = things[i].get(in->m, h);
			if (value[0] == '\0' || h->state != HOST(ONLINE))
				continue;
			differ = differ || (first && strcmp(first, value) != 0);
			first = first ? first : value;
			buf_printf(&list, "%s%s %s", list.len ? ", " : "", h->name, value);
		}
		if (differ)
			add(f, WARNING, "differ", health_issue_cluster_label(in), str_dup(things[i].remedy),
			    "different %s: %s", things[i].what, buf_str(&list));
		buf_free(&list);
	}
}

/* ---- the cluster */

static void verify_cluster_quorum(const struct verify_input *in, struct findings *f)
{
	const Gantry__CtlStatus *s = in->status;

	if (!s->quorate)
		add(f, ERROR, "no-quorum", health_issue_cluster_label(in),
		    str_dup("bring hosts back online; see 'clusterctl cluster status'"), "%s%s",
		    strstr(s->log_state, "no quorum") ? "" : "no quorum: ", s->log_state);
	if (s->guests_end && s->guests_end_ms)
		add(f, ERROR, "guests-end", str_printf("host %s", s->host),
		    str_dup("bring hosts back online before that"),
		    "its HA domains are stopped in %u s because it has no quorum",
		    (unsigned)((s->guests_end_ms + 999) / 1000));
	else if (s->guests_end)
		add(f, ERROR, "guests-end", str_printf("host %s", s->host),
		    str_dup("bring hosts back online; the domains then restart"),
		    "its HA domains were stopped because it has no quorum");
	if (s->faults[0])
		add(f, ERROR, "state-wrong", health_issue_cluster_label(in),
		    str_dup("report this bug with the journal of clusterd; domains keep running"),
		    "its state is inconsistent: %s", s->faults);
	for (size_t i = 0; i < s->n_members; i++)
		if (s->members[i]->member && (!s->members[i]->synced || !s->members[i]->voter))
			add(f, WARNING, "not-synced", str_printf("host %s", s->members[i]->name),
			    str_dup("wait; if this persists, check the journal of its clusterd"), "%s",
			    s->members[i]->synced ? "it has no vote yet" : "its log is not synchronized yet");
}

static void warn_of_too_many_voters(const struct verify_input *in, struct findings *f)
{
	const Gantry__ClusterModel *s = in->m->model;

	if (s->n_voters > LIMIT_MEMBERS_ADVISED)
		add(f, WARNING, "many-members", health_issue_cluster_label(in),
		    str_dup("make the others workers with 'clusterctl host demote HOST'; their domains keep running"),
		    "it has %zu members, and more than %d make commands and failovers slower", s->n_voters,
		    LIMIT_MEMBERS_ADVISED);
}

static void warn_if_ha_disarmed(const struct verify_input *in, struct findings *f)
{
	const Gantry__HaState *ha = in->m->model->ha;

	if (ha && ha->disarmed)
		add(f, WARNING, "disarmed", health_issue_cluster_label(in), str_dup("clusterctl ha arm"),
		    "HA is disarmed%s%s", ha->reason[0] ? ": " : "", ha->reason);
}

static void warn_of_broken_placement_rules(const struct verify_input *in, struct findings *f)
{
	for (size_t i = 0; in->rules && i < in->rules->n_breaches; i++) {
		const Gantry__PlanBreach *b = in->rules->breaches[i];
		if (!b->soft)
			add(f, WARNING, "rule-broken", str_printf("rule %s", b->rule),
			    str_dup("see 'clusterctl plan balance', and migrate them, or delete the rule"), "%s",
			    b->why);
	}
}

/* The limit protects against fencing many hosts at once. */
static void verify_fence_percentage_limit(const struct verify_input *in, struct findings *f)
{
	unsigned share = (unsigned)SETTING(in->m->model, FENCE_SHARE);
	size_t online = 0;

	for (size_t i = 0; i < in->m->model->n_hosts; i++)
		online += in->m->model->hosts[i]->state == HOST(ONLINE);
	if (online > 2 && (online - 1) * share < 100)
		add(f, ERROR, "fence-share", health_issue_cluster_label(in),
		    str_printf("run 'clusterctl cluster set fence-share=%zu', or a higher value",
			       (99 + online - 1) / (online - 1)),
		    "failed hosts are never fenced, because a single host exceeds the limit of %u %% of the %zu others",
		    share, online - 1);
}

/* ---- backups: domains that no plan has, plans that do not do their work, old
 * repository syncs, replicas of domains, and recovery objectives that would not be met. */

#define LISTED_DOMAINS_MAX 10 /* domains in one finding */

/* Returns the clock of the host that answers, or 0. */
static uint64_t connected_host_time_ms(const Gantry__CtlModel *m)
{
	uint64_t now = 0;

	for (size_t i = 0; i < m->n_soft; i++)
		if (m->soft[i]->heard_ms > now)
			now = m->soft[i]->heard_ms;
	return now;
}

static void verify_last_backup_date(const Gantry__Domain *d, uint64_t now, struct findings *f)
{
	const Gantry__BackupRecord *r = objective_newest_backup(d);

	if (!r || !wall_time_is_future(r->good_ms, now))
		return;
	_cleanup_free_ char *ahead = units_format_ms(r->good_ms - now);
	add(f, WARNING, "backup-in-future", str_printf("domain %s", d->spec->name),
	    str_printf("correct the hosts' clocks, and run 'clusterctl backup create %s --to %s'", d->spec->name,
		       r->repository),
	    "its last backup is dated %s in the future, so its age is unknown", ahead);
}

static void verify_recovery_objectives(const Gantry__ClusterModel *s, uint64_t now, struct findings *f)
{
	struct objective_breach list[OBJECTIVE_BREACHES];

	for (size_t i = 0; s->n_objectives && i < s->n_domains; i++) {
		size_t n = objective_find_rpo_rto_breaches(s, s->domains[i], now, list);

		for (size_t k = 0; k < n; k++)
			findings_add_health_issue(f, list[k].severity, list[k].kind,
						  str_printf("domain %s", s->domains[i]->spec->name),
						  str_dup(list[k].remedy), "%s", list[k].text);
		objective_free_rpo_rto_breaches(list, n);
	}
	for (size_t i = 0; i < s->n_objectives; i++) {
		size_t n = 0;

		while (n < s->n_domains && !objective_rpo_rto_covers_domain(s->objectives[i], s->domains[n]))
			n++;
		if (n == s->n_domains)
			findings_add_health_issue(
				f, WARNING, "objective-no-domain", str_printf("objective %s", s->objectives[i]->who),
				str_printf("restore the domain, or run 'clusterctl objective delete %s'",
					   s->objectives[i]->who),
				"there is no such domain");
	}
}

static void verify_async_replica_use(const Gantry__Domain *d, uint64_t now, struct findings *out)
{
	const Gantry__AsyncReplica *c = d->replica;
	_cleanup_free_ char *text = async_replica_view_status_text(d, now),
			    *every = units_format_seconds(2 * (uint64_t)c->every_s);

	if (!c->time_ms)
		findings_add_health_issue(
			out, WARNING, "one-replica", str_printf("domain %s", d->spec->name),
			*d->host
				? str_printf("ensure that %s is online and has free space; the replica is then updated",
					     c->host)
				: str_printf("start %s: only running domains are replicated", d->spec->name),
			"%s", text);
	else if (d->ha && !c->rpo_s)
		findings_add_health_issue(
			out, WARNING, "replica-not-used", str_printf("domain %s", d->spec->name),
			str_printf("allow a loss, such as 'clusterctl replication set %s --rpo %s'", d->spec->name,
				   every),
			"if %s fails, it waits for that host or for an administrator, although %s has a replica",
			c->from, c->host);
}

void verify_backups_rpo_and_replicas(const struct verify_input *in, struct findings *out)
{
	const Gantry__ClusterModel *s = in->m->model;
	uint64_t now = connected_host_time_ms(in->m);
	struct buf names = {0};
	size_t n = 0;

	for (size_t i = 0; s->n_plans && i < s->n_domains; i++) {
		const Gantry__Domain *d = s->domains[i];
		bool covered = false;

		if (derived_is_test_domain(d) || !derived_first_writable_disk(d->spec))
			continue;
		for (size_t k = 0; k < s->n_plans; k++)
			covered |= backup_plan_covers_domain(s->plans[k], d);
		/* It has not run since a user made a backup. */
		for (size_t k = 0; k < d->n_backups; k++)
			covered |= d->backups[k]->at_rest;
		if (!covered && n++ < LISTED_DOMAINS_MAX)
			buf_printf(&names, "%s%s", names.len ? ", " : "", d->spec->name);
	}
	if (n > LISTED_DOMAINS_MAX)
		buf_printf(&names, " and %zu more", n - LISTED_DOMAINS_MAX);
	if (n)
		findings_add_health_issue(out, WARNING, "not-backed-up", str_printf("cluster %s", s->cluster_name),
					  str_dup("add them to a plan ('clusterctl backup-plan set')"),
					  "no backup plan has %s", buf_str(&names));
	buf_free(&names);
	verify_recovery_objectives(s, now, out);
	for (size_t i = 0; i < s->n_domains; i++) {
		verify_last_backup_date(s->domains[i], now, out);
		if (s->domains[i]->replica)
			verify_async_replica_use(s->domains[i], now, out);
	}
}

/* ---- the firewall: ways around its rules. */

static void warn_of_nic_bypassing_firewall(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct findings *out)
{
	const Gantry__FirewallSet *sets[LIMIT_FIREWALL_SETS];
	const Gantry__Nic *nic = firewall_find_sriov_nic(s, d);

	if (nic && firewall_rulesets_of_domain(s, d, sets))
		findings_add_health_issue(
			out, WARNING, "firewall-bypassed", str_printf("domain %s", d->spec->name),
			str_dup("put the NIC into a network of another kind, or filter it at the switch"),
			"it uses rule set %s, but the firewall cannot filter its NIC in the SR-IOV network %s",
			sets[0]->name, nic->bridge);
}

static int bsearch_compare_domain_id(const void *id, const void *item)
{
	uint32_t wanted = *(const uint32_t *)id, found = (*(const Gantry__Domain *const *)item)->id;

	return (wanted > found) - (wanted < found);
}

static const Gantry__Domain *find_domain_owning_address(const Gantry__ClusterModel *s,
							const struct firewall_owner *owner)
{
	return *(Gantry__Domain **)bsearch(&owner->domain, s->domains, s->n_domains, sizeof(*s->domains),
					   bsearch_compare_domain_id);
}

/* Returns a peer of a set in use that names only one of the two, or NULL. */
static const char *find_fw_selector_matching_only_one(const Gantry__ClusterModel *s, const Gantry__Domain *a,
						      const Gantry__Domain *b)
{
	for (size_t i = 0; i < s->n_firewall_sets; i++) {
		const Gantry__FirewallSet *set = s->firewall_sets[i];

		for (size_t k = 0; set->n_who && k < set->n_rules; k++) {
			const char *peer = set->rules[k]->peer;

			if (firewall_selector_matches_domain(peer, a) != firewall_selector_matches_domain(peer, b) &&
			    firewall_is_domain_selector(peer))
				return peer;
		}
	}
	return NULL;
}

static void warn_of_ambiguous_fw_addresses(const Gantry__ClusterModel *s, struct findings *out)
{
	struct firewall_owners owners = firewall_address_owners_build(s);

	for (size_t i = 1; i < owners.n; i++) {
		const struct firewall_owner *one = &owners.list[i - 1], *other = &owners.list[i];

		if (memcmp(one->address, other->address, sizeof(one->address)) != 0)
			continue;
		const Gantry__Domain *a = find_domain_owning_address(s, one), *b = find_domain_owning_address(s, other);
		const char *peer = find_fw_selector_matching_only_one(s, a, b);
		if (peer)
			findings_add_health_issue(
				out, WARNING, "firewall-same-address", str_printf("domain %s", b->spec->name),
				str_dup("give one of the two NICs another ip="),
				"it has an address of %s, so the rules for %s cannot tell the two apart", a->spec->name,
				peer);
	}
	firewall_address_owners_free(&owners);
}

void verify_no_firewall_bypass(const struct verify_input *in, struct findings *out)
{
	const Gantry__ClusterModel *s = in->m->model;

	if (!s->n_firewall_sets)
		return;
	for (size_t i = 0; i < s->n_domains; i++)
		warn_of_nic_bypassing_firewall(s, s->domains[i], out);
	warn_of_ambiguous_fw_addresses(s, out);
}

/* ---- notifications: targets that get no messages. */

static void verify_notification_targets(const struct verify_input *in, struct findings *out)
{
	for (size_t i = 0; i < in->m->model->n_notify_targets; i++) {
		const Gantry__NotifyTarget *t = in->m->model->notify_targets[i];

		if (t->progress && t->progress->failing_ms)
			findings_add_health_issue(
				out, GANTRY__EVENT_SEVERITY__EVENT_ERROR, "notify-failing",
				str_printf("notification %s", t->name),
				str_printf("repair the server or the target; 'clusterctl notify test %s' tries it",
					   t->name),
				"%u message%s cannot be delivered: %s", t->progress->waiting,
				t->progress->waiting == 1 ? "" : "s", t->progress->reason);
	}
}

/* ---- effects of one more host failure */

static void verify_failover_capacity(const struct verify_input *in, const Gantry__Host *h, const Gantry__CtlPlan *plan,
				     struct findings *f)
{
	struct plan_sum sum = plan_count_failover_outcomes(in->m, plan);
	struct buf list = {0};

	for (size_t i = 0; i < plan->n_moves; i++)
		if (plan_failover_lacks_capacity(in->m, plan->moves[i]))
			buf_printf(&list, "%s%s (%s)", list.len ? ", " : "", plan->moves[i]->domain,
				   plan->moves[i]->reason);
	if (sum.no_capacity)
		add(f, WARNING, "no-capacity", health_issue_host_label(h),
		    str_dup("add memory or hosts, stop domains, or make others preemptible ('clusterctl ha set "
			    "--preemptible')"),
		    "if it fails, %zu HA domain%s cannot restart for lack of capacity: %s", sum.no_capacity,
		    sum.no_capacity == 1 ? "" : "s", buf_str(&list));
	buf_free(&list);
}

/* Domains with a local disk already have a finding of their own. */
static bool has_local_or_degraded_disk(const struct verify_input *in, const Gantry__Domain *d)
{
	for (size_t i = 0; d && i < d->spec->n_disks; i++) {
		const Gantry__Pool *pool = find_pool(in->m->model, d->spec->disks[i]->pool);
		if (pool && !pool->shared && !pool_is_replicated(pool))
			return true;
	}
	return d && replica_view_find_degraded_volume(in->m, d);
}

static void warn_if_no_failover_host(const struct verify_input *in, const Gantry__Host *h, const Gantry__CtlPlan *plan,
				     struct findings *f)
{
	for (size_t i = 0; i < plan->n_moves; i++) {
		const Gantry__PlanMove *move = plan->moves[i];
		if (move->outcome == GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_BOUND &&
		    !has_local_or_degraded_disk(in, plan_find_failover_domain(in->m, move)))
			add(f, WARNING, "no-other-host", str_printf("domain %s", move->domain),
			    str_dup("provide what the other hosts lack"), "if %s fails, no other host can run it: %s",
			    h->name, move->reason);
	}
}

static void verify_failover_plans(const struct verify_input *in, struct findings *f)
{
	struct buf names = {0};
	const char *text = "";

	for (size_t i = 0; in->plans && i < in->m->model->n_hosts; i++) {
		const Gantry__Host *h = in->m->model->hosts[i];
		if (!in->plans[i])
			continue;
		verify_failover_capacity(in, h, in->plans[i], f);
		warn_if_no_failover_host(in, h, in->plans[i], f);
		if (in->plans[i]->quorate)
			continue;
		buf_printf(&names, "%s%s", names.len ? ", " : "", h->name);
		text = in->plans[i]->quorum_text;
	}
	if (names.len)
		add(f, WARNING, "quorum-margin", health_issue_cluster_label(in),
		    str_printf("%s or a quorum device, or bring missing hosts back online",
			       in->status->workers ? "promote a worker, add a member" : "add a host"),
		    "the quorum has no margin: if one of these hosts fails (%s), %s", buf_str(&names), text);
	buf_free(&names);
}

static void warn_of_single_link(const struct verify_input *in, struct findings *f)
{
	const Gantry__ClusterModel *s = in->m->model;
	const Gantry__Host *member = cluster_link_any_member(s, NULL), *first = NULL;
	size_t n = 0;

	for (size_t i = 0; i < s->n_hosts; i++)
		if (!s->hosts[i]->given_up && cluster_link_count(s->hosts[i]) == 1 && !n++)
			first = s->hosts[i];
	if (!member || !first || s->n_hosts == 1)
		return;
	if (cluster_link_count(member) == 1)
		add(f, WARNING, "single-link", health_issue_cluster_label(in),
		    str_dup("connect the hosts to a second network, and run 'clusterctl host link add "
			    "HOST=ADDRESS...'"),
		    "it has one cluster link: if that network fails, no domain can be managed or fail over");
	else
		add(f, WARNING, "single-link", health_issue_cluster_label(in),
		    str_dup("give them more with 'clusterctl host link set --link NUMBER HOST=ADDRESS...'"),
		    "%zu worker%s only one cluster link, first %s: if it fails, the host is fenced", n,
		    n == 1 ? " has" : "s have", first->name);
}

static void add_condition_finding(void *data, const char *name, const Gantry__Condition *c)
{
	const struct condition_kind *kind = condition_kind_of(c->type);

	/* verify_pool_on_host() has a finding for each pool, with the reason. */
	if (c->type == CONDITION(HOST_POOL_LOST))
		return;
	add(data, kind->severity, kind->name, str_printf("%s %s", kind->object, name), str_dup(kind->remedy), "%s",
	    c->message);
}

void cluster_verify_health(const struct verify_input *in, struct findings *out)
{
	const Gantry__ClusterModel *s = in->m->model;

	verify_cluster_quorum(in, out);
	warn_of_too_many_voters(in, out);
	warn_of_single_link(in, out);
	warn_if_ha_disarmed(in, out);
	warn_of_broken_placement_rules(in, out);
	verify_fence_percentage_limit(in, out);
	for (size_t i = 0; i < s->n_hosts; i++) {
		verify_host_state(in, s->hosts[i], out);
		/* A single host needs no fencing, because no other host could take over. */
		if (s->n_hosts > 1) {
			verify_host_fence_devices(s->hosts[i], out);
			warn_of_single_outlet(s->hosts[i], out);
		}
	}
	for (size_t i = 0; i < s->n_pools; i++)
		verify_pool_health(in, s->pools[i], out);
	for (size_t i = 0; i < s->n_domains; i++)
		if (!derived_is_test_domain(s->domains[i]))
			verify_domain_health(in, s->domains[i], out);
	verify_host_versions_and_config(in, out);
	verify_failover_plans(in, out);
	condition_for_each(s, add_condition_finding, out);
	verify_backups_rpo_and_replicas(in, out);
	verify_notification_targets(in, out);
	verify_no_firewall_bypass(in, out);
}
