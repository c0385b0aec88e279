/* What the files of the store share. */
#pragma once

#include "hypervisor/xenstore/core/xenstore.h"
#include "hypervisor/xenstore/core/tree.h"
#include "hypervisor/xenstore/wire.h"
#include "hypervisor/xenstore/xenstore_limits.h"

#define PATH_OF(literal) ((struct tree_path){literal, sizeof(literal) - 1})
#define SPECIAL_INTRODUCE PATH_OF("@introduceDomain")
#define SPECIAL_RELEASE PATH_OF("@releaseDomain")

enum {
	HOME_SIZE = sizeof("/local/domain/1073741823/"),
	PERMS_MAX = XS_PAYLOAD_MAX / 3, /* as many as fit into a message */
	REPLIED = 1,			/* a handler's result if it has sent its answer; 0 sends "OK" */
};

/* A domain that is introduced, or owns nodes. */
struct domain {
	uint32_t id;
	uint32_t target; /* it has the rights of this domain, too; its own id if there is none */
	uint32_t nodes;	 /* that it owns */
	bool introduced, shut_down;
};

struct transaction {
	struct transaction *next;
	uint32_t id;
	uint32_t since;		/* the generation at its start */
	struct tree base, view; /* the store at the start; the same with the transaction's changes */
	struct buf log;		/* what it relied on and what it changed (transactions.c) */
	size_t touched;		/* requests, and nodes that they created */
	long grown;		/* nodes of the client's domain: created less removed */
	bool doomed;		/* it has lost its snapshot and cannot commit */
};

struct store_client {
	struct store_client *previous, *next;
	struct store_client *next_to_serve;
	void *owner;
	uint32_t domid;
	enum store_need need;
	struct buf in, out;
	struct transaction *transactions;
	uint32_t n_transactions, last_transaction, n_watches;
	uint32_t session; /* of its envelopes */
	bool in_envelopes, to_serve;
	bool missed_events; /* some of its watches have */
};

struct watch;

struct store {
	struct tree_forest forest;
	struct tree tree;
	struct store_client *clients, *first_to_serve, *last_to_serve;
	struct buf domains; /* struct domain, ordered by id */
	struct buf watches; /* struct watch *, ordered by path */
	struct buf actions; /* struct store_action: attach and detach */
	uint64_t last_watch;
	size_t n_transactions;
	bool host_lags; /* the current request made an event for a client of domain 0 with a backlog */
};

struct request {
	struct store *store;
	struct store_client *client;
	struct xs_message message;
	struct transaction *transaction;
	struct tree *tree;     /* the store's, or the transaction's view */
	struct tree_path path; /* absolute */
	size_t home_len;       /* of what was put before a relative path */
	const char *rest;      /* of the payload, behind the path */
	size_t rest_len;
};

/* A change that has passed all checks. */
struct change {
	enum xs_type type; /* XS_WRITE, XS_SET_PERMS or XS_RM */
	struct tree_path path;
	const void *data; /* the value or the permissions */
	size_t size;
};

/* How much of a node a transaction relies on. */
enum reliance { RELIES_ON_PERMS, RELIES_ON_NODE, RELIES_ON_SUBTREE };

/* Where a request's path leads. */
struct place {
	const struct tree_node *node; /* the path's, or its nearest ancestor; NULL below an unknown special name */
	size_t len;		      /* of that node's path */
	size_t missing;		      /* nodes between it and the end of the path */
};

/* ---- requests.c */
void xenstore__handle_request(struct store *store, struct store_client *client, const struct xs_message *message);

/* ---- nodes.c */
/* The handlers of requests for nodes. -ENOENT: there is no such node; -EACCES: the client lacks the permission;
 * -EINVAL: the request is malformed; -E2BIG: the reply does not fit into a message; -ENOSPC: a guest's quota is
 * exceeded; -EPERM: a guest tries to change the owner. */
int xenstore__read(struct request *request);
int xenstore__list_directory(struct request *request);
int xenstore__list_directory_part(struct request *request);
int xenstore__get_perms(struct request *request);
int xenstore__write(struct request *request);
int xenstore__mkdir(struct request *request);
int xenstore__rm(struct request *request);
int xenstore__set_perms(struct request *request);

/* ---- transactions.c */
/* Starts a transaction. -EBUSY: the request is part of one; -ENOSPC: there are too many. */
int xenstore__transaction_start(struct request *request);
/* Commits or aborts it. -ENOENT: there is none; -EINVAL: the request is malformed; -EAGAIN: it conflicts with another
 * change; -ENOSPC: the guest's quota is exceeded. */
int xenstore__transaction_end(struct request *request);
struct transaction *xenstore__find_transaction(const struct store_client *client, uint32_t id);
void xenstore__abort_client_txns(struct store *store, struct store_client *client);
/* Counts a request and the nodes that it creates. Returns -ENOSPC if a guest's transaction is too large. */
int xenstore__charge_txn_quota(struct request *request, size_t nodes);
/* These two do nothing outside a transaction. */
void xenstore__record_txn_read(struct request *request, size_t path_len, enum reliance reliance);
void xenstore__record_txn_change(struct request *request, const struct change *change);
/* Takes snapshots away from guests while those hold too much memory. */
void xenstore__limit_txn_memory(struct store *store);
/* Ends the watches and transactions of a client. */
void xenstore__reset_client(struct store *store, struct store_client *client);

/* ---- watches.c */
/* Adds a watch. -EINVAL: the request is malformed; -EEXIST: the client has it already; -E2BIG: a guest has too many. */
int xenstore__watch(struct request *request);
/* Removes a watch. -EINVAL: the request is malformed; -ENOENT: there is no such watch. */
int xenstore__unwatch(struct request *request);
void xenstore__remove_watches(struct store *store, struct store_client *client);
/* Reports a change to the watches at and above path whose domain may read by either list of permissions. */
void xenstore__fire_watches(struct store *store, struct tree_path path, struct tree_contents before,
			    struct tree_contents after);
/* Reports to the watches below path that their nodes are about to be removed. */
void xenstore__fire_subtree_watches(struct store *store, struct tree_path path);
/* Gives one event to each watch of the client that has missed some. */
void xenstore__fire_missed_watches(struct store *store, struct store_client *client);

/* ---- domains.c */
/* The handlers of requests about domains. -EINVAL: the request is malformed; -ENOENT: it needs a domain that is not
 * introduced. */
int xenstore__introduce_domain(struct request *request);
int xenstore__release_domain(struct request *request);
int xenstore__resume_domain(struct request *request);
int xenstore__set_target(struct request *request);
int xenstore__reply_is_introduced(struct request *request);
int xenstore__reply_domain_path(struct request *request);
int xenstore__handle_control(struct request *request);

/* ---- messages.c */
/* Sends a message whose plain bytes the caller has appended to client->out from start on. */
void xenstore__send_to_client(struct store *store, struct store_client *client, size_t start);
void xenstore__schedule_client(struct store *store, struct store_client *client);
/* Sends the reply to a request, and returns ANSWERED. Cannot fail. */
int xenstore__reply(struct request *request, const void *payload, size_t len);
/* The same for a text, with its NUL. Cannot fail. */
int xenstore__reply_text(struct request *request, const char *text);
/* Parses a decimal number. Returns false if it is malformed or above `most`. */
bool xenstore__parse_number(const char *text, uint64_t most, uint32_t *ret);

/* ---- domain_table.c */
/* Returns NULL for an unknown domain. The pointer is valid until a domain is added or removed. */
struct domain *xenstore__find_domain(const struct store *store, uint32_t id);
void xenstore__charge_node_quota(struct store *store, uint32_t owner, long change);
/* Returns whether the domain may do what the owner may. */
bool xenstore__is_privileged_over(const struct store *store, uint32_t domid, uint32_t owner);
/* Returns whether a list of permissions gives a right (PERM_READ, PERM_WRITE) to the domain. */
bool xenstore__has_permission(const struct store *store, uint32_t domid, struct tree_contents node, unsigned right);
struct domain *xenstore__domain_table(const struct store *store);
size_t xenstore__domain_count(const struct store *store);
struct domain *xenstore__find_or_add_domain(struct store *store, uint32_t id);

/* ---- changes.c */
/* Carries out a change by a domain: in a transaction's view, or else in the store, with its events. */
void xenstore__apply_change(struct store *store, struct transaction *transaction, uint32_t domid,
			    const struct change *change);
struct place xenstore__find_nearest_node(const struct tree *tree, struct tree_path path);
