/* The configuration of a machine of Proxmox VE (/etc/pve/qemu-server/100.conf; qm.conf(5)) -> DomainSpec. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "lib/formats/foreign_extras.h"
#include "proto/domain.pb-c.h"
#include "lib/spec/xlcfg_warnings.h"

/* Returns whether the text is such a file: its first setting is "key: value". */
bool qm_config_is_proxmox_format(const char *text, size_t len);
/* Reads the configuration file of a Proxmox VE machine. name: for messages. disks: n times "scsi0=FILE", the images of
 * disks that are on a storage of Proxmox; that of efidisk0 becomes uefi_vars. ret_extras may be NULL. What is not
 * imported gives a warning. spec_fill_defaults() has to complete the result. -EINVAL with status 65: the text is
 * invalid. Owner of *ret: caller. */
int qm_config_read(const char *name, const char *text, size_t len, char *const *disks, size_t n_disks,
		   Gantry__DomainSpec **ret, struct foreign_extras *ret_extras, struct xlcfg_warnings *warnings,
		   struct err *err);
