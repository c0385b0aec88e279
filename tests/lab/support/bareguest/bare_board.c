/* What the bare guest uses of QEMU's q35 board on request. See bareguest.h.
 *
 * QEMU's docs/specs/fw_cfg.rst and acpi_pci_hotplug.rst describe the ports. */
#include "tests/lab/support/bareguest/bareguest.h"

#define FW_CFG_SELECT 0x510
#define FW_CFG_DATA 0x511
#define FW_CFG_UUID 2

#define GPE_STATUS 0x620
#define GPE_PCI 0x2
#define HOTPLUG_REMOVALS 0xcc4
#define HOTPLUG_EJECT 0xcc8
#define HOTPLUG_SELECT_BUS 0xcd0
#define HOTPLUG_BUSES 8u

#define APIC_LINT1 ((volatile uint32_t *)0xfee00360)
#define APIC_MASKED 0x10000u

uint32_t board_uuid_prefix(void)
{
	uint32_t prefix = 0;

	port_write16(FW_CFG_SELECT, FW_CFG_UUID);
	for (unsigned i = 0; i < sizeof(prefix); i++)
		prefix = prefix << 8 | port_read8(FW_CFG_DATA);
	return prefix;
}

void board_mask_nmi(void)
{
	*APIC_LINT1 |= APIC_MASKED;
}

void board_eject_requested_devices(void)
{
	if (!(port_read8(GPE_STATUS) & GPE_PCI))
		return;
	port_write8(GPE_STATUS, GPE_PCI);
	for (unsigned bus = 0; bus < HOTPLUG_BUSES; bus++) {
		port_write32(HOTPLUG_SELECT_BUS, bus);
		for (uint32_t slots = port_read32(HOTPLUG_REMOVALS); slots; slots &= slots - 1)
			port_write32(HOTPLUG_EJECT, slots & -slots);
	}
}
