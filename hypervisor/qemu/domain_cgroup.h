/* A control group (cgroup v2) for each domain's QEMU, below one common directory, on hosts without systemd. Only
 * differences are written, so that the functions can be called often. They block for some reads and writes of kernel
 * files. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "lib/base/err.h"

struct domain_cgroup {
	uint32_t cpu_weight;
	uint64_t cpu_quota_us, cpu_period_us; /* quota 0: no limit */
	uint64_t memory_bytes;
};

/* Creates the directory and enables the controllers cpu and memory in it. -ENOTSUP: the host has no cgroup v2 there;
 * -EACCES, -EROFS, -EBUSY: access is denied. */
int domain_cgroup_prepare_root(const char *root, struct err *err);
/* Creates or updates the group `name` below root with this process (0: none yet) and these limits. If the kernel lacks
 * a controller, the rest is done before the error is returned. Fails with the errno of mkdir(2), open(2) or write(2) in
 * the cgroup file system. */
int domain_cgroup_set_limits(const char *root, const char *name, pid_t pid, const struct domain_cgroup *want,
			     struct err *err);
/* Moves a process into the group of another one, also into a scope of systemd. -ENODATA: that is in no group of
 * cgroup v2. Also fails like domain_cgroup_set_limits(). */
int domain_cgroup_join(const char *root, pid_t member, pid_t pid, struct err *err);
/* Removes the groups without a process. A helper such as swtpm may outlive its QEMU, so a group may have to wait for
 * the next call. */
void domain_cgroup_remove_empty(const char *root);
