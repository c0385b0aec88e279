/* A cluster of Proxmox VE, through one of its nodes: pvesh(1) forwards requests to the others, and /etc/pve has the
 * files of all. A machine that is held keeps its number and its file, with a lock; HA ignores it. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "clusterctl/import/takeover/source.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/formats/qm_config.h"
#include "lib/spec/spec.h"

#define TAKEOVER_MARKER "Taken over by Gantry"
#define DIGITS "0123456789"
#define MAC_CHARS 17

static int pvesh_get(struct source *s, const char *path, json_t **ret)
{
	return source_ssh_command_json(s, ARGV("pvesh", "get", path, "--output-format", "json"), ret);
}

/* Owner: caller. */
static char *proxmox_vm_api_path(const struct machine *m, const char *end)
{
	return str_printf("/nodes/%s/qemu/%s/%s", m->place, m->id, end);
}

static char *proxmox_vm_config_path(const struct machine *m)
{
	return str_printf("/etc/pve/nodes/%s/qemu-server/%s.conf", m->place, m->id);
}

static int read_proxmox_vm_config(struct source *s, const struct machine *m, char **ret)
{
	_cleanup_free_ char *path = proxmox_vm_config_path(m);

	return source_ssh_command(s, ARGV("cat", path), ret);
}

/* Returns the object whose member `key` is `value`, or NULL. */
static json_t *find_json_object(const json_t *list, const char *key, const char *value)
{
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item)
		if (strcmp(source_json_get_string(item, key), value) == 0)
			return item;
	return NULL;
}

static int add_listed_proxmox_guest(struct source *s, const json_t *guest, const json_t *ha)
{
	const char *type = source_json_get_string(guest, "type"), *status = source_json_get_string(guest, "status");
	_cleanup_free_ char *id = str_printf("%lld", json_integer_value(json_object_get(guest, "vmid"))),
			    *sid = str_printf("vm:%s", id);
	const json_t *resource = find_json_object(ha, "sid", sid);
	struct machine *m;

	if (strcmp(type, "qemu") != 0 && strcmp(type, "lxc") != 0)
		return 0;
	int rc = source_add_takeover_vm(s, id, source_json_get_string(guest, "node"), &m);
	if (rc < 0)
		return rc;
	if (strcmp(type, "lxc") == 0) {
		machine_block_takeover(m, "it is a container, and Gantry runs only virtual machines");
		return 0;
	}
	m->running = strcmp(status, "stopped") != 0;
	if (strcmp(status, "unknown") == 0)
		machine_block_takeover(m, "its node %s does not answer, so the machine may run there", m->place);
	if (resource)
		json_object_set_new(m->facts, "ha", json_string(source_json_get_string(resource, "state")));
	rc = read_proxmox_vm_config(s, m, &m->config);
	m->held = rc == 0 && strstr(m->config, "#" TAKEOVER_MARKER);
	return machine_block_takeover_on_error(s, m, rc);
}

static int list_proxmox_vms(struct source *s)
{
	json_auto_t *resources = NULL, *ha = NULL, *storages = NULL;
	_cleanup_free_ char *node = NULL;
	int rc = pvesh_get(s, "/cluster/resources", &resources);

	if (rc == 0)
		rc = pvesh_get(s, "/cluster/ha/resources", &ha);
	if (rc == 0)
		rc = pvesh_get(s, "/storage", &storages);
	if (rc == 0)
		rc = source_ssh_command(s, ARGV("uname", "-n"), &node);
	if (rc == 0)
		s->facts = json_pack("{s:O, s:s%}", "storages", storages, "node", node, strcspn(node, ".\n"));
	for (size_t i = 0; rc == 0 && i < json_array_size(resources); i++)
		rc = add_listed_proxmox_guest(s, json_array_get(resources, i), ha);
	return rc;
}

/* ---- what a machine has ---- */

/* Returns whether the line has this key with a number: "scsi0: ...". */
static bool is_numbered_proxmox_key(const char *line, const char *key)
{
	size_t len = strlen(key);

	return source_str_has_prefix(line, key) && strspn(line + len, DIGITS) > 0 &&
	       line[len + strspn(line + len, DIGITS)] == ':';
}

/* Notes how rbd reaches a Ceph cluster that is not that of the nodes. */
static void record_proxmox_ceph_options(struct machine *m, const json_t *storage, const char *address)
{
	const char *monitors = source_json_get_string(storage, "monhost"),
		   *user = source_json_get_string(storage, "username");
	_cleanup_free_ char *keyring =
		str_printf("/etc/pve/priv/ceph/%s.keyring", source_json_get_string(storage, "storage"));

	if (monitors[0] != '\0')
		json_object_set_new(m->facts, address,
				    json_pack("[ssssss]", "-m", monitors, "--id", user[0] != '\0' ? user : "admin",
					      "--keyring", keyring));
}

/* Returns the volume in the line of a disk, such as "nas:100/vm-100-disk-0.qcow2". Owner: caller. */
static char *parse_proxmox_volume_id(const char *line)
{
	const char *value = line + strcspn(line, ":") + 1;

	value += strspn(value, " \t");
	value += source_str_has_prefix(value, "file=") ? strlen("file=") : 0;
	return str_printf("%.*s", (int)strcspn(value, ","), value);
}

static bool has_file_extension(const char *name, const char *extension)
{
	const char *dot = strrchr(name, '.');

	return dot && strcmp(dot, extension) == 0;
}

/* Finds the address of a volume. stays: it is only read, so its storage need not be a pool. Owner of *ret: caller. */
static int resolve_proxmox_volume_address(struct source *s, struct machine *m, const char *volume, bool stays,
					  char **ret)
{
	_cleanup_free_ char *id = str_printf("%.*s", (int)strcspn(volume, ":"), volume);
	const json_t *storage = find_json_object(json_object_get(s->facts, "storages"), "storage", id);
	const char *type = source_json_get_string(storage, "type"),
		   *name = volume + strlen(id) + (volume[strlen(id)] == ':'),
		   *pool = source_json_get_string(storage, "pool");
	bool is_ceph = strcmp(type, "rbd") == 0;

	if (!storage)
		return err_set(s->err, EINVAL, "%s is in no storage of Proxmox: detach it, or move it to a storage",
			       volume);
	if (strstr(name, "base-"))
		return err_set(s->err, EINVAL, "%s belongs to a template or a linked clone: make a full clone", volume);
	if (!is_ceph && strcmp(type, "nfs") != 0 && !json_integer_value(json_object_get(storage, "shared")) &&
	    strcmp(m->place, source_json_get_string(s->facts, "node")) != 0)
		return err_set(s->err, EINVAL,
			       "%s is on a local disk of %s: move it to shared storage ('qm disk move')", volume,
			       m->place);
	if (is_ceph && source_json_get_string(storage, "namespace")[0] == '\0')
		*ret = str_printf("rbd:%s/%s", pool[0] != '\0' ? pool : "rbd", name);
	else if (source_str_has_prefix(type, "lvm"))
		*ret = str_printf("/dev/%s/%s", source_json_get_string(storage, "vgname"), name);
	else if (stays && strcmp(type, "zfspool") == 0)
		*ret = str_printf("/dev/zvol/%s/%s", pool, name);
	else if (source_json_get_string(storage, "path")[0] == '/')
		*ret = str_printf("%s/images/%s", source_json_get_string(storage, "path"), name);
	else
		return err_set(s->err, EINVAL,
			       "%s is in a storage of type %s, which cannot be a pool: move it ('qm disk move')",
			       volume, type);
	if (is_ceph)
		record_proxmox_ceph_options(m, storage, *ret);
	return 0;
}

/* Appends "scsi0=ADDRESS" if the line is a disk. */
static void examine_proxmox_disk(struct source *s, struct machine *m, const char *line, char ***disks, size_t *n)
{
	_cleanup_free_ char *volume = parse_proxmox_volume_id(line), *address = NULL;

	if (strstr(line, "media=cdrom"))
		return;
	machine_block_takeover_on_error(s, m, resolve_proxmox_volume_address(s, m, volume, false, &address));
	if (strstr(line, ",shared=1"))
		machine_block_takeover(m, "%s may be shared with other machines, but a volume has one writer", volume);
	_cleanup_free_ char *disk = str_printf("%.*s=%s", (int)strcspn(line, ":"), line, address ? address : "");
	pb_string_append(disks, n, disk);
}

static void locate_proxmox_efi_or_tpm_disk(struct source *s, struct machine *m, const char *line, const char *part)
{
	_cleanup_free_ char *volume = parse_proxmox_volume_id(line), *address = NULL;

	if (resolve_proxmox_volume_address(s, m, volume, true, &address) == 0)
		machine_set_firmware_location(m, part, address, has_file_extension(volume, ".qcow2"));
	else
		machine_warn_firmware_skipped(m, part, s->err->text);
	*s->err = (struct err){0};
}

static void examine_proxmox_config_line(struct machine *m, const char *line)
{
	if (source_str_has_prefix(line, "lock:"))
		machine_block_takeover(m, "it is locked (%s): wait for that task, or resume the machine", line);
	else if (source_str_has_prefix(line, "template: 1"))
		machine_block_takeover(m, "it is a template: copy it with 'clusterctl import'");
	else if (is_numbered_proxmox_key(line, "hostpci") || is_numbered_proxmox_key(line, "virtiofs") ||
		 (is_numbered_proxmox_key(line, "usb") && !strstr(line, "spice")))
		machine_block_takeover(
			m, "it uses a device or directory of its host (%s): remove that, and add it again here", line);
}

/* Proxmox tells the format by the name. The takeover finds the UEFI variables itself. */
static void apply_proxmox_defaults(struct machine *m)
{
	for (size_t i = 0; i < m->spec->n_disks; i++) {
		if (has_file_extension(m->spec->disks[i]->path, ".qcow2"))
			m->spec->disks[i]->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
		else if (has_file_extension(m->spec->disks[i]->path, ".vmdk"))
			machine_block_takeover(m, "%s is a vmdk image: convert it ('qm disk move --format qcow2')",
					       m->spec->disks[i]->path);
	}
	xlcfg_warnings_remove(&m->losses, " efidisk0: ");
}

static int inspect_proxmox_vm(struct source *s, struct machine *m)
{
	_cleanup_free_ char *copy = str_dup(m->config), *file = str_printf("%s.conf", m->id);
	const char *sections = strstr(m->config, "\n[");
	size_t len = sections ? (size_t)(sections - m->config) : strlen(m->config), n_disks = 0;
	struct foreign_extras extras = {0};
	char **disks = NULL;

	FOR_LINES (line, copy) {
		if (source_str_has_prefix(line, "[PENDING]"))
			machine_block_takeover(m, "it has pending changes: restart it, or revert them");
		else if (line[0] == '[' && !source_str_has_prefix(line, "[special:"))
			machine_block_takeover(m, "it has the snapshot %s: delete it ('qm delsnapshot')", line);
		else if ((size_t)(line - copy) >= len)
			continue;
		else if (is_numbered_proxmox_key(line, "scsi") || is_numbered_proxmox_key(line, "virtio") ||
			 is_numbered_proxmox_key(line, "sata") || is_numbered_proxmox_key(line, "ide"))
			examine_proxmox_disk(s, m, line, &disks, &n_disks);
		else if (is_numbered_proxmox_key(line, "efidisk") || is_numbered_proxmox_key(line, "tpmstate"))
			locate_proxmox_efi_or_tpm_disk(s, m, line, line[0] == 'e' ? MACHINE_UEFI_VARS : MACHINE_TPM);
		else
			examine_proxmox_config_line(m, line);
	}
	int rc = qm_config_read(file, m->config, len, disks, n_disks, &m->spec, &extras, &m->losses, s->err);
	m->policy = foreign_extras_policy(&extras);
	pb_set_string_array(&disks, &n_disks, NULL, 0);
	if (rc == 0)
		apply_proxmox_defaults(m);
	return machine_block_takeover_on_error(s, m, rc);
}

/* ---- taking it, and giving it back ---- */

static int is_proxmox_vm_running(struct source *s, const struct machine *m, bool *ret)
{
	_cleanup_free_ char *path = proxmox_vm_api_path(m, "status/current");
	json_auto_t *status = NULL;
	int rc = pvesh_get(s, path, &status);

	*ret = strcmp(source_json_get_string(status, "status"), "stopped") != 0;
	return rc;
}

/* A configuration without pending changes has the disks that the machine runs with. */
static int read_live_proxmox_disks(struct source *s, const struct machine *own, struct live_disks *live)
{
	_cleanup_free_ char *file = own ? str_printf("/var/run/qemu-server/%s.pid", own->id) : NULL;

	return own ? source_add_own_process(s, ARGV("cat", file), live) : 0;
}

static int set_proxmox_ha_state(struct source *s, const struct machine *m, const char *state)
{
	_cleanup_free_ char *path = str_printf("/cluster/ha/resources/vm:%s", m->id);

	if (!json_object_get(m->facts, "ha"))
		return 0;
	return source_ssh_command(s, ARGV("pvesh", "set", path, "--state", state), NULL);
}

/* With the lock Proxmox refuses to start, migrate, change, back up or destroy the machine. */
static int lock_proxmox_vm(struct source *s, const struct machine *m)
{
	_cleanup_free_ char *path = proxmox_vm_api_path(m, "config");
	const char *note = TAKEOVER_MARKER ", which has its disks now. Use clusterctl hand-back to return it.";
	/* Only the own lock may be skipped: a backup that has just begun has one, too. */
	int rc = source_ssh_command(s,
				    ARGV("pvesh", "set", path, "--lock", "migrate", "--onboot", "0", "--description",
					 note, "--skiplock", m->held ? "1" : "0"),
				    NULL);

	return rc == 0 ? set_proxmox_ha_state(s, m, "ignored") : rc;
}

static int shut_down_proxmox_vm(struct source *s, const struct machine *m, uint32_t timeout_s)
{
	_cleanup_free_ char *path = proxmox_vm_api_path(m, "status/shutdown"), *timeout = str_printf("%u", timeout_s);

	return source_ssh_command_with_timeout(s,
					       ARGV("pvesh", "create", path, "--skiplock", "1", "--timeout", timeout),
					       timeout_s + SOURCE_TIMEOUT_S);
}

/* Returns the MAC address in "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0". Owner: caller. */
static char *parse_proxmox_nic_mac(const char *line)
{
	const char *equals = strchr(line, '=');

	return str_printf("%.*s", MAC_CHARS, equals ? equals + 1 : "");
}

/* Returns the lowest number that no NIC has in either text. */
static unsigned unused_proxmox_nic_index(const char *a, const char *b)
{
	for (unsigned i = 0;; i++) {
		_cleanup_free_ char *key = str_printf("net%u:", i);
		if (!strstr(a, key) && !strstr(b, key))
			return i;
	}
}

/* Appends the value of a NIC's line. old: its former line, or "". */
static void format_proxmox_nic(struct buf *out, const Gantry__DomainSpec *spec, const Gantry__Nic *nic, const char *old)
{
	buf_printf(out, " %s=%s", spec_nic_model(spec, nic), nic->mac);
	if (nic->bridge[0] != '\0')
		buf_printf(out, ",bridge=%s", nic->bridge);
	if (vlan_parse_untagged(nic->vlan) != 0)
		buf_printf(out, ",tag=%u", vlan_parse_untagged(nic->vlan));
	for (const char *p = strchr(old, ','); p; p = strchr(p + 1, ','))
		if (!source_str_has_prefix(p, ",bridge=") && !source_str_has_prefix(p, ",tag="))
			buf_append(out, p, 1 + strcspn(p + 1, ","));
	buf_printf(out, "\n");
}

static void rewrite_proxmox_nic(struct buf *out, const char *line, const Gantry__DomainSpec *was,
				const Gantry__DomainSpec *now)
{
	_cleanup_free_ char *mac = parse_proxmox_nic_mac(line);

	if (!machine_find_nic(was, mac) || machine_is_nic_unchanged(was, now, mac)) {
		buf_printf(out, "%s\n", line);
	} else if (machine_find_nic(now, mac)) {
		buf_append(out, line, strcspn(line, ":") + 1);
		format_proxmox_nic(out, now, machine_find_nic(now, mac), line);
	}
}

static char *rewrite_proxmox_vm_config(const struct machine *m, const Gantry__DomainSpec *was,
				       const Gantry__DomainSpec *now)
{
	const char *sections = strstr(m->config, "\n[") ?: m->config + strlen(m->config);
	_cleanup_free_ char *copy = str_printf("%.*s", (int)(sections - m->config), m->config);
	bool memory = was->memory_bytes != now->memory_bytes, onboot = was->autostart != now->autostart,
	     cpus = was->vcpus != now->vcpus || was->max_vcpus != now->max_vcpus;
	struct buf out = {0};

	FOR_LINES (line, copy) {
		if (line[0] == '\0' ||
		    (memory && (source_str_has_prefix(line, "memory:") || source_str_has_prefix(line, "balloon:"))) ||
		    (onboot && source_str_has_prefix(line, "onboot:")) ||
		    (cpus && (source_str_has_prefix(line, "cores:") || source_str_has_prefix(line, "sockets:") ||
			      source_str_has_prefix(line, "vcpus:"))))
			continue;
		if (is_numbered_proxmox_key(line, "net"))
			rewrite_proxmox_nic(&out, line, was, now);
		else
			buf_printf(&out, "%s\n", line);
	}
	if (memory)
		buf_printf(&out, "memory: %" PRIu64 "\n", now->memory_bytes >> 20);
	if (onboot)
		buf_printf(&out, "onboot: %d\n", now->autostart);
	if (cpus)
		buf_printf(&out, "cores: %u\nsockets: 1\nvcpus: %u\n", now->max_vcpus, now->vcpus);
	for (size_t i = 0; i < now->n_nics; i++) {
		if (machine_find_nic(was, now->nics[i]->mac))
			continue;
		buf_printf(&out, "net%u:", unused_proxmox_nic_index(m->config, buf_str(&out)));
		format_proxmox_nic(&out, now, now->nics[i], "");
	}
	buf_printf(&out, "%s", sections);
	return source_buf_to_string(&out);
}

static int restore_proxmox_vm_config(struct source *s, const struct machine *m, const char *config)
{
	_cleanup_free_ char *path = proxmox_vm_config_path(m);

	return source_write_remote_file(s, m, path, config);
}

static int start_proxmox_vm(struct source *s, const struct machine *m)
{
	_cleanup_free_ char *path = proxmox_vm_api_path(m, "status/start");

	return source_ssh_command(s, ARGV("pvesh", "create", path), NULL);
}

static int restore_proxmox_ha_state(struct source *s, const struct machine *m, bool autostart, bool running)
{
	const char *state = source_json_get_string(m->facts, "ha");

	if (strcmp(state, "ignored") == 0 || (strcmp(state, "disabled") == 0 && !running))
		return set_proxmox_ha_state(s, m, state);
	return set_proxmox_ha_state(s, m, running ? "started" : "stopped");
}

const struct source_kind source_pve = {
	.scheme = "pve://",
	.records = "/etc/pve/priv/gantry-takeover",
	.is_cluster = true,
	.list = list_proxmox_vms,
	.read_config = read_proxmox_vm_config,
	.examine = inspect_proxmox_vm,
	.is_running = is_proxmox_vm_running,
	.read_live_disks = read_live_proxmox_disks,
	.hold = lock_proxmox_vm,
	.shut_down = shut_down_proxmox_vm,
	.rewrite = rewrite_proxmox_vm_config,
	.release = restore_proxmox_vm_config,
	.start = start_proxmox_vm,
	.resume = restore_proxmox_ha_state,
};
