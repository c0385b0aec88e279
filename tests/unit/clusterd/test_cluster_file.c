/* The file of `cluster export` and `cluster apply`: its changes, its errors with their places, and that applying it
 * twice changes nothing. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "clusterd/cluster_file/cluster_diff.h"
#include "lib/base/limits.h"
#include "lib/cluster/settings.h"
#include "clusterd/cluster_file/cluster_file.h"
#include "clusterctl/commands/cluster/cluster_state.h"
#include "lib/view/ha_policy.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define KEY "3031323334353637383961626364656630313233343536373839616263646566" /* of model_fixture.h */

static int give_secret(void *data, const char *what, const char *how, struct cluster_plan_place at, char **ret,
		       struct err *err)
{
	if (strcmp(how, "file:/none") == 0)
		return err_set(err, ENOENT, "/none cannot be read");
	*ret = strcmp(how, "file:/nas.key") == 0 ? str_dup(KEY) : str_dup(how);
	return 0;
}

static void two_domains(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	for (int i = 1; i <= 2; i++) {
		_cleanup_free_ char *text = str_printf(
			"{'domain_create': {'spec': {'name': 'db%d', 'uuid': '00000000-0000-4000-8000-00000000000%d', "
			"'memory_bytes': 1073741824, 'vcpus': 1}}}",
			i, i);
		fixture_ok(f, text);
	}
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'nfs', 'target': 'nfs://10.0.0.9/vms'}}}");
	fixture_ok(f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2']}}}");
	fixture_ok(f, "{'label_set': {'host': 'hostA', 'labels': ['rack=r1']}}");
	fixture_ok(f, "{'fence_set': {'host': 'hostA', 'devices': [{'agent': 'fence_ipmilan', 'level': 1, 'params': "
		      "[{'key': 'ip', 'value': '10.0.0.1'}, {'key': 'password', 'value': 'pw', 'secret': true}]}]}}");
}

static int read_text(const struct fixture *f, const char *text, struct cluster_plan *plan, struct err *err)
{
	const struct cluster_file file = {.path = "f", .text = text, .len = strlen(text), .secret = give_secret};

	return cluster_file_plan_changes(&file, f->m.state, plan, err);
}

/* "changed setting balance: rules -> even", a line each. */
static char *planned_changes(const struct cluster_plan *plan)
{
	struct buf text = {0};

	for (size_t i = 0; i < plan->n_lines; i++)
		buf_printf(&text, "%s %s: %s -> %s\n", cluster_plan_action_to_string(plan->lines[i].action),
			   plan->lines[i].what, plan->lines[i].from, plan->lines[i].to);
	char *ret = str_dup(text.len ? buf_str(&text) : "");
	buf_free(&text);
	return ret;
}

/* Applies what the file says, as the cluster would. Afterwards it says nothing more. */
static void apply(struct fixture *f, const char *text, const char *want)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	struct cluster_plan plan;
	struct err err = {0};

	if (read_text(f, text, &plan, &err) < 0)
		fail_msg("%s", err.text);
	_cleanup_free_ char *got = planned_changes(&plan);
	assert_string_equal(got, want);
	command.body_case = GANTRY__COMMAND__BODY_CLUSTER_APPLY;
	command.cluster_apply = plan.command;
	if (fixture_apply(f, &command) != 0)
		fail_msg("%s", f->result->text);
	cluster_plan_free_changeset(&plan);
	assert_int_equal(read_text(f, text, &plan, &err), 0);
	_cleanup_free_ char *again = planned_changes(&plan);
	assert_string_equal(again, "");
	assert_int_equal(plan.command->n_changes, 0);
	/* It was exported before, but has nothing to take back. */
	assert_string_equal(plan.late.text, "");
	cluster_plan_free_changeset(&plan);
}

static void test_cluster_apply_changes_only_listed_objects(void **state)
{
	struct fixture f;

	two_domains(&f);
	apply(&f,
	      "cluster: test\nsettings: {balance: even, host-return: 5m, fence-share: 50, balance-never: [db1, "
	      "'@x']}\n",
	      "changed setting balance: rules -> even\nchanged setting host-return: 600s -> 300s\n"
	      "changed setting balance-never:  -> db1,@x\n");
	apply(&f, "pools:\n  vms: {target: nfs://10.0.0.9/other}\n  local: {target: dir:/srv, shared: no}\n",
	      "changed pool vms: nfs://10.0.0.9/vms -> nfs://10.0.0.9/other\nadded pool local:  -> dir:/srv\n");
	apply(&f, "pools:\n", "removed pool local: dir:/srv -> \nremoved pool vms: nfs://10.0.0.9/other -> \n");
	apply(&f,
	      "rules:\n  here: {kind: hosts, hosts: hostA, domains: '@tier=db'}\n"
	      "  dbs: {kind: apart, domains: [db1, db2], soft: yes}\n",
	      "added rule here:  -> hosts hostA for @tier=db\nchanged rule dbs: apart db1, db2 -> apart db1, db2 "
	      "(soft)\n");
	apply(&f, "hosts:\n  hostA:\n    labels: {power: a, row: 2}\n",
	      "added host hostA: label power:  -> a\nadded host hostA: label row:  -> 2\n"
	      "removed host hostA: label rack: r1 -> \n");
	apply(&f, "domains: {db1: {ha: {enabled: no}}}", "changed domain db1: enabled: yes -> no\n");
	assert_false(model_domain(&f.m, "db1")->ha);
	apply(&f, "domains: {db1: {ha: {enabled: yes}}}", "changed domain db1: enabled: no -> yes\n");
	apply(&f, "domains:\n  db1: {labels: {tier: db}, ha: {priority: 200, ready: 'port:10.0.0.5:80', delay: 1m}}\n",
	      "added domain db1: label tier:  -> db\nchanged domain db1: priority: 100 -> 200\n"
	      "changed domain db1: ready: running -> port:10.0.0.5:80\nchanged domain db1: delay: 0s -> 60s\n");
	fixture_end(&f);
}

static void refuse_firewall(const struct fixture *f, const char *text, const char *want)
{
	struct cluster_plan plan;
	struct err err = {0};

	assert_int_equal(read_text(f, text, &plan, &err), -EINVAL);
	if (!strstr(err.text, want))
		fail_msg("%s", err.text);
}

static void test_cluster_apply_diffs_firewall_rules_individually(void **state)
{
	struct fixture f;

	two_domains(&f);
	apply(&f,
	      "firewall:\n  db:\n    for: '@tier=db'\n    allow:\n    - in tcp/5432 from db2: replication\n"
	      "    - out udp/53 to fd00::/8\n  spare:\n",
	      "added rule set db:  -> for @tier=db\nadded rule of set db:  -> in tcp/5432 from db2 (replication)\n"
	      "added rule of set db:  -> out udp/53 to fd00::/8\nadded rule set spare:  -> not in use\n");
	json_t *json = cluster_file_export_config(f.m.state);
	_cleanup_free_ char *exported = json_dumps(json, 0);
	json_decref(json);
	assert_non_null(strstr(exported, "{\"in tcp/5432 from db2\": \"replication\"}"));
	apply(&f, "firewall:\n  db: {for: [db1], allow: [in icmp from any, in tcp/5432 from db2]}\n",
	      "changed rule set db: for @tier=db -> for db1\nremoved rule of set db: out udp/53 to fd00::/8 -> \n"
	      "added rule of set db:  -> in icmp from any\n"
	      "changed rule of set db: in tcp/5432 from db2 (replication) -> in tcp/5432 from db2\n"
	      "removed rule set spare: not in use -> \n");
	assert_int_equal(f.m.state->firewall_sets[0]->rules[1]->id, 1);
	refuse_firewall(&f, "firewall:\n  db:\n    allow:\n    - in tcp/0 from any\n", "f:4:7: invalid ports");
	refuse_firewall(&f, "firewall:\n  db: {allow: [in any from db9]}\n", "f:2:16: no domain 'db9'");
	refuse_firewall(&f, "firewall:\n  db: {allow: in any from any}\n", "expected lines such as");
	refuse_firewall(&f, "firewall:\n  db: {allow: [{in none: a, out none: b}]}\n", "must begin with '- '");
	apply(&f, "firewall:\n", "removed rule set db: for db1 -> \n");
	fixture_end(&f);
}

/* Whatever stands first in the file, and when both go in one. */
static void test_cluster_apply_adds_pool_before_fence_device_that_uses_it(void **state)
{
	struct fixture f;

	two_domains(&f);
	apply(&f,
	      "hosts: {hostB: {fence: [{agent: fence_pool, parameters: {pool: san}}]}}\n"
	      "pools: {vms: {target: nfs://10.0.0.9/other}, san: {target: "
	      "iscsi://10.0.0.8/iqn.2020-01.com.example:a/1}}\n",
	      "added host hostB: fence devices:  -> fence_pool pool=san\n"
	      "changed pool vms: nfs://10.0.0.9/vms -> nfs://10.0.0.9/other\n"
	      "added pool san:  -> iscsi://10.0.0.8/iqn.2020-01.com.example:a/1\n");
	apply(&f, "pools: {vms: {target: nfs://10.0.0.9/other}}\nhosts: {hostB: {fence: []}}\n",
	      "removed pool san: iscsi://10.0.0.8/iqn.2020-01.com.example:a/1 -> \n"
	      "removed host hostB: fence devices: fence_pool pool=san -> \n");
	fixture_end(&f);
}

static void test_cluster_apply_keeps_passwords_or_reads_them_externally(void **state)
{
	struct fixture f;
	const Gantry__Host *h;

	two_domains(&f);
	apply(&f, "hosts: {hostA: {fence: [{agent: fence_ipmilan, parameters: {ip: 10.0.0.2, password: kept}}]}}",
	      "changed host hostA: fence devices: fence_ipmilan ip=10.0.0.1 password=*** -> fence_ipmilan ip=10.0.0.2 "
	      "password=***\n");
	h = model_host(&f.m, "hostA");
	assert_string_equal(h->fence[0]->params[1]->value, "pw");
	apply(&f, "hosts: {hostA: {fence: [{agent: fence_ipmilan, parameters: {ip: 10.0.0.2, password: file:/x}}]}}",
	      "changed host hostA: fence devices: fence_ipmilan ip=10.0.0.2 password=*** -> another password, level or "
	      "order\n");
	assert_string_equal(h->fence[0]->params[1]->value, "file:/x");
	assert_true(h->fence[0]->params[1]->secret);
	apply(&f, "hosts: {hostA: {fence: []}}",
	      "removed host hostA: fence devices: fence_ipmilan ip=10.0.0.2 password=*** -> \n");
	fixture_end(&f);
}

/* The exported text, as it is printed. */
static char *exported(const struct fixture *f)
{
	json_t *json = cluster_file_export_config(f->m.state);
	char *text = json_dumps(json, JSON_INDENT(1));

	json_decref(json);
	return text;
}

#define PDU(ip, timeout)                                                                                               \
	"{'agent': 'fence_apc', 'level': 1, 'timeout_s': " timeout ", 'params': [{'key': 'ip', 'value': '" ip          \
	"'}, {'key': 'password', 'value': 'of " ip "', 'secret': true}]}"

static void test_fence_devices_with_the_same_agent_keep_their_own_passwords(void **state)
{
	struct fixture f;

	two_domains(&f);
	fixture_ok(&f, "{'fence_set': {'host': 'hostA', 'devices': [" PDU("a", "30") ", " PDU("b", "90") "]}}");
	_cleanup_free_ char *text = exported(&f);
	apply(&f, text, "");
	apply(&f,
	      "hosts: {hostA: {fence: [{agent: fence_apc, parameters: {ip: b, password: kept}}, "
	      "{agent: fence_apc, parameters: {ip: a, password: kept}}]}}",
	      "changed host hostA: fence devices: fence_apc ip=a password=*** (timeout 30s) , fence_apc ip=b "
	      "password=*** (timeout 90s) -> fence_apc ip=b password=*** (timeout 90s) + fence_apc ip=a password=*** "
	      "(timeout 30s)\n");
	apply(&f, "hosts: {hostA: {fence: [{agent: fence_apc, parameters: {ip: a, password: kept}}]}}",
	      "removed host hostA: fence devices: fence_apc ip=b password=*** (timeout 90s) + fence_apc ip=a "
	      "password=*** (timeout 30s) -> fence_apc ip=a password=*** (timeout 30s)\n");
	assert_string_equal(model_host(&f.m, "hostA")->fence[0]->params[1]->value, "of a");
	assert_int_equal(model_host(&f.m, "hostA")->fence[0]->timeout_s, 30);
	fixture_end(&f);
}

static void test_cluster_apply_manages_repositories_and_backup_plans(void **state)
{
	const Gantry__Repository *s3;
	struct fixture f;

	two_domains(&f);
	/* Plans may come first in the file. */
	apply(&f,
	      "backup-plans:\n  nightly: {domains: '@all', at: [02:00, 14:30], on: [sat], repository: nas, keep: "
	      "'daily=7'}\n"
	      "repositories:\n  nas: {url: dir:/srv/nas, key: file:/nas.key}\n  off: {url: 's3://x/buck', access-key: "
	      "a, "
	      "secret-key: file:/s, key: file:/nas.key}\n",
	      "added backup plan nightly:  -> @all at 02:00,14:30 on sat to nas, keeps daily=7\n"
	      "added repository nas:  -> dir:/srv/nas\nadded repository off:  -> s3://x/buck access-key=a\n");
	s3 = f.m.state->repositories[1];
	assert_string_equal(s3->secret_key, "file:/s");
	assert_int_equal(s3->key.len, 32);
	apply(&f,
	      "repositories:\n  nas: {url: dir:/srv/nas, key: kept}\n  off: {url: 's3://x/buck', access-key: b, "
	      "secret-key: kept, key: kept, region: eu}\n",
	      "changed repository off: s3://x/buck access-key=a -> s3://x/buck region=eu access-key=b\n");
	s3 = f.m.state->repositories[1];
	assert_string_equal(s3->secret_key, "file:/s");
	assert_int_equal(s3->key.len, 32);
	apply(&f,
	      "repositories:\n  nas: {url: dir:/srv/nas, key: kept}\n  off: {url: 's3://x/buck', access-key: b, "
	      "secret-key: ask, key: kept, region: eu}\n",
	      "changed repository off: s3://x/buck region=eu access-key=b -> another key\n");
	assert_string_equal(f.m.state->repositories[1]->secret_key, "ask");
	apply(&f, "backup-plans:\n  nightly: {domains: [db1], at: 03:00, repository: nas}\n",
	      "changed backup plan nightly: @all at 02:00,14:30 on sat to nas, keeps daily=7 -> db1 at 03:00 to nas, "
	      "keeps "
	      "all\n");
	_cleanup_free_ char *text = exported(&f);
	assert_null(strstr(text, KEY));
	apply(&f, text, "");
	/* The repository goes after the plan that names it. */
	apply(&f, "repositories: {}\nbackup-plans: {}\n",
	      "removed repository nas: dir:/srv/nas -> \n"
	      "removed repository off: s3://x/buck region=eu access-key=b -> \n"
	      "removed backup plan nightly: db1 at 03:00 to nas, keeps all -> \n");
	fixture_end(&f);
}

static void test_cluster_apply_manages_recovery_objectives_and_repo_sync(void **state)
{
	struct fixture f;

	two_domains(&f);
	apply(&f,
	      "objectives:\n  db1: {rpo: 36h, rto: 90s, at: [04:00, 16:00]}\n  '@tier=db': {rpo: 24h, rto: 15m}\n"
	      "repositories:\n  nas: {url: dir:/srv/nas, key: file:/nas.key, sync-to: zoo, sync-every: 1h}\n"
	      "  off: {url: dir:/srv/off, key: file:/nas.key}\n  zoo: {url: dir:/srv/zoo, key: file:/nas.key}\n",
	      "added objective db1:  -> RPO 36h, RTO 90s, tested at 04:00,16:00\n"
	      "added objective @tier=db:  -> RPO 24h, RTO 15m, tested at 03:00\n"
	      "added repository nas:  -> dir:/srv/nas, synced to zoo every 1h\n"
	      "added repository off:  -> dir:/srv/off\nadded repository zoo:  -> dir:/srv/zoo\n");
	fixture_ok(&f, "{'repository_synced': {'name': 'nas', 'into': 'zoo', 'begun_ms': 7}}");
	_cleanup_free_ char *text = exported(&f);
	apply(&f, text, "");
	apply(&f,
	      "objectives: {db1: {rpo: 1h, rto: 90s}}\n"
	      "repositories: {nas: {url: dir:/srv/nas, key: kept, sync-to: zoo, sync-every: 7d},"
	      " off: {url: dir:/srv/off, key: kept}, zoo: {url: dir:/srv/zoo, key: kept}}\n",
	      "changed objective db1: RPO 36h, RTO 90s, tested at 04:00,16:00 -> RPO 1h, RTO 90s, tested at 03:00\n"
	      "removed objective @tier=db: RPO 24h, RTO 15m, tested at 03:00 -> \n"
	      "changed repository nas: dir:/srv/nas, synced to zoo every 1h -> dir:/srv/nas, synced to zoo every 7d\n");
	assert_int_equal(f.m.state->repositories[0]->sync->good_ms, 7);
	apply(&f,
	      "repositories: {nas: {url: dir:/srv/nas, key: kept, sync-to: off, sync-every: 7d},"
	      " off: {url: dir:/srv/off, key: kept}}\n",
	      "changed repository nas: dir:/srv/nas, synced to zoo every 7d -> dir:/srv/nas, synced to off every 7d\n"
	      "removed repository zoo: dir:/srv/zoo -> \n");
	assert_int_equal(f.m.state->repositories[0]->sync->good_ms, 0);
	apply(&f, "repositories: {nas: {url: dir:/srv/nas, key: kept}, off: {url: dir:/srv/off, key: kept}}\n",
	      "changed repository nas: dir:/srv/nas, synced to off every 7d -> dir:/srv/nas\n");
	assert_null(f.m.state->repositories[0]->sync);
	/* Both are removed, first the one that has the replicas. */
	fixture_ok(&f, "{'repository_sync_set': {'name': 'off', 'into': 'nas', 'every_s': 600}}");
	apply(&f, "repositories:\nobjectives:\n",
	      "removed repository nas: dir:/srv/nas -> \n"
	      "removed repository off: dir:/srv/off, synced to nas every 10m -> \n"
	      "removed objective db1: RPO 1h, RTO 90s, tested at 03:00 -> \n");
	fixture_end(&f);
}

static void test_applying_cluster_export_changes_nothing(void **state)
{
	struct fixture f;

	two_domains(&f);
	assert_int_equal(fixture_set(&f, "balance-never", "db2"), 0);
	assert_int_equal(fixture_set(&f, "reserve-hosts", "1"), 0);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'local', 'type': 'dir', 'target': '/srv'}}}");
	_cleanup_free_ char *text = exported(&f);
	assert_null(strstr(text, "\"pw\""));
	apply(&f, text, "");
	fixture_end(&f);
}

#define CREATE_DB(name, digit)                                                                                         \
	"{'domain_create': {'spec': {'name': '" name "', 'uuid': '00000000-0000-4000-8000-00000000000" digit "', "     \
	"'memory_bytes': 1073741824, 'vcpus': 1}}}"
#define DELETE_DB1 "{'domain_undefine': {'domain': 'db1'}}"

static void test_export_is_outdated_once_a_name_stands_for_another_domain(void **state)
{
	static const struct {
		const char *before, *after[2];
	} rows[] = {
		{NULL, {DELETE_DB1, CREATE_DB("db1", "3")}},
		{NULL, {"{'domain_rename': {'domain': 'db1', 'name': 'old'}}", CREATE_DB("db1", "3")}},
		{NULL, {"{'template_create': {'domain': 'db1', 'name': 'old'}}", CREATE_DB("db1", "3")}},
		{DELETE_DB1, {CREATE_DB("db1", "1")}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct cluster_plan plan;
		struct err err = {0};
		struct fixture f;

		two_domains(&f);
		apply(&f, "settings: {balance-never: [db1]}", "changed setting balance-never:  -> db1\n");
		if (rows[i].before)
			fixture_ok(&f, rows[i].before);
		_cleanup_free_ char *text = cluster_file_export_text(f.m.state, false);
		for (size_t k = 0; k < ARRAY_SIZE(rows[i].after) && rows[i].after[k]; k++)
			fixture_ok(&f, rows[i].after[k]);
		assert_int_equal(read_text(&f, text, &plan, &err), 0);
		if (!strstr(plan.late.text, "was changed since this was exported"))
			fail_msg("row %zu: the export is accepted", i);
		cluster_plan_free_changeset(&plan);
		fixture_end(&f);
	}
}

static void test_cluster_apply_does_not_revert_concurrent_change(void **state)
{
	static const char *const changes[] = {
		"{'cluster_set': {'settings': [{'key': 'balance_never', 'names': ['db1']}]}}",
		"{'objective_set': {'objective': {'who': 'db1', 'rpo_s': 86400, 'rto_s': 900}}}",
		"{'repository_sync_set': {'name': 'nas', 'into': 'off', 'every_s': 3600}}",
		"{'repository_sync_set': {'name': 'nas', 'into': 'off'}}",
		"{'objective_delete': {'who': 'db1'}}",
	};
	struct cluster_plan plan;
	struct err err = {0};
	struct fixture f;

	two_domains(&f);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'nas', 'url': 'dir:/srv/nas'}}}");
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'off', 'url': 'dir:/srv/off'}}}");
	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		_cleanup_free_ char *text = exported(&f);

		fixture_ok(&f, changes[i]);
		assert_int_equal(read_text(&f, text, &plan, &err), 0);
		assert_int_equal(plan.late.status, GANTRY__STATUS__STATUS_CONSTRAINT);
		assert_non_null(strstr(plan.late.text, "f:3:14: the cluster was changed since this was exported"));
		cluster_plan_free_changeset(&plan);
	}
	fixture_end(&f);
}

static const struct {
	const char *text, *want;
} refusals[] = {
	{"a: b: c", "f:1:5: invalid YAML: mapping values are not allowed in this context"},
	{"settings:\n  balence: even\n", "f:2:3: the cluster has no setting 'balence'; did you mean 'balance'?"},
	{"setings: {}", "f:1:1: the file has no 'setings'; did you mean 'settings'?"},
	{"settings:\n  fence-share: 0\n", "f:2:16: fence-share '0' must be a number from 1 to 100"},
	{"settings: 5", "f:1:11: expected lines of 'NAME: VALUE'"},
	{"settings: {balance: {a: b}}", "f:1:21: expected a single value"},
	{"rules: {a: {kind: near}}", "f:1:19: invalid kind of rule 'near': use apart, together, hosts or not-hosts"},
	{"rules:\n  a:\n    domains: [db1, db3]\n", "f:3:20: no domain 'db3'; did you mean 'db1' or 'db2'?"},
	{"rules: {a: {domains: [db1, db2]}}", "f:1:9: rule 'a' needs a kind: apart, together, hosts or not-hosts"},
	{"rules: {a: {kind: hosts, hosts: hostX}}",
	 "f:1:33: no host 'hostX'; did you mean 'hostA' or 'hostB' or 'hostC'?"},
	{"pools:\n  a: {}\n  a: {}\n", "f:3:3: duplicate 'a', see line 2"},
	{"pools:\n  a:\n", "f:2:3: pool 'a' needs a target"},
	{"domains:\n  db1: {}\n  db1: {}\n", "f:3:3: duplicate 'db1', see line 2"},
	{"pools: {a: {target: /srv}}", "f:1:21: invalid pool '/srv': use dir:/PATH, "
				       "nfs://ADDRESS/EXPORT[/PATH], nfs4://ADDRESS/PATH, lvm:VG, "
				       "lvm-shared:VG, rbd:POOL@MONITOR[,MONITOR], or "
				       "iscsi://PORTAL[,PORTAL]/IQN[/LUN]"},
	{"pools: {a: {target: dir:/srv, shared: maybe}}", "f:1:39: expected yes or no"},
	{"domains: {db1: {ha: {prio: 7}}}", "f:1:22: an HA policy has no 'prio'; did you mean 'priority'?"},
	{"domains: {db1: {ha: {enabled: maybe}}}", "f:1:31: invalid enabled 'maybe': use 'no' or 'yes'"},
	{"domains: {db1: {ha: {priority: 300}}}", "f:1:32: priority '300' must be a number from 0 to 255"},
	{"hosts: {hostA: {fence: [{agent: fence_ipmilan, parameters: {password: secret}}]}}",
	 "f:1:71: 'password' is a password and must not be in this file: use kept (unchanged), ask or "
	 "file:/PATH"},
	{"hosts: {hostB: {fence: [{agent: fence_ipmilan, parameters: {password: kept}}]}}",
	 "f:1:71: host hostB, fence_ipmilan has no 'password' to keep: use ask or "
	 "file:/PATH"},
	{"hosts: {hostB: {fence: [{agent: fence_ipmilan, parameters: {password: file:/none}}]}}",
	 "f:1:71: /none cannot be read"},
	{"cluster: other", "f:1:10: this file is for cluster 'other', but this is 'test'; without this line it is "
			   "valid for any cluster"},
	{"repositories: {nas: {url: dir:/srv, key: kept}}",
	 "f:1:42: repository nas has no 'key' to keep: use ask or file:/PATH"},
	{"repositories: {nas: {url: dir:/srv, key: ask}}",
	 "f:1:42: the key of repository nas must have 64 hexadecimal digits"},
	{"repositories: {nas: {url: dir:/srv}}", "f:1:16: repository nas needs a key: kept, ask or file:/PATH"},
	{"backup-plans: {p: {domains: '@all', at: 2am, repository: nas}}",
	 "f:1:41: '2am' is not a time of day such as 02:00"},
	{"backup-plans: {p: {domains: '@all', repository: nas}}",
	 "f:1:16: backup plan 'p': its times must be 1 to 96 different times of a day, in order"},
	{"backup-plans: {p: {domains: '@all', at: 02:00, repository: nas, keep: daily=0}}",
	 "f:1:71: keep '0' must be a number from 1 to 100000"},
	{"repositories: {nas: {url: dir:/srv, key: file:/nas.key, sync-to: off}}",
	 "f:1:16: repository nas needs both sync-to (a repository) and sync-every (a time)"},
	{"repositories: {nas: {url: dir:/srv, sync-every: 5m}}",
	 "f:1:49: sync-every '5m' must be a time such as 90s, 30m or 2h, from 10 min 0 s to 31 d 0 h"},
	{"objectives: {'@all': {rpo: 24h}}", "f:1:14: objective '@all' needs two times: rpo and rto"},
	{"objectives: {'@all': {rpo: 24h, rto: 5s}}",
	 "f:1:38: rto '5s' must be a time such as 90s, 30m or 2h, from 1 min 0 s to 366 d 0 h"},
	{"objectives: {'@all': {rpoo: 24h}}", "f:1:23: a recovery objective has no 'rpoo'; did you mean 'rpo'?"},
	{"objectives: {'@all': {rpo: 24h, rto: 5m, at: 25:00}}", "f:1:46: '25:00' is not a time of day such as 02:00"},
	{"revision: x", "f:1:11: revision 'x' must be a number from 0 to 18446744073709551615"},
	{"--- {}\n--- {}\n", "f:2:5: a second document begins here; only one is allowed"},
	{"? [a]\n: b\n", "f:1:3: expected a name"},
};

static void test_cluster_config_file_errors_name_line_and_column(void **state)
{
	struct fixture f;

	two_domains(&f);
	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++) {
		struct cluster_plan plan;
		struct err err = {0};
		if (read_text(&f, refusals[i].text, &plan, &err) == 0)
			fail_msg("not refused: %s", refusals[i].text);
		assert_string_equal(err.text, refusals[i].want);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
	}
	apply(&f, "", "");
	apply(&f, "# nothing\n", "");
	fixture_end(&f);
}

/* ---- the whole state in a file */

/* Asked twice: of a domain that is there, and of one that is not yet. */
static void test_placement_is_planned_offline_from_cluster_state_file(void **state)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__CtlModel saved = GANTRY__CTL_MODEL__INIT;
	char path[] = "/tmp/cluster-state-XXXXXX", name[] = "db1", new[] = "new",
	     uuid[] = "00000000-0000-4000-8000-000000000009";
	Gantry__CtlPlanned *reported = NULL;
	struct err err = {0};
	struct fixture f;

	two_domains(&f);
	fixture_ok(&f,
		   "{'rule_create': {'rule': {'name': 'here', 'kind': 'hosts', 'who': ['db1'], 'hosts': ['hostC']}}}");
	saved.model = f.m.state;
	json_t *json = pbjson_from_message(&saved.base, false);
	int fd = mkstemp(path);
	assert_int_equal(json_dumpfd(json, fd, 0), 0);
	close(fd);
	json_decref(json);
	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_START;
	request.name = name;
	if (cluster_state_simulate_placement(path, &request, &reported, &err) < 0)
		fail_msg("%s", err.text);
	assert_string_equal(reported->host, "hostC");
	gantry__ctl_planned__free_unpacked(reported, NULL);
	spec.name = new;
	spec.uuid = uuid;
	spec.memory_bytes = 1ull << 30;
	spec.vcpus = 1;
	request.spec = &spec;
	if (cluster_state_simulate_placement(path, &request, &reported, &err) < 0)
		fail_msg("%s", err.text);
	assert_string_equal(reported->host, "hostA");
	assert_int_equal(reported->n_verdicts, 3);
	gantry__ctl_planned__free_unpacked(reported, NULL);
	spec.name = name;
	assert_true(cluster_state_simulate_placement(path, &request, &reported, &err) < 0);
	assert_non_null(strstr(err.text, "db1"));
	assert_int_equal(err.status, GANTRY__STATUS__STATUS_EXISTS);
	assert_int_equal(truncate(path, 0), 0);
	assert_true(cluster_state_simulate_placement(path, &request, &reported, &err) < 0);
	assert_non_null(strstr(err.text, "not valid JSON"));
	unlink(path);
	fixture_end(&f);
}

/* ---- the man page */

static void expect_in_page(const char *page, const char *key, const char *value)
{
	_cleanup_free_ char *name = str_printf("*%s*", key),
			    *with = value ? str_printf("Default: %s.", value[0] ? value : "none") : NULL;
	const char *at = strstr(page, name), *next;

	if (!at)
		fail_msg("%s is not in the man page", name);
	next = strstr(at, "\n\t*");
	const char *found = with ? strstr(at, with) : at;
	if (!found || (next && found > next))
		fail_msg("the man page lacks of %s: '%s'", name, with);
}

static void test_cluster_file_man_page_has_every_key_and_default(void **state)
{
	Gantry__ClusterModel nothing = GANTRY__CLUSTER_MODEL__INIT;
	static const Gantry__Domain domain = GANTRY__DOMAIN__INIT;
	Gantry__HaPolicy *policy = ha_policy_of_domain(&domain);
	char page[32768];
	FILE *f = fopen(CLUSTER_FILE_MAN, "r");

	assert_non_null(f);
	nothing.n_hosts = 3;
	page[fread(page, 1, sizeof(page) - 1, f)] = '\0';
	fclose(f);
	const char *name, *section;
	for (size_t i = 0; (name = cluster_file_nth_schema_key(i, &section)); i++)
		expect_in_page(page, name, NULL);
	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		_cleanup_free_ char *unset = settings_current_value_string(&nothing, key);
		expect_in_page(page, settings_key_name(key), unset);
	}
	for (size_t i = 0; ha_policy_field_name(i); i++) {
		_cleanup_free_ char *is = ha_policy_get_field(policy, i);
		expect_in_page(page, ha_policy_field_name(i), is);
	}
	gantry__ha_policy__free_unpacked(policy, NULL);
}

/* ---- requests of clients */

#define FENCE(ip, password)                                                                                            \
	"hosts: {hostA: {fence: [{agent: fence_ipmilan, parameters: {ip: " ip ", password: " password "}}]}}"

/* Returns the status for a user without the right 'access'. */
static int try_request(const struct fixture *f, Gantry__CtlClusterFile *request, const char *text, struct err *err)
{
	struct cluster_diff *diff = NULL;
	int rc;

	request->text = (char *)text;
	rc = cluster_diff_new(request, f->m.state, &diff, err) ?: cluster_diff_check_applicable(diff, request, err);
	if (rc == 0)
		rc = cluster_diff_check_no_kept_secret(diff, request, err);
	cluster_diff_free(diff);
	return rc < 0 ? err->status : 0;
}

static void test_password_comes_from_the_request_and_never_from_a_file(void **state)
{
	Gantry__ClusterFileSecret secret = GANTRY__CLUSTER_FILE_SECRET__INIT, *secrets[] = {&secret};
	Gantry__CtlClusterFile request = GANTRY__CTL_CLUSTER_FILE__INIT;
	struct err err = {0};
	struct fixture f;

	two_domains(&f);
	assert_int_equal(try_request(&f, &request, FENCE("10.0.0.2", "file:/etc/passwd"), &err), STATUS(BAD_DATA));
	assert_non_null(strstr(err.text, "text:1:85: host hostA, fence_ipmilan, password: the cluster reads no files"));
	secret.source = (char *)"file:/etc/passwd";
	secret.value = (char *)"new";
	request.secrets = secrets;
	request.n_secrets = 1;
	assert_int_equal(try_request(&f, &request, request.text, &err), 0);
	secret.name = (char *)"host hostB, fence_ipmilan, password";
	assert_int_equal(try_request(&f, &request, request.text, &err), STATUS(BAD_DATA));
	fixture_end(&f);
}

static void test_kept_password_cannot_be_sent_to_another_server(void **state)
{
	Gantry__CtlClusterFile request = GANTRY__CTL_CLUSTER_FILE__INIT;
	struct err err = {0};
	struct fixture f;

	two_domains(&f);
	assert_int_equal(try_request(&f, &request, FENCE("10.0.0.1", "kept") "\nsettings: {balance: even}", &err), 0);
	assert_int_equal(try_request(&f, &request, FENCE("10.0.0.2", "kept"), &err), STATUS(PERMISSION));
	fixture_end(&f);
}

static void test_export_with_pool_secrets_has_none_and_changes_nothing(void **state)
{
	Gantry__CtlClusterFile request = GANTRY__CTL_CLUSTER_FILE__INIT;
	struct cluster_diff *diff = NULL;
	struct fixture f;

	two_domains(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'san', 'type': 'lvm_shared', 'target': '/dev/san', "
		       "'chap_user': 'u', 'chap_secret': 'hushhushhush'}}}");
	request.text = cluster_file_export_text(f.m.state, false);
	assert_null(strstr(request.text, "hush"));
	assert_int_equal(cluster_diff_new(&request, f.m.state, &diff, NULL), 0);
	assert_int_equal(diff->shown->n_changes, 0);
	cluster_diff_free(diff);
	free(request.text);
	fixture_end(&f);
}

static void test_apply_is_refused_if_the_shown_diff_is_outdated(void **state)
{
	Gantry__CtlClusterFile request = GANTRY__CTL_CLUSTER_FILE__INIT;
	struct cluster_diff *shown = NULL;
	struct err err = {0};
	struct fixture f;

	two_domains(&f);
	request.text = (char *)"rules:";
	assert_int_equal(cluster_diff_new(&request, f.m.state, &shown, &err), 0);
	request.digest = shown->shown->digest;
	assert_int_equal(try_request(&f, &request, "rules:", &err), STATUS(NEEDS_FORCE));
	request.allow_removal = true;
	assert_int_equal(try_request(&f, &request, "rules:", &err), 0);
	assert_int_equal(try_request(&f, &request, "pools:", &err), STATUS(CONSTRAINT));
	fixture_ok(&f,
		   "{'rule_create': {'rule': {'name': 'new', 'kind': 'hosts', 'who': ['db1'], 'hosts': ['hostA']}}}");
	assert_int_equal(try_request(&f, &request, "rules:", &err), STATUS(CONSTRAINT));
	cluster_diff_free(shown);
	fixture_end(&f);
}

static void test_cluster_file_beyond_a_limit_is_refused(void **state)
{
	static const struct {
		const char *head, *repeated;
		size_t times;
		const char *error;
	} rows[] = {
		{"", "#", LIMIT_CLUSTER_FILE_BYTES + 1, "apply it in parts"},
		{"", "[", LIMIT_YAML_DEPTH + 1, "levels deep"},
		{"", "- ", LIMIT_YAML_DEPTH + 1, "levels deep"},
		{"", "- &a x\n", LIMIT_YAML_ANCHORS + 1, "anchors"},
		{"- &a " KEY KEY "\n", "- *a\n", LIMIT_YAML_EXPANDED_BYTES / 128, "with its aliases"},
		{"", "- x\n", LIMIT_DOMAINS + 1, "a list has at most"},
		{"", "x: y\n", LIMIT_DOMAINS + 1, "a section has at most"},
		{"cluster: ", KEY, 1025, "a value has at most"},
		{"? ", KEY, 7, "expected a name"},
	};
	Gantry__CtlClusterFile request = GANTRY__CTL_CLUSTER_FILE__INIT;
	struct fixture f;

	two_domains(&f);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct buf text = {0};
		struct err err = {0};

		buf_printf(&text, "%s", rows[i].head);
		for (size_t k = 0; k < rows[i].times; k++)
			buf_append(&text, rows[i].repeated, strlen(rows[i].repeated));
		if (try_request(&f, &request, buf_str(&text), &err) != STATUS(BAD_DATA) ||
		    !strstr(err.text, rows[i].error))
			fail_msg("row %zu: %s", i, err.text);
		buf_free(&text);
	}
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_password_comes_from_the_request_and_never_from_a_file),
		cmocka_unit_test(test_kept_password_cannot_be_sent_to_another_server),
		cmocka_unit_test(test_export_with_pool_secrets_has_none_and_changes_nothing),
		cmocka_unit_test(test_apply_is_refused_if_the_shown_diff_is_outdated),
		cmocka_unit_test(test_cluster_file_beyond_a_limit_is_refused),
		cmocka_unit_test(test_cluster_apply_changes_only_listed_objects),
		cmocka_unit_test(test_cluster_apply_diffs_firewall_rules_individually),
		cmocka_unit_test(test_cluster_apply_adds_pool_before_fence_device_that_uses_it),
		cmocka_unit_test(test_cluster_apply_keeps_passwords_or_reads_them_externally),
		cmocka_unit_test(test_fence_devices_with_the_same_agent_keep_their_own_passwords),
		cmocka_unit_test(test_cluster_apply_manages_repositories_and_backup_plans),
		cmocka_unit_test(test_cluster_apply_manages_recovery_objectives_and_repo_sync),
		cmocka_unit_test(test_applying_cluster_export_changes_nothing),
		cmocka_unit_test(test_export_is_outdated_once_a_name_stands_for_another_domain),
		cmocka_unit_test(test_cluster_apply_does_not_revert_concurrent_change),
		cmocka_unit_test(test_cluster_config_file_errors_name_line_and_column),
		cmocka_unit_test(test_placement_is_planned_offline_from_cluster_state_file),
		cmocka_unit_test(test_cluster_file_man_page_has_every_key_and_default),
	};

	return cmocka_run_group_tests_name("cluster-file", tests, NULL, NULL);
}
