#include "lib/view/incident_view.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"
#include "lib/view/name_sample.h"
#include "lib/view/view_find.h"

#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define SEVERITY(x) GANTRY__EVENT_SEVERITY__EVENT_##x

struct outcome {
	struct name_sample failed, fencing, unconfirmed, back; /* hosts */
	struct name_sample restarted, starting, waiting, not_ha, down;
	uint64_t began_ms, downtime_ms;
	bool fenced; /* at least one of the hosts was */
};

static void classify_hosts(const Gantry__CtlModel *m, struct outcome *o)
{
	const Gantry__Incident *incident = m->model->last_incident;
	bool disarmed = m->model->ha && m->model->ha->disarmed;

	for (size_t i = 0; i < incident->n_hosts; i++) {
		const Gantry__IncidentHost *lost = incident->hosts[i];
		const Gantry__Host *h = view_find_host(m, lost->name);

		name_sample_add(&o->failed, lost->name);
		if (!o->began_ms || lost->lost_ms < o->began_ms)
			o->began_ms = lost->lost_ms;
		o->fenced |= lost->dead_ms != 0;
		if (lost->back_ms)
			name_sample_add(&o->back, lost->name);
		else if (h && !lost->dead_ms)
			name_sample_add(h->n_fence && !disarmed ? &o->fencing : &o->unconfirmed, lost->name);
	}
}

static int compare_strings(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static struct name_sample *group_of_lost_domain(struct outcome *o, const Gantry__Domain *d)
{
	if (d->state == DOM(STARTING))
		return &o->starting;
	if (d->state == DOM(WAITING))
		return &o->waiting;
	return d->ha ? &o->down : &o->not_ha;
}

static void classify_domains(const Gantry__ClusterModel *s, struct outcome *o)
{
	const Gantry__Incident *incident = s->last_incident;
	_cleanup_free_ const char **uuids = mem_alloc((incident->n_domains + 1) * sizeof(*uuids));
	size_t n = 0;

	for (size_t i = 0; i < incident->n_domains; i++) {
		const Gantry__IncidentDomain *lost = incident->domains[i];

		if (lost->runs_ms)
			name_sample_add(&o->restarted, lost->name);
		else
			uuids[n++] = lost->uuid;
		/* The times are from the clocks of two hosts. */
		if (lost->runs_ms > lost->lost_ms + o->downtime_ms)
			o->downtime_ms = lost->runs_ms - lost->lost_ms;
	}
	qsort(uuids, n, sizeof(*uuids), compare_strings);
	for (size_t i = 0; n && i < s->n_domains; i++)
		if (bsearch(&s->domains[i]->spec->uuid, uuids, n, sizeof(*uuids), compare_strings))
			name_sample_add(group_of_lost_domain(o, s->domains[i]), s->domains[i]->spec->name);
}

static void append_restarts(struct buf *text, const struct outcome *o, size_t lost)
{
	_cleanup_free_ char *time = units_format_ms(o->downtime_ms);
	const char *its = o->failed.count == 1 ? "its" : "their";
	bool more_to_come = o->fencing.count || o->unconfirmed.count;
	size_t n = o->restarted.count;

	if (n == 1 || (n && more_to_come))
		name_sample_append_clause(text, &o->restarted, "was", "were");
	else if (n == 2 && lost == 2)
		buf_printf(text, "both of %s domains were", its);
	else if (n && n == lost)
		buf_printf(text, "all %zu of %s domains were", n, its);
	else if (n)
		buf_printf(text, "%zu of %s %zu domains were", n, its, lost);
	else if (!lost && !more_to_come)
		buf_printf(text, "no domain had to fail over");
	if (n)
		buf_printf(text, " running again after %s (since the failure was detected)", time);
}

Gantry__OverviewIncident *incident_view_build(const Gantry__CtlModel *m)
{
	struct buf title = {0}, text = {0};
	struct outcome o = {0};

	if (!m->model->last_incident)
		return NULL;
	classify_hosts(m, &o);
	classify_domains(m->model, &o);
	name_sample_append(&title, &o.failed, "and");
	buf_printf(&title, o.fenced ? " failed" : " stopped responding");
	append_restarts(&text, &o, m->model->last_incident->n_domains);
	name_sample_append_clause(&text, &o.fencing, "has to be fenced before its HA domains can restart",
				  "have to be fenced before their HA domains can restart");
	name_sample_append_clause(&text, &o.unconfirmed,
				  "is not fenced automatically, so its domains wait for an administrator",
				  "are not fenced automatically, so their domains wait for an administrator");
	name_sample_append_clause(&text, &o.starting, "is restarting", "are restarting");
	name_sample_append_clause(&text, &o.waiting, "waits for a host", "wait for a host");
	name_sample_append_clause(&text, &o.down, "has not run since", "have not run since");
	name_sample_append_clause(&text, &o.not_ha, "stayed down because it has no HA",
				  "stayed down because they have no HA");
	if (!text.len)
		buf_printf(&text, "the domains that were lost have been deleted");
	name_sample_append_clause(&text, &o.back, "came back", "came back");

	Gantry__OverviewIncident *out = PB_NEW(Gantry__OverviewIncident, gantry__overview_incident__init);
	out->ongoing = o.fencing.count || o.unconfirmed.count || o.starting.count || o.waiting.count;
	out->severity = out->ongoing			 ? SEVERITY(ERROR)
			: o.down.count || o.not_ha.count ? SEVERITY(WARNING)
							 : SEVERITY(INFO);
	out->time_ms = o.began_ms;
	out->title = (char *)buf_str(&title);
	out->text = (char *)buf_str(&text);
	return out;
}
