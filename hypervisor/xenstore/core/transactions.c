/* A transaction works on a snapshot and logs what it relies on and what it changes. At its end the store is compared
 * with the snapshot in those places. If they are the same, the changes are made again in the store. */
#include "hypervisor/xenstore/core/xenstore_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* In the log; the path and the data follow. */
struct txn_log_entry {
	bool is_change;
	uint8_t kind; /* enum xs_type of a change, else enum reliance */
	uint16_t path_len, size;
};

struct transaction *xenstore__find_transaction(const struct store_client *client, uint32_t id)
{
	struct transaction *transaction = client->transactions;

	while (transaction && transaction->id != id)
		transaction = transaction->next;
	return transaction;
}

int xenstore__transaction_start(struct request *request)
{
	struct store_client *client = request->client;
	struct transaction *transaction;
	char id[16];

	if (request->transaction)
		return -EBUSY;
	if ((client->domid && client->n_transactions >= LIMIT_XS_GUEST_TRANSACTIONS) ||
	    request->store->n_transactions >= LIMIT_XS_TRANSACTIONS)
		return -ENOSPC;
	transaction = mem_alloc(sizeof(*transaction));
	do
		transaction->id = ++client->last_transaction;
	while (!transaction->id || xenstore__find_transaction(client, transaction->id));
	transaction->base = tree_cow_snapshot(&request->store->tree);
	transaction->view = tree_cow_snapshot(&request->store->tree);
	transaction->since = request->store->forest.generation;
	transaction->next = client->transactions;
	client->transactions = transaction;
	client->n_transactions++;
	request->store->n_transactions++;
	snprintf(id, sizeof(id), "%u", transaction->id);
	return xenstore__reply_text(request, id);
}

static void drop_xs_transaction_snapshot(struct transaction *transaction)
{
	tree_release_all_nodes(&transaction->base);
	tree_release_all_nodes(&transaction->view);
}

static void free_xs_transaction(struct store *store, struct store_client *client, struct transaction *transaction)
{
	struct transaction **link = &client->transactions;

	while (*link != transaction)
		link = &(*link)->next;
	*link = transaction->next;
	client->n_transactions--;
	store->n_transactions--;
	drop_xs_transaction_snapshot(transaction);
	buf_free(&transaction->log);
	free(transaction);
}

void xenstore__abort_client_txns(struct store *store, struct store_client *client)
{
	while (client->transactions)
		free_xs_transaction(store, client, client->transactions);
}

int xenstore__charge_txn_quota(struct request *request, size_t nodes)
{
	struct transaction *transaction = request->transaction;
	size_t logged = 0;

	if (!transaction || !request->client->domid)
		return 0;
	for (const struct transaction *open = request->client->transactions; open; open = open->next)
		logged += open->log.len;
	if (transaction->touched + nodes > LIMIT_XS_GUEST_TRANSACTION_NODES || logged > LIMIT_XS_GUEST_LOG_BYTES)
		return -ENOSPC;
	transaction->touched += nodes;
	return 0;
}

static void append_xs_txn_log_entry(struct request *request, struct txn_log_entry entry, const void *data)
{
	struct transaction *transaction = request->transaction;

	if (!transaction || transaction->doomed)
		return;
	buf_append(&transaction->log, &entry, sizeof(entry));
	buf_append(&transaction->log, request->path.text, entry.path_len);
	buf_append(&transaction->log, data, entry.size);
}

void xenstore__record_txn_read(struct request *request, size_t path_len, enum reliance reliance)
{
	append_xs_txn_log_entry(request, (struct txn_log_entry){false, reliance, (uint16_t)path_len, 0}, NULL);
}

void xenstore__record_txn_change(struct request *request, const struct change *change)
{
	append_xs_txn_log_entry(
		request, (struct txn_log_entry){true, change->type, (uint16_t)change->path.len, (uint16_t)change->size},
		change->data);
}

/* Reads the entry at *offset and moves behind it. */
static struct txn_log_entry next_xs_txn_log_entry(const struct buf *log, size_t *offset, struct change *ret)
{
	const char *path = (const char *)log->data + *offset + sizeof(struct txn_log_entry);
	struct txn_log_entry entry;

	memcpy(&entry, log->data + *offset, sizeof(entry));
	*ret = (struct change){entry.kind, {path, entry.path_len}, path + entry.path_len, entry.size};
	*offset += sizeof(entry) + entry.path_len + entry.size;
	return entry;
}

static bool is_xenstore_node_unchanged(const struct tree_node *then, const struct tree_node *now,
				       enum reliance reliance)
{
	if (!then || !now)
		return then == now;
	if (reliance == RELIES_ON_PERMS)
		return then->n_perms == now->n_perms &&
		       !memcmp(then->perms, now->perms, now->n_perms * sizeof(*now->perms));
	/* The snapshot shares its nodes, so any change below has copied the first of the children. */
	return then->generation == now->generation && (reliance == RELIES_ON_NODE || then->children == now->children);
}

static bool xs_transaction_has_conflict(const struct store *store, const struct transaction *transaction)
{
	if (transaction->doomed)
		return true;
	if (transaction->base.top == store->tree.top)
		return false;
	for (size_t offset = 0; offset < transaction->log.len;) {
		struct change at;
		struct txn_log_entry entry = next_xs_txn_log_entry(&transaction->log, &offset, &at);

		if (!entry.is_change &&
		    !is_xenstore_node_unchanged(tree_find_by_path(&transaction->base, at.path),
						tree_find_by_path(&store->tree, at.path), entry.kind))
			return true;
	}
	return false;
}

static int commit_xs_transaction(struct store *store, uint32_t domid, struct transaction *transaction)
{
	const struct domain *guest = xenstore__find_domain(store, domid);

	if (xs_transaction_has_conflict(store, transaction))
		return -EAGAIN;
	if (guest && transaction->grown > 0 && guest->nodes + transaction->grown > LIMIT_XS_GUEST_NODES)
		return -ENOSPC;
	drop_xs_transaction_snapshot(transaction); /* first, so that the changes need not copy nodes */
	for (size_t offset = 0; offset < transaction->log.len;) {
		struct change change;

		if (next_xs_txn_log_entry(&transaction->log, &offset, &change).is_change)
			xenstore__apply_change(store, NULL, domid, &change);
	}
	return 0;
}

int xenstore__transaction_end(struct request *request)
{
	const char *arg;
	int rc = 0;

	if (xs_split_strings(&request->message, &arg, 1) != 1 || (strcmp(arg, "T") && strcmp(arg, "F")))
		return -EINVAL;
	if (!request->transaction)
		return -ENOENT;
	if (*arg == 'T')
		rc = commit_xs_transaction(request->store, request->client->domid, request->transaction);
	free_xs_transaction(request->store, request->client, request->transaction);
	return rc;
}

/* Estimates what the snapshots of a client cost: the older a snapshot is, the less it shares with the store. */
static uint64_t total_xs_txn_snapshot_age(const struct store *store, const struct store_client *client)
{
	uint64_t age = 0;

	for (const struct transaction *open = client->transactions; open; open = open->next)
		if (open->view.top)
			age += 1 + (uint64_t)(store->forest.generation - open->since);
	return age;
}

void xenstore__limit_txn_memory(struct store *store)
{
	while (store->forest.cells.used - store->tree.bytes > LIMIT_XS_SNAPSHOT_BYTES) {
		struct store_client *worst = NULL;
		uint64_t most = 0;

		for (struct store_client *client = store->clients; client; client = client->next) {
			uint64_t age = client->domid ? total_xs_txn_snapshot_age(store, client) : 0;

			if (age > most) {
				most = age;
				worst = client;
			}
		}
		if (!worst)
			return;
		for (struct transaction *open = worst->transactions; open; open = open->next) {
			drop_xs_transaction_snapshot(open);
			buf_free(&open->log);
			open->doomed = true;
		}
	}
}

void xenstore__reset_client(struct store *store, struct store_client *client)
{
	xenstore__remove_watches(store, client);
	xenstore__abort_client_txns(store, client);
}
