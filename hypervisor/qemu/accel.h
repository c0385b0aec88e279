/* Finds the accelerator that works on this host, and QEMU's version. `auto` starts a tiny guest with -accel kvm and a
 * deadline, because a /dev/kvm may exist and hang guests. `kvm` only checks that QEMU starts with it, and `tcg` never
 * touches /dev/kvm. Nothing is cached here. */
#pragma once

#include <stddef.h>
#include <uv.h>

#include "lib/base/err.h"

/* qemu_version: 0x070216 for 7.2.22. why: the reason for the choice, for people. */
struct accel_info {
	char accel[8];
	uint32_t qemu_version;
	char qemu_version_text[32];
	char why[160];
};
typedef void (*accel_cb)(void *data, int rc, const struct accel_info *info, const struct err *err);
/* Finds QEMU's version and the accelerator that works. wanted: auto, kvm or tcg. proven: KVM is known to be fast, so
 * auto needs no guest. Either fails at once (-EINVAL: wanted is none of these; the errors of subprocess_run()), or
 * calls back once from the loop. cb gets -ENODEV if kvm is wanted and does not work, -ENOEXEC if `QEMU --version`
 * fails, and -EINVAL if that prints no version. */
int accel_probe(uv_loop_t *loop, const char *binary, const char *wanted, bool proven, accel_cb cb, void *data,
		struct err *err);
/* Reads the version from the first line of `QEMU --version`. -EINVAL: there is none. text: at least 32 bytes. */
int accel_parse_qemu_version(const char *line, uint32_t *ret, char *ret_text, size_t size);

/* Returns whether a QEMU of this version ("7.2.22") may use io_uring for disks; false if it is no version.
 * Before 10.0.7 and 10.1.3, QEMU can wait for ever for a request that it has to submit again
 * (docs/admin/performance.md). */
bool accel_qemu_has_reliable_io_uring(const char *version);
