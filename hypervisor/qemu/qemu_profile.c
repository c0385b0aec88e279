#include "hypervisor/qemu/qemu_profile.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "hypervisor/qemu/qemu_args.h"

#define PROFILES_BYTES_MAX (1 << 20)

int qemu_apparmor_profile_check(const char *loaded, struct err *err)
{
	struct buf text = {0};
	bool found;

	buf_append(&text, "\n", 1);
	if (atomic_file_read(loaded, PROFILES_BYTES_MAX, &text, NULL) < 0) {
		buf_free(&text);
		return err_set(err, ENOENT, "AppArmor is off on this host");
	}
	found = strstr(buf_str(&text), "\n" QEMU_PROFILE " (") != NULL;
	buf_free(&text);
	if (!found)
		return err_set(err, ENOENT,
			       "AppArmor does not have the profile " QEMU_PROFILE
			       "; 'apparmor_parser -r /etc/apparmor.d/" QEMU_PROFILE "' loads it");
	if (access(QEMU_PROFILE_PROGRAM, X_OK) < 0)
		return err_set(err, ENOENT, QEMU_PROFILE_PROGRAM " is missing; install it with 'apt install apparmor'");
	return 0;
}
