/* A client of XenStore, with plain messages over the domain's virtio-serial port (VIRTIO 1.1, section 5.3).
 *
 * The port may lose its connection at any time. A request is one buffer, so it arrives whole or not at all. The answers
 * to earlier requests are known by their IDs, and a part of one is dropped when its request is given up. */
#include "hypervisor/bareguest/bare_virtio.h"

#define CONSOLE 0x10431af4u
#define CONSOLE_TRANSITIONAL 0x10031af4u
#define FEATURES_MULTIPORT (1u << 1)
#define PORT 2u /* hypervisor/qemu/qemu_args.c adds it after the guest agent's */
#define QUEUE_CONTROL_SEND 3u
#define QUEUE_RECEIVE (2u + 2u * PORT)
#define QUEUE_SEND (3u + 2u * PORT)
#define REPLY_NS 1000000000u

enum { DEVICE_READY = 0, PORT_READY = 3, PORT_OPEN = 6 };
enum { XS_READ = 2, XS_WRITE = 11 };

struct message {
	uint32_t type, id, transaction, length;
	char payload[XENSTORE_TEXT_BYTES];
};
#define HEADER_BYTES offsetof(struct message, payload)

static struct queue control, receiving, sending;
static uint8_t received[QUEUE_BUFFERS][sizeof(struct message)];
static struct message request, reply;
static size_t reply_bytes;

/* QEMU takes the buffer at once, and drops it if nobody is connected. */
static void send_buffer(struct queue *queue, const void *data, uint32_t length)
{
	uint16_t descriptor;

	queue->descriptors[0] = (struct descriptor){(uint64_t)data, length, 0, 0};
	queue_give(queue, 0);
	while (!queue_take(queue, &descriptor, &length))
		machine_wait();
}

static void send_control(uint16_t event)
{
	const struct {
		uint32_t port;
		uint16_t event, value;
	} message = {PORT, event, 1};

	send_buffer(&control, &message, sizeof(message));
}

bool xenstore_start(void)
{
	struct device device;

	if (!device_begin(&device, CONSOLE, CONSOLE_TRANSITIONAL, 0, FEATURES_MULTIPORT))
		return false;
	queue_start(&device, QUEUE_CONTROL_SEND, &control);
	queue_start(&device, QUEUE_RECEIVE, &receiving);
	queue_start(&device, QUEUE_SEND, &sending);
	device_go(&device);
	for (uint16_t i = 0; i < QUEUE_BUFFERS; i++) {
		receiving.descriptors[i] =
			(struct descriptor){(uint64_t)received[i], sizeof(received[i]), BUFFER_WRITABLE, 0};
		queue_give(&receiving, i);
	}
	send_control(DEVICE_READY);
	send_control(PORT_READY);
	send_control(PORT_OPEN);
	return true;
}

/* Returns whether the bytes complete the answer to the present request. */
static bool collect_reply(const uint8_t *bytes, uint32_t length)
{
	for (uint32_t i = 0; i < length; i++) {
		if (reply_bytes < sizeof(reply) - 1)
			((uint8_t *)&reply)[reply_bytes++] = bytes[i];
		if (reply_bytes < HEADER_BYTES || reply_bytes != HEADER_BYTES + reply.length)
			continue;
		reply.payload[reply.length] = '\0';
		reply_bytes = 0;
		if (reply.id == request.id)
			return true;
	}
	return false;
}

static bool call_xenstore(uint32_t type, const char *key, const char *value)
{
	size_t at = text_format(request.payload, sizeof(request.payload) - 1, "%s", key) + 1;
	uint64_t until_ns = machine_clock_ns() + REPLY_NS;
	bool replied = false;
	uint32_t length;
	uint16_t slot;

	request.type = type;
	request.id++;
	request.length = (uint32_t)(at + text_format(request.payload + at, sizeof(request.payload) - at, "%s", value));
	reply_bytes = 0;
	send_buffer(&sending, &request, HEADER_BYTES + request.length);
	while (!replied && machine_clock_ns() < until_ns) {
		if (!queue_take(&receiving, &slot, &length)) {
			machine_wait();
			continue;
		}
		replied = collect_reply(received[slot], length);
		queue_give(&receiving, slot);
	}
	return replied && reply.type == type;
}

bool xenstore_read(const char *key, char ret[XENSTORE_TEXT_BYTES])
{
	if (!call_xenstore(XS_READ, key, ""))
		return false;
	text_format(ret, XENSTORE_TEXT_BYTES, "%s", reply.payload);
	return true;
}

void xenstore_write(const char *key, const char *value)
{
	call_xenstore(XS_WRITE, key, value);
}
