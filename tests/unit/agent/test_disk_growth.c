/* Growing the devices below images: in time for a guest that writes steadily, without growing them too much. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/disk_growth.h"
#include "storage/volume.h"

#define MIB (1ull << 20)
#define GIB (1ull << 30)

static void test_idle_thin_disk_is_not_extended(void **state)
{
	struct disk_growth g = {0};
	struct disk_capacity capacity = {.device_bytes = 1024 * MIB};

	for (uint64_t now = 1000; now < 100000; now += 10000) {
		struct disk_plan plan = disk_growth_plan_extension(&g, &capacity, now);

		assert_int_equal(plan.grow_to, 0);
		assert_int_equal(plan.report_at, 768 * MIB);
	}
}

/* QEMU counts what it wrote itself: a write near the end means that it is needed, whoever wrote what is before it; and
 * the next QEMU, for which the same is written again, finds it large enough. */
static void test_qemu_restart_does_not_extend_thin_disk_again(void **state)
{
	struct disk_capacity capacity = {.device_bytes = 100 * MIB, .end_bytes = 90 * MIB};
	struct disk_growth g = {0}, again = {0};

	capacity.device_bytes = disk_growth_plan_extension(&g, &capacity, 1000).grow_to;
	assert_in_range(capacity.device_bytes, 150 * MIB, 200 * MIB);
	assert_int_equal(disk_growth_plan_extension(&again, &capacity, 1000).grow_to, 0);
}

static void test_thin_disk_grows_in_smaller_steps_when_pool_is_low_on_space(void **state)
{
	struct disk_capacity capacity = {.device_bytes = 10 * GIB, .end_bytes = 10 * GIB, .scarce = true};
	struct disk_growth g = {0};

	assert_int_equal(disk_growth_plan_extension(&g, &capacity, 1000).grow_to, 10 * GIB + 32 * MIB);
	capacity.scarce = false;
	assert_in_range(disk_growth_plan_extension(&g, &capacity, 2000).grow_to, 11 * GIB, 12 * GIB);
}

/* A guest that writes `rate` all the time, and a pool that takes `takes_ms` for an extension. Returns how many there
 * were, and how often it stood still. */
static unsigned write_steadily(uint64_t rate, uint64_t takes_ms, uint64_t bytes, unsigned *ret_pauses)
{
	struct disk_capacity capacity = {.device_bytes = volume_qcow2_initial_bytes(bytes)};
	uint64_t done_ms = 0, grow_to = 0;
	struct disk_growth g = {0};
	struct disk_plan plan = disk_growth_plan_extension(&g, &capacity, 1);
	unsigned growths = 0;

	*ret_pauses = 0;
	for (uint64_t now = 10; capacity.end_bytes < bytes; now += 10) {
		if (capacity.end_bytes + rate / 100 <= capacity.device_bytes)
			capacity.end_bytes += rate / 100;
		else
			++*ret_pauses;
		if (grow_to != 0 && now >= done_ms) {
			capacity.device_bytes = grow_to;
			disk_growth_record_extend_time(&g, takes_ms);
			plan = disk_growth_plan_extension(&g, &capacity, now);
			growths++;
			grow_to = 0;
		} else if (grow_to == 0 && capacity.end_bytes > plan.report_at) {
			plan = disk_growth_plan_extension(&g, &capacity, now);
		}
		if (grow_to == 0 && plan.grow_to != 0) {
			grow_to = plan.grow_to;
			done_ms = now + takes_ms;
			plan.grow_to = 0;
		}
	}
	assert_in_range(capacity.device_bytes, bytes, bytes + bytes / 2 + 4 * rate * takes_ms / 1000 + 2 * GIB);
	return growths;
}

static void test_thin_disk_extension_keeps_ahead_of_steady_writer(void **state)
{
	static const struct {
		uint64_t rate, takes_ms, bytes;
	} rows[] = {
		{1 * MIB, 500, 2 * GIB},    {100 * MIB, 300, 20 * GIB}, {500 * MIB, 500, 100 * GIB},
		{800 * MIB, 200, 40 * GIB}, {5 * MIB, 3000, 512 * MIB}, {200 * MIB, 1000, 100 * GIB},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		unsigned pauses, growths = write_steadily(rows[i].rate, rows[i].takes_ms, rows[i].bytes, &pauses);

		assert_int_equal(pauses, 0);
		/* Neither too often nor too much at once. */
		assert_in_range(growths, 3, rows[i].bytes / GIB + 10);
	}
}

static void test_thin_volume_size_is_capped_at_qcow2_maximum(void **state)
{
	assert_int_equal(volume_qcow2_initial_bytes(20 * GIB), 1 * GIB + volume_qcow2_metadata_bytes(20 * GIB));
	assert_int_equal(volume_qcow2_initial_bytes(16 * MIB), 16 * MIB + volume_qcow2_metadata_bytes(16 * MIB));
	assert_int_equal(volume_qcow2_max_bytes(20 * GIB, 0), 20 * GIB + volume_qcow2_metadata_bytes(20 * GIB));
	assert_int_equal(volume_qcow2_max_bytes(20 * GIB, 2), 3 * volume_qcow2_max_bytes(20 * GIB, 0));
}

static void test_thin_volume_exceeds_qcow2_size_cap_only_on_enospc_at_cap(void **state)
{
	const uint64_t most = volume_qcow2_max_bytes(256 * MIB, 0);

	assert_int_equal(volume_qcow2_next_size(200 * MIB, 100 * MIB, most, false), 200 * MIB);
	assert_int_equal(volume_qcow2_next_size(400 * MIB, 200 * MIB, most, false), most);
	assert_int_equal(volume_qcow2_next_size(400 * MIB, 200 * MIB, most, true), most);
	assert_int_equal(volume_qcow2_next_size(400 * MIB, most, most, false), most);
	assert_int_equal(volume_qcow2_next_size(400 * MIB, most, most, true), 400 * MIB);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_idle_thin_disk_is_not_extended),
		cmocka_unit_test(test_qemu_restart_does_not_extend_thin_disk_again),
		cmocka_unit_test(test_thin_disk_grows_in_smaller_steps_when_pool_is_low_on_space),
		cmocka_unit_test(test_thin_disk_extension_keeps_ahead_of_steady_writer),
		cmocka_unit_test(test_thin_volume_size_is_capped_at_qcow2_maximum),
		cmocka_unit_test(test_thin_volume_exceeds_qcow2_size_cap_only_on_enospc_at_cap),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
