/* The PCI addresses that a guest or its QEMU has chosen become commands for the monitor of another host's QEMU. These
 * only write the two ports of the configuration space. */
#include <assert.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "migrate/pci_bars.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Gantry__MigrationReserve *reserve = PB_NEW(Gantry__MigrationReserve, gantry__migration_reserve__init);
	json_t *reply = json_loadb((const char *)data, size, 0, NULL), *commands, *command;
	size_t i;

	pci_bars_parse_query_pci(reply, reserve);
	commands = pci_bars_build_hmp_map_commands(reserve);
	assert(json_array_size(commands) < LIMIT_QMP_PENDING);
	json_array_foreach (commands, i, command)
		assert(strncmp(json_string_value(command), i % 2 ? "o/w 0xcfc " : "o/w 0xcf8 ", 10) == 0);
	json_decref(commands);
	json_decref(reply);
	gantry__migration_reserve__free_unpacked(reserve, NULL);
	return 0;
}
