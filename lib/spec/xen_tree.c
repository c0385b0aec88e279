#include "lib/spec/xen_tree.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/domain_data.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/spec/vdev.h"

#define DOM0 "/local/domain/0"

struct builder {
	struct xen_tree tree;
	const Gantry__DomainSpec *spec;
	const struct xen_domain_state *facts;
	char *home;		      /* /local/domain/ID */
	char *readable, *own, *front; /* permissions: the guest may read; it is the owner; and domain 0 is named */
	const char *in;		      /* the directory that put_xenstore_key() adds to */
};

/* Takes ownership of path and value. */
static void add_xenstore_node(struct xen_tree *t, char *path, char *value, const char *permissions)
{
	t->nodes = mem_realloc(t->nodes, mem_round_up_array_capacity(t->n + 1) * sizeof(*t->nodes));
	t->nodes[t->n++] = (struct xen_node){path, value, permissions ? str_dup(permissions) : NULL};
}

/* Adds a directory, and continues in it. Takes ownership of path. */
static void add_and_enter_xenstore_dir(struct builder *b, char *path, const char *permissions)
{
	add_xenstore_node(&b->tree, path, NULL, permissions);
	b->in = path;
}

static void put_xenstore_key(struct builder *b, const char *key, const char *value)
{
	add_xenstore_node(&b->tree, str_printf("%s/%s", b->in, key), str_dup(value), NULL);
}

static void put_xenstore_number(struct builder *b, const char *key, uint64_t value)
{
	add_xenstore_node(&b->tree, str_printf("%s/%s", b->in, key), str_printf("%" PRIu64, value), NULL);
}

static void put_xenstore_key_if_set(struct builder *b, const char *key, const char *value)
{
	if (*value)
		put_xenstore_key(b, key, value);
}

static int compare_xenstore_paths(const void *a, const void *b)
{
	return strcmp(((const struct xen_node *)a)->path, ((const struct xen_node *)b)->path);
}

static struct xen_tree sort_xenstore_tree(struct xen_tree tree)
{
	qsort(tree.nodes, tree.n, sizeof(*tree.nodes), compare_xenstore_paths);
	return tree;
}

/* ---- devices ---- */

char *xen_tree_device_backend_path(uint32_t domid, const char *kind, uint32_t device)
{
	return str_printf(DOM0 "/backend/%s/%u/%u", kind, domid, device);
}

/* Adds the frontend, the backend and the toolstack's copy of that. The functions add what is special to the kind. */
static void add_xenstore_device(struct builder *b, const char *kind, uint32_t device, size_t i,
				void (*front_keys)(struct builder *b, size_t i, uint32_t device),
				void (*back_keys)(struct builder *b, size_t i), const char *script)
{
	uint32_t domid = b->facts->domid;
	char *front = str_printf("%s/device/%s/%u", b->home, kind, device),
	     *back = xen_tree_device_backend_path(domid, kind, device);

	add_and_enter_xenstore_dir(b, front, b->front);
	put_xenstore_key(b, "backend", back);
	put_xenstore_key(b, "backend-id", "0");
	put_xenstore_number(b, "state", b->facts->state);
	front_keys(b, i, device);

	add_and_enter_xenstore_dir(b, back, b->readable);
	put_xenstore_key(b, "frontend", front);
	put_xenstore_number(b, "frontend-id", domid);
	put_xenstore_number(b, "online", b->facts->state != XEN_CLOSED);
	put_xenstore_number(b, "state", b->facts->state);
	/* Otherwise the script writes it. */
	if (!*script && b->facts->state == XEN_CONNECTED)
		put_xenstore_key(b, "hotplug-status", "connected");
	put_xenstore_key_if_set(b, "script", script);
	back_keys(b, i);

	add_and_enter_xenstore_dir(b, str_printf("/libxl/%u/device/%s/%u", domid, kind, device), NULL);
	put_xenstore_key(b, "frontend", front);
	put_xenstore_key(b, "backend", back);
	put_xenstore_key_if_set(b, "script", script);
	back_keys(b, i);
}

static void add_xenstore_disk_frontend(struct builder *b, size_t i, uint32_t device)
{
	put_xenstore_number(b, "virtual-device", device);
	put_xenstore_key(b, "device-type", b->spec->disks[i]->cdrom ? "cdrom" : "disk");
}

static void add_xenstore_disk_backend(struct builder *b, size_t i)
{
	const Gantry__Disk *disk = b->spec->disks[i];
	_cleanup_free_ char *params = *disk->pool ? str_printf("%s/%s", disk->pool, disk->volume) : str_dup(disk->path);

	put_xenstore_key(b, "dev", disk->vdev);
	put_xenstore_key(b, "type", *disk->script ? "phy" : "qdisk");
	put_xenstore_key(b, "mode", disk->readonly ? "r" : "w");
	put_xenstore_key(b, "params", disk->empty ? "" : params);
	put_xenstore_key(b, "device-type", disk->cdrom ? "cdrom" : "disk");
	put_xenstore_number(b, "removable", disk->cdrom);
	put_xenstore_key(b, "bootable", "1");
	put_xenstore_number(b, "discard-enable", disk->discard);
}

static void add_xenstore_nic_frontend(struct builder *b, size_t i, uint32_t device)
{
	put_xenstore_number(b, "handle", device);
	put_xenstore_key(b, "mac", b->spec->nics[i]->mac);
}

static const char *nic_hotplug_script(const struct builder *b, size_t i)
{
	return b->facts->nics[i].without_script ? "" : b->spec->nics[i]->script;
}

static void add_xenstore_nic_backend(struct builder *b, size_t i)
{
	add_xenstore_nic_frontend(b, i, b->facts->nics[i].handle);
	put_xenstore_key(b, "type", "vif");
	put_xenstore_key(b, "bridge", b->facts->nics[i].bridge);
	/* A script would rename the tap, which has its name already. */
	if (!*nic_hotplug_script(b, i))
		put_xenstore_key(b, "vifname", b->facts->nics[i].tap);
	put_xenstore_key_if_set(b, "ip", b->spec->nics[i]->ip);
	put_xenstore_key_if_set(b, "gatewaydev", b->spec->nics[i]->gatewaydev);
	if (b->spec->nics[i]->mtu)
		put_xenstore_number(b, "mtu", b->spec->nics[i]->mtu);
}

static void add_xenstore_devices(struct builder *b)
{
	const Gantry__DomainSpec *spec = b->spec;
	struct vdev vdev;

	for (size_t i = 0; i < spec->n_disks; i++)
		if (vdev_parse(spec->disks[i]->vdev, &vdev) == 0)
			add_xenstore_device(b, "vbd", vdev_xenstore_number(&vdev), i, add_xenstore_disk_frontend,
					    add_xenstore_disk_backend, spec->disks[i]->script);
	for (size_t i = 0; i < spec->n_nics && i < LIMIT_DOMAIN_NICS; i++)
		add_xenstore_device(b, "vif", b->facts->nics[i].handle, i, add_xenstore_nic_frontend,
				    add_xenstore_nic_backend, nic_hotplug_script(b, i));
}

/* ---- the domain ---- */

static void add_xenstore_console(struct builder *b)
{
	const char *vnc = b->facts->vnc, *colon = vnc ? strrchr(vnc, ':') : NULL;

	put_xenstore_key(b, "console/type", "ioemu");
	put_xenstore_key(b, "console/output", "socket");
	put_xenstore_number(b, "console/limit", LIMIT_CONSOLE_HISTORY_BYTES);
	if (colon) {
		_cleanup_free_ char *address = str_printf("%.*s", (int)(colon - vnc), vnc);

		put_xenstore_key(b, "console/vnc-listen", address);
		put_xenstore_key(b, "console/vnc-port", colon + 1);
	}
}

/* A guest may write only what has no effect outside of itself. */
static void add_xenstore_domain_directory(struct builder *b, const char *vm)
{
	static const char *const controls[] = {"shutdown", "feature-poweroff", "feature-reboot", "feature-suspend",
					       "sysrq"};
	const Gantry__DomainSpec *spec = b->spec;

	add_and_enter_xenstore_dir(b, str_dup(b->home), b->readable);
	put_xenstore_key(b, "vm", vm);
	put_xenstore_key(b, "name", b->facts->name);
	put_xenstore_number(b, "domid", b->facts->domid);
	put_xenstore_number(b, "memory/target", spec->memory_bytes >> 10);
	put_xenstore_number(b, "memory/static-max", spec->max_memory_bytes >> 10);
	put_xenstore_number(b, "memory/videoram", (uint64_t)spec->video_memory_mib << 10);
	for (uint32_t i = 0; i < spec->max_vcpus; i++)
		add_xenstore_node(&b->tree, str_printf("%s/cpu/%u/availability", b->home, i),
				  str_dup(i < spec->vcpus ? "online" : "offline"), NULL);
	for (size_t i = 0; i < ARRAY_SIZE(controls); i++)
		add_xenstore_node(&b->tree, str_printf("%s/control/%s", b->home, controls[i]), NULL, b->own);
	put_xenstore_key(b, "control/platform-feature-xs_reset_watches", "1");
	for (const char *const *directory = domain_data_guest_directories; *directory; directory++)
		add_xenstore_node(&b->tree, str_printf("%s/%s", b->home, *directory), NULL, b->own);
	add_xenstore_console(b);
	put_xenstore_number(b, "platform/acpi", !spec->no_acpi);
	if (spec->type == GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		put_xenstore_key(b, "hvmloader/bios",
				 !strcmp(spec->firmware, "uefi") || !strcmp(spec->firmware, "ovmf") ? "ovmf"
												    : "seabios");
	if (b->facts->pid)
		put_xenstore_number(b, "image/device-model-pid", (uint64_t)b->facts->pid);
}

static void add_xenstore_toolstack_keys(struct builder *b, const char *vm)
{
	static const char *const types[] = {"hvm", "pv", "pvh"};
	const struct xen_domain_state *facts = b->facts;
	size_t type = (size_t)b->spec->type < ARRAY_SIZE(types) ? b->spec->type : 0;

	add_and_enter_xenstore_dir(b, str_dup(vm), b->readable);
	put_xenstore_key(b, "uuid", b->spec->uuid);
	put_xenstore_key(b, "name", facts->name);
	put_xenstore_key(b, "image/ostype", type ? "linux" : "hvm");
	add_xenstore_node(&b->tree, str_printf("%s/rtc/timeoffset", vm), str_printf("%d", b->spec->rtc_offset_s), NULL);
	if (facts->start_ms)
		add_xenstore_node(
			&b->tree, str_printf("%s/start_time", vm),
			str_printf("%" PRIu64 ".%02u", facts->start_ms / 1000, (unsigned)(facts->start_ms % 1000 / 10)),
			NULL);

	add_and_enter_xenstore_dir(b, str_printf("/libxl/%u", facts->domid), "n0");
	put_xenstore_key(b, "type", types[type]);
	put_xenstore_key(b, "dm-version", "qemu_xen");

	if (facts->pid) {
		add_and_enter_xenstore_dir(b, str_printf(DOM0 "/device-model/%u", facts->domid), NULL);
		put_xenstore_key(b, "state", "running");
	}
}

struct xen_tree xen_tree_build_domain_xenstore(const Gantry__DomainSpec *spec, const struct xen_domain_state *facts)
{
	uint32_t id = facts->domid;
	_cleanup_free_ char *home = str_printf("/local/domain/%u", id), *vm = str_printf("/vm/%s", spec->uuid);
	_cleanup_free_ char *readable = str_printf("n0 r%u", id), *own = str_printf("n%u", id);
	_cleanup_free_ char *front = str_printf("n%u r0", id);
	struct builder b = {
		.spec = spec, .facts = facts, .home = home, .readable = readable, .own = own, .front = front};

	add_xenstore_domain_directory(&b, vm);
	add_xenstore_toolstack_keys(&b, vm);
	add_xenstore_devices(&b);
	return sort_xenstore_tree(b.tree);
}

struct xen_tree xen_tree_build_dom0_xenstore(uint64_t memory_bytes)
{
	struct builder b = {0};

	add_and_enter_xenstore_dir(&b, str_dup("/vm"), "n0");
	add_and_enter_xenstore_dir(&b, str_dup("/libxl"), "n0");
	add_and_enter_xenstore_dir(&b, str_dup("/tool"), "n0");
	add_and_enter_xenstore_dir(&b, str_dup(DOM0), "n0");
	put_xenstore_key(&b, "name", "Domain-0");
	put_xenstore_key(&b, "domid", "0");
	put_xenstore_number(&b, "memory/target", memory_bytes >> 10);
	put_xenstore_number(&b, "memory/static-max", memory_bytes >> 10);
	return sort_xenstore_tree(b.tree);
}

struct xen_tree xen_tree_domain_root_paths(uint32_t domid, const char *uuid)
{
	struct xen_tree tree = {0};

	add_xenstore_node(&tree, str_printf("/local/domain/%u", domid), NULL, NULL);
	add_xenstore_node(&tree, str_printf(DOM0 "/backend/vbd/%u", domid), NULL, NULL);
	add_xenstore_node(&tree, str_printf(DOM0 "/backend/vif/%u", domid), NULL, NULL);
	add_xenstore_node(&tree, str_printf(DOM0 "/device-model/%u", domid), NULL, NULL);
	add_xenstore_node(&tree, str_printf("/vm/%s", uuid), NULL, NULL);
	add_xenstore_node(&tree, str_printf("/libxl/%u", domid), NULL, NULL);
	return sort_xenstore_tree(tree);
}

void xen_tree_free_xenstore_nodes(struct xen_tree *tree)
{
	for (size_t i = 0; i < tree->n; i++) {
		free(tree->nodes[i].path);
		free(tree->nodes[i].value);
		free(tree->nodes[i].permissions);
	}
	free(tree->nodes);
	*tree = (struct xen_tree){0};
}

void xen_tree_diff_xenstore_keys(const struct xen_tree *before, const struct xen_tree *after,
				 void (*fn)(void *data, const struct xen_node *was, const struct xen_node *is),
				 void *data)
{
	for (size_t i = 0, k = 0; i < before->n || k < after->n;) {
		int order = i == before->n  ? 1
			    : k == after->n ? -1
					    : compare_xenstore_paths(&before->nodes[i], &after->nodes[k]);
		const struct xen_node *was = order <= 0 ? &before->nodes[i++] : NULL;
		const struct xen_node *is = order >= 0 ? &after->nodes[k++] : NULL;

		if (!was || !is || (is->value && (!was->value || strcmp(was->value, is->value) != 0)))
			fn(data, was, is);
	}
}
