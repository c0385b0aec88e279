/* The bare guest's driver of a virtio NIC (VIRTIO 1.1, section 5.1). See bareguest.h. */
#include "hypervisor/bareguest/bare_virtio.h"
#include "tests/lab/support/bareguest/bareguest.h"

#define NET_DEVICE 0x10411af4u
#define NET_DEVICE_TRANSITIONAL 0x10001af4u
#define FEATURES_NET (1u << 5) /* the NIC has an address */
#define HEADER_BYTES 12u

static struct queue receiving, sending;
static uint8_t received[QUEUE_BUFFERS][HEADER_BYTES + FRAME_BYTES_MAX];
static uint8_t sent[QUEUE_BUFFERS][HEADER_BYTES + FRAME_BYTES_MAX];

bool virtio_net_start(uint8_t ret_mac[6])
{
	struct device nic;

	if (!device_begin(&nic, NET_DEVICE, NET_DEVICE_TRANSITIONAL, 0, FEATURES_NET))
		return false;
	queue_start(&nic, 0, &receiving);
	queue_start(&nic, 1, &sending);
	device_go(&nic);
	for (unsigned i = 0; i < 6; i++)
		ret_mac[i] = nic.config[i];
	for (uint16_t i = 0; i < QUEUE_BUFFERS; i++) {
		receiving.descriptors[i] =
			(struct descriptor){(uint64_t)received[i], sizeof(received[i]), BUFFER_WRITABLE, 0};
		queue_give(&receiving, i);
	}
	return true;
}

/* QEMU gives the buffers back in the order in which it got them, so the next one is free unless all are under way. */
void virtio_net_send(const void *frame, size_t length)
{
	uint16_t index = sending.available.index, slot = index % QUEUE_BUFFERS;

	if ((uint16_t)(index - __atomic_load_n(&sending.used.index, __ATOMIC_ACQUIRE)) == QUEUE_BUFFERS)
		return;
	__builtin_memcpy(sent[slot] + HEADER_BYTES, frame, length); /* the header stays zero: nothing special */
	sending.descriptors[slot] = (struct descriptor){(uint64_t)sent[slot], (uint32_t)(HEADER_BYTES + length), 0, 0};
	queue_give(&sending, slot);
}

size_t virtio_net_receive(void *frame, size_t size)
{
	uint32_t length;
	uint16_t slot;

	if (!queue_take(&receiving, &slot, &length))
		return 0;
	length -= HEADER_BYTES;
	if (length > size)
		length = (uint32_t)size;
	__builtin_memcpy(frame, received[slot] + HEADER_BYTES, length);
	queue_give(&receiving, slot);
	return length;
}
