#include "clusterctl/import/import_machine.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/import/import_files.h"
#include "clusterctl/import/import_uefi.h"
#include "clusterctl/import/package_disk.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/cluster/volume_name.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/xva_disks.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/key_value.h"
#include "lib/base/limits.h"
#include "lib/formats/foreign_host.h"
#include "lib/formats/vmx.h"
#include "lib/pb/pb.h"
#include "lib/spec/boot_disk.h"
#include "lib/spec/domain_finish.h"
#include "lib/formats/ovf.h"
#include "lib/formats/qm_config.h"
#include "lib/spec/spec.h"
#include "lib/formats/xva.h"

#define PROBE_BYTES 65536u

/* ---- the file ---- */

enum form {
	FORM_DOMAIN,  /* any format that `create` reads */
	FORM_PACKAGE, /* OVA, XVA; OVF or .vmx with the disks beside it */
	FORM_PROXMOX,
	FORM_GZIP, /* XenServer can compress exports */
	FORM_ZSTD,
	FORM_REMOTE, /* no file: import_machine_plan() */
};

static enum form detect_import_source_format(const char *path)
{
	_cleanup_free_ char *text = mem_alloc(PROBE_BYTES + 1);
	_cleanup_close_ int fd = import_file_open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? 0 : pread(fd, text, PROBE_BYTES, 0);

	if (n <= 0)
		return FORM_DOMAIN;
	if (memcmp(text, "\x1f\x8b", 2) == 0)
		return FORM_GZIP;
	if (memcmp(text, "\x28\xb5\x2f\xfd", 4) == 0)
		return FORM_ZSTD;
	if (ova_is_tar((const uint8_t *)text, (size_t)n))
		return FORM_PACKAGE;
	const char *first = text + strspn(text, "\xef\xbb\xbf \t\r\n"), *envelope = strstr(text, "Envelope"),
		   *domain = strstr(text, "<domain");
	if (*first == '<')
		return envelope && (!domain || envelope < domain) ? FORM_PACKAGE : FORM_DOMAIN;
	if (vmx_is_format(text))
		return FORM_PACKAGE;
	return *first != '{' && qm_config_is_proxmox_format(text, (size_t)n) ? FORM_PROXMOX : FORM_DOMAIN;
}

/* Finds the disks of a XenServer export. */
static int read_xva_package(struct invocation *inv, struct import_machine *m)
{
	const struct ova_part *part = NULL;
	struct buf text = {0};
	int rc = ova_find_file(&m->package, "ova.xml", &part, &inv->err);

	if (rc == 0)
		rc = ova_read_small_file(&m->package, part, &text, &inv->err);
	if (rc == 0)
		rc = xva_parse_ova_xml(part->name, buf_str(&text), text.len, &m->spec, &m->extras, &m->notes,
				       &inv->err);
	buf_free(&text);
	for (size_t i = 0; rc == 0 && i < m->spec->n_disks; i++) {
		const char *disk = m->spec->disks[i]->path;
		uint64_t bytes, size = foreign_extras_image(&m->extras, m->spec->disks[i]).size_bytes;
		rc = *disk ? xva_disk_bytes(&m->package, disk, &bytes, &inv->err) : 0;
		/* The last piece of a disk is always present. */
		if (rc == 0 && *disk && bytes > size + PROBE_BYTES * 16)
			rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
					    "%s is damaged: %s has %llu of %llu MiB; copy the file again", m->file,
					    disk, (unsigned long long)bytes >> 20, (unsigned long long)size >> 20);
		if (rc == 0 && *disk && bytes < size)
			rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
					    "%s is incomplete: %s ends after %llu of %llu MiB; copy the file again",
					    m->file, disk, (unsigned long long)bytes >> 20,
					    (unsigned long long)size >> 20);
	}
	return rc;
}

static int read_ova_or_xva_package(struct invocation *inv, const char *path, struct import_machine *m)
{
	const char *name = path;
	struct buf text = {0};
	int rc = ova_open(path, &m->package, &inv->err);

	if (rc == 0 && xva_is_archive(&m->package))
		return read_xva_package(inv, m);
	if (rc == 0)
		rc = ova_read_envelope(&m->package, &name, &text, &inv->err);
	if (rc == 0 && vmx_is_format(buf_str(&text)))
		rc = vmx_read(name, buf_str(&text), text.len, &m->spec, &m->notes, &inv->err);
	else if (rc == 0)
		rc = ovf_parse_descriptor(name, buf_str(&text), text.len, &m->spec, &m->extras, &m->notes, &inv->err);
	buf_free(&text);
	return rc ?: ova_find_manifest_files(&m->package, &inv->err);
}

static int read_proxmox_vm_config(struct invocation *inv, const char *path, const struct import_options *w,
				  struct import_machine *m)
{
	struct buf text = {0};
	int rc = cmd_read_file(path, LIMIT_XLCFG_BYTES, &text, &inv->err);

	if (rc == 0)
		rc = qm_config_read(path, buf_str(&text), text.len, w->disks, w->n_disks, &m->spec, &m->extras,
				    &m->notes, &inv->err);
	buf_free(&text);
	return rc;
}

static int read_import_source_by_format(struct invocation *inv, const char *path, const struct import_options *w,
					struct import_machine *m, enum form form)
{
	const char *dot = strrchr(path, '.');

	if (form == FORM_PACKAGE)
		return read_ova_or_xva_package(inv, path, m);
	if (form == FORM_GZIP || form == FORM_ZSTD)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
				      "%s is compressed: decompress it first ('%s < %s > machine')", path,
				      form == FORM_GZIP ? "gunzip" : "unzstd", path);
	if (w->n_disks > 0 && form != FORM_PROXMOX)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--disk is only for Proxmox files; %s contains the paths of its disks", path);
	if (form == FORM_PROXMOX)
		return read_proxmox_vm_config(inv, path, w, m);
	if (dot && strcasecmp(dot, ".ova") == 0)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
				      "%s is not an OVA, because it is not a tar archive; copy the file again", path);
	return domain_file_parse_with_warnings(inv, path, NULL, 0, &m->notes, &m->spec);
}

/* ---- its networks ---- */

static bool has_network_or_bridge(const Gantry__CtlModel *model, const char *name)
{
	for (size_t i = 0; model && i < model->model->n_hosts; i++) {
		const Gantry__Host *h = model->model->hosts[i];
		if (strcmp(h->default_bridge, name) == 0 || pb_strings_contain(h->bridges, h->n_bridges, name))
			return true;
	}
	return model && view_find_network(model, name);
}

/* Uses the caller's mapping, or a network or bridge of the same name. foreign: other names have no meaning here. */
static void choose_import_networks(const struct import_options *w, struct import_machine *m, bool foreign)
{
	for (size_t i = 0; i < m->spec->n_nics; i++) {
		Gantry__Nic *nic = m->spec->nics[i];
		const char *chosen = key_value_find(w->networks, w->n_networks, nic->bridge);
		if (chosen)
			pb_set_string(&nic->bridge, chosen);
		if (nic->bridge[0] == '\0' || has_network_or_bridge(w->model, nic->bridge))
			continue;
		if (foreign && !chosen) {
			xlcfg_warnings_add(&m->notes,
					   str_printf("%s: NIC %zu: network '%s' does not exist, so the NIC uses the "
						      "hosts' own bridge (or use --network '%s=NAME')",
						      m->file, i + 1, nic->bridge, nic->bridge));
			pb_set_string(&nic->bridge, NULL);
		} else if (w->model) {
			xlcfg_warnings_add(&m->notes,
					   str_printf("%s: NIC %zu: no host has an uplink in the bridge '%s', so the "
						      "guest reaches no network: "
						      "choose one with --network, or see 'clusterctl net create'",
						      m->file, i + 1, nic->bridge));
		}
	}
}

static bool is_mac_taken(const struct import_options *w, const struct import_machine *m, const char *mac)
{
	const Gantry__ClusterModel *model = w->model ? w->model->model : NULL;

	for (size_t i = 0; model && i < model->n_domains; i++) {
		const Gantry__DomainSpec *other = model->domains[i]->spec;
		for (size_t k = 0; k < other->n_nics; k++)
			if (strcmp(other->nics[k]->mac, mac) == 0 && strcmp(other->name, m->spec->name) != 0)
				return true;
	}
	return pb_strings_contain(w->macs, w->n_macs, mac);
}

/* The machines may come from the same file, or one is a copy with the same settings. */
static void clear_conflicting_imported_macs(const struct import_options *w, struct import_machine *m)
{
	for (size_t i = 0; i < m->spec->n_nics; i++) {
		Gantry__Nic *nic = m->spec->nics[i];
		if (nic->mac[0] == '\0' || !is_mac_taken(w, m, nic->mac))
			continue;
		xlcfg_warnings_add(
			&m->notes,
			str_printf("%s: NIC %zu: another domain already uses the address %s, so the NIC gets a new one",
				   m->file, i + 1, nic->mac));
		pb_set_string(&nic->mac, NULL);
	}
}

/* ---- its disks ---- */

/* Files use "raw" also for unknown formats. The image is only taken as raw if its name or type confirms it. */
static const char *detect_disk_format(enum form form, const Gantry__Disk *disk, const char *path, int fd)
{
	const char *dot = strrchr(path, '.');
	struct stat st;

	if (disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_VHD)
		return "vpc";
	if (disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_RAW)
		return NULL;
	if (form == FORM_DOMAIN || (dot && (strcmp(dot, ".raw") == 0 || strcmp(dot, ".img") == 0)))
		return "raw";
	return fstat(fd, &st) == 0 && S_ISBLK(st.st_mode) ? "raw" : NULL;
}

static int open_disk_file(struct invocation *inv, const char *path, int *ret)
{
	_cleanup_close_ int fd = import_file_open(path, O_RDONLY | O_NONBLOCK);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return file_target_set_errno_error(inv, "open", path);
	if (!S_ISREG(st.st_mode) && !S_ISBLK(st.st_mode))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "%s is neither a file nor a block device",
				      path);
	*ret = TAKE_FD(fd);
	return 0;
}

/* Opens the disk only to examine it. */
static int probe_import_disk(struct invocation *inv, struct import_machine *m, enum form form, const Gantry__Disk *disk,
			     struct import_disk *ret)
{
	struct ova_part file = {.name = disk->path};
	int rc;

	if (form == FORM_REMOTE)
		return 0;
	if (form == FORM_PACKAGE && xva_is_archive(&m->package)) {
		ret->format = "raw";
		return xva_disk_bytes(&m->package, disk->path, &ret->size_bytes, &inv->err);
	}
	if (form == FORM_PACKAGE) {
		struct foreign_image image = foreign_extras_image(&m->extras, disk);

		ret->size_bytes = image.size_bytes;
		ret->gzip = image.gzip;
		ret->empty = image.empty;
		ret->format = fnmatch("*.@(raw|img)?(.gz)", disk->path, FNM_EXTMATCH) == 0 ? "raw" : NULL;
		return image.empty ? 0 : package_disk_probe(&m->package, ret, &inv->err);
	}
	rc = open_disk_file(inv, disk->path, &file.fd);
	if (rc < 0)
		return err_prefix(&inv->err, rc, "%s: disk %s", m->file, disk->vdev);
	file.size = (uint64_t)lseek(file.fd, 0, SEEK_END);
	ret->format = detect_disk_format(form, disk, disk->path, file.fd);
	ret->size_bytes = ret->format ? file.size : ova_disk_virtual_size(&file);
	close(file.fd);
	return 0;
}

static int plan_disk_import(struct invocation *inv, const char *pool, struct import_machine *m, enum form form,
			    Gantry__Disk *disk)
{
	struct import_disk *plan;
	size_t n = m->n_disks;

	for (size_t i = 0; i < n; i++)
		if (strcmp(m->disks[i].file, disk->path) == 0)
			return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
					      "%s: two disks use the same file, %s", m->file, disk->path);
	m->disks = mem_realloc(m->disks, (n + 1) * sizeof(*m->disks));
	plan = &m->disks[m->n_disks++];
	*plan = (struct import_disk){.file = str_dup(disk->path), .vdev = str_dup(disk->vdev)};
	plan->volume = disk == boot_disk_of_spec(m->spec) ? str_dup(m->spec->name)
							  : str_printf("%s-%s", m->spec->name, disk->vdev);
	int rc = probe_import_disk(inv, m, form, disk, plan);
	if (rc == 0 && !volume_name_is_valid(plan->volume))
		rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
				    "invalid volume name '%s': use " VOLUME_NAME_RULE
				    "; choose another name with --name",
				    plan->volume);
	pb_set_string(&disk->pool, pool);
	pb_set_string(&disk->volume, plan->volume);
	pb_set_string(&disk->path, NULL);
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	return rc;
}

static int plan_all_disk_imports(struct invocation *inv, const char *pool, struct import_machine *m, enum form form)
{
	int rc = 0;

	for (size_t i = 0; i < m->spec->n_disks && rc == 0; i++) {
		Gantry__Disk *disk = m->spec->disks[i];
		if (disk->path[0] == '\0' || (!pool && form != FORM_PACKAGE))
			continue;
		if (!pool)
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
					      "%s contains disks: use --pool to select a pool for them", m->file);
		if (!disk->cdrom) {
			rc = plan_disk_import(inv, pool, m, form, disk);
			continue;
		}
		xlcfg_warnings_add(&m->notes,
				   str_printf("%s: disk %s: the ISO image %s is not imported, so the drive is empty",
					      m->file, disk->vdev, disk->path));
		pb_set_string(&disk->path, NULL);
		disk->empty = true;
		disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	}
	return rc;
}

/* Xen boots a paravirtualized machine from the first disk in its list, whatever its name is. */
static void warn_if_pv_boot_disk_changes(struct import_machine *m)
{
	const Gantry__Disk *boot = boot_disk_of_spec(m->spec);
	size_t i = 0;

	while (i < m->spec->n_disks && m->spec->disks[i]->cdrom)
		i++;
	if (i < m->spec->n_disks && m->spec->disks[i] != boot && m->spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
		xlcfg_warnings_add(&m->notes,
				   str_printf("%s: it boots from disk %s here, but %s is the first in its list",
					      m->file, boot->vdev, m->spec->disks[i]->vdev));
}

/* All disks of the machine have to be in the new domain, and all disks of the domain have to exist here. */
static int check_imported_disks(struct invocation *inv, const struct import_options *w, const struct import_machine *m)
{
	for (size_t k = 0; k < m->n_disks; k++) {
		size_t i = 0;
		while (i < m->spec->n_disks && strcmp(m->spec->disks[i]->volume, m->disks[k].volume) != 0)
			i++;
		if (i == m->spec->n_disks)
			return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
					      "--set disk= would omit its disk %s (%s): import the machine with all "
					      "disks, and detach it afterwards ('clusterctl vol detach')",
					      m->disks[k].vdev, m->disks[k].file);
	}
	for (size_t i = 0; w->model && i < m->spec->n_disks; i++) {
		const Gantry__Disk *d = m->spec->disks[i];
		size_t k = 0, v = 0;
		while (k < m->n_disks && strcmp(m->disks[k].volume, d->volume) != 0)
			k++;
		while (v < w->model->model->n_volumes && (strcmp(w->model->model->volumes[v]->name, d->volume) != 0 ||
							  strcmp(w->model->model->volumes[v]->pool, d->pool) != 0))
			v++;
		if (d->volume[0] != '\0' && k == m->n_disks && v == w->model->model->n_volumes)
			return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
					      "%s: disk %s is the volume '%s/%s', which this cluster does not have: "
					      "replace it with the path of the image",
					      m->file, d->vdev, d->pool, d->volume);
	}
	return 0;
}

/* Finds what only the agent would refuse, after all disks were copied. */
static int check_qemu_arguments(const Gantry__DomainSpec *spec, struct err *err)
{
	static const struct qemu_args_disk disks[] = {[0 ... LIMIT_DOMAIN_DISKS] = {.uri = "/disk"}};
	static const struct qemu_args_nic nics[] = {[0 ... LIMIT_DOMAIN_NICS] = {.ifname = "tap"}};
	const struct qemu_args_host host = {
		.binary = "qemu", .accel = "kvm", .run_dir = "/run", .disks = disks, .nics = nics};
	char **args = NULL;
	int rc = qemu_args_build(spec, &host, &args, err);

	strv_free(args);
	return rc;
}

static int plan_vm_import(struct invocation *inv, const struct import_options *w, struct import_machine *m,
			  enum form form)
{
	if (w->name)
		pb_set_string(&m->spec->name, w->name);
	m->policy = foreign_extras_policy(&m->extras);
	foreign_host_adapt(m->file, m->spec, w->model ? w->model->model : NULL, &m->notes);
	import_uefi_variables(m);
	if (spec_is_direct_kernel_boot(m->spec))
		xlcfg_warnings_add(&m->notes,
				   str_printf("%s: it boots %s, a file of the old host: copy that%s to each host",
					      m->file, m->spec->kernel, *m->spec->ramdisk ? " and its RAM disk" : ""));
	choose_import_networks(w, m, form != FORM_DOMAIN);
	if (!w->keep_macs)
		clear_conflicting_imported_macs(w, m);
	warn_if_pv_boot_disk_changes(m);
	int rc = plan_all_disk_imports(inv, w->pool, m, form);
	if (rc == 0)
		rc = domain_complete_and_check_spec(m->spec, NULL, &inv->err);
	if (rc == 0 && w->n_settings > 0)
		rc = cmd_apply_overrides_to_spec(inv, m->spec, w->settings, w->n_settings);
	if (rc == 0)
		rc = check_imported_disks(inv, w, m);
	rc = rc ?: domain_complete_and_check_spec(m->spec, NULL, &inv->err);
	return rc ?: check_qemu_arguments(m->spec, &inv->err);
}

int import_machine_plan_image(struct invocation *inv, const struct import_options *w, uint64_t size_bytes,
			      struct import_machine *m)
{
	const Gantry__ClusterModel *s = w->model && w->request && w->request->url ? w->model->model : NULL;
	const char *network = s && s->n_networks == 1 ? s->networks[0]->name : "";

	if (!w->pool)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--pool is missing: it selects the pool that %s is imported into", m->file);
	if (!w->name || !volume_name_is_valid(w->name))
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
				      "the template of %s needs a name: use " VOLUME_NAME_RULE, m->file);
	_cleanup_free_ char *text =
		str_printf("name = \"%s\"\ntype = \"hvm\"\nmemory = 1024\nvcpus = 1\nvif = [ '%s%s' ]\n"
			   "disk = [ '%s/%s,qcow2,xvda,rw' ]\n",
			   w->name, *network ? "bridge=" : "", network, w->pool, w->name);
	int rc = xlcfg_parse(w->name, text, strlen(text), w->settings, w->n_settings, &m->spec, &m->notes, &inv->err);
	if (rc < 0)
		return rc;
	m->disks = mem_alloc(sizeof(*m->disks));
	m->disks[m->n_disks++] = (struct import_disk){.file = str_dup(m->file),
						      .volume = str_dup(w->name),
						      .vdev = str_dup("xvda"),
						      .format = w->format,
						      .size_bytes = size_bytes};
	return domain_complete_and_check_spec(m->spec, NULL, &inv->err) ?: check_imported_disks(inv, w, m);
}

static int plan_image_import(struct invocation *inv, const struct import_options *w, struct import_machine *m)
{
	_cleanup_close_ int fd = -1;
	int rc = open_disk_file(inv, m->file, &fd);

	if (rc < 0)
		return rc;
	const struct ova_part file = {.fd = fd, .size = (uint64_t)lseek(fd, 0, SEEK_END)};
	return import_machine_plan_image(inv, w, ova_disk_virtual_size(&file), m);
}

int import_machine_read(struct invocation *inv, const char *path, const struct import_options *w,
			struct import_machine *m)
{
	enum form form = detect_import_source_format(path);

	*m = (struct import_machine){.file = str_dup(path), .package.fd = -1};
	if (w->template && form != FORM_PACKAGE)
		return plan_image_import(inv, w, m);
	if (w->format)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--format is only for images, but %.60s is not one", path);
	int rc = read_import_source_by_format(inv, path, w, m, form);
	return rc < 0 ? rc : plan_vm_import(inv, w, m, form);
}

int import_machine_plan(struct invocation *inv, const struct import_options *w, struct import_machine *m)
{
	return plan_vm_import(inv, w, m, FORM_REMOTE);
}

void import_machine_clear(struct import_machine *m)
{
	for (size_t i = 0; i < m->n_disks; i++) {
		free(m->disks[i].file);
		free(m->disks[i].volume);
		free(m->disks[i].vdev);
	}
	free(m->disks);
	if (m->spec)
		gantry__domain_spec__free_unpacked(m->spec, NULL);
	gantry__ha_policy__free_unpacked(m->policy, NULL);
	ova_close(&m->package);
	xlcfg_warnings_free(&m->notes);
	free(m->file);
	*m = (struct import_machine){.package.fd = -1};
}

/* ---- creating it in the cluster ---- */

static bool domain_has_imported_disk(const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->pool, disk->pool) == 0 &&
		    strcmp(spec->disks[i]->volume, disk->volume) == 0 && strcmp(spec->disks[i]->path, disk->path) == 0)
			return true;
	return false;
}

bool import_machine_exists(const struct import_options *w, const struct import_machine *m)
{
	const Gantry__Domain *d = view_find_domain(w->model, m->spec->name);

	for (size_t i = 0; d && i < m->spec->n_disks; i++)
		if (!domain_has_imported_disk(d->spec, m->spec->disks[i]))
			return false;
	return d != NULL;
}

int import_machine_check_conflicts(struct invocation *inv, const struct import_options *w,
				   const struct import_machine *m)
{
	if (pb_strings_contain(w->taken, w->n_taken, m->spec->name))
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "another file in this directory also describes a machine '%s': import this one "
				      "separately, with --name",
				      m->spec->name);
	if (!w->model)
		return 0;
	const Gantry__ClusterModel *model = w->model->model;
	if (view_find_domain(w->model, m->spec->name))
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "domain '%s' already exists: choose another name with --name", m->spec->name);
	if (view_find_domain(w->model, m->spec->uuid))
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "%s: domain '%s' has the same UUID: the machine is already imported", m->file,
				      view_find_domain(w->model, m->spec->uuid)->spec->name);
	if (w->pool && !view_find_pool(w->model, w->pool))
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no pool '%.60s'; see 'clusterctl pool list'",
				      w->pool);
	for (size_t i = 0; i < model->n_volumes; i++)
		for (size_t k = 0; k < m->n_disks; k++)
			if (strcmp(model->volumes[i]->pool, w->pool) == 0 &&
			    strcmp(model->volumes[i]->name, m->disks[k].volume) == 0)
				return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
						      "volume '%s/%s' already exists: choose another name with --name, "
						      "or delete the volume ('clusterctl vol delete')",
						      w->pool, m->disks[k].volume);
	return 0;
}

/* qemu-img cannot read parts of files, so a disk is first copied out of its archive. */
int import_machine_open_disk(struct invocation *inv, struct import_machine *m, const struct import_disk *disk, int *ret)
{
	const struct ova_part *part;
	int rc;

	*ret = -1;
	if (disk->empty)
		return 0;
	if (!m->package.path)
		return open_disk_file(inv, disk->file, ret);
	if (m->package.directory && !disk->gzip) {
		rc = ova_find_file(&m->package, disk->file, &part, &inv->err);
		if (rc < 0)
			return rc;
		*ret = dup(part->fd);
		return *ret < 0 ? err_set(&inv->err, errno, "%s: %s", disk->file, strerror(errno)) : 0;
	}
	rc = file_target_open_temporary(inv, ret);
	if (rc == 0 && xva_is_archive(&m->package))
		return xva_extract_disk(&m->package, disk->file, *ret, &inv->err);
	return rc ?: package_disk_extract(&m->package, disk, *ret, &inv->err);
}

int import_machine_verify(struct import_machine *m, void (*before)(void *data, const char *name), void *data,
			  struct err *err)
{
	if (!m->package.path)
		return 0;
	return xva_is_archive(&m->package) ? xva_verify_checksums(&m->package, before, data, err)
					   : ova_verify_checksums(&m->package, before, data, err);
}
