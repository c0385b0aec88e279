/* QEMU's arguments for each kind of domain, also tried with the installed QEMU. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/guest_end.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_live_restore.h"
#include "tests/unit/temp_dir.h"

#define GIB (1ull << 30)

static Gantry__DomainSpec *spec_new(Gantry__DomainType type)
{
	Gantry__DomainSpec *s = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&s->name, "web1");
	pb_set_string(&s->uuid, "01234567-89ab-cdef-0123-456789abcdef");
	pb_set_string(&s->machine, "pc-q35-7.2");
	pb_set_string(&s->boot_order, "cd");
	s->type = type;
	s->memory_bytes = s->max_memory_bytes = GIB / 8;
	s->vcpus = s->max_vcpus = 1;
	return s;
}

static Gantry__Disk *add_disk(Gantry__DomainSpec *s, const char *vdev, Gantry__DiskFormat format)
{
	Gantry__Disk *d = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&d->vdev, vdev);
	d->format = format;
	PB_APPEND(s, disks, d);
	return d;
}

static Gantry__Nic *add_nic(Gantry__DomainSpec *s, const char *mac, const char *model)
{
	Gantry__Nic *n = PB_NEW(Gantry__Nic, gantry__nic__init);

	pb_set_string(&n->mac, mac);
	pb_set_string(&n->model, model);
	PB_APPEND(s, nics, n);
	return n;
}

static struct qemu_args_host host_tcg(const struct qemu_args_disk *disks, const struct qemu_args_nic *nics)
{
	return (struct qemu_args_host){.binary = "qemu-system-x86_64",
				       .accel = "tcg",
				       .qemu_version = 0x070216,
				       .run_dir = "/run/g/u",
				       .disks = disks,
				       .nics = nics};
}

/* All arguments in one line, to be searched. */
static char *joined(const Gantry__DomainSpec *s, const struct qemu_args_host *host)
{
	struct buf out = {0};
	struct err err = {0};
	char **v;

	if (qemu_args_build(s, host, &v, &err) < 0)
		fail_msg("%s", err.text);
	for (char **p = v; *p; p++)
		buf_printf(&out, "%s ", *p);
	strv_free(v);
	buf_append(&out, "", 1);
	return (char *)out.data;
}

#define HAS(text, part)                                                                                                \
	do {                                                                                                           \
		if (!strstr(text, part))                                                                               \
			fail_msg("'%s' is missing in: %s", part, text);                                                \
	} while (0)
#define HAS_NOT(text, part)                                                                                            \
	do {                                                                                                           \
		if (strstr(text, part))                                                                                \
			fail_msg("'%s' should not be in: %s", part, text);                                             \
	} while (0)

static void test_qemu_args_drop_privileges(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	host.uid = 700001;
	char *text = joined(s, &host);
	/* QEMU kills itself at the change of its user if the sandbox denies it. */
	HAS(text, "elevateprivileges=allow,spawn=deny,resourcecontrol=deny -runas 700001:700001 ");
	free(text);
	host.qemu_version = 0x0a0002;
	text = joined(s, &host);
	HAS(text, "resourcecontrol=deny -run-with user=700001:700001 ");
	HAS_NOT(text, "aa-exec");
	free(text);
	host.profile = "gantry-qemu";
	text = joined(s, &host);
	HAS(text, "/usr/bin/aa-exec --profile=gantry-qemu qemu-system-x86_64 -name ");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_attach_persistent_uefi_variables(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	pb_set_string(&s->firmware, "uefi");
	host.uefi_vars = "nfs://10.0.0.1/vms/u.uefi";
	char *text = joined(s, &host);
	HAS(text, ",pflash0=uefi-code,pflash1=uefi-vars");
	HAS(text, "\"host\":\"10.0.0.1\"},\"path\":\"/vms/u.uefi\"");
	HAS_NOT(text, "tpm");
	HAS_NOT(text, "smm");
	HAS_NOT(text, "-bios");
	free(text);
	host.uefi_vars = "/dev/san/u.uefi";
	text = joined(s, &host);
	HAS(text, "\"driver\":\"host_device\",\"filename\":\"/dev/san/u.uefi\"");
	HAS(text, "\"node-name\":\"uefi-vars\",\"size\":540672,\"file\":\"uefi-vars-file\"");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_for_windows_enable_secure_boot_and_tpm(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	pb_set_string(&s->firmware, "uefi");
	s->os = GANTRY__GUEST_OS__GUEST_OS_WINDOWS;
	s->secure_boot = s->tpm = true;
	s->max_vcpus = 8;
	s->threads = 2;
	host.profile = "gantry-qemu";
	char *text = joined(s, &host);
	/* The profile would keep it from the pool's tools. */
	HAS(text, "gantry-firmware /run/g/u /usr/bin/aa-exec ");
	HAS(text, "-smp cpus=1,maxcpus=8,sockets=1,cores=4,threads=2 ");
	HAS(text, "OVMF_CODE_4M.secboot.fd");
	HAS(text, "-machine smm=on -global driver=cfi.pflash01,property=secure,value=on ");
	HAS(text, "-chardev socket,id=swtpm,fd=3 -tpmdev emulator,");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_attach_cloud_init_drive(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	s->cloud_init = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	char *text = joined(s, &host);
	HAS(text, "\"filename\":\"/run/g/u/cloud-init.iso\",\"node-name\":\"cloud-init\",\"read-only\":true}");
	HAS(text, "\"serial\":\"cloud-init\",\"bus\":\"plug\",\"addr\":\"1f.0\",");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_include_common_defaults(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);
	char *text = joined(s, &host);

	HAS(text, "qemu-system-x86_64 -name guest=web1,process=qemu:web1,debug-threads=on -uuid "
		  "01234567-89ab-cdef-0123-456789abcdef -S ");
	HAS(text, "-no-user-config -nodefaults -sandbox on,obsolete=deny,elevateprivileges=deny,");
	HAS_NOT(text, "-runas");
	HAS(text, "-machine pc-q35-7.2,");
	HAS(text, "path=/run/g/u/qmp.sock,server=on,wait=on -mon chardev=qmp,mode=control");
	HAS(text, "path=/run/g/u/oob.sock,server=on,wait=on -mon chardev=oob,mode=control");
	HAS(text, "path=/run/g/u/console.sock,server=on,wait=off,logfile=/run/g/u/console.fifo,logappend=on "
		  "-serial chardev:console");
	HAS(text, "-display none");
	HAS(text, "\"pvpanic\"");
	HAS(text, "virtio-balloon-pci");
	HAS(text, "panic=shutdown,watchdog=pause");
	HAS(text, "path=/run/g/u/agent.sock,server=on,wait=off");
	HAS(text, "{\"driver\":\"virtserialport\",\"id\":\"agent\",\"bus\":\"serial.0\",\"chardev\":\"agent\",\"name\":"
		  "\"org.qemu.guest_agent.0\"}");
	HAS(text, "{\"driver\":\"i6300esb\",\"id\":\"watchdog\",\"bus\":\"pcie.0\",\"addr\":\"7.0\"}");
	HAS_NOT(text, "-incoming");
	HAS_NOT(text, "-vnc");
	HAS_NOT(text, "VGA");
	free(text);
	host.incoming = true;
	text = joined(s, &host);
	HAS(text, "-incoming defer");
	HAS_NOT(text, "postcopy");
	free(text);
	host.userfaultfd = true;
	host.qemu_version = 0x0a0000;
	text = joined(s, &host);
	HAS(text, "-global migration.x-postcopy-ram=on");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* What xl.cfg wants at the end of a guest: what QEMU does by itself, and what is left to its owner. */
static void test_on_poweroff_reboot_and_crash_map_to_qemu_args_or_agent_actions(void **state)
{
	enum {
		POWEROFF = GUEST_END_POWEROFF,
		REBOOT = GUEST_END_REBOOT,
		CRASH = GUEST_END_CRASH,
		WATCHDOG = GUEST_END_WATCHDOG
	};
	static const struct {
		int end;
		Gantry__LifecycleAction action;
		enum guest_end_act act;
		const char *args;
	} rows[] = {
		{POWEROFF, 0, GUEST_END_DESTROY, "-action reboot=reset,shutdown=poweroff,panic=shutdown,"},
		{POWEROFF, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RESTART, GUEST_END_DESTROY,
		 "-action reboot=reset,shutdown=poweroff,panic=shutdown,"},
		{POWEROFF, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_PRESERVE, GUEST_END_PRESERVE,
		 "-action reboot=reset,shutdown=pause,panic=pause,"},
		{REBOOT, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RESTART, GUEST_END_DESTROY,
		 "-action reboot=reset,shutdown=poweroff,panic=shutdown,"},
		{REBOOT, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY, GUEST_END_DESTROY,
		 "-action reboot=shutdown,shutdown=poweroff,panic=shutdown,"},
		{REBOOT, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_RENAME_RESTART, GUEST_END_COREDUMP,
		 "-action reboot=shutdown,shutdown=pause,panic=pause,"},
		{CRASH, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_DESTROY, GUEST_END_DESTROY,
		 "-action reboot=reset,shutdown=poweroff,panic=shutdown,"},
		{CRASH, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_COREDUMP_DESTROY, GUEST_END_COREDUMP,
		 "-action reboot=reset,shutdown=pause,panic=pause,"},
		{CRASH, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_COREDUMP_RESTART, GUEST_END_COREDUMP,
		 "-action reboot=reset,shutdown=pause,panic=pause,"},
		{WATCHDOG, GANTRY__LIFECYCLE_ACTION__LIFECYCLE_PRESERVE, GUEST_END_PRESERVE,
		 "-action reboot=reset,shutdown=poweroff,panic=shutdown,watchdog=pause"},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
		Gantry__LifecycleAction *const fields[] = {&s->on_poweroff, &s->on_reboot, &s->on_crash,
							   &s->on_watchdog};
		struct qemu_args_host host = host_tcg(NULL, NULL);
		char *text;

		*fields[rows[i].end] = rows[i].action;
		assert_int_equal(guest_end_lifecycle_action(s, (enum guest_end)rows[i].end), rows[i].act);
		text = joined(s, &host);
		HAS(text, rows[i].args);
		free(text);
		gantry__domain_spec__free_unpacked(s, NULL);
	}
}

static void test_ram_size_is_reduced_by_8_kib_under_tcg_before_qemu_9(void **state)
{
	static const struct {
		uint64_t bytes;
		const char *accel;
		uint32_t version;
		const char *wanted;
	} cases[] = {
		{2 * GIB, "tcg", 0x070216, "2097144K"},	    {2 * GIB, "tcg", 0x080204, "2097144K"},
		{2 * GIB, "tcg", 0x090000, "2097152K"},	    {2 * GIB, "kvm", 0x070216, "2097152K"},
		{2 * GIB + 1, "kvm", 0x070216, "2097160K"}, {2 * GIB + 1, "tcg", 0x070216, "2097160K"},
	};
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		char *text;

		s->memory_bytes = cases[i].bytes;
		host.accel = cases[i].accel;
		host.qemu_version = cases[i].version;
		text = joined(s, &host);
		HAS(text, cases[i].wanted);
		free(text);
	}
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* QEMU makes barriers only where there can be a second one. */
static void test_single_vcpu_under_tcg_gets_spare_cpu_slot(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);
	static const struct {
		const char *accel, *wanted;
		uint32_t max;
		bool spare;
	} cases[] = {
		{"tcg", "cpus=1,maxcpus=2,sockets=2,", 1, true},
		{"tcg", "cpus=1,maxcpus=4,sockets=4,", 4, true},
		{"kvm", "cpus=1,maxcpus=1,sockets=1,", 1, true},
		{"tcg", "cpus=1,maxcpus=1,sockets=1,", 1, false},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		host.accel = cases[i].accel;
		s->max_vcpus = cases[i].max;
		s->spare_vcpu = cases[i].spare;
		char *text = joined(s, &host);
		HAS(text, cases[i].wanted);
		free(text);
	}
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* The guest agent's port keeps its number. */
static void test_qemu_args_add_xenstore_port(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);
	char *text = joined(s, &host);

	assert_null(strstr(text, "xenstore"));
	free(text);
	s->xenstore_port = true;
	text = joined(s, &host);
	HAS(text, "socket,id=xenstore,path=/run/g/u/xenstore.sock,server=on,wait=off");
	HAS(strstr(text, "org.qemu.guest_agent.0"), "\"name\":\"org.gantry.xenstore.0\"");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_set_rtc_acpi_hpet_and_hyperv(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	host.now_s = 86400;
	s->rtc_offset_s = -3600;
	s->no_acpi = s->no_hpet = s->viridian = true;
	char *text = joined(s, &host);
	HAS(text, "-rtc base=1970-01-01T23:00:00,driftfix=slew");
	HAS(text, "dump-guest-core=off,acpi=off,hpet=off ");
	HAS_NOT(text, "hv-relaxed");
	free(text);
	host.accel = "kvm";
	s->rtc_offset_s = 0;
	text = joined(s, &host);
	HAS(text, "-rtc base=utc,");
	HAS(text, ",enforce,hv-relaxed,hv-vapic,");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_set_huge_pages_and_ksm(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	struct qemu_args_host host = host_tcg(NULL, NULL);
	struct err err = {0};
	char **argv;

	char *text = joined(s, &host);
	HAS_NOT(text, "memory-backend");
	free(text);
	s->huge_pages = GANTRY__HUGE_PAGES__HUGE_PAGES_2M;
	s->no_mem_merge = true;
	host.accel = "kvm";
	text = joined(s, &host);
	HAS(text, "dump-guest-core=off,mem-merge=off,memory-backend=pc.ram ");
	HAS(text, "-m 131072K ");
	HAS(text, "{\"qom-type\":\"memory-backend-memfd\",\"id\":\"pc.ram\",\"size\":134217728,\"hugetlb\":true,"
		  "\"hugetlbsize\":2097152}");
	free(text);
	/* The remedy for its migrations gives such a QEMU memory of an odd size. */
	host.accel = "tcg";
	assert_int_equal(qemu_args_build(s, &host, &argv, &err), -EINVAL);
	assert_non_null(strstr(err.text, "need KVM or QEMU 9"));
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* Even if a tap is at hand. */
static void test_isolated_domain_has_no_tap(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	const struct qemu_args_nic nics[] = {{.ifname = "vif1.0"}, {0}};
	struct qemu_args_host host = host_tcg(NULL, nics);
	char *text;

	add_nic(s, "52:54:00:00:00:01", "");
	add_nic(s, "52:54:00:00:00:02", "");
	s->isolated = true;
	text = joined(s, &host);
	HAS_NOT(text, "\"tap\"");
	HAS_NOT(text, "vif1.0");
	HAS(text, "-netdev {\"type\":\"hubport\",\"id\":\"net0\",\"hubid\":0}");
	HAS(text, "-netdev {\"type\":\"hubport\",\"id\":\"net1\",\"hubid\":1}");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_invalid_utf8_fails_domain_start_without_crash(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	const struct qemu_args_nic nics[] = {{.ifname = "vif1.0"}};
	struct qemu_args_host host = host_tcg(NULL, nics);
	struct err err = {0};
	char **argv;

	add_nic(s, "\xff\xfe", "");
	assert_int_equal(qemu_args_build(s, &host, &argv, &err), -EINVAL);
	assert_non_null(strstr(err.text, "not UTF-8"));
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* What stands for Xen's boot loaders is the loader on the disk. */
static void test_qemu_args_select_direct_kernel_or_disk_boot(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(NULL, NULL);

	pb_set_string(&s->kernel, "/boot/vmlinuz");
	pb_set_string(&s->cmdline, "console=hvc0 root=/dev/x");
	char *text = joined(s, &host);
	HAS(text, "-kernel /boot/vmlinuz -append console=ttyS0 root=/dev/x -chardev");
	free(text);
	pb_set_string(&s->bootloader, "pygrub");
	text = joined(s, &host);
	HAS_NOT(text, "-kernel");
	free(text);
	pb_set_string(&s->bootloader, NULL);
	pb_set_string(&s->kernel, "/usr/lib/xen/boot/pv-grub-x86_64.gz");
	text = joined(s, &host);
	HAS_NOT(text, "-kernel");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_attach_pv_disks(void **state)
{
	static const struct qemu_args_disk disks[] = {
		{"/vol/b,1.qcow2"}, {"nfs://10.0.0.9/export/a.raw"}, {"/dev/vg/lv"}, {NULL}};
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(disks, NULL);
	Gantry__Disk *d;
	char *text;

	add_disk(s, "xvdb", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	add_disk(s, "xvda1", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)->discard = true;
	add_disk(s, "sdc", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)->readonly = true;
	d = add_disk(s, "xvdd", GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY);
	d->cdrom = d->empty = true;
	text = joined(s, &host);
	HAS(text, "{\"driver\":\"file\",\"filename\":\"/vol/"
		  "b,1.qcow2\",\"node-name\":\"disk-xvdb-file\",\"read-only\":false,\"discard\":\"ignore\",\"cache\":{"
		  "\"direct\":true,\"no-flush\":false}}");
	HAS(text, "{\"driver\":\"qcow2\",\"node-name\":\"disk-xvdb\",\"file\":\"disk-xvdb-file\"");
	HAS(text, "{\"driver\":\"nfs\",\"server\":{\"type\":\"inet\",\"host\":\"10.0.0.9\"},\"path\":\"/export/"
		  "a.raw\",\"node-name\":\"disk-xvda1-file\",\"read-only\":false,\"discard\":\"unmap\"");
	HAS(text, "{\"driver\":\"host_device\",\"filename\":\"/dev/vg/"
		  "lv\",\"node-name\":\"disk-sdc-file\",\"aio\":\"native\",\"read-only\":true");
	HAS_NOT(text, "disk-xvdb-file\",\"aio\"");
	/* The guest's order is that of the names: xvda1 comes first. */
	HAS(text, "{\"id\":\"vdev-xvda1\",\"driver\":\"virtio-blk-pci\",\"bus\":\"pcie.0\",\"addr\":\"10.0\",\"drive\":"
		  "\"disk-xvda1\",\"rerror\":\"stop\",\"werror\":\"stop\",");
	HAS(text, "{\"id\":\"vdev-xvdb\",\"driver\":\"virtio-blk-pci\",\"bus\":\"pcie.0\",\"addr\":\"11.0\",\"drive\":"
		  "\"disk-xvdb\",\"rerror\":\"stop\",\"werror\":\"stop\",\"num-queues\":1,\"serial\"");
	HAS(text, "{\"id\":\"vdev-sdc\",\"driver\":\"virtio-blk-pci\",\"bus\":\"pcie.0\",\"addr\":\"12.0\"");
	HAS(text, "{\"id\":\"vdev-xvdd\",\"driver\":\"scsi-cd\",\"bus\":\"scsi.0\",\"scsi-id\":3,\"lun\":0,"
		  "\"bootindex\":101}");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* What a disk does not have yet comes from a server, which may be started again. */
static void test_live_restore_disk_gets_reconnecting_nbd_backing(void **state)
{
	const struct qemu_args_disk disk = {"/vol/a.qcow2", .filled = "/run/g/u/fill-xvda.sock"};
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(&disk, NULL);
	char *text, *again;
	json_t *flush;

	add_disk(s, "xvda", GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2);
	text = joined(s, &host);
	HAS(text, "{\"driver\":\"nbd\",\"node-name\":\"fill-xvda\",\"server\":{\"type\":\"unix\",\"path\":\"/run/g/u/"
		  "fill-xvda.sock\"},\"read-only\":true,\"reconnect-delay\":");
	HAS(text, "\"no-flush\":false},\"backing\":\"fill-xvda\"}");
	/* The same options, except that nothing is missing any more. */
	flush = qemu_live_restore_flush_args(s->disks[0]);
	again = json_dumps(json_array_get(json_object_get(flush, "options"), 0), JSON_COMPACT);
	*strstr(again, "null}") = '\0';
	HAS(text, again);
	free(again);
	json_decref(flush);
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_attach_hvm_devices(void **state)
{
	static const struct qemu_args_disk disks[] = {{"/v/a"}, {"/v/cd.iso"}, {"/v/s"}, {"/v/x"}};
	static const struct qemu_args_nic nics[] = {{"gtap0"}, {"gtap1"}};
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	Gantry__Display *display = PB_NEW(Gantry__Display, gantry__display__init);
	struct qemu_args_host host = host_tcg(disks, nics);
	char *text;

	pb_set_string(&s->boot_order, "dnc");
	add_disk(s, "hda", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	add_disk(s, "hdc", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)->cdrom = true;
	add_disk(s, "sda", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	add_disk(s, "xvdb", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	add_nic(s, "00:16:3e:00:00:01", "");
	add_nic(s, "00:16:3e:00:00:02", "rtl8139");
	display->vnc = true;
	display->vnc_display = 7;
	pb_set_string(&display->vnc_password, "hidden");
	PB_APPEND(s, displays, display);
	text = joined(s, &host);
	HAS(text, "\"driver\":\"ide-hd\",\"bus\":\"ide.0\",\"unit\":0,\"drive\":\"disk-hda\"");
	HAS(text, "\"driver\":\"ide-cd\",\"bus\":\"ide.2\",\"unit\":0,\"drive\":\"disk-hdc\",\"bootindex\":1}");
	HAS(text, "\"driver\":\"scsi-hd\"");
	HAS(text, "\"driver\":\"virtio-blk-pci\",\"bus\":\"plug\",\"addr\":\"11.0\",\"disable-legacy\":\"on\"");
	HAS(text, "{\"driver\":\"e1000e\",\"id\":\"nic0\",\"netdev\":\"net0\",\"mac\":\"00:16:3e:00:00:01\",\"bus\":"
		  "\"plug\",\"addr\":\"8.0\",\"bootindex\":101}");
	HAS(text, "{\"driver\":\"rtl8139\"");
	HAS(text, "{\"type\":\"tap\",\"id\":\"net1\",\"ifname\":\"gtap1\",\"script\":\"no\",\"downscript\":\"no\"}");
	HAS(text, "-vnc unix:/");
	HAS(text, "/vnc.sock,password=on");
	HAS(text, "\"VGA\"");
	HAS_NOT(text, "hidden");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_many_disks_share_pci_slots(void **state)
{
	struct qemu_args_disk disks[64] = {0};
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	struct qemu_args_host host = host_tcg(disks, NULL);
	char vdev[16], *text;

	for (int i = 0; i < 64; i++) {
		snprintf(vdev, sizeof(vdev), i < 26 ? "xvd%c" : "xvd%c%c", i < 26 ? 'a' + i : 'a' + i / 26 - 1,
			 'a' + i % 26);
		add_disk(s, vdev, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
		disks[i].uri = "/v/x";
	}
	text = joined(s, &host);
	HAS(text, "\"id\":\"vdev-xvda\",\"driver\":\"virtio-blk-pci\",\"bus\":\"pcie.0\",\"addr\":\"10.0\","
		  "\"multifunction\":true");
	HAS(text, "\"id\":\"vdev-xvdf\",\"driver\":\"virtio-blk-pci\",\"bus\":\"pcie.0\",\"addr\":\"11.0\"");
	HAS(text, "\"id\":\"vdev-xvdbl\",\"driver\":\"virtio-blk-pci\",\"bus\":\"pcie.0\",\"addr\":\"1c.3\"");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void expect_refusal(Gantry__DomainSpec *s, const char *uri, const char *part)
{
	struct qemu_args_disk disk = {uri};
	struct qemu_args_nic nic = {"gtap0"};
	struct qemu_args_host host = host_tcg(&disk, &nic);
	struct err err = {0};
	char **v;

	assert_int_equal(qemu_args_build(s, &host, &v, &err), -EINVAL);
	HAS(err.text, "web1");
	HAS(err.text, part);
	gantry__domain_spec__free_unpacked(s, NULL);
}

static void test_qemu_args_reject_unsupported_specs(void **state)
{
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);

	add_disk(s, "hdg", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	expect_refusal(s, "/v/a", "disk hdg: the machine has only hda to hdf");
	s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	add_disk(s, "hda", GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY);
	expect_refusal(s, NULL, "only a CD-ROM drive");
	s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	add_disk(s, "xvda", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	expect_refusal(s, "nfs://", "neither an absolute path nor nfs://");
	s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV);
	add_disk(s, "xvda", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW);
	expect_refusal(s, "rbd:pool/x", "neither an absolute path nor nfs://");
	s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	add_nic(s, "00:16:3e:00:00:01", "token-ring");
	expect_refusal(s, NULL, "vif model 'token-ring' is unknown");
	s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	pb_set_string(&s->firmware, "coreboot");
	expect_refusal(s, NULL, "firmware 'coreboot' is unknown");
}

/* Options of QEMU are words with commas between them: what a user writes does not become another one. */
static void test_user_input_cannot_inject_qemu_options(void **state)
{
	static const struct {
		const char *machine, *cpu, *listen, *keymap, *why;
	} rows[] = {
		{"pc-q35-7.2,dumpdtb=/tmp/x", "", "", "", "gantry_machine 'pc-q35-7.2,dumpdtb=/tmp/x' may only have"},
		{"", "max\n-x", "", "", "gantry_cpu 'max"},
		{"", "", "0.0.0.0:1,password=off", "", "vnclisten '0.0.0.0:1,password=off' may only have"},
		{"", "", "unix", "", "vnclisten 'unix' is unknown"},
		{"", "", "", "../../etc/passwd", "keymap '../../etc/passwd' may only have"},
	};
	struct qemu_args_host host = host_tcg(NULL, NULL);

	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
		Gantry__Display *d = PB_NEW(Gantry__Display, gantry__display__init);

		d->vnc = true;
		pb_set_string(&s->machine, rows[i].machine);
		pb_set_string(&s->cpu_model, rows[i].cpu);
		pb_set_string(&d->vnc_listen, rows[i].listen);
		pb_set_string(&d->keymap, rows[i].keymap);
		PB_APPEND(s, displays, d);
		expect_refusal(s, NULL, rows[i].why);
	}
	Gantry__DomainSpec *s = spec_new(GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM);
	pb_set_string(&s->cpu_model, "Skylake-Server-v4,-hle,+pcid");
	char *text = joined(s, &host);
	HAS(text, "-cpu Skylake-Server-v4,-hle,+pcid,enforce ");
	free(text);
	gantry__domain_spec__free_unpacked(s, NULL);
}

/* ---- QEMU itself ---- */

/* QEMU with these arguments and a QMP script on its stdin: exit status, and what it said. */
static int run_qemu(char **v, char *output, size_t size)
{
	static const char script[] =
		"{\"execute\":\"qmp_capabilities\"}\n{\"execute\":\"query-block\"}\n{\"execute\":\"quit\"}\n";
	int in[2], out[2], status;
	size_t n = 0;
	ssize_t got;
	pid_t pid = -1;

	if (pipe(in) < 0 || pipe(out) < 0 || (pid = fork()) < 0)
		fail();
	if (pid == 0) {
		dup2(in[0], 0);
		dup2(out[1], 1);
		dup2(out[1], 2);
		close(in[1]);
		alarm(20);
		execvp(v[0], v);
		_exit(127);
	}
	close(in[0]);
	close(out[1]);
	assert_int_equal(write(in[1], script, strlen(script)), (ssize_t)strlen(script));
	while (n + 1 < size && (got = read(out[0], output + n, size - n - 1)) > 0)
		n += (size_t)got;
	output[n] = '\0';
	close(in[1]);
	close(out[0]);
	waitpid(pid, &status, 0);
	return status;
}

static void make_image(char *ret, size_t size, const char *dir, const char *name)
{
	FILE *f;

	snprintf(ret, size, "%s/%s", dir, name);
	f = fopen(ret, "w");
	assert_non_null(f);
	assert_int_equal(ftruncate(fileno(f), 1 << 20), 0);
	fclose(f);
}

static void test_installed_qemu_accepts_generated_args(void **state)
{
	static const Gantry__DomainType types[] = {GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM,
						   GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PV,
						   GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_PVH};
	static const char *const machines[] = {"pc-q35-7.2", "pc-i440fx-7.2", ""};
	char dir[64], path[80], shared[80], output[65536];

	temp_dir_make(dir, sizeof(dir));
	make_image(path, sizeof(path), dir, "a,b.raw");
	make_image(shared, sizeof(shared), dir, "read-only.raw");
	for (int i = 0; i < 3; i++) {
		Gantry__DomainSpec *s = spec_new(types[i]);
		struct qemu_args_disk disks[20] = {{path}, {shared}, {NULL}};
		struct qemu_args_host host = host_tcg(disks, NULL);
		struct err err = {0};
		char **v, id[16];
		size_t n = 0;
		int status;

		pb_set_string(&s->machine, machines[i]);
		pb_set_string(&s->vga, i == 0 ? "stdvga" : "");
		s->vcpus = 2;
		s->max_vcpus = 4;
		s->no_acpi = s->no_hpet = s->viridian = i == 0;
		s->rtc_offset_s = 3600 * i;
		add_disk(s, "hda", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)->readonly =
			i != 0; /* AHCI and IDE disks cannot be read-only */
		add_disk(s, "sdb", GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)->readonly = true;
		add_disk(s, "hdc", GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY)->cdrom = true;
		for (int k = 3; k < (i == 1 ? 20 : 3); k++) {
			snprintf(id, sizeof(id), "xvd%c", 'a' + k);
			disks[k].uri = shared;
			add_disk(s, id, GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)->readonly = true;
		}
		if (i == 0)
			s->disks[1]->cdrom = true;
		host.run_dir = dir;
		if (qemu_args_build(s, &host, &v, &err) < 0)
			fail_msg("%s", err.text);
		for (; v[n]; n++) {
			char *waits = strstr(v[n], ",wait=on"), *old = v[n];

			if (!waits)
				continue;
			v[n] = str_printf("%.*s,wait=off", (int)(waits - old), old); /* no agent connects */
			free(old);
		}
		v = mem_realloc(v, (n + 3) * sizeof(*v));
		v[n] = str_dup("-qmp");
		v[n + 1] = str_dup("stdio");
		v[n + 2] = NULL;
		status = run_qemu(v, output, sizeof(output));
		if (!WIFEXITED(status) || WEXITSTATUS(status) != 0)
			fail_msg("QEMU: status %x: %s", (unsigned int)status, output);
		HAS(output, "a,b.raw");
		HAS(output, "vdev-hdc");
		strv_free(v);
		gantry__domain_spec__free_unpacked(s, NULL);
	}
	temp_dir_remove(dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_qemu_args_set_rtc_acpi_hpet_and_hyperv),
		cmocka_unit_test(test_qemu_args_add_xenstore_port),
		cmocka_unit_test(test_single_vcpu_under_tcg_gets_spare_cpu_slot),
		cmocka_unit_test(test_qemu_args_select_direct_kernel_or_disk_boot),
		cmocka_unit_test(test_qemu_args_include_common_defaults),
		cmocka_unit_test(test_on_poweroff_reboot_and_crash_map_to_qemu_args_or_agent_actions),
		cmocka_unit_test(test_qemu_args_drop_privileges),
		cmocka_unit_test(test_qemu_args_attach_persistent_uefi_variables),
		cmocka_unit_test(test_qemu_args_for_windows_enable_secure_boot_and_tpm),
		cmocka_unit_test(test_qemu_args_attach_cloud_init_drive),
		cmocka_unit_test(test_ram_size_is_reduced_by_8_kib_under_tcg_before_qemu_9),
		cmocka_unit_test(test_qemu_args_set_huge_pages_and_ksm),
		cmocka_unit_test(test_qemu_args_attach_pv_disks),
		cmocka_unit_test(test_live_restore_disk_gets_reconnecting_nbd_backing),
		cmocka_unit_test(test_qemu_args_attach_hvm_devices),
		cmocka_unit_test(test_qemu_args_reject_unsupported_specs),
		cmocka_unit_test(test_user_input_cannot_inject_qemu_options),
		cmocka_unit_test(test_isolated_domain_has_no_tap),
		cmocka_unit_test(test_invalid_utf8_fails_domain_start_without_crash),
		cmocka_unit_test(test_many_disks_share_pci_slots),
		cmocka_unit_test(test_installed_qemu_accepts_generated_args),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
