/* The UEFI variable store of a domain: what its firmware remembers, such as the boot order. It is a file UUID.uefi
 * beside the domain's first volume, an NVRAM slot in that volume if it is replicated, or a file on this host if the
 * domain has no volume. It is created before the first start, from the file that the spec names or from OVMF's empty
 * one. A migration transfers the content with the guest's memory, and QEMU writes the file again. The state of a TPM is
 * in the same file; gantry-firmware writes it. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Creates the store as DomainGoal.nvram says; cb is called later, once. -ENOENT, -EINVAL: the file to begin with is
 * missing, or has another size. Also fails like storage_file_create_if_missing() or atomic_file_write(). */
int domain_firmware_ensure_nvram(struct domain *d, storage_cb cb, void *data, struct err *err);
/* Explains the result rc of an access to the store. -ENOENT: it is missing although the domain has run with it; 0: the
 * result means something else. */
int domain_firmware_check_missing(const struct domain *d, int rc, struct err *err);
/* Begins to delete a snapshot's copy of the store in a replicated pool. Elsewhere the cluster has the file deleted. */
void domain_firmware_free_snapshot_slot(struct domain *d, const char *tag);
/* Returns the path for QEMU. NULL: the domain has no store, or its pool is unavailable. Owner: caller. */
char *domain_firmware_nvram_uri(const struct domain *d);
/* Returns the path that the store would have in this pool. */
char *domain_firmware_pool_nvram_uri(const struct domain *d, const char *pool);
/* Reads the store, which QEMU may have open. -ENOENT: the domain has never run. -EBADMSG: the store is damaged. Also
 * fails like storage_file_read(). */
int domain_firmware_read_nvram(struct domain *d, storage_read_cb cb, void *data, struct err *err);
/* Moves the store from one pool to another while the guest is paused; an existing file is replaced. Fails like
 * storage_file_copy(). */
int domain_firmware_copy_nvram(struct domain *d, const char *from, const char *to, storage_cb cb, void *data,
			       struct err *err);
/* Writes what domain_firmware_read_nvram() has read as the copy of a snapshot. The store is in a pool. Fails like
 * storage_file_put(). */
int domain_firmware_snapshot_nvram(struct domain *d, const char *tag, const struct buf *content, storage_cb cb,
				   void *data, struct err *err);
/* Replaces the store by that copy before a start. -ENOENT: the snapshot has none. Also fails like
 * storage_file_copy(). */
int domain_firmware_revert_nvram(struct domain *d, const char *tag, storage_cb cb, void *data, struct err *err);
/* Writes the job of gantry-firmware, if the domain needs one: before the start, and when the store has moved. -ENOENT:
 * the store's pool is not available; -EINVAL: the TPM has no key. Also fails like atomic_file_write(). */
int domain_firmware_write_helper_config(const struct domain *d, struct err *err);
