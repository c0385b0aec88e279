/* What has to be done to a running QEMU so that it matches the goals: pure. The comparison returns one difference at a
 * time, the first of a table (domain_diff.c), and is repeated once that is resolved. So a restart of the agent may
 * interrupt it anywhere. */
#pragma once

#include <stddef.h>

#include "proto/domain.pb-c.h"

enum domain_diff_op {
	DIFF_NONE,
	DIFF_HOSTDEV_DETACH, /* at: index in `have`; with a virtual function its NIC goes, too */
	DIFF_HOSTDEV_ATTACH, /* at: index in `want` */
	DIFF_DISK_DETACH,    /* at: index in `have` */
	DIFF_NIC_DETACH,     /* at: index in `have` */
	DIFF_MEDIUM,	     /* at: index in `want`; the drive stays */
	DIFF_DISK_ATTACH,    /* at: index in `want` */
	DIFF_NIC_ATTACH,     /* at: index in `want` */
	DIFF_MEMORY,
	DIFF_VCPUS,
	DIFF_LIMITS,   /* at: index in `want` */
	DIFF_METADATA, /* a change that QEMU does not see */
};
struct domain_diff {
	enum domain_diff_op op;
	size_t at;
};
/* Returns the first difference between two specifications, or DIFF_NONE. have: the specification of the running
 * QEMU. */
struct domain_diff domain_diff_find_first(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want);
/* Returns `have` with this one difference resolved: the specification of QEMU afterwards. */
void domain_diff_apply(Gantry__DomainSpec *have, const Gantry__DomainSpec *want, const struct domain_diff *diff);
/* Describes a difference for people: "attach disk xvdb". buf holds the text. */
const char *domain_diff_to_string(const Gantry__DomainSpec *have, const Gantry__DomainSpec *want,
				  const struct domain_diff *diff, char *buf, size_t size);
