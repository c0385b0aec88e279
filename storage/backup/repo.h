/* A repository of backups: chunks of disks, named by a keyed hash of their content, compressed, encrypted, and stored
 * once however many backups have them. docs/internals/repository.md has the format and the rules by which hosts and
 * clusters share a repository without locks. All functions block, and a struct repo may be used by one thread at a
 * time. Errors name the repository, the reason and the remedy. Whatever reads or writes objects can also fail with the
 * store's errors (repo_store.h). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "storage/backup/name_set.h"
#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/backup.pb-c.h"

struct repo;

/* Opens a repository. create: makes one if the place is empty. -ENOENT: there is none; -EKEYREJECTED: it has another
 * key; -EKEYREVOKED: the key was replaced; -EMEDIUMTYPE: its id is another one than r->id; -EBADMSG: its mark is
 * damaged; -ENOTEMPTY: it has backups but no mark; -ENOTSUP: an unknown format, or a store that cannot lock objects;
 * -EINVAL: an invalid address or key, or another lock period. Owner of *ret: caller. */
int repo_open(const Gantry__Repository *r, bool create, struct repo **ret, struct err *err);
/* Fails like repo_open() with `create`, as far as that can be told without writing. */
int repo_check_usable(const Gantry__Repository *r, struct err *err);
/* Opens another handle for another thread, with the same keys and the run that has begun, even if the key was replaced
 * meanwhile. Fails like repo_open(). Owner of *ret: caller. */
int repo_clone_handle(const struct repo *repo, struct repo **ret, struct err *err);
void repo_close(struct repo *repo);
const Gantry__RepositoryMark *repo_get_header(const struct repo *repo);
/* Finds the capacity and the free space of the store in bytes; both are 0 if they are unknown. */
void repo_get_space(struct repo *repo, uint64_t *ret_total, uint64_t *ret_free);

/* ---- Keys. Makes the repository accept `key`, too; r->key works until the first write with the new one. Also succeeds
 * if `key` has replaced r->key already. -EINVAL: it is an earlier key; -E2BIG: there were too many. Also fails like
 * repo_open(). */
int repo_add_key(const Gantry__Repository *r, const ProtobufCBinaryData *key, struct err *err);
/* Makes the repository refuse the key before this one. Fails like repo_keys_retire_previous(). */
int repo_retire_previous_key(struct repo *repo, struct err *err);
/* Returns Backup.key_generation for new backups. */
uint32_t repo_key_generation(const struct repo *repo);

/* ---- A run writes or reads chunks. While it lasts, no chunk that it may use is deleted. */
/* Begins a run. -EBADMSG: a list of chunks to avoid is damaged. */
int repo_session_begin(struct repo *repo, const char *who, struct err *err);
/* For a run that reads backups and stores nothing: no chunk at all is deleted while it lasts. In a store
 * that refuses writes it lacks this protection, which only matters for a backup that is deleted meanwhile. -ETIMEDOUT,
 * -ECONNRESET: the store does not reply. */
int repo_session_begin_read(struct repo *repo, const char *who, struct err *err);
/* For a reader that needs no such protection, and must not hold up GCs. Cannot fail. */
int repo_session_begin_unregistered(struct repo *repo, const char *who, struct err *err);
/* Renews the run; call it at least every hour. -ESTALE: others have declared this run dead; it must end without a
 * result. */
int repo_session_renew(struct repo *repo, struct err *err);
/* Passes the chunks that the run could not read to repo_record_damaged_chunks(); renewing and ending the run do that,
 * too. If the store takes no writes, the next verification finds them again. */
void repo_session_record_damage(struct repo *repo);
/* Until when what the run stores cannot be deleted; 0: it can. */
uint64_t repo_object_lock_expiry(const struct repo *repo);
/* Ends the run. Call it when the other handles have finished, and also after a failure: GCs wait a day for a run that
 * does not end. Does nothing if no run has begun. Fails with the errors of store_ops.remove(). */
int repo_session_end(struct repo *repo, struct err *err);

/* ---- Chunks. Stores data, at most chunk_bytes, unless the repository has it. Adds to *stored the bytes written.
 * -EINVAL: no run has begun, or the chunk is too large; -ENOSPC: the store is full. */
int repo_put_chunk(struct repo *repo, const void *data, size_t len, struct chunk_name *ret, uint64_t *stored,
		   struct err *err);
/* Reads and verifies a chunk of exactly len bytes. -ENOENT; -EBADMSG: it is damaged. The run keeps such chunks
 * for repo_session_record_damage(). */
int repo_get_chunk(struct repo *repo, const struct chunk_name *name, void *into, size_t len, struct err *err);
/* Returns whether an error of repo_get_chunk() means that the data is lost, rather than out of reach. */
bool repo_error_is_damage(int rc);
/* Returns whether a read has failed with rc because the data are lost: a file system that is not mounted lacks them,
 * too, but also the repository's header. A caller that gives up data reads once more after this. */
bool repo_confirm_damage(const Gantry__Repository *r, int rc);
/* The next backups that have the content of these damaged or missing chunks store them again.
 * -EBADMSG: a list of chunks to avoid is damaged; -EFBIG: there are too many names. */
int repo_record_damaged_chunks(struct repo *repo, const struct chunk_name *names, size_t n, struct err *err);
/* Returns whether a run has recorded damaged chunks in this period; false if the lists cannot be read. */
bool repo_has_recorded_damage(struct repo *repo, uint64_t after_ms, uint64_t until_ms);
/* Whether a chunk of an earlier backup may be used again without reading the disk. Ask for each chunk: it may be about
 * to be deleted, or damaged. */
bool repo_can_reuse_chunk(const struct repo *repo, const struct chunk_name *name);
/* Whether any chunks of this earlier backup may be used again: those of another period are locked too briefly, and
 * those of an earlier key can be read with that. */
bool repo_can_reuse_backup(const struct repo *repo, const Gantry__Backup *b);

/* ---- Backups. Makes one visible; everything that it needs is stored. -ESTALE: as in repo_session_renew(); -EEXIST:
 * the domain has a backup of that time; -EINVAL: its UUID is invalid; -EFBIG: the record is too large. */
int repo_publish_backup(struct repo *repo, const Gantry__Backup *b, struct err *err);
/* Reads the record of a backup. -ENOENT: there is none; -EBADMSG: it is damaged; -EINVAL: the UUID is invalid. Owner of
 * *ret: caller. */
int repo_read_manifest(struct repo *repo, const char *domain_uuid, uint64_t time_ms, Gantry__Backup **ret,
		       struct err *err);
/* Calls add() for each backup of a domain, or of all if domain_uuid is NULL, and stops when add() returns an error. A
 * backup that cannot be read is passed as NULL, with the reason. -EINVAL: the UUID is invalid. */
int repo_list_backups(struct repo *repo, const char *domain_uuid,
		      int (*add)(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
				 const struct err *why),
		      void *data, struct err *err);
/* Deletes a backup; gc frees its chunks later. -ENOENT: there is none; -EPERM: it is locked; -EINVAL: the UUID is
 * invalid. */
int repo_delete_backup(struct repo *repo, const char *domain_uuid, uint64_t time_ms, struct err *err);
/* Brings back what was deleted or overwritten after since_ms, if the repository has object locks. -ENOTSUP: it is no S3
 * bucket. Also fails like repo_store_open_backend(). */
int repo_roll_back_objects_to_time(const Gantry__Repository *r, uint64_t since_ms, uint64_t *ret_n, struct err *err);
/* Frees the chunks that no backup has. *ret_freed: bytes; *ret_waiting: chunks that runs may still use, for a later GC.
 * -EBADMSG: chunks of backups are missing, which does not keep the GC from its work. Also -EBADMSG, and nothing is
 * deleted, if a backup is damaged. -ECANCELED: it took so long that others have declared it dead. */
int repo_gc(struct repo *repo, uint64_t *ret_freed, uint64_t *ret_waiting, struct err *err);
