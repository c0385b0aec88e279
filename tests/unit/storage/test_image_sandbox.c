/* What a program in the sandbox of qemu-img can reach. A shell stands for it, which cannot start other programs there.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "storage/image_sandbox.h"

#define NFS_VOLUME "nfs://192.0.2.1/pool/volume.raw"

static char image[] = "/tmp/test-sandbox-image-XXXXXX", volume[] = "/tmp/test-sandbox-volume-XXXXXX";

static void on_end(void *data, const struct subprocess_result *result)
{
	*(char **)data = str_printf("%s%s", result->out, result->err_out);
}

/* The script gets the volume's path as $0, and the image's as $1. */
static void expect(const char *target, const char *script, const char *output)
{
	const char *argv[] = {"sh", "-c", script, volume, image, NULL};
	_cleanup_free_ char *message = NULL;
	struct err err = {0};
	struct image_sandbox sandbox = {0};
	uv_loop_t loop;

	image_sandbox_allow_file(&sandbox, image, false);
	if (target)
		image_sandbox_allow(&sandbox, target, true);
	uv_loop_init(&loop);
	assert_int_equal(image_sandbox_run(&sandbox, &loop, &(struct subprocess_options){.argv = argv}, on_end,
					   &message, NULL, &err),
			 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	uv_loop_close(&loop);
	assert_string_equal(message, output);
}

static void test_sandbox_can_read_image_and_write_volume(void **state)
{
	expect(volume, "exec cat " SANDBOX_IMAGE " > $0", "");
	expect(volume, "exec cat $0", "a disk");
	expect(NFS_VOLUME, "exec cat " SANDBOX_IMAGE, "a disk");
}

static void test_sandbox_hides_host_file_system(void **state)
{
	if (geteuid() != 0)
		skip();
	expect(NULL, "for f in $0 $1 /etc/passwd /run /var/lib /sys /proc/1; do [ ! -e $f ] || echo $f; done", "");
	expect(NULL, "for f in / /usr /proc/sys/vm/swappiness; do [ ! -w $f ] || echo $f; done", "");
	expect(volume, "ulimit -d", "4194304\n");
}

static void test_sandbox_drops_root_capabilities(void **state)
{
	if (geteuid() != 0)
		skip();
	expect(NFS_VOLUME, "exec grep CapPrm /proc/self/status", "CapPrm:\t0000000000000402\n");
	expect(volume, "exec grep -c '^Uid:.18' /proc/self/status", "1\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sandbox_can_read_image_and_write_volume),
		cmocka_unit_test(test_sandbox_hides_host_file_system),
		cmocka_unit_test(test_sandbox_drops_root_capabilities),
	};
	int failed = write(mkstemp(image), "a disk", 6) != 6 || mkstemp(volume) < 0 ||
		     cmocka_run_group_tests(tests, NULL, NULL);

	unlink(image);
	unlink(volume);
	return failed;
}
