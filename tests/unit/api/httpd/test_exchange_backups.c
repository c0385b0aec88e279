/* Requests about backups: what gantry-httpd asks clusterd for each of them, and what it makes of the answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "api/httpd/exchange.h"
#include "lib/base/cleanup.h"
#include "proto/ctl.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/rpc.h"

#define KEY "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
#define BACKUP "'domain_name': 'web1', 'time_ms': 5000"

/* A question that clusterd must get next, and its answers. All are CtlMessages, with ' for ". */
struct turn {
	const char *requested; /* a part of the question */
	const char *replies[3];
};

struct talk {
	uv_loop_t loop;
	char path[64];
	struct rpc_listener *listener;
	struct rpc_conn *conn;
	const struct turn *next;
	struct buf got; /* all parts of a stream, or the answer */
	int status;
	bool is_over;
};

static char *quoted(const char *text)
{
	char *copy = str_dup(text);

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	return copy;
}

static void send_reply(struct rpc_conn *conn, const char *text)
{
	_cleanup_free_ char *copy = quoted(text);
	json_t *json = json_loads(copy, 0, NULL);
	ProtobufCMessage *m = NULL;
	struct err err = {0};

	assert_non_null(json);
	if (pbjson_to_message(json, &gantry__ctl_message__descriptor, &m, &err) < 0)
		fail_msg("%s: %s", copy, err.text);
	rpc_send_message(conn, FRAME_CTL, m);
	protobuf_c_message_free_unpacked(m, NULL);
	json_decref(json);
}

static void on_request(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);
	struct talk *t = data;
	json_t *json = pbjson_from_message(&m->base, false);
	_cleanup_free_ char *actual = json_dumps(json, JSON_COMPACT), *want = quoted(t->next->requested);

	if (!strstr(actual, want))
		fail_msg("asked %s and not %s", actual, want);
	for (size_t i = 0; i < ARRAY_SIZE(t->next->replies) && t->next->replies[i]; i++)
		send_reply(conn, t->next->replies[i]);
	t->next++;
	json_decref(json);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_gone(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	((struct talk *)data)->conn = NULL;
}

static void on_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = on_request, .on_close = on_gone};
	struct talk *t = data;

	t->conn = conn;
	rpc_conn_set_callbacks(conn, &callbacks, t);
}

static void on_reply(void *data, struct exchange_reply *a)
{
	struct talk *t = data;

	t->status = a->status;
	buf_append(&t->got, a->body.data, a->body.len);
	t->is_over = true;
}

static void on_part(void *data, const void *part, size_t len)
{
	buf_append(&((struct talk *)data)->got, part, len);
}

static void on_end(void *data)
{
	((struct talk *)data)->is_over = true;
}

/* Sends a request. clusterd answers as the turns say. Returns the answer's text. Owner: caller. */
static char *request(const char *method, const char *path, const char *body, const struct turn *turns, int want_status)
{
	static const struct exchange_callbacks callbacks = {.on_reply = on_reply, .on_part = on_part, .on_end = on_end};
	struct talk t = {.next = turns};
	struct exchange_upstream upstream = {.loop = &t.loop, .socket = t.path};
	_cleanup_free_ char *text = quoted(body);
	struct exchange_request r = {.method = method,
				     .path = path,
				     .token = "t",
				     .address = "",
				     .body = text,
				     .body_len = strlen(text),
				     .fields = "",
				     .after = "",
				     .limit = "",
				     .wait = "",
				     .dry_run = "",
				     .if_match = "",
				     .if_none_match = "",
				     .last_event_id = ""};
	struct err err = {0};

	snprintf(t.path, sizeof(t.path), "/tmp/test-exchange-%d", getpid());
	unlink(t.path);
	uv_loop_init(&t.loop);
	assert_int_equal(rpc_listen_unix(&t.loop, t.path, 1u << FRAME_CTL, on_accept, &t, &t.listener, &err), 0);
	exchange_begin_api_request(&upstream, &r, &callbacks, &t);
	while (!t.is_over)
		uv_run(&t.loop, UV_RUN_ONCE);
	idle_conns_close_all(&upstream.idle);
	rpc_listener_close(t.listener);
	uv_run(&t.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&t.loop), 0);
	unlink(t.path);
	buf_append(&t.got, "", 1);
	if (t.status != want_status)
		fail_msg("%d: %s", t.status, buf_str(&t.got));
	assert_null(t.next->requested);
	char *got = str_dup(buf_str(&t.got));
	buf_free(&t.got);
	return got;
}

static void expect(const char *got, const char *part)
{
	_cleanup_free_ char *want = quoted(part);

	if (!strstr(got, want))
		fail_msg("%s lacks %s", got, want);
}

/* One cannot be read, and one is only known from the domain. */
static void test_backup_list_queries_every_repository(void **state)
{
	static const struct turn turns[] = {
		{"'model_request':{'kinds':['domain'],'domains':['web1']",
		 {"{'model': {'model': {'repositories': [{'name': 'nas'}, {'name': 'off'}], 'domains': [{'spec': "
		  "{'name': "
		  "'web1'}, 'backups': [{'repository': 'nas'}, {'repository': 'old'}]}]}}}"}},
		{"{'verb':'list','repository':'nas','domain':'web1'}",
		 {"{'backup_step': {'backup': {" BACKUP ", 'spec': {'name': 'web1'}}}}",
		  "{'backup_step': {'backup': {'time_ms': 7000}, 'damage': ['chunk 1 is lost']}}",
		  "{'backup_step': {'ended': true}}"}},
		{"'repository':'off'", {"{'error': {'status': 'failed', 'text': 'no route to host'}}"}},
		{"'repository':'old'", {"{'backup_step': {'ended': true}}"}},
		{0}};
	_cleanup_free_ char *got = request("GET", "domains/web1/backups", "", turns, 200);
	json_t *json = json_loads(got, 0, NULL), *nas = json_array_get(json, 0);

	assert_int_equal(json_array_size(json), 3);
	assert_int_equal(json_array_size(json_object_get(nas, "backups")), 2);
	assert_null(json_object_get(json_array_get(json_object_get(nas, "backups"), 0), "spec"));
	json_decref(json);
	expect(got, "'damage':'chunk 1 is lost'");
	expect(got, "{'repository':'off','error':'no route to host','backups':[]}");
}

static void test_permission_error_is_not_reported_as_repository_failure(void **state)
{
	static const struct turn turns[] = {
		{"'model_request'",
		 {"{'model': {'model': {'repositories': [{'name': 'nas'}], 'domains': [{'spec': {'name': "
		  "'web1'}}]}}}"}},
		{"'verb':'list'", {"{'error': {'status': 'permission', 'text': 'the right snapshot is missing'}}"}},
		{0}};
	_cleanup_free_ char *got = request("GET", "domains/web1/backups", "", turns, 403);
	static const struct turn none[] = {{"'model_request'", {"{'model': {'model': {}}}"}}, {0}};
	_cleanup_free_ char *other = request("GET", "domains/web1/backups", "", none, 404);

	expect(got, "the right snapshot is missing");
	expect(other, "no domain");
}

static void test_api_leaves_probe_of_new_repository_to_clusterd(void **state)
{
	static const char body[] =
		"{'repository': {'name': 'nas', 'url': 'dir:/srv', 'key': '" KEY "', 'access_key': ''}}";
	static const struct turn turns[] = {
		{"'repository_create':{'repository':{'name':'nas','url':'dir:/srv'}}", {"{'result': {'result': {}}}"}},
		{0}};
	static const struct turn refused[] = {
		{"'repository_create'", {"{'error': {'status': 'failed', 'text': 'wrong key'}}"}}, {0}};
	_cleanup_free_ char *got = request("POST", "repositories", body, turns, 200);
	_cleanup_free_ char *wrong = request("POST", "repositories", body, refused, 500);

	expect(wrong, "wrong key");
}

static void test_backup_verify_streams_progress_events(void **state)
{
	static const struct turn turns[] = {{"{'verb':'verify','repository':'nas','domain':'web1','time_ms':5000}",
					     {"{'backup_step': {'done_bytes': 1, 'total_bytes': 4}}",
					      "{'backup_step': {'backup': {" BACKUP "}, 'damage': ['a', 'b']}}",
					      "{'backup_step': {'ended': true}}"}},
					    {0}};
	_cleanup_free_ char *got = request("POST", "domains/web1/backups/nas/5000/verify", "", turns, 0);

	expect(got, "data: {'done_bytes':1,'total_bytes':4}\n\n");
	expect(got, "event: end\ndata: {'damage':['a','b']}\n\n");
}

static void test_api_deletes_backup(void **state)
{
	static const struct turn turns[] = {{"{'verb':'delete','repository':'nas','domain':'web1','time_ms':5000}",
					     {"{'backup_step': {'ended': true}}"}},
					    {0}};
	static const struct turn nothing[] = {{0}};
	_cleanup_free_ char *got = request("DELETE", "domains/web1/backups/nas/5000", "", turns, 200);
	_cleanup_free_ char *bad = request("DELETE", "domains/web1/backups/nas/x", "", nothing, 400);

	expect(got, "the backup is deleted");
	expect(bad, "time_ms");
}

static void test_api_deletes_backup_of_deleted_domain(void **state)
{
	static const struct turn turns[] = {
		{"{'verb':'delete','repository':'nas','uuid':'00000000-0000-4000-8000-000000000001','time_ms':5000}",
		 {"{'backup_step': {'ended': true}}"}},
		{0}};
	_cleanup_free_ char *got =
		request("DELETE", "repositories/nas/backups/00000000-0000-4000-8000-000000000001/5000", "", turns, 200);

	expect(got, "the backup is deleted");
}

/* The user may not restore labels, or a display's TCP port. */
static void test_api_restores_backup_within_user_permissions(void **state)
{
	static const struct turn turns[] = {
		{"{'verb':'show','repository':'nas','domain':'web1','time_ms':5000}",
		 {"{'backup_step': {'ended': true, 'backup': {" BACKUP
		  ", 'domain_uuid': '00000000-0000-4000-8000-000000000001', 'labels': ['tier=db'], 'spec': {'name': "
		  "'web1', "
		  "'uuid': '00000000-0000-4000-8000-000000000001', 'memory_bytes': 134217728, 'vcpus': 1, 'displays': "
		  "[{'vnc': true, 'vnc_listen': '0.0.0.0'}], 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': "
		  "'web1', "
		  "'format': 'qcow2'}]}, 'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'web1', 'format': "
		  "'qcow2', "
		  "'size_bytes': 1048576}]}}}"}},
		{"'model_request':{'kinds':['domain','volume']", {"{'model': {'model': {}}}"}},
		{"'labels':['tier=db']",
		 {"{'error': {'status': 'permission', 'text': 'the right cluster is missing'}}"}},
		{"'live':true", {"{'result': {'result': {'task_id': 7}}}"}},
		{0}};
	static const struct turn nothing[] = {{0}};
	_cleanup_free_ char *got =
		request("POST", "domains/web1/backups/nas/5000/restore", "{'start': true, 'live': true}", turns, 202);
	_cleanup_free_ char *bad =
		request("POST", "domains/web1/backups/nas/5000/restore", "{'name': 'old'}", nothing, 400);

	expect(got, "'task':7");
	expect(got, "its VNC port is not restored");
	expect(got, "its labels are not restored");
	expect(bad, "a restore takes");
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_list_queries_every_repository),
		cmocka_unit_test(test_permission_error_is_not_reported_as_repository_failure),
		cmocka_unit_test(test_api_leaves_probe_of_new_repository_to_clusterd),
		cmocka_unit_test(test_backup_verify_streams_progress_events),
		cmocka_unit_test(test_api_deletes_backup),
		cmocka_unit_test(test_api_deletes_backup_of_deleted_domain),
		cmocka_unit_test(test_api_restores_backup_within_user_permissions),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
