/* Backups in the cluster's repositories, as users name them: web1@2026-12-22T02:00:05Z. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

struct found_backup {
	char *repository;
	Gantry__Backup *backup; /* without the disks' lists of chunks */
	char *damage;		/* why it cannot be read; NULL: it can */
};
struct found_backups {
	struct found_backup *list; /* by cluster, this one first; then the newest first */
	size_t n;
	char *uuid; /* of the domain, if the cluster still has it */
};

/* Asks a repository. each: called for each answer, also the last one; may be NULL. Fails like ctl_connect() or
 * ctl_receive(). Owner of *ret_last: caller; it may be NULL. */
int repository_send_request(struct invocation *inv, Gantry__CtlRepositoryRequest *request,
			    void (*each)(void *data, const Gantry__BackupStep *step), void *data,
			    Gantry__BackupStep **ret_last);
/* Finds the backups of "web1", or those of "web1@TIME", of which the beginning is enough, or the newest one with
 * "web1@last". Looks in all repositories, or in the one of --repo. The domain may no longer exist. -ENOENT: there are
 * none; -EINVAL: "last" is ambiguous. Free *ret in any case. Also fails like repository_send_request(). */
int backups_find_by_name_and_time(struct invocation *inv, const char *what, struct found_backups *ret);
/* The same for exactly one backup. If several repositories have it, returns one that is not damaged. Fails like
 * backups_find_by_name_and_time() or backup_check_unambiguous(). */
int backup_find_one(struct invocation *inv, const char *what, struct found_backups *ret);
/* Returns -EINVAL if `what` names several backups, or one that is in several repositories. */
int backup_check_unambiguous(struct invocation *inv, const char *what, const struct found_backups *found);
/* Returns the time by which users name one of them: with milliseconds if another one is of the same second. Owner:
 * caller. */
char *found_backup_time(const struct found_backups *f, const Gantry__Backup *b);
/* Prints a note on stderr for each domain other than `uuid` that was backed up under this name, as far as the user may
 * see its backups. Leaves inv->err as it is. */
void backups_print_former_namesakes(struct invocation *inv, const char *name, const char *uuid);
void found_backups_free(struct found_backups *f);
/* Sets the domain and the time of a question about this backup. The strings are borrowed. */
void backup_set_id_in_repo_request(const struct found_backups *f, const struct found_backup *b,
				   Gantry__CtlRepositoryRequest *request);
