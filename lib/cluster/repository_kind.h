/* The kinds of backup repositories, and the rules for all that users write about one. Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

#define REPOSITORY_KEY_BYTES 32
#define REPOSITORY_SYNC_MIN_S 600 /* how often the cluster syncs one into another */
#define REPOSITORY_SYNC_MAX_S (31 * 86400)
/* For help texts. */
#define REPOSITORY_FORMS "dir:/PATH, nfs://SERVER/EXPORT[/PATH], SERVER:/EXPORT or s3://HOST[:PORT]/BUCKET[/PREFIX]"

enum repository_kind { REPOSITORY_NONE, REPOSITORY_DIR, REPOSITORY_NFS, REPOSITORY_S3 };

/* Returns REPOSITORY_NONE if the address has none of the forms, or characters that do not belong there. */
enum repository_kind repository_kind_from_url(const char *url);
/* Rewrites an address SERVER:/EXPORT or /PATH as the model stores it. Leaves other addresses alone. */
void repository_normalize_url(Gantry__Repository *r);
/* Checks everything but the name. -EINVAL: the text says what is invalid. */
int repository_check_config(const Gantry__Repository *r, struct err *err);

/* Never NULL. Borrowed. */
const Gantry__RepositoryStatus *repository_get_status(const Gantry__Repository *r);
/* Returns whether the status lists this backup as damaged. */
bool repository_backup_is_damaged(const Gantry__Repository *r, const char *domain_uuid, uint64_t time_ms);
/* The same, but true for all backups if the list is incomplete. */
bool repository_backup_may_be_damaged(const Gantry__Repository *r, const char *domain_uuid, uint64_t time_ms);
