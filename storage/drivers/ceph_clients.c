#include "storage/drivers/ceph.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "storage/lease.h"
#include "storage/lease_record.h"
#include "storage/volume.h"

/* Records: "FILE ADDRESS" has the client's domain, generation, host and the host's boot; "ADDRESS" those of a client
 * that was blocklisted. */
#define CLIENTS ".gantry-clients"
#define BLOCKLIST_DIR ".gantry-refused"
#define BOOT PATH_RUN "/ceph/boot"
#define BOOT_CHARS 36
#define ADDRESS_CHARS 80
#define WATCHERS_MAX 32
#define LOCK "rbd_lock" /* librbd's, on the header of an image */
/* A client that comes back after its entry has expired would write what it had not finished. */
#define BLOCKLIST_EXPIRY_S (10u * 365 * 24 * 3600)
#define RECORD_INTERVAL_S 60
#define BLOCKLIST_THREADS_MAX 32

struct client {
	struct client *next;
	char *file;
	char address[ADDRESS_CHARS + 1];
	char uuid[LEASE_UUID_CHARS + 1], host[LIMIT_LEASE_HOST_CHARS + 1], boot[BOOT_CHARS + 1];
	uint64_t generation;
	bool noted; /* it has a record */
};

/* An image whose clients were noted. */
struct tracked_rbd_image {
	struct tracked_rbd_image *next;
	char *file;
	time_t again_s;
};

/* For ceph.noted and the file BOOT: the leases of several images are taken at the same time. */
static pthread_mutex_t state_lock = PTHREAD_MUTEX_INITIALIZER;

static struct ceph *as_ceph_pool(struct pool_fs *fs)
{
	return (struct ceph *)fs;
}

static time_t monotonic_seconds(void)
{
	return (time_t)(clock_monotonic_ms() / 1000);
}

static void free_rbd_clients(struct client *list)
{
	while (list) {
		struct client *next = list->next;

		free(list->file);
		free(list);
		list = next;
	}
}

/* ---- addresses ("192.0.2.5:0/1234567890") ---- */

/* Some answers name the protocol ("v1:"). */
static void set_rbd_client_address(struct client *client, const char *text)
{
	const char *digits = *text == 'v' ? strchr(text, ':') : NULL;

	snprintf(client->address, sizeof(client->address), "%s", digits ? digits + 1 : text);
}

static size_t ceph_address_ip_length(const char *address)
{
	size_t len = strcspn(address, "/");

	while (len > 0 && address[len] != ':')
		len--;
	return len;
}

/* Whether a client is on this host: all have the same way to Ceph. */
static bool is_local_rbd_client(struct ceph *c, const struct client *client)
{
	struct client self = {0};
	char *text = NULL;
	size_t len;

	if (c->lib->rados_getaddrs(c->cluster, &text) < 0)
		return false;
	/* Skips the bracket of a list ("[v2:...,v1:...]"), but not that of an IPv6 address ("[2001:db8::5]:0/1"). */
	set_rbd_client_address(&self, text + (*text == '[' && text[strlen(text) - 1] == ']'));
	c->lib->rados_buffer_free(text);
	len = ceph_address_ip_length(self.address);
	return len == ceph_address_ip_length(client->address) && strncmp(self.address, client->address, len) == 0;
}

/* ---- who uses an image ---- */

static struct client *find_rbd_client(struct client *list, const char *file, const char *address)
{
	while (list && (strcmp(list->address, address) != 0 || (list->file && strcmp(list->file, file) != 0)))
		list = list->next;
	return list;
}

static void add_rbd_image_client(struct client **list, const char *file, const char *text)
{
	struct client *client = mem_alloc(sizeof(*client));

	client->file = str_dup(file);
	set_rbd_client_address(client, text);
	if (find_rbd_client(*list, file, client->address)) {
		free_rbd_clients(client);
		return;
	}
	client->next = *list;
	*list = client;
}

/* Appends who has the open image open for writing. */
static int collect_rbd_watchers(struct ceph *c, rbd_image_t image, const char *file, struct client **list)
{
	rbd_image_watcher_t watchers[WATCHERS_MAX];
	size_t n = WATCHERS_MAX;
	int rc = c->lib->rbd_watchers_list(image, watchers, &n);

	for (size_t i = 0; rc == 0 && i < n; i++)
		add_rbd_image_client(list, file, watchers[i].addr);
	if (rc == 0)
		c->lib->rbd_watchers_list_cleanup(watchers, n);
	return rc;
}

/* The lock of an image stays when its owner is gone, and the next writer would wait 30 s for that owner. */
struct lock {
	char header[80], client[64], cookie[64], address[ADDRESS_CHARS + 1];
	bool held;
};

static int read_rbd_lock_owner(struct ceph *c, rbd_image_t image, struct lock *ret)
{
	char id[64] = "", tag[64];
	size_t tag_len = sizeof(tag), client = sizeof(ret->client), cookie = sizeof(ret->cookie),
	       address = sizeof(ret->address);
	int exclusive, rc = c->lib->rbd_get_id(image, id, sizeof(id));
	ssize_t n;

	*ret = (struct lock){0};
	if (rc < 0)
		return rc;
	snprintf(ret->header, sizeof(ret->header), "rbd_header.%s", id);
	n = c->lib->rados_list_lockers(c->io, ret->header, LOCK, &exclusive, tag, &tag_len, ret->client, &client,
				       ret->cookie, &cookie, ret->address, &address);
	ret->held = n > 0;
	return n < 0 && n != -ENOENT ? (int)n : 0;
}

/* ---- records ---- */

static int collect_rbd_client_record(void *data, const char *key, const char *value, size_t len)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)len, value);
	const char *blank = strchr(key, ' ');
	struct client **list = data, *client;

	if (!blank)
		return 0;
	client = mem_alloc(sizeof(*client));
	client->noted = true;
	client->file = str_printf("%.*s", (int)(blank - key), key);
	snprintf(client->address, sizeof(client->address), "%s", blank + 1);
	sscanf(text, "%36s %" SCNu64 " %64s %36s", client->uuid, &client->generation, client->host, client->boot);
	client->next = *list;
	*list = client;
	return 0;
}

static int read_rbd_client_records(struct ceph *c, struct client **ret, struct err *err)
{
	int rc = ceph__omap_list(c, CLIENTS, collect_rbd_client_record, ret, err);

	return rc == -ENOENT ? 0 : rc;
}

static int write_rbd_client_record(struct ceph *c, const struct client *client, struct err *err)
{
	_cleanup_free_ char *key = str_printf("%s %s", client->file, client->address);
	_cleanup_free_ char *value =
		str_printf("%s %" PRIu64 " %s %s", client->uuid, client->generation, client->host, client->boot);

	return ceph__omap_put(c, CLIENTS, key, value, strlen(value), CEPH_PUT_ANY, err);
}

static int remove_rbd_client_record(struct ceph *c, const struct client *client, struct err *err)
{
	_cleanup_free_ char *key = str_printf("%s %s", client->file, client->address);
	int rc = client->noted ? ceph__omap_remove(c, CLIENTS, key, err) : 0;

	return rc == -ENOENT ? 0 : rc;
}

/* Returns a text that is another one after each boot of this host. */
static int host_boot_id(char ret[BOOT_CHARS + 1], struct err *err)
{
	struct buf text = {0};
	int rc;

	pthread_mutex_lock(&state_lock);
	rc = atomic_file_read(BOOT, BOOT_CHARS + 1, &text, err);
	if (rc == -ENOENT) {
		rc = atomic_file_read("/proc/sys/kernel/random/uuid", BOOT_CHARS + 1, &text, err);
		if (rc == 0)
			rc = atomic_file_write(BOOT, text.data, text.len, 0600, err);
	}
	pthread_mutex_unlock(&state_lock);
	snprintf(ret, BOOT_CHARS + 1, "%s", rc == 0 ? buf_str(&text) : "");
	buf_free(&text);
	return rc;
}

/* ---- refusing ---- */

struct blocklist_job {
	pthread_t thread;
	struct ceph *c;
	struct client *client;
	int rc;
};

static void *blocklist_ceph_client(void *data)
{
	struct blocklist_job *r = data;

	r->rc = r->c->lib->rados_blocklist_add(r->c->cluster, r->client->address, BLOCKLIST_EXPIRY_S);
	return NULL;
}

/* The host of the client removes the entry after its next boot (ceph_unblocklist_after_reboot()). */
static int record_blocklisted_ceph_client(struct ceph *c, const struct client *client, struct err *err)
{
	_cleanup_free_ char *value = str_printf("%s %s", client->host, client->boot);

	return client->boot[0]
		       ? ceph__omap_put(c, BLOCKLIST_DIR, client->address, value, strlen(value), CEPH_PUT_ANY, err)
		       : 0;
}

/* All at the same time: the monitors decide about once a second, however many ask. */
static int blocklist_ceph_clients(struct ceph *c, struct client *list, struct err *err)
{
	struct blocklist_job all[BLOCKLIST_THREADS_MAX];
	int rc = 0;

	while (rc == 0 && list) {
		size_t n = 0;

		for (; list && n < BLOCKLIST_THREADS_MAX && rc == 0; list = list->next) {
			all[n] = (struct blocklist_job){.c = c, .client = list};
			rc = record_blocklisted_ceph_client(c, list, err);
			if (rc < 0)
				continue;
			rc = -pthread_create(&all[n].thread, NULL, blocklist_ceph_client, &all[n]);
			if (rc < 0)
				ceph__error(err, rc, "have Ceph refuse the former host");
			else
				n++;
		}
		for (size_t i = 0; i < n; i++) {
			pthread_join(all[i].thread, NULL);
			if (all[i].rc < 0)
				rc = ceph__error(err, all[i].rc, "have Ceph refuse the former host");
		}
	}
	return rc;
}

/* ---- taking over ---- */

/* Moves those of `all` that must not write any more to the result: the domain has a newer generation, or another domain
 * has the volume. */
static struct client *extract_stale_rbd_clients(struct client **all, const struct volume_lock *l)
{
	struct client *former = NULL;

	for (struct client **at = all; *at;) {
		struct client *client = *at;
		bool over = strcmp(client->uuid, l->id->domain_uuid) != 0 || client->generation < l->id->generation;

		if (!over || strcmp(client->file, l->file) != 0) {
			at = &client->next;
			continue;
		}
		*at = client->next;
		client->next = former;
		former = client;
	}
	return former;
}

/* Adds the clients of other hosts that have the image open and no record: their host died before it could note them. */
static int add_unrecorded_rbd_clients(struct ceph *c, rbd_image_t image, const struct lock *lock, const char *file,
				      const char *host, struct client **list)
{
	struct client *users = NULL;
	int rc = collect_rbd_watchers(c, image, file, &users);

	if (lock->held)
		add_rbd_image_client(&users, file, lock->address);
	for (struct client *user = users; user; user = user->next) {
		if (is_local_rbd_client(c, user) || find_rbd_client(*list, file, user->address))
			continue;
		add_rbd_image_client(list, file, user->address);
		snprintf((*list)->host, sizeof((*list)->host), "%s", host);
	}
	free_rbd_clients(users);
	return rc;
}

/* Frees the image from the lock of a client that no longer writes: librbd would wait for its answer, and blocklist it
 * for an hour only. */
static int break_rbd_exclusive_lock(struct ceph *c, const struct lock *lock)
{
	int rc = c->lib->rados_break_lock(c->io, lock->header, LOCK, lock->client, lock->cookie);

	return rc == -ENOENT ? 0 : rc;
}

/* After a migration the source has handed over its lease, and its QEMU is paused and has nothing left to write: it
 * needs not be refused. The guest waits meanwhile. */
static int fence_previous_rbd_clients(struct ceph *c, const struct volume_lock *l, rbd_image_t image, struct err *err)
{
	struct client *all = NULL, *former = NULL, owner = {0};
	struct lock lock;
	int rc = read_rbd_client_records(c, &all, err);

	if (rc == 0) {
		former = extract_stale_rbd_clients(&all, l);
		rc = read_rbd_lock_owner(c, image, &lock);
		if (rc == 0 && l->brk && !l->moved)
			rc = add_unrecorded_rbd_clients(c, image, &lock, l->file, l->brk->host, &former);
		if (rc < 0)
			ceph__error(err, rc, "learn who has it open");
	}
	if (rc == 0 && !l->moved)
		rc = blocklist_ceph_clients(c, former, err);
	if (rc == 0 && lock.held) {
		set_rbd_client_address(&owner, lock.address);
		if (find_rbd_client(former, l->file, owner.address) || (l->moved && !is_local_rbd_client(c, &owner)))
			rc = break_rbd_exclusive_lock(c, &lock);
		if (rc < 0)
			ceph__error(err, rc, "break the lock of the former host");
	}
	for (const struct client *client = former; client && rc == 0; client = client->next)
		rc = remove_rbd_client_record(c, client, err);
	free_rbd_clients(all);
	free_rbd_clients(former);
	return rc;
}

/* ---- the clients of this host ---- */

static struct tracked_rbd_image **find_tracked_rbd_image(struct ceph *c, const char *file)
{
	struct tracked_rbd_image **at = &c->noted;

	while (*at && strcmp((*at)->file, file) != 0)
		at = &(*at)->next;
	return at;
}

static void track_rbd_image(struct ceph *c, const char *file)
{
	struct tracked_rbd_image **at;

	pthread_mutex_lock(&state_lock);
	at = find_tracked_rbd_image(c, file);
	if (!*at) {
		*at = mem_alloc(sizeof(**at));
		(*at)->file = str_dup(file);
	}
	(*at)->again_s = monotonic_seconds() + RECORD_INTERVAL_S;
	pthread_mutex_unlock(&state_lock);
}

static void untrack_rbd_image(struct ceph *c, const char *file)
{
	struct tracked_rbd_image **at, *old;

	pthread_mutex_lock(&state_lock);
	at = find_tracked_rbd_image(c, file);
	old = *at;
	if (old) {
		*at = old->next;
		free(old->file);
		free(old);
	}
	pthread_mutex_unlock(&state_lock);
}

void ceph__untrack_all_images(struct ceph *c)
{
	while (c->noted)
		untrack_rbd_image(c, c->noted->file);
}

struct pre_reboot_clients {
	struct ceph *c;
	const char *host, *boot;
	struct client *list;
};

static int collect_pre_reboot_rbd_client(void *data, const char *address, const char *value, size_t len)
{
	struct pre_reboot_clients *b = data;
	_cleanup_free_ char *text = str_printf("%.*s", (int)len, value);
	const char *boot = strchr(text, ' ');

	if (boot && strncmp(text, b->host, (size_t)(boot - text)) == 0 && b->host[boot - text] == '\0' &&
	    strcmp(boot + 1, b->boot) != 0)
		add_rbd_image_client(&b->list, "", address);
	return 0;
}

/* This host has booted since some of its clients were refused: none of them exists any more, and Ceph may forget them.
 * Without the right to say so, their entries stay until they expire. */
static void ceph_unblocklist_after_reboot(struct ceph *c, const char *host, const char *boot)
{
	struct pre_reboot_clients b = {.c = c, .host = host, .boot = boot};

	if (!c->welcomed)
		ceph__omap_list(c, BLOCKLIST_DIR, collect_pre_reboot_rbd_client, &b, NULL);
	c->welcomed = true;
	for (const struct client *client = b.list; client; client = client->next) {
		_cleanup_free_ char *command = str_printf(
			"{\"prefix\": \"osd blocklist\", \"blocklistop\": \"rm\", \"addr\": \"%s\"}", client->address);
		const char *text = command;

		if (c->lib->rados_mon_command(c->cluster, &text, 1, "", 0, NULL, NULL, NULL, NULL) == 0)
			ceph__omap_remove(c, BLOCKLIST_DIR, client->address, NULL);
	}
	free_rbd_clients(b.list);
}

/* Notes which clients of this host have the image open. */
static int record_local_rbd_clients(struct ceph *c, const struct volume_lock *l, rbd_image_t image, struct err *err)
{
	struct client *users = NULL;
	char boot[BOOT_CHARS + 1];
	bool any = false;
	int rc = host_boot_id(boot, err);

	if (rc == 0 && (rc = collect_rbd_watchers(c, image, l->file, &users)) < 0)
		ceph__error(err, rc, "learn who has it open");
	for (struct client *user = users; user && rc == 0; user = user->next) {
		if (!is_local_rbd_client(c, user))
			continue;
		snprintf(user->uuid, sizeof(user->uuid), "%s", l->id->domain_uuid);
		snprintf(user->host, sizeof(user->host), "%s", l->id->host);
		memcpy(user->boot, boot, sizeof(boot));
		user->generation = l->id->generation;
		rc = write_rbd_client_record(c, user, err);
		any = true;
	}
	free_rbd_clients(users);
	if (rc == 0 && any)
		track_rbd_image(c, l->file);
	return rc;
}

/* ---- the locks ---- */

static int fence_and_record_rbd_clients(struct pool_fs *fs, const struct volume_lock *l, bool takes, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	rbd_image_t image;
	int rc = ceph__open_image(c, l->file, false, &image, err);

	/* The file is created after this (storage_files.c). */
	if (rc < 0)
		return rc == -ENOENT && l->beside ? 0 : err_prefix(err, rc, "volume '%s'", l->id->volume);
	rc = takes ? fence_previous_rbd_clients(c, l, image, err) : 0;
	if (rc == 0)
		rc = record_local_rbd_clients(c, l, image, err);
	c->lib->rbd_close(image);
	return rc < 0 ? err_prefix(err, rc, "volume '%s'", l->id->volume) : 0;
}

static int ceph_lock_acquire(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	int rc = lease_locks.take(fs, l, err);

	/* Of a QEMU that has left this host. */
	untrack_rbd_image(as_ceph_pool(fs), l->file);
	/* A new file has no domain yet. */
	return rc < 0 || !l->id->domain_uuid ? rc : fence_and_record_rbd_clients(fs, l, true, err);
}

/* Otherwise the successor's first write waits for half a minute, until the watch of the killed QEMU has expired. */
static int ceph_lock_pass_to_successor(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	struct ceph *c = as_ceph_pool(fs);
	struct client owner = {0};
	struct lock lock;
	rbd_image_t image;
	int rc = ceph__open_image(c, l->file, false, &image, err);

	if (rc < 0)
		return rc;
	rc = read_rbd_lock_owner(c, image, &lock);
	if (rc == 0 && lock.held) {
		set_rbd_client_address(&owner, lock.address);
		rc = is_local_rbd_client(c, &owner) ? break_rbd_exclusive_lock(c, &lock) : 0;
	}
	c->lib->rbd_close(image);
	return rc < 0 ? ceph__error(err, rc, "break the lock of the former QEMU") : 0;
}

static int ceph_lock_renew(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	struct tracked_rbd_image *noted = *find_tracked_rbd_image(as_ceph_pool(fs), l->file);
	int rc = lease_locks.renew(fs, l, err);
	char boot[BOOT_CHARS + 1];

	if (rc < 0 || (noted && !l->new_clients && monotonic_seconds() < noted->again_s))
		return rc;
	rc = fence_and_record_rbd_clients(fs, l, false, err);
	if (rc == 0)
		rc = host_boot_id(boot, err);
	if (rc == 0)
		ceph_unblocklist_after_reboot(as_ceph_pool(fs), l->id->host, boot);
	return rc;
}

/* QEMU has ended. If it was killed, its lock is left, and the next owner refuses it. */
static int remove_own_rbd_client_records(struct ceph *c, const struct volume_lock *l, struct err *err)
{
	struct client *all = NULL, owner = {0};
	struct lock lock = {0};
	rbd_image_t image;
	int rc = ceph__open_image(c, l->file, false, &image, err);

	untrack_rbd_image(c, l->file);
	if (rc < 0)
		return rc;
	rc = read_rbd_lock_owner(c, image, &lock);
	c->lib->rbd_close(image);
	if (rc == 0)
		rc = read_rbd_client_records(c, &all, err);
	set_rbd_client_address(&owner, lock.address);
	for (struct client *client = all; client && rc == 0; client = client->next)
		if (strcmp(client->file, l->file) == 0 && strcmp(client->uuid, l->id->domain_uuid) == 0 &&
		    client->generation == l->id->generation && strcmp(client->address, owner.address) != 0)
			rc = remove_rbd_client_record(c, client, err);
	free_rbd_clients(all);
	return rc;
}

static int ceph_lock_release(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	/* A record that is left only makes the next owner more careful. */
	remove_own_rbd_client_records(as_ceph_pool(fs), l, NULL);
	return lease_locks.release(fs, l, err);
}

static int ceph_lock_share_for_migration(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return lease_locks.share(fs, l, err);
}

static int ceph_lock_hand_over(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return lease_locks.hand_over(fs, l, err);
}

static int ceph_lock_abandon(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return lease_locks.drop(fs, l, err);
}

/* No domain has the lease, so all recorded clients are those of runs that have ended. */
static int fence_holders_of_void_leases(struct ceph *c, const Gantry__Volume *volume, struct err *err)
{
	_cleanup_free_ char *file = volume_file_name(volume);
	const struct volume_lock nobody = {.id = &(const struct lease_id){.domain_uuid = ""}, .file = file};
	rbd_image_t image;
	int rc = volume->n_void_leases ? ceph__open_image(c, file, false, &image, err) : -ENOENT;

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	rc = fence_previous_rbd_clients(c, &nobody, image, err);
	c->lib->rbd_close(image);
	return rc;
}

static int ceph_lock_check_free(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	return lease_locks.check_free(fs, volume, err) ?: fence_holders_of_void_leases(as_ceph_pool(fs), volume, err);
}

static int ceph_lock_remove_all(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	_cleanup_free_ char *file = volume_file_name(volume);
	struct client *all = NULL;
	int rc = lease_locks.remove(fs, volume, err) ?: fence_holders_of_void_leases(as_ceph_pool(fs), volume, err);

	if (rc == 0 && volume->dead_holder[0])
		rc = ceph__fence_image_clients(as_ceph_pool(fs), file, true, err);
	if (rc == 0 || rc == -ENOENT)
		rc = read_rbd_client_records(as_ceph_pool(fs), &all, err);
	for (struct client *client = all; client && rc == 0; client = client->next)
		if (strcmp(client->file, file) == 0)
			rc = remove_rbd_client_record(as_ceph_pool(fs), client, err);
	free_rbd_clients(all);
	return rc;
}

const struct volume_locks ceph__locks = {
	.take = ceph_lock_acquire,
	.renew = ceph_lock_renew,
	.pass_to_successor = ceph_lock_pass_to_successor,
	.notes_clients = true,
	.share = ceph_lock_share_for_migration,
	.hand_over = ceph_lock_hand_over,
	.release = ceph_lock_release,
	.drop = ceph_lock_abandon,
	.check_free = ceph_lock_check_free,
	.remove = ceph_lock_remove_all,
};

/* ---- an image that nobody may use ---- */

int ceph__fence_image_clients(struct ceph *c, const char *file, bool others, struct err *err)
{
	struct client *users = NULL, *wanted = NULL;
	struct lock lock;
	rbd_image_t image;
	int rc = ceph__open_image(c, file, false, &image, err);

	if (rc < 0)
		return rc;
	rc = read_rbd_lock_owner(c, image, &lock);
	if (rc == 0)
		rc = collect_rbd_watchers(c, image, file, &users);
	c->lib->rbd_close(image);
	if (rc == 0 && lock.held)
		add_rbd_image_client(&users, file, lock.address);
	for (struct client *user = users; user && rc == 0; user = user->next)
		if (others || is_local_rbd_client(c, user))
			add_rbd_image_client(&wanted, file, user->address);
	if (rc < 0)
		ceph__error(err, rc, "learn who has it open");
	else
		rc = blocklist_ceph_clients(c, wanted, err);
	if (rc == 0 && lock.held && wanted)
		rc = break_rbd_exclusive_lock(c, &lock);
	free_rbd_clients(users);
	free_rbd_clients(wanted);
	return rc;
}
