#include "hypervisor/xenstore/core/tree.h"

#include <assert.h>
#include <string.h>

static struct tree_node *xs_node_at(const struct tree *tree, uint32_t handle)
{
	return cells_handle_to_pointer(&tree->forest->cells, handle);
}

static size_t xs_node_size(const struct tree_node *node)
{
	return sizeof(*node) + node->n_perms * sizeof(*node->perms) + node->name_len + node->value_len;
}

static struct tree_path xs_node_name(const struct tree_node *node)
{
	return (struct tree_path){tree_node_name(node), node->name_len};
}

/* Returns the name that begins at an offset of the path. */
static struct tree_path path_component_at(struct tree_path path, size_t start)
{
	size_t end = start;

	while (end < path.len && path.text[end] != '/')
		end++;
	return (struct tree_path){path.text + start, end - start};
}

int tree_compare_names(struct tree_path a, struct tree_path b)
{
	int order = memcmp(a.text, b.text, a.len < b.len ? a.len : b.len);

	return order ? order : (a.len > b.len) - (a.len < b.len);
}

static uint64_t treap_priority(const struct tree *tree, uint32_t handle)
{
	struct tree_path name = xs_node_name(xs_node_at(tree, handle));
	uint64_t hash = tree->forest->seed;

	for (size_t i = 0; i < name.len; i++) {
		hash = (hash ^ (uint8_t)name.text[i]) * 0x9e3779b97f4a7c15u;
		hash ^= hash >> 29;
	}
	return hash * 0x9e3779b97f4a7c15u;
}

static void xs_node_ref(const struct tree *tree, uint32_t handle)
{
	if (handle)
		xs_node_at(tree, handle)->refs++;
}

static void ref_linked_xs_nodes(const struct tree *tree, const struct tree_node *node)
{
	xs_node_ref(tree, node->left);
	xs_node_ref(tree, node->right);
	xs_node_ref(tree, node->children);
}

static void xs_node_unref(const struct tree *tree, uint32_t handle)
{
	while (handle && !--xs_node_at(tree, handle)->refs) {
		struct tree_node node = *xs_node_at(tree, handle);

		cells_free_memory(&tree->forest->cells, handle, xs_node_size(&node));
		xs_node_unref(tree, node.left);
		xs_node_unref(tree, node.right);
		handle = node.children;
	}
}

/* Returns the node of a link for changing: a copy, if another tree has it, too. */
static struct tree_node *copy_xs_node_on_write(struct tree *tree, uint32_t *link)
{
	struct tree_node *node = xs_node_at(tree, *link), *copy;

	if (node->refs == 1)
		return node;
	*link = cells_alloc_memory(&tree->forest->cells, xs_node_size(node));
	copy = memcpy(xs_node_at(tree, *link), node, xs_node_size(node));
	copy->refs = 1;
	node->refs--;
	ref_linked_xs_nodes(tree, copy);
	return copy;
}

struct tree tree_cow_snapshot(const struct tree *tree)
{
	xs_node_ref(tree, tree->top);
	return *tree;
}

void tree_release_all_nodes(struct tree *tree)
{
	xs_node_unref(tree, tree->top);
	tree->top = 0;
	tree->bytes = 0;
}

const struct tree_node *tree_find_node_or_ancestor(const struct tree *tree, struct tree_path path, size_t *found_len)
{
	const struct tree_node *found = NULL;
	struct tree_path name = path_component_at(path, 0);

	*found_len = 0;
	for (uint32_t handle = tree->top; handle;) {
		const struct tree_node *node = xs_node_at(tree, handle);
		int order = tree_compare_names(name, xs_node_name(node));

		if (order) {
			handle = order < 0 ? node->left : node->right;
			continue;
		}
		found = node;
		*found_len = (size_t)(name.text - path.text) + name.len;
		if (*found_len == path.len)
			break;
		name = path_component_at(path, *found_len + 1);
		handle = node->children;
	}
	return found;
}

const struct tree_node *tree_find_by_path(const struct tree *tree, struct tree_path path)
{
	size_t found_len;
	const struct tree_node *node = tree_find_node_or_ancestor(tree, path, &found_len);

	return found_len == path.len ? node : NULL;
}

/* Returns the link to a name among siblings, or an empty link. It unshares the nodes on the way. */
static uint32_t *treap_find_slot_by_name(struct tree *tree, uint32_t *link, struct tree_path name)
{
	int order;

	while (*link && (order = tree_compare_names(name, xs_node_name(xs_node_at(tree, *link))))) {
		struct tree_node *node = copy_xs_node_on_write(tree, link);

		link = order < 0 ? &node->left : &node->right;
	}
	return link;
}

static uint32_t alloc_xenstore_node(struct tree *tree, struct tree_path name, struct tree_contents contents)
{
	struct tree_node head = {.generation = tree->forest->generation,
				 .refs = 1,
				 .n_perms = contents.n_perms,
				 .name_len = (uint16_t)name.len,
				 .value_len = (uint16_t)contents.value_len};
	uint32_t handle = cells_alloc_memory(&tree->forest->cells, xs_node_size(&head));
	char *to = mempcpy(xs_node_at(tree, handle), &head, sizeof(head));

	to = mempcpy(to, contents.perms, contents.n_perms * sizeof(*contents.perms));
	to = mempcpy(to, name.text, name.len);
	if (contents.value_len)
		memcpy(to, contents.value, contents.value_len);
	tree->bytes += xs_node_size(&head);
	return handle;
}

/* Adds a new node to its siblings: it goes where its priority belongs, and splits what was there. */
static void treap_insert(struct tree *tree, uint32_t *link, uint32_t handle)
{
	struct tree_node *fresh = xs_node_at(tree, handle);
	uint32_t *less = &fresh->left, *more = &fresh->right, rest;
	uint64_t rank = treap_priority(tree, handle);

	while (*link && treap_priority(tree, *link) > rank) {
		struct tree_node *node = copy_xs_node_on_write(tree, link);

		link = tree_compare_names(xs_node_name(fresh), xs_node_name(node)) < 0 ? &node->left : &node->right;
	}
	for (rest = *link, *link = handle; rest;) {
		struct tree_node *node = copy_xs_node_on_write(tree, &rest);

		if (tree_compare_names(xs_node_name(node), xs_node_name(fresh)) < 0) {
			*less = rest;
			less = &node->right;
			rest = node->right;
		} else {
			*more = rest;
			more = &node->left;
			rest = node->left;
		}
	}
	*less = *more = 0;
}

static void replace_xenstore_node(struct tree *tree, uint32_t *link, struct tree_contents contents)
{
	uint32_t former = *link;
	const struct tree_node *old = xs_node_at(tree, former);
	struct tree_node *node;

	*link = alloc_xenstore_node(tree, xs_node_name(old), contents);
	node = xs_node_at(tree, *link);
	node->left = old->left;
	node->right = old->right;
	node->children = old->children;
	ref_linked_xs_nodes(tree, node);
	tree->bytes -= xs_node_size(old);
	xs_node_unref(tree, former);
}

void tree_put_node(struct tree *tree, struct tree_path path, struct tree_contents contents)
{
	struct tree_contents empty = {.perms = contents.perms, .n_perms = contents.n_perms};
	struct tree_node *parent = NULL;

	tree->forest->generation++;
	for (size_t start = 0; start <= path.len;) {
		struct tree_path name = path_component_at(path, start);
		uint32_t *siblings = parent ? &parent->children : &tree->top,
			 *link = treap_find_slot_by_name(tree, siblings, name);
		bool last = start + name.len == path.len;

		if (!*link) {
			uint32_t handle = alloc_xenstore_node(tree, name, last ? contents : empty);

			treap_insert(tree, siblings, handle);
			if (parent)
				parent->generation = tree->forest->generation;
			parent = xs_node_at(tree, handle);
		} else if (last) {
			replace_xenstore_node(tree, link, contents);
		} else {
			parent = copy_xs_node_on_write(tree, link);
		}
		start += name.len + 1;
	}
}

/* Joins two treaps at a link; all names in less come before those in more. */
static void treap_join(struct tree *tree, uint32_t *link, uint32_t less, uint32_t more)
{
	while (less && more) {
		if (treap_priority(tree, less) > treap_priority(tree, more)) {
			*link = less;
			link = &copy_xs_node_on_write(tree, link)->right;
			less = *link;
		} else {
			*link = more;
			link = &copy_xs_node_on_write(tree, link)->left;
			more = *link;
		}
	}
	*link = less ? less : more;
}

static void subtract_xs_node_size(void *bytes, const struct tree_node *node)
{
	*(size_t *)bytes -= xs_node_size(node);
}

void tree_remove_subtree(struct tree *tree, struct tree_path path)
{
	struct tree_node *parent = NULL, *node = NULL;
	uint32_t *link = NULL, handle;

	for (size_t start = 0; start <= path.len;) {
		struct tree_path name = path_component_at(path, start);

		parent = node;
		link = treap_find_slot_by_name(tree, parent ? &parent->children : &tree->top, name);
		assert(*link);
		node = copy_xs_node_on_write(tree, link);
		start += name.len + 1;
	}
	assert(parent);
	parent->generation = ++tree->forest->generation;
	tree_walk(tree, node, subtract_xs_node_size, &tree->bytes);
	handle = *link;
	treap_join(tree, link, node->left, node->right);
	node->left = node->right = 0;
	xs_node_unref(tree, handle);
}

static void treap_visit_in_order(const struct tree *tree, uint32_t handle, bool deep, tree_visitor *visit,
				 void *context)
{
	while (handle) {
		const struct tree_node *node = xs_node_at(tree, handle);

		treap_visit_in_order(tree, node->left, deep, visit, context);
		visit(context, node);
		if (deep)
			treap_visit_in_order(tree, node->children, deep, visit, context);
		handle = node->right;
	}
}

void tree_visit_children(const struct tree *tree, const struct tree_node *node, tree_visitor *visit, void *context)
{
	treap_visit_in_order(tree, node ? node->children : tree->top, false, visit, context);
}

void tree_walk(const struct tree *tree, const struct tree_node *node, tree_visitor *visit, void *context)
{
	visit(context, node);
	treap_visit_in_order(tree, node->children, true, visit, context);
}
