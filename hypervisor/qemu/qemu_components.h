/* Finds out which optional parts (lib/spec/host_component.h) this host lacks. A set of them has the bit
 * 1 << component for each. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"
#include "hypervisor/qemu/accel.h"

/* missing: valid if rc is 0. */
typedef void (*qemu_components_cb)(void *data, int rc, uint32_t missing, const struct err *err);
/* Asks a QEMU without a guest which devices and block drivers it cannot load. Either fails like subprocess_run(), or
 * calls back once from the loop. cb gets the errors of subprocess_check_exit(). */
int qemu_components_probe_modules(uv_loop_t *loop, const char *binary, const struct accel_info *accel,
				  qemu_components_cb cb, void *data, struct err *err);
/* Pure. Returns the set that such a QEMU lacks, according to its answers (a QMP message on each line). */
uint32_t qemu_components_parse_missing_modules(const char *lines);
/* Returns the set of helper programs and firmware that are not installed now. */
uint32_t qemu_components_find_missing_files(void);
/* Returns the static path of virtiofsd, or the one that it would have. */
const char *qemu_components_virtiofsd_path(void);
/* Returns whether that virtiofsd can take part in a migration. */
bool qemu_components_virtiofsd_migrates(void);
/* Returns the file that runs for a program's name, which is searched in PATH unless it has a slash; NULL: there is
 * none. Owner: caller. */
char *qemu_components_find_program(const char *name);
