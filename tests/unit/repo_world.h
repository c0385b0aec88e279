/* A storage in memory that several hosts use for two repositories: each operation of a host is a step of its own, hosts
 * are fibers, and the seed says who goes next, which operations are not answered, and who fails. An operation without
 * answer (-ETIMEDOUT) may have been done, not done, or be done later. One file: included by the test only. */
#pragma once

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "storage/backup/repo_internal.h"
#include "tests/unit/fiber.h"

#define WORLD_HOSTS 5
#define FAR "far/"
#define WORLD_LATE 64
#define HOUR_MS 3600000ull
#define DAY_MS (24 * HOUR_MS)

struct object {
	char path[REPO_PATH_CHARS];
	uint8_t *data; /* NULL: to be removed */
	size_t len;
	uint64_t since_ms, lock_until_s;
	const void *by; /* the host that has written it */
};

struct world;
struct host {
	struct store store; /* first: this host's view of the storage */
	struct store far;   /* and of the second repository, whose objects are below FAR */
	struct fiber fiber;
	struct world *world;
	const char *name;
	bool dead; /* its process; it starts anew after that */
};

struct world {
	struct object *objects;
	size_t n;
	struct object late[WORLD_LATE];
	size_t n_late;
	struct host hosts[WORLD_HOSTS];
	size_t n_hosts;
	uint64_t random, now_ms;
	bool quiet; /* no faults, no turns */
	char violation[300];
	/* Called when an object is removed. */
	void (*removed)(struct world *w, const char *path);
	void (*replaced)(struct world *w, const char *path);
};

static uint64_t *world_clock;
static unsigned world_ids;
static bool world_trace; /* GANTRY_TRACE=1 prints every step */

/* The repository's clock is the world's (link_args: --wrap=clock_gettime). */
int __wrap_clock_gettime(clockid_t id, struct timespec *ret);
int __wrap_clock_gettime(clockid_t id, struct timespec *ret)
{
	ret->tv_sec = (time_t)(*world_clock / 1000);
	ret->tv_nsec = (long)(*world_clock % 1000) * 1000000;
	return 0;
}

/* The order of a listing must not depend on chance (--wrap=repo__make_random_uuid). */
void __wrap_repo__make_random_uuid(char ret[UUID_CHARS + 1]);
void __wrap_repo__make_random_uuid(char ret[UUID_CHARS + 1])
{
	snprintf(ret, UUID_CHARS + 1, "%08x-0000-4000-8000-000000000000", ++world_ids);
}

static unsigned choose(struct world *w, unsigned n)
{
	w->random ^= w->random << 13;
	w->random ^= w->random >> 7;
	w->random ^= w->random << 17;
	return (unsigned)(w->random * 0x2545f4914f6cdd1dull >> 33) % n;
}

/* Notes the first rule that is broken. */
__attribute__((format(printf, 2, 3))) static void world_violation(struct world *w, const char *fmt, ...)
{
	va_list args;

	if (w->violation[0])
		return;
	va_start(args, fmt);
	vsnprintf(w->violation, sizeof(w->violation), fmt, args);
	va_end(args);
}

static struct object *world_find(struct world *w, const char *path)
{
	for (size_t i = 0; i < w->n; i++)
		if (strcmp(w->objects[i].path, path) == 0)
			return &w->objects[i];
	return NULL;
}

/* Owns o->data. */
static void world_apply(struct world *w, const struct object *o)
{
	struct object *old = world_find(w, o->path);

	if (old) {
		free(old->data);
		*old = w->objects[--w->n];
	}
	if (o->data) {
		w->objects = mem_realloc(w->objects, mem_round_up_array_capacity(w->n + 1) * sizeof(*w->objects));
		w->objects[w->n++] = *o;
		if (old)
			w->replaced(w, o->path);
	} else if (old) {
		w->removed(w, o->path);
	}
}

static void world_do_late(struct world *w, size_t i)
{
	struct object o = w->late[i];

	w->late[i] = w->late[--w->n_late];
	if (world_trace)
		printf("late: %s %.60s\n", o.data ? "put" : "remove", o.path);
	world_apply(w, &o);
}

/* What a process that has failed, or a call that was given up, left behind comes within the day. */
static void world_wait(struct world *w, uint64_t ms)
{
	w->now_ms += ms;
	for (size_t i = w->n_late; i-- > 0;)
		if (w->late[i].since_ms + DAY_MS <= w->now_ms)
			world_do_late(w, i);
}

/* False: no answer. */
static bool host_step(struct host *h, const char *what, const char *path)
{
	struct world *w = h->world;

	if (w->quiet)
		return true;
	if (!h->dead)
		fiber_yield(&h->fiber);
	if (!h->dead && choose(w, 150) == 0) {
		h->dead = true;
		what = "fails before";
	}
	if (world_trace && (!h->dead || *what == 'f'))
		printf("%s %s %.60s\n", h->name, what, path);
	return !h->dead;
}

static int host_change(struct host *h, const char *path, const void *data, size_t len)
{
	struct world *w = h->world;
	struct object o = {.len = len, .since_ms = w->now_ms, .lock_until_s = h->store.lock_until_s, .by = h};
	unsigned outcome = 0;

	if (h->dead)
		return -ETIMEDOUT;
	o.data = data ? mem_dup(data, len) : NULL;
	snprintf(o.path, sizeof(o.path), "%s", path);
	if (!host_step(h, data ? "puts" : "removes", path) || (!w->quiet && choose(w, 40) == 0)) {
		outcome = 1 + choose(w, 3);
		if (world_trace)
			printf("  no answer: %s\n", outcome == 1 ? "done" : outcome == 2 ? "done later" : "not done");
	}
	if (outcome < 2)
		world_apply(w, &o);
	else if (outcome == 2 && w->n_late < WORLD_LATE)
		w->late[w->n_late++] = o;
	else
		free(o.data);
	return outcome ? -ETIMEDOUT : 0;
}

static void world_store_close(struct store *s)
{
}

static int world_store_put(struct store *s, const char *name, const void *data, size_t len, struct err *err)
{
	return host_change((struct host *)s, name, data, len);
}

static int world_store_remove(struct store *s, const char *name, struct err *err)
{
	return host_change((struct host *)s, name, NULL, 0);
}

static int world_store_get(struct store *s, const char *name, size_t max, struct buf *ret, struct err *err)
{
	struct host *h = (struct host *)s;
	const struct object *o;

	if (!host_step(h, "gets", name))
		return -ETIMEDOUT;
	o = world_find(h->world, name);
	if (!o)
		return -ENOENT;
	buf_append(ret, o->data, o->len);
	return 0;
}

static int world_store_exists(struct store *s, const char *name, uint64_t *ret_size, struct err *err)
{
	struct host *h = (struct host *)s;
	const struct object *o;

	if (!host_step(h, "looks for", name))
		return -ETIMEDOUT;
	o = world_find(h->world, name);
	if (o && ret_size)
		*ret_size = o->len;
	return o ? 0 : -ENOENT;
}

static int world_store_list(struct store *s, const char *directory,
			    int (*add)(void *data, const char *name, uint64_t size), void *data, struct err *err)
{
	struct host *h = (struct host *)s;
	size_t len = strlen(directory);

	if (!host_step(h, "lists", directory))
		return -ETIMEDOUT;
	for (size_t i = 0; i < h->world->n; i++) {
		const struct object *o = &h->world->objects[i];

		if (strncmp(o->path, directory, len) == 0 && o->path[len] == '/')
			add(data, o->path, o->len);
	}
	return 0;
}

static const struct store_ops world_store_ops = {
	.close = world_store_close,
	.put = world_store_put,
	.get = world_store_get,
	.exists = world_store_exists,
	.remove = world_store_remove,
	.list = world_store_list,
};

/* The second repository: the same operations with other names. */
static struct host *far_host(struct store *s)
{
	return (struct host *)((char *)s - offsetof(struct host, far));
}

struct far_path {
	char name[REPO_PATH_CHARS + sizeof(FAR)];
};

static struct far_path far_path(const char *name)
{
	struct far_path path;

	snprintf(path.name, sizeof(path.name), FAR "%s", name);
	return path;
}

static int far_put(struct store *s, const char *name, const void *data, size_t len, struct err *err)
{
	return host_change(far_host(s), far_path(name).name, data, len);
}

static int far_remove(struct store *s, const char *name, struct err *err)
{
	return host_change(far_host(s), far_path(name).name, NULL, 0);
}

static int far_get(struct store *s, const char *name, size_t max, struct buf *ret, struct err *err)
{
	return world_store_get(&far_host(s)->store, far_path(name).name, max, ret, err);
}

static int far_exists(struct store *s, const char *name, uint64_t *ret_size, struct err *err)
{
	return world_store_exists(&far_host(s)->store, far_path(name).name, ret_size, err);
}

struct far_list {
	int (*add)(void *data, const char *name, uint64_t size);
	void *data;
};

static int far_add(void *data, const char *name, uint64_t size)
{
	const struct far_list *list = data;

	return list->add(list->data, name + strlen(FAR), size);
}

static int far_list(struct store *s, const char *directory, int (*add)(void *data, const char *name, uint64_t size),
		    void *data, struct err *err)
{
	struct far_list list = {add, data};

	return world_store_list(&far_host(s)->store, far_path(directory).name, far_add, &list, err);
}

static const struct store_ops far_store_ops = {
	.close = world_store_close,
	.put = far_put,
	.get = far_get,
	.exists = far_exists,
	.remove = far_remove,
	.list = far_list,
};

static struct host *world_add(struct world *w, const char *name, void (*script)(void *host))
{
	struct host *h = &w->hosts[w->n_hosts++];

	*h = (struct host){.store.ops = &world_store_ops, .far.ops = &far_store_ops, .world = w, .name = name};
	fiber_make(&h->fiber, script, h);
	return h;
}

/* Runs every script to its end. Now and then time passes in which nobody has done anything. */
static void world_run(struct world *w)
{
	for (;;) {
		struct host *ready[WORLD_HOSTS];
		unsigned n = 0;

		for (size_t i = 0; i < w->n_hosts; i++)
			if (!w->hosts[i].fiber.done)
				ready[n++] = &w->hosts[i];
		if (n == 0)
			return;
		if (w->n_late > 0 && choose(w, 200) == 0)
			world_do_late(w, choose(w, (unsigned)w->n_late));
		if (choose(w, 100) == 0)
			world_wait(w, choose(w, 4) == 0 ? DAY_MS + HOUR_MS : 2 * HOUR_MS);
		fiber_resume(&ready[choose(w, n)]->fiber);
	}
}

static void world_free(struct world *w)
{
	for (size_t i = 0; i < w->n_hosts; i++)
		fiber_free(&w->hosts[i].fiber);
	for (size_t i = 0; i < w->n; i++)
		free(w->objects[i].data);
	free(w->objects);
	free(w);
}
