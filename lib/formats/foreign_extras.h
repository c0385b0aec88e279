/* What the description of another platform's machine says beyond a DomainSpec. It owns no memory. Pure. */
#pragma once

#include <stdint.h>

#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

/* Begins the reason in the note of a disk that does not keep its controller. */
#define FOREIGN_NEEDS_DRIVER "the guest needs a driver for that"

struct foreign_image {
	const Gantry__Disk *disk; /* borrowed from the specification */
	uint64_t size_bytes;	  /* for the guest; 0: not given */
	bool gzip;
	bool empty; /* there is no file, and the disk's path is only a label */
};

struct foreign_extras {
	uint64_t start_order, start_delay_s; /* as in HaPolicy */
	struct foreign_image images[LIMIT_DOMAIN_DISKS];
	size_t n_images;
};

/* Returns the disk's image, or one that is all zeros. */
struct foreign_image foreign_extras_image(const struct foreign_extras *extras, const Gantry__Disk *disk);
/* Returns the default policy with the machine's start order, or NULL if it has none. Owner: caller. */
Gantry__HaPolicy *foreign_extras_policy(const struct foreign_extras *extras);
