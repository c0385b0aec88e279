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

static void test_every_cluster_command_has_one_dispatch_table_entry(void **state)
{
	const ProtobufCFieldDescriptor *f;
	unsigned at = 0, bodies = 0, rows = 0;

	while ((f = next_body(&at))) {
		const struct command_row *row = command_lookup((Gantry__Command__BodyCase)f->id);

		if (!row)
			fail_msg("%s (%u) has no row in command_table.h", f->name, f->id);
		assert_true(row->by && row->description[0]);
		bodies++;
	}
	for (unsigned id = 0; id < 10000; id++)
		rows += command_lookup((Gantry__Command__BodyCase)id) != NULL;
	assert_int_equal(rows, bodies);
}

static Gantry__Command *parse(const char *text)
{
	json_t *json = fixture_json(text);
	Gantry__Command *c = fixture_message(json, &gantry__command__descriptor);

	json_decref(json);
	return c;
}

static void test_only_leader_may_propose_domain_placement_command(void **state)
{
	Gantry__Command *place = parse("{\"domain_place\": {}}"), *none = parse("{}");

	assert_null(command_required_proposer(place, BY_LEADER));
	assert_string_equal(command_required_proposer(place, BY_USER | BY_HOST), "the leader");
	assert_string_equal(command_required_proposer(none, BY_USER | BY_HOST | BY_LEADER | BY_LOG), "nobody");
	gantry__command__free_unpacked(place, NULL);
	gantry__command__free_unpacked(none, NULL);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_cluster_command_has_one_dispatch_table_entry),
		cmocka_unit_test(test_only_leader_may_propose_domain_placement_command),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
