#include "agent/daemon/guest/host_shutdown.h"

#include "agent/core/shutdown_rule.h"
#include "agent/daemon/guest/domain_save.h"
#include "agent/daemon/guest/guest_exit.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define REQUEST_LASTS_MS 60000 /* if the host stays on after all, domains may start again */

void host_shutdown_update(struct host *h)
{
	if (host_now_ms(h) >= h->shutdown.until_ms)
		h->shutdown.until_ms = 0;
	h->shutdown.order = 0;
	for (const struct domain *d = h->domains; d && h->shutdown.until_ms; d = d->next)
		if (shutdown_rule_has_guest(&d->life) && shutdown_rule_order(&d->life) > h->shutdown.order)
			h->shutdown.order = shutdown_rule_order(&d->life);
}

static enum host_stop decide_guest_stop(const struct domain *d)
{
	const struct host *h = d->host;
	const struct shutdown_input in = {
		.now_ms = host_now_ms(h),
		.order = h->shutdown.order,
		.shutdown_s = h->shutdown.shutdown_s,
		.memory_bytes = d->spec ? d->spec->memory_bytes : 0,
		.cannot_run = guest_exit_is_preserved(d) || domain_save_may_count(d),
	};

	return shutdown_rule_decide(&d->life, &in);
}

enum host_stop host_shutdown_step_domain(struct domain *d)
{
	const enum host_stop stop = d->host->shutdown.until_ms ? decide_guest_stop(d) : HOST_STOP_NONE;

	if (stop == HOST_STOP_SHUTDOWN)
		domain_save_give_up(d, "its host is shutting down without the cluster");
	return stop;
}

void host_shutdown_on_request(struct client *c, const Gantry__HostShutdown *request)
{
	Gantry__HostShutdownStatus *status = PB_NEW(Gantry__HostShutdownStatus, gantry__host_shutdown_status__init);
	Gantry__AgentMessage reply = GANTRY__AGENT_MESSAGE__INIT;
	struct host *h = c->host;

	if (!h->shutdown.until_ms) {
		log_warning("this host is going down, and the cluster cannot drain it: its guests are shut down");
		/* A guest that has outlived an interrupted shutdown gets its full time again. */
		for (struct domain *d = h->domains; d; d = d->next)
			d->life.run.host_stop_ms = 0;
	}
	h->shutdown.until_ms = host_now_ms(h) + REQUEST_LASTS_MS;
	h->shutdown.shutdown_s = request->shutdown_s;
	host_shutdown_update(h);
	for (const struct domain *d = h->domains; d; d = d->next) {
		if (!shutdown_rule_has_guest(&d->life))
			continue;
		pb_string_append(&status->domains, &status->n_domains, d->name);
		status->progresses |= decide_guest_stop(d) == HOST_STOP_SHUTDOWN;
	}
	reply.body_case = GANTRY__AGENT_MESSAGE__BODY_HOST_SHUTDOWN_STATUS;
	reply.host_shutdown_status = status;
	client_send(c, &reply);
	gantry__host_shutdown_status__free_unpacked(status, NULL);
	host_schedule_reconcile(h);
}
