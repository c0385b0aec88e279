#include "clusterd/core/manager/notices.h"

#include <stdlib.h>

#include "lib/cluster/notify_target.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/notice_text.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"

#define BACKOFF_FIRST_MS 2000
#define BACKOFF_MAX_MS 300000
#define VERIFY_PAUSE_MAX_MS 60000
#define VERIFY_SHARE 10 /* `cluster verify` runs for one part in so many of the time, at most */
#define OTHERS "others" /* subject of the finding that stands for those beyond LIMIT_NOTIFY_OF_KIND */

/* A finding that differs from what has been told. */
struct change {
	Gantry__Finding *finding;
	bool gone;
	uint64_t since_ms;
};

struct notices {
	struct change *changes;
	size_t n_changes;
	uint64_t verified_id;		 /* NotifyState.last_id to which `changes` refer */
	uint64_t verified_ms, verify_ms; /* begin of the last run that has ended, and its duration */
	uint64_t incident_index;
	uint64_t changed_ms, untold_ms, due_ms; /* of the incident; 0: it is not */
	uint64_t event_id, event_ms;		/* the oldest event that has to be told, and when it was seen */
	uint64_t notice_id, notice_ms;		/* the last notice, and when it was seen */
	uint64_t reported_events_ms;
};

struct notices *notices_new(void)
{
	return mem_alloc(sizeof(struct notices));
}

static void health_finding_changes_free(struct change *changes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		gantry__finding__free_unpacked(changes[i].finding, NULL);
	free(changes);
}

void notices_free(struct notices *n)
{
	if (n)
		health_finding_changes_free(n->changes, n->n_changes);
	free(n);
}

static uint64_t notify_delay_ms(const struct model *m)
{
	return SETTING(m->state, NOTIFY_AFTER) * 1000;
}

/* ---- findings */

static size_t count_findings_of_kind(Gantry__Finding *const *list, size_t n, const Gantry__Finding *f)
{
	size_t count = 0;

	for (size_t i = 0; i < n; i++)
		count += model_str_equal(list[i]->kind, f->kind);
	return count;
}

/* Adds a finding to `all`, where each has its own severity, kind and subject. `fresh` has those that are not told. */
static void merge_health_finding(const Gantry__NotifyState *s, Gantry__Findings *all, Gantry__Findings *fresh,
				 Gantry__Finding f)
{
	size_t at = notify_index_of_health_finding(all->findings, all->n_findings, &f);
	bool known =
		at < all->n_findings || notify_index_of_health_finding(s->reported, s->n_reported, &f) < s->n_reported;

	if (!known && count_findings_of_kind(s->reported, s->n_reported, &f) +
				      count_findings_of_kind(fresh->findings, fresh->n_findings, &f) >=
			      LIMIT_NOTIFY_OF_KIND) {
		f.subject = (char *)OTHERS;
		f.text = (char *)"there are more findings of the same kind";
		f.remedy = (char *)"see 'clusterctl cluster verify'";
		if (notify_index_of_health_finding(all->findings, all->n_findings, &f) == all->n_findings)
			PB_APPEND(all, findings, pb_clone(&f));
	} else if (at < all->n_findings) {
		_cleanup_free_ char *both = str_printf("%s; %s", all->findings[at]->text, f.text);

		if (strlen(both) <= LIMIT_PATH_CHARS)
			pb_set_string(&all->findings[at]->text, both);
		all->findings[at]->more++;
	} else {
		PB_APPEND(all, findings, pb_clone(&f));
		if (!known)
			PB_APPEND(fresh, findings, all->findings[at]);
	}
}

/* Adds a change to `next`. It keeps its time if the last run had it, too. */
static void add_health_finding_change(const struct notices *n, struct notices *next, const Gantry__Finding *f,
				      bool gone, uint64_t now_ms)
{
	struct change c = {.finding = pb_clone(f), .gone = gone, .since_ms = now_ms};

	for (size_t i = 0; i < n->n_changes; i++)
		if (n->changes[i].gone == gone && notify_index_of_health_finding(&n->changes[i].finding, 1, f) == 0)
			c.since_ms = n->changes[i].since_ms;
	next->changes = mem_realloc(next->changes, mem_round_up_array_capacity(next->n_changes + 1) * sizeof(c));
	next->changes[next->n_changes++] = c;
}

static void diff_health_findings(const struct notices *n, const Gantry__NotifyState *s, const Gantry__Findings *found,
				 uint64_t begun_ms, struct notices *next)
{
	Gantry__Findings *all = PB_NEW(Gantry__Findings, gantry__findings__init), fresh = GANTRY__FINDINGS__INIT;

	for (size_t i = 0; i < found->n_findings; i++)
		merge_health_finding(s, all, &fresh, *found->findings[i]);
	for (size_t i = 0; i < all->n_findings; i++) {
		size_t at = notify_index_of_health_finding(s->reported, s->n_reported, all->findings[i]);

		if (at == s->n_reported || all->findings[i]->more > s->reported[at]->more)
			add_health_finding_change(n, next, all->findings[i], false, begun_ms);
	}
	for (size_t i = 0; i < s->n_reported; i++)
		if (notify_index_of_health_finding(all->findings, all->n_findings, s->reported[i]) == all->n_findings)
			add_health_finding_change(n, next, s->reported[i], true, begun_ms);
	free(fresh.findings);
	gantry__findings__free_unpacked(all, NULL);
}

void notices_on_health_check_result(struct notices *n, const struct model *m, const Gantry__Findings *found,
				    uint64_t begun_ms, uint64_t now_ms)
{
	struct notices next = {0};

	if (found && m->state->notify) {
		diff_health_findings(n, m->state->notify, found, begun_ms, &next);
		n->verified_id = m->state->notify->last_id;
	}
	health_finding_changes_free(n->changes, n->n_changes);
	n->changes = next.changes;
	n->n_changes = next.n_changes;
	n->verified_ms = begun_ms;
	n->verify_ms = now_ms - begun_ms;
}

bool notices_is_health_check_due(const struct notices *n, const struct model *m, uint64_t now_ms)
{
	uint64_t pause_ms = notify_delay_ms(m) / 2 < VERIFY_PAUSE_MAX_MS ? notify_delay_ms(m) / 2 : VERIFY_PAUSE_MAX_MS;

	if (!m->state->n_notify_targets)
		return false;
	if (n->due_ms)
		return n->verified_ms < n->due_ms;
	/* The leader has better things to do during a failover. */
	if (n->untold_ms)
		return false;
	return !n->verified_ms ||
	       (now_ms >= n->verified_ms + pause_ms && now_ms >= n->verified_ms + VERIFY_SHARE * n->verify_ms);
}

/* Adds the changes that have lasted long enough. at_once: new findings need not last. */
static void add_debounced_health_changes(const struct notices *n, const struct model *m, bool at_once,
					 Gantry__CmdNotifyQueue *c)
{
	/* Otherwise the last notice may have told them. */
	for (size_t i = 0; n->verified_id == m->state->notify->last_id && i < n->n_changes; i++) {
		const struct change *x = &n->changes[i];
		uint64_t lasted_ms = n->verified_ms - x->since_ms;

		if (x->gone && lasted_ms >= NOTICES_GONE * notify_delay_ms(m))
			PB_APPEND(c, gone, pb_clone(x->finding));
		else if (!x->gone && (at_once || lasted_ms >= notify_delay_ms(m)))
			PB_APPEND(c, found, pb_clone(x->finding));
	}
}

/* ---- the incident */

static bool are_lost_hosts_resolved(const struct model *m, const Gantry__Incident *incident)
{
	for (size_t i = 0; i < incident->n_hosts; i++)
		if (!incident->hosts[i]->dead_ms && !incident->hosts[i]->back_ms &&
		    model_host(m, incident->hosts[i]->name))
			return false;
	return true;
}

/* Returns whether nothing more will happen by itself. */
static bool is_ha_incident_over(const struct model *m, const Gantry__Incident *incident)
{
	for (size_t i = 0; i < incident->n_domains; i++) {
		const Gantry__Domain *d =
			incident->domains[i]->runs_ms ? NULL : model_domain_by_uuid(m, incident->domains[i]->uuid);

		if (d && d->goal != GOAL(STOPPED))
			return false;
	}
	return are_lost_hosts_resolved(m, incident);
}

static void watch_failover_incident(struct notices *n, const struct model *m, uint64_t now_ms)
{
	const Gantry__Incident *incident = m->state->notify->incident;
	bool due;

	if (incident && incident->index != n->incident_index) {
		n->incident_index = incident->index;
		n->changed_ms = now_ms;
	}
	n->untold_ms = incident && incident->untold ? n->untold_ms ?: now_ms : 0;
	due = incident && is_ha_incident_over(m, incident);
	if (n->untold_ms)
		due = due || now_ms >= n->untold_ms + NOTICES_INCIDENT_MS ||
		      (are_lost_hosts_resolved(m, incident) && now_ms >= n->changed_ms + NOTICES_QUIET_MS);
	n->due_ms = due ? n->due_ms ?: now_ms : 0;
}

/* ---- events */

/* Whether the cluster may soon drop the event at this position. */
static bool is_event_about_to_be_dropped(const Gantry__ClusterModel *s, size_t at)
{
	size_t of_subject = 0;

	for (size_t i = at; i < s->n_events; i++)
		of_subject += strcmp(s->events[i]->subject, s->events[at]->subject) == 0;
	return s->n_events - at > LIMIT_EVENTS_KEPT / 2 || of_subject > LIMIT_SUBJECT_EVENTS / 2;
}

static bool is_event_notification_due(struct notices *n, const struct model *m, uint64_t now_ms)
{
	const Gantry__ClusterModel *s = m->state;
	uint64_t untold = s->notify->next_event_id, first_id = UINT64_MAX;
	size_t oldest = s->n_events;

	for (size_t i = s->n_events; i-- > 0 && s->events[i]->id >= untold;) {
		/* A repetition has a new ID, and must not begin the delay again. */
		uint64_t id = s->events[i]->first_id ?: s->events[i]->id;

		if (!notice_text_is_notifiable_event(s->events[i]))
			continue;
		oldest = i;
		if (id < first_id)
			first_id = id > untold ? id : untold;
	}
	if (oldest == s->n_events)
		return false;
	if (!n->event_ms || first_id != n->event_id)
		n->event_ms = now_ms;
	n->event_id = first_id;
	if (is_event_about_to_be_dropped(s, oldest))
		return true;
	return now_ms >= n->event_ms + notify_delay_ms(m) &&
	       (!n->reported_events_ms || now_ms >= n->reported_events_ms + NOTICES_EVENTS * notify_delay_ms(m));
}

/* ---- the decision */

static void track_last_notification(struct notices *n, const Gantry__NotifyState *s, uint64_t now_ms)
{
	if (s->last_id == n->notice_id)
		return;
	n->notice_id = s->last_id;
	n->notice_ms = now_ms;
	if (n->event_ms && n->event_id < s->next_event_id) {
		n->reported_events_ms = now_ms;
		n->event_ms = 0;
	}
}

Gantry__CmdNotifyQueue *notices_next_due_notification(struct notices *n, const struct model *m, uint64_t now_ms)
{
	const Gantry__NotifyState *s = m->state->notify;
	Gantry__CmdNotifyQueue *c;
	bool events;

	if (!m->state->n_notify_targets)
		return NULL;
	track_last_notification(n, s, now_ms);
	watch_failover_incident(n, m, now_ms);
	events = is_event_notification_due(n, m, now_ms);
	/* The incident's notice has the findings that it causes, so that they get none of their own. */
	if (n->due_ms ? n->verified_ms < n->due_ms && now_ms < n->due_ms + NOTICES_VERIFY_MS
		      : n->untold_ms || (n->notice_ms && now_ms < n->notice_ms + notify_delay_ms(m)))
		return NULL;
	c = PB_NEW(Gantry__CmdNotifyQueue, gantry__cmd_notify_queue__init);
	add_debounced_health_changes(n, m, n->due_ms && n->verified_ms >= n->due_ms, c);
	if (!n->due_ms && !events && !c->n_found && !c->n_gone) {
		gantry__cmd_notify_queue__free_unpacked(c, NULL);
		return NULL;
	}
	c->next_event_id = m->state->next_event_id;
	c->incident_index = n->due_ms ? s->incident->index : 0;
	c->incident_over = n->due_ms && is_ha_incident_over(m, s->incident);
	c->notice = notice_text_build_notification(m, c);
	c->notice->id = s->last_id + 1;
	return c;
}

/* ---- deliveries */

uint64_t notices_backoff_ms(unsigned failures)
{
	uint64_t ms = BACKOFF_FIRST_MS;

	while (failures-- > 1 && ms < BACKOFF_MAX_MS)
		ms *= 2;
	return ms < BACKOFF_MAX_MS ? ms : BACKOFF_MAX_MS;
}

bool notices_is_quorum_loss_reporter(uint32_t node_id, const uint32_t *members, size_t n_members,
				     uint64_t without_quorum_ms)
{
	for (size_t i = 0; i < n_members; i++)
		if (members[i] < node_id)
			return false;
	return without_quorum_ms >= NOTICES_ALONE_MS;
}
