/* The feature level that a command needs for its fields. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/pb/level_marks.h"
#include "lib/pb/pbjson.h"
#include "proto/command.pb-c.h"

static struct level_mark field(const ProtobufCMessageDescriptor *of, const char *name, uint32_t level)
{
	return (struct level_mark){of, (int)protobuf_c_message_descriptor_get_field_by_name(of, name)->id, level};
}

static void test_command_needs_highest_level_of_what_it_sets(void **state)
{
	const struct level_mark marks[] = {
		field(&gantry__disk__descriptor, "cdrom", 8),
		field(&gantry__domain_spec__descriptor, "kernel", 9),
		field(&gantry__domain_spec__descriptor, "tpm_key", 10),
		field(&gantry__cmd_epoch_start__descriptor, "voters", 11),
		field(&gantry__cmd_host_add__descriptor, "host", 12),
		field(&gantry__command__descriptor, "host_admit", 13),
		{&gantry__pool_type__descriptor, GANTRY__POOL_TYPE__POOL_TYPE_LVM, 14},
		{0},
	};
	static const struct {
		const char *command;
		uint32_t level;
	} rows[] = {
		{"{\"domain_create\": {\"spec\": {\"kernel\": \"\", \"disks\": [{\"vdev\": \"xvda\"}]}}}", 7},
		{"{\"domain_create\": {\"spec\": {\"disks\": [{}, {\"cdrom\": true}]}}}", 8},
		{"{\"domain_edit\": {\"spec\": {\"kernel\": \"/k\", \"disks\": [{\"cdrom\": true}]}}}", 9},
		{"{\"domain_clone\": {\"clones\": [{\"tpm_key\": \"00\"}, {\"kernel\": \"/k\"}]}}", 10},
		{"{\"epoch_start\": {}}", 7},
		{"{\"epoch_start\": {\"voters\": [0]}}", 11},
		{"{\"host_add\": {}}", 7},
		{"{\"host_add\": {\"host\": {}}}", 12},
		{"{\"host_admit\": {}}", 13},
		{"{\"pool_create\": {\"pool\": {\"type\": \"nfs\"}}}", 7},
		{"{\"pool_create\": {\"pool\": {\"type\": \"lvm\"}}}", 14},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		json_auto_t *json = json_loads(rows[i].command, 0, NULL);
		ProtobufCMessage *command;
		struct err err = {0};

		assert_int_equal(pbjson_to_message(json, &gantry__command__descriptor, &command, &err), 0);
		assert_int_equal(level_marks_highest(marks, command, 7), rows[i].level);
		protobuf_c_message_free_unpacked(command, NULL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_command_needs_highest_level_of_what_it_sets)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
