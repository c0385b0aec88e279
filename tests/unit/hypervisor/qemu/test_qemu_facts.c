/* QEMU's CPU models and machine types: parsing its answers, and querying the installed QEMU. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_facts.h"

#define CPU(name, more) "{\"name\":\"" name "\",\"migration-safe\":true,\"static\":false," more "}"
static const char replies[] =
	"{\"QMP\":{\"capabilities\":[]}}\n"
	"{\"return\":{}}\n"
	"{\"id\":\"definitions\",\"return\":[{\"name\":\"max\",\"migration-safe\":false,\"static\":false,\"unavailable-"
	"features\":[]}," CPU(
		"Big-v2",
		"\"unavailable-features\":[\"a1\",\"a2\",\"a3\",\"a4\",\"a5\",\"a6\",\"a7\","
		"\"a8\"]") "," CPU("Big-noTSX",
				   "\"alias-of\":\"Big-v2\"") "," CPU("Small",
								      "\"alias-of\":\"Small-v1\"") "," CPU("Small-v1",
													   "\"unavailab"
													   "le-"
													   "features\":"
													   "[]") "]}\n"
														 "{\"id"
														 "\":"
														 "\"mac"
														 "hines"
														 "\","
														 "\"ret"
														 "urn\""
														 ":[{"
														 "\"nam"
														 "e\":"
														 "\"pc-"
														 "q35-"
														 "7."
														 "2\","
														 "\"ali"
														 "as\":"
														 "\"q35"
														 "\"},{"
														 "\"nam"
														 "e\":"
														 "\"non"
														 "e\"},"
														 "{"
														 "\"nam"
														 "e\":"
														 "\"pc-"
														 "q35-"
														 "7."
														 "1\"}]"
														 "}\n"
														 "{\"id"
														 "\":"
														 "\"all"
														 "\","
														 "\"ret"
														 "urn\""
														 ":{"
														 "\"mod"
														 "el\":"
														 "{\"na"
														 "me\":"
														 "\"bas"
														 "e\","
														 "\"pro"
														 "ps\":"
														 "{\"ss"
														 "e\":"
														 "true,"
														 "\"aes"
														 "\":"
														 "true,"
														 "\"avx"
														 "\":"
														 "false"
														 ",\"fa"
														 "mily"
														 "\":6}"
														 "}}"
														 "}\n"
														 "{\"ev"
														 "ent\""
														 ":\"SH"
														 "UTDOW"
														 "N\"}"
														 "\n";

static void test_qemu_cpu_models_and_machine_types_are_parsed(void **state)
{
	Gantry__HostFacts *f = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	struct err err = {0};

	assert_int_equal(qemu_facts_parse_capabilities(replies, f, &err), 0);
	assert_string_equal(f->cpu_features, "aes sse");
	assert_string_equal(f->machines, "none pc-q35-7.1 pc-q35-7.2 q35");
	assert_int_equal(f->n_cpu_models, 2);
	assert_string_equal(f->cpu_models[0]->name, "Big-v2");
	assert_string_equal(f->cpu_models[0]->alias, "Big-noTSX");
	assert_string_equal(f->cpu_models[0]->missing, "a1 a2 a3 a4 a5 a6 +2");
	assert_string_equal(f->cpu_models[1]->alias, "");
	assert_string_equal(f->cpu_models[1]->missing, "");
	assert_int_equal(qemu_facts_count_cpu_model_features("{\"id\":\"Big-v2\",\"return\":{}}", f, &err), -EPROTO);
	assert_non_null(strstr(err.text, "Small-v1"));
	assert_int_equal(qemu_facts_count_cpu_model_features(
				 "{\"id\":\"Small-v1\",\"return\":{\"model\":{\"props\":{\"sse\":true}}}}", f, &err),
			 0);
	assert_int_equal(f->cpu_models[1]->features, 1);
	gantry__host_facts__free_unpacked(f, NULL);
}

static void test_incomplete_qemu_capability_replies_are_rejected(void **state)
{
	static const char *const broken[] = {"", "\n", "{", "{\"id\":\"definitions\",\"error\":{}}\n",
					     "{\"id\":3,\"return\":{}}\n[]\n"};
	Gantry__HostFacts *f = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	struct err err = {0};

	for (size_t i = 0; i < sizeof(broken) / sizeof(*broken); i++)
		assert_int_equal(qemu_facts_parse_capabilities(broken[i], f, &err), -EPROTO);
	gantry__host_facts__free_unpacked(f, NULL);
}

struct verdict {
	int calls, rc;
	Gantry__HostFacts *facts;
};

static void on_facts(void *data, int rc, Gantry__HostFacts *facts, const struct err *err)
{
	struct verdict *v = data;

	v->calls++;
	v->rc = rc;
	v->facts = facts;
}

static void test_installed_qemu_capabilities_are_probed(void **state)
{
	const struct accel_info accel = {.accel = "tcg", .qemu_version_text = "of-this-test"};
	struct verdict v = {0};
	bool runs = false;
	uv_loop_t loop;
	struct err err;

	uv_loop_init(&loop);
	assert_int_equal(qemu_facts_probe_capabilities(&loop, "qemu-system-x86_64", &accel, on_facts, &v, &err), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(v.calls, 1);
	assert_int_equal(v.rc, 0);
	assert_non_null(strstr(v.facts->cpu_features, " sse2 "));
	assert_non_null(strstr(v.facts->machines, "pc-q35-7.2"));
	for (size_t i = 0; i < v.facts->n_cpu_models; i++)
		runs |= !strcmp(v.facts->cpu_models[i]->name, "Nehalem-v1") && !*v.facts->cpu_models[i]->missing &&
			v.facts->cpu_models[i]->features > 20;
	assert_true(runs); /* what domains get where nothing is known of the cluster */
	gantry__host_facts__free_unpacked(v.facts, NULL);
	assert_int_equal(
		qemu_facts_probe_capabilities(&loop, "/bin/false",
					      &(struct accel_info){.accel = "tcg", .qemu_version_text = "other"},
					      on_facts, &v, &err),
		0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(v.calls, 2);
	assert_true(v.rc < 0 && !v.facts);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_qemu_cpu_models_and_machine_types_are_parsed),
		cmocka_unit_test(test_incomplete_qemu_capability_replies_are_rejected),
		cmocka_unit_test(test_installed_qemu_capabilities_are_probed),
	};

	signal(SIGPIPE, SIG_IGN); /* as the agent does */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
