/* The kernel's counters, in a made-up /sys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/sys_usage.h"

static char sys[] = "/tmp/test_sys_usage.XXXXXX";

static void put(const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *dir = str_printf("%s/%s", sys, directory), *path = str_printf("%s/%s", dir, name);
	FILE *file;

	assert_int_equal(path_make_dirs(dir, 0700, NULL), 0);
	assert_non_null(file = fopen(path, "w"));
	fputs(text, file);
	fclose(file);
}

static void test_host_io_counts_only_physical_disks(void **state)
{
	static const char stat[] = "     100        7     2000       30       50        9     4000       80        0\n";
	struct sys_disks disks;

	put("block/sda", "stat", stat);
	put("block/sda", "device", "");
	put("block/sdb", "stat", stat);
	put("block/sdb", "device", "");
	put("block/sdc", "stat", "1 2 3");
	put("block/sdc", "device", "");
	put("block/dm-0", "stat", stat);
	disks = sys_usage_sum_disk_io(sys);
	assert_memory_equal(&disks, (&(struct sys_disks){2048000, 4096000, 200, 100, 60000, 160000}), sizeof(disks));
}

static void test_host_traffic_counts_only_physical_nics(void **state)
{
	put("class/net/bond0/statistics", "rx_bytes", "7\n");
	put("class/net/eno1/statistics", "rx_bytes", "5\n");
	put("class/net/eno1/statistics", "tx_bytes", "3\n");
	assert_int_equal(sys_usage_sum_nic_traffic(sys, NULL).received_bytes, 0);
	assert_int_equal(sys_usage_sum_nic_traffic(sys, "bond0").received_bytes, 7);
	put("class/net/eno1", "device", "");
	assert_int_equal(sys_usage_sum_nic_traffic(sys, "bond0").received_bytes, 5);
	assert_int_equal(sys_usage_sum_nic_traffic(sys, "bond0").sent_bytes, 3);
}

static void test_host_and_process_memory_usage_are_read(void **state)
{
	uint64_t bytes, used_bytes;

	sys_usage_read_host_memory(&bytes, &used_bytes);
	assert_in_range(used_bytes, 1, bytes - 1);
	assert_in_range(sys_usage_process_memory(getpid(), -1).resident_bytes, 100 << 10, bytes);
	assert_int_equal(sys_usage_process_memory(-1, -1).resident_bytes, 0);
}

/* As after a live update, when the new QEMU has touched little of the guest's memory. */
static void test_memfd_counts_once_with_untouched_pages_and_without_holes(void **state)
{
	const off_t mib = 1 << 20;
	int fd = memfd_create("ram", 0);
	uint64_t before = sys_usage_process_memory(getpid(), -1).data_bytes;
	void *page;

	assert_int_equal(fallocate(fd, 0, 0, 64 * mib), 0);
	assert_int_equal(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 16 * mib, 32 * mib), 0);
	page = mmap(NULL, 4 * mib, PROT_WRITE, MAP_SHARED | MAP_POPULATE, fd, 0);
	memset(page, 1, 4 * mib);
	assert_in_range(sys_usage_process_memory(getpid(), fd).data_bytes, 32 * mib, before + 35 * mib);
	munmap(page, 4 * mib);
	close(fd);
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
	return remove(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_host_io_counts_only_physical_disks),
		cmocka_unit_test(test_host_traffic_counts_only_physical_nics),
		cmocka_unit_test(test_memfd_counts_once_with_untouched_pages_and_without_holes),
		cmocka_unit_test(test_host_and_process_memory_usage_are_read),
	};
	int failed = mkdtemp(sys) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;

	nftw(sys, remove_one, 8, FTW_DEPTH | FTW_PHYS);
	return failed;
}
