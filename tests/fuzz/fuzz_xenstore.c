/* What the host's programs and two guests send to the store, and what a guest's programs send to the
 * relay. The input is a series of records: who sends (one byte), a type, a transaction, a length, and a payload. With
 * RAW in the first byte the payload goes out as it is, else as a message. */
#include "hypervisor/xenstore/core/xenstore.h"
#include "hypervisor/xenstore/guest/relay.h"
#include "hypervisor/xenstore/wire.h"

#include <stdlib.h>
#include <string.h>

/* GUEST_3 and HOST send plain messages. The port of domain 4 has the relay, with two programs. */
enum { HOST, GUEST_3, PORT_4, PROGRAM_A, PROGRAM_B, SENDERS, RAW = 0x80, CUT = 0x40, HURRY = 0x20 };
enum { CONNECTIONS = PORT_4 + 1 };

struct world {
	struct store *store;
	struct store_client *clients[CONNECTIONS];
	struct relay relay;
	struct relay_client *programs[2];
	uint64_t now_ms;
	bool host_has_spoken; /* it may have given rights away */
};

static const char secret[] = "\xc5\x91 a secret of the host \xc5\x92";

static void step(struct world *world, int who, enum store_event_kind kind, const void *data, size_t size)
{
	if (world->clients[who])
		xenstore_handle_event(world->store, &(struct store_event){kind, world->clients[who], data, size});
}

static void reconnect(struct world *world, int who)
{
	step(world, who, STORE_CLOSED, NULL, 0);
	world->clients[who] = xenstore_open_client(world->store, who ? (uint32_t)who + 2 : 0, &world->clients[who]);
}

/* A client gets whole, valid messages, and a guest never the secret. */
static void check_output(const struct world *world, const struct buf *out, bool of_guest)
{
	struct xs_message message;
	int size;

	for (size_t at = 0; at < out->len; at += (size_t)size)
		if ((size = xs_parse_message(out->data + at, out->len - at, &message)) <= 0)
			abort();
	if (of_guest && !world->host_has_spoken && out->len && memmem(out->data, out->len, secret, strlen(secret)))
		abort();
}

static void serve(struct world *world, bool raw_guest)
{
	struct store_action action;

	while (xenstore_next_action(world->store, &action)) {
		int who;

		if (action.kind != STORE_SERVE)
			continue;
		who = (int)((struct store_client **)action.owner - world->clients);
		if (who == PORT_4)
			buf_append(&world->relay.from_host, action.output->data, action.output->len);
		else if (who == HOST || !raw_guest) /* raw bytes may have asked for envelopes */
			check_output(world, action.output, who != HOST);
		if (action.output->len)
			step(world, who, STORE_SENT, NULL, action.output->len);
		if (action.need == STORE_NEEDS_CLOSE)
			reconnect(world, who);
		else if (action.need != STORE_NEEDS_INPUT)
			step(world, who, STORE_TURN, NULL, 0);
	}
}

static void settle(struct world *world, bool raw_guest)
{
	world->now_ms += 1000;
	do {
		relay_process_xs_messages(&world->relay, world->now_ms);
		if (world->relay.to_host.len)
			step(world, PORT_4, STORE_RECEIVED, world->relay.to_host.data, world->relay.to_host.len);
		world->relay.to_host.len = 0;
		serve(world, raw_guest);
	} while (world->relay.from_host.len > 1); /* more than the closing mark of the last envelope */
	for (size_t i = 0; i < 2; i++) {
		check_output(world, &world->programs[i]->out, true);
		world->programs[i]->out.len = 0;
	}
}

static void begin(struct world *world)
{
	static const struct {
		uint32_t type;
		const char *text, *rest;
		size_t rest_len;
	} requests[] = {
		{XS_INTRODUCE, "3", "0\0000", 4},	  {XS_INTRODUCE, "4", "0\0000", 4},
		{XS_MKDIR, "/local/domain/3", "", 0},	  {XS_SET_PERMS, "/local/domain/3", "n3", 3},
		{XS_MKDIR, "/local/domain/4", "", 0},	  {XS_SET_PERMS, "/local/domain/4", "r4", 3},
		{XS_WRITE, "/s", secret, sizeof(secret)},
	};
	struct buf bytes = {0};

	world->store = xenstore_new(1);
	reconnect(world, HOST);
	for (size_t i = 0; i < sizeof(requests) / sizeof(*requests); i++)
		xs_append_text_message(&bytes, (struct xs_header){.type = requests[i].type}, requests[i].text,
				       requests[i].rest, requests[i].rest_len);
	step(world, HOST, STORE_RECEIVED, bytes.data, bytes.len);
	buf_free(&bytes);
	reconnect(world, GUEST_3);
	reconnect(world, PORT_4);
	for (size_t i = 0; i < 2; i++)
		world->programs[i] = relay_add_xs_client(&world->relay, -1);
}

static void send_bytes(struct world *world, int who, bool cut, const struct buf *bytes)
{
	if (who >= PROGRAM_A) {
		struct relay_client **program = &world->programs[who - PROGRAM_A];

		if (cut || (*program)->broken) {
			relay_close_xs_client(&world->relay, *program);
			*program = relay_add_xs_client(&world->relay, -1);
		}
		buf_append(&(*program)->in, bytes->data, bytes->len);
		relay_process_xs_messages(&world->relay, world->now_ms);
	} else if (cut) {
		reconnect(world, who);
	} else if (bytes->len) {
		world->host_has_spoken |= who == HOST;
		step(world, who, STORE_RECEIVED, bytes->data, bytes->len);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct world world = {0};
	bool raw_guest = false;

	begin(&world);
	settle(&world, false);
	for (size_t at = 0, len; at + 4 <= size; at += 4 + len) {
		int who = (data[at] & 15) % SENDERS;
		struct buf bytes = {0};

		len = data[at + 3] < 240 ? data[at + 3] : (data[at + 3] - 239u) * 256;
		len = len < size - at - 4 ? len : size - at - 4;
		if (data[at] & RAW)
			buf_append(&bytes, data + at + 4, len);
		else
			xs_append_message(&bytes,
					  (struct xs_header){data[at + 1] % 24, 1, data[at + 2] % 4, (uint32_t)len},
					  data + at + 4);
		raw_guest |= (data[at] & RAW) && who == GUEST_3;
		send_bytes(&world, who, data[at] & CUT, &bytes);
		buf_free(&bytes);
		if (!(data[at] & HURRY)) /* else the next record meets a request that is under way */
			settle(&world, raw_guest);
	}
	for (int who = 0; who < CONNECTIONS; who++)
		step(&world, who, STORE_CLOSED, NULL, 0);
	relay_free(&world.relay);
	xenstore_free(world.store); /* it checks that no node has leaked */
	return 0;
}
