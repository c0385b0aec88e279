/* Placement in whole members: refusals before a proposal (the reserve, rules), and starts that have to wait. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/model_fixture.h"
#include "tests/unit/node_world.h"

/* Owner: caller. */
static Gantry__Command *parse_command(const char *text)
{
	char *copy = str_dup(text);
	Gantry__Command *c;
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	c = fixture_message(json, &gantry__command__descriptor);
	json_decref(json);
	free(copy);
	return c;
}

static void submit_command(const char *text)
{
	propose(&w.m[1], parse_command(text));
}

static void assert_admitted(const char *text)
{
	submit_command(text);
	if (w.status)
		fail_msg("refused with %d: %s\n%s", w.status, w.text, text);
}

/* Takes the text. */
static void done(char *text)
{
	assert_admitted(text);
	free(text);
}

static void assert_refused(const char *expected, const char *text)
{
	submit_command(text);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_CONSTRAINT);
	if (!strstr(w.text, expected))
		fail_msg("'%s' is not in: %s", expected, w.text);
}

/* 8 GiB each. */
static void three_hosts(void)
{
	make_cluster(3);
	for (int i = 1; i <= 3; i++) {
		char *info = str_printf("{'host_info': {'host': {'name': 'host%d', 'memory_bytes': 8589934592, 'cpus': "
					"4, 'accel': 'tcg', 'qemu_version': '7.2', 'agent_connected': true}}}",
					i);

		/* One that has just gone is still counted on. */
		give(&w.m[i], (struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = true});
		give(&w.m[i], (struct node_event){.type = NODE_EVENT_AGENT, .u.agent.connected = false});
		done(info);
	}
}

static char *create(int number, const char *more)
{
	return str_printf("{'domain_create': {'start': true, 'spec': {'name': 'd%d', 'uuid': "
			  "'00000000-0000-4000-8000-00000000000%d', 'memory_bytes': 5368709120, 'vcpus': 1}%s}}",
			  number, number, more);
}

/* Of three hosts with capacity for one such domain each, one is kept free. */
static void test_start_that_uses_ha_reserve_is_rejected_by_default(void **state)
{
	char *third = create(3, ""), *plain = create(3, ", 'no_ha': true");

	three_hosts();
	done(create(1, ""));
	done(create(2, ""));
	assert_refused("'d1' could not be restarted, nor 2 more after that or another failure. Stop domains, add "
		       "memory or a host, or start it with --break-reserve",
		       third);
	assert_non_null(
		strstr(w.text, "domain 'd3' would take the capacity reserved for HA domains: with it, if host"));
	/* One that is not HA needs no place itself, but takes theirs. */
	assert_refused("could not be restarted", plain);
	done(create(3, ", 'break_reserve': true"));
	end();
	free(third);
	free(plain);
}

static void run_domain(int number, const char *size)
{
	done(str_printf("{'domain_create': {'start': true, 'host': 'host%d', 'spec': {'name': 'd%d', 'uuid': "
			"'00000000-0000-4000-8000-00000000000%d', 'vcpus': 1, %s}}}",
			number, number, number, size));
	pass_time(2 * NODE_TICK_MS);
	done(str_printf("{'domain_report': {'uuid': '00000000-0000-4000-8000-00000000000%d', 'host': 'host%d', "
			"'generation': 1, 'state': 'running', 'balloon_bytes': 1073741824}}",
			number, number));
}

#define EDIT_D2(bytes, more)                                                                                           \
	"{'domain_edit': {'domain': 'd2', 'seen': {'memory_bytes': 4294967296, 'max_memory_bytes': 4294967296, "       \
	"'vcpus': 1}, "                                                                                                \
	"'spec': {'memory_bytes': " #bytes ", 'max_memory_bytes': " #bytes ", 'vcpus': 1}" more "}}"

/* Only host1 has room for d2 or d3, and only as long as d1 is small. */
static void test_growth_that_uses_ha_reserve_is_rejected_by_default(void **state)
{
	three_hosts();
	run_domain(1, "'memory_bytes': 1073741824, 'max_memory_bytes': 4294967296");
	run_domain(2, "'memory_bytes': 4294967296");
	run_domain(3, "'memory_bytes': 5368709120");
	assert_refused("if host3 failed, 'd3' could not be restarted",
		       "{'domain_change': {'domain': 'd1', 'memory_bytes': 4294967296}}");
	assert_refused("'d1' could not be restarted",
		       "{'domain_change': {'domain': 'd1', 'max_memory_bytes': 5368709120}}");
	assert_refused("can have at most 4096 MiB", "{'domain_change': {'domain': 'd1', 'memory_bytes': 7516192768}}");
	assert_refused("or use --break-reserve", EDIT_D2(8589934592, ""));
	assert_admitted("{'domain_change': {'domain': 'd1', 'memory_bytes': 2147483648}}");
	assert_admitted(EDIT_D2(8589934592, ", 'break_reserve': true"));
	end();
}

static void test_host_whose_qemu_is_being_probed_counts_for_ha_reserve(void **state)
{
	three_hosts();
	done(create(1, ", 'host': 'host1'"));
	assert_admitted("{'host_info': {'host': {'name': 'host3', 'memory_bytes': 8589934592, 'cpus': 4, "
			"'agent_connected': true, 'probing': true}}}");
	done(create(2, ""));
	end();
}

static void test_every_start_is_admitted_without_ha_reserve(void **state)
{
	three_hosts();
	assert_admitted("{'cluster_set': {'settings': [{'key': 'reserve_hosts', 'number': 0}]}}");
	for (int i = 1; i <= 3; i++)
		done(create(i, ""));
	end();
}

static void test_migration_to_explicit_host_obeys_placement_rules(void **state)
{
	three_hosts();
	done(create(1, ", 'host': 'host1'"));
	assert_admitted(
		"{'rule_create': {'rule': {'name': 'old', 'kind': 'not_hosts', 'who': ['d1'], 'hosts': ['host3']}}}");
	assert_refused("domain 'd1' cannot migrate to host3: rule 'old'",
		       "{'migrate_start': {'domain': 'd1', 'destination': 'host3'}}");
	/* Then only the model has a word to say: it has not started yet. */
	submit_command("{'migrate_start': {'domain': 'd1', 'destination': 'host3', 'options': {'to_cordoned': true}}}");
	assert_null(strstr(w.text, "rule"));
	end();
}

static void test_migration_that_is_not_committed_yet_counts_for_placement_rules(void **state)
{
	three_hosts();
	done(create(1, ", 'host': 'host1'"));
	done(create(2, ", 'host': 'host2'"));
	assert_admitted("{'rule_create': {'rule': {'name': 'db', 'kind': 'apart', 'who': ['d1', 'd2']}}}");
	begin_proposal(&w.m[1], parse_command("{'migrate_start': {'domain': 'd1', 'destination': 'host3'}}"));
	begin_proposal(&w.m[1], parse_command("{'migrate_start': {'domain': 'd2', 'destination': 'host3'}}"));
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_CONSTRAINT);
	assert_non_null(strstr(w.text, "domain 'd2' cannot migrate to host3: rule 'db'"));
	settle();
	end();
}

/* For the cluster as it is now. Owner: caller. */
static char *all_at_once(const char *first, const char *second)
{
	return str_printf("{'cluster_apply': {'revision': %llu, 'changes': [%s, %s]}}",
			  (unsigned long long)node_model(w.m[1].node)->state->revision, first, second);
}

/* The rule that goes is in nobody's way, the one that comes with it is. */
static void test_contradictory_affinity_rules_in_one_batch_are_rejected(void **state)
{
	static const char
		only[] = "{'rule_create': {'rule': {'name': 'only', 'kind': 'apart', 'who': ['d1', 'd2']}}}",
		near[] = "{'rule_create': {'rule': {'name': 'near', 'kind': 'together', 'who': ['d1', 'd2']}}}";
	char *both;

	three_hosts();
	done(create(1, ""));
	done(create(2, ""));
	both = all_at_once(only, near);
	assert_refused("cannot be satisfied together with rule", both);
	assert_admitted(near);
	done(all_at_once("{'rule_delete': {'name': 'near'}}", only));
	end();
	free(both);
}

/* The manager postpones its decisions while so many domains wait; its member has to ask it again. */
static void test_deferred_placements_run_before_next_manager_tick(void **state)
{
	const Gantry__ClusterModel *s;

	three_hosts();
	pass_time(2 * NODE_TICK_MS); /* so that the manager's tick is not the next one */
	s = node_model(w.m[1].node)->state;
	for (int i = 10; i < 50; i++)
		done(str_printf("{'domain_create': {'start': true, 'break_reserve': true, 'spec': {'name': 'd%d', "
				"'uuid': '00000000-0000-4000-8000-0000000000%d', 'vcpus': 1, "
				"'memory_bytes': 67108864}}}",
				i, i));
	for (int i = 1; i <= 3; i++)
		done(str_printf("{'host_mode': {'host': 'host%d', 'mode': 'cordoned'}}", i));
	for (size_t i = 0; i < s->n_domains; i++)
		done(str_printf("{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'failed', "
				"'reason': 'no memory', 'host_fault': true}}",
				s->domains[i]->spec->uuid, s->domains[i]->host));
	assert_admitted("{'host_mode': {'host': 'host2', 'mode': 'active'}}");
	assert_string_equal(s->domains[0]->host, "");
	pass_time(NODE_TICK_MS);
	assert_string_equal(s->domains[0]->host, "host2");
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_start_that_uses_ha_reserve_is_rejected_by_default),
		cmocka_unit_test(test_growth_that_uses_ha_reserve_is_rejected_by_default),
		cmocka_unit_test(test_migration_to_explicit_host_obeys_placement_rules),
		cmocka_unit_test(test_migration_that_is_not_committed_yet_counts_for_placement_rules),
		cmocka_unit_test(test_contradictory_affinity_rules_in_one_batch_are_rejected),
		cmocka_unit_test(test_host_whose_qemu_is_being_probed_counts_for_ha_reserve),
		cmocka_unit_test(test_every_start_is_admitted_without_ha_reserve),
		cmocka_unit_test(test_deferred_placements_run_before_next_manager_tick),
	};

	return cmocka_run_group_tests_name("admission", tests, NULL, NULL);
}
