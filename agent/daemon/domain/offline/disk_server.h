/* The command of a qemu-storage-daemon that exports disks of a domain without a QEMU, read-only, by their vdevs. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qemu_args.h"
#include "storage/image_sandbox.h"

struct disk_server {
	char **argv; /* NULL-terminated */
	size_t n;
	struct image_sandbox sandbox; /* what it has to open */
};

/* address: the value of its option --nbd-server. */
struct disk_server disk_server_new(const char *address);
void disk_server_add_option(struct disk_server *s, const char *option, const char *value);
/* Opens disk i as QEMU would. -ECANCELED: the domain is no longer this host's. Also fails like storage_disk_uri() or
 * qemu_plug_plan_add_blockdevs(). */
int disk_server_add_disk(struct disk_server *s, const struct domain *d, size_t i, struct err *err);
void disk_server_free(struct disk_server *s);
