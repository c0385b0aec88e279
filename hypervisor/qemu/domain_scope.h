/* A transient systemd scope for each domain's QEMU, on hosts where systemd owns the control groups. Requests to systemd
 * run in libuv's thread pool, one at a time, so that a slow systemd does not block the agent. See
 * docs/internals/decisions/systemd-scopes.md. */
#pragma once

#include <uv.h>

#include "hypervisor/qemu/domain_cgroup.h"

#define DOMAIN_SCOPE_SYSTEMD "unix:path=/run/systemd/private"

struct domain_scope;

/* The scopes of one host. Initialize the first two fields. It must outlive the loop. */
struct domain_scopes {
	uv_loop_t *loop;
	const char *address;	    /* systemd's D-Bus address */
	struct domain_scope *queue; /* the request of the first one is running */
};

/* Returns a handle of the scope gantry-UUID-PID.scope, or of the domain's scope in which the process is. Owner: caller.
 */
struct domain_scope *domain_scope_new_systemd_handle(struct domain_scopes *scopes, const char *uuid, const char *domain,
						     pid_t pid);
/* Creates the scope or changes its limits in the background, unless the process is already in it with these limits.
 * Call it periodically: it repeats a failed request, and returns the result of the last completed one. -ENOENT,
 * -ECONNREFUSED, -ECONNRESET, -ETIMEDOUT: systemd is not reachable; -ESRCH: the process has ended; -EINVAL, -EACCES:
 * systemd refuses. */
int domain_scope_set_cgroup_limits(struct domain_scope *scope, const struct domain_cgroup *limits, struct err *err);
/* Whether the process is not in the scope yet, and the last request has not failed. Reads /proc. */
bool domain_scope_is_pending(const struct domain_scope *scope);
/* Frees the handle (may be NULL), and drops a request that has not begun. systemd removes the scope when the process
 * ends. */
void domain_scope_free_systemd_handle(struct domain_scope *scope);
