/* Projects, quotas and the right 'limits', case by case. test_project_isolation.c has the property. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "tests/unit/large_cluster.h"
#include "tests/unit/project_world.h"

#define MINE(body, more) "{'" body "': {'domain': 'mine'" more "}}"
#define DESTROY MINE("domain_goal", ", 'goal': 'stopped', 'how': 'destroy'")
#define EDIT(seen, spec) MINE("domain_edit", ", 'seen': {" seen "}, 'spec': {" spec "}")
#define SET_QUOTA(resource, limit) SET_SHOP(", 'quotas': [" QUOTA(resource, limit) "]")
#define REVERT(name) MINE("snapshot_revert", ", 'name': '" name "', 'force': true")
#define POLICY(more) MINE("ha_set", ", 'policy': {'ready_s': 120, " more "}")
#define LIMIT_DISK MINE("domain_change", ", 'limit_disk': {'vdev': 'xvda', 'limits': {'iops': 50}}")
#define ADD_DISK_LATER                                                                                                 \
	EDIT("'disks': [" DISK("mine") "]",                                                                            \
	     "'disks': [" DISK("mine") ", {'vdev': 'xvdb', 'pool': 'vms', 'volume': 'data'}]")

static struct fixture world, *f = &world;

static int setup(void **state)
{
	world_start(f);
	return 0;
}

static int teardown(void **state)
{
	fixture_end(f);
	return 0;
}

static uint64_t used(enum quota_resource r)
{
	return model_project_usage(&f->m, SHOP).of[r];
}

static int query_status(const char *user, const char *query)
{
	Gantry__CtlMessage *m = world_parse(query, &gantry__ctl_message__descriptor);
	int status = world_authorize(f, user, m, &(struct err){0});

	gantry__ctl_message__free_unpacked(m, NULL);
	return status;
}

static void test_quota_never_refuses_failover_drain_or_backup_plan(void **state)
{
	world_run(f, "root",
		  SET_SHOP(", 'quotas': [" QUOTA("vcpus", "0") ", " QUOTA("storage", "0") ", " QUOTA("backups",
												     "0") "]"));
	world_expect(f, "anna", "quota for backups", MINE("backup_create", ""));
	fixture_ok(f, "{'backup_plan_set': {'plan': {'name': 'p', 'who': ['@all'], 'at_minutes': [1], 'repository': "
		      "'nas'}}}");
	fixture_ok(
		f,
		"{'epoch': 1, 'backup_create': {'domain': 'mine', 'repository': 'nas', 'plan': 'p', 'planned_ms': 9}}");
	world_advance(f);
	fixture_ok(f, "{'epoch_start': {'epoch': 1, 'leader': 2, 'synced': [2, 3]}}");
	fixture_ok(f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(f, "{'fence_confirm': {'host': 'hostA'}}");
	fixture_ok(f, "{'epoch': 1, 'domain_place': {'uuid': '" UUID(
			      1) "', 'host': 'hostB', 'generation': 2, 'confirmation': 'off'}}");
	world_advance(f);
	assert_int_equal(model_domain(&f->m, "mine")->state, DOM(RUNNING));
	world_expect(f, "anna", "quota for storage", MINE("domain_save", ""));
	fixture_ok(f, "{'host_mode': {'host': 'hostB', 'mode': 'draining', 'drain': {'may_stop': true}}}");
	fixture_ok(f, "{'epoch': 1, 'domain_save': {'domain': 'mine', 'host_stops': true}}");
}

static void test_project_over_lowered_quota_can_shrink_and_restart(void **state)
{
	world_run(f, "anna", EDIT("'max_vcpus': 1", "'max_vcpus': 4"));
	assert_int_equal(used(QUOTA_VCPUS), 4);
	world_run(f, "root", SET_QUOTA("vcpus", "1"));
	world_run(f, "anna", DESTROY);
	world_run(f, "anna", EDIT("'max_vcpus': 4", "'max_vcpus': 2"));
	world_expect(f, "anna", "it uses 2 of 1, and this needs 1 more", EDIT("'max_vcpus': 2", "'max_vcpus': 3"));
	world_run(f, "anna", CREATE_VOLUME("data", MIB_64));
	world_run(f, "anna", MINE("domain_start", ""));
}

static void test_revert_cannot_regain_what_was_given_back(void **state)
{
	world_run(f, "anna", DESTROY);
	world_run(f, "anna", MINE("snapshot_create", ", 'name': 'small'"));
	world_run(f, "anna", EDIT("'max_vcpus': 1", "'max_vcpus': 2"));
	world_run(f, "anna", "{'volume_resize': {'pool': 'vms', 'name': 'mine', 'size_bytes': " MIB_256 "}}");
	world_run(f, "anna", MINE("domain_start", ""));
	world_run(f, "anna", MINE("snapshot_create", ", 'name': 'large', 'memory': true"));
	world_run(f, "anna", EDIT("'max_vcpus': 2", "'max_vcpus': 1"));
	world_run(f, "anna", REVERT("small"));
	assert_int_equal(used(QUOTA_STORAGE), (256 + 64) << 20);
	world_run(f, "root", SET_QUOTA("vcpus", "1"));
	world_expect(f, "anna", "quota for vcpus", REVERT("large"));
	world_run(f, "root", SET_QUOTA("vcpus", "2"));
	world_expect(f, "anna", NULL, REVERT("large"));
	world_expect(f, "anna", "quota for vcpus", CREATE("new", UUID(5), ""));
}

static void test_image_larger_than_memory_counts_with_its_size(void **state)
{
	uint64_t before = used(QUOTA_STORAGE);

	fixture_ok(f, MINE("snapshot_create", ", 'name': 'busy', 'memory': true"));
	fixture_okf(f, "{'image_report': {'task_id': %u, 'host': 'hostA', 'ok': true, 'size_bytes': %u}}",
		    (unsigned)model_domain(&f->m, "mine")->task_id, 150u << 20);
	assert_int_equal(used(QUOTA_STORAGE), before + (150 << 20));
}

static void test_import_of_unknown_size_reserves_rest_of_quota(void **state)
{
	world_run(f, "root", SET_QUOTA("storage", MIB_256));
	fixture_ok(f, "{'project_id': 1, 'volume_create': {'volume': " NEW_VOLUME(
			      "image", ", 'file': {'path': '/proc/9/fd/9'}") "}}");
	assert_int_equal(model_volume(&f->m, "vms", "image")->max_size_bytes, 192 << 20);
	world_expect(f, "anna", "quota for storage", CREATE_VOLUME("data", "512"));
	world_advance(f);
	world_run(f, "anna", CREATE_VOLUME("data", "512"));
}

static void test_project_without_quotas_gets_only_share_of_cluster_limits(void **state)
{
	assert_int_equal(model_check_quotas(&f->m, SHOP, &(struct quota_amounts){.of[QUOTA_MEMORY] = INT64_MAX}, NULL),
			 0);
	assert_true(model_check_quotas(&f->m, SHOP,
				       &(struct quota_amounts){.of[QUOTA_USER_DATA] = LIMIT_USER_DATA_BYTES / 2},
				       NULL) < 0);
	assert_true(model_check_quotas(&f->m, SHOP, &(struct quota_amounts){.of[QUOTA_SNAPSHOTS] = LIMIT_SNAPSHOTS / 2},
				       NULL) < 0);
}

static void test_backups_of_deleted_domain_stay_with_its_project(void **state)
{
	const char *show = "{'repository_request': {'verb': 'show', 'repository': 'nas', 'uuid': '" UUID(1) "'}}";

	world_run(f, "anna", MINE("backup_create", ""));
	world_run(f, "anna", DESTROY);
	world_run(f, "anna", MINE("domain_undefine", ""));
	assert_int_equal(used(QUOTA_BACKUPS), 1);
	assert_int_equal(query_status("anna", show), 0);
	assert_int_equal(query_status("bert", show), STATUS(NO_SUCH));
	world_expect(f, "bert", "no backup", RESTORE("got", UUID(5), UUID(1), ""));
	world_expect(f, "bert", "another project", CREATE("got", UUID(1), ""));
	world_run(f, "root", RESTORE("mine", UUID(1), UUID(1), ""));
	assert_int_equal(used(QUOTA_DOMAINS), 1);
	assert_int_equal(used(QUOTA_BACKUPS), 1);
	world_run(f, "anna", MINE("domain_undefine", ""));
	fixture_ok(f, "{'backup_counted': {'uuid': '" UUID(1) "', 'repository': 'nas', 'kept': 0}}");
	assert_int_equal(f->m.state->n_deleted_domains, 0);
}

static void test_restore_avoids_volume_name_that_another_project_has_taken(void **state)
{
	world_run(f, "bert", CREATE_VOLUME("back", MIB_64));
	world_run(f, "anna", CREATE_VOLUME("back-2", MIB_64));
	world_run(f, "anna", RESTORE("copy", UUID(5), UUID(1), ""));
	assert_string_equal(model_domain(&f->m, "copy")->spec->disks[0]->volume, "back-3");
}

static void test_restore_gets_limits_that_were_set_after_the_backup(void **state)
{
	world_run(f, "anna", MINE("backup_create", ""));
	world_run(f, "anna", DESTROY);
	world_run(f, "root", POLICY("'priority': 50"));
	world_run(f, "root", EDIT("", "'cpu_weight': 300"));
	world_run(f, "anna", MINE("domain_undefine", ""));
	/* clang-format off */
	world_run(f, "anna", "{'backup_restore': {'policy': {'priority': 200}, "
		"'spec': " SPEC("mine", UUID(1), ", 'cpu_weight': 999, 'cpus': ['0'], 'disks': [" DISK("back") "]") ", "
		"'volumes': [" NEW_VOLUME("back", FROM_BACKUP(UUID(1))) "]}}");
	/* clang-format on */
	assert_int_equal(model_domain(&f->m, "mine")->policy->priority, 50);
	assert_int_equal(model_domain(&f->m, "mine")->spec->cpu_weight, 300);
	assert_int_equal(model_domain(&f->m, "mine")->spec->n_cpus, 0);
}

static void test_migration_of_tenant_cannot_be_throttled_or_pose_as_drain(void **state)
{
	const char *slow =
		"{'propose': {'command': " MINE("migrate_start", ", 'options': {'bandwidth_bytes_per_s': 1}") "}}";

	world_expect(f, "anna", "'hosts'", MINE("migrate_start", ", 'drain': true"));
	world_expect(f, "anna", "'hosts'", MINE("migrate_start", ", 'evacuation': true"));
	assert_int_equal(query_status("anna", slow), STATUS(PERMISSION));
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'operator'}}}");
	assert_int_equal(query_status("anna", slow), 0);
}

/* Adds the domains vm10 to vm15 to anna's project, and migrates them from hostA. Returns the first one's task. */
static const Gantry__Task *migrate_six_domains(const char *user, const char *token)
{
	for (unsigned n = 10; n < 16; n++) {
		fixture_running_domain(f, n, 1, "hostA", "");
		fixture_okf(f, "{'project_assign': {'project': 'shop', 'domain': 'vm%u'}}", n);
		fixture_okf(f, "{'by': {'user': '%s', 'token': '%s'}, 'migrate_start': {'domain': 'vm%u'}}", user,
			    token, n);
	}
	return model_domain_task(&f->m, model_domain(&f->m, "vm10"));
}

static bool is_migrating(const char *domain)
{
	const Gantry__Task *task = model_domain_task(&f->m, model_domain(&f->m, domain));

	return task && !model__migration_is_queued(task);
}

static void test_project_gets_half_of_the_migration_slots(void **state)
{
	const Gantry__Task *first = migrate_six_domains("anna", "t");

	assert_true(is_migrating("vm10") && !is_migrating("vm11"));
	fixture_ok(f, "{'by': {'user': 'bert', 'token': 't'}, 'migrate_start': {'domain': 'victim'}}");
	assert_true(is_migrating("victim"));
	assert_int_equal(fixture_set(f, "migration-concurrent", "4"), 0);
	assert_true(is_migrating("vm11") && !is_migrating("vm12"));
	fixture_okf(f, "{'migrate_abort': {'task_id': %u, 'reason': 'test'}}", (unsigned)first->id);
	assert_true(is_migrating("vm12") && !is_migrating("vm13"));
}

static void test_project_can_use_the_only_migration_slot(void **state)
{
	assert_int_equal(fixture_set(f, "migration-concurrent", "1"), 0);
	migrate_six_domains("anna", "t");
	assert_true(is_migrating("vm10"));
}

static void test_root_migrates_domains_of_a_project_in_all_slots(void **state)
{
	migrate_six_domains("root", "");
	assert_true(is_migrating("vm11"));
}

static void test_cluster_operator_migrates_domains_of_a_project_in_all_slots(void **state)
{
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'operator'}}}");
	migrate_six_domains("anna", "t");
	assert_true(is_migrating("vm11"));
}

static void test_queued_migrations_of_a_project_do_not_hold_up_a_drain(void **state)
{
	struct large leader = {.mgr = manager_new(), .now_ms = 1000000};

	world_run(f, "anna", DESTROY);
	migrate_six_domains("anna", "t");
	fixture_ok(f, "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {}}}");
	leader.f = *f;
	leader.f.m.own_host = "hostA";
	large_members(&leader, SIZE_MAX);
	large_settle(&leader);
	manager_free(leader.mgr);
	goals_sent_clear(&leader.goals);
	*f = leader.f;
	assert_true(is_migrating("victim") && !is_migrating("vm11"));
	/* The drain now waits only for the project's migrations, which get its slot. */
	world_advance_domain(f, model_domain(&f->m, "victim"));
	assert_true(is_migrating("vm11"));
}

static void test_naming_own_domain_gives_no_right_of_the_cluster(void **state)
{
	assert_int_equal(
		query_status("anna",
			     "{'repository_request': {'verb': 'probe', 'repository': 'nas', 'domain': 'mine'}}"),
		STATUS(PERMISSION));
}

static void test_revert_does_not_bring_back_network_that_was_taken_away(void **state)
{
	world_run(f, "root", MINE("domain_change", ", 'attach_nic': " NIC(5, "victim")));
	world_run(f, "anna", MINE("snapshot_create", ", 'name': 's', 'memory': true"));
	world_run(f, "anna", REVERT("s"));
	world_run(f, "root", MINE("domain_change", ", 'detach_nic': '1'"));
	world_expect(f, "anna", "no longer has", REVERT("s"));
	world_run(f, "root", REVERT("s"));
}

static void test_pending_edit_does_not_undo_detach_or_disk_limit(void **state)
{
	world_run(f, "anna", CREATE_VOLUME("data", MIB_64));
	world_run(f, "anna", ADD_DISK_LATER);
	world_run(f, "anna",
		  EDIT("'nics': [" NIC(1, "lan") "]",
		       "'nics': [{'mac': '00:16:3e:00:00:01', 'bridge': 'lan', 'mtu': 1400}]"));
	world_run(f, "root", MINE("domain_change", ", 'detach_nic': '0'"));
	world_run(f, "root", LIMIT_DISK);
	world_run(f, "anna", DESTROY);
	assert_int_equal(model_domain(&f->m, "mine")->spec->n_disks, 2);
	assert_int_equal(model_domain(&f->m, "mine")->spec->n_nics, 0);
	assert_non_null(model_domain(&f->m, "mine")->spec->disks[0]->limits);
}

static void test_pending_edit_does_not_capture_later_volume_of_another_project(void **state)
{
	world_run(f, "anna", CREATE_VOLUME("data", MIB_64));
	world_run(f, "anna", ADD_DISK_LATER);
	world_expect(f, "anna", "at its next start", "{'volume_delete': {'pool': 'vms', 'name': 'data'}}");
	/* As if it had been lost with a host. */
	pb_set_string(&model_volume(&f->m, "vms", "data")->name, "data0");
	world_expect(f, "bert", "still in use", CREATE_VOLUME("data", MIB_64));
}

static void test_delayed_request_does_not_hit_namesake_of_another_project(void **state)
{
	const char *delete = "{'volume_delete': {'pool': 'vms', 'name': 'data'}}";
	Gantry__CtlMessage *late = world_proposal(delete);

	world_run(f, "anna", CREATE_VOLUME("data", MIB_64));
	assert_int_equal(world_authorize(f, "anna", late, &(struct err){0}), 0);
	world_run(f, "anna", delete);
	world_run(f, "bert", CREATE_VOLUME("data", MIB_64));
	assert_int_equal(fixture_apply(f, late->propose->command), STATUS(NO_SUCH));
	gantry__ctl_message__free_unpacked(late, NULL);
}

static void test_history_and_reasons_do_not_show_other_projects(void **state)
{
	world_run(f, "bert", CREATE("secret", UUID(5), ""));
	world_run(f, "bert", "{'domain_rename': {'domain': 'secret', 'name': 'web'}}");
	world_run(f, "bert", "{'domain_undefine': {'domain': 'web'}}");
	world_run(f, "anna", CREATE("web", UUID(6), ""));
	assert_true(world_shows(f, "bert", "secret was renamed to web"));
	assert_false(world_shows(f, "anna", "secret"));
	fixture_ok(f,
		   "{'domain_evict': {'uuid': '" UUID(
			   1) "', 'generation': 1, 'host': 'hostA', 'reason': 'preempted by \\u0027victim\\u0027'}}");
	assert_true(world_shows(f, "anna", "preempted by"));
	assert_false(world_shows(f, "anna", "victim"));
}

static void test_tenant_sees_events_about_replicas_of_own_volume(void **state)
{
	const Gantry__Volume *v;

	fixture_ok(f, "{'pool_create': {'pool': {'name': 'safe', 'target': '/safe', 'replicas': 2}}}");
	world_run(f, "root",
		  "{'volume_create': {'volume': {'pool': 'safe', 'name': 'data', 'host': 'hostA', 'size_bytes': " MIB_64
		  "}}}");
	v = model_volume(&f->m, "safe", "data");
	fixture_ok(f, "{'project_assign': {'project': 'shop', 'volume': 'safe/data'}}");
	fixture_okf(f,
		    "{'epoch': 1, 'replica_place': {'pool': 'safe', 'volume': 'data', 'host': 'hostC', 'instead_of': "
		    "'%s'}}",
		    v->replica ? v->replica->host : "");
	fixture_okf(
		f,
		"{'volume_report': {'pool': 'safe', 'name': 'data', 'host': 'hostC', 'task_id': %u, 'reason': 'test'}}",
		(unsigned)v->replica->id);
	assert_true(world_shows(f, "anna", "replica-placed") && world_shows(f, "anna", "replica-failed"));
	assert_false(world_shows(f, "bert", "safe/data"));
}

static void test_priority_and_limits_need_their_own_right(void **state)
{
	static const char *const commands[] = {
		POLICY("'priority': 255"),
		POLICY("'priority': 100, 'order': 1"),
		POLICY("'priority': 100, 'ready_by': 'port', 'ready_address': '10.0.0.1', 'ready_port': 22"),
		MINE("domain_edit", ", 'seen': {}, 'spec': {}, 'policy': {'priority': 255}"),
		RESTORE("back", UUID(5), UUID(1), ", 'policy': {'priority': 255}"),
		EDIT("", "'cpu_weight': 999"),
		EDIT("", "'video_memory_mib': 512"),
		CREATE("new", UUID(6), ", 'video_memory_mib': 512"),
		EDIT("'cap_percent': 10", ""),
		EDIT("'nics': [{'rate_bytes_per_interval': 9}]", ""),
		EDIT("'disks': [{'vdev': 'xvda', 'limits': {'iops': 50}}]", "'disks': [" DISK("mine") "]"),
		CREATE("new", UUID(6), ", 'cpus': ['0']"),
		MINE("domain_change", ", 'limit_disk': {'vdev': 'xvda'}"),
		MINE("domain_change", ", 'detach_disk': 'xvda'"),
	};

	world_run(f, "root", LIMIT_DISK);
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		world_expect(f, "anna", "'limits'", commands[i]);
	world_run(f, "anna", POLICY("'priority': 100, 'restarts': 9"));
	fixture_ok(f, "{'role_create': {'role': {'name': 'tuner', 'rights': ['limits']}}}");
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'grant': {'role': 'tuner'}}}");
	world_run(f, "anna", commands[0]);
}

static void test_assigned_domain_takes_volumes_and_snapshots_along(void **state)
{
	const char *assign = "{'project_assign': {'project': 'shop', 'domain': 'victim'}}";

	world_run(f, "bert", "{'snapshot_create': {'domain': 'victim', 'name': 's', 'memory': true}}");
	world_expect(f, "root", "is used by domain", "{'project_assign': {'project': 'shop', 'volume': 'vms/victim'}}");
	world_run(f, "root", SET_QUOTA("snapshots", "0"));
	world_expect(f, "root", "quota for snapshots", assign);
	world_run(f, "root", SET_SHOP(""));
	world_expect(f, "root", "still has domains", "{'project_delete': {'name': 'secret'}}");
	world_run(f, "root", assign);
	assert_int_equal(used(QUOTA_STORAGE), 192 << 20);
	world_expect(f, "bert", "no domain", "{'domain_start': {'domain': 'victim'}}");
	world_run(f, "root", "{'project_delete': {'name': 'secret'}}");
	assert_int_equal(access_find_user(&f->m, "bert")->n_grants, 0);
}

static void test_project_survives_renames_and_inherits_no_namesakes(void **state)
{
	world_run(f, "root",
		  "{'project_create': {'change': true, 'project': {'id': 1, 'name': 'store', 'pools': ['local'], "
		  "'templates': ['base']}}}");
	world_run(f, "anna", DESTROY);
	world_run(f, "root", "{'domain_rename': {'domain': 'base', 'name': 'debian'}}");
	world_run(f, "root", "{'pool_delete': {'name': 'local'}}");
	assert_string_equal(project_by_id(f->m.state, SHOP)->templates[0], "debian");
	assert_int_equal(project_by_id(f->m.state, SHOP)->n_pools, 0);
}

static void test_user_of_two_projects_has_to_choose_and_cannot_mix_them(void **state)
{
	fixture_ok(f, "{'grant_set': {'user': 'anna', 'project': 'secret', 'grant': {'role': 'admin'}}}");
	world_expect(f, "anna", "--project", CREATE_VOLUME("data", MIB_64));
	world_run(f, "bert", CREATE_VOLUME("data", MIB_64));
	world_expect(f, "anna", "not in the domain's project", ADD_DISK_LATER);
	world_expect(f, "anna", "no network", MINE("domain_change", ", 'attach_nic': " NIC(5, "victim")));
	world_expect(f, "anna", "PROJECT --networks", MINE("domain_change", ", 'attach_nic': " NIC(5, "")));
	assert_int_equal(query_status("bert", "{'project': 'shop', 'upload_begin': {'pool': 'vms'}}"), STATUS(NO_SUCH));
}

static void test_groups_get_project_roles_only_from_their_own_kind_of_login(void **state)
{
	const char *groups = "['pam:devs', 'devs']";

	fixture_ok(f, "{'grant_set': {'group': 'pam:devs', 'project': 'shop', 'grant': {'role': 'admin'}}}");
	fixture_ok(f, "{'grant_set': {'group': 'devs', 'project': 'secret', 'grant': {'role': 'admin'}}}");
	fixture_ok(f, "{'oidc_set': {'provider': {'issuer': 'https://idp', 'client_id': 'c'}}}");
	fixture_okf(f, "{'oidc_user_admit': {'issuer': 'https://idp', 'subject': 's', 'name': 'olga', 'groups': %s}}",
		    groups);
	assert_true(world_shows(f, "olga", "victim") && !world_shows(f, "olga", "mine"));
	fixture_ok(f, "{'user_set': {'name': 'paul', 'is_new': true, 'password_hash': '" CREDENTIAL_BY_PAM "'}}");
	for (int login = 0; login < 2; login++) {
		fixture_okf(f,
			    "{'token_create': {'token': {'name': 't%d', 'user': 'paul', 'session': true, 'hash': "
			    "'%064d'}, 'valid_ms': 9, 'pam_groups': %s}}",
			    login, login, login ? "[]" : groups);
		assert_int_equal(world_shows(f, "paul", "mine"), !login);
		assert_false(world_shows(f, "paul", "victim"));
	}
}

static void add_carl(const char *scope)
{
	_cleanup_free_ char *grant = str_printf("{'grant_set': {'user': 'carl', %s}}", scope);

	world_run(f, "root", "{'user_set': {'name': 'carl', 'is_new': true}}");
	world_run(f, "root", grant);
}

static void test_role_on_pool_does_not_cover_domain_with_only_an_empty_drive(void **state)
{
	add_carl("'grant': {'role': 'admin', 'pool': 'local'}");
	world_run(f, "bert",
		  CREATE("live", UUID(5),
			 ", 'disks': [{'vdev': 'hdc', 'cdrom': true, 'readonly': true, 'empty': true}]"));
	world_expect(f, "carl", "no domain", "{'domain_undefine': {'domain': 'live'}}");
}

static void test_roles_end_with_their_pool_or_network(void **state)
{
	world_run(f, "root", "{'pool_create': {'pool': {'name': 'tmp', 'target': '/tmp', 'shared': true}}}");
	world_run(f, "root", "{'network_create': {'network': {'name': 'tmp', 'type': 'bridge', 'bridge': 'br5'}}}");
	add_carl("'grant': {'role': 'admin', 'pool': 'tmp'}");
	world_run(f, "root", "{'grant_set': {'user': 'carl', 'grant': {'role': 'admin', 'network': 'tmp'}}}");
	world_run(f, "root", "{'grant_set': {'group': 'ops', 'grant': {'role': 'admin', 'network': 'tmp'}}}");
	world_run(f, "root", "{'pool_delete': {'name': 'tmp'}}");
	assert_int_equal(access_find_user(&f->m, "carl")->n_grants, 1);
	assert_int_equal(f->m.state->access->n_group_grants, 1);
	world_run(f, "root", "{'network_delete': {'name': 'tmp'}}");
	assert_int_equal(access_find_user(&f->m, "carl")->n_grants, 0);
	assert_int_equal(f->m.state->access->n_group_grants, 0);
}

static void test_rename_does_not_reveal_events_of_former_namesake(void **state)
{
	world_run(f, "root", CREATE("payroll", UUID(5), ""));
	world_run(f, "root", CREATE("toy", UUID(6), ""));
	world_run(f, "root", "{'domain_rename': {'domain': 'payroll', 'name': 'hr'}}");
	add_carl("'domain': 'toy', 'grant': {'role': 'admin'}");
	world_run(f, "carl", "{'domain_rename': {'domain': 'toy', 'name': 'payroll'}}");
	assert_true(world_shows(f, "carl", "toy was renamed"));
	assert_false(world_shows(f, "carl", "payroll was created"));
}

static void test_moved_volume_keeps_counting_with_its_largest_size(void **state)
{
	world_run(f, "root", "{'pool_create': {'pool': {'name': 'two', 'target': '/two', 'shared': true}}}");
	world_run(f, "anna", DESTROY);
	world_run(f, "anna", MINE("snapshot_create", ", 'name': 'small'"));
	world_run(f, "anna", "{'volume_resize': {'pool': 'vms', 'name': 'mine', 'size_bytes': " MIB_256 "}}");
	world_run(f, "anna", MINE("snapshot_create", ", 'name': 'big'"));
	world_run(f, "anna", REVERT("small"));
	world_run(f, "root", "{'volume_move': {'pool': 'vms', 'name': 'mine', 'to': 'two'}}");
	assert_null(model_volume(&f->m, "vms", "mine"));
	assert_int_equal(used(QUOTA_STORAGE), 256 << 20);
}

static void test_pending_removal_of_disk_does_not_help_to_remove_its_limit(void **state)
{
	world_run(f, "anna", EDIT("'disks': [" DISK("mine") "]", ""));
	world_run(f, "root", LIMIT_DISK);
	world_expect(f, "anna", "limits", EDIT("", "'disks': [" DISK("mine") "]"));
}

static void test_clone_needs_right_to_network_of_pending_edit(void **state)
{
	world_run(f, "root", EDIT("'nics': [" NIC(1, "lan") "]", "'nics': [" NIC(8, "victim") "]"));
	world_run(f, "anna", MINE("domain_save", ""));
	world_expect(f, "anna", "no network",
		     "{'domain_clone': {'source': 'mine', 'clones': [" SPEC("copy", UUID(8),
									    ", 'nics': [" NIC(8, "victim") "]") "]}}");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_quota_never_refuses_failover_drain_or_backup_plan),
		TEST(test_project_over_lowered_quota_can_shrink_and_restart),
		TEST(test_revert_cannot_regain_what_was_given_back),
		TEST(test_image_larger_than_memory_counts_with_its_size),
		TEST(test_import_of_unknown_size_reserves_rest_of_quota),
		TEST(test_project_without_quotas_gets_only_share_of_cluster_limits),
		TEST(test_backups_of_deleted_domain_stay_with_its_project),
		TEST(test_restore_avoids_volume_name_that_another_project_has_taken),
		TEST(test_restore_gets_limits_that_were_set_after_the_backup),
		TEST(test_migration_of_tenant_cannot_be_throttled_or_pose_as_drain),
		TEST(test_project_gets_half_of_the_migration_slots),
		TEST(test_project_can_use_the_only_migration_slot),
		TEST(test_root_migrates_domains_of_a_project_in_all_slots),
		TEST(test_cluster_operator_migrates_domains_of_a_project_in_all_slots),
		TEST(test_queued_migrations_of_a_project_do_not_hold_up_a_drain),
		TEST(test_naming_own_domain_gives_no_right_of_the_cluster),
		TEST(test_revert_does_not_bring_back_network_that_was_taken_away),
		TEST(test_pending_edit_does_not_undo_detach_or_disk_limit),
		TEST(test_pending_edit_does_not_capture_later_volume_of_another_project),
		TEST(test_delayed_request_does_not_hit_namesake_of_another_project),
		TEST(test_history_and_reasons_do_not_show_other_projects),
		TEST(test_tenant_sees_events_about_replicas_of_own_volume),
		TEST(test_priority_and_limits_need_their_own_right),
		TEST(test_assigned_domain_takes_volumes_and_snapshots_along),
		TEST(test_project_survives_renames_and_inherits_no_namesakes),
		TEST(test_user_of_two_projects_has_to_choose_and_cannot_mix_them),
		TEST(test_groups_get_project_roles_only_from_their_own_kind_of_login),
		TEST(test_role_on_pool_does_not_cover_domain_with_only_an_empty_drive),
		TEST(test_roles_end_with_their_pool_or_network),
		TEST(test_rename_does_not_reveal_events_of_former_namesake),
		TEST(test_moved_volume_keeps_counting_with_its_largest_size),
		TEST(test_pending_removal_of_disk_does_not_help_to_remove_its_limit),
		TEST(test_clone_needs_right_to_network_of_pending_edit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
