#include "hypervisor/qemu/host_numa.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/mempolicy.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define KIB UINT64_C(1024)
#define NODE_BITS 64

/* Returns the number in the first line that fits the format, or 0. */
static uint64_t read_sysfs_number(const char *path, const char *format)
{
	char line[LIMIT_CPU_MASK_CHARS];
	FILE *f = fopen(path, "re");
	uint64_t value = 0;
	bool found = false;

	while (f && !found && fgets(line, sizeof(line), f))
		found = sscanf(line, format, &value) == 1;
	if (f)
		fclose(f);
	return found ? value : 0;
}

static uint64_t read_hugepage_bytes(const char *directory, Gantry__HugePages pages)
{
	uint64_t size = huge_page_bytes(pages);
	_cleanup_free_ char *path = str_printf("%s/hugepages-%" PRIu64 "kB/nr_hugepages", directory, size / KIB);

	return size != 0 ? size * read_sysfs_number(path, "%" SCNu64) : 0;
}

uint64_t host_hugepage_bytes(const char *sys, Gantry__HugePages pages)
{
	_cleanup_free_ char *directory = str_printf("%s/kernel/mm/hugepages", sys);

	return read_hugepage_bytes(directory, pages);
}

/* Reads a node's CPUs: "0-3,8". The list is empty for a node without CPUs. */
static bool read_numa_node_cpus(const char *node, struct cpu_mask *ret)
{
	_cleanup_free_ char *path = str_printf("%s/cpulist", node);
	FILE *f = fopen(path, "re");
	char line[LIMIT_CPU_MASK_CHARS];
	bool found = f != NULL;

	if (found && fgets(line, sizeof(line), f)) {
		line[strcspn(line, "\n")] = '\0';
		cpu_mask_parse(line, NULL, ret);
	}
	if (f)
		fclose(f);
	return found;
}

size_t host_numa_nodes_read(const char *sys, struct host_node *ret)
{
	size_t n = 0;

	for (; n < HOST_NODES_MAX; n++) {
		_cleanup_free_ char *node = str_printf("%s/devices/system/node/node%zu", sys, n),
				    *memory = str_printf("%s/meminfo", node);
		_cleanup_free_ char *huge = str_printf("%s/hugepages", node);
		struct host_node found = {0};
		uint64_t in_pages = 0;

		if (!read_numa_node_cpus(node, &found.cpus))
			break;
		for (unsigned pages = 0; pages < ARRAY_SIZE(found.huge_bytes); pages++)
			in_pages += found.huge_bytes[pages] = read_hugepage_bytes(huge, (Gantry__HugePages)pages);
		found.memory_bytes = read_sysfs_number(memory, "Node %*u MemTotal: %" SCNu64) * KIB;
		found.memory_bytes -= found.memory_bytes > in_pages ? in_pages : found.memory_bytes;
		ret[n] = found;
	}
	return n;
}

int host_ksm_set(const char *sys, bool on)
{
	_cleanup_free_ char *path = str_printf("%s/kernel/mm/ksm/run", sys);
	FILE *f = fopen(path, "r+e");
	int rc = !f || fputs(on ? "1\n" : "0\n", f) < 0 ? -errno : 0;

	if (f && fclose(f) != 0 && rc == 0)
		rc = -errno;
	return rc;
}

/* The C library has no function for this system call. */
static int set_numa_memory_policy(int mode, uint64_t nodes)
{
	unsigned long mask = nodes;

	static_assert(sizeof(mask) * 8 >= NODE_BITS, "a node for each bit");
	/* The kernel uses one bit less than the given number. */
	return syscall(SYS_set_mempolicy, mode, nodes ? &mask : NULL, nodes ? NODE_BITS + 1 : 0) == 0 ? 0 : -errno;
}

int host_numa_set_preferred(uint64_t nodes)
{
	int rc = set_numa_memory_policy(nodes ? MPOL_PREFERRED_MANY : MPOL_DEFAULT, nodes);

	/* Linux before 5.15 can prefer only one node. */
	return rc == -EINVAL && nodes ? set_numa_memory_policy(MPOL_PREFERRED, nodes & -nodes) : rc;
}
