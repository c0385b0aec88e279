/* Records the course of an incident until it has been told (clusterd/core/manager/notices.h). The events would not do:
 * a host with some hundred domains causes more of them than the cluster keeps. */
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "lib/cluster/derived.h"

/* The planner also works on a state from a client, which has targets but no NotifyState. */
static bool is_incident_tracking_enabled(const struct model_apply *a)
{
	return a->s->n_notify_targets && a->s->notify;
}

static Gantry__Incident *current_ha_incident(const struct model_apply *a)
{
	return a->s->notify ? a->s->notify->incident : NULL;
}

static Gantry__IncidentHost *find_host_in_ha_incident(const Gantry__Incident *incident, const char *name)
{
	for (size_t i = 0; incident && i < incident->n_hosts; i++)
		if (model_str_equal(incident->hosts[i]->name, name))
			return incident->hosts[i];
	return NULL;
}

static Gantry__IncidentDomain *find_domain_in_ha_incident(const Gantry__Incident *incident, const char *uuid)
{
	for (size_t i = 0; incident && i < incident->n_domains; i++)
		if (model_str_equal(incident->domains[i]->uuid, uuid))
			return incident->domains[i];
	return NULL;
}

/* The log's first command of an epoch has no time; it gets that of the last event. Never returns 0. */
static uint64_t ha_incident_timestamp(const struct model_apply *a)
{
	return a->cmd->time_ms ?: (a->s->n_events ? a->s->events[a->s->n_events - 1]->time_ms : 0) ?: 1;
}

/* Begins an incident if there is none, and adds the host unless it is lost in it already. */
static Gantry__IncidentHost *record_host_lost(struct model_apply *a, const char *name)
{
	Gantry__IncidentHost *h = find_host_in_ha_incident(current_ha_incident(a), name);
	Gantry__Incident *incident;

	if (!current_ha_incident(a))
		a->s->notify->incident = PB_NEW(Gantry__Incident, gantry__incident__init);
	incident = current_ha_incident(a);
	incident->untold = true;
	incident->index = a->index;
	if (h && !h->back_ms)
		return h;
	if (!h) {
		/* Only if hosts were replaced meanwhile. */
		if (incident->n_hosts == LIMIT_HOSTS)
			PB_REMOVE(incident, hosts, 0);
		h = PB_NEW(Gantry__IncidentHost, gantry__incident_host__init);
		pb_set_string(&h->name, name);
		PB_APPEND(incident, hosts, h);
	}
	h->lost_ms = ha_incident_timestamp(a);
	h->dead_ms = h->back_ms = 0;
	return h;
}

/* Returns whether the host is expected to go off. */
static bool is_planned_outage(const Gantry__Host *h)
{
	return h->mode == MODE(MAINTENANCE) || h->mode == MODE(ASLEEP) || h->mode_until_boot;
}

void model__incident_host_changed(struct model_apply *a, const Gantry__Host *h, Gantry__HostState to)
{
	Gantry__IncidentHost *known = find_host_in_ha_incident(current_ha_incident(a), h->name);

	if (!is_incident_tracking_enabled(a))
		return;
	if (h->state == HOST(ONLINE) && to != HOST(ONLINE) && !is_planned_outage(h))
		known = record_host_lost(a, h->name);
	if (!known || known->back_ms)
		return;
	if (to == HOST(DEAD))
		known->dead_ms = ha_incident_timestamp(a);
	else if (to == HOST(ONLINE))
		known->back_ms = ha_incident_timestamp(a);
	current_ha_incident(a)->index = a->index;
}

void model__incident_domain_lost(struct model_apply *a, const Gantry__Domain *d)
{
	Gantry__IncidentDomain *lost = find_domain_in_ha_incident(current_ha_incident(a), d->spec->uuid);
	Gantry__IncidentHost *h;

	if (!is_incident_tracking_enabled(a) || derived_is_test_domain(d))
		return;
	h = record_host_lost(a, d->host);
	h->dead_ms = ha_incident_timestamp(a);
	if (!lost) {
		if (current_ha_incident(a)->n_domains == LIMIT_DOMAINS)
			PB_REMOVE(current_ha_incident(a), domains, 0);
		lost = PB_NEW(Gantry__IncidentDomain, gantry__incident_domain__init);
		pb_set_string(&lost->uuid, d->spec->uuid);
		PB_APPEND(current_ha_incident(a), domains, lost);
	}
	pb_set_string(&lost->name, d->spec->name);
	/* One that has not run since its last loss has been down since then. */
	if (!lost->lost_ms || lost->runs_ms)
		lost->lost_ms = h->lost_ms;
	lost->runs_ms = 0;
}

void model__incident_domain_recovered(struct model_apply *a, const Gantry__Domain *d)
{
	Gantry__IncidentDomain *lost = find_domain_in_ha_incident(current_ha_incident(a), d->spec->uuid);

	if (!lost || lost->runs_ms)
		return;
	lost->runs_ms = ha_incident_timestamp(a);
	pb_set_string(&lost->runs_on, d->host);
	current_ha_incident(a)->index = a->index;
}
