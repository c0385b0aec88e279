/* A model that is fed with commands written as JSON, for the tests of clusterd's core. Include cmocka.h before. */
#pragma once

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/settings.h"
#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/model.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

struct fixture {
	struct model m;
	uint64_t index, epoch, time_ms;
	Gantry__CommandResult *result; /* of the last command */
};

static inline json_t *fixture_json(const char *text)
{
	json_error_t error;
	json_t *json = json_loads(text, 0, &error);

	if (!json)
		fail_msg("%s, column %d: %s", error.text, error.column, text);
	return json;
}

static inline void *fixture_message(const json_t *json, const ProtobufCMessageDescriptor *descriptor)
{
	ProtobufCMessage *message = NULL;
	struct err err = {0};

	if (pbjson_to_message(json, descriptor, &message, &err) < 0)
		fail_msg("%s", err.text);
	return message;
}

static inline void fixture_start(struct fixture *f)
{
	*f = (struct fixture){.epoch = 1, .time_ms = 1000};
	model_init(&f->m);
}

static inline void fixture_end(struct fixture *f)
{
	if (f->result)
		gantry__command_result__free_unpacked(f->result, NULL);
	model_free(&f->m);
}

/* A migration without a destination gets one, as from the host that proposes it. False: there is none, and it is
 * refused. */
static inline bool fixture_choose(struct fixture *f, Gantry__Command *c)
{
	const Gantry__Domain *d = c->body_case == GANTRY__COMMAND__BODY_MIGRATE_START && !*c->migrate_start->destination
					  ? model_domain(&f->m, c->migrate_start->domain)
					  : NULL;
	bool leaves = d && c->migrate_start->options && *c->migrate_start->options->cluster;
	struct planner *planner = d ? planner_new(&f->m) : NULL;
	struct buf refusal = {0};
	bool found = !d || leaves || planner_fill_migration_target(planner, d, c->migrate_start, &refusal);

	planner_free(planner);
	if (!found) {
		f->result = PB_NEW(Gantry__CommandResult, gantry__command_result__init);
		f->result->status = GANTRY__STATUS__STATUS_CONSTRAINT;
		pb_set_string(&f->result->text, buf_str(&refusal));
	}
	buf_free(&refusal);
	return found;
}

/* Applies a command; returns the status. A migration gets a token, and a repository a key: JSON has no bytes. */
static inline int fixture_apply(struct fixture *f, Gantry__Command *c)
{
	struct buf packed = {0};
	struct err err = {0};
	int rc;

	if (!c->version)
		c->version = LEVEL_NEWEST;
	if (!c->time_ms)
		c->time_ms = f->time_ms;
	if (c->body_case == GANTRY__COMMAND__BODY_MIGRATE_START && !c->migrate_start->token.len)
		pb_set_bytes(&c->migrate_start->token, "0123456789abcdef0123456789abcdef", 32);
	if (c->body_case == GANTRY__COMMAND__BODY_REPOSITORY_CREATE && !c->repository_create->repository->key.len)
		pb_set_bytes(&c->repository_create->repository->key, "0123456789abcdef0123456789abcdef", 32);
	if (f->result)
		gantry__command_result__free_unpacked(f->result, NULL);
	f->result = NULL;
	if (!fixture_choose(f, c))
		return (int)f->result->status;
	pb_pack(c, &packed);
	rc = model_apply(&f->m, ++f->index, f->epoch, packed.data, packed.len, &f->result, &err);
	buf_free(&packed);
	if (rc)
		fail_msg("model_apply: %d %s", rc, err.text);
	return (int)f->result->status;
}

static inline int fixture_apply_json(struct fixture *f, const json_t *json)
{
	Gantry__Command *c = fixture_message(json, &gantry__command__descriptor);
	int status = fixture_apply(f, c);

	gantry__command__free_unpacked(c, NULL);
	return status;
}

/* The same from text, with ' for ": it must be accepted. */
static inline void fixture_ok(struct fixture *f, const char *text)
{
	char *copy = str_dup(text);
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	if (fixture_apply_json(f, json))
		fail_msg("refused with %d: %s\n%s", f->result->status, f->result->text, copy);
	json_decref(json);
	free(copy);
}

/* The same with a format. */
__attribute__((format(printf, 2, 3))) static inline void fixture_okf(struct fixture *f, const char *fmt, ...)
{
	char text[1024];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	fixture_ok(f, text);
}

/* Must be refused with this status and a text that has `words`. */
static inline void fixture_refused(struct fixture *f, int status, const char *expected, const char *text)
{
	char *copy = str_dup(text);
	struct buf before = {0}, after = {0};
	uint64_t index = f->m.state->applied_index, epoch = f->m.state->applied_epoch;
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	model_serialize(&f->m, &before);
	assert_int_equal(fixture_apply_json(f, json), status);
	if (!strstr(f->result->text, expected))
		fail_msg("'%s' is not in: %s", expected, f->result->text);
	/* A refusal leaves no trace but its place in the log. */
	f->m.state->applied_index = index;
	f->m.state->applied_epoch = epoch;
	model_serialize(&f->m, &after);
	f->m.state->applied_index = f->index;
	f->m.state->applied_epoch = f->epoch;
	assert_int_equal(before.len, after.len);
	assert_memory_equal(before.data, after.data, before.len);
	buf_free(&before);
	buf_free(&after);
	json_decref(json);
	free(copy);
}

/* `clusterctl cluster set NAME=VALUE`; returns the status. */
static inline int fixture_set(struct fixture *f, const char *name, const char *value)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);
	Gantry__Setting *s = NULL;
	struct err err = {0};
	int status;

	if (settings_parse_key_value(name, value, &s, &err) < 0)
		fail_msg("%s", err.text);
	c->body_case = GANTRY__COMMAND__BODY_CLUSTER_SET;
	c->cluster_set = PB_NEW(Gantry__CmdClusterSet, gantry__cmd_cluster_set__init);
	PB_APPEND(c->cluster_set, settings, s);
	status = fixture_apply(f, c);
	gantry__command__free_unpacked(c, NULL);
	return status;
}

/* Three hosts, online, of 8 GiB and 4 CPUs each. */
static inline void fixture_three_hosts(struct fixture *f)
{
	static const char *const names[] = {"hostA", "hostB", "hostC"};

	fixture_ok(f, "{'cluster_init': {'name': 'test', 'uuid': '11111111-2222-4333-8444-555555555555', 'host': "
		      "{'node_id': 1, 'name': 'hostA', 'address': '10.79.0.1'}}}");
	fixture_ok(f, "{'epoch_start': {'epoch': 1, 'leader': 1, 'synced': [1]}}");
	fixture_ok(f, "{'host_add': {'host': {'node_id': 2, 'name': 'hostB', 'address': '10.79.0.2'}}}");
	fixture_ok(f, "{'host_add': {'host': {'node_id': 3, 'name': 'hostC', 'address': '10.79.0.3'}}}");
	for (int i = 0; i < 3; i++) {
		char *online = str_printf("{'host_state': {'name': '%s', 'state': 'online', 'incarnation': 1, "
					  "'reason': 'it has joined'}}",
					  names[i]);
		char *info = str_printf("{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, "
					"'accel': 'tcg', 'qemu_version': '7.2', 'agent_connected': true}}}",
					names[i]);

		fixture_ok(f, online);
		fixture_ok(f, info);
		free(online);
		free(info);
	}
}

/* Gives those three hosts a second cluster link. */
static inline void fixture_second_link(struct fixture *f)
{
	fixture_ok(f, "{'link_add': {'addresses': [{'host': 'hostA', 'address': '10.82.0.1'}, "
		      "{'host': 'hostB', 'address': '10.82.0.2'}, {'host': 'hostC', 'address': '10.82.0.3'}]}}");
}

/* A running domain vmN; its UUID ends in N. more: further fields of its specification, after a comma. */
static inline void fixture_running_domain(struct fixture *f, unsigned n, unsigned gib, const char *host,
					  const char *more)
{
	char uuid[40];

	snprintf(uuid, sizeof(uuid), "00000000-0000-4000-8000-0000000000%02u", n);
	fixture_okf(f,
		    "{'domain_create': {'spec': {'name': 'vm%u', 'uuid': '%s', 'memory_bytes': %llu, 'vcpus': 1%s}, "
		    "'start': true, 'host': '%s'}}",
		    n, uuid, (unsigned long long)gib << 30, more, host);
	fixture_okf(f, "{'domain_place': {'uuid': '%s', 'host': '%s', 'generation': 1}}", uuid, host);
	fixture_okf(f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'running'}}", uuid,
		    host);
}

/* Edits a domain that has one disk, to add POOL/VOLUME as xvdb; or, with volume NULL, removes its second disk. Returns
 * the status. */
static inline int fixture_edit_second_disk(struct fixture *f, const char *domain, const char *pool, const char *volume)
{
	Gantry__CmdDomainEdit body = GANTRY__CMD_DOMAIN_EDIT__INIT;
	Gantry__Command c = GANTRY__COMMAND__INIT;
	int status;

	body.domain = (char *)domain;
	body.seen = model_domain(&f->m, domain)->spec;
	body.spec = pb_clone(body.seen);
	if (volume) {
		PB_APPEND(body.spec, disks, pb_clone(body.seen->disks[0]));
		pb_set_string(&body.spec->disks[1]->vdev, "xvdb");
		pb_set_string(&body.spec->disks[1]->pool, pool);
		pb_set_string(&body.spec->disks[1]->volume, volume);
	} else {
		PB_REMOVE(body.spec, disks, 1);
	}
	c.body_case = GANTRY__COMMAND__BODY_DOMAIN_EDIT;
	c.domain_edit = &body;
	status = fixture_apply(f, &c);
	gantry__domain_spec__free_unpacked(body.spec, NULL);
	return status;
}
