/* Watches, in one array that is ordered by path: those below a path stand together. */
#include "hypervisor/xenstore/core/xenstore_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct watch {
	struct store_client *client;
	uint64_t number; /* in the order in which they were set */
	uint16_t path_len, token_size;
	uint8_t home_len; /* what the client does not see of a path, because it gave a relative one */
	bool missed;	  /* an event did not fit into the client's backlog */
	char text[];	  /* the path, then the token with its NUL */
};

static struct watch **all(const struct store *store)
{
	return (struct watch **)store->watches.data;
}

static size_t count(const struct buf *watches)
{
	return watches->len / sizeof(struct watch *);
}

static struct tree_path path_of(const struct watch *watch)
{
	return (struct tree_path){watch->text, watch->path_len};
}

/* Returns the first position from low on whose path does not come before this one. */
static size_t position(const struct store *store, size_t low, struct tree_path path)
{
	for (size_t high = count(&store->watches); low < high;) {
		size_t middle = low + (high - low) / 2;

		if (tree_compare(path_of(all(store)[middle]), path) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Returns the watch at a position if its path begins with these bytes, or NULL. */
static struct watch *with_prefix(const struct store *store, size_t i, struct tree_path prefix)
{
	struct watch *watch = i < count(&store->watches) ? all(store)[i] : NULL;

	return watch && watch->path_len >= prefix.len && !memcmp(watch->text, prefix.text, prefix.len) ? watch : NULL;
}

static struct watch *with_path(const struct store *store, size_t i, struct tree_path path)
{
	struct watch *watch = with_prefix(store, i, path);

	return watch && watch->path_len == path.len ? watch : NULL;
}

/* The path as the watch's client knows it. */
static struct tree_path shown(size_t home_len, struct tree_path path)
{
	return path.len ? (struct tree_path){path.text + home_len, path.len - home_len} : PATH_OF("/");
}

static void send_event(struct store *store, struct watch *watch, struct tree_path path)
{
	struct store_client *client = watch->client;
	struct xs_header header = {.type = XS_WATCH_EVENT};
	size_t start = client->out.len;

	if (start > (client->domid ? LIMIT_XS_GUEST_BACKLOG_BYTES : LIMIT_XS_HOST_BACKLOG_BYTES)) {
		watch->missed = client->missed_events = true;
		return;
	}
	if (!client->domid && start > LIMIT_XS_GUEST_BACKLOG_BYTES)
		store->host_lags = true;
	path = shown(watch->home_len, path);
	/* A long token leaves no room for a long path. The watch's own path fitted into its request. */
	if (path.len + 1 + watch->token_size > XS_PAYLOAD_MAX)
		path = shown(watch->home_len, path_of(watch));
	header.len = (uint32_t)path.len + 1 + watch->token_size;
	buf_append(&client->out, &header, sizeof(header));
	buf_append(&client->out, path.text, path.len);
	buf_append(&client->out, "", 1);
	buf_append(&client->out, watch->text + watch->path_len, watch->token_size);
	store__send(store, client, start);
}

/* Looks for the watch that a request names. Returns 0, -ENOENT with the position for it, or -EINVAL. */
static int find(const struct request *request, size_t *ret)
{
	const struct watch *watch;

	if (xs_strings(&request->message, NULL, 0) != 2)
		return -EINVAL;
	*ret = position(request->store, 0, request->path);
	for (; (watch = with_path(request->store, *ret, request->path)); ++*ret)
		if (watch->client == request->client && !strcmp(watch->text + watch->path_len, request->rest))
			return 0;
	return -ENOENT;
}

int store__watch(struct request *request)
{
	struct store *store = request->store;
	struct watch *watch;
	size_t i;
	int rc = find(request, &i);

	if (rc != -ENOENT)
		return rc < 0 ? rc : -EEXIST;
	if (request->client->domid && request->client->n_watches >= LIMIT_XS_GUEST_WATCHES)
		return -E2BIG;
	watch = mem_alloc(sizeof(*watch) + request->path.len + request->rest_len);
	watch->client = request->client;
	watch->number = ++store->last_watch;
	watch->path_len = (uint16_t)request->path.len;
	watch->token_size = (uint16_t)request->rest_len;
	watch->home_len = (uint8_t)request->home_len;
	memcpy(mempcpy(watch->text, request->path.text, request->path.len), request->rest, request->rest_len);
	buf_append(&store->watches, &watch, sizeof(watch));
	memmove(all(store) + i + 1, all(store) + i, (count(&store->watches) - 1 - i) * sizeof(watch));
	all(store)[i] = watch;
	request->client->n_watches++;
	store__answer_text(request, "OK");
	send_event(store, watch, request->path);
	return ANSWERED;
}

int store__unwatch(struct request *request)
{
	struct store *store = request->store;
	size_t i;
	int rc = find(request, &i);

	if (rc < 0)
		return rc;
	free(all(store)[i]);
	store->watches.len -= sizeof(struct watch *);
	memmove(all(store) + i, all(store) + i + 1, (count(&store->watches) - i) * sizeof(struct watch *));
	request->client->n_watches--;
	return 0;
}

void store__end_watches(struct store *store, struct store_client *client)
{
	size_t kept = 0;

	if (!client->n_watches)
		return;
	for (size_t i = 0; i < count(&store->watches); i++) {
		if (all(store)[i]->client == client)
			free(all(store)[i]);
		else
			all(store)[kept++] = all(store)[i];
	}
	store->watches.len = kept * sizeof(struct watch *);
	client->n_watches = 0;
}

static int by_number(const void *a, const void *b)
{
	return (*(struct watch *const *)a)->number < (*(struct watch *const *)b)->number ? -1 : 1;
}

void store__fire(struct store *store, struct tree_path path, struct tree_contents before, struct tree_contents after)
{
	struct buf found = {0};
	struct watch *watch;
	size_t i = 0;

	for (struct tree_path above = {path.text, 0}; above.len <= path.len; above.len++) {
		if (above.len < path.len && path.text[above.len] != '/')
			continue;
		i = position(store, i, above);
		for (; (watch = with_path(store, i, above)); i++)
			if (store__may(store, watch->client->domid, before, PERM_READ) ||
			    store__may(store, watch->client->domid, after, PERM_READ))
				buf_append(&found, &watch, sizeof(watch));
		if (!with_prefix(store, i, above))
			break;
	}
	if (count(&found) > 1)
		qsort(found.data, count(&found), sizeof(watch), by_number);
	for (i = 0; i < count(&found); i++)
		send_event(store, ((struct watch **)found.data)[i], path);
	buf_free(&found);
}

void store__fire_below(struct store *store, struct tree_path path)
{
	char text[HOME_SIZE + LIMIT_XS_PATH_BYTES + 1];
	struct tree_path prefix = {text, path.len + 1};
	size_t first, end;

	*(char *)mempcpy(text, path.text, path.len) = '/';
	first = position(store, 0, prefix);
	for (end = first; with_prefix(store, end, prefix);)
		end++;
	while (end-- > first) { /* children before their parents */
		struct watch *watch = all(store)[end];
		const struct tree_node *node = tree_find(&store->tree, path_of(watch));

		if (node && store__may(store, watch->client->domid, tree_contents(node), PERM_READ))
			send_event(store, watch, path_of(watch));
	}
}

void store__fire_missed(struct store *store, struct store_client *client)
{
	client->missed_events = false;
	for (size_t i = 0; i < count(&store->watches); i++) {
		struct watch *watch = all(store)[i];

		if (watch->client == client && watch->missed) {
			watch->missed = false;
			send_event(store, watch, path_of(watch));
		}
	}
}
