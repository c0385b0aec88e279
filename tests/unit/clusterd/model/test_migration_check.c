/* All obstacles to a migration, with hosts of different abilities. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/migrations/migration_check.h"
#include "tests/unit/model_fixture.h"

#define OLD "{'name': 'Old-v1'}"
#define MACHINES "'machines': 'none pc-q35-7.1 pc-q35-7.2 q35'"

static void host(struct fixture *f, const char *name, const char *accel, const char *qemu, const char *facts)
{
	char text[1024];

	snprintf(text, sizeof(text),
		 "{'host_info': {'host': {'name': '%s', 'agent_connected': true, 'memory_bytes': 8589934592, 'cpus': "
		 "4, 'accel': '%s', 'qemu_version': '%s'%s%s%s}}}",
		 name, accel, qemu, facts ? ", 'facts': {" MACHINES ", 'cpu_models': [" : "", facts ? facts : "",
		 facts ? "]}" : "");
	fixture_ok(f, text);
}

static void three_hosts(struct fixture *f, const char *a, const char *b, const char *c)
{
	static const char *const names[] = {"hostA", "hostB", "hostC"};
	const char *const facts[] = {a, b, c};
	char text[400];

	fixture_start(f);
	fixture_ok(f, "{'cluster_init': {'name': 'test', 'uuid': 'u', 'host': {'node_id': 1, 'name': 'hostA', "
		      "'address': '192.0.2.1'}}}");
	fixture_ok(f, "{'host_add': {'host': {'node_id': 2, 'name': 'hostB', 'address': '192.0.2.2'}}}");
	fixture_ok(f, "{'host_add': {'host': {'node_id': 3, 'name': 'hostC', 'address': '192.0.2.3'}}}");
	for (int i = 0; i < 3; i++) {
		snprintf(text, sizeof(text), "{'host_state': {'name': '%s', 'state': 'online', 'incarnation': 1}}",
			 names[i]);
		fixture_ok(f, text);
		host(f, names[i], "tcg", "7.2.22", facts[i]);
	}
}

#define UUID "00000000-0000-4000-8000-000000000001"

static const Gantry__Domain *start(struct fixture *f, const char *more, const char *on)
{
	char text[600];

	snprintf(text, sizeof(text),
		 "{'domain_create': {'start': true, 'spec': {'name': 'web1', 'uuid': '" UUID
		 "', 'memory_bytes': 1073741824, 'vcpus': 1%s}}}",
		 more);
	fixture_ok(f, text);
	snprintf(text, sizeof(text), "{'domain_place': {'uuid': '" UUID "', 'host': '%s', 'generation': 1}}", on);
	fixture_ok(f, text);
	snprintf(text, sizeof(text),
		 "{'domain_report': {'uuid': '" UUID "', 'host': '%s', 'generation': 1, 'state': 'running'}}", on);
	fixture_ok(f, text);
	return model_domain(&f->m, "web1");
}

static const struct migration_finding *failed(const struct migration_findings *found, const char *check,
					      Gantry__CheckResult result)
{
	for (size_t i = 0; i < found->n; i++)
		if (!strcmp(found->v[i].check, check) && found->v[i].result == result)
			return &found->v[i];
	return NULL;
}

#define FAILED GANTRY__CHECK_RESULT__CHECK_FAILED
#define WARNING GANTRY__CHECK_RESULT__CHECK_WARNING

static void test_migration_precheck_lists_all_blockers(void **state)
{
	struct migration_findings found = {0};
	struct buf text = {0};
	const Gantry__Domain *d;
	struct fixture f;

	three_hosts(&f, OLD, OLD, OLD);
	fixture_ok(&f, "{'host_info': {'host': {'name': 'hostC', 'agent_connected': true, 'memory_bytes': 8589934592, "
		       "'cpus': 4, 'accel': 'tcg', 'qemu_version': '7.2.22', 'facts': {'machines': 'pc-q35-7.9'}}}}");
	d = start(&f, ", 'nomigrate': true, 'machine': 'pc-q35-7.9'", "hostC");
	host(&f, "hostB", "tcg", "9.1.0", OLD);
	migration_check_cluster_state(&f.m, d, "hostB", NULL, &found);
	assert_non_null(failed(&found, "nomigrate", FAILED));
	assert_non_null(failed(&found, "machine", FAILED));
	assert_null(failed(&found, "qemu", FAILED));
	assert_null(failed(&found, "capacity", FAILED));
	assert_int_equal(migration_check_result(&found, "web1", "hostB", &text), STATUS(CONSTRAINT));
	assert_non_null(strstr(buf_str(&text), "for 2 reasons: (1) "));
	assert_non_null(strstr(buf_str(&text), "; (2) "));
	fixture_refused(&f, STATUS(CONSTRAINT), buf_str(&text),
			"{'migrate_start': {'domain': 'web1', 'destination': 'hostB'}}");
	buf_free(&text);
	host(&f, "hostB", "tcg", "7.1.0", NULL);
	found.n = 0;
	migration_check_cluster_state(&f.m, d, "hostB", NULL, &found);
	assert_non_null(failed(&found, "qemu", WARNING)); /* an older one, but no other memory */
	fixture_end(&f);
}

/* Said by `migrate` itself, before there is a task. */
static void test_unmigratable_disk_formats_are_rejected_early(void **state)
{
	static const struct {
		const char *format, *refusal;
	} cases[] = {{"vhd", "disk xvdb is a vhd image"},
		     {"qcow", "disk xvdb is a qcow image"},
		     {"qcow2", NULL},
		     {"raw", NULL}};
	char disks[200];

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct fixture f;

		three_hosts(&f, OLD, OLD, OLD);
		snprintf(disks, sizeof(disks),
			 ", 'disks': [{'vdev': 'xvda', 'path': '/a'}, {'vdev': 'xvdb', 'path': '/b', 'format': '%s'}]",
			 cases[i].format);
		start(&f, disks, "hostA");
		if (cases[i].refusal)
			fixture_refused(&f, STATUS(CONSTRAINT), cases[i].refusal,
					"{'migrate_start': {'domain': 'web1', 'destination': 'hostB'}}");
		else
			fixture_ok(&f, "{'migrate_start': {'domain': 'web1', 'destination': 'hostB'}}");
		fixture_end(&f);
	}
}

/* One answer each of a source and a destination, and what must come of it. */
struct reply_case {
	const char *source, *destination, *check, *expected;
	int result;
	bool forced;
};

#define VALID "'clock_ms': 100000, 'certificate_until_ms': 8640000000"
#define BRIDGE(more) VALID ", 'bridges': [{'name': 'br7', 'found': true" more "}]"
#define FILE_(path, size, inode) "{'path': '" path "', 'found': true, 'size_bytes': " size ", 'inode': " inode "}"

static const struct reply_case replies[] = {
	{VALID, VALID, "clock", "agree", 0},
	{VALID ", 'blockers': ['non-migratable device: 0000:00:02.0/nvme']", VALID, "devices",
	 "non-migratable device: 0000:00:02.0/nvme", FAILED},
	{VALID, "'clock_ms': 103500, 'certificate_until_ms': 8640000000", "clock", "3 s apart", WARNING},
	{VALID, "'clock_ms': 100000", "certificate", "no certificate", FAILED},
	{VALID, "'clock_ms': 100000, 'certificate_until_ms': 99999", "certificate", "not valid", FAILED},
	{VALID, "'clock_ms': 100000, 'certificate_until_ms': 86500000", "certificate", "expires in 1 days", WARNING},
	{VALID ", 'files': [" FILE_("/disk", "5", "7") "]", VALID ", 'files': [" FILE_("/disk", "5", "7") "]", "files",
	 "on both", 0},
	{VALID ", 'files': [" FILE_("/disk", "5", "7") "]", VALID ", 'files': [" FILE_("/disk", "5", "8") "]", "files",
	 "a local file on each host", FAILED},
	{VALID ", 'files': [" FILE_("/kernel", "5", "7") "]", VALID ", 'files': [" FILE_("/kernel", "5", "8") "]",
	 "files", "on both", 0},
	{VALID ", 'files': [" FILE_("/kernel", "5", "7") "]", VALID ", 'files': [" FILE_("/kernel", "6", "8") "]",
	 "files", "a different file", FAILED},
	{VALID ", 'files': [" FILE_("/kernel", "5", "7") "]", VALID, "files", "has no /kernel", FAILED},
	{VALID ", 'files': [" FILE_("/disc", "5", "7") "]", VALID, "files", "'clusterctl cd-eject", FAILED},
	{VALID ", 'files': [{'path': '/disc'}]", VALID ", 'files': [{'path': '/disc'}]", "files",
	 "the drive hdc is empty after the migration", WARNING},
	{VALID, VALID ", 'bridges': [{'name': 'br7'}]", "network", "no bridge br7", WARNING},
	{VALID, VALID ", 'bridges': [{'name': 'br7', 'found': true}]", "network", "on both hosts", 0},
	{VALID ", 'bridges': [{'name': 'br7', 'found': true}]", VALID ", 'bridges': [{'name': 'br7', 'found': true}]",
	 "network", "does not arrive", FAILED},
	{BRIDGE(""), BRIDGE(""), "network", "does not arrive", WARNING, .forced = true},
	{BRIDGE(""), VALID ", 'bridges': [{'name': 'br7'}]", "network", "no bridge br7", FAILED},
	{BRIDGE(", 'no_uplink': true"), BRIDGE(""), "network", "does not arrive", WARNING},
	{BRIDGE(", 'silent': true"), BRIDGE(""), "network", "does not arrive", WARNING},
	{BRIDGE(", 'silent': true"), BRIDGE(", 'silent': true"), "network", "does not arrive", FAILED},
	{VALID ", 'bridges': [{'name': 'br7', 'found': true}]",
	 VALID ", 'bridges': [{'name': 'br7', 'found': true, 'heard': true}]", "network", "in one network", 0},
};

static Gantry__MigrationChecked *make_host_reply(const char *text)
{
	char *copy = str_printf("{%s}", text);
	Gantry__MigrationChecked *c;
	json_t *json;

	for (char *p = copy; *p; p++)
		if (*p == '\'')
			*p = '"';
	json = fixture_json(copy);
	c = fixture_message(json, &gantry__migration_checked__descriptor);
	json_decref(json);
	free(copy);
	return c;
}

static void test_agent_replies_become_migration_precheck_findings(void **state)
{
	const Gantry__Domain *d;
	struct fixture f;

	three_hosts(&f, NULL, NULL, NULL);
	d = start(&f,
		  ", 'kernel': '/kernel', 'disks': [{'vdev': 'xvda', 'path': '/disk'}, "
		  "{'vdev': 'hdc', 'path': '/disc', 'cdrom': true, 'readonly': true}]",
		  "hostA");
	for (size_t i = 0; i < sizeof(replies) / sizeof(*replies); i++) {
		Gantry__MigrationChecked *a = make_host_reply(replies[i].source),
					 *b = make_host_reply(replies[i].destination);
		const struct migration_finding *finding;
		struct migration_findings found = {0};

		migration_check_agent_probes(d->spec, "hostA", a, "hostB", b, replies[i].forced, &found);
		finding = failed(&found, replies[i].check, (Gantry__CheckResult)replies[i].result);
		if (!finding || !strstr(finding->text, replies[i].expected))
			fail_msg("case %zu: %s", i, finding ? finding->text : "no such finding");
		gantry__migration_checked__free_unpacked(a, NULL);
		gantry__migration_checked__free_unpacked(b, NULL);
	}
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migration_precheck_lists_all_blockers),
		cmocka_unit_test(test_unmigratable_disk_formats_are_rejected_early),
		cmocka_unit_test(test_agent_replies_become_migration_precheck_findings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
