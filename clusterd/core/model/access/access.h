/* Access control: users have roles, everywhere or on a pool, label, domain, network or device; a role is a list of
 * rights; each command and each query needs one of them. Root on a host may do everything.
 *
 * Users who may not see an object get the same answers as if it did not exist. Pure. */
#pragma once

#include <stdint.h>

#include "clusterd/core/model/model.h"
#include "lib/base/err.h"

enum right {
	RIGHT_NONE,
	RIGHT_METRICS,	/* read the metrics */
	RIGHT_VIEW,	/* see objects */
	RIGHT_AUDIT,	/* read and verify the audit log */
	RIGHT_CONSOLE,	/* use consoles and send keys */
	RIGHT_OPERATE,	/* start, stop, pause, cancel */
	RIGHT_MIGRATE,	/* migrate domains */
	RIGHT_SNAPSHOT, /* snapshots and saved images */
	RIGHT_CHANGE,	/* change devices and settings of domains */
	RIGHT_CREATE,	/* create and delete domains */
	RIGHT_STORAGE,	/* volumes */
	RIGHT_DOWNLOAD, /* make a host fetch a URL, from its own networks */
	RIGHT_NETWORK,	/* connect NICs to the cluster's networks */
	RIGHT_DEVICES,	/* give devices of the cluster to domains */
	RIGHT_LIMITS,	/* what a domain gets at the cost of others: HA priority, CPU shares, I/O limits */
	RIGHT_HOSTS,	/* maintenance, fencing; use of what the hosts' administrators reserve */
	RIGHT_CLUSTER,	/* pools, networks, rules, settings; files, devices and bridges of the hosts */
	RIGHT_ACCESS, /* users, roles, tokens: includes all other rights, because its users can grant them to themselves
		       */
	RIGHTS,
	RIGHT_ROOT = RIGHTS /* no user has it */
};

/* The object of a request. Empty fields do not count; without any, it is the cluster. */
struct access_object {
	char **named;	    /* names of domains in the request, even if the right is about something else; or NULL */
	const char *domain; /* name, uuid or id */
	const char *image;  /* the place of a saved image, or the domain that was saved */
	const char *pool;
	const char *volume;	/* in `pool`: it is the object, not the pool */
	const char *backups_of; /* the UUID of a domain that may have been deleted */
	const char *source;	/* the domain or template that is cloned */
	const char *repository; /* that is used; "": the only one */
	bool creates;		/* new domains or volumes, which belong to project_id */
	uint32_t project_id;	/* 0: no project */
	bool whole_pool;	/* a role on a project is not enough for `pool` */
	uint64_t task_id;
	const Gantry__DomainSpec *made; /* a new domain: the right is needed on the pools of its disks */
	/* Domains need more rights for new devices, except those that the domain `like` has (access.c). */
	Gantry__DomainSpec *const *specs;
	size_t n_specs;
	const char *like;
	const Gantry__Disk *disk;
	const Gantry__Nic *nic;
	const char *device;  /* an item of `pci` or `usb` */
	const char *storage; /* a pool in which volumes are created or read: needs 'storage' there */
	/* New volumes: need 'storage' on their pools. One with a part of a backup needs 'snapshot' on the domain that
	 * was backed up, or on the cluster if that no longer exists. */
	Gantry__Volume *const *volumes;
	size_t n_volumes;
	char *const *deleted_volumes; /* POOL/NAME; each needs 'storage' */
	size_t n_deleted_volumes;
	bool with_volumes;  /* the right, and 'storage', are also needed for the volumes of `domain` */
	bool against_hosts; /* uses what the hosts' administrators reserve: needs 'hosts' */
	bool of_cluster;    /* refers to a file of a host or similar: needs 'cluster' */
};

const char *right_to_string(enum right right);
/* Returns RIGHT_NONE if there is no such right. */
enum right right_from_string(const char *name);
/* Returns the i-th built-in role, or NULL. */
const char *access_built_in_role(size_t i);
/* Returns the rights of a role as a set of 1u << RIGHT_*, or 0 if there is no such role. */
unsigned access_role_rights(const struct model *m, const char *name);

/* Returns the user of this name (borrowed), or NULL. */
const Gantry__User *access_find_user(const struct model *m, const char *name);
/* Returns the OpenID provider, or NULL. */
const Gantry__OidcProvider *access_oidc_provider(const struct model *m);
/* Returns the user whom the OpenID provider knows by this subject, or NULL. */
const Gantry__User *access_find_oidc_user(const struct model *m, const char *subject);
/* Returns whether this group of the OpenID provider has any role. */
bool access_group_has_role(const struct model *m, const char *group);
/* Returns whether the factor was not used with this counter or a later one yet. */
bool access_is_2fa_counter_fresh(const Gantry__SecondFactor *factor, uint64_t counter);
/* Checks that one-time codes of the user count at now_ms (wall clock). -EACCES: too many were wrong. */
int access_check_code_pause(const Gantry__User *u, uint64_t now_ms, struct err *err);
/* Returns whether the token is a session without the second factor that the cluster requires. */
bool access_session_lacks_factor(const struct model *m, const Gantry__Token *token);
/* Returns the token with this hash, even if it has expired, or NULL. */
const Gantry__Token *access_find_token(const struct model *m, const char *hash);
/* Returns the user of the token with this hash, or NULL if it does not exist or has expired at now_ms (wall clock). */
const Gantry__User *access_user_by_token(const struct model *m, const char *hash, uint64_t now_ms);

/* Checks that the user has a right on an object. Returns 0; -EACCES with the missing right and the object; or -ENOENT
 * if the user may not see the object. Both have a status. */
int access_check(const struct model *m, const Gantry__User *user, enum right right, const struct access_object *on,
		 struct err *err);
/* The same for a user's command (access_commands.c has the table). Fails like access_check(). */
int access_check_command(const struct model *m, const Gantry__User *user, const Gantry__Command *command,
			 struct err *err);
/* Returns the right that a command needs and its object, borrowed from the command. RIGHT_NONE: not for users. */
enum right access_right_for_command(const Gantry__Command *command, struct access_object *ret);
/* The same for all queries to clusterd (access_queries.c), including commands. Fails like access_check(). */
int access_check_query(const struct model *m, const Gantry__User *user, const Gantry__CtlMessage *query,
		       struct err *err);
/* Returns the right that a query needs and its object. RIGHT_NONE: any token is sufficient. */
enum right access_right_for_query(const Gantry__CtlMessage *query, struct access_object *ret);
enum right access_right_for_guest_action(const Gantry__DomainAct *act);
/* Replaces names of domains by uuids, so that the request refers to the same domains even if they are renamed
 * meanwhile. Names of other objects stay. */
void access_names_to_uuids(const struct model *m, Gantry__CtlMessage *query);
/* The same for changes that clusterd has built itself. */
void access_resolve_names_in_changes(const struct model *m, const Gantry__CmdClusterApply *c);
/* Returns whether the user may see an item of the model: a Domain, Volume, Pool, Task, Event, Host... user NULL:
 * root. */
bool access_user_sees_object(const struct model *m, const Gantry__User *user, const void *item);
/* Returns whether the user may see the whole cluster. */
bool access_user_sees_all_objects(const struct model *m, const Gantry__User *user);
/* Returns a text of the model without the names of domains that the user may not see and that the packed `command`
 * does not contain. The caller owns it. */
char *access_redact_domain_names(const struct model *m, const Gantry__User *user, const char *text,
				 const struct buf *command);
