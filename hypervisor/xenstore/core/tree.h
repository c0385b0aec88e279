/* The tree of nodes, with snapshots that cost nothing to take.
 *
 * Trees share their nodes. A change copies the shared nodes on the way to its place, and alters the others where they
 * are. The children of a node form a treap (Seidel and Aragon, 1996) ordered by name, so that way stays short in a
 * directory of thousands.
 *
 * A path is names with slashes between them. The root's name is empty: "/" is the path of length 0, and "/a" is its
 * child. Special nodes such as "@releaseDomain" are siblings of the root. */
#pragma once

#include "hypervisor/xenstore/core/cells.h"

/* An entry of a list of permissions is a domain's id, shifted, and these bits. */
enum { PERM_READ = 1, PERM_WRITE = 2, PERM_BITS = 2 };

struct tree_path {
	const char *text; /* without a NUL */
	size_t len;
};

/* A pointer to a node is valid until a tree that has it is changed or dropped. */
struct tree_node {
	uint32_t left, right, children;
	uint32_t generation; /* changes when the node is written, and when a child comes or goes */
	uint32_t refs : 21, n_perms : 11;
	uint16_t name_len, value_len;
	uint32_t perms[]; /* the name and the value follow */
};

struct tree_contents {
	const uint32_t *perms;
	size_t n_perms;
	const char *value;
	size_t value_len;
};

/* What a tree and its snapshots have in common. */
struct tree_forest {
	struct cells cells;
	uint64_t seed; /* unknown to guests, so that they cannot choose names that unbalance a treap */
	uint32_t generation;
};

struct tree {
	struct tree_forest *forest;
	uint32_t top;
	size_t bytes; /* of its nodes, shared or not */
};

typedef void tree_visitor(void *context, const struct tree_node *node);

static inline const char *tree_node_name(const struct tree_node *node)
{
	return (const char *)(node->perms + node->n_perms);
}

static inline struct tree_contents tree_node_contents(const struct tree_node *node)
{
	return (struct tree_contents){node->perms, node->n_perms, tree_node_name(node) + node->name_len,
				      node->value_len};
}

static inline uint32_t tree_node_owner_domid(const struct tree_node *node)
{
	return node->perms[0] >> PERM_BITS;
}

/* Returns a copy that later changes of either tree do not affect. Drop it with tree_release_all_nodes(). */
struct tree tree_cow_snapshot(const struct tree *tree);
/* Empties a tree. */
void tree_release_all_nodes(struct tree *tree);
/* Returns the node at path, or else its nearest ancestor, or NULL. *found_len is the length of that node's path. */
const struct tree_node *tree_find_node_or_ancestor(const struct tree *tree, struct tree_path path, size_t *found_len);
/* Returns the node at path, or NULL. */
const struct tree_node *tree_find_by_path(const struct tree *tree, struct tree_path path);
/* Creates or replaces a node. Missing parents get the same permissions and no value. The contents may point into the
 * node that is replaced, or into an ancestor. */
void tree_put_node(struct tree *tree, struct tree_path path, struct tree_contents contents);
/* Removes a node, which must exist, and all below it. */
void tree_remove_subtree(struct tree *tree, struct tree_path path);
/* Visits the children of a node in the order of their names; those of NULL are the root and the special nodes. */
void tree_visit_children(const struct tree *tree, const struct tree_node *node, tree_visitor *visit, void *context);
/* Visits a node and all below it. */
void tree_walk(const struct tree *tree, const struct tree_node *node, tree_visitor *visit, void *context);
/* Orders texts by their bytes, as memcmp() does; a text comes before the longer ones that begin with it. Cannot
 * fail. */
int tree_compare_names(struct tree_path a, struct tree_path b);
