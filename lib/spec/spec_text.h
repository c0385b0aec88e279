/* The forms that texts in a domain's specification may have, for the rows of fields.c. Pure. */
#pragma once

struct text_form {
	bool (*is)(const char *text); /* "" is valid in each form: the field is not set */
	const char *description;      /* continues "'x' is not ..." */
};

extern const struct text_form form_any, form_line, form_lines, form_token, form_path, form_firmware, form_vga, form_cpu,
	form_cpu_set, form_uuid, form_interface, form_mac, form_listen, form_addresses, form_vlan, form_script,
	form_pci, form_usb, form_smbios;

/* Returns whether the text is a list of IPv4 and IPv6 addresses without prefixes, separated by blanks. It may be empty.
 */
bool spec_text_is_ip_list(const char *list);
/* Returns whether the text is valid as vlan= of a vif: V[p|u], A-B[u] or V+OFFSETxCOUNT[u], joined by '/'. */
bool spec_text_is_vlan(const char *text);
