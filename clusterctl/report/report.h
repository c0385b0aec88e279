/* The parts of gantry-report (docs/internals/bug-report.md). */
#pragma once

#include "clusterctl/report/report_archive.h"

struct report_host {
	char *name;
	char *addresses; /* lib/rpc/address_list.h; NULL: it is this host */
};

/* Collects the logs and the state of this host. Owner: caller. */
Gantry__BugReportFiles *report_collect_host(const Gantry__HostFilesRequest *request, const struct redactor *redactor);
/* Adds the files of the hosts to the archive, or notes why it cannot. deadline_ms: of clock_monotonic_ms(). */
void report_fetch_hosts(struct report_archive *archive, const struct report_host *hosts, size_t n, uint32_t since_s,
			uint64_t deadline_ms);
/* Adds the cluster's state and the files of its hosts to the archive, within LIMIT_BUG_REPORT_MS. */
void report_collect_cluster(const Gantry__BugReportRequest *request, struct report_archive *archive);
