/* A virtio disk (VIRTIO 1.1, section 5.2). Each request is its head, the data, and how it went. */
#include "hypervisor/bareguest/bare_virtio.h"

#define DISK 0x10421af4u
#define DISK_TRANSITIONAL 0x10011af4u
#define FEATURE_FLUSH (1u << 9) /* without it, the disk flushes after each write */
#define FEATURE_WRITE_ZEROES (1u << 14)
#define SENDS_DATA 1 /* a bit of enum disk_request */
#define SECTOR_BYTES 512u
#define PARTS_OF_REQUEST 3

uint64_t virtio_disk_start(struct virtio_disk *disk, unsigned nth)
{
	struct device device;

	if (!device_begin(&device, DISK, DISK_TRANSITIONAL, nth, FEATURE_FLUSH | FEATURE_WRITE_ZEROES))
		return 0;
	queue_start(&device, 0, &disk->queue);
	device_go(&device);
	return *(volatile uint64_t *)device.config * SECTOR_BYTES;
}

void virtio_disk_submit(struct virtio_disk *disk, unsigned number, enum disk_request kind, uint64_t offset, void *data,
			uint32_t length)
{
	uint16_t first = (uint16_t)(number * PARTS_OF_REQUEST);
	struct descriptor *parts = &disk->queue.descriptors[first];

	disk->heads[number].kind = kind;
	disk->heads[number].sector = offset / SECTOR_BYTES;
	parts[0] = (struct descriptor){(uint64_t)&disk->heads[number], sizeof(disk->heads[number]), BUFFER_CONTINUES,
				       first + (length ? 1 : 2)};
	parts[1] = (struct descriptor){(uint64_t)data, length,
				       BUFFER_CONTINUES | (kind & SENDS_DATA ? 0 : BUFFER_WRITABLE), first + 2};
	parts[2] = (struct descriptor){(uint64_t)&disk->results[number], 1, BUFFER_WRITABLE, 0};
	queue_give(&disk->queue, first);
}

int virtio_disk_completed(struct virtio_disk *disk, bool *ret_ok)
{
	uint16_t first;
	uint32_t length;

	if (!queue_take(&disk->queue, &first, &length))
		return -1;
	*ret_ok = disk->results[first / PARTS_OF_REQUEST] == 0;
	return first / PARTS_OF_REQUEST;
}
