/* Uploads and exports at clusterd: whose they are, their limits, and that their files end with them. The lab has the
 * tests with an agent. */
#include "tests/unit/clusterd_api_fixture.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

#define SHA256_OF_ABC "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
#define ROOT ""

static struct client c;

/* The text has ' in place of ". */
static void *message_of(const ProtobufCMessageDescriptor *kind, const char *format, va_list args)
{
	ProtobufCMessage *m = NULL;
	struct err err = {0};
	char text[512];
	json_t *json;

	vsnprintf(text, sizeof(text), format, args);
	for (char *p = text; (p = strchr(p, '\''));)
		*p = '"';
	json = json_loads(text, 0, NULL);
	if (pbjson_to_message(json, kind, &m, &err) < 0)
		fail_msg("%s: %s", text, err.text);
	json_decref(json);
	return m;
}

__attribute__((format(printf, 1, 2))) static void happen(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	Gantry__Command *command = message_of(&gantry__command__descriptor, format, args);
	va_end(args);
	command_now(command);
	api_model_changed(w.api);
	gantry__command__free_unpacked(command, NULL);
}

__attribute__((format(printf, 2, 3))) static void send_request(const char *token, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	Gantry__CtlMessage *m = message_of(&gantry__ctl_message__descriptor, format, args);
	va_end(args);
	pb_set_string(&m->credential, token);
	send_to_api(&c, 1, m);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static const Gantry__Transfer *transfer(void)
{
	const Gantry__CtlMessage *m = next_reply(&c);

	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR)
		fail_msg("%s", m->error->text);
	assert_int_equal(m->body_case, GANTRY__CTL_MESSAGE__BODY_TRANSFER);
	return m->transfer;
}

/* Begins an upload of three bytes. */
static const char *upload(const char *token, const char *name, const char *sha256)
{
	send_request(token, "{'upload_begin': {'pool': 'vms', 'name': '%s', 'size_bytes': 3, 'sha256': '%s'}}", name,
		     sha256);
	return transfer()->id;
}

static void act(const char *token, const char *verb, const char *id)
{
	send_request(token, "{'transfer_request': {'verb': '%s', 'id': '%s'}}", verb, id);
}

static void write_at(const char *token, const char *id, unsigned offset, const char *hex)
{
	send_request(token, "{'transfer_request': {'verb': 'write', 'id': '%s', 'offset': %u, 'data': '%s'}}", id,
		     offset, hex);
}

static bool has_file(const char *id)
{
	_cleanup_free_ char *path = str_printf("%s/%s", w.path[P_TRANSFERS], id);

	return access(path, F_OK) == 0;
}

static void end_task(const char *volume, bool ok)
{
	happen("{'volume_report': {'pool': 'vms', 'name': '%s', 'host': 'hostA', 'task_id': %llu, 'ok': %s}}", volume,
	       (unsigned long long)model_volume(&w.model, "vms", volume)->task_id, ok ? "true" : "false");
}

static int begin(void **state)
{
	set_up(state);
	model_host(&w.model, "hostA")->state = GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	model_host(&w.model, "hostA")->agent_connected = true;
	happen("{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/vms', 'shared': true}}}");
	happen("{'role_create': {'role': {'name': 'keeper', 'rights': ['view', 'storage', 'snapshot']}}}");
	add_anna("keeper");
	open_unix(&c);
	return 0;
}

static int end(void **state)
{
	drop_client(&c);
	return tear_down(state);
}

static void test_upload_resumes_and_survives_failed_import(void **state)
{
	const char *id = upload(SECRET, "disk", SHA256_OF_ABC);
	struct buf content = {0};

	write_at(SECRET, id, 0, "6162");
	assert_int_equal(transfer()->done_bytes, 2);
	assert_string_equal(upload(SECRET, "disk", SHA256_OF_ABC), id);
	send_request(SECRET, "{'upload_begin': {'pool': 'vms', 'name': 'disk', 'size_bytes': 3}}");
	EXPECT_ERROR(&c, EXISTS, "another file");
	act(SECRET, "finish", id);
	EXPECT_ERROR(&c, CONSTRAINT, "2 of 3 bytes");
	write_at(SECRET, id, 3, "");
	EXPECT_ERROR(&c, CONSTRAINT, "continue there");
	write_at(SECRET, id, 2, "6364");
	EXPECT_ERROR(&c, BAD_DATA, "longer");
	write_at(SECRET, id, 1, "ff63");
	assert_int_equal(transfer()->done_bytes, 3);
	for (int ok = 0; ok < 2; ok++) {
		act(SECRET, "finish", id);
		assert_int_equal(result_of(&c)->status, STATUS(OK));
		assert_int_equal(atomic_file_read(model_volume(&w.model, "vms", "disk")->file->path, 9, &content, NULL),
				 0);
		assert_string_equal(buf_str(&content), "abc");
		buf_free(&content);
		/* The agent checks the file before it copies it. */
		write_at(SECRET, id, 0, "00");
		EXPECT_ERROR(&c, CONSTRAINT, "being imported");
		end_task("disk", ok);
	}
	UNTIL(!has_file(id));
}

static void test_invalid_upload_is_deleted_and_not_imported(void **state)
{
	const char *sum = upload(SECRET, "disk", SHA256_OF_ABC), *iso = upload(SECRET, "a.iso", "");

	write_at(SECRET, sum, 0, "616264");
	transfer();
	act(SECRET, "finish", sum);
	EXPECT_ERROR(&c, BAD_DATA, "instead of " SHA256_OF_ABC);
	write_at(SECRET, iso, 0, "616263");
	transfer();
	act(SECRET, "finish", iso);
	EXPECT_ERROR(&c, BAD_DATA, "not an ISO image");
	UNTIL(!has_file(sum) && !has_file(iso));
	assert_int_equal(w.n_proposed, 0);
}

static void test_image_upload_is_writable_only_by_owner_who_still_has_permission(void **state)
{
	static const char *const verbs[] = {"show", "delete", "write", "finish", "read"};
	const char *roots = upload(ROOT, "disk", ""), *annas = upload(SECRET, "disk", "");

	for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
		act(SECRET, verbs[i], roots);
		EXPECT_ERROR(&c, NO_SUCH, "no transfer");
	}
	act(SECRET, "list", "");
	assert_int_equal(next_reply(&c)->transfers->n_transfers, 1);
	act(ROOT, "list", "");
	assert_int_equal(next_reply(&c)->transfers->n_transfers, 2);
	write_at(ROOT, annas, 0, "61");
	EXPECT_ERROR(&c, PERMISSION, "another user's");
	happen("{'grant_set': {'user': 'anna', 'grant': {'role': 'keeper'}, 'take': true}}");
	write_at(SECRET, annas, 0, "61");
	EXPECT_ERROR(&c, NO_SUCH, "no pool");
	act(ROOT, "delete", annas);
	transfer();
	UNTIL(!has_file(annas));
	assert_true(has_file(roots));
}

static void test_upload_with_invalid_name_checksum_or_size_is_rejected(void **state)
{
	send_request(SECRET, "{'upload_begin': {'pool': 'vms', 'name': '../a', 'size_bytes': 3}}");
	EXPECT_ERROR(&c, BAD_DATA, "invalid volume name");
	send_request(SECRET, "{'upload_begin': {'pool': 'vms', 'name': 'a', 'size_bytes': 3, 'sha256': 'abc'}}");
	EXPECT_ERROR(&c, BAD_DATA, "invalid sha256");
	send_request(SECRET, "{'upload_begin': {'pool': 'vms', 'name': 'a', 'size_bytes': 4000000000000000000}}");
	EXPECT_ERROR(&c, CONSTRAINT, "which has space for");
	for (int i = 0; i < LIMIT_USER_TRANSFERS; i++) {
		_cleanup_free_ char *name = str_printf("disk%d", i);

		upload(SECRET, name, "");
	}
	send_request(SECRET, "{'upload_begin': {'pool': 'vms', 'name': 'a', 'size_bytes': 3}}");
	EXPECT_ERROR(&c, CONSTRAINT, "of yours, which is the limit");
	upload(ROOT, "a", "");
}

/* The users s0 to s2 have the project shop, and m0 has mail. A user's name is also the token. */
static void add_tenants(void)
{
	static const char *const users[] = {"s0", "s1", "s2", "m0"};
	char hash[CREDENTIAL_HEX + 1];

	happen("{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/nas', 'key': '" SHA256_OF_ABC "'}}}");
	for (int i = 0; i < 2; i++) {
		const char *name = i ? "mail" : "shop";

		happen("{'project_create': {'project': {'name': '%s', 'pools': ['vms'], 'repositories': ['nas']}}}",
		       name);
		happen("{'project_id': %d, 'domain_create': {'spec': {'name': '%s', 'memory_bytes': 67108864, 'vcpus': "
		       "1, "
		       "'uuid': '00000000-0000-4000-8000-00000000000%d'}}}",
		       i + 1, name, i);
	}
	for (size_t i = 0; i < ARRAY_SIZE(users); i++) {
		credential_hash(users[i], hash);
		happen("{'user_set': {'name': '%s', 'is_new': true}}", users[i]);
		happen("{'grant_set': {'user': '%s', 'project': '%s', 'grant': {'role': 'admin'}}}", users[i],
		       *users[i] == 's' ? "shop" : "mail");
		happen("{'token_create': {'token': {'name': 't%zu', 'user': '%s', 'hash': '%s'}, 'valid_ms': %lld}}", i,
		       users[i], hash, (long long)INT64_MAX);
	}
}

static void test_project_gets_half_of_the_transfers(void **state)
{
	add_tenants();
	happen("{'project_id': 1, 'volume_create': {'volume': {'pool': 'vms', 'name': 'disk', 'size_bytes': 512, "
	       "'host': 'hostA'}}}");
	end_task("disk", true);
	for (int i = 0; i < LIMIT_TRANSFERS / 2; i++) {
		_cleanup_free_ char *name = str_printf("disk%d", i);

		upload(i % 2 ? "s0" : "s1", name, "");
	}
	send_request("s2", "{'upload_begin': {'pool': 'vms', 'name': 'a', 'size_bytes': 3}}");
	EXPECT_ERROR(&c, CONSTRAINT, "of your project, which is the limit");
	send_request("s2", "{'export_begin': {'pool': 'vms', 'name': 'disk'}}");
	EXPECT_ERROR(&c, CONSTRAINT, "of your project, which is the limit");
	upload("m0", "a", "");
	send_request(SECRET, "{'export_begin': {'pool': 'vms', 'name': 'disk'}}");
	transfer();
}

/* Sends a query on a new connection. Returns whether clusterd has started a process for it. */
static bool starts_query(struct client *client, const char *token, Gantry__BackupVerb verb, const char *domain)
{
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	const void *newest = LIST_FIRST(&w.api->repository_queries);

	request.verb = verb;
	request.repository = (char *)"nas";
	request.domain = (char *)domain;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST;
	m.repository_request = &request;
	open_unix(client);
	request_as(client, token, &m);
	UNTIL(client->n || LIST_FIRST(&w.api->repository_queries) != newest);
	return !client->n;
}

static void test_project_gets_half_of_the_file_restores_and_repository_queries(void **state)
{
	const Gantry__BackupVerb files = GANTRY__BACKUP_VERB__BACKUP_VERB_FILES,
				 list = GANTRY__BACKUP_VERB__BACKUP_VERB_LIST;
	_cleanup_free_ char *program = str_printf("%s/gantry-backup", w.dir),
			    *path = str_printf("%s:%s", w.dir, getenv("PATH"));
	static struct client clients[LIMIT_REPOSITORY_QUERIES];
	struct client *next = clients;
	int fd = creat(program, 0700);

	dprintf(fd, "#!/bin/sh\ncat >/dev/null\n");
	close(fd);
	setenv("PATH", path, 1);
	add_tenants();
	for (int i = 0; i < LIMIT_FILE_RESTORES / 2; i++)
		assert_true(starts_query(next++, i % 2 ? "s0" : "s1", files, "shop"));
	assert_false(starts_query(next, "s2", files, "shop"));
	EXPECT_ERROR(next++, RETRY, "of your project");
	assert_true(starts_query(next++, "m0", files, "mail"));
	assert_true(starts_query(next++, SECRET, files, "shop"));
	for (int i = LIMIT_FILE_RESTORES / 2; i < LIMIT_REPOSITORY_QUERIES / 2; i++)
		assert_true(starts_query(next++, i % 2 ? "s0" : "s1", list, ""));
	assert_false(starts_query(next++, "s2", list, ""));
	assert_true(starts_query(next++, "m0", list, ""));
	while (next > clients)
		drop_client(--next);
}

static void test_idle_image_upload_is_deleted_after_timeout(void **state)
{
	_cleanup_free_ char *path = str_printf("%s/" UUID, w.path[P_TRANSFERS]);
	const char *id;

	UNTIL(has_file("."));
	close(creat(path, 0600));
	w.api->config.transfer_idle_ms = 500;
	id = upload(SECRET, "disk", "");
	assert_false(has_file(UUID));
	UNTIL(!has_file(id));
	act(SECRET, "show", id);
	EXPECT_ERROR(&c, NO_SUCH, "no transfer");
}

static void test_deleted_volume_export_keeps_its_file_until_task_ends(void **state)
{
	const char *id;

	happen("{'volume_create': {'volume': {'pool': 'vms', 'name': 'disk', 'size_bytes': 512, 'host': 'hostA'}}}");
	send_request(SECRET, "{'export_begin': {'pool': 'vms', 'name': 'disk'}}");
	assert_non_null(strstr(result_of(&c)->text, "being created"));
	end_task("disk", true);
	send_request(SECRET, "{'export_begin': {'pool': 'vms', 'name': 'disk'}}");
	id = transfer()->id;
	act(SECRET, "read", id);
	EXPECT_ERROR(&c, CONSTRAINT, "being written");
	act(SECRET, "delete", id);
	transfer();
	act(ROOT, "list", "");
	assert_int_equal(next_reply(&c)->transfers->n_transfers, 0);
	upload(SECRET, "other", ""); /* comes after a deletion */
	assert_true(has_file(id));
	end_task("disk", true);
	UNTIL(!has_file(id));
}

static void test_new_user_of_same_name_gets_no_transfers_of_deleted_one(void **state)
{
	const char *idle = upload(SECRET, "idle", ""), *busy = upload(SECRET, "busy", ""),
		   *roots = upload(ROOT, "a", "");

	write_at(SECRET, busy, 0, "616263");
	transfer();
	act(SECRET, "finish", busy);
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	happen("{'user_delete': {'name': 'anna'}}");
	add_anna("keeper");
	act(SECRET, "list", "");
	assert_int_equal(next_reply(&c)->transfers->n_transfers, 0);
	assert_string_not_equal(upload(SECRET, "idle", ""), idle);
	UNTIL(!has_file(idle));
	assert_true(has_file(busy));
	end_task("busy", false);
	UNTIL(!has_file(busy));
	assert_true(has_file(roots));
}

/* clusterd ends its API before it gives up the commands that wait. */
static void test_upload_finishing_after_api_shutdown_does_not_crash_clusterd(void **state)
{
	const Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;
	const char *id;

	begin(state);
	id = upload(SECRET, "disk", "");
	write_at(SECRET, id, 0, "616263");
	transfer();
	w.hold = true;
	act(SECRET, "finish", id);
	UNTIL(w.n_held == 1);
	end(state);
	w.held[0].cb(w.held[0].data, &result);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_upload_resumes_and_survives_failed_import, begin, end),
		cmocka_unit_test_setup_teardown(test_invalid_upload_is_deleted_and_not_imported, begin, end),
		cmocka_unit_test_setup_teardown(test_image_upload_is_writable_only_by_owner_who_still_has_permission,
						begin, end),
		cmocka_unit_test_setup_teardown(test_upload_with_invalid_name_checksum_or_size_is_rejected, begin, end),
		cmocka_unit_test_setup_teardown(test_project_gets_half_of_the_transfers, begin, end),
		cmocka_unit_test_setup_teardown(test_project_gets_half_of_the_file_restores_and_repository_queries,
						begin, end),
		cmocka_unit_test_setup_teardown(test_idle_image_upload_is_deleted_after_timeout, begin, end),
		cmocka_unit_test_setup_teardown(test_deleted_volume_export_keeps_its_file_until_task_ends, begin, end),
		cmocka_unit_test_setup_teardown(test_new_user_of_same_name_gets_no_transfers_of_deleted_one, begin,
						end),
		cmocka_unit_test(test_upload_finishing_after_api_shutdown_does_not_crash_clusterd),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
