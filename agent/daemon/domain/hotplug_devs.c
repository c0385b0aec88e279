#include "agent/daemon/domain/hotplug_devs.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/spec/hotplug_script.h"
#include "lib/spec/vdev.h"
#include "lib/spec/xen_tree.h"

#define RECORD PATH_DOMAINS "/%s/plugs.json"

DOMAIN_PART_DATA(struct plug *, list_of, hotplug_devs)

const char *hotplug_xenstore_value(const json_t *nodes, const char *key)
{
	const char *text = json_string_value(json_object_get(nodes, key));

	return text ? text : "";
}

/* ---- the list ---- */

struct plug *hotplug_devs_of_domain(const struct domain *d)
{
	return *list_of(d);
}

static struct plug *find_hotplug_dev(const struct domain *d, const char *key)
{
	struct plug *p = hotplug_devs_of_domain(d);

	while (p && (!p->wanted || strcmp(p->key, key) != 0))
		p = p->next;
	return p;
}

const struct plug *hotplug_devs_find(const struct domain *d, const char *key)
{
	return find_hotplug_dev(d, key);
}

/* Takes over the plug's JSON, and copies its texts. */
static void append_hotplug_dev(struct domain *d, struct plug plug)
{
	struct plug **end = list_of(d);

	while (*end)
		end = &(*end)->next;
	plug.key = str_dup(plug.key);
	plug.script = str_dup(plug.script);
	plug.tap = str_dup(plug.tap);
	*end = mem_dup(&plug, sizeof(plug));
}

void hotplug_devs_remove(struct domain *d, struct plug *p)
{
	struct plug **at = list_of(d);

	while (*at != p)
		at = &(*at)->next;
	*at = p->next;
	free(p->key);
	free(p->script);
	free(p->tap);
	json_decref(p->given);
	json_decref(p->left);
	free(p);
}

void hotplug_devs_mark_for_removal(struct domain *d, const char *key)
{
	for (struct plug *p = hotplug_devs_of_domain(d), *next; p; p = next) {
		next = p->next;
		if (key && strcmp(p->key, key) != 0)
			continue;
		p->wanted = false;
		if (p->state == PLUG_NEW)
			hotplug_devs_remove(d, p);
	}
}

static void clear_hotplug_devs_state(struct domain *d)
{
	while (hotplug_devs_of_domain(d))
		hotplug_devs_remove(d, hotplug_devs_of_domain(d));
}

const struct domain_part hotplug_devs_part = {.size = sizeof(struct plug *), .forget = clear_hotplug_devs_state};

/* ---- what a domain wants ---- */

static char *hotplug_script_path(const char *script)
{
	return str_printf(HOTPLUG_SCRIPTS "/%s", hotplug_script_name(script));
}

int hotplug_devs_check_script(const struct domain *d, const char *path, struct err *err)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return err_set(err, ENOENT,
			       "script %s on host '%s': %s; put it there on every host that may run the domain", path,
			       d->host->conf.name, strerror(errno));
	if (!S_ISREG(st.st_mode) || st.st_uid != 0 || (st.st_mode & (S_IWGRP | S_IWOTH)) || !(st.st_mode & S_IXUSR))
		return err_set(err, EPERM,
			       "script %s on host '%s' must be an executable file that only root can change: "
			       "'chown root', 'chmod 755'",
			       path, d->host->conf.name);
	return 0;
}

/* The agent owns the ports of the cluster's Open vSwitch networks. */
static bool is_in_ovs_network(const struct host *h, const Gantry__Nic *nic)
{
	for (size_t i = 0; h->goals && i < h->goals->n_networks; i++)
		if (!strcmp(h->goals->networks[i]->name, nic->bridge))
			return network_is_ovs(h->goals->networks[i]);
	return false;
}

char *hotplug_devs_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic)
{
	const Gantry__Nic *vif = spec->nics[nic];
	const struct plug *p = find_hotplug_dev(d, vif->mac);
	unsigned number = qemu_args_nic_number(spec, nic);
	_cleanup_free_ char *path = NULL, *plain = NULL;

	if (!*vif->script)
		return NULL;
	if (p)
		return str_dup(p->tap);
	/* It was connected without its script, before the host had that. */
	plain = domain_plain_tap_name(d, spec, nic);
	for (char **tap = d->taps; tap && *tap; tap++)
		if (!strcmp(*tap, plain))
			return NULL;
	path = hotplug_script_path(vif->script);
	if (hotplug_script_is_built_in(vif->script) && (access(path, F_OK) < 0 || is_in_ovs_network(d->host, vif)))
		return NULL;
	return *vif->ifname ? TAKE_PTR(plain) : str_printf("vif%u.%u", domain_cluster_id(d), number);
}

/* Returns the backend's nodes as the domain's tree has them, without the state, which changes. */
static json_t *build_xenstore_backend_keys(const Gantry__DomainSpec *spec, const struct xen_domain_state *facts,
					   const struct plug *p)
{
	_cleanup_free_ char *directory =
		xen_tree_device_backend_path(p->domid, hotplug_dev_is_disk(p) ? "vbd" : "vif", p->number);
	struct xen_tree tree = xen_tree_build_domain_xenstore(spec, facts);
	json_t *nodes = json_object();
	size_t len = strlen(directory);

	for (const struct xen_node *n = tree.nodes; n < tree.nodes + tree.n; n++)
		if (n->value && !strncmp(n->path, directory, len) && n->path[len] == '/')
			json_object_set_new(nodes, n->path + len + 1, json_string(n->value));
	json_object_del(nodes, "state");
	xen_tree_free_xenstore_nodes(&tree);
	return nodes;
}

static int register_hotplug_dev(struct domain *d, const Gantry__DomainSpec *spec, struct xen_domain_state *facts,
				struct plug plug, struct err *err)
{
	_cleanup_free_ char *path = hotplug_script_path(plug.script);
	const struct plug *old = find_hotplug_dev(d, plug.key);
	int rc = hotplug_devs_check_script(d, path, err);

	if (rc < 0)
		return rc;
	facts->name = d->name;
	facts->state = XEN_INITIALISING;
	facts->domid = plug.domid = domain_cluster_id(d);
	plug.given = build_xenstore_backend_keys(spec, facts, &plug);
	if (old && json_equal(old->given, plug.given)) {
		json_decref(plug.given);
		return 0;
	}
	hotplug_devs_mark_for_removal(d, plug.key);
	plug.script = path;
	plug.left = json_object();
	plug.wanted = true;
	append_hotplug_dev(d, plug);
	return 0;
}

int hotplug_devs_add_disk(struct domain *d, const Gantry__DomainSpec *spec, size_t disk, struct err *err)
{
	const Gantry__Disk *it = spec->disks[disk];
	struct plug plug = {.key = it->vdev, .script = it->script, .tap = (char *)""};
	struct xen_domain_state facts = {0};
	struct vdev vdev;

	if (vdev_parse(it->vdev, &vdev) < 0 || *it->pool || it->cdrom || !hotplug_script_disk_target_is_safe(it->path))
		return err_set(err, EINVAL,
			       "disk %s: its script cannot be given this target: remove script=", it->vdev);
	plug.number = vdev_xenstore_number(&vdev);
	return register_hotplug_dev(d, spec, &facts, plug, err);
}

int hotplug_devs_add_nic(struct domain *d, const Gantry__DomainSpec *spec, size_t nic, const char *tap,
			 const char *bridge, struct err *err)
{
	struct plug plug = {.key = spec->nics[nic]->mac, .script = spec->nics[nic]->script, .tap = (char *)tap};
	struct xen_domain_state facts = {0};

	for (size_t i = 0; i < spec->n_nics && i < LIMIT_DOMAIN_NICS; i++) {
		facts.nics[i].handle = qemu_args_nic_number(spec, i);
		snprintf(facts.nics[i].bridge, sizeof(facts.nics[i].bridge), "%s", bridge);
	}
	plug.number = qemu_args_nic_number(spec, nic);
	return register_hotplug_dev(d, spec, &facts, plug, err);
}

char *hotplug_devs_block_dev_path(const struct domain *d, const char *vdev)
{
	const struct plug *p = find_hotplug_dev(d, vdev);
	_cleanup_free_ char *link = NULL, *real = NULL;
	unsigned major, minor;

	if (!p)
		return NULL;
	if (*hotplug_xenstore_value(p->left, "physical-device-path") == '/')
		return str_dup(hotplug_xenstore_value(p->left, "physical-device-path"));
	/* Scripts for Xen before 4.7 write only the numbers, in hexadecimal. */
	if (sscanf(hotplug_xenstore_value(p->left, "physical-device"), "%x:%x", &major, &minor) != 2)
		return NULL;
	link = str_printf(PATH_SYS "/dev/block/%u:%u", major, minor);
	real = realpath(link, NULL);
	return real ? str_printf("/dev%s", strrchr(real, '/')) : NULL;
}

/* ---- the record ---- */

int hotplug_devs_save(const struct domain *d, struct err *err)
{
	_cleanup_free_ char *path = str_printf(RECORD, d->uuid), *text = NULL;
	json_t *all = json_array();

	for (const struct plug *p = hotplug_devs_of_domain(d); p; p = p->next)
		if (p->state != PLUG_NEW)
			json_array_append_new(all,
					      json_pack("{s:s, s:s, s:s, s:I, s:I, s:O, s:O, s:b}", "key", p->key,
							"script", p->script, "tap", p->tap, "domid",
							(json_int_t)p->domid, "number", (json_int_t)p->number, "given",
							p->given, "left", p->left, "added", p->state == PLUG_ADDED));
	text = json_dumps(all, JSON_INDENT(1));
	json_decref(all);
	return text ? atomic_file_write(path, text, strlen(text), 0600, err)
		    : err_set(err, ENOMEM, "%s cannot be put into JSON", path);
}

void hotplug_devs_load(struct domain *d)
{
	_cleanup_free_ char *path = str_printf(RECORD, d->uuid);
	json_t *all = json_load_file(path, 0, NULL), *one;
	size_t i;

	json_array_foreach (all, i, one) {
		json_int_t domid, number;
		struct plug p = {0};
		int added;

		if (json_unpack(one, "{s:s, s:s, s:s, s:I, s:I, s:o, s:o, s:b}", "key", &p.key, "script", &p.script,
				"tap", &p.tap, "domid", &domid, "number", &number, "given", &p.given, "left", &p.left,
				"added", &added) != 0) {
			log_error("domain %s: %s is damaged: a script will not remove its device", d->name, path);
			continue;
		}
		json_incref(p.given);
		json_incref(p.left);
		p.domid = (uint32_t)domid;
		p.number = (uint32_t)number;
		p.state = added ? PLUG_ADDED : PLUG_BEGUN;
		p.wanted = added;
		append_hotplug_dev(d, p);
	}
	json_decref(all);
}
