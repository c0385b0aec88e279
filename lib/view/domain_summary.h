/* What the lists of the command line and the console show of a domain, beyond its own fields. Pure. */
#pragma once

#include <jansson.h>

#include "proto/ctl.pb-c.h"

/* Returns the addresses that the guest reports, then those configured for its NICs: each once, without a prefix length,
 * IPv4 first. report may be NULL. Owner: caller. */
json_t *domain_summary_addresses(const Gantry__Domain *d, const Gantry__DomainReport *report);
/* Returns the time of its newest good backup in any repository; 0: it has none. */
uint64_t domain_summary_last_backup_ms(const Gantry__Domain *d);
