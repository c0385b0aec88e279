/* What the lab adds to hypervisor/bareguest: a domain without an operating system, for measuring migrations.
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

#include "hypervisor/bareguest/bare.h"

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
	bool uuid;	       /* the boot ID begins like the domain's UUID */
	bool unplug;	       /* it releases the devices that are detached */
	bool nmi;	       /* an NMI crashes it */
};

struct bare_guest {
	struct bare_options options;
	uint64_t boot_id;
	volatile uint64_t ticks; /* by the interrupt */
};

/* bare_board.c */
uint32_t board_uuid_prefix(void);
void board_mask_nmi(void);
void board_eject_requested_devices(void);

/* bare_nic.c: a NIC. Frames without their checksum; full queues drop them. */
#define FRAME_BYTES_MAX 1536u
bool virtio_net_start(uint8_t ret_mac[6]);
void virtio_net_send(const void *frame, size_t length);
size_t virtio_net_receive(void *frame, size_t size); /* 0: nothing there */

/* bare_disk.c */
void disk_fill(void);
void disk_check(void);
void disk_measure(void);
void disk_work(void);
uint64_t disk_done_mb(void);

/* bare_stamps.c */
void stamps_start(void);
void stamps_work(void);

/* bare_net.c: the ticks. */
bool net_start(void);
void net_tick(void);

/* bare_console.c */
void console_work(void);

extern struct bare_guest guest;

#endif
