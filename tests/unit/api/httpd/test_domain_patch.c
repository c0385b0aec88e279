/* PATCH of a domain changes only what is sent, and is refused if the domain has changed since it was read. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/httpd/domain_patch.h"
#include "clusterd/daemon/command_complete.h"
#include "tests/unit/model_fixture.h"

#define MIB (1ull << 20)

static json_t *quoted(const char *text)
{
	char *copy = str_dup(text);
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	free(copy);
	return json;
}

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'domain_create': {'spec': {'name': 'web', 'uuid': '00000000-0000-4000-8000-000000000001', "
		      "'memory_bytes': 1073741824, 'max_memory_bytes': 1073741824, 'vcpus': 2, 'max_vcpus': 4, "
		      "'boot_order': 'c', 'displays': [{'vnc': true, 'vnc_password': 'secret'}]}}}");
	fixture_ok(f, "{'label_set': {'domain': 'web', 'labels': ['tier=web', 'rack=1']}}");
}

/* Of the domain as a client sees it: without passwords. */
static Gantry__CtlMessage *message(const struct fixture *f, const char *patch)
{
	Gantry__Domain *seen = pb_clone(model_domain(&f->m, "web"));
	Gantry__CtlMessage *m = NULL;
	json_t *json = quoted(patch);
	struct err err = {0};

	pb_set_string(&seen->spec->displays[0]->vnc_password, NULL);
	if (domain_patch_to_command(seen, json, &m, &err) < 0)
		fail_msg("%s: %s", patch, err.text);
	json_decref(json);
	gantry__domain__free_unpacked(seen, NULL);
	return m;
}

static int apply(struct fixture *f, Gantry__CtlMessage *m)
{
	int status = command_complete(&f->m, m->propose->command, NULL) ?: fixture_apply(f, m->propose->command);

	gantry__ctl_message__free_unpacked(m, NULL);
	return status;
}

static void test_domain_patch_changes_only_sent_fields(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;
	json_t *policy;

	start(&f);
	assert_int_equal(apply(&f, message(&f, "{'spec': {'memory_bytes': 2147483648, 'vcpus': 3, 'boot_order': 'dc'}, "
					       "'policy': {'priority': 200}, 'labels': ['tier=db', 'os=debian']}")),
			 0);
	d = model_domain(&f.m, "web");
	assert_int_equal(d->spec->memory_bytes, 2048 * MIB);
	/* It followed the memory; the other limit was set by somebody. */
	assert_int_equal(d->spec->max_memory_bytes, 2048 * MIB);
	assert_int_equal(d->spec->vcpus, 3);
	assert_int_equal(d->spec->max_vcpus, 4);
	assert_string_equal(d->spec->boot_order, "dc");
	assert_string_equal(d->spec->displays[0]->vnc_password, "secret");
	assert_int_equal(d->n_labels, 2);
	assert_string_equal(d->labels[0], "tier=db");
	assert_string_equal(d->labels[1], "os=debian");
	policy = domain_patch_ha_policy_to_json(d);
	assert_int_equal(json_integer_value(json_object_get(policy, "priority")), 200);
	assert_int_not_equal(json_integer_value(json_object_get(policy, "restarts")), 0);
	json_decref(policy);
	assert_non_null(strstr(f.result->text, "HA policy, labels, memory"));
	fixture_end(&f);
}

static void test_domain_patch_with_stale_etag_is_rejected(void **state)
{
	static const char *const meanwhile[] = {
		"{'label_set': {'domain': 'web', 'labels': ['tier=db']}}",
		"{'ha_set': {'domain': 'web', 'policy': {'priority': 7}}}",
		"{'domain_sched': {'domain': 'web', 'weight': 512}}",
	};
	struct fixture f;

	start(&f);
	for (size_t i = 0; i < sizeof(meanwhile) / sizeof(*meanwhile); i++) {
		Gantry__CtlMessage *late = message(&f, "{'spec': {'vcpus': 1}}");

		fixture_ok(&f, meanwhile[i]);
		assert_int_equal(apply(&f, late), GANTRY__STATUS__STATUS_RETRY);
		assert_true(f.result->overtaken);
		assert_int_equal(model_domain(&f.m, "web")->spec->vcpus, 2);
	}
	/* What it does is not how it is set up. */
	Gantry__CtlMessage *m = message(&f, "{'spec': {'vcpus': 1}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'web', 'host': 'hostA'}}");
	assert_int_equal(apply(&f, m), 0);
	fixture_end(&f);
}

/* One part that cannot be keeps the others from being changed. */
static void test_domain_patch_is_atomic(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(
		apply(&f, message(&f, "{'policy': {'priority': 7}, 'labels': ['no label'], 'spec': {'vcpus': 1}}")),
		GANTRY__STATUS__STATUS_BAD_DATA);
	assert_int_equal(apply(&f, message(&f, "{'policy': {'priority': 700}, 'labels': [], 'spec': {'vcpus': 1}}")),
			 GANTRY__STATUS__STATUS_BAD_DATA);
	assert_int_equal(model_domain(&f.m, "web")->spec->vcpus, 2);
	assert_int_equal(model_domain(&f.m, "web")->n_labels, 2);
	assert_int_not_equal(model_domain(&f.m, "web")->policy->priority, 7);
	assert_int_equal(apply(&f, message(&f, "{'spec': {'vcpus': 9, 'max_vcpus': 8}}")), STATUS(BAD_DATA));
	fixture_end(&f);
}

static void test_domain_patch_switches_ha(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(apply(&f, message(&f, "{'ha': false}")), 0);
	assert_false(model_domain(&f.m, "web")->ha);
	assert_int_equal(apply(&f, message(&f, "{'policy': {'priority': 7}}")), 0);
	assert_false(model_domain(&f.m, "web")->ha);
	assert_int_equal(apply(&f, message(&f, "{'ha': true, 'policy': {'priority': 700}}")), STATUS(BAD_DATA));
	assert_false(model_domain(&f.m, "web")->ha);
	assert_int_equal(apply(&f, message(&f, "{'ha': true}")), 0);
	assert_true(model_domain(&f.m, "web")->ha);
	fixture_end(&f);
}

static void test_domain_patch_removes_password_only_with_null(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(apply(&f, message(&f, "{'spec': {'displays': [{'keymap': 'de', 'vnc_password': ''}]}}")), 0);
	assert_string_equal(model_domain(&f.m, "web")->spec->displays[0]->vnc_password, "secret");
	assert_int_equal(apply(&f, message(&f, "{'spec': {'displays': [{'vnc_password': null}]}}")), 0);
	assert_string_equal(model_domain(&f.m, "web")->spec->displays[0]->vnc_password, "");
	fixture_end(&f);
}

static void test_malformed_domain_patch_is_rejected_early(void **state)
{
	static const char *const bad[][2] = {
		{"{'memory_bytes': 1}", "'spec' and 'policy'"}, {"[]", "'spec' and 'policy'"},
		{"{'ha': 'no'}", "the boolean 'ha'"},		{"{'spec': 7}", "'spec' and 'policy'"},
		{"{'labels': [7]}", "list of strings"},		{"{'spec': {'nonsense': 1}}", "nonsense"},
		{"{'spec': {'name': 'db'}}", "rename"},
	};
	struct fixture f;

	start(&f);
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
		Gantry__CtlMessage *m = NULL;
		json_t *patch = quoted(bad[i][0]);
		struct err err = {0};

		assert_int_equal(domain_patch_to_command(model_domain(&f.m, "web"), patch, &m, &err), -EINVAL);
		if (!strstr(err.text, bad[i][1]))
			fail_msg("%s: %s", bad[i][0], err.text);
		json_decref(patch);
	}
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_patch_changes_only_sent_fields),
		cmocka_unit_test(test_domain_patch_with_stale_etag_is_rejected),
		cmocka_unit_test(test_domain_patch_is_atomic),
		cmocka_unit_test(test_domain_patch_switches_ha),
		cmocka_unit_test(test_domain_patch_removes_password_only_with_null),
		cmocka_unit_test(test_malformed_domain_patch_is_rejected_early),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
