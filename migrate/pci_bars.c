#include "migrate/pci_bars.h"

#include <string.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define PORT_ADDRESS 0xcf8
#define PORT_DATA 0xcfc
#define PORTS_MOST 0x100 /* of one BAR */
#define ADDRESS_ENABLE 0x80000000u
#define BARS 6 /* of one function */
#define REGISTER_COMMAND 0x04
#define REGISTER_BAR0 0x10
#define REGISTER_BUSES 0x18 /* of a bridge */
#define COMMAND_IO 0x1u
#define COMMAND_MEMORY 0x2u
#define COMMAND_MASTER 0x4u

static_assert(PCI_BARS_MAX * 8 < LIMIT_QMP_PENDING, "a BAR needs at most four registers, of two commands each");

static json_int_t get_json_integer(json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static json_t *get_pci_bridge_json_field(json_t *device, const char *key)
{
	return json_object_get(json_object_get(device, "pci_bridge"), key);
}

static void read_pci_device_bars(json_t *device, Gantry__MigrationReserve *reserve)
{
	json_t *region;
	size_t i;

	json_array_foreach (json_object_get(device, "regions"), i, region) {
		Gantry__MigrationBar *bar;

		if (get_json_integer(region, "address") <= 0 || reserve->n_bars == PCI_BARS_MAX)
			continue;
		bar = PB_NEW(Gantry__MigrationBar, gantry__migration_bar__init);
		bar->function = (uint32_t)get_json_integer(device, "bus") << 8 |
				(uint32_t)get_json_integer(device, "slot") << 3 |
				(uint32_t)get_json_integer(device, "function");
		bar->number = (uint32_t)get_json_integer(region, "bar");
		bar->address = (uint64_t)get_json_integer(region, "address");
		bar->io = strcmp(json_string_value(json_object_get(region, "type")) ?: "", "io") == 0;
		bar->secondary_bus = (uint32_t)get_json_integer(get_pci_bridge_json_field(device, "bus"), "secondary");
		PB_APPEND(reserve, bars, bar);
	}
}

void pci_bars_parse_query_pci(json_t *buses, Gantry__MigrationReserve *reserve)
{
	json_t *device, *behind;
	size_t i, k;

	json_array_foreach (json_object_get(json_array_get(buses, 0), "devices"), i, device) {
		read_pci_device_bars(device, reserve);
		json_array_foreach (get_pci_bridge_json_field(device, "devices"), k, behind)
			read_pci_device_bars(behind, reserve);
	}
}

static void append_pci_config_write(json_t *commands, uint32_t function, uint32_t offset, uint32_t value)
{
	json_array_append_new(commands,
			      json_sprintf("o/w %#x %#x", PORT_ADDRESS, ADDRESS_ENABLE | function << 8 | offset));
	json_array_append_new(commands, json_sprintf("o/w %#x %#x", PORT_DATA, value));
}

static bool is_valid_pci_bar(const Gantry__MigrationBar *bar)
{
	bool wide = bar->address > UINT32_MAX; /* takes the next register too */
	bool covers_ports = bar->address <= PORT_DATA && bar->address + PORTS_MOST > PORT_ADDRESS;

	return bar->function <= UINT16_MAX && bar->secondary_bus <= UINT8_MAX &&
	       bar->number < (wide ? BARS - 1 : BARS) && (!bar->io || (bar->address <= UINT16_MAX && !covers_ports));
}

json_t *pci_bars_build_hmp_map_commands(const Gantry__MigrationReserve *reserve)
{
	size_t n = reserve->n_bars < PCI_BARS_MAX ? reserve->n_bars : PCI_BARS_MAX;
	json_t *commands = json_array();
	uint32_t decodes = 0;

	for (size_t i = 0; i < n; i++)
		if (!is_valid_pci_bar(reserve->bars[i]))
			return commands;
	for (size_t i = 0; i < n; i++) {
		const Gantry__MigrationBar *bar = reserve->bars[i];
		uint32_t offset = REGISTER_BAR0 + 4 * bar->number;

		append_pci_config_write(commands, bar->function, offset, (uint32_t)bar->address);
		if (bar->address > UINT32_MAX)
			append_pci_config_write(commands, bar->function, offset + 4, (uint32_t)(bar->address >> 32));
		decodes |= bar->io ? COMMAND_IO : COMMAND_MEMORY;
		if (i + 1 < n && reserve->bars[i + 1]->function == bar->function)
			continue;
		if (bar->secondary_bus) /* also its subordinate bus */
			append_pci_config_write(commands, bar->function, REGISTER_BUSES, bar->secondary_bus * 0x10100);
		append_pci_config_write(commands, bar->function, REGISTER_COMMAND, decodes | COMMAND_MASTER);
		decodes = 0;
	}
	return commands;
}
