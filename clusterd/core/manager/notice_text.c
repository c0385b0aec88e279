#include "clusterd/core/manager/notice_text.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/reason.h"
#include "lib/cluster/units.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"

#define SECTION_BYTES 2500 /* of a list; its other items are counted. All six fit into LIMIT_NOTIFY_TEXT_BYTES */
#define LINE_BYTES 1500
#define DAY_S 86400

/* A notice that is being written. */
struct draft {
	Gantry__Notice *notice;
	struct buf title, text;
	Gantry__EventSeverity title_severity;
	size_t items;	     /* that could have been the title */
	const char *heading; /* of the present list, until it has an item */
	size_t list_bytes, left_out;
};

/* ---- writing */

/* Sets a text of at most max bytes. Texts of users and guests may have control characters, and one that was cut may end
 * within a character. */
static void set_sanitized_text(Gantry__Notice *notice, char **field, struct buf *text, size_t max, bool lines)
{
	_cleanup_free_ char *clean = str_printf("%.*s", (int)max, buf_str(text));

	for (char *p = clean; *p; p++)
		if (((unsigned char)*p < ' ' && (*p != '\n' || !lines)) || *p == 0x7f)
			*p = ' ';
	pb_set_string(field, clean);
	if (!pb_strings_are_utf8(notice))
		for (char *p = *field; *p; p++)
			*p = *p & 0x80 ? '?' : *p;
	buf_free(text);
}

static struct draft begin_notification_text(void)
{
	return (struct draft){.notice = PB_NEW(Gantry__Notice, gantry__notice__init)};
}

static Gantry__Notice *finish_notification_text(struct draft *d)
{
	set_sanitized_text(d->notice, &d->notice->title, &d->title, LIMIT_NOTIFY_TITLE_CHARS, false);
	set_sanitized_text(d->notice, &d->notice->text, &d->text, LIMIT_NOTIFY_TEXT_BYTES, true);
	return d->notice;
}

/* Ends the present list and begins another one; NULL: none. */
static void begin_notification_section(struct draft *d, const char *heading)
{
	if (d->left_out)
		buf_printf(&d->text, "- and %zu more\n", d->left_out);
	d->heading = heading;
	d->list_bytes = d->left_out = 0;
}

__attribute__((format(printf, 2, 3))) static void item(struct draft *d, const char *fmt, ...)
{
	char line[LINE_BYTES];
	va_list args;

	va_start(args, fmt);
	vsnprintf(line, sizeof(line), fmt, args);
	va_end(args);
	for (char *p = line; (p = strchr(p, '\n'));)
		*p = ' ';
	if (d->heading)
		buf_printf(&d->text, "%s%s:\n", d->text.len ? "\n" : "", d->heading);
	d->heading = NULL;
	d->list_bytes += strlen("- \n") + strlen(line);
	if (d->list_bytes > SECTION_BYTES)
		d->left_out++;
	else
		buf_printf(&d->text, "- %s\n", line);
}

static void raise_notification_severity(struct draft *d, Gantry__EventSeverity severity)
{
	if (severity > d->notice->severity)
		d->notice->severity = severity;
}

/* The first of the worst things becomes the title. */
static void set_notification_title_if_worse(struct draft *d, Gantry__EventSeverity severity, const char *subject,
					    const char *text)
{
	raise_notification_severity(d, severity);
	if (d->items++ && severity <= d->title_severity)
		return;
	d->title_severity = severity;
	d->title.len = 0;
	buf_printf(&d->title, "%.60s: %.100s%s", subject, text, strlen(text) > 100 ? "..." : "");
}

/* Returns "07:30:12 UTC". */
static const char *format_utc_time(uint64_t ms, char ret[16])
{
	unsigned s = (unsigned)(ms / 1000 % DAY_S);

	snprintf(ret, 16, "%02u:%02u:%02u UTC", s / 3600, s / 60 % 60, s % 60);
	return ret;
}

/* The clocks of two leaders may differ. */
static char *format_elapsed_time(uint64_t from_ms, uint64_t to_ms)
{
	return units_format_ms(to_ms > from_ms ? to_ms - from_ms : 0);
}

/* ---- the incident */

static size_t count_domains_owned_by_host(const struct model *m, const char *host)
{
	size_t n = 0;

	for (size_t i = 0; i < m->state->n_domains; i++)
		n += model_str_equal(m->state->domains[i]->host, host);
	return n;
}

/* Returns whether the host is still neither fenced nor back. */
static bool describe_ha_incident_host(struct draft *d, const struct model *m, const Gantry__IncidentHost *h)
{
	const Gantry__Host *now = model_host(m, h->name);
	_cleanup_free_ char *dead = format_elapsed_time(h->lost_ms, h->dead_ms),
			    *back = format_elapsed_time(h->lost_ms, h->back_ms);
	bool open = now && !h->dead_ms && !h->back_ms;
	struct buf line = {0};
	char at[16];

	buf_printf(&line, "%s was lost at %s.", h->name, format_utc_time(h->lost_ms, at));
	if (h->dead_ms)
		buf_printf(&line, " It was fenced after %s (%s).", dead,
			   now && *now->confirmation ? now->confirmation : "confirmed off");
	if (h->back_ms)
		buf_printf(&line, " It was online again after %s.", back);
	if (open)
		buf_printf(&line, " It is NOT FENCED, so its domains (%zu) cannot restart elsewhere.",
			   count_domains_owned_by_host(m, h->name));
	item(d, "%s", buf_str(&line));
	buf_free(&line);
	if (h->dead_ms || open)
		raise_notification_severity(d, ERROR);
	return open;
}

static void describe_down_domain(struct draft *d, const struct model *m, const Gantry__IncidentDomain *lost)
{
	const Gantry__Domain *now = model_domain_by_uuid(m, lost->uuid);
	_cleanup_free_ char *why = !now ? NULL : now->why ? reason_codes_to_message(now->why) : str_dup(now->reason);

	if (now)
		item(d, "%s is %s%s%s", lost->name, model__domain_state_string(now->state), *why ? ": " : "", why);
	else
		item(d, "%s was deleted", lost->name);
}

static void write_ha_incident_notification(struct draft *d, const struct model *m, const Gantry__Incident *incident)
{
	size_t down = 0, up = 0, open = 0, back = 0;

	raise_notification_severity(d, WARNING);
	begin_notification_section(d, "Hosts");
	for (size_t i = 0; i < incident->n_hosts; i++) {
		open += describe_ha_incident_host(d, m, incident->hosts[i]);
		back += incident->hosts[i]->back_ms != 0;
	}
	begin_notification_section(d, "Domains that DO NOT RUN");
	for (size_t i = 0; i < incident->n_domains; i++)
		if (!incident->domains[i]->runs_ms && ++down)
			describe_down_domain(d, m, incident->domains[i]);
	begin_notification_section(d, "Domains that run again");
	for (size_t i = 0; i < incident->n_domains; i++) {
		const Gantry__IncidentDomain *x = incident->domains[i];
		_cleanup_free_ char *took = format_elapsed_time(x->lost_ms, x->runs_ms);

		if (x->runs_ms && ++up)
			item(d, "%s on %s, after %s", x->name, x->runs_on, took);
	}
	d->title.len = 0;
	if (incident->n_hosts == 1)
		buf_printf(&d->title, "%s was lost", incident->hosts[0]->name);
	else
		buf_printf(&d->title, "%zu hosts were lost", incident->n_hosts);
	buf_printf(&d->title, "%s", open ? ", not fenced" : back == incident->n_hosts ? ", back online" : "");
	if (down)
		buf_printf(&d->title, ": %zu %s not run", down, down == 1 ? "domain does" : "domains do");
	if (up)
		buf_printf(&d->title, "%s %zu %s again", down ? "," : ":", up, up == 1 ? "domain runs" : "domains run");
	if (!down && !up && !open)
		buf_printf(&d->title, ": no domain was affected");
}

/* ---- events */

bool notice_text_is_notifiable_event(const Gantry__Event *e)
{
	static const char kinds[] = "backup-failed restore-test-failed repository-sync-failed replica-promoted "
				    "domain-crashed domain-restarting domain-memory-lost domain-evicted fence-failed "
				    "fence-held host-unfenceable host-given-up host-sleeps-on roll-paused drain-stuck";

	return e->severity != INFO && model__space_separated_list_has(kinds, e->kind);
}

/* Of events with the same kind and subject only the last one is shown. */
static void write_notification_events(struct draft *d, const Gantry__ClusterModel *s)
{
	_cleanup_free_ const Gantry__Event **events = mem_alloc((s->n_events + 1) * sizeof(*events));
	size_t n = 0;

	for (size_t i = 0; i < s->n_events; i++)
		if (s->events[i]->id >= s->notify->next_event_id && notice_text_is_notifiable_event(s->events[i]))
			events[n++] = s->events[i];
	begin_notification_section(d, "Events");
	for (size_t i = 0; i < n; i++) {
		const Gantry__Event *e = events[i];
		uint64_t count = 0, since_ms = UINT64_MAX;
		char at[16], times[64] = "";
		size_t last = i;

		for (size_t k = 0; k < n && last <= i; k++)
			if (model_str_equal(events[k]->subject, e->subject) &&
			    model_str_equal(events[k]->kind, e->kind)) {
				uint64_t first_ms = events[k]->count ? events[k]->first_time_ms : events[k]->time_ms;

				count += events[k]->count ?: 1;
				since_ms = first_ms < since_ms ? first_ms : since_ms;
				last = k;
			}
		if (last != i)
			continue;
		if (count > 1)
			snprintf(times, sizeof(times), " (%llu times since %s)", (unsigned long long)count,
				 format_utc_time(since_ms, at));
		item(d, "%s, %s: %s%s", format_utc_time(e->time_ms, at), e->subject, e->text, times);
		set_notification_title_if_worse(d, e->severity, e->subject, e->text);
	}
}

/* ---- notices */

static void describe_new_health_findings(struct draft *d, const Gantry__CmdNotifyQueue *c,
					 Gantry__EventSeverity severity)
{
	for (size_t i = 0; i < c->n_found; i++) {
		const Gantry__Finding *f = c->found[i];

		if (f->severity != severity)
			continue;
		item(d, "%s %s: %s%s%s", severity == ERROR ? "ERROR" : "WARNING", f->subject, f->text,
		     *f->remedy ? ". Remedy: " : "", f->remedy);
		set_notification_title_if_worse(d, severity, f->subject, f->text);
	}
}

static void describe_resolved_findings(struct draft *d, const Gantry__CmdNotifyQueue *c)
{
	begin_notification_section(d, "Problems that are gone");
	for (size_t i = 0; i < c->n_gone; i++) {
		item(d, "%s: %s", c->gone[i]->subject, c->gone[i]->text);
		raise_notification_severity(d, c->gone[i]->severity);
		if (d->notice->resolved)
			set_notification_title_if_worse(d, c->gone[i]->severity, c->gone[i]->subject, c->gone[i]->text);
	}
}

Gantry__Notice *notice_text_build_notification(const struct model *m, const Gantry__CmdNotifyQueue *c)
{
	struct draft d = begin_notification_text();
	struct buf incident_title = {0};

	if (c->incident_index) {
		write_ha_incident_notification(&d, m, m->state->notify->incident);
		incident_title = d.title;
		d.title = (struct buf){0};
	}
	write_notification_events(&d, m->state);
	begin_notification_section(&d, "New problems");
	describe_new_health_findings(&d, c, ERROR);
	describe_new_health_findings(&d, c, WARNING);
	d.notice->resolved = !c->incident_index && !d.items;
	describe_resolved_findings(&d, c);
	begin_notification_section(&d, NULL);
	if (c->incident_index) {
		buf_free(&d.title);
		d.title = incident_title;
	} else if (d.items > 1) {
		buf_printf(&d.title, " (and %zu more)", d.items - 1);
	}
	if (c->incident_index && !c->incident_over)
		buf_printf(&d.text, "\nThe incident is not over. Another message follows when it is.\n");
	return finish_notification_text(&d);
}

Gantry__Notice *notice_text_no_quorum(const char *host, const char *state)
{
	struct draft d = begin_notification_text();

	d.notice->severity = ERROR;
	buf_printf(&d.title, "%s has no quorum", host);
	buf_printf(&d.text,
		   "%s: %s\n\nHosts without a quorum stop their HA domains and start none. Either this host is cut "
		   "off, or most hosts have failed. Run 'clusterctl cluster status' on each host that you can reach.\n",
		   host, state);
	return finish_notification_text(&d);
}

Gantry__Notice *notice_text_test_notification(const char *host, const char *target)
{
	struct draft d = begin_notification_text();

	buf_printf(&d.title, "test of the notification target %s", target);
	buf_printf(&d.text, "%s has sent this message for 'clusterctl notify test %s'. Nothing has to be done.\n", host,
		   target);
	return finish_notification_text(&d);
}
