/* What an import reads from ESXi: addresses, the answers about machines, and the files of disks. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <cmocka.h>

#include "clusterctl/import/esxi/esxi_session.h"
#include "clusterctl/import/vmdk_layer.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

static struct buf sample(const char *name)
{
	_cleanup_free_ char *path = str_printf("%s/%s", IMPORT_SAMPLES, name);
	struct buf text = {0};

	assert_int_equal(atomic_file_read(path, 1 << 20, &text, NULL), 0);
	return text;
}

/* Returns a sample in which the first `from` is replaced. Owner: caller. */
static char *changed(const char *name, const char *from, const char *to)
{
	struct buf text = sample(name);
	const char *all = buf_str(&text), *at = strstr(all, from);

	assert_non_null(at);
	char *result = str_printf("%.*s%s%s", (int)(at - all), all, to, at + strlen(from));
	buf_free(&text);
	return result;
}

static int read_machine(const char *name, const char *from, const char *to, struct vsphere_machine *m, struct err *err)
{
	_cleanup_free_ char *text = changed(name, from, to);

	return vsphere_parse_vm_config(text, strlen(text), m, err);
}

static void test_esxi_urls_are_parsed(void **state)
{
	static const char *const cases[][2] = {
		{"esxi://esx1", "root esx1 443 "},
		{"esxi://admin@corp.example@esx1:8443/SQL Server", "admin@corp.example esx1 8443 SQL Server"},
		{"esxi://[fd00::1]/a@b:c", "root [fd00::1] 443 a@b:c"},
		{"esxi://root:secret@esx1/web1", NULL},
		{"esxi:///web1", NULL},
		{"esxi://esx1:/web1", NULL},
		{"esxi://esx1#x/web1", NULL},
		{"esxi://[fd00::1", NULL},
		{"esxi://[", NULL},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct esxi_address a;
		struct err err = {0};
		assert_int_equal(esxi_address_parse(cases[i][0], &a, &err), cases[i][1] ? 0 : -EINVAL);
		_cleanup_free_ char *text = str_printf("%s %s %s %s", a.user, a.host, a.port, a.machine);
		if (cases[i][1])
			assert_string_equal(text, cases[i][1]);
		assert_null(strstr(err.text, "secret"));
		esxi_address_clear(&a);
	}
}

static void test_vsphere_windows_vm_is_parsed(void **state)
{
	struct vsphere_machine m;

	assert_int_equal(read_machine("vsphere/windows.xml", "", "", &m, NULL), 0);
	const Gantry__DomainSpec *spec = m.spec;
	assert_string_equal(spec->name, "SQL-Server");
	assert_string_equal(spec->firmware, "uefi");
	assert_true(spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS && spec->secure_boot && spec->tpm);
	assert_true(spec->vcpus == 4 && spec->sockets == 2 && spec->memory_bytes == 8ull << 30);

	/* The second disk boots. */
	assert_int_equal(m.n_disks, 2);
	assert_string_equal(spec->disks[0]->path, "Hard disk 2");
	assert_true(m.disks[0].size_bytes == 90ull << 30 && m.disks[0].n_layers == 3 && m.disks[1].n_layers == 1);
	assert_string_equal(m.disks[0].layers[0], "[SAN 01] SQL Server/SQL Server.vmdk");
	assert_string_equal(m.disks[0].layers[2], "[SAN 01] SQL Server/SQL Server-000002.vmdk");
	assert_true(spec->disks[2]->cdrom && spec->disks[2]->empty);
	assert_string_equal(m.snapshot, "7-snapshot-2");
	assert_int_equal(m.n_snapshots, 2);

	assert_string_equal(spec->nics[0]->model, "e1000e");
	assert_string_equal(m.nics[0].address, "192.0.2.40,192.0.2.1,24,192.0.2.10,192.0.2.11");
	assert_string_equal(spec->nics[1]->mac, "00:50:56:93:b2:07");
	assert_string_equal(spec->nics[1]->bridge, "dvportgroup-1014");
	assert_true(m.nics[0].slot == 192 && m.nics[1].slot == 161 && !m.nics[1].address);

	static const char *const notes[] = {"hda moves",     "hdb moves", "install.iso", "NIC 2 is disconnected",
					    "Serial port 1", "chipset",	  "PCI slots",	 "UEFI",
					    "BitLocker"};
	assert_int_equal(m.notes.n, ARRAY_SIZE(notes));
	for (size_t i = 0; i < ARRAY_SIZE(notes); i++)
		assert_non_null(strstr(m.notes.lines[i], notes[i]));
	vsphere_vm_config_clear(&m);
}

static void test_real_vsphere_vm_description_is_parsed(void **state)
{
	struct vsphere_machine m;
	struct buf text = {0};

	assert_int_equal(atomic_file_read(REAL_SAMPLES "/server2016.xml", 1 << 20, &text, NULL), 0);
	assert_int_equal(vsphere_parse_vm_config(buf_str(&text), text.len, &m, NULL), 0);
	assert_true(m.spec->os == GANTRY__GUEST_OS__GUEST_OS_WINDOWS && m.spec->secure_boot && m.spec->vcpus == 2);
	assert_true(m.n_disks == 1 && m.disks[0].size_bytes == 20ull << 30 && !m.disks[0].obstacle);
	assert_string_equal(m.disks[0].layers[0], "[datastore1] Proof Server/Proof Server.vmdk");
	assert_true(m.spec->n_nics == 1 && m.nics[0].slot == 192 && m.notes.n == 4);
	assert_string_equal(m.spec->nics[0]->bridge, "VM Network");
	vsphere_vm_config_clear(&m);
	buf_free(&text);
}

static void test_rdm_shared_and_encrypted_disks_are_not_importable(void **state)
{
	static const char *const cases[][3] = {
		{"VirtualDiskFlatVer2", "VirtualDiskRawDiskMappingVer1", "raw device mapping"},
		{"sharingNone", "sharingMultiWriter", "multi-writer"},
		{"<split>", "<keyId><keyId>1</keyId></keyId><split>", "encrypted"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct vsphere_machine m;
		assert_int_equal(read_machine("vsphere/debian.xml", cases[i][0], cases[i][1], &m, NULL), 0);
		assert_non_null(strstr(m.disks[0].obstacle ?: "", cases[i][2]));
		vsphere_vm_config_clear(&m);
	}
}

static void test_invalid_vsphere_responses_are_rejected(void **state)
{
	static const struct {
		const char *from, *to, *expected;
		int rc;
	} cases[] = {
		{"poweredOn", "", "inaccessible", -EINVAL},
		{">17179869184<", ">17179869185<", "no valid size", -EINVAL},
		{"<soapenv:Envelope", "<!DOCTYPE x><soapenv:Envelope", "DTD", -EINVAL},
		{"<propSet>",
		 "<missingSet><path>name</path><fault><fault "
		 "xsi:type='NotAuthenticated'/></fault></missingSet><propSet>",
		 "session", -EKEYEXPIRED},
	};
	struct vsphere_machine m;
	struct err err;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(read_machine("vsphere/debian.xml", cases[i].from, cases[i].to, &m, &err), cases[i].rc);
		assert_non_null(strstr(err.text, cases[i].expected));
		vsphere_vm_config_clear(&m);
	}
	assert_int_equal(read_machine("vsphere/licence.xml", "Current", "a&#10;&#155;", &m, &err), -EREMOTEIO);
	assert_non_null(strstr(err.text, "a??? license or ESXi version"));
	vsphere_vm_config_clear(&m);
}

static void test_vmdk_descriptors_are_parsed_and_validated(void **state)
{
	static const struct {
		const char *from, *to;
		int rc;
	} cases[] = {
		{"", "", 0},
		{"\"web1-000001-se", "\"../db1/db1-se", -ENOTSUP},
		{"SESPARSE \"", "VSANSPARSE \"", -ENOTSUP},
		{"# The Disk", "RW 8 VMFS \"second.vmdk\"\n#", -ENOTSUP},
		{"RW 6144", "RW 99999999999999999", -EINVAL},
		{"\nCID", "\nxID", -EINVAL},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *text = changed("vmdk_layer/web1-000001.vmdk", cases[i].from, cases[i].to);
		struct vmdk_descriptor d;
		assert_int_equal(vmdk_descriptor_read(text, strlen(text), &d, NULL), cases[i].rc);
		if (cases[i].rc < 0)
			continue;
		assert_true(d.kind == VMDK_SE_SPARSE && d.size_bytes == 3 << 20);
		assert_true(d.cid == 0x1c9e04b7 && d.parent_cid == 0x52f7a3d0);
		assert_string_equal(d.extent, "web1-000001-sesparse.vmdk");
	}
}

static int note_write(void *user, uint64_t offset, const void *data, size_t len)
{
	buf_printf(user, "%c%u+%zu ", data ? *(const char *)data : '0', (unsigned)(offset >> 10), len >> 10);
	return 0;
}

/* Expects the writes in KiB, or the error. at: a byte to set to 1; 0: none. cut: bytes that the file lacks */
static void walk(size_t at, size_t cut, const char *expected)
{
	struct buf file = sample("vmdk_layer/web1-000001-sesparse.vmdk"), writes = {0};
	struct vmdk_descriptor d = {.kind = VMDK_SE_SPARSE, .size_bytes = 3 << 20};
	_cleanup_close_ int fd = memfd_create("delta", 0);
	struct err err;

	if (at > 0)
		file.data[at] = 1;
	assert_int_equal(write(fd, file.data, file.len - cut), file.len - cut);
	int rc = vmdk_delta_walk(fd, &d, note_write, &writes, &err);
	assert_non_null(strstr(rc == 0 ? buf_str(&writes) : err.text, expected));
	buf_free(&file);
	buf_free(&writes);
}

static void test_vmdk_delta_extents_are_mapped_and_validated(void **state)
{
	walk(0, 0, "c0+4 a8+8 016+8 ");
	walk(0, 1, "beyond its end");
	walk(512 + 24, 0, "has not closed the delta");
	walk(16, 0, "of the disk's size");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_esxi_urls_are_parsed),
		cmocka_unit_test(test_vsphere_windows_vm_is_parsed),
		cmocka_unit_test(test_real_vsphere_vm_description_is_parsed),
		cmocka_unit_test(test_rdm_shared_and_encrypted_disks_are_not_importable),
		cmocka_unit_test(test_invalid_vsphere_responses_are_rejected),
		cmocka_unit_test(test_vmdk_descriptors_are_parsed_and_validated),
		cmocka_unit_test(test_vmdk_delta_extents_are_mapped_and_validated),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
