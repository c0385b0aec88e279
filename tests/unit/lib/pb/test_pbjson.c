/* Messages as JSON and back. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "proto/ctl.pb-c.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

static char *text_of(const void *message, bool all)
{
	json_t *j = pbjson_from_message(message, all);
	char *text = json_dumps(j, JSON_COMPACT | JSON_PRESERVE_ORDER);

	json_decref(j);
	return text;
}

static void assert_json(const void *message, const char *expected)
{
	char *text = text_of(message, false);

	assert_string_equal(text, expected);
	free(text);
}

static Gantry__Task *task_new(void)
{
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);

	task->id = 7;
	task->kind = GANTRY__TASK_KIND__TASK_KIND_MIGRATE;
	task->stage = GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY;
	task->committed = true;
	pb_set_string(&task->domain_name, "web \"1\" \xc3\xa4");
	pb_set_bytes(&task->token, "secret", 6);
	task->figures = PB_NEW(Gantry__MigrationFigures, gantry__migration_figures__init);
	task->figures->transferred_bytes = UINT64_MAX;
	return task;
}

static void test_protobuf_converts_to_json(void **state)
{
	Gantry__Task *task = task_new();

	assert_json(task, "{\"id\":7,\"kind\":\"migrate\",\"domain_name\":\"web \\\"1\\\" "
			  "\xc3\xa4\",\"stage\":\"pre_copy\",\"committed\":true,\"figures\":{\"transferred_bytes\":"
			  "\"18446744073709551615\"}}");
	char *all = text_of(task, true);
	assert_non_null(strstr(all, "\"state\":\"running\""));
	assert_non_null(strstr(all, "\"reason\":\"\""));
	assert_null(strstr(all, "token"));
	free(all);
	gantry__task__free_unpacked(task, NULL);
}

static void test_json_output_redacts_secrets(void **state)
{
	Gantry__FenceParam *p = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);

	pb_set_string(&p->key, "password");
	pb_set_string(&p->value, "hunter2");
	assert_json(p, "{\"key\":\"password\",\"value\":\"hunter2\"}");
	p->secret = true;
	assert_json(p, "{\"key\":\"password\",\"secret\":true}");
	char *all = text_of(p, true);
	assert_null(strstr(all, "hunter2"));
	free(all);
	gantry__fence_param__free_unpacked(p, NULL);
}

static void test_enums_convert_to_short_json_names(void **state)
{
	assert_string_equal(pbjson_enum_to_string(&gantry__domain_state__descriptor, 2), "running");
	assert_string_equal(pbjson_enum_to_string(&gantry__domain_goal_state__descriptor, 1), "running");
	assert_string_equal(pbjson_enum_to_string(&gantry__disk_format__descriptor, 1), "qcow2");
	assert_string_equal(pbjson_enum_to_string(&gantry__status__descriptor, 106), "no_quorum");
	assert_string_equal(pbjson_enum_to_string(&gantry__domain_state__descriptor, 99), "unknown");
	assert_ptr_equal(pbjson_enum_to_string(&gantry__host_state__descriptor, 1),
			 pbjson_enum_to_string(&gantry__host_state__descriptor, 1));
}

static void test_oneof_round_trips_through_json(void **state)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	ProtobufCMessage *back = NULL;

	m->id = 3;
	m->body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_TASK;
	m->watch_task = PB_NEW(Gantry__CtlWatchTask, gantry__ctl_watch_task__init);
	m->watch_task->task_id = 9;
	assert_json(m, "{\"id\":3,\"watch_task\":{\"task_id\":9}}");
	json_t *j = pbjson_from_message(&m->base, false);
	assert_int_equal(pbjson_to_message(j, &gantry__ctl_message__descriptor, &back, NULL), 0);
	assert_true(pb_equal(m, back));
	json_decref(j);
	protobuf_c_message_free_unpacked(back, NULL);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void test_protobuf_round_trips_through_json(void **state)
{
	Gantry__ClusterModel *m = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	ProtobufCMessage *back = NULL;
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
	Gantry__Task *task = task_new();

	pb_set_bytes(&task->token, NULL, 0);
	PB_APPEND(m, tasks, task);
	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	d->spec->rtc_offset_s = -3600;
	d->spec->on_crash = GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RENAME_RESTART;
	pb_string_append(&d->spec->cpus, &d->spec->n_cpus, "0-3");
	pb_string_append(&d->spec->cpus, &d->spec->n_cpus, "");
	PB_APPEND(m, domains, d);
	pb_u32_append(&m->voters, &m->n_voters, 1);
	pb_u32_append(&m->voters, &m->n_voters, 4000000000u);
	for (int all = 0; all < 2; all++) {
		json_t *j = pbjson_from_message(&m->base, all);
		struct err err = {0};

		if (pbjson_to_message(j, &gantry__cluster_model__descriptor, &back, &err) < 0)
			fail_msg("%s", err.text);
		assert_true(pb_equal(m, back));
		protobuf_c_message_free_unpacked(back, NULL);
		json_decref(j);
	}
	gantry__cluster_model__free_unpacked(m, NULL);
}

static void test_invalid_utf8_string_still_appears_in_json(void **state)
{
	Gantry__Event *e = PB_NEW(Gantry__Event, gantry__event__init);

	pb_set_string(&e->text, "caf\xe9!");
	assert_json(e, "{\"text\":\"caf?!\"}");
	gantry__event__free_unpacked(e, NULL);
}

static void test_invalid_json_is_rejected_with_reason(void **state)
{
	static const struct {
		const char *json, *text;
	} cases[] = {
		{"[]", "ClusterModel must be an object {...}"},
		{"{\"nonsense\":1}", "ClusterModel: unknown key 'nonsense'"},
		{"{\"hosts\":[{\"nam\":\"x\"}]}", "Host: unknown key 'nam'"},
		{"{\"hosts\":{}}", "'hosts' must be a list"},
		{"{\"hosts\":[{\"name\":\"a\"},{\"name\":5}]}", "'name' must be a string"},
		{"{\"hosts\":[{\"name\":\"a\\u0000b\"}]}", "'name' must be a string"},
		{"{\"format\":-1}", "'format': -1 is out of range"},
		{"{\"format\":4294967296}", "'format': 4294967296 is out of range"},
		{"{\"format\":\"1\"}", "'format' must be an integer"},
		{"{\"applied_index\":\"99999999999999999999\"}", "'applied_index' must be an integer"},
		{"{\"applied_index\":\"-1\"}", "'applied_index' must be an integer"},
		{"{\"hosts\":[{\"state\":\"onlin\"}]}", "'state': unknown value 'onlin'"},
		{"{\"hosts\":[{\"agent_connected\":1}]}", "'agent_connected' must be true or false"},
		{"{\"tasks\":[{\"token\":\"aax0\"}]}", "'token' must have hexadecimal digits"},
		{"{\"tasks\":[{\"token\":\"aaa\"}]}", "'token' must have hexadecimal digits"},
		{"{\"tasks\":[{\"token\":5}]}", "'token' must have hexadecimal digits"},
		{"{\"hosts\":[null]}", "Host must be an object {...}"},
		{"{\"voters\":[1,null]}", "'voters' must be an integer"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		json_t *j = json_loads(cases[i].json, JSON_ALLOW_NUL, NULL);
		ProtobufCMessage *m = NULL;
		struct err err = {0};

		assert_non_null(j);
		assert_true(pbjson_to_message(j, &gantry__cluster_model__descriptor, &m, &err) < 0);
		assert_string_equal(err.text, cases[i].text);
		assert_null(m);
		json_decref(j);
	}
}

static void test_json_with_two_oneof_members_is_rejected(void **state)
{
	json_t *j = json_loads("{\"token\":{},\"status_request\":{}}", 0, NULL);
	ProtobufCMessage *m = NULL;
	struct err err = {0};

	assert_int_equal(pbjson_to_message(j, &gantry__ctl_message__descriptor, &m, &err), -EINVAL);
	assert_non_null(strstr(err.text, "only one of its alternatives"));
	json_decref(j);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_protobuf_converts_to_json),
		cmocka_unit_test(test_json_output_redacts_secrets),
		cmocka_unit_test(test_enums_convert_to_short_json_names),
		cmocka_unit_test(test_oneof_round_trips_through_json),
		cmocka_unit_test(test_protobuf_round_trips_through_json),
		cmocka_unit_test(test_invalid_utf8_string_still_appears_in_json),
		cmocka_unit_test(test_invalid_json_is_rejected_with_reason),
		cmocka_unit_test(test_json_with_two_oneof_members_is_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
