/* The command table has a row for each body of the message, with the proposers and the feature level. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/cluster/feature_level.h"
#include "clusterd/core/model/model_commands.h"
#include "tests/unit/model_fixture.h"

/* In the message's order; a body is one of the fields that exclude each other. */
static const ProtobufCFieldDescriptor *next_body(unsigned *at)
{
	const ProtobufCMessageDescriptor *d = &gantry__command__descriptor;

	while (*at < d->n_fields) {
		const ProtobufCFieldDescriptor *f = &d->fields[(*at)++];

		if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
			return f;
	}
	return NULL;
}

static void test_every_command_type_has_one_table_row(void **state)
{
	const ProtobufCFieldDescriptor *f;
	unsigned at = 0, bodies = 0, rows = 0;

	while ((f = next_body(&at))) {
		const struct command_row *row = command_row((Gantry__Command__BodyCase)f->id);

		if (!row)
			fail_msg("%s (%u) has no row in command_table.h", f->name, f->id);
		assert_true(row->by && row->says[0]);
		bodies++;
	}
	for (unsigned id = 0; id < 10000; id++)
		rows += command_row((Gantry__Command__BodyCase)id) != NULL;
	assert_int_equal(rows, bodies);
}

static Gantry__Command *parse(const char *text)
{
	json_t *json = fixture_json(text);
	Gantry__Command *c = fixture_message(json, &gantry__command__descriptor);

	json_decref(json);
	return c;
}

static void test_required_feature_level_depends_on_set_fields(void **state)
{
	static const struct {
		const char *command;
		uint32_t level;
	} rows[] = {
		{"{\"domain_start\": {\"domain\": \"a\"}}", LEVEL_0_1},
		{"{\"domain_start\": {\"domain\": \"a\", \"to_cordoned\": true}}", LEVEL_0_2},
		{"{\"domain_create\": {\"to_cordoned\": true}}", LEVEL_0_2},
		{"{\"domain_create\": {\"spec\": {\"cloud_init\": {}}}}", LEVEL_0_2},
		{"{\"domain_edit\": {\"spec\": {\"name\": \"a\"}}}", LEVEL_0_1},
		{"{\"domain_edit\": {\"spec\": {\"cloud_init\": {}}}}", LEVEL_0_2},
		{"{\"migrate_start\": {\"domain\": \"a\"}}", LEVEL_0_1},
		{"{\"migrate_start\": {\"domain\": \"a\", \"options\": {\"to_cordoned\": true}}}", LEVEL_0_2},
		{"{\"host_remove\": {\"name\": \"a\"}}", LEVEL_0_1},
		{"{\"host_remove\": {\"name\": \"a\", \"lost\": true}}", LEVEL_0_2},
		{"{\"cluster_set\": {\"migration\": {}}}", LEVEL_0_1},
		{"{\"cluster_set\": {\"settings\": [{}]}}", LEVEL_0_2},
		{"{\"migrate_start\": {\"domain\": \"a\", \"balance\": true}}", LEVEL_0_2},
		{"{\"pool_disk\": {}}", LEVEL_0_2},
		{"{\"pool_mark\": {}}", LEVEL_0_2},
		{"{\"host_mode\": {}}", LEVEL_0_2},
		{"{\"domain_settle\": {}}", LEVEL_0_2},
		{"{\"guest_restarted\": {}}", LEVEL_0_2},
		{"{\"data_set\": {}}", LEVEL_0_2},
		{"{\"data_report\": {}}", LEVEL_0_2},
		{"{\"data_request\": {}}", LEVEL_0_2},
		{"{\"domain_restore\": {\"spec\": {\"xenstore_port\": true}}}", LEVEL_0_2},
		{"{\"domain_restore\": {\"spec\": {\"nic_queues\": 2}}}", LEVEL_0_2},
		{"{\"domain_change\": {\"limit_disk\": {}}}", LEVEL_0_2},
		{"{\"domain_change\": {\"attach_disk\": {\"limits\": {}}}}", LEVEL_0_2},
		{"{\"level_raise\": {}}", LEVEL_0_2},
		{"{\"volume_adopt\": {}}", LEVEL_0_2},
		{"{\"volume_move\": {}}", LEVEL_0_2},
		{"{\"volume_moved\": {}}", LEVEL_0_2},
		{"{\"volume_take_over\": {}}", LEVEL_0_2},
		{"{\"volume_resize\": {}}", LEVEL_0_2},
		{"{\"volume_export\": {}}", LEVEL_0_2},
		{"{\"volume_create\": {\"volume\": {\"file\": {}}}}", LEVEL_0_2},
		{"{}", LEVEL_0_1},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		Gantry__Command *c = parse(rows[i].command);

		if (command_level(c) != rows[i].level)
			fail_msg("%s: level %u", rows[i].command, command_level(c));
		gantry__command__free_unpacked(c, NULL);
	}
}

static void test_commands_are_restricted_to_user_host_or_leader(void **state)
{
	Gantry__Command *place = parse("{\"domain_place\": {}}"), *none = parse("{}");

	assert_null(command_only_by(place, BY_LEADER));
	assert_string_equal(command_only_by(place, BY_USER | BY_HOST), "the leader");
	assert_string_equal(command_only_by(none, BY_USER | BY_HOST | BY_LEADER | BY_LOG), "nobody");
	gantry__command__free_unpacked(place, NULL);
	gantry__command__free_unpacked(none, NULL);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_command_type_has_one_table_row),
		cmocka_unit_test(test_required_feature_level_depends_on_set_fields),
		cmocka_unit_test(test_commands_are_restricted_to_user_host_or_leader),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
