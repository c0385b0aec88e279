/* Applies a change to the store or to the view of a transaction. */
#include <string.h>

#include "hypervisor/xenstore/core/xenstore_internal.h"

struct place store__find_place(const struct tree *tree, struct tree_path path)
{
	struct place place = {0};

	place.node = tree_nearest(tree, path, &place.len);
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

static void count(const struct account *account, uint32_t owner, long change)
{
	if (!account->transaction)
		store__count_nodes(account->store, owner, change);
	else if (owner == account->domid)
		account->transaction->grown += change;
}

static void count_removed(void *account, const struct tree_node *node)
{
	count(account, tree_owner(node), -1);
}

void store__apply(struct store *store, struct transaction *transaction, uint32_t domid, const struct change *change)
{
	struct account account = {store, transaction, domid};
	struct tree *tree = transaction ? &transaction->view : &store->tree;
	struct place place = store__find_place(tree, change->path);
	struct tree_contents before = tree_contents(place.node), after = before;
	uint32_t perms[PERMS_MAX];

	if (change->type == XS_RM) {
		tree_walk(tree, place.node, count_removed, &account);
	} else if (change->type == XS_SET_PERMS) {
		after.perms = memcpy(perms, change->data, change->size);
		after.n_perms = change->size / sizeof(*perms);
		count(&account, perms[0] >> PERM_BITS, 1);
		count(&account, tree_owner(place.node), -1);
	} else {
		after.value = change->data;
		after.value_len = change->size;
	}
	if (place.missing) {
		after.perms = memcpy(perms, before.perms, before.n_perms * sizeof(*perms));
		if (domid)
			perms[0] = domid << PERM_BITS | (perms[0] & (PERM_READ | PERM_WRITE));
		count(&account, perms[0] >> PERM_BITS, (long)place.missing);
		before = after;
	}
	/* Nobody sees an event before this step has ended, so they can be made while the old nodes still exist. */
	if (!transaction && change->type == XS_RM)
		store__fire_below(store, change->path);
	if (!transaction)
		store__fire(store, change->path, before, after);
	if (change->type == XS_RM)
		tree_remove(tree, change->path);
	else
		tree_put(tree, change->path, after);
}
