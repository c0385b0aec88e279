/* Reads, overwrites and flushes blocks of the first disk at the request of the soak test, which gives the guest a third
 * serial port. tests/lab/soak/guest_writes.py has the protocol. */
#include "hypervisor/bareguest/bare_virtio.h"
#include "tests/lab/support/bareguest/bareguest.h"

#define PORT 0x3e8
#define PORT_FIFO (PORT + 2)
#define PORT_STATUS (PORT + 5)
#define FIFO_14_BYTES 0xc7 /* so that a request arrives at once */
#define STATUS_RECEIVED 0x01
#define STATUS_NO_PORT 0xff
#define PROMPT_EVERY_NS 500000000u
#define STRIDE_BYTES (256u << 10)
#define DISCARD_SECTORS 128u
#define MAY_UNMAP 1u
#define COPIES 1024u
#define GARBAGE UINT32_MAX

static enum { OFF, IDLE, READING, WRITING, FLUSHING } state;
static struct virtio_disk disk;
alignas(4096) static uint32_t block[COPIES];
static uint32_t completed, found;
static uint16_t prompt;
static uint64_t prompted_ns;

static struct {
	uint32_t stamp;
	uint16_t prompt;
	uint8_t block, discards;
} request;

static struct zeroed_range {
	uint64_t sector;
	uint32_t sectors, flags;
} range;

void stamps_start(void)
{
	if (port_read8(PORT_STATUS) == STATUS_NO_PORT || !virtio_disk_start(&disk, 0))
		return;
	port_write8(PORT_FIFO, FIFO_14_BYTES);
	prompt = (uint16_t)guest.boot_id;
	state = IDLE;
}

static void send_prompt(void)
{
	char line[32];
	unsigned long long number = ++prompt, stamp = completed, old = found;
	size_t length = text_format(line, sizeof(line), "<%llx %llx %llx>", number, stamp, old);

	for (size_t i = 0; i < length; i++)
		port_write8(PORT, (uint8_t)line[i]);
	prompted_ns = machine_clock_ns();
	state = IDLE;
}

static bool receive_request(void)
{
	size_t n = 0;

	while (port_read8(PORT_STATUS) & STATUS_RECEIVED)
		((uint8_t *)&request)[n++ % sizeof(request)] = port_read8(PORT);
	return n == sizeof(request) && request.prompt == prompt;
}

static void overwrite_block(void)
{
	found = block[0];
	for (unsigned i = 0; i < COPIES; i++) {
		found = block[i] == found ? found : GARBAGE;
		block[i] = request.stamp;
	}
	range = (struct zeroed_range){request.block * STRIDE_BYTES / 512, DISCARD_SECTORS, MAY_UNMAP};
	if (request.discards)
		virtio_disk_submit(&disk, 0, DISK_WRITE_ZEROES, 0, &range, sizeof(range));
	else
		virtio_disk_submit(&disk, 0, DISK_WRITE, request.block * STRIDE_BYTES, block, sizeof(block));
	state = WRITING;
}

static void continue_request(bool ok)
{
	if (ok && state == READING) {
		overwrite_block();
	} else if (ok && state == WRITING) {
		virtio_disk_submit(&disk, 0, DISK_FLUSH, 0, NULL, 0);
		state = FLUSHING;
	} else {
		completed = ok ? request.stamp : completed;
		send_prompt();
	}
}

void stamps_work(void)
{
	bool ok;

	if (state == OFF)
		return;
	if (state != IDLE) {
		if (virtio_disk_completed(&disk, &ok) >= 0)
			continue_request(ok);
	} else if (receive_request()) {
		virtio_disk_submit(&disk, 0, DISK_READ, request.block * STRIDE_BYTES, block, sizeof(block));
		state = READING;
	} else if (machine_clock_ns() - prompted_ns >= PROMPT_EVERY_NS) {
		send_prompt();
	}
}
