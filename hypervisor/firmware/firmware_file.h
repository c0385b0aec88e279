/* Reads and writes a firmware store with qemu-img and qemu-io, which reach every kind of pool as the domain's QEMU
 * does. The calls block. Also the job that the agent leaves in the domain's run directory. */
#pragma once

#include <stdint.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/err.h"

struct firmware_job {
	char store[8192];				     /* its name for QEMU's tools */
	char tpm_key[2 * FIRMWARE_TPM_KEY_BYTES + 1];	     /* hexadecimal; empty: the domain has no TPM */
	char tpm_stream_key[2 * FIRMWARE_TPM_KEY_BYTES + 1]; /* for the state in QEMU's stream */
	bool arrives; /* from another cluster: only QEMU's stream has the state, and no other host uses the store */
	bool boots;   /* otherwise variables and TPM come with the guest's memory */
	bool enroll;  /* Microsoft's keys */

	bool has_tpm_state; /* the TPM has run: a store without a state has lost it */
	bool instance;	    /* see QEMU_SUCCESSOR_PREFIX() */
};
/* Reads QEMU_FIRMWARE_JOB in run_dir. -EINVAL: the file is missing or invalid. */
int firmware_read_helper_config(const char *run_dir, struct firmware_job *ret, struct err *err);

struct store_file {
	const char *name;
	int qemu; /* a socket to QEMU, or -1: when QEMU ends, the call ends with -EPIPE, and writes no more */
	size_t len;
	uint8_t content[FIRMWARE_STORE_BYTES]; /* zeros from len on */
};
/* Reads the store into f->content and f->len. -EIO: qemu-img has failed; -EBADMSG: the store is too short; -EPIPE: QEMU
 * has ended. Also fails like spawn_start(). */
int firmware_file_read_nvram(struct store_file *f, struct err *err);
/* Writes a part of the content durably, and makes a short store longer if the part needs that. -EIO: qemu-io has
 * failed; -EPIPE: QEMU has ended. Also fails like spawn_start(). */
int firmware_file_write_nvram(struct store_file *f, size_t at, size_t len, struct err *err);
