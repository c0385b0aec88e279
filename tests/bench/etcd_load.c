/* The same load as log_load.c for etcd: N clients that each have one put of a given size under way, over connections
 * of their own. They speak gRPC, etcd's own protocol, or with --gateway HTTP/1.1 to its JSON gateway. Prints one JSON
 * line of figures. It bears no faults: whatever goes wrong ends it. */
#include <arpa/inet.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "lib/base/buf.h"

#define LOAD_CLIENTS_MAX 1024
#define LOAD_ADDRESSES_MAX 16
#define LOAD_BYTES_MAX 3072
#define KEY_CHARS 16
#define REQUEST_BYTES (2 * LOAD_BYTES_MAX)
#define REPLY_BYTES 4096

/* HTTP/2 (RFC 9113) */
#define H2_HEADER_BYTES 9
enum h2_type { H2_DATA, H2_HEADERS, H2_RST_STREAM = 3, H2_SETTINGS, H2_PING = 6, H2_GOAWAY, H2_WINDOW_UPDATE };
enum h2_flag { H2_ACK = 1, H2_END_STREAM = 1, H2_END_HEADERS = 4 };

struct load;

struct client {
	struct load *load;
	uv_tcp_t tcp;
	uv_connect_t connecting;
	unsigned number;
	uint64_t seq, sent_ns;
	bool has_result; /* gRPC: a put that fails has none */
	char reply[REPLY_BYTES];
	size_t reply_len;
};

struct load {
	uv_loop_t loop;
	uv_timer_t clock;
	const char *addresses[LOAD_ADDRESSES_MAX];
	unsigned n_addresses, n_clients, bytes;
	int port;
	double warm_s, seconds;
	bool gateway, measuring, closing;
	uint64_t begin_ns, end_ns;
	uint32_t *latency_us;
	size_t n_latency, cap_latency;
	char failure[256];
};

static void load_fail(struct load *load, const char *what)
{
	if (!load->failure[0] && !load->closing)
		snprintf(load->failure, sizeof(load->failure), "%.200s", what);
	uv_stop(&load->loop);
}

static void base64(char *out, const uint8_t *data, size_t len)
{
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

	for (size_t i = 0; i < len; i += 3) {
		uint32_t three = (uint32_t)data[i] << 16 | (i + 1 < len ? (uint32_t)data[i + 1] << 8 : 0) |
				 (i + 2 < len ? data[i + 2] : 0);

		*out++ = letters[three >> 18];
		*out++ = letters[three >> 12 & 63];
		*out++ = i + 1 < len ? letters[three >> 6 & 63] : '=';
		*out++ = i + 2 < len ? letters[three & 63] : '=';
	}
	*out = '\0';
}

/* A socket always has capacity for one request. Frees the buffer. */
static void client_write(struct client *client, struct buf *out)
{
	uv_buf_t buf = uv_buf_init((char *)out->data, (unsigned)out->len);

	if (out->len && uv_try_write((uv_stream_t *)&client->tcp, &buf, 1) != (int)out->len)
		load_fail(client->load, "a request cannot be sent");
	buf_free(out);
}

static void h2_frame(struct buf *out, enum h2_type type, unsigned flags, uint32_t stream, const void *data, size_t len)
{
	uint32_t head = htonl((uint32_t)len << 8 | type), id = htonl(stream);

	buf_append(out, &head, sizeof(head));
	buf_append(out, &(uint8_t){(uint8_t)flags}, 1);
	buf_append(out, &id, sizeof(id));
	buf_append(out, data, len);
}

/* The first request puts its headers into HPACK's table (RFC 7541), and the others refer to them. */
static void grpc_request(struct buf *out, uint64_t seq, const uint8_t *key, const uint8_t *value, size_t len)
{
	static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
	static const char first[] = "\203\206\104\024/etcdserverpb.KV/Put\101\004etcd\137\020application/grpc"
				    "\100\002te\010trailers";
	static const char later[] = "\203\206\301\300\277\276";
	const char *headers = seq == 1 ? first : later;
	uint32_t stream = (uint32_t)(2 * seq - 1), size = htonl((uint32_t)(2 + KEY_CHARS + 3 + len));
	struct buf put = {0};

	if (seq == 1) {
		buf_append(out, preface, strlen(preface));
		h2_frame(out, H2_SETTINGS, 0, 0, "", 0);
		h2_frame(out, H2_WINDOW_UPDATE, 0, 0, &(uint32_t){htonl(1u << 30)}, 4);
	}
	/* Not compressed; the size; a PutRequest with key = 1 and value = 2. */
	buf_append(&put, "", 1);
	buf_append(&put, &size, sizeof(size));
	buf_append(&put, (uint8_t[]){1 << 3 | 2, KEY_CHARS}, 2);
	buf_append(&put, key, KEY_CHARS);
	buf_append(&put, (uint8_t[]){2 << 3 | 2, (uint8_t)(len | 0x80), (uint8_t)(len >> 7)}, 3);
	buf_append(&put, value, len);
	h2_frame(out, H2_HEADERS, H2_END_HEADERS, stream, headers, strlen(headers));
	h2_frame(out, H2_DATA, H2_END_STREAM, stream, put.data, put.len);
	buf_free(&put);
}

static void gateway_request(struct buf *out, const uint8_t *key, const uint8_t *value, size_t len)
{
	char key64[2 * KEY_CHARS], value64[2 * LOAD_BYTES_MAX], body[REQUEST_BYTES + 256];
	int size;

	base64(key64, key, KEY_CHARS);
	base64(value64, value, len);
	size = snprintf(body, sizeof(body), "{\"key\":\"%s\",\"value\":\"%s\"}", key64, value64);
	buf_printf(out,
		   "POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Type: application/json\r\nContent-Length: "
		   "%d\r\n\r\n%s",
		   size, body);
}

/* Key and value together are as long as a command of ours. */
static void client_send(struct client *client)
{
	struct load *load = client->load;
	uint8_t key[KEY_CHARS + 1], value[LOAD_BYTES_MAX];
	size_t len = load->bytes - KEY_CHARS;
	struct buf out = {0};

	snprintf((char *)key, sizeof(key), "load-%04u-%06llu", client->number % 10000,
		 (unsigned long long)(++client->seq % 1000000));
	for (size_t i = 0; i < len; i++)
		value[i] = (uint8_t)('a' + (client->seq + i) % 26);
	if (load->gateway)
		gateway_request(&out, key, value, len);
	else
		grpc_request(&out, client->seq, key, value, len);
	client->has_result = false;
	client->sent_ns = uv_hrtime();
	client_write(client, &out);
}

/* True when the whole answer is there. */
static bool is_reply_complete(const struct client *client)
{
	const char *end = strstr(client->reply, "\r\n\r\n"), *length = strcasestr(client->reply, "\r\ncontent-length:");

	if (!end)
		return false;
	if (length && length < end)
		return client->reply_len >= (size_t)(end + 4 - client->reply) + strtoul(length + 17, NULL, 10);
	return strstr(end, "\r\n0\r\n\r\n");
}

static void client_on_reply(struct client *client)
{
	struct load *load = client->load;

	if (load->measuring) {
		if (load->n_latency == load->cap_latency) {
			load->cap_latency = load->cap_latency ? 2 * load->cap_latency : 65536;
			load->latency_us = mem_realloc(load->latency_us, load->cap_latency * sizeof(*load->latency_us));
		}
		load->latency_us[load->n_latency++] = (uint32_t)((uv_hrtime() - client->sent_ns) / 1000);
	}
	client_send(client);
}

static void gateway_read(struct client *client)
{
	client->reply[client->reply_len] = '\0';
	if (!is_reply_complete(client))
		return;
	client->reply_len = 0;
	if (strncmp(client->reply, "HTTP/1.1 200 ", 13))
		load_fail(client->load, client->reply);
	else
		client_on_reply(client);
}

static void grpc_read(struct client *client)
{
	uint8_t *frame = (uint8_t *)client->reply;
	struct buf out = {0};
	bool ended = false;

	while (client->reply_len >= H2_HEADER_BYTES) {
		size_t len = (size_t)(frame[0] << 16 | frame[1] << 8 | frame[2]);
		enum h2_type type = frame[3];

		if (client->reply_len < H2_HEADER_BYTES + len)
			break;
		if ((type == H2_SETTINGS || type == H2_PING) && !(frame[4] & H2_ACK))
			h2_frame(&out, type, H2_ACK, 0, frame + H2_HEADER_BYTES, type == H2_PING ? len : 0);
		if (type == H2_GOAWAY || type == H2_RST_STREAM)
			load_fail(client->load, "etcd has ended a call");
		client->has_result = client->has_result || type == H2_DATA;
		ended = ended || (type == H2_HEADERS && (frame[4] & H2_END_STREAM));
		client->reply_len -= H2_HEADER_BYTES + len;
		memmove(frame, frame + H2_HEADER_BYTES + len, client->reply_len);
	}
	if (ended && !client->has_result)
		load_fail(client->load, "etcd has refused a put");
	else if (ended)
		client_on_reply(client);
	client_write(client, &out);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct client *client = handle->data;

	*buf = uv_buf_init(client->reply + client->reply_len, (unsigned)(REPLY_BYTES - 1 - client->reply_len));
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct client *client = stream->data;

	if (n < 0) {
		load_fail(client->load, uv_strerror((int)n));
		return;
	}
	client->reply_len += (size_t)n;
	if (client->load->gateway)
		gateway_read(client);
	else
		grpc_read(client);
}

static void on_connected(uv_connect_t *connecting, int status)
{
	struct client *client = connecting->data;

	if (status < 0) {
		load_fail(client->load, uv_strerror(status));
		return;
	}
	uv_tcp_nodelay(&client->tcp, 1);
	uv_read_start((uv_stream_t *)&client->tcp, on_alloc, on_read);
	client_send(client);
}

static void on_end(uv_timer_t *timer)
{
	struct load *load = timer->data;

	load->end_ns = uv_hrtime();
	uv_stop(&load->loop);
}

static void on_warm(uv_timer_t *timer)
{
	struct load *load = timer->data;

	load->begin_ns = uv_hrtime();
	load->measuring = true;
	uv_timer_start(timer, on_end, (uint64_t)(load->seconds * 1000), 0);
}

static void load_run(struct load *load)
{
	struct client *clients = mem_alloc(load->n_clients * sizeof(*clients));

	uv_loop_init(&load->loop);
	uv_timer_init(&load->loop, &load->clock);
	load->clock.data = load;
	uv_timer_start(&load->clock, on_warm, (uint64_t)(load->warm_s * 1000), 0);
	for (unsigned i = 0; i < load->n_clients; i++) {
		struct client *client = &clients[i];
		struct sockaddr_in to;

		client->load = load;
		client->number = i;
		uv_tcp_init(&load->loop, &client->tcp);
		client->tcp.data = client->connecting.data = client;
		if (uv_ip4_addr(load->addresses[i % load->n_addresses], load->port, &to) < 0 ||
		    uv_tcp_connect(&client->connecting, &client->tcp, (struct sockaddr *)&to, on_connected) < 0)
			load_fail(load, "a member cannot be connected to");
	}
	if (!load->failure[0])
		uv_run(&load->loop, UV_RUN_DEFAULT);
	for (unsigned i = 0; i < load->n_clients; i++)
		if (!uv_is_closing((uv_handle_t *)&clients[i].tcp))
			uv_close((uv_handle_t *)&clients[i].tcp, NULL);
	uv_close((uv_handle_t *)&load->clock, NULL);
	load->closing = true;
	uv_run(&load->loop, UV_RUN_DEFAULT);
	uv_loop_close(&load->loop);
	free(clients);
}

static int by_size(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

static double percentile_ms(const struct load *load, double part)
{
	return load->n_latency ? load->latency_us[(size_t)((double)(load->n_latency - 1) * part)] / 1000.0 : 0;
}

static int read_options(struct load *load, int argc, char **argv)
{
	static const struct option options[] = {
		{"address", required_argument, NULL, 'a'}, {"port", required_argument, NULL, 'p'},
		{"clients", required_argument, NULL, 'c'}, {"seconds", required_argument, NULL, 't'},
		{"warm", required_argument, NULL, 'w'},	   {"bytes", required_argument, NULL, 'b'},
		{"gateway", no_argument, NULL, 'g'},	   {0}};
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == 'a' && load->n_addresses < LOAD_ADDRESSES_MAX)
			load->addresses[load->n_addresses++] = optarg;
		else if (c == 'p')
			load->port = (int)strtol(optarg, NULL, 10);
		else if (c == 'c')
			load->n_clients = (unsigned)strtoul(optarg, NULL, 10);
		else if (c == 't')
			load->seconds = strtod(optarg, NULL);
		else if (c == 'w')
			load->warm_s = strtod(optarg, NULL);
		else if (c == 'b')
			load->bytes = (unsigned)strtoul(optarg, NULL, 10);
		else if (c == 'g')
			load->gateway = true;
		else
			return -1;
	}
	return optind == argc && load->n_addresses && load->n_clients >= 1 && load->n_clients <= LOAD_CLIENTS_MAX &&
			       load->bytes > KEY_CHARS && load->bytes <= LOAD_BYTES_MAX
		       ? 0
		       : -1;
}

int main(int argc, char **argv)
{
	struct load load = {.n_clients = 64, .seconds = 10, .bytes = 200, .port = 2379};
	double seconds;

	if (read_options(&load, argc, argv) < 0) {
		fputs("Usage: etcd_load --address IP [--address IP]... [--port N] [--clients N] [--seconds S] [--warm "
		      "S] [--bytes N] [--gateway]\n",
		      stderr);
		return 64;
	}
	load_run(&load);
	if (load.failure[0]) {
		fprintf(stderr, "etcd_load: %s\n", load.failure);
		return 1;
	}
	seconds = (double)(load.end_ns - load.begin_ns) / 1e9;
	qsort(load.latency_us, load.n_latency, sizeof(*load.latency_us), by_size);
	printf("{\"clients\": %u, \"seconds\": %.3f, \"commits\": %zu, \"per_s\": %.1f, \"p50_ms\": %.3f, \"p99_ms\": "
	       "%.3f}\n",
	       load.n_clients, seconds, load.n_latency, (double)load.n_latency / seconds, percentile_ms(&load, 0.5),
	       percentile_ms(&load, 0.99));
	free(load.latency_us);
	return 0;
}
