/* The commands for a backup, and what they make of QEMU's nodes after runs that ended anywhere. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_backup.h"

#define NAS "7e90ba36-0000-4000-8000-000000000001"
#define OTHER "7e90ba36-0000-4000-8000-000000000002"

static Gantry__DomainSpec *spec_of(const char *const *vdevs, size_t n)
{
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	for (size_t i = 0; i < n; i++) {
		Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);
		pb_set_string(&disk->vdev, vdevs[i]);
		disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
		PB_APPEND(spec, disks, disk);
	}
	return spec;
}

static Gantry__DomainSpec *one_disk(void)
{
	return spec_of((const char *const[]){"xvda"}, 1);
}

/* Adds a node with up to two bitmaps. */
static void add_node(json_t *nodes, const char *name, uint64_t size, const char *first, const char *second)
{
	json_t *bitmaps = json_array();

	/* QEMU has bitmaps of its own, without names. */
	json_array_append_new(bitmaps, json_pack("{s:b}", "recording", 0));
	if (first)
		json_array_append_new(bitmaps, json_pack("{s:s}", "name", first));
	if (second)
		json_array_append_new(bitmaps, json_pack("{s:s}", "name", second));
	json_array_append_new(nodes, json_pack("{s:s, s:{s:I}, s:o}", "node-name", name, "image", "virtual-size",
					       (json_int_t)size, "dirty-bitmaps", bitmaps));
}

/* "COMMAND COMMAND(ACTION ACTION) ..." */
static char *commands_to_string(json_t *list)
{
	struct buf text = {0};
	json_t *one, *action;
	size_t i, k;

	json_array_foreach (list, i, one) {
		json_t *actions = json_object_get(json_object_get(one, "arguments"), "actions");
		buf_printf(&text, "%s%s", i ? " " : "", json_string_value(json_object_get(one, "execute")));
		json_array_foreach (actions, k, action)
			buf_printf(&text, "%s%s", k ? " " : "(", json_string_value(json_object_get(action, "type")));
		if (actions)
			buf_printf(&text, ")");
	}
	char *actual = str_dup(buf_str(&text));
	buf_free(&text);
	json_decref(list);
	return actual;
}

static void test_backup_start_builds_one_qmp_transaction_for_all_disks(void **state)
{
	Gantry__DomainSpec *spec = spec_of((const char *const[]){"xvda", "xvdb", "xvdc"}, 3);
	json_t *nodes = json_array();
	const struct qemu_backup now = {NAS, 2000};

	spec->disks[1]->cdrom = true;
	add_node(nodes, "disk-xvda", 64, "backup-" NAS "-1000-64", "backup-" OTHER "-1500-64");
	add_node(nodes, "disk-xvdc", 64, NULL, NULL);
	_cleanup_free_ char *runs = commands_to_string(qemu_backup_point_in_time_commands(spec, &now, true, nodes)),
			    *paused = commands_to_string(qemu_backup_point_in_time_commands(spec, &now, false, nodes));
	assert_string_equal(runs, "stop qom-set qom-set transaction(block-dirty-bitmap-add "
				  "block-dirty-bitmap-disable block-dirty-bitmap-add) cont");
	/* A guest that a user has paused stays so. */
	assert_null(strstr(paused, "cont"));
	json_decref(nodes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_backup_finds_dirty_bitmaps_since_last_backup(void **state)
{
	Gantry__DomainSpec *spec = spec_of((const char *const[]){"xvda", "xvdb", "xvdc"}, 3);
	json_t *nodes = json_array();

	add_node(nodes, "disk-xvda", 64, "backup-" NAS "-1000-64", "backup-" OTHER "-1500-64");
	add_node(nodes, "disk-xvdb", 128, "backup-" NAS "-1000-64", "backup-x"); /* resized since */
	add_node(nodes, "disk-xvdc", 64, "mine", NULL);				 /* attached since */
	assert_int_equal(qemu_backup_disk_size(spec, 1, nodes), 128);
	assert_int_equal(qemu_backup_bitmap_start_time(spec, NAS, nodes), 1000);
	assert_int_equal(qemu_backup_bitmap_start_time(spec, OTHER, nodes), 1500);
	assert_int_equal(qemu_backup_bitmap_start_time(spec, "7e90ba36", nodes), 0);
	_cleanup_free_ char *first = qemu_backup_find_base_bitmap(spec, 0, NAS, 1000, nodes);
	assert_string_equal(first, "backup-" NAS "-1000-64");
	assert_null(qemu_backup_find_base_bitmap(spec, 1, NAS, 1000, nodes));
	assert_null(qemu_backup_find_base_bitmap(spec, 2, NAS, 1000, nodes));
	json_decref(nodes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

#define JOIN "transaction(block-dirty-bitmap-enable block-dirty-bitmap-merge block-dirty-bitmap-remove)"

static const struct {
	const char *first, *second;
	bool known, good;
	const char *expected;
} ends[] = {
	{"backup-" NAS "-1000-64", "backup-" NAS "-2000-64", true, true, "block-dirty-bitmap-remove"},
	{"backup-" NAS "-1000-64", "backup-" NAS "-2000-64", true, false, JOIN},
	{"backup-" NAS "-2000-64", "backup-" NAS "-1000-64", true, false, JOIN},
	{"backup-" NAS "-1000-64", "backup-" NAS "-2000-64", false, false, JOIN},
	/* The first backup in this repository. */
	{"backup-" NAS "-2000-64", NULL, true, true, ""},
	{"backup-" NAS "-2000-64", NULL, true, false, "block-dirty-bitmap-remove"},
	/* The last good one. */
	{"backup-" NAS "-1000-64", NULL, true, false, ""},
	{"backup-" NAS "-1000-64", "backup-" OTHER "-1500-64", true, false, ""},
	{"backup-" NAS "-1000-64", "backup-" OTHER "-1500-64", false, false, ""},
	{"mine", "backup-me-x", true, false, ""},
};

static void test_backup_cleanup_keeps_one_dirty_bitmap(void **state)
{
	Gantry__DomainSpec *spec = one_disk();
	const struct qemu_backup run = {NAS, 2000};

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
		json_t *nodes = json_array(), *devices = json_array();
		add_node(nodes, "disk-xvda", 64, ends[i].first, ends[i].second);
		_cleanup_free_ char *actual = commands_to_string(qemu_backup_cleanup_commands(
			spec, nodes, devices, ends[i].known ? &run : NULL, ends[i].good, false));
		if (strcmp(actual, ends[i].expected) != 0)
			fail_msg("%zu: %s", i, actual);
		json_decref(nodes);
		json_decref(devices);
	}
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_backup_reset_builds_qmp_commands_to_remove_dirty_bitmaps(void **state)
{
	Gantry__DomainSpec *spec = one_disk();
	json_t *nodes = json_array();

	add_node(nodes, "disk-xvda", 64, "backup-" NAS "-1000-64", "backup-" OTHER "-1500-64");
	add_node(nodes, "disk-xvdb", 64, "backup-" NAS "-1000-64", NULL); /* no disk of the domain */
	_cleanup_free_ char *actual = commands_to_string(qemu_backup_remove_bitmaps_commands(spec, nodes));
	assert_string_equal(actual, "block-dirty-bitmap-remove block-dirty-bitmap-remove");
	json_decref(nodes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_total_dirty_bitmap_size_counts_only_named_bitmaps(void **state)
{
	json_t *nodes = json_pack("[{s:s, s:{s:i}, s:[{s:i}, {s:s, s:i}, {s:s, s:i}]}, {s:s}]", "node-name",
				  "disk-xvda", "image", "virtual-size", 1000, "dirty-bitmaps", "granularity", 1, "name",
				  "a", "granularity", 100, "name", "b", "granularity", 300, "node-name", "scratch");

	assert_int_equal(qemu_backup_total_bitmap_bits(nodes), 11 + 4);
	assert_int_equal(qemu_backup_count_nodes_with_bitmaps(nodes), 1);
	json_decref(nodes);
}

static void test_backup_cleanup_builds_qmp_commands_to_remove_filter_nodes(void **state)
{
	Gantry__DomainSpec *spec = one_disk();
	json_t *nodes = json_array(), *devices = json_array();

	add_node(nodes, "disk-xvda", 64, NULL, NULL);
	add_node(nodes, "scratch-xvda", 64, NULL, NULL);
	_cleanup_free_ char *begun =
		commands_to_string(qemu_backup_cleanup_commands(spec, nodes, devices, NULL, false, false));
	assert_string_equal(begun, "blockdev-del");
	/* The device does not have it yet, or no longer. */
	add_node(nodes, "disk-xvda-backup", 64, NULL, NULL);
	add_node(devices, "disk-xvda", 64, NULL, NULL);
	_cleanup_free_ char *unused =
		commands_to_string(qemu_backup_cleanup_commands(spec, nodes, devices, NULL, false, false));
	assert_string_equal(unused, "nbd-server-stop blockdev-del blockdev-del blockdev-del");
	json_array_clear(devices);
	add_node(devices, "disk-xvda-backup", 64, NULL, NULL);
	add_node(nodes, "backup-xvda", 64, NULL, NULL);
	_cleanup_free_ char *used =
		commands_to_string(qemu_backup_cleanup_commands(spec, nodes, devices, NULL, false, false));
	assert_string_equal(used, "block-export-del nbd-server-stop blockdev-del qom-set blockdev-del blockdev-del");
	_cleanup_free_ char *connected =
		commands_to_string(qemu_backup_cleanup_commands(spec, nodes, devices, NULL, false, true));
	assert_string_equal(connected, "block-export-del");
	json_decref(nodes);
	json_decref(devices);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_start_builds_one_qmp_transaction_for_all_disks),
		cmocka_unit_test(test_backup_finds_dirty_bitmaps_since_last_backup),
		cmocka_unit_test(test_backup_cleanup_keeps_one_dirty_bitmap),
		cmocka_unit_test(test_backup_reset_builds_qmp_commands_to_remove_dirty_bitmaps),
		cmocka_unit_test(test_total_dirty_bitmap_size_counts_only_named_bitmaps),
		cmocka_unit_test(test_backup_cleanup_builds_qmp_commands_to_remove_filter_nodes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
