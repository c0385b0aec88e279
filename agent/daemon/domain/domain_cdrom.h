/* ISO images in CD-ROM drives. They are read-only, so a missing one is no reason to restart a guest, to refuse its
 * start or to keep it from moving: a drive is empty while the pool of its image is unavailable, and gets the image back
 * later. In Domain.spec such a drive is `empty` but keeps the name of its volume; if the image was deleted it has no
 * name either, and the cluster forgets the image. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Whether the disk is an ISO image in a pool. */
bool domain_cdrom_is_pool_iso(const Gantry__Disk *disk);
/* Whether this host has lost the pool, or does not know it. */
bool domain_cdrom_is_pool_lost(const struct host *h, const char *pool);
/* Starts the domain with this drive empty. why: for people. */
void domain_cdrom_start_empty(const struct domain *d, Gantry__Disk *disk, bool deleted, const char *why);
/* Returns the specification that the current QEMU should have: the goal's, without images whose pools are unavailable.
 * Owner: caller. */
Gantry__DomainSpec *domain_cdrom_effective_spec(const struct domain *d, const Gantry__DomainGoal *goal);
/* Returns a number that changes when domain_cdrom_effective_spec() may have another result for the same goal. */
uint64_t domain_cdrom_pool_health_hash(const struct host *h, const Gantry__DomainSpec *spec);
