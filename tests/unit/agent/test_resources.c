/* CPU weights and limits in Linux's units, control groups, and pins in the model. */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#include "agent/core/resource_rule.h"
#include "lib/cluster/reason.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/domain_cgroup.h"
#include "tests/unit/model_fixture.h"
#include "tests/unit/temp_dir.h"

#define MIB (1ull << 20)

/* ---- the rule */

static void test_domain_spec_maps_to_cgroup_limits(void **state)
{
	static const struct {
		uint32_t weight, cap;
		bool moving;
		uint32_t want_weight;
		uint64_t want_quota_us;
	} rows[] = {
		{256, 0, false, 100, 0},    {0, 0, false, 100, 0},	    {512, 50, false, 200, 50000},
		{1, 250, false, 1, 250000}, {65535, 1, false, 10000, 1000}, {256, 50, true, 100, 0},
	};
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		spec.cpu_weight = rows[i].weight;
		spec.cap_percent = rows[i].cap;
		struct resource_limits got = resource_compute_cgroup_limits(&spec, rows[i].moving, false);
		assert_int_equal(got.cpu_weight, rows[i].want_weight);
		assert_int_equal(got.cpu_quota_us, rows[i].want_quota_us);
	}
	/* A guest that takes all it may ever have must not have its QEMU killed for it. */
	spec.memory_bytes = 1024 * MIB;
	spec.max_memory_bytes = 4096 * MIB;
	spec.video_memory_mib = 16;
	assert_int_equal(resource_compute_cgroup_limits(&spec, false, false).memory_bytes,
			 (4096 + 128 + 16 + 512 + 64 + 320) * MIB);
	assert_int_equal(resource_compute_cgroup_limits(&spec, false, true).memory_bytes,
			 (4096 + 128 + 16 + 512 + 64 + 320 + 1024) * MIB);
	spec.n_disks = 20;
	spec.tpm = true;
	assert_int_equal(resource_compute_cgroup_limits(&spec, false, false).memory_bytes,
			 (4096 + 128 + 16 + 512 + 64 + 320 + 20 * 96 + 64) * MIB);
}

/* ---- a directory in the place of /sys/fs/cgroup: the files are there, as the kernel would make them */

static char *path(const char *root, const char *name)
{
	return str_printf("%s/%s", root, name);
}

static void put(const char *root, const char *name, const char *text)
{
	_cleanup_free_ char *file = path(root, name);
	FILE *f = fopen(file, "w");

	assert_non_null(f);
	fputs(text, f);
	fclose(f);
}

static void expect(const char *root, const char *name, const char *want)
{
	_cleanup_free_ char *file = path(root, name);
	char got[64] = "";
	FILE *f = fopen(file, "r");

	assert_non_null(f);
	assert_non_null(fgets(got, sizeof(got), f));
	fclose(f);
	assert_string_equal(got, want);
}

static void test_domain_cgroup_is_created_and_updated(void **state)
{
	static const char *const files[] = {"cpu.weight", "cpu.max", "memory.max", "cgroup.procs"};
	struct domain_cgroup want = {200, 50000, 100000, 64 * MIB};
	char tmp[64];
	struct stat before, after;
	struct err err;

	temp_dir_make(tmp, sizeof(tmp));
	_cleanup_free_ char *root = path(tmp, "gantry"), *group = path(root, "web-1"),
			    *weight = path(group, "cpu.weight");
	assert_int_equal(domain_cgroup_prepare_root(root, &err), -ENOTSUP);
	put(tmp, "cgroup.controllers", "cpu memory\n");
	assert_int_equal(domain_cgroup_prepare_root(root, &err),
			 -ENOENT); /* no subtree_control: the kernel does not let us */
	put(tmp, "cgroup.subtree_control", "");
	put(root, "cgroup.subtree_control", "");
	assert_int_equal(domain_cgroup_prepare_root(root, &err), 0);
	expect(root, "cgroup.subtree_control", "+memory");

	assert_int_equal(domain_cgroup_set_limits(root, "web-1", 77, &want, &err), -ENOENT);
	assert_non_null(strstr(err.text, "web-1/cpu.weight does not accept '200'"));
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		put(group, files[i], "");
	assert_int_equal(domain_cgroup_set_limits(root, "web-1", 77, &want, &err), 0);
	expect(group, "cpu.weight", "200");
	expect(group, "cpu.max", "50000 100000");
	expect(group, "memory.max", "67108864");
	expect(group, "cgroup.procs", "77");

	/* What is so already is left alone; the kernel ends its lines. */
	put(group, "cpu.weight", "200\n");
	put(group, "cgroup.procs", "12\n77\n");
	assert_int_equal(stat(weight, &before), 0);
	want.cpu_quota_us = 0;
	assert_int_equal(domain_cgroup_set_limits(root, "web-1", 77, &want, &err), 0);
	assert_int_equal(stat(weight, &after), 0);
	assert_int_equal(before.st_size, after.st_size);
	expect(group, "cpu.max", "max 100000");
	expect(group, "cgroup.procs", "12\n");
	temp_dir_remove(tmp);
}

/* ---- the kernel's own groups, where this machine lends them (tests/lab/domains/test_cgroups_and_numa.py has a kernel
 * that does) */

static bool kernel_offers(const char *controller)
{
	char line[256] = "";
	FILE *f = fopen("/sys/fs/cgroup/cgroup.controllers", "r");

	if (f && !fgets(line, sizeof(line), f))
		line[0] = '\0';
	if (f)
		fclose(f);
	return strstr(line, controller) != NULL;
}

static void test_limits_apply_in_real_cgroup(void **state)
{
	struct domain_cgroup want = {200, 50000, 100000, 64 * MIB};
	char root[64], group[80], line[16]; /* skip() frees nothing */
	struct err err = {0};

	snprintf(root, sizeof(root), "/sys/fs/cgroup/gantry-test-%d", (int)getpid());
	snprintf(group, sizeof(group), "%s/web-1", root);
	if (!kernel_offers("cpu") || !kernel_offers("memory") || domain_cgroup_prepare_root(root, &err) < 0) {
		rmdir(root);
		print_message("not seen: no writable cgroup v2 with cpu and memory in /sys/fs/cgroup%s%s\n",
			      err.text[0] ? ": " : "", err.text);
		skip();
	}
	pid_t child = fork();
	if (child == 0) {
		pause();
		_exit(0);
	}
	snprintf(line, sizeof(line), "%d\n", (int)child);
	assert_int_equal(domain_cgroup_set_limits(root, "web-1", child, &want, &err), 0);
	expect(group, "cpu.weight", "200\n");
	expect(group, "cpu.max", "50000 100000\n");
	expect(group, "memory.max", "67108864\n");
	expect(group, "cgroup.procs", line);
	want.cpu_quota_us = 0;
	assert_int_equal(domain_cgroup_set_limits(root, "web-1", child, &want, &err), 0);
	expect(group, "cpu.max", "max 100000\n");
	domain_cgroup_remove_empty(root);
	assert_int_equal(access(group, F_OK), 0);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	domain_cgroup_remove_empty(root);
	assert_int_equal(access(group, F_OK), -1);
	rmdir(root);
}

/* ---- the model */

static const Gantry__DomainSpec *spec_of(struct fixture *f)
{
	return model_domain(&f->m, "web1")->spec;
}

static void test_vcpu_pinning_is_stored_in_cluster_state(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'web1', 'uuid': '00000000-0000-4000-8000-000000000001', "
		       "'memory_bytes': 1073741824, 'vcpus': 2, 'max_vcpus': 3}}}");
	fixture_ok(&f, "{'domain_pin': {'domain': 'web1', 'vcpu': 1, 'hard': '0-3,^2'}}");
	assert_int_equal(spec_of(&f)->n_cpus, 3);
	assert_string_equal(spec_of(&f)->cpus[0], "all");
	assert_string_equal(spec_of(&f)->cpus[1], "0-3,^2");
	assert_int_equal(spec_of(&f)->n_cpus_soft, 0);
	fixture_ok(&f, "{'domain_pin': {'domain': 'web1', 'all': true, 'hard': '1', 'soft': 'node:0'}}");
	assert_int_equal(spec_of(&f)->n_cpus, 1);
	assert_string_equal(spec_of(&f)->cpus_soft[0], "node:0");
	fixture_ok(&f, "{'domain_pin': {'domain': 'web1', 'all': true, 'hard': 'all'}}");
	assert_int_equal(spec_of(&f)->n_cpus, 0);
	assert_int_equal(spec_of(&f)->n_cpus_soft, 1);

	fixture_refused(&f, GANTRY__STATUS__STATUS_NO_SUCH, "no domain 'web2'",
			"{'domain_pin': {'domain': 'web2', 'hard': 'all'}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "no vCPU 3: they are 0 to 2",
			"{'domain_pin': {'domain': 'web1', 'vcpu': 3, 'hard': 'all'}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "selects no CPU",
			"{'domain_pin': {'domain': 'web1', 'hard': '1,^1'}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "not of the form",
			"{'domain_pin': {'domain': 'web1', 'hard': '1', 'soft': 'x'}}");
	/* Where it runs there are processors 0 to 3. */
	fixture_ok(&f, "{'domain_start': {'domain': 'web1', 'host': 'hostB'}}");
	fixture_ok(
		&f,
		"{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000001', 'host': 'hostB', 'generation': 1}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "hostB, where it runs, has only 4",
			"{'domain_pin': {'domain': 'web1', 'hard': '4-5'}}");
	fixture_ok(&f, "{'domain_pin': {'domain': 'web1', 'hard': '3-5'}}");
	fixture_end(&f);
}

static void test_cpu_weight_and_cap_change_independently(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'web1', 'uuid': '00000000-0000-4000-8000-000000000001', "
		       "'memory_bytes': 1073741824, 'vcpus': 2, 'cpu_weight': 256, 'cap_percent': 80}}}");
	fixture_ok(&f, "{'domain_sched': {'domain': 'web1', 'weight': 512}}");
	assert_int_equal(spec_of(&f)->cpu_weight, 512);
	assert_int_equal(spec_of(&f)->cap_percent, 80);
	fixture_ok(&f, "{'domain_sched': {'domain': 'web1', 'set_cap': true}}");
	assert_int_equal(spec_of(&f)->cpu_weight, 512);
	assert_int_equal(spec_of(&f)->cap_percent, 0);
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "from 1 to 65535",
			"{'domain_sched': {'domain': 'web1', 'weight': 65536}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_BAD_DATA, "at most 25500",
			"{'domain_sched': {'domain': 'web1', 'set_cap': true, 'cap_percent': 25501}}");
	fixture_end(&f);
}

/* ---- UEFI variable stores */

#define UEFI_DOMAIN                                                                                                    \
	"{'domain_create': {'spec': {'name': 'efi1', 'uuid': '00000000-0000-4000-8000-000000000007', 'memory_bytes': " \
	"1073741824, 'vcpus': 1, 'firmware': 'uefi'}}}"

static void test_uefi_variable_store_is_deleted_with_domain(void **state)
{
	const char *store = "hostB:/var/lib/gantry/uefi/00000000-0000-4000-8000-000000000007.uefi";
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, UEFI_DOMAIN);
	fixture_ok(&f, "{'domain_undefine': {'domain': 'efi1'}}");
	assert_int_equal(f.m.state->n_images, 0); /* it never ran */
	fixture_ok(&f, UEFI_DOMAIN);
	fixture_ok(&f, "{'domain_start': {'domain': 'efi1', 'host': 'hostB'}}");
	fixture_ok(
		&f,
		"{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000007', 'host': 'hostB', 'generation': 1}}");
	fixture_ok(&f, "{'domain_goal': {'domain': 'efi1', 'how': 'destroy'}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '00000000-0000-4000-8000-000000000007', 'host': 'hostB', "
		       "'generation': 1}}");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'efi1'}}");
	Gantry__AgentGoals *goals = model_build_agent_goals(&f.m, "hostB", 1, f.index);
	assert_int_equal(goals->n_images_to_remove, 1);
	assert_string_equal(goals->images_to_remove[0]->place, store);
	gantry__agent_goals__free_unpacked(goals, NULL);
	/* Whoever comes back in time finds it. */
	fixture_ok(&f, UEFI_DOMAIN);
	assert_int_equal(f.m.state->n_images, 0);
	fixture_end(&f);
}

/* ---- huge pages */

#define HUGE_DOMAIN(name, uuid)                                                                                        \
	"{'domain_create': {'spec': {'name': '" name "', 'uuid': '00000000-0000-4000-8000-00000000000" uuid "',"       \
	" 'memory_bytes': 1073741824, 'max_memory_bytes': 1073741824, 'vcpus': 1, 'huge_pages': '2m'}, 'start': "      \
	"true}}"

static void test_placement_accounts_for_huge_pages(void **state)
{
	struct fixture f;
	uint64_t memory;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "1024 MiB in huge pages and no host has that",
			HUGE_DOMAIN("web1", "1"));
	fixture_ok(&f, "{'host_info': {'host': {'name': 'hostB', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': "
		       "'kvm', 'qemu_version': '7.2', 'agent_connected': true, 'huge_2m_bytes': 1610612736}}}");
	fixture_ok(&f, "{'host_info': {'host': {'name': 'hostC', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': "
		       "'tcg', 'qemu_version': '7.2', 'agent_connected': true, 'huge_2m_bytes': 8589934592}}}");
	fixture_ok(&f, HUGE_DOMAIN("web1", "1"));
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_CONSTRAINT,
		"cannot be placed on hostC: huge pages need KVM, or QEMU 9 there instead of 7.2",
		"{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000001', 'host': 'hostC', 'generation': 1}}");
	fixture_ok(
		&f,
		"{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000001', 'host': 'hostB', 'generation': 1}}");
	fixture_ok(&f, "{'domain_report': {'uuid': '00000000-0000-4000-8000-000000000001', 'host': 'hostB', "
		       "'generation': 1, 'state': 'running'}}");
	/* They are no part of the ordinary memory. */
	model_host_allocation(&f.m, "hostB", &memory, NULL);
	assert_int_equal(memory, 0);
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT,
			"hostB: needs 1024 MiB in huge pages of 2M, 512 of 1536 MiB are free (reserve more there: 1024 "
			"in /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages)",
			HUGE_DOMAIN("web2", "2"));
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "which a balloon cannot give back",
			"{'domain_change': {'domain': 'web1', 'memory_bytes': 536870912}}");
	fixture_refused(&f, GANTRY__STATUS__STATUS_CONSTRAINT, "which a balloon cannot give back",
			"{'domain_change': {'domain': 'web1', 'max_memory_bytes': 2147483648}}");
	fixture_end(&f);
}

/* ---- copies of volumes */

static void test_volume_is_not_writable_while_being_cloned(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'here', 'type': 'dir', 'target': '/srv/vm'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'here', 'name': 'web1', 'format': 'qcow2', 'size_bytes': "
		       "1048576, 'host': 'hostB'}}}");
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_RETRY, "is being created",
		"{'volume_create': {'volume': {'pool': 'here', 'name': 'web2', 'copy_of': 'web1', 'host': 'hostA'}}}");
	fixture_ok(&f,
		   "{'volume_report': {'pool': 'here', 'name': 'web1', 'host': 'hostB', 'task_id': 1, 'ok': true}}");
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'web1', 'uuid': '00000000-0000-4000-8000-000000000001', "
		       "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'here', 'volume': "
		       "'web1', 'format': 'qcow2'}]}}}");

	fixture_refused(
		&f, GANTRY__STATUS__STATUS_NO_SUCH, "no volume 'here/web9'",
		"{'volume_create': {'volume': {'pool': 'here', 'name': 'web2', 'copy_of': 'web9', 'host': 'hostA'}}}");
	fixture_ok(
		&f,
		"{'volume_create': {'volume': {'pool': 'here', 'name': 'web2', 'copy_of': 'web1', 'host': 'hostA'}}}");
	const Gantry__Volume *copy = model_volume(&f.m, "here", "web2");
	assert_string_equal(copy->host, "hostB"); /* where the source is */
	assert_int_equal(copy->size_bytes, 1048576);
	assert_int_equal(copy->format, GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "is being copied by task 2",
			"{'domain_start': {'domain': 'web1'}}");
	fixture_ok(&f,
		   "{'volume_report': {'pool': 'here', 'name': 'web2', 'host': 'hostB', 'task_id': 2, 'ok': true}}");

	fixture_ok(&f, "{'domain_start': {'domain': 'web1'}}");
	fixture_refused(
		&f, GANTRY__STATUS__STATUS_CONSTRAINT, "cannot be copied while domain 'web1' is waiting",
		"{'volume_create': {'volume': {'pool': 'here', 'name': 'web3', 'copy_of': 'web1', 'host': 'hostA'}}}");
	fixture_end(&f);
}

/* What only one host has is copied by that one; should it die, nobody can go on. */
static void test_cross_pool_volume_clone_runs_on_host_with_access(void **state)
{
	struct fixture f;
	const Gantry__Volume *copy;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'here', 'type': 'dir', 'target': '/srv/vm'}}}");
	fixture_ok(&f,
		   "{'pool_create': {'pool': {'name': 'all', 'type': 'dir', 'target': '/mnt/vm', 'shared': true}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'here', 'name': 'web1', 'format': 'raw', 'size_bytes': "
		       "1048576, 'host': 'hostB'}}}");
	fixture_ok(&f,
		   "{'volume_report': {'pool': 'here', 'name': 'web1', 'host': 'hostB', 'task_id': 1, 'ok': true}}");
	/* It hears of it, although another one was asked. */
	f.m.own_host = "hostB";
	f.m.touched = false;
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'all', 'name': 'web1', 'copy_of': 'web1', 'copy_from': "
		       "'here', 'host': 'hostA'}}}");
	assert_true(f.m.touched);
	copy = model_volume(&f.m, "all", "web1");
	assert_string_equal(copy->host, "hostB");
	assert_int_equal(copy->format, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	fixture_refused(&f, GANTRY__STATUS__STATUS_RETRY, "is being copied by task 2",
			"{'volume_delete': {'pool': 'here', 'name': 'web1'}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(
		&f,
		"{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'fence: off'}}");
	fixture_ok(&f, "{'volume_take_over': {'pool': 'all', 'name': 'web1', 'task_id': 2, 'host': 'hostA'}}");
	assert_int_equal(copy->state, GANTRY__VOLUME_STATE__VOLUME_STATE_DELETING);
	assert_string_equal(copy->host, "hostA");
	assert_int_equal(model_task(&f.m, 2)->state, GANTRY__TASK_STATE__TASK_STATE_FAILED);
	reason_render_into_object(model_task(&f.m, 2));
	assert_non_null(strstr(model_task(&f.m, 2)->reason, "while copying volume 'here/web1'"));
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_spec_maps_to_cgroup_limits),
		cmocka_unit_test(test_domain_cgroup_is_created_and_updated),
		cmocka_unit_test(test_limits_apply_in_real_cgroup),
		cmocka_unit_test(test_vcpu_pinning_is_stored_in_cluster_state),
		cmocka_unit_test(test_cpu_weight_and_cap_change_independently),
		cmocka_unit_test(test_uefi_variable_store_is_deleted_with_domain),
		cmocka_unit_test(test_placement_accounts_for_huge_pages),
		cmocka_unit_test(test_volume_is_not_writable_while_being_cloned),
		cmocka_unit_test(test_cross_pool_volume_clone_runs_on_host_with_access),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
