/* Shared by saving and restoring a domain's memory. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qmp.h"

/* Gives QEMU one end of a socket pair under this name; cb is called with its answer, as for domain_job_send_qmp().
 * Returns the other end, which belongs to the caller, like *ret_qemu_fd (optional), a copy of QEMU's end. -ENOTCONN:
 * QEMU has no QMP session. Also fails like qemu_channel_socketpair() or domain_job_send_qmp_fd(). */
int domain_image_pass_socket_to_qemu(struct domain *d, enum job_kind job, const char *name, qmp_reply_cb cb,
				     int *ret_qemu_fd, struct err *err);
/* Progress of a save or a restore, for its report. */
Gantry__MigrationProgress *domain_image_transfer_progress(const struct domain *d, uint64_t task_id, uint64_t moved,
							  uint64_t began_ms, const char *note);
