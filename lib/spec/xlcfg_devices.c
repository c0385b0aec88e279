/* Devices of the host in a domain's file: pci, usbdev, usbctrl, and the older usbdevice. Also smbios. */
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/cluster/guest/smbios.h"
#include "lib/spec/xlcfg_reader.h"

static int add_xlcfg_passthrough_device(struct xlcfg_reader *r, Gantry__DeviceKind kind, const char *key,
					const struct xlcfg_pos *pos, const char *text)
{
	char item[DEVICE_TEXT_BYTES];
	const char *ignored;
	struct err why;

	if (device_passthrough_parse(kind, text, item, &ignored, &why) < 0)
		return xlcfg__fail_at(pos, r->err, "%s: %s", key, why.text);
	if (ignored)
		xlcfg__warn(r, pos, "%s: '%.60s' has no effect", key, ignored);
	if (kind == DEVICE(PCI))
		pb_string_append(&r->spec->pci, &r->spec->n_pci, item);
	else
		pb_string_append(&r->spec->usb, &r->spec->n_usb, item);
	return 0;
}

static int parse_xlcfg_passthrough_list(struct xlcfg_reader *r, Gantry__DeviceKind kind, const char *key)
{
	const struct xlcfg_setting *setting = NULL;
	int rc = xlcfg__read_list(r, key, &setting);

	for (size_t i = 0; rc == 0 && setting && i < setting->n_items; i++)
		rc = add_xlcfg_passthrough_device(r, kind, key, &setting->items[i].pos, setting->items[i].text);
	return rc;
}

/* "host:BUS.NUMBER" and "host:VENDOR:PRODUCT" are devices of the host. A domain with a display always has a tablet. */
static int parse_xlcfg_legacy_usb(struct xlcfg_reader *r, const struct xlcfg_item *item)
{
	const char *device = strncmp(item->text, "host:", 5) ? NULL : item->text + 5;
	const char *dot = device ? strchr(device, '.') : NULL;
	_cleanup_free_ char *numbers =
		dot ? str_printf("hostbus=%.*s,hostaddr=%s", (int)(dot - device), device, dot + 1) : NULL;

	if (device)
		return add_xlcfg_passthrough_device(r, DEVICE(USB), "usbdevice", &item->pos,
						    numbers ? numbers : device);
	if (*item->text && strcmp(item->text, "tablet"))
		xlcfg__warn(r, &item->pos, "usbdevice '%.60s' has no effect: only a tablet is supported", item->text);
	return 0;
}

int xlcfg__read_passthrough(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *old = xlcfg__find_key(r, "usbdevice"), *controllers = xlcfg__find_key(r, "usbctrl");
	bool hvm = r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM;
	int rc = parse_xlcfg_passthrough_list(r, DEVICE(PCI), "pci");

	if (rc == 0)
		rc = parse_xlcfg_passthrough_list(r, DEVICE(USB), "usbdev");
	for (size_t i = 0; rc == 0 && hvm && old && i < old->n_items; i++)
		rc = old->items[i].text ? parse_xlcfg_legacy_usb(r, &old->items[i]) : 0;
	if (rc == 0 && controllers && !r->spec->n_usb)
		xlcfg__warn(r, &controllers->pos, "'usbctrl' is not needed: each USB device brings its own controller");
	return rc;
}

int xlcfg__read_smbios(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *setting = NULL;
	int rc = r->spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM ? xlcfg__read_list(r, "smbios", &setting) : 0;

	for (size_t i = 0; rc == 0 && setting && i < setting->n_items; i++) {
		const struct xlcfg_item *item = &setting->items[i];

		if (smbios_field_of(item->text))
			pb_string_append(&r->spec->smbios, &r->spec->n_smbios, item->text);
		else
			xlcfg__warn(r, &item->pos, "smbios: '%.60s' has no effect on this platform", item->text);
	}
	return rc;
}
