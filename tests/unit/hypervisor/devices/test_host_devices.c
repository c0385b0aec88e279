/* Lists, takes and gives back devices in a sysfs of plain files. kernel_write() imitates what the kernel does. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <cmocka.h>

#include "hypervisor/devices/host_devices.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "tests/unit/temp_dir.h"

#define ONE "aaaaaaaa-0000-4000-8000-000000000001"
#define TWO "aaaaaaaa-0000-4000-8000-000000000002"
#define GPU "0000:03:00.0"
#define SOUND "0000:03:00.1"
#define BUS "sys/devices/pci/"
#define TYPE BUS "0000:06:00.0/mdev_supported_types/nvidia-259"

static char root[200];
static struct buf done;	    /* "FILE=TEXT " for each write, "(COMMAND) " for each program */
static const char *refuses; /* the file whose writes fail */

/* Formats a path below the root. The result is valid for the next three calls. */
__attribute__((format(printf, 1, 2))) static const char *at(const char *fmt, ...)
{
	static char paths[4][600];
	static unsigned next;
	char *path = paths[next++ % 4];
	size_t len = (size_t)sprintf(path, "%s/", root);
	va_list args;

	va_start(args, fmt);
	vsnprintf(path + len, sizeof(paths[0]) - len, fmt, args);
	va_end(args);
	return path;
}

static void make_parent(const char *path)
{
	_cleanup_free_ char *parent = str_printf("%.*s", (int)(strrchr(path, '/') - path), path);

	assert_int_equal(path_make_dirs(parent, 0755, NULL), 0);
}

static void put(const char *path, const char *text)
{
	make_parent(path);
	FILE *f = fopen(path, "w");

	assert_non_null(f);
	fprintf(f, "%s\n", text);
	fclose(f);
}

static void point(const char *link, const char *target)
{
	make_parent(link);
	assert_int_equal(path_make_dirs(target, 0755, NULL), 0);
	unlink(link);
	assert_int_equal(symlink(target, link), 0);
}

static void bind_driver(const char *address, const char *driver)
{
	point(at(BUS "%s/driver", address), at("sys/bus/pci/drivers/%s", driver));
}

/* group 0: none. */
static void add_pci(const char *address, const char *vendor, const char *class, int group, const char *driver)
{
	put(at(BUS "%s/vendor", address), vendor);
	put(at(BUS "%s/device", address), "0x2204");
	put(at(BUS "%s/class", address), class);
	put(at(BUS "%s/driver_override", address), "(null)");
	point(at("sys/bus/pci/devices/%s", address), at(BUS "%s", address));
	if (driver)
		bind_driver(address, driver);
	if (!group)
		return;
	point(at(BUS "%s/iommu_group", address), at("sys/kernel/iommu_groups/%d", group));
	point(at("sys/kernel/iommu_groups/%d/devices/%s", group, address), at(BUS "%s", address));
	put(at("dev/vfio/%d", group), "");
}

static void add_usb(const char *address, const char *class, const char *serial)
{
	put(at(BUS "0000:00:14.0/usb1/%s/idVendor", address), "0529");
	point(at("sys/bus/usb/devices/%s", address), at(BUS "0000:00:14.0/usb1/%s", address));
	put(at("sys/bus/usb/devices/%s/idProduct", address), "0001");
	put(at("sys/bus/usb/devices/%s/bDeviceClass", address), class);
	put(at("sys/bus/usb/devices/%s/serial", address), serial);
	put(at("sys/bus/usb/devices/%s/devnum", address), "4");
	put(at("sys/bus/usb/devices/%s/authorized", address), "1");
	put(at("dev/bus/usb/001/004"), "");
}

static void add_class(const char *class, const char *name, const char *below, const char *file, const char *text)
{
	point(at("sys/class/%s/%s", class, name), at("sys/devices/%s/%s/%s", below, class, name));
	point(at("sys/class/%s/%s/device", class, name), at("sys/devices/%s", below));
	put(at("sys/class/%s/%s/%s", class, name, file), text);
}

static int kernel_write(const char *path, const char *text)
{
	const char *file = strrchr(path, '/') + 1;

	if (refuses && !strcmp(file, refuses))
		return -EIO;
	buf_printf(&done, "%s=%s ", file, *text == '\n' ? "" : text);
	if (!strcmp(file, "unbind")) {
		unlink(at(BUS "%s/driver", text));
	} else if (!strcmp(file, "drivers_probe")) {
		bind_driver(text, atomic_file_has_content(at(BUS "%s/driver_override", text), "vfio-pci\n") ? "vfio-pci"
													    : "own");
	} else if (!strcmp(file, "create")) {
		point(at("sys/bus/mdev/devices/%s", text), at(TYPE "/devices/%s", text));
		point(at("sys/bus/mdev/devices/%s/iommu_group", text), at("sys/kernel/iommu_groups/6"));
		put(at(TYPE "/available_instances"), "1");
	} else {
		put(path, text);
	}
	return 0;
}

static int run(const char *const *argv, struct err *err)
{
	for (size_t i = 0; argv[i]; i++)
		buf_printf(&done, "%s%s%s", i ? "" : "(", argv[i], argv[i + 1] ? " " : ") ");
	return 0;
}

static const struct device_tree tree = {root, kernel_write, run};

/* A graphics card with sound behind a bridge of its group, and a USB controller with a dongle. */
static int setup(void **state)
{
	temp_dir_make(root, sizeof(root));
	refuses = NULL;
	buf_free(&done);
	add_pci("0000:00:01.0", "0x8086", "0x060400", 1, "pcieport");
	add_pci(GPU, "0x10de", "0x030000", 1, "own");
	add_pci(SOUND, "0x10df", "0x040300", 1, NULL);
	add_pci("0000:00:14.0", "0x8086", "0x0c0330", 2, "own");
	add_usb("1-2", "00", "A\377,\033B");
	add_usb("1-3", "09", "hub");
	add_usb("1-2:1.0", "00", "interface");
	add_usb("usb1", "00", "root");
	path_make_dirs(at("sys/bus/pci/drivers/vfio-pci"), 0755, NULL);
	return 0;
}

static void assert_done(const char *wanted)
{
	assert_string_equal(buf_str(&done), wanted);
	buf_free(&done);
}

static void assert_obstacle(Gantry__DeviceKind kind, const char *address, const char *wanted)
{
	Gantry__HostFacts *all = host_devices_scan(&tree);

	assert_non_null(device_find_by_address(all, kind, address));
	assert_string_equal(device_find_by_address(all, kind, address)->obstacle, wanted);
	gantry__host_facts__free_unpacked(all, NULL);
}

#define HELD(kind_, address, id_)                                                                                      \
	({                                                                                                             \
		static char *addresses_[] = {address};                                                                 \
		static Gantry__HeldDevice held_ = GANTRY__HELD_DEVICE__INIT;                                           \
		held_.kind = DEVICE(kind_);                                                                            \
		held_.addresses = addresses_;                                                                          \
		held_.n_addresses = 1;                                                                                 \
		held_.id = id_;                                                                                        \
		&held_;                                                                                                \
	})

static int take(const char *uuid, const Gantry__HeldDevice *held)
{
	return host_devices_acquire(&tree, &(struct device_owner){uuid, getuid(), held}, &(struct err){0});
}

static int give_back_all(void)
{
	return host_devices_release_all_except(&tree, NULL, 0, &(struct err){0});
}

static void test_device_list_omits_pci_bridges_and_usb_hubs(void **state)
{
	Gantry__HostFacts *all = host_devices_scan(&tree);
	const Gantry__HostDevice *gpu = device_find_by_address(all, DEVICE(PCI), GPU),
				 *usb = device_find_by_address(all, DEVICE(USB), "1-2");

	assert_int_equal(all->n_devices, 4);
	assert_string_equal(gpu->id, "10de:2204");
	assert_string_equal(gpu->group, "1");
	assert_string_equal(gpu->driver, "own");
	assert_string_equal(gpu->obstacle, "");
	assert_string_equal(usb->id, "0529:0001");
	assert_string_equal(usb->serial, "A___B");
	assert_int_equal(usb->usb_number, 4);
	gantry__host_facts__free_unpacked(all, NULL);
}

static void test_devices_used_by_host_are_not_assignable(void **state)
{
	add_pci("0000:04:00.0", "0x8086", "0x020000", 4, "own");
	add_class("net", "eno1", "pci/0000:04:00.0", "flags", "0x1002");
	assert_obstacle(DEVICE(PCI), "0000:04:00.0", "");
	put(at("sys/class/net/eno1/flags"), "0x1003");
	assert_obstacle(DEVICE(PCI), "0000:04:00.0", "the host uses its interface eno1");

	add_class("block", "sda1", "pci/0000:00:14.0/usb1/1-2", "dev", "8:1");
	put(at("proc/self/mountinfo"), "25 1 8:17 / / rw - ext4 /dev/sda12 rw");
	assert_obstacle(DEVICE(USB), "1-2", "");
	put(at("proc/self/mountinfo"), "25 1 8:1 / / rw - ext4 /dev/root rw");
	assert_obstacle(DEVICE(USB), "1-2", "the host uses its disk sda1");
	assert_obstacle(DEVICE(PCI), "0000:00:14.0", "the host uses its disk sda1");

	put(at("proc/self/mountinfo"), "");
	put(at("sys/fs/ext4/sda1/errors_count"), "0");
	assert_obstacle(DEVICE(USB), "1-2", "the host uses its disk sda1");

	add_pci("0000:05:00.0", "0x144d", "0x010802", 5, "own");
	add_class("block", "nvme0c2n1", "pci/0000:05:00.0", "hidden", "1");
	add_class("block", "nvme0n1p3", "virtual/nvme-subsystem", "holders/dm-0", "");
	assert_obstacle(DEVICE(PCI), "0000:05:00.0", "the host uses its disk nvme0n1p3");

	put(at(BUS GPU "/boot_vga"), "1");
	assert_obstacle(DEVICE(PCI), SOUND, GPU " is in its IOMMU group, and it is the host's console");
	bind_driver(GPU, "vfio-pci");
	assert_obstacle(DEVICE(PCI), SOUND, "");
	add_pci("0000:00:1f.0", "0x8086", "0x060100", 1, "lpc_ich");
	assert_obstacle(DEVICE(PCI), GPU, "0000:00:1f.0 is in its IOMMU group, and it is a part of the chipset");
	add_pci("0000:07:00.0", "0x8086", "0x020000", 0, NULL);
	assert_obstacle(DEVICE(PCI), "0000:07:00.0",
			"the host has no IOMMU: switch it on in the firmware, and boot with intel_iommu=on");
}

static void test_whole_iommu_group_is_bound_to_vfio_and_released(void **state)
{
	const struct device_owner owner = {ONE, getuid(), HELD(PCI, GPU, "10de:2204")};

	assert_int_equal(take(ONE, owner.held), 0);
	assert_done("driver_override=vfio-pci unbind=" GPU " drivers_probe=" GPU
		    " driver_override=vfio-pci drivers_probe=" SOUND " ");
	assert_int_equal(take(ONE, owner.held), 0);
	assert_int_equal(take(TWO, HELD(PCI, SOUND, "10df:2204")), -EBUSY);
	assert_int_equal(host_devices_release_all_except(&tree, &owner, 1, NULL), 0);
	assert_done("");
	/* The sound card had no driver, and gets none. */
	assert_int_equal(give_back_all(), 0);
	assert_done("unbind=" GPU " unbind=" SOUND " reset=1 driver_override= drivers_probe=" GPU
		    " reset=1 driver_override= ");
	assert_int_equal(give_back_all(), 0);
	assert_done("");
}

static void test_interrupted_vfio_bind_or_release_is_completed(void **state)
{
	refuses = "drivers_probe";
	assert_int_equal(take(ONE, HELD(PCI, GPU, "10de:2204")), -EIO);
	assert_int_equal(give_back_all(), -EIO);
	refuses = NULL;
	buf_free(&done);
	assert_int_equal(give_back_all(), 0);
	assert_done("reset=1 driver_override= drivers_probe=" GPU " ");
}

static void test_device_prebound_to_vfio_stays_bound(void **state)
{
	bind_driver("0000:00:14.0", "vfio-pci");
	put(at(BUS "0000:00:14.0/driver_override"), "vfio-pci");
	assert_int_equal(take(ONE, HELD(PCI, "0000:00:14.0", "8086:2204")), 0);
	assert_int_equal(give_back_all(), 0);
	assert_done("reset=1 driver_override=vfio-pci ");
}

static void test_host_rejects_passthrough_of_mismatched_or_in_use_device(void **state)
{
	assert_int_equal(take(ONE, HELD(PCI, GPU, "1002:0001")), -ENODEV);
	assert_int_equal(take(ONE, HELD(PCI, "0000:00:01.0", "8086:2204")), -ENODEV);
	assert_int_equal(take(ONE, HELD(USB, "../devices/1-2", "0529:0001")), -ENODEV);
	add_class("net", "eno1", "pci/" SOUND, "flags", "0x1");
	assert_int_equal(take(ONE, HELD(PCI, GPU, "10de:2204")), -EPERM);
	assert_done("");
}

static void test_assigned_usb_device_blocks_passthrough_of_its_controller(void **state)
{
	assert_int_equal(take(ONE, HELD(USB, "1-2", "0529:0001")), 0);
	assert_obstacle(DEVICE(PCI), "0000:00:14.0", "a domain has its USB device 1-2");
	assert_obstacle(DEVICE(USB), "1-2", "");
	assert_int_equal(give_back_all(), 0);
	assert_done("authorized=0 authorized=1 ");
	/* Another device at the port is left alone. */
	assert_int_equal(take(ONE, HELD(USB, "1-2", "0529:0001")), 0);
	put(at("sys/bus/usb/devices/1-2/idProduct"), "0002");
	assert_int_equal(give_back_all(), 0);
	assert_done("");
}

static void test_mediated_device_is_created_and_removed(void **state)
{
	Gantry__HeldDevice *held = HELD(MDEV, "0000:06:00.0", "10de:2204");
	char name[DEVICE_TEXT_BYTES];
	Gantry__HostFacts *all;

	held->mdev_type = "nvidia-259";
	add_pci("0000:06:00.0", "0x10de", "0x030200", 6, "own");
	put(at(TYPE "/available_instances"), "2");
	assert_int_equal(take(ONE, held), 0);
	all = host_devices_scan(&tree);
	assert_int_equal(device_find_by_address(all, DEVICE(MDEV), "0000:06:00.0")->instances, 2);
	gantry__host_facts__free_unpacked(all, NULL);
	assert_obstacle(DEVICE(PCI), "0000:06:00.0", "it has mediated devices");
	assert_int_equal(give_back_all(), 0);
	device_mdev_uuid(ONE, held, name);
	_cleanup_free_ char *wanted = str_printf("create=%s remove=1 ", name);

	assert_int_equal(strlen(name), strlen(ONE));
	assert_done(wanted);
}

static void test_virtual_function_gets_address_and_vlan(void **state)
{
	Gantry__HeldDevice *held = HELD(PCI, "0000:08:10.1", "8086:2204");

	held->nic = "eno2";
	held->item = "00:16:3e:00:00:01";
	held->vlan = 42;
	add_pci("0000:08:00.0", "0x8086", "0x020000", 8, "own");
	add_class("net", "eno2", "pci/0000:08:00.0", "flags", "0x1");
	assert_int_equal(host_devices_check_sriov_nic(&tree, "eno2", NULL), -ENODEV);
	put(at(BUS "0000:08:00.0/sriov_totalvfs"), "7");
	assert_int_equal(host_devices_check_sriov_nic(&tree, "eno2", NULL), -EAGAIN);
	assert_int_equal(host_devices_create_vfs(&tree, "eno2", NULL), 0);
	assert_int_equal(host_devices_create_vfs(&tree, "eno2", NULL), 0);
	assert_done("sriov_numvfs=7 ");
	add_pci("0000:08:10.1", "0x8086", "0x020000", 9, "vfio-pci");
	point(at(BUS "0000:08:10.1/physfn"), at(BUS "0000:08:00.0"));
	point(at(BUS "0000:08:00.0/virtfn1"), at(BUS "0000:08:10.1"));
	assert_int_equal(take(ONE, held), 0);
	assert_done("(ip link set dev eno2 up vf 1 mac 00:16:3e:00:00:01 vlan 42 spoofchk on) ");
	assert_int_equal(give_back_all(), 0);
	assert_done(
		"(ip link set dev eno2 up vf 1 mac 00:00:00:00:00:00 vlan 0 spoofchk on) reset=1 driver_override= ");
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_device_list_omits_pci_bridges_and_usb_hubs, setup),
		cmocka_unit_test_setup(test_devices_used_by_host_are_not_assignable, setup),
		cmocka_unit_test_setup(test_whole_iommu_group_is_bound_to_vfio_and_released, setup),
		cmocka_unit_test_setup(test_interrupted_vfio_bind_or_release_is_completed, setup),
		cmocka_unit_test_setup(test_device_prebound_to_vfio_stays_bound, setup),
		cmocka_unit_test_setup(test_host_rejects_passthrough_of_mismatched_or_in_use_device, setup),
		cmocka_unit_test_setup(test_assigned_usb_device_blocks_passthrough_of_its_controller, setup),
		cmocka_unit_test_setup(test_mediated_device_is_created_and_removed, setup),
		cmocka_unit_test_setup(test_virtual_function_gets_address_and_vlan, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
