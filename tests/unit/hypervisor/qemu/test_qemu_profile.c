/* Whether QEMU can start with the AppArmor profile. The test 'apparmor' parses the profile itself. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_profile.h"
#include "tests/unit/temp_dir.h"

static int check(const char *loaded, struct err *err)
{
	char directory[100];

	temp_dir_make(directory, sizeof(directory));
	char *path = str_printf("%s/profiles", directory);
	if (loaded)
		assert_int_equal(atomic_file_write(path, loaded, strlen(loaded), 0600, err), 0);
	int rc = qemu_apparmor_profile_check(path, err);
	free(path);
	return rc;
}

static void test_apparmor_profile_is_matched_by_exact_name(void **state)
{
	struct err err;

	assert_int_equal(check("not-gantry-qemu (enforce)\ngantry-qemu-old (enforce)\n", &err), -ENOENT);
	assert_non_null(strstr(err.text, "apparmor_parser -r"));
	if (access(QEMU_PROFILE_PROGRAM, X_OK) == 0) {
		assert_int_equal(check("gantry-qemu (enforce)\n", &err), 0);
		assert_int_equal(check("lsb_release (enforce)\ngantry-qemu (complain)\n", &err), 0);
	} else {
		assert_int_equal(check("gantry-qemu (enforce)\n", &err), -ENOENT);
		assert_non_null(strstr(err.text, "apt install apparmor"));
	}
}

static void test_kernel_without_apparmor_is_reported(void **state)
{
	struct err err;

	assert_int_equal(check(NULL, &err), -ENOENT);
	assert_string_equal(err.text, "AppArmor is off on this host");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_apparmor_profile_is_matched_by_exact_name),
		cmocka_unit_test(test_kernel_without_apparmor_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
