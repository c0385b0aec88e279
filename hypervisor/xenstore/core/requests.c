/* The table of requests, and the checks that they have in common. */
#include "lib/base/cleanup.h"
#include "hypervisor/xenstore/core/xenstore_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum {
	HAS_PATH = 1 << 0,
	ONLY_PATH = 1 << 1,	 /* nothing follows the path */
	IN_TRANSACTION = 1 << 2, /* tx_id counts */
	SPECIAL_PATH = 1 << 3,	 /* the path may begin with @ */
	HOST_ONLY = 1 << 4,
	ON_NODE = HAS_PATH | IN_TRANSACTION,
};

static int handle_xs_reset_watches(struct request *request)
{
	xenstore__reset_client(request->store, request->client);
	return 0;
}

static const struct {
	int (*handle)(struct request *request);
	unsigned flags;
} kinds[] = {
	[XS_CONTROL] = {xenstore__handle_control, HOST_ONLY},
	[XS_DIRECTORY] = {xenstore__list_directory, ON_NODE | ONLY_PATH},
	[XS_READ] = {xenstore__read, ON_NODE | ONLY_PATH},
	[XS_GET_PERMS] = {xenstore__get_perms, ON_NODE | ONLY_PATH | SPECIAL_PATH},
	[XS_WATCH] = {xenstore__watch, HAS_PATH | SPECIAL_PATH},
	[XS_UNWATCH] = {xenstore__unwatch, HAS_PATH | SPECIAL_PATH},
	[XS_TRANSACTION_START] = {xenstore__transaction_start, IN_TRANSACTION},
	[XS_TRANSACTION_END] = {xenstore__transaction_end, IN_TRANSACTION},
	[XS_INTRODUCE] = {xenstore__introduce_domain, HOST_ONLY},
	[XS_RELEASE] = {xenstore__release_domain, HOST_ONLY},
	[XS_GET_DOMAIN_PATH] = {xenstore__reply_domain_path, 0},
	[XS_WRITE] = {xenstore__write, ON_NODE},
	[XS_MKDIR] = {xenstore__mkdir, ON_NODE | ONLY_PATH},
	[XS_RM] = {xenstore__rm, ON_NODE | ONLY_PATH},
	[XS_SET_PERMS] = {xenstore__set_perms, ON_NODE | SPECIAL_PATH},
	[XS_IS_DOMAIN_INTRODUCED] = {xenstore__reply_is_introduced, HOST_ONLY},
	[XS_RESUME] = {xenstore__resume_domain, HOST_ONLY},
	[XS_SET_TARGET] = {xenstore__set_target, HOST_ONLY},
	[XS_RESET_WATCHES] = {handle_xs_reset_watches, 0},
	[XS_DIRECTORY_PART] = {xenstore__list_directory_part, ON_NODE},
};

static bool is_valid_xs_path_syntax(struct tree_path path)
{
	for (size_t i = 0; i < path.len; i++) {
		char c = path.text[i];

		if (c == '/' ? i + 1 == path.len || path.text[i + 1] == '/'
			     : !((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (c >= '@' && c <= 'Z') ||
				 c == '-' || c == '_'))
			return false;
	}
	return true;
}

/* A domain's home does not count for the length of a path: what fits must still fit under another id. */
static bool is_xenstore_path_too_long(struct tree_path path)
{
	const struct tree_path homes = PATH_OF("/local/domain/");
	size_t end = homes.len;

	if (path.len <= LIMIT_XS_PATH_BYTES)
		return false;
	if (memcmp(path.text, homes.text, homes.len))
		return true;
	while (end < HOME_SIZE - 2 && path.text[end] >= '0' && path.text[end] <= '9')
		end++;
	return path.text[end] != '/' || path.len - end - 1 > LIMIT_XS_PATH_BYTES;
}

/* space: for the absolute form of a relative path. */
static int parse_xenstore_path(struct request *request, unsigned flags, char buffer[HOME_SIZE + LIMIT_XS_PATH_BYTES])
{
	struct tree_path path = {request->message.payload,
				 strnlen(request->message.payload, request->message.header.len)};

	if (!path.len || path.len == request->message.header.len)
		return -EINVAL;
	request->rest = path.text + path.len + 1;
	request->rest_len = request->message.header.len - path.len - 1;
	if (path.len == 1 && path.text[0] == '/')
		path.len = 0;
	if (((flags & ONLY_PATH) && request->rest_len) || !is_valid_xs_path_syntax(path) ||
	    is_xenstore_path_too_long(path))
		return -EINVAL;
	if (path.text[0] == '@' && !(flags & SPECIAL_PATH))
		return -EINVAL;
	if (path.text[0] != '/' && path.text[0] != '@') {
		request->home_len = (size_t)snprintf(buffer, HOME_SIZE, "/local/domain/%u/", request->client->domid);
		memcpy(buffer + request->home_len, path.text, path.len);
		path = (struct tree_path){buffer, request->home_len + path.len};
	}
	request->path = path;
	return 0;
}

static int dispatch_xenstore_request(struct request *request, char *buffer)
{
	const struct xs_header *header = &request->message.header;
	unsigned flags;
	int rc;

	if (header->type >= ARRAY_SIZE(kinds) || !kinds[header->type].handle)
		return -ENOSYS;
	flags = kinds[header->type].flags;
	if ((flags & HOST_ONLY) && request->client->domid)
		return -EACCES;
	if ((flags & IN_TRANSACTION) && header->tx_id) {
		request->transaction = xenstore__find_transaction(request->client, header->tx_id);
		if (!request->transaction)
			return -ENOENT;
		request->tree = &request->transaction->view;
	}
	if ((flags & HAS_PATH) && ((rc = parse_xenstore_path(request, flags, buffer)) < 0 ||
				   (rc = xenstore__charge_txn_quota(request, 1)) < 0))
		return rc;
	if (!request->tree->top && (flags & HAS_PATH)) /* doomed: it goes on with the store as it is now */
		*request->tree = tree_cow_snapshot(&request->store->tree);
	return kinds[header->type].handle(request);
}

void xenstore__handle_request(struct store *store, struct store_client *client, const struct xs_message *message)
{
	struct request request = {.store = store, .client = client, .message = *message, .tree = &store->tree};
	char buffer[HOME_SIZE + LIMIT_XS_PATH_BYTES];
	int rc = dispatch_xenstore_request(&request, buffer);

	if (rc != REPLIED) {
		size_t start = client->out.len;

		xs_append_status_reply(&client->out, message->header, rc);
		xenstore__send_to_client(store, client, start);
	}
	xenstore__limit_txn_memory(store);
}
