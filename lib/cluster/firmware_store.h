/* The firmware store of a domain: a file with its UEFI variables and, behind them, the state of its TPM. It is in the
 * pool of the domain's first volume, else on its host. One rule for the cluster's model and the agents. Pure. */
#pragma once

#include <string.h>

#include "lib/base/buf.h"
#include "proto/model.pb-c.h"

#define FIRMWARE_STORE_END ".uefi" /* the file is named after the domain's UUID */
#define FIRMWARE_VARS_BYTES 540672 /* the flash chip of OVMF's 4M build */
#define FIRMWARE_VARS_LIST_AT 100  /* where its list of variables begins */
/* Two slots for the TPM's state, which libtpms keeps below 200 KiB. The whole store fits into a logical volume of
 * 1 MiB. */
#define FIRMWARE_TPM_SLOT_BYTES (61 * 4096)
#define FIRMWARE_STORE_BYTES (FIRMWARE_VARS_BYTES + 2 * FIRMWARE_TPM_SLOT_BYTES)
#define FIRMWARE_TPM_KEY_BYTES 32
#define FIRMWARE_VARS_TEMPLATE "/usr/share/OVMF/OVMF_VARS_4M.fd" /* of Debian's package ovmf */

/* DomainSpec.tpm_key has one key, or two if the domain has come from another cluster. The first encrypts the TPM's
 * state in the store, the last in QEMU's stream. */
static inline bool firmware_tpm_has_keys(const Gantry__DomainSpec *spec)
{
	return spec->tpm_key.len == FIRMWARE_TPM_KEY_BYTES || spec->tpm_key.len == 2 * FIRMWARE_TPM_KEY_BYTES;
}

/* Returns the FIRMWARE_TPM_KEY_BYTES of the key for QEMU's stream. The specification must have keys. Borrowed. */
static inline const uint8_t *firmware_tpm_migration_key(const Gantry__DomainSpec *spec)
{
	return spec->tpm_key.data + spec->tpm_key.len - FIRMWARE_TPM_KEY_BYTES;
}

/* Returns whether a store can have this length. It gets the greater one when a TPM first writes to it. */
static inline bool firmware_nvram_size_is_valid(size_t len)
{
	return len == FIRMWARE_VARS_BYTES || len == FIRMWARE_STORE_BYTES;
}

/* Returns the file name of the store's copy that belongs to a snapshot. tag: "gantry-NUMBER-NAME"; the name is left
 * out, because not all pools take its characters. Owner: caller. */
static inline char *firmware_nvram_snapshot_name(const char *uuid, const char *tag)
{
	const char *number = tag + strcspn(tag, "0123456789");

	return str_printf("%s.%.*s" FIRMWARE_STORE_END, uuid, (int)strspn(number, "0123456789"), number);
}

/* Returns whether a file of a pool is named like a store, or like the copy of a snapshot. */
static inline bool firmware_is_store_name(const char *name)
{
	const char *dot = strrchr(name, '.');

	return dot && strcmp(dot, FIRMWARE_STORE_END) == 0;
}

static inline bool firmware_has_nvram_store(const Gantry__DomainSpec *spec)
{
	return strcmp(spec->firmware, "uefi") == 0 || strcmp(spec->firmware, "ovmf") == 0;
}

/* Returns the disk whose pool has the variables, or NULL if no disk is a volume. Borrowed. */
static inline const Gantry__Disk *firmware_find_disk_in_nvram_pool(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (*spec->disks[i]->pool && !spec->disks[i]->empty && !spec->disks[i]->cdrom)
			return spec->disks[i];
	return NULL;
}

/* Returns that pool, or "" if the domain has no variables, or not in a pool. Borrowed. */
static inline const char *firmware_nvram_pool_name(const Gantry__DomainSpec *spec)
{
	const Gantry__Disk *disk = firmware_has_nvram_store(spec) ? firmware_find_disk_in_nvram_pool(spec) : NULL;

	return disk ? disk->pool : "";
}

/* Returns whether the domain has variables, and keeps them on its host because it has no volume. */
static inline bool firmware_nvram_is_on_host(const Gantry__DomainSpec *spec)
{
	return firmware_has_nvram_store(spec) && !firmware_find_disk_in_nvram_pool(spec);
}
