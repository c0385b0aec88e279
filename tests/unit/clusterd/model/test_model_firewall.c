/* The firewall's rule sets in the model: their commands, the agents' goals, what a tenant can do, and `fw test`. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/cluster/infrastructure.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/object_strings.h"
#include "lib/view/cluster_verify.h"
#include "clusterd/core/manager/firewall_test.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/core/model/goals_sent.h"
#include "lib/base/cleanup.h"
#include "tests/unit/firewall_world.h"

#define ADD(set, rule) "{'firewall_rule_create': {'set': '" set "', 'rule': {" rule "}}}"
#define ANY_FROM(peer) "'protocol': 'any', 'peer': '" peer "'"

static int begin(void **state)
{
	struct fixture *f = *state = mem_alloc(sizeof(*f));

	fixture_start(f);
	fixture_three_hosts(f);
	world_fill(f);
	return 0;
}

static int end(void **state)
{
	fixture_end(*state);
	free(*state);
	return 0;
}

/* want: "WHO...: ID RULE; ID RULE" */
static void expect_set(const struct fixture *f, const char *name, const char *want)
{
	const Gantry__FirewallSet *set = firewall_find_ruleset(f->m.state, name);
	struct buf text = {0};

	for (size_t i = 0; i < set->n_who; i++)
		buf_printf(&text, "%s%s", i ? " " : "", set->who[i]);
	for (size_t i = 0; i < set->n_rules; i++) {
		_cleanup_free_ char *rule = firewall_rule_to_string(set->rules[i]);

		buf_printf(&text, "%s %u %s", i ? ";" : ":", set->rules[i]->id, rule);
	}
	assert_string_equal(buf_str(&text), want);
	buf_free(&text);
}

static void run_on(struct fixture *f, const char *name, const char *host)
{
	const char *uuid = model_domain(&f->m, name)->spec->uuid;

	fixture_okf(f, "{'domain_start': {'domain': '%s'}}", name);
	fixture_okf(f, "{'domain_place': {'uuid': '%s', 'host': '%s', 'generation': 1}}", uuid, host);
	fixture_okf(f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'running'}}", uuid,
		    host);
}

/* ---- commands ------------------------------------------------------------------ */

static void test_firewall_rule_ids_are_stable_and_never_reused(void **state)
{
	struct fixture *f = *state;

	assert_string_equal(f->result->text, "rule set db is used for @tier=db; it protects 1 domain");
	fixture_ok(f, ADD("db", "'id': 77, 'direction': 'out'"));
	assert_non_null(strstr(f->result->text, "now limits outgoing connections"));
	fixture_ok(f, "{'firewall_rule_delete': {'set': 'db', 'rule_id': 2}}");
	assert_non_null(strstr(f->result->text, "no longer limits outgoing connections"));
	fixture_ok(f, "{'firewall_set': {'set': 'db', 'who': ['db1', 'db1'], 'rules': [{'direction': 'out'}, "
		      "{'protocol': 'tcp', 'port_first': 5432, 'port_last': 5432, 'peer': '@tier=app'}]}}");
	expect_set(f, "db", "db1: 3 out none; 1 in tcp/5432 from @tier=app");
	assert_int_equal(f->m.state->revision, f->index);
	fixture_ok(f, "{'firewall_assign': {'set': 'db', 'who': ['db1'], 'stop': true}}");
	fixture_ok(f, "{'firewall_delete': {'set': 'db'}}");
	assert_int_equal(f->m.state->n_firewall_sets, 0);
}

static void test_invalid_firewall_commands_change_nothing(void **state)
{
	struct fixture *f = *state;

	fixture_refused(f, STATUS(BAD_DATA), "rule is missing", "{'firewall_rule_create': {'set': 'db'}}");
	fixture_refused(f, STATUS(BAD_DATA), "needs a name", ADD("a b", ""));
	fixture_refused(f, STATUS(BAD_DATA), "invalid peer", ADD("new", "'protocol': 'any'"));
	fixture_refused(f, STATUS(BAD_DATA), "invalid ports", ADD("db", "'protocol': 'tcp', 'port_last': 9"));
	fixture_refused(f, STATUS(BAD_DATA), "one line", ADD("db", "'comment': 'a\\nb'"));
	fixture_refused(f, STATUS(NO_SUCH), "no domain 'later'", ADD("db", ANY_FROM("later")));
	fixture_refused(f, STATUS(EXISTS), "already",
			ADD("db", "'protocol': 'tcp', 'port_first': 5432, 'port_last': 5432, 'peer': '@tier=app'"));
	fixture_refused(f, STATUS(NO_SUCH), "no rule 0", "{'firewall_rule_delete': {'set': 'db'}}");
	fixture_refused(f, STATUS(NO_SUCH), "no rule set 'x'", "{'firewall_assign': {'set': 'x', 'who': ['db1']}}");
	fixture_refused(f, STATUS(NO_SUCH), "no domain 'later'",
			"{'firewall_assign': {'set': 'db', 'who': ['later']}}");
	fixture_refused(f, STATUS(BAD_DATA), "or @all", "{'firewall_assign': {'set': 'db', 'who': ['any']}}");
	fixture_refused(f, STATUS(NO_SUCH), "not used for 'db1'",
			"{'firewall_assign': {'set': 'db', 'who': ['db1'], 'stop': true}}");
	fixture_refused(f, STATUS(CONSTRAINT), "is in use", "{'firewall_delete': {'set': 'db'}}");
}

/* The goals have arrays of these sizes. */
static void test_firewall_rule_sets_and_groups_are_limited(void **state)
{
	struct fixture *f = *state;

	for (int i = 1; i < LIMIT_FIREWALL_GROUPS; i++)
		fixture_okf(f, ADD("db", ANY_FROM("@n=%d")), i);
	fixture_refused(f, STATUS(CONSTRAINT), "at most 256 rules", ADD("db", ANY_FROM("any")));
	fixture_refused(f, STATUS(CONSTRAINT), "as peers", ADD("other", ANY_FROM("@all")));
	for (int i = 1; i < LIMIT_FIREWALL_SETS; i++)
		fixture_okf(f, ADD("set%d", ""), i);
	fixture_refused(f, STATUS(CONSTRAINT), "256 rule sets", ADD("other", ""));
	gantry__agent_goals__free_unpacked(model_build_agent_goals(&f->m, "hostA", 1, 1), NULL);
}

/* ---- goals --------------------------------------------------------------------- */

/* want: "N:SET,SET ... PEER=MACS/IPS ...", with the last digit of each uuid and the numbers of addresses. */
static void expect_goals(const struct fixture *f, const char *host, const char *want)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, host, 1, f->index);
	const Gantry__FirewallGoals *g = goals->firewall;
	struct buf text = {0};

	for (size_t i = 0; g && i < g->n_domains; i++) {
		buf_printf(&text, "%c:", g->domains[i]->uuid[35]);
		for (size_t k = 0; k < g->domains[i]->n_sets; k++)
			buf_printf(&text, "%s%s", k ? "," : "", g->sets[g->domains[i]->sets[k]]->name);
		buf_printf(&text, " ");
	}
	for (size_t i = 0; g && i < g->n_groups; i++)
		buf_printf(&text, "%s=%zu/%zu ", g->groups[i]->peer, g->groups[i]->macs.len / FIREWALL_MAC_BYTES,
			   g->groups[i]->ips.len / FIREWALL_IP_BYTES);
	assert_string_equal(g ? buf_str(&text) : "none", want);
	buf_free(&text);
	gantry__agent_goals__free_unpacked(goals, NULL);
}

static void test_host_gets_firewall_rule_sets_of_its_domains_and_all_groups(void **state)
{
	struct fixture *f = *state;

	run_on(f, "web1", "hostA");
	run_on(f, "db1", "hostA");
	fixture_ok(f, ADD("all", ANY_FROM("@tier")));
	fixture_ok(f, ADD("all", ANY_FROM("app1")));
	expect_goals(f, "hostA", "1: 3:db @tier=app=3/3 ");
	fixture_ok(f, "{'firewall_assign': {'set': 'all', 'who': ['@all', 'db1']}}");
	expect_goals(f, "hostA", "1:all 3:all,db @tier=5/3 @tier=app=3/3 app1=1/2 ");
	expect_goals(f, "hostB", "@tier=5/3 @tier=app=3/3 app1=1/2 ");
	fixture_ok(f, "{'firewall_delete': {'set': 'all', 'force': true}}");
	fixture_ok(f, "{'migrate_start': {'domain': 'db1', 'destination': 'hostB'}}");
	expect_goals(f, "hostA", "1: 3:db @tier=app=3/3 ");
	expect_goals(f, "hostB", "3:db @tier=app=3/3 ");
	fixture_ok(f, "{'firewall_delete': {'set': 'db', 'force': true}}");
	expect_goals(f, "hostA", "none");
}

/* As node_agent.c does it. */
static bool sends_goals(struct fixture *f, struct goals_sent *sent)
{
	Gantry__AgentGoals *goals = f->m.touched ? goals_sent_pack_if_changed(sent, &f->m, f->m.own_host) : NULL;
	bool sends = goals;

	if (goals)
		model_borrowed_goals_free(goals);
	f->m.touched = false;
	assert_true(goals_sent_are_in_sync(sent, &f->m, f->m.own_host));
	return sends;
}

static void test_firewall_group_change_reaches_other_hosts(void **state)
{
	struct fixture *f = *state;
	struct goals_sent sent = {0};

	f->m.own_host = "hostC";
	fixture_ok(f, ADD("db", "'protocol': 'icmp', 'peer': '@all'"));
	assert_true(sends_goals(f, &sent));
	run_on(f, "app2", "hostA");
	assert_false(sends_goals(f, &sent));
	fixture_ok(f, "{'label_set': {'domain': 'web1', 'labels': ['tier=app']}}");
	assert_true(sends_goals(f, &sent));
	world_domain(f, 6, "new", "br0", "");
	assert_true(sends_goals(f, &sent));
	/* The other NIC waits for the end of the domain. */
	fixture_ok(f, "{'domain_edit': {'domain': 'app2', 'seen': {'nics': [{'mac': '" MAC_OF(
			      4) "', 'bridge': "
				 "'br1'}]}, 'spec': {'nics': [{'mac': '" MAC_OF(9) "', 'bridge': 'br1'}]}}}");
	assert_false(sends_goals(f, &sent));
	fixture_ok(f, "{'domain_goal': {'domain': 'app2', 'goal': 'stopped', 'how': 'destroy'}}");
	assert_false(sends_goals(f, &sent));
	fixture_ok(f, "{'domain_report': {'uuid': '" UUID_OF(4) "', 'host': 'hostA', 'generation': 1, 'state': "
								"'stopped'}}");
	assert_true(sends_goals(f, &sent));
	goals_sent_clear(&sent);
}

/* ---- a tenant ------------------------------------------------------------------ */

static void test_domain_rename_cannot_bypass_firewall(void **state)
{
	static const char *const names[] = {"any", "@all", "10.0.0.1", "fd00::1"};
	struct fixture *f = *state;

	fixture_ok(f, ADD("own", "'direction': 'out', " ANY_FROM("web1")));
	fixture_ok(f, "{'firewall_assign': {'set': 'own', 'who': ['web1', 'db1']}}");
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		_cleanup_free_ char *text = str_printf("{'domain_rename': {'domain': 'web1', 'name': '%s'}}", names[i]);

		if (strpbrk(names[i], "@:"))
			fixture_refused(f, STATUS(BAD_DATA), "is not a valid name", text);
		else
			fixture_refused(f, STATUS(CONSTRAINT), "means something else", text);
	}
	fixture_refused(f, STATUS(CONSTRAINT), "clusterctl rename",
			"{'domain_edit': {'domain': 'web1', 'seen': {'name': 'web1'}, 'spec': {'name': 'free'}}}");
	/* No domain can be called like a label, and take the label along. */
	fixture_ok(f, ADD("db", ANY_FROM("@tier")));
	fixture_refused(f, STATUS(BAD_DATA), "is not a valid name",
			"{'domain_rename': {'domain': 'app2', 'name': '@tier'}}");
	expect_set(f, "db", "@tier=db: 1 in tcp/5432 from @tier=app; 3 in any from @tier");
	fixture_ok(f, "{'domain_rename': {'domain': 'web1', 'name': 'web2'}}");
	expect_set(f, "own", "web2 db1: 2 out any to web2");
	fixture_ok(f, "{'domain_undefine': {'domain': 'web2'}}");
	expect_set(f, "own", "db1: 4 out none");
}

static void test_domain_renamed_during_nic_hotplug_keeps_its_firewall_rules(void **state)
{
	struct fixture *f = *state;
	unsigned long long task;

	run_on(f, "web1", "hostA");
	fixture_ok(f, "{'firewall_assign': {'set': 'db', 'who': ['web1']}}");
	fixture_ok(f, "{'domain_change': {'domain': 'web1', 'attach_nic': {'mac': '" MAC_OF(9) "'}}}");
	task = f->result->task_id;
	fixture_ok(f, "{'domain_rename': {'domain': 'web1', 'name': 'web2'}}");
	fixture_okf(f, "{'domain_changed': {'task_id': %llu, 'host': 'hostA', 'ok': true}}", task);
	expect_goals(f, "hostA", "1:db @tier=app=3/3 ");
}

static int attach_as_tenant(const struct fixture *f, const char *nic, struct err *err)
{
	_cleanup_free_ char *text = str_printf("{'domain_change': {'domain': 'web1', 'attach_nic': {%s}}}", nic);
	Gantry__Command *command = world_message(text, &gantry__command__descriptor);
	Gantry__User *user =
		world_message("{'name': 'tenant', 'grants': [{'role': 'tenant'}]}", &gantry__user__descriptor);
	int rc = access_check_command(&f->m, user, command, err);

	gantry__user__free_unpacked(user, NULL);
	gantry__command__free_unpacked(command, NULL);
	return rc;
}

static void test_tenant_cannot_choose_nic_address_that_bypasses_firewall(void **state)
{
	static const char *const nics[] = {"'ip': '10.1.0.2'", "'bridge': 'flat', 'ip': '10.5.0.5'",
					   "'bridge': 'lan', 'mac': '52:54:00:00:00:01'", "'bridge': 'fast'"};
	struct fixture *f = *state;
	struct err err = {0};

	fixture_ok(f, "{'role_create': {'role': {'name': 'tenant', 'rights': ['view', 'change', 'network']}}}");
	fixture_ok(f, "{'network_create': {'network': {'name': 'flat', 'type': 'isolated'}}}");
	fixture_ok(f, "{'network_create': {'network': {'name': 'fast', 'type': 'sriov', 'bridge': 'eno2'}}}");
	for (size_t i = 0; i < ARRAY_SIZE(nics); i++) {
		assert_int_equal(attach_as_tenant(f, nics[i], &err), -EACCES);
		assert_non_null(strstr(err.text, "the firewall"));
	}
	assert_int_equal(attach_as_tenant(f, "'bridge': 'lan', 'ip': '10.5.0.9', 'mac': '" MAC_OF(9) "'", NULL), 0);
	fixture_ok(f, "{'firewall_assign': {'set': 'db', 'who': ['@tier=db'], 'stop': true}}");
	for (size_t i = 0; i < ARRAY_SIZE(nics); i++)
		assert_int_equal(attach_as_tenant(f, nics[i], NULL), 0);
}

static void test_verify_reports_firewall_bypasses(void **state)
{
	struct fixture *f = *state;
	const Gantry__CtlModel model = {.model = f->m.state};
	struct findings found = {0};

	world_domain(f, 6, "twin", "br7", "fd00:0::2");
	fixture_ok(f, "{'network_create': {'network': {'name': 'fast', 'type': 'sriov', 'bridge': 'eno2'}}}");
	world_domain(f, 7, "direct", "fast", "");
	fixture_ok(f, "{'firewall_assign': {'set': 'db', 'who': ['direct']}}");
	verify_no_firewall_bypass(&(struct verify_input){.m = &model}, &found);
	assert_int_equal(found.n, 2);
	assert_string_equal(found.list[0].subject, "domain direct");
	assert_string_equal(found.list[1].text,
			    "it has an address of app1, so the rules for @tier=app cannot tell the two apart");
	findings_free_health_report(&found);
}

/* ---- fw test ------------------------------------------------------------------- */

static void expect_test(const struct fixture *f, const char *from, const char *to, const char *service, bool allowed,
			const char *want)
{
	const Gantry__CtlFirewallTest test = {.from = (char *)from, .to = (char *)to, .service = (char *)service};
	Gantry__CtlFirewallTested *tested = NULL;
	struct buf text = {0};
	struct err err = {0};

	if (firewall_test_connection(&f->m, &test, &tested, &err) < 0)
		buf_printf(&text, "%s", err.text);
	for (size_t i = 0; tested && i < tested->n_verdicts; i++)
		buf_printf(&text, "%s: %s|", tested->verdicts[i]->domain, tested->verdicts[i]->why);
	for (size_t i = 0; tested && i < tested->n_notes; i++)
		buf_printf(&text, "%s|", tested->notes[i]);
	if (!strstr(buf_str(&text), want) || (tested && tested->allowed) != allowed)
		fail_msg("%s to %s: %s", from, to, buf_str(&text));
	gantry__ctl_firewall_tested__free_unpacked(tested, NULL);
	buf_free(&text);
}

static void test_fw_test_names_denying_rule_set_and_reason(void **state)
{
	struct fixture *f = *state;

	expect_test(f, "web1", "db1", "5432", false,
		    "web1: allowed, because it uses no set|db1: refused by db, which allows tcp/5432 only from "
		    "@tier=app|");
	expect_test(f, "app1", "db1", "5432", true, "db1: allowed by db, rule 1: in tcp/5432 from @tier=app|");
	expect_test(f, "fd00::2", "db1", "5432", true, "app1: allowed");
	expect_test(f, "app1", "db1", "udp/5432", false, "refused by db, which has no 'in' rule for udp/5432|");
	expect_test(f, "db1", "8.8.8.8", "icmp", true, "db1: allowed, because its sets have no 'out' rule|");
	expect_test(f, "app2", "db1", "5432", false, "the NIC of app2 has no ip=, so the firewall does not recognise");
	expect_test(f, "nat1", "db1", "5432", false, "nat1 is behind the NAT of network lan");
	fixture_ok(f, ADD("db", "'protocol': 'tcp', 'peer': '10.0.0.0/8'"));
	expect_test(f, "10.9.9.9", "db1", "22", true, "rule 2");
	expect_test(f, "web1", "db1", "5432", false, "@tier=app, 10.0.0.0/8|the NIC of web1 has no ip=, so rules for");
	fixture_ok(f, ADD("jail", "'direction': 'out'"));
	fixture_ok(f, "{'firewall_assign': {'set': 'jail', 'who': ['app1']}}");
	expect_test(f, "app1", "db1", "5432", false,
		    "app1: refused by jail, which has no 'out' rule for tcp/5432|db1: a");
	expect_test(f, "nobody", "db1", "22", false, "is neither a domain nor an IP address");
	expect_test(f, "1.1.1.1", "2.2.2.2", "22", false, "does not see this connection");
}

static void test_infrastructure_has_every_server_of_the_model(void **state)
{
	Gantry__ClusterModel *s = world_message(
		"{'hosts': [{'links': ['10.0.0.1', '', 'fd00::1'], 'migration_address': '10.1.0.1', "
		"'interface_addresses': ['10.0.0.1', 'fe80::1'], 'servers': ['qnetd'], 'fence': [{'params': ["
		"{'key': 'ip', 'value': 'bmc:623'}, {'key': 'plug', 'value': 'fd00::b'}, {'key': 'username', 'value': "
		"'x'}, "
		"{'key': 'url', 'value': 'https://me@pdu/a'}, {'key': 'password', 'value': 'a://b', 'secret': "
		"true}]}]}], "
		"'pools': [{'target': '/srv'}, {'target': 'nfs://nas/a?b'}, {'target': "
		"'rbd:vms@10.2.0.1,[fd00::2]:3300'}, "
		"{'target': '/dev/vg', 'lun': 'iscsi://10.3.0.1:3261,[fd00::3]/iqn.a:b/1'}], "
		"'repositories': [{'url': 'dir:/b'}, {'url': 'nfs://vault/b'}, {'url': 's3://cloud.example/bucket'}, "
		"{'url': 's3://10.4.0.1:9000/bucket'}], 'peers': [{'addresses': ['far']}], 'networks': [{'subnet': "
		"'10.5.0.0/24'}]}",
		&gantry__cluster_model__descriptor);
	Gantry__Infrastructure *all = infrastructure_of_model(s);
	_cleanup_free_ char *hosts = strings_join_with_commas(all->hosts, all->n_hosts);
	_cleanup_free_ char *servers = strings_join_with_commas(all->servers, all->n_servers);

	assert_string_equal(hosts, "10.0.0.1, fe80::1, fd00::1, 10.1.0.1");
	assert_string_equal(
		servers,
		"qnetd, bmc, fd00::b, pdu, nas, 10.2.0.1, fd00::2, 10.3.0.1, fd00::3, vault, 10.4.0.1, far, 10.5.0.1");
	assert_int_equal(all->n_object_stores, 1);
	infrastructure_free(all);
	gantry__cluster_model__free_unpacked(s, NULL);
}

static void test_renaming_a_domain_does_not_change_the_infrastructure(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(fixture_set(f, "infrastructure", "10.9.0.1"), 0);
	world_domain(f, 9, "10.9.0.1", "br0", "");
	fixture_ok(f, "{'domain_rename': {'domain': '10.9.0.1', 'name': 'other'}}");
	assert_true(infrastructure_has_address(f->m.state, "10.9.0.1"));
}

static void test_removing_a_rule_neither_opens_nor_closes_domains_with_exceptions(void **state)
{
	struct fixture *f = *state;

	fixture_ok(f, ADD("db", "'direction': 'infra', " ANY_FROM("any")));
	fixture_ok(f, "{'firewall_rule_delete': {'set': 'db', 'rule_id': 1}}");
	expect_set(f, "db", "@tier=db: 2 infra any to any; 3 in none");
	fixture_ok(f, "{'firewall_rule_delete': {'set': 'db', 'rule_id': 3}}");
	fixture_ok(f, "{'firewall_rule_delete': {'set': 'db', 'rule_id': 2}}");
	expect_set(f, "db", "@tier=db: 4 infra none");
	assert_false(firewall_ruleset_protects(firewall_find_ruleset(f->m.state, "db")));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_firewall_rule_ids_are_stable_and_never_reused),
		TEST(test_invalid_firewall_commands_change_nothing),
		TEST(test_firewall_rule_sets_and_groups_are_limited),
		TEST(test_host_gets_firewall_rule_sets_of_its_domains_and_all_groups),
		TEST(test_firewall_group_change_reaches_other_hosts),
		TEST(test_domain_rename_cannot_bypass_firewall),
		TEST(test_domain_renamed_during_nic_hotplug_keeps_its_firewall_rules),
		TEST(test_tenant_cannot_choose_nic_address_that_bypasses_firewall),
		TEST(test_verify_reports_firewall_bypasses),
		TEST(test_fw_test_names_denying_rule_set_and_reason),
		TEST(test_infrastructure_has_every_server_of_the_model),
		TEST(test_renaming_a_domain_does_not_change_the_infrastructure),
		TEST(test_removing_a_rule_neither_opens_nor_closes_domains_with_exceptions),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
