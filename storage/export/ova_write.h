/* Packs a domain and the images of its disks into an OVA, for VirtualBox and VMware. */
#pragma once

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

/* Called for each MiB. A negative result ends the work. */
typedef int (*ova_progress_cb)(unsigned percent, struct err *err);

/* Returns the name that the image of the disk at this position has in the OVA. Owner: caller. */
char *ova_disk_file_name(const Gantry__DomainSpec *spec, size_t position);
/* Writes the OVA to the empty file `out`. disks: up to LIMIT_OVA_DISKS stream-optimized VMDK images. They lose their
 * contents meanwhile, so that the space is needed only once. Fails with the result of on_progress, or with the errno of
 * reading or writing, such as -ENOSPC. */
int ova_write_domain(int out, const Gantry__DomainSpec *spec, const int *disks, size_t n_disks,
		     ova_progress_cb on_progress, struct err *err);
