/* Copies disks layer by layer. While the machine runs it writes only to its top layers, so the others can be copied;
 * the top layers follow when it is off. qemu-nbd writes the copies. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <libnbd.h>

#include "lib/cluster/units.h"
#include "clusterctl/import/esxi/esxi_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/write_all.h"
#include "lib/pb/pb.h"

#define CHUNK_BYTES (16u << 20) /* of one request; VDDK allows a little more */
#define CLUSTER_BYTES (64u << 10)
#define DESCRIPTOR_BYTES (64u << 10)
#define SAVE_MS 10000	  /* the work that a crash can lose */
#define PROGRESS_LINES 10 /* steps of the task for a layer */

struct transfer {
	struct esxi_job *job;
	size_t disk;
	struct esxi_copy *copy;
	struct nbd_handle *target;
	struct nbd_handle *vddk; /* NULL: the source is the file `path` */
	char *path;
	int delta; /* the file in which a delta arrives; -1: the data goes to the target */
	uint64_t offset, size, first_offset, began_ms, saved_ms;
};

/* ---- the files of the source ---- */

/* Returns the directory that --datastore gives for this datastore, or NULL. Owner: caller. */
static char *datastore_mount_path(const struct esxi_job *job, const char *datastore)
{
	_cleanup_free_ char *list = str_dup(job->request->datastores);
	size_t len = strlen(datastore);

	for (char *rest = list, *item; (item = strsep(&rest, ","));)
		if (strncmp(item, datastore, len) == 0 && item[len] == '=')
			return str_dup(item + len + 1);
	return NULL;
}

static int read_mounted_datastore_file(struct esxi_job *job, const char *directory, const char *file, uint64_t offset,
				       size_t len, struct buf *out, uint64_t *ret_size)
{
	/* ESXi names the file, and must not lead this host to any outside of the directory. */
	struct open_how how = {.flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK, .resolve = RESOLVE_BENEATH};
	_cleanup_free_ char *path = str_printf("%s/%.200s", directory, file);
	_cleanup_close_ int top = open(directory, O_PATH | O_CLOEXEC),
			    fd = top < 0 ? -1 : (int)syscall(SYS_openat2, top, file, &how, sizeof(how));
	struct stat st;

	out->len = 0;
	if (fd < 0 || fstat(fd, &st) < 0)
		return esxi__fail_with_errno(job, "open", path);
	ssize_t n = S_ISREG(st.st_mode) ? pread(fd, buf_reserve(out, len), len, (off_t)offset) : 0;
	if (n < 0)
		return esxi__fail_with_errno(job, "read", path);
	if (n == 0)
		return err_set_status(job->err, EINVAL, STATUS(BAD_DATA), "%s is too short, or no file", path);
	out->len = (size_t)n;
	*ret_size = (uint64_t)st.st_size;
	return 0;
}

/* Like esxi_read_datastore_file(), but from the datastore's mount if there is one. */
static int read_datastore_file(struct esxi_job *job, const char *path, uint64_t offset, size_t len, struct buf *out,
			       uint64_t *ret_size)
{
	_cleanup_free_ char *datastore = NULL, *directory = NULL;
	const char *file;
	int rc = esxi_datastore_path_split(path, &datastore, &file, job->err);

	if (rc < 0)
		return rc;
	directory = datastore_mount_path(job, datastore);
	return directory ? read_mounted_datastore_file(job, directory, file, offset, len, out, ret_size)
			 : esxi_read_datastore_file(job->esxi, path, offset, len, out, ret_size, job->err);
}

static char *vmdk_extent_path(const struct esxi_job *job, size_t disk, size_t layer)
{
	const char *path = job->source.disks[disk].layers[layer], *file = strstr(path, "] ") + 2,
		   *slash = strrchr(file, '/');

	return str_printf("%.*s%s", (int)((slash ? slash + 1 : file) - path), path,
			  job->layers[disk].list[layer].extent);
}

/* The host's own descriptor decides. A mount has to show the same one: it might be that of an old replica. */
static int read_vmdk_descriptor(struct esxi_job *job, const char *path, struct vmdk_descriptor *ret)
{
	_cleanup_free_ char *datastore = NULL, *directory = NULL;
	struct buf text = {0}, mounted = {0};
	struct err *err = job->err;
	const char *file;
	uint64_t size;
	int rc = esxi_datastore_path_split(path, &datastore, &file, err);

	rc = rc ?: esxi_read_datastore_file(job->esxi, path, 0, DESCRIPTOR_BYTES, &text, &size, err);
	if (rc == 0 && (rc = vmdk_descriptor_read(buf_str(&text), text.len, ret, err)) < 0)
		err_prefix(err, rc, "%.200s", path);
	directory = rc == 0 ? datastore_mount_path(job, datastore) : NULL;
	if (directory)
		rc = read_mounted_datastore_file(job, directory, file, 0, DESCRIPTOR_BYTES, &mounted, &size);
	if (directory && rc == 0 && strcmp(buf_str(&text), buf_str(&mounted)) != 0)
		rc = err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s/%.200s is not the file that ESXi has", directory,
				    file);
	buf_free(&text);
	buf_free(&mounted);
	return rc;
}

int esxi__read_vmdk_chain(struct esxi_job *job, size_t i)
{
	const struct vsphere_disk *disk = &job->source.disks[i];
	size_t n = disk->n_layers - (job->source.summary.power != VSPHERE_OFF);
	struct vmdk_descriptor *list = job->layers[i].list;

	for (size_t k = 0; k < n; k++) {
		int rc = read_vmdk_descriptor(job, disk->layers[k], &list[k]);
		if (rc < 0)
			return rc;
		if (list[k].size_bytes != disk->size_bytes || (list[k].kind == VMDK_FLAT) != (k == 0) ||
		    list[k].parent_cid != (k == 0 ? VMDK_NO_PARENT : list[k - 1].cid))
			return err_set_status(job->err, EINVAL, STATUS(BAD_DATA),
					      "%.200s does not fit the disk's size or its other files",
					      disk->layers[k]);
	}
	job->layers[i].n = n;
	return 0;
}

/* ---- what is to do ---- */

static bool uses_vddk(const struct esxi_job *job)
{
	return *job->request->vddk && job->source.summary.power != VSPHERE_OFF;
}

/* Returns how many layers the copy has after its next step. VDDK shows all layers of a snapshot as one disk, so it is
 * only of use for the first step. */
static size_t vmdk_layers_after_next_copy(const struct esxi_job *job, size_t i)
{
	size_t done = job->copies[i].done, n = job->layers[i].n;

	if (uses_vddk(job))
		return done == 0 ? n : done;
	return done < n ? done + 1 : done;
}

static char *vmdk_layer_chain_id(const struct esxi_job *job, size_t i, size_t n)
{
	struct buf b = {0};

	for (size_t k = 0; k < n && k < job->layers[i].n; k++)
		buf_printf(&b, "%s %08x %" PRIu64 "\n", job->source.disks[i].layers[k], job->layers[i].list[k].cid,
			   job->layers[i].list[k].size_bytes);
	char *chain = str_dup(buf_str(&b));
	buf_free(&b);
	return chain;
}

static bool is_esxi_disk_copy_current(const struct esxi_job *job, size_t i)
{
	const struct esxi_copy *c = &job->copies[i];
	_cleanup_free_ char *done = vmdk_layer_chain_id(job, i, c->done),
			    *next = vmdk_layer_chain_id(job, i, vmdk_layers_after_next_copy(job, i));

	if (job->stage != ESXI_COPYING && c->done != job->source.disks[i].n_layers)
		return false;
	return c->done <= job->layers[i].n && (strcmp(c->chain, done) == 0 || strcmp(c->chain, next) == 0);
}

/* To delete a snapshot, ESXi writes its delta into the layer below. */
static bool was_esxi_snapshot_deleted(const struct esxi_job *job)
{
	json_t *id;
	size_t i;

	json_array_foreach (job->snapshots, i, id)
		if (!pb_strings_contain(job->source.snapshots, job->source.n_snapshots, json_string_value(id) ?: ""))
			return true;
	return false;
}

void esxi__reset_stale_disk_copies(struct esxi_job *job)
{
	bool all = job->n_copies != job->source.n_disks || was_esxi_snapshot_deleted(job), had = false;

	for (size_t i = 0; i < job->n_copies; i++) {
		struct esxi_copy *c = &job->copies[i];
		if (!all && is_esxi_disk_copy_current(job, i))
			continue;
		had |= c->chain[0] != '\0';
		all |= job->stage != ESXI_COPYING; /* a conversion is one for all disks */
		free(c->chain);
		*c = (struct esxi_copy){.chain = str_dup("")};
	}
	if (all)
		esxi__reset_import_state(job, job->source.n_disks);
	if (had)
		import_job_step(job->task, "%s has changed on ESXi since it was copied: its copy begins again",
				job->name);
	json_array_clear(job->snapshots);
	for (size_t i = 0; i < job->source.n_snapshots; i++)
		json_array_append_new(job->snapshots, json_string(job->source.snapshots[i]));
}

bool esxi__are_disk_copies_complete(const struct esxi_job *job)
{
	for (size_t i = 0; i < job->n_copies; i++)
		if (vmdk_layers_after_next_copy(job, i) != job->copies[i].done)
			return false;
	return true;
}

/* ---- NBD ---- */

static int fail_with_nbd_error(struct esxi_job *job, const char *what)
{
	_cleanup_free_ char *why = str_dup(nbd_get_error() ?: "no reason");

	/* A signal to the process group ends the server as well. */
	return esxi__sleep(job, 0, job->err)
		       ?: err_set_status(job->err, EIO, STATUS(FAILED), "cannot %s: %s", what, why);
}

/* Owner of *ret: caller (nbd_close()), also after an error. */
static int start_nbd_server(struct esxi_job *job, char **argv, struct nbd_handle **ret)
{
	_cleanup_free_ char *what = str_printf("open the disk with %s", argv[0]);

	*ret = nbd_create();
	return *ret && nbd_connect_systemd_socket_activation(*ret, argv) == 0 ? 0 : fail_with_nbd_error(job, what);
}

/* Opens the disk as it was at the current snapshot. */
static int open_vddk_disk(struct esxi_job *job, size_t i, struct nbd_handle **ret)
{
	const char *password = esxi_password(job->esxi);
	_cleanup_close_ int secret = memfd_create("password", 0);
	char *settings[] = {str_printf("libdir=%s", job->request->vddk),
			    str_printf("server=%s", job->address.host),
			    str_printf("port=%s", job->address.port),
			    str_printf("user=%s", job->address.user),
			    str_printf("password=+/proc/self/fd/%d", secret),
			    str_printf("thumbprint=%s", esxi_sha1_thumbprint(job->esxi)),
			    str_printf("vm=moref=%s", job->id),
			    str_printf("snapshot=%s", job->source.snapshot),
			    str_printf("file=%s", job->source.disks[i].layers[job->layers[i].n - 1])};
	char *argv[4 + ARRAY_SIZE(settings) + 1] = {"nbdkit", "--readonly", "--exit-with-parent", "vddk"};

	memcpy(argv + 4, settings, sizeof(settings));
	int rc = dprintf(secret, "%s", password) < 0 ? esxi__fail_with_errno(job, "pass on", "the password")
						     : start_nbd_server(job, argv, ret);
	for (size_t k = 0; k < ARRAY_SIZE(settings); k++)
		free(settings[k]);
	if (rc == 0 && nbd_get_size(*ret) != (int64_t)job->source.disks[i].size_bytes)
		return err_set_status(job->err, EINVAL, STATUS(BAD_DATA), "VDDK shows a disk of another size");
	return rc;
}

int esxi__probe_vmdk_layers(struct esxi_job *job, size_t i)
{
	struct nbd_handle *vddk = NULL;
	struct buf data = {0};
	uint64_t size;
	int rc = 0;

	if (uses_vddk(job) && vmdk_layers_after_next_copy(job, i) != job->copies[i].done)
		rc = open_vddk_disk(job, i, &vddk);
	for (size_t k = job->copies[i].done; rc == 0 && !uses_vddk(job) && k < job->layers[i].n; k++) {
		_cleanup_free_ char *path = vmdk_extent_path(job, i, k);
		rc = read_datastore_file(job, path, 0, 1, &data, &size);
	}
	nbd_close(vddk);
	buf_free(&data);
	return rc;
}

/* ---- one step ---- */

static int write_to_esxi_disk_copy(void *user, uint64_t offset, const void *data, size_t len)
{
	struct transfer *t = user;
	int rc = data ? nbd_pwrite(t->target, data, len, offset, 0) : nbd_zero(t->target, len, offset, 0);

	return rc < 0 ? fail_with_nbd_error(t->job, "write to the copy") : esxi__check_interrupt(t->job);
}

/* A new copy has zeros everywhere, and stays thin if they are not written. */
static int write_base_layer_chunk_sparse(struct transfer *t, const struct buf *part)
{
	size_t from = 0;
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < part->len; at += CLUSTER_BYTES) {
		size_t len = part->len - at < CLUSTER_BYTES ? part->len - at : CLUSTER_BYTES;
		if (!mem_is_zero(part->data + at, len))
			continue;
		if (at > from)
			rc = write_to_esxi_disk_copy(t, t->offset + from, part->data + from, at - from);
		from = at + len;
	}
	return rc == 0 && from < part->len
		       ? write_to_esxi_disk_copy(t, t->offset + from, part->data + from, part->len - from)
		       : rc;
}

static int spool_vmdk_delta_chunk(struct transfer *t, const struct buf *part)
{
	errno = ENOSPC; /* of a short write */
	if (write_all_at(t->delta, part->data, part->len, t->offset) < 0)
		return esxi__fail_with_errno(t->job, "write to", t->job->directory);
	return 0;
}

static int read_vmdk_extent_chunk(struct transfer *t, struct buf *part)
{
	uint64_t disk_bytes = t->job->source.disks[t->disk].size_bytes, before = t->size;
	int rc;

	if (t->vddk) {
		t->size = disk_bytes;
		size_t len = t->size - t->offset < CHUNK_BYTES ? t->size - t->offset : CHUNK_BYTES;
		part->len = 0;
		rc = nbd_pread(t->vddk, buf_reserve(part, len), len, t->offset, 0);
		part->len = len;
		return rc < 0 ? fail_with_nbd_error(t->job, "read with VDDK") : 0;
	}
	rc = read_datastore_file(t->job, t->path, t->offset, CHUNK_BYTES, part, &t->size);
	/* The tables of a delta need far less than its disk. */
	if (rc == 0 && ((before && t->size != before) ||
			(t->delta < 0 ? t->size != disk_bytes : t->size > 2 * disk_bytes + (1u << 30))))
		return err_set_status(t->job->err, EINVAL, STATUS(BAD_DATA),
				      "%.200s has an unexpected size, %" PRIu64 " bytes", t->path, t->size);
	return rc;
}

static int save_esxi_copy_progress(struct transfer *t)
{
	if (t->delta >= 0 && fdatasync(t->delta) < 0)
		return esxi__fail_with_errno(t->job, "write to", t->job->directory);
	if (nbd_flush(t->target, 0) < 0)
		return fail_with_nbd_error(t->job, "write to the copy");
	t->copy->offset = t->offset;
	t->saved_ms = clock_monotonic_ms();
	return esxi__save_import_state(t->job);
}

static void show_esxi_copy_progress(struct transfer *t, uint64_t before)
{
	uint64_t rate = (t->offset - t->first_offset) * 1000 / (clock_monotonic_ms() - t->began_ms + 1) + 1;
	_cleanup_free_ char *done = units_format_bytes(t->offset), *all = units_format_bytes(t->size),
			    *speed = units_format_bytes(rate),
			    *left = units_format_ms((t->size - t->offset) * 1000 / rate),
			    *text = str_printf("%s: %s of %s, %s/s, %s left", t->job->source.disks[t->disk].label, done,
					       all, speed, left);

	if (before * PROGRESS_LINES / t->size != t->offset * PROGRESS_LINES / t->size)
		import_job_step(t->job->task, "%s", text);
	import_job_progress(t->job->task, "copied", t->offset, t->size);
}

/* The saved offset stays before the last part, so that a next run has something to ask for and learns the size. */
static int download_vmdk_extent(struct transfer *t)
{
	struct buf part = {0};
	int rc = 0;

	t->offset = t->first_offset = t->copy->offset;
	t->size = 0;
	t->began_ms = t->saved_ms = clock_monotonic_ms();
	while (rc == 0 && (t->size == 0 || t->offset < t->size)) {
		rc = clock_monotonic_ms() - t->saved_ms >= SAVE_MS ? save_esxi_copy_progress(t)
								   : esxi__check_interrupt(t->job);
		rc = rc ?: read_vmdk_extent_chunk(t, &part);
		rc = rc ?: t->delta < 0 ? write_base_layer_chunk_sparse(t, &part) : spool_vmdk_delta_chunk(t, &part);
		if (rc == 0) {
			t->offset += part.len;
			show_esxi_copy_progress(t, t->offset - part.len);
		}
	}
	buf_free(&part);
	if (rc < 0) {
		struct err why = *t->job->err;
		save_esxi_copy_progress(t);
		*t->job->err = why;
	}
	return rc;
}

/* A delta is fetched whole, because its grains lie in the order in which the guest wrote them. */
static int fetch_and_apply_vmdk_delta(struct transfer *t)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(t->job, "delta%zu", t->disk);
	_cleanup_close_ int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	struct err *err = t->job->err;

	if (fd < 0 || ftruncate(fd, (off_t)t->copy->offset) < 0)
		return esxi__fail_with_errno(t->job, "create", path);
	t->delta = fd;
	int rc = download_vmdk_extent(t);
	t->delta = -1;
	if (rc < 0)
		return rc;
	rc = vmdk_delta_walk(fd, &t->job->layers[t->disk].list[t->copy->done], write_to_esxi_disk_copy, t, err);
	/* The file is of no more use, whatever the result: a next run fetches it again. */
	t->copy->offset = 0;
	int saved = esxi__save_import_state(t->job);
	if (saved == 0)
		unlink(path);
	return rc == -EINVAL ? err_prefix(err, rc, "%.200s", t->path) : rc ?: saved;
}

static int copy_next_vmdk_layer(struct transfer *t)
{
	struct esxi_job *job = t->job;
	size_t aim = vmdk_layers_after_next_copy(job, t->disk);
	_cleanup_free_ char *path = t->path = vmdk_extent_path(job, t->disk, aim - 1);

	import_job_step(job->task, "%s %s%s", t->copy->offset ? "continuing to copy" : "copying", path,
			uses_vddk(job) ? " and the layers below it with VDDK" : "");
	free(t->copy->chain);
	t->copy->chain = vmdk_layer_chain_id(job, t->disk, aim);
	int rc = esxi__save_import_state(job);
	if (rc == 0 && uses_vddk(job))
		rc = open_vddk_disk(job, t->disk, &t->vddk);
	rc = rc ?: t->copy->done == 0 ? download_vmdk_extent(t) : fetch_and_apply_vmdk_delta(t);
	nbd_close(TAKE_PTR(t->vddk));
	if (rc < 0)
		return rc;
	t->copy->done = aim;
	t->offset = 0;
	return save_esxi_copy_progress(t);
}

/* The old file may still be a volume's, so it is not overwritten. */
static int create_esxi_disk_copy(struct esxi_job *job, size_t i, const char *path)
{
	_cleanup_free_ char *name = str_printf(ESXI_COPY, i),
			    *size = str_printf("%" PRIu64, job->source.disks[i].size_bytes);
	int rc = esxi__save_import_state(job);

	if (rc < 0)
		return rc;
	unlink(path);
	if (mknod(path, S_IFREG | 0600, 0) < 0)
		return esxi__fail_with_errno(job, "create", path);
	return esxi__run_tool_on_disk_copy(
		job, i, (const char *[]){"qemu-img", "create", "-q", "-f", "qcow2", name, size, NULL});
}

static int copy_esxi_disk(struct esxi_job *job, size_t i)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "guest/" ESXI_COPY, i);
	struct transfer t = {.job = job, .disk = i, .copy = &job->copies[i], .delta = -1};
	int rc = t.copy->chain[0] == '\0' ? create_esxi_disk_copy(job, i, path) : 0;

	if (rc < 0 || vmdk_layers_after_next_copy(job, i) == t.copy->done)
		return rc;
	/* No program that reads the guest's data has written this file yet. */
	rc = start_nbd_server(job, (char *[]){"qemu-nbd", "--format=qcow2", "--discard=unmap", path, NULL}, &t.target);
	while (rc == 0 && vmdk_layers_after_next_copy(job, i) != t.copy->done)
		rc = copy_next_vmdk_layer(&t);
	nbd_close(t.target);
	return rc;
}

int esxi__copy_disks(struct esxi_job *job)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < job->n_copies; i++)
		rc = copy_esxi_disk(job, i);
	return rc;
}
