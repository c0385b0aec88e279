/* Assigning domains to invented NUMA nodes, and reading the kernel's files. */
#include <errno.h>
#include <linux/mempolicy.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <cmocka.h>

#include "agent/core/numa_rule.h"
#include "agent/core/resource_rule.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/host_numa.h"
#include "tests/unit/temp_dir.h"

#define GIB (UINT64_C(1) << 30)

/* ---- the rule */

static struct cpu_mask cpus(const char *text)
{
	struct cpu_mask mask = {0};

	if (*text != '\0')
		assert_null(cpu_mask_parse(text, NULL, &mask));
	return mask;
}

static void test_numa_placement_uses_fewest_nodes(void **state)
{
	static const struct {
		const char *about, *cpus[4]; /* of each node; NULL: no more */
		uint64_t total_gib[4], used_gib[4], need_gib;
		unsigned vcpus;
		const char *allowed;
		uint64_t want;
	} rows[] = {
		{"one node", {"0-7"}, {64}, {0}, 8, 2, "all", 0},
		{"the emptier one", {"0-7", "8-15"}, {64, 64}, {32, 16}, 8, 2, "all", 2},
		{"the one with capacity", {"0-7", "8-15"}, {64, 64}, {10, 60}, 8, 2, "all", 1},
		{"where its pins let it", {"0-7", "8-15"}, {64, 64}, {32, 0}, 8, 2, "0-3", 1},
		{"too much memory for one",
		 {"0-3", "4-7", "8-11", "12-15"},
		 {32, 32, 32, 32},
		 {8, 0, 16, 4},
		 48,
		 2,
		 "all",
		 0xa},
		{"too many vCPUs for one", {"0-3", "4-7", "8-11"}, {32, 32, 32}, {0, 4, 30}, 2, 6, "all", 3},
		{"a node without processors", {"0-7", "", "8-15"}, {16, 512, 16}, {0, 0, 8}, 8, 4, "all", 1},
		{"no capacity anywhere", {"0-7", "8-15"}, {16, 16}, {10, 10}, 16, 2, "all", 0},
		{"more vCPUs than there are", {"0-3", "4-7"}, {16, 16}, {0, 0}, 1, 9, "all", 0},
		{"overbooked nodes have none free", {"0-3", "4-7"}, {16, 16}, {20, 15}, 1, 1, "all", 2},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct cpu_mask allowed = cpus(rows[i].allowed);
		struct numa_node nodes[4];
		size_t n = 0;

		for (; n < 4 && rows[i].cpus[n]; n++)
			nodes[n] = (struct numa_node){rows[i].total_gib[n] * GIB, rows[i].used_gib[n] * GIB,
						      cpus(rows[i].cpus[n])};
		uint64_t got = numa_choose_nodes(nodes, n, rows[i].need_gib * GIB, rows[i].vcpus, &allowed);
		if (got != rows[i].want)
			fail_msg("%s: nodes %#llx, not %#llx", rows[i].about, (unsigned long long)got,
				 (unsigned long long)rows[i].want);
	}
}

static void test_soft_affinity_narrows_cpu_mask_only_for_vcpu_outside_it(void **state)
{
	struct cpu_mask hard = cpus("0-5"), soft = cpus("4-7"), away = cpus("8"), got = cpus("9");

	assert_false(resource_soft_affinity_step(&hard, &soft, 4, &got));
	assert_false(resource_soft_affinity_step(&hard, &away, 0, &got));
	assert_true(cpu_mask_has(&got, 9)); /* untouched */
	assert_true(resource_soft_affinity_step(&hard, &soft, 1, &got));
	assert_true(cpu_mask_has(&got, 4) && cpu_mask_has(&got, 5) && !cpu_mask_has(&got, 1) &&
		    !cpu_mask_has(&got, 6) && !cpu_mask_has(&got, 9));
}

/* ---- the kernel's files */

static void put(const char *root, const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *path = str_printf("%s/%s", root, directory), *file = str_printf("%s/%s", path, name);
	struct err err;

	assert_int_equal(path_make_dirs(path, 0755, &err), 0);
	assert_int_equal(atomic_file_write(file, text, strlen(text), 0644, &err), 0);
}

static void test_numa_nodes_are_read_from_sysfs(void **state)
{
	struct host_node *nodes = mem_alloc(HOST_NODES_MAX * sizeof(*nodes));
	char sys[64];

	temp_dir_make(sys, sizeof(sys));
	assert_int_equal(host_numa_nodes_read(sys, nodes), 0);
	put(sys, "devices/system/node/node0", "cpulist", "0-1,4\n");
	put(sys, "devices/system/node/node0", "meminfo",
	    "\nNode 0 MemTotal:       16777216 kB\nNode 0 MemFree:         1 kB\n");
	put(sys, "devices/system/node/node0/hugepages/hugepages-2048kB", "nr_hugepages", "1024\n");
	put(sys, "devices/system/node/node0/hugepages/hugepages-1048576kB", "nr_hugepages", "3\n");
	put(sys, "devices/system/node/node1", "cpulist", "\n");
	put(sys, "devices/system/node/node1", "meminfo", "Node 1 MemTotal:       1048576 kB\n");
	put(sys, "kernel/mm/hugepages/hugepages-2048kB", "nr_hugepages", "1024\n");
	assert_int_equal(host_numa_nodes_read(sys, nodes), 2);
	assert_true(cpu_mask_has(&nodes[0].cpus, 4) && !cpu_mask_has(&nodes[0].cpus, 2));
	assert_int_equal(nodes[0].huge_bytes[GANTRY__HUGE_PAGES__HUGE_PAGES_2M], 2 * GIB);
	assert_int_equal(nodes[0].huge_bytes[GANTRY__HUGE_PAGES__HUGE_PAGES_1G], 3 * GIB);
	assert_int_equal(nodes[0].memory_bytes, 11 * GIB);
	assert_true(cpu_mask_is_empty(&nodes[1].cpus));
	assert_int_equal(nodes[1].memory_bytes, GIB);
	assert_int_equal(host_hugepage_bytes(sys, GANTRY__HUGE_PAGES__HUGE_PAGES_2M), 2 * GIB);
	assert_int_equal(host_hugepage_bytes(sys, GANTRY__HUGE_PAGES__HUGE_PAGES_1G), 0);
	assert_int_equal(host_ksm_set(sys, true), -ENOENT);
	put(sys, "kernel/mm/ksm", "run", "0\n");
	assert_int_equal(host_ksm_set(sys, true), 0);
	_cleanup_free_ char *run = str_printf("%s/kernel/mm/ksm/run", sys);
	struct buf text = {0};
	struct err err;
	assert_int_equal(atomic_file_read(run, 16, &text, &err), 0);
	assert_string_equal(buf_str(&text), "1\n");
	buf_free(&text);
	temp_dir_remove(sys);
	free(nodes);
}

#define TOUCHED (4u << 20)

/* The node of a page of fresh memory. */
static int node_of_memory(void)
{
	char *memory = mmap(NULL, TOUCHED, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	int node = -1;

	assert_true(memory != MAP_FAILED);
	memset(memory, 1, TOUCHED);
	assert_int_equal(syscall(SYS_get_mempolicy, &node, NULL, 0, memory + TOUCHED / 2, MPOL_F_NODE | MPOL_F_ADDR),
			 0);
	munmap(memory, TOUCHED);
	return node;
}

/* The kernel's own word, of the last node that this machine has (tests/lab/domains/test_cgroups_and_numa.py has one
 * with two). */
static void test_memory_is_allocated_from_preferred_numa_node(void **state)
{
	struct host_node *nodes = mem_alloc(HOST_NODES_MAX * sizeof(*nodes));
	size_t n = host_numa_nodes_read("/sys", nodes);
	int rc = n > 0 ? host_numa_set_preferred(UINT64_C(1) << (n - 1)) : -ENOSYS;

	free(nodes);
	if (rc == -ENOSYS || rc == -EPERM) {
		print_message("not seen: the kernel lets nobody choose nodes here (%s)\n", strerror(-rc));
		skip();
	}
	assert_int_equal(rc, 0);
	assert_int_equal(node_of_memory(), n - 1);
	assert_int_equal(host_numa_set_preferred(0), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_numa_placement_uses_fewest_nodes),
		cmocka_unit_test(test_soft_affinity_narrows_cpu_mask_only_for_vcpu_outside_it),
		cmocka_unit_test(test_numa_nodes_are_read_from_sysfs),
		cmocka_unit_test(test_memory_is_allocated_from_preferred_numa_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
