/* The rules by which hosts share a repository without locks, model-checked: backups, restores, deletions, GCs and
 * copies into a second repository interleaved at every single operation of the storage, with failed processes, lost
 * answers, operations that are carried out late, and processes that stand still for a day. What must hold: every backup
 * can be read in full, and when all is quiet nothing stays that no backup needs. The same with planted bugs, each of
 * which has to be found. GANTRY_SEEDS sets how many seeds are run; GANTRY_SEED runs one; */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/backup/disk_index.h"
#include "lib/base/cleanup.h"
#include "lib/base/mutant.h"
#include "lib/pb/pb.h"
#include "tests/unit/repo_world.h"

enum mutant mutant_chosen = MUTANT_COUNT;

#define DOMAIN "11111111-2222-4333-8444-555555555555"
#define DISK_CHUNKS 3
#define ROUNDS 6
#define BACKUPS (3 * ROUNDS + 2)
#define START_MS 1700000000000ull

[[gnu::nonstring]] static uint8_t keys[2][REPO_KEY_BYTES] = {"a key of thirty-two bytes, or so",
							     "and another one, for the copies"};

/* What the hosts know about the backups. */
static struct backup {
	bool far;	  /* in the second repository */
	uint64_t time_ms; /* 0: not there */
	char content[DISK_CHUNKS];
	char chunks[DISK_CHUNKS + 1][sizeof(FAR) + REPO_PATH_CHARS]; /* that it needs */
	bool deleted;
} backups[BACKUPS];
static size_t n_backups;
static uint64_t last_ms;
/* Backups of runs that stood still for a day, were taken for dead, and then failed before they could withdraw them.
 * This is the only way to a backup that cannot be read; GCs report it. */
static struct lost {
	uint64_t time_ms;
	bool far;
} not_withdrawn[BACKUPS];
static size_t n_not_withdrawn;

static bool needs(const struct backup *b, const char *path)
{
	for (int i = 0; i <= DISK_CHUNKS; i++)
		if (strcmp(b->chunks[i], path) == 0)
			return true;
	return false;
}

static void check_removed(struct world *w, const char *path)
{
	for (size_t i = 0; i < n_backups; i++)
		if (!backups[i].deleted && needs(&backups[i], path))
			world_violation(w, "%s was deleted, which backup %d needs", path, (int)i);
}

/* Two hosts may copy the same backup at the same time: only that of the last one is there then. */
static void check_replaced(struct world *w, const char *path)
{
	for (size_t i = 0; i < n_backups && strncmp(path, FAR "backups/", strlen(FAR "backups/")) == 0; i++)
		backups[i].deleted |=
			backups[i].far && strtoull(strrchr(path, '/') + 1, NULL, 10) == backups[i].time_ms;
}

static struct repo *open_repo(struct host *h, bool far, bool create)
{
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;
	struct repo *repo = NULL;

	r.name = (char *)"model";
	r.key = (ProtobufCBinaryData){.data = keys[far], .len = sizeof(keys[far])};
	repo__open(far ? &h->far : &h->store, &r, create, &repo, NULL);
	return repo;
}

/* ---- a backup ---- */

/* The last backup that is there, if the domain's disk is read only where it has changed since. */
static struct disk_index *open_base(struct host *h, struct repo *repo, const struct backup **ret)
{
	struct disk_index *ix = NULL;
	Gantry__Backup *b;

	for (size_t i = n_backups; i-- > 0;) {
		if (backups[i].deleted || backups[i].far)
			continue;
		*ret = &backups[i];
		if (choose(h->world, 3) == 0 || repo_read_manifest(repo, DOMAIN, backups[i].time_ms, &b, NULL) < 0)
			return NULL;
		disk_index_open_from_backup(repo, b->disks[0], &ix, NULL);
		gantry__backup__free_unpacked(b, NULL);
		return ix;
	}
	return NULL;
}

static int store_disk(struct host *h, struct repo *repo, struct backup *b, Gantry__BackupDisk *disk)
{
	const struct backup *base = NULL;
	struct disk_index *old = open_base(h, repo, &base), *ix = disk_index_new_for_backup(repo, disk->size_bytes);
	struct chunk_name name;
	uint64_t stored = 0;
	int rc = 0;

	for (unsigned i = 0; i < DISK_CHUNKS && rc == 0; i++) {
		bool changed = !old || choose(h->world, 2) == 0;

		b->content[i] = changed ? (char)('a' + choose(h->world, 5)) : base->content[i];
		if (changed || disk_index_get_chunk_name(old, repo, i, &name, NULL) < 0 ||
		    !repo_can_reuse_chunk(repo, &name))
			rc = repo_put_chunk(repo, &b->content[i], 1, &name, &stored, NULL);
		disk_index_set_chunk_name(ix, i, &name);
		repo__chunk_path(&name, b->chunks[i]);
	}
	if (rc == 0)
		rc = disk_index_write_to_repo(ix, repo, disk, &stored, NULL);
	if (rc == 0) {
		memcpy(&name, disk->index.data, sizeof(name));
		repo__chunk_path(&name, b->chunks[DISK_CHUNKS]);
	}
	disk_index_free(old);
	disk_index_free(ix);
	return rc;
}

static void note_backup(struct host *h, const struct backup *b)
{
	if (world_trace)
		printf("%s has made backup %d\n", h->name, (int)n_backups);
	assert_true(n_backups < BACKUPS);
	backups[n_backups++] = *b;
	for (int i = 0; i <= DISK_CHUNKS; i++)
		if (!world_find(h->world, b->chunks[i]))
			world_violation(h->world, "backup %d is without %s", (int)n_backups - 1, b->chunks[i]);
}

/* published: 0: the backup is there */
static void note_result(struct host *h, const struct backup *made, int published, uint64_t begun_ms)
{
	if (published == 0)
		note_backup(h, made);
	else if (h->world->now_ms != begun_ms)
		not_withdrawn[n_not_withdrawn++] = (struct lost){made->time_ms, made->far};
}

static void back_up(struct host *h)
{
	struct repo *repo = open_repo(h, false, false);
	Gantry__Backup *b = PB_NEW(Gantry__Backup, gantry__backup__init);
	struct backup made = {.time_ms = ++last_ms};
	uint64_t begun_ms = h->world->now_ms;
	int rc = repo ? repo_session_begin(repo, h->name, NULL) : -EIO;

	pb_set_string(&b->domain_uuid, DOMAIN);
	b->time_ms = made.time_ms;
	PB_APPEND(b, disks, PB_NEW(Gantry__BackupDisk, gantry__backup_disk__init));
	if (rc == 0) {
		b->disks[0]->size_bytes = DISK_CHUNKS * (uint64_t)repo_get_header(repo)->chunk_bytes;
		rc = store_disk(h, repo, &made, b->disks[0]);
		if (rc == 0)
			rc = repo_session_renew(repo, NULL);
		if (rc == 0)
			rc = repo_publish_backup(repo, b, NULL);
		note_result(h, &made, rc, begun_ms);
		repo_session_end(repo, NULL);
	}
	gantry__backup__free_unpacked(b, NULL);
	repo_close(repo);
}

/* ---- the other things that hosts do ---- */

static struct backup *any_backup(struct world *w)
{
	struct backup *b = n_backups ? &backups[choose(w, (unsigned)n_backups)] : NULL;

	return b && !b->deleted ? b : NULL;
}

static void delete_one(struct host *h)
{
	struct backup *b = any_backup(h->world);
	struct repo *repo = open_repo(h, b && b->far, false);

	if (repo && b) {
		b->deleted = true;
		repo_delete_backup(repo, DOMAIN, b->time_ms, NULL);
	}
	repo_close(repo);
}

static int read_backup(struct repo *repo, uint64_t time_ms, bool *ret_found)
{
	struct disk_index *ix = NULL;
	struct chunk_name name;
	Gantry__Backup *b;
	char byte;
	int rc = repo_read_manifest(repo, DOMAIN, time_ms, &b, NULL);

	*ret_found = rc == 0;
	if (rc < 0)
		return rc;
	rc = disk_index_open_from_backup(repo, b->disks[0], &ix, NULL);
	for (uint64_t i = 0; i < DISK_CHUNKS && rc == 0; i++) {
		rc = disk_index_get_chunk_name(ix, repo, i, &name, NULL);
		if (rc == 0)
			rc = repo_get_chunk(repo, &name, &byte, 1, NULL);
	}
	disk_index_free(ix);
	gantry__backup__free_unpacked(b, NULL);
	return rc;
}

/* Whoever has found a backup can read it to its end, even if it is deleted meanwhile. */
static void restore(struct host *h)
{
	const struct backup *b = any_backup(h->world);
	struct repo *repo = open_repo(h, b && b->far, false);
	bool found;
	int rc;

	if (repo && b && repo_session_begin_read(repo, h->name, NULL) == 0) {
		rc = read_backup(repo, b->time_ms, &found);
		if (found && rc < 0 && rc != -ETIMEDOUT && repo_session_renew(repo, NULL) == 0)
			world_violation(h->world, "a restore of backup %d failed", (int)(b - backups));
		repo_session_end(repo, NULL);
	}
	repo_close(repo);
}

/* Opens the lists of a backup that both repositories have, or neither of them. */
static void open_old(struct repo *from, struct repo *into, struct disk_index *ret[2])
{
	struct repo *repos[2] = {from, into};
	Gantry__Backup *b;

	for (size_t i = 0; i < n_backups; i++) {
		if (!backups[i].far || backups[i].deleted)
			continue;
		for (int k = 0; k < 2; k++) {
			if (repo_read_manifest(repos[k], DOMAIN, backups[i].time_ms, &b, NULL) < 0)
				break;
			disk_index_open_from_backup(repos[k], b->disks[0], &ret[k], NULL);
			gantry__backup__free_unpacked(b, NULL);
		}
		if (ret[1])
			return;
		disk_index_free(ret[0]);
		ret[0] = NULL;
	}
}

/* As gantry-backup does it: what the same chunk of another backup got there is used again. */
static int copy_disk(struct repo *from, struct repo *into, struct backup *made, Gantry__BackupDisk *disk)
{
	struct disk_index *old[2] = {0}, *index = NULL, *copied = disk_index_new_for_backup(into, disk->size_bytes);
	struct chunk_name name, other, there;
	uint64_t stored = 0;
	char byte;
	int rc = disk_index_open_from_backup(from, disk, &index, NULL);

	open_old(from, into, old);
	for (unsigned i = 0; i < DISK_CHUNKS && rc == 0; i++) {
		rc = disk_index_get_chunk_name(index, from, i, &name, NULL);
		if (rc == 0 && (!old[0] || disk_index_get_chunk_name(old[0], from, i, &other, NULL) < 0 ||
				memcmp(&name, &other, sizeof(name)) != 0 ||
				disk_index_get_chunk_name(old[1], into, i, &there, NULL) < 0 ||
				!repo_can_reuse_chunk(into, &there))) {
			rc = repo_get_chunk(from, &name, &byte, 1, NULL);
			if (rc == 0)
				rc = repo_put_chunk(into, &byte, 1, &there, &stored, NULL);
		}
		disk_index_set_chunk_name(copied, i, &there);
		strcpy(made->chunks[i], FAR);
		repo__chunk_path(&there, made->chunks[i] + strlen(FAR));
	}
	if (rc == 0)
		rc = disk_index_write_to_repo(copied, into, disk, &stored, NULL);
	if (rc == 0) {
		memcpy(&name, disk->index.data, sizeof(name));
		strcpy(made->chunks[DISK_CHUNKS], FAR);
		repo__chunk_path(&name, made->chunks[DISK_CHUNKS] + strlen(FAR));
	}
	for (int k = 0; k < 2; k++)
		disk_index_free(old[k]);
	disk_index_free(index);
	disk_index_free(copied);
	return rc;
}

static bool is_mine(const struct host *h, uint64_t time_ms)
{
	char path[REPO_PATH_CHARS];
	const struct object *o;

	snprintf(path, sizeof(path), FAR "backups/" DOMAIN "/%llu", (unsigned long long)time_ms);
	o = world_find(h->world, path);
	return o && o->by == h;
}

static void copy_backup(struct host *h, struct repo *from, struct repo *into, uint64_t time_ms, uint64_t begun_ms)
{
	struct backup made = {.time_ms = time_ms, .far = true};
	Gantry__Backup *b;
	int rc = repo_read_manifest(from, DOMAIN, time_ms, &b, NULL);

	if (rc < 0)
		return;
	rc = copy_disk(from, into, &made, b->disks[0]);
	if (rc < 0 && rc != -ETIMEDOUT && repo_session_renew(from, NULL) == 0 && repo_session_renew(into, NULL) == 0)
		world_violation(h->world, "a backup could not be copied");
	if (rc == 0)
		rc = repo_publish_backup(into, b, NULL);
	if (rc < 0 ? rc != -EEXIST : is_mine(h, time_ms))
		note_result(h, &made, rc, begun_ms);
	gantry__backup__free_unpacked(b, NULL);
}

static void copy(struct host *h, const struct backup *b)
{
	struct repo *from = open_repo(h, false, false), *into = open_repo(h, true, false);
	uint64_t begun_ms = h->world->now_ms;

	if (from && into && b && !b->far && repo_session_begin_read(from, h->name, NULL) == 0) {
		if (repo_session_begin(into, h->name, NULL) == 0) {
			copy_backup(h, from, into, b->time_ms, begun_ms);
			repo_session_end(into, NULL);
		}
		repo_session_end(from, NULL);
	}
	repo_close(from);
	repo_close(into);
}

static int run_gc(struct host *h, bool far)
{
	struct repo *repo = open_repo(h, far, false);
	uint64_t freed, waiting;
	int rc = repo ? repo_gc(repo, &freed, &waiting, NULL) : -EIO;

	repo_close(repo);
	return rc;
}

static void live(void *data)
{
	struct host *h = data;

	for (int i = 0; i < ROUNDS; i++) {
		h->dead = false;
		switch (choose(h->world, 8)) {
		case 0:
			delete_one(h);
			break;
		case 1:
			restore(h);
			break;
		case 2:
		case 3:
			copy(h, any_backup(h->world));
			break;
		default:
			back_up(h);
		}
	}
}

static void gc_often(void *data)
{
	struct host *h = data;

	for (int i = 0; i < ROUNDS; i++) {
		h->dead = false;
		run_gc(h, choose(h->world, 2));
	}
}

/* ---- when all is quiet ---- */

static int note_time(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
		     const struct err *why)
{
	uint64_t *times = data;

	times[++times[0]] = time_ms;
	return 0;
}

static void delete_or_check(struct world *w, bool far, bool delete)
{
	struct repo *repo = open_repo(&w->hosts[0], far, false);
	uint64_t times[2 * BACKUPS + 1] = {0};
	bool found;

	repo_list_backups(repo, NULL, note_time, times, NULL);
	for (uint64_t i = 1; i <= times[0]; i++)
		if (delete)
			repo_delete_backup(repo, DOMAIN, times[i], NULL);
		else if (read_backup(repo, times[i], &found) < 0)
			world_violation(w, "backup %d of the repository cannot be read", (int)i);
	repo_close(repo);
}

static void gc_thrice(struct world *w)
{
	for (int i = 0; i < 6; i++, w->now_ms += HOUR_MS)
		if (run_gc(&w->hosts[0], i % 2) < 0)
			world_violation(w, "a GC failed");
}

/* In both repositories. */
static size_t count(const struct world *w, const char *directory)
{
	size_t n = 0;

	for (size_t i = 0; i < w->n; i++) {
		const char *path = w->objects[i].path;

		path += strncmp(path, FAR, strlen(FAR)) == 0 ? strlen(FAR) : 0;
		n += strncmp(path, directory, strlen(directory)) == 0;
	}
	return n;
}

static void forget_backup(struct world *w, const struct lost *lost)
{
	struct object o = {0};

	/* It may have been copied again. */
	for (size_t i = 0; i < n_backups; i++)
		if (!backups[i].deleted && backups[i].far == lost->far && backups[i].time_ms == lost->time_ms)
			return;
	snprintf(o.path, sizeof(o.path), "%sbackups/" DOMAIN "/%llu", lost->far ? FAR : "",
		 (unsigned long long)lost->time_ms);
	world_apply(w, &o);
}

static void check_quiet(struct world *w)
{
	w->quiet = true;
	w->hosts[0].dead = false;
	world_wait(w, 40 * DAY_MS);
	for (size_t i = 0; i < n_not_withdrawn; i++)
		forget_backup(w, &not_withdrawn[i]);
	delete_or_check(w, false, false);
	delete_or_check(w, true, false);
	last_ms = w->now_ms;
	back_up(&w->hosts[0]); /* shows that so much time has passed */
	copy(&w->hosts[0], &backups[n_backups - 1]);
	gc_thrice(w);
	delete_or_check(w, false, false);
	delete_or_check(w, true, false);
	if (count(w, "runs/") + count(w, "seen/") + count(w, "avoid/") > 0)
		world_violation(w, "something of runs and GCs was left");
	for (size_t i = 0; i < n_backups; i++)
		backups[i].deleted = true;
	delete_or_check(w, false, true);
	delete_or_check(w, true, true);
	gc_thrice(w);
	if (count(w, "chunks/") > 0)
		world_violation(w, "chunks were left");
}

/* ---- seeds ---- */

static void run_seed(uint64_t seed, char ret_violation[300])
{
	struct world *w = calloc(1, sizeof(*w));

	w->random = seed * 0x9e3779b97f4a7c15ull + 1;
	w->now_ms = START_MS;
	w->removed = check_removed;
	w->replaced = check_replaced;
	world_clock = &w->now_ms;
	world_ids = 0;
	n_backups = n_not_withdrawn = 0;
	last_ms = START_MS;
	world_add(w, "hostA", live);
	world_add(w, "hostB", live);
	world_add(w, "hostC", live);
	world_add(w, "gcA", gc_often);
	world_add(w, "gcB", gc_often);
	w->quiet = true;
	repo_close(open_repo(&w->hosts[0], false, true));
	repo_close(open_repo(&w->hosts[0], true, true));
	w->quiet = false;
	world_run(w);
	check_quiet(w);
	strcpy(ret_violation, w->violation);
	world_free(w);
}

static uint64_t from_environment(const char *name, uint64_t otherwise)
{
	const char *value = getenv(name);

	return value ? strtoull(value, NULL, 10) : otherwise;
}

static void test_concurrent_repo_operations_lose_and_leak_no_chunks(void **state)
{
	uint64_t first = from_environment("GANTRY_SEED", 1);
	uint64_t last = getenv("GANTRY_SEED") ? first : from_environment("GANTRY_SEEDS", 300);
	char violation[300];

	for (uint64_t seed = first; seed <= last; seed++) {
		run_seed(seed, violation);
		if (violation[0])
			fail_msg("%s (GANTRY_SEED=%llu GANTRY_TRACE=1 shows how)", violation, (unsigned long long)seed);
	}
}

/* ---- object locks ---- */

static int lock_verified(struct store *s, struct err *err)
{
	return 0;
}

/* A daily backup of the same content: its chunk is stored again now and then, because a lock cannot be prolonged. */
static void test_object_lock_of_reused_chunk_lasts_as_long_as_that_of_new_backup(void **state)
{
	static const uint32_t lock_days = 30;
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;
	struct store_ops ops = world_store_ops;
	struct world *w = calloc(1, sizeof(*w));
	struct host *h = world_add(w, "hostA", live);

	r.name = (char *)"model";
	r.key = (ProtobufCBinaryData){.data = keys[0], .len = sizeof(keys[0])};
	r.lock_days = lock_days;
	ops.verify_lock = lock_verified;
	h->store.ops = &ops;
	w->now_ms = START_MS;
	w->quiet = true;
	world_clock = &w->now_ms;
	for (int day = 0; day < 100; day++) {
		char path[REPO_PATH_CHARS];
		struct chunk_name name;
		struct repo *repo;
		uint64_t stored = 0;

		w->now_ms += DAY_MS;
		assert_int_equal(repo__open(&h->store, &r, true, &repo, NULL), 0);
		assert_int_equal(repo_session_begin(repo, "test", NULL), 0);
		assert_int_equal(repo_put_chunk(repo, "the same", 8, &name, &stored, NULL), 0);
		repo__chunk_path(&name, path);
		assert_true(world_find(w, path)->lock_until_s * 1000 >= w->now_ms + lock_days * DAY_MS);
		repo_close(repo);
	}
	assert_in_range(count(w, "chunks/"), 4, 5);
	world_free(w);
}

#define ROW(name, description) {MUTANT_##name, #name},
static const struct {
	enum mutant mutant;
	const char *name;
} mutants[] = {REPO_MUTANT_LIST(ROW)};

static void test_backup_repository_simulation_detects_each_injected_bug(void **state)
{
	char violation[300];

	for (size_t i = 0; i < ARRAY_SIZE(mutants); i++) {
		uint64_t seed = 0;

		mutant_chosen = mutants[i].mutant;
		do
			run_seed(++seed, violation);
		while (!violation[0] && seed < 2000);
		print_message("%s: seed %llu: %s\n", mutants[i].name, (unsigned long long)seed, violation);
		mutant_chosen = MUTANT_COUNT;
		assert_true(violation[0]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_concurrent_repo_operations_lose_and_leak_no_chunks),
		cmocka_unit_test(test_object_lock_of_reused_chunk_lasts_as_long_as_that_of_new_backup),
		cmocka_unit_test(test_backup_repository_simulation_detects_each_injected_bug),
	};

	world_trace = getenv("GANTRY_TRACE") != NULL;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
