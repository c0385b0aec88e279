/* PATCH of pools, networks and rules changes only what is sent, proposes nothing if nothing changes, and is refused if
 * the settings have changed since they were read. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/httpd/cluster_patch.h"
#include "api/httpd/object_patch.h"
#include "api/httpd/openapi.h"
#include "tests/unit/model_fixture.h"

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/srv/vms'}}}");
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'san', 'type': 'lvm_shared', 'target': '/dev/san', "
		      "'lun': 'iscsi://10.0.0.1/iqn.2026-01.org.example:a/1'}}}");
	fixture_ok(f, "{'network_create': {'network': {'name': 'lan', 'type': 'nat', 'subnet': '10.5.0.0/24'}}}");
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '00000000-0000-4000-8000-000000000001', "
		      "'memory_bytes': 1073741824, 'vcpus': 1}}}");
	fixture_ok(f, "{'rule_create': {'rule': {'name': 'near', 'kind': 'hosts', 'who': ['web'], "
		      "'hosts': ['hostA', 'hostB']}}}");
}

/* What would be asked for; NULL: nothing. */
static Gantry__CtlMessage *message(const struct fixture *f, const struct object_patch *patch, const char *name,
				   const char *text, struct err *err)
{
	const void *object = patch->find(f->m.state, name);
	char *copy = str_dup(text);
	Gantry__CtlMessage *m = NULL;
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	assert_non_null(object);
	if (patch->message_of(f->m.state, object, json, &m, err) < 0)
		assert_null(m);
	json_decref(json);
	free(copy);
	return m;
}

static int apply(struct fixture *f, Gantry__CtlMessage *m)
{
	int status = fixture_apply(f, m->propose->command);

	gantry__ctl_message__free_unpacked(m, NULL);
	return status;
}

static void test_settings_patch_applies_and_is_idempotent(void **state)
{
	static const struct {
		const struct object_patch *patch;
		const char *name, *text;
	} cases[] = {
		{&patch_pool, "vms", "{'target': '/srv/other'}"},
		{&patch_pool, "vms", "{'shared': true}"},
		{&patch_pool, "vms", "{'type': 'nfs', 'target': 'nfs://10.0.0.1/export'}"},
		{&patch_network, "lan", "{'kind': 'vlan:br0.42'}"},
		{&patch_rule, "near", "{'soft': true, 'hosts': ['hostC']}"},
		{&patch_rule, "near", "{'kind': 'not-hosts'}"},
	};
	const Gantry__PlacementRule *r;
	struct err err = {0};
	struct fixture f;

	start(&f);
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		Gantry__CtlMessage *m = message(&f, cases[i].patch, cases[i].name, cases[i].text, &err);

		if (!m)
			fail_msg("%s: %s", cases[i].text, err.text);
		assert_int_equal(apply(&f, m), 0);
		if (message(&f, cases[i].patch, cases[i].name, cases[i].text, &err))
			fail_msg("%s: twice", cases[i].text);
	}
	r = patch_rule.find(f.m.state, "near");
	assert_int_equal(r->kind, GANTRY__RULE_KIND__RULE_NOT_HOSTS);
	assert_true(r->soft);
	assert_int_equal(r->n_hosts, 1);
	assert_string_equal(r->who[0], "web");
	assert_string_equal(((const Gantry__Pool *)patch_pool.find(f.m.state, "vms"))->target, "nfs://10.0.0.1/export");
	assert_int_equal(f.m.state->n_pools, 2);
	assert_int_equal(f.m.state->n_networks, 1);
	fixture_end(&f);
}

static char *setting(const struct fixture *f, const char *key)
{
	json_t *all = cluster_patch_current_settings_json(f->m.state);
	const char *text = json_string_value(json_object_get(all, key));
	char *copy = str_dup(text ? text : "");

	json_decref(all);
	return copy;
}

#define assert_setting(f, key, value)                                                                                  \
	do {                                                                                                           \
		char *is_ = setting(f, key);                                                                           \
		assert_string_equal(is_, value);                                                                       \
		free(is_);                                                                                             \
	} while (0)

/* Of the cluster's settings, too: also those that are kept in one message with the one that is sent. */
static void test_cluster_settings_patch_keeps_omitted_settings(void **state)
{
	static const char *const patches[] = {"{'reserve-hosts': 1}", "{'balance-at-once': '5'}",
					      "{'migration-concurrent': 6}"};
	struct err err = {0};
	Gantry__CtlMessage *late;
	struct fixture f;

	start(&f);
	assert_int_equal(apply(&f, message(&f, &patch_cluster, "",
					   "{'reserve-hosts': 2, 'balance': 'even', 'balance-rest': '1h', "
					   "'balance-never': 'web', 'migration-bandwidth': '100M'}",
					   &err)),
			 0);
	late = message(&f, &patch_cluster, "", "{'balance-mode': 'advise'}", &err);
	for (size_t i = 0; i < sizeof(patches) / sizeof(*patches); i++)
		assert_int_equal(apply(&f, message(&f, &patch_cluster, "", patches[i], &err)), 0);
	assert_setting(&f, "reserve-hosts", "1");
	assert_setting(&f, "balance", "even");
	assert_setting(&f, "balance-rest", "3600s");
	assert_setting(&f, "balance-never", "web");
	assert_setting(&f, "balance-at-once", "5");
	assert_setting(&f, "migration-bandwidth", "100M");
	assert_setting(&f, "migration-concurrent", "6");
	/* Two at the same time: the later one is made anew of what there is. */
	assert_int_equal(apply(&f, late), GANTRY__STATUS__STATUS_RETRY);
	assert_true(f.result->overtaken);
	assert_setting(&f, "balance-at-once", "5");
	assert_null(message(&f, &patch_cluster, "", "{'balance': 'even'}", &err));
	fixture_end(&f);
}

/* The description names all that there are. */
static void test_openapi_lists_every_setting(void **state)
{
	json_t *api = openapi_document(), *fields;
	struct fixture f;
	json_t *all;

	start(&f);
	all = cluster_patch_current_settings_json(f.m.state);
	assert_int_equal(json_unpack(api, "{s:{s:{s:{s:{s:{s:{s:{s:o}}}}}}}}", "paths", "/cluster", "patch",
				     "requestBody", "content", "application/json", "schema", "properties", &fields),
			 0);
	assert_int_equal(json_object_size(fields), json_object_size(all));
	assert_non_null(
		strstr(json_string_value(json_object_get(json_object_get(fields, "balance-rest"), "description")),
		       "default 1800s"));
	json_decref(api);
	json_decref(all);
	fixture_end(&f);
}

/* Also if it was another object that changed: then he reads again, and finds his tag. */
static void test_settings_patch_with_stale_etag_is_rejected(void **state)
{
	char before[DOMAIN_TAG_CHARS], beside[DOMAIN_TAG_CHARS], after[DOMAIN_TAG_CHARS];
	Gantry__CtlMessage *late;
	struct err err = {0};
	struct fixture f;

	start(&f);
	late = message(&f, &patch_pool, "vms", "{'target': '/srv/late'}", &err);
	patch_pool.tag(patch_pool.find(f.m.state, "vms"), before);
	fixture_ok(&f, "{'label_set': {'host': 'hostA', 'labels': ['rack=1']}}");
	assert_int_equal(apply(&f, late), GANTRY__STATUS__STATUS_RETRY);
	assert_true(f.result->overtaken);
	patch_pool.tag(patch_pool.find(f.m.state, "vms"), beside);
	assert_string_equal(before, beside);
	assert_int_equal(apply(&f, message(&f, &patch_pool, "vms", "{'target': '/srv/new'}", &err)), 0);
	patch_pool.tag(patch_pool.find(f.m.state, "vms"), after);
	assert_string_not_equal(before, after);
	fixture_end(&f);
}

static void test_patch_cannot_retarget_pool_in_use(void **state)
{
	struct err err = {0};
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'a', 'size_bytes': 1048576, "
		       "'host': 'hostA'}}}");
	assert_int_equal(apply(&f, message(&f, &patch_pool, "vms", "{'target': '/srv/new'}", &err)),
			 GANTRY__STATUS__STATUS_CONSTRAINT);
	assert_non_null(strstr(f.result->text, "delete its volumes first"));
	assert_string_equal(((const Gantry__Pool *)patch_pool.find(f.m.state, "vms"))->target, "/srv/vms");
	fixture_end(&f);
}

static void test_invalid_settings_patch_is_rejected_early(void **state)
{
	static const struct {
		const struct object_patch *patch;
		const char *name, *text, *why;
	} bad[] = {
		{&patch_pool, "vms", "{'name': 'other'}",
		 "you can change 'type', 'target', 'shared', 'replicas', not 'name'"},
		{&patch_pool, "vms", "[]", "you can change"},
		{&patch_pool, "vms", "{'type': 'nfs', 'target': 'nfs://a/b', 'shared': false}",
		 "'shared' would be true"},
		{&patch_pool, "vms", "{'type': 'floppy'}", "floppy"},
		{&patch_pool, "san", "{'target': '/dev/other'}", "has a secret, which cannot be read back"},
		{&patch_network, "lan", "{'kind': 'token-ring'}", "must be bridge:BRIDGE"},
		{&patch_network, "lan", "{'kind': null}", "must be bridge:BRIDGE"},
		{&patch_network, "lan", "{'kind': 'vlan:br0.042'}", "would be \"vlan:br0.42\""},
		{&patch_rule, "near", "{'kind': 'far'}", "invalid kind of rule 'far'"},
		{&patch_cluster, "", "{'reserve': 1}", "no setting 'reserve'"},
		{&patch_cluster, "", "{'balance': {'at_once': 5}}", "balance must be a text"},
		{&patch_cluster, "", "{'balance-at-once': 5, 'balance': 'odd'}", "balance 'odd' must be"},
		{&patch_rule, "near", "{'who': 'web'}", "must be a list"},
	};
	struct fixture f;

	start(&f);
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
		struct err err = {0};

		if (message(&f, bad[i].patch, bad[i].name, bad[i].text, &err) || !strstr(err.text, bad[i].why))
			fail_msg("%s: %s", bad[i].text, err.text);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
	}
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_settings_patch_applies_and_is_idempotent),
		cmocka_unit_test(test_settings_patch_with_stale_etag_is_rejected),
		cmocka_unit_test(test_cluster_settings_patch_keeps_omitted_settings),
		cmocka_unit_test(test_openapi_lists_every_setting),
		cmocka_unit_test(test_patch_cannot_retarget_pool_in_use),
		cmocka_unit_test(test_invalid_settings_patch_is_rejected_early),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
