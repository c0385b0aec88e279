#include "storage/backup/repo_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/cpu_throttle.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/mutant.h"
#include "lib/pb/pb.h"

#define HEADER_PATH "gantry-repository"
#define FORMAT_VERSION 1
#define CHUNK_BYTES (1u << 20)
#define CHUNK_BYTES_MIN (256u << 10) /* disk_index.c divides lists into parts of this length */

int repo__prefix_error(const struct repo *repo, int rc, struct err *err)
{
	return rc < 0 ? err_prefix(err, rc, "repository '%s'", repo->address->name) : rc;
}

void repo__make_random_uuid(char ret[UUID_CHARS + 1])
{
	uint8_t random[16];

	if (RAND_bytes(random, sizeof(random)) != 1)
		abort();
	uuid_make(random, ret);
}

/* Stores an object. What a backup needs gets the run's lock. */
static int put_repo_object(struct repo *repo, const char *path, const void *data, size_t len, struct err *err)
{
	bool kept = strncmp(path, "chunks/", 7) == 0 || strncmp(path, "backups/", 8) == 0 || !strchr(path, '/');
	int rc;

	repo->store->lock_until_s = kept && repo->run ? repo->run->locked_until_ms / 1000 : 0;
	rc = repo->store->ops->put(repo->store, path, data, len, err);
	repo->store->lock_until_s = 0;
	return rc;
}

void repo__ensure_gc_reserve(struct repo *repo)
{
	if (repo->store->ops->exists(repo->store, REPO_RESERVE_PATH, NULL, NULL) != -ENOENT)
		return;
	/* Random, because the store may compress. */
	_cleanup_free_ uint8_t *filler = mem_alloc(REPO_RESERVE_BYTES);
	if (RAND_bytes(filler, REPO_RESERVE_BYTES) == 1)
		put_repo_object(repo, REPO_RESERVE_PATH, filler, REPO_RESERVE_BYTES, NULL);
}

/* ---- records ---- */

int repo__put_encrypted_protobuf(struct repo *repo, const char *path, const void *message, struct err *err)
{
	struct buf packed = {0};
	/* Each writer begins with a record. Those with the previous key must be able to tell it from damage. */
	int rc = repo_retire_previous_key(repo, err);

	if (rc < 0)
		return rc;
	pb_pack(message, &packed);
	if (packed.len > LIMIT_REPO_RECORD_BYTES) {
		rc = err_set(err, EFBIG, "'%s' would be larger than %u MiB", path, LIMIT_REPO_RECORD_BYTES >> 20);
	} else {
		repo_crypt_encrypt_object(repo->crypt, path, packed.data, packed.len, &repo->object);
		rc = put_repo_object(repo, path, repo->object.data, repo->object.len, err);
	}
	buf_free(&packed);
	return repo__prefix_error(repo, rc, err);
}

int repo__get_encrypted_protobuf(struct repo *repo, const char *path, const ProtobufCMessageDescriptor *type, void *ret,
				 struct err *err)
{
	int rc;

	repo->object.len = 0;
	rc = repo->store->ops->get(repo->store, path, repo_crypt_max_object_size(LIMIT_REPO_RECORD_BYTES),
				   &repo->object, err);
	/* What a newer key has written is not damaged: a GC would take its runs for dead. */
	if (rc == 0 && repo_crypt_decrypt_message(repo->crypt, path, &repo->object, type, ret) < 0)
		rc = repo_keys_check_not_retired(repo->keys, err) ?: err_set(err, EBADMSG, "'%s' is damaged", path);
	return repo__prefix_error(repo, rc, err);
}

struct listing {
	char **names;
	size_t n;
};

static int add_to_repo_listing(void *data, const char *name, uint64_t size)
{
	struct listing *l = data;

	l->names = mem_realloc(l->names, mem_round_up_array_capacity(l->n + 1) * sizeof(*l->names));
	l->names[l->n++] = str_dup(name);
	return 0;
}

static int compare_repo_object_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

int repo__list_objects(struct repo *repo, const char *directory, char ***ret, size_t *ret_n, struct err *err)
{
	struct listing l = {0};
	int rc = repo->store->ops->list(repo->store, directory, add_to_repo_listing, &l, err);

	if (rc < 0) {
		repo__free_object_list(l.names, l.n);
		return repo__prefix_error(repo, rc, err);
	}
	if (l.n)
		qsort(l.names, l.n, sizeof(*l.names), compare_repo_object_names);
	*ret = l.names;
	*ret_n = l.n;
	return 0;
}

void repo__free_object_list(char **list, size_t n)
{
	for (size_t i = 0; i < n; i++)
		free(list[i]);
	free(list);
}

/* ---- The lists of chunks that are about to be deleted, or are damaged. */

static int visit_unusable_chunk_list(struct repo *repo, const char *path, repo_avoid_fn use, void *data,
				     struct err *err)
{
	Gantry__RepositoryAvoid *list;
	int rc = repo__get_encrypted_protobuf(repo, path, &gantry__repository_avoid__descriptor, &list, err);

	if (rc == -ENOENT)
		return 0;
	if (rc == -EBADMSG)
		err_set(err, EBADMSG, "repository '%s': '%s' is damaged; remove it when no GC runs",
			repo->address->name, path);
	if (rc < 0)
		return rc;
	rc = use(data, path, list, err);
	gantry__repository_avoid__free_unpacked(list, NULL);
	return rc;
}

int repo__foreach_unusable_chunk_list(struct repo *repo, repo_avoid_fn use, void *data, struct err *err)
{
	char **paths;
	size_t n;
	int rc = repo__list_objects(repo, "avoid", &paths, &n, err);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = visit_unusable_chunk_list(repo, paths[i], use, data, err);
	repo__free_object_list(paths, n);
	return rc;
}

static int collect_damaged_chunks(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err)
{
	if (list->damaged)
		repo__add_chunk_names_to_set(data, &list->names);
	return 0;
}

int repo_record_damaged_chunks(struct repo *repo, const struct chunk_name *names, size_t n, struct err *err)
{
	_cleanup_free_ struct chunk_name *new = mem_alloc(n * sizeof(*new));
	Gantry__RepositoryAvoid list = GANTRY__REPOSITORY_AVOID__INIT;
	char id[UUID_CHARS + 1], path[REPO_PATH_CHARS];
	struct name_set listed = {0};
	int rc = repo__foreach_unusable_chunk_list(repo, collect_damaged_chunks, &listed, err);

	list.names.data = (uint8_t *)new;
	for (size_t i = 0; i < n; i++) {
		if (!name_set_add_chunk(&listed, &names[i]))
			continue;
		memcpy(list.names.data + list.names.len, &names[i], REPO_NAME_BYTES);
		list.names.len += REPO_NAME_BYTES;
	}
	name_set_free(&listed);
	if (rc < 0 || list.names.len == 0)
		return rc;
	repo__make_random_uuid(id);
	snprintf(path, sizeof(path), "avoid/%s", id);
	list.time_ms = clock_wall_ms();
	list.damaged = true;
	return repo__put_encrypted_protobuf(repo, path, &list, err);
}

struct period {
	uint64_t after_ms, until_ms;
};

static int is_damage_of_period(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err)
{
	const struct period *p = data;

	return list->damaged && list->time_ms > p->after_ms && list->time_ms <= p->until_ms;
}

bool repo_has_recorded_damage(struct repo *repo, uint64_t after_ms, uint64_t until_ms)
{
	return repo__foreach_unusable_chunk_list(repo, is_damage_of_period, &(struct period){after_ms, until_ms},
						 NULL) == 1;
}

/* ---- Runs. runs/ID exists as long as the run does: it is written once, and whoever removes it ends the run. seen/ID
 * is what the run says about itself. It has an object of its own because it is written again and again: that must not
 * bring a run back that others have ended. */

static void repo_session_path(const struct repo *repo, const char *directory, char ret[REPO_PATH_CHARS])
{
	snprintf(ret, REPO_PATH_CHARS, "%s/%s", directory, repo->run->id);
}

static void repo_session_free(struct repo_run *run)
{
	gantry__repository_run__free_unpacked(run->state, NULL);
	name_set_free(&run->avoid);
	name_set_free(&run->damaged);
	name_set_free(&run->known);
	name_set_free(&run->unreadable);
	pthread_mutex_destroy(&run->lock);
	free(run);
}

static void repo_session_unref(struct repo *repo)
{
	if (repo->run && --repo->run->users == 0)
		repo_session_free(repo->run);
	repo->run = NULL;
}

static int write_repo_session_state(struct repo *repo, const char *directory, struct err *err)
{
	Gantry__RepositoryRun now = *repo->run->state; /* other threads may read that */
	char path[REPO_PATH_CHARS];

	now.time_ms = clock_wall_ms();
	repo_session_path(repo, directory, path);
	return repo__put_encrypted_protobuf(repo, path, &now, err);
}

/* A list that is removed before it was read does not matter: nobody deletes its chunks any more. */
static int load_unusable_chunk_names(void *data, const char *path, const Gantry__RepositoryAvoid *list, struct err *err)
{
	struct repo_run *run = data;

	repo__add_chunk_names_to_set(list->damaged ? &run->damaged : &run->avoid, &list->names);
	pb_string_append(&run->state->seen, &run->state->n_seen, path);
	return 0;
}

/* What a run stores stays locked until the end of the next period. In each period chunks get other names, so that no
 * backup ever depends on a chunk whose lock ends before its own: everything is stored again once in a period. */
static void begin_object_lock_period(const struct repo *repo)
{
	uint64_t length_ms = repo->mark->lock_days * UINT64_C(86400000);
	uint64_t period = length_ms ? clock_wall_ms() / length_ms : 0;

	repo->run->first_round = (uint32_t)(period << 16);
	repo->run->locked_until_ms = (period + 2) * length_ms;
}

uint64_t repo_object_lock_expiry(const struct repo *repo)
{
	return repo->run->locked_until_ms;
}

static void new_repo_session(struct repo *repo, const char *who)
{
	repo_session_unref(repo);
	repo->run = mem_alloc(sizeof(*repo->run));
	repo->run->users = 1;
	pthread_mutex_init(&repo->run->lock, NULL);
	repo->run->state = PB_NEW(Gantry__RepositoryRun, gantry__repository_run__init);
	pb_set_string(&repo->run->state->who, who);
	repo__make_random_uuid(repo->run->id);
	begin_object_lock_period(repo);
}

int repo_session_begin(struct repo *repo, const char *who, struct err *err)
{
	int rc;

	new_repo_session(repo, who);
	repo->run->writes = true;
	rc = write_repo_session_state(repo, "runs", err);
	/* Only now, when every GC knows about the run. */
	if (rc == 0)
		rc = repo__foreach_unusable_chunk_list(repo, load_unusable_chunk_names, repo->run, err);
	if (rc == 0)
		rc = write_repo_session_state(repo, "seen", err);
	if (rc == 0)
		repo__ensure_gc_reserve(repo);
	if (rc < 0)
		repo_session_end(repo, NULL);
	return rc;
}

int repo_session_begin_read(struct repo *repo, const char *who, struct err *err)
{
	int rc;

	new_repo_session(repo, who);
	rc = write_repo_session_state(repo, "runs", err);
	/* Stores refuse writes with all kinds of errors. Only one that does not reply cannot be read either. */
	if (rc == -ETIMEDOUT || rc == -ECONNRESET) {
		repo_session_end(repo, NULL);
		return rc;
	}
	repo->run->unregistered = rc < 0;
	return 0;
}

int repo_session_begin_unregistered(struct repo *repo, const char *who, struct err *err)
{
	new_repo_session(repo, who);
	repo->run->unregistered = true;
	return 0;
}

int repo__session_check_alive(struct repo *repo, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc;

	repo_session_path(repo, "runs", path);
	rc = repo->store->ops->exists(repo->store, path, NULL, err);
	if (rc == -ENOENT && MUTANT(publish_unchecked))
		return 0;
	if (rc == -ENOENT)
		rc = err_set(err, ESTALE,
			     "this run was taken for dead, as it was silent for a day; check the clocks of the hosts");
	return repo__prefix_error(repo, rc, err);
}

void repo_session_record_damage(struct repo *repo)
{
	struct repo_run *run = repo->run;

	pthread_mutex_lock(&run->lock);
	if (run->n_recorded < run->unreadable.n &&
	    repo_record_damaged_chunks(repo, run->unreadable.names + run->n_recorded,
				       run->unreadable.n - run->n_recorded, NULL) == 0)
		run->n_recorded = run->unreadable.n;
	pthread_mutex_unlock(&run->lock);
}

int repo_session_renew(struct repo *repo, struct err *err)
{
	int rc;

	repo_session_record_damage(repo);
	if (repo->run->unregistered)
		return 0;
	rc = repo__session_check_alive(repo, err);
	if (rc < 0)
		return rc;
	rc = write_repo_session_state(repo, "seen", err);
	return repo->run->writes ? rc : 0; /* the store may have become full */
}

int repo_session_end(struct repo *repo, struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc = 0;

	if (repo->run)
		repo_session_record_damage(repo);
	if (repo->run && !repo->run->unsure && !repo->run->unregistered) {
		repo_session_path(repo, "runs", path);
		rc = repo->store->ops->remove(repo->store, path, err);
		repo_session_path(repo, "seen", path);
		if (rc == 0)
			rc = repo->store->ops->remove(repo->store, path, err);
	}
	repo_session_unref(repo);
	return repo__prefix_error(repo, rc, err);
}

void repo__mark_chunk_known(struct repo *repo, const struct chunk_name *names, size_t n)
{
	pthread_mutex_lock(&repo->run->lock);
	for (size_t i = 0; i < n; i++)
		name_set_add_chunk(&repo->run->known, &names[i]);
	pthread_mutex_unlock(&repo->run->lock);
}

bool repo_can_reuse_chunk(const struct repo *repo, const struct chunk_name *name)
{
	return !name_set_has_chunk(&repo->run->avoid, name) && !name_set_has_chunk(&repo->run->damaged, name);
}

bool repo_can_reuse_backup(const struct repo *repo, const Gantry__Backup *b)
{
	return b->locked_until_ms == repo->run->locked_until_ms && b->key_generation == repo_key_generation(repo);
}

/* ---- opening ---- */

static int flag_repo_as_nonempty(void *data, const char *name, uint64_t size)
{
	*(bool *)data = true;
	return 0;
}

static int write_repo_header(struct repo *repo, const Gantry__RepositoryMark *mark, struct err *err)
{
	struct buf packed = {0};
	int rc;

	pb_pack(mark, &packed);
	rc = put_repo_object(repo, HEADER_PATH, packed.data, packed.len, err);
	buf_free(&packed);
	return rc;
}

int repo__renew_header_object_lock(struct repo *repo, struct err *err)
{
	int rc = write_repo_header(repo, repo->mark, err)
			 ?: repo_keys_store(repo->keys, repo->run ? repo->run->locked_until_ms : 0, err);

	return repo__prefix_error(repo, rc, err);
}

static int fail_object_lock_unsupported(const struct repo *repo, struct err *err)
{
	return err_set(err, ENOTSUP, "'%s' cannot lock objects: only S3 buckets can", repo->address->url);
}

static int check_repo_can_be_created(const struct repo *repo, struct err *err)
{
	bool used = false;
	int rc = repo->store->ops->list(repo->store, "backups", flag_repo_as_nonempty, &used, err);

	if (rc < 0)
		return rc;
	if (used)
		return err_set(err, ENOTEMPTY,
			       "'%s' has backups, but its file '" HEADER_PATH "' is missing; restore it",
			       repo->address->url);
	return repo->address->lock_days && !repo->store->ops->verify_lock ? fail_object_lock_unsupported(repo, err) : 0;
}

static int create_repo_header(struct repo *repo, struct err *err)
{
	Gantry__RepositoryMark mark = GANTRY__REPOSITORY_MARK__INIT;
	uint8_t check[REPO_DIGEST_BYTES];
	char id[UUID_CHARS + 1];
	int rc = check_repo_can_be_created(repo, err);

	if (rc == 0 && repo->address->lock_days)
		rc = repo->store->ops->verify_lock(repo->store, err);
	if (rc < 0)
		return rc;
	repo__make_random_uuid(id);
	mark.version = FORMAT_VERSION;
	mark.lock_days = repo->address->lock_days;
	mark.id = id;
	mark.chunk_bytes = CHUNK_BYTES;
	repo_crypt_key_check_value(repo->address->key.data, &mark, check);
	mark.key_check = (ProtobufCBinaryData){.data = check, .len = sizeof(check)};
	return write_repo_header(repo, &mark, err);
}

static int read_repo_header(struct repo *repo, struct err *err)
{
	const Gantry__Repository *r = repo->address;
	struct buf packed = {0};
	int rc = repo->store->ops->get(repo->store, HEADER_PATH, LIMIT_REPO_MARK_BYTES, &packed, err);

	if (rc == 0)
		repo->mark = pb_unpack(&gantry__repository_mark__descriptor, packed.len, packed.data);
	buf_free(&packed);
	if (rc < 0)
		return rc;
	if (!repo->mark)
		return err_set(err, EBADMSG, "its file '" HEADER_PATH "' is damaged; restore it");
	if (repo->mark->version != FORMAT_VERSION)
		return err_set(err, ENOTSUP,
			       "it has format version %" PRIu32 ", and this host knows version %d; "
			       "upgrade this host",
			       repo->mark->version, FORMAT_VERSION);
	if (r->id[0] && strcmp(r->id, repo->mark->id) != 0)
		return err_set(err, EMEDIUMTYPE,
			       "another repository is at '%s' now (%.40s, expected %s); "
			       "check what is mounted there",
			       r->url, repo->mark->id, r->id);
	if (r->lock_days && r->lock_days != repo->mark->lock_days)
		return err_set(err, EINVAL,
			       "the repository at '%s' exists already and locks backups for %" PRIu32
			       " days, which cannot be changed",
			       r->url, repo->mark->lock_days);
	if (repo->mark->chunk_bytes < CHUNK_BYTES_MIN || repo->mark->chunk_bytes > LIMIT_REPO_CHUNK_BYTES)
		return err_set(err, EBADMSG, "its chunks have an invalid size of %" PRIu32 " bytes",
			       repo->mark->chunk_bytes);
	return 0;
}

/* Also accepts a retired key. */
static int open_repo_handle(struct store *store, const Gantry__Repository *r, bool create, struct repo **ret,
			    struct err *err)
{
	struct repo *repo = mem_alloc(sizeof(*repo));
	int rc;

	repo->store = store;
	repo->address = pb_clone(r);
	if (r->key.len == REPO_KEY_BYTES) {
		rc = read_repo_header(repo, err);
		if (rc == -ENOENT && create && !*r->id) {
			rc = create_repo_header(repo, err);
			if (rc == 0)
				rc = read_repo_header(repo,
						      err); /* another host may have created one at the same time */
		} else if (rc == -ENOENT) {
			err_set(err, ENOENT, "there is no repository at '%s'; mount it if it is not mounted", r->url);
		}
	} else {
		rc = err_set(err, EINVAL, "its key has %zu bytes instead of %d", r->key.len, REPO_KEY_BYTES);
	}
	if (rc == 0)
		rc = repo_keys_load(store, repo->mark, repo->address, &repo->keys, err);
	if (rc < 0) {
		repo__prefix_error(repo, rc, err);
		repo_close(repo);
		return rc;
	}
	repo->crypt = repo_keys_new_crypt(repo->keys);
	*ret = repo;
	return 0;
}

static int open_repo_with_any_key(const Gantry__Repository *r, struct repo **ret, struct err *err)
{
	struct store *store;
	int rc = repo_store_open_backend(r, &store, err);

	return rc < 0 ? err_prefix(err, rc, "repository '%s'", r->name) : open_repo_handle(store, r, false, ret, err);
}

int repo__open(struct store *store, const Gantry__Repository *r, bool create, struct repo **ret, struct err *err)
{
	struct repo *repo = NULL;
	int rc = open_repo_handle(store, r, create, &repo, err);

	if (rc < 0)
		return rc;
	rc = repo__prefix_error(repo, repo_keys_check_current(repo->keys, err), err);
	if (rc < 0) {
		repo_close(repo);
		return rc;
	}
	*ret = repo;
	return 0;
}

int repo_retire_previous_key(struct repo *repo, struct err *err)
{
	return repo__prefix_error(repo, repo_keys_retire_previous(repo->keys, err), err);
}

uint32_t repo_key_generation(const struct repo *repo)
{
	return repo_keys_generation(repo->keys);
}

int repo_add_key(const Gantry__Repository *r, const ProtobufCBinaryData *key, struct err *err)
{
	Gantry__Repository changed = *r;
	struct repo *repo = NULL;
	int rc = key->len == REPO_KEY_BYTES ? repo_open(r, false, &repo, err)
					    : err_set(err, EINVAL, "the new key must have %d bytes", REPO_KEY_BYTES);

	if (rc == 0)
		rc = repo_retire_previous_key(repo, err);
	if (rc == 0 && !pb_bytes_equal(key, &r->key)) {
		new_repo_session(repo, ""); /* for the period of locks */
		rc = repo__prefix_error(repo, repo_keys_add(repo->keys, key->data, repo->run->locked_until_ms, err),
					err);
	}
	repo_close(TAKE_PTR(repo));
	changed.key = *key;
	/* If the old key is retired, the new one has to be what another cluster has chosen. */
	if (rc == 0)
		rc = repo_open(&changed, false, &repo, err);
	else if (rc == -EKEYREVOKED && repo_open(&changed, false, &repo, NULL) == 0)
		rc = 0;
	repo_close(repo);
	return rc;
}

int repo_open(const Gantry__Repository *r, bool create, struct repo **ret, struct err *err)
{
	struct store *store;
	int rc = repo_store_open_backend(r, &store, err);

	return rc < 0 ? err_prefix(err, rc, "repository '%s'", r->name) : repo__open(store, r, create, ret, err);
}

int repo_check_usable(const Gantry__Repository *r, struct err *err)
{
	struct repo *repo = NULL, empty = {.address = (Gantry__Repository *)r};
	int rc = repo_open(r, false, &repo, err);

	repo_close(repo);
	if (rc != -ENOENT || *r->id)
		return rc;
	rc = repo_store_open_backend(r, &empty.store, err);
	if (rc == 0) {
		rc = check_repo_can_be_created(&empty, err);
		empty.store->ops->close(empty.store);
	}
	return rc < 0 ? err_prefix(err, rc, "repository '%s'", r->name) : 0;
}

int repo_roll_back_objects_to_time(const Gantry__Repository *r, uint64_t since_ms, uint64_t *ret_n, struct err *err)
{
	struct repo *repo = NULL;
	struct store *store;
	int rc = repo_store_open_backend(r, &store, err);

	if (rc == 0) {
		rc = store->ops->recover ? store->ops->recover(store, since_ms / 1000, ret_n, err)
					 : err_set(err, ENOTSUP, "only S3 buckets keep what was deleted");
		store->ops->close(store);
	}
	/* An intruder who has the key can also replace it. */
	if (rc == 0 && open_repo_with_any_key(r, &repo, NULL) == 0)
		rc = repo_keys_reinstate(repo->keys, err);
	repo_close(repo);
	return rc < 0 ? err_prefix(err, rc, "repository '%s'", r->name) : 0;
}

int repo_clone_handle(const struct repo *repo, struct repo **ret, struct err *err)
{
	int rc = open_repo_with_any_key(repo->address, ret, err);

	if (rc == 0 && repo->run) {
		(*ret)->run = repo->run;
		repo->run->users++;
	}
	return rc;
}

void repo_close(struct repo *repo)
{
	if (!repo)
		return;
	repo_session_unref(repo);
	repo->store->ops->close(repo->store);
	OPENSSL_cleanse(repo->address->key.data, repo->address->key.len);
	gantry__repository__free_unpacked(repo->address, NULL);
	if (repo->mark)
		gantry__repository_mark__free_unpacked(repo->mark, NULL);
	repo_crypt_free(repo->crypt);
	repo_keys_free(repo->keys);
	buf_free(&repo->object);
	free(repo);
}

const Gantry__RepositoryMark *repo_get_header(const struct repo *repo)
{
	return repo->mark;
}

void repo_get_space(struct repo *repo, uint64_t *ret_total, uint64_t *ret_free)
{
	if (!repo->store->ops->space || repo->store->ops->space(repo->store, ret_total, ret_free, NULL) < 0)
		*ret_total = *ret_free = 0;
}

/* ---- chunks ---- */

void repo__chunk_path(const struct chunk_name *name, char ret[REPO_PATH_CHARS])
{
	char *p = ret + sprintf(ret, "chunks/%02x/", name->bytes[0]);

	for (int i = 0; i < REPO_NAME_BYTES; i++)
		p += sprintf(p, "%02x", name->bytes[i]);
}

bool repo__parse_chunk_path(const char *path, struct chunk_name *ret)
{
	size_t len;

	return strlen(path) == strlen("chunks/00/") + 2 * REPO_NAME_BYTES &&
	       OPENSSL_hexstr2buf_ex(ret->bytes, sizeof(*ret), &len, path + strlen("chunks/00/"), '\0') == 1 &&
	       len == sizeof(*ret);
}

void repo__add_chunk_names_to_set(struct name_set *set, const ProtobufCBinaryData *names)
{
	for (size_t i = 0; i + REPO_NAME_BYTES <= names->len; i += REPO_NAME_BYTES)
		name_set_add_chunk(set, (const struct chunk_name *)(names->data + i));
}

/* The name under which this run stores content. A name that may be deleted at any time is not used. */
static void choose_repo_chunk_name(struct repo *repo, const void *data, size_t len, struct chunk_name *ret)
{
	uint8_t digest[REPO_DIGEST_BYTES];
	uint32_t round = repo->run->first_round;

	repo_crypt_digest(data, len, digest);
	do
		repo_crypt_chunk_name(repo->crypt, digest, round++, ret);
	while (name_set_has_chunk(&repo->run->avoid, ret) && !MUTANT(round_ignored));
}

/* For the sets that the run's threads change. */
static bool run_has_chunk(struct repo_run *run, const struct name_set *set, const struct chunk_name *name)
{
	bool has;

	pthread_mutex_lock(&run->lock);
	has = name_set_has_chunk(set, name);
	pthread_mutex_unlock(&run->lock);
	return has;
}

/* Checks that the store has the chunk. repo->object is what this host would store. An object of another size is read:
 * it may be truncated, or from another version of zstd. -ENOENT, -EBADMSG: it has to be stored. */
static int check_stored_chunk(struct repo *repo, const struct chunk_name *name, const char *path, struct err *err)
{
	struct buf ours = repo->object;
	uint64_t size;
	int rc;

	if (run_has_chunk(repo->run, &repo->run->unreadable, name) || name_set_has_chunk(&repo->run->damaged, name))
		return -EBADMSG;
	rc = repo->store->ops->exists(repo->store, path, &size, err);
	if (rc < 0 || size == ours.len)
		return repo__prefix_error(repo, rc, err);
	repo->object = (struct buf){0};
	rc = repo__check_chunk(repo, name, err);
	buf_free(&repo->object);
	repo->object = ours;
	return rc;
}

int repo_put_chunk(struct repo *repo, const void *data, size_t len, struct chunk_name *ret, uint64_t *stored,
		   struct err *err)
{
	char path[REPO_PATH_CHARS];
	int rc;

	if (!repo->run || len > repo->mark->chunk_bytes)
		return repo__prefix_error(repo, err_set(err, EINVAL, "no run has begun, or a chunk is too large"), err);
	*ret = (struct chunk_name){0};
	if (mem_is_zero(data, len))
		return 0;
	cpu_throttle_acquire_thread_slot();
	choose_repo_chunk_name(repo, data, len, ret);
	cpu_throttle_release_thread_slot();
	if (run_has_chunk(repo->run, &repo->run->known, ret))
		return 0;
	repo__chunk_path(ret, path);
	cpu_throttle_acquire_thread_slot();
	repo_crypt_encrypt_object(repo->crypt, path, data, len, &repo->object);
	cpu_throttle_release_thread_slot();
	rc = check_stored_chunk(repo, ret, path, err);
	if (repo_error_is_damage(rc)) {
		rc = repo__prefix_error(repo, put_repo_object(repo, path, repo->object.data, repo->object.len, err),
					err);
		*stored += rc == 0 ? repo->object.len : 0;
	}
	if (rc == 0)
		repo__mark_chunk_known(repo, ret, 1);
	return rc;
}

/* Reads an object into repo->object and decrypts it there. */
static int fetch_and_decrypt_chunk(struct repo *repo, const struct chunk_name *name, size_t max, struct err *err)
{
	char path[REPO_PATH_CHARS];
	uint64_t size;
	int rc;

	repo__chunk_path(name, path);
	repo->object.len = 0;
	rc = repo->store->ops->get(repo->store, path, repo_crypt_max_object_size(max), &repo->object, err);
	if (rc == -EFBIG || (rc == 0 && repo_crypt_decrypt_object(repo->crypt, path, &repo->object, &size) < 0))
		rc = err_set(err, EBADMSG, "'%s' is damaged", path);
	return repo__prefix_error(repo, rc, err);
}

int repo__check_chunk(struct repo *repo, const struct chunk_name *name, struct err *err)
{
	return fetch_and_decrypt_chunk(repo, name, repo->mark->chunk_bytes, err);
}

int repo_get_chunk(struct repo *repo, const struct chunk_name *name, void *into, size_t len, struct err *err)
{
	int rc;

	if (chunk_name_is_zero(name)) {
		memset(into, 0, len);
		return 0;
	}
	rc = fetch_and_decrypt_chunk(repo, name, len, err);
	if (rc == 0 && repo_crypt_decompress(repo->crypt, &repo->object, into, len) < 0)
		rc = err_set(err, EBADMSG, "repository '%s': a chunk has not the expected %zu bytes",
			     repo->address->name, len);
	if (repo->run && repo_error_is_damage(rc)) {
		pthread_mutex_lock(&repo->run->lock);
		name_set_add_chunk(&repo->run->unreadable, name);
		pthread_mutex_unlock(&repo->run->lock);
	}
	return rc;
}

bool repo_error_is_damage(int rc)
{
	return rc == -ENOENT || rc == -EBADMSG;
}

bool repo_confirm_damage(const Gantry__Repository *r, int rc)
{
	struct err ignored = {0};
	struct repo *repo;

	if (!repo_error_is_damage(rc) || open_repo_with_any_key(r, &repo, &ignored) < 0)
		return false;
	repo_close(repo);
	return true;
}
