/* Takes devices from the host and gives them back (the kernel's Documentation/driver-api/vfio.rst).
 *
 * A record is written before a device is changed. Its name is the device's in sysfs; its one line has the kind, the
 * domain, the device's ID, and for PCI the former driver and driver_override and the card whose virtual function was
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
#define FUNCTIONS_MAX 4096 /* of one card */
#define FUNCTIONS_MADE 32
#define CARD "/sys/class/net/%s/device"

struct record {
	struct word kind, uuid, id, driver, override, card;
};

static bool record_read(const struct device_tree *t, const char *name, struct record *r)
{
	_cleanup_free_ char *path = tree__path(t, PATH_DEVICES "/%s", name);
	struct buf text = {0};
	bool ok = atomic_file_read(path, RECORD_BYTES, &text, NULL) == 0 &&
		  sscanf(buf_str(&text), "%64s %64s %64s %64s %64s %64s", r->kind.text, r->uuid.text, r->id.text,
			 r->driver.text, r->override.text, r->card.text) == 6;

	buf_free(&text);
	return ok;
}

static const char *or_dash(const char *text)
{
	return *text && strcmp(text, "(null)") ? text : "-";
}

/* Puts the device on record, unless it is there for this domain. */
static int claim(const struct device_tree *t, const struct device_owner *o, const char *name, struct err *err)
{
	_cleanup_free_ char *folder = tree__path(t, PATH_DEVICES), *path = str_printf("%s/%s", folder, name);
	_cleanup_free_ char *line = str_printf("%s %s %s %s %s %s\n", device_kind_word(o->held->kind), o->uuid,
					       o->held->id, or_dash(tree__link(t, PCI_DEVICES "/%s/driver", name).text),
					       or_dash(tree__read(t, PCI_DEVICES "/%s/driver_override", name).text),
					       or_dash(o->held->card));
	struct record r;
	int rc;

	if (record_read(t, name, &r))
		return strcmp(r.uuid.text, o->uuid) ? err_set(err, EBUSY, "another domain still has %s", name) : 0;
	rc = path_make_dirs(folder, 0700, err);
	return rc < 0 ? rc : atomic_file_write(path, line, strlen(line), 0600, err);
}

/* Takes `node` over. */
static int give_node(char *node, uint32_t uid, struct err *err)
{
	_cleanup_free_ char *path = node;

	return chown(path, uid, (gid_t)-1) < 0 ? err_set(err, errno, "%s: %s", path, strerror(errno)) : 0;
}

static char *group_node(const struct device_tree *t, const char *bus, const char *name)
{
	return tree__path(t, "/dev/vfio/%s", tree__link(t, "%s/%s/iommu_group", bus, name).text);
}

static char *usb_node(const struct device_tree *t, const char *address)
{
	return tree__path(t, "/dev/bus/usb/%03d/%03d", atoi(address),
			  atoi(tree__read(t, USB_DEVICES "/%s/devnum", address).text));
}

/* ---- PCI ---- */

static bool has_driver(const struct device_tree *t, const char *address, const char *driver)
{
	return !strcmp(or_dash(tree__link(t, PCI_DEVICES "/%s/driver", address).text), driver);
}

static int unbind(const struct device_tree *t, const char *address, struct err *err)
{
	return has_driver(t, address, "-") ? 0 : tree__write(t, address, err, PCI_DEVICES "/%s/driver/unbind", address);
}

static int bind_vfio(const struct device_tree *t, const char *address, struct err *err)
{
	int rc;

	if (has_driver(t, address, VFIO_DRIVER))
		return 0;
	rc = tree__write(t, VFIO_DRIVER, err, PCI_DEVICES "/%s/driver_override", address);
	if (rc == 0)
		rc = unbind(t, address, err);
	if (rc == 0)
		rc = tree__write(t, address, err, "/sys/bus/pci/drivers_probe");
	if (rc == 0 && !has_driver(t, address, VFIO_DRIVER))
		rc = err_set(err, ENOTSUP, VFIO_DRIVER " does not accept %s: see 'journalctl -k' there", address);
	return rc;
}

/* The card enforces the address and the VLAN; the guest cannot change them. mac NULL: the function is unused again. */
static int set_function(const struct device_tree *t, const char *card, const char *address, const char *mac,
			uint32_t vlan, struct err *err)
{
	char number[16], tag[16];
	unsigned i = 0;

	while (i < FUNCTIONS_MAX && strcmp(tree__link(t, CARD "/virtfn%u", card, i).text, address))
		i++;
	if (i == FUNCTIONS_MAX)
		return err_set(err, ENODEV, "%s is no virtual function of %s", address, card);
	snprintf(number, sizeof(number), "%u", i);
	snprintf(tag, sizeof(tag), "%u", vlan);
	return t->run((const char *[]){"ip", "link", "set", "dev", card, "up", "vf", number, "mac",
				       mac ? mac : "00:00:00:00:00:00", "vlan", tag, "spoofchk", "on", NULL},
		      err);
}

static int take_group(const struct device_tree *t, const struct device_owner *o, const char *address, struct err *err)
{
	_cleanup_names_ struct names group = tree__list(t, PCI_DEVICES "/%s/iommu_group/devices", address);
	int rc = 0;

	if (!tree__has(t, "/sys/bus/pci/drivers/" VFIO_DRIVER))
		rc = t->run((const char *[]){"modprobe", "-a", VFIO_DRIVER, "vfio_iommu_type1", NULL}, err);
	for (size_t i = 0; rc == 0 && i < group.n; i++)
		rc = device__is_bridge(t, group.v[i]) ? 0 : claim(t, o, group.v[i], err);
	for (size_t i = 0; rc == 0 && i < group.n; i++)
		rc = device__is_bridge(t, group.v[i]) ? 0 : bind_vfio(t, group.v[i], err);
	if (rc == 0 && *o->held->card)
		rc = set_function(t, o->held->card, address, o->held->item, o->held->vlan, err);
	return rc < 0 ? rc : give_node(group_node(t, PCI_DEVICES, address), o->uid, err);
}

/* Each step can be repeated. The host's driver must not meet the device in the state that a guest has left it in. */
static int give_back_pci(const struct device_tree *t, const char *address, const struct record *r, struct err *err)
{
	bool stays = !strcmp(r->driver.text, VFIO_DRIVER);
	int rc = 0;

	if (!tree__has(t, PCI_DEVICES "/%s", address))
		return 0;
	give_node(group_node(t, PCI_DEVICES, address), 0, NULL);
	/* Some cards refuse the empty address. The next domain sets its own in any case. */
	if (strcmp(r->card.text, "-"))
		set_function(t, r->card.text, address, NULL, 0, NULL);
	if (!stays && has_driver(t, address, VFIO_DRIVER))
		rc = unbind(t, address, err);
	/* Not every device can be reset alone; vfio-pci has tried its bus when QEMU closed it. */
	if (rc == 0 && (stays || has_driver(t, address, "-")))
		tree__write(t, "1", NULL, PCI_DEVICES "/%s/reset", address);
	if (rc == 0)
		rc = tree__write(t, strcmp(r->override.text, "-") ? r->override.text : "\n", err,
				 PCI_DEVICES "/%s/driver_override", address);
	if (rc == 0 && strcmp(r->driver.text, "-") && has_driver(t, address, "-"))
		rc = tree__write(t, address, err, "/sys/bus/pci/drivers_probe");
	return rc;
}

/* ---- USB and mediated devices ---- */

/* Returns whether a USB device with this ID is at the port, and the host does not use it. */
static bool is_for_guests(const struct device_tree *t, const char *address, const char *id)
{
	struct host_uses uses = host_uses__find(t, false);
	bool ok = !strcmp(device__usb_id(t, address).text, id) && !host_uses__of(t, &uses, USB_DEVICES, address);

	host_uses__free(&uses);
	return ok;
}

/* QEMU takes the interfaces from their drivers itself, and does not return them if it is killed. The device is
 * configured anew, which also offers them to the drivers. Another device may be at the port by now. */
static int give_back_usb(const struct device_tree *t, const char *address, const struct record *r, struct err *err)
{
	give_node(usb_node(t, address), 0, NULL);
	if (!is_for_guests(t, address, r->id.text))
		return 0;
	tree__write(t, "0", NULL, USB_DEVICES "/%s/authorized", address);
	return tree__write(t, "1", err, USB_DEVICES "/%s/authorized", address);
}

void host_devices_follow(const struct device_tree *t, const struct device_owner *o)
{
	const Gantry__HeldDevice *held = o->held;
	struct record r;

	if (held->kind == DEVICE(USB) && record_read(t, held->addresses[0], &r) && !strcmp(r.uuid.text, o->uuid) &&
	    is_for_guests(t, held->addresses[0], held->id))
		give_node(usb_node(t, held->addresses[0]), o->uid, NULL);
}

static int take_mdev(const struct device_tree *t, const struct device_owner *o, struct err *err)
{
	char name[DEVICE_TEXT_BYTES];
	int rc;

	device_mdev_name(o->uuid, o->held, name);
	rc = claim(t, o, name, err);
	if (rc == 0 && !tree__has(t, MDEV_DEVICES "/%s", name))
		rc = tree__write(t, name, err, PCI_DEVICES "/%s/mdev_supported_types/%s/create", o->held->addresses[0],
				 o->held->mdev_type);
	return rc < 0 ? rc : give_node(group_node(t, MDEV_DEVICES, name), o->uid, err);
}

/* ---- all kinds ---- */

/* The cluster has chosen by an older list. Only addresses and types that the host has now get into paths. */
static int check(const Gantry__HostFacts *now, const Gantry__HeldDevice *held, size_t i, struct err *err)
{
	for (size_t k = 0; k < now->n_devices; k++) {
		const Gantry__HostDevice *d = now->devices[k];

		if (d->kind != held->kind || strcmp(d->address, held->addresses[i]) ||
		    strcmp(d->mdev_type, held->mdev_type) || (!i && strcmp(d->id, held->id)) ||
		    (*held->card && strcmp(d->card, held->card)))
			continue;
		return *d->obstacle ? err_set(err, EPERM, "%s stays with the host: %s", d->address, d->obstacle) : 0;
	}
	return err_set(err, ENODEV, "there is no %s device %s at %s any more", device_kind_word(held->kind), held->id,
		       held->addresses[i]);
}

int host_devices_take(const struct device_tree *t, const struct device_owner *o, struct err *err)
{
	const Gantry__HeldDevice *held = o->held;
	Gantry__HostFacts *now = device__scan(t, true);
	int rc = held->n_addresses ? 0 : err_set(err, EINVAL, "it has no address");

	for (size_t i = 0; rc == 0 && i < held->n_addresses; i++)
		rc = check(now, held, i, err);
	gantry__host_facts__free_unpacked(now, NULL);
	if (rc == 0 && held->kind == DEVICE(MDEV))
		rc = take_mdev(t, o, err);
	if (rc == 0 && held->kind == DEVICE(USB) && (rc = claim(t, o, held->addresses[0], err)) == 0)
		rc = give_node(usb_node(t, held->addresses[0]), o->uid, err);
	for (size_t i = 0; rc == 0 && held->kind == DEVICE(PCI) && i < held->n_addresses; i++)
		rc = take_group(t, o, held->addresses[i], err);
	return rc < 0 ? err_prefix(err, rc, "device '%s'", held->item) : 0;
}

static bool is_kept_by(const struct device_tree *t, const struct device_owner *o, const char *name)
{
	char mdev[DEVICE_TEXT_BYTES];

	device_mdev_name(o->uuid, o->held, mdev);
	if (o->held->kind == DEVICE(MDEV))
		return !strcmp(mdev, name);
	for (size_t i = 0; i < o->held->n_addresses; i++)
		if (!strcmp(o->held->addresses[i], name) ||
		    tree__has(t, PCI_DEVICES "/%s/iommu_group/devices/%s", o->held->addresses[i], name))
			return true;
	return false;
}

static int give_back(const struct device_tree *t, const char *name, const struct record *r, struct err *err)
{
	_cleanup_free_ char *path = tree__path(t, PATH_DEVICES "/%s", name);
	int rc = 0;

	if (!strcmp(r->kind.text, device_kind_word(DEVICE(PCI))))
		rc = give_back_pci(t, name, r, err);
	else if (!strcmp(r->kind.text, device_kind_word(DEVICE(USB))))
		rc = give_back_usb(t, name, r, err);
	else if (tree__has(t, MDEV_DEVICES "/%s", name))
		rc = tree__write(t, "1", err, MDEV_DEVICES "/%s/remove", name);
	if (rc == 0)
		unlink(path);
	return rc < 0 ? err_prefix(err, rc, "device %s cannot be given back to the host", name) : 0;
}

int host_devices_give_back(const struct device_tree *t, const struct device_owner *but, size_t n, struct err *err)
{
	_cleanup_names_ struct names all = tree__list(t, PATH_DEVICES);
	struct names back = {0};
	struct record r;
	int first = 0;

	for (size_t i = 0; i < all.n; i++) {
		bool kept = !record_read(t, all.v[i], &r);

		for (size_t k = 0; !kept && k < n; k++)
			kept = !strcmp(but[k].uuid, r.uuid.text) && is_kept_by(t, &but[k], all.v[i]);
		if (!kept)
			pb_string_append(&back.v, &back.n, all.v[i]);
	}
	/* The kernel gives no device to a driver of the host while another one of its group may be in use by a guest.
	 */
	for (size_t i = 0; i < back.n; i++)
		if (record_read(t, back.v[i], &r) && strcmp(r.driver.text, VFIO_DRIVER) &&
		    has_driver(t, back.v[i], VFIO_DRIVER))
			unbind(t, back.v[i], NULL);
	for (size_t i = 0; i < back.n; i++) {
		int rc = record_read(t, back.v[i], &r) ? give_back(t, back.v[i], &r, first ? NULL : err) : 0;

		first = first ? first : rc;
	}
	names_free(&back);
	return first;
}

/* ---- cards with virtual functions ---- */

static int functions_of(const struct device_tree *t, const char *card, const char *file)
{
	return atoi(tree__read(t, CARD "/%s", card, file).text);
}

int host_devices_check_card(const struct device_tree *t, const char *card, struct err *err)
{
	if (!tree__has(t, CARD "/sriov_totalvfs", card))
		return err_set(err, ENODEV, "there is no network card %s with SR-IOV", card);
	if (!tree__has(t, CARD "/virtfn0", card))
		return err_set(err, EAGAIN, "%s has no virtual functions yet: see 'journalctl -u gantry-agent'", card);
	return 0;
}

int host_devices_split_card(const struct device_tree *t, const char *card, struct err *err)
{
	int most = functions_of(t, card, "sriov_totalvfs");
	char number[16];

	if (most <= 0 || functions_of(t, card, "sriov_numvfs") > 0)
		return 0;
	snprintf(number, sizeof(number), "%d", most < FUNCTIONS_MADE ? most : FUNCTIONS_MADE);
	return tree__write(t, number, err, CARD "/sriov_numvfs", card);
}
