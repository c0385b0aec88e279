/* The files of gantry-export. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "storage/export/export_file.h"
#include "storage/export/ova_write.h"

#define SHELL(script) assert_int_equal(system(script), 0)
#define RECEIPT "receipt"

static char directory[64];
static Gantry__ImageFile target;
static struct export_file file;
static struct err err;
static int progress_result;

static int begin(void **state)
{
	assert_int_equal(chdir(mkdtemp(strcpy(directory, "/tmp/gantry-export-XXXXXX")) ?: ""), 0);
	SHELL("mkdir out");
	gantry__image_file__init(&target);
	target.path = "out/a";
	progress_result = 0;
	return export_file_open(&file, &target, &err);
}

static int end(void **state)
{
	_cleanup_free_ char *command = str_printf("rm -r %s", directory);

	export_file_close(&file);
	return system(command);
}

static void test_export_has_no_name_until_it_is_complete(void **state)
{
	dprintf(file.fd, "new");
	SHELL("test -z $(ls out)");
	assert_int_equal(export_file_publish(&file, RECEIPT, &err), 0);
	SHELL("test $(ls -A out),$(cat out/a),$(stat -c %a out/a) = a,new,600");
	assert_true(export_file_is_published(&target, RECEIPT));
}

static void test_export_replaces_file_only_on_request(void **state)
{
	dprintf(file.fd, "new");
	SHELL("echo old > other; ln -s ../other out/a");
	assert_int_equal(export_file_publish(&file, RECEIPT, &err), -EEXIST);
	assert_false(export_file_is_published(&target, RECEIPT));
	target.replace = true;
	assert_int_equal(export_file_publish(&file, RECEIPT, &err), 0);
	SHELL("test $(ls -A out),$(cat out/a),$(cat other) = a,new,old");
}

static int on_progress(unsigned percent, struct err *why)
{
	return progress_result;
}

static int pack_two_disks(void)
{
	_cleanup_close_ int one = open("one", O_RDWR), two = open("two", O_RDWR);
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	int rc;

	spec.name = "web";
	rc = ova_write_domain(file.fd, &spec, (int[]){one, two}, 2, on_progress, &err);
	assert_int_equal(export_file_publish(&file, RECEIPT, &err), 0);
	return rc;
}

static void test_exported_ova_is_readable_by_gnu_tar(void **state)
{
	SHELL("seq 200000 > one; seq 99 > two");
	assert_int_equal(pack_two_disks(), 0);
	SHELL("test $(tar -xvf out/a | paste -sd,) = web.ovf,web.mf,web-disk1.vmdk,web-disk2.vmdk");
	SHELL("test $(sha256sum --check web.mf | grep -c OK) = 3 && seq 200000 | cmp - web-disk1.vmdk");
}

/* It is cancelled after the header, so that the test need not write 8 GiB. */
static void test_ova_export_supports_disks_of_8_gib(void **state)
{
	SHELL("truncate -s 8G one two");
	progress_result = -ECANCELED;
	assert_int_equal(pack_two_disks(), -ECANCELED);
	assert_true(lseek(file.fd, 0, SEEK_END) < 2 << 20);
	SHELL("tar -tvf out/a 2>&1 | grep -q ' 8589934592 .*web-disk1.vmdk'");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_export_has_no_name_until_it_is_complete),
		TEST(test_export_replaces_file_only_on_request),
		TEST(test_exported_ova_is_readable_by_gnu_tar),
		TEST(test_ova_export_supports_disks_of_8_gib),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
