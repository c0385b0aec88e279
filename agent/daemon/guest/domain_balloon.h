/* Watches how much memory the balloon leaves to a guest. The cluster counts its maxmem until that is its `memory`. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Takes a size that QEMU has just told; its events come up to a second late. */
void domain_balloon_record(struct domain *d, uint64_t bytes);
