/* What a restore creates from a backup: the same for clusterctl, gantry-httpd and clusterd. Pure. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/backup.pb-c.h"
#include "proto/command.pb-c.h"
#include "proto/model.pb-c.h"

struct restore_options {
	const char *repository; /* that has the backup */
	const char *as;	   /* the name of a new domain beside the old one; NULL: the old one, in place if it exists */
	const char *pool;  /* for all volumes; NULL: those that the disks are or were in */
	const char *disks; /* only these, as "xvda,xvdb"; NULL: all */
	bool skip_damaged; /* damaged chunks become zeros */
	bool force;	   /* as in CmdBackupRestore */
	bool start;
	bool live; /* it starts at once, and its volumes are filled while it runs */
};

/* Returns the command that restores the backup: a specification with free names for its volumes, and for a new domain
 * with an own UUID and MAC addresses. m: needs the domains and volumes. random: 64 bytes for these; NULL: they are left
 * to clusterd. Errors have a status. -ENOENT: the backup lacks one of options->disks; -EBADMSG: it lacks the
 * configuration; -EINVAL: a disk needs a pool, or the specification is invalid. Owner of *ret: caller. */
int backup_restore_build_command(const Gantry__ClusterModel *m, const Gantry__Backup *b,
				 const struct restore_options *options, const uint8_t random[64],
				 Gantry__CmdBackupRestore **ret, struct err *err);
