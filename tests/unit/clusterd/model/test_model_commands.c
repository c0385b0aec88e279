/* The command table has a row for each body of the message, with the proposers and the feature level. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/command_size.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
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
	for (unsigned id = 0; id < 100000; id++)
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

/* The padding is a field that no release knows, so it fits into each command. */
static void test_every_command_of_a_tenant_is_bounded(void **state)
{
	static uint8_t zeros[2 * LIMIT_COMMAND_BYTES];
	ProtobufCMessageUnknownField padding = {99999, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED, sizeof(zeros), zeros};
	const ProtobufCFieldDescriptor *f;
	unsigned at = 0, bounded = 0;

	while ((f = next_body(&at))) {
		char *text = str_printf("{\"%s\": {}}", f->name);
		Gantry__Command *c = parse(text), padded = *c;
		struct access_object on;
		enum right right = access_right_for_command(c, &on);

		padded.base.n_unknown_fields = 1;
		padded.base.unknown_fields = &padding;
		assert_int_equal(command_size_check(c, NULL), 0);
		if (right != RIGHT_NONE && right != RIGHT_CLUSTER && right != RIGHT_HOSTS && right != RIGHT_ACCESS) {
			assert_int_equal(command_size_check(&padded, NULL), -E2BIG);
			bounded++;
		}
		gantry__command__free_unpacked(c, NULL);
		free(text);
	}
	assert_true(bounded > 30);
}

static void test_specification_has_its_own_size_limit(void **state)
{
	Gantry__Command *c = parse("{\"backup_restore\": {\"in_place\": true, \"spec\": {}}}");
	char *text = c->backup_restore->spec->cmdline = str_printf("%*s", (int)LIMIT_SPEC_BYTES, "");

	assert_int_equal(command_size_check(c, NULL), -E2BIG);
	text[LIMIT_SPEC_BYTES - 16] = '\0';
	assert_int_equal(command_size_check(c, NULL), 0);
	gantry__command__free_unpacked(c, NULL);
}

/* Owner: caller. */
static char *many_labels(const char *key, unsigned n, const char *value)
{
	struct buf text = {0};

	buf_printf(&text, "{\"label_set\": {\"host\": \"hostA\", \"labels\": [");
	for (unsigned i = 0; i < n; i++)
		buf_printf(&text, "%s\"%s%u=%s\"", i ? ", " : "", key, i, value);
	buf_printf(&text, "]}}");
	char *command = str_dup(buf_str(&text));
	buf_free(&text);
	return command;
}

static int check_size_of_labels(unsigned n, const char *value)
{
	_cleanup_free_ char *text = many_labels("k", n, value);
	Gantry__Command *c = parse(text);
	int rc = command_size_check(c, NULL);

	gantry__command__free_unpacked(c, NULL);
	return rc;
}

static void test_too_many_labels_do_not_enter_the_log(void **state)
{
	assert_int_equal(check_size_of_labels(LIMIT_LABELS, "v"), 0);
	assert_int_equal(check_size_of_labels(LIMIT_LABELS + 1, "v"), -E2BIG);
	assert_int_equal(check_size_of_labels(LIMIT_LABELS + 1, ""), 0);
	assert_int_equal(check_size_of_labels(40000, ""), -E2BIG);
}

static void test_labels_do_not_add_up_beyond_the_limit(void **state)
{
	_cleanup_free_ char *old = many_labels("k", 100, "v"), *changed = many_labels("k", 9, "w");
	_cleanup_free_ char *other = many_labels("m", 1, "v"), *removed = many_labels("k", 37, "");
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	f.m.state->format = LEVEL_1_0;
	fixture_ok(&f, old);
	f.m.state->format = LEVEL_1_1;
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "would have 101 labels", other);
	fixture_ok(&f, changed);
	fixture_ok(&f, removed);
	fixture_ok(&f, other);
	assert_int_equal(model_host(&f.m, "hostA")->n_labels, LIMIT_LABELS);
	fixture_end(&f);
}

static void test_state_keeps_only_fields_that_users_may_set(void **state)
{
	const Gantry__Volume *v;
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'p', 'type': 'dir', 'target': '/srv/p'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'p', 'name': 'v', 'size_bytes': 4096, 'host': 'hostA', "
		       "'half_of': 7, 'conditions': [{'message': 'forged'}]}}}");
	v = model_volume(&f.m, "p", "v");
	assert_int_equal(v->n_conditions, 0);
	assert_int_equal(v->half_of, 0);
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "only for a migration to another cluster",
			"{'migrate_start': {'domain': 'vm1', 'destination': 'hostB', 'options': {'isos': ['a']}}}");
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_cluster_command_has_one_dispatch_table_entry),
		cmocka_unit_test(test_only_leader_may_propose_domain_placement_command),
		cmocka_unit_test(test_every_command_of_a_tenant_is_bounded),
		cmocka_unit_test(test_specification_has_its_own_size_limit),
		cmocka_unit_test(test_too_many_labels_do_not_enter_the_log),
		cmocka_unit_test(test_labels_do_not_add_up_beyond_the_limit),
		cmocka_unit_test(test_state_keeps_only_fields_that_users_may_set),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
