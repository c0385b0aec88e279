/* How the vCPUs of a domain are laid out in sockets, cores and threads. Pure.
 *
 * The product of the three is the most vCPUs that the domain can have. A specification may leave any of them open (0),
 * so that the layout follows when that number is changed. A core then has one thread. If `cores` is open, the sockets
 * share the vCPUs; if `sockets` is open too, each core has a socket of its own, but Windows gets all in one socket. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

struct cpu_topology {
	uint32_t sockets, cores, threads;
};

/* Computes the CPU topology that the guest sees. -EINVAL: the vCPUs do not fit; the text begins with a key of
 * xl.cfg. */
int cpu_topology_from_spec(const Gantry__DomainSpec *spec, struct cpu_topology *ret, struct err *err);
/* Returns the fewest vCPUs that fit, for a file that does not give their number. */
uint32_t cpu_topology_min_vcpus(const Gantry__DomainSpec *spec);
