/* What this host's QEMU offers to guests with its accelerator: CPU features, CPU models, machine types. Asked by QMP
 * from QEMUs without a guest, which takes some tenths of a second. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"
#include "hypervisor/qemu/accel.h"

/* Takes facts over; NULL with rc < 0 and err. */
typedef void (*qemu_facts_cb)(void *data, int rc, Gantry__HostFacts *facts, const struct err *err);
/* Finds what this QEMU supports. Either fails like subprocess_run(), or calls back once from the loop. cb
 * gets the errors of subprocess_check_exit(), or -EPROTO if a reply of QEMU is missing. */
int qemu_facts_probe_capabilities(uv_loop_t *loop, const char *binary, const struct accel_info *accel, qemu_facts_cb cb,
				  void *data, struct err *err);

/* Pure. Read the answers of a QEMU (a QMP message on each line) into facts. -EPROTO: one is missing. The first QEMU is
 * asked for everything but the features of each CPU model, the second for those. */
int qemu_facts_parse_capabilities(const char *lines, Gantry__HostFacts *facts, struct err *err);
int qemu_facts_parse_cpu_model_features(const char *lines, Gantry__HostFacts *facts, struct err *err);
