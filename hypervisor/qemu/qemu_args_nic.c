/* Network cards and the screen. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "hypervisor/qemu/qemu_args_internal.h"
#include "lib/spec/spec.h"

#define SEND_BATCH_NS 300000 /* how long an emulated card collects frames */

struct word_pair {
	const char *word, *device;
};

/* Models of network cards in xl.cfg and QEMU. */
static const struct word_pair nic_models[] = {
	{"virtio", "virtio-net-pci"},
	{"virtio-net", "virtio-net-pci"},
	{"virtio-net-pci", "virtio-net-pci"},
	{"netfront", "virtio-net-pci"},
	{"e1000", "e1000"},
	{"e1000e", "e1000e"},
	{"rtl8139", "rtl8139"},
	{"ne2k_pci", "ne2k_pci"},
	{"pcnet", "pcnet"},
	{"vmxnet3", "vmxnet3"},
	{"tulip", "tulip"},
	{"i82559er", "i82559er"},
};

static const struct word_pair screens[] = {
	{"stdvga", "VGA"},  {"std", "VGA"},	      {"", "VGA"},    {"cirrus", "cirrus-vga"},
	{"qxl", "qxl-vga"}, {"virtio", "virtio-vga"}, {"none", NULL},
};

static const struct word_pair *find_word(const struct word_pair *table, size_t n, const char *word)
{
	for (size_t i = 0; i < n; i++)
		if (!strcmp(table[i].word, word))
			return &table[i];
	return NULL;
}

static int spec_fail(struct qemu_args *a, const char *what, const char *value, const char *remedy)
{
	return err_set_status(a->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA,
			      "domain '%s': %s '%s' is unknown: use %s", a->spec->name, what, value, remedy);
}

unsigned qemu_args_nic_number(const Gantry__DomainSpec *spec, size_t i)
{
	return spec->nics[i]->number ? spec->nics[i]->number - 1 : (unsigned)i;
}

bool qemu_args__nics_have_slots(const Gantry__DomainSpec *spec)
{
	unsigned taken = 0;

	for (size_t i = 0; i < spec->n_nics; i++) {
		unsigned number = qemu_args_nic_number(spec, i);

		if (number >= QEMU_NIC_SLOTS || (taken & (1u << number)))
			return false;
		taken |= 1u << number;
	}
	return true;
}

/* Whether it is a virtio card that was booted with queues. */
static bool has_queues(const Gantry__DomainSpec *spec, size_t i)
{
	const struct word_pair *model =
		find_word(nic_models, ARRAY_SIZE(nic_models), spec_nic_model(spec, spec->nics[i]));

	return model && !strcmp(model->device, "virtio-net-pci") && spec->nic_queues > 0 && !spec->isolated;
}

unsigned qemu_args_nic_queues(const Gantry__DomainSpec *spec, size_t i)
{
	return !has_queues(spec, i) ? 1 : spec->nic_queues < LIMIT_NIC_QUEUES ? spec->nic_queues : LIMIT_NIC_QUEUES;
}

static json_t *tap_of(const struct qemu_args *a, size_t i, const char *id, json_t *device)
{
	json_t *tap = json_pack("{s:s, s:s, s:s, s:s, s:s}", "type", "tap", "id", id, "ifname", a->host->nics[i].ifname,
				"script", "no", "downscript", "no");
	int queues = (int)qemu_args_nic_queues(a->spec, i);

	if (!has_queues(a->spec, i))
		return tap;
	/* QEMU offers this feature, but vhost-net of Linux 6.1 does not: a guest that uses it could not move there. */
	json_object_set_new(device, "queue_reset", json_false());
	if (a->host->nics[i].vhost)
		json_object_set_new(tap, "vhost", json_true());
	else if (a->host->nics[i].emulated) /* emulated interrupts are expensive; the vCPU starts the timer itself */
		json_object_update_new(device, json_pack("{s:s, s:i, s:b}", "tx", "timer", "x-txtimer", SEND_BATCH_NS,
							 "ioeventfd", 0));
	if (queues > 1) {
		/* An interrupt for each direction of each queue, for the control queue, and for the configuration. */
		json_object_update_new(device, json_pack("{s:b, s:i}", "mq", 1, "vectors", 2 * queues + 2));
		json_object_set_new(tap, "queues", json_integer(queues));
	}
	return tap;
}

int qemu_args__nic(struct qemu_args *a, size_t i)
{
	const Gantry__Nic *nic = a->spec->nics[i];
	const struct word_pair *model = find_word(nic_models, ARRAY_SIZE(nic_models), spec_nic_model(a->spec, nic));
	const char *ifname = a->host->nics && !a->spec->isolated ? a->host->nics[i].ifname : NULL;
	int bootindex = qemu_args__bootindex(a->spec, 'n', i), rc = 0;
	unsigned number = qemu_args_nic_number(a->spec, i);
	char netdev[32], id[32];
	json_t *device;

	if (!model)
		return spec_fail(a, "vif model", nic->model,
				 "virtio, e1000e, e1000, rtl8139, vmxnet3, pcnet or ne2k_pci");
	if (!ifname && !a->spec->isolated)
		return err_set(a->err, EINVAL, "domain '%s': vif %s has no tap", a->spec->name, nic->mac);
	snprintf(netdev, sizeof(netdev), "net%u", number);
	snprintf(id, sizeof(id), "nic%u", number);
	device =
		json_pack("{s:s, s:s, s:s, s:s}", "driver", model->device, "id", id, "netdev", netdev, "mac", nic->mac);
	if (qemu_args__nics_have_slots(a->spec))
		qemu_args__put_slot(a, device, QEMU_SLOT_NICS + number);
	else
		rc = qemu_args__put_pci(a, device, QEMU_SLOT_NICS, QEMU_NIC_SLOTS, i, a->spec->n_nics);
	if (rc < 0) {
		json_decref(device);
		return rc;
	}
	if (bootindex >= 0 && !a->plugged)
		json_object_set_new(device, "bootindex", json_integer(bootindex));
	else if (bootindex < 0) /* no boot ROM: it is part of a migration, and its size differs between hosts */
		json_object_set_new(device, "romfile", json_string(""));
	if (nic->mtu && !strcmp(model->device, "virtio-net-pci"))
		json_object_set_new(device, "host_mtu", json_integer(nic->mtu));
	if (ifname)
		qemu_args__add_json(a, "-netdev", tap_of(a, i, netdev, device));
	else /* a hub of QEMU with no other port */
		qemu_args__add_json(
			a, "-netdev",
			json_pack("{s:s, s:s, s:i}", "type", "hubport", "id", netdev, "hubid", (int)number));
	qemu_args__add_json(a, "-device", device);
	return 0;
}

int qemu_args__nics(struct qemu_args *a)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < a->spec->n_nics; i++)
		rc = device_of_nic(a->spec, a->spec->nics[i]->mac) ? 0 : qemu_args__nic(a, i);
	return rc;
}

static int add_vnc(struct qemu_args *a, const Gantry__Display *display)
{
	const char *listen = *display->vnc_listen ? display->vnc_listen : "127.0.0.1";
	bool ipv6 = strchr(listen, ':') != NULL;
	int rc = qemu_args__check_word(a, "vnclisten", listen, ".:-%");

	if (rc == 0)
		rc = qemu_args__check_word(a, "keymap", display->keymap, "-_");
	if (rc < 0)
		return rc;
	/* QEMU would take this word for a type of socket. */
	if (!strcmp(listen, "unix"))
		return spec_fail(a, "vnclisten", listen, "an address");
	qemu_args__add(a, "-vnc", "%s%s%s:%u%s%s", ipv6 ? "[" : "", listen, ipv6 ? "]" : "", display->vnc_display,
		       display->vnc_unused ? ",to=99" : "", *display->vnc_password ? ",password=on" : "");
	if (*display->keymap)
		qemu_args__add(a, "-k", "%s", display->keymap);
	return 0;
}

/* Adds a graphics card if there is a display or if one is configured. Without one, guests use their serial console. */
int qemu_args__display(struct qemu_args *a)
{
	const Gantry__Display *display = NULL;
	const struct word_pair *screen = find_word(screens, ARRAY_SIZE(screens), a->spec->vga);
	json_t *device;

	for (size_t i = 0; !display && i < a->spec->n_displays; i++)
		if (a->spec->displays[i]->vnc)
			display = a->spec->displays[i];
	if (!screen)
		return spec_fail(a, "vga", a->spec->vga, "stdvga, cirrus, qxl, virtio or none");
	if (display && add_vnc(a, display) < 0)
		return -EINVAL;
	if (!screen->device || (!display && !*a->spec->vga))
		return 0;
	device = json_pack("{s:s, s:s}", "driver", screen->device, "id", "video");
	if (a->spec->video_memory_mib && !strcmp(screen->device, "VGA"))
		json_object_set_new(device, "vgamem_mb", json_integer(a->spec->video_memory_mib));
	qemu_args__put_pci(a, device, QEMU_SLOT_VGA, 1, 0, 1);
	qemu_args__add_json(a, "-device", device);
	/* A tablet: only absolute positions work on a remote screen. */
	device = json_pack("{s:s, s:s}", "driver", "qemu-xhci", "id", "usb");
	qemu_args__put_pci(a, device, QEMU_SLOT_USB, 1, 0, 1);
	qemu_args__add_json(a, "-device", device);
	qemu_args__add_json(a, "-device",
			    json_pack("{s:s, s:s, s:s}", "driver", "usb-tablet", "id", "tablet", "bus", "usb.0"));
	return 0;
}
