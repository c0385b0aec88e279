/* The history of the cluster: events are appended, their repetitions counted, and old ones dropped. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "clusterd/core/model/model_internal.h"

#define REPEAT_WITHIN_MS 3600000 /* after a longer time the same words tell of something new */
#define REPEAT_PERIOD 2		 /* so many events of an object may take turns */

/* An object with many events displaces its own, so that it cannot erase the history of the others. */
static void drop_excess_event(Gantry__ClusterModel *s, const char *subject)
{
	size_t n = 0, oldest = 0;

	for (size_t i = s->n_events; s->n_events > LIMIT_SUBJECT_EVENTS && i-- > 0;) {
		if (strcmp(s->events[i]->subject, subject) == 0) {
			oldest = i;
			n++;
		}
	}
	if (n > LIMIT_SUBJECT_EVENTS)
		PB_REMOVE(s, events, oldest);
	else if (s->n_events > LIMIT_EVENTS_KEPT)
		PB_REMOVE(s, events, 0);
}

void model__log_event(struct model_apply *a, Gantry__EventSeverity severity, const char *subject_kind,
		      const char *subject_name, const char *kind, const char *fmt, ...)
{
	Gantry__Event *e = PB_NEW(Gantry__Event, gantry__event__init);
	char text[ERR_TEXT_MAX], subject[LIMIT_NAME_CHARS + 32];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	err_text_fix_empty_reason(text, sizeof(text));
	snprintf(subject, sizeof(subject), "%s%s%s", subject_kind, *subject_name ? " " : "", subject_name);
	e->id = a->s->next_event_id++;
	/* The log's first command of an epoch has no time; the event gets that of the previous one. */
	e->time_ms = a->cmd->time_ms || !a->s->n_events ? a->cmd->time_ms : a->s->events[a->s->n_events - 1]->time_ms;
	e->log_index = a->index;
	e->severity = severity;
	pb_set_string(&e->subject, subject);
	pb_set_string(&e->kind, kind);
	pb_set_string(&e->text, text);
	PB_APPEND(a->s, events, e);
	drop_excess_event(a->s, subject);
}

/* Each request of a user and each migration keeps its own events. */
static bool is_event_countable(const Gantry__Event *e)
{
	return !e->by && strncmp(e->kind, "migration-", strlen("migration-")) != 0;
}

/* Returns the position of the event that the one at `at` repeats, or `at`. Only the object's last events count: if more
 * has happened in between, such as the steps of a fencing, the order matters. */
static size_t find_repeated_event(const Gantry__ClusterModel *s, size_t at)
{
	const Gantry__Event *e = s->events[at];
	unsigned seen = 0;

	for (size_t i = at; i-- > 0 && seen < REPEAT_PERIOD;) {
		const Gantry__Event *earlier = s->events[i];

		if (earlier->time_ms + REPEAT_WITHIN_MS < e->time_ms)
			break;
		if (strcmp(earlier->subject, e->subject) != 0)
			continue;
		if (!is_event_countable(earlier))
			break;
		if (earlier->severity == e->severity && strcmp(earlier->kind, e->kind) == 0 &&
		    strcmp(earlier->text, e->text) == 0)
			return i;
		seen++;
	}
	return at;
}

void model__count_repeated_events(Gantry__ClusterModel *s, uint64_t first_id)
{
	size_t at = s->n_events;

	while (at > 0 && s->events[at - 1]->id >= first_id)
		at--;
	while (at < s->n_events) {
		Gantry__Event *e = s->events[at];
		size_t i = is_event_countable(e) ? find_repeated_event(s, at) : at;
		const Gantry__Event *earlier = s->events[i];

		/* What has happened twice is told twice, and the first occurrence stays among its causes. */
		if (i == at || (!earlier->count && find_repeated_event(s, i) == i)) {
			at++;
			continue;
		}
		e->count = (earlier->count ?: 1) + (earlier->count < UINT32_MAX);
		e->first_time_ms = earlier->count ? earlier->first_time_ms : earlier->time_ms;
		e->first_id = earlier->count ? earlier->first_id : earlier->id;
		PB_REMOVE(s, events, i);
	}
}
