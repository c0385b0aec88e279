/* The move of one disk to another pool, shared by its two files (domain_mirror.c has the order of the phases). */
#pragma once

#include "agent/daemon/guest/domain_mirror.h"
#include "hypervisor/qemu/qemu_plug.h"

enum phase {
	PHASE_LEASE,
	PHASE_LOOK,
	PHASE_OPEN,
	PHASE_COPY,
	PHASE_STOP,
	PHASE_FINISH,
	PHASE_CLOSE,
	PHASE_FIRMWARE,
	PHASE_WHOLE,
	PHASE_DRIVE,
	PHASE_SWITCH,
	PHASE_FORGET,
	PHASE_RELEASE,
	PHASE_SWITCHED,
	PHASE_CANCEL,
	PHASE_SHUT,
	PHASE_RETURN,
	PHASE_FAILED,
	PHASES
};

struct domain_mirror {
	uint64_t task_id;
	Gantry__Disk *from, *to;
	uint64_t speed;
	enum phase phase;
	struct qemu_steps steps;
	size_t step;
	bool asked;	    /* a QMP command has no answer yet */
	bool ending;	    /* FINISH, CANCEL: QEMU was told to end the job */
	bool firmware;	    /* the UEFI variables are beside this disk */
	bool firmware_turn; /* LEASE, RELEASE, RETURN: the disk's lease is done, and theirs is next */
	uint64_t again_ms, began_ms, copying_ms, stopped_ms;
	uint64_t total_bytes, done_bytes;
	struct err err;
};
