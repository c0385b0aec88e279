/* Connections: their bytes, their turns and their backlog. */
#include "hypervisor/xenstore/core/xenstore_internal.h"
#include "hypervisor/xenstore/envelope.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { HOST_TURN = 256, GUEST_TURN = 16 }; /* requests in one step */

struct store *xenstore_new(uint64_t seed)
{
	static const uint32_t only_the_host = 0;
	struct tree_contents empty = {.perms = &only_the_host, .n_perms = 1};
	struct store *store = mem_alloc(sizeof(*store));

	store->forest.seed = seed;
	/* A listing in parts that a restart interrupts must not meet the same generation again. */
	store->forest.generation = (uint32_t)(seed * 0x9e3779b97f4a7c15u >> 44);
	store->tree.forest = &store->forest;
	tree_put_node(&store->tree, PATH_OF("/tool/xenstored"), empty);
	tree_put_node(&store->tree, SPECIAL_INTRODUCE, empty);
	tree_put_node(&store->tree, SPECIAL_RELEASE, empty);
	return store;
}

void xenstore_free(struct store *store)
{
	assert(!store->clients && store->forest.cells.used == store->tree.bytes);
	tree_release_all_nodes(&store->tree);
	cells_destroy_allocator(&store->forest.cells);
	buf_free(&store->domains);
	buf_free(&store->watches);
	buf_free(&store->actions);
	free(store);
}

size_t xenstore_memory_usage(const struct store *store)
{
	return store->forest.cells.used;
}

struct store_client *xenstore_open_client(struct store *store, uint32_t domid, void *owner)
{
	const struct domain *domain = xenstore__find_domain(store, domid);
	struct store_client *client;

	if (domid && !(domain && domain->introduced))
		return NULL;
	client = mem_alloc(sizeof(*client));
	client->domid = domid;
	client->owner = owner;
	client->next = store->clients;
	if (client->next)
		client->next->previous = client;
	store->clients = client;
	return client;
}

static void close_xenstore_client(struct store *store, struct store_client *client)
{
	xenstore__reset_client(store, client);
	if (client->to_serve) {
		struct store_client **link = &store->first_to_serve, *before = NULL;

		for (; *link != client; link = &before->next_to_serve)
			before = *link;
		*link = client->next_to_serve;
		if (store->last_to_serve == client)
			store->last_to_serve = before;
	}
	*(client->previous ? &client->previous->next : &store->clients) = client->next;
	if (client->next)
		client->next->previous = client->previous;
	buf_free(&client->in);
	buf_free(&client->out);
	free(client);
}

static void send_xs_session_control(struct store *store, struct store_client *client, uint32_t type, uint32_t session)
{
	size_t start = client->out.len;

	xs_append_message(&client->out, (struct xs_header){.type = type, .tx_id = client->domid}, NULL);
	envelope_wrap_xs_message(&client->out, start, session);
	xenstore__schedule_client(store, client);
}

static size_t handle_xenstore_envelope(struct store *store, struct store_client *client, const uint8_t *data,
				       size_t size)
{
	struct envelope envelope;
	size_t taken = envelope_parse_xs_message(data, size, &envelope);

	if (!envelope.session)
		return taken;
	if (envelope.message.header.type == ENVELOPE_HELLO) {
		if (envelope.session != client->session)
			xenstore__reset_client(store, client);
		client->session = envelope.session;
		send_xs_session_control(store, client, ENVELOPE_HELLO, envelope.session);
	} else if (envelope.session != client->session) {
		send_xs_session_control(store, client, ENVELOPE_UNKNOWN, envelope.session);
	} else if (envelope.message.header.type != ENVELOPE_PING) {
		xenstore__handle_request(store, client, &envelope.message);
	}
	return taken;
}

static void set_xs_client_framing(struct store *store, struct store_client *client, bool in_envelopes)
{
	xenstore__reset_client(store, client);
	client->in_envelopes = in_envelopes;
	client->session = 0;
}

/* Handles what is at the start of the input. Returns the bytes taken, 0 if it needs more. A guest's port carries plain
 * messages or envelopes, depending on the program that has opened it. */
static size_t handle_xs_client_input(struct store *store, struct store_client *client, const uint8_t *data, size_t size)
{
	struct xs_message message;
	int taken;

	if (client->in_envelopes && !envelope_is_valid_byte(data[0]))
		set_xs_client_framing(store, client, false);
	else if (!client->in_envelopes && client->domid && size >= 2 && envelope_is_valid_byte(data[0]) &&
		 envelope_is_valid_byte(data[1]))
		set_xs_client_framing(store, client, true);
	if (client->in_envelopes)
		return handle_xenstore_envelope(store, client, data, size);
	taken = xs_parse_message(data, size, &message);
	if (taken < 0) {
		client->need = STORE_NEEDS_CLOSE;
		return 0;
	}
	if (taken)
		xenstore__handle_request(store, client, &message);
	return (size_t)taken;
}

/* Carries out the requests of one turn, and returns the bytes taken. */
static size_t process_xs_client_requests(struct store *store, struct store_client *client, const uint8_t *data,
					 size_t size)
{
	/* Programs of the host may send many requests before they read an answer. */
	size_t backlog = client->domid ? LIMIT_XS_GUEST_BACKLOG_BYTES / 4 : LIMIT_XS_HOST_BACKLOG_BYTES / 2;
	size_t done = 0, taken = 1;

	client->need = STORE_NEEDS_INPUT;
	store->host_lags = false;
	for (int left = client->domid ? GUEST_TURN : HOST_TURN; done < size && taken && !client->need; left--) {
		if (client->out.len > backlog) {
			client->need = STORE_NEEDS_READER;
		} else if (!left) {
			client->need = STORE_NEEDS_TURN;
		} else {
			taken = handle_xs_client_input(store, client, data + done, size - done);
			done += taken;
			if (client->domid && store->host_lags)
				client->need = STORE_NEEDS_PAUSE;
		}
	}
	xenstore__schedule_client(store, client);
	return done;
}

/* An idle client has no buffers. */
static void consume_or_free_buffer(struct buf *buffer, size_t size)
{
	if (size == buffer->len)
		buf_free(buffer);
	else
		buf_consume(buffer, size);
}

static void on_xs_client_data_received(struct store *store, struct store_client *client, const uint8_t *data,
				       size_t size)
{
	if (!client->in.len && client->need == STORE_NEEDS_INPUT) {
		size_t done = process_xs_client_requests(store, client, data, size);

		if (done < size)
			buf_append(&client->in, data + done, size - done);
		return;
	}
	buf_append(&client->in, data, size);
	if (client->need == STORE_NEEDS_INPUT)
		consume_or_free_buffer(&client->in,
				       process_xs_client_requests(store, client, client->in.data, client->in.len));
}

static void on_xs_client_data_sent(struct store *store, struct store_client *client, size_t size)
{
	consume_or_free_buffer(&client->out, size);
	if (client->out.len)
		return;
	if (client->missed_events)
		xenstore__fire_missed_watches(store, client);
	if (client->need == STORE_NEEDS_READER) {
		client->need = STORE_NEEDS_TURN;
		xenstore__schedule_client(store, client);
	}
}

void xenstore_handle_event(struct store *store, const struct store_event *event)
{
	struct store_client *client = event->client;

	switch (event->kind) {
	case STORE_RECEIVED:
		on_xs_client_data_received(store, client, event->data, event->size);
		break;
	case STORE_SENT:
		on_xs_client_data_sent(store, client, event->size);
		break;
	case STORE_TURN:
		if (client->need == STORE_NEEDS_TURN || client->need == STORE_NEEDS_PAUSE)
			consume_or_free_buffer(&client->in, process_xs_client_requests(store, client, client->in.data,
										       client->in.len));
		xenstore__schedule_client(store, client);
		break;
	case STORE_CLOSED:
		close_xenstore_client(store, client);
		break;
	}
}

bool xenstore_next_action(struct store *store, struct store_action *ret)
{
	struct store_client *client = store->first_to_serve;

	if (store->actions.len) {
		memcpy(ret, store->actions.data, sizeof(*ret));
		consume_or_free_buffer(&store->actions, sizeof(*ret));
		return true;
	}
	if (!client)
		return false;
	store->first_to_serve = client->next_to_serve;
	client->to_serve = false;
	ret->kind = STORE_SERVE;
	ret->owner = client->owner;
	ret->need = client->need;
	ret->output = &client->out;
	return true;
}
