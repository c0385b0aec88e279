/* What the hosts of leader_fixture.h report. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "tests/unit/leader_fixture.h"

/* Reports the host's present boot. */
static inline void report_boot(struct cluster *c, const char *host, const char *boot)
{
	fixture_okf(
		&c->f,
		"{'host_info': {'host': {'name': '%s', 'memory_bytes': 8589934592, 'cpus': 4, 'agent_connected': true, "
		"'boot': '%s'}}}",
		host, boot);
}

/* Reports the state of a domain, as its host does. more: further fields, after a comma. */
static inline void report_domain(struct cluster *c, const char *name, const char *state, const char *more)
{
	const Gantry__Domain *d = model_domain(&c->f.m, name);

	fixture_okf(&c->f, "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': %llu, 'state': '%s'%s}}",
		    d->spec->uuid, d->host, (unsigned long long)d->generation, state, more);
}
