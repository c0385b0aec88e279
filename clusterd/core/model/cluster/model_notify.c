/* The targets of notifications, and the outbox: a notice stays in it until each target that wants it has got it. */
#include "lib/cluster/notify_target.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "lib/base/cleanup.h"

static bool is_notification_due_for_target(const Gantry__NotifyTarget *t, const Gantry__Notice *notice)
{
	return notice->id > t->progress->done_id && notify_target_accepts_severity(t, notice);
}

/* Removes the notices that no target waits for, and counts the others. */
static void prune_notification_outbox(Gantry__ClusterModel *s)
{
	for (size_t k = 0; k < s->n_notify_targets; k++)
		s->notify_targets[k]->progress->waiting = 0;
	for (size_t i = s->notify->n_outbox; i-- > 0;) {
		bool needed = false;

		for (size_t k = 0; k < s->n_notify_targets; k++)
			if (is_notification_due_for_target(s->notify_targets[k], s->notify->outbox[i])) {
				s->notify_targets[k]->progress->waiting++;
				needed = true;
			}
		if (!needed)
			PB_REMOVE(s->notify, outbox, i);
	}
	for (size_t k = 0; k < s->n_notify_targets; k++) {
		Gantry__NotifyProgress *p = s->notify_targets[k]->progress;

		if (p->waiting)
			continue;
		p->done_id = s->notify->last_id;
		p->failing_ms = 0;
		pb_set_string(&p->reason, NULL);
	}
}

/* ---- targets */

static size_t notify_target_position(const Gantry__ClusterModel *s, const char *name)
{
	size_t at = 0;

	while (at < s->n_notify_targets && strcmp(s->notify_targets[at]->name, name) < 0)
		at++;
	return at;
}

/* The first target hears of all present findings, but of no past events. Ids are never reused. */
static void reset_notify_state(Gantry__ClusterModel *s)
{
	uint64_t last_id = s->notify ? s->notify->last_id : 0;

	gantry__notify_state__free_unpacked(s->notify, NULL);
	s->notify = PB_NEW(Gantry__NotifyState, gantry__notify_state__init);
	s->notify->last_id = last_id;
	s->notify->next_event_id = s->next_event_id;
}

static int refuse_unknown_notify_target(struct model_apply *a, const char *name)
{
	return model__refuse(a, STATUS(NO_SUCH), "no notification target '%s'; see 'clusterctl notify list'", name);
}

int model__notify_target_create(struct model_apply *a, const Gantry__CmdNotifyTargetCreate *c)
{
	const Gantry__NotifyTarget *was = c->target ? notify_target_find(a->s, c->target->name) : NULL;
	_cleanup_free_ char *text = NULL;
	Gantry__NotifyTarget *t;
	struct err err = {0};

	if (!c->target || !model__name_ok(c->target->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a notification target needs a name of letters, digits and . _ - + : @, at most "
				     "%d characters",
				     LIMIT_NAME_CHARS);
	if (notify_target_check(c->target, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "notification target '%s': %s", c->target->name, err.text);
	if (!was && c->change)
		return refuse_unknown_notify_target(a, c->target->name);
	if (was && !c->change)
		return model__refuse(a, STATUS(EXISTS),
				     "notification target '%s' exists already; 'clusterctl notify set' replaces it",
				     was->name);
	if (!was && a->s->n_notify_targets >= LIMIT_NOTIFY_TARGETS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "notification target '%s': the cluster has %d already, which is the limit",
				     c->target->name, LIMIT_NOTIFY_TARGETS);
	if (!a->s->n_notify_targets)
		reset_notify_state(a->s);
	t = pb_clone(c->target);
	notify_target_set_webhook_server(t);
	gantry__notify_progress__free_unpacked(t->progress, NULL);
	t->progress = was ? pb_clone(was->progress) : PB_NEW(Gantry__NotifyProgress, gantry__notify_progress__init);
	if (!was)
		t->progress->done_id = a->s->notify->last_id;
	text = notify_target_to_string(t);
	model__log_event(a, INFO, "notification", t->name, was ? "notify-changed" : "notify-added",
			 "notification target %s was set: %s", t->name, text);
	size_t at = notify_target_position(a->s, t->name);
	if (was)
		PB_REMOVE(a->s, notify_targets, at);
	PB_INSERT(a->s, notify_targets, at, t);
	prune_notification_outbox(a->s);
	return 0;
}

int model__notify_target_delete(struct model_apply *a, const Gantry__CmdNotifyTargetDelete *c)
{
	size_t at = notify_target_position(a->s, c->name);

	if (!notify_target_find(a->s, c->name))
		return refuse_unknown_notify_target(a, c->name);
	PB_REMOVE(a->s, notify_targets, at);
	prune_notification_outbox(a->s);
	if (!a->s->n_notify_targets)
		reset_notify_state(a->s);
	model__log_event(a, INFO, "notification", c->name, "notify-deleted", "notification target %s was deleted",
			 c->name);
	return 0;
}

/* ---- notices */

static void drop_oldest_notification(Gantry__ClusterModel *s)
{
	for (size_t k = 0; k < s->n_notify_targets; k++)
		s->notify_targets[k]->progress->dropped +=
			is_notification_due_for_target(s->notify_targets[k], s->notify->outbox[0]);
	PB_REMOVE(s->notify, outbox, 0);
}

static void remove_notified_health_finding(Gantry__NotifyState *n, const Gantry__Finding *f)
{
	size_t at = notify_index_of_health_finding(n->reported, n->n_reported, f);

	if (at < n->n_reported)
		PB_REMOVE(n, reported, at);
}

static void record_notified_health_findings(Gantry__NotifyState *n, const Gantry__CmdNotifyQueue *c)
{
	for (size_t i = 0; i < c->n_gone; i++)
		remove_notified_health_finding(n, c->gone[i]);
	for (size_t i = 0; i < c->n_found; i++) {
		remove_notified_health_finding(n, c->found[i]);
		PB_APPEND(n, reported, pb_clone(c->found[i]));
		pb_set_string(&n->reported[n->n_reported - 1]->remedy, NULL);
	}
	if (c->next_event_id > n->next_event_id)
		n->next_event_id = c->next_event_id;
	if (c->incident_index)
		n->incident->untold = false;
	if (c->incident_index && c->incident_over) {
		gantry__incident__free_unpacked(n->incident, NULL);
		n->incident = NULL;
	}
}

int model__notify_queue(struct model_apply *a, const Gantry__CmdNotifyQueue *c)
{
	Gantry__NotifyState *n = a->s->notify;

	if (!c->notice || strlen(c->notice->title) > LIMIT_NOTIFY_TITLE_CHARS ||
	    strlen(c->notice->text) > LIMIT_NOTIFY_TEXT_BYTES)
		return model__refuse(a, STATUS(BAD_DATA), "a notice is missing or too long");
	/* So two leaders cannot tell the same thing twice. */
	if (!a->s->n_notify_targets || c->notice->id != n->last_id + 1 ||
	    (c->incident_index && (!n->incident || n->incident->index != c->incident_index)))
		return model__refuse(a, STATUS(RETRY), "the notice is outdated");
	if (n->n_reported + c->n_found > LIMIT_NOTIFY_REPORTED)
		return model__refuse(a, STATUS(CONSTRAINT), "there are more than %d findings", LIMIT_NOTIFY_REPORTED);
	record_notified_health_findings(n, c);
	n->last_id++;
	PB_APPEND(n, outbox, pb_clone(c->notice));
	n->outbox[n->n_outbox - 1]->time_ms = a->cmd->time_ms;
	prune_notification_outbox(a->s);
	if (n->n_outbox > LIMIT_NOTIFY_OUTBOX) {
		drop_oldest_notification(a->s);
		prune_notification_outbox(a->s);
	}
	return 0;
}

static void skip_refused_notifications(struct model_apply *a, const Gantry__NotifyTarget *t, uint64_t delivered_id)
{
	for (const Gantry__Notice *notice = notify_target_next_unsent_notice(a->s, t);
	     notice && notice->id < delivered_id; notice = notify_target_unsent_notice_after(a->s, t, notice->id)) {
		t->progress->refused++;
		model__log_event(a, WARNING, "notification", t->name, "notify-refused",
				 "a notification to %s was dropped, because its server rejects it: %s", t->name,
				 notice->title);
	}
}

int model__notify_sent(struct model_apply *a, const Gantry__CmdNotifySent *c)
{
	const Gantry__NotifyTarget *t = notify_target_find(a->s, c->target);
	Gantry__NotifyProgress *p = t ? t->progress : NULL;

	if (!t)
		return refuse_unknown_notify_target(a, c->target);
	if (c->id <= p->done_id || c->id > a->s->notify->last_id || strlen(c->reason) >= ERR_TEXT_MAX)
		return model__refuse(a, STATUS(RETRY), "the report on a notice is outdated or too long");
	if (*c->reason && !p->failing_ms)
		model__log_event(a, WARNING, "notification", t->name, "notify-failed",
				 "a notification to %s cannot be delivered, and will be retried: %s", t->name,
				 c->reason);
	else if (!*c->reason && p->failing_ms)
		model__log_event(a, INFO, "notification", t->name, "notify-works",
				 "notifications to %s are delivered again", t->name);
	pb_set_string(&p->reason, c->reason);
	p->failing_ms = *c->reason ? p->failing_ms ?: a->cmd->time_ms : 0;
	if (*c->reason)
		return 0;
	skip_refused_notifications(a, t, c->id);
	p->done_id = c->id;
	p->sent_ms = a->cmd->time_ms;
	prune_notification_outbox(a->s);
	return 0;
}
