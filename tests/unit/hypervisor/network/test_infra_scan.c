/* The servers that a host finds in its own files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "hypervisor/network/infra_scan.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "tests/unit/temp_dir.h"

static char root[100];

static void put(const char *directory, const char *name, const char *text)
{
	_cleanup_free_ char *parent = str_printf("%s/%s", root, directory), *path = str_printf("%s/%s", parent, name);

	assert_int_equal(path_make_dirs(parent, 0700, NULL), 0);
	assert_int_equal(atomic_file_write(path, text, strlen(text), 0600, NULL), 0);
}

static void test_mounts_sessions_and_quorum_device_name_servers(void **state)
{
	static const char *const wanted[] = {"10.0.0.1", "10.0.0.3", "fd00::2", "witness.example"};
	struct infra_list found = {0};

	temp_dir_make(root, sizeof(root));
	put("proc", "mounts",
	    "/dev/sda / ext4 rw 0 0\nnas:/a /a nfs4 rw,clientaddr=10.0.0.9,addr=10.0.0.1 0 0\n"
	    "//nas/b /b cifs addr=10.0.0.1,soft 0 0\n");
	put("sys/class/iscsi_connection/connection1:0", "persistent_address", "fd00:0:0:0:0:0:0:2\n");
	put("sys/class/nvme/nvme0", "address", "0000:01:00.0\n");
	put("sys/class/nvme/nvme1", "address", "traddr=10.0.0.3,trsvcid=4420\n");
	put("etc/corosync", "corosync.conf",
	    "quorum {\n device {\n model: net\n net {\n host: witness.example\n}\n}\n}\n");
	infra_scan_servers(root, &found);
	infra_list_sort(&found);
	assert_int_equal(found.n, ARRAY_SIZE(wanted));
	for (size_t i = 0; i < found.n; i++)
		assert_string_equal(found.items[i], wanted[i]);
	infra_list_free(&found);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_mounts_sessions_and_quorum_device_name_servers)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
