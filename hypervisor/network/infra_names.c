#include "hypervisor/network/infra_names.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define RESOLVE_EVERY_MS 30000
#define RETRY_MS 4000 /* for a name without any address */
#define KEEP_MS 3600000

struct name_address {
	char text[INET6_ADDRSTRLEN];
	uint64_t seen_ms;
};

struct name {
	char *text;
	uint64_t due_ms;		 /* 0: it is new */
	int status;			 /* of the last lookup */
	struct name_address **addresses; /* the one that was seen last is at the end */
	size_t n;
};

struct infra_names {
	uv_loop_t *loop;
	void (*changed)(void *data);
	void *data;
	struct name **list; /* sorted */
	size_t n;
	uv_getaddrinfo_t request;
	char *resolving; /* NULL: the request is free */
};

struct infra_names *infra_names_new(uv_loop_t *loop, void (*changed)(void *data), void *data)
{
	struct infra_names *names = mem_alloc(sizeof(*names));

	*names = (struct infra_names){.loop = loop, .changed = changed, .data = data, .request.data = names};
	return names;
}

static int compare_with_name(const void *text, const void *item)
{
	return strcmp(text, (*(struct name *const *)item)->text);
}

static struct name *find_name(const struct infra_names *names, const char *text)
{
	struct name **found = names->n ? bsearch(text, names->list, names->n, sizeof(*found), compare_with_name) : NULL;

	return found ? *found : NULL;
}

static void remove_address(struct name *name, size_t at)
{
	free(name->addresses[at]);
	pb_array_remove(&name->addresses, &name->n, at);
}

/* Returns whether the address is new. */
static bool add_address(struct name *name, const struct sockaddr *found, uint64_t now_ms)
{
	struct name_address address = {.seen_ms = now_ms};
	const size_t before = name->n;
	bool is_new;

	if (uv_ip_name(found, address.text, sizeof(address.text)) < 0)
		return false;
	for (size_t i = name->n; i-- > 0;)
		if (strcmp(name->addresses[i]->text, address.text) == 0)
			remove_address(name, i);
	is_new = name->n == before;
	pb_array_insert(&name->addresses, &name->n, name->n, mem_dup(&address, sizeof(address)));
	while (name->n > LIMIT_INFRA_NAME_ADDRESSES || name->addresses[0]->seen_ms + KEEP_MS < now_ms)
		remove_address(name, 0);
	return is_new;
}

static void resolve_next_name(struct infra_names *names);

static void on_name_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
	struct infra_names *names = request->data;
	struct name *name = find_name(names, names->resolving);
	const uint64_t now_ms = uv_now(names->loop);
	bool changed = name && name->status != status;

	for (const struct addrinfo *one = found; name && one; one = one->ai_next)
		changed |= add_address(name, one->ai_addr, now_ms);
	if (name) {
		name->status = status;
		name->due_ms = now_ms + (name->n ? RESOLVE_EVERY_MS : RETRY_MS);
	}
	uv_freeaddrinfo(found);
	str_set(&names->resolving, NULL);
	resolve_next_name(names);
	if (changed)
		names->changed(names->data);
}

static void resolve_next_name(struct infra_names *names)
{
	static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct name *next = NULL;
	int rc;

	for (size_t i = 0; !names->resolving && i < names->n; i++)
		if (!next || names->list[i]->due_ms < next->due_ms)
			next = names->list[i];
	if (!next || next->due_ms > uv_now(names->loop))
		return;
	rc = uv_getaddrinfo(names->loop, &names->request, on_name_resolved, next->text, NULL, &hints);
	if (rc == 0) {
		names->resolving = str_dup(next->text);
		return;
	}
	next->status = rc;
	next->due_ms = uv_now(names->loop) + RESOLVE_EVERY_MS;
}

static void remove_name(struct infra_names *names, size_t at)
{
	struct name *name = names->list[at];

	while (name->n)
		remove_address(name, 0);
	free(name->addresses);
	free(name->text);
	free(name);
	pb_array_remove(&names->list, &names->n, at);
}

void infra_names_update(struct infra_names *names, const struct infra_list *wanted)
{
	for (size_t i = names->n; i-- > 0;)
		if (!infra_list_has(wanted, names->list[i]->text))
			remove_name(names, i);
	for (size_t i = 0; i < wanted->n; i++) {
		if (find_name(names, wanted->items[i]))
			continue;
		pb_array_insert(&names->list, &names->n, i, mem_alloc(sizeof(struct name)));
		names->list[i]->text = str_dup(wanted->items[i]);
	}
	resolve_next_name(names);
}

int infra_names_get(const struct infra_names *names, const char *text, struct infra_list *ret, struct err *err)
{
	const struct name *name = find_name(names, text);

	if (!name || name->due_ms == 0)
		return err_set(err, EAGAIN, "'%s' is being resolved", text);
	if (name->n == 0)
		return err_set(err, ENOENT, "it cannot resolve '%s' (%s)", text, uv_strerror(name->status));
	for (size_t i = 0; i < name->n; i++)
		infra_list_add(ret, name->addresses[i]->text);
	return 0;
}
