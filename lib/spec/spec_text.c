#include "lib/spec/spec_text.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cpu_mask.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/cluster/guest/smbios.h"
#include "proto/model.pb-c.h"
#include "lib/spec/hotplug_script.h"

#define DIGITS "0123456789"
#define ALNUM "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS
#define VLAN_MAX 4094

static bool is_in_string_list(const char *text, const char *const *choices)
{
	while (*choices && strcmp(*choices, text) != 0)
		choices++;
	return *choices;
}

/* File names and command lines may have spaces, quotes, commas and UTF-8. */
static bool is_single_line(const char *text)
{
	for (; *text; text++)
		if ((unsigned char)*text < 0x20 || *text == 0x7f)
			return false;
	return true;
}

/* Terminals would carry out the other control characters, which include U+0080 to U+009F. */
static bool is_valid_multiline_text(const char *text)
{
	for (const unsigned char *p = (const unsigned char *)text; *p; p++)
		if ((*p < 0x20 && *p != '\n' && *p != '\t') || *p == 0x7f || (*p == 0xc2 && p[1] < 0xa0))
			return false;
	return true;
}

/* Any text is valid: it is only passed to QEMU, as one argument. */
static bool validator_accept_any_string(const char *text)
{
	return true;
}

static bool is_valid_spec_identifier(const char *text)
{
	return *text != '-' && text[strspn(text, ALNUM "._-")] == '\0';
}

static bool is_valid_ifname(const char *text)
{
	return *text != '-' && strcmp(text, ".") && strcmp(text, "..") && text[strspn(text, ALNUM "._-:@+")] == '\0';
}

static bool is_absolute_path_or_empty(const char *text)
{
	return (!*text || *text == '/') && is_single_line(text);
}

static bool is_valid_firmware_option(const char *text)
{
	static const char *const choices[] = {"", "bios", "seabios", "uefi", "ovmf", NULL};

	return is_in_string_list(text, choices) || is_absolute_path_or_empty(text);
}

static bool is_valid_vga_model(const char *text)
{
	static const char *const choices[] = {"", "none", "std", "stdvga", "cirrus", "qxl", "virtio", NULL};

	return is_in_string_list(text, choices);
}

/* A model with features: "host,-vmx", "Skylake-Client-v1,+aes". */
static bool is_valid_cpu_model(const char *text)
{
	return *text != '-' && *text != ',' && text[strspn(text, ALNUM "._-+,=:")] == '\0';
}

static bool is_valid_cpuset(const char *text)
{
	return !cpu_mask_parse(text, NULL, NULL);
}

static bool has_only_mac_address_chars(const char *text)
{
	return text[strspn(text, DIGITS "abcdefABCDEF:")] == '\0';
}

static bool is_uuid_or_empty(const char *text)
{
	return !*text || uuid_is_valid(text);
}

static bool is_valid_listen_address(const char *text)
{
	return !*text || strcmp(text, "localhost") == 0 || (!strchr(text, '/') && ip_prefix_is_valid(text));
}

bool spec_text_is_ip_list(const char *list)
{
	for (const char *at = list + strspn(list, " "); *at; at += strspn(at, " ")) {
		_cleanup_free_ char *one = str_printf("%.*s", (int)strcspn(at, " "), at);

		if (strchr(one, '/') || !ip_prefix_is_valid(one))
			return false;
		at += strlen(one);
	}
	return true;
}

static bool parse_vlan_id(const char **p)
{
	uint64_t value;

	return str_parse_number(p, &value) && value >= 1 && value <= VLAN_MAX;
}

/* Reads one part of the list and moves *p after it. */
static bool parse_vlan_list_item(const char **p)
{
	uint64_t first = strtoul(*p, NULL, 10), offset, count;
	const char *last;

	if (!parse_vlan_id(p))
		return false;
	if (**p == '-') {
		last = ++*p;
		if (!parse_vlan_id(p) || strtoul(last, NULL, 10) < first)
			return false;
		*p += **p == 'u';
	} else if (**p == '+') {
		++*p;
		if (!str_parse_number(p, &offset) || *(*p)++ != 'x' || !str_parse_number(p, &count) || !offset ||
		    !count || offset > VLAN_MAX || count > VLAN_MAX || first + offset * (count - 1) > VLAN_MAX)
			return false;
		*p += **p == 'u';
	} else {
		*p += **p == 'p' || **p == 'u';
	}
	return true;
}

bool spec_text_is_vlan(const char *text)
{
	for (const char *p = text; parse_vlan_list_item(&p); p++)
		if (*p != '/')
			return !*p;
	return false;
}

static bool is_valid_vlan_option(const char *text)
{
	return !*text || spec_text_is_vlan(text);
}

const struct text_form form_any = {validator_accept_any_string, "a text"},
		       form_line = {is_single_line, "a text without line breaks and other control characters"},
		       form_lines = {is_valid_multiline_text,
				     "a text without control characters other than line feeds and tabs"},
		       form_token = {is_valid_spec_identifier, "a word of letters, digits and . _ -"},
		       form_path = {is_absolute_path_or_empty, "an absolute path without control characters"},
		       form_firmware = {is_valid_firmware_option, "bios, uefi or an absolute path"},
		       form_vga = {is_valid_vga_model, "stdvga, cirrus, qxl, virtio or none"},
		       form_cpu = {is_valid_cpu_model, "a CPU model, with features after commas"},
		       form_cpu_set = {is_valid_cpuset, "a set of CPUs, such as 0-3,^2"},
		       form_uuid = {is_uuid_or_empty, "a uuid"},
		       form_interface = {is_valid_ifname, "an interface's name: letters, digits and . _ - : @ +"},
		       form_mac = {has_only_mac_address_chars, "a MAC address"},
		       form_listen = {is_valid_listen_address, "an IP address or localhost"},
		       form_addresses = {spec_text_is_ip_list, "IPv4 or IPv6 addresses, separated by spaces"},
		       form_script = {hotplug_script_is_valid, "the name of a file in " HOTPLUG_SCRIPTS},
		       form_vlan = {is_valid_vlan_option, "made of V[p|u], A-B[u] or V+OFFSETxCOUNT[u], joined by '/'"};

static bool is_valid_pci_passthrough(const char *text)
{
	return device_passthrough_is_valid(DEVICE(PCI), text);
}

static bool is_valid_usb_passthrough(const char *text)
{
	return device_passthrough_is_valid(DEVICE(USB), text);
}

const struct text_form form_pci = {is_valid_pci_passthrough,
				   "the name of a device, or an address such as 0000:03:00.0"};
const struct text_form form_usb = {is_valid_usb_passthrough,
				   "the name of a device, hostbus=N,hostaddr=N, or an ID such as 046d:c52b"};

static bool is_smbios_item(const char *text)
{
	return !*text || (smbios_field_of(text) && form_line.is(text));
}

const struct text_form form_smbios = {is_smbios_item, "a line such as system_serial_number=A1; see gantry-xl.cfg(5)"};
