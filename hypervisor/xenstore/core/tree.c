#include "hypervisor/xenstore/core/tree.h"

#include <assert.h>
#include <string.h>

static struct tree_node *at(const struct tree *tree, uint32_t handle)
{
	return cells_at(&tree->forest->cells, handle);
}

static size_t size_of(const struct tree_node *node)
{
	return sizeof(*node) + node->n_perms * sizeof(*node->perms) + node->name_len + node->value_len;
}

static struct tree_path name_of(const struct tree_node *node)
{
	return (struct tree_path){tree_name(node), node->name_len};
}

/* Returns the name that begins at an offset of the path. */
static struct tree_path name_at(struct tree_path path, size_t start)
{
	size_t end = start;

	while (end < path.len && path.text[end] != '/')
		end++;
	return (struct tree_path){path.text + start, end - start};
}

int tree_compare(struct tree_path a, struct tree_path b)
{
	int order = memcmp(a.text, b.text, a.len < b.len ? a.len : b.len);

	return order ? order : (a.len > b.len) - (a.len < b.len);
}

static uint64_t priority(const struct tree *tree, uint32_t handle)
{
	struct tree_path name = name_of(at(tree, handle));
	uint64_t hash = tree->forest->seed;

	for (size_t i = 0; i < name.len; i++) {
		hash = (hash ^ (uint8_t)name.text[i]) * 0x9e3779b97f4a7c15u;
		hash ^= hash >> 29;
	}
	return hash * 0x9e3779b97f4a7c15u;
}

static void hold(const struct tree *tree, uint32_t handle)
{
	if (handle)
		at(tree, handle)->refs++;
}

static void hold_links(const struct tree *tree, const struct tree_node *node)
{
	hold(tree, node->left);
	hold(tree, node->right);
	hold(tree, node->children);
}

static void release(const struct tree *tree, uint32_t handle)
{
	while (handle && !--at(tree, handle)->refs) {
		struct tree_node node = *at(tree, handle);

		cells_give(&tree->forest->cells, handle, size_of(&node));
		release(tree, node.left);
		release(tree, node.right);
		handle = node.children;
	}
}

/* Returns the node of a link for changing: a copy, if another tree has it, too. */
static struct tree_node *unshare(struct tree *tree, uint32_t *link)
{
	struct tree_node *node = at(tree, *link), *copy;

	if (node->refs == 1)
		return node;
	*link = cells_take(&tree->forest->cells, size_of(node));
	copy = memcpy(at(tree, *link), node, size_of(node));
	copy->refs = 1;
	node->refs--;
	hold_links(tree, copy);
	return copy;
}

struct tree tree_snapshot(const struct tree *tree)
{
	hold(tree, tree->top);
	return *tree;
}

void tree_drop(struct tree *tree)
{
	release(tree, tree->top);
	tree->top = 0;
	tree->bytes = 0;
}

const struct tree_node *tree_nearest(const struct tree *tree, struct tree_path path, size_t *found_len)
{
	const struct tree_node *found = NULL;
	struct tree_path name = name_at(path, 0);

	*found_len = 0;
	for (uint32_t handle = tree->top; handle;) {
		const struct tree_node *node = at(tree, handle);
		int order = tree_compare(name, name_of(node));

		if (order) {
			handle = order < 0 ? node->left : node->right;
			continue;
		}
		found = node;
		*found_len = (size_t)(name.text - path.text) + name.len;
		if (*found_len == path.len)
			break;
		name = name_at(path, *found_len + 1);
		handle = node->children;
	}
	return found;
}

const struct tree_node *tree_find(const struct tree *tree, struct tree_path path)
{
	size_t found_len;
	const struct tree_node *node = tree_nearest(tree, path, &found_len);

	return found_len == path.len ? node : NULL;
}

/* Returns the link to a name among siblings, or an empty link. It unshares the nodes on the way. */
static uint32_t *seek(struct tree *tree, uint32_t *link, struct tree_path name)
{
	int order;

	while (*link && (order = tree_compare(name, name_of(at(tree, *link))))) {
		struct tree_node *node = unshare(tree, link);

		link = order < 0 ? &node->left : &node->right;
	}
	return link;
}

static uint32_t make(struct tree *tree, struct tree_path name, struct tree_contents contents)
{
	struct tree_node head = {.generation = tree->forest->generation,
				 .refs = 1,
				 .n_perms = contents.n_perms,
				 .name_len = (uint16_t)name.len,
				 .value_len = (uint16_t)contents.value_len};
	uint32_t handle = cells_take(&tree->forest->cells, size_of(&head));
	char *to = mempcpy(at(tree, handle), &head, sizeof(head));

	to = mempcpy(to, contents.perms, contents.n_perms * sizeof(*contents.perms));
	to = mempcpy(to, name.text, name.len);
	if (contents.value_len)
		memcpy(to, contents.value, contents.value_len);
	tree->bytes += size_of(&head);
	return handle;
}

/* Adds a new node to its siblings: it goes where its priority belongs, and splits what was there. */
static void insert(struct tree *tree, uint32_t *link, uint32_t handle)
{
	struct tree_node *fresh = at(tree, handle);
	uint32_t *less = &fresh->left, *more = &fresh->right, rest;
	uint64_t rank = priority(tree, handle);

	while (*link && priority(tree, *link) > rank) {
		struct tree_node *node = unshare(tree, link);

		link = tree_compare(name_of(fresh), name_of(node)) < 0 ? &node->left : &node->right;
	}
	for (rest = *link, *link = handle; rest;) {
		struct tree_node *node = unshare(tree, &rest);

		if (tree_compare(name_of(node), name_of(fresh)) < 0) {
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

static void replace(struct tree *tree, uint32_t *link, struct tree_contents contents)
{
	uint32_t former = *link;
	const struct tree_node *old = at(tree, former);
	struct tree_node *node;

	*link = make(tree, name_of(old), contents);
	node = at(tree, *link);
	node->left = old->left;
	node->right = old->right;
	node->children = old->children;
	hold_links(tree, node);
	tree->bytes -= size_of(old);
	release(tree, former);
}

void tree_put(struct tree *tree, struct tree_path path, struct tree_contents contents)
{
	struct tree_contents empty = {.perms = contents.perms, .n_perms = contents.n_perms};
	struct tree_node *parent = NULL;

	tree->forest->generation++;
	for (size_t start = 0; start <= path.len;) {
		struct tree_path name = name_at(path, start);
		uint32_t *siblings = parent ? &parent->children : &tree->top, *link = seek(tree, siblings, name);
		bool last = start + name.len == path.len;

		if (!*link) {
			uint32_t handle = make(tree, name, last ? contents : empty);

			insert(tree, siblings, handle);
			if (parent)
				parent->generation = tree->forest->generation;
			parent = at(tree, handle);
		} else if (last) {
			replace(tree, link, contents);
		} else {
			parent = unshare(tree, link);
		}
		start += name.len + 1;
	}
}

/* Joins two treaps at a link; all names in less come before those in more. */
static void join(struct tree *tree, uint32_t *link, uint32_t less, uint32_t more)
{
	while (less && more) {
		if (priority(tree, less) > priority(tree, more)) {
			*link = less;
			link = &unshare(tree, link)->right;
			less = *link;
		} else {
			*link = more;
			link = &unshare(tree, link)->left;
			more = *link;
		}
	}
	*link = less ? less : more;
}

static void subtract_size(void *bytes, const struct tree_node *node)
{
	*(size_t *)bytes -= size_of(node);
}

void tree_remove(struct tree *tree, struct tree_path path)
{
	struct tree_node *parent = NULL, *node = NULL;
	uint32_t *link = NULL, handle;

	for (size_t start = 0; start <= path.len;) {
		struct tree_path name = name_at(path, start);

		parent = node;
		link = seek(tree, parent ? &parent->children : &tree->top, name);
		assert(*link);
		node = unshare(tree, link);
		start += name.len + 1;
	}
	assert(parent);
	parent->generation = ++tree->forest->generation;
	tree_walk(tree, node, subtract_size, &tree->bytes);
	handle = *link;
	join(tree, link, node->left, node->right);
	node->left = node->right = 0;
	release(tree, handle);
}

static void visit_siblings(const struct tree *tree, uint32_t handle, bool deep, tree_visitor *visit, void *context)
{
	while (handle) {
		const struct tree_node *node = at(tree, handle);

		visit_siblings(tree, node->left, deep, visit, context);
		visit(context, node);
		if (deep)
			visit_siblings(tree, node->children, deep, visit, context);
		handle = node->right;
	}
}

void tree_children(const struct tree *tree, const struct tree_node *node, tree_visitor *visit, void *context)
{
	visit_siblings(tree, node ? node->children : tree->top, false, visit, context);
}

void tree_walk(const struct tree *tree, const struct tree_node *node, tree_visitor *visit, void *context)
{
	visit(context, node);
	visit_siblings(tree, node->children, true, visit, context);
}
