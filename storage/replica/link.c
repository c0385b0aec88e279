#include "storage/replica/link.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

#define CONNECT_MS 4000
#define FAST_RETRY_MS 40
#define FAST_RETRIES 50		 /* after an order, which the secondary may get a little later */
#define QUEUE_BYTES (320u << 20) /* more than all clients of a primary can have under way */
#define KINDS (1u << FRAME_REPLICA_LINK)

/* Before the data of a read or write; of an answer only kind, rc and id are used. After a HELLO comes a ReplicaHello;
 * its offset is link.secondary_generation. */
struct __attribute__((packed)) head {
	uint32_t kind, flags, len, rc;
	uint64_t id, offset;
};
/* Their offset is the generation of the sender's superblock; the new logical size. */
enum { KIND_PING = 100, KIND_GROW };
enum { FLAG_DURABLE = 1, FLAG_NO_HOLE = 2, FLAG_DIGESTS = 4 };

/* Of a part that may differ, the primary only sends the blocks whose digests do. */
#define BLOCK_BYTES 4096u
#define BLOCKS (PART_BYTES / BLOCK_BYTES)
typedef XXH128_canonical_t digest_t;

struct link {
	uv_loop_t *loop;
	const char *pki, *volume;
	struct image *image;
	struct disk *disk;
	uint64_t secondary_generation; /* primary: the newest that it has heard of; otherwise 0 */
	uint64_t seed;		       /* of the digests: the random number of the primary, which no guest knows */
	struct core *core;
	struct tls_context *tls;
	Gantry__ReplicaConnect *connect; /* NULL: not a primary */
	Gantry__ReplicaServe *serve;	 /* NULL: not the secondary */
	struct rpc_listener *listener;
	struct rpc_conn *conn; /* the other side; NULL: none */
	bool open;	       /* primary: the secondary has answered */
	unsigned silent_s, soon_tries;
	uv_timer_t soon;
	char reason[ERR_TEXT_MAX];
};

static void send_replica_frame(struct link *l, const struct request *r, uint32_t kind, const void *data, size_t len)
{
	struct head head = {.kind = htobe32(kind),
			    .flags = htobe32((r->durable ? FLAG_DURABLE : 0) | (r->solid ? FLAG_NO_HOLE : 0) |
					     (r->digests ? FLAG_DIGESTS : 0)),
			    .len = htobe32(r->len),
			    .rc = htobe32((uint32_t)-r->rc),
			    .id = htobe64(r->peer ? r->tag : r->id),
			    .offset = htobe64(r->offset)};

	/* If this fails, the connection ends, and on_close() follows. */
	(void)rpc_send_head_and_body(l->conn, FRAME_REPLICA_LINK, &head, sizeof(head), data, len);
}

static void send_ping(struct link *l)
{
	send_replica_frame(l, &(struct request){.offset = disk_generation(l->disk)}, KIND_PING, NULL, 0);
}

int replica_link_grow(struct link *l, uint64_t size, struct err *err)
{
	int rc;

	if (size <= l->image->size)
		return 0;
	if (size % PART_BYTES || size > image_logical_size(REPLICA_CAPACITY_MAX))
		return err_set(err, ENOSPC, "volume %s cannot have %llu bytes", l->volume, (unsigned long long)size);
	rc = image_grow(l->image, size, err);
	if (rc == -EIO) {
		log_error("%s", err->text);
		log_close();
		_exit(EXIT_FAILURE);
	}
	if (rc < 0)
		return rc;
	replica_grow(l->core, size);
	if (l->open)
		send_replica_frame(l, &(struct request){.offset = size}, KIND_GROW, NULL, 0);
	return 0;
}

static void send_replica_hello(struct link *l, const struct core_hello *hello, uint8_t *map, size_t map_len)
{
	Gantry__ReplicaHello message = GANTRY__REPLICA_HELLO__INIT;
	struct buf out = {0};

	message.generation = l->connect ? l->connect->generation : l->serve->generation;
	message.volume = (char *)l->volume;
	message.size_bytes = l->image->size;
	message.instance = hello->instance;
	message.last = hello->last;
	message.same = hello->same;
	message.map.data = map;
	message.map.len = map_len;
	pb_pack(&message, &out);
	send_replica_frame(l, &(struct request){.offset = l->secondary_generation}, REQUEST_HELLO, out.data, out.len);
	buf_free(&out);
}

/* Returns the hello if it is about this volume. */
static Gantry__ReplicaHello *parse_replica_hello(const struct link *l, const uint8_t *data, size_t len,
						 uint64_t generation, struct err *err)
{
	Gantry__ReplicaHello *hello = pb_unpack(&gantry__replica_hello__descriptor, len, data);

	if (!hello)
		err_set(err, EPROTO, "its first message cannot be read");
	else if (strcmp(hello->volume, l->volume) != 0)
		err_set(err, ENOENT, "volume %s was expected, not %s", l->volume, hello->volume);
	else if (hello->generation != generation)
		err_set(err, ESTALE, "volume %s: generation %llu was expected, not %llu", l->volume,
			(unsigned long long)generation, (unsigned long long)hello->generation);
	else if (hello->size_bytes != l->image->size)
		err_set(err, EINVAL, "volume %s has %llu bytes here, and %llu there", l->volume,
			(unsigned long long)l->image->size, (unsigned long long)hello->size_bytes);
	else
		return hello;
	gantry__replica_hello__free_unpacked(hello, NULL);
	return NULL;
}

static struct core_hello replica_hello_from_message(const Gantry__ReplicaHello *hello)
{
	return (struct core_hello){.instance = hello->instance, .last = hello->last, .same = hello->same};
}

/* Fills in the digests of a part. data: NULL for zeros. */
static void hash_replica_blocks(const struct link *l, const uint8_t *data, digest_t ret[BLOCKS])
{
	static const uint8_t zeros[BLOCK_BYTES];

	for (size_t i = 0; i < BLOCKS; i++)
		XXH128_canonicalFromHash(
			&ret[i], XXH3_128bits_withSeed(data ? data + i * BLOCK_BYTES : zeros, BLOCK_BYTES, l->seed));
}

/* ---- the primary ---- */

static void connect_to_secondary_replica(struct link *l);

static void on_replica_reconnect_timer(uv_timer_t *timer)
{
	struct link *l = timer->data;

	if (l->connect && !l->conn)
		connect_to_secondary_replica(l);
}

/* The primary tries again at the next tick, if not sooner. */
static void disconnect_secondary_replica(struct link *l, const char *why)
{
	struct rpc_conn *conn = TAKE_PTR(l->conn);

	if (strcmp(why, l->reason) != 0)
		log_warning("lost host %s: %s", l->connect->host, why);
	snprintf(l->reason, sizeof(l->reason), "%s", why);
	l->open = false;
	if (conn)
		rpc_conn_abort(conn, "the primary has ended the connection");
	if (l->soon_tries) {
		l->soon_tries--;
		uv_timer_start(&l->soon, on_replica_reconnect_timer, FAST_RETRY_MS, 0);
	}
	replica_on_peer_disconnected(l->core);
}

static void on_secondary_replica_connected(struct rpc_conn *conn, void *data)
{
	struct link *l = data;
	struct core_hello hello = replica_make_hello(l->core);

	if (conn != l->conn)
		return;
	l->seed = hello.instance;
	send_replica_hello(l, &hello, NULL, 0);
}

/* Sends the blocks from `from` up to `end` of the request's part. */
static void send_replica_blocks(struct link *l, struct request *r, size_t from, size_t end)
{
	const struct request piece = {.id = r->id,
				      .durable = r->verifies,
				      .offset = r->offset + from * BLOCK_BYTES,
				      .len = (uint32_t)((end - from) * BLOCK_BYTES)};

	if (r->data)
		send_replica_frame(l, &piece, REQUEST_WRITE, (uint8_t *)r->data + from * BLOCK_BYTES, piece.len);
	else
		send_replica_frame(l, &piece, REQUEST_ZERO, NULL, 0);
	r->pieces++;
}

/* Counts and sends each run of blocks that differ. theirs: NULL if the secondary has only zeros. */
static void compare_replica_blocks(struct link *l, struct request *r, const digest_t *theirs)
{
	digest_t ours[BLOCKS], zeros[BLOCKS];

	hash_replica_blocks(l, r->data, ours);
	if (!theirs) {
		hash_replica_blocks(l, NULL, zeros);
		theirs = zeros;
	}
	for (size_t i = 0, from = 0; i <= BLOCKS; i++) {
		if (i < BLOCKS && memcmp(&ours[i], &theirs[i], sizeof(digest_t)) != 0)
			continue;
		r->differing += (uint32_t)((i - from) * BLOCK_BYTES);
		if (from < i && !r->compares_only)
			send_replica_blocks(l, r, from, i);
		from = i + 1;
	}
	if (r->verifies && r->differing)
		log_warning("%u bytes differ in MiB %lld of the image", r->differing,
			    ((long long)r->offset - REPLICA_NVRAM_BYTES) / PART_BYTES);
}

/* A part that the secondary cannot read is written again, which lets its disk replace the bad sectors. */
static void handle_secondary_digests(struct link *l, struct request *r, int rc, const uint8_t *data, size_t len)
{
	if (rc < 0 || (len && len != BLOCKS * sizeof(digest_t)))
		send_replica_blocks(l, r, 0, BLOCKS);
	else if (len || r->data)
		compare_replica_blocks(l, r, len ? (const digest_t *)data : NULL);
	if (!r->pieces)
		replica_on_remote_io_done(l->core, r, 0);
}

/* Returns 0 or a negative errno, whatever the other host has sent. */
static int parse_reply_error(const struct head *head)
{
	return be32toh(head->rc) <= INT16_MAX ? -(int)be32toh(head->rc) : -EPROTO;
}

static void handle_secondary_replica_reply(struct link *l, const struct head *head, const uint8_t *data, size_t len)
{
	struct request *r = replica_find_io_pending_on_peer(l->core, be64toh(head->id));
	int rc = parse_reply_error(head);
	char why[ERR_TEXT_MAX];

	if (be32toh(head->kind) == KIND_PING) {
		l->secondary_generation = be64toh(head->offset);
		disk_follow_generation(l->disk, l->secondary_generation);
		return;
	}
	if (!r)
		return;
	if (r->digests && !r->pieces) {
		handle_secondary_digests(l, r, rc, data, len);
		return;
	}
	if (r->kind == REQUEST_READ && rc == 0 && len != r->len)
		rc = -EPROTO;
	if (rc < 0 && r->kind != REQUEST_READ) {
		snprintf(why, sizeof(why), "host %s cannot write to its replica of volume %s: %s", l->connect->host,
			 l->volume, strerror(-rc));
		disconnect_secondary_replica(l, why);
		return;
	}
	if (r->kind == REQUEST_READ && rc == 0) {
		free(r->data);
		r->data = mem_dup(data, len);
	}
	if (!r->pieces || !--r->pieces)
		replica_on_remote_io_done(l->core, r, rc);
}

static void on_secondary_replica_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct link *l = data;
	struct head head;
	Gantry__ReplicaHello *hello;
	struct core_hello parsed;
	struct err err = {0};

	if (conn != l->conn)
		return;
	l->silent_s = 0;
	if (frame->len < sizeof(head)) {
		disconnect_secondary_replica(l, "its answer cannot be read");
		return;
	}
	memcpy(&head, frame->payload, sizeof(head));
	if (l->open) {
		handle_secondary_replica_reply(l, &head, frame->payload + sizeof(head), frame->len - sizeof(head));
		return;
	}
	if (be32toh(head.kind) == KIND_PING)
		return;
	hello = parse_replica_hello(l, frame->payload + sizeof(head), frame->len - sizeof(head), l->connect->generation,
				    &err);
	if (!hello || hello->map.len != replica_bitmap_bytes(l->image->size)) {
		disconnect_secondary_replica(l, hello ? "its map has a wrong size" : err.text);
	} else {
		parsed = replica_hello_from_message(hello);
		l->open = true;
		l->soon_tries = 0;
		l->reason[0] = '\0';
		log_notice("connected to host %s", l->connect->host);
		replica_on_peer_connected(l->core, &parsed, hello->map.data);
	}
	if (hello)
		gantry__replica_hello__free_unpacked(hello, NULL);
}

static void on_secondary_replica_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct link *l = data;

	if (conn != l->conn)
		return;
	l->conn = NULL;
	if (rc == -ENOLINK && !l->soon_tries)
		l->soon_tries = 1;
	disconnect_secondary_replica(l, rc < 0 && err->text[0] ? err->text : "it has closed the connection");
}

static int load_replica_tls_context(struct link *l, struct err *err)
{
	_cleanup_free_ char *ca = str_printf("%s/ca.crt", l->pki), *cert = str_printf("%s/host.crt", l->pki),
			    *key = str_printf("%s/host.key", l->pki);

	/* Connections of an earlier role may still be closing: they keep the first one. */
	return l->tls ? 0 : tls_context_load(ca, cert, key, &l->tls, err);
}

static void connect_to_secondary_replica(struct link *l)
{
	static const struct rpc_callbacks cb = {.on_open = on_secondary_replica_connected,
						.on_frame = on_secondary_replica_frame,
						.on_close = on_secondary_replica_close};
	const Gantry__ReplicaConnect *to = l->connect;
	struct err err = {0};
	int rc = load_replica_tls_context(l, &err);

	l->silent_s = 0;
	if (rc == 0)
		rc = rpc_connect_tls(l->loop, to->address, (int)to->port, l->tls, to->host, CONNECT_MS, KINDS, &cb, l,
				     &l->conn, &err);
	if (rc < 0)
		disconnect_secondary_replica(l, err.text);
	else
		rpc_conn_set_size_limits(l->conn, LIMIT_FRAME_BYTES, QUEUE_BYTES);
}

void replica_link_send_to_secondary(struct link *l, struct request *r)
{
	bool has_data = r->kind == REQUEST_WRITE && r->data;
	uint32_t kind = r->kind;

	r->pieces = r->differing = 0;
	r->digests = kind == REQUEST_RESYNC && (r->data || r->verifies);
	if (kind == REQUEST_RESYNC)
		kind = r->digests ? REQUEST_READ : REQUEST_ZERO;
	if (kind == REQUEST_TRIM)
		kind = REQUEST_ZERO;
	send_replica_frame(l, r, kind, has_data ? r->data : NULL, has_data ? r->len : 0);
}

/* ---- the secondary ---- */

/* The primary may be another one now, or connect again. */
static void disconnect_primary_replica(struct link *l, const char *why)
{
	struct rpc_conn *conn = TAKE_PTR(l->conn);

	if (!conn)
		return;
	replica_cancel_client_io(l->core, conn);
	rpc_conn_abort(conn, why);
}

static void reject_primary_replica(struct link *l, struct rpc_conn *conn, const char *why)
{
	log_warning("refused %s: %s", rpc_conn_remote_address(conn), why);
	snprintf(l->reason, sizeof(l->reason), "%s", why);
	if (conn == l->conn)
		disconnect_primary_replica(l, why);
	else
		rpc_conn_close(conn, why);
}

/* Checks a request of the primary, whose kind has the same number here. */
static struct request *parse_primary_replica_request(const struct link *l, const struct head *head, const uint8_t *data,
						     size_t len)
{
	struct request *r = mem_alloc(sizeof(*r));
	bool has_data;

	r->kind = (enum request_kind)be32toh(head->kind);
	r->durable = be32toh(head->flags) & FLAG_DURABLE;
	r->solid = be32toh(head->flags) & FLAG_NO_HOLE;
	r->digests = be32toh(head->flags) & FLAG_DIGESTS;
	r->len = be32toh(head->len);
	r->tag = be64toh(head->id);
	r->offset = be64toh(head->offset);
	r->peer = true;
	r->client = l->conn;
	has_data = r->kind == REQUEST_READ || r->kind == REQUEST_WRITE;
	if (r->offset > l->image->size || r->len > l->image->size - r->offset ||
	    (has_data && (!r->len || r->len > PART_BYTES)) ||
	    (r->offset < REPLICA_NVRAM_BYTES && r->offset + r->len > REPLICA_NVRAM_BYTES) ||
	    (r->digests && r->len != PART_BYTES) || len != (r->kind == REQUEST_WRITE ? r->len : 0) ||
	    (!has_data && r->kind != REQUEST_ZERO && r->kind != REQUEST_FLUSH && r->kind != REQUEST_CLEAR)) {
		free(r);
		return NULL;
	}
	if (r->kind == REQUEST_WRITE) {
		r->data = image_alloc_buffer(len);
		memcpy(r->data, data, len);
	}
	return r;
}

/* The first message of a connection. The answer follows when nothing of a former primary is running. */
static void handle_primary_replica_hello(struct link *l, struct rpc_conn *conn, uint64_t known_generation,
					 const uint8_t *data, size_t len)
{
	struct err err = {0};
	Gantry__ReplicaHello *hello = parse_replica_hello(l, data, len, l->serve->generation, &err);
	struct core_hello *parsed;
	struct request *r;

	if (hello && strcmp(rpc_conn_remote_cert_hostname(conn), l->serve->host) != 0) {
		err_set(&err, EACCES, "volume %s is served to host %s, not to %s", l->volume, l->serve->host,
			rpc_conn_remote_cert_hostname(conn));
		gantry__replica_hello__free_unpacked(TAKE_PTR(hello), NULL);
	}
	if (hello && known_generation > disk_generation(l->disk)) {
		image_expect_generation(l->image, known_generation);
		err_set(&err, ENODATA, "its replica of volume %s was rolled back", l->volume);
		gantry__replica_hello__free_unpacked(TAKE_PTR(hello), NULL);
	}
	if (!hello) {
		reject_primary_replica(l, conn, err.text);
		return;
	}
	disconnect_primary_replica(l, "the same host has connected again");
	l->conn = conn;
	l->reason[0] = '\0';
	parsed = mem_alloc(sizeof(*parsed));
	*parsed = replica_hello_from_message(hello);
	l->seed = hello->instance;
	gantry__replica_hello__free_unpacked(hello, NULL);
	r = mem_alloc(sizeof(*r));
	r->kind = REQUEST_HELLO;
	r->peer = true;
	r->client = conn;
	r->data = parsed;
	replica_submit_io(l->core, r);
}

static void on_primary_replica_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct link *l = data;
	const uint8_t *rest = frame->payload + sizeof(struct head);
	struct head head;
	struct request *r;

	if (!l->serve || frame->len < sizeof(head)) {
		rpc_conn_close(conn, "this host does not serve the volume");
		return;
	}
	memcpy(&head, frame->payload, sizeof(head));
	if (be32toh(head.kind) == REQUEST_HELLO) {
		handle_primary_replica_hello(l, conn, be64toh(head.offset), rest, frame->len - sizeof(head));
		return;
	}
	if (conn != l->conn)
		return;
	if (be32toh(head.kind) == KIND_PING) {
		disk_follow_generation(l->disk, be64toh(head.offset));
		send_ping(l);
		return;
	}
	if (be32toh(head.kind) == KIND_GROW) {
		struct err err;

		if (replica_link_grow(l, be64toh(head.offset), &err) < 0)
			reject_primary_replica(l, conn, err.text);
		return;
	}
	r = parse_primary_replica_request(l, &head, rest, frame->len - sizeof(head));
	if (r)
		replica_submit_io(l->core, r);
	else
		reject_primary_replica(l, conn, "a request is not valid");
}

static void on_primary_replica_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct link *l = data;

	if (conn != l->conn)
		return;
	l->conn = NULL;
	replica_cancel_client_io(l->core, conn);
}

static void on_primary_replica_connected(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks cb = {.on_frame = on_primary_replica_frame,
						.on_close = on_primary_replica_close};

	rpc_conn_set_callbacks(conn, &cb, data);
	rpc_conn_set_size_limits(conn, LIMIT_FRAME_BYTES, QUEUE_BYTES);
}

void replica_link_reply_to_primary(struct link *l, struct request *r)
{
	bool has_data = r->kind == REQUEST_READ && r->rc == 0;
	struct core_hello reply;
	digest_t digests[BLOCKS];
	uint8_t *map;

	if (r->client != l->conn || !l->serve)
		return;
	if (has_data && r->digests) {
		if (r->data)
			hash_replica_blocks(l, r->data, digests);
		send_replica_frame(l, r, r->kind, r->data ? digests : NULL, r->data ? sizeof(digests) : 0);
		return;
	}
	if (r->kind != REQUEST_HELLO) {
		send_replica_frame(l, r, r->kind, has_data ? r->data : NULL, has_data ? r->len : 0);
		return;
	}
	map = mem_alloc(replica_bitmap_bytes(l->image->size));
	reply = replica_make_hello_reply(l->core, r->data, map);
	send_replica_hello(l, &reply, map, replica_bitmap_bytes(l->image->size));
	free(map);
}

/* ---- both ---- */

void replica_link_close(struct link *l)
{
	struct rpc_conn *conn = l->conn;

	if (l->serve) {
		disconnect_primary_replica(l, "this host does not serve the volume any more");
	} else if (conn) {
		l->conn = NULL;
		rpc_conn_abort(conn, "the primary has ended the connection");
		replica_on_peer_disconnected(l->core);
	}
	l->open = false;
	rpc_listener_close(TAKE_PTR(l->listener));
	if (l->connect)
		gantry__replica_connect__free_unpacked(TAKE_PTR(l->connect), NULL);
	if (l->serve)
		gantry__replica_serve__free_unpacked(TAKE_PTR(l->serve), NULL);
	l->reason[0] = '\0';
}

void replica_link_connect(struct link *l, const Gantry__ReplicaConnect *order)
{
	/* A link that is added or removed is no reason to end a connection that works. */
	if (l->connect && l->open && strcmp(l->connect->address, order->address) != 0) {
		pb_set_string(&l->connect->address, order->address);
		rpc_conn_watch_links(l->conn, order->address, (int)order->port);
	}
	if (l->connect && pb_equal(l->connect, order))
		return;
	replica_link_close(l);
	replica_become_primary(l->core);
	if (!order->host[0]) {
		snprintf(l->reason, sizeof(l->reason), "its host is not online");
		replica_on_peer_disconnected(l->core);
		return;
	}
	l->soon_tries = FAST_RETRIES;
	l->connect = pb_clone(order);
	connect_to_secondary_replica(l);
}

/* If this fails, each tick tries again: the address may not be up yet. */
static int listen_for_primary_replica(struct link *l, struct err *err)
{
	const Gantry__ReplicaServe *order = l->serve;
	int rc = load_replica_tls_context(l, err);

	if (rc == 0)
		rc = rpc_listen_tls(l->loop, order->address, (int)order->port, l->tls, true, KINDS,
				    on_primary_replica_connected, l, &l->listener, err);
	snprintf(l->reason, sizeof(l->reason), "%s", rc < 0 ? err->text : "");
	return rc;
}

int replica_link_listen(struct link *l, const Gantry__ReplicaServe *order, struct err *err)
{
	if (l->serve && strcmp(l->serve->address, order->address) != 0)
		pb_set_string(&l->serve->address, order->address);
	if (l->serve && pb_equal(l->serve, order))
		return 0;
	replica_link_close(l);
	replica_become_secondary(l->core);
	l->secondary_generation = 0;
	l->serve = pb_clone(order);
	return listen_for_primary_replica(l, err);
}

void replica_link_tick(struct link *l)
{
	char why[128];
	struct err err;

	if (l->serve && !l->listener)
		(void)listen_for_primary_replica(l, &err);
	else if (l->serve)
		(void)rpc_listener_set_addresses(l->listener, l->serve->address, &err);
	if (!l->connect)
		return;
	if (!l->conn) {
		connect_to_secondary_replica(l);
		return;
	}
	/* The first answer waits until the secondary has completed what it was doing. */
	if (++l->silent_s > (l->open ? LINK_SILENT_S : LINK_STUCK_S))
		snprintf(why, sizeof(why), "host %s has been silent for %u s", l->connect->host, l->silent_s - 1);
	else if (replica_oldest_peer_io_age_s(l->core) > LINK_STUCK_S)
		snprintf(why, sizeof(why), "host %s has not completed a request for %d s", l->connect->host,
			 LINK_STUCK_S);
	else
		why[0] = '\0';
	if (why[0])
		disconnect_secondary_replica(l, why);
	else if (l->open)
		send_ping(l);
}

struct link *replica_link_new(uv_loop_t *loop, struct image *image, struct disk *disk, struct core *core)
{
	struct link *l = mem_alloc(sizeof(*l));

	l->loop = loop;
	l->pki = image->config->pki;
	l->volume = image->config->volume;
	l->image = image;
	l->disk = disk;
	l->core = core;
	uv_timer_init(loop, &l->soon);
	l->soon.data = l;
	return l;
}

const char *replica_link_down_reason(const struct link *l)
{
	return l->reason;
}

int replica_link_listen_port(const struct link *l)
{
	return l->listener ? rpc_listener_port(l->listener) : 0;
}
