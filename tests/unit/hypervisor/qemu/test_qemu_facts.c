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

#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/guest_defaults.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_facts.h"

/* clang-format off */
#define CPU(name, more) "{\"name\":\"" name "\",\"migration-safe\":true,\"static\":false," more "}"
static const char replies[] =
	"{\"QMP\":{\"capabilities\":[]}}\n"
	"{\"return\":{}}\n"
	"{\"id\":\"definitions\",\"return\":["
	"{\"name\":\"max\",\"migration-safe\":false,\"static\":false,\"unavailable-features\":[]},"
	CPU("Big-v2", "\"unavailable-features\":[\"avx\",\"of-tomorrow\"]") ","
	CPU("Big-noTSX", "\"alias-of\":\"Big-v2\"") ","
	CPU("EPYC", "\"alias-of\":\"EPYC-v1\"") ","
	CPU("EPYC-v1", "\"unavailable-features\":[\"avx\"]") "]}\n"
	"{\"id\":\"machines\",\"return\":[{\"name\":\"pc-q35-7.2\",\"alias\":\"q35\"},{\"name\":\"none\"},"
	"{\"name\":\"pc-q35-7.1\"}]}\n"
	"{\"id\":\"all\",\"return\":{\"model\":{\"name\":\"base\",\"props\":"
	"{\"sse\":true,\"aes\":true,\"avx\":false,\"family\":6,\"vendor\":\"AuthenticAMD\"}}}}\n"
	"{\"event\":\"SHUTDOWN\"}\n";
/* clang-format on */

static void assert_features(ProtobufCBinaryData bytes, const char *expected)
{
	struct buf names = {0};

	cpu_features_format(cpu_features_unpack(bytes), " ", SIZE_MAX, &names);
	assert_string_equal(buf_str(&names), expected);
	buf_free(&names);
}

static void test_qemu_cpu_models_and_machine_types_are_parsed(void **state)
{
	Gantry__HostFacts *f = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	struct err err = {0};

	assert_int_equal(qemu_facts_parse_capabilities(replies, f, &err), 0);
	assert_features(f->cpu->features, " aes sse topoext");
	assert_string_equal(f->cpu->vendor, "AuthenticAMD");
	assert_string_equal(f->machines, "none pc-q35-7.1 pc-q35-7.2 q35");
	assert_int_equal(f->n_cpu_models, 2);
	assert_string_equal(f->cpu_models[0]->name, "Big-v2");
	assert_string_equal(f->cpu_models[0]->alias, "Big-noTSX");
	assert_string_equal(f->cpu_models[0]->missing, "of-tomorrow");
	assert_string_equal(f->cpu_models[1]->alias, "");
	assert_string_equal(f->cpu_models[1]->missing, "");
	assert_int_equal(qemu_facts_parse_cpu_model_features("{\"id\":\"Big-v2\",\"return\":{}}", f, &err), -EPROTO);
	assert_non_null(strstr(err.text, "EPYC-v1"));
	assert_int_equal(qemu_facts_parse_cpu_model_features(
				 "{\"id\":\"Big-v2\",\"return\":{}}\n"
				 "{\"id\":\"EPYC-v1\",\"return\":{\"model\":{\"props\":{\"sse\":true}}}}",
				 f, &err),
			 0);
	assert_features(f->cpu_models[1]->feature_set, " sse");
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
	char why[256];
	uv_loop_t loop;
	struct err err;

	uv_loop_init(&loop);
	assert_int_equal(qemu_facts_probe_capabilities(&loop, "qemu-system-x86_64", &accel, on_facts, &v, &err), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(v.calls, 1);
	assert_int_equal(v.rc, 0);
	assert_true(cpu_features_has(cpu_features_unpack(v.facts->cpu->features), "sse2"));
	assert_non_null(strstr(v.facts->machines, "pc-q35-7.2"));
	/* What domains get where nothing is known of the cluster. */
	assert_non_null(guest_cpu_find_model(v.facts, GUEST_CPU_DEFAULT));
	assert_null(guest_cpu_blocker(&(Gantry__GuestCpu){.model = GUEST_CPU_DEFAULT, .flags = "", .vendor = ""},
				      v.facts, why, sizeof(why)));
	/* The CPU of an image of release 0.1 is only a name. */
	assert_non_null(guest_cpu_blocker(&(Gantry__GuestCpu){.model = "Skylake-Server-v1", .flags = "", .vendor = ""},
					  v.facts, why, sizeof(why)));
	assert_non_null(strstr(why, "avx512"));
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
