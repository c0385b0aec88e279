/* Applies a change to the store or to the view of a transaction. */
#include <string.h>

#include "hypervisor/xenstore/core/xenstore_internal.h"

struct place xenstore__find_nearest_node(const struct tree *tree, struct tree_path path)
{
	struct place place = {0};

	place.node = tree_find_node_or_ancestor(tree, path, &place.len);
	for (size_t i = place.len; i < path.len; i++)
		place.missing += path.text[i] == '/';
	return place;
}

/* Whom the nodes count for that a change creates and removes. */
struct account {
	struct store *store;
	struct transaction *transaction;
	uint32_t domid;
};

static void charge_xs_node_quota(const struct account *account, uint32_t owner, long change)
{
	if (!account->transaction)
		xenstore__charge_node_quota(account->store, owner, change);
	else if (owner == account->domid)
		account->transaction->grown += change;
}

static void refund_xs_node_quota(void *account, const struct tree_node *node)
{
	charge_xs_node_quota(account, tree_node_owner_domid(node), -1);
}

void xenstore__apply_change(struct store *store, struct transaction *transaction, uint32_t domid,
			    const struct change *change)
{
	struct account account = {store, transaction, domid};
	struct tree *tree = transaction ? &transaction->view : &store->tree;
	struct place place = xenstore__find_nearest_node(tree, change->path);
	struct tree_contents before = tree_node_contents(place.node), after = before;
	uint32_t perms[PERMS_MAX];

	if (change->type == XS_RM) {
		tree_walk(tree, place.node, refund_xs_node_quota, &account);
	} else if (change->type == XS_SET_PERMS) {
		after.perms = memcpy(perms, change->data, change->size);
		after.n_perms = change->size / sizeof(*perms);
		charge_xs_node_quota(&account, perms[0] >> PERM_BITS, 1);
		charge_xs_node_quota(&account, tree_node_owner_domid(place.node), -1);
	} else {
		after.value = change->data;
		after.value_len = change->size;
	}
	if (place.missing) {
		after.perms = memcpy(perms, before.perms, before.n_perms * sizeof(*perms));
		if (domid)
			perms[0] = domid << PERM_BITS | (perms[0] & (PERM_READ | PERM_WRITE));
		charge_xs_node_quota(&account, perms[0] >> PERM_BITS, (long)place.missing);
		before = after;
	}
	/* Nobody sees an event before this step has ended, so they can be made while the old nodes still exist. */
	if (!transaction && change->type == XS_RM)
		xenstore__fire_subtree_watches(store, change->path);
	if (!transaction)
		xenstore__fire_watches(store, change->path, before, after);
	if (change->type == XS_RM)
		tree_remove_subtree(tree, change->path);
	else
		tree_put_node(tree, change->path, after);
}
