/* The requests that introduce and release domains, and CONTROL. */
#include "hypervisor/xenstore/core/xenstore_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static void fire_special_xs_watch(struct store *store, struct tree_path path)
{
	struct tree_contents node = tree_node_contents(tree_find_by_path(&store->tree, path));

	xenstore__fire_watches(store, path, node, node);
}

/* Reads a payload of exactly n numbers, of which the first is a domain's id. */
static int parse_xs_numeric_args(const struct request *request, int n, const char **strings, uint32_t *domid)
{
	if (xs_split_strings(&request->message, strings, (size_t)n) != n ||
	    !xenstore__parse_number(strings[0], XS_DOMID_MAX, domid))
		return -EINVAL;
	return 0;
}

static int find_xs_guest_by_domid(const struct store *store, const char *text, struct domain **ret)
{
	uint32_t id;

	if (!xenstore__parse_number(text, XS_DOMID_MAX, &id) || !id)
		return -EINVAL;
	*ret = xenstore__find_domain(store, id);
	return *ret && (*ret)->introduced ? 0 : -ENOENT;
}

/* Finds the guest that is the request's only argument. */
static int parse_xs_guest_domid_arg(const struct request *request, struct domain **ret)
{
	const char *text;

	return xs_split_strings(&request->message, &text, 1) == 1 ? find_xs_guest_by_domid(request->store, text, ret)
								  : -EINVAL;
}

int xenstore__introduce_domain(struct request *request)
{
	const char *strings[3];
	struct domain *domain;
	uint32_t id;

	if (parse_xs_numeric_args(request, 3, strings, &id) < 0 || !id)
		return -EINVAL;
	domain = xenstore__find_or_add_domain(request->store, id);
	if (!domain->introduced) {
		domain->introduced = true;
		fire_special_xs_watch(request->store, SPECIAL_INTRODUCE);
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

static void remove_domain_from_xs_perms(struct purge *purge, const struct tree_node *node, struct tree_path path)
{
	struct tree_contents contents = tree_node_contents(node);
	uint32_t perms[PERMS_MAX];

	contents.perms = perms;
	contents.n_perms = 1;
	perms[0] = node->perms[0];
	if (tree_node_owner_domid(node) == purge->domid) { /* the root or a special node: domain 0 gets it back */
		perms[0] &= PERM_READ | PERM_WRITE;
		xenstore__charge_node_quota(purge->store, purge->domid, -1);
	}
	for (size_t i = 1; i < node->n_perms; i++)
		if (node->perms[i] >> PERM_BITS != purge->domid)
			perms[contents.n_perms++] = node->perms[i];
	tree_put_node(&purge->store->tree, path, contents);
}

static void purge_domain_from_xs_subtree(void *context, const struct tree_node *node)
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
	buf_append(&purge->path, tree_node_name(node), node->name_len);
	path = (struct tree_path){buf_str(&purge->path), purge->path.len};
	if (below_top && tree_node_owner_domid(node) == purge->domid) {
		xenstore__apply_change(purge->store, NULL, 0, &(struct change){.type = XS_RM, .path = path});
	} else {
		if (named)
			remove_domain_from_xs_perms(purge, node, path);
		purge->below_top = true;
		tree_visit_children(&purge->snapshot, node, purge_domain_from_xs_subtree, purge);
		purge->below_top = below_top;
	}
	purge->path.len = parent_len;
}

static void queue_xenstore_action(struct store *store, enum store_action_kind kind, uint32_t domid, const char *path)
{
	struct store_action action = {.kind = kind, .domid = domid};

	strcpy(action.path, path);
	buf_append(&store->actions, &action, sizeof(action));
}

int xenstore__release_domain(struct request *request)
{
	struct store *store = request->store;
	struct purge purge = {.store = store};
	struct domain *domain;
	int rc = parse_xs_guest_domid_arg(request, &domain);

	if (rc < 0)
		return rc;
	purge.domid = domain->id;
	*domain = (struct domain){.id = domain->id, .target = domain->id, .nodes = domain->nodes};
	xenstore__charge_node_quota(store, purge.domid, 0);
	for (size_t i = 0; i < xenstore__domain_count(store); i++)
		if (xenstore__domain_table(store)[i].target == purge.domid)
			xenstore__domain_table(store)[i].target = xenstore__domain_table(store)[i].id;
	for (struct store_client *client = store->clients; client; client = client->next) {
		if (client->domid == purge.domid) {
			xenstore__reset_client(store, client);
			client->need = STORE_NEEDS_CLOSE;
		}
	}
	queue_xenstore_action(store, STORE_DETACH, purge.domid, "");
	purge.snapshot = tree_cow_snapshot(&store->tree);
	tree_visit_children(&purge.snapshot, NULL, purge_domain_from_xs_subtree, &purge);
	tree_release_all_nodes(&purge.snapshot);
	buf_free(&purge.path);
	fire_special_xs_watch(store, SPECIAL_RELEASE);
	return 0;
}

int xenstore__resume_domain(struct request *request)
{
	struct domain *domain;
	int rc = parse_xs_guest_domid_arg(request, &domain);

	if (rc == 0)
		domain->shut_down = false;
	return rc;
}

int xenstore__set_target(struct request *request)
{
	struct domain *domain, *target;
	const char *strings[2];
	int rc;

	if (xs_split_strings(&request->message, strings, 2) != 2)
		return -EINVAL;
	if ((rc = find_xs_guest_by_domid(request->store, strings[0], &domain)) < 0 ||
	    (rc = find_xs_guest_by_domid(request->store, strings[1], &target)) < 0)
		return rc;
	domain->target = target->id;
	return 0;
}

int xenstore__reply_is_introduced(struct request *request)
{
	const struct domain *domain;
	const char *text;
	uint32_t id;

	if (parse_xs_numeric_args(request, 1, &text, &id) < 0)
		return -EINVAL;
	domain = xenstore__find_domain(request->store, id);
	return xenstore__reply_text(request, !id || id == XS_DOMID_SELF || (domain && domain->introduced) ? "T" : "F");
}

int xenstore__reply_domain_path(struct request *request)
{
	char path[HOME_SIZE + 1];
	const char *text;
	uint32_t id;

	if (parse_xs_numeric_args(request, 1, &text, &id) < 0)
		return -EINVAL;
	snprintf(path, sizeof(path), "/local/domain/%u", id);
	return xenstore__reply_text(request, path);
}

static int reply_with_xs_quota_usage(struct request *request, const struct domain *domain)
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
	return xenstore__reply_text(request, text);
}

int xenstore__handle_control(struct request *request)
{
	const char *args[3];
	struct domain *domain;
	int n = xs_split_strings(&request->message, args, 3), rc;

	if (n == 1 && !strcmp(args[0], "help"))
		return xenstore__reply_text(request, "attach DOMID SOCKET\ncheck\nhelp\nquota DOMID\nshutdown DOMID\n");
	if (n == 1 && !strcmp(args[0], "check")) /* nothing is on disk, so nothing needs repair */
		return 0;
	if (n == 3 ? strcmp(args[0], "attach") : n != 2 || (strcmp(args[0], "quota") && strcmp(args[0], "shutdown")))
		return -EINVAL;
	if ((rc = find_xs_guest_by_domid(request->store, args[1], &domain)) < 0)
		return rc;
	if (!strcmp(args[0], "quota"))
		return reply_with_xs_quota_usage(request, domain);
	if (n == 3) {
		if (args[2][0] != '/' || strlen(args[2]) >= STORE_SOCKET_PATH_SIZE)
			return -EINVAL;
		queue_xenstore_action(request->store, STORE_ATTACH, domain->id, args[2]);
	} else if (!domain->shut_down) {
		domain->shut_down = true;
		fire_special_xs_watch(request->store, SPECIAL_RELEASE);
	}
	return 0;
}
