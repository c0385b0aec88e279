/* All commands check specifications in the same way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

#define UUID(n) "00000000-0000-4000-8000-00000000000" n
#define SIZES "'memory_bytes': 1073741824, 'max_memory_bytes': 1073741824, 'vcpus': 1, 'max_vcpus': 1"
#define SPEC(n, more) "{'name': 'vm" n "', 'uuid': '" UUID(n) "', " SIZES more "}"
#define VM1 "'domain': '" UUID("1") "'"
#define NIC(more) ", 'nics': [{'mac': '00:16:3e:00:00:02'" more "}]"
#define DISK(script, target) ", 'disks': [{'vdev': 'xvda', 'script': '" script "', 'path': '" target "'}]"

/* Each way by which a specification comes in, with %s for what is wrong in it. */
static const char *const ways[] = {
	"{'domain_create': {'spec': " SPEC("2", "%s") "}}",
	"{'domain_edit': {'domain': 'vm1', 'seen': " SPEC("1", "") ", 'spec': " SPEC("1", "%s") "}}",
	"{'domain_clone': {'source': 'vm1', 'clones': [" SPEC("3", "%s") "]}}",
	"{'domain_restore': {'image': '/images/x', 'force': true, 'found': {'place': '/images/x', 'path': '/images/x', "
	"'host': 'hostA', 'domain_uuid': '" UUID("4") "', 'domain_name': 'vm4'}, 'spec': " SPEC("4", "%s") "}}",
};

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'domain_create': {'spec': " SPEC("1", "") "}}");
}

static void test_every_command_validates_domain_spec(void **state)
{
	static const char *const faults[] = {
		", 'machine': 'pc-q35-7.2,kernel=/etc/hostname'",
		", 'displays': [{'vnc': true, 'vnc_listen': '127.0.0.1:1,x'}]",
		", 'displays': [{'vnc': true, 'keymap': '../x'}]",
		", 'uefi_vars_of': '../x'",
		NIC(", 'bridge': 'br0;x'"),
		NIC(", 'ip': '10.0.0.1 x'"),
		", 'nics': [{'mac': 'x}'}]",
		NIC(", 'script': '/bin/sh'"),
		NIC(", 'script': '../../../bin/sh'"),
		NIC(", 'script': '/etc/xen/scripts/../../../bin/sh'"),
		NIC(", 'script': '/etc/xen/scripts/'"),
		NIC(", 'script': '..'"),
		NIC(", 'script': 'vif-route a=b'"),
		DISK("/tmp/block", "r0"),
		DISK("block", "a;b"),
		DISK("block", "$(b)"),
		DISK("block", "/dev/*"),
		DISK("block", "-d"),
		DISK("block", "dummy:-d"),
		", 'disks': [{'vdev': 'hdc', 'script': 'block', 'path': '/a.iso', 'cdrom': true}]",
		", 'disks': [{'vdev': 'xvda', 'script': 'block', 'pool': 'vms', 'volume': 'a'}]",
	};
	struct fixture f;

	start(&f);
	for (size_t way = 0; way < ARRAY_SIZE(ways); way++)
		for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
			_cleanup_free_ char *text = str_printf(ways[way], faults[i]);

			/* A clone gets the disks of its source, whatever the command has. */
			if (!strstr(text, "domain_clone") || !strstr(text, "'disks'"))
				fixture_refused(&f, STATUS(BAD_DATA), "domain 'vm", text);
		}
	fixture_end(&f);
}

/* What a domain is given one by one adds up to no more than a whole specification may have. */
static void test_attaching_oversized_device_spec_or_malformed_mac_is_rejected(void **state)
{
	_cleanup_free_ char *long_text = mem_alloc(LIMIT_SPEC_BYTES + 1);
	struct fixture f;

	start(&f);
	memset(long_text, 'a', LIMIT_SPEC_BYTES);
	_cleanup_free_ char *nic = str_printf("{'domain_change': {'domain': 'vm1', 'attach_nic': {'mac': "
					      "'00:16:3e:00:00:09', 'gatewaydev': '%s'}}}",
					      long_text);
	_cleanup_free_ char *disk = str_printf("{'domain_change': {'domain': 'vm1', 'attach_disk': {'vdev': 'xvdb', "
					       "'path': '/%s'}}}",
					       long_text);
	fixture_refused(&f, STATUS(BAD_DATA), "the limit is", nic);
	fixture_refused(&f, STATUS(BAD_DATA), "the limit is", disk);
	fixture_refused(&f, STATUS(BAD_DATA), "mac",
			"{'domain_change': {'domain': 'vm1', 'attach_nic': {'mac': 'x}\\\\n#'}}}");
	fixture_end(&f);
}

static void test_non_path_disk_target_requires_hotplug_script(void **state)
{
	static const char *const attach = "{'domain_change': {" VM1 ", 'attach_disk': {'vdev': 'xvdb', 'script': "
					  "'/etc/xen/scripts/block-iscsi', 'path': 'iqn=iqn.2001-04.a:b,portal=c'}}}";
	struct fixture f;

	start(&f);
	fixture_ok(&f, "{'domain_create': {'spec': " SPEC("2", DISK("block-drbd", "r0")) "}}");
	fixture_refused(&f, STATUS(BAD_DATA), "not an absolute path",
			"{'domain_create': {'spec': " SPEC("3", DISK("", "r1")) "}}");
	fixture_refused(&f, STATUS(BAD_DATA), "cannot be given",
			"{'domain_change': {" VM1
			", 'attach_disk': {'vdev': 'xvdb', 'script': 'block', 'path': 'a|b'}}}");
	fixture_ok(&f, attach);
	fixture_end(&f);
}

static void test_unknown_machine_types_and_cpu_models_are_rejected(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f,
		   "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': 'tcg', "
		   "'agent_connected': true, 'facts': {'machines': 'pc-i440fx-7.2 pc-q35-7.2 q35', 'cpu_models': "
		   "[{'name': 'Nehalem-v1', 'alias': 'Nehalem'}]}}}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "no host supports the machine type 'pc-q35-7.'",
			"{'domain_create': {'spec': " SPEC("2", ", 'machine': 'pc-q35-7.'") "}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "no host supports the CPU model 'Nehalen'",
			"{'domain_create': {'spec': " SPEC("2", ", 'cpu_model': 'Nehalen,+aes'") "}}");
	fixture_ok(&f, "{'domain_create': {'spec': " SPEC("2", ", 'machine': 'q35', 'cpu_model': 'Nehalem,+aes'") "}}");
	fixture_ok(&f, "{'domain_create': {'spec': " SPEC("3", ", 'cpu_model': 'max'") "}}");
	fixture_end(&f);
}

/* Its backups could not be restored under such a name. */
static void test_rename_refuses_name_that_create_refuses(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(BAD_DATA), "is not a valid name",
			"{'domain_rename': {'domain': 'vm1', 'name': 'vm:1'}}");
	fixture_refused(&f, STATUS(BAD_DATA), "is not a valid name",
			"{'domain_rename': {'domain': 'vm1', 'name': 'vm@1'}}");
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_command_validates_domain_spec),
		cmocka_unit_test(test_attaching_oversized_device_spec_or_malformed_mac_is_rejected),
		cmocka_unit_test(test_non_path_disk_target_requires_hotplug_script),
		cmocka_unit_test(test_unknown_machine_types_and_cpu_models_are_rejected),
		cmocka_unit_test(test_rename_refuses_name_that_create_refuses),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
