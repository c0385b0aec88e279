/* Checks whether a guest that was moved or restored to this host really continues: the threads of its processors must
 * run. If they do nothing for some seconds, this is reported until they do. The guest is also announced to the network
 * a second time, in case a switch was not listening at the first time. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Announces the guest to the network. */
void arrival_announce_macs(struct domain *d);
/* Starts the check: QEMU was told to resume the guest. */
void arrival_check_begin_vcpu_watch(struct domain *d);
