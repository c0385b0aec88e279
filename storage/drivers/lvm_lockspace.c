#include "storage/drivers/lvm_lockspace.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "storage/drivers/sanlock.h"
#include "lib/base/run_command.h"

#define COMMAND_MS 10000
#define CREATE_MS 150000 /* with sanlock LVM writes 256 leases, and joins; less than LIMIT_POOL_CHECK_MS */

int lvm_lockspace_check_lock_type(struct lvm_scope *scope, const char *group, const char *manager, bool had_sanlock,
				  struct err *err)
{
	bool sanlock = strcmp(manager, "sanlock") == 0;

	if (!scope->shared)
		return *manager ? err_set(err, EINVAL, "volume group '%s' is shared: use lvm-shared:%s", group, group)
				: 0;
	if (!*manager)
		return err_set(err, EINVAL,
			       "volume group '%s' is not shared: run 'vgchange --lock-type dlm %s' while no host has a "
			       "volume of it active",
			       group, group);
	if (!sanlock && strcmp(manager, "dlm") != 0)
		return err_set(
			err, ENOTSUP,
			"volume group '%s' uses the lock manager %s, and this cluster needs dlm or sanlock: while no "
			"host has a volume of it active, run 'vgchange --lock-type none %s' and 'vgchange --lock-type "
			"dlm %s'",
			group, manager, group, group);
	/* The cluster would let a member leave corosync with locks of dlm. */
	if (had_sanlock && !sanlock)
		return err_set(err, EINVAL,
			       "volume group '%s' used sanlock and uses dlm now: delete the pool and add it again",
			       group);
	scope->sanlock = sanlock;
	return 0;
}

int lvm_lockspace_join(const struct lvm_scope *scope, const char *group, uint64_t *joined, struct err *err)
{
	const char *start[] = {"vgchange", "--lock-start", group, NULL};
	int rc;

	if (scope->sanlock)
		return sanlock_join_lockspace(scope, group, joined, err);
	/* A host that loses the locks of dlm is fenced. */
	rc = scope->shared && !*joined ? lvm_run(scope, start, err) : 0;
	*joined = rc == 0;
	return rc;
}

int lvm_lockspace_prepare_vgcreate(struct lvm_scope *scope, const char *group, struct err *err)
{
	struct err why = {0};
	int rc = sanlock_check_daemon(group, &(struct sanlock_status){0}, &why);

	scope->host_id = sanlock_host_id();
	scope->timeout_ms = CREATE_MS;
	return rc == 0 || rc == -ENOTCONN ? 0 : err_set(err, -rc, "%s", why.text);
}

void lvm_lockspace_read_prerequisites(const struct lvm_scope *scope, const char *group, Gantry__PoolFacts *facts)
{
	static const char *const lvmlockd[] = {"lvmlockctl", "--info", NULL};
	static const char *const dlm[] = {"dlm_tool", "status", NULL};
	_cleanup_free_ char *space = str_printf("/sys/kernel/dlm/lvm_%s", group);

	/* Each check of the pool has asked sanlock. */
	if (!scope->sanlock && command_run_get_first_line(dlm, COMMAND_MS, NULL, NULL, NULL) < 0)
		pb_set_string(&facts->no_locks, "dlm_controld");
	else if (command_run_get_first_line(lvmlockd, COMMAND_MS, NULL, NULL, NULL) < 0)
		pb_set_string(&facts->no_locks, "lvmlockd");
	else if (!scope->sanlock && access(space, F_OK) < 0)
		pb_set_string(&facts->no_locks, "lock space");
}
