/* Machines of other platforms: the result of reading their files, and errors before anything is created. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <fcntl.h>
#include <cmocka.h>

#include "clusterctl/import/import_machine.h"
#include "clusterctl/import/xva_disks.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/formats/ovf.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/formats/qm_config.h"
#include "lib/formats/xva.h"
#include "tests/unit/temp_dir.h"

#define MIB (1024ull * 1024)

static char directory[100];

static char *sample(const char *name)
{
	_cleanup_free_ char *path = str_printf("%s/%s", IMPORT_SAMPLES, name);
	FILE *f = fopen(path, "r");
	char *text = mem_alloc(65537);

	assert_non_null(f);
	text[fread(text, 1, 65536, f)] = '\0';
	fclose(f);
	return text;
}

static bool is_noted(const struct xlcfg_warnings *notes, const char *text)
{
	for (size_t i = 0; i < notes->n; i++)
		if (strstr(notes->lines[i], text))
			return true;
	return false;
}

/* ---- OVF ---- */

static void test_vmware_ovf_is_parsed(void **state)
{
	_cleanup_free_ char *text = sample("ovf/vmware.ovf");
	struct xlcfg_warnings notes = {0};
	Gantry__DomainSpec *spec;

	assert_int_equal(ovf_parse_descriptor("web.ovf", text, strlen(text), &spec, NULL, &notes, NULL), 0);
	assert_string_equal(spec->name, "web-server");
	assert_int_equal(spec->vcpus, 2);
	assert_int_equal(spec->memory_bytes, 2048 * MIB);
	assert_string_equal(spec->firmware, "uefi");
	assert_int_equal(spec->n_disks, 4);
	assert_string_equal(spec->disks[0]->vdev, "hda");
	assert_string_equal(spec->disks[0]->path, "web server-1.vmdk");
	assert_string_equal(spec->disks[1]->path, "data.vmdk");
	assert_true(spec->disks[3]->cdrom && spec->disks[3]->empty);
	assert_int_equal(spec->n_nics, 1);
	assert_string_equal(spec->nics[0]->model, "vmxnet3");
	assert_string_equal(spec->nics[0]->bridge, "VM Network");
	assert_true(is_noted(&notes, "web.ovf:"));
	assert_true(is_noted(&notes, "'small' is used"));
	xlcfg_warnings_free(&notes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

static void test_virtualbox_ovf_is_parsed(void **state)
{
	_cleanup_free_ char *text = sample("ovf/virtualbox.ovf");
	struct xlcfg_warnings notes = {0};
	Gantry__DomainSpec *spec;

	assert_int_equal(ovf_parse_descriptor("old.ovf", text, strlen(text), &spec, NULL, &notes, NULL), 0);
	assert_string_equal(spec->name, "vm2019"); /* a number would be an ID */
	assert_int_equal(spec->memory_bytes, 512 * MIB);
	assert_string_equal(spec->firmware, "uefi");
	assert_string_equal(spec->nics[0]->model, "e1000");
	assert_int_equal(notes.n, 4);
	assert_true(is_noted(&notes, "'sound' (resource 35) is not imported"));
	xlcfg_warnings_free(&notes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

/* The sample with one place changed. */
static char *changed(const char *text, const char *from, const char *to)
{
	const char *at = strstr(text, from);

	assert_non_null(at);
	return str_printf("%.*s%s%s", (int)(at - text), text, to, at + strlen(from));
}

static void test_invalid_ovf_is_rejected(void **state)
{
	static const struct {
		const char *from, *to, *want;
	} rows[] = {
		{"data.vmdk", "../data.vmdk", "'../data.vmdk' is not in the directory of the OVF file"},
		{"data.vmdk", "%2e%2e%2fdata.vmdk", "'../data.vmdk' is not in the directory of the OVF file"},
		{"data.vmdk", "http://example.com/d", "is not in the directory of the OVF file"},
		{"data.vmdk", "web%20server-1.vmdk", "two disks use the same file"},
		{"disk/vmdisk2", "disk/vmdisk1", "two disks use the same file"},
		{"disk/vmdisk2", "disk/other", "there is no disk 'other'"},
		{"ovf:fileRef=\"file2\"", "ovf:fileRef=\"file9\"", "there is no file 'file9'"},
		{"ovf:id=\"file2\"", "ovf:id=\"file2\" ovf:compression=\"xz\"", "another method than gzip"},
		{"ovf:fileRef=\"file2\"", "ovf:fileRef=\"file2\" ovf:parentRef=\"vmdisk1\"", "depends on another disk"},
		{"<rasd:VirtualQuantity>2048<", "<rasd:VirtualQuantity>0<", "invalid memory size"},
		{"<rasd:ResourceType>4<", "<rasd:ResourceType>1<", "the machine has no memory"},
		{"<VirtualSystem ovf:id=\"vm\">", "<VirtualSystem ovf:id=\"vm\"><a>", "not valid XML"},
		{"<Envelope ", "<!DOCTYPE x [<!ENTITY a \"aa\"><!ENTITY b \"&a;&a;\">]><Envelope ", "has a DTD"},
	};
	_cleanup_free_ char *good = sample("ovf/vmware.ovf");

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = changed(good, rows[i].from, rows[i].to);
		Gantry__DomainSpec *spec = NULL;
		struct err err = {0};
		assert_int_equal(ovf_parse_descriptor("x.ovf", text, strlen(text), &spec, NULL, NULL, &err), -EINVAL);
		if (!strstr(err.text, rows[i].want))
			assert_string_equal(err.text, rows[i].want);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
	}
}

/* ---- Proxmox ---- */

static void test_proxmox_vm_config_is_parsed(void **state)
{
	_cleanup_free_ char *text = sample("qm_config/db.conf");
	char *disks[] = {"scsi0=/srv/db.raw"}, *wrong[] = {"scsi0=/srv/db.raw", "sata1=x"};
	struct xlcfg_warnings notes = {0};
	Gantry__DomainSpec *spec;
	struct err err = {0};

	assert_true(qm_config_is_proxmox_format(text, strlen(text)));
	assert_false(qm_config_is_proxmox_format("name = 'web'\n", 13));
	assert_int_equal(qm_config_read("100.conf", text, strlen(text), NULL, 0, &spec, NULL, NULL, &err), -EINVAL);
	assert_non_null(strstr(err.text, "--disk scsi0=FILE"));
	assert_int_equal(qm_config_read("100.conf", text, strlen(text), wrong, 2, &spec, NULL, NULL, &err), -EINVAL);
	assert_non_null(strstr(err.text, "--disk sata1=x: 100.conf has no such disk"));
	assert_int_equal(qm_config_read("100.conf", text, strlen(text), disks, 1, &spec, NULL, &notes, &err), 0);
	assert_string_equal(spec->name, "db");
	assert_string_equal(spec->uuid, "6a1ad5d2-0d21-4d0c-8f9d-21b8f1c9b111");
	assert_int_equal(spec->vcpus, 4);
	assert_int_equal(spec->memory_bytes, 1024 * MIB); /* and not the snapshot's */
	assert_string_equal(spec->boot_order, "cdn");
	assert_true(spec->autostart);
	assert_int_equal(spec->n_disks, 2);
	assert_string_equal(spec->disks[0]->vdev, "sda");
	assert_string_equal(spec->disks[0]->path, "/srv/db.raw");
	assert_true(spec->disks[0]->discard);
	assert_string_equal(spec->disks[1]->vdev, "hdc");
	assert_true(spec->disks[1]->empty);
	assert_string_equal(spec->nics[0]->mac, "bc:24:11:aa:bb:cc");
	assert_string_equal(spec->nics[0]->vlan, "20p");
	assert_int_equal(spec->nics[0]->rate_bytes_per_interval, 10 * 50000);
	assert_string_equal(spec->cloud_init->user, "joe");
	assert_string_equal(spec->cloud_init->address, "10.0.0.5/24");
	assert_string_equal(spec->cloud_init->gateway, "10.0.0.1");
	assert_int_equal(spec->cloud_init->n_ssh_keys, 1);
	assert_string_equal(spec->cloud_init->ssh_keys[0], "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHVL joe@x");
	assert_true(is_noted(&notes, "100.conf:6: hostpci0") && is_noted(&notes, "snapshots are not imported"));
	xlcfg_warnings_free(&notes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

/* ---- XenServer ---- */

static void test_xenserver_xva_metadata_is_parsed(void **state)
{
	_cleanup_free_ char *text = sample("xva/web-server.xml");
	struct foreign_extras extras;
	struct xlcfg_warnings notes = {0};
	Gantry__DomainSpec *spec;

	assert_int_equal(xva_parse_ova_xml("ova.xml", text, strlen(text), &spec, &extras, &notes, NULL), 0);
	assert_string_equal(spec->name, "Web-server");
	assert_string_equal(spec->uuid, "6f1d6a3e-52c4-4a55-9d5e-0f1c2b3a4d5e");
	assert_true(spec->vcpus == 2 && spec->max_vcpus == 4);
	assert_true(spec->memory_bytes == 2048 * MIB && spec->max_memory_bytes == 4096 * MIB);
	assert_string_equal(spec->firmware, "uefi");
	/* In the order of their places, and without those of the snapshot. */
	assert_int_equal(spec->n_disks, 3);
	assert_string_equal(spec->disks[0]->path, "Ref:4");
	assert_string_equal(spec->disks[0]->vdev, "hda");
	assert_string_equal(spec->disks[1]->path, "Ref:7");
	assert_true(extras.images[0].size_bytes == 10240 * MIB && extras.images[1].size_bytes == 1049088);
	assert_true(spec->disks[2]->cdrom && spec->disks[2]->empty);
	assert_int_equal(spec->n_nics, 2);
	assert_string_equal(spec->nics[0]->bridge, "Pool-wide network associated with eth0");
	assert_string_equal(spec->nics[1]->mac, "aa:bb:cc:00:00:02");
	assert_int_equal(notes.n, 6);
	assert_true(is_noted(&notes, "snapshots are not imported") && is_noted(&notes, "the TPM") &&
		    is_noted(&notes, "the HA restart priority"));
	gantry__domain_spec__free_unpacked(spec, NULL);
	xlcfg_warnings_free(&notes);
}

static void test_invalid_xva_metadata_is_rejected(void **state)
{
	static const struct {
		const char *old, *new, *want;
	} rows[] = {
		{"<name>objects</name>", "<name>others</name>", "lists no objects"},
		{"<value>VM</value>", "<value>MV</value>", "it contains no VM, only a snapshot"},
		{"<boolean>1</boolean>", "<boolean>0</boolean>", "several VMs"},
		{"<name>VCPUs_max</name><value>4<", "<name>VCPUs_max</name><value>0<", "VCPUs_max must be a number"},
		{"<name>id</name><value>Ref:4</value>", "<name>id</name><value>Ref:5</value>", "'Ref:4' is missing"},
		{"<name>VDI</name><value>Ref:7</value>", "<name>VDI</name><value>Ref:4</value>", "use the same file"},
	};
	_cleanup_free_ char *good = sample("xva/web-server.xml");

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const char *at = strstr(good, rows[i].old);
		assert_non_null(at);
		_cleanup_free_ char *text =
			str_printf("%.*s%s%s", (int)(at - good), good, rows[i].new, at + strlen(rows[i].old));
		Gantry__DomainSpec *spec;
		struct foreign_extras extras;
		struct err err = {0};
		assert_int_equal(xva_parse_ova_xml("ova.xml", text, strlen(text), &spec, &extras, NULL, &err), -EINVAL);
		if (!strstr(err.text, rows[i].want))
			assert_string_equal(err.text, rows[i].want);
	}
}

/* Number 1 and 4 are zeros, 3 is empty and stands for nothing, and the last one is short. */
static void test_xva_disk_is_assembled_from_chunks(void **state)
{
	_cleanup_free_ char *path = str_printf("%s/ova_package/pieces.xva", IMPORT_SAMPLES),
			    *out = str_printf("%s/disk.raw", directory);
	struct ova_package p;
	struct err err = {0};
	uint64_t bytes;
	char disk[4096], want[2148] = "";
	FILE *f = fopen(out, "w+");

	memset(want, 'a', 512);
	memset(want + 1024, 'c', 512);
	memset(want + 2048, 'd', 100);
	assert_int_equal(ova_open(path, &p, &err), 0);
	assert_true(xva_is_archive(&p));
	assert_int_equal(xva_verify_checksums(&p, NULL, NULL, &err), 0);
	assert_int_equal(xva_disk_bytes(&p, "Ref:4", &bytes, &err), 0);
	assert_int_equal(bytes, sizeof(want));
	assert_int_equal(xva_extract_disk(&p, "Ref:4", fileno(f), &err), 0);
	rewind(f);
	assert_int_equal(fread(disk, 1, sizeof(disk), f), sizeof(want));
	assert_memory_equal(disk, want, sizeof(want));
	fclose(f);
	ova_close(&p);
}

/* ---- archives ---- */

static void check_package(const char *name, const char *disk)
{
	_cleanup_free_ char *path = str_printf("%s/ova_package/%s", IMPORT_SAMPLES, name);
	const struct ova_part *part;
	struct ova_package p;
	struct buf text = {0};
	struct err err = {0};

	assert_int_equal(ova_open(path, &p, &err), 0);
	assert_int_equal(ova_read_envelope(&p, NULL, &text, &err), 0);
	assert_string_equal(buf_str(&text), "<Envelope/>");
	assert_int_equal(ova_verify_checksums(&p, NULL, NULL, &err), 0);
	assert_int_equal(ova_find_file(&p, disk, &part, &err), 0);
	assert_int_equal(part->size, 4);
	assert_int_equal(ova_find_file(&p, "other", &part, &err), -ENOENT);
	buf_free(&text);
	ova_close(&p);
}

static void test_ova_tar_variants_are_read(void **state)
{
	char name[126];

	memset(name, 'x', 120);
	strcpy(name + 120, ".vmdk");
	check_package("plain.ova", "a.vmdk");
	check_package("long-names.ova", name);
	check_package("pax.ova", name);
}

static int verify_with_manifest(const char *manifest)
{
	_cleanup_free_ char *ovf = str_printf("%s/vm (1).ovf", directory), *mf = str_printf("%s/vm (1).mf", directory);
	struct ova_package p;
	struct err err = {0};

	assert_int_equal(atomic_file_write(ovf, "<Envelope/>", 11, 0600, &err), 0);
	assert_int_equal(atomic_file_write(mf, manifest, strlen(manifest), 0600, &err), 0);
	assert_int_equal(ova_open(ovf, &p, &err), 0);
	int rc = ova_verify_checksums(&p, NULL, NULL, &err);
	ova_close(&p);
	return rc;
}

static void test_virtualbox_manifest_is_verified(void **state)
{
	assert_int_equal(verify_with_manifest("SHA1(vm (1).ovf)= 227d19ce9e9056a97b35670463c1bb31891f4ffe\n"), 0);
	assert_int_equal(verify_with_manifest("SHA1 (vm (1).ovf) = 227d19ce9e9056a97b35670463c1bb31891f4ffe\r\n"), 0);
	assert_int_equal(verify_with_manifest("SHA1 (vm (1).ovf) = 0000000000000000000000000000000000000000\n"),
			 -EINVAL);
	assert_int_equal(verify_with_manifest("SHA1 (vm (1).ovf)\n"), -EINVAL);
}

/* What becomes of the sample cut off at len, or with one byte changed. */
static void check_damage(const char *name, size_t len, size_t at, const char *want)
{
	_cleanup_free_ char *from = str_printf("%s/ova_package/%s", IMPORT_SAMPLES, name),
			    *path = str_printf("%s/x.ova", directory);
	uint8_t data[16384];
	struct ova_package p;
	struct err err = {0};
	FILE *f = fopen(from, "r");

	size_t n = fread(data, 1, sizeof(data), f);
	fclose(f);
	assert_true(at < n && len <= n);
	data[at] ^= len == 0;
	f = fopen(path, "w");
	fwrite(data, 1, len ? len : n, f);
	fclose(f);
	int rc = ova_open(path, &p, &err);
	if (rc == 0)
		rc = xva_is_archive(&p) ? xva_verify_checksums(&p, NULL, NULL, &err)
					: ova_verify_checksums(&p, NULL, NULL, &err);
	assert_int_equal(rc, -EINVAL);
	if (!strstr(err.text, want))
		assert_string_equal(err.text, want);
	ova_close(&p);
}

static void test_corrupt_ova_and_xva_archives_are_rejected(void **state)
{
	check_damage("plain.ova", 0, 512, "the checksum of a.ovf is wrong");
	check_damage("plain.ova", 0, 1024, "is damaged at byte 1024");
	check_damage("plain.ova", 514, 0, "ends in the middle of a.ovf");
	check_damage("plain.ova", 1100, 0, "is damaged at byte 1024 (Truncated");
	check_damage("pieces.xva", 0, 1540, "the checksum of Ref:4/00000000 is wrong");
	check_damage("pieces.xva", 0, 3600, "the checksum of Ref:4/00000002 is wrong");
}

static void run_in_directory(const char *command)
{
	_cleanup_free_ char *line = str_printf("cd %s && %s", directory, command);

	assert_int_equal(system(line), 0);
}

/* What a long name was said for is a directory, and the file behind it has its own. */
static void test_tar_long_name_applies_only_to_next_entry(void **state)
{
	static const char *const forms[] = {"pax", "gnu"};
	_cleanup_free_ char *path = str_printf("%s/b.ova", directory);

	for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
		_cleanup_free_ char *make = str_printf("d=$(printf '%%0120d' 1) && mkdir -p $d && echo x > a.ovf && "
						       "tar --format=%s -cf b.ova $d a.ovf",
						       forms[i]);
		const struct ova_part *part;
		struct ova_package p;
		struct err err = {0};

		run_in_directory(make);
		assert_int_equal(ova_open(path, &p, &err), 0);
		assert_int_equal(ova_find_file(&p, "a.ovf", &part, &err), 0);
		ova_close(&p);
	}
}

/* Who unpacked a stranger's machine does not copy his own files into it. */
static void test_ovf_disk_symlink_is_rejected(void **state)
{
	_cleanup_free_ char *path = str_printf("%s/l.ovf", directory);
	const struct ova_part *part;
	struct ova_package p;
	struct err err = {0};

	run_in_directory("echo '<Envelope/>' > l.ovf && ln -sf /etc/passwd l.vmdk && mkdir -p m.vmdk");
	assert_int_equal(ova_open(path, &p, &err), 0);
	assert_true(ova_find_file(&p, "l.vmdk", &part, &err) < 0);
	assert_non_null(strstr(err.text, "it is a link: replace it with the file itself"));
	assert_true(ova_find_file(&p, "m.vmdk", &part, &err) < 0);
	assert_non_null(strstr(err.text, "which is not a regular file"));
	ova_close(&p);
}

static void test_sparse_tar_member_is_rejected(void **state)
{
	static const char *const commands[] = {
		"truncate -s 1M s.raw && tar --sparse --format=gnu -cf s.ova s.raw",
		"tar --sparse --format=pax -cf s.ova s.raw",
		"echo x >> s.raw && tar --sparse --format=gnu -cf s.ova s.raw",
		"tar --sparse --format=pax -cf s.ova s.raw",
	};
	_cleanup_free_ char *path = str_printf("%s/s.ova", directory);

	for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
		struct ova_package p;
		struct err err = {0};

		run_in_directory(commands[i]);
		assert_int_equal(ova_open(path, &p, &err), -EINVAL);
		assert_non_null(strstr(err.text, "s.raw is stored as a sparse file"));
		ova_close(&p);
	}
}

static void test_tar_reader_keeps_utf8_names_and_skips_links(void **state)
{
	_cleanup_free_ char *path = str_printf("%s/u.ova", directory);
	struct ova_package p;
	struct err err = {0};

	run_in_directory(
		"echo x > b\u00fcro && ln b*ro hard && ln -s hard soft && tar --format=pax -cf u.ova b*ro hard soft");
	assert_int_equal(ova_open(path, &p, &err), 0);
	assert_int_equal(p.n_parts, 1);
	assert_string_equal(p.parts[0].name, "b\u00fcro");
	ova_close(&p);
}

/* ---- all disks, in their order ---- */

/* "hda=a hdb=b", in the order in which the firmware meets them. */
static char *disks_of(const Gantry__DomainSpec *spec)
{
	Gantry__DomainSpec *rest = pb_clone(spec);
	const Gantry__Disk *next;
	struct buf out = {0};

	while ((next = boot_disk_of_spec(rest))) {
		size_t i = 0;
		buf_printf(&out, "%s%s=%s", out.len ? " " : "", next->vdev, next->path);
		while (rest->disks[i] != next)
			i++;
		PB_REMOVE(rest, disks, i);
	}
	gantry__domain_spec__free_unpacked(rest, NULL);
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

struct order_row {
	const char *source, *want, *note; /* note: what has to be said; NULL: nothing */
};

static void check_order(const struct order_row *row, int rc, Gantry__DomainSpec *spec, struct xlcfg_warnings *notes,
			const struct err *err)
{
	if (rc < 0)
		fail_msg("%s: %s", row->source, err->text);
	_cleanup_free_ char *is = disks_of(spec);
	assert_string_equal(is, row->want);
	xlcfg_warnings_remove(notes, "become QEMU's");
	if (row->note ? !is_noted(notes, row->note) : notes->n > 0)
		fail_msg("%s: '%s' is noted, and not '%s'", row->source, notes->n ? notes->lines[0] : "nothing",
			 row->note ? row->note : "nothing");
	gantry__domain_spec__free_unpacked(spec, NULL);
	xlcfg_warnings_free(notes);
}

static void test_disks_of_proxmox_keep_their_order(void **state)
{
	static const struct order_row rows[] = {
		{"scsi1: /b\nscsi0: /a\n", "sda=/a sdb=/b"},
		{"scsihw: pvscsi\nscsi10: /k\nscsi2: /c\n", "sdc=/c sdk=/k"},
		{"scsihw: pvscsi\nscsi0: /a\nscsi27: /z\n", "sda=/a sdab=/z"},
		{"scsi0: /data\nvirtio0: /root\nboot: order=ide2;virtio0\n", "xvda=/root sda=/data"},
		{"virtio0: /data\nscsi0: /root\nboot: order=scsi0\n", "sda=/root xvdb=/data"},
		{"scsi0: /data\nscsi1: /root\nboot: cdn\nbootdisk: scsi1\n", "sda=/root sdb=/data"},
		{"sata0: /b\nide0: /a\n", "hda=/a hdb=/b"},
		{"scsi0: /srv/cloudinit-template/a.raw\n", "sda=/srv/cloudinit-template/a.raw"},
		{"scsi0: file=/a,size=1G\n", "sda=/a"},
		{"scsi0: /a\nunused0: local:b\n", "sda=/a", "unused0"},
	};
	Gantry__DomainSpec *spec;
	struct err err = {0};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct xlcfg_warnings notes = {0};
		int rc = qm_config_read("1.conf", rows[i].source, strlen(rows[i].source), NULL, 0, &spec, NULL, &notes,
					&err);
		check_order(&rows[i], rc, spec, &notes, &err);
	}
	assert_int_equal(qm_config_read("1.conf", "scsi0: /a\nscsi0: /b\n", 20, NULL, 0, &spec, NULL, NULL, &err),
			 -EINVAL);
	assert_non_null(strstr(err.text, "is given twice"));
	assert_int_equal(qm_config_read("1.conf", "scsi0: /a\n\0\nscsi1: /b\n", 22, NULL, 0, &spec, NULL, NULL, &err),
			 -EINVAL);
	assert_non_null(strstr(err.text, "byte 11 is 0"));
}

#define OVF_DISK(id, more)                                                                                             \
	"<Item><HostResource>ovf:/disk/" id "</HostResource><InstanceID>1" id "</InstanceID>" more                     \
	"<ResourceType>17</ResourceType></Item>"
#define OVF_AT(controller, address) "<Parent>" controller "</Parent><AddressOnParent>" address "</AddressOnParent>"

static void test_disks_of_an_ovf_keep_their_order(void **state)
{
	static const struct order_row rows[] = {
		{OVF_DISK("1", "") OVF_DISK("2", ""), "hda=a hdb=b"},
		{OVF_DISK("2", OVF_AT("7", "1")) OVF_DISK("1", OVF_AT("7", "0")), "hda=a hdb=b"},
		{OVF_DISK("2", OVF_AT("7", "10")) OVF_DISK("1", OVF_AT("7", "9")), "hda=a hdb=b"},
		{OVF_DISK("1", OVF_AT("8", "0")) OVF_DISK("2", OVF_AT("7", "1")), "hda=b hdb=a"},
		{OVF_DISK("1", "") OVF_DISK("3", "") OVF_DISK("2", ""), "hda=a hdb=b", "an empty disk"},
		{OVF_DISK("1", ""), "hda=a", "the disk '2' is not attached"},
		{OVF_DISK("1", "") OVF_DISK("2", "") "</VirtualHardwareSection><BootOrderSection instanceId='12' "
						     "type='disk'/><VirtualHardwareSection><Info/>",
		 "hda=b hdb=a"},
		{OVF_DISK("1", "") OVF_DISK("2", "") "<ExtraConfig key='bios.hddOrder' value='scsi0:1'/>",
		 "hda=a hdb=b", "in the order scsi0:1"},
	};
	Gantry__DomainSpec *spec;
	struct err err = {0};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct xlcfg_warnings notes = {0};
		bool all = strstr(rows[i].source, "disk/3") != NULL;
		_cleanup_free_ char *text = str_printf(
			"<Envelope><References><File id='1' href='a'/><File id='2' href='b'/></References><DiskSection>"
			"<Disk diskId='1' fileRef='1'/><Disk diskId='2' fileRef='2'/>%s</DiskSection>"
			"<VirtualSystem id='x'><VirtualHardwareSection>"
			"<Item><ResourceType>3</ResourceType><VirtualQuantity>1</VirtualQuantity></Item>"
			"<Item><ResourceType>4</ResourceType><VirtualQuantity>64</VirtualQuantity></Item>"
			"<Item><ResourceType>6</ResourceType><InstanceID>7</InstanceID></Item>"
			"<Item><ResourceType>20</ResourceType><InstanceID>8</InstanceID></Item>%s"
			"</VirtualHardwareSection></VirtualSystem></Envelope>",
			all ? "<Disk diskId='3'/>" : "", rows[i].source);
		int rc = ovf_parse_descriptor("x.ovf", text, strlen(text), &spec, NULL, &notes, &err);
		check_order(&rows[i], rc, spec, &notes, &err);
	}
}

#define XVA(name, value) "<member><name>" name "</name><value>" value "</value></member>"
#define XVA_OBJECT(class, id, fields)                                                                                  \
	"<value><struct>" XVA("class", class) XVA("id", id)                                                            \
		XVA("snapshot", "<struct>" fields "</struct>") "</struct></value>"
#define XVA_DISK(id, place, bootable)                                                                                  \
	XVA_OBJECT("VBD", "Ref:1" id,                                                                                  \
		   XVA("VM", "Ref:0") XVA("VDI", "Ref:" id) XVA("userdevice", place) XVA("bootable", bootable)         \
			   XVA("type", "Disk"))                                                                        \
	XVA_OBJECT("VDI", "Ref:" id, XVA("virtual_size", "512"))

static void test_disks_of_xenserver_keep_their_order(void **state)
{
	static const struct {
		struct order_row row;
		const char *policy;
	} rows[] = {
		{{XVA_DISK("10", "10", "0") XVA_DISK("2", "2", "1"), "hda=Ref:2 hdb=Ref:10"}, "BIOS order"},
		{{XVA_DISK("3", "xvdc", "0") XVA_DISK("2", "xvdb", "0") XVA_DISK("1", "xvda", "0"),
		  "hda=Ref:1 hdb=Ref:2 hdc=Ref:3"},
		 "BIOS order"},
		{{XVA_DISK("1", "0", "0") XVA_DISK("2", "1", "1"), "hda=Ref:2 hdb=Ref:1", "the VM was paravirtualized"},
		 ""},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct foreign_extras extras;
		struct xlcfg_warnings notes = {0};
		Gantry__DomainSpec *spec;
		struct err err = {0};
		_cleanup_free_ char *text = str_printf(
			"<value><struct><member><name>objects</name><value><array><data>" XVA_OBJECT(
				"VM", "Ref:0",
				XVA("name_label", "x") XVA("memory_static_max", "67108864") XVA("VCPUs_max", "1") XVA(
					"HVM_boot_policy", "%s")) "%s</data></array></value></member></struct></value>",
			rows[i].policy, rows[i].row.source);
		int rc = xva_parse_ova_xml("ova.xml", text, strlen(text), &spec, &extras, &notes, &err);
		check_order(&rows[i].row, rc, spec, &notes, &err);
	}
}

#define VIRSH_DISK(file, dev, bus, more)                                                                               \
	"<disk device='disk'><source file='" file "'/><target dev='" dev "' bus='" bus "'/>" more "</disk>"

static void test_disks_of_libvirt_keep_their_order(void **state)
{
	static const struct order_row rows[] = {
		{VIRSH_DISK("/b", "vdb", "virtio", "") VIRSH_DISK("/a", "vda", "virtio", ""), "xvda=/a xvdb=/b"},
		{VIRSH_DISK("/a", "vda", "virtio", "<boot order='2'/>")
			 VIRSH_DISK("/b", "vdb", "virtio", "<boot order='1'/>"),
		 "xvda=/b xvdb=/a"},
		{VIRSH_DISK("/a", "sda", "sata", "") VIRSH_DISK("/b", "vda", "virtio", ""), "hda=/a xvdb=/b"},
		{VIRSH_DISK("/a", "vda", "virtio", "") VIRSH_DISK("/b", "sda", "scsi", ""), "xvda=/a sda=/b"},
	};
	Gantry__DomainSpec *spec;
	struct err err = {0};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct xlcfg_warnings notes = {0};
		_cleanup_free_ char *text =
			str_printf("<domain type='kvm'><name>x</name><memory>65536</memory><os><type>hvm"
				   "</type></os><devices>%s</devices></domain>",
				   rows[i].source);
		int rc = libvirt_xml_read("x.xml", text, strlen(text), &spec, &notes, &err);
		check_order(&rows[i], rc, spec, &notes, &err);
	}
}

/* ---- the whole way of a file, without a cluster ---- */

static int import_text(const char *file, const char *text, struct import_options *w, struct import_machine *m,
		       struct err *err)
{
	_cleanup_free_ char *path = str_printf("%s/%s", directory, file);
	struct invocation inv = {0};
	FILE *f = fopen(path, "w");

	fputs(text, f);
	fclose(f);
	int rc = import_machine_read(&inv, path, w, m);
	*err = inv.err;
	invocation_clear(&inv);
	return rc;
}

static void test_imported_vms_get_unique_mac_addresses(void **state)
{
	static const char *const other_nic[] = {"vif=['bridge=br0','bridge=br1']"};
	static const char text[] = "name='x'\ntype='hvm'\nmemory=64\nvif=['mac=00:16:3e:01:02:03']\n";
	struct import_options w = {.settings = (const char **)other_nic, .n_settings = 1};
	struct import_machine a, b;
	struct err err;

	assert_int_equal(import_text("a.cfg", text, &w, &a, &err), 0);
	/* The NIC that it had is the same one. */
	assert_string_equal(a.spec->nics[0]->mac, "00:16:3e:01:02:03");
	assert_string_equal(a.spec->nics[0]->bridge, "br0");
	for (size_t i = 0; i < a.spec->n_nics; i++)
		pb_string_append(&w.macs, &w.n_macs, a.spec->nics[i]->mac);
	assert_int_equal(import_text("b.cfg", text, &w, &b, &err), 0);
	assert_true(is_noted(&b.notes, "another domain already uses the address 00:16:3e:01:02:03"));
	for (size_t i = 0; i < 2; i++)
		assert_false(pb_strings_contain(w.macs, w.n_macs, b.spec->nics[i]->mac));
	pb_set_string_array(&w.macs, &w.n_macs, NULL, 0);
	import_machine_clear(&a);
	import_machine_clear(&b);
}

static void test_import_override_cannot_drop_disks(void **state)
{
	static const char *const no_disk[] = {"disk=[]"};
	_cleanup_free_ char *disk = str_printf("%s/a.raw", directory),
			    *text = str_printf("name='x'\ntype='hvm'\nmemory=64\ndisk=['%s,raw,xvda,w']\n", disk);
	struct import_options w = {.pool = "vms", .settings = (const char **)no_disk, .n_settings = 1};
	struct import_machine m;
	struct err err;
	FILE *f = fopen(disk, "w");

	fputs("a disk", f);
	fclose(f);
	assert_int_equal(import_text("c.cfg", text, &w, &m, &err), -EINVAL);
	assert_non_null(strstr(err.text, "would omit its disk xvda"));
	import_machine_clear(&m);
}

/* ---- nested virtualization ---- */

/* Returns a sample with more text before the first occurrence of a mark. Owner: caller. */
static char *sample_with(const char *name, const char *mark, const char *more)
{
	_cleanup_free_ char *text = sample(name);
	const char *at = strstr(text, mark);

	assert_non_null(at);
	return str_printf("%.*s%s%s", (int)(at - text), text, more, at);
}

static void test_nested_virtualization_is_imported(void **state)
{
	static const char proxmox[] = "name: web\nmemory: 64\ncpu: x86-64-v3,flags=+nested-virt\n";
	_cleanup_free_ char *ovf = sample_with("ovf/vmware.ovf", "<vmw:Config ",
					       "<vmw:Config vmw:key=\"nestedHVEnabled\" vmw:value=\"true\"/>");
	_cleanup_free_ char *xva = sample_with("xva/web-server.xml", "<member><name>viridian<",
					       "<member><name>nested-virt</name><value>true</value></member>");
	struct foreign_extras extras;
	Gantry__DomainSpec *specs[3];

	assert_int_equal(ovf_parse_descriptor("web.ovf", ovf, strlen(ovf), &specs[0], NULL, NULL, NULL), 0);
	assert_int_equal(xva_parse_ova_xml("ova.xml", xva, strlen(xva), &specs[1], &extras, NULL, NULL), 0);
	assert_int_equal(qm_config_read("100.conf", proxmox, strlen(proxmox), NULL, 0, &specs[2], NULL, NULL, NULL), 0);
	for (size_t i = 0; i < ARRAY_SIZE(specs); i++) {
		assert_true(specs[i]->nested_hvm);
		gantry__domain_spec__free_unpacked(specs[i], NULL);
	}
}

static void test_cpu_features_of_libvirt_are_imported_and_exported(void **state)
{
	static const char xml[] =
		"<domain type='kvm'><name>web</name><memory unit='MiB'>64</memory><os><type>hvm</type>"
		"</os><cpu mode='custom'><model>Haswell</model><feature policy='require' name='vmx'/>"
		"<feature policy='require' name='md-clear'/><feature policy='disable' name='rtm'/>"
		"<feature policy='require' name='cmt'/></cpu></domain>";
	struct xlcfg_warnings notes = {0};
	Gantry__DomainSpec *spec;

	assert_int_equal(libvirt_xml_read("web.xml", xml, strlen(xml), &spec, &notes, NULL), 0);
	assert_true(spec->nested_hvm);
	assert_string_equal(spec->cpu_model, "Haswell,+md-clear,-rtm");
	assert_true(is_noted(&notes, "'cmt'"));
	_cleanup_free_ char *written = libvirt_xml_write(spec);

	assert_non_null(strstr(written, "<model>Haswell</model>"));
	assert_non_null(strstr(written, "<feature policy=\"disable\" name=\"rtm\"/>"));
	assert_non_null(strstr(written, "<feature policy=\"optional\" name=\"vmx\"/>"));
	xlcfg_warnings_free(&notes);
	gantry__domain_spec__free_unpacked(spec, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_vmware_ovf_is_parsed),
		cmocka_unit_test(test_nested_virtualization_is_imported),
		cmocka_unit_test(test_cpu_features_of_libvirt_are_imported_and_exported),
		cmocka_unit_test(test_virtualbox_ovf_is_parsed),
		cmocka_unit_test(test_invalid_ovf_is_rejected),
		cmocka_unit_test(test_proxmox_vm_config_is_parsed),
		cmocka_unit_test(test_xenserver_xva_metadata_is_parsed),
		cmocka_unit_test(test_invalid_xva_metadata_is_rejected),
		cmocka_unit_test(test_xva_disk_is_assembled_from_chunks),
		cmocka_unit_test(test_ova_tar_variants_are_read),
		cmocka_unit_test(test_virtualbox_manifest_is_verified),
		cmocka_unit_test(test_corrupt_ova_and_xva_archives_are_rejected),
		cmocka_unit_test(test_tar_long_name_applies_only_to_next_entry),
		cmocka_unit_test(test_ovf_disk_symlink_is_rejected),
		cmocka_unit_test(test_disks_of_proxmox_keep_their_order),
		cmocka_unit_test(test_disks_of_an_ovf_keep_their_order),
		cmocka_unit_test(test_disks_of_xenserver_keep_their_order),
		cmocka_unit_test(test_disks_of_libvirt_keep_their_order),
		cmocka_unit_test(test_imported_vms_get_unique_mac_addresses),
		cmocka_unit_test(test_import_override_cannot_drop_disks),
		cmocka_unit_test(test_sparse_tar_member_is_rejected),
		cmocka_unit_test(test_tar_reader_keeps_utf8_names_and_skips_links),
	};

	temp_dir_make(directory, sizeof(directory));
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	temp_dir_remove(directory);
	return failed;
}
