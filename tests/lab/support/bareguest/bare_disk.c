/* The bare guest fills its disk from the beginning to the end, and reads it again: each block knows its place. And it
 * measures how fast the disk is. See bareguest.h. */
#include "hypervisor/bareguest/bare_virtio.h"
#include "tests/lab/support/bareguest/bareguest.h"

#define BLOCK_BYTES (256u << 10)
#define MARK_EVERY 4096u
#define REQUEST_BYTES 4096u
#define MEASURED 512u

static enum { IDLE, FILLS, CHECKS, MEASURES } does;
static struct virtio_disk disk;
alignas(4096) static uint8_t block[BLOCK_BYTES];
static uint64_t size, at, bad, begun_ns;
static bool requested;

static uint64_t *mark(unsigned offset)
{
	return (uint64_t *)(block + offset);
}

/* The boot is not in it: a disk that was filled may be checked by another one. */
static uint64_t value(unsigned offset)
{
	return (at + offset) * UINT64_C(0x9e3779b97f4a7c15) + 1;
}

static void begin(int what)
{
	if (does != IDLE) {
		print_line("DISK busy");
		return;
	}
	if (size == 0)
		size = virtio_disk_start(&disk, 0) / BLOCK_BYTES * BLOCK_BYTES;
	does = size == 0 ? IDLE : what;
	at = bad = 0;
	begun_ns = machine_clock_ns();
	print_line(size == 0 ? "DISK none" : "DISK begins");
}

void disk_fill(void)
{
	begin(FILLS);
}

void disk_check(void)
{
	begin(CHECKS);
}

uint64_t disk_done_mb(void)
{
	return at >> 20;
}

static void finish_block(bool ok)
{
	for (unsigned i = 0; does == CHECKS && i < BLOCK_BYTES; i += MARK_EVERY)
		ok &= *mark(i) == value(i);
	bad += !ok;
	at += BLOCK_BYTES;
	requested = false;
	if (at < size)
		return;
	print_line("DISK %s mb=%llu bad=%llu", does == FILLS ? "filled" : "checked", (unsigned long long)(size >> 20),
		   (unsigned long long)bad);
	does = IDLE;
}

/* At most gw.disk_rate MiB a second. */
void disk_work(void)
{
	bool ok;

	if (does == IDLE)
		return;
	if (requested) {
		if (virtio_disk_completed(&disk, &ok) >= 0)
			finish_block(ok);
		return;
	}
	if ((at >> 10) * 1000000 / guest.options.disk_rate_mb > machine_clock_ns() - begun_ns)
		return;
	for (unsigned i = 0; i < BLOCK_BYTES; i += MARK_EVERY)
		*mark(i) = does == FILLS ? value(i) : 0;
	virtio_disk_submit(&disk, 0, does == FILLS ? DISK_WRITE : DISK_READ, at, block, BLOCK_BYTES);
	requested = true;
}

/* Microseconds for MEASURED requests, of which so many as can be are always under way. */
static unsigned long long measure(bool write, bool anywhere)
{
	uint64_t requests = size / REQUEST_BYTES, random = machine_noise(), begun = machine_clock_ns();
	unsigned given = 0, done = 0;

	while (done < MEASURED) {
		bool ok = true;
		int number = given < DISK_REQUESTS ? (int)given : virtio_disk_completed(&disk, &ok);

		if (number < 0) {
			machine_wait();
			continue;
		}
		done += given >= DISK_REQUESTS;
		bad += !ok;
		if (given == MEASURED)
			continue;
		random = random * UINT64_C(6364136223846793005) + 1;
		virtio_disk_submit(&disk, (unsigned)number, write ? DISK_WRITE : DISK_READ,
				   (anywhere ? random >> 32 : given) % requests * REQUEST_BYTES,
				   block + (unsigned)number * REQUEST_BYTES, REQUEST_BYTES);
		given++;
	}
	return (machine_clock_ns() - begun) / 1000;
}

void disk_measure(void)
{
	begin(MEASURES);
	if (does != MEASURES)
		return;
	unsigned long long read = measure(false, false), write = measure(true, false);
	unsigned long long random_read = measure(false, true), random_write = measure(true, true);

	print_line("DISK measured read=%llu write=%llu random_read=%llu random_write=%llu bad=%llu", read, write,
		   random_read, random_write, (unsigned long long)bad);
	does = IDLE;
}
