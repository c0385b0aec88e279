/* A key of a repository and all keys before it (docs/internals/repository.md). All functions block, and can also fail
 * with the store's errors. */
#pragma once

#include "storage/backup/repo_crypt.h"
#include "storage/backup/repo_store.h"

struct repo_keys;

/* Finds the keys before r->key. It borrows its arguments. -EKEYREJECTED: the repository never had that key; -EBADMSG:
 * its list of keys is damaged. Owner of *ret: caller. */
int repo_keys_load(struct store *store, const Gantry__RepositoryMark *mark, const Gantry__Repository *r,
		   struct repo_keys **ret, struct err *err);
void repo_keys_free(struct repo_keys *k);
/* Owner: caller. */
struct repo_crypt *repo_keys_new_crypt(const struct repo_keys *k);
/* Returns the number of earlier keys. */
uint32_t repo_keys_generation(const struct repo_keys *k);

/* -EKEYREVOKED: the key has a successor that is in use. */
int repo_keys_check_not_retired(struct repo_keys *k, struct err *err);
/* -EKEYREVOKED: the key is retired, or another one has replaced its predecessor. */
int repo_keys_check_current(struct repo_keys *k, struct err *err);
/* Records that this key has replaced its predecessor, unless that is known. -EKEYREVOKED: another one has. */
int repo_keys_retire_previous(struct repo_keys *k, struct err *err);
/* Deletes the records for which repo_keys_check_current() fails. Fails with the errors of store_ops.remove(). */
int repo_keys_reinstate(struct repo_keys *k, struct err *err);
/* Stores the list of earlier keys, if there are any. Fails with the errors of store_ops.put(). */
int repo_keys_store(struct repo_keys *k, uint64_t locked_until_ms, struct err *err);
/* Stores the list for a successor. -EINVAL: that is an earlier key; -E2BIG: there are too many. */
int repo_keys_add(const struct repo_keys *k, const uint8_t key[REPO_KEY_BYTES], uint64_t locked_until_ms,
		  struct err *err);
