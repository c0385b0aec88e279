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

static struct watch **all_xs_watches(const struct store *store)
{
	return (struct watch **)store->watches.data;
}

static size_t xs_watch_count(const struct buf *watches)
{
	return watches->len / sizeof(struct watch *);
}

static struct tree_path path_of_xs_watch(const struct watch *watch)
{
	return (struct tree_path){watch->text, watch->path_len};
}

/* Returns the first position from low on whose path does not come before this one. */
static size_t xs_watch_lower_bound(const struct store *store, size_t low, struct tree_path path)
{
	for (size_t high = xs_watch_count(&store->watches); low < high;) {
		size_t middle = low + (high - low) / 2;

		if (tree_compare_names(path_of_xs_watch(all_xs_watches(store)[middle]), path) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Returns the watch at a position if its path begins with these bytes, or NULL. */
static struct watch *xs_watch_if_prefix_matches(const struct store *store, size_t i, struct tree_path prefix)
{
	struct watch *watch = i < xs_watch_count(&store->watches) ? all_xs_watches(store)[i] : NULL;

	return watch && watch->path_len >= prefix.len && !memcmp(watch->text, prefix.text, prefix.len) ? watch : NULL;
}

static struct watch *xs_watch_if_path_matches(const struct store *store, size_t i, struct tree_path path)
{
	struct watch *watch = xs_watch_if_prefix_matches(store, i, path);

	return watch && watch->path_len == path.len ? watch : NULL;
}

/* The path as the watch's client knows it. */
static struct tree_path xs_path_relative_to_client(size_t home_len, struct tree_path path)
{
	return path.len ? (struct tree_path){path.text + home_len, path.len - home_len} : PATH_OF("/");
}

static void send_xs_watch_event(struct store *store, struct watch *watch, struct tree_path path)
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
	path = xs_path_relative_to_client(watch->home_len, path);
	/* A long token leaves no space for a long path. The watch's own path fitted into its request. */
	if (path.len + 1 + watch->token_size > XS_PAYLOAD_MAX)
		path = xs_path_relative_to_client(watch->home_len, path_of_xs_watch(watch));
	header.len = (uint32_t)path.len + 1 + watch->token_size;
	buf_append(&client->out, &header, sizeof(header));
	buf_append(&client->out, path.text, path.len);
	buf_append(&client->out, "", 1);
	buf_append(&client->out, watch->text + watch->path_len, watch->token_size);
	xenstore__send_to_client(store, client, start);
}

/* Looks for the watch that a request names. Returns 0, -ENOENT with the position for it, or -EINVAL. */
static int find_xenstore_watch(const struct request *request, size_t *ret)
{
	const struct watch *watch;

	if (xs_split_strings(&request->message, NULL, 0) != 2)
		return -EINVAL;
	*ret = xs_watch_lower_bound(request->store, 0, request->path);
	for (; (watch = xs_watch_if_path_matches(request->store, *ret, request->path)); ++*ret)
		if (watch->client == request->client && !strcmp(watch->text + watch->path_len, request->rest))
			return 0;
	return -ENOENT;
}

int xenstore__watch(struct request *request)
{
	struct store *store = request->store;
	struct watch *watch;
	size_t i;
	int rc = find_xenstore_watch(request, &i);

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
	memmove(all_xs_watches(store) + i + 1, all_xs_watches(store) + i,
		(xs_watch_count(&store->watches) - 1 - i) * sizeof(watch));
	all_xs_watches(store)[i] = watch;
	request->client->n_watches++;
	xenstore__reply_text(request, "OK");
	send_xs_watch_event(store, watch, request->path);
	return REPLIED;
}

int xenstore__unwatch(struct request *request)
{
	struct store *store = request->store;
	size_t i;
	int rc = find_xenstore_watch(request, &i);

	if (rc < 0)
		return rc;
	free(all_xs_watches(store)[i]);
	store->watches.len -= sizeof(struct watch *);
	memmove(all_xs_watches(store) + i, all_xs_watches(store) + i + 1,
		(xs_watch_count(&store->watches) - i) * sizeof(struct watch *));
	request->client->n_watches--;
	return 0;
}

void xenstore__remove_watches(struct store *store, struct store_client *client)
{
	size_t kept = 0;

	if (!client->n_watches)
		return;
	for (size_t i = 0; i < xs_watch_count(&store->watches); i++) {
		if (all_xs_watches(store)[i]->client == client)
			free(all_xs_watches(store)[i]);
		else
			all_xs_watches(store)[kept++] = all_xs_watches(store)[i];
	}
	store->watches.len = kept * sizeof(struct watch *);
	client->n_watches = 0;
}

static int compare_xs_watches_by_age(const void *a, const void *b)
{
	return (*(struct watch *const *)a)->number < (*(struct watch *const *)b)->number ? -1 : 1;
}

void xenstore__fire_watches(struct store *store, struct tree_path path, struct tree_contents before,
			    struct tree_contents after)
{
	struct buf found = {0};
	struct watch *watch;
	size_t i = 0;

	for (struct tree_path above = {path.text, 0}; above.len <= path.len; above.len++) {
		if (above.len < path.len && path.text[above.len] != '/')
			continue;
		i = xs_watch_lower_bound(store, i, above);
		for (; (watch = xs_watch_if_path_matches(store, i, above)); i++)
			if (xenstore__has_permission(store, watch->client->domid, before, PERM_READ) ||
			    xenstore__has_permission(store, watch->client->domid, after, PERM_READ))
				buf_append(&found, &watch, sizeof(watch));
		if (!xs_watch_if_prefix_matches(store, i, above))
			break;
	}
	if (xs_watch_count(&found) > 1)
		qsort(found.data, xs_watch_count(&found), sizeof(watch), compare_xs_watches_by_age);
	for (i = 0; i < xs_watch_count(&found); i++)
		send_xs_watch_event(store, ((struct watch **)found.data)[i], path);
	buf_free(&found);
}

void xenstore__fire_subtree_watches(struct store *store, struct tree_path path)
{
	char text[HOME_SIZE + LIMIT_XS_PATH_BYTES + 1];
	struct tree_path prefix = {text, path.len + 1};
	size_t first, end;

	*(char *)mempcpy(text, path.text, path.len) = '/';
	first = xs_watch_lower_bound(store, 0, prefix);
	for (end = first; xs_watch_if_prefix_matches(store, end, prefix);)
		end++;
	while (end-- > first) { /* children before their parents */
		struct watch *watch = all_xs_watches(store)[end];
		const struct tree_node *node = tree_find_by_path(&store->tree, path_of_xs_watch(watch));

		if (node && xenstore__has_permission(store, watch->client->domid, tree_node_contents(node), PERM_READ))
			send_xs_watch_event(store, watch, path_of_xs_watch(watch));
	}
}

void xenstore__fire_missed_watches(struct store *store, struct store_client *client)
{
	client->missed_events = false;
	for (size_t i = 0; i < xs_watch_count(&store->watches); i++) {
		struct watch *watch = all_xs_watches(store)[i];

		if (watch->client == client && watch->missed) {
			watch->missed = false;
			send_xs_watch_event(store, watch, path_of_xs_watch(watch));
		}
	}
}
