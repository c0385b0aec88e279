/* The requests that introduce and release domains, and CONTROL. */
#include "hypervisor/xenstore/core/xenstore_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static void fire_special(struct store *store, struct tree_path path)
{
	struct tree_contents node = tree_contents(tree_find(&store->tree, path));

	store__fire(store, path, node, node);
}

/* Reads a payload of exactly n numbers, of which the first is a domain's id. */
static int take_numbers(const struct request *request, int n, const char **strings, uint32_t *domid)
{
	if (xs_strings(&request->message, strings, (size_t)n) != n || !store__number(strings[0], XS_DOMID_MAX, domid))
		return -EINVAL;
	return 0;
}

static int find_guest(const struct store *store, const char *text, struct domain **ret)
{
	uint32_t id;

	if (!store__number(text, XS_DOMID_MAX, &id) || !id)
		return -EINVAL;
	*ret = store__domain(store, id);
	return *ret && (*ret)->introduced ? 0 : -ENOENT;
}

/* Finds the guest that is the request's only argument. */
static int take_guest(const struct request *request, struct domain **ret)
{
	const char *text;

	return xs_strings(&request->message, &text, 1) == 1 ? find_guest(request->store, text, ret) : -EINVAL;
}

int store__introduce(struct request *request)
{
	const char *strings[3];
	struct domain *domain;
	uint32_t id;

	if (take_numbers(request, 3, strings, &id) < 0 || !id)
		return -EINVAL;
	domain = store__domain_ensure(request->store, id);
	if (!domain->introduced) {
		domain->introduced = true;
		fire_special(request->store, SPECIAL_INTRODUCE);
	}
	return 0;
}

/* A walk over a snapshot that takes a domain out of the store. */
struct purge {
	struct store *store;
	struct tree snapshot;
	uint32_t domid;
	struct buf path;
	bool below_top;
};

static void take_out_of_perms(struct purge *purge, const struct tree_node *node, struct tree_path path)
{
	struct tree_contents contents = tree_contents(node);
	uint32_t perms[PERMS_MAX];

	contents.perms = perms;
	contents.n_perms = 1;
	perms[0] = node->perms[0];
	if (tree_owner(node) == purge->domid) { /* the root or a special node: domain 0 gets it back */
		perms[0] &= PERM_READ | PERM_WRITE;
		store__count_nodes(purge->store, purge->domid, -1);
	}
	for (size_t i = 1; i < node->n_perms; i++)
		if (node->perms[i] >> PERM_BITS != purge->domid)
			perms[contents.n_perms++] = node->perms[i];
	tree_put(&purge->store->tree, path, contents);
}

static void purge_node(void *context, const struct tree_node *node)
{
	struct purge *purge = context;
	size_t parent_len = purge->path.len;
	bool below_top = purge->below_top, named = false;
	struct tree_path path;

	for (size_t i = 0; i < node->n_perms; i++)
		named |= node->perms[i] >> PERM_BITS == purge->domid;
	if (!named && !node->children)
		return;
	buf_append(&purge->path, "/", below_top);
	buf_append(&purge->path, tree_name(node), node->name_len);
	path = (struct tree_path){buf_str(&purge->path), purge->path.len};
	if (below_top && tree_owner(node) == purge->domid) {
		store__apply(purge->store, NULL, 0, &(struct change){.type = XS_RM, .path = path});
	} else {
		if (named)
			take_out_of_perms(purge, node, path);
		purge->below_top = true;
		tree_children(&purge->snapshot, node, purge_node, purge);
		purge->below_top = below_top;
	}
	purge->path.len = parent_len;
}

static void add_action(struct store *store, enum store_action_kind kind, uint32_t domid, const char *path)
{
	struct store_action action = {.kind = kind, .domid = domid};

	strcpy(action.path, path);
	buf_append(&store->actions, &action, sizeof(action));
}

int store__release(struct request *request)
{
	struct store *store = request->store;
	struct purge purge = {.store = store};
	struct domain *domain;
	int rc = take_guest(request, &domain);

	if (rc < 0)
		return rc;
	purge.domid = domain->id;
	*domain = (struct domain){.id = domain->id, .target = domain->id, .nodes = domain->nodes};
	store__count_nodes(store, purge.domid, 0);
	for (size_t i = 0; i < store__domain_count(store); i++)
		if (store__domains(store)[i].target == purge.domid)
			store__domains(store)[i].target = store__domains(store)[i].id;
	for (struct store_client *client = store->clients; client; client = client->next) {
		if (client->domid == purge.domid) {
			store__reset(store, client);
			client->need = STORE_NEEDS_CLOSE;
		}
	}
	add_action(store, STORE_DETACH, purge.domid, "");
	purge.snapshot = tree_snapshot(&store->tree);
	tree_children(&purge.snapshot, NULL, purge_node, &purge);
	tree_drop(&purge.snapshot);
	buf_free(&purge.path);
	fire_special(store, SPECIAL_RELEASE);
	return 0;
}

int store__resume(struct request *request)
{
	struct domain *domain;
	int rc = take_guest(request, &domain);

	if (rc == 0)
		domain->shut_down = false;
	return rc;
}

int store__set_target(struct request *request)
{
	struct domain *domain, *target;
	const char *strings[2];
	int rc;

	if (xs_strings(&request->message, strings, 2) != 2)
		return -EINVAL;
	if ((rc = find_guest(request->store, strings[0], &domain)) < 0 ||
	    (rc = find_guest(request->store, strings[1], &target)) < 0)
		return rc;
	domain->target = target->id;
	return 0;
}

int store__is_introduced(struct request *request)
{
	const struct domain *domain;
	const char *text;
	uint32_t id;

	if (take_numbers(request, 1, &text, &id) < 0)
		return -EINVAL;
	domain = store__domain(request->store, id);
	return store__answer_text(request, !id || id == XS_DOMID_SELF || (domain && domain->introduced) ? "T" : "F");
}

int store__domain_path(struct request *request)
{
	char path[HOME_SIZE + 1];
	const char *text;
	uint32_t id;

	if (take_numbers(request, 1, &text, &id) < 0)
		return -EINVAL;
	snprintf(path, sizeof(path), "/local/domain/%u", id);
	return store__answer_text(request, path);
}

static int control_quota(struct request *request, const struct domain *domain)
{
	size_t watches = 0, transactions = 0;
	char text[128];

	for (const struct store_client *client = request->store->clients; client; client = client->next) {
		if (client->domid == domain->id) {
			watches += client->n_watches;
			transactions += client->n_transactions;
		}
	}
	snprintf(text, sizeof(text), "nodes: %u of %d\nwatches: %zu of %d\ntransactions: %zu of %d\n", domain->nodes,
		 LIMIT_XS_GUEST_NODES, watches, LIMIT_XS_GUEST_WATCHES, transactions, LIMIT_XS_GUEST_TRANSACTIONS);
	return store__answer_text(request, text);
}

int store__control(struct request *request)
{
	const char *words[3];
	struct domain *domain;
	int n = xs_strings(&request->message, words, 3), rc;

	if (n == 1 && !strcmp(words[0], "help"))
		return store__answer_text(request, "attach DOMID SOCKET\ncheck\nhelp\nquota DOMID\nshutdown DOMID\n");
	if (n == 1 && !strcmp(words[0], "check")) /* nothing is on disk, so nothing needs repair */
		return 0;
	if (n == 3 ? strcmp(words[0], "attach") : n != 2 || (strcmp(words[0], "quota") && strcmp(words[0], "shutdown")))
		return -EINVAL;
	if ((rc = find_guest(request->store, words[1], &domain)) < 0)
		return rc;
	if (!strcmp(words[0], "quota"))
		return control_quota(request, domain);
	if (n == 3) {
		if (words[2][0] != '/' || strlen(words[2]) >= STORE_SOCKET_PATH_SIZE)
			return -EINVAL;
		add_action(request->store, STORE_ATTACH, domain->id, words[2]);
	} else if (!domain->shut_down) {
		domain->shut_down = true;
		fire_special(request->store, SPECIAL_RELEASE);
	}
	return 0;
}
