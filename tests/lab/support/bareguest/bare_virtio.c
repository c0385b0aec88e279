/* The bare guest's drivers of a virtio NIC and a disk, by polling. See bareguest.h.
 *
 * Virtual I/O Device (VIRTIO) Version 1.1: section 2.6 split virtqueues, 4.1 over PCI, 5.1 NIC, 5.2 disk. Only
 * what is not "legacy": a NIC behind a PCI Express port has no other interface.
 */
#include "tests/lab/support/bareguest/bareguest.h"

#define PCI_ADDRESS 0xcf8
#define PCI_DATA 0xcfc
#define PCI_ENABLE 0x80000000u
#define PCI_FUNCTIONS 0x10000u /* 256 buses of 32 devices of 8 functions */
#define PCI_ID 0x00
#define PCI_COMMAND 0x04
#define PCI_COMMAND_BITS 0x406u /* answers in memory, writes to memory, no interrupts */
#define PCI_BAR0 0x10
#define PCI_BAR_64 0x4u
#define PCI_CAPABILITIES 0x34
#define PCI_CAPABILITIES_MAX 48u
#define PCI_VENDOR_SPECIFIC 0x09
#define NET_DEVICE 0x10411af4u
#define NET_DEVICE_TRANSITIONAL 0x10001af4u
#define DISK 0x10421af4u
#define DISK_TRANSITIONAL 0x10011af4u

/* Kinds of virtio's own capabilities, 4.1.4. */
#define PART_COMMON 1u
#define PART_NOTIFY 2u
#define PART_DEVICE 4u
#define PARTS 5u

#define STATUS_ACKNOWLEDGE 1u
#define STATUS_DRIVER 2u
#define STATUS_DRIVER_OK 4u
#define STATUS_FEATURES_OK 8u
#define FEATURES_NET (1u << 5)	/* the NIC has an address */
#define FEATURES_DISK (1u << 9) /* it can be told to flush; one that cannot does so after each write */
#define FEATURES_HIGH (1u << 0) /* version 1 */

#define QUEUE_RECEIVE 0u
#define QUEUE_SEND 1u
#define QUEUE_BUFFERS 64u
#define BUFFER_CONTINUES 1u
#define BUFFER_WRITABLE 2u /* by the NIC */
#define NO_INTERRUPT 1u
#define HEADER_BYTES 12u

struct common_config {
	uint32_t device_features_select, device_features;
	uint32_t driver_features_select, driver_features;
	uint16_t config_vector, queues;
	uint8_t status, generation;
	uint16_t queue_select, queue_size, queue_vector, queue_enable, queue_notify_offset;
	uint32_t descriptors[2], available[2], used[2]; /* low, high */
};

struct queue {
	struct {
		uint64_t address;
		uint32_t length;
		uint16_t flags, next;
	} descriptors[QUEUE_BUFFERS];
	struct {
		uint16_t flags, index, ring[QUEUE_BUFFERS];
	} available;
	struct {
		uint16_t flags, index;
		struct {
			uint32_t descriptor, length;
		} ring[QUEUE_BUFFERS];
	} used __attribute__((aligned(4)));
	volatile uint16_t *bell;
	uint16_t seen; /* of used.index */
	uint8_t buffers[QUEUE_BUFFERS][HEADER_BYTES + FRAME_BYTES_MAX];
} __attribute__((aligned(4096)));

struct device {
	volatile void *parts[PARTS];
	volatile struct common_config *common;
	uint32_t bell_stride;
};

static struct queue queues[2];
static struct queue disk_queue;

static uint32_t pci_read(uint32_t function, unsigned offset)
{
	port_write32(PCI_ADDRESS, PCI_ENABLE | function << 8 | (offset & 0xfc));
	return port_read32(PCI_DATA);
}

static void pci_write(uint32_t function, unsigned offset, uint32_t value)
{
	port_write32(PCI_ADDRESS, PCI_ENABLE | function << 8 | offset);
	port_write32(PCI_DATA, value);
}

/* The first of its kind, whatever bus the firmware has given it; PCI_FUNCTIONS if there is none. */
static uint32_t pci_find_device(uint32_t kind, uint32_t transitional)
{
	uint32_t function = 0;

	while (function < PCI_FUNCTIONS) {
		uint32_t id = pci_read(function, PCI_ID);

		if (id == kind || id == transitional)
			break;
		function += function % 8 == 0 && id == UINT32_MAX ? 8 : 1; /* without function 0 there is no device */
	}
	return function;
}

/* Where a part of the NIC's registers is in memory; NULL if it is out of reach. */
static volatile void *part_map(uint32_t function, unsigned capability)
{
	unsigned bar = PCI_BAR0 + 4 * (pci_read(function, capability + 4) & 0x7);
	uint32_t low = pci_read(function, bar);
	uint64_t address = low & ~0xfu;

	if (low & PCI_BAR_64)
		address |= (uint64_t)pci_read(function, bar + 4) << 32;
	address += pci_read(function, capability + 8);
	return address >> 32 == 0 || paging_map(address, address) ? (volatile void *)address : NULL;
}

/* Fill in the parts by kind; returns the bytes between two queues' bells. */
static uint32_t parts_find(uint32_t function, volatile void *ret_parts[PARTS])
{
	unsigned capability = pci_read(function, PCI_CAPABILITIES) & 0xfc;
	uint32_t bell_stride = 0;

	for (unsigned i = 0; capability && i < PCI_CAPABILITIES_MAX; i++) {
		uint32_t head = pci_read(function, capability);
		unsigned kind = head >> 24;

		if ((head & 0xff) == PCI_VENDOR_SPECIFIC && kind < PARTS && !ret_parts[kind]) {
			ret_parts[kind] = part_map(function, capability);
			if (kind == PART_NOTIFY)
				bell_stride = pci_read(function, capability + 16);
		}
		capability = head >> 8 & 0xfc;
	}
	return bell_stride;
}

static void queue_start(const struct device *device, uint16_t number, struct queue *queue)
{
	volatile struct common_config *common = device->common;

	queue->available.flags = NO_INTERRUPT;
	common->queue_select = number;
	common->queue_size = QUEUE_BUFFERS;
	common->descriptors[0] = (uint32_t)(uint64_t)queue->descriptors;
	common->available[0] = (uint32_t)(uint64_t)&queue->available;
	common->used[0] = (uint32_t)(uint64_t)&queue->used;
	queue->bell = (volatile uint16_t *)((volatile uint8_t *)device->parts[PART_NOTIFY] +
					    common->queue_notify_offset * device->bell_stride);
	common->queue_enable = 1;
}

static void buffers_prepare(struct queue *queue, uint16_t flags)
{
	for (unsigned i = 0; i < QUEUE_BUFFERS; i++) {
		queue->descriptors[i].address = (uint64_t)queue->buffers[i];
		queue->descriptors[i].length = sizeof(queue->buffers[i]);
		queue->descriptors[i].flags = flags;
		queue->available.ring[i] = (uint16_t)i;
	}
}

/* Hand `count` more buffers to the NIC. It may always be told, also when it says that it looks by itself. */
static void queue_give(struct queue *queue, uint16_t number, uint16_t count)
{
	__atomic_store_n(&queue->available.index, (uint16_t)(queue->available.index + count), __ATOMIC_RELEASE);
	*queue->bell = number;
}

/* Up to where its queues are told to it. */
static bool device_begin(struct device *device, uint32_t kind, uint32_t transitional, uint32_t features)
{
	uint32_t function = pci_find_device(kind, transitional);
	volatile struct common_config *common;

	if (function == PCI_FUNCTIONS)
		return false;
	pci_write(function, PCI_COMMAND, PCI_COMMAND_BITS);
	device->bell_stride = parts_find(function, device->parts);
	device->common = common = device->parts[PART_COMMON];
	if (!common || !device->parts[PART_NOTIFY] || !device->parts[PART_DEVICE])
		return false;
	common->status = 0;
	while (common->status != 0)
		;
	common->status = STATUS_ACKNOWLEDGE | STATUS_DRIVER;
	common->driver_features_select = 0;
	common->driver_features = features;
	common->driver_features_select = 1;
	common->driver_features = FEATURES_HIGH;
	common->status = STATUS_ACKNOWLEDGE | STATUS_DRIVER | STATUS_FEATURES_OK;
	return common->status & STATUS_FEATURES_OK;
}

static void device_go(const struct device *device)
{
	device->common->status = STATUS_ACKNOWLEDGE | STATUS_DRIVER | STATUS_FEATURES_OK | STATUS_DRIVER_OK;
}

bool virtio_net_start(uint8_t ret_mac[6])
{
	struct device nic = {0};

	if (!device_begin(&nic, NET_DEVICE, NET_DEVICE_TRANSITIONAL, FEATURES_NET))
		return false;
	for (uint16_t number = 0; number < 2; number++) {
		buffers_prepare(&queues[number], number == QUEUE_RECEIVE ? BUFFER_WRITABLE : 0);
		queue_start(&nic, number, &queues[number]);
	}
	device_go(&nic);
	for (unsigned i = 0; i < 6; i++)
		ret_mac[i] = ((volatile uint8_t *)nic.parts[PART_DEVICE])[i];
	queue_give(&queues[QUEUE_RECEIVE], QUEUE_RECEIVE, QUEUE_BUFFERS);
	return true;
}

/* QEMU gives the buffers back in the order in which it got them, so the next one is free unless all are under way. */
void virtio_net_send(const void *frame, size_t length)
{
	struct queue *queue = &queues[QUEUE_SEND];
	uint16_t index = queue->available.index, slot = index % QUEUE_BUFFERS;

	if ((uint16_t)(index - __atomic_load_n(&queue->used.index, __ATOMIC_ACQUIRE)) == QUEUE_BUFFERS)
		return;
	__builtin_memcpy(queue->buffers[slot] + HEADER_BYTES, frame,
			 length); /* the header stays zero: nothing special */
	queue->descriptors[slot].length = (uint32_t)(HEADER_BYTES + length);
	queue_give(queue, QUEUE_SEND, 1);
}

size_t virtio_net_receive(void *frame, size_t size)
{
	struct queue *queue = &queues[QUEUE_RECEIVE];
	uint32_t slot;
	size_t length;

	if (queue->seen == __atomic_load_n(&queue->used.index, __ATOMIC_ACQUIRE))
		return 0;
	slot = queue->used.ring[queue->seen % QUEUE_BUFFERS].descriptor;
	length = queue->used.ring[queue->seen % QUEUE_BUFFERS].length - HEADER_BYTES;
	queue->seen++;
	if (length > size)
		length = size;
	__builtin_memcpy(frame, queue->buffers[slot] + HEADER_BYTES, length);
	queue->available.ring[queue->available.index % QUEUE_BUFFERS] = (uint16_t)slot;
	queue_give(queue, QUEUE_RECEIVE, 1);
	return length;
}

/* ---- a disk; each request is its head, the data, and how it went ---- */

#define PARTS_OF_REQUEST 3

static struct {
	uint32_t kind, reserved;
	uint64_t sector;
} disk_heads[DISK_REQUESTS];
static volatile uint8_t disk_results[DISK_REQUESTS];

uint64_t virtio_disk_start(void)
{
	struct device disk = {0};

	if (!device_begin(&disk, DISK, DISK_TRANSITIONAL, FEATURES_DISK))
		return 0;
	queue_start(&disk, 0, &disk_queue);
	device_go(&disk);
	return *(volatile uint64_t *)disk.parts[PART_DEVICE] * SECTOR_BYTES;
}

void virtio_disk_submit(unsigned number, bool write, uint64_t offset, void *data, uint32_t length)
{
	struct queue *queue = &disk_queue;
	uint16_t first = (uint16_t)(number * PARTS_OF_REQUEST);

	disk_heads[number].kind = write;
	disk_heads[number].sector = offset / SECTOR_BYTES;
	queue->descriptors[first].address = (uint64_t)&disk_heads[number];
	queue->descriptors[first].length = sizeof(disk_heads[number]);
	queue->descriptors[first].flags = BUFFER_CONTINUES;
	queue->descriptors[first].next = first + 1;
	queue->descriptors[first + 1].address = (uint64_t)data;
	queue->descriptors[first + 1].length = length;
	queue->descriptors[first + 1].flags = BUFFER_CONTINUES | (write ? 0 : BUFFER_WRITABLE);
	queue->descriptors[first + 1].next = first + 2;
	queue->descriptors[first + 2].address = (uint64_t)&disk_results[number];
	queue->descriptors[first + 2].length = sizeof(disk_results[number]);
	queue->descriptors[first + 2].flags = BUFFER_WRITABLE;
	queue->available.ring[queue->available.index % QUEUE_BUFFERS] = first;
	queue_give(queue, 0, 1);
}

int virtio_disk_completed(bool *ret_ok)
{
	struct queue *queue = &disk_queue;
	unsigned number;

	if (queue->seen == __atomic_load_n(&queue->used.index, __ATOMIC_ACQUIRE))
		return -1;
	number = queue->used.ring[queue->seen++ % QUEUE_BUFFERS].descriptor / PARTS_OF_REQUEST;
	*ret_ok = disk_results[number] == 0;
	return (int)number;
}
