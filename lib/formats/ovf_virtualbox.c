#include "lib/formats/ovf_virtualbox.h"

#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/formats/foreign_hardware.h"
#include "lib/pb/pb.h"

#define BOOT_POSITIONS 4

static const struct irrelevant irrelevant[] = {
	{"it is VirtualBox's bookkeeping",
	 "@(required|version|name|OSType|snapshotFolder|lastStateChange|currentStateModified|Info) "
	 "@(MediaRegistry|Groups)/* ExtraData/GUI/* Hardware/@(version|GuestProperties/*)"},
	{"OVF's own items say it",
	 "Hardware/@(CPU/count|Memory/RAMSize|AudioAdapter/*|USB*) "
	 "*/StorageController/@(name|type|PortCount|Instance|useHostIOCache|Bootable|IDE*Port) "
	 "*/AttachedDevice/@(type|port|device|hotpluggable|Image/uuid)"},
	{"it is off or empty here, too", "*= */@(enabled|hotplug|PageFusion|passthrough|accelerate*|useDefault)=false "
					 "*/mode=Disabled */DisabledModes/* "
					 "*/@(TimeOffset|memoryBalloonSize|speed)=0 */type=@(None|BIOS) "
					 "*/Order/position */Order/device=@(None|Floppy) */cable=true"},
	{"every domain has it",
	 "Hardware/CPU/@(PAE|LongMode|*APIC|HardwareVirt*)/* Hardware/@(HID|Paravirt|HPET|IO/IoCache)/* "
	 "*/@(ACPI|IOAPIC|SmbiosUuidLittleEndian|Logo|BootMenu)/*"},
	{"a note says that the graphics card and the firmware change",
	 "Hardware/Display/@(controller|VRAMSize) */monitorCount=1 */NVRAM/*"},
	{"it is for VirtualBox's user interface",
	 "Hardware/@(VideoCapture|Recording|Frontend)/* */NAT/@(localhost-reachable|DNS/*|Alias/*)"},
	{NULL},
};

/* The names are those of OVF's <Connection>. */
static const char *virtualbox_network_of(const xmlNode *adapter)
{
	static const char *const modes[][2] = {{"NAT", "NAT"},
					       {"BridgedInterface", "Bridged"},
					       {"HostOnlyInterface", "HostOnly"},
					       {"InternalNetwork", "Internal"},
					       {"NATNetwork", "NATNetwork"}};

	for (size_t i = 0; i < ARRAY_SIZE(modes); i++)
		if (xmlfile__child(adapter, modes[i][0]))
			return modes[i][1];
	return "";
}

static void parse_virtualbox_nics(struct foreign_reader *r, const xmlNode *network)
{
	XMLFILE_EACH (adapter, network, "Adapter") {
		const char *type = xmlfile__attribute(adapter, "type");

		xmlfile__attribute(adapter, "slot"); /* they are listed in this order */
		if (!xmlfile__attribute_is(adapter, "enabled", "true")) {
			xmlfile__skip(adapter);
			continue;
		}
		Gantry__Nic *nic =
			foreign__add_nic(r, xmlGetLineNo(adapter), *type ? type : "Am79C973",
					 xmlfile__attribute(adapter, "MACAddress"), virtualbox_network_of(adapter));
		nic->link_down = xmlfile__attribute_is(adapter, "cable", "false");
	}
}

static void parse_virtualbox_boot_order(struct foreign_reader *r, const xmlNode *boot)
{
	static const char *const devices[] = {"HardDisk", "DVD", "Network"};

	for (uint64_t position = 1, n; position <= BOOT_POSITIONS; position++)
		XMLFILE_EACH (order, boot, "Order")
			for (size_t i = 0; i < ARRAY_SIZE(devices); i++)
				if (xmlfile__attribute_number(order, "position", position, position, &n) &&
				    xmlfile__attribute_is(order, "device", devices[i]))
					foreign__add_boot_device(r, "cdn"[i]);
}

static void skip_disabled_ports(const xmlNode *ports)
{
	XMLFILE_EACH (port, ports, "Port")
		if (xmlfile__attribute_is(port, "enabled", "false"))
			xmlfile__skip(port);
}

bool ovf__read_virtualbox(struct foreign_reader *r, const xmlNode *machine)
{
	const xmlNode *hardware = xmlfile__child(machine, "Hardware"), *cpu = xmlfile__child(hardware, "CPU");
	const struct irrelevant *of_ovf = r->irrelevant;
	_cleanup_free_ char *description = xmlfile__text(xmlfile__child(machine, "Description"));
	bool utc = strcmp(xmlfile__attribute(xmlfile__child(hardware, "RTC"), "localOrUTC"), "UTC") == 0;
	uint64_t percent;

	if (strncmp(xmlfile__attribute(xmlfile__child(hardware, "Firmware"), "type"), "EFI", 3) == 0)
		pb_set_string(&r->spec->firmware, "uefi");
	if (strcmp(xmlfile__attribute(xmlfile__child(hardware, "Chipset"), "type"), "ICH9") != 0)
		foreign__set_machine(r, FOREIGN_I440FX);
	r->was.tpm |= xmlfile__attribute_is(xmlfile__child(hardware, "TrustedPlatformModule"), "type", "v2_0");
	r->spec->nested_hvm |= xmlfile__attribute_is(xmlfile__child(cpu, "NestedHWVirt"), "enabled", "true");
	if (xmlfile__attribute_number(cpu, "executionCap", 1, 100, &percent) && percent < 100)
		r->spec->cap_percent = (uint32_t)percent * r->spec->vcpus;
	if (!strstr(r->spec->notes, description))
		foreign__add_description(r, xmlGetLineNo(machine), description);
	parse_virtualbox_nics(r, xmlfile__child(hardware, "Network"));
	parse_virtualbox_boot_order(r, xmlfile__child(hardware, "Boot"));
	skip_disabled_ports(xmlfile__child(hardware, "UART"));
	skip_disabled_ports(xmlfile__child(hardware, "LPT"));
	r->irrelevant = irrelevant;
	xmlfile__note_unread(r, machine, "", "VirtualBox");
	r->irrelevant = of_ovf;
	return !utc;
}
