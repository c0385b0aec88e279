/* Takes devices from the host and gives them back (the kernel's Documentation/driver-api/vfio.rst).
 *
 * A record is written before a device is changed. Its name is the device's in sysfs; its one line has the kind, the
 * domain, the device's ID, and for PCI the former driver and driver_override and the NIC whose virtual function was
 * set up, each "-" if there is none. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/devices/devices_internal.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"

#define RECORD_BYTES 512
#define FUNCTIONS_MAX 4096 /* of one NIC */
#define FUNCTIONS_MADE 32
#define NIC "/sys/class/net/%s/device"

struct record {
	struct sysfs_value kind, uuid, id, driver, override, nic;
};

static bool read_host_device_claim(const struct device_tree *t, const char *name, struct record *r)
{
	_cleanup_free_ char *path = sysfs__path(t, PATH_DEVICES "/%s", name);
	struct buf text = {0};
	bool ok = atomic_file_read(path, RECORD_BYTES, &text, NULL) == 0 &&
		  sscanf(buf_str(&text), "%64s %64s %64s %64s %64s %64s", r->kind.text, r->uuid.text, r->id.text,
			 r->driver.text, r->override.text, r->nic.text) == 6;

	buf_free(&text);
	return ok;
}

static const char *dash_if_empty(const char *text)
{
	return *text && strcmp(text, "(null)") ? text : "-";
}

/* Puts the device on record, unless it is there for this domain. */
static int claim_host_device(const struct device_tree *t, const struct device_owner *o, const char *name,
			     struct err *err)
{
	_cleanup_free_ char *directory = sysfs__path(t, PATH_DEVICES), *path = str_printf("%s/%s", directory, name);
	_cleanup_free_ char *line =
		str_printf("%s %s %s %s %s %s\n", device_kind_to_string(o->held->kind), o->uuid, o->held->id,
			   dash_if_empty(sysfs__link_basename(t, PCI_DEVICES "/%s/driver", name).text),
			   dash_if_empty(sysfs__read(t, PCI_DEVICES "/%s/driver_override", name).text),
			   dash_if_empty(o->held->nic));
	struct record r;
	int rc;

	if (read_host_device_claim(t, name, &r))
		return strcmp(r.uuid.text, o->uuid) ? err_set(err, EBUSY, "another domain still has %s", name) : 0;
	rc = path_make_dirs(directory, 0700, err);
	return rc < 0 ? rc : atomic_file_write(path, line, strlen(line), 0600, err);
}

/* Takes `node` over. */
static int chown_device_node(char *node, uint32_t uid, struct err *err)
{
	_cleanup_free_ char *path = node;

	return chown(path, uid, (gid_t)-1) < 0 ? err_set(err, errno, "%s: %s", path, strerror(errno)) : 0;
}

static char *vfio_group_node_path(const struct device_tree *t, const char *bus, const char *name)
{
	return sysfs__path(t, "/dev/vfio/%s", sysfs__link_basename(t, "%s/%s/iommu_group", bus, name).text);
}

static char *usb_device_node_path(const struct device_tree *t, const char *address)
{
	return sysfs__path(t, "/dev/bus/usb/%03d/%03d", atoi(address),
			   atoi(sysfs__read(t, USB_DEVICES "/%s/devnum", address).text));
}

/* ---- PCI ---- */

static bool pci_device_has_driver(const struct device_tree *t, const char *address, const char *driver)
{
	return !strcmp(dash_if_empty(sysfs__link_basename(t, PCI_DEVICES "/%s/driver", address).text), driver);
}

static int unbind_pci_driver(const struct device_tree *t, const char *address, struct err *err)
{
	return pci_device_has_driver(t, address, "-")
		       ? 0
		       : sysfs__write(t, address, err, PCI_DEVICES "/%s/driver/unbind", address);
}

static int bind_vfio(const struct device_tree *t, const char *address, struct err *err)
{
	int rc;

	if (pci_device_has_driver(t, address, VFIO_DRIVER))
		return 0;
	rc = sysfs__write(t, VFIO_DRIVER, err, PCI_DEVICES "/%s/driver_override", address);
	if (rc == 0)
		rc = unbind_pci_driver(t, address, err);
	if (rc == 0)
		rc = sysfs__write(t, address, err, "/sys/bus/pci/drivers_probe");
	if (rc == 0 && !pci_device_has_driver(t, address, VFIO_DRIVER))
		rc = err_set(err, ENOTSUP, VFIO_DRIVER " does not accept %s: see 'journalctl -k' there", address);
	return rc;
}

/* The NIC enforces the address and the VLAN; the guest cannot change them. mac NULL: the function is unused again. */
static int set_vf_mac_and_vlan(const struct device_tree *t, const char *nic, const char *address, const char *mac,
			       uint32_t vlan, struct err *err)
{
	char number[16], tag[16];
	unsigned i = 0;

	while (i < FUNCTIONS_MAX && strcmp(sysfs__link_basename(t, NIC "/virtfn%u", nic, i).text, address))
		i++;
	if (i == FUNCTIONS_MAX)
		return err_set(err, ENODEV, "%s is no virtual function of %s", address, nic);
	snprintf(number, sizeof(number), "%u", i);
	snprintf(tag, sizeof(tag), "%u", vlan);
	return t->run((const char *[]){"ip", "link", "set", "dev", nic, "up", "vf", number, "mac",
				       mac ? mac : "00:00:00:00:00:00", "vlan", tag, "spoofchk", "on", NULL},
		      err);
}

static int bind_iommu_group_to_vfio(const struct device_tree *t, const struct device_owner *o, const char *address,
				    struct err *err)
{
	_cleanup_names_ struct names group = sysfs__list(t, PCI_DEVICES "/%s/iommu_group/devices", address);
	int rc = 0;

	if (!sysfs__exists(t, "/sys/bus/pci/drivers/" VFIO_DRIVER))
		rc = t->run((const char *[]){"modprobe", "-a", VFIO_DRIVER, "vfio_iommu_type1", NULL}, err);
	for (size_t i = 0; rc == 0 && i < group.n; i++)
		rc = device__is_pci_bridge(t, group.v[i]) ? 0 : claim_host_device(t, o, group.v[i], err);
	for (size_t i = 0; rc == 0 && i < group.n; i++)
		rc = device__is_pci_bridge(t, group.v[i]) ? 0 : bind_vfio(t, group.v[i], err);
	if (rc == 0 && *o->held->nic)
		rc = set_vf_mac_and_vlan(t, o->held->nic, address, o->held->item, o->held->vlan, err);
	return rc < 0 ? rc : chown_device_node(vfio_group_node_path(t, PCI_DEVICES, address), o->uid, err);
}

/* Each step can be repeated. The host's driver must not meet the device in the state that a guest has left it in. */
static int reattach_pci_to_host(const struct device_tree *t, const char *address, const struct record *r,
				struct err *err)
{
	bool stays = !strcmp(r->driver.text, VFIO_DRIVER);
	int rc = 0;

	if (!sysfs__exists(t, PCI_DEVICES "/%s", address))
		return 0;
	chown_device_node(vfio_group_node_path(t, PCI_DEVICES, address), 0, NULL);
	/* Some NICs refuse the empty address. The next domain sets its own in any case. */
	if (strcmp(r->nic.text, "-"))
		set_vf_mac_and_vlan(t, r->nic.text, address, NULL, 0, NULL);
	if (!stays && pci_device_has_driver(t, address, VFIO_DRIVER))
		rc = unbind_pci_driver(t, address, err);
	/* Not every device can be reset alone; vfio-pci has tried its bus when QEMU closed it. */
	if (rc == 0 && (stays || pci_device_has_driver(t, address, "-")))
		sysfs__write(t, "1", NULL, PCI_DEVICES "/%s/reset", address);
	if (rc == 0)
		rc = sysfs__write(t, strcmp(r->override.text, "-") ? r->override.text : "\n", err,
				  PCI_DEVICES "/%s/driver_override", address);
	if (rc == 0 && strcmp(r->driver.text, "-") && pci_device_has_driver(t, address, "-"))
		rc = sysfs__write(t, address, err, "/sys/bus/pci/drivers_probe");
	return rc;
}

/* ---- USB and mediated devices ---- */

/* Returns whether a USB device with this ID is at the port, and the host does not use it. */
static bool is_usb_assignable(const struct device_tree *t, const char *address, const char *id)
{
	struct host_uses uses = host_uses__find_busy_devices(t, false);
	bool ok = !strcmp(device__usb_vendor_product_id(t, address).text, id) &&
		  !host_uses__device_busy_reason(t, &uses, USB_DEVICES, address);

	host_uses__free_busy_devices(&uses);
	return ok;
}

/* QEMU takes the interfaces from their drivers itself, and does not return them if it is killed. The device is
 * configured anew, which also offers them to the drivers. Another device may be at the port by now. */
static int reattach_usb_to_host(const struct device_tree *t, const char *address, const struct record *r,
				struct err *err)
{
	chown_device_node(usb_device_node_path(t, address), 0, NULL);
	if (!is_usb_assignable(t, address, r->id.text))
		return 0;
	sysfs__write(t, "0", NULL, USB_DEVICES "/%s/authorized", address);
	return sysfs__write(t, "1", err, USB_DEVICES "/%s/authorized", address);
}

void host_devices_track_usb_replug(const struct device_tree *t, const struct device_owner *o)
{
	const Gantry__HeldDevice *held = o->held;
	struct record r;

	if (held->kind == DEVICE(USB) && read_host_device_claim(t, held->addresses[0], &r) &&
	    !strcmp(r.uuid.text, o->uuid) && is_usb_assignable(t, held->addresses[0], held->id))
		chown_device_node(usb_device_node_path(t, held->addresses[0]), o->uid, NULL);
}

static int acquire_mdev(const struct device_tree *t, const struct device_owner *o, struct err *err)
{
	char name[DEVICE_TEXT_BYTES];
	int rc;

	device_mdev_uuid(o->uuid, o->held, name);
	rc = claim_host_device(t, o, name, err);
	if (rc == 0 && !sysfs__exists(t, MDEV_DEVICES "/%s", name))
		rc = sysfs__write(t, name, err, PCI_DEVICES "/%s/mdev_supported_types/%s/create", o->held->addresses[0],
				  o->held->mdev_type);
	return rc < 0 ? rc : chown_device_node(vfio_group_node_path(t, MDEV_DEVICES, name), o->uid, err);
}

/* ---- all kinds ---- */

/* The cluster has chosen by an older list. Only addresses and types that the host has now get into paths. */
static int check_host_device_assignable(const Gantry__HostFacts *now, const Gantry__HeldDevice *held, size_t i,
					struct err *err)
{
	for (size_t k = 0; k < now->n_devices; k++) {
		const Gantry__HostDevice *d = now->devices[k];

		if (d->kind != held->kind || strcmp(d->address, held->addresses[i]) ||
		    strcmp(d->mdev_type, held->mdev_type) || (!i && strcmp(d->id, held->id)) ||
		    (*held->nic && strcmp(d->nic, held->nic)))
			continue;
		return *d->obstacle ? err_set(err, EPERM, "%s stays with the host: %s", d->address, d->obstacle) : 0;
	}
	return err_set(err, ENODEV, "there is no %s device %s at %s any more", device_kind_to_string(held->kind),
		       held->id, held->addresses[i]);
}

int host_devices_acquire(const struct device_tree *t, const struct device_owner *o, struct err *err)
{
	const Gantry__HeldDevice *held = o->held;
	Gantry__HostFacts *now = device__scan_host_devices(t, true);
	int rc = held->n_addresses ? 0 : err_set(err, EINVAL, "it has no address");

	for (size_t i = 0; rc == 0 && i < held->n_addresses; i++)
		rc = check_host_device_assignable(now, held, i, err);
	gantry__host_facts__free_unpacked(now, NULL);
	if (rc == 0 && held->kind == DEVICE(MDEV))
		rc = acquire_mdev(t, o, err);
	if (rc == 0 && held->kind == DEVICE(USB) && (rc = claim_host_device(t, o, held->addresses[0], err)) == 0)
		rc = chown_device_node(usb_device_node_path(t, held->addresses[0]), o->uid, err);
	for (size_t i = 0; rc == 0 && held->kind == DEVICE(PCI) && i < held->n_addresses; i++)
		rc = bind_iommu_group_to_vfio(t, o, held->addresses[i], err);
	return rc < 0 ? err_prefix(err, rc, "device '%s'", held->item) : 0;
}

static bool is_host_device_held_by_domain(const struct device_tree *t, const struct device_owner *o, const char *name)
{
	char mdev[DEVICE_TEXT_BYTES];

	device_mdev_uuid(o->uuid, o->held, mdev);
	if (o->held->kind == DEVICE(MDEV))
		return !strcmp(mdev, name);
	for (size_t i = 0; i < o->held->n_addresses; i++)
		if (!strcmp(o->held->addresses[i], name) ||
		    sysfs__exists(t, PCI_DEVICES "/%s/iommu_group/devices/%s", o->held->addresses[i], name))
			return true;
	return false;
}

static int release_host_device(const struct device_tree *t, const char *name, const struct record *r, struct err *err)
{
	_cleanup_free_ char *path = sysfs__path(t, PATH_DEVICES "/%s", name);
	int rc = 0;

	if (!strcmp(r->kind.text, device_kind_to_string(DEVICE(PCI))))
		rc = reattach_pci_to_host(t, name, r, err);
	else if (!strcmp(r->kind.text, device_kind_to_string(DEVICE(USB))))
		rc = reattach_usb_to_host(t, name, r, err);
	else if (sysfs__exists(t, MDEV_DEVICES "/%s", name))
		rc = sysfs__write(t, "1", err, MDEV_DEVICES "/%s/remove", name);
	if (rc == 0)
		unlink(path);
	return rc < 0 ? err_prefix(err, rc, "device %s cannot be given back to the host", name) : 0;
}

int host_devices_release_all_except(const struct device_tree *t, const struct device_owner *but, size_t n,
				    struct err *err)
{
	_cleanup_names_ struct names all = sysfs__list(t, PATH_DEVICES);
	struct names back = {0};
	struct record r;
	int first = 0;

	for (size_t i = 0; i < all.n; i++) {
		bool kept = !read_host_device_claim(t, all.v[i], &r);

		for (size_t k = 0; !kept && k < n; k++)
			kept = !strcmp(but[k].uuid, r.uuid.text) && is_host_device_held_by_domain(t, &but[k], all.v[i]);
		if (!kept)
			pb_string_append(&back.v, &back.n, all.v[i]);
	}
	/* The kernel gives no device to a driver of the host while another one of its group may be in use by a guest.
	 */
	for (size_t i = 0; i < back.n; i++)
		if (read_host_device_claim(t, back.v[i], &r) && strcmp(r.driver.text, VFIO_DRIVER) &&
		    pci_device_has_driver(t, back.v[i], VFIO_DRIVER))
			unbind_pci_driver(t, back.v[i], NULL);
	for (size_t i = 0; i < back.n; i++) {
		int rc = read_host_device_claim(t, back.v[i], &r)
				 ? release_host_device(t, back.v[i], &r, first ? NULL : err)
				 : 0;

		first = first ? first : rc;
	}
	name_list_free(&back);
	return first;
}

/* ---- NICs with virtual functions ---- */

static int read_vf_count(const struct device_tree *t, const char *nic, const char *file)
{
	return atoi(sysfs__read(t, NIC "/%s", nic, file).text);
}

int host_devices_check_sriov_nic(const struct device_tree *t, const char *nic, struct err *err)
{
	if (!sysfs__exists(t, NIC "/sriov_totalvfs", nic))
		return err_set(err, ENODEV, "there is no NIC %s with SR-IOV", nic);
	if (!sysfs__exists(t, NIC "/virtfn0", nic))
		return err_set(err, EAGAIN, "%s has no virtual functions yet: see 'journalctl -u gantry-agent'", nic);
	return 0;
}

int host_devices_create_vfs(const struct device_tree *t, const char *nic, struct err *err)
{
	int most = read_vf_count(t, nic, "sriov_totalvfs");
	char number[16];

	if (most <= 0 || read_vf_count(t, nic, "sriov_numvfs") > 0)
		return 0;
	snprintf(number, sizeof(number), "%d", most < FUNCTIONS_MADE ? most : FUNCTIONS_MADE);
	return sysfs__write(t, number, err, NIC "/sriov_numvfs", nic);
}
