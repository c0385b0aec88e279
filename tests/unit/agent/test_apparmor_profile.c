/* The grants of a QEMU, and the text of its AppArmor profile. The suite security-kernel tests what the kernel does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/apparmor/grants.h"
#include "agent/apparmor/profile_text.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/spawn.h"

#define UUID "00000009-0000-0000-0000-000000000000"
#define RUN(...)                                                                                                       \
	assert_int_equal(                                                                                              \
		spawn_run(&(struct spawn_options){.argv = (const char *[]){__VA_ARGS__, NULL}, SPAWN_INHERIT_STDIO},   \
			  NULL),                                                                                       \
		0)

static char directory[] = "/var/tmp/test_apparmor.XXXXXX";

static int enter_directory(void **state)
{
	return !mkdtemp(directory) || chdir(directory);
}

static int remove_directory(void **state)
{
	RUN("rm", "-r", directory);
	return 0;
}

/* Returns the profile, which the real parser has accepted. */
static char *compile(json_t *grants)
{
	profile_resolve_grants(grants);
	char *text = profile_format(UUID, grants);
	assert_int_equal(atomic_file_write("profile", text, strlen(text), 0600, NULL), 0);
	RUN(PROFILE_PARSER, "--quiet", "--skip-kernel-load", "--skip-cache", "profile");
	return text;
}

/* Takes args and fd over. key: NULL if the command needs nothing. */
static void assert_needs(const char *command, json_t *args, int fd, const char *key)
{
	json_auto_t *grants = json_object();

	grants_add_command(grants, command, args, fd);
	assert_int_equal(json_object_size(grants), !!key);
	if (key)
		assert_string_equal(json_object_iter_key(json_object_iter(grants)), key);
	free(compile(grants));
	json_decref(args);
	close(fd);
}

static void test_command_needs_what_it_hands_over(void **state)
{
	assert_needs("cont", NULL, -1, NULL);
	assert_needs("getfd", NULL, socket(AF_UNIX, SOCK_STREAM, 0), NULL);
	assert_needs("getfd", NULL, socket(AF_INET, SOCK_STREAM, 0), "network ");
	assert_needs("getfd", NULL, open("/dev/zero", O_WRONLY), "write /dev/zero");
	assert_needs("add-fd", json_pack("{s:s}", "opaque", "/a"), open("/dev/zero", O_RDONLY), "read /a");
	assert_needs("add-fd", NULL, open("/dev/shm", O_RDWR | O_TMPFILE, 0600), "unnamed /dev/shm");
	assert_needs("blockdev-add", json_pack("{s:s}", "filename", "/dev/fdset/1"), -1, NULL);
	assert_needs("blockdev-add", json_pack("{s:{s:s}}", "file", "filename", "/a"), -1, "write /a");
	assert_needs("blockdev-add", json_pack("{s:s}", "driver", "nfs"), -1, "nfs ");
	assert_needs("blockdev-add", json_pack("{s:s, s:s}", "driver", "rbd", "conf", "/a.conf"), -1, "ceph /a.conf");
	assert_needs("blockdev-add", json_pack("{s:s, s:{s:s}}", "driver", "nbd", "server", "path", "/s"), -1,
		     "write /s");
	assert_needs("device_add", json_pack("{s:s}", "sysfsdev", "/sys/a"), -1, "vfio /sys/a");
}

static void test_usb_detach_revokes_the_bus_but_not_the_device_monitor(void **state)
{
	json_auto_t *granted = json_object(), *needed = json_object(), *device = json_pack("{s:i}", "hostbus", 2);

	grants_add_command(granted, "device_add", device, -1);
	assert_int_equal(json_object_size(granted), 2);
	assert_true(json_object_get(granted, "usb 002") && json_object_get(granted, "libusb "));
	_cleanup_free_ char *attached = compile(granted);
	assert_non_null(strstr(attached, "/dev/bus/usb/002/*"));
	json_auto_t *kept = grants_keep_needed(granted, needed);
	_cleanup_free_ char *detached = compile(kept);
	assert_null(strstr(detached, "/dev/bus/usb/002"));
	assert_non_null(strstr(detached, "netlink"));
}

static void test_path_cannot_add_rules_or_globs(void **state)
{
	json_auto_t *grants = json_object();

	grants_add(grants, GRANT_PROGRAM, "/opt/my qemu");
	grants_add_uri(grants, "/a\" r,\n*@{b}\\\xc3\xa4", false);
	_cleanup_free_ char *text = compile(grants);
	assert_non_null(strstr(text, "\n\"/a\\x22\\x20r\\x2c\\x0a\\x2a\\x40\\x7bb\\x7d\\x5c\\xc3\\xa4\" rk,\n"));
	assert_null(strstr(text, "inet"));
}

static void test_grant_keeps_its_file_when_a_link_changes(void **state)
{
	_cleanup_free_ char *link = str_printf("%s/latest", directory);
	json_auto_t *grants = json_object();

	RUN("ln", "-sf", "/dev/zero", link);
	grants_add_uri(grants, link, true);
	profile_resolve_grants(grants);
	RUN("ln", "-sf", "/dev/full", link);
	_cleanup_free_ char *text = compile(grants);
	assert_non_null(strstr(text, "\"/dev/zero\" rwk"));
	assert_null(strstr(text, "/dev/full"));
}

static void test_image_header_grants_nothing_outside_its_directory(void **state)
{
	_cleanup_free_ char *top = str_printf("%s/images/top", directory);

	RUN("mkdir", "images", "others");
	RUN("truncate", "-s", "1M", "others/marker");
	RUN("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", "../others/marker", "images/middle");
	RUN("qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", "middle", top);
	for (int probe = 0; probe < 2; probe++) {
		json_auto_t *grants = json_object();

		grants_add_uri(grants, top, true);
		grants_annotate_file(grants, top, GRANT_PROBE, json_boolean(probe));
		_cleanup_free_ char *text = compile(grants);
		assert_int_equal(!!strstr(text, "/images/middle\" rk"), probe);
		assert_null(strstr(text, "marker"));
	}
}

static void test_nothing_is_revoked_while_a_disk_has_an_unknown_name(void **state)
{
	json_auto_t *granted = json_pack("{s:s, s:s, s:s}", "program /q", "Q", "write /a", "A", "write /b", "B");
	json_auto_t *expected = json_pack("{s:s, s:s}", "program /q", "Q", "write /a", "A");
	json_auto_t *needed = json_pack("{s:{}}", "write /a");
	json_auto_t *kept = grants_keep_needed(granted, needed);

	assert_true(json_equal(kept, expected));
	assert_null(grants_keep_needed(kept, needed));
	grants_add_uri(needed, "/c", true);
	assert_null(grants_keep_needed(granted, needed));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_command_needs_what_it_hands_over),
		cmocka_unit_test(test_usb_detach_revokes_the_bus_but_not_the_device_monitor),
		cmocka_unit_test(test_path_cannot_add_rules_or_globs),
		cmocka_unit_test(test_grant_keeps_its_file_when_a_link_changes),
		cmocka_unit_test(test_image_header_grants_nothing_outside_its_directory),
		cmocka_unit_test(test_nothing_is_revoked_while_a_disk_has_an_unknown_name),
	};

	return cmocka_run_group_tests(tests, enter_directory, remove_directory);
}
