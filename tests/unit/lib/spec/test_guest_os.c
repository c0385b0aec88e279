/* os = "windows" in each format that can say it, and the layout of vCPUs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/cpu_topology.h"
#include "lib/spec/domain_finish.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/formats/ovf.h"
#include "lib/formats/qm_config.h"
#include "lib/spec/xlcfg.h"
#include "lib/formats/xva.h"

#define ALL "uefi secure tpm hyperv local hdd "

/* Compares what the guest gets, in short words. Frees the specification. */
static void assert_gets(Gantry__DomainSpec *s, const char *expected)
{
	struct cpu_topology t;
	struct err err = {0};

	if (domain_complete_and_check_spec(s, NULL, &err) < 0 || cpu_topology_from_spec(s, &t, &err) < 0)
		fail_msg("%s", err.text);
	_cleanup_free_ char *gets = str_printf(
		"%s%s%s%s%s%s%ux%ux%u", strcmp(s->firmware, "uefi") ? "" : "uefi ", s->secure_boot ? "secure " : "",
		s->tpm ? "tpm " : "", s->viridian ? "hyperv " : "", s->localtime ? "local " : "",
		s->n_disks && !strcmp(s->disks[s->n_disks - 1]->vdev, "hdd") ? "hdd " : "", t.sockets, t.cores,
		t.threads);
	assert_string_equal(gets, expected);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_xl_config_sets_windows_defaults_and_cpu_topology(void **state)
{
	static const char *const cases[][2] = {
		{"os='windows'; vcpus=4", ALL "1x4x1"},
		{"os='windows'; vcpus=2; maxvcpus=8; threads=2", ALL "1x4x2"},
		{"os='windows'; vcpus=8; sockets=2", ALL "2x4x1"},
		{"os='windows'; tpm=0; localtime=0", "uefi secure hyperv hdd 1x1x1"},
		{"os='windows'; secure_boot=0; viridian=0", "uefi tpm local hdd 1x1x1"},
		{"os='windows'; firmware='bios'", "hyperv local hdd 1x1x1"},
		{"os='windows'; disk=['/drivers.iso,raw,hdd,ro,cdrom']", ALL "1x1x1"},
		{"type='hvm'; vcpus=4", "4x1x1"},
		{"type='hvm'; vcpus=6; cores=2", "3x2x1"},
		{"type='hvm'; sockets=2; cores=3; threads=2", "2x3x2"},
		{"type='hvm'; firmware='uefi'; tpm=1", "uefi tpm 1x1x1"},
		{"type='hvm'; vcpus=3; cores=2", "!cores: the domain has at most 3 vCPUs, which is not a multiple"},
		{"type='hvm'; vcpus=8; sockets=2; cores=2",
		 "!at most 8 vCPUs, which is not sockets x cores x threads (4)"},
		{"type='hvm'; tpm=1", "!tpm: needs firmware = \"uefi\""},
		{"os='windows'; type='pv'; kernel='/k'", "!os: Windows needs type = \"hvm\""},
		{"os='windows'; secure_boot=1; gantry_machine='pc-i440fx-7.2'", "!secure_boot: needs a q35 machine"},
		{"os='win11'", "!other or windows"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *text = str_printf("name='a'; memory=64; %s", cases[i][0]);
		Gantry__DomainSpec *spec = NULL, *again = NULL;
		struct err err = {0};
		int rc = xlcfg_parse("f", text, strlen(text), NULL, 0, &spec, NULL, &err);

		if (cases[i][1][0] == '!' ? rc == 0 || !strstr(err.text, cases[i][1] + 1) : rc < 0)
			fail_msg("%s: '%s'", cases[i][0], err.text);
		if (rc < 0)
			continue;
		/* `edit` writes the file and reads it again. */
		_cleanup_free_ char *written = xlcfg_write(spec);
		assert_int_equal(xlcfg_parse_existing_domain("f", written, &again, &err), 0);
		assert_true(pb_equal(spec, again));
		gantry__domain_spec__free_unpacked(again, NULL);
		assert_gets(spec, cases[i][1]);
	}
}

static void test_os_type_alone_implies_windows_defaults(void **state)
{
	Gantry__DomainSpec *spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&spec->name, "a");
	spec->memory_bytes = 64 << 20;
	spec->vcpus = 2;
	spec->os = GANTRY__GUEST_OS__GUEST_OS_WINDOWS;
	assert_gets(spec, ALL "1x2x1");
}

/* Checks whether the user hears of BitLocker. */
static void assert_warned(struct xlcfg_warnings *w, bool expected)
{
	bool found = false;

	for (size_t i = 0; i < w->n; i++)
		found |= strstr(w->lines[i], "BitLocker") != NULL;
	assert_int_equal(found, expected);
	xlcfg_warnings_free(w);
}

static void test_guest_os_and_topology_are_read_from_proxmox_config(void **state)
{
	static const char *const cases[][2] = {
		{"machine: q35\nostype: win11\nbios: ovmf\ncores: 4\ntpmstate0: local:vm-1-disk-2,version=v2.0\n",
		 ALL "1x4x1"},
		{"ostype: win7\ncores: 2\nsockets: 2\n", "hyperv local hdd 2x2x1"},
		{"ostype: l26\nbios: ovmf\ncores: 4\nefidisk0: local:vm-1-disk-1,efitype=4m,pre-enrolled-keys=1\n",
		 "uefi secure 1x4x1"},
		/* Proxmox enrolls no keys in the older, smaller variables. */
		{"ostype: l26\nbios: ovmf\ncores: 4\nefidisk0: local:vm-1-disk-1,pre-enrolled-keys=1\n", "uefi 1x4x1"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct xlcfg_warnings w = {0};
		Gantry__DomainSpec *spec;

		assert_int_equal(
			qm_config_read("a.conf", cases[i][0], strlen(cases[i][0]), NULL, 0, &spec, NULL, &w, NULL), 0);
		assert_warned(&w, i == 0);
		assert_gets(spec, cases[i][1]);
	}
}

static void test_guest_os_and_topology_are_read_from_libvirt_xml(void **state)
{
	static const char text[] =
		"<domain><name>a</name><memory unit='MiB'>64</memory><vcpu>8</vcpu><metadata><libosinfo><os "
		"id='http://microsoft.com/win/11'/></libosinfo></metadata><os firmware='efi'><type>hvm</type>"
		"<nvram>/v.fd</nvram></os><cpu><topology sockets='1' cores='4' threads='2'/></cpu>"
		"<devices><tpm/></devices></domain>";
	struct xlcfg_warnings w = {0};
	Gantry__DomainSpec *spec, *again;

	assert_int_equal(libvirt_xml_read("f", text, strlen(text), &spec, &w, NULL), 0);
	assert_warned(&w, true);
	assert_true(spec->enroll_keys);
	assert_int_equal(domain_complete_and_check_spec(spec, NULL, NULL), 0);

	/* An export has all of it, but not the TPM's key. */
	pb_set_bytes(&spec->tpm_key, "0123456789abcdef0123456789abcdef", 32);
	_cleanup_free_ char *written = libvirt_xml_write(spec);
	assert_non_null(strstr(written, "<topology sockets=\"1\" cores=\"4\" threads=\"2\"/>"));
	assert_int_equal(libvirt_xml_read("f", written, strlen(written), &again, NULL, NULL), 0);
	assert_int_equal(again->tpm_key.len, 0);
	assert_gets(again, ALL "1x4x2");
	assert_gets(spec, ALL "1x4x2");
}

static void test_guest_os_and_topology_are_read_from_ovf(void **state)
{
	static const char *const cases[][2] = {{"windows2019srv_64Guest", ALL "2x2x1"},
					       {"darwin19_64Guest", "uefi tpm 2x2x1"}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *text = str_printf(
			"<Envelope><VirtualSystem id='a'><OperatingSystemSection osType='%s'/><VirtualHardwareSection>"
			"<Item><ResourceType>3</ResourceType><VirtualQuantity>4</VirtualQuantity><CoresPerSocket>2"
			"</CoresPerSocket></Item><Item><ResourceType>4</ResourceType><AllocationUnits>byte * 2^20"
			"</AllocationUnits><VirtualQuantity>64</VirtualQuantity></Item><Item><ResourceType>1</"
			"ResourceType>"
			"<ResourceSubType>vmware.vtpm</ResourceSubType></Item><Config key='firmware' value='efi'/>"
			"</VirtualHardwareSection></VirtualSystem></Envelope>",
			cases[i][0]);
		struct xlcfg_warnings w = {0};
		Gantry__DomainSpec *spec;

		assert_int_equal(ovf_parse_descriptor("f", text, strlen(text), &spec, NULL, &w, NULL), 0);
		assert_warned(&w, true);
		assert_gets(spec, cases[i][1]);
	}
}

#define MEMBER(name, value) "<member><name>" name "</name><value>" value "</value></member>"
#define STRUCT(members) "<struct>" members "</struct>"

static void test_guest_os_and_topology_are_read_from_xva(void **state)
{
	static const char *const cases[][2] = {{"0002", ALL "1x4x1"}, {"0001", "uefi 4x1x1"}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *machine = str_printf(
			"%s" MEMBER("platform", STRUCT(MEMBER("viridian", "true") MEMBER("device_id", "%s"))),
			MEMBER("name_label", "a") MEMBER("memory_static_max", "67108864") MEMBER("VCPUs_max", "4")
				MEMBER("HVM_boot_params", STRUCT(MEMBER("firmware", "uefi"))),
			cases[i][0]);
		_cleanup_free_ char *object =
			str_printf(STRUCT(MEMBER("class", "VM") MEMBER("snapshot", STRUCT("%s"))), machine);
		_cleanup_free_ char *text = str_printf(
			"<value>" STRUCT(MEMBER("objects", "<array><data><value>%s</value></data></array>")) "</value>",
			object);
		struct foreign_extras extras;
		Gantry__DomainSpec *spec;

		assert_int_equal(xva_parse_ova_xml("f", text, strlen(text), &spec, &extras, NULL, NULL), 0);
		assert_gets(spec, cases[i][1]);
	}
}

static void test_windows_has_no_hpet_by_default(void **state)
{
	static const char *const files[] = {"name='a';memory=64;os='windows'",
					    "name='a';memory=64;os='windows';hpet=1"};

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		Gantry__DomainSpec *spec;

		assert_int_equal(xlcfg_parse("f", files[i], strlen(files[i]), NULL, 0, &spec, NULL, NULL), 0);
		_cleanup_free_ char *text = xlcfg_write(spec);

		assert_int_equal(spec->no_hpet, i == 0);
		assert_int_equal(strstr(text, "hpet = 1") != NULL, i == 1);
		assert_null(strstr(text, "hpet = 0"));
		gantry__domain_spec__free_unpacked(spec, NULL);
	}
}

static void test_vm_genid_of_proxmox_goes_to_libvirt_and_back(void **state)
{
	static const char *const cases[][3] = {
		{"vmgenid: 8B1E44D0-27c3-4f59-b0aa-6c9d3e5f7201\n", "8b1e44d0-27c3-4f59-b0aa-6c9d3e5f7201",
		 "<genid>8b1e44d0-27c3-4f59-b0aa-6c9d3e5f7201</genid>"},
		{"vmgenid: 1\n", "", "<genid/>"},
		{"vmgenid: 0\n", "", NULL},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct xlcfg_warnings w = {0};
		Gantry__DomainSpec *spec, *read;

		assert_int_equal(
			qm_config_read("a.conf", cases[i][0], strlen(cases[i][0]), NULL, 0, &spec, NULL, &w, NULL), 0);
		_cleanup_free_ char *xml = libvirt_xml_write(spec);
		assert_true(cases[i][2] ? strstr(xml, cases[i][2]) != NULL : !strstr(xml, "<genid"));
		assert_null(strstr(xml, "\"vm_genid\""));
		assert_int_equal(libvirt_xml_read("a.xml", xml, strlen(xml), &read, NULL, NULL), 0);
		assert_string_equal(read->vm_genid, cases[i][1]);
		assert_int_equal(read->no_vm_genid, !cases[i][2]);
		gantry__domain_spec__free_unpacked(spec, NULL);
		gantry__domain_spec__free_unpacked(read, NULL);
		xlcfg_warnings_free(&w);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_xl_config_sets_windows_defaults_and_cpu_topology),
		cmocka_unit_test(test_os_type_alone_implies_windows_defaults),
		cmocka_unit_test(test_guest_os_and_topology_are_read_from_proxmox_config),
		cmocka_unit_test(test_vm_genid_of_proxmox_goes_to_libvirt_and_back),
		cmocka_unit_test(test_windows_has_no_hpet_by_default),
		cmocka_unit_test(test_guest_os_and_topology_are_read_from_libvirt_xml),
		cmocka_unit_test(test_guest_os_and_topology_are_read_from_ovf),
		cmocka_unit_test(test_guest_os_and_topology_are_read_from_xva),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
