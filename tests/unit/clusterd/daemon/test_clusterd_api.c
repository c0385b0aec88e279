/* clusterd's API: rights, completed requests, hidden secrets, answers. */
#include <malloc.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/rpc/cluster_backup_file.h"
#include "tests/unit/clusterd_api_fixture.h"

#include <sys/stat.h>

#include "lib/cluster/reason.h"
#include "clusterd/daemon/auth/pam_check.h"
#include "lib/base/credential.h"

/* ---- who may ask what */

static void test_api_returns_status_and_command_result(void **state)
{
	Gantry__CtlStatusRequest request = GANTRY__CTL_STATUS_REQUEST__INIT;
	Gantry__CtlMessage *a;
	struct client c;

	open_unix(&c);
	REQUEST(&c, 7, STATUS_REQUEST, status_request, &request);
	a = next_reply(&c);
	assert_int_equal(a->id, 7);
	assert_string_equal(a->status->log_state, "normal");
	note(&c, 8, "hello");
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	assert_int_equal(c.replies[1]->id, 8);
	drop_client(&c);
}

static void test_clients_cannot_send_internal_commands(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostState host_state = GANTRY__CMD_HOST_STATE__INIT;
	Gantry__CmdDomainPlace place = GANTRY__CMD_DOMAIN_PLACE__INIT;
	Gantry__CmdMigrateCommit commit = GANTRY__CMD_MIGRATE_COMMIT__INIT;
	Gantry__CmdHostAdd add = GANTRY__CMD_HOST_ADD__INIT;
	Gantry__CmdClusterInit init = GANTRY__CMD_CLUSTER_INIT__INIT;
	struct client c;

	open_unix(&c);
#define REFUSED(FIELD, field, value, why)                                                                              \
	do {                                                                                                           \
		command.body_case = GANTRY__COMMAND__BODY_##FIELD;                                                     \
		command.field = (value);                                                                               \
		propose(&c, 1, &command);                                                                              \
		EXPECT_ERROR(&c, PERMISSION, why);                                                                     \
	} while (0)
	REFUSED(HOST_STATE, host_state, &host_state, "only the leader");
	REFUSED(DOMAIN_PLACE, domain_place, &place, "placing a domain is not for clients: only the leader proposes it");
	REFUSED(MIGRATE_COMMIT, migrate_commit, &commit, "only a host's own clusterd");
	REFUSED(HOST_ADD, host_add, &add, "only the leader");
	REFUSED(CLUSTER_INIT, cluster_init, &init, "in a cluster already");
	command.body_case = GANTRY__COMMAND__BODY__NOT_SET;
	propose(&c, 1, &command);
	EXPECT_ERROR(&c, PERMISSION, "");
	assert_int_equal(w.n_proposed, 0);
	drop_client(&c);
}

static void test_leader_epoch_supplied_in_user_command_is_ignored(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPoolDelete remove = GANTRY__CMD_POOL_DELETE__INIT;
	struct client c;

	open_unix(&c);
	remove.name = (char *)"none";
	command.epoch = 99;
	command.body_case = GANTRY__COMMAND__BODY_POOL_DELETE;
	command.pool_delete = &remove;
	propose(&c, 1, &command);
	assert_int_equal(result_of(&c)->status, STATUS(NO_SUCH));
	assert_int_equal(w.last_epoch, 0);
	drop_client(&c);
}

static void test_tls_api_requires_member_certificate(void **state)
{
	Gantry__CtlStatusRequest request = GANTRY__CTL_STATUS_REQUEST__INIT;
	struct tls_context *anonymous = NULL;
	char fingerprint[65];
	struct client c;

	assert_int_equal(pki_cert_fingerprint(&w.ca, fingerprint, NULL), 0);
	assert_int_equal(tls_context_for_cluster_join(fingerprint, &anonymous, NULL), 0);
	open_tls(&c, w.host_a);
	REQUEST(&c, 1, STATUS_REQUEST, status_request, &request);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_STATUS);
	drop_client(&c);
	open_tls(&c, w.host_z);
	REQUEST(&c, 1, STATUS_REQUEST, status_request, &request);
	EXPECT_ERROR(&c, PERMISSION, "not a member");
	note(&c, 2, "from outside");
	EXPECT_ERROR(&c, PERMISSION, "not a member");
	drop_client(&c);
	open_tls(&c, anonymous);
	REQUEST(&c, 1, STATUS_REQUEST, status_request, &request);
	EXPECT_ERROR(&c, PERMISSION, "only joining");
	note(&c, 2, "from outside");
	EXPECT_ERROR(&c, PERMISSION, "only joining");
	drop_client(&c);
	assert_int_equal(w.n_proposed, 0);
	tls_context_free(anonymous);
}

/* hostB has joined and wants to be able to let others in. */
static void test_new_member_fetches_ca_key(void **state)
{
	struct api_config config = {.host = "hostB",
				    .agent_port = 1,
				    .port = api_port(w.api),
				    .ca_cert = w.path[P_CA],
				    .transfers = w.path[P_TRANSFERS],
				    .tokens = w.path[P_TOKENS]};
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostAdd add = GANTRY__CMD_HOST_ADD__INIT;
	Gantry__Host host = GANTRY__HOST__INIT;
	struct buf key = {0};
	struct stat info;
	char path[200];
	struct api *b;

	host.node_id = 2;
	host.name = (char *)"hostB";
	host.address = (char *)"127.0.0.1";
	add.host = &host;
	command.body_case = GANTRY__COMMAND__BODY_HOST_ADD;
	command.host_add = &add;
	command_now(&command);
	pb_set_string(&w.model.state->hosts[0]->address, "127.0.0.1");
	snprintf(path, sizeof(path), "%s/b.key", w.dir);
	config.ca_key = path;
	b = api_new(&w.loop, &config, &ops, NULL);
	assert_int_equal(api_listen_tls(b, "127.0.0.1", 0, context_of("hostB"), NULL), 0);
	UNTIL(access(path, F_OK) == 0);
	assert_int_equal(stat(path, &info), 0);
	assert_int_equal(info.st_mode & 0777, 0600);
	assert_int_equal(atomic_file_read(path, 4096, &key, NULL), 0);
	assert_int_equal(key.len, w.ca_key.len);
	assert_memory_equal(key.data, w.ca_key.data, key.len);
	buf_free(&key);
	unlink(path);
	api_close(b, on_api_closed, NULL);
	UNTIL(w.api_closed);
	w.api_closed = false;
}

static void test_malformed_api_frame_closes_connection(void **state)
{
	struct client c;

	open_unix(&c);
	assert_int_equal(rpc_send(c.conn, FRAME_CTL, "\xff\xff\xff\xff", 4), 0);
	UNTIL(c.closed);
	assert_int_equal(c.rc, -ECONNREFUSED);
	assert_non_null(strstr(c.err.text, "cannot read"));
	drop_client(&c);
}

/* ---- what is filled in, what is held back */

static void test_removal_of_last_or_unknown_host_is_rejected_before_replication(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostRemove remove = GANTRY__CMD_HOST_REMOVE__INIT;
	struct client c;

	open_unix(&c);
	command.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	command.host_remove = &remove;
	remove.name = (char *)"hostA";
	propose(&c, 1, &command);
	EXPECT_ERROR(&c, CONSTRAINT, "last one");
	remove.name = (char *)"hostX";
	propose(&c, 2, &command);
	EXPECT_ERROR(&c, NO_SUCH, "hostX");
	/* Nothing of this has reached the log, where it would have cost a voter. */
	assert_int_equal(w.n_proposed, 0);
	drop_client(&c);
}

static void test_api_fills_in_migration_token_and_volume_host(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT, *sent;
	Gantry__CmdMigrateStart start = GANTRY__CMD_MIGRATE_START__INIT;
	Gantry__CmdVolumeCreate create = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	uint8_t chosen[3] = {1, 2, 3};
	struct client c;

	w.hold = true;
	open_unix(&c);
	/* A client that wants to choose the secret itself does not get its way. */
	start.token = (ProtobufCBinaryData){.data = chosen, .len = 3};
	command.body_case = GANTRY__COMMAND__BODY_MIGRATE_START;
	command.migrate_start = &start;
	propose(&c, 1, &command);
	propose(&c, 2, &command);
	create.volume = &volume;
	command.body_case = GANTRY__COMMAND__BODY_VOLUME_CREATE;
	command.volume_create = &create;
	propose(&c, 3, &command);
	UNTIL(w.n_held == 3);
	sent = gantry__command__unpack(NULL, w.held[0].packed.len, w.held[0].packed.data);
	assert_int_equal(sent->migrate_start->token.len, 32);
	gantry__command__free_unpacked(sent, NULL);
	assert_memory_not_equal(w.held[0].packed.data, w.held[1].packed.data, w.held[1].packed.len);
	sent = gantry__command__unpack(NULL, w.held[2].packed.len, w.held[2].packed.data);
	assert_string_equal(sent->volume_create->volume->host, "hostA");
	gantry__command__free_unpacked(sent, NULL);
	for (size_t i = 0; i < 3; i++)
		apply(&w.held[i].packed, w.held[i].cb, w.held[i].data);
	drop_client(&c);
}

static void test_client_disconnect_before_reply_is_harmless(void **state)
{
	struct client c, d;

	w.hold = true;
	open_unix(&c);
	note(&c, 1, "one");
	note(&c, 2, "two");
	UNTIL(w.n_held == 2);
	drop_client(&c);
	open_unix(&d);
	for (size_t i = 0; i < 2; i++)
		apply(&w.held[i].packed, w.held[i].cb, w.held[i].data);
	assert_int_equal(w.model.state->events[w.model.state->n_events - 1]->text[0], 't');
	drop_client(&d);
}

static void test_concurrent_requests_per_client_are_limited(void **state)
{
	struct client c;

	w.hold = true;
	open_unix(&c);
	for (uint64_t i = 1; i <= LIMIT_API_REQUESTS + 1; i++)
		note(&c, i, "x");
	EXPECT_ERROR(&c, RETRY, "under way");
	assert_int_equal(c.replies[0]->id, LIMIT_API_REQUESTS + 1);
	assert_int_equal(w.n_held, LIMIT_API_REQUESTS);
	for (size_t i = 0; i < w.n_held; i++)
		apply(&w.held[i].packed, w.held[i].cb, w.held[i].data);
	for (size_t i = 0; i < w.n_held; i++)
		assert_int_equal(result_of(&c)->status, STATUS(OK));
	drop_client(&c);
}

/* ---- reading */

static void test_worker_delays_cluster_state_query_until_it_has_host_status(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__CtlStatusRequest status = GANTRY__CTL_STATUS_REQUEST__INIT;
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT;
	struct buf packed = {0};
	struct client c[2];

	w.awaits_table = true;
	for (size_t i = 0; i < 2; i++) {
		open_unix(&c[i]);
		REQUEST(&c[i], 1, MODEL_REQUEST, model_request, &request);
		REQUEST(&c[i], 2, STATUS_REQUEST, status_request, &status);
		assert_int_equal(next_reply(&c[i])->id, 2);
	}
	drop_client(&c[1]);
	api_host_reports_changed(w.api);
	soft.node_id = 2;
	pb_pack(&soft, &packed);
	assert_true(soft_state_store_host_report(&w.soft, 2, packed.data, packed.len, 0, 0));
	buf_free(&packed);
	w.awaits_table = false;
	api_host_reports_changed(w.api);
	assert_int_equal(next_reply(&c[0])->model->n_soft, 1);
	drop_client(&c[0]);
}

/* Each request is 20 KB long and takes megabytes once it is unpacked. (ASan's allocator reports no usage.) */
static void test_requests_that_wait_for_host_reports_stay_packed(void **state)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlStatusRequest status = GANTRY__CTL_STATUS_REQUEST__INIT;
	size_t used_before;
	struct client c;

	request.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	for (size_t i = 0; i < 10000; i++)
		PB_APPEND(request.spec, disks, PB_NEW(Gantry__Disk, gantry__disk__init));
	w.awaits_table = true;
	open_unix(&c);
	used_before = mallinfo2().uordblks;
	for (uint64_t id = 1; id <= 30; id++)
		REQUEST(&c, id, PLAN_REQUEST, plan_request, &request);
	REQUEST(&c, 31, STATUS_REQUEST, status_request, &status);
	assert_int_equal(next_reply(&c)->id, 31);
	assert_in_range(mallinfo2().uordblks, 0, used_before + (4 << 20));
	drop_client(&c);
	gantry__domain_spec__free_unpacked(request.spec, NULL);
}

static void test_cluster_state_reply_omits_secrets(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__FenceDevice *device = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT;
	struct buf packed = {0};
	struct client c;
	Gantry__CtlModel *m;

	for (int i = 0; i < 2; i++) {
		Gantry__FenceParam *p = PB_NEW(Gantry__FenceParam, gantry__fence_param__init);

		pb_set_string(&p->key, i ? "passwd" : "ip");
		pb_set_string(&p->value, i ? "hunter2" : "10.0.0.9");
		p->secret = i;
		PB_APPEND(device, params, p);
	}
	PB_APPEND(w.model.state->hosts[0], fence, device);
	task->id = 5;
	pb_set_bytes(&task->token, "tttttttt", 8);
	PB_APPEND(w.model.state, tasks, task);
	soft.node_id = 1;
	soft.memory_free_bytes = 4096;
	pb_pack(&soft, &packed);
	assert_true(soft_state_store_host_report(&w.soft, 1, packed.data, packed.len, 0, 0));
	assert_false(soft_state_store_host_report(&w.soft, 2, packed.data, packed.len, 0, 0));
	buf_free(&packed);
	open_unix(&c);
	REQUEST(&c, 1, MODEL_REQUEST, model_request, &request);
	m = next_reply(&c)->model;
	assert_true(m->quorate);
	assert_string_equal(m->model->hosts[0]->fence[0]->params[0]->value, "10.0.0.9");
	assert_string_equal(m->model->hosts[0]->fence[0]->params[1]->value, "");
	assert_int_equal(m->model->tasks[0]->token.len, 0);
	assert_int_equal(m->model->n_events, 0);
	assert_int_equal(m->soft[0]->memory_free_bytes, 4096);
	request.events = true;
	REQUEST(&c, 2, MODEL_REQUEST, model_request, &request);
	assert_true(next_reply(&c)->model->model->n_events > 0);
	/* Without a quorum it says so, or refuses if only the committed state was asked for. */
	w.no_quorum = true;
	REQUEST(&c, 3, MODEL_REQUEST, model_request, &request);
	assert_false(next_reply(&c)->model->quorate);
	request.committed_only = true;
	REQUEST(&c, 4, MODEL_REQUEST, model_request, &request);
	assert_int_equal(next_reply(&c)->error->status, STATUS(NO_QUORUM));
	w.no_quorum = false;
	/* The model itself still has them. */
	assert_string_equal(device->params[1]->value, "hunter2");
	assert_int_equal(task->token.len, 8);
	drop_client(&c);
}

static Gantry__DomainSpec *spec_with_password(const char *name, const char *password)
{
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	Gantry__Display *display = PB_NEW(Gantry__Display, gantry__display__init);

	pb_set_string(&spec->name, name);
	pb_set_string(&spec->uuid, name);
	pb_set_string(&display->vnc_password, password);
	PB_APPEND(spec, displays, display);
	return spec;
}

static void test_passwords_are_returned_only_for_requested_domain(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__CtlWatchTask watch = GANTRY__CTL_WATCH_TASK__INIT;
	Gantry__Snapshot *snapshot = PB_NEW(Gantry__Snapshot, gantry__snapshot__init);
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);
	Gantry__ClusterModel *m;
	struct client c;

	for (int i = 0; i < 2; i++) {
		Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

		d->id = 10 + (uint32_t)i;
		d->spec = spec_with_password(i ? "web2" : "web1", "hunter2");
		d->next_spec = spec_with_password(i ? "web2" : "web1", "hunter3");
		PB_APPEND(w.model.state, domains, d);
	}
	snapshot->spec = spec_with_password("web1", "hunter1");
	PB_APPEND(w.model.state, snapshots, snapshot);
	task->id = 5;
	pb_set_string(&task->domain_uuid, "web1");
	PB_APPEND(w.model.state, tasks, task);
	open_unix(&c);
	REQUEST(&c, 1, MODEL_REQUEST, model_request, &request);
	m = next_reply(&c)->model->model;
	assert_string_equal(m->domains[0]->spec->displays[0]->vnc_password, "");
	assert_string_equal(m->domains[1]->next_spec->displays[0]->vnc_password, "");
	assert_string_equal(m->snapshots[0]->spec->displays[0]->vnc_password, "");
	watch.task_id = 5;
	REQUEST(&c, 2, WATCH_TASK, watch_task, &watch);
	assert_string_equal(next_reply(&c)->task->domain->spec->displays[0]->vnc_password, "");
	request.secrets_of = (char *)"web2";
	REQUEST(&c, 3, MODEL_REQUEST, model_request, &request);
	m = next_reply(&c)->model->model;
	assert_string_equal(m->domains[0]->spec->displays[0]->vnc_password, "");
	assert_string_equal(m->domains[1]->spec->displays[0]->vnc_password, "hunter2");
	assert_string_equal(m->domains[1]->next_spec->displays[0]->vnc_password, "hunter3");
	drop_client(&c);
}

/* It cannot ask for pages. */
static void test_client_without_paging_gets_cluster_too_large_error(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__ModelKind kind = GANTRY__MODEL_KIND__MODEL_KIND_TASK;
	struct client c;

	for (int i = 0; i < 5; i++) {
		Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);

		task->id = (uint64_t)i + 1;
		task->reason = mem_alloc((1u << 20) + 1);
		memset(task->reason, 'x', 1u << 20);
		PB_APPEND(w.model.state, tasks, task);
	}
	open_unix(&c);
	REQUEST(&c, 1, MODEL_REQUEST, model_request, &request);
	EXPECT_ERROR(&c, FAILED, "too large for this clusterctl: use that of release");
	request.kinds = &kind;
	request.n_kinds = 1;
	REQUEST(&c, 2, MODEL_REQUEST, model_request, &request);
	Gantry__CtlModel *m = next_reply(&c)->model;
	assert_int_equal(m->model->n_tasks, 1);
	assert_int_equal(m->last->id, 1);
	drop_client(&c);
}

static void test_task_watch_streams_progress_and_result(void **state)
{
	Gantry__CtlModelRequest all = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__CtlWatchTask request = GANTRY__CTL_WATCH_TASK__INIT;
	Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);
	Gantry__HostSoft soft = GANTRY__HOST_SOFT__INIT;
	Gantry__MigrationProgress progress = GANTRY__MIGRATION_PROGRESS__INIT, *list[] = {&progress};
	struct buf packed = {0};
	struct client c;
	Gantry__CtlTask *a;

	open_unix(&c);
	request.task_id = 77;
	REQUEST(&c, 1, WATCH_TASK, watch_task, &request);
	EXPECT_ERROR(&c, NO_SUCH, "77");
	task->id = 77;
	pb_set_string(&task->source, "hostA");
	PB_APPEND(w.model.state, tasks, task);
	REQUEST(&c, 2, WATCH_TASK, watch_task, &request);
	a = next_reply(&c)->task;
	assert_false(a->ended);
	assert_null(a->progress);
	/* Nothing new: nothing is said. Progress: it is. */
	api_model_changed(w.api);
	soft.node_id = 1;
	soft.progress = list;
	soft.n_progress = 1;
	progress.task_id = 77;
	progress.round = 3;
	pb_pack(&soft, &packed);
	assert_true(soft_state_store_host_report(&w.soft, 1, packed.data, packed.len, 0, 0));
	buf_free(&packed);
	api_host_reports_changed(w.api);
	a = next_reply(&c)->task;
	assert_int_equal(a->progress->round, 3);
	assert_int_equal(c.n, 3);
	task->state = GANTRY__TASK_STATE__TASK_STATE_CANCELLED;
	model__index_task_ended(&w.model, task);
	task->why = PB_NEW(Gantry__Reason, gantry__reason__init);
	reason_append_code(task->why, GANTRY__REASON_CODE__REASON_CANCELLED, (const char *const[]){NULL});
	api_model_changed(w.api);
	a = next_reply(&c)->task;
	assert_true(a->ended);
	assert_string_equal(a->task->reason, "it was cancelled");
	assert_string_equal(task->reason, "");
	/* The watch has ended with it. */
	task->ended_ms = 5;
	api_model_changed(w.api);
	note(&c, 3, "x");
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_RESULT);
	REQUEST(&c, 4, MODEL_REQUEST, model_request, &all);
	assert_string_equal(next_reply(&c)->model->model->tasks[0]->reason, "it was cancelled");
	drop_client(&c);
}

static void test_event_watch_streams_past_and_new_events(void **state)
{
	Gantry__CtlWatchEvents request = GANTRY__CTL_WATCH_EVENTS__INIT;
	struct client c, other;
	Gantry__CtlEvents *e;

	open_unix(&c);
	open_unix(&other);
	REQUEST(&c, 1, WATCH_EVENTS, watch_events, &request);
	e = next_reply(&c)->events;
	assert_string_equal(e->events[0]->kind, "cluster-created");
	request.after_id = e->events[e->n_events - 1]->id;
	request.follow = true;
	REQUEST(&c, 2, WATCH_EVENTS, watch_events, &request);
	assert_int_equal(next_reply(&c)->events->n_events, 0);
	note(&other, 1, "look");
	e = next_reply(&c)->events;
	assert_int_equal(e->n_events, 1);
	assert_string_equal(e->events[0]->text, "look");
	note(&other, 2, "again");
	assert_string_equal(next_reply(&c)->events->events[0]->text, "again");
	drop_client(&c);
	drop_client(&other);
}

/* ---- users ------------------------------------------------------------------------- */

static void test_token_has_permissions_of_its_user(void **state)
{
	Gantry__CtlMessage status = GANTRY__CTL_MESSAGE__INIT, propose_it = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlStatusRequest request = GANTRY__CTL_STATUS_REQUEST__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPoolDelete remove = GANTRY__CMD_POOL_DELETE__INIT;
	Gantry__CtlPropose p = GANTRY__CTL_PROPOSE__INIT;
	Gantry__CtlMessage token = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlToken join = GANTRY__CTL_TOKEN__INIT;
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	status.body_case = GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST;
	status.status_request = &request;
	request_as(&c, "somebody's", &status);
	assert_true(next_reply(&c)->error->nobody);
	request_as(&c, SECRET, &status);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_STATUS);
	remove.name = (char *)"vms";
	command.body_case = GANTRY__COMMAND__BODY_POOL_DELETE;
	command.pool_delete = &remove;
	p.command = &command;
	propose_it.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	propose_it.propose = &p;
	request_as(&c, SECRET, &propose_it);
	EXPECT_ERROR(&c, PERMISSION, "the right 'cluster' on the cluster is missing");
	/* A host that joins gets the cluster's keys. */
	token.body_case = GANTRY__CTL_MESSAGE__BODY_TOKEN;
	token.token = &join;
	request_as(&c, SECRET, &token);
	EXPECT_ERROR(&c, PERMISSION, "the right 'access' on the cluster is missing");
	assert_int_equal(w.n_proposed, 0);
	drop_client(&c);
}

static void request_backup(struct client *c, const char *credential, uint64_t offset)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlBackup request = GANTRY__CTL_BACKUP__INIT;

	request.offset = offset;
	request.passphrase = (char *)"right horse battery";
	m.body_case = GANTRY__CTL_MESSAGE__BODY_BACKUP;
	m.backup = &request;
	request_as(c, credential, &m);
}

static void test_paged_cluster_backup_is_consistent(void **state)
{
	char *reason = mem_alloc(2 * LIMIT_API_PAGE_BYTES);
	Gantry__ClusterBackup *backup;
	struct buf packed = {0};
	struct client c;
	uint64_t total;

	memset(reason, 'x', 2 * LIMIT_API_PAGE_BYTES - 1);
	pb_set_string(&w.model.state->hosts[0]->state_reason, reason);
	free(reason);
	open_unix(&c);
	do {
		const Gantry__CtlMessage *a;

		request_backup(&c, "", packed.len);
		a = next_reply(&c);
		assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_BACKUP_PART);
		total = a->backup_part->total_bytes;
		buf_append(&packed, a->backup_part->data.data, a->backup_part->data.len);
		pb_set_string(&w.model.state->cluster_name, "changed meanwhile");
	} while (packed.len < total);
	assert_int_equal(c.n, 3);
	assert_null(memmem(packed.data, packed.len, "PRIVATE KEY", 11));
	assert_int_equal(cluster_backup_file_decrypt(&packed, "x", "right horse battery", &backup, NULL), 0);
	assert_non_null(memmem(backup->state.data, backup->state.len, "demo", 4));
	assert_null(memmem(backup->state.data, backup->state.len, "meanwhile", 9));
	assert_memory_equal(backup->ca_key.data, w.ca_key.data, w.ca_key.len);
	request_backup(&c, "", 5);
	EXPECT_ERROR(&c, RETRY, "begin again");
	gantry__cluster_backup__free_unpacked(backup, NULL);
	buf_free(&packed);
	drop_client(&c);
}

static void test_cluster_backup_is_denied_without_access_permission(void **state)
{
	struct client c;

	add_anna("operator");
	open_unix(&c);
	request_backup(&c, SECRET, 0);
	EXPECT_ERROR(&c, PERMISSION, "'access'");
	drop_client(&c);
}

static void test_user_sees_only_permitted_objects_and_no_password_hashes(void **state)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__CtlMessage *a;
	struct client c;

	add_anna("scraper");
	add_user("bert", CREDENTIAL_BY_PAM);
	open_unix(&c);
	m.body_case = GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST;
	m.model_request = &request;
	request_as(&c, SECRET, &m);
	a = next_reply(&c);
	assert_int_equal(a->model->model->n_hosts, 0);
	assert_null(a->model->model->access);
	request.metrics = true;
	request_as(&c, SECRET, &m);
	assert_int_equal(next_reply(&c)->model->model->n_hosts, 1);
	request.metrics = false;
	request.access = true;
	request_as(&c, SECRET, &m);
	EXPECT_ERROR(&c, PERMISSION, "'access'");
	request_as(&c, "", &m);
	a = next_reply(&c);
	assert_string_equal(a->model->model->access->users[0]->name, "anna");
	assert_string_equal(a->model->model->access->users[0]->password_hash, "");
	assert_string_equal(a->model->model->access->users[1]->password_hash, CREDENTIAL_BY_PAM);
	assert_string_equal(a->model->model->access->tokens[0]->hash, "");
	drop_client(&c);
}

static void log_in(struct client *c, uint64_t id, const char *user, const char *password)
{
	Gantry__CtlLogin login = GANTRY__CTL_LOGIN__INIT;

	login.user = (char *)user;
	login.password = (char *)password;
	REQUEST(c, id, LOGIN, login, &login);
}

static void expect_refusal(struct client *c, uint64_t id)
{
	EXPECT_ERROR(c, PERMISSION, "the user or the password is wrong");
	assert_int_equal(c->replies[c->taken - 1]->id, id);
}

/* A refusal waits, what is right does not. */
static void test_only_failed_login_is_delayed(void **state)
{
	Gantry__CtlMessage *a;
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	log_in(&c, 1, "anna", "wrong horse");
	log_in(&c, 2, "anna", "right horse");
	a = next_reply(&c);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	assert_int_equal(a->id, 2);
	assert_int_equal(strlen(a->logged_in->token), CREDENTIAL_HEX);
	/* The log has never had it. */
	assert_string_not_equal(w.model.state->access->tokens[1]->hash, a->logged_in->token);
	expect_refusal(&c, 1);
	drop_client(&c);
}

/* Whatever has to be asked, and however long it takes, refusals come in the order of the logins. */
static void test_login_timing_does_not_reveal_user_existence(void **state)
{
	struct client c;

	add_user("bert", CREDENTIAL_BY_PAM);
	open_unix(&c);
	log_in(&c, 1, "bert", "wrong horse");
	log_in(&c, 2, "otto", "wrong horse");
	expect_refusal(&c, 1);
	expect_refusal(&c, 2);
	/* Clusterd ends meanwhile (tear_down()). */
	log_in(&c, 3, "bert", "wrong horse");
	log_in(&c, 4, "otto", "wrong horse");
	note(&c, 5, "hello");
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	drop_client(&c);
}

/* Clusterd runs itself to ask PAM: here this program. */
static int pam_stand_in(void)
{
	usleep(500 * 1000);
	return EXIT_FAILURE;
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
		T(test_api_returns_status_and_command_result),
		T(test_clients_cannot_send_internal_commands),
		T(test_leader_epoch_supplied_in_user_command_is_ignored),
		T(test_tls_api_requires_member_certificate),
		T(test_malformed_api_frame_closes_connection),
		T(test_new_member_fetches_ca_key),
		T(test_removal_of_last_or_unknown_host_is_rejected_before_replication),
		T(test_api_fills_in_migration_token_and_volume_host),
		T(test_client_disconnect_before_reply_is_harmless),
		T(test_concurrent_requests_per_client_are_limited),
		T(test_worker_delays_cluster_state_query_until_it_has_host_status),
		T(test_requests_that_wait_for_host_reports_stay_packed),
		T(test_cluster_state_reply_omits_secrets),
		T(test_passwords_are_returned_only_for_requested_domain),
		T(test_client_without_paging_gets_cluster_too_large_error),
		T(test_task_watch_streams_progress_and_result),
		T(test_event_watch_streams_past_and_new_events),
		T(test_token_has_permissions_of_its_user),
		T(test_paged_cluster_backup_is_consistent),
		T(test_cluster_backup_is_denied_without_access_permission),
		T(test_user_sees_only_permitted_objects_and_no_password_hashes),
		T(test_only_failed_login_is_delayed),
		T(test_login_timing_does_not_reveal_user_existence),
	};

	if (argc == 2 && strcmp(argv[1], PAM_CHECK_ARGUMENT) == 0)
		return pam_stand_in();
	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
