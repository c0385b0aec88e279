/* Shared by the files that implement repo.h: repo.c (opening, runs, chunks), disk_index.c, repo_backups.c and
 * repo_gc.c.
 * docs/internals/repository.md has the format. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "storage/backup/repo.h"
#include "storage/backup/repo_crypt.h"
#include "storage/backup/repo_keys.h"
#include "storage/backup/repo_store.h"
#include "lib/base/uuid.h"

#define REPO_PATH_CHARS 128
/* An object that only occupies space. A GC deletes it when the store is too full for the GC's own list. */
#define REPO_RESERVE_PATH "reserve/gc"
#define REPO_RESERVE_BYTES (256u << 10)

/* What the handles of a run share. The rest is constant once the run has begun. */
struct repo_run {
	atomic_uint users;
	atomic_bool unsure; /* a backup may still appear, as its storage did not answer */
	pthread_mutex_t lock;
	struct name_set known;	    /* chunks that the repository has as long as the run lasts; under lock */
	struct name_set unreadable; /* chunks that this run has found damaged or missing; under lock */
	size_t n_recorded;	    /* the first of those are in avoid/; under lock */
	bool writes;
	bool unregistered; /* a reader without runs/ID */
	char id[UUID_CHARS + 1];
	uint32_t first_round;	  /* of chunks' names: another one in each period of locks */
	uint64_t locked_until_ms; /* what this run stores; 0: the repository does not lock */
	Gantry__RepositoryRun *state;
	struct name_set avoid;	 /* chunks that may be deleted at any time */
	struct name_set damaged; /* chunks to store again */
};

struct repo {
	struct store *store;
	Gantry__Repository *address;
	Gantry__RepositoryMark *mark;
	struct repo_keys *keys;
	struct repo_crypt *crypt;
	struct repo_run *run; /* NULL: none */
	struct buf object;
};

/* Opens a repository in this store, which it owns from now on, even if it fails. Fails like repo_open(). */
int repo__open(struct store *store, const Gantry__Repository *r, bool create, struct repo **ret, struct err *err);
/* Puts the name of the repository before the reason, and returns rc. Cannot fail itself. */
int repo__prefix_error(const struct repo *repo, int rc, struct err *err);
void repo__chunk_path(const struct chunk_name *name, char ret[REPO_PATH_CHARS]);
bool repo__parse_chunk_path(const char *path, struct chunk_name *ret); /* false: not the path of a chunk */
/* Splits the path of a backup's record. Returns false if it has another form. */
bool repo__parse_backup_path(const char *path, char ret_domain[UUID_CHARS + 1], uint64_t *ret_time_ms);
void repo__add_chunk_names_to_set(struct name_set *set, const ProtobufCBinaryData *names);
void repo__make_random_uuid(char ret[UUID_CHARS + 1]);

/* Stores the repository's mark and keys again, with a lock as long as that of the run's backup. Fails with the errors
 * of store_ops.put(). */
int repo__renew_header_object_lock(struct repo *repo, struct err *err);

/* Stores REPO_RESERVE_PATH if it is missing and there is space for it. */
void repo__ensure_gc_reserve(struct repo *repo);

/* Stores a message, any struct of protobuf-c, as an object. -EFBIG: it is too large; otherwise the errors of
 * store_ops.put(). */
int repo__put_encrypted_protobuf(struct repo *repo, const char *path, const void *message, struct err *err);
/* Reads such an object. -ENOENT: there is none; -EBADMSG: it is damaged. Owner of *ret: caller. */
int repo__get_encrypted_protobuf(struct repo *repo, const char *path, const ProtobufCMessageDescriptor *type, void *ret,
				 struct err *err);
/* Lists the names of the objects below a directory, sorted. Fails with the errors of store_ops.list(). Owner: caller,
 * repo__free_object_list(). */
int repo__list_objects(struct repo *repo, const char *directory, char ***ret, size_t *ret_n, struct err *err);
void repo__free_object_list(char **list, size_t n);

/* Reads and verifies a chunk. -ENOENT: it is missing; -EBADMSG: it is damaged. */
int repo__check_chunk(struct repo *repo, const struct chunk_name *name, struct err *err);
/* Adds the chunks that a disk of a backup needs to used. parts: those parts of disks' lists that were read before.
 * Fails like disk_index_open_from_backup() or repo_get_chunk(). */
int repo__collect_disk_chunks(struct repo *repo, const Gantry__BackupDisk *disk, struct name_set *parts,
			      struct name_set *used, struct err *err);

typedef int (*repo_avoid_fn)(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err);
/* Calls use() for each list in avoid/, until it fails. -EBADMSG: a list is damaged; otherwise the errors of use() and
 * repo__list_objects(). */
int repo__foreach_unusable_chunk_list(struct repo *repo, repo_avoid_fn use, void *data, struct err *err);

/* These chunks were stored or found in this run, or a backup has them. */
void repo__mark_chunk_known(struct repo *repo, const struct chunk_name *names, size_t n);
/* Checks that the run still exists. -ESTALE: others have ended the run. */
int repo__session_check_alive(struct repo *repo, struct err *err);
