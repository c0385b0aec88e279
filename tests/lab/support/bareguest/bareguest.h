/* What the parts of the bare guest share: a domain without an operating system, for measuring migrations.
 *
 * After a migration without KVM QEMU translates the guest's code anew, and for a Linux kernel that takes longer than
 * the move itself. This guest runs some hundred instructions a millisecond, always the same ones: when it stands still,
 * it is the host's doing.
 *
 * One processor, two flows: the main loop (memory, console, power button) and the timer's interrupt, which sends the
 * ticks and so goes on while the main loop is busy. What both use are single words. Nothing is ever freed.
 */
#ifndef TESTS_LAB_BAREGUEST_BAREGUEST_H
#define TESTS_LAB_BAREGUEST_BAREGUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* From the command line, in the words of the Linux guest; see options_read(). */
struct bare_options {
	uint32_t address; /* 0: silent */
	uint32_t observer;
	unsigned observer_port;
	bool ipv6; /* each tick is followed by an empty datagram over IPv6 */
	unsigned memory_mb;
	unsigned rate_mb;  /* rewritten per second */
	unsigned touch_mb; /* dirtied per second by one word a page */
	unsigned tick_ms;
	unsigned disk_rate_mb; /* written, or read, per second */
};

struct bare_guest {
	struct bare_options options;
	uint64_t boot_id;
	volatile uint64_t ticks;	 /* by the interrupt */
	volatile uint64_t verify_errors; /* by the main loop */
};

/* What the boot loader tells, as far as it is used: Multiboot Specification 0.6.96, 3.3. */
struct multiboot_info {
	uint32_t flags;
	uint32_t unused[3];
	uint32_t command_line;
	uint32_t modules[2];
	uint32_t symbols[4];
	uint32_t map_bytes;
	uint32_t map;
};

/* bare_machine.c: the processor and the board. */
static inline void port_write8(uint16_t port, uint8_t value)
{
	__asm__ volatile("outb %0, %1" : : "a"(value), "Nd"(port));
}

static inline uint8_t port_read8(uint16_t port)
{
	uint8_t value;

	__asm__ volatile("inb %1, %0" : "=a"(value) : "Nd"(port));
	return value;
}

static inline void port_write16(uint16_t port, uint16_t value)
{
	__asm__ volatile("outw %0, %1" : : "a"(value), "Nd"(port));
}

static inline uint16_t port_read16(uint16_t port)
{
	uint16_t value;

	__asm__ volatile("inw %1, %0" : "=a"(value) : "Nd"(port));
	return value;
}

static inline void port_write32(uint16_t port, uint32_t value)
{
	__asm__ volatile("outl %0, %1" : : "a"(value), "Nd"(port));
}

static inline uint32_t port_read32(uint16_t port)
{
	uint32_t value;

	__asm__ volatile("inl %1, %0" : "=a"(value) : "Nd"(port));
	return value;
}

void machine_start(void);
void machine_timer_start(unsigned period_ms, void (*act)(void)); /* act runs in the interrupt */
void machine_wait(void);					 /* until the next interrupt */
uint64_t machine_clock_ns(void); /* since the timer's start; stands still while the domain does */
uint64_t machine_noise(void);	 /* another number at each boot */
bool machine_button_pressed(void);
void machine_power_off(void) __attribute__((noreturn));
void machine_reboot(void) __attribute__((noreturn));
/* No interrupt reaches it any more. */
void machine_freeze(void) __attribute__((noreturn));

/* bare_paging.c: 2 MiB of physical memory at a virtual address; false when there is no capacity for tables. */
#define MAP_BYTES (UINT64_C(2) << 20)
bool paging_map(uint64_t virtual_address, uint64_t physical_address);
uint64_t paging_take(const struct multiboot_info *info, uint64_t virtual_address, uint64_t bytes); /* bytes it got */

/* bare_memory.c: the checked pages. */
bool memory_fill(const struct multiboot_info *info);
void memory_work(void);
size_t memory_pages(void);
uint64_t memory_pages_rewritten(void);
size_t memory_verify(void); /* the number of bad pages */
void memory_damage(void);

/* bare_virtio.c: a NIC. Frames without their checksum; full queues drop them. */
#define FRAME_BYTES_MAX 1536u
bool virtio_net_start(uint8_t ret_mac[6]);
void virtio_net_send(const void *frame, size_t length);
size_t virtio_net_receive(void *frame, size_t size); /* 0: nothing there */

/* A disk: its size, 0 if there is none. Requests have numbers; each is free again when it was answered. */
#define SECTOR_BYTES 512u
#define DISK_REQUESTS 16u
uint64_t virtio_disk_start(void);
void virtio_disk_submit(unsigned number, bool write, uint64_t offset, void *data, uint32_t length);
int virtio_disk_completed(bool *ret_ok); /* -1: none is */

/* bare_disk.c */
void disk_fill(void);
void disk_check(void);
void disk_measure(void);
void disk_work(void);
uint64_t disk_done_mb(void);

/* bare_net.c: the ticks. */
bool net_start(void);
void net_tick(void);

/* bare_console.c */
void print_line(const char *format, ...) __attribute__((format(printf, 1, 2))); /* one line; only %s, %llu and %llx */
void console_start(void);
void console_work(void);

extern struct bare_guest guest;

#endif
