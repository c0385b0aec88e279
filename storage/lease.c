/* The lease protocol, over the files of a pool. Mutual exclusion by "say, then look" (Dekker; Lamport's bakery): of two
 * hosts that want the same volume, at least the later one to look sees the claim of the other, and a host that sees a
 * claim it may not pass withdraws its own. docs/internals/storage.md gives the reason for each rule. */
#include "storage/lease.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/clock.h"
#include "lib/base/mutant.h"
#include "storage/lease_record.h"

#define PATH_CHARS (sizeof(LEASE_DIRECTORY) + 1 + LIMIT_NAME_CHARS + 1 + LEASE_FILE_CHARS + 1)
#define CLAIM_TRIES 4
#define PRUNE_THRESHOLD                                                                                                \
	8 /* records; fewer are removed by the first renewal, to keep the downtime of a migration short */

struct lease_records {
	struct lease_record *r; /* the newest generation first, within it the newest incarnation */
	size_t n;
};

static void volume_lease_directory(const char *volume, char ret[PATH_CHARS])
{
	snprintf(ret, PATH_CHARS, "%s/%.*s", LEASE_DIRECTORY, LIMIT_NAME_CHARS, volume);
}

static void lease_record_path(const char *volume, const struct lease_record *r, char ret[PATH_CHARS])
{
	char name[LEASE_FILE_CHARS + 1];

	lease_record_file_name(r, name);
	snprintf(ret, PATH_CHARS, "%s/%.*s/%s", LEASE_DIRECTORY, LIMIT_NAME_CHARS, volume, name);
}

static int check_volume_name(const char *volume, struct err *err)
{
	if (*volume && *volume != '.' && strlen(volume) <= LIMIT_NAME_CHARS && !strchr(volume, '/'))
		return 0;
	return err_set(err, EINVAL, "'%.80s' is not a valid volume name", volume);
}

static int check_volume_lease_id(const struct lease_id *id, struct err *err)
{
	int rc = check_volume_name(id->volume, err);

	if (rc == 0)
		rc = lease_record_check_host_name(id->host, err);
	if (rc == 0)
		rc = lease_record_check_uuid(id->domain_uuid, err);
	if (rc == 0 && id->generation == 0)
		rc = err_set(err, EINVAL, "volume '%s': a lease needs a generation", id->volume);
	return rc;
}

/* ---- reading ---- */

static int compare_lease_records_by_age(const void *a, const void *b)
{
	const struct lease_record *x = a, *y = b;

	if (x->owner.generation != y->owner.generation)
		return x->owner.generation > y->owner.generation ? -1 : 1;
	return x->incarnation > y->incarnation ? -1 : x->incarnation < y->incarnation;
}

/* -ENOENT: the record was removed after the listing, by a host that was entitled to. */
static int read_volume_lease_record(struct pool_fs *fs, const char *volume, struct lease_record *r, struct err *err)
{
	char path[PATH_CHARS];
	struct buf content = {0};
	int rc;

	lease_record_path(volume, r, path);
	rc = pool_fs_read_head(fs, path, LEASE_RECORD_BYTES, &content, err);
	if (rc == 0)
		lease_record_parse(content.data, content.len, r);
	buf_free(&content);
	return rc;
}

static bool is_same_volume_lease_record(const struct lease_record *a, const struct lease_record *b)
{
	return a->owner.generation == b->owner.generation && a->incarnation == b->incarnation &&
	       strcmp(a->owner.host, b->owner.host) == 0 && strcmp(a->uuid, b->uuid) == 0;
}

/* Reads all records of a volume, which may have none. known: a record that was just written, and need not be read; or
 * NULL. */
static int read_volume_lease_records(struct pool_fs *fs, const char *volume, const struct lease_record *known,
				     struct lease_records *ret, struct err *err)
{
	char directory[PATH_CHARS], **names = NULL;
	struct lease_records all = {0};
	size_t n = 0;
	int rc;

	volume_lease_directory(volume, directory);
	rc = pool_fs_list(fs, directory, &names, &n, err);
	if (rc == -ENOENT)
		rc = 0;
	else if (rc == 0 && n > LIMIT_LEASE_RECORDS)
		rc = err_set(err, E2BIG,
			     "volume '%s' has %zu lease records, at most %d are read; remove those in %s of the pool "
			     "that belong to no running domain",
			     volume, n, LIMIT_LEASE_RECORDS, directory);
	all.r = mem_alloc((n + 1) * sizeof(*all.r));
	for (size_t i = 0; i < n && rc == 0; i++) {
		if (!lease_record_parse_file_name(names[i], &all.r[all.n]))
			continue;
		if (known && is_same_volume_lease_record(known, &all.r[all.n]))
			all.r[all.n] = *known;
		else
			rc = read_volume_lease_record(fs, volume, &all.r[all.n], err);
		if (rc == 0)
			all.n++;
		else if (rc == -ENOENT)
			rc = 0;
	}
	pool_fs_free_list(names, n);
	if (rc < 0) {
		free(all.r);
		return rc;
	}
	qsort(all.r, all.n, sizeof(*all.r), compare_lease_records_by_age);
	*ret = all;
	return 0;
}

/* ---- what records mean ---- */

static bool is_lease_of_same_domain(const struct lease_record *r, const char *uuid)
{
	return strcmp(r->uuid, uuid) == 0;
}

static bool is_own_volume_lease_record(const struct lease_record *r, const struct lease_id *id)
{
	return r->owner.generation == id->generation && strcmp(r->owner.host, id->host) == 0 &&
	       is_lease_of_same_domain(r, id->domain_uuid);
}

/* The record was held once: all older records of its domain were settled then. */
static bool was_volume_lease_held(const struct lease_record *r)
{
	return r->readable && (r->state == LEASE_HELD || r->state == LEASE_HANDED || r->state == LEASE_RELEASED);
}

static bool is_lease_claim_withdrawn(const struct lease_record *r)
{
	return r->readable && r->state == LEASE_WITHDRAWN;
}

/* A newer record of the same domain has settled this one, which cannot become live again: an acquisition would see the
 * newer record. */
static bool is_lease_record_superseded(const struct lease_records *all, size_t at)
{
	const struct lease_record *r = &all->r[at];

	for (size_t i = 0; i < at; i++) {
		const struct lease_record *newer = &all->r[i];

		if (was_volume_lease_held(newer) && is_lease_of_same_domain(newer, r->uuid) &&
		    (newer->owner.generation > r->owner.generation || strcmp(newer->owner.host, r->owner.host) == 0))
			return true;
	}
	return false;
}

static bool is_volume_lease_live(const struct lease_records *all, size_t at)
{
	const struct lease_record *r = &all->r[at];

	return !(r->readable && (r->state == LEASE_RELEASED || r->state == LEASE_WITHDRAWN)) &&
	       !is_lease_record_superseded(all, at);
}

static bool may_break_lease_of_owner(const struct lease_owner *broken, const struct lease_owner *o)
{
	return broken->host[0] && (o->generation < broken->generation ||
				   (o->generation == broken->generation && strcmp(o->host, broken->host) == 0));
}

/* Which holder may be broken: as the cluster says now, or as it said for an earlier acquisition of our domain. A
 * confirmation stays true. */
static struct lease_owner find_breakable_lease_holder(const struct lease_records *all, const struct lease_record *mine)
{
	struct lease_owner best = mine->breaks;

	for (size_t i = 0; i < all->n; i++) {
		const struct lease_record *r = &all->r[i];

		if (r->readable && r->breaks.host[0] && is_lease_of_same_domain(r, mine->uuid) &&
		    r->owner.generation <= mine->owner.generation && r->breaks.generation > best.generation)
			best = r->breaks;
	}
	return best;
}

static const char *format_lease_age(const struct lease_record *r, char ret[48])
{
	uint64_t now = clock_wall_us() / 1000;

	if (!r->readable)
		return "its record is not readable";
	if (r->time_ms > now)
		return "written just now"; /* the clock of the other host is ahead */
	snprintf(ret, 48, "written %" PRIu64 " s ago", (now - r->time_ms) / 1000);
	return ret;
}

static const char *describe_volume_lease_state(const struct lease_record *r)
{
	if (!r->readable || r->state == LEASE_CLAIM)
		return "claimed";
	return r->state == LEASE_HANDED ? "handed over" : "held";
}

static int set_volume_lease_busy_error(const char *volume, const struct lease_record *r, struct err *err)
{
	char age[48];

	return err_set(err, EBUSY,
		       "volume '%s' is %s by %s for domain '%s' (generation %" PRIu64
		       ", %s); stop that domain first, or, if its host is off for good and no domain uses the volume, "
		       "remove " LEASE_DIRECTORY "/%s from the pool",
		       volume, describe_volume_lease_state(r), r->owner.host,
		       r->readable && r->domain_name[0] ? r->domain_name : r->uuid, r->owner.generation,
		       format_lease_age(r, age), volume);
}

static int set_volume_lease_stale_error(const struct lease_id *id, const struct lease_record *r, struct err *err)
{
	return err_set(err, ESTALE, "volume '%s': generation %" PRIu64 " on %s is over: %s has generation %" PRIu64,
		       id->volume, id->generation, id->host, r->owner.host, r->owner.generation);
}

/* Whether `mine` can be held beside this record of another generation, host or domain. */
static bool can_volume_leases_coexist(const struct lease_record *r, const struct lease_record *mine,
				      const struct lease_owner *broken)
{
	bool ours = is_lease_of_same_domain(r, mine->uuid);

	if (ours && r->owner.generation < mine->owner.generation &&
	    (may_break_lease_of_owner(broken, &r->owner) || MUTANT(lease_without_confirmation)))
		return true;
	if (!r->readable)
		return false;
	if (r->state == LEASE_RELEASED)
		return true;
	/* The lease was handed to a host that is confirmed dead: neither that host will write nor the one that gave it,
	 * which would have to take it back first. */
	return r->state == LEASE_HANDED && ours &&
	       ((strcmp(r->next.host, mine->owner.host) == 0 && r->next.generation == mine->owner.generation) ||
		may_break_lease_of_owner(broken, &r->next));
}

/* Finds a newer generation that has superseded us, or that the cluster allows to. */
static const struct lease_record *find_newer_lease_generation(const struct lease_records *all,
							      const struct lease_id *id)
{
	struct lease_owner us = {.generation = id->generation};

	snprintf(us.host, sizeof(us.host), "%s", id->host);
	for (size_t i = 0; i < all->n; i++) {
		const struct lease_record *r = &all->r[i];

		if (is_lease_of_same_domain(r, id->domain_uuid) && r->owner.generation > id->generation &&
		    (was_volume_lease_held(r) || (r->readable && may_break_lease_of_owner(&r->breaks, &us))))
			return r;
	}
	return NULL;
}

static int check_volume_lease_conflicts(const struct lease_records *all, const struct lease_id *id,
					const struct lease_record *mine, struct err *err)
{
	struct lease_owner broken = find_breakable_lease_holder(all, mine);
	const struct lease_record *newer = find_newer_lease_generation(all, id);

	/* A withdrawn claim counts here: a host that was declared dead does not return with the same generation. */
	if (newer)
		return set_volume_lease_stale_error(id, newer, err);
	for (size_t i = 0; i < all->n; i++) {
		const struct lease_record *r = &all->r[i];

		if (is_own_volume_lease_record(r, id) || is_lease_claim_withdrawn(r))
			continue;
		/* Generations count per domain: those of another domain are not compared. */
		if (is_lease_of_same_domain(r, id->domain_uuid) && r->owner.generation > id->generation)
			return set_volume_lease_stale_error(id, r, err);
		if (!is_lease_record_superseded(all, i) && !can_volume_leases_coexist(r, mine, &broken))
			return set_volume_lease_busy_error(id->volume, r, err);
	}
	return 0;
}

/* ---- writing ---- */

static int overwrite_lease_record(struct pool_fs *fs, const char *volume, struct lease_record *r,
				  enum lease_state state, struct err *err)
{
	char path[PATH_CHARS], content[LEASE_RECORD_BYTES];

	r->state = state;
	r->time_ms = clock_wall_us() / 1000;
	lease_record_path(volume, r, path);
	lease_record_serialize(r, content);
	return pool_fs_overwrite(fs, path, content, sizeof(content), err);
}

static int make_volume_lease_directory(struct pool_fs *fs, const char *volume, struct err *err)
{
	char directory[PATH_CHARS];
	int rc = pool_fs_mkdir(fs, LEASE_DIRECTORY, err);

	if (rc < 0 && rc != -EEXIST)
		return rc;
	volume_lease_directory(volume, directory);
	rc = pool_fs_mkdir(fs, directory, err);
	return rc == -EEXIST ? 0 : rc;
}

static int create_volume_lease_claim(struct pool_fs *fs, const char *volume, struct lease_record *r, struct err *err)
{
	char path[PATH_CHARS], content[LEASE_RECORD_BYTES];
	int rc = 0;

	r->state = LEASE_CLAIM;
	r->time_ms = clock_wall_us() / 1000;
	lease_record_serialize(r, content);
	for (int i = 0; i < CLAIM_TRIES; i++) {
		lease_record_path(volume, r, path);
		rc = pool_fs_create_file(fs, path, content, sizeof(content), err);
		if (rc == -ENOENT)
			rc = make_volume_lease_directory(fs, volume, err);
		else if (rc == -EEXIST)
			r->incarnation++;
		else
			return rc;
		if (rc < 0 && rc != -EEXIST)
			return rc;
	}
	return err_set(err, EIO, "volume '%s': cannot create a lease record in the pool", volume);
}

/* Withdraws a claim that has failed. If that fails too it remains a claim, which only makes others more careful. */
static void withdraw_volume_lease_claim(struct pool_fs *fs, const char *volume, struct lease_record *r)
{
	overwrite_lease_record(fs, volume, r, LEASE_WITHDRAWN, NULL);
}

/* Success if the record is gone: another host was entitled to remove it. */
static int remove_volume_lease_record(struct pool_fs *fs, const char *volume, const struct lease_record *r,
				      struct err *err)
{
	char path[PATH_CHARS];
	int rc;

	lease_record_path(volume, r, path);
	rc = pool_fs_remove_file(fs, path, err);
	return rc == -ENOENT ? 0 : rc;
}

/* Removes the records that no longer count once `mine` is held. Failures do not matter: such records are ignored. */
static void remove_superseded_volume_leases(struct pool_fs *fs, const char *volume, const struct lease_records *all,
					    const struct lease_record *mine)
{
	/* The oldest first: what supersedes goes after what it supersedes. */
	for (size_t i = all->n; i-- > 0;) {
		const struct lease_record *r = &all->r[i];

		if (is_lease_of_same_domain(r, mine->uuid) ? r->owner.generation > mine->owner.generation ||
								     (r->owner.generation == mine->owner.generation &&
								      (strcmp(r->owner.host, mine->owner.host) != 0 ||
								       r->incarnation >= mine->incarnation))
							   : is_volume_lease_live(all, i))
			continue;
		remove_volume_lease_record(fs, volume, r, NULL);
	}
}

/* Removes own abandoned claims of this generation, so that retries do not fill the directory. */
static void remove_own_stale_lease_claims(struct pool_fs *fs, const struct lease_id *id,
					  const struct lease_records *all, uint64_t incarnation)
{
	for (size_t i = 0; i < all->n; i++) {
		const struct lease_record *r = &all->r[i];

		/* A torn record may be the one that says that we hold the lease. */
		if (is_own_volume_lease_record(r, id) && r->incarnation < incarnation && r->readable &&
		    !was_volume_lease_held(r))
			remove_volume_lease_record(fs, id->volume, r, NULL);
	}
}

/* ---- taking ---- */

static void init_volume_lease_claim(const struct lease_id *id, const struct lease_break *brk, struct lease_record *ret)
{
	*ret = (struct lease_record){
		.readable = true, .owner.generation = id->generation, .incarnation = clock_wall_us()};
	snprintf(ret->owner.host, sizeof(ret->owner.host), "%s", id->host);
	snprintf(ret->uuid, sizeof(ret->uuid), "%s", id->domain_uuid);
	snprintf(ret->domain_name, sizeof(ret->domain_name), "%s", id->domain_name ? id->domain_name : "");
	if (!brk)
		return;
	snprintf(ret->breaks.host, sizeof(ret->breaks.host), "%s", brk->host);
	ret->breaks.generation = brk->generation;
	snprintf(ret->confirmation, sizeof(ret->confirmation), "%s", brk->confirmation ? brk->confirmation : "");
}

static uint64_t newest_own_lease_incarnation(const struct lease_records *all, const struct lease_id *id)
{
	for (size_t i = 0; i < all->n; i++)
		if (is_own_volume_lease_record(&all->r[i], id))
			return all->r[i].incarnation;
	return 0;
}

/* Creates a claim that is our newest incarnation, even if this host's clock went back, and reads all records. */
static int claim_volume_lease_and_reread(struct pool_fs *fs, const struct lease_id *id, struct lease_record *mine,
					 struct lease_records *ret, struct err *err)
{
	int rc;

	for (int i = 0; i < CLAIM_TRIES; i++) {
		rc = create_volume_lease_claim(fs, id->volume, mine, err);
		if (rc == 0)
			rc = read_volume_lease_records(fs, id->volume, mine, ret, err);
		if (rc < 0 || newest_own_lease_incarnation(ret, id) <= mine->incarnation)
			return rc;
		withdraw_volume_lease_claim(fs, id->volume, mine);
		mine->incarnation = newest_own_lease_incarnation(ret, id) + 1;
		free(ret->r);
		*ret = (struct lease_records){0};
	}
	return err_set(err, EBUSY, "volume '%s': another program of this host takes the same lease", id->volume);
}

int lease_acquire_on_volume(struct pool_fs *fs, const struct lease_id *id, const struct lease_break *brk,
			    struct err *err)
{
	struct lease_records all = {0};
	struct lease_record mine;
	int rc = check_volume_lease_id(id, err);

	if (rc == 0 && brk)
		rc = lease_record_check_host_name(brk->host, err);
	if (rc < 0)
		return rc;
	/* Creates a new record even for a lease that we have, so that a late write of our own past hits the old record.
	 */
	init_volume_lease_claim(id, brk, &mine);
	rc = claim_volume_lease_and_reread(fs, id, &mine, &all, err);
	if (rc == 0) {
		remove_own_stale_lease_claims(fs, id, &all, mine.incarnation);
		rc = check_volume_lease_conflicts(&all, id, &mine, err);
	}
	if (rc == 0)
		rc = overwrite_lease_record(fs, id->volume, &mine, LEASE_HELD, err);
	/* If the server does not answer, withdrawing would take as long again: lease_release_on_volume() or the next
	 * acquisition does it. */
	if (rc < 0 && rc != -ETIMEDOUT)
		withdraw_volume_lease_claim(fs, id->volume, &mine);
	if (rc == 0 && all.n > PRUNE_THRESHOLD)
		remove_superseded_volume_leases(fs, id->volume, &all, &mine);
	free(all.r);
	return rc;
}

/* ---- while it is held ---- */

/* Finds our newest record that is or was held. Leaves a torn record alone (it counts as a claim, so nobody passes it):
 * it may belong to a claim that never got through, whose late write would undo ours. */
static int find_own_held_lease_record(const struct lease_records *all, const struct lease_id *id,
				      struct lease_record *ret, struct err *err)
{
	const struct lease_record *newer = find_newer_lease_generation(all, id);
	bool torn = false;

	if (newer)
		return set_volume_lease_stale_error(id, newer, err);
	for (size_t i = 0; i < all->n; i++) {
		const struct lease_record *r = &all->r[i];

		if (!is_own_volume_lease_record(r, id))
			continue;
		torn |= !r->readable;
		if (was_volume_lease_held(r)) {
			*ret = *r;
			return 0;
		}
	}
	if (torn)
		return err_set(err, EIO, "volume '%s': the lease record of %s (generation %" PRIu64 ") is not readable",
			       id->volume, id->host, id->generation);
	return err_set(err, ESTALE, "volume '%s': the lease of %s (generation %" PRIu64 ") is gone from the pool",
		       id->volume, id->host, id->generation);
}

int lease_renew_on_volume(struct pool_fs *fs, const struct lease_id *id, struct err *err)
{
	struct lease_records all = {0};
	struct lease_record mine;
	int rc = check_volume_lease_id(id, err);

	if (rc == 0)
		rc = read_volume_lease_records(fs, id->volume, NULL, &all, err);
	if (rc < 0)
		return rc;
	rc = find_own_held_lease_record(&all, id, &mine, err);
	if (rc == 0 && mine.state != LEASE_HELD)
		rc = err_set(err, ESTALE, "volume '%s': the lease of %s (generation %" PRIu64 ") was %s", id->volume,
			     id->host, id->generation, lease_state_to_string(mine.state));
	if (rc == 0) {
		mine.renewals++;
		rc = overwrite_lease_record(fs, id->volume, &mine, LEASE_HELD, err);
		if (rc == -ENOENT)
			rc = err_set(err, ESTALE,
				     "volume '%s': the lease of %s (generation %" PRIu64 ") was just removed",
				     id->volume, id->host, id->generation);
	}
	if (rc == 0)
		remove_superseded_volume_leases(fs, id->volume, &all, &mine);
	free(all.r);
	return rc;
}

int lease_hand_over_volume(struct pool_fs *fs, const struct lease_id *id, const char *next_host,
			   uint64_t next_generation, struct err *err)
{
	struct lease_records all = {0};
	struct lease_record mine;
	int rc = check_volume_lease_id(id, err);

	if (rc == 0)
		rc = lease_record_check_host_name(next_host, err);
	if (rc == 0)
		rc = read_volume_lease_records(fs, id->volume, NULL, &all, err);
	if (rc < 0)
		return rc;
	rc = find_own_held_lease_record(&all, id, &mine, err);
	free(all.r);
	if (rc < 0)
		return rc;
	if (mine.state != LEASE_HELD && mine.state != LEASE_HANDED)
		return err_set(err, ESTALE, "volume '%s': the lease was %s before it could be handed over", id->volume,
			       lease_state_to_string(mine.state));
	snprintf(mine.next.host, sizeof(mine.next.host), "%s", next_host);
	mine.next.generation = next_generation;
	return overwrite_lease_record(fs, id->volume, &mine, LEASE_HANDED, err);
}

int lease_release_on_volume(struct pool_fs *fs, const struct lease_id *id, struct err *err)
{
	struct lease_records all = {0};
	int rc = check_volume_lease_id(id, err);

	if (rc == 0)
		rc = read_volume_lease_records(fs, id->volume, NULL, &all, err);
	/* The oldest first: if this is interrupted, the remaining records still say that we hold the lease. */
	for (size_t i = all.n; rc == 0 && i-- > 0;) {
		struct lease_record *r = &all.r[i];

		if (!is_own_volume_lease_record(r, id) ||
		    (r->readable && (r->state == LEASE_RELEASED || r->state == LEASE_WITHDRAWN)))
			continue;
		/* "Released" would mean that all earlier records are settled, which is not true for a claim. */
		rc = overwrite_lease_record(fs, id->volume, r,
					    was_volume_lease_held(r) ? LEASE_RELEASED : LEASE_WITHDRAWN, err);
		if (rc == -ENOENT)
			rc = 0; /* a later holder has removed it */
	}
	free(all.r);
	return rc;
}

/* ---- for people, and for the end of a volume ---- */

int lease_describe_for_volume(struct pool_fs *fs, const char *volume, struct buf *ret, struct err *err)
{
	struct lease_records all = {0};
	char age[48];
	size_t i = 0;
	int rc = check_volume_name(volume, err);

	if (rc == 0)
		rc = read_volume_lease_records(fs, volume, NULL, &all, err);
	if (rc < 0)
		return rc;
	while (i < all.n && !is_volume_lease_live(&all, i))
		i++;
	if (i == all.n)
		buf_printf(ret, "free");
	else
		buf_printf(ret, "%s by %s for domain %s (generation %" PRIu64 "), %s",
			   describe_volume_lease_state(&all.r[i]), all.r[i].owner.host,
			   all.r[i].readable && all.r[i].domain_name[0] ? all.r[i].domain_name : all.r[i].uuid,
			   all.r[i].owner.generation, format_lease_age(&all.r[i], age));
	free(all.r);
	return 0;
}

static bool is_lease_void(const struct lease_record *r, const char *uuid, uint64_t generation)
{
	return is_lease_of_same_domain(r, uuid) && r->owner.generation <= generation;
}

int lease_check_volume_free(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	struct lease_records all = {0};
	int rc = check_volume_name(volume->name, err) ?: read_volume_lease_records(fs, volume->name, NULL, &all, err);

	for (size_t i = 0; rc == 0 && i < all.n; i++) {
		bool live = is_volume_lease_live(&all, i);

		for (size_t k = 0; live && k < volume->n_void_leases; k++)
			live = !is_lease_void(&all.r[i], volume->void_leases[k]->domain_uuid,
					      volume->void_leases[k]->generation);
		if (live)
			rc = set_volume_lease_busy_error(volume->name, &all.r[i], err);
	}
	free(all.r);
	return rc;
}

int lease_remove_all_of_volume(struct pool_fs *fs, const char *volume, const char *dead, struct err *err)
{
	struct lease_records all = {0};
	char path[PATH_CHARS];
	int rc = check_volume_name(volume, err) ?: read_volume_lease_records(fs, volume, NULL, &all, err);

	for (size_t i = 0; rc == 0 && i < all.n; i++)
		if (is_volume_lease_live(&all, i) && (!dead || strcmp(all.r[i].owner.host, dead) != 0))
			rc = set_volume_lease_busy_error(volume, &all.r[i], err);
	/* The oldest first: what supersedes goes after what it supersedes. */
	for (size_t i = all.n; rc == 0 && i-- > 0;)
		rc = remove_volume_lease_record(fs, volume, &all.r[i], err);
	free(all.r);
	if (rc < 0)
		return rc;
	volume_lease_directory(volume, path);
	rc = pool_fs_rmdir(fs, path, err);
	if (rc == -ENOTEMPTY)
		return err_set(err, EBUSY, "volume '%s': another host has just taken its lease", volume);
	return rc == -ENOENT ? 0 : rc;
}

int lease_purge_void(struct pool_fs *fs, const char *volume, const char *uuid, uint64_t generation, struct err *err)
{
	struct lease_records all = {0};
	int rc = check_volume_name(volume, err);

	if (rc == 0)
		rc = read_volume_lease_records(fs, volume, NULL, &all, err);
	for (size_t i = all.n; rc == 0 && i-- > 0;)
		if (is_lease_void(&all.r[i], uuid, generation))
			rc = remove_volume_lease_record(fs, volume, &all.r[i], err);
	free(all.r);
	return rc;
}
