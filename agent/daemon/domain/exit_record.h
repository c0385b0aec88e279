/* How the last QEMU of a domain ended (PATH_ENDED/UUID): the record is written before the end is reported. The cluster
 * may act on a report much later, and give the domain to another host: an agent that had forgotten the end after its
 * own restart would start the same generation again, and two hosts would run it. The record is lost with /run in a
 * power loss, as is the clusterd that had the report. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Records how the domain has ended. If this fails, the end must not be reported. -EINVAL: it cannot be encoded as JSON.
 * Also fails like atomic_file_write(). */
int exit_record_write_for_domain(const struct domain *d, struct err *err);
/* At the start, before the first report: reads all records. An unreadable one is logged and left in place. */
void exit_record_load_all_domains(struct host *h);
void exit_record_remove_for_domain(const char *uuid);
