#include "agent/daemon/domain/domain_plugs.h"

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

DOMAIN_PART_DATA(struct plug *, list_of, domain_plugs)

const char *plug_node(const json_t *nodes, const char *key)
{
	const char *text = json_string_value(json_object_get(nodes, key));

	return text ? text : "";
}

/* ---- the list ---- */

struct plug *domain_plugs(const struct domain *d)
{
	return *list_of(d);
}

static struct plug *find(const struct domain *d, const char *key)
{
	struct plug *p = domain_plugs(d);

	while (p && (!p->wanted || strcmp(p->key, key) != 0))
		p = p->next;
	return p;
}

const struct plug *domain_plugs_find(const struct domain *d, const char *key)
{
	return find(d, key);
}

/* Takes over the plug's JSON, and copies its texts. */
static void append(struct domain *d, struct plug plug)
{
	struct plug **end = list_of(d);

	while (*end)
		end = &(*end)->next;
	plug.key = str_dup(plug.key);
	plug.script = str_dup(plug.script);
	plug.tap = str_dup(plug.tap);
	*end = mem_dup(&plug, sizeof(plug));
}

void domain_plugs_remove(struct domain *d, struct plug *p)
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

void domain_plugs_drop(struct domain *d, const char *key)
{
	for (struct plug *p = domain_plugs(d), *next; p; p = next) {
		next = p->next;
		if (key && strcmp(p->key, key) != 0)
			continue;
		p->wanted = false;
		if (p->state == PLUG_NEW)
			domain_plugs_remove(d, p);
	}
}

static void forget(struct domain *d)
{
	while (domain_plugs(d))
		domain_plugs_remove(d, domain_plugs(d));
}

const struct domain_part domain_plugs_part = {.size = sizeof(struct plug *), .forget = forget};

/* ---- what a domain wants ---- */

static char *path_of(const char *script)
{
	return str_printf(HOTPLUG_SCRIPTS "/%s", hotplug_script_name(script));
}

static uint32_t domid_of(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_migration_goal(d->host, d->uuid);

	return d->life.goal ? d->life.goal->domid : migration ? migration->domid : 0;
}

int domain_plugs_check_script(const struct domain *d, const char *path, struct err *err)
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

char *domain_plugs_tap(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic)
{
	const Gantry__Nic *card = spec->nics[nic];
	const struct plug *p = find(d, card->mac);
	unsigned number = qemu_args_nic_number(spec, nic);
	_cleanup_free_ char *path = NULL, *plain = NULL;

	if (!*card->script)
		return NULL;
	if (p)
		return str_dup(p->tap);
	/* It was connected without its script, before the host had that. */
	plain = *card->ifname ? str_dup(card->ifname) : tap_name(d->uuid, number);
	for (char **tap = d->taps; tap && *tap; tap++)
		if (!strcmp(*tap, plain))
			return NULL;
	path = path_of(card->script);
	if (hotplug_script_is_built_in(card->script) && (access(path, F_OK) < 0 || is_in_ovs_network(d->host, card)))
		return NULL;
	return *card->ifname ? TAKE_PTR(plain) : str_printf("vif%u.%u", domid_of(d), number);
}

/* Returns the backend's nodes as the domain's tree has them, without the state, which changes. */
static json_t *nodes_of(const Gantry__DomainSpec *spec, const struct xen_facts *facts, const struct plug *p)
{
	_cleanup_free_ char *folder = xen_tree_backend(p->domid, plug_is_disk(p) ? "vbd" : "vif", p->number);
	struct xen_tree tree = xen_tree_of_domain(spec, facts);
	json_t *nodes = json_object();
	size_t len = strlen(folder);

	for (const struct xen_node *n = tree.nodes; n < tree.nodes + tree.n; n++)
		if (n->value && !strncmp(n->path, folder, len) && n->path[len] == '/')
			json_object_set_new(nodes, n->path + len + 1, json_string(n->value));
	json_object_del(nodes, "state");
	xen_tree_free(&tree);
	return nodes;
}

static int want(struct domain *d, const Gantry__DomainSpec *spec, struct xen_facts *facts, struct plug plug,
		struct err *err)
{
	_cleanup_free_ char *path = path_of(plug.script);
	const struct plug *old = find(d, plug.key);
	int rc = domain_plugs_check_script(d, path, err);

	if (rc < 0)
		return rc;
	facts->name = d->name;
	facts->state = XEN_INITIALISING;
	facts->domid = plug.domid = domid_of(d);
	plug.given = nodes_of(spec, facts, &plug);
	if (old && json_equal(old->given, plug.given)) {
		json_decref(plug.given);
		return 0;
	}
	domain_plugs_drop(d, plug.key);
	plug.script = path;
	plug.left = json_object();
	plug.wanted = true;
	append(d, plug);
	return 0;
}

int domain_plugs_want_disk(struct domain *d, const Gantry__DomainSpec *spec, size_t disk, struct err *err)
{
	const Gantry__Disk *it = spec->disks[disk];
	struct plug plug = {.key = it->vdev, .script = it->script, .tap = (char *)""};
	struct xen_facts facts = {0};
	struct vdev vdev;

	if (vdev_parse(it->vdev, &vdev) < 0 || *it->pool || it->cdrom || !hotplug_script_takes_target(it->path))
		return err_set(err, EINVAL,
			       "disk %s: its script cannot be given this target: remove script=", it->vdev);
	plug.number = vdev_number(&vdev);
	return want(d, spec, &facts, plug, err);
}

int domain_plugs_want_nic(struct domain *d, const Gantry__DomainSpec *spec, size_t nic, const char *tap,
			  const char *bridge, struct err *err)
{
	struct plug plug = {.key = spec->nics[nic]->mac, .script = spec->nics[nic]->script, .tap = (char *)tap};
	struct xen_facts facts = {0};

	for (size_t i = 0; i < spec->n_nics && i < LIMIT_DOMAIN_NICS; i++) {
		facts.nics[i].handle = qemu_args_nic_number(spec, i);
		snprintf(facts.nics[i].bridge, sizeof(facts.nics[i].bridge), "%s", bridge);
	}
	plug.number = qemu_args_nic_number(spec, nic);
	return want(d, spec, &facts, plug, err);
}

char *domain_plugs_device(const struct domain *d, const char *vdev)
{
	const struct plug *p = find(d, vdev);
	_cleanup_free_ char *link = NULL, *real = NULL;
	unsigned major, minor;

	if (!p)
		return NULL;
	if (*plug_node(p->left, "physical-device-path") == '/')
		return str_dup(plug_node(p->left, "physical-device-path"));
	/* Scripts for Xen before 4.7 write only the numbers, in hexadecimal. */
	if (sscanf(plug_node(p->left, "physical-device"), "%x:%x", &major, &minor) != 2)
		return NULL;
	link = str_printf(PATH_SYS "/dev/block/%u:%u", major, minor);
	real = realpath(link, NULL);
	return real ? str_printf("/dev%s", strrchr(real, '/')) : NULL;
}

/* ---- the record ---- */

int domain_plugs_record(const struct domain *d, struct err *err)
{
	_cleanup_free_ char *path = str_printf(RECORD, d->uuid), *text = NULL;
	json_t *all = json_array();

	for (const struct plug *p = domain_plugs(d); p; p = p->next)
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

void domain_plugs_adopt(struct domain *d)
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
		append(d, p);
	}
	json_decref(all);
}
