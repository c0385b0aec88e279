#include "lib/spec/cpu_topology.h"

#include <errno.h>

#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

static uint64_t clamp_cpu_topology_count(uint32_t given)
{
	return given == 0 ? 1 : given <= LIMIT_DOMAIN_VCPUS ? given : LIMIT_DOMAIN_VCPUS + 1;
}

uint32_t cpu_topology_min_vcpus(const Gantry__DomainSpec *spec)
{
	uint64_t product = clamp_cpu_topology_count(spec->sockets) * clamp_cpu_topology_count(spec->cores) *
			   clamp_cpu_topology_count(spec->threads);

	return product <= LIMIT_DOMAIN_VCPUS ? (uint32_t)product : LIMIT_DOMAIN_VCPUS + 1;
}

int cpu_topology_from_spec(const Gantry__DomainSpec *spec, struct cpu_topology *ret, struct err *err)
{
	uint32_t most = spec->max_vcpus ?: spec->vcpus, least = cpu_topology_min_vcpus(spec);
	const char *key = spec->cores ? "cores" : spec->sockets ? "sockets" : "threads";
	bool fixed = spec->sockets && spec->cores;

	if (fixed ? most != least : most % least != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s: the domain has at most %u vCPUs, which is not %ssockets x cores x threads "
				      "(%u): change vcpus or maxvcpus, or these",
				      key, most, fixed ? "" : "a multiple of ", least);
	*ret = (struct cpu_topology){spec->sockets ?: 1, spec->cores ?: 1, spec->threads ?: 1};
	if (!spec->cores && (spec->sockets || spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS))
		ret->cores = most / least;
	else if (!spec->sockets)
		ret->sockets = most / least;
	return 0;
}
