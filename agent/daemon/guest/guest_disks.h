/* The disks of a guest that stays paused after its memory has arrived, or was about to be sent. QEMU has released them
 * until `cont`, and an operation on them before that crashes it. An export activates them too, without running the
 * guest (findings/qemu-export-takes-disks-back.sh). */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Results in LIFE_DISKS_ACTIVATED. */
void guest_disks_activate(struct domain *d);
