/* device create, list, delete: names for devices of the hosts. pci-attach, usbdev-attach and the like, as in xl. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/device_kind.h"
#include "lib/view/device_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define WHAT(x) GANTRY__CMD_DOMAIN_CHANGE__WHAT_##x

static int fetch_model_with_host_devices(struct invocation *inv, Gantry__CtlModel **ret)
{
	return cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(DOMAIN), .host_facts = true}, ret);
}

static const char *get_json_string(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

static char *table_cell_or_dash(const char *text)
{
	return str_dup(*text ? text : "-");
}

static char *json_array_to_table_cell(const json_t *list)
{
	struct buf text = {0};
	const json_t *one;
	char *joined;
	size_t i;

	json_array_foreach (list, i, one)
		buf_printf(&text, "%s%s", i ? "," : "", json_string_value(one));
	joined = table_cell_or_dash(buf_str(&text));
	buf_free(&text);
	return joined;
}

/* ---- the cluster's devices ---- */

static int list_device_mappings(struct invocation *inv, const Gantry__ClusterModel *s)
{
	static const struct output_column columns[] = {
		{"Device", .rows = "device mappings"}, {"Match", false}, {"Hosts", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < s->n_devices; i++) {
		json_t *json = device_view_mapping_json(s, s->devices[i]);
		char *const cells[] = {str_dup(s->devices[i]->name), str_dup(s->devices[i]->match),
				       str_dup(get_json_string(json, "availability"))};

		output_table_add_row(t, cells, json);
	}
	return cmd_list_or_show(inv, t, NULL);
}

/* The second column is what 'device create' takes. */
static int list_host_devices(struct invocation *inv, const Gantry__ClusterModel *s, const Gantry__Host *h)
{
	static const struct output_column columns[] = {{"Address", .rows = "devices"},
						       {"Match", false},
						       {"Group", true},
						       {"Driver", false},
						       {"Names", false},
						       {"Domains", false},
						       {"Description", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; h->facts && i < h->facts->n_devices; i++) {
		const Gantry__HostDevice *d = h->facts->devices[i];
		json_t *json = device_view_host_device_json(s, h, d);
		char *const cells[] = {
			str_dup(d->address),
			str_dup(get_json_string(json, "match")),
			table_cell_or_dash(d->group),
			table_cell_or_dash(d->driver),
			json_array_to_table_cell(json_object_get(json, "names")),
			json_array_to_table_cell(json_object_get(json, "domains")),
			str_printf("%s%s%s%s%s", d->product, *d->nic ? " of " : "", d->nic,
				   *d->obstacle ? "; not for domains: " : "", d->obstacle),
		};

		output_table_add_row(t, cells, json);
	}
	return output_table_print_and_free(t, &inv->err);
}

static int cmd_device_list(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Host *h = NULL;
	int rc = fetch_model_with_host_devices(inv, &m);

	if (rc < 0)
		return rc;
	if (inv->n_args && invocation_has_verb(inv, "list"))
		rc = cmd_find_host(inv, m, &h);
	if (rc == 0)
		rc = h ? list_host_devices(inv, m->model, h) : list_device_mappings(inv, m->model);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int cmd_device_create(struct invocation *inv)
{
	Gantry__CmdDeviceMappingCreate body = GANTRY__CMD_DEVICE_MAPPING_CREATE__INIT;
	Gantry__Device device = GANTRY__DEVICE__INIT;
	Gantry__CtlModel *m = NULL;
	struct device_match match;
	int rc = device_parse_match_rule(inv->args[1], &match, &inv->err);

	if (rc == 0)
		rc = fetch_model_with_host_devices(inv, &m);
	if (rc < 0)
		return rc;
	device.name = (char *)inv->args[0];
	device.match = (char *)inv->args[1];
	body.device = &device;
	body.change = invocation_has_verb(inv, "set");

	json_t *json = device_view_mapping_json(m->model, &device);
	const char *hosts = get_json_string(json, "availability");
	_cleanup_free_ char *done = str_printf("device %s is set (%s); domains use it with %s = [ '%s' ]", device.name,
					       hosts, match.kind == DEVICE(USB) ? "usbdev" : "pci", device.name);

	json_decref(json);
	gantry__ctl_model__free_unpacked(m, NULL);
	return task_run(inv, &body.base, done);
}

static int cmd_device_delete(struct invocation *inv)
{
	Gantry__CmdDeviceMappingDelete body = GANTRY__CMD_DEVICE_MAPPING_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("device %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

/* ---- the devices of a domain ---- */

/* xl takes the parts of a USB device as separate arguments. */
static int attach_or_detach_host_device(struct invocation *inv, Gantry__DeviceKind kind,
					Gantry__CmdDomainChange__WhatCase what)
{
	Gantry__CmdDomainChange body = GANTRY__CMD_DOMAIN_CHANGE__INIT;
	char item[DEVICE_TEXT_BYTES];
	struct buf text = {0};
	const char *ignored;
	int rc;

	for (size_t i = 1; i < inv->n_args; i++)
		buf_printf(&text, "%s%s", i > 1 ? "," : "", inv->args[i]);
	rc = device_passthrough_parse(kind, buf_str(&text), item, &ignored, &inv->err);
	if (rc == 0 && ignored)
		fprintf(stderr, "clusterctl: warning: '%s' has no effect\n", ignored);
	buf_free(&text);
	body.domain = (char *)inv->args[0];
	body.what_case = what;
	body.attach_pci = item; /* a union: each of the four has this place */
	return rc < 0 ? rc : task_run(inv, &body.base, NULL);
}

static int cmd_pci_attach(struct invocation *inv)
{
	return attach_or_detach_host_device(inv, DEVICE(PCI), WHAT(ATTACH_PCI));
}

static int cmd_pci_detach(struct invocation *inv)
{
	return attach_or_detach_host_device(inv, DEVICE(PCI), WHAT(DETACH_PCI));
}

static int cmd_usb_attach(struct invocation *inv)
{
	return attach_or_detach_host_device(inv, DEVICE(USB), WHAT(ATTACH_USB));
}

static int cmd_usb_detach(struct invocation *inv)
{
	return attach_or_detach_host_device(inv, DEVICE(USB), WHAT(DETACH_USB));
}

/* Returns what the domain has for items[i], or NULL. An item may be there several times. */
static const Gantry__HeldDevice *find_assigned_host_device(const Gantry__DomainSpec *spec, char *const *items, size_t i)
{
	size_t before = 0;

	for (size_t k = 0; k < i; k++)
		before += !strcmp(items[k], items[i]);
	for (size_t k = 0; k < spec->n_held; k++)
		if (!strcmp(spec->held[k]->item, items[i]) && !before--)
			return spec->held[k];
	return NULL;
}

static int list_passthrough_devices(struct invocation *inv, const Gantry__Domain *d, char *const *items, size_t n)
{
	static const struct output_column columns[] = {
		{"Device", .rows = "attached devices"}, {"Host", false}, {"Addresses", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < n; i++) {
		const Gantry__HeldDevice *held = find_assigned_host_device(d->spec, items, i);
		const char *host = held ? d->host : device_name_is_valid(items[i]) ? "" : d->spec->device_host;
		json_t *addresses = json_array();

		for (size_t k = 0; held && k < held->n_addresses; k++)
			json_array_append_new(addresses, json_string(held->addresses[k]));
		char *const cells[] = {str_dup(items[i]), table_cell_or_dash(host),
				       json_array_to_table_cell(addresses)};

		output_table_add_row(
			t, cells, json_pack("{s:s, s:s, s:o}", "name", items[i], "host", host, "addresses", addresses));
	}
	return output_table_print_and_free(t, &inv->err);
}

static int list_domain_pci_or_usb(struct invocation *inv)
{
	bool usb = inv->command->name[0] == 'u';
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0)
		rc = list_passthrough_devices(inv, d, usb ? d->spec->usb : d->spec->pci,
					      usb ? d->spec->n_usb : d->spec->n_pci);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

#define OF_DOMAIN(name_, arguments_, least, most, run_)                                                                \
	.name = name_, .xl = name_, .arguments = arguments_, .min_args = least, .max_args = most,                      \
	.kinds = {ARG_DOMAIN, ARG_DEVICE}, .run = run_

const struct command commands_device[] = {
	{.name = "device list",
	 .arguments = "[HOST]",
	 .max_args = 1,
	 .kinds = {ARG_HOST},
	 .run = cmd_device_list,
	 .summary = "List the cluster's devices, or all PCI and USB devices of a host"},
	{COMMAND_SHOW("device show", "NAME", ARG_DEVICE, cmd_device_list,
		      "Show a device of the cluster, and the hosts that have it")},
	{.name = "device create",
	 .arguments = "NAME MATCH",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_NAME, ARG_TEXT},
	 .run = cmd_device_create,
	 .summary = "Give a name to devices of the hosts that can replace each other",
	 .details = "MATCH is pci:VENDOR:PRODUCT, usb:VENDOR:PRODUCT[,serial=TEXT] or mdev:TYPE, as 'clusterctl device "
		    "list HOST' shows it; ,host=HOST and ,address=ADDRESS narrow it. A domain with pci = [ 'NAME' ] or "
		    "usbdev = [ 'NAME' ] starts on a host that has a free one. It cannot migrate while it runs.\n\n"
		    "  clusterctl device create dongle usb:1234:0001"},
	{.name = "device set",
	 .arguments = "NAME MATCH",
	 .min_args = 2,
	 .max_args = 2,
	 .kinds = {ARG_DEVICE, ARG_TEXT},
	 .run = cmd_device_create,
	 .summary = "Replace the devices that a name matches",
	 .details = "The arguments are those of 'device create'."},
	{.name = "device delete",
	 .arguments = "NAME...",
	 .min_args = 1,
	 .max_args = 1,
	 .names = NAMES_UNCHECKED,
	 .kinds = {ARG_DEVICE},
	 .run = cmd_device_delete,
	 .summary = "Delete the name of a device that no domain has"},
	{OF_DOMAIN("pci-attach", "DOMAIN... NAME|ADDRESS", 2, 2, cmd_pci_attach), .names = NAMES_DOMAINS,
	 .summary = "Attach a PCI device or mediated device of the host to a domain"},
	{OF_DOMAIN("pci-detach", "DOMAIN... NAME|ADDRESS", 2, 2, cmd_pci_detach), .names = NAMES_DOMAINS,
	 .summary = "Detach a PCI device from a domain, and give it back to the host"},
	{OF_DOMAIN("pci-list", "DOMAIN...", 1, 1, list_domain_pci_or_usb), .names = NAMES_DOMAINS | NAMES_QUERY,
	 .summary = "List a domain's PCI devices"},
	{OF_DOMAIN("usbdev-attach", "DOMAIN[,...] NAME|ADDRESS...", 2, 6, cmd_usb_attach),
	 .names = NAMES_DOMAINS | NAMES_BY_COMMA, .summary = "Attach a USB device of the host to a domain",
	 .details = "ADDRESS is hostbus=N hostaddr=N, or VENDOR:PRODUCT, as lsusb shows them."},
	{OF_DOMAIN("usbdev-detach", "DOMAIN[,...] NAME|ADDRESS...", 2, 6, cmd_usb_detach),
	 .names = NAMES_DOMAINS | NAMES_BY_COMMA,
	 .summary = "Detach a USB device from a domain, and give it back to the host"},
	{OF_DOMAIN("usb-list", "DOMAIN...", 1, 1, list_domain_pci_or_usb), .names = NAMES_DOMAINS | NAMES_QUERY,
	 .summary = "List a domain's USB devices"},
	{NULL},
};
