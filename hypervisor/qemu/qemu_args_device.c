/* Devices of the host (DomainSpec.held). Each has a slot of its own, so that it can leave while the guest runs. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args_internal.h"

#define PORTS_PER_SLOT (QEMU_SLOT_FUNCTIONS - 1)

_Static_assert(DEVICE_PORTS <= 2 * PORTS_PER_SLOT, "the ports are functions of two slots");
_Static_assert(QEMU_SLOT_DEVICES + DEVICE_SLOTS - DEVICE_PORTS <= QEMU_SLOT_NICS, "the other slots are free");

bool qemu_args__has_ports_in(const struct qemu_args *a, int slot)
{
	return (slot == QEMU_SLOT_WATCHDOG && a->spec->device_ports) ||
	       (slot == QEMU_SLOT_SERIAL && a->spec->device_ports > PORTS_PER_SLOT);
}

char *qemu_args__device_id(const Gantry__HeldDevice *held, size_t function)
{
	return str_printf(QEMU_DEVICE_ID "%u-%zu", held->slot, function);
}

/* Drivers of graphics cards need a PCI Express port; the bus of the disks is conventional PCI. */
static void add_function(struct qemu_args *a, const Gantry__HeldDevice *held, size_t function, json_t *device)
{
	bool port = held->slot < DEVICE_PORTS;
	_cleanup_free_ char *id = qemu_args__device_id(held, function);

	if (port)
		json_object_set_new(device, "bus", json_sprintf("port%u", held->slot));
	else
		qemu_args__put_slot(a, device, 0);
	json_object_set_new(device, "addr",
			    json_sprintf("%x.%zx", port ? 0 : QEMU_SLOT_DEVICES + held->slot - DEVICE_PORTS, function));
	json_object_set_new(device, "id", json_string(id));
	if (held->n_addresses > 1)
		json_object_set_new(device, "multifunction", json_true());
	qemu_args__add_json(a, "-device", device);
}

/* QEMU opens the device at this port whenever one with this ID appears there. */
static void add_usb(struct qemu_args *a, const Gantry__HeldDevice *held)
{
	_cleanup_free_ char *controller = qemu_args__device_id(held, 0), *id = qemu_args__device_id(held, 1);
	const char *port = strchr(held->addresses[0], '-');
	unsigned vendor = 0, product = 0;

	sscanf(held->id, "%4x:%4x", &vendor, &product);
	add_function(a, held, 0, json_pack("{s:s}", "driver", "qemu-xhci"));
	qemu_args__add_json(a, "-device",
			    json_pack("{s:s, s:s, s:o, s:i, s:s, s:i, s:i}", "driver", "usb-host", "id", id, "bus",
				      json_sprintf("%s.0", controller), "hostbus", atoi(held->addresses[0]), "hostport",
				      port ? port + 1 : "0", "vendorid", (int)vendor, "productid", (int)product));
}

int qemu_args__device(struct qemu_args *a, const Gantry__HeldDevice *held)
{
	char mdev[DEVICE_TEXT_BYTES];

	if (!a->q35 || !held->n_addresses || held->n_addresses > DEVICE_FUNCTIONS || held->slot >= DEVICE_SLOTS)
		return err_set(a->err, EINVAL, "domain '%s': device '%s' has no place in this machine", a->spec->name,
			       held->item);
	if (held->kind == DEVICE(USB)) {
		add_usb(a, held);
	} else if (held->kind == DEVICE(MDEV)) {
		device_mdev_name(a->spec->uuid, held, mdev);
		add_function(a, held, 0,
			     json_pack("{s:s, s:o}", "driver", "vfio-pci", "sysfsdev",
				       json_sprintf("/sys/bus/mdev/devices/%s", mdev)));
	}
	/* A running guest looks at the slot when function 0 arrives. */
	for (size_t i = held->n_addresses; held->kind == DEVICE(PCI) && i-- > 0;)
		add_function(a, held, i,
			     json_pack("{s:s, s:o}", "driver", "vfio-pci", "sysfsdev",
				       json_sprintf("/sys/bus/pci/devices/%s", held->addresses[i])));
	return 0;
}

int qemu_args__devices(struct qemu_args *a)
{
	int rc = 0;

	for (unsigned i = 0; a->q35 && i < a->spec->device_ports && i < DEVICE_PORTS; i++)
		qemu_args__add_json(
			a, "-device",
			json_pack("{s:s, s:o, s:s, s:o, s:i}", "driver", "pcie-root-port", "id",
				  json_sprintf("port%u", i), "bus", "pcie.0", "addr",
				  json_sprintf("%x.%x", i < PORTS_PER_SLOT ? QEMU_SLOT_WATCHDOG : QEMU_SLOT_SERIAL,
					       i % PORTS_PER_SLOT + 1),
				  "chassis", (int)i + 1));
	for (size_t i = 0; rc == 0 && i < a->spec->n_held; i++)
		rc = qemu_args__device(a, a->spec->held[i]);
	return rc;
}
