/* Switching a fenced host on again, and the results of tests of fence devices. */
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/settings.h"

/* A host that has to be fenced again within this time stays off, so that a defective one does not boot for ever. */
#define POWER_ON_AGAIN_MS (24 * 3600 * 1000)

void model__schedule_power_on(struct model_apply *a, Gantry__Host *h)
{
	/* Somebody wants these hosts off. One that was drained to reboot has its own rule (manager_power.c). */
	if (h->power_on_due || !SETTING(a->s, FENCE_POWER_ON) || h->mode == MODE(MAINTENANCE) ||
	    model_is_host_in_standby(h) || (h->drain && h->drain->going_down && !h->drain->boots))
		return;
	if (h->power_on_ms && a->cmd->time_ms < h->power_on_ms + POWER_ON_AGAIN_MS) {
		model__log_event(a, WARNING, "host", h->name, "host-stays-off",
				 "%s stays off, because it was fenced before within 24 hours: find the cause, and run "
				 "'clusterctl host power-on %s'",
				 h->name, h->name);
		return;
	}
	h->power_on_due = true;
	h->power_on_ms = a->cmd->time_ms;
}

int model__fence_power_on(struct model_apply *a, const Gantry__CmdFencePowerOn *c)
{
	Gantry__Host *h = model_host(a->m, c->host);

	if (!h || h->state != HOST(DEAD) || h->incarnation != c->incarnation)
		return model__refuse(a, STATUS(RETRY), "host '%s' is not dead any more", c->host);
	if (!c->done) {
		model__schedule_power_on(a, h);
		return 0;
	}
	h->power_on_due = false;
	if (*c->failure)
		model__log_event(a, ERROR, "host", h->name, "host-stays-off",
				 "%s could not be switched on again: %s; try 'clusterctl host power-on %s'", h->name,
				 c->failure, h->name);
	else
		model__log_event(a, INFO, "host", h->name, "host-powered-on",
				 "%s was switched on again after its fencing", h->name);
	return 0;
}

void model__set_fence_conditions(struct model_apply *a, Gantry__Host *h, const char *failure, bool unavailable)
{
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_FENCE_UNAVAILABLE),
			     unavailable ? failure : "");
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_FENCE_DEVICE_FAILING),
			     unavailable ? "" : failure);
}

int model__fence_report(struct model_apply *a, const Gantry__CmdFenceReport *c)
{
	Gantry__Host *h = model_host(a->m, c->host);
	char failure[CONDITION_MESSAGE_CHARS + 1];

	if (!h || !h->n_fence)
		return model__refuse(a, STATUS(NO_SUCH), "no host '%.60s' with fence devices", c->host);
	model__set_fence_conditions(a, h, condition_clean_message(c->failure, failure), c->unavailable);
	return 0;
}
