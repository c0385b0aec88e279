/* The virtio devices of a guest without an operating system. Their structures must be static and zero at first. */
#pragma once

#include "hypervisor/bareguest/bare.h"

/* ---- bare_virtio.c: any device */
#define QUEUE_BUFFERS 64u
#define BUFFER_CONTINUES 1u
#define BUFFER_WRITABLE 2u /* by the device */

struct queue {
	struct descriptor {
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
	uint16_t number;
	uint16_t seen; /* of used.index */
} __attribute__((aligned(4096)));

struct device {
	volatile struct common_config *common;
	volatile uint8_t *bells, *config;
	uint32_t bell_stride;
};

/* Finds the nth device, from 0, with one of these two PCI IDs, and agrees on the features (bits 0 to 31). Returns false
 * if there is none. queue_start() for each queue and device_go() have to follow. */
bool device_begin(struct device *device, uint32_t kind, uint32_t transitional, unsigned nth, uint32_t features);
void queue_start(const struct device *device, uint16_t number, struct queue *queue);
void device_go(const struct device *device);
/* Hands the chain that begins with this descriptor to the device. */
void queue_give(struct queue *queue, uint16_t descriptor);
/* Takes a chain back, with the number of bytes that the device has written. Returns false if none is done. */
bool queue_take(struct queue *queue, uint16_t *ret_descriptor, uint32_t *ret_length);

/* ---- bare_virtio_disk.c. Requests have numbers; each is free again when it was answered. */
#define DISK_REQUESTS 16u
#define DISK_SERIAL_BYTES 20u
enum disk_request { DISK_READ = 0, DISK_WRITE = 1, DISK_FLUSH = 4, DISK_GET_SERIAL = 8, DISK_WRITE_ZEROES = 13 };

struct virtio_disk {
	struct queue queue;
	struct {
		uint32_t kind, reserved;
		uint64_t sector;
	} heads[DISK_REQUESTS];
	volatile uint8_t results[DISK_REQUESTS];
};

/* Returns the size in bytes of the nth disk, from 0; 0: there is none. */
uint64_t virtio_disk_start(struct virtio_disk *disk, unsigned nth);
/* offset and length: in bytes; a flush has neither. */
void virtio_disk_submit(struct virtio_disk *disk, unsigned number, enum disk_request kind, uint64_t offset, void *data,
			uint32_t length);
/* Returns the number of a request that was answered, or -1 if none was. Cannot fail. */
int virtio_disk_completed(struct virtio_disk *disk, bool *ret_ok);

/* ---- bare_xenstore.c: the domain's XenStore. Both give up after a second, for instance during a migration. */
#define XENSTORE_TEXT_BYTES 128u /* of a key with its value */
bool xenstore_start(void);
/* Returns false if there is no such key, or no answer. */
bool xenstore_read(const char *key, char ret[XENSTORE_TEXT_BYTES]);
void xenstore_write(const char *key, const char *value);
