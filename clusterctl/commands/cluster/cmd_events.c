/* Prints past and new events. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/units.h"
#include "lib/view/actor_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/event_filter.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/text_wrap.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/pb/pb.h"

void cmd_print_event(const struct invocation *inv, const Gantry__Event *e)
{
	static const char *const marks[] = {"", "WARNING: ", "ERROR: "};

	if (inv->format == OUTPUT_TABLE || inv->format == OUTPUT_NAME) {
		_cleanup_free_ char *time = cmd_format_time(e->time_ms);
		_cleanup_free_ char *who = e->by ? actor_view_user_and_source(e->by) : NULL;
		_cleanup_free_ char *by = who ? str_printf(" [%s]", who) : str_dup("");
		_cleanup_free_ char *first = cmd_format_time(e->first_time_ms);
		_cleanup_free_ char *times =
			e->count ? str_printf(" (%u times since %s)", e->count, first) : str_dup("");
		_cleanup_free_ char *line = str_printf(
			"%s  %s: %s%s%s%s\n", time, e->subject,
			(size_t)e->severity < ARRAY_SIZE(marks) ? marks[e->severity] : "", e->text, times, by);
		struct buf text = {0};
		text_wrap(&text, line, output_terminal_width());
		fputs(buf_str(&text), stdout);
		buf_free(&text);
		return;
	}
	output_print_streamed_object(inv->format, view_event_json(e, inv->whole));
}

struct event_subscription {
	uint64_t *after_id;
	bool (*each)(void *data, const Gantry__Event *e);
	void *data;
	bool ended;
};

static void handle_cluster_event_message(struct event_subscription *f, const Gantry__CtlMessage *message)
{
	if (message->body_case != GANTRY__CTL_MESSAGE__BODY_EVENTS)
		return;
	for (size_t i = 0; i < message->events->n_events && !f->ended; i++) {
		*f->after_id = message->events->events[i]->id;
		f->ended = !f->each(f->data, message->events->events[i]);
	}
}

/* Receives events until the connection ends or the callback stops. */
static int follow_cluster_events(struct invocation *inv, struct ctl_client *c, bool go_on, uint64_t deadline_ms,
				 struct event_subscription *f)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *message;
	Gantry__CtlWatchEvents body = GANTRY__CTL_WATCH_EVENTS__INIT;
	uint64_t id;
	int rc = ctl_connect(c, &inv->err);

	body.after_id = *f->after_id;
	body.follow = go_on;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS;
	request.watch_events = &body;
	if (rc == 0)
		rc = ctl_send(c, &request, &id, &inv->err);
	while (rc == 0) {
		rc = ctl_receive(c, id, deadline_ms, &message, &inv->err);
		if (rc < 0)
			return rc;
		handle_cluster_event_message(f, message);
		gantry__ctl_message__free_unpacked(message, NULL);
		if (fflush(stdout) != 0)
			return err_set(&inv->err, EPIPE, "cannot write the output");
		if (!go_on || f->ended)
			break;
	}
	return rc;
}

int cmd_watch_events(struct invocation *inv, bool go_on, uint64_t deadline_ms, uint64_t *after_id,
		     bool (*each)(void *data, const Gantry__Event *e), void *data)
{
	struct event_subscription f = {.after_id = after_id, .each = each, .data = data};
	uint64_t lost_at = 0;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc < 0)
		return rc;
	for (;;) {
		uint64_t before = *after_id;
		rc = follow_cluster_events(inv, c, go_on, deadline_ms, &f);
		if (!go_on || f.ended || rc == -EINTR || rc == -ETIMEDOUT || rc == -EREMOTEIO || rc == -EPIPE ||
		    (before == 0 && *after_id == 0))
			return rc;
		if (lost_at == 0 || *after_id != before)
			lost_at = clock_monotonic_ms();
		if (clock_monotonic_ms() - lost_at >= CTL_RECONNECT_MS)
			return rc;
		rc = ctl_sleep(c, CTL_RETRY_PAUSE_MS, &inv->err);
		if (rc < 0)
			return rc;
	}
}

/* ---- events */

struct event_printer {
	struct invocation *inv;
	struct event_filter filter;
	uint64_t last; /* number of newest events to print; 0: all */
	Gantry__Event **kept;
	size_t n_kept, n_seen;
};

/* The last events are known only after all have been received. */
static bool buffer_cluster_event(void *data, const Gantry__Event *e)
{
	struct event_printer *w = data;

	if (!event_filter_matches(&w->filter, e))
		return true;
	w->kept = mem_realloc(w->kept, (w->n_kept + 1) * sizeof(*w->kept));
	w->kept[w->n_kept++] = pb_clone(e);
	return true;
}

static bool print_matching_event(void *data, const Gantry__Event *e)
{
	struct event_printer *w = data;

	if (event_filter_matches(&w->filter, e))
		cmd_print_event(w->inv, e);
	return true;
}

static void print_buffered_events(struct event_printer *w)
{
	for (size_t i = 0; i < w->n_kept; i++) {
		if (w->last == 0 || i + w->last >= w->n_kept)
			cmd_print_event(w->inv, w->kept[i]);
		gantry__event__free_unpacked(w->kept[i], NULL);
	}
	free(w->kept);
}

int cmd_events(struct invocation *inv)
{
	struct event_printer w = {.inv = inv, .filter = {.names = inv->args, .n_names = inv->n_args}};
	const char *since = invocation_option(inv, "since"), *last = invocation_option(inv, "lines");
	bool go_on = invocation_option(inv, "watch") != NULL;
	uint64_t after_id = 0;
	int rc = 0;

	if (since)
		rc = event_filter_parse_since(since, (uint64_t)time(NULL), &w.filter.since_ms, &inv->err);
	if (rc == 0 && last)
		rc = units_parse_number("--lines", last, 1, 1000000, &w.last, &inv->err);
	if (rc == 0)
		rc = cmd_watch_events(inv, false, clock_monotonic_ms() + CTL_REPLY_TIMEOUT_MS, &after_id,
				      buffer_cluster_event, &w);
	if (rc == 0 && w.n_kept == 0 && inv->n_args > 0 && !go_on)
		fprintf(stderr, "clusterctl: no events%s about %s%s\n", since ? " since then" : "", inv->args[0],
			inv->n_args > 1 ? " or the others" : "");
	print_buffered_events(&w);
	fflush(stdout);
	if (rc == 0 && go_on)
		rc = cmd_watch_events(inv, true, 0, &after_id, print_matching_event, &w);
	return rc == -EINTR ? 130 : rc;
}
