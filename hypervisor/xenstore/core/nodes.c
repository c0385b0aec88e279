/* The requests that read and change nodes. */
#include "hypervisor/xenstore/core/xenstore_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static const char perm_letters[] = "nrwb";

/* Finds the request's place, and checks a right there. A transaction relies on what it finds, even if that is
 * nothing. */
static int lookup_xs_node_checking_perms(struct request *request, unsigned right, struct place *ret)
{
	struct tree_path path = request->path;
	size_t end;

	*ret = xenstore__find_nearest_node(request->tree, path);
	if (!ret->node)
		return -ENOENT;
	end = ret->len;
	if (ret->missing) {
		xenstore__record_txn_read(request, ret->len, RELIES_ON_PERMS);
		for (end++; end < path.len && path.text[end] != '/';)
			end++;
	}
	xenstore__record_txn_read(request, end, RELIES_ON_NODE);
	return xenstore__has_permission(request->store, request->client->domid, tree_node_contents(ret->node), right)
		       ? 0
		       : -EACCES;
}

/* A guest learns that a node is missing only if it may read the nearest ancestor. */
static int lookup_existing_xs_node(struct request *request, unsigned right, const struct tree_node **ret)
{
	struct place place;
	int rc = lookup_xs_node_checking_perms(request, right, &place);

	*ret = place.node;
	if (!place.node || !place.missing)
		return rc;
	return xenstore__has_permission(request->store, request->client->domid, tree_node_contents(place.node),
					PERM_READ)
		       ? -ENOENT
		       : -EACCES;
}

int xenstore__read(struct request *request)
{
	const struct tree_node *node;
	int rc = lookup_existing_xs_node(request, PERM_READ, &node);

	return rc < 0 ? rc : xenstore__reply(request, tree_node_contents(node).value, node->value_len);
}

struct listing {
	char text[XS_PAYLOAD_MAX];
	size_t len;
	size_t skip; /* bytes of names that earlier parts had */
	bool full;
};

static void add_child_to_xs_listing(void *context, const struct tree_node *child)
{
	struct listing *listing = context;
	size_t size = child->name_len + 1u;

	if (listing->skip) {
		listing->skip -= size < listing->skip ? size : listing->skip;
	} else if (listing->full || size > sizeof(listing->text) - listing->len) {
		listing->full = true;
	} else {
		memcpy(listing->text + listing->len, tree_node_name(child), child->name_len);
		listing->len += size;
	}
}

int xenstore__list_directory(struct request *request)
{
	struct listing listing = {0};
	const struct tree_node *node;
	int rc = lookup_existing_xs_node(request, PERM_READ, &node);

	if (rc < 0)
		return rc;
	tree_visit_children(request->tree, node, add_child_to_xs_listing, &listing);
	return listing.full ? -E2BIG : xenstore__reply(request, listing.text, listing.len);
}

int xenstore__list_directory_part(struct request *request)
{
	struct listing listing = {0};
	const struct tree_node *node;
	const char *strings[2];
	uint32_t offset;
	int rc;

	if (xs_split_strings(&request->message, strings, 2) != 2 ||
	    !xenstore__parse_number(strings[1], UINT32_MAX, &offset))
		return -EINVAL;
	if ((rc = lookup_existing_xs_node(request, PERM_READ, &node)) < 0)
		return rc;
	listing.skip = offset;
	listing.len = (size_t)snprintf(listing.text, sizeof(listing.text), "%u", node->generation) + 1;
	tree_visit_children(request->tree, node, add_child_to_xs_listing, &listing);
	/* An empty name ends the list. If it does not fit, it is all that the next part has. */
	if (!listing.full && listing.len < sizeof(listing.text))
		listing.len++;
	return xenstore__reply(request, listing.text, listing.len);
}

int xenstore__get_perms(struct request *request)
{
	char text[XS_PAYLOAD_MAX + HOME_SIZE];
	const struct tree_node *node;
	size_t len = 0;
	int rc = lookup_existing_xs_node(request, PERM_READ, &node);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < node->n_perms && len <= XS_PAYLOAD_MAX; i++)
		len += 1 + (size_t)snprintf(text + len, sizeof(text) - len, "%c%u",
					    perm_letters[node->perms[i] & (PERM_READ | PERM_WRITE)],
					    node->perms[i] >> PERM_BITS);
	return len > XS_PAYLOAD_MAX ? -E2BIG : xenstore__reply(request, text, len);
}

static int log_and_apply_xs_change(struct request *request, enum xs_type type, const void *data, size_t size)
{
	struct change change = {type, request->path, data, size};

	xenstore__record_txn_change(request, &change);
	xenstore__apply_change(request->store, request->transaction, request->client->domid, &change);
	return 0;
}

static int write_xenstore_node(struct request *request, bool only_if_missing)
{
	const struct domain *guest = xenstore__find_domain(request->store, request->client->domid);
	long grown = request->transaction ? request->transaction->grown : 0;
	struct place place;
	int rc = lookup_xs_node_checking_perms(request, PERM_WRITE, &place);

	if (rc < 0 || (only_if_missing && !place.missing))
		return rc;
	if (guest && (request->rest_len > LIMIT_XS_GUEST_VALUE_BYTES ||
		      (place.missing && guest->nodes + grown + (long)place.missing > LIMIT_XS_GUEST_NODES)))
		return -ENOSPC;
	if (place.missing > 1 && (rc = xenstore__charge_txn_quota(request, place.missing - 1)) < 0)
		return rc;
	return log_and_apply_xs_change(request, XS_WRITE, request->rest, request->rest_len);
}

int xenstore__write(struct request *request)
{
	return write_xenstore_node(request, false);
}

int xenstore__mkdir(struct request *request)
{
	return write_xenstore_node(request, true);
}

int xenstore__rm(struct request *request)
{
	const struct tree_node *node;
	int rc;

	if (!request->path.len)
		return -EINVAL;
	rc = lookup_existing_xs_node(request, PERM_WRITE, &node);
	if (rc == -ENOENT && xenstore__find_nearest_node(request->tree, request->path).missing == 1)
		return 0;
	if (rc < 0)
		return rc;
	xenstore__record_txn_read(request, request->path.len, RELIES_ON_SUBTREE);
	return log_and_apply_xs_change(request, XS_RM, NULL, 0);
}

/* Returns the number of entries, or -EINVAL. The last one may lack its NUL. */
static int parse_xenstore_perms(const struct request *request, uint32_t perms[PERMS_MAX])
{
	char text[XS_PAYLOAD_MAX];
	int n = 0;

	*(char *)mempcpy(text, request->rest, request->rest_len) = '\0';
	for (const char *entry = text; entry < text + request->rest_len; entry += strlen(entry) + 1) {
		const char *letter = *entry ? strchr(perm_letters, *entry) : NULL;
		uint32_t domid;

		if (!letter || !xenstore__parse_number(entry + 1, XS_DOMID_MAX, &domid))
			return -EINVAL;
		perms[n++] = domid << PERM_BITS | (uint32_t)(letter - perm_letters);
	}
	return n ? n : -EINVAL;
}

int xenstore__set_perms(struct request *request)
{
	uint32_t perms[PERMS_MAX], domid = request->client->domid;
	const struct tree_node *node;
	int n = parse_xenstore_perms(request, perms), rc;

	if (n < 0)
		return n;
	if ((rc = lookup_existing_xs_node(request, PERM_WRITE, &node)) < 0)
		return rc;
	if (!xenstore__is_privileged_over(request->store, domid, tree_node_owner_domid(node)))
		return -EACCES;
	if (domid && perms[0] >> PERM_BITS != tree_node_owner_domid(node))
		return -EPERM;
	if (domid && n > LIMIT_XS_GUEST_PERMS)
		return -ENOSPC;
	return log_and_apply_xs_change(request, XS_SET_PERMS, perms, (size_t)n * sizeof(*perms));
}
