/* One request at a time is under way, so after a loss only that one is in doubt. The host knows watches and
 * transactions by numbers of the relay, which sets them up again in a new session. */
#include "hypervisor/xenstore/guest/relay.h"

#include "hypervisor/xenstore/envelope.h"
#include "hypervisor/xenstore/xenstore_limits.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	BUSY_PING_MS = 300,  /* while the host owes an answer */
	IDLE_PING_MS = 2000, /* watches are deaf for at most that long after a loss that the guest did not notice */
	TXN_WAIT_MS = 5000,  /* how long a client waits for one of the domain's transactions to become free */
	NUMBER_SIZE = sizeof("4294967295"),
};

#define DOMAIN_PATH_PREFIX "/local/domain/"

struct relay_watch {
	struct relay_watch *next;
	struct relay_client *client; /* NULL: the host has to forget it */
	uint32_t id;		     /* its token at the host */
	char *path, *token;	     /* the client's */
	char *host_path;	     /* NULL while the host does not have it */
	bool missed;
};

struct relay_transaction {
	struct relay_transaction *next;
	struct relay_client *client; /* NULL: the host has to abort it */
	uint32_t id, host_id;	     /* host_id 0: the host does not have it */
	bool writes;
	/* Its session has ended. Xen's clients repeat a transaction only if its end fails, so its other requests go to
	 * a substitute, which is then aborted. */
	bool lost;
};

struct relay_client *relay_add_xs_client(struct relay *relay, int fd)
{
	struct relay_client *client = mem_alloc(sizeof(*client));

	client->fd = fd;
	client->turn = relay->turn;
	client->next = relay->clients;
	relay->clients = client;
	return client;
}

static void orphan_xs_watches_and_txns(struct relay *relay, const struct relay_client *client)
{
	for (struct relay_watch *watch = relay->watches; watch; watch = watch->next)
		if (watch->client == client)
			watch->client = NULL;
	for (struct relay_transaction *open = relay->transactions; open; open = open->next)
		if (open->client == client)
			open->client = NULL;
}

void relay_close_xs_client(struct relay *relay, struct relay_client *client)
{
	struct relay_client **link = &relay->clients;

	orphan_xs_watches_and_txns(relay, client);
	if (relay->requested.client == client)
		relay->requested.client = NULL;
	while (*link != client)
		link = &(*link)->next;
	*link = client->next;
	buf_free(&client->in);
	buf_free(&client->out);
	buf_free(&client->domids);
	free(client);
}

bool relay_should_read_xs_client(const struct relay_client *client)
{
	struct xs_message request;

	return !xs_parse_message(client->in.data, client->in.len, &request);
}

/* Frees the watches and transactions that neither a client nor the host has. */
static void free_unused_xs_watches_and_txns(struct relay *relay)
{
	for (struct relay_watch **link = &relay->watches, *watch; (watch = *link);) {
		if (watch->client || watch->host_path || watch == relay->requested.watch) {
			link = &watch->next;
			continue;
		}
		*link = watch->next;
		free(watch->path);
		free(watch->token);
		free(watch);
	}
	for (struct relay_transaction **link = &relay->transactions, *open; (open = *link);) {
		if (open->client || open->host_id || open == relay->requested.transaction) {
			link = &open->next;
			continue;
		}
		*link = open->next;
		free(open);
	}
}

static void consume_xs_client_request(struct relay_client *client, const struct xs_header *request)
{
	buf_consume(&client->in, sizeof(*request) + request->len);
	client->held_until_ms = 0;
}

static struct xs_header peek_xs_client_request(const struct relay_client *client)
{
	struct xs_header request;

	memcpy(&request, client->in.data, sizeof(request));
	return request;
}

static void reply_status_to_xs_client(struct relay_client *client, int rc)
{
	struct xs_header request = peek_xs_client_request(client);

	xs_append_status_reply(&client->out, request, rc);
	consume_xs_client_request(client, &request);
}

static void reply_to_xs_client(struct relay_client *client, const char *payload, size_t len)
{
	struct xs_header request = peek_xs_client_request(client), header = request;

	header.len = (uint32_t)len;
	xs_append_message(&client->out, header, payload);
	consume_xs_client_request(client, &request);
}

void relay_restart_xs_session(struct relay *relay)
{
	struct relay_transaction *requested = relay->requested.transaction;

	/* Any request but a commit can be repeated. EAGAIN would imply that it has written nothing. */
	if (relay->requested.client && relay->requested.type == XS_TRANSACTION_END && requested->writes) {
		reply_status_to_xs_client(relay->requested.client, -EIO);
		requested->client = NULL;
	}
	if (relay->requested.client && relay->requested.watch)
		relay->requested.watch->client = NULL;
	if (requested && !requested->id)
		requested->client = NULL;
	memset(&relay->requested, 0, sizeof(relay->requested));
	for (struct relay_watch *watch = relay->watches; watch; watch = watch->next)
		str_set(&watch->host_path, NULL);
	for (struct relay_transaction *open = relay->transactions; open; open = open->next) {
		open->host_id = 0;
		open->lost = true;
	}
	relay->to_host.len = 0;
	relay->session++;
	relay->greeted = relay->hello_sent = false;
}

void relay_free(struct relay *relay)
{
	while (relay->clients)
		relay_close_xs_client(relay, relay->clients);
	relay_restart_xs_session(relay);
	free_unused_xs_watches_and_txns(relay);
	buf_free(&relay->from_host);
	buf_free(&relay->to_host);
}

/* Returns a path for the host; free it. A client may keep using a home that the domain had on another host. */
static char *translate_xs_path_for_host(const struct relay *relay, const struct relay_client *client, const char *path)
{
	const uint32_t *domids = (const uint32_t *)client->domids.data;
	const char *rest = strncmp(path, DOMAIN_PATH_PREFIX, strlen(DOMAIN_PATH_PREFIX))
				   ? NULL
				   : path + strlen(DOMAIN_PATH_PREFIX);
	uint64_t domid;

	if (rest && *rest != '0' && str_parse_number(&rest, &domid) && (!*rest || *rest == '/'))
		for (size_t i = 0; i < client->domids.len / sizeof(*domids); i++)
			if (domids[i] == domid)
				return str_printf(DOMAIN_PATH_PREFIX "%u%s", relay->domid, rest);
	return str_dup(path);
}

static void remember_own_domid(const struct relay *relay, struct relay_client *client)
{
	size_t size = sizeof(relay->domid);

	if (!client->domids.len || memcmp(client->domids.data + client->domids.len - size, &relay->domid, size))
		buf_append(&client->domids, &relay->domid, size);
}

/* Sends a request whose payload is text with its NUL, and rest. Returns 0 or -E2BIG. */
static int send_xs_request_to_host(struct relay *relay, uint32_t type, uint32_t tx_id, const char *text,
				   const void *rest, size_t rest_len)
{
	struct xs_header header = {.type = type, .req_id = ++relay->last_id | 1u << 31, .tx_id = tx_id};
	size_t start = relay->to_host.len;

	if (xs_append_text_message(&relay->to_host, header, text, rest, rest_len) < 0)
		return -E2BIG;
	envelope_wrap_xs_message(&relay->to_host, start, relay->session);
	relay->requested.id = header.req_id;
	relay->requested.type = type;
	return 0;
}

static int send_xs_watch_to_host(struct relay *relay, uint32_t type, struct relay_watch *watch)
{
	char token[NUMBER_SIZE];
	size_t size = (size_t)snprintf(token, sizeof(token), "%u", watch->id) + 1;
	int rc;

	if (type == XS_WATCH)
		watch->host_path = translate_xs_path_for_host(relay, watch->client, watch->path);
	rc = send_xs_request_to_host(relay, type, 0, watch->host_path, token, size);
	if (rc < 0 || type == XS_UNWATCH) {
		str_set(&watch->host_path, NULL);
		watch->client = NULL;
	} else {
		relay->requested.watch = watch;
	}
	return rc;
}

static void send_xs_txn_request_to_host(struct relay *relay, uint32_t type, struct relay_transaction *open,
					const char *arg)
{
	send_xs_request_to_host(relay, type, open->host_id, arg, NULL, 0);
	relay->requested.transaction = open;
}

/* Makes the host's watches and transactions those of the clients. Returns whether it has sent a request for that. */
static bool reconcile_xs_watches_and_txns(struct relay *relay)
{
	for (struct relay_watch *watch = relay->watches; watch; watch = watch->next)
		if (!watch->client != !watch->host_path &&
		    send_xs_watch_to_host(relay, watch->client ? XS_WATCH : XS_UNWATCH, watch) == 0)
			return true;
	for (struct relay_transaction *open = relay->transactions; open; open = open->next) {
		if (!open->client && open->host_id) {
			send_xs_txn_request_to_host(relay, XS_TRANSACTION_END, open, "F");
			return true;
		}
	}
	return false;
}

/* The serve_*() functions return 0 for "OK", a negative errno, or ASKED if the host's answer decides. */
enum { REQUESTED = 1 };

static int serve_xs_watch_request(struct relay *relay, struct relay_client *client, const struct xs_message *request)
{
	struct relay_watch **link = &relay->watches, *watch;
	const char *strings[2];

	if (xs_split_strings(request, strings, 2) != 2)
		return -EINVAL;
	while ((watch = *link) &&
	       (watch->client != client || strcmp(watch->path, strings[0]) || strcmp(watch->token, strings[1])))
		link = &watch->next;
	if (request->header.type == XS_UNWATCH) {
		if (watch)
			watch->client = NULL;
		return watch ? 0 : -ENOENT;
	}
	if (watch)
		return -EEXIST;
	*link = watch = mem_alloc(sizeof(*watch));
	*watch = (struct relay_watch){
		.client = client, .id = ++relay->last_id, .path = str_dup(strings[0]), .token = str_dup(strings[1])};
	return send_xs_watch_to_host(relay, XS_WATCH, watch) < 0 ? -EINVAL : REQUESTED;
}

static int serve_xs_transaction_start(struct relay *relay, struct relay_client *client)
{
	struct relay_transaction *open = mem_alloc(sizeof(*open));

	open->client = client;
	open->next = relay->transactions;
	relay->transactions = open;
	send_xs_txn_request_to_host(relay, XS_TRANSACTION_START, open, "");
	return REQUESTED;
}

static int serve_xs_transaction_end(struct relay *relay, const struct xs_message *request,
				    struct relay_transaction *open)
{
	const char *arg;

	if (xs_split_strings(request, &arg, 1) != 1 || (strcmp(arg, "T") && strcmp(arg, "F")))
		return -EINVAL;
	if (!open)
		return -ENOENT;
	if (open->lost || *arg == 'F') {
		open->client = NULL;
		return *arg == 'T' ? -EAGAIN : 0;
	}
	send_xs_txn_request_to_host(relay, XS_TRANSACTION_END, open, arg);
	return REQUESTED;
}

static int forward_xs_request_to_host(struct relay *relay, struct relay_client *client,
				      const struct xs_message *request, struct relay_transaction *open)
{
	uint32_t type = request->header.type, len = request->header.len;
	size_t size = strnlen(request->payload, len) + 1;
	char *path;
	int rc;

	if (type > XS_DIRECTORY_PART)
		return -ENOSYS;
	if (open && !open->host_id) {
		send_xs_txn_request_to_host(relay, XS_TRANSACTION_START, open, "");
		return REQUESTED;
	}
	if (len && size > len)
		return -EINVAL;
	if (open && type >= XS_WRITE && type <= XS_SET_PERMS)
		open->writes = true;
	path = translate_xs_path_for_host(relay, client, len ? request->payload : "");
	rc = send_xs_request_to_host(relay, type, open ? open->host_id : 0, path, request->payload + (len ? size : 0),
				     len ? len - size : 0);
	free(path);
	return rc < 0 ? rc : REQUESTED;
}

static int serve_xs_client_request(struct relay *relay, struct relay_client *client, const struct xs_message *request)
{
	struct relay_transaction *open = request->header.tx_id ? relay->transactions : NULL;
	uint32_t type = request->header.type;

	remember_own_domid(relay, client);
	if (type == XS_WATCH || type == XS_UNWATCH)
		return serve_xs_watch_request(relay, client, request);
	if (type == XS_RESET_WATCHES) {
		orphan_xs_watches_and_txns(relay, client);
		return 0;
	}
	while (open && (open->client != client || open->id != request->header.tx_id))
		open = open->next;
	if (request->header.tx_id && !open)
		return -ENOENT;
	if (type == XS_TRANSACTION_START)
		return open ? -EBUSY : serve_xs_transaction_start(relay, client);
	if (type == XS_TRANSACTION_END)
		return serve_xs_transaction_end(relay, request, open);
	return forward_xs_request_to_host(relay, client, request, open);
}

/* The domain's few transactions are for all its programs. One that has none waits a while for its own. */
static bool must_wait_for_free_xs_txn(const struct relay *relay, struct relay_client *client, uint64_t now_ms)
{
	size_t others = 0;

	for (const struct relay_transaction *open = relay->transactions; open; open = open->next) {
		if (open->client == client)
			return false;
		others += open->client ? 1 : 0;
	}
	if (others < LIMIT_XS_GUEST_TRANSACTIONS)
		return false;
	if (!client->held_until_ms)
		client->held_until_ms = now_ms + TXN_WAIT_MS;
	return now_ms < client->held_until_ms;
}

/* Serves the client that has waited longest. Returns false if none has a request. */
static bool serve_next_xs_client(struct relay *relay, uint64_t now_ms)
{
	struct relay_client *chosen = NULL;
	struct xs_message request;
	int rc;

	for (struct relay_client *client = relay->clients; client; client = client->next) {
		rc = xs_parse_message(client->in.data, client->in.len, &request);
		client->broken = rc < 0;
		if (rc > 0 && client->out.len < LIMIT_XS_GUEST_BACKLOG_BYTES &&
		    (request.header.type != XS_TRANSACTION_START ||
		     !must_wait_for_free_xs_txn(relay, client, now_ms)) &&
		    (!chosen || client->turn <= chosen->turn))
			chosen = client;
	}
	if (!chosen)
		return false;
	chosen->turn = ++relay->turn;
	xs_parse_message(chosen->in.data, chosen->in.len, &request);
	rc = serve_xs_client_request(relay, chosen, &request);
	if (rc == REQUESTED)
		relay->requested.client = chosen;
	else
		reply_status_to_xs_client(chosen, rc);
	return true;
}

/* below: what the event's path has behind the watch's. */
static void send_xs_watch_event(struct relay_watch *watch, const char *below)
{
	struct xs_header header = {.type = XS_WATCH_EVENT};
	struct buf *out = &watch->client->out;
	size_t token_size = strlen(watch->token) + 1;
	char *path;

	watch->missed = out->len > LIMIT_XS_GUEST_BACKLOG_BYTES;
	if (watch->missed)
		return;
	path = str_printf("%s%s", watch->path, below);
	if (xs_append_text_message(out, header, path, watch->token, token_size) < 0)
		xs_append_text_message(out, header, watch->path, watch->token, token_size);
	free(path);
}

static void forward_xs_watch_event(struct relay *relay, const struct xs_message *event)
{
	const char *strings[2];
	uint64_t id;

	if (xs_split_strings(event, strings, 2) != 2 || !str_parse_number(&strings[1], &id))
		return;
	for (struct relay_watch *watch = relay->watches; watch; watch = watch->next)
		if (watch->id == id && watch->client && watch->host_path && !watch->missed)
			send_xs_watch_event(watch, strings[0] + strnlen(strings[0], strlen(watch->host_path)));
}

static void handle_xs_txn_start_reply(struct relay_client *client, struct relay_transaction *open,
				      const struct xs_message *message)
{
	char id[NUMBER_SIZE];
	const char *text;
	uint64_t host_id;

	if (xs_split_strings(message, &text, 1) == 1 && str_parse_number(&text, &host_id))
		open->host_id = (uint32_t)host_id;
	if (open->id || !client) /* a substitute: the client's request still waits */
		return;
	if (!++client->last_transaction)
		client->last_transaction++;
	open->id = client->last_transaction;
	reply_to_xs_client(client, id, (size_t)snprintf(id, sizeof(id), "%u", open->id) + 1);
}

static void handle_xs_reply_from_host(struct relay *relay, const struct xs_message *message)
{
	struct relay_transaction *open = relay->requested.transaction;
	struct relay_client *client = relay->requested.client;
	int rc = xs_message_errno(message);

	if (relay->requested.watch && rc < 0) {
		relay->requested.watch->client = NULL;
		str_set(&relay->requested.watch->host_path, NULL);
	}
	if (relay->requested.type == XS_TRANSACTION_END || (open && rc < 0 && !open->id)) {
		open->client = NULL;
		open->host_id = 0;
	}
	if (relay->requested.type == XS_TRANSACTION_START && rc == 0)
		handle_xs_txn_start_reply(client, open, message);
	else if (client && rc < 0)
		reply_status_to_xs_client(client, rc);
	else if (client)
		reply_to_xs_client(client, message->payload, message->header.len);
	memset(&relay->requested, 0, sizeof(relay->requested));
}

static void handle_xs_message_from_host(struct relay *relay, const struct xs_message *message)
{
	const struct xs_header *header = &message->header;

	if (header->type == ENVELOPE_UNKNOWN ||
	    (header->type == ENVELOPE_HELLO && relay->greeted && header->tx_id != relay->domid)) {
		relay_restart_xs_session(relay);
	} else if (header->type == ENVELOPE_HELLO) {
		relay->greeted = true;
		relay->domid = header->tx_id;
	} else if (header->type == XS_WATCH_EVENT) {
		forward_xs_watch_event(relay, message);
	} else if (relay->requested.id && header->req_id == relay->requested.id) {
		handle_xs_reply_from_host(relay, message);
	}
}

static void parse_xs_input_from_host(struct relay *relay)
{
	struct buf *in = &relay->from_host;
	struct envelope envelope;
	size_t done = 0, taken;

	while (done < in->len && (taken = envelope_parse_xs_message(in->data + done, in->len - done, &envelope))) {
		done += taken;
		if (envelope.session && envelope.session == relay->session)
			handle_xs_message_from_host(relay, &envelope.message);
	}
	if (done)
		buf_consume(in, done);
}

static void send_xs_session_control(struct relay *relay)
{
	size_t padding = sizeof(struct xs_header) + XS_PAYLOAD_MAX, start;

	/* Another program may have left half a plain message in the port, whose rest the host waits for. */
	if (!relay->greeted && relay->hello_sent) {
		memset(buf_reserve(&relay->to_host, padding), ENVELOPE_MARK, padding);
		relay->to_host.len += padding;
	}
	if (!relay->session)
		relay->session++;
	start = relay->to_host.len;
	xs_append_message(&relay->to_host, (struct xs_header){.type = relay->greeted ? ENVELOPE_PING : ENVELOPE_HELLO},
			  NULL);
	envelope_wrap_xs_message(&relay->to_host, start, relay->session);
	relay->hello_sent = true;
}

int relay_process_xs_messages(struct relay *relay, uint64_t now_ms)
{
	uint64_t pause_ms;

	parse_xs_input_from_host(relay);
	for (struct relay_watch *watch = relay->watches; watch; watch = watch->next)
		if (watch->missed && watch->client && !watch->client->out.len)
			send_xs_watch_event(watch, "");
	while (relay->greeted && !relay->requested.id && !reconcile_xs_watches_and_txns(relay) &&
	       serve_next_xs_client(relay, now_ms))
		;
	free_unused_xs_watches_and_txns(relay);
	pause_ms = relay->greeted && !relay->requested.id ? IDLE_PING_MS : BUSY_PING_MS;
	if (!relay->to_host.len && (!relay->hello_sent || now_ms - relay->last_sent_ms >= pause_ms))
		send_xs_session_control(relay);
	if (relay->to_host.len)
		relay->last_sent_ms = now_ms;
	return (int)(relay->last_sent_ms + pause_ms - now_ms);
}
