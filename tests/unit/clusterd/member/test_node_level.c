/* Members of this release and the next one (tests/lab/support/next_release.c) in one cluster. */
#include "tests/unit/node_world.h"

/* What its agent says; its clusterd is the program that runs. */
static void agent_is_of(uint32_t id, uint32_t level)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_HOST_INFO);

	c->host_info = PB_NEW(Gantry__CmdHostInfo, gantry__cmd_host_info__init);
	c->host_info->host = new_host(id);
	c->host_info->host->memory_bytes = 1 << 30;
	pb_set_string(&c->host_info->host->agent_version, feature_level_first_release(level));
	c->host_info->host->level = level;
	propose(&w.m[1], c);
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
}

/* The same host with another program, which finds no log of its own and takes the others' over. */
static void restart_as(uint32_t id, uint32_t max_level)
{
	struct member *m = &w.m[id];

	node_free(TAKE_PTR(m->node));
	m->in_group = false;
	regroup();
	m->max_level = max_level;
	begin(m, &(struct clog_disk_state){0});
	m->in_group = true;
	regroup();
}

/* Proposes a command that needs the next level. */
static void set_new_label(void)
{
	Gantry__Command *c = command(GANTRY__COMMAND__BODY_LABEL_SET);

	c->label_set = PB_NEW(Gantry__CmdLabelSet, gantry__cmd_label_set__init);
	pb_set_string(&c->label_set->host, "host1");
	pb_string_append(&c->label_set->labels, &c->label_set->n_labels, "feature=next");
	propose(&w.m[1], c);
}

static uint32_t level_on(uint32_t id)
{
	return model_feature_level(node_model(w.m[id].node));
}

static void test_feature_level_rises_once_all_hosts_support_it(void **state)
{
	struct buf who = {0};

	make_cluster_of(3, LEVEL_NEWEST);
	for (uint32_t i = 1; i <= 3; i++)
		agent_is_of(i, LEVEL_NEWEST);
	restart_as(1, 0);
	agent_is_of(1, feature_level_newest_supported());
	restart_as(2, 0);
	agent_is_of(2, feature_level_newest_supported());
	pass_time(2000);
	assert_int_equal(level_on(1), LEVEL_NEWEST);
	assert_string_equal(node_list_hosts_below_level(w.m[1].node, feature_level_newest_supported(), &who),
			    "host3 runs 1.1.0");
	buf_free(&who);
	set_new_label();
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_CONSTRAINT);
	/* One that is off counts by what it said last. */
	lose(3);
	pass_time(2000);
	assert_int_equal(level_on(1), LEVEL_NEWEST);
	note(&w.m[2], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	restart_as(3, 0);
	pass_time(2000);
	assert_int_equal(level_on(1), LEVEL_NEWEST); /* its agent is the old one yet */
	agent_is_of(3, feature_level_newest_supported());
	pass_time(2000);
	for (uint32_t i = 1; i <= 3; i++) {
		assert_int_equal(level_on(i), feature_level_newest_supported());
		assert_false(w.m[i].stopped);
	}
	set_new_label();
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	end();
}

static void test_downgraded_host_stops_participating_and_reports_why(void **state)
{
	make_cluster(3);
	restart_as(3, LEVEL_NEWEST);
	assert_true(w.m[3].stopped);
	assert_state(3, "install the cluster's release on this host");
	note(&w.m[2], "n");
	assert_int_equal(w.status, GANTRY__STATUS__STATUS_OK);
	restart_as(3, 0);
	assert_false(w.m[3].stopped);
	end();
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_feature_level_rises_once_all_hosts_support_it),
		cmocka_unit_test(test_downgraded_host_stops_participating_and_reports_why),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
