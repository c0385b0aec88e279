/* export --format ova: packs a stopped domain with its disks for VirtualBox and VMware. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/ova_package.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/formats/ovf.h"

#define NAME_CHARS 80 /* limit of the domain's name in file names: tar allows 99 */

/* The temporary directory with the disks of the package. */
struct ova_export {
	struct file_target target;
	struct ovf_file disks[OVF_DISKS_MAX];
	int fds[OVF_DISKS_MAX];
	size_t n;
	struct buf manifest;
};

static int check_disks_exportable_to_ova(struct invocation *inv, const Gantry__DomainSpec *spec)
{
	size_t n = 0;

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (!spec->disks[i]->cdrom && spec->disks[i]->volume[0] == '\0')
			return err_set_status(&inv->err, EINVAL, STATUS(CONSTRAINT),
					      "%s: disk %s is a file of a host: import it as a volume first "
					      "('clusterctl vol import')",
					      spec->name, spec->disks[i]->vdev);
		n += !spec->disks[i]->cdrom;
	}
	return n <= OVF_DISKS_MAX ? 0
				  : err_set_status(&inv->err, EINVAL, STATUS(CONSTRAINT),
						   "%s has %zu disks, but an OVA can have only %d: export each with "
						   "'clusterctl vol export'",
						   spec->name, n, OVF_DISKS_MAX);
}

static void add_ova_manifest_checksum(struct ova_export *p, const char *name, const char *sum)
{
	buf_printf(&p->manifest, "SHA256(%s)= %s\n", name, sum);
}

static int export_disk_for_ova(struct invocation *inv, const Gantry__DomainSpec *spec, const Gantry__Disk *disk,
			       struct ova_export *p)
{
	Gantry__ImageFile file = GANTRY__IMAGE_FILE__INIT;
	struct ovf_file *d = &p->disks[p->n];
	char sum[65];
	struct stat st;

	p->fds[p->n++] = -1;
	d->name = str_printf("%.*s-disk%zu.vmdk", NAME_CHARS, spec->name, p->n);
	_cleanup_free_ char *path = str_printf("%s/%s", p->target.directory, d->name);
	file.format = "vmdk";
	file.compress = true;
	int rc = file_target_create_empty(inv, path);
	if (rc == 0)
		rc = cmd_volume_to_file(inv, disk->pool, disk->volume, &p->target, path, &file);
	int fd = p->fds[p->n - 1] = rc == 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	unlink(path);
	if (rc != 0)
		return rc;
	if (fd < 0 || fstat(fd, &st) < 0)
		return file_target_set_errno_error(inv, "read", path);
	d->file_bytes = (uint64_t)st.st_size;
	d->disk_bytes = ova_disk_virtual_size(&(struct ova_part){.fd = fd, .size = d->file_bytes});
	rc = ova_file_sha256(d->name, fd, d->file_bytes, sum, &inv->err);
	if (rc == 0)
		add_ova_manifest_checksum(p, d->name, sum);
	return rc;
}

/* The format prescribes the order: the envelope, the manifest, then the files as listed in the envelope. */
static int write_ova_archive(struct invocation *inv, const Gantry__DomainSpec *spec, struct ova_export *p)
{
	_cleanup_free_ char *envelope = ovf_write_descriptor(spec, p->disks, p->n),
			    *name = str_printf("%.*s.ovf", NAME_CHARS, spec->name),
			    *manifest = str_printf("%.*s.mf", NAME_CHARS, spec->name);
	_cleanup_close_ int out = open(p->target.file, O_WRONLY | O_CLOEXEC), text = -1;
	char sum[65];

	if (out < 0)
		return file_target_set_errno_error(inv, "write", p->target.file);
	int rc = file_target_open_temporary(inv, &text);
	if (rc == 0 && write(text, envelope, strlen(envelope)) != (ssize_t)strlen(envelope))
		rc = file_target_set_errno_error(inv, "write", name);
	if (rc == 0)
		rc = ova_file_sha256(name, text, strlen(envelope), sum, &inv->err);
	if (rc != 0)
		return rc;
	add_ova_manifest_checksum(p, name, sum);
	if (write(text, p->manifest.data, p->manifest.len) != (ssize_t)p->manifest.len)
		return file_target_set_errno_error(inv, "write", manifest);
	struct ova_part parts[2 + OVF_DISKS_MAX] = {
		{.name = name, .fd = text, .size = strlen(envelope)},
		{.name = manifest, .fd = text, .offset = strlen(envelope), .size = p->manifest.len},
	};
	for (size_t i = 0; i < p->n; i++)
		parts[2 + i] =
			(struct ova_part){.name = p->disks[i].name, .fd = p->fds[i], .size = p->disks[i].file_bytes};
	return ova_write(out, parts, 2 + p->n, &inv->err);
}

static void clean_up_ova_export(struct ova_export *p)
{
	for (size_t i = 0; i < p->n; i++) {
		free(p->disks[i].name);
		if (p->fds[i] >= 0)
			close(p->fds[i]);
	}
	buf_free(&p->manifest);
	file_target_clear(&p->target);
}

int cmd_export_ova(struct invocation *inv, const Gantry__Domain *d)
{
	const char *path = invocation_option(inv, "to");
	struct ova_export p = {.target.fd = -1};
	const Gantry__DomainSpec *spec = d->spec;

	if (!path)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--to is missing: an OVA is written to a file, such as --to FILE.ova");
	if (d->host[0] != '\0')
		return err_set_status(&inv->err, EBUSY, STATUS(CONSTRAINT),
				      "%s is running on %s: shut it down before the export", spec->name, d->host);
	int rc = check_disks_exportable_to_ova(inv, spec);
	if (rc == 0)
		rc = file_target_open(inv, path, invocation_option(inv, "force") != NULL, &p.target);
	inv->quiet = true;
	for (size_t i = 0; i < spec->n_disks && rc == 0; i++)
		if (!spec->disks[i]->cdrom)
			rc = export_disk_for_ova(inv, spec, spec->disks[i], &p);
	if (rc == 0)
		rc = write_ova_archive(inv, spec, &p);
	if (rc == 0)
		rc = file_target_sync_and_rename(inv, &p.target);
	if (rc == 0 && inv->format == OUTPUT_TABLE && strcmp(path, "-") != 0)
		printf("%s is exported\n", spec->name);
	clean_up_ova_export(&p);
	return rc;
}
