/* Finds virtio devices and drives their queues, by polling. See bare_virtio.h.
 *
 * Virtual I/O Device (VIRTIO) Version 1.1: section 2.6 split virtqueues, 4.1 over PCI. Only what is not
 * "legacy": a device behind a PCI Express port has no other interface.
 */
#include "hypervisor/bareguest/bare_virtio.h"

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

/* Kinds of virtio's own capabilities, 4.1.4. */
#define PART_COMMON 1u
#define PART_NOTIFY 2u
#define PART_DEVICE 4u
#define PARTS 5u

#define STATUS_ACKNOWLEDGE 1u
#define STATUS_DRIVER 2u
#define STATUS_DRIVER_OK 4u
#define STATUS_FEATURES_OK 8u
#define FEATURES_HIGH (1u << 0) /* version 1 */

#define NO_INTERRUPT 1u

struct common_config {
	uint32_t device_features_select, device_features;
	uint32_t driver_features_select, driver_features;
	uint16_t config_vector, queues;
	uint8_t status, generation;
	uint16_t queue_select, queue_size, queue_vector, queue_enable, queue_notify_offset;
	uint32_t descriptors[2], available[2], used[2]; /* low, high */
};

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

/* The nth of its kind, from 0, whatever bus the firmware has given it; PCI_FUNCTIONS if there is none. */
static uint32_t pci_find_device(uint32_t kind, uint32_t transitional, unsigned nth)
{
	uint32_t function = 0;

	while (function < PCI_FUNCTIONS) {
		uint32_t id = pci_read(function, PCI_ID);

		if ((id == kind || id == transitional) && nth-- == 0)
			break;
		function += function % 8 == 0 && id == UINT32_MAX ? 8 : 1; /* without function 0 there is no device */
	}
	return function;
}

/* Where a part of the device's registers is in memory; NULL if it is out of reach. */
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

void queue_start(const struct device *device, uint16_t number, struct queue *queue)
{
	volatile struct common_config *common = device->common;

	queue->available.flags = NO_INTERRUPT;
	common->queue_select = number;
	common->queue_size = QUEUE_BUFFERS;
	common->descriptors[0] = (uint32_t)(uint64_t)queue->descriptors;
	common->available[0] = (uint32_t)(uint64_t)&queue->available;
	common->used[0] = (uint32_t)(uint64_t)&queue->used;
	queue->number = number;
	queue->bell = (volatile uint16_t *)(device->bells + common->queue_notify_offset * device->bell_stride);
	common->queue_enable = 1;
}

/* The device may always be told, also when it says that it looks by itself. */
void queue_give(struct queue *queue, uint16_t descriptor)
{
	queue->available.ring[queue->available.index % QUEUE_BUFFERS] = descriptor;
	__atomic_store_n(&queue->available.index, (uint16_t)(queue->available.index + 1), __ATOMIC_RELEASE);
	*queue->bell = queue->number;
}

bool queue_take(struct queue *queue, uint16_t *ret_descriptor, uint32_t *ret_length)
{
	if (queue->seen == __atomic_load_n(&queue->used.index, __ATOMIC_ACQUIRE))
		return false;
	*ret_descriptor = (uint16_t)queue->used.ring[queue->seen % QUEUE_BUFFERS].descriptor;
	*ret_length = queue->used.ring[queue->seen++ % QUEUE_BUFFERS].length;
	return true;
}

bool device_begin(struct device *device, uint32_t kind, uint32_t transitional, unsigned nth, uint32_t features)
{
	uint32_t function = pci_find_device(kind, transitional, nth);
	volatile void *parts[PARTS] = {0};
	volatile struct common_config *common;

	if (function == PCI_FUNCTIONS)
		return false;
	pci_write(function, PCI_COMMAND, PCI_COMMAND_BITS);
	device->bell_stride = parts_find(function, parts);
	device->bells = parts[PART_NOTIFY];
	device->config = parts[PART_DEVICE];
	device->common = common = parts[PART_COMMON];
	if (!common || !parts[PART_NOTIFY] || !parts[PART_DEVICE])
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

void device_go(const struct device *device)
{
	device->common->status = STATUS_ACKNOWLEDGE | STATUS_DRIVER | STATUS_FEATURES_OK | STATUS_DRIVER_OK;
}
