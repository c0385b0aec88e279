/* Users, roles and tokens: rights, and which objects a user can see. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/access/access_view.h"
#include "clusterd/core/model/model_commands.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define HASH "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static const char *const uuids[] = {"11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"};

/* web1 has its disk in the pool vms, db1 in the pool fast. anna has nothing yet. */
static void start(struct fixture *f)
{
	static const char *const names[] = {"web1", "db1"}, *const pools[] = {"vms", "fast"};

	fixture_start(f);
	fixture_three_hosts(f);
	for (int i = 0; i < 2; i++) {
		char *pool =
			str_printf("{'pool_create': {'pool': {'name': '%s', 'type': 'dir', 'target': '/%s', 'shared': "
				   "true}}}",
				   pools[i], pools[i]);
		char *volume =
			str_printf("{'volume_create': {'volume': {'pool': '%s', 'name': 'disk', 'format': 'raw', "
				   "'size_bytes': 1048576, 'host': 'hostA'}}}",
				   pools[i]);
		char *domain = str_printf("{'domain_create': {'spec': {'name': '%s', 'uuid': '%s', 'memory_bytes': "
					  "134217728, 'max_memory_bytes': 134217728, 'vcpus': 1, 'max_vcpus': 1, "
					  "'disks': [{'vdev': 'xvda', 'pool': '%s', 'volume': 'disk'}]}}}",
					  names[i], uuids[i], pools[i]);
		fixture_ok(f, pool);
		fixture_ok(f, volume);
		uint64_t task = f->result->task_id;
		char *done = str_printf("{'volume_report': {'pool': '%s', 'name': 'disk', 'host': 'hostA', 'task_id': "
					"%llu, 'ok': true}}",
					pools[i], (unsigned long long)task);
		fixture_ok(f, done);
		fixture_ok(f, domain);
		free(pool);
		free(volume);
		free(done);
		free(domain);
	}
	fixture_ok(f, "{'user_set': {'name': 'anna', 'is_new': true}}");
}

/* What clusterd would say to anna: 0, or the status. text may be NULL. */
static int check_access(struct fixture *f, const char *command, const char *text)
{
	char *copy = str_dup(command);
	struct err err = {0};

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json_t *json = fixture_json(copy);
	Gantry__Command *c = fixture_message(json, &gantry__command__descriptor);
	int rc = access_check_command(&f->m, access_find_user(&f->m, "anna"), c, &err);

	if (text && !strstr(err.text, text))
		fail_msg("'%s' is not in: %s", text, err.text);
	gantry__command__free_unpacked(c, NULL);
	json_decref(json);
	free(copy);
	return rc ? err.status : 0;
}

#define START_WEB "{'domain_start': {'domain': 'web1'}}"
#define START_DB "{'domain_start': {'domain': 'db1'}}"
#define GRANT(role, where) "{'grant_set': {'user': 'anna', 'grant': {'role': '" role "'" where "}}}"

static void test_every_user_command_requires_permission(void **state)
{
	const ProtobufCMessageDescriptor *d = &gantry__command__descriptor;

	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];
		Gantry__Command c = GANTRY__COMMAND__INIT;
		struct access_object on;
		const struct command_row *row;

		if (!(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
			continue;
		ProtobufCMessage *body = mem_alloc(((const ProtobufCMessageDescriptor *)f->descriptor)->sizeof_message);
		protobuf_c_message_init(f->descriptor, body);
		c.body_case = (Gantry__Command__BodyCase)f->id;
		c.domain_start = (Gantry__CmdDomainStart *)body;
		row = command_lookup(c.body_case);
		if ((access_right_for_command(&c, &on) != RIGHT_NONE) != !!(row->by & BY_USER))
			fail_msg("%s: its row in access_commands.c does not fit who proposes it", f->name);
		protobuf_c_message_free_unpacked(body, NULL);
	}
}

static void test_user_without_role_sees_no_objects(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(check_access(&f, START_WEB, "no domain 'web1'"), STATUS(NO_SUCH));
	assert_int_equal(check_access(&f, "{'rule_delete': {'name': 'x'}}", "'cluster' on the cluster"),
			 STATUS(PERMISSION));
	assert_false(access_user_sees_object(&f.m, access_find_user(&f.m, "anna"), f.m.state->domains[0]));
	assert_true(access_user_sees_object(&f.m, NULL, f.m.state->domains[0]));
	fixture_end(&f);
}

static void test_cluster_wide_role_applies_to_all_objects(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, GRANT("viewer", ""));
	assert_int_equal(check_access(&f, START_WEB, "the right 'operate' on domain 'web1' is missing"),
			 STATUS(PERMISSION));
	fixture_ok(&f, GRANT("operator", ""));
	assert_int_equal(check_access(&f, START_WEB, NULL), 0);
	assert_int_equal(check_access(&f, "{'domain_undefine': {'domain': 'web1'}}", "'create'"), STATUS(PERMISSION));
	fixture_ok(&f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'operator'}, 'take': true}}");
	assert_int_equal(check_access(&f, START_WEB, NULL), STATUS(PERMISSION));
	fixture_ok(&f, GRANT("admin", ""));
	assert_int_equal(check_access(&f, "{'user_delete': {'name': 'anna'}}", NULL), 0);
	fixture_end(&f);
}

/* Nobody learns from a refusal that there is another pool. */
static void test_pool_scoped_role_covers_only_that_pool(void **state)
{
	const Gantry__User *anna;
	struct fixture f;

	start(&f);
	fixture_ok(&f, GRANT("admin", ", 'pool': 'vms'"));
	anna = access_find_user(&f.m, "anna");
	assert_int_equal(check_access(&f, START_WEB, NULL), 0);
	assert_int_equal(check_access(&f, START_DB, "no domain 'db1'"), STATUS(NO_SUCH));
	assert_int_equal(check_access(&f, "{'volume_delete': {'pool': 'fast', 'name': 'disk'}}", "no pool 'fast'"),
			 STATUS(NO_SUCH));
	assert_int_equal(check_access(&f, "{'volume_delete': {'pool': 'none', 'name': 'disk'}}", "no pool 'none'"),
			 STATUS(NO_SUCH));
	assert_true(access_user_sees_object(&f.m, anna, model_pool(&f.m, "vms")));
	assert_false(access_user_sees_object(&f.m, anna, model_pool(&f.m, "fast")));
	assert_false(access_user_sees_object(&f.m, anna, f.m.state->hosts[0]));
	for (size_t i = 0; i < f.m.state->n_events; i++)
		if (access_user_sees_object(&f.m, anna, f.m.state->events[i]) &&
		    strstr(f.m.state->events[i]->text, "fast"))
			fail_msg("%s", f.m.state->events[i]->text);
	fixture_end(&f);
}

/* Who may make domains in a pool does not get at the hosts' own files by them. */
static void test_host_paths_require_cluster_permission(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, GRANT("admin", ", 'pool': 'vms'"));
#define CREATE(more) "{'domain_create': {'spec': {'name': 'x', 'disks': [{'pool': 'vms', 'volume': 'a'}" more "}}}"
	assert_int_equal(check_access(&f, CREATE("]"), NULL), 0);
	assert_int_equal(check_access(&f, CREATE(", {'path': '/dev/sda'}]"), "'create'"), STATUS(PERMISSION));
	assert_int_equal(check_access(&f, CREATE(", {'pool': 'fast', 'volume': 'disk'}]"), "'create'"),
			 STATUS(PERMISSION));
	assert_int_equal(check_access(&f, CREATE("], 'kernel': '/etc/shadow'"), "'cluster'"), STATUS(PERMISSION));
	assert_int_equal(check_access(&f, "{'domain_change': {'domain': 'web1', 'vcpus': 2}}", NULL), 0);
	assert_int_equal(check_access(&f, "{'domain_change': {'domain': 'web1', 'attach_disk': {'path': '/dev/sda'}}}",
				      "'cluster'"),
			 STATUS(PERMISSION));
	assert_int_equal(check_access(&f, "{'domain_save': {'domain': 'web1', 'path': '/etc/passwd'}}", "'cluster'"),
			 STATUS(PERMISSION));
	fixture_end(&f);
}

static void test_reusing_uuid_gives_no_access_to_old_saved_memory(void **state)
{
	static const char create[] = "{'domain_create': {'spec': {'name': 'x', 'uuid': "
				     "'22222222-2222-4222-8222-222222222222', 'disks': [{'pool': 'vms', 'volume': "
				     "'a'}]}}}";
	Gantry__SavedImage *image = PB_NEW(Gantry__SavedImage, gantry__saved_image__init);
	struct fixture f;

	start(&f);
	fixture_ok(&f, GRANT("admin", ", 'pool': 'vms'"));
	fixture_ok(&f, "{'domain_undefine': {'domain': 'db1'}}");
	assert_int_equal(check_access(&f, create, NULL), 0);
	pb_set_string(&image->place, "fast/db1");
	pb_set_string(&image->domain_uuid, uuids[1]);
	image->state = GANTRY__IMAGE_STATE__IMAGE_STATE_READY;
	PB_APPEND(f.m.state, images, image);
	assert_int_equal(check_access(&f, create, "'cluster'"), STATUS(PERMISSION));
	fixture_ok(&f, GRANT("admin", ""));
	assert_int_equal(check_access(&f, create, NULL), 0);
	fixture_end(&f);
}

static void test_roles_can_be_scoped_to_label_or_domain(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, GRANT("operator", ", 'label': 'tier=web'"));
	assert_int_equal(check_access(&f, START_WEB, NULL), STATUS(NO_SUCH));
	fixture_ok(&f, "{'label_set': {'domain': 'web1', 'labels': ['tier=web']}}");
	assert_int_equal(check_access(&f, START_WEB, NULL), 0);
	fixture_ok(&f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'operator'}, 'domain': 'db1'}}");
	assert_int_equal(check_access(&f, START_DB, NULL), 0);
	/* Another one of that name is another domain. */
	fixture_ok(&f, "{'domain_rename': {'domain': 'db1', 'name': 'db2'}}");
	assert_int_equal(check_access(&f, "{'domain_start': {'domain': 'db2'}}", NULL), 0);
	assert_int_equal(check_access(&f, START_DB, NULL), STATUS(NO_SUCH));
	fixture_end(&f);
}

/* A refusal of the model's names whatever it is about. */
static void test_errors_do_not_name_invisible_domains(void **state)
{
	static const char text[] = "domain 'web1': MAC address 00:16:3e:00:00:01 is already used by domain 'db1'";
	struct buf output = {0};
	struct fixture f;
	char *reported;

	start(&f);
	fixture_ok(&f, GRANT("admin", ", 'pool': 'vms'"));
	reported = access_redact_domain_names(&f.m, access_find_user(&f.m, "anna"), text, &output);
	assert_string_equal(reported,
			    "domain 'web1': MAC address 00:16:3e:00:00:01 is already used by domain '(not yours)'");
	free(reported);
	buf_printf(&output, "rename to db1");
	reported = access_redact_domain_names(&f.m, access_find_user(&f.m, "anna"), "domain 'db1' exists already",
					      &output);
	assert_string_equal(reported, "domain 'db1' exists already");
	free(reported);
	buf_free(&output);
	fixture_end(&f);
}

/* All that is in it already may stay, also what only an administrator of the cluster could put into it. */
static void test_editing_domain_cannot_escalate_privileges(void **state)
{
	static const char edit[] =
		"{'domain_edit': {'domain': 'own', 'seen': {'vcpus': 1}, 'spec': {'vcpus': 2, 'kernel': '%s', 'disks': "
		"[{'vdev': '%s', 'path': '/dev/sdx', 'format': '%s'}], 'nics': [{'mac': '00:16:3e:00:00:01', 'bridge': "
		"'%s', 'ip': '%s', 'model': 'e1000'}]}}}";
	static const struct {
		const char *kernel, *vdev, *format, *bridge, *ip;
		int status;
	} edits[] = {
		{"/boot/vmlinuz", "xvda", "raw", "br0", "10.0.0.5", 0},
		{"", "xvdb", "raw", "br0", "10.0.0.5", 0},
		{"/etc/shadow", "xvda", "raw", "br0", "10.0.0.5", STATUS(PERMISSION)},
		/* The guest may have written a file's name into it. */
		{"/boot/vmlinuz", "xvda", "qcow2", "br0", "10.0.0.5", STATUS(PERMISSION)},
		{"/boot/vmlinuz", "xvda", "raw", "br1", "10.0.0.5", STATUS(NO_SUCH)},
		{"/boot/vmlinuz", "xvda", "raw", "br0", "10.0.0.6", STATUS(NO_SUCH)},
	};
	struct fixture f;

	start(&f);
	fixture_ok(&f,
		   "{'domain_create': {'spec': {'name': 'own', 'uuid': '33333333-3333-4333-8333-333333333333', "
		   "'memory_bytes': 134217728, 'max_memory_bytes': 134217728, 'vcpus': 1, 'max_vcpus': 2, 'kernel': "
		   "'/boot/vmlinuz', 'disks': [{'vdev': 'xvda', 'path': '/dev/sdx', 'format': 'raw'}], 'nics': "
		   "[{'mac': '00:16:3e:00:00:01', 'bridge': 'br0', 'ip': '10.0.0.5'}]}}}");
	fixture_ok(&f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'domain': 'own'}}");
	for (size_t i = 0; i < ARRAY_SIZE(edits); i++) {
		char *text =
			str_printf(edit, edits[i].kernel, edits[i].vdev, edits[i].format, edits[i].bridge, edits[i].ip);

		assert_int_equal(check_access(&f, text, NULL), edits[i].status);
		free(text);
	}
	fixture_end(&f);
}

static void test_custom_roles_are_validated_and_enforced(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(BAD_DATA), "no right 'fly'",
			"{'role_create': {'role': {'name': 'x', 'rights': ['fly']}}}");
	fixture_ok(&f, "{'role_create': {'role': {'name': 'starter', 'rights': ['operate']}}}");
	fixture_refused(&f, STATUS(EXISTS), "exists already",
			"{'role_create': {'role': {'name': 'viewer', 'rights': ['view']}}}");
	fixture_ok(&f, GRANT("starter", ""));
	assert_int_equal(check_access(&f, START_WEB, NULL), 0);
	/* Without the right to view, the denial does not reveal the domain. */
	assert_int_equal(check_access(&f, "{'domain_undefine': {'domain': 'web1'}}", NULL), STATUS(NO_SUCH));
	fixture_refused(&f, STATUS(CONSTRAINT), "still granted to user 'anna'", "{'role_delete': {'name': 'starter'}}");
	fixture_refused(&f, STATUS(NO_SUCH), "no role 'pilot'", GRANT("pilot", ""));
	fixture_refused(&f, STATUS(NO_SUCH), "no user 'otto'",
			"{'grant_set': {'user': 'otto', 'grant': {'role': 'viewer'}}}");
	fixture_end(&f);
}

static void test_tokens_expire_and_can_be_deleted(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(NO_SUCH), "no user 'otto'",
			"{'token_create': {'token': {'name': 't', 'user': 'otto', 'hash': '" HASH
			"'}, 'valid_ms': 5000}}");
	fixture_ok(&f,
		   "{'token_create': {'token': {'name': 't', 'user': 'anna', 'hash': '" HASH "'}, 'valid_ms': 5000}}");
	assert_non_null(access_user_by_token(&f.m, HASH, f.time_ms + 4999));
	assert_null(access_user_by_token(&f.m, HASH, f.time_ms + 5000));
	assert_null(access_user_by_token(&f.m, "", f.time_ms));
	fixture_refused(&f, STATUS(EXISTS), "exists already",
			"{'token_create': {'token': {'name': 't', 'user': 'anna', 'hash': '" HASH
			"'}, 'valid_ms': 5000}}");
	fixture_ok(&f, "{'token_delete': {'name': 't'}}");
	assert_null(access_user_by_token(&f.m, HASH, f.time_ms));
	fixture_ok(&f, "{'token_create': {'token': {'name': 's', 'user': 'anna', 'session': true, 'hash': '" HASH
		       "'}, 'valid_ms': 5000}}");
	/* Whoever stole the password is out. */
	fixture_ok(&f, "{'user_set': {'name': 'anna', 'password_hash': 'x'}}");
	assert_null(access_user_by_token(&f.m, HASH, f.time_ms));
	fixture_end(&f);
}

static bool has_right(const Gantry__CtlMe *me, enum right right, const char *kind, const char *name)
{
	bool reported = pb_strings_contain(me->rights, me->n_rights, right_to_string(right));

	for (size_t i = 0; i < me->n_more; i++)
		reported |= strcmp(me->more[i]->kind, kind) == 0 &&
			    pb_strings_contain(me->more[i]->names, me->more[i]->n_names, name) &&
			    pb_strings_contain(me->more[i]->rights, me->more[i]->n_rights, right_to_string(right));
	return reported;
}

static void test_reported_permissions_match_enforced_ones(void **state)
{
	static const char *const grants[] = {"'grant': {'role': 'scraper'}",
					     "'grant': {'role': 'operator', 'label': 'tier=db'}",
					     "'grant': {'role': 'admin', 'pool': 'vms'}",
					     "'grant': {'role': 'viewer'}",
					     "'grant': {'role': 'admin'}, 'domain': 'db1'",
					     "'grant': {'role': 'admin'}"};
	static const struct access_object objects[] = {
		{.domain = "web1"}, {.domain = "db1"}, {.pool = "vms"}, {.pool = "fast"}, {0}};
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'label_set': {'domain': 'db1', 'labels': ['tier=db']}}");
	for (size_t i = 0; i < ARRAY_SIZE(grants); i++) {
		_cleanup_free_ char *grant = str_printf("{'grant_set': {'user': 'anna', %s}}", grants[i]);
		const Gantry__User *anna = access_find_user(&f.m, "anna");
		Gantry__CtlMe *me;

		fixture_ok(&f, grant);
		me = access_view_own_rights(&f.m, anna, f.time_ms);
		for (const struct access_object *on = objects; on < objects + ARRAY_SIZE(objects); on++)
			for (enum right right = 1; right < RIGHTS; right++)
				if (has_right(me, right, on->pool ? "pool" : "domain", on->pool ?: on->domain ?: "") !=
				    (access_check(&f.m, anna, right, on, NULL) == 0))
					fail_msg("after %s: '%s' on object %td", grant, right_to_string(right),
						 on - objects);
		gantry__ctl_me__free_unpacked(me, NULL);
	}
	fixture_end(&f);
}

static void test_permission_list_omits_invisible_domains(void **state)
{
	Gantry__CtlMe *me;
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'label_set': {'domain': 'db1', 'labels': ['tier=db']}}");
	fixture_ok(&f, "{'role_create': {'role': {'name': 'blind', 'rights': ['operate']}}}");
	fixture_ok(&f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'blind', 'label': 'tier=db'}}}");
	me = access_view_own_rights(&f.m, access_find_user(&f.m, "anna"), f.time_ms);
	assert_int_equal(me->n_more, 0);
	gantry__ctl_me__free_unpacked(me, NULL);
	fixture_end(&f);
}

static void test_role_on_a_deleted_domain_can_be_revoked(void **state)
{
	_cleanup_free_ char *take = str_printf(
		"{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'domain': '%s', 'take': true}}", uuids[1]);
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'domain': 'db1'}}");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'db1'}}");
	fixture_ok(&f, take);
	assert_int_equal(access_find_user(&f.m, "anna")->n_grants, 0);
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_user_command_requires_permission),
		cmocka_unit_test(test_user_without_role_sees_no_objects),
		cmocka_unit_test(test_cluster_wide_role_applies_to_all_objects),
		cmocka_unit_test(test_pool_scoped_role_covers_only_that_pool),
		cmocka_unit_test(test_host_paths_require_cluster_permission),
		cmocka_unit_test(test_reusing_uuid_gives_no_access_to_old_saved_memory),
		cmocka_unit_test(test_roles_can_be_scoped_to_label_or_domain),
		cmocka_unit_test(test_errors_do_not_name_invisible_domains),
		cmocka_unit_test(test_editing_domain_cannot_escalate_privileges),
		cmocka_unit_test(test_reported_permissions_match_enforced_ones),
		cmocka_unit_test(test_permission_list_omits_invisible_domains),
		cmocka_unit_test(test_role_on_a_deleted_domain_can_be_revoked),
		cmocka_unit_test(test_custom_roles_are_validated_and_enforced),
		cmocka_unit_test(test_tokens_expire_and_can_be_deleted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
