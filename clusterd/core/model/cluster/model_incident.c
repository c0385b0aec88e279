/* Records the course of an incident. The events would not do: a host with some hundred domains causes more of them than
 * the cluster keeps. There are two records, which differ in when they end: the overview's lasts until the next incident
 * begins, and that of the notifications until it has been told (clusterd/core/manager/notices.h). */
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/cluster/derived.h"

#define SAME_INCIDENT_MS 600000 /* a failure so soon after another, whose domains still wait, belongs to it */

/* Returns where a record is kept, or NULL after the last one. */
static Gantry__Incident **incident_record(const struct model_apply *a, size_t i)
{
	if (i == 0)
		return &a->s->last_incident;
	/* The planner also works on a state from a client, which has targets but no NotifyState. */
	return i == 1 && a->s->n_notify_targets && a->s->notify ? &a->s->notify->incident : NULL;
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
static Gantry__IncidentHost *record_host_lost(struct model_apply *a, Gantry__Incident **record, const char *name)
{
	Gantry__IncidentHost *h = find_host_in_ha_incident(*record, name);
	Gantry__Incident *incident;

	if (!*record)
		*record = PB_NEW(Gantry__Incident, gantry__incident__init);
	incident = *record;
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

static bool is_host_failing(const Gantry__Host *h, Gantry__HostState to)
{
	return h->state == HOST(ONLINE) && to != HOST(ONLINE) && !model_is_planned_outage(h);
}

static void record_host_changed(struct model_apply *a, Gantry__Incident **record, const Gantry__Host *h,
				Gantry__HostState to)
{
	Gantry__IncidentHost *known = find_host_in_ha_incident(*record, h->name);

	if (is_host_failing(h, to))
		known = record_host_lost(a, record, h->name);
	if (!known || known->back_ms)
		return;
	if (to == HOST(DEAD))
		known->dead_ms = ha_incident_timestamp(a);
	else if (to == HOST(ONLINE))
		known->back_ms = ha_incident_timestamp(a);
	(*record)->index = a->index;
}

static void record_domain_lost(struct model_apply *a, Gantry__Incident **record, const Gantry__Domain *d)
{
	Gantry__IncidentDomain *lost = find_domain_in_ha_incident(*record, d->spec->uuid);
	Gantry__IncidentHost *h;

	h = record_host_lost(a, record, d->host);
	h->dead_ms = ha_incident_timestamp(a);
	if (!lost) {
		if ((*record)->n_domains == LIMIT_DOMAINS)
			PB_REMOVE(*record, domains, 0);
		lost = PB_NEW(Gantry__IncidentDomain, gantry__incident_domain__init);
		pb_set_string(&lost->uuid, d->spec->uuid);
		PB_APPEND(*record, domains, lost);
	}
	pb_set_string(&lost->name, d->spec->name);
	/* One that has not run since its last loss has been down since then. */
	if (!lost->lost_ms || lost->runs_ms)
		lost->lost_ms = h->lost_ms;
	lost->runs_ms = 0;
}

static void record_domain_recovered(struct model_apply *a, Gantry__Incident **record, const Gantry__Domain *d)
{
	Gantry__IncidentDomain *lost = find_domain_in_ha_incident(*record, d->spec->uuid);

	if (!lost || lost->runs_ms)
		return;
	lost->runs_ms = ha_incident_timestamp(a);
	pb_set_string(&lost->runs_on, d->host);
	(*record)->index = a->index;
}

static bool is_incident_going_on(const struct model_apply *a, const Gantry__Incident *incident)
{
	bool recent = false;

	for (size_t i = 0; i < incident->n_hosts; i++) {
		const Gantry__IncidentHost *h = incident->hosts[i];

		/* One command may declare several hosts dead. */
		if (!h->back_ms && (!h->dead_ms || incident->index == a->index) && model_host(a->m, h->name))
			return true;
		recent |= h->dead_ms + SAME_INCIDENT_MS > ha_incident_timestamp(a);
	}
	for (size_t i = 0; recent && i < incident->n_domains; i++) {
		const Gantry__Domain *d = model_domain_by_uuid(a->m, incident->domains[i]->uuid);

		if (d && d->goal != GOAL(STOPPED) && !incident->domains[i]->runs_ms)
			return true;
	}
	return false;
}

/* Call this before the host is recorded as lost. */
static void drop_finished_incident(struct model_apply *a, const char *host)
{
	const Gantry__IncidentHost *known = find_host_in_ha_incident(a->s->last_incident, host);

	if (!a->s->last_incident || (known && !known->back_ms) || is_incident_going_on(a, a->s->last_incident))
		return;
	gantry__incident__free_unpacked(a->s->last_incident, NULL);
	a->s->last_incident = NULL;
}

void model__incident_host_changed(struct model_apply *a, const Gantry__Host *h, Gantry__HostState to)
{
	if (is_host_failing(h, to))
		drop_finished_incident(a, h->name);
	for (size_t i = 0; incident_record(a, i); i++)
		record_host_changed(a, incident_record(a, i), h, to);
}

void model__incident_domain_lost(struct model_apply *a, const Gantry__Domain *d)
{
	if (derived_is_test_domain(d))
		return;
	drop_finished_incident(a, d->host);
	for (size_t i = 0; incident_record(a, i); i++)
		record_domain_lost(a, incident_record(a, i), d);
}

void model__incident_domain_recovered(struct model_apply *a, const Gantry__Domain *d)
{
	for (size_t i = 0; incident_record(a, i); i++)
		record_domain_recovered(a, incident_record(a, i), d);
}
