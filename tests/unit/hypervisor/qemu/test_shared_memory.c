/* This process stands in for the QEMU that has the memory. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/shared_memory.h"

#define BYTES (8 << 20)

static struct shared_memory_id inherit_new_memory(void)
{
	struct shared_memory_id id;
	struct err err;
	int fd = shared_memory_create(BYTES, 0, &id, &err);

	if (fd < 0)
		fail_msg("%s", err.text);
	assert_int_equal(dup2(fd, QEMU_MEMORY_FD), QEMU_MEMORY_FD);
	if (fd != QEMU_MEMORY_FD)
		close(fd);
	return id;
}

static uint64_t allocated_bytes(struct shared_memory_id id)
{
	int fd = shared_memory_open(getpid(), id, NULL);
	struct stat st;

	assert_int_equal(fstat(fd, &st), 0);
	close(fd);
	return (uint64_t)st.st_blocks * S_BLKSIZE;
}

static void test_memory_is_allocated_when_it_is_used(void **state)
{
	struct shared_memory_id id = inherit_new_memory();

	assert_int_equal(allocated_bytes(id), 0);
	assert_int_equal(pwrite(QEMU_MEMORY_FD, "x", 1, BYTES - 1), 1);
	assert_in_range(allocated_bytes(id), 1, QEMU_MEMORY_ALIGNMENT);
}

static void test_qemu_cannot_enlarge_its_memory(void **state)
{
	inherit_new_memory();
	assert_int_equal(posix_fallocate(QEMU_MEMORY_FD, 0, BYTES), 0);
	assert_int_equal(posix_fallocate(QEMU_MEMORY_FD, 0, 2 * BYTES), ENOSPC);
}

static void test_other_file_in_its_place_is_refused(void **state)
{
	struct shared_memory_id id = inherit_new_memory();

	inherit_new_memory();
	assert_int_equal(shared_memory_open(getpid(), id, NULL), -ESTALE);
	close(QEMU_MEMORY_FD);
	assert_int_equal(shared_memory_open(getpid(), id, NULL), -ENOENT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_memory_is_allocated_when_it_is_used),
		cmocka_unit_test(test_qemu_cannot_enlarge_its_memory),
		cmocka_unit_test(test_other_file_in_its_place_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
