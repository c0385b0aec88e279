/* What a process can reach in each kind of sandbox, and the bound of a log. Other users than root get only the filter
 * of system calls. */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"
#include "lib/base/write_all.h"
#include "lib/sandbox/log_writer.h"
#include "lib/sandbox/sandbox.h"

#define CHECK(condition)                                                                                               \
	do {                                                                                                           \
		if (!(condition))                                                                                      \
			return fprintf(stderr, "not true: " #condition "\n"), 1;                                       \
	} while (0)

static char readable[] = "/var/tmp/test-sandbox-XXXXXX", writable[] = "/var/tmp/test-sandbox-XXXXXX",
	    other[] = "/var/tmp/test-sandbox-XXXXXX";

struct trial {
	unsigned flags;
	int (*check)(void);
};

static int run_trial(void *data)
{
	const struct trial *t = data;
	const struct sandbox_path paths[] = {{readable}, {writable, true}, {"/no/such/file"}};
	struct err err;

	if (sandbox_enter(&(struct sandbox){t->flags, paths, ARRAY_SIZE(paths)}, &err) < 0)
		return fprintf(stderr, "%s\n", err.text), 1;
	exit(t->check()); /* with sanitizers this also shows that their search for leaks works there */
}

static void expect(unsigned flags, int (*check)(void))
{
	fflush(NULL);
	assert_int_equal(spawn_wait(spawn_function_in_child(run_trial, &(struct trial){flags, check})), 0);
}

static int check_files(void)
{
	CHECK(open(readable, O_RDONLY) >= 0 && open(writable, O_RDWR) >= 0);
	CHECK(open(readable, O_WRONLY) < 0 && chmod(readable, 0666) < 0 && truncate(readable, 0) < 0);
	CHECK(open(other, O_RDONLY) < 0 && unlink(other) < 0 && open("/etc/passwd", O_RDONLY) < 0);
	CHECK(open("/proc/1/status", O_RDONLY) < 0 && open("/proc/sys/vm/swappiness", O_RDONLY) < 0);
	return 0;
}

static void test_sandbox_opens_only_its_paths(void **state)
{
	if (geteuid() != 0)
		skip();
	expect(0, check_files);
}

static void test_landlock_sandbox_opens_only_its_paths(void **state)
{
	if (geteuid() != 0 || syscall(SYS_landlock_create_ruleset, NULL, 0, 1) < 2)
		skip();
	expect(SANDBOX_LANDLOCK, check_files);
}

static int check_user(void)
{
	CHECK(geteuid() > SANDBOX_UID_FIRST && getuid() == geteuid() && getegid() == geteuid());
	CHECK(getgroups(0, NULL) == 0 && seteuid(0) < 0 && setuid(0) < 0);
	return 0;
}

static void test_sandbox_has_its_own_user(void **state)
{
	if (geteuid() != 0)
		skip();
	expect(0, check_user);
	expect(SANDBOX_LANDLOCK, check_user);
}

static int do_nothing(void *data)
{
	return 0;
}

static int check_isolation(void)
{
	int pair[2];

	CHECK(socket(AF_UNIX, SOCK_STREAM, 0) < 0 && socketpair(AF_UNIX, SOCK_DGRAM, 0, pair) < 0);
	CHECK(socket(AF_INET, SOCK_STREAM, 0) < 0);
	CHECK(kill(getppid(), 0) < 0 && kill(getpid(), 0) == 0);
	CHECK(spawn_function_in_child(do_nothing, NULL) < 0 && unshare(CLONE_NEWUSER) < 0);
	return 0;
}

static int check_network(void)
{
	CHECK(socket(AF_INET, SOCK_STREAM, 0) >= 0 && socket(AF_UNIX, SOCK_STREAM, 0) < 0);
	return 0;
}

static void test_sandbox_reaches_no_socket_or_process(void **state)
{
	expect(0, check_isolation);
	expect(SANDBOX_LANDLOCK, check_isolation);
	expect(SANDBOX_LANDLOCK | SANDBOX_NETWORK, check_network);
}

static off_t size_of(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? st.st_size : -1;
}

static int check_writable_file_opens(void)
{
	CHECK(open(writable, O_RDWR) >= 0);
	return 0;
}

/* As sshfs or rclone mount a repository by default. */
static void test_sandbox_opens_file_on_fuse_mount_of_root(void **state)
{
	if (close(open("/dev/fuse", O_RDWR)) < 0 || unshare(CLONE_NEWNS) < 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0)
		skip();
	_cleanup_free_ char *export =
		str_printf("fuse,id=e,node-name=n,writable=on,allow-other=off,mountpoint=%s", writable);
	const char *argv[] = {"qemu-storage-daemon", "--blockdev", "null-co,node-name=n", "--export", export, NULL};
	pid_t pid;

	assert_int_equal(spawn_start(&(struct spawn_options){.argv = argv, .parent_death_signal = SIGKILL}, &pid, NULL),
			 0);
	for (int i = 0; i < 3000 && size_of(writable) <= 0; i++)
		usleep(10000);
	assert_true(size_of(writable) > 0);
	expect(0, check_writable_file_opens);
	expect(SANDBOX_LANDLOCK, check_writable_file_opens);
	kill(pid, SIGKILL); /* qemu-storage-daemon does not always end after SIGTERM */
	spawn_wait(pid);
	assert_int_equal(umount(writable), 0);
}

static void test_log_keeps_only_its_end(void **state)
{
	_cleanup_free_ char *filler = mem_alloc(LIMIT_LOG_FILE_BYTES),
			    *older = str_printf("%s" LOG_WRITER_PREDECESSOR, other);
	int ends[2];

	assert_int_equal(pipe(ends), 0);
	assert_int_equal(log_writer_start(&(struct log_stream){ends[0], other}, 1, NULL), 0);
	close(ends[0]);
	for (int i = 0; i < 3; i++)
		assert_int_equal(write_all(ends[1], filler, LIMIT_LOG_FILE_BYTES), 0);
	assert_int_equal(write_all(ends[1], "end", 3), 0);
	close(ends[1]);
	for (int i = 0; i < 3000 && size_of(other) != 3; i++)
		usleep(10000);
	assert_int_equal(size_of(other), 3);
	assert_int_equal(size_of(older), LIMIT_LOG_FILE_BYTES);
	unlink(older);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sandbox_opens_only_its_paths),
		cmocka_unit_test(test_landlock_sandbox_opens_only_its_paths),
		cmocka_unit_test(test_sandbox_has_its_own_user),
		cmocka_unit_test(test_sandbox_reaches_no_socket_or_process),
		cmocka_unit_test(test_log_keeps_only_its_end),
		cmocka_unit_test(test_sandbox_opens_file_on_fuse_mount_of_root),
	};
	int failed = mkstemp(readable) < 0 || mkstemp(writable) < 0 || mkstemp(other) < 0 ||
		     cmocka_run_group_tests(tests, NULL, NULL);

	unlink(readable);
	unlink(writable);
	unlink(other);
	return failed;
}
