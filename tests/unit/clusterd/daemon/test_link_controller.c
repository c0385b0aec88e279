/* The decisions of the link controller: the steps to a new address, and when a link is down. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "clusterd/daemon/corosync/corosync_config.h"
#include "clusterd/daemon/corosync/dlm_links.h"
#include "clusterd/daemon/jobs/link_health.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "tests/unit/temp_dir.h"

static void set_three_nodes(struct corosync_nodes *nodes, bool two_links)
{
	*nodes = (struct corosync_nodes){
		{{"hostA", {"10.0.0.1"}, 1}, {"hostB", {"10.0.0.2"}, 2}, {"hostC", {"10.0.0.3"}, 3}}, 3};
	for (size_t i = 0; two_links && i < nodes->n; i++) {
		corosync_node_set_address(&nodes->node[i], 1, nodes->node[i].addresses[0]);
		nodes->node[i].addresses[1][3] = '1';
	}
}

/* hostA decides. */
static void test_steps_to_a_new_address(void **state)
{
	static const struct {
		bool had_two, wants_two;
		uint32_t changed;   /* the node with a new address on link 0; 0: none */
		unsigned connected; /* the links to hostB; 0: it is not in the ring */
		enum corosync_step step;
	} rows[] = {
		{false, true, 0, 1, COROSYNC_STEP_RELOAD},     {true, false, 0, 3, COROSYNC_STEP_RELOAD},
		{true, true, 1, 3, COROSYNC_STEP_DROP_LINKS},  {true, true, 2, 2, COROSYNC_STEP_DROP_LINKS},
		{true, true, 3, 1, COROSYNC_STEP_WAIT},	       {false, false, 1, 1, COROSYNC_STEP_RESTART},
		{false, false, 2, 1, COROSYNC_STEP_WAIT},      {false, false, 2, 0, COROSYNC_STEP_DROP_NODES},
		{false, true, 2, 0, COROSYNC_STEP_DROP_NODES},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct corosync_status running = {.peers = {{3, 3}, {2, rows[i].connected}},
						  .n_peers = rows[i].connected ? 2 : 1};
		struct corosync_nodes wanted, interim;
		struct buf why = {0};

		set_three_nodes(&running.nodes, rows[i].had_two);
		set_three_nodes(&wanted, rows[i].wants_two);
		if (rows[i].changed)
			corosync_node_set_address(&wanted.node[rows[i].changed - 1], 0, "10.0.0.9");
		assert_int_equal(corosync_config_next_step(&running, &wanted, 1, &interim, &why), rows[i].step);
		if (rows[i].step == COROSYNC_STEP_WAIT)
			assert_non_null(strstr(buf_str(&why), "hostB"));
		if (rows[i].step == COROSYNC_STEP_DROP_NODES)
			assert_true(interim.n == 2 && !corosync_nodes_find(&interim, 2));
		for (size_t k = 0; rows[i].step == COROSYNC_STEP_DROP_LINKS && k < 3; k++)
			assert_true(!*interim.node[k].addresses[0] && *interim.node[k].addresses[1]);
		buf_free(&why);
	}
}

static unsigned observations_until(struct link_health *health, enum link_observation what, enum link_verdict verdict)
{
	unsigned n = 1;

	while (link_health_observe(health, what) != verdict)
		assert_true(++n < 100);
	return n;
}

static void test_isolated_host_reports_first_and_recovers_last(void **state)
{
	struct link_health isolated = {0}, other = {0};

	assert_true(observations_until(&isolated, LINK_REACHES_NONE, LINK_VERDICT_DOWN) + 2 <=
		    observations_until(&other, LINK_REACHES_SOME, LINK_VERDICT_DOWN));
	assert_true(observations_until(&isolated, LINK_REACHES_ALL, LINK_VERDICT_UP) >=
		    observations_until(&other, LINK_REACHES_ALL, LINK_VERDICT_UP) + 2);
}

static void test_flapping_link_goes_down_once(void **state)
{
	struct link_health health = {0};
	bool down = false;

	for (unsigned i = 0; i < 60; i++) {
		enum link_verdict verdict =
			link_health_observe(&health, i % 3 == 2 ? LINK_REACHES_ALL : LINK_REACHES_NONE);

		assert_false(down && verdict == LINK_VERDICT_UP);
		down = down || verdict == LINK_VERDICT_DOWN;
	}
	assert_true(down);
}

static void test_dlm_is_compared_with_the_links_of_its_host(void **state)
{
	static const struct {
		const char *protocol, *used;
		struct corosync_node own;
		const char *fault;
	} rows[] = {
		{"0\n", "AF_INET\t10.0.0.1\n", {"", {"10.0.0.1"}, 1}, NULL},
		{"0\n", "AF_INET\t10.0.0.1\nAF_INET\t10.1.0.1\n", {"", {"10.0.0.1"}, 1}, NULL},
		{"0\n", "AF_INET\t10.0.0.1\n", {"", {"10.0.0.9"}, 1}, "still uses the address 10.0.0.1"},
		{"0\n", "AF_INET\t10.0.0.1\nAF_INET\t10.1.0.1\n", {"", {"10.0.0.1", "10.1.0.1"}, 1}, "uses TCP"},
		{"1\n", "AF_INET\t10.0.0.1\nAF_INET\t10.1.0.1\n", {"", {"10.0.0.1", "", "10.1.0.1"}, 1}, NULL},
		{"1\n",
		 "AF_INET\t10.0.0.1\nAF_INET\t10.1.0.1\n",
		 {"", {"10.0.0.1"}, 1},
		 "still uses the address 10.1.0.1"},
		{"1\n", "AF_INET\t10.0.0.1\n", {"", {"10.0.0.1", "10.1.0.1"}, 1}, "does not use link 1"},
		{"1\n", "AF_INET\t10.0.0.1\n", {"", {"10.0.0.1", "fd00::1"}, 1}, "remove link 1"},
		{"1\n", "AF_INET6\tfd00:0000:0000:0000:0000:0000:0000:0001\n", {"", {"fd00::1"}, 1}, NULL},
		{"0\n", "AF_INET\t10.0.0.1\n", {"", {"10.0.0.2", "10.1.0.2"}, 2}, NULL}, /* dlm does not run */
	};
	char directory[64];

	temp_dir_make(directory, sizeof(directory));
	assert_int_equal(chdir(directory), 0);
	assert_int_equal(path_make_dirs("comms/1", 0700, NULL), 0);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct err err = {0};

		assert_int_equal(atomic_file_write("./protocol", rows[i].protocol, 2, 0600, NULL), 0);
		assert_int_equal(atomic_file_write("comms/1/addr_list", rows[i].used, strlen(rows[i].used), 0600, NULL),
				 0);
		if ((dlm_links_check(directory, &rows[i].own, &err) < 0) != !!rows[i].fault ||
		    !strstr(err.text, rows[i].fault ?: ""))
			fail_msg("row %zu: '%s'", i, err.text);
	}
	temp_dir_remove(directory);
}

/* Returns the revision of the file that these nodes make of `file`, which it replaces; 0 if it is edited. */
static uint64_t render_and_get_revision(const struct corosync_nodes *nodes, struct buf *file)
{
	struct corosync_nodes parsed;
	struct buf text = {0};

	assert_int_equal(corosync_config_render("demo", nodes, file->len ? buf_str(file) : NULL, &text, NULL), 0);
	buf_free(file);
	*file = text;
	corosync_conf_parse_nodes(buf_str(file), &parsed);
	assert_int_equal(parsed.revision.generation_floor, nodes->revision.generation_floor);
	return parsed.edited ? 0 : parsed.revision.index;
}

static void test_revision_of_corosync_conf_changes_only_with_its_nodes(void **state)
{
	struct corosync_nodes nodes;
	struct buf file = {0};

	set_three_nodes(&nodes, false);
	nodes.revision = (struct corosync_revision){1798984933000, 10};
	assert_int_equal(render_and_get_revision(&nodes, &file), 10);
	nodes.revision.index = 20;
	assert_int_equal(render_and_get_revision(&nodes, &file), 10);
	nodes.n = 2;
	assert_int_equal(render_and_get_revision(&nodes, &file), 20);
	buf_free(&file);
}

/* Other members would take the edit for the cluster's decision. */
static void test_edit_of_corosync_conf_is_detected_until_the_cluster_has_it(void **state)
{
	struct buf file = {0}, edited = {0};
	struct corosync_nodes nodes;

	set_three_nodes(&nodes, false);
	nodes.revision.index = 10;
	render_and_get_revision(&nodes, &file);
	assert_int_equal(corosync_conf_edit_address(buf_str(&file), "hostB", 0, "10.0.0.9", &edited), 0);
	assert_int_equal(render_and_get_revision(&nodes, &edited), 0);
	corosync_node_set_address(&nodes.node[1], 0, "10.0.0.9");
	nodes.revision.index = 20;
	assert_int_equal(render_and_get_revision(&nodes, &edited), 20);
	buf_free(&file);
	buf_free(&edited);
}

static void test_nodes_after_a_quorum_recovery_are_newer_despite_a_shorter_log(void **state)
{
	const struct corosync_nodes before = {.revision = {0, 90}}, after = {.revision = {5000, 70}};

	assert_true(corosync_nodes_are_newer(&after, &before));
	assert_false(corosync_nodes_are_newer(&before, &after));
	assert_false(corosync_nodes_are_newer(&after, &after));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_steps_to_a_new_address),
		cmocka_unit_test(test_isolated_host_reports_first_and_recovers_last),
		cmocka_unit_test(test_flapping_link_goes_down_once),
		cmocka_unit_test(test_dlm_is_compared_with_the_links_of_its_host),
		cmocka_unit_test(test_revision_of_corosync_conf_changes_only_with_its_nodes),
		cmocka_unit_test(test_edit_of_corosync_conf_is_detected_until_the_cluster_has_it),
		cmocka_unit_test(test_nodes_after_a_quorum_recovery_are_newer_despite_a_shorter_log),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
