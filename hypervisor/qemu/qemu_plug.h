/* Changes to the devices of a running QEMU, as a sequence of QMP commands. Pure. New devices are built by the same code
 * as at the start (qemu_args.h), so that the other side of a migration builds the same device in the same place.
 * Interrupted steps can be repeated: a device that already exists, or is already gone, is not an error
 * (qemu_plug_step_result). */
#pragma once

#include <jansson.h>

#include "hypervisor/qemu/qemu_args.h"

#define QEMU_STEPS_MAX 24

enum qemu_step_kind {
	QEMU_STEP_REQUIRED,   /* has to succeed */
	QEMU_STEP_OPTIONAL,   /* may fail */
	QEMU_STEP_UNPLUG,     /* asks the guest to release a device; repeated until QEMU no longer has it */
	QEMU_STEP_CLOSE_NODE, /* removes a node and closes its file; repeated while it is in use */
	QEMU_STEP_TRAY,	      /* repeated together with the step before, which opens the tray, while that is locked */
};
/* opens: a file that QEMU cannot open itself and gets with the command (in args), or NULL; writes: whether it is opened
 * for writing. key_of: the file of a Ceph user, whose key qemu_step_qmp_args() adds; NULL: none. tap: `opens` names a
 * tap, of which QEMU gets a queue. */
struct qemu_step {
	const char *command;
	json_t *args;
	enum qemu_step_kind kind;
	const char *opens;
	bool writes;
	bool direct; /* the node bypasses the page cache */
	const char *key_of;
	bool tap;
};
struct qemu_steps {
	struct qemu_step v[QEMU_STEPS_MAX];
	size_t n;
};

/* Returns the flags of open(2) for step->opens. Cannot fail. */
int qemu_step_open_flags(const struct qemu_step *step);
/* Returns the arguments of a step that passes no file. Owner: caller. */
json_t *qemu_step_qmp_args(const struct qemu_step *step);

/* Plans the steps that hot-plug disk or NIC i of spec into *ret, which has to be empty. The steps of a NIC borrow the
 * name of its tap. -EINVAL, status 113: the device cannot be changed while the domain runs. */
int qemu_plug_plan_attach_disk(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
			       struct qemu_steps *ret, struct err *err);
int qemu_plug_plan_attach_nic(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
			      struct qemu_steps *ret, struct err *err);
/* Gives disk i the limits that it has in spec. */
void qemu_plug_plan_io_limits(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret);
/* Plans the steps that unplug it, which also revert an addition that failed. Fails like qemu_plug_plan_attach_disk().
 */
int qemu_plug_plan_detach_disk(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret, struct err *err);
int qemu_plug_plan_detach_nic(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret, struct err *err);
/* Closes the files that an addition has passed to QEMU before it failed. */
void qemu_plug_plan_close_nic_fds(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret);
/* The same for a device of the host, spec->held[i]. -EINVAL: as in qemu_args_build(). */
int qemu_plug_plan_attach_hostdev(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret, struct err *err);
void qemu_plug_plan_detach_hostdev(const Gantry__HeldDevice *held, struct qemu_steps *ret);
/* Replaces the medium in the drive of disk i by the one in spec. -EINVAL: as in qemu_args_build(). */
int qemu_plug_plan_change_medium(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
				 struct qemu_steps *ret, struct err *err);
/* Closes a file that was passed to QEMU. While its guest is paused QEMU keeps the file open, even if it is unused:
 * repeat this when the guest runs (findings/qemu-fdset-while-paused.sh). */
void qemu_plug_plan_remove_fdset(const char *path, struct qemu_steps *ret);
/* Adds the block nodes of disk i without a device (qemu_mirror.c). -EINVAL: as in qemu_args_build(). */
int qemu_plug_plan_add_blockdevs(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
				 struct qemu_steps *ret, struct err *err);
/* The same for the UEFI variables at host->uefi_vars. -EINVAL: as in qemu_args_build(). */
int qemu_plug_plan_add_uefi_vars(const Gantry__DomainSpec *spec, const struct qemu_args_host *host,
				 struct qemu_steps *ret, struct err *err);
/* Takes args over. */
void qemu_steps_add_command(struct qemu_steps *steps, enum qemu_step_kind kind, const char *command, json_t *args);
void qemu_steps_clear(struct qemu_steps *steps);

enum qemu_step_result { QEMU_STEP_DONE, QEMU_STEP_AGAIN, QEMU_STEP_FAILED };
/* Interprets the answer to a step. rc: as for qmp_reply_cb. */
enum qemu_step_result qemu_plug_classify_qmp_reply(enum qemu_step_kind kind, int rc);
