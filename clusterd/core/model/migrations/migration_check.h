/* Finds everything that would block a migration. Pure. A real migration uses the same checks of the model as a dry run.
 * Facts that only the agents of the two hosts know are passed in. */
#pragma once

#include "clusterd/core/model/model.h"

#define MIGRATION_FINDINGS_MAX 32
#define MIGRATION_FINDING_CHARS 320

struct migration_finding {
	const char *check; /* machine-readable, never changes */
	Gantry__CheckResult result;
	Gantry__Status status; /* if it failed */
	char text[MIGRATION_FINDING_CHARS];
};
struct migration_findings {
	struct migration_finding v[MIGRATION_FINDINGS_MAX]; /* further ones are omitted */
	size_t n;
	bool failed_only; /* set by the caller: skips all other findings */
	bool once_idle;	  /* set by the caller: ignores the work in progress on the domain and its volumes */
};

/* Checks what the model knows and appends to findings. */
void migration_check_cluster_state(const struct model *m, const Gantry__Domain *d, const char *destination,
				   const Gantry__MigrationOptions *options, struct migration_findings *findings);
/* Its two halves, for a migration between clusters. */
void migration_check_source(const struct model *m, const Gantry__Domain *d, struct migration_findings *findings);
void migration_check_destination(const struct model *m, const Gantry__Domain *d, const char *destination,
				 const Gantry__MigrationOptions *options, struct migration_findings *findings);
/* Only the part that does not depend on the hosts' present states and capacity. */
void migration_check_compatible(const struct model *m, const Gantry__Domain *d, const Gantry__Host *destination,
				struct migration_findings *findings);
/* Compares the answers of both agents. The last parameter is the largest possible time between them, in ms. */
void migration_check_agent_probes(const Gantry__Domain *d, const char *source_host,
				  const Gantry__MigrationChecked *source, const char *destination_host,
				  const Gantry__MigrationChecked *destination, uint64_t apart_ms,
				  struct migration_findings *findings);
/* Returns the bandwidth of the last migration between these hosts, in either direction, in bytes per second; 0:
 * unknown. */
uint64_t migration_last_bandwidth(const struct model *m, const char *source, const char *destination);
/* Returns the bandwidth limit of a migration that would start now, by its options (or NULL) and the cluster's settings,
 * in bytes per second; 0: no limit. */
uint64_t migration_bandwidth_limit(const struct model *m, const char *source, const Gantry__MigrationOptions *options);
/* Fills in the defaults for downtime, pause and post-copy. */
void migration_complete_limits(const struct model *m, const Gantry__DomainSpec *spec, Gantry__MigrationOptions *o);
void migration_check_add_finding(struct migration_findings *findings, const char *check, Gantry__CheckResult result,
				 Gantry__Status status, const char *fmt, ...) __attribute__((format(printf, 5, 6)));
/* Describes the duration for the event of a migration: " in 8.6 s, paused for 247 ms (predicted: 4.4 s, 20 ms)"; "" if
 * it is unknown. */
const char *migration_check_format_timing(const Gantry__MigrationFigures *f, char *buf, size_t size);
/* Returns OK if no check failed; otherwise the status, and one text with all failures. */
Gantry__Status migration_check_result(const struct migration_findings *findings, const char *domain,
				      const char *destination, struct buf *ret_text);
