/* The findings about a migration, and the checks of what only the agents of its two hosts know. A dry run makes them in
 * clusterd, and a real migration in the agent of its destination. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "proto/agent.pb-c.h"
#include "proto/ctl.pb-c.h"

#define MIGRATION_FINDINGS_MAX 32
#define MIGRATION_FINDING_CHARS 320

struct migration_finding {
	const char *check; /* machine-readable, never changes */
	Gantry__CheckResult result;
	Gantry__Status status; /* if it failed */
	char text[MIGRATION_FINDING_CHARS];
};
struct migration_findings {
	struct migration_finding
		v[MIGRATION_FINDINGS_MAX]; /* further ones are omitted, or replace the last one if they fail */
	size_t n;
	bool failed_only; /* set by the caller: skips all other findings */
	bool once_idle;	  /* set by the caller: ignores the work in progress on the domain and its volumes */
};

void migration_check_add_finding(struct migration_findings *findings, const char *check, Gantry__CheckResult result,
				 Gantry__Status status, const char *fmt, ...) __attribute__((format(printf, 5, 6)));
/* Compares the facts of both agents. forced: as with --force. */
void migration_check_agent_probes(const Gantry__DomainSpec *spec, const char *source_host,
				  const Gantry__MigrationChecked *source, const char *destination_host,
				  const Gantry__MigrationChecked *destination, bool forced,
				  struct migration_findings *findings);
/* Returns OK if no check failed; otherwise the status, and one text with all failures. */
Gantry__Status migration_check_result(const struct migration_findings *findings, const char *domain,
				      const char *destination, struct buf *ret_text);
