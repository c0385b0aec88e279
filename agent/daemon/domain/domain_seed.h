/* The ISO image with a domain's cloud-init data. It is created in the run directory for each QEMU: the data is in the
 * specification, which follows the domain to every host. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Creates the image; cb is called later, once, and the domain must exist until then. Fails like atomic_file_write() or
 * subprocess_run(). cb gets the errors of subprocess_check_exit(). */
int domain_seed_create_cloud_init_iso(struct domain *d, storage_cb cb, void *data, struct err *err);
