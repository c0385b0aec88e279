/* The lock space of a shared volume group whose lock manager is sanlock. sanlock keeps the locks on the disk and needs
 * no corosync, so workers can use the group (docs/internals/decisions/sanlock.md). All functions but
 * sanlock_set_own_and_dead_hosts() and sanlock_parse_status() block: call them in the thread pool. */
#pragma once

#include "storage/drivers/lvm_command.h"

struct sanlock_status {
	bool watchdog;
	enum {
		SANLOCK_OUTSIDE,
		SANLOCK_CHANGING, /* this host is joining or leaving */
		SANLOCK_JOINED,
		SANLOCK_EXPIRED, /* this host could not renew its lease in time, and loses all locks in the group */
	} space;
	uint64_t generation; /* grows each time that this host joins */
};

/* Takes the node id of this host and those of the dead ones from goals that have just arrived. They apply to all
 * pools of the process. */
void sanlock_set_own_and_dead_hosts(const Gantry__AgentGoals *goals);
/* Returns the node id, which is also the host's id in each lock space; 0: no goals have arrived. */
uint32_t sanlock_host_id(void);
/* Reads the output of `sanlock client status -D`. */
void sanlock_parse_status(const char *text, const char *group, struct sanlock_status *ret);
/* Checks that this host may join lock spaces. -ENOTCONN: the daemon does not run; -ENOTSUP: it has no watchdog;
 * -ERANGE: the node id is too high; -EAGAIN: the cluster has not admitted the host yet. */
int sanlock_check_daemon(const char *group, struct sanlock_status *ret, struct err *err);
/* Joins the lock space, unless this host is in it; first leaves one whose lease has expired. That takes at least 20 s.
 * *ret_generation: if it has changed, the host has lost its locks. Errors: as sanlock_check_daemon() and lvm_run();
 * -EAGAIN also while joining takes longer. */
int sanlock_join_lockspace(const struct lvm_scope *scope, const char *group, uint64_t *ret_generation, struct err *err);
/* Frees the locks of the hosts that the cluster has confirmed dead, if the goals are recent. Otherwise, and after an
 * error, they expire 140 s after the death. */
void sanlock_release_dead_hosts(const char *group);
