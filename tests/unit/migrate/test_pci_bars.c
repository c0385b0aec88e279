/* From the source's answer to query-pci to the commands for the destination. test_engine.c runs them in QEMU. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "migrate/pci_bars.h"
#include "lib/pb/pb.h"

/* A bridge in slot 1, and behind it a NIC in slot 8 whose first BAR is not mapped and whose last is above 4 GiB. */
static const char machine[] =
	"[{\"bus\": 0, \"devices\": [{\"bus\": 0, \"slot\": 0, \"function\": 0, \"regions\": []},"
	"{\"bus\": 0, \"slot\": 1, \"function\": 0,"
	" \"regions\": [{\"bar\": 0, \"type\": \"memory\", \"address\": 4267704320}],"
	" \"pci_bridge\": {\"bus\": {\"secondary\": 1}, \"devices\": [{\"bus\": 1, \"slot\": 8, \"function\": 2,"
	"  \"regions\": [{\"bar\": 0, \"type\": \"memory\", \"address\": -1},"
	"   {\"bar\": 1, \"type\": \"io\", \"address\": 49152},"
	"   {\"bar\": 4, \"type\": \"memory\", \"address\": 34359754752}]}]}}]}]";

static void test_pci_bridge_is_programmed_first_and_bus_mastering_enabled(void **state)
{
	static const char *const wanted[][2] = {
		{"o/w 0xcf8 0x80000810", "o/w 0xcfc 0xfe600000"}, {"o/w 0xcf8 0x80000818", "o/w 0xcfc 0x10100"},
		{"o/w 0xcf8 0x80000804", "o/w 0xcfc 0x6"},	  {"o/w 0xcf8 0x80014214", "o/w 0xcfc 0xc000"},
		{"o/w 0xcf8 0x80014220", "o/w 0xcfc 0x4000"},	  {"o/w 0xcf8 0x80014224", "o/w 0xcfc 0x8"},
		{"o/w 0xcf8 0x80014204", "o/w 0xcfc 0x7"},
	};
	Gantry__MigrationReserve *reserve = PB_NEW(Gantry__MigrationReserve, gantry__migration_reserve__init);
	json_t *buses = json_loads(machine, 0, NULL), *commands;

	pci_bars_parse_query_pci(buses, reserve);
	commands = pci_bars_build_hmp_map_commands(reserve);
	assert_int_equal(json_array_size(commands), 2 * ARRAY_SIZE(wanted));
	for (size_t i = 0; i < 2 * ARRAY_SIZE(wanted); i++)
		assert_string_equal(json_string_value(json_array_get(commands, i)), wanted[i / 2][i % 2]);
	json_decref(commands);
	json_decref(buses);
	gantry__migration_reserve__free_unpacked(reserve, NULL);
}

static size_t count_commands(Gantry__MigrationBar **bars, size_t n)
{
	json_t *commands = pci_bars_build_hmp_map_commands(&(Gantry__MigrationReserve){.bars = bars, .n_bars = n});
	size_t count = json_array_size(commands);

	json_decref(commands);
	return count;
}

static void test_migration_destination_maps_no_pci_bars_if_one_is_invalid(void **state)
{
	Gantry__MigrationBar valid = {.function = 8, .number = 5, .address = 0xfe000000};
	Gantry__MigrationBar invalid[] = {
		{.function = 0x10000, .address = 0xfe000000},
		{.number = 6, .address = 0xfe000000},
		{.number = 5, .address = UINT64_C(1) << 32},
		{.address = 0xfe000000, .secondary_bus = 256},
		{.address = 0x10000, .io = true},
		{.address = 0xc00, .io = true}, /* may cover the ports that configure the bus */
	};

	assert_int_equal(count_commands((Gantry__MigrationBar *[]){&valid}, 1), 4);
	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++)
		assert_int_equal(count_commands((Gantry__MigrationBar *[]){&valid, &invalid[i]}, 2), 0);
}

static void test_pci_bar_count_from_migration_source_is_limited(void **state)
{
	Gantry__MigrationBar bar = {.function = 8, .address = 0xfe000000}, *bars[10 * PCI_BARS_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(bars); i++)
		bars[i] = &bar;
	assert_int_equal(count_commands(bars, ARRAY_SIZE(bars)), 2 * PCI_BARS_MAX + 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pci_bridge_is_programmed_first_and_bus_mastering_enabled),
		cmocka_unit_test(test_migration_destination_maps_no_pci_bars_if_one_is_invalid),
		cmocka_unit_test(test_pci_bar_count_from_migration_source_is_limited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
