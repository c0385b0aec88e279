/* Keeps the AppArmor profile of a domain's QEMU in line with what that QEMU uses (agent/apparmor/README.md), and
 * reports weak confinement as conditions. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Loads the profile for the QEMU that is started next, whose files and devices must exist. Calls cb with the domain,
 * from within this call if the host has no AppArmor or the loader cannot be started. */
void domain_profile_load(struct domain *d, storage_cb cb);
/* Returns the name of the loaded profile, borrowed; NULL: there is none. */
const char *domain_profile_name(const struct domain *d);
/* Continues with the profile that a previous agent has loaded, if there is one. */
void domain_profile_adopt(struct domain *d);
/* The callback must_hold of a domain's QEMU: extends the profile for the command, and then releases it. */
bool domain_profile_must_hold(void *domain, const char *command, const json_t *args, int fd);
/* Grants and revokes. Called in each pass after the jobs, also while the agent has no goals. */
void domain_profile_reconcile(struct domain *d);
/* Unloads the profile. QEMU must have ended: it would continue unconfined. */
void domain_profile_unload(const struct domain *d);
/* Observes whether this host can confine its QEMUs. Called in each pass. */
void domain_profile_check_host(struct host *h);
