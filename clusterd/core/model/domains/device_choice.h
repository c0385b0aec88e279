/* Chooses devices of a host for a domain. The choice is a function of the model, so all members make the same. Pure. */
#pragma once

#include "lib/cluster/device_kind.h"
#include "clusterd/core/model/model.h"

/* The kinds that the planner counts: the cluster's devices by their position, then its SR-IOV networks. */
#define DEVICES_KINDS (LIMIT_DEVICE_NAMES + LIMIT_SRIOV_NETWORKS)

/* Returns whether the specification needs any device of its host, or a virtual function. */
bool devices_needed_by_spec(const struct model *m, const Gantry__DomainSpec *spec);
/* Returns why no host can give it its devices, whatever that host has, or NULL. buf holds the text. */
const char *devices_spec_error(const struct model *m, const Gantry__DomainSpec *spec, char *buf, size_t size);
/* Returns why the host could not give it its devices even if no other domain had any, or NULL. */
const char *devices_unsupported_reason(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				       char *buf, size_t size);
/* Returns why the host cannot give it its devices now, or NULL. Those that the domain itself has count as free. */
const char *devices_unavailable_reason(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				       char *buf, size_t size);
/* Makes spec->held fit what the specification needs: keeps what is still needed, and chooses the rest. boots: a new
 * machine begins, which gets a port for each device. Returns why that is impossible, or NULL. */
const char *devices_assign_to_domain(const struct model *m, const Gantry__Host *h, Gantry__DomainSpec *spec, bool boots,
				     char *buf, size_t size);

/* Writes the kind of each device that the specification needs, except those with an address. Returns their number. */
size_t devices_kinds_of_spec(const struct model *m, const Gantry__DomainSpec *spec, uint8_t ret[LIMIT_DOMAIN_DEVICES]);
/* Counts the free devices of each kind on the host. */
void devices_count_free(const struct model *m, const Gantry__Host *h, uint16_t ret[DEVICES_KINDS]);
/* Returns the name of a kind, or NULL if there is no such kind. */
const char *devices_kind_name(const struct model *m, size_t kind);
