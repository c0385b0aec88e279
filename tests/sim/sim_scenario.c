/* Runs the steps of a scenario. Conditions are checked between any two events, so a fault can hit a short window. */
#include "tests/sim/sim_scenario.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define AWAIT_US 600000000
#define ELECTION_US 3000000
#define ELECTIONS_MAX 20

static const char *status_to_string(const Gantry__CommandResult *result)
{
	return pbjson_enum_to_string(&gantry__status__descriptor, result->status);
}

void trace_command(struct sim *s, const Gantry__Command *c, const Gantry__CommandResult *result)
{
	const ProtobufCFieldDescriptor *body =
		protobuf_c_message_descriptor_get_field(c->base.descriptor, c->body_case);
	_cleanup_free_ char *text = NULL;
	json_t *json;

	if (!sim_is_traced(s) || !body)
		return;
	json = pbjson_from_message(&c->base, false);
	text = json_dumps(json_object_get(json, body->name), 0);
	json_decref(json);
	sim_log(s, "command %lu: %s %s %s", s->log_end, status_to_string(result), body->name, text ?: "{}");
}

/* ---- conditions ---- */

/* Returns the state with all committed commands, or NULL if no running clusterd has it. */
static const struct model *newest_model(const struct sim *s)
{
	for (unsigned i = 1; i <= s->o.hosts; i++) {
		const struct node *n = s->host[i].given_up ? NULL : host_node(&s->host[i]);

		if (n && node_model(n)->state->applied_index == s->log_end)
			return node_model(n);
	}
	return NULL;
}

static const void *find_object(const struct model *m, const char *kind, const char *name)
{
	if (!strcmp(kind, "host"))
		return model_host(m, name);
	if (!strcmp(kind, "domain"))
		return model_domain(m, name);
	for (size_t i = m->state->n_tasks; !strcmp(kind, "task") && i-- > 0;)
		if (!strcmp(m->state->tasks[i]->domain_name, name))
			return m->state->tasks[i];
	for (size_t i = 0; !strcmp(kind, "volume") && i < m->state->n_volumes; i++)
		if (!strcmp(m->state->volumes[i]->name, name))
			return m->state->volumes[i];
	return strcmp(kind, "cluster") ? NULL : m->state;
}

/* wanted: FIELD=PATTERN */
static int match_field(const ProtobufCMessage *object, const char *wanted, struct err *why)
{
	_cleanup_free_ char *path = strndup(wanted, strcspn(wanted, "="));
	json_t *json = pbjson_from_field_path(object, path);
	_cleanup_free_ char *value = json_is_string(json) ? str_dup(json_string_value(json))
							  : json_dumps(json, JSON_ENCODE_ANY | JSON_COMPACT);

	json_decref(json);
	if (!value || fnmatch(strchr(wanted, '=') + 1, value, 0) != 0)
		return err_set(why, EAGAIN, "%s is %s", path, value ?: "missing");
	return 0;
}

static int match_state(const struct model *m, const struct sim_step *step, struct err *why)
{
	const ProtobufCMessage *object = find_object(m, step->token[1], step->token[2]);
	int rc = object ? 0 : err_set(why, ENOENT, "there is no such %s", step->token[1]);

	for (size_t i = 3; !rc && i < step->n_tokens; i++)
		rc = match_field(object, step->token[i], why);
	return rc;
}

static int await_state(struct sim *s, const struct sim_step *step, uint64_t until_us, struct err *why)
{
	int rc = err_set(why, EAGAIN, "no host has the newest state");
	uint64_t checked = 0;

	do {
		const struct model *m = checked == s->log_end ? NULL : newest_model(s);

		if (m) {
			checked = s->log_end;
			rc = match_state(m, step, why);
		}
	} while (rc && sim_run_event(s, until_us));
	return rc;
}

/* Consumes the unread lines up to the first that matches. */
static int await_trace(struct sim *s, const char *pattern, uint64_t until_us, struct err *why)
{
	do {
		while (s->unread->len) {
			const char *line = (const char *)s->unread->data;
			bool found = fnmatch(pattern, line, 0) == 0;

			buf_consume(s->unread, strlen(line) + 1);
			if (found)
				return 0;
		}
	} while (sim_run_event(s, until_us));
	return err_set(why, ETIMEDOUT, "no line of the trace matches '%s'", pattern);
}

/* ---- actions ---- */

static void on_reply(void *data, const Gantry__CommandResult *result)
{
	struct sim *s = data;

	sim_trace(s, "answer: %s %s", status_to_string(result), result->text);
}

static void on_awaited_reply(void *data, const Gantry__CommandResult *result)
{
	struct sim *s = data;

	if (result->status)
		sim_violation(s, "scenario", "a command fails: %s", result->text);
	else
		sim_trace(s, "the command succeeds");
}

static int submit_command(struct sim *s, const struct sim_step *step, struct err *why)
{
	struct sim_host *h = worker_forward_request(s, &s->host[step->host]) ?: &s->host[step->host];
	struct node_event e = {.type = NODE_EVENT_PROPOSE, .now_ms = sim_clock_ms(s, h), .wall_ms = sim_wall_ms(s, h)};

	if (!host_clusterd_is_responsive(h))
		return err_set(why, EHOSTDOWN, "its clusterd does not answer");
	e.u.propose.command = pb_clone(step->command);
	e.u.propose.patient = true;
	e.u.propose.cb = step->kind == STEP_COMMAND ? on_awaited_reply : on_reply;
	e.u.propose.data = s;
	node_step(host_node(h), &e);
	gantry__command__free_unpacked(e.u.propose.command, NULL);
	return 0;
}

static int panic_guest(struct sim *s, const char *name, struct err *why)
{
	const struct model *m = newest_model(s);
	const Gantry__Domain *d = m ? model_domain(m, name) : NULL;

	return d && qemu_stop_guest(s, d->spec->uuid, true) ? 0 : err_set(why, ESRCH, "the guest does not run");
}

static int run_step(struct sim *s, const struct sim_step *step, struct err *why)
{
	uint64_t until_us = step->kind == STEP_EXPECT ? 0 : s->now_us + AWAIT_US;

	if (step->kind == STEP_AWAIT || step->kind == STEP_EXPECT)
		return step->pattern ? await_trace(s, step->pattern, until_us, why)
				     : await_state(s, step, until_us, why);
	if (step->kind == STEP_SLEEP) {
		sim_run_until(s, s->now_us + step->us);
		return 0;
	}
	sim_trace(s, "---- line %u: %s", step->line, step->text);
	s->unread->len = 0;
	switch (step->kind) {
	case STEP_FAULT:
		fault_inject(s, &step->fault);
		return 0;
	case STEP_HEAL:
		faults_heal_all(s);
		return 0;
	case STEP_DISASTER:
		return disaster_inject_on_hosts(s, step->hosts)
			       ? 0
			       : err_set(why, EINVAL, "a run has one disaster, which a member must survive");
	case STEP_PANIC:
		return panic_guest(s, step->token[1], why);
	case STEP_COMMAND:
		return submit_command(s, step, why) ?: await_trace(s, "the command succeeds", until_us, why);
	default:
		return submit_command(s, step, why);
	}
}

void scenario_set_up(struct sim *s)
{
	for (unsigned tries = 0; tries < ELECTIONS_MAX; tries++) {
		struct sim_host *leader = &s->host[node_model(host_node(&s->host[1]))->state->leader];

		if (leader->id == 1)
			return;
		host_clusterd_stop(s, leader);
		host_clusterd_start(s, leader);
		sim_run_until(s, s->now_us + ELECTION_US);
	}
	sim_violation(s, "set-up", "host1 does not become the leader");
}

void scenario_run(struct sim *s, const struct sim_scenario *sc)
{
	struct buf unread = {0};
	struct err why = {0};

	s->unread = &unread;
	for (size_t i = 0; i < sc->n_steps && !s->r->violation[0]; i++)
		if (run_step(s, &sc->steps[i], &why) < 0)
			sim_violation(s, "scenario", "line %u: %s: %s", sc->steps[i].line, sc->steps[i].text, why.text);
	s->unread = NULL;
	buf_free(&unread);
}
