/* Whether a domain is ready, according to its policy (HaPolicy.ready_by), and whether its guest has hung. The result
 * stays until its QEMU ends; for an adopted QEMU it is determined again. A destination QEMU that was activated is ready
 * at once: its guest was running before. */
#include <stdlib.h>
#include <string.h>

#include "agent/core/migration_rule.h"
#include "agent/daemon/guest/domain_live_restore.h"
#include "agent/daemon/guest/guest_exit.h"
#include "agent/daemon/guest/guest_agent.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/socket_address.h"

#define PROBE_EVERY_MS 1000
#define PROBE_TAKES_MS 2000

/* One attempt to connect. Freed when its handle is closed. */
struct port_probe {
	struct domain *domain; /* NULL when the result is no longer needed */
	uv_tcp_t tcp;
	uv_connect_t connect;
	uint64_t since_ms;
};

struct ready {
	bool is;
	char *error; /* "not ready: ..." */
	struct port_probe *probe;
	uint64_t probe_at_ms;
};

DOMAIN_PART_DATA(struct ready, ready_of, domain_ready)

static void mark_domain_ready(struct domain *d)
{
	ready_of(d)->is = true;
	str_set(&ready_of(d)->error, NULL);
	host_schedule_reconcile(d->host);
}

/* ---- a port ---- */

static void domain_ready_on_probe_closed(uv_handle_t *handle)
{
	free(handle->data);
}

static void domain_ready_end_port_probe(struct domain *d)
{
	struct port_probe *probe = ready_of(d)->probe;

	if (!probe)
		return;
	ready_of(d)->probe = NULL;
	probe->domain = NULL;
	uv_close((uv_handle_t *)&probe->tcp, domain_ready_on_probe_closed);
}

static void on_readiness_probe_failed(struct domain *d, const Gantry__HaPolicy *policy, const char *why)
{
	_cleanup_free_ char *text =
		str_printf("not ready: port %u at %s: %s", policy->ready_port,
			   policy->ready_address[0] != '\0' ? policy->ready_address : "no address", why);

	str_set(&ready_of(d)->error, text);
}

static void domain_ready_on_probe_connected(uv_connect_t *connect, int status)
{
	struct port_probe *probe = connect->data;
	struct domain *d = probe->domain;
	const Gantry__DomainGoal *goal;

	if (!d)
		return;
	goal = d->life.goal;
	domain_ready_end_port_probe(d);
	if (status == 0)
		mark_domain_ready(d);
	else if (goal && goal->policy)
		on_readiness_probe_failed(d, goal->policy, uv_strerror(status));
}

static void domain_ready_begin_port_probe(struct domain *d, const Gantry__HaPolicy *policy, uint64_t now)
{
	struct port_probe *probe;
	struct sockaddr_storage to;
	int rc;

	ready_of(d)->probe_at_ms = now;
	if (policy->ready_port == 0 || policy->ready_port > UINT16_MAX ||
	    !socket_address_parse(policy->ready_address, (int)policy->ready_port, &to)) {
		on_readiness_probe_failed(d, policy, "its policy has no valid IP address and port of the guest");
		return;
	}
	probe = ready_of(d)->probe = mem_alloc(sizeof(*probe));
	probe->domain = d;
	probe->since_ms = now;
	probe->tcp.data = probe->connect.data = probe;
	uv_tcp_init(d->host->loop, &probe->tcp);
	rc = uv_tcp_connect(&probe->connect, &probe->tcp, (struct sockaddr *)&to, domain_ready_on_probe_connected);
	if (rc < 0) {
		domain_ready_end_port_probe(d);
		on_readiness_probe_failed(d, policy, uv_strerror(rc));
	}
}

static void probe_readiness_port(struct domain *d, const Gantry__HaPolicy *policy, uint64_t now)
{
	if (ready_of(d)->probe && now - ready_of(d)->probe->since_ms >= PROBE_TAKES_MS) {
		domain_ready_end_port_probe(d);
		on_readiness_probe_failed(d, policy, "no answer; does this host reach the guest's network?");
	}
	if (!ready_of(d)->probe && d->life.actual == ACTUAL_RUNNING &&
	    (ready_of(d)->probe_at_ms == 0 || now - ready_of(d)->probe_at_ms >= PROBE_EVERY_MS))
		domain_ready_begin_port_probe(d, policy, now);
}

/* ---- the policy ---- */

static void check_guest_readiness(struct domain *d, const Gantry__HaPolicy *policy, uint64_t now)
{
	Gantry__ReadyBy by = policy ? policy->ready_by : GANTRY__READY_BY__READY_BY_RUNNING;

	if (by != GANTRY__READY_BY__READY_BY_PORT)
		domain_ready_end_port_probe(d);
	if (d->life.run.incoming) {
		mark_domain_ready(d);
		return;
	}
	switch (by) {
	case GANTRY__READY_BY__READY_BY_TIME:
		if (now - d->run_at_ms >= (uint64_t)policy->ready_s * 1000)
			mark_domain_ready(d);
		else
			str_set(&ready_of(d)->error, "not ready: it has not run for the time of its policy yet");
		return;
	case GANTRY__READY_BY__READY_BY_PORT:
		probe_readiness_port(d, policy, now);
		return;
	case GANTRY__READY_BY__READY_BY_AGENT:
		if (guest_agent_liveness(d)->heard)
			mark_domain_ready(d);
		else
			str_set(&ready_of(d)->error, "not ready: its guest agent has not answered yet");
		return;
	default:
		mark_domain_ready(d);
		return;
	}
}

static void on_guest_hung(struct domain *d, uint32_t hung_s)
{
	_cleanup_free_ char *why = str_printf("hung: the guest agent has not answered for %u s", hung_s);

	guest_exit_run_lifecycle_action(d, GUEST_END_WATCHDOG, why);
}

static void check_guest_hang_and_readiness(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__HaPolicy *policy = goal && goal->generation == d->life.generation ? goal->policy : NULL;
	uint32_t hung_s = policy ? policy->hung_s : 0;
	bool runs = d->life.actual == ACTUAL_RUNNING &&
		    !migration_rule_post_copy_is_pending(host_find_migration_goal(d->host, d->uuid)) &&
		    !domain_live_restore_is_stalled(d);
	uint64_t now = host_now_ms(d->host);

	if (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED && d->life.actual != ACTUAL_OUTGOING &&
	    d->life.actual != ACTUAL_OUTGOING_HELD)
		return;
	guest_agent_reconcile(d, hung_s);
	if (guest_watch_check_hung(guest_agent_liveness(d), now, runs, hung_s)) {
		on_guest_hung(d, hung_s);
		return;
	}
	if (d->run_at_ms == 0 && d->life.actual == ACTUAL_RUNNING)
		d->run_at_ms = now;
	if (!ready_of(d)->is && d->run_at_ms != 0 && goal && goal->generation == d->life.generation)
		check_guest_readiness(d, policy, now);
}

static const char *readiness_status_reason(const struct domain *d)
{
	return ready_of(d)->is ? NULL : ready_of(d)->error;
}

static void report_guest_readiness(const struct domain *d, Gantry__DomainReport *report)
{
	report->ready = ready_of(d)->is;
}

static void clear_guest_readiness_state(struct domain *d)
{
	domain_ready_end_port_probe(d);
	free(ready_of(d)->error);
	d->run_at_ms = 0;
}

const struct domain_part domain_ready_part = {.size = sizeof(struct ready),
					      .reconcile = check_guest_hang_and_readiness,
					      .reason = readiness_status_reason,
					      .report = report_guest_readiness,
					      .forget = clear_guest_readiness_state};
