#include "hypervisor/qemu/qemu_plug.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/ceph_location.h"
#include "lib/cluster/device_kind.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "hypervisor/qemu/qemu_args_internal.h"
#include "hypervisor/qemu/qemu_limits.h"

#define FDSET_FIRST 1000 /* QEMU's own numbers begin at 0 */
#define FDSETS 1000000
#define KEYRING_MAX_BYTES 4096

static int refuse_hotplug(const Gantry__DomainSpec *spec, const char *what, const char *name, const char *why,
			  struct err *err)
{
	return err_set_status(err, EINVAL, GANTRY__STATUS__STATUS_CONSTRAINT,
			      "domain '%s': %s %s %s; it can be changed while the domain is stopped", spec->name, what,
			      name, why);
}

void qemu_steps_add_command(struct qemu_steps *steps, enum qemu_step_kind kind, const char *command, json_t *args)
{
	if (steps->n < QEMU_STEPS_MAX)
		steps->v[steps->n++] = (struct qemu_step){.command = command, .args = args, .kind = kind};
	else
		json_decref(args);
}

void qemu_steps_clear(struct qemu_steps *steps)
{
	for (size_t i = 0; i < steps->n; i++)
		json_decref(steps->v[i].args);
	steps->n = 0;
}

static int fdset_id_for_path(const char *path)
{
	return FDSET_FIRST + (int)(str_hash(path) % FDSETS);
}

void qemu_plug_plan_remove_fdset(const char *path, struct qemu_steps *ret)
{
	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "remove-fd",
			       json_pack("{s:i}", "fdset-id", fdset_id_for_path(path)));
}

/* Passes a node's file to a QEMU that has given up root and cannot open it itself. */
static void pass_file_of_node(json_t *node, struct qemu_steps *ret)
{
	const char *path = json_string_value(json_object_get(node, "filename"));
	bool writes = !json_is_true(json_object_get(node, "read-only")),
	     direct = json_is_true(json_object_get(json_object_get(node, "cache"), "direct"));
	int set = fdset_id_for_path(path);
	char name[32];

	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "add-fd",
			       json_pack("{s:i, s:s}", "fdset-id", set, "opaque", path));
	ret->v[ret->n - 1].opens = json_string_value(json_object_get(ret->v[ret->n - 1].args, "opaque"));
	ret->v[ret->n - 1].writes = writes;
	ret->v[ret->n - 1].direct = direct;
	snprintf(name, sizeof(name), "/dev/fdset/%d", set);
	json_object_set_new(node, "filename", json_string(name));
}

/* Adds a node with its file, or those of its backing chain. The nodes keep them open, so that they need not stay
 * available afterwards. */
static void add_blockdev_by_fd(json_t *node, struct qemu_steps *ret)
{
	size_t first = ret->n, end;

	for (json_t *layer = node; layer && ret->n < QEMU_STEPS_MAX; layer = json_object_get(layer, "backing")) {
		json_t *file = layer == node ? node : json_object_get(layer, "file");

		if (json_object_get(file, "filename"))
			pass_file_of_node(file, ret);
	}
	end = ret->n;
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-add", node);
	for (size_t i = first; i < end; i++)
		qemu_plug_plan_remove_fdset(ret->v[i].opens, ret);
}

/* Gives the key of a Ceph user to a QEMU that has given up root and cannot read it. The node keeps it. */
static void add_rbd_with_secret(json_t *node, struct qemu_steps *ret)
{
	_cleanup_free_ char *id = str_printf("key-%s", json_string_value(json_object_get(node, "node-name")));

	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "object-del", json_pack("{s:s}", "id", id));
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "object-add",
			       json_pack("{s:s, s:s, s:s}", "qom-type", "secret", "id", id, "format", "base64"));
	ret->v[ret->n - 1].key_of = json_string_value(json_object_get(node, "conf"));
	json_object_set_new(node, "key-secret", json_string(id));
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-add", node);
	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "object-del", json_pack("{s:s}", "id", id));
}

static const char *const queue_keys[] = {"fds", "vhostfds"};
static_assert(QEMU_STEPS_MAX >= 2 * LIMIT_NIC_QUEUES + 3, "a NIC has two files for each queue");

static json_t *tap_queue_fdname_args(const char *netdev, size_t kind, unsigned queue)
{
	return json_pack("{s:o}", "fdname", json_sprintf("%s-%s%u", netdev, queue_keys[kind], queue));
}

/* Only root can open vhost-net, and on some hosts /dev/net/tun. */
static void add_tap_by_fd(json_t *tap, const char *ifname, struct qemu_steps *ret)
{
	const char *id = json_string_value(json_object_get(tap, "id"));
	json_int_t queues = json_integer_value(json_object_get(tap, "queues"));
	bool vhost = json_is_true(json_object_get(tap, "vhost"));
	json_t *handed = json_pack("{s:s, s:s, s:b}", "type", "tap", "id", id, "vhost", vhost);

	for (size_t kind = 0; kind < (vhost ? ARRAY_SIZE(queue_keys) : 1); kind++) {
		struct buf names = {0};

		for (unsigned q = 0; q == 0 || q < queues; q++) {
			json_t *file = tap_queue_fdname_args(id, kind, q);

			buf_printf(&names, "%s%s", q ? ":" : "", json_string_value(json_object_get(file, "fdname")));
			qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "getfd", file);
			ret->v[ret->n - 1].opens = kind ? QEMU_VHOST_NET : ifname;
			ret->v[ret->n - 1].writes = true;
			ret->v[ret->n - 1].tap = !kind;
		}
		json_object_set_new(handed, queue_keys[kind], json_string(buf_str(&names)));
		buf_free(&names);
	}
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "netdev_add", handed);
	json_decref(tap);
}

/* QEMU takes a descriptor of a set only if it has the flags that the node needs; from 9.1 on, also O_DIRECT. */
int qemu_step_open_flags(const struct qemu_step *step)
{
	return (step->writes ? O_RDWR : O_RDONLY) | (step->direct ? O_DIRECT : 0) | O_CLOEXEC;
}

json_t *qemu_step_qmp_args(const struct qemu_step *step)
{
	_cleanup_free_ char *path = step->key_of ? ceph_keyring_path(step->key_of) : NULL;
	struct buf text = {0};
	json_t *args = json_incref(step->args);
	const char *key = path && atomic_file_read(path, KEYRING_MAX_BYTES, &text, NULL) == 0
				  ? strstr(buf_str(&text), CEPH_KEY_PREFIX)
				  : NULL;

	if (key) {
		json_decref(args);
		args = json_copy(step->args);
		key += strlen(CEPH_KEY_PREFIX);
		json_object_set_new(args, "data", json_stringn(key, strcspn(key, "\n")));
	}
	buf_free(&text);
	return args;
}

/* Turns options of the command line into QMP commands, which take the same JSON. ifname: the tap of a NIC. */
static int qemu_argv_to_qmp_steps(struct qemu_args *a, const char *ifname, struct qemu_steps *ret)
{
	static const struct {
		const char *option, *command;
	} commands[] = {
		{"-blockdev", "blockdev-add"},
		{"-netdev", "netdev_add"},
		{"-object", "object-add"},
		{"-device", "device_add"},
	};

	for (size_t i = 0; i + 1 < a->n; i += 2) {
		for (size_t k = 0; k < ARRAY_SIZE(commands); k++) {
			if (strcmp(a->v[i], commands[k].option))
				continue;
			json_t *json = json_loads(a->v[i + 1], 0, NULL);
			if (a->host->uid != 0 &&
			    (json_object_get(json, "filename") || json_object_get(json, "backing")))
				add_blockdev_by_fd(json, ret);
			else if (a->host->uid != 0 && json_object_get(json, "conf"))
				add_rbd_with_secret(json, ret);
			else if (a->host->uid != 0 && json_object_get(json, "ifname"))
				add_tap_by_fd(json, ifname, ret);
			else if (json_object_get(json, "qom-type")) /* an I/O thread stays when its disk goes */
				qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, commands[k].command, json);
			else
				qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, commands[k].command, json);
		}
	}
	return qemu_args__check_utf8(a);
}

static struct qemu_args init_hotplug_args(const Gantry__DomainSpec *spec, const struct qemu_args_host *host,
					  struct err *err)
{
	return (struct qemu_args){.spec = spec,
				  .host = host,
				  .err = err,
				  .plugged = true,
				  .q35 = !*spec->machine || strstr(spec->machine, "q35")};
}

int qemu_plug_plan_add_blockdevs(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
				 struct qemu_steps *ret, struct err *err)
{
	struct qemu_args a = init_hotplug_args(spec, host, err);
	int rc = qemu_args__add_blockdevs(&a, i);

	if (rc == 0)
		rc = qemu_argv_to_qmp_steps(&a, NULL, ret);
	strv_free(a.v);
	return rc;
}

int qemu_plug_plan_add_uefi_vars(const Gantry__DomainSpec *spec, const struct qemu_args_host *host,
				 struct qemu_steps *ret, struct err *err)
{
	struct qemu_args a = init_hotplug_args(spec, host, err);
	int rc = qemu_args__add_uefi_vars(&a, host->uefi_vars);

	if (rc == 0)
		rc = qemu_argv_to_qmp_steps(&a, NULL, ret);
	strv_free(a.v);
	return rc;
}

static int check_disk_hotpluggable(const Gantry__DomainSpec *spec, size_t i, struct err *err)
{
	const Gantry__Disk *disk = spec->disks[i];

	if (!qemu_args__disk_is_virtio(spec, disk))
		return refuse_hotplug(spec, "disk", disk->vdev,
				      "is on a bus without hotplug (only xvd names can be attached and detached)", err);
	if (!qemu_args__disks_fit_pci_slots(spec))
		return refuse_hotplug(
			spec, "disk", disk->vdev,
			"cannot be attached or detached, because not all disks are whole ones from xvda to xvdo", err);
	return 0;
}

int qemu_plug_plan_attach_disk(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
			       struct qemu_steps *ret, struct err *err)
{
	struct qemu_args a = init_hotplug_args(spec, host, err);
	int rc = check_disk_hotpluggable(spec, i, err);

	if (rc == 0)
		rc = qemu_args__add_disk(&a, i);
	if (rc == 0)
		rc = qemu_argv_to_qmp_steps(&a, NULL, ret);
	if (rc == 0 && ret->n == QEMU_STEPS_MAX)
		rc = refuse_hotplug(spec, "disk", spec->disks[i]->vdev, "has too many backing volumes", err);
	if (rc == 0 && spec->disks[i]->limits)
		qemu_plug_plan_io_limits(spec, i, ret);
	strv_free(a.v);
	return rc;
}

void qemu_plug_plan_io_limits(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret)
{
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, QEMU_LIMITS_COMMAND,
			       qemu_io_throttle_args(spec, spec->disks[i]));
}

/* QEMU may release the nodes a moment after the device. If they stayed, the next disk with this vdev would get them. */
static void add_blockdev_del_steps(const Gantry__Disk *disk, struct qemu_steps *ret)
{
	char name[40];

	snprintf(name, sizeof(name), "disk-%s", disk->vdev);
	qemu_steps_add_command(ret, QEMU_STEP_CLOSE_NODE, "blockdev-del", json_pack("{s:s}", "node-name", name));
	snprintf(name, sizeof(name), "disk-%s-file", disk->vdev);
	qemu_steps_add_command(ret, QEMU_STEP_CLOSE_NODE, "blockdev-del", json_pack("{s:s}", "node-name", name));
}

int qemu_plug_plan_detach_disk(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret, struct err *err)
{
	char id[40];
	int rc = check_disk_hotpluggable(spec, i, err);

	if (rc < 0)
		return rc;
	snprintf(id, sizeof(id), "vdev-%s", spec->disks[i]->vdev);
	qemu_steps_add_command(ret, QEMU_STEP_UNPLUG, "device_del", json_pack("{s:s}", "id", id));
	add_blockdev_del_steps(spec->disks[i], ret);
	return 0;
}

static_assert(QEMU_NIC_SLOTS == 8 && QEMU_DISK_SLOTS == 15, "the texts say so");

static int check_nic_hotpluggable(const Gantry__DomainSpec *spec, size_t i, struct err *err)
{
	if (qemu_args__nics_fit_pci_slots(spec))
		return 0;
	return refuse_hotplug(spec, "NIC", spec->nics[i]->mac,
			      "cannot be attached or detached: only the first eight can", err);
}

int qemu_plug_plan_attach_nic(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
			      struct qemu_steps *ret, struct err *err)
{
	struct qemu_args a = init_hotplug_args(spec, host, err);
	int rc = check_nic_hotpluggable(spec, i, err);

	if (rc == 0)
		rc = qemu_args__add_nic(&a, i);
	if (rc == 0)
		rc = qemu_argv_to_qmp_steps(&a, host->nics ? host->nics[i].ifname : NULL, ret);
	if (rc == 0 && spec->nics[i]->link_down)
		qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "set_link", qemu_link_down_args(spec, i));
	strv_free(a.v);
	return rc;
}

int qemu_plug_plan_detach_nic(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret, struct err *err)
{
	unsigned number = qemu_args_nic_number(spec, i);
	char id[24];
	int rc = check_nic_hotpluggable(spec, i, err);

	if (rc < 0)
		return rc;
	snprintf(id, sizeof(id), "nic%u", number);
	qemu_steps_add_command(ret, QEMU_STEP_UNPLUG, "device_del", json_pack("{s:s}", "id", id));
	snprintf(id, sizeof(id), "net%u", number);
	qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "netdev_del", json_pack("{s:s}", "id", id));
	return 0;
}

void qemu_plug_plan_close_nic_fds(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret)
{
	_cleanup_free_ char *id = str_printf("net%u", qemu_args_nic_number(spec, i));

	for (size_t kind = 0; kind < ARRAY_SIZE(queue_keys); kind++)
		for (unsigned q = 0; q < qemu_args_nic_queues(spec, i); q++)
			qemu_steps_add_command(ret, QEMU_STEP_OPTIONAL, "closefd", tap_queue_fdname_args(id, kind, q));
}

int qemu_plug_plan_attach_hostdev(const Gantry__DomainSpec *spec, size_t i, struct qemu_steps *ret, struct err *err)
{
	struct qemu_args a = init_hotplug_args(spec, &(struct qemu_args_host){0}, err);
	int rc = qemu_args__add_hostdev(&a, spec->held[i]);

	if (rc == 0)
		rc = qemu_argv_to_qmp_steps(&a, NULL, ret);
	strv_free(a.v);
	return rc;
}

/* The guest releases the whole slot with function 0. If that never came, QEMU removes the others at once. */
void qemu_plug_plan_detach_hostdev(const Gantry__HeldDevice *held, struct qemu_steps *ret)
{
	for (size_t i = 0; i < held->n_addresses && i < DEVICE_FUNCTIONS; i++) {
		_cleanup_free_ char *id = qemu_args__hostdev_id(held, i);

		qemu_steps_add_command(ret, QEMU_STEP_UNPLUG, "device_del", json_pack("{s:s}", "id", id));
	}
}

int qemu_plug_plan_change_medium(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
				 struct qemu_steps *ret, struct err *err)
{
	const Gantry__Disk *disk = spec->disks[i];
	struct qemu_args a = init_hotplug_args(spec, host, err);
	char id[40], node[40];
	int rc = 0;

	snprintf(id, sizeof(id), "vdev-%s", disk->vdev);
	snprintf(node, sizeof(node), "disk-%s", disk->vdev);
	/* If the tray is locked, this asks the guest to open it, and the next step fails. */
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-open-tray", json_pack("{s:s}", "id", id));
	qemu_steps_add_command(ret, QEMU_STEP_TRAY, "blockdev-remove-medium", json_pack("{s:s}", "id", id));
	add_blockdev_del_steps(disk, ret);
	if (qemu_args__has_medium(disk)) {
		rc = qemu_args__add_blockdevs(&a, i);
		if (rc == 0)
			rc = qemu_argv_to_qmp_steps(&a, NULL, ret);
		qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-insert-medium",
				       json_pack("{s:s, s:s}", "id", id, "node-name", node));
	}
	qemu_steps_add_command(ret, QEMU_STEP_REQUIRED, "blockdev-close-tray", json_pack("{s:s}", "id", id));
	strv_free(a.v);
	return rc;
}

enum qemu_step_result qemu_plug_classify_qmp_reply(enum qemu_step_kind kind, int rc)
{
	if (rc == -ECONNRESET)
		return QEMU_STEP_AGAIN;
	switch (kind) {
	case QEMU_STEP_UNPLUG:
		return rc == -ENOENT ? QEMU_STEP_DONE : QEMU_STEP_AGAIN;
	case QEMU_STEP_CLOSE_NODE:
		return rc == 0 || rc == -ENOENT ? QEMU_STEP_DONE : QEMU_STEP_AGAIN;
	case QEMU_STEP_TRAY:
		return rc == 0 ? QEMU_STEP_DONE : rc == -EAGAIN ? QEMU_STEP_AGAIN : QEMU_STEP_FAILED;
	case QEMU_STEP_OPTIONAL:
		return QEMU_STEP_DONE;
	default:
		/* It may have been added before the agent restarted. */
		return rc == 0 || rc == -EEXIST ? QEMU_STEP_DONE : QEMU_STEP_FAILED;
	}
}
