/* Determines which hosts can run a domain, and why others cannot. */
#pragma once

#include "clusterd/core/model/model.h"
#include "lib/base/buf.h"

/* vCPUs that may be allocated for each CPU of a host. */
#define PLACEMENT_VCPUS_PER_CPU 8

struct placement_request {
	const char *host;		 /* only this one; NULL or "": any */
	const Gantry__SavedImage *image; /* the image from which it starts; NULL: it boots */
	bool disks_only;		 /* only work on disks: no QEMU starts, so no capacity is needed */
	bool to_cordoned;		 /* a user wants it there although the host is cordoned */
};
/* Returns whether any host can run the specification now; the leader decides which one. ret_why: otherwise, the reason
 * of each host. */
bool placement_any_host_fits(const struct model *m, const Gantry__DomainSpec *spec,
			     const struct placement_request *request, struct buf *ret_why);
/* Returns why a host cannot run the specification, or NULL. buf holds the text. */
const char *placement_domain_blocker(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				     char *buf, size_t size);
/* Returns why the host accepts no new domains, and how to change that, or NULL. */
const char *placement_cordon_reason(const Gantry__Host *h, char *buf, size_t size);
/* Like placement_domain_blocker(), but ignores missing capacity. */
const char *placement_incompatibility(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				      char *buf, size_t size);
/* The same for a migration, before which the secondary replicas of the domain's volumes can go to the host. */
const char *placement_migration_blocker(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
					char *buf, size_t size);
/* Returns the host as it will be when it is awake and probed, in *scratch, which borrows its contents; or h if it is
 * both. */
const Gantry__Host *placement_host_as_powered_on(const Gantry__Host *h, Gantry__Host *scratch);
/* Returns why the host cannot run any domain, or NULL. */
const char *placement_host_blocker(const Gantry__Host *h, char *buf, size_t size);
/* Returns the host's total memory of this page size for domains. */
uint64_t placement_total_memory(const Gantry__Host *h, Gantry__HugePages pages);
/* Returns how much of it, and how many vCPUs, are left for a domain. If too much is allocated, that is 0. */
void placement_remaining_capacity(const struct model *m, const Gantry__Host *h, Gantry__HugePages pages,
				  uint64_t *ret_memory, uint32_t *ret_vcpus);
/* Writes "needs 2048 MiB, 512 of 8192 MiB are free", with the remedy if huge pages are missing. */
void placement_describe_ram_shortage(const Gantry__Host *h, const Gantry__DomainSpec *spec, uint64_t needed,
				     uint64_t free_bytes, char *buf, size_t size);
/* Returns why it needs more than its `memory`: " (its maxmem)"; or "". The string is static. */
const char *placement_demand_note(const Gantry__DomainSpec *spec, uint64_t needed);
/* Returns a pool that the specification needs and this host cannot reach now, or NULL. ISO images do not count: their
 * drives are empty then. */
const char *placement_unreachable_pool(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec);
const char *placement_unavailable_network(const Gantry__Host *h, const Gantry__DomainSpec *spec);
/* Says that the host lacks this network or bridge, and what to do. subject: "it", or the host's name. Returns buf. */
const char *placement_describe_unavailable_network(const struct model *m, const Gantry__Host *h, const char *name,
						   const char *subject, char *buf, size_t size);
/* Returns why this host cannot restore the image, or NULL. buf holds the text. */
const char *placement_saved_image_blocker(const struct model *m, const Gantry__SavedImage *image, const Gantry__Host *h,
					  char *buf, size_t size);
