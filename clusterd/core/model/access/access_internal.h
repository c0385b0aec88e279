/* Who may do what. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

#define ACCESS_ANY_PROJECT UINT32_MAX

/* An object on which a user has a right. Without any field it is the cluster. */
struct access_part {
	const Gantry__Domain *domain;
	const char *pool, *network, *device;
	const Gantry__DomainSpec *made; /* on the pools of its disks */
	/* The following fields only matter to roles on projects. */
	uint32_t project_id; /* that uses the pool, network or repository; alone: it is the object */
	bool owned; /* the object is something that the project has in `pool`, even if it may no longer add to that */
	const char *repository; /* also with `domain` */
};

/* ---- access.c */
/* Returns those of the wanted rights that the user has on the object. Both are sets of 1u << RIGHT_*. */
unsigned access__rights_on_object(const struct model *m, const Gantry__User *user, unsigned wanted,
				  const struct access_part *p);
/* Checks the additional rights for devices that the domains get and `like` does not have. -EACCES: one is missing;
 * -ENOENT: the user may not see a pool or network; -EINVAL: there are too many devices. */
int access__check_new_devices(const struct model *m, const Gantry__User *user, enum right right,
			      const struct access_object *on, struct err *err);

/* ---- access_limits.c. They return what needs the right 'limits', for a message, or NULL. */
const char *access__limit_in_command(const struct model *m, const Gantry__Command *command,
				     const struct access_object *on);
const char *access__changed_limit(const Gantry__DomainSpec *was, const Gantry__DomainSpec *spec);

/* Replaces what would need the right 'limits' in a restore by what the backup's domain has now, or had last. */
void access__keep_limits_in_restore(const Gantry__Domain *original, Gantry__CmdBackupRestore *c);

/* Runs after each command: revokes the roles on pools, networks and devices that it has deleted, so that they do not
 * cover a successor of the same name. */
void model__prune_grants(struct model_apply *a);

/* Ends the sessions that the setting require-mfa does not allow, and so all that they have open. */
void model__end_sessions_without_factor(struct model_apply *a);
/* STATUS_PERMISSION: the command changes credentials, and the token of its user was revoked earlier in the log. */
int model__refuse_revoked_actor(struct model_apply *a);
