/* The guest of `clusterctl cluster selftest`. lib/rpc/selftest_guest.h describes its requests.
 *
 * Each disk has two areas, which the rounds write in turns. So a round leaves the data of the previous one alone, and
 * can be repeated; and a guest that has booted after a failover can tell from a round's number what a disk must hold.
 * Between the rounds the guest rewrites its memory and a block behind these areas, so that it migrates under load. */
#include "hypervisor/bareguest/bare_virtio.h"
#include "hypervisor/bareguest/guest_pattern.h"
#include "lib/rpc/selftest_guest.h"

#define TICK_MS 10u
#define POLL_NS 100000000u
#define REWRITTEN_MB_PER_S 4u
#define BLOCK_BYTES (256u << 10)
#define AREA_BYTES (SELFTEST_ROUND_MIB << 20)
#define LOAD_OFFSET (2 * AREA_BYTES)

struct disk {
	struct virtio_disk device;
	char vdev[DISK_SERIAL_BYTES + 1];
	uint64_t mark; /* of its data: differs between disks and between tests */
};

static struct disk disks[SELFTEST_DISKS_MAX];
static unsigned n_disks;
alignas(PAGE_BYTES) static uint64_t block[BLOCK_BYTES / sizeof(uint64_t)];
static char fault[64]; /* the first one, as the answer names it */

static void record_disk_fault(const char *kind, const struct disk *disk, uint64_t offset)
{
	if (!fault[0])
		text_format(fault, sizeof(fault), "%s %s %llu", kind, disk->vdev, (unsigned long long)offset);
}

static void run_request(struct disk *disk, enum disk_request kind, uint64_t offset, void *data, uint32_t length)
{
	bool ok;

	virtio_disk_submit(&disk->device, 0, kind, offset, data, length);
	while (virtio_disk_completed(&disk->device, &ok) < 0)
		machine_wait();
	if (!ok)
		record_disk_fault("io", disk, offset);
}

static void write_block(struct disk *disk, uint64_t offset, uint32_t length, uint64_t version)
{
	for (uint32_t at = 0; at < length; at += PAGE_BYTES)
		guest_page_write(block + at / sizeof(*block), (offset + at) / PAGE_BYTES, version, disk->mark);
	run_request(disk, DISK_WRITE, offset, block, length);
}

static void check_block(struct disk *disk, uint64_t offset, uint32_t length, uint64_t version)
{
	/* A read that does nothing must not pass. */
	__builtin_memset(block, 0, length);
	run_request(disk, DISK_READ, offset, block, length);
	for (uint32_t at = 0; at < length; at += PAGE_BYTES)
		if (!guest_page_is_good(block + at / sizeof(*block), (offset + at) / PAGE_BYTES, version, disk->mark))
			record_disk_fault("data", disk, offset + at);
}

static void check_area(struct disk *disk, unsigned round)
{
	for (uint64_t at = 0; at < AREA_BYTES; at += BLOCK_BYTES)
		check_block(disk, round % 2 * AREA_BYTES + at, BLOCK_BYTES, round);
}

static void run_round(unsigned round, unsigned expected_disks)
{
	memory_verify();
	if (!fault[0] && (memory_errors() || !memory_pages()))
		text_format(fault, sizeof(fault), "memory %llu", (unsigned long long)memory_errors());
	if (!fault[0] && n_disks != expected_disks)
		text_format(fault, sizeof(fault), "disks %llu", (unsigned long long)n_disks);
	for (struct disk *disk = disks; disk < disks + n_disks; disk++) {
		if (round > 1)
			check_area(disk, round - 1);
		for (uint64_t at = 0; at < AREA_BYTES; at += BLOCK_BYTES)
			write_block(disk, round % 2 * AREA_BYTES + at, BLOCK_BYTES, round);
		run_request(disk, DISK_FLUSH, 0, NULL, 0);
		check_area(disk, round);
	}
}

/* An answer that is lost leaves the request in place, so the round is repeated. */
static void serve_request(void)
{
	char text[XENSTORE_TEXT_BYTES];
	const char *at = xenstore_read(SELFTEST_KEY, text) ? text_after(text, "check ") : NULL;
	unsigned long long round;

	if (!at)
		return;
	round = text_read_number(&at);
	at += *at == ' ';
	run_round((unsigned)round, text_read_number(&at));
	text_format(text, sizeof(text), fault[0] ? "bad %llu %s" : "ok %llu", round, fault);
	print_line("%s", text);
	xenstore_write(SELFTEST_KEY, text);
}

static void load_disks(void)
{
	static uint64_t version;

	for (struct disk *disk = disks; disk < disks + n_disks; disk++) {
		if (version)
			check_block(disk, LOAD_OFFSET, PAGE_BYTES, version);
		write_block(disk, LOAD_OFFSET, PAGE_BYTES, version + 1);
	}
	version++;
}

static void start_disks(uint64_t seed)
{
	for (; n_disks < SELFTEST_DISKS_MAX && virtio_disk_start(&disks[n_disks].device, n_disks); n_disks++) {
		struct disk *disk = &disks[n_disks];

		run_request(disk, DISK_GET_SERIAL, 0, disk->vdev, DISK_SERIAL_BYTES);
		disk->mark = seed << 8 | n_disks;
	}
}

static void on_tick(void)
{
}

void bare_main(const struct multiboot_info *info)
{
	const char *option = text_after((const char *)(uint64_t)info->command_line, SELFTEST_SEED_OPTION);
	uint64_t seed = option ? text_read_number(&option) : 0, poll_ns = 0;

	console_start();
	machine_start();
	memory_fill(info, (struct memory_load){.mb = SELFTEST_CHECKED_MIB, .rate_mb = REWRITTEN_MB_PER_S});
	machine_timer_start(TICK_MS, on_tick);
	start_disks(seed);
	if (!xenstore_start()) {
		print_line("the guest has no port to XenStore");
		machine_power_off();
	}
	print_line("the self-test's guest runs, with %llu disks", (unsigned long long)n_disks);
	while (!machine_button_pressed()) {
		machine_wait();
		memory_work();
		if (machine_clock_ns() < poll_ns)
			continue;
		load_disks();
		serve_request();
		poll_ns = machine_clock_ns() + POLL_NS;
	}
	machine_power_off();
}
