/* Exactly-once execution: records of applied requests and their answers. The records are part of the state (oldest
 * first); each host builds an index of them, which does not affect decisions.
 *
 * If there are too many, the oldest record of a client with more than its share (all records divided by the clients) is
 * removed, preferably of the newest record's client. So a busy client displaces only its own records and those of
 * inactive clients, and a client that has lost its host still finds its last requests. */
#include <stdlib.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/base/hash_table.h"

struct request_client {
	struct request_node *oldest, *newest;
	size_t n;
};

struct request_node {
	struct request_node *newer; /* of the same client */
	struct request_client *client;
	Gantry__RequestRecord *record;
};

struct model_requests {
	struct hash_table nodes;   /* by client and sequence number */
	struct hash_table clients; /* by name */
};

static uint32_t request_id_hash(const char *client, uint64_t seq)
{
	return hash_string(client) + (uint32_t)(seq ^ seq >> 32);
}

static struct request_node *find_cached_request(const struct model_requests *index, const char *client, uint64_t seq)
{
	HASH_TABLE_EACH_MATCH (e, &index->nodes, request_id_hash(client, seq)) {
		struct request_node *n = e->item;

		if (n->record->seq == seq && model_str_equal(n->record->client, client))
			return n;
	}
	return NULL;
}

static struct request_client *find_request_cache_client(const struct model_requests *index, const char *client)
{
	HASH_TABLE_EACH_MATCH (e, &index->clients, hash_string(client)) {
		struct request_client *c = e->item;

		if (model_str_equal(c->newest->record->client, client))
			return c;
	}
	return NULL;
}

static struct request_client *request_cache_index_add(struct model_requests *index, Gantry__RequestRecord *record)
{
	struct request_node *node = mem_alloc(sizeof(*node));
	struct request_client *client = find_request_cache_client(index, record->client);

	if (!client) {
		client = mem_alloc(sizeof(*client));
		client->oldest = node;
		hash_table_add(&index->clients, hash_string(record->client))->item = client;
	} else {
		client->newest->newer = node;
	}
	client->newest = node;
	client->n++;
	node->client = client;
	node->record = record;
	hash_table_add(&index->nodes, request_id_hash(record->client, record->seq))->item = node;
	return client;
}

/* The removed record is always the client's oldest. */
static void request_cache_index_remove(struct model_requests *index, struct request_node *node)
{
	struct request_client *client = node->client;

	hash_table_remove(&index->nodes, request_id_hash(node->record->client, node->record->seq), node);
	client->oldest = node->newer;
	client->n--;
	if (!client->oldest) {
		hash_table_remove(&index->clients, hash_string(node->record->client), client);
		free(client);
	}
	free(node);
}

void model__request_cache_free(struct model *m)
{
	if (!m->requests)
		return;
	HASH_TABLE_EACH (e, &m->requests->nodes)
		free(e->item);
	HASH_TABLE_EACH (e, &m->requests->clients)
		free(e->item);
	hash_table_free(&m->requests->nodes);
	hash_table_free(&m->requests->clients);
	free(m->requests);
	m->requests = NULL;
}

static struct model_requests *get_request_cache_index(struct model *m)
{
	if (m->requests)
		return m->requests;
	m->requests = mem_alloc(sizeof(*m->requests));
	for (size_t i = 0; i < m->state->n_requests; i++)
		request_cache_index_add(m->requests, m->state->requests[i]);
	return m->requests;
}

const Gantry__CommandResult *model__find_cached_request(struct model *m, const Gantry__Command *c)
{
	const struct request_node *node =
		model_str_empty(c->client) ? NULL : find_cached_request(get_request_cache_index(m), c->client, c->seq);

	return node ? node->record->result : NULL;
}

static bool is_client_over_cache_quota(const struct model_requests *index, const struct request_client *client)
{
	return client->n * index->clients.n > LIMIT_REQUESTS_KEPT;
}

/* Returns the position of a record. They have the order of their commands in the log. */
static size_t cached_request_position(const Gantry__ClusterModel *s, const Gantry__RequestRecord *record)
{
	size_t low = 0, high = s->n_requests;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (s->requests[middle]->result->log_index < record->result->log_index)
			low = middle + 1;
		else
			high = middle;
	}
	if (low < s->n_requests && s->requests[low] == record)
		return low;
	for (low = 0; s->requests[low] != record; low++)
		;
	return low;
}

/* Chooses the record to remove (see above). client: that of the newest record. */
static size_t choose_cached_request_to_evict(const Gantry__ClusterModel *s, const struct model_requests *index,
					     const struct request_client *client)
{
	size_t i = 0;

	if (client->n > 1 && is_client_over_cache_quota(index, client))
		return cached_request_position(s, client->oldest->record);
	/* Ends, because at least one client has more than the average. */
	while (!is_client_over_cache_quota(index, find_request_cache_client(index, s->requests[i]->client)))
		i++;
	return i;
}

void model__cache_request_result(struct model *m, const Gantry__Command *c, const Gantry__CommandResult *result)
{
	Gantry__ClusterModel *s = m->state;
	struct model_requests *index = get_request_cache_index(m);
	const struct request_client *client;
	Gantry__RequestRecord *r;

	if (model_str_empty(c->client) || MUTANT(retry_applied_twice) ||
	    (MUTANT(result_not_kept) && result->status != STATUS(OK)))
		return;
	r = PB_NEW(Gantry__RequestRecord, gantry__request_record__init);
	pb_set_string(&r->client, c->client);
	r->seq = c->seq;
	r->result = pb_clone(result);
	PB_APPEND(s, requests, r);
	client = request_cache_index_add(index, r);
	if (s->n_requests > LIMIT_REQUESTS_KEPT) {
		size_t i = choose_cached_request_to_evict(s, index, client);

		request_cache_index_remove(index,
					   find_cached_request(index, s->requests[i]->client, s->requests[i]->seq));
		PB_REMOVE(s, requests, i);
	}
}
