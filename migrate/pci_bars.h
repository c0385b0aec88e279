/* Maps the PCI BARs of the destination's QEMU in advance. QEMU rebuilds the machine's address spaces for each BAR that
 * changes, and would otherwise do that while it loads the devices, with the guest paused. The addresses are only a
 * hint: the state of the devices overwrites them. Pure.
 *
 * Each device is also made a bus master. A virtio device would otherwise stay disabled for good, because QEMU's stream
 * has no way to say that a device is not disabled. */
#pragma once

#include <jansson.h>

#include "proto/migration.pb-c.h"

#define PCI_BARS_MAX 28 /* their commands have to fit into LIMIT_QMP_PENDING */

/* Appends the mapped BARs in the answer to `query-pci` (NULL: none) to reserve, which owns them. */
void pci_bars_parse_query_pci(json_t *buses, Gantry__MigrationReserve *reserve);
/* Returns an array of commands for the human monitor that map reserve's BARs as the firmware would (PCI Local Bus
 * Specification 3.0, 3.2.2.3.2). It is empty if a BAR is invalid. QEMU must not have begun to load. Owner: caller. */
json_t *pci_bars_build_hmp_map_commands(const Gantry__MigrationReserve *reserve);
