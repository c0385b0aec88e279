/* Runs swtpm for one QEMU, and relays between the two.
 *
 * swtpm keeps its state in a directory in memory. Before an answer goes to the guest, the relay writes a state that has
 * changed to the firmware store. So the pool has all that the guest has seen, also while no agent runs. A QEMU that
 * only receives a migration gets no commands from its guest, and its relay writes nothing. */
#pragma once

#include "hypervisor/firmware/firmware_file.h"

/* Starts the relay as a process that ends with QEMU. state: what swtpm begins with; empty: a new TPM, or one that comes
 * with the guest's memory. Returns QEMU's end of the control socket, which the caller owns. Fails with the errno of
 * mkdir(2), open(2), socketpair(2) or fork(2). */
int tpm_relay_start(const char *run_dir, const struct firmware_job *job, const struct buf *state, struct err *err);
