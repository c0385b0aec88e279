/* Live update: replaces the QEMU of a running domain with the installed one, the *successor*. It is a migration within
 * this host that leaves out the shared memory. The domain's record decides which QEMU continues, so that neither the
 * generation nor the leases change. See docs/internals/live-update.md. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Returns the migration whose source the domain's QEMU is until a live update is decided (borrowed), or NULL. */
const Gantry__MigrationGoal *live_update_get_migration(const struct domain *d);
/* Whether the successor must not resume the guest yet. */
bool live_update_pauses_guest(const struct domain *d);
/* Passes on an event of the domain's QEMU. */
void live_update_on_qemu_event(struct domain *d, const char *event, json_t *event_data);
/* The domain's QEMU has exited. */
void live_update_on_qemu_exit(struct domain *d);
