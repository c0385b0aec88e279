/* host.yaml, and files that are either complete or absent. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/corosync_file.h"
#include "lib/base/hostconf.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "tests/unit/temp_dir.h"

static char dir[64], path[96];

static int dir_set_up(void **state)
{
	temp_dir_make(dir, sizeof(dir));
	snprintf(path, sizeof(path), "%s/host.yaml", dir);
	return 0;
}

static int dir_tear_down(void **state)
{
	unlink(path);
	return rmdir(dir);
}

static int read_text(const char *text, struct hostconf *conf, struct err *err)
{
	assert_int_equal(atomic_file_write(path, text, strlen(text), 0644, err), 0);
	return hostconf_read(path, conf, err);
}

static void test_minimal_host_config_gets_defaults(void **state)
{
	struct hostconf conf = {0};
	struct err err = {0};

	assert_int_equal(read_text("name: hostA\naddress: 10.0.0.1\n", &conf, &err), 0);
	assert_string_equal(conf.name, "hostA");
	assert_string_equal(conf.address, "10.0.0.1");
	assert_string_equal(conf.bridge, "gbr0");
	assert_string_equal(conf.uplink, "");
	assert_string_equal(conf.accel, "auto");
	assert_string_equal(conf.qemu_binary, "qemu-system-x86_64");
	assert_string_equal(conf.watchdog, "");
	assert_int_equal(conf.watchdog_timeout_s, 10);
	assert_int_equal(conf.memory_reserve_mib, 512);
	assert_int_equal(conf.memory_mib, 0);
	assert_string_equal(conf.migration_address, "");
	assert_int_equal(conf.migration_hosts_allow_count, 0);
	hostconf_free(&conf);
	assert_null(conf.name);
}

static void test_all_host_config_keys_are_parsed(void **state)
{
	struct hostconf conf = {0};
	struct err err = {0};

	assert_int_equal(
		read_text("# a comment\nname: \"h.b-1\"\naddress: fd00::7\nbridge: br7\nuplink: eth0\naccel: tcg\n"
			  "memory_reserve_mib: 0\nmemory_mib: 2048\ncpus: 3\nqemu_binary: /opt/qemu\nqemu_uid_first: "
			  "700000\nwatchdog: /dev/watchdog1\n"
			  "watchdog_timeout_s: 6\nmigration_address: 10.1.0.7\nmigration_hosts_allow: [10.1.0.0/16, "
			  "\"fd00::/8\"]\n",
			  &conf, &err),
		0);
	assert_string_equal(conf.migration_address, "10.1.0.7");
	assert_int_equal(conf.migration_hosts_allow_count, 2);
	assert_string_equal(conf.migration_hosts_allow[1], "fd00::/8");
	assert_string_equal(conf.watchdog, "/dev/watchdog1");
	assert_int_equal(conf.watchdog_timeout_s, 6);
	assert_string_equal(conf.name, "h.b-1");
	assert_int_equal(conf.memory_reserve_mib, 0); /* written, so not the default */
	assert_int_equal(conf.memory_mib, 2048);
	assert_int_equal(conf.cpus, 3);
	assert_int_equal(conf.qemu_uid_first, 700000);
	assert_string_equal(conf.qemu_binary, "/opt/qemu");
	hostconf_free(&conf);
}

static void test_host_config_errors_name_line(void **state)
{
	static const struct {
		const char *text, *error;
	} cases[] = {
		{"name: a\naddress: 10.0.0.1\nbrigde: x\n", "line 3: Unexpected key: brigde"},
		{"name: a\naddress: 10.0.0.1\nmemory_mib: lots\n", "line 3: Invalid uint64_t value: 'lots'"},
		{"name: a\naddress: 10.0.0.1\n\ncpus: -2\n", "line 4: Invalid UINT value: '"},
		{"name: a\naddress: 10.0.0.1\ncpus: 99999999999\n", "line 3: Invalid UINT value: '99999999999'"},
		{"name: a\naddress: 10.0.0.1\nname: b\n", "line 3: Mapping field already seen: name"},
		{"name: a\n", "Missing required mapping field: address"},
		{"address: 10.0.0.1\n", "Missing required mapping field: name"},
		{"", "is empty: 'name' and 'address' are required"},
		{"# nothing\n", "is empty: 'name' and 'address' are required"},
		{"- a\n", "Expecting MAPPING"},
		{"name: a\naddress: somewhere\n", "line 2: address: 'somewhere' is not an IP address of this host"},
		{"address: 10.0.0.1\nname: a b\n", "line 2: name: 'a b' is not 1 to 63 letters"},
		{"name: a\naccel: xen\naddress: 10.0.0.1\n", "line 2: accel: 'xen' is not auto, kvm or tcg"},
		{"name: a\naddress: 10.0.0.1\nbridge: abridgenamethatistoolong\n", "line 3: bridge: "},
		{"name: a\naddress: 10.0.0.1\nwatchdog: softdog\n",
		 "line 3: watchdog: 'softdog' is not the absolute path"},
		{"name: a\naddress: 10.0.0.1\nwatchdog_timeout_s: 11\n",
		 "line 3: watchdog_timeout_s: '11' is not 5 to 10 seconds"},
		{"name: a\naddress: 10.0.0.1\nqemu_uid_first: 1000\n",
		 "line 3: qemu_uid_first: '1000' is not the first of 65536"},
		{"name: a\naddress: 10.0.0.1\nqemu_uid_first: 0\n", "line 3: qemu_uid_first: '0' is not the first"},
		{"name: a\naddress: 10.0.0.1\nwatchdog_timeout_s: 4\n",
		 "line 3: watchdog_timeout_s: '4' is not 5 to 10"},
		{"name: a\naddress: 10.0.0.1\nmigration_address: eth1\n",
		 "line 3: migration_address: 'eth1' is not an IP address"},
		{"name: a\naddress: 10.0.0.1\nvhost_net: yes\n", "line 3: vhost_net: 'yes' is not"},
		{"name: a\naddress: 10.0.0.1\nshare_directories: [/srv, /]\n", "line 3: share_directories: '/' is not"},
		{"name: a\naddress: 10.0.0.1\nmigration_hosts_allow:\n- 10.0.0.2\n- 10.1.0.0/33\n",
		 "line 3: migration_hosts_allow: '10.1.0.0/33' is not"},
		{"name: \"a\naddress: 10.0.0.1\n", ""},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct hostconf conf = {0};
		struct err err = {0};

		assert_int_equal(read_text(cases[i].text, &conf, &err), -EINVAL);
		assert_null(conf.name);
		if (!strstr(err.text, cases[i].error) || !strstr(err.text, path))
			fail_msg("%zu: '%s' is not in '%s'", i, cases[i].error, err.text);
	}
}

static void test_missing_or_oversized_host_config_is_rejected(void **state)
{
	struct hostconf conf = {0};
	struct err err = {0};
	char *huge = mem_alloc(LIMIT_HOSTCONF_BYTES + 2);

	unlink(path);
	assert_int_equal(hostconf_read(path, &conf, &err), -ENOENT);
	memset(huge, '#', LIMIT_HOSTCONF_BYTES + 1);
	assert_int_equal(read_text(huge, &conf, &err), -EFBIG);
	free(huge);
}

static void test_host_config_round_trips(void **state)
{
	char *allowed[] = {(char *)"10.1.0.0/16", (char *)"10.2.0.1"};
	struct hostconf conf = {.name = "hostA",
				.address = "10.0.0.1",
				.uplink = "eth0",
				.memory_mib = 7,
				.migration_address = "10.1.0.1",
				.migration_hosts_allow = allowed,
				.migration_hosts_allow_count = 2,
				.memory_reserve_mib = 100,
				.qemu_binary = "/odd \"path\"\\x\t",
				.watchdog = "/dev/watchdog"};
	struct hostconf back = {0};
	struct err err = {0};

	assert_int_equal(hostconf_write(path, &conf, &err), 0);
	if (hostconf_read(path, &back, &err) < 0)
		fail_msg("%s", err.text);
	assert_string_equal(back.name, "hostA");
	assert_string_equal(back.uplink, "eth0");
	assert_string_equal(back.bridge, "gbr0");
	assert_string_equal(back.accel, "auto");
	assert_string_equal(back.qemu_binary, conf.qemu_binary);
	assert_string_equal(back.watchdog, "/dev/watchdog");
	assert_int_equal(back.watchdog_timeout_s, 10);
	assert_int_equal(back.memory_mib, 7);
	assert_int_equal(back.memory_reserve_mib, 100);
	assert_string_equal(back.migration_address, "10.1.0.1");
	assert_int_equal(back.migration_hosts_allow_count, 2);
	assert_string_equal(back.migration_hosts_allow[1], "10.2.0.1");
	hostconf_free(&back);
}

static void test_addresses_are_matched_against_cidr_prefixes(void **state)
{
	static const struct {
		const char *prefix, *address;
		bool ok, has;
	} rows[] = {
		{"10.1.2.3", "10.1.2.3", true, true},
		{"10.1.2.3", "10.1.2.4", true, false},
		{"10.1.0.0/16", "10.1.255.255", true, true},
		{"10.1.0.0/16", "10.2.0.0", true, false},
		{"10.1.2.128/25", "10.1.2.129", true, true},
		{"10.1.2.128/25", "10.1.2.127", true, false},
		{"0.0.0.0/0", "192.0.2.1", true, true},
		{"0.0.0.0/0", "fd00::1", true, false},
		{"fd00::/8", "fdff::1", true, true},
		{"fd00:0:0:0::1", "fd00::1", true, true},
		{"::/0", "fe80::1", true, true},
		{"10.1.2.3/32", "10.1.2.3", true, true},
		{"10.1.2.3/33", "10.1.2.3", false, false},
		{"10.1.2.3/", "10.1.2.3", false, false},
		{"10.1.2.3/-1", "10.1.2.3", false, false},
		{"hostB", "10.1.2.3", false, false},
		{"", "10.1.2.3", false, false},
		{"10.1/16", "10.1.2.3", false, false},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (ip_prefix_is_valid(rows[i].prefix) != rows[i].ok ||
		    ip_prefix_contains(rows[i].prefix, rows[i].address) != rows[i].has)
			fail_msg("%s, %s", rows[i].prefix, rows[i].address);
}

/* ---- atomic_file ---- */

static void test_atomic_file_write_round_trips(void **state)
{
	struct buf got = {0};
	struct err err = {0};
	struct stat st;

	assert_int_equal(atomic_file_write(path, "first", 5, 0640, &err), 0);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 07777, 0640);
	assert_int_equal(atomic_file_write(path, "2nd", 3, 0600, &err), 0);
	buf_append(&got, ">", 1);
	assert_int_equal(atomic_file_read(path, 3, &got, &err), 0);
	assert_string_equal(buf_str(&got), ">2nd");
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 07777, 0600);
	assert_int_equal(atomic_file_read(path, 2, &got, &err), -EFBIG);
	assert_int_equal(got.len, 4);
	assert_int_equal(atomic_file_write(path, NULL, 0, 0600, &err), 0);
	assert_int_equal(atomic_file_read(path, 2, &got, &err), 0);
	assert_int_equal(got.len, 4);
	buf_free(&got);
}

static unsigned files_in_dir(void)
{
	DIR *d = opendir(dir);
	unsigned n = 0;

	while (readdir(d))
		n++;
	closedir(d);
	return n - 2;
}

static void test_leftover_of_killed_writer_is_deleted(void **state)
{
	_cleanup_free_ char *directories = str_printf("no-such-directory,%s", dir);
	pid_t writer;

	assert_int_equal(atomic_file_write(path, "old", 3, 0600, NULL), 0);
	writer = fork();
	if (writer == 0) {
		signal(SIGXFSZ, _exit);
		setrlimit(RLIMIT_FSIZE, &(struct rlimit){0});
		_exit(atomic_file_write(path, "new", 3, 0600, NULL));
	}
	assert_int_equal(waitpid(writer, NULL, 0), writer);
	assert_int_equal(files_in_dir(), 2);
	atomic_file_delete_leftovers(directories);
	assert_int_equal(files_in_dir(), 1);
	assert_true(atomic_file_has_content(path, "old"));
}

/* SIGIO ends this process as soon as anybody reads a file in the directory. */
static void die_on_read(void)
{
	int fd = inotify_init1(IN_CLOEXEC);

	inotify_add_watch(fd, dir, IN_ACCESS);
	fcntl(fd, F_SETOWN, getpid());
	fcntl(fd, F_SETFL, O_ASYNC);
}

static void test_leftover_of_interrupted_corosync_check_is_deleted(void **state)
{
	pid_t writer;
	int status;

	assert_int_equal(atomic_file_write(path, "old", 3, 0600, NULL), 0);
	writer = fork();
	if (writer == 0) {
		die_on_read();
		_exit(corosync_file_install(path, "# new\n", 6, NULL));
	}
	assert_int_equal(waitpid(writer, &status, 0), writer);
	assert_int_equal(WTERMSIG(status), SIGIO);
	assert_int_equal(files_in_dir(), 2);
	atomic_file_delete_leftovers(dir);
	assert_int_equal(files_in_dir(), 1);
	assert_true(atomic_file_has_content(path, "old"));
}

static int reject_new_text(const char *temporary, struct err *err)
{
	return atomic_file_has_content(temporary, "new") ? err_set(err, EINVAL, "rejected") : 0;
}

static void test_rejected_atomic_write_keeps_old_file(void **state)
{
	struct err err = {0};

	assert_int_equal(atomic_file_write_checked(path, "old", 3, 0600, reject_new_text, NULL), 0);
	assert_int_equal(atomic_file_write_checked(path, "new", 3, 0600, reject_new_text, &err), -EINVAL);
	assert_string_equal(err.text, "rejected");
	assert_int_equal(files_in_dir(), 1);
	assert_true(atomic_file_has_content(path, "old"));
}

static void test_failed_atomic_write_keeps_old_file(void **state)
{
	struct buf got = {0};
	struct err err = {0};
	char sub[80];

	assert_int_equal(atomic_file_write(path, "old", 3, 0600, &err), 0);
	/* A directory in the file's place: the rename fails, after everything else worked. */
	snprintf(sub, sizeof(sub), "%s/sub", dir);
	assert_int_equal(mkdir(sub, 0700), 0);
	assert_int_equal(atomic_file_write(sub, "new", 3, 0600, &err), -EISDIR);
	assert_non_null(strstr(err.text, sub));
	assert_int_equal(files_in_dir(), 2); /* nothing temporary is left */
	rmdir(sub);
	assert_int_equal(atomic_file_write("no-such-directory/x", "new", 3, 0600, &err), -ENOENT);
	assert_int_equal(atomic_file_read(path, 10, &got, &err), 0);
	assert_string_equal(buf_str(&got), "old");
	buf_free(&got);
}

static void test_nested_directories_are_created(void **state)
{
	struct err err = {0};
	char deep[80];
	struct stat st;

	snprintf(deep, sizeof(deep), "%s/a/b", dir);
	assert_int_equal(path_make_dirs(deep, 0700, &err), 0);
	assert_int_equal(path_make_dirs(deep, 0700, &err), 0);
	assert_int_equal(stat(deep, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0700);
	rmdir(deep);
	assert_int_equal(atomic_file_write(deep, "x", 1, 0600, &err), 0);
	assert_int_equal(path_make_dirs(deep, 0700, &err), -ENOTDIR);
	unlink(deep);
	snprintf(deep, sizeof(deep), "%s/a", dir);
	rmdir(deep);
}

static void test_default_memory_reserve_grows_with_the_host(void **state)
{
	static const struct {
		uint32_t configured_mib;
		uint64_t ram_gib, huge_gib, reserve_mib;
	} cases[] = {{512, 2, 0, 512},	      {512, 16, 0, 2048}, {512, 64, 0, 3072},	{512, 1024, 0, 18432},
		     {512, 1024, 1000, 3072}, {0, 1024, 0, 0},	  {4096, 1024, 0, 4096}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const struct hostconf conf = {.memory_reserve_mib = cases[i].configured_mib};

		assert_int_equal(hostconf_memory_reserve_bytes(&conf, cases[i].ram_gib << 30, cases[i].huge_gib << 30),
				 cases[i].reserve_mib << 20);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_default_memory_reserve_grows_with_the_host),
		cmocka_unit_test(test_minimal_host_config_gets_defaults),
		cmocka_unit_test(test_all_host_config_keys_are_parsed),
		cmocka_unit_test(test_host_config_errors_name_line),
		cmocka_unit_test(test_missing_or_oversized_host_config_is_rejected),
		cmocka_unit_test(test_host_config_round_trips),
		cmocka_unit_test(test_addresses_are_matched_against_cidr_prefixes),
		cmocka_unit_test(test_atomic_file_write_round_trips),
		cmocka_unit_test(test_leftover_of_killed_writer_is_deleted),
		cmocka_unit_test(test_leftover_of_interrupted_corosync_check_is_deleted),
		cmocka_unit_test(test_rejected_atomic_write_keeps_old_file),
		cmocka_unit_test(test_failed_atomic_write_keeps_old_file),
		cmocka_unit_test(test_nested_directories_are_created),
	};
	return cmocka_run_group_tests(tests, dir_set_up, dir_tear_down);
}
