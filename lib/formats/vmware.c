#include "lib/formats/vmware.h"

#include <ctype.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/formats/foreign_hardware.h"
#include "lib/pb/pb.h"

#define UUID_DIGITS 32

const struct irrelevant vmware__irrelevant[] = {
	{"it is off or empty here, too",
	 "*= *Enabled=false *.enable=false *.present=false *hotadd=false *.enable3d=false *.writeThrough=false "
	 "*.autodetect "
	 "chipset.onlineStandby=false *.reflectHost=false disk.EnableUUID=false *.virtualSSD=0 *.sharedBus=none"},
	{"it is the default here, too", "firmware=bios hpet0.present *.startConnected=true *.mode=persistent "
					"sched.*.shares=normal sched.*.@(min|minSize)=0 "
					"sched.*.@(affinity=all|latencySensitivity=normal|throughputCap=off|max="
					"unlimited) sched.cpu.units *.shares=normal "
					"flags.virtual@(Exec|Mmu)Usage=*auto* *bootDelay=0"},
	{"it is VMware's bookkeeping",
	 ".encoding config.version virtualHW.* extendedConfigFile uuid.@(location|action) vc.uuid "
	 "vm.@(createDate|lastPower*) "
	 "sched.swap.* migrate.* vmotion.* replay.* @(host|guest|user)CPUID.* evcCompatibilityMode cleanShutdown "
	 "softPowerOff "
	 "numa.autosize* monitor.phys_bits_used *.redo *.addressType *.generatedAddress* *ctkEnabled vmxstats.* "
	 "guestOS.detailed.data guestInfo.@(detailed.data|vmtools.*|appInfo) *.cookie viv.moid log.* *.dvs.* "
	 "fileSearchPath"},
	{"it is for VMware's tools and user interface",
	 "tools* vmware.tools.* powerType.* powerOpInfo.* gui.* unity.* isolation.* "
	 "RemoteDisplay.maxConnections *.clientDevice *.allowGuestConnectionControl *.wakeOnPcktRcv "
	 "*.uptCompatibility"},
	{"a note says that the chipset, the graphics card and the firmware change",
	 "pciBridge* *.pciSlotNumber *.sasWWID vmci0.* svga.* nvram "
	 "virtual@(ICH7M|SMC)Present=false"},
	{"every domain has USB for its tablet", "@(usb|ehci|usb_xhci).present @(usb|ehci|usb_xhci):*"},
	{"every domain has a VM generation ID, and a copy needs a new one", "vm.genid*"},
	{NULL},
};

void vmware__read_settings(struct foreign_reader *r, struct foreign_settings *s)
{
	const struct foreign_setting *order = settings__find(s, "bios.hddOrder");

	if (settings__is(s, "firmware", "efi"))
		pb_set_string(&r->spec->firmware, "uefi");
	r->was.secure_boot |= settings__is(s, "uefi.secureBoot.enabled", "true");
	r->was.secure_boot |= settings__is(s, "bootOptions.efiSecureBootEnabled", "true");
	r->spec->nested_hvm |= settings__is(s, "vhv.enable", "true");
	r->spec->nested_hvm |= settings__is(s, "nestedHVEnabled", "true");
	if (foreign__add_smbios(r, SMBIOS_SYSTEM, "serial", settings__peek(s, "serialNumber")))
		settings__text(s, "serialNumber");
	if (foreign__add_smbios(r, SMBIOS_ENCLOSURE, "asset", settings__peek(s, "smbios.assetTag")))
		settings__text(s, "smbios.assetTag");
	if (order && !order->read)
		foreign__note(r, order->line,
			      "its BIOS tries the disks in the order %.60s; here the VM boots from the first one",
			      settings__text(s, order->key));
}

/* Windows has AHCI built in, and its drivers for these two were not tested with QEMU's emulation. */
const char *vmware__scsi_controller(const struct foreign_reader *r, const char *type)
{
	if (strcasestr(type, "VirtualSCSI") || strcasestr(type, "pvscsi"))
		return r->was.windows ? "VMware Paravirtual" : "pvscsi";
	if (strcasestr(type, "sas"))
		return r->was.windows ? "LSI Logic SAS" : "mptsas1068";
	return type;
}

bool vmware__set_uuid(struct foreign_reader *r, const char *text)
{
	struct buf serial = {0};
	char d[UUID_DIGITS];
	size_t n = 0;

	for (; n < UUID_DIGITS && isxdigit((unsigned char)*text); text += 1 + strspn(text + 1, " -"))
		d[n++] = (char)tolower((unsigned char)*text);
	if (n < UUID_DIGITS || *text)
		return false;
	_cleanup_free_ char *uuid = str_printf("%.8s-%.4s-%.4s-%.4s-%.12s", d, d + 8, d + 12, d + 16, d + 20);
	pb_set_string(&r->spec->uuid, uuid);
	for (size_t i = 0; i < r->spec->n_smbios; i++)
		if (smbios_field_of(r->spec->smbios[i])->table == SMBIOS_SYSTEM)
			return true;
	for (size_t i = 0; i < UUID_DIGITS; i += 2)
		buf_printf(&serial, "%s%.2s", i == 0 ? "VMware-" : i == UUID_DIGITS / 2 ? "-" : " ", d + i);
	foreign__add_smbios(r, SMBIOS_SYSTEM, "serial", buf_str(&serial));
	buf_free(&serial);
	return true;
}
