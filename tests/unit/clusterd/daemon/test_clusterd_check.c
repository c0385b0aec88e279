/* clusterd's API: checks before a migration or a clone, with agents that answer, refuse or are missing. */
#include "tests/unit/clusterd_api_fixture.h"

#include "clusterd/daemon/api/api_internal.h"

#define ONLINE GANTRY__HOST_STATE__HOST_STATE_ONLINE
#define FAILED GANTRY__CHECK_RESULT__CHECK_FAILED
#define CHECKED GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECKED

static int requested;
static Gantry__PostCopy post_copy; /* of the last request */
static uint64_t max_pause_ms;	   /* likewise */
static bool refuses;		   /* hostB's agent */

static void agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = gantry__agent_message__unpack(NULL, frame->len, frame->payload),
			     out = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__MigrationChecked checked = GANTRY__MIGRATION_CHECKED__INIT;
	Gantry__AgentError error = GANTRY__AGENT_ERROR__INIT;
	bool refuse;

	assert_int_equal(m->body_case, GANTRY__AGENT_MESSAGE__BODY_MIGRATION_CHECK);
	assert_string_equal(m->migration_check->spec->name, "web");
	assert_int_equal(m->migration_check->segment.len, 16);
	requested++;
	post_copy = m->migration_check->options->post_copy;
	max_pause_ms = m->migration_check->options->max_pause_ms;
	checked.clock_ms = 1000;
	checked.certificate_until_ms = 1ull << 50;
	error.text = (char *)"busy with other checks";
	if (!m->migration_check->incoming)
		assert_string_equal(m->migration_check->peer_host, "hostB");
	refuse = refuses && m->migration_check->incoming;
	out.body_case = refuse ? GANTRY__AGENT_MESSAGE__BODY_ERROR : GANTRY__AGENT_MESSAGE__BODY_MIGRATION_CHECKED;
	if (refuse)
		out.error = &error;
	else
		out.migration_checked = &checked;
	rpc_send_message(conn, FRAME_AGENT, &out.base);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
}

static void agent_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = agent_frame, .on_close = agent_close};

	rpc_conn_set_callbacks(conn, &callbacks, NULL);
}

static void add_cluster(void)
{
	Gantry__Host *b = PB_NEW(Gantry__Host, gantry__host__init), *a = w.model.state->hosts[0];
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	b->node_id = 2;
	pb_set_string(&b->name, "hostB");
	pb_set_string(&b->address, "127.0.0.1");
	a->state = b->state = ONLINE;
	a->agent_connected = b->agent_connected = true;
	a->memory_bytes = b->memory_bytes = 1ull << 30;
	a->cpus = b->cpus = 1;
	PB_APPEND(w.model.state, hosts, b);
	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, "web");
	pb_set_string(&d->spec->uuid, "00000000-0000-4000-8000-000000000001");
	pb_set_string(&d->host, "hostA");
	d->id = 1;
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	PB_APPEND(w.model.state, domains, d);
}

static const char *text_of(const Gantry__CtlMigrateChecked *c, const char *check, Gantry__CheckResult result)
{
	for (size_t i = 0; i < c->n_findings; i++)
		if (!strcmp(c->findings[i]->check, check) && c->findings[i]->result == result)
			return c->findings[i]->text;
	return "no such finding";
}

static void check(struct client *c, const char *domain, const char *destination)
{
	Gantry__CtlMigrateCheck body = GANTRY__CTL_MIGRATE_CHECK__INIT;

	body.domain = (char *)domain;
	body.destination = (char *)destination;
	REQUEST(c, 9, MIGRATE_CHECK, migrate_check, &body);
}

static void test_migration_precheck_queries_both_agents(void **state)
{
	struct tls_context *host_b = context_of("hostB");
	struct rpc_listener *far = NULL;
	struct err err = {0};
	struct client c;

	add_cluster();
	assert_int_equal(
		rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, &err), 0);
	assert_int_equal(rpc_listen_tls(&w.loop, "127.0.0.1", 0, host_b, true, 1u << FRAME_AGENT, agent_accept, NULL,
					&far, &err),
			 0);
	w.api->config.agent_port = rpc_listener_port(far);
	open_unix(&c);
	check(&c, "web", "hostB");
	assert_string_equal(text_of(next_reply(&c)->migrate_checked, "clock", GANTRY__CHECK_RESULT__CHECK_OK),
			    "the clocks of both hosts agree");
	assert_int_equal(requested, 2);
	assert_int_equal(max_pause_ms, 2000);
	assert_int_equal(post_copy, GANTRY__POST_COPY__POST_COPY_NEVER);
	refuses = true;
	check(&c, "web", "hostB");
	assert_string_equal(text_of(next_reply(&c)->migrate_checked, "agents", FAILED),
			    "the agent of hostB does not answer: busy with other checks");
	refuses = false;
	drop_client(&c);
	rpc_listener_close(far);
	UNTIL(!w.api->checks);
	tls_context_free(host_b);
	requested = 0;
}

/* hostB's agent is looked for by TLS, where nobody listens. */
static void test_migration_precheck_reports_unreachable_agent(void **state)
{
	Gantry__CtlMessage *a;
	struct err err = {0};
	struct client c;

	add_cluster();
	assert_int_equal(
		rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, &err), 0);
	open_unix(&c);
	check(&c, "nope", "hostB");
	EXPECT_ERROR(&c, NO_SUCH, "nope");
	check(&c, "web", "hostB");
	a = next_reply(&c);
	assert_int_equal(a->body_case, CHECKED);
	assert_int_equal(a->id, 9);
	assert_true(a->migrate_checked->failed);
	assert_non_null(strstr(text_of(a->migrate_checked, "agents", FAILED), "agent of host"));
	assert_int_equal(requested, 0); /* the other one is not troubled */
	/* What the model alone can tell is told at once. */
	check(&c, "web", "hostX");
	a = next_reply(&c);
	assert_non_null(strstr(text_of(a->migrate_checked, "destination", FAILED), "no such host"));
	check(&c, "web", "hostA");
	assert_non_null(strstr(text_of(next_reply(&c)->migrate_checked, "destination", FAILED), "runs there already"));
	w.no_quorum = true;
	check(&c, "web", "hostB");
	EXPECT_ERROR(&c, NO_QUORUM, "has no quorum");
	drop_client(&c);
}

/* A client that goes, and an API that ends, while agents are being asked. */
static void test_migration_precheck_survives_client_disconnect_and_shutdown(void **state)
{
	struct err err = {0};
	struct client c;

	add_cluster();
	assert_int_equal(
		rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, &err), 0);
	open_unix(&c);
	check(&c, "web", "hostB");
	drop_client(&c);
	open_unix(&c);
	check(&c, "web", "hostB");
	uv_run(&w.loop, UV_RUN_ONCE);
	drop_client(&c);
}

static void test_cpu_baseline_is_empty_if_no_host_reported_cpu_models(void **state)
{
	Gantry__CtlCpuBaseline body = GANTRY__CTL_CPU_BASELINE__INIT;
	Gantry__CtlMessage *a;
	struct client c;

	add_cluster();
	pb_set_string(&w.model.state->hosts[0]->accel, "tcg");
	open_unix(&c);
	REQUEST(&c, 3, CPU_BASELINE, cpu_baseline, &body);
	a = next_reply(&c);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_CPU_BASELINE_IS);
	assert_int_equal(a->cpu_baseline_is->n_baselines, 1);
	assert_string_equal(a->cpu_baseline_is->baselines[0]->model, "");
	assert_false(a->cpu_baseline_is->baselines[0]->hosts[0]->known);
	drop_client(&c);
}

/* A stopped domain with a raw disk of 100 MiB, in a pool with 250 MiB free. */
static void add_stopped(void)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);
	Gantry__Pool *p = PB_NEW(Gantry__Pool, gantry__pool__init);
	Gantry__PoolReport report = GANTRY__POOL_REPORT__INIT, *reports[] = {&report};
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT;
	struct buf packed = {0};

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, "old");
	pb_set_string(&d->spec->uuid, "00000000-0000-4000-8000-000000000002");
	d->id = 2;
	pb_set_string(&disk->pool, "vms");
	pb_set_string(&disk->volume, "old");
	PB_APPEND(d->spec, disks, disk);
	PB_APPEND(w.model.state, domains, d);
	pb_set_string(&v->pool, "vms");
	pb_set_string(&v->name, "old");
	pb_set_string(&v->host, "hostA");
	v->state = GANTRY__VOLUME_STATE__VOLUME_STATE_READY;
	v->size_bytes = 100 << 20;
	v->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	PB_APPEND(w.model.state, volumes, v);
	pb_set_string(&p->name, "vms");
	PB_APPEND(w.model.state, pools, p);
	report.name = (char *)"vms";
	report.ok = true;
	report.free_bytes = 250 << 20;
	soft.node_id = 1;
	soft.n_pools = 1;
	soft.pools = reports;
	pb_pack(&soft, &packed);
	assert_true(soft_state_store_host_report(&w.soft, 1, packed.data, packed.len, 0, 0));
	buf_free(&packed);
}

/* Of any client: clusterctl, the console, programs. */
static void test_full_clones_need_space_for_their_total_size(void **state)
{
	Gantry__DomainSpec clone = GANTRY__DOMAIN_SPEC__INIT, *clones[] = {&clone, &clone, &clone};
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdDomainClone body = GANTRY__CMD_DOMAIN_CLONE__INIT;
	struct client c;

	add_stopped();
	clone.uuid = (char *)UUID;
	body.source = (char *)"old";
	body.clones = clones;
	body.n_clones = 3;
	command.body_case = GANTRY__COMMAND__BODY_DOMAIN_CLONE;
	command.domain_clone = &body;
	open_unix(&c);
	propose(&c, 1, &command);
	EXPECT_ERROR(&c, CONSTRAINT, "3 whole copies of 'old' need 300 MiB in pool 'vms', which has 250 MiB free");
	assert_int_equal(w.n_proposed, 0);
	/* The rest is the model's. */
	body.n_clones = 2;
	propose(&c, 2, &command);
	result_of(&c);
	assert_int_equal(w.n_proposed, 1);
	/* Of a template's nobody knows what they will need. */
	model_domain(&w.model, "old")->is_template = true;
	body.n_clones = 3;
	propose(&c, 3, &command);
	result_of(&c);
	assert_int_equal(w.n_proposed, 2);
	drop_client(&c);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(test_migration_precheck_queries_both_agents),
		T(test_migration_precheck_reports_unreachable_agent),
		T(test_migration_precheck_survives_client_disconnect_and_shutdown),
		T(test_cpu_baseline_is_empty_if_no_host_reported_cpu_models),
		T(test_full_clones_need_space_for_their_total_size),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
