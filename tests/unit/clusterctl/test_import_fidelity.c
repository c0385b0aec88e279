/* An import keeps the machine, or says what changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/import/import_machine.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/formats/vsphere.h"
#include "lib/formats/xva.h"
#include "tests/unit/temp_dir.h"

#define DOMAIN(more) "<domain><name>a</name><memory>65536</memory>" more "</domain>"
#define DEVICES(list) DOMAIN("<devices>" list "</devices>")
#define MACHINE(type) DOMAIN("<os><type machine='" type "'>hvm</type></os>")
#define NVRAM(path) DOMAIN("<os><loader type='pflash' secure='yes'/><nvram>" path "</nvram></os>")
#define DISK(bus, more) "<disk><source file='a.raw'/><target dev='sda' bus='" bus "'/>" more "</disk>"
#define NIC(more) DEVICES("<interface type='bridge'><source bridge='br0'/>" more "</interface>")
#define ITEM(type, more) "<Item><ResourceType>" #type "</ResourceType>" more "</Item>"
#define OVF(head, items, tail)                                                                                         \
	"<Envelope>" head                                                                                              \
	"<VirtualSystem id='a'><VirtualHardwareSection>" ITEM(3, "<VirtualQuantity>1</VirtualQuantity>")               \
		ITEM(4, "<VirtualQuantity>64</VirtualQuantity>") items "</VirtualHardwareSection>" tail                \
								       "</VirtualSystem></Envelope>"
#define OVF_DISK(file, disk, items)                                                                                    \
	OVF("<References>" file "</References><DiskSection><Disk diskId='d' " disk "/></DiskSection>",                 \
	    items ITEM(17, "<HostResource>/disk/d</HostResource><Parent>7</Parent>"), "")
#define OVF_ON(type, kind)                                                                                             \
	OVF_DISK("", "capacity='512'",                                                                                 \
		 ITEM(type, "<InstanceID>7</InstanceID><ResourceSubType>" kind "</ResourceSubType>"))
#define OVF_GZIP(name, capacity)                                                                                       \
	OVF_DISK("<File id='f' compression='gzip' href='" name "'/>", "fileRef='f' capacity='" capacity "'", "")
#define VBOX(hardware) OVF("", ITEM(10, ""), "<Machine><Hardware>" hardware "</Hardware></Machine>")
#define VMX(more) ".encoding = \"UTF-8\"\nmemSize = 64\n" more
#define VMX_DISK(device, file) device ".present = TRUE\n" device ".fileName = \"" file "\"\n"
#define MEMBER(name, value) "<member><name>" name "</name><value>" value "</value></member>"
#define RAW "/proc/self/cwd/a.raw"

/* want: texts that the result has, and after '!' those that it lacks. */
struct row {
	const char *input, *want[8];
};

static void describe(struct buf *out, const Gantry__DomainSpec *spec, const struct xlcfg_warnings *notes)
{
	_cleanup_free_ char *config = spec ? xlcfg_write(spec) : NULL;

	buf_printf(out, "%s", config ?: "");
	for (size_t i = 0; i < notes->n; i++)
		buf_printf(out, "note: %s\n", notes->lines[i]);
}

static void import(const char *text, struct buf *out)
{
	struct invocation inv = {0};
	struct import_machine m;
	FILE *f = fopen("m", "w");

	fputs(text, f);
	fclose(f);
	int rc = import_machine_read(&inv, "m", &(struct import_options){.pool = "vms"}, &m), fd;
	describe(out, m.spec, &m.notes);
	for (size_t i = 0; rc == 0 && i < m.n_disks; i++) {
		rc = import_machine_open_disk(&inv, &m, &m.disks[i], &fd);
		buf_printf(out, "%llu bytes from %lld of %s\n", (unsigned long long)m.disks[i].size_bytes,
			   (long long)lseek(fd, 0, SEEK_END), m.disks[i].file);
		close(fd);
	}
	if (m.policy)
		buf_printf(out, "order %u, delay %u\n", m.policy->order, m.policy->delay_s);
	if (rc < 0)
		buf_printf(out, "refused: %s\n", inv.err.text);
	else if (m.spec->imported_uefi_vars.len > 0)
		buf_printf(out, "has variables\n");
	import_machine_clear(&m);
}

static void read_xva(const char *text, struct buf *out)
{
	struct xlcfg_warnings notes = {0};
	struct foreign_extras extras;
	Gantry__DomainSpec *spec;

	assert_int_equal(xva_parse_ova_xml("m", text, strlen(text), &spec, &extras, &notes, NULL), 0);
	describe(out, spec, &notes);
	buf_printf(out, "order %u\n", (unsigned)extras.start_order);
	gantry__domain_spec__free_unpacked(spec, NULL);
	xlcfg_warnings_free(&notes);
}

static void read_vsphere(const char *text, struct buf *out)
{
	struct vsphere_machine m;

	assert_int_equal(vsphere_parse_vm_config(text, strlen(text), &m, NULL), 0);
	describe(out, m.spec, &m.notes);
	vsphere_vm_config_clear(&m);
}

static void export_again(const char *text, struct buf *out)
{
	Gantry__DomainSpec *spec;

	assert_int_equal(libvirt_xml_read("m", text, strlen(text), &spec, NULL, NULL), 0);
	_cleanup_free_ char *xml = libvirt_xml_write(spec);
	buf_printf(out, "%s", xml);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

typedef void read_fn(const char *text, struct buf *out);

static void check(read_fn *read, const struct row *rows, size_t n)
{
	unsigned wrong = 0;

	for (const struct row *row = rows; row < rows + n; row++) {
		struct buf out = {0};

		read(row->input, &out);
		for (char *p = (char *)buf_str(&out); (p = strchr(p, '"'));)
			*p = '\'';
		bool good = !strstr(buf_str(&out), "refused") || strstr(row->want[0], "refused");
		for (const char *const *w = row->want; w < row->want + ARRAY_SIZE(row->want) && *w; w++)
			good &= !strstr(buf_str(&out), *w + (**w == '!')) == (**w == '!');
		if (!good)
			fprintf(stderr, "the row with \"%s\" has the result:\n%s\n", row->want[0], buf_str(&out));
		wrong += !good;
		buf_free(&out);
	}
	assert_int_equal(wrong, 0);
}

/* Returns a sample with more text after the first occurrence of a mark. Owner: caller. */
static char *sample(const char *name, const char *mark, const char *more)
{
	_cleanup_free_ char *path = str_printf(IMPORT_SAMPLES "/%s", name);
	struct buf file = {0};

	assert_int_equal(atomic_file_read(path, 1 << 20, &file, NULL), 0);
	const char *all = buf_str(&file), *at = strstr(all, mark);
	assert_non_null(at);
	char *text = str_printf("%.*s%s%s%s", (int)(at - all), all, mark, more, at + strlen(mark));
	buf_free(&file);
	return text;
}

static void test_facts_of_the_old_host_are_dropped_with_a_note(void **state)
{
	static const struct row rows[] = {
		{MACHINE("pc-q35-rhel9.2.0"), {"machine = 'pc-q35-7.2'", "pc-q35-rhel9.2.0 becomes"}},
		{MACHINE("pc-i440fx-jammy"), {"machine = 'pc-i440fx-7.2'", "jammy becomes"}},
		{MACHINE("pc-q35-8.2"), {"machine = 'pc-q35-7.2'", "8.2 becomes"}},
		{MACHINE("pc-q35-6.2"), {"machine = 'pc-q35-6.2'", "!note:"}},
		{MACHINE("rhel6.6.0"), {"machine = 'pc-i440fx-7.2'", "'rhel6.6.0' is not"}},
		{DEVICES("<graphics type='vnc' listen='192.0.2.53'/>"),
		 {"vnc = 1", "!vnclisten =", "listen on 192.0.2.53"}},
		{DEVICES("<graphics type='vnc' listen='0'/>"), {"vnc = 1", "!vnclisten =", "listen on '0'"}},
		{DOMAIN("<vcpu cpuset='90'>1</vcpu>"), {"!\ncpus =", "the pinning"}},
		{DOMAIN("<os><loader>/opt/bios.bin</loader></os>"), {"firmware = 'bios'", "/opt/bios.bin is a file"}},
		{DOMAIN("<os><kernel>/opt/k</kernel></os>"), {"/opt/k, a file of the old host"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_uefi_variables_are_copied_or_noted(void **state)
{
	static const struct row rows[] = {
		{NVRAM("/usr/share/OVMF/OVMF_VARS_4M.ms.fd"), {"has variables", "secure_boot = 1", "!uefi_vars"}},
		{NVRAM("/usr/share/OVMF/OVMF_VARS_4M.fd"), {"!secure_boot", "!note:"}},
		{NVRAM("/nowhere/a_VARS.fd"), {"a_VARS.fd are not imported (No such", "!uefi_vars"}},
		{NVRAM(RAW), {"not in the format of OVMF", "!has variables"}},
		{"bios: ovmf\nefidisk0: /usr/share/OVMF/OVMF_VARS_4M.ms.fd\n", {"has variables"}},
		{"bios: ovmf\nefidisk0: local:a\n", {"--disk efidisk0=FILE"}},
		{OVF("<References><File id='n' href='a.nvram'/></References>", "<Config key='firmware' value='efi'/>",
		     ""),
		 {"a.nvram is not imported", "boot entries"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_libvirt_machine_keeps_its_hardware(void **state)
{
	static const struct row rows[] = {
		{DEVICES(DISK("virtio", "<serial>data01</serial><blockio logical_block_size='4096'/>")),
		 {"serial=data01,logical-block-size=4096", "!note:"}},
		{DEVICES(DISK("sata", "<blockio logical_block_size='4096'/>")), {"!size=", "its block sizes"}},
		{DEVICES(DISK("sata", "<readonly/>")), {"vdev=xvda", "sata to virtio"}},
		{DEVICES(DISK("usb", "")), {"vdev=hda", "usb to sata"}},
		{DEVICES(DISK("ide", "")), {"vdev=hda", "i440fx", "!sata"}},
		{DEVICES(DISK("scsi", "") "<controller type='scsi' model='vmpvscsi'/>"),
		 {"controller = 'pvscsi'", "!note:"}},
		{DEVICES(DISK("virtio", "<iotune><read_iops_sec>9</read_iops_sec></iotune>")), {"read-iops=9"}},
		{DEVICES(DISK("virtio", "<driver cache='unsafe' discard='some'/>")),
		 {"m:1: <disk>: driver/cache=unsafe, driver/discard=some are not imported"}},
		{NIC("<link state='down'/>"), {"link=down", "!note:"}},
		{NIC("<model type='igb'/>"), {"model=e1000", "'igb' becomes"}},
		{DOMAIN("<os><smbios mode='sysinfo'/></os><sysinfo type='smbios'><system><entry "
			"name='serial'>A,1</entry></system></sysinfo>"),
		 {"'system_serial_number=A,1'", "!note:"}},
		{"<domain><name>a</name><cpu><numa><cell memory='32768'/><cell memory='64' "
		 "unit='MiB'/></numa></cpu></domain>",
		 {"memory = 96", "<numa>"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_libvirt_export_has_an_element_for_each_address(void **state)
{
	check(export_again,
	      &(struct row){NIC("<ip address='192.0.2.1'/><ip address='fd00::1'/>"),
			    {"<ip address='192.0.2.1' family='ipv4'/>", "<ip address='fd00::1' family='ipv6'/>"}},
	      1);
}

static void test_proxmox_machine_keeps_its_hardware(void **state)
{
	static const struct row rows[] = {
		{"name: a\n", {"vnc = 1", "machine = 'pc-i440fx-7.2'", "!note:"}},
		{"vga: none\nmachine: pc-i440fx-7.1+pve0\n", {"vnc = 0", "machine = 'pc-i440fx-7.1'"}},
		{"scsi0: " RAW "\n", {"controller = 'lsi53c895a'", "serial=drive-scsi0", "!note:"}},
		{"scsihw: lsi\nscsi9: " RAW "\n", {"controller = 'lsi53c895a'", "vdev=sda"}},
		{"scsihw: pvscsi\nscsi0: " RAW "\n", {"controller = 'pvscsi'"}},
		{"scsihw: megasas\nscsi0: " RAW "\n", {"controller = 'megasas'"}},
		{"bios: ovmf\nscsihw: pvscsi\nscsi0: " RAW "\n", {"vdev=hda", "pvscsi to sata"}},
		{"sata5: " RAW ",ssd=1,serial=a%20b,wwn=0x5000000000000001\n",
		 {"vdev=hdf", "serial=a b,wwn=5000000000000001,sata,ssd"}},
		{"net0: virtio=02:00:00:00:00:01,firewall=1,link_down=1\n",
		 {"mac=02:00:00:00:00:01", "link=down", "firewall are not imported"}},
		{"protection: 1\nstartup: order=2,up=30,down=5\n",
		 {"protected = 1", "order 2, delay 30", "startup: down=5 is not"}},
		{"scsi0: " RAW ",mbps_wr=10,backup=0\n", {"write-bps=10M", "scsi0: backup=0 is not"}},
		{"cpulimit: 0.5\ncpuunits: 200\nsmbios1: serial=QTE=,base64=1\n",
		 {"cap = 50", "weight = 512", "serial_number=A1'", "!note:"}},
		{"agent: 1,freeze-fs-on-backup=0\nonboot: maybe\n",
		 {"freeze-fs-on-backup=0 is not", "onboot=maybe is not"}},
		{"name: a\n[PENDING]\nmemory: 64\n", {"wait for a restart", "!snapshot", "memory = 512"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_ovf_machine_keeps_its_hardware(void **state)
{
	static const struct row rows[] = {
		{OVF("", "", ""), {"vnc = 1"}},
		{VBOX("<Network><Adapter slot='0' enabled='true' MACAddress='080027000001' type='virtio' "
		      "cable='false'/><Adapter slot='1'/></Network>"),
		 {"mac=08:00:27:00:00:01,model=virtio,link=down',\n]", "i440fx", "localtime = 1"}},
		{VBOX("<Chipset type='ICH9'/><RTC localOrUTC='UTC'/>"), {"q35", "!localtime"}},
		{OVF_ON(5, "PIIX4"), {"vdev=hda", "i440fx", "!sata"}},
		{OVF_ON(6, "VirtualSCSI"), {"vdev=sda", "controller = 'pvscsi'"}},
		{OVF_ON(6, "lsilogic"), {"vdev=hda", "lsilogic to sata"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_empty_and_compressed_ovf_disks_are_imported(void **state)
{
	static const struct row rows[] = {
		{OVF_DISK("", "capacity='1' capacityAllocationUnits='byte * 2^30'", ""), {"1073741824 bytes from -1"}},
		{OVF_GZIP("big.raw.gz", "20971520"), {"20971520 bytes from 20971520"}},
		{OVF_GZIP("big.raw.gz", "512"), {"refused", "more than the capacity"}},
		{OVF_GZIP("half.raw.gz", "20971520"), {"refused", "is damaged"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_vmx_machine_is_imported(void **state)
{
	_cleanup_free_ char *shop = sample("vmx/shop.vmx", "", "");
	const struct row rows[] = {
		{shop,
		 {"name = 'web-shop'", "Anna\\nbefore", "memory = 128", "sockets = 1", "vnc = 1",
		  "uuid = '564d0011-2233-4455-6677-8899aabbccdd'", "number=VMware-56 4d 00 11 22 33 44 55-66 77"}},
		{shop,
		 {"controller = 'pvscsi'", "iops=500", "4096 bytes from 4096 of a.raw",
		  "mac=00:0c:29:bb:cc:dd,model=vmxnet3'", "mac=00:50:56:00:00:02,model=e1000,link=down", "sound is not",
		  "install.iso is not"}},
		{VMX("bios.hddOrder = sata0:1\n" VMX_DISK("ide0:0", "shop.vmdk") VMX_DISK("sata0:1", "big.raw")),
		 {"sata,target=vms/m'", "vdev=hdb", "i440fx"}},
		{VMX("annotation = \"B\xfcro\"\n"), {"B\u00fcro"}},
		{VMX(VMX_DISK("ide0:0", "/etc/passwd")), {"refused", "needs ./passwd"}},
		{VMX(VMX_DISK("ide0:0", "outside.vmdk")), {"refused", "not in one flat file beside it"}},
		{VMX(VMX_DISK("ide0:0", "delta.vmdk")), {"refused", "it is a snapshot"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

static void test_xva_and_vsphere_machines_keep_their_hardware(void **state)
{
	_cleanup_free_ char *xva = sample("xva/web-server.xml", "Halted</value></member>",
					  MEMBER("order", "3")
						  MEMBER("bios_strings",
							 "<struct>" MEMBER("system-serial-number", "A1") "</struct>")),
			    *esxi = sample("vsphere/debian.xml", "</capacityInBytes>",
					   "<storageIOAllocation><limit>70</limit></storageIOAllocation>");

	check(read_xva, &(struct row){xva, {"order 3", "serial_number=A1", "vnc = 1", "boot = 'cdn'", "!the VM:"}}, 1);
	check(read_vsphere, &(struct row){esxi, {"iops=70", "controller = 'pvscsi'", "number=VMware-", "vnc = 1"}}, 1);
}

static void test_machine_that_qemu_would_refuse_is_refused(void **state)
{
	static const struct row rows[] = {
		{"name='a';type='hvm';memory=64;vif=['model=igb']", {"refused", "'igb' is unknown"}},
		{"name='a';type='hvm';memory=64;disk=['" RAW ",raw,hda,ro']", {"refused", "read-only"}},
	};

	check(import, rows, ARRAY_SIZE(rows));
}

/* Inserts the text before each occurrence of the mark in turn. */
static void check_noted_everywhere(read_fn *read, const char *text, const char *mark, const char *unknown)
{
	assert_non_null(strstr(text, mark));
	for (const char *at = text; (at = strstr(at, mark)); at++) {
		_cleanup_free_ char *changed = str_printf("%.*s%s%s", (int)(at - text), text, unknown, at);

		check(read, &(struct row){changed, {"novel"}}, 1);
	}
}

static void test_unknown_setting_gives_a_note_wherever_it_is(void **state)
{
	static const char *const documents[] = {DEVICES(DISK("virtio", "<serial>a</serial>") "<graphics type='vnc'/>"),
						NIC("<mtu size='1400'/>"), OVF_ON(6, "VirtualSCSI"),
						VBOX("<Network><Adapter enabled='true'/></Network>")};
	static const char proxmox[] = "scsi0: " RAW "\nnet0: e1000\nmemory: 64\ncpu: host\nvga: std\nmachine: "
				      "q35\nagent: 1\nboot: c\nstartup: 1\nipconfig0: ip=dhcp\n";
	_cleanup_free_ char *xva = sample("xva/web-server.xml", "Halted</value></member>", MEMBER("novel", "1")),
			    *plain = sample("xva/web-server.xml", "", ""), *esxi = sample("vsphere/debian.xml", "", "");

	for (size_t i = 0; i < ARRAY_SIZE(documents); i++) {
		check_noted_everywhere(import, documents[i], "</", "<novel>1</novel>");
		check_noted_everywhere(import, documents[i], "/>", " novel='1'");
	}
	check_noted_everywhere(import, proxmox, "\n", ",novel=1");
	check_noted_everywhere(import, proxmox, "\n", "\nnovel: 1");
	check_noted_everywhere(import, VMX(VMX_DISK("ide0:0", "a.raw")), "\n", "\nide0:0.novel = eA==");
	check_noted_everywhere(import, OVF("", "", ""), "<Item>", "<Config key='novel' value='1'/>");
	check(read_xva, &(struct row){xva, {"novel=1"}}, 1);
	check_noted_everywhere(read_xva, plain, "<member><name>MAC<", MEMBER("novel", "1"));
	check_noted_everywhere(read_vsphere, esxi, "</VirtualDevice>", "<novel>1</novel>");
}

static void test_no_note_is_lost_to_a_limit(void **state)
{
	struct buf text = {0};

	buf_printf(&text, "vga: std");
	for (unsigned i = 0; i < 2000; i++)
		buf_printf(&text, i < 1000 ? ",a%u=1" : "\na%u: 1", i);
	check(import, &(struct row){buf_str(&text), {"a500=1", "a999=1", "a1999=1 is not"}}, 1);
	buf_free(&text);
}

static void test_notes_have_no_secrets_or_control_characters(void **state)
{
	check(import,
	      &(struct row){VMX("RemoteDisplay.vnc.password = hunter2\na = \"|1Bc\"\n"),
			    {"vnc.password is not", "!hunter2", "a=?c"}},
	      1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_facts_of_the_old_host_are_dropped_with_a_note),
		cmocka_unit_test(test_uefi_variables_are_copied_or_noted),
		cmocka_unit_test(test_libvirt_machine_keeps_its_hardware),
		cmocka_unit_test(test_libvirt_export_has_an_element_for_each_address),
		cmocka_unit_test(test_proxmox_machine_keeps_its_hardware),
		cmocka_unit_test(test_ovf_machine_keeps_its_hardware),
		cmocka_unit_test(test_empty_and_compressed_ovf_disks_are_imported),
		cmocka_unit_test(test_vmx_machine_is_imported),
		cmocka_unit_test(test_xva_and_vsphere_machines_keep_their_hardware),
		cmocka_unit_test(test_machine_that_qemu_would_refuse_is_refused),
		cmocka_unit_test(test_unknown_setting_gives_a_note_wherever_it_is),
		cmocka_unit_test(test_no_note_is_lost_to_a_limit),
		cmocka_unit_test(test_notes_have_no_secrets_or_control_characters),
	};
	char directory[100];

	temp_dir_make(directory, sizeof(directory));
	if (chdir(directory) < 0 || system("truncate -s 4096 a.raw && truncate -s 20M big.raw && gzip -k big.raw && "
					   "head -c 9000 big.raw.gz > half.raw.gz && "
					   "printf '# Disk DescriptorFile\\nCID=1\\nRW 8 FLAT \"a.raw\" 0\\n' > "
					   "shop.vmdk && sed s,a.raw,/etc/passwd, shop.vmdk > outside.vmdk && "
					   "sed '2i parentFileNameHint=x' shop.vmdk > delta.vmdk") != 0)
		return 1;
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	temp_dir_remove(directory);
	return failed;
}
