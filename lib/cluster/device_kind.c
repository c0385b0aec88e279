#include "lib/cluster/device_kind.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"
#define HEX DIGITS "abcdefABCDEF"
#define MATCH_CHARS 300
#define USB_NUMBER_MAX 255

static const char *const kind_names[] = {[DEVICE(PCI)] = "pci", [DEVICE(USB)] = "usb", [DEVICE(MDEV)] = "mdev"};

const char *device_kind_to_string(Gantry__DeviceKind kind)
{
	return (size_t)kind < ARRAY_SIZE(kind_names) ? kind_names[kind] : "unknown";
}

/* ---- words ---- */

static bool is_valid_hostdev_identifier(const char *text)
{
	return *text && *text != '.' && strlen(text) < DEVICE_TEXT_BYTES && !text[strspn(text, LETTERS DIGITS "._-")];
}

bool device_name_is_valid(const char *text)
{
	return is_valid_hostdev_identifier(text) && strchr(LETTERS, *text);
}

/* Reads one to `digits` hexadecimal digits. */
static bool parse_hex_digits(const char **at, size_t digits, unsigned *ret)
{
	size_t len = strspn(*at, HEX);
	char text[9] = "";

	if (!len || len > digits)
		return false;
	memcpy(text, *at, len);
	*ret = (unsigned)strtoul(text, NULL, 16);
	*at += len;
	return true;
}

/* "10de:2204". */
static bool parse_vendor_product_id(const char *text, char ret[DEVICE_TEXT_BYTES])
{
	unsigned vendor, product;

	if (!parse_hex_digits(&text, 4, &vendor) || *text++ != ':' || !parse_hex_digits(&text, 4, &product) || *text)
		return false;
	snprintf(ret, DEVICE_TEXT_BYTES, "%04x:%04x", vendor, product);
	return true;
}

/* "[DOMAIN:]BUS:DEVICE[.FUNCTION]". Without a function, or with '*', it means all of them. */
static bool parse_pci_address(const char *text, char ret[DEVICE_TEXT_BYTES])
{
	unsigned domain = 0, bus, device;

	if (strchr(text, ':') != strrchr(text, ':') && (!parse_hex_digits(&text, 8, &domain) || *text++ != ':'))
		return false;
	if (!parse_hex_digits(&text, 2, &bus) || *text++ != ':' || !parse_hex_digits(&text, 2, &device) ||
	    device > 0x1f)
		return false;
	if (*text && (text[0] != '.' || !text[1] || !strchr("01234567*", text[1]) || text[2]))
		return false;
	snprintf(ret, DEVICE_TEXT_BYTES, "%04x:%02x:%02x.%c", domain, bus, device, *text ? text[1] : '*');
	return true;
}

static bool copy_hostdev_field_if_valid(bool ok, const char *text, char ret[DEVICE_TEXT_BYTES])
{
	return ok && *text && snprintf(ret, DEVICE_TEXT_BYTES, "%s", text) < DEVICE_TEXT_BYTES;
}

/* Returns the value of "key=value", or NULL. */
static const char *device_option_value(const char *part, const char *key)
{
	return !strncmp(part, key, strlen(key)) && part[strlen(key)] == '=' ? part + strlen(key) + 1 : NULL;
}

/* ---- matches ---- */

static bool is_printable_text(const char *text)
{
	while (*text >= ' ' && *text < 0x7f)
		text++;
	return !*text;
}

static bool parse_device_match_condition(const char *part, struct device_match *m)
{
	const char *value;

	if ((value = device_option_value(part, "host")))
		return copy_hostdev_field_if_valid(is_valid_hostdev_identifier(value), value, m->host);
	if ((value = device_option_value(part, "serial")))
		return copy_hostdev_field_if_valid(m->kind == DEVICE(USB) && is_printable_text(value), value,
						   m->serial);
	if (!(value = device_option_value(part, "address")))
		return false;
	return m->kind == DEVICE(USB)
		       ? copy_hostdev_field_if_valid(!value[strspn(value, DIGITS "-.")], value, m->address)
		       : parse_pci_address(value, m->address);
}

int device_parse_match_rule(const char *text, struct device_match *ret, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(text);
	char *rest = copy, *kind = strsep(&rest, ":"), *part = strsep(&rest, ",");
	struct device_match m = {0};
	bool ok;

	while ((size_t)m.kind < ARRAY_SIZE(kind_names) && strcmp(kind_names[m.kind], kind))
		m.kind++;
	ok = part && (size_t)m.kind < ARRAY_SIZE(kind_names) && strlen(text) <= MATCH_CHARS &&
	     (m.kind == DEVICE(MDEV) ? copy_hostdev_field_if_valid(is_valid_hostdev_identifier(part), part, m.mdev_type)
				     : parse_vendor_product_id(part, m.id));
	while (ok && (part = strsep(&rest, ",")))
		ok = parse_device_match_condition(part, &m);
	if (!ok)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "'%.100s' must be pci:VENDOR:PRODUCT, usb:VENDOR:PRODUCT[,serial=TEXT] or "
				      "mdev:TYPE, each with [,host=HOST][,address=ADDRESS]; 'clusterctl device list "
				      "HOST' shows what a host has",
				      text);
	*ret = m;
	return 0;
}

static bool equals_or_is_wildcard(const char *wanted, const char *text)
{
	return !*wanted || !strcmp(wanted, text);
}

bool device_matches_rule(const struct device_match *m, const char *host, const Gantry__HostDevice *d)
{
	size_t len = strcspn(m->address, "*");

	return d->kind == m->kind && equals_or_is_wildcard(m->id, d->id) &&
	       equals_or_is_wildcard(m->mdev_type, d->mdev_type) && equals_or_is_wildcard(m->serial, d->serial) &&
	       equals_or_is_wildcard(m->host, host) && equals_or_is_wildcard(m->nic, d->nic) &&
	       (m->address[len] ? !strncmp(m->address, d->address, len)
				: equals_or_is_wildcard(m->address, d->address)) &&
	       (!m->usb_bus || (m->usb_bus == strtoul(d->address, NULL, 10) && m->usb_number == d->usb_number));
}

const Gantry__Device *device_find_mapping_by_name(const Gantry__ClusterModel *s, const char *name)
{
	for (size_t i = 0; i < s->n_devices; i++)
		if (!strcmp(s->devices[i]->name, name))
			return s->devices[i];
	return NULL;
}

/* ---- items ---- */

static bool parse_usb_number(const char *text, unsigned *ret)
{
	char *end;
	unsigned long number = strtoul(text, &end, strncmp(text, "0x", 2) ? 10 : 16);

	*ret = (unsigned)number;
	return !*end && number >= 1 && number <= USB_NUMBER_MAX;
}

/* Reads one of the parts between commas. Returns false if it is invalid; *ret_used: whether it has an effect. */
static bool parse_passthrough_option(Gantry__DeviceKind kind, char *part, struct device_match *m, bool *ret_used)
{
	const char *value = device_option_value(part, kind == DEVICE(PCI) ? "bdf" : "id");
	char *guest_slot = strchr(part, '@');

	*ret_used = !guest_slot;
	if (guest_slot && kind == DEVICE(PCI))
		*guest_slot = '\0';
	if (!value && !strchr(part, '='))
		value = part;
	if (value)
		return kind == DEVICE(PCI) ? !*m->address && parse_pci_address(value, m->address)
					   : !*m->id && parse_vendor_product_id(value, m->id);
	if (kind == DEVICE(USB) && (value = device_option_value(part, "hostbus")))
		return parse_usb_number(value, &m->usb_bus);
	if (kind == DEVICE(USB) && (value = device_option_value(part, "hostaddr")))
		return parse_usb_number(value, &m->usb_number);
	/* These say what happens anyway. Each USB device gets a controller of its own. */
	*ret_used = !strcmp(part, "seize=1") || !strcmp(part, "type=hostdev") ||
		    device_option_value(part, "controller") || device_option_value(part, "port");
	return true;
}

static bool parse_passthrough_address(Gantry__DeviceKind kind, const char *text, struct device_match *m,
				      const char **ret_ignored)
{
	_cleanup_free_ char *copy = str_dup(text);
	char *rest = copy, *part;
	bool used;

	*m = (struct device_match){.kind = kind};
	*ret_ignored = NULL;
	while ((part = strsep(&rest, ","))) {
		part += strspn(part, " ");
		if (!parse_passthrough_option(kind, part, m, &used))
			return false;
		if (!used && !*ret_ignored)
			*ret_ignored =
				text + (part - copy) + (text[part - copy + strlen(part)] == '@' ? strlen(part) : 0);
	}
	if (kind == DEVICE(PCI))
		return *m->address;
	return *m->id ? !m->usb_bus && !m->usb_number : m->usb_bus && m->usb_number;
}

int device_passthrough_parse(Gantry__DeviceKind kind, const char *text, char ret[DEVICE_TEXT_BYTES],
			     const char **ret_ignored, struct err *err)
{
	struct device_match m;

	*ret_ignored = NULL;
	if (copy_hostdev_field_if_valid(device_name_is_valid(text), text, ret))
		return 0;
	if (!parse_passthrough_address(kind, text, &m, ret_ignored))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "'%.60s' must be the name of a device ('clusterctl device list') or %s", text,
				      kind == DEVICE(PCI) ? "an address such as 0000:03:00.0"
							  : "hostbus=N,hostaddr=N or an ID such as 046d:c52b");
	if (m.usb_bus)
		snprintf(ret, DEVICE_TEXT_BYTES, "hostbus=%u,hostaddr=%u", m.usb_bus, m.usb_number);
	else
		strcpy(ret, kind == DEVICE(PCI) ? m.address : m.id);
	return 0;
}

bool device_passthrough_is_valid(Gantry__DeviceKind kind, const char *item)
{
	char form[DEVICE_TEXT_BYTES];
	const char *ignored;

	return device_passthrough_parse(kind, item, form, &ignored, NULL) == 0 && !strcmp(form, item);
}

struct device_match device_address_to_match_rule(Gantry__DeviceKind kind, const char *item)
{
	struct device_match m;
	const char *ignored;

	/* An invalid item matches nothing. */
	if (!parse_passthrough_address(kind, item, &m, &ignored))
		strcpy(m.id, "none");
	return m;
}

bool device_spec_has_pci_usb_address(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_pci + spec->n_usb; i++)
		if (!device_name_is_valid(i < spec->n_pci ? spec->pci[i] : spec->usb[i - spec->n_pci]))
			return true;
	return false;
}

/* ---- what domains have ---- */

const Gantry__HeldDevice *device_assigned_to_nic(const Gantry__DomainSpec *spec, const char *mac)
{
	for (size_t i = 0; i < spec->n_held; i++)
		if (*spec->held[i]->nic && !strcmp(spec->held[i]->item, mac))
			return spec->held[i];
	return NULL;
}

void device_clear_domain_assignments(Gantry__DomainSpec *spec)
{
	while (spec->n_held)
		PB_REMOVE(spec, held, spec->n_held - 1);
}

void device_mdev_uuid(const char *uuid, const Gantry__HeldDevice *held, char ret[DEVICE_TEXT_BYTES])
{
	_cleanup_free_ char *all =
		str_printf("%s %u %s %s", uuid, held->slot, held->mdev_type, held->n_addresses ? *held->addresses : "");

	snprintf(ret, DEVICE_TEXT_BYTES, "%08x%.28s", str_hash(all), strlen(uuid) > 8 ? uuid + 8 : "");
}

const Gantry__HostDevice *device_find_by_address(const Gantry__HostFacts *facts, Gantry__DeviceKind kind,
						 const char *address)
{
	for (size_t i = 0; facts && i < facts->n_devices; i++)
		if (facts->devices[i]->kind == kind && !strcmp(facts->devices[i]->address, address))
			return facts->devices[i];
	return NULL;
}

bool device_conflicts_with_assigned(const Gantry__HostFacts *facts, const Gantry__HostDevice *d,
				    const Gantry__HeldDevice *held)
{
	const Gantry__HostDevice *first;

	if (!held->n_addresses || (d->kind == DEVICE(MDEV) && held->kind == DEVICE(MDEV)))
		return false;
	if (pb_strings_contain(held->addresses, held->n_addresses, d->address))
		return true;
	first = *d->group ? device_find_by_address(facts, DEVICE(PCI), held->addresses[0]) : NULL;
	return first && !strcmp(first->group, d->group);
}

bool device_is_mdev_instance(const Gantry__HostDevice *d, const Gantry__HeldDevice *held)
{
	return d->kind == DEVICE(MDEV) && !strcmp(held->mdev_type, d->mdev_type) &&
	       pb_strings_contain(held->addresses, held->n_addresses, d->address);
}

const Gantry__DomainSpec *device_current_or_pending_spec(const Gantry__Domain *d)
{
	return d->change && d->change->n_held > d->spec->n_held ? d->change : d->spec;
}
