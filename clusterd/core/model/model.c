#include "clusterd/core/model/model.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/base/uuid.h"

/* ClusterModel.format is the level. Release 0.1 had no levels, wrote 1 and refuses newer formats. */
#define FORMAT_0_1 1

uint32_t model_level(const struct model *m)
{
	return m->state->format == FORMAT_0_1 ? LEVEL_0_1 : m->state->format;
}

uint32_t model_speaks(const struct model *m)
{
	return m->speaks ? m->speaks : LEVEL_NEWEST;
}

void model_init(struct model *m)
{
	*m = (struct model){.state = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init),
			    .use = model__use_new(),
			    .index = model__index_new()};
	m->state->format = FORMAT_0_1;
	m->state->next_task_id = 1;
	m->state->next_event_id = 1;
	m->state->next_domain_id = 1;
}

void model_free(struct model *m)
{
	model__requests_free(m);
	free(m->use);
	m->use = NULL;
	model__index_free(m->index);
	m->index = NULL;
	if (m->state)
		gantry__cluster_model__free_unpacked(m->state, NULL);
	m->state = NULL;
}

void model_snapshot(const struct model *m, struct buf *out)
{
	pb_pack(m->state, out);
}

/* ---- look-ups ------------------------------------------------------------ */

Gantry__Host *model_host(const struct model *m, const char *name)
{
	size_t at = model_host_position(m, name);

	return at < m->state->n_hosts ? m->state->hosts[at] : NULL;
}

Gantry__Domain *model_domain(const struct model *m, const char *key)
{
	/* Release 0.1 allowed names that look like another domain's uuid. */
	bool is_uuid = !model_empty(key) && model_level(m) >= LEVEL_0_2 && uuid_is(key);
	Gantry__Domain *d = model_empty(key) || is_uuid ? NULL : model__domain_by_name(m, key);
	char *end = NULL;
	unsigned long id;
	size_t at;

	if (!d && !model_empty(key))
		d = model_domain_by_uuid(m, key);
	if (d || model_empty(key) || !isdigit((unsigned char)*key))
		return d;
	id = strtoul(key, &end, 10);
	at = *end || id > UINT32_MAX ? m->state->n_domains : model_domain_position(m, (uint32_t)id);
	return at < m->state->n_domains ? m->state->domains[at] : NULL;
}

Gantry__Pool *model_pool(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_pools; i++)
		if (model_is(m->state->pools[i]->name, name))
			return m->state->pools[i];
	return NULL;
}

static int volume_order(const Gantry__Volume *v, const char *pool, const char *name)
{
	return strcmp(v->pool, pool) ?: strcmp(v->name, name);
}

size_t model__volume_position(const struct model *m, const char *pool, const char *name)
{
	size_t low = 0, high = m->state->n_volumes;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (volume_order(m->state->volumes[mid], pool, name) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

Gantry__Volume *model_volume(const struct model *m, const char *pool, const char *name)
{
	size_t at = model__volume_position(m, pool, name);

	if (at == m->state->n_volumes || volume_order(m->state->volumes[at], pool, name) != 0)
		return NULL;
	model__index_volume_looked_up(m, at);
	return m->state->volumes[at];
}

bool model_is_voter(const Gantry__ClusterModel *s, uint32_t node_id)
{
	for (size_t i = 0; i < s->n_voters; i++)
		if (s->voters[i] == node_id)
			return true;
	return false;
}

bool model__name_ok(const char *name)
{
	size_t len = strlen(name);

	if (!len || len > LIMIT_NAME_CHARS || *name == '.' || *name == '-')
		return false;
	for (size_t i = 0; i < len; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("._-+:@", name[i]))
			return false;
	return true;
}

bool model__has_word(const char *words, const char *word)
{
	size_t len = strlen(word);

	for (const char *at = words; len && (at = strstr(at, word)); at += len)
		if ((at == words || at[-1] == ' ') && (at[len] == ' ' || !at[len]))
			return true;
	return false;
}

int model__domain_name_check(struct model_apply *a, const char *name)
{
	if (!model__speaks(a, LEVEL_0_2) || (name[strspn(name, "0123456789")] && !uuid_is(name)))
		return 0;
	return model__refuse(a, STATUS(BAD_DATA),
			     "'%s' cannot be the name of a domain: it would be taken for the %s of one; add a letter",
			     name, uuid_is(name) ? "uuid" : "ID");
}

const char *model_host_state_string(Gantry__HostState state)
{
	switch (state) {
	case HOST(ONLINE):
		return "online";
	case HOST(LOST):
		return "lost";
	case HOST(FENCING):
		return "lost, being fenced";
	case HOST(DEAD):
		return "dead";
	case HOST(JOINING):
		return "not seen yet";
	default:
		return "in an unknown state";
	}
}

const char *model__domain_state_string(Gantry__DomainState state)
{
	switch (state) {
	case DOM(STOPPED):
		return "stopped";
	case DOM(STARTING):
		return "starting";
	case DOM(RUNNING):
		return "running";
	case DOM(PAUSED):
		return "paused";
	case DOM(STOPPING):
		return "stopping";
	case DOM(CRASHED):
		return "crashed";
	case DOM(FAILED):
		return "failed";
	case DOM(WAITING):
		return "waiting for a host";
	default:
		return "in an unknown state";
	}
}

/* ---- refusals and events -------------------------------------------------- */

int model__refuse(struct model_apply *a, Gantry__Status status, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	err_text_close(text, sizeof(text));
	a->result->status = status;
	pb_set_string(&a->result->text, text);
	return (int)status;
}

void model__event(struct model_apply *a, Gantry__EventSeverity severity, const char *subject_kind,
		  const char *subject_name, const char *kind, const char *fmt, ...)
{
	Gantry__Event *e = PB_NEW(Gantry__Event, gantry__event__init);
	char text[ERR_TEXT_MAX], subject[LIMIT_NAME_CHARS + 32];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	err_text_close(text, sizeof(text));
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
	if (a->s->n_events > LIMIT_EVENTS_KEPT)
		PB_REMOVE(a->s, events, 0);
}

/* ---- applying ------------------------------------------------------------- */

int model__event_note(struct model_apply *a, const Gantry__CmdEventNote *c)
{
	if (model_empty(c->kind) || strlen(c->kind) > LIMIT_NAME_CHARS || strlen(c->subject) > LIMIT_NAME_CHARS)
		return model__refuse(a, STATUS(BAD_DATA), "a note needs a kind and a subject of at most %d characters",
				     LIMIT_NAME_CHARS);
	if (!protobuf_c_enum_descriptor_get_value(&gantry__event_severity__descriptor, c->severity))
		return model__refuse(a, STATUS(BAD_DATA), "a note of an unknown severity (%d)", c->severity);
	model__event(a, c->severity, c->subject, "", c->kind, "%s", c->text);
	return 0;
}

Gantry__Task *model_domain_task(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Task *task = d->task_id ? model_task(m, d->task_id) : NULL;

	return task && task->state == TASK(RUNNING) ? task : NULL;
}

Gantry__Task *model_domain_migration(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Task *task = d->memory_task_id ? model_task(m, d->memory_task_id) : model_domain_task(m, d);

	return task && task->kind == KIND(MIGRATE) ? task : NULL;
}

const char *model_migration_room(const Gantry__Task *task)
{
	if (!task->committed)
		return task->destination;
	return task->post_copy ? task->source : "";
}

bool model__migration_waits(const Gantry__Task *task)
{
	return task->kind == KIND(MIGRATE) && task->state == TASK(RUNNING) && task->stage == STAGE(NONE);
}

bool model_domain_wants_place(const Gantry__Domain *d)
{
	return d->goal != GOAL(STOPPED) && (d->state == DOM(WAITING) || d->state == DOM(FAILED));
}

const char *model_mode_string(const Gantry__Host *h)
{
	switch (h->mode) {
	case MODE(DRAINING):
		return "being drained";
	case MODE(MAINTENANCE):
		return "in maintenance";
	case MODE(ASLEEP):
		return h->waking ? "being woken" : "asleep";
	default:
		return "cordoned";
	}
}
