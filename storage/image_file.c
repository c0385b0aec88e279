#include "storage/image_file.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/image_location.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "storage/image_sandbox.h"

#define PROBE_TIMEOUT_MS 60000
#define CHECK_TIMEOUT_MS 600000
/* `qemu-img check`: space is leaked, but no data is lost; the format has no check. */
#define CHECK_LEAKS 3
#define CHECK_UNSUPPORTED 63
#define QCOW2_FEATURES_AT 72 /* since version 3 */
#define QCOW2_DATA_FILE 4
#define VMDK_CAPACITY_AT 12 /* 0: the disk consists of the files in its list */
#define VHD_TYPE_AT 60
#define VHD_DIFFERENCING "\0\0\0\4"
#define VDI_SIGNATURE 0xbeda107fu

/* Places of the 32-bit fields in the header of a vdi. */
enum { VDI_AT_SIGNATURE = 16, VDI_AT_DATA_OFFSET = 86, VDI_AT_BLOCK_BYTES = 94, VDI_AT_BLOCKS_ALLOCATED = 97 };

struct image_probe {
	uv_loop_t *loop;
	char *path, *format;
	bool raw_meant;
	uint64_t size_bytes;
	image_file_cb cb;
	void *data;
	struct err err;
};

static void finish_image_probe(struct image_probe *l, int rc)
{
	l->cb(l->data, rc, l->format, l->size_bytes, rc < 0 ? &l->err : NULL);
	free(l->path);
	free(l->format);
	free(l);
}

static int reject_image_external_data(struct err *err)
{
	return err_set(err, ENOTSUP, "its data is in another file: convert it first ('qemu-img convert -O qcow2 ...')");
}

static int reject_multi_file_image(struct err *err)
{
	return err_set(err, ENOTSUP,
		       "it is a vmdk of several files: convert it first ('qemu-img convert -O qcow2 ...')");
}

/* Recognizes a list of files as qemu-img does: by the first line that is not a comment. */
static bool is_vmdk_descriptor(const char *text)
{
	while (*text == '#' || *text == ' ' || *text == '\r' || *text == '\n')
		text += *text == '#' ? strcspn(text, "\n") : 1;
	return strncmp(text, "version=", 8) == 0;
}

int image_file_check_header(const void *head, size_t len, const char *format, struct err *err)
{
	char bytes[IMAGE_HEAD_BYTES + 1] = "";
	bool any = *format == '\0', vmdk = strcmp(format, "vmdk") == 0;

	memcpy(bytes, head, len < IMAGE_HEAD_BYTES ? len : IMAGE_HEAD_BYTES);
	if ((any || strcmp(format, "qcow2") == 0) && memcmp(bytes, "QFI\xfb\0\0\0", 7) == 0 && bytes[7] >= 3 &&
	    bytes[QCOW2_FEATURES_AT + 7] & QCOW2_DATA_FILE)
		return reject_image_external_data(err);
	/* qemu-img would read the parent's data as zeros. */
	if ((any || strcmp(format, "vpc") == 0) && memcmp(bytes, "conectix", 8) == 0 &&
	    memcmp(bytes + VHD_TYPE_AT, VHD_DIFFERENCING, 4) == 0)
		return err_set(err, ENOTSUP,
			       "it is a differencing VHD, which lacks the data of its parent: export the whole disk, "
			       "or merge copies of the files");
	if (!any && !vmdk)
		return 0;
	if (memcmp(bytes, "KDMV", 4) == 0)
		return memcmp(bytes + VMDK_CAPACITY_AT, "\0\0\0\0\0\0\0", 8) == 0 ? reject_multi_file_image(err) : 0;
	/* A file that is said to be a vmdk and does not begin like one is read as a list. */
	return is_vmdk_descriptor(bytes) || (vmdk && memcmp(bytes, "COWD", 4) != 0) ? reject_multi_file_image(err) : 0;
}

/* `qemu-img check` does not compare a vdi with the size of its file, and the missing blocks would read as zeros. */
static int check_vdi_size(int fd, const uint32_t *head, struct err *err)
{
	uint64_t bytes = le32toh(head[VDI_AT_DATA_OFFSET]) +
			 (uint64_t)le32toh(head[VDI_AT_BLOCKS_ALLOCATED]) * le32toh(head[VDI_AT_BLOCK_BYTES]);

	if (le32toh(head[VDI_AT_SIGNATURE]) == VDI_SIGNATURE && (uint64_t)lseek(fd, 0, SEEK_END) < bytes)
		return err_set(err, EBADMSG, "it is damaged or incomplete: the file ends before its last block");
	return 0;
}

int image_file_check_header_at_path(const char *path, const char *format, struct err *err)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	uint32_t head[IMAGE_HEAD_BYTES / sizeof(uint32_t)] = {0};
	ssize_t n = fd < 0 ? -1 : pread(fd, head, sizeof(head), 0);
	int rc = n < 0 ? 0 : image_file_check_header(head, (size_t)n, format, err);

	return rc == 0 && (*format == '\0' || strcmp(format, "vdi") == 0) ? check_vdi_size(fd, head, err) : rc;
}

int image_file_check_standalone(json_t *info, struct err *err)
{
	const char *backing = json_string_value(json_object_get(info, "backing-filename"));
	json_t *details = json_object_get(json_object_get(info, "format-specific"), "data");

	if (backing)
		return err_set(err, ENOTSUP,
			       "it has a backing file, %.200s: remove that first ('qemu-img rebase -b \"\" ...' "
			       "on the file)",
			       backing);
	if (json_object_get(details, "data-file"))
		return reject_image_external_data(err);
	if (json_is_true(json_object_get(details, "corrupt")))
		return err_set(err, EBADMSG, "it is marked as corrupt: see 'qemu-img check'");
	return 0;
}

/* A vmdk may be only a list of other files. */
static int check_vmdk_extents(json_t *info, struct err *err)
{
	json_t *extents = json_object_get(json_object_get(json_object_get(info, "format-specific"), "data"), "extents");
	json_t *extent;
	size_t i;

	json_array_foreach (extents, i, extent) {
		const char *name = json_string_value(json_object_get(extent, "filename"));
		if (!name || strcmp(name, SANDBOX_IMAGE) != 0)
			return reject_multi_file_image(err);
	}
	return 0;
}

static int validate_image_info(struct image_probe *l, json_t *info)
{
	const char *format = json_string_value(json_object_get(info, "format"));
	json_int_t size = json_integer_value(json_object_get(info, "virtual-size"));
	int rc;

	if (!format || size <= 0)
		return err_set(&l->err, EBADMSG, "it contains no disk");
	if (strcmp(format, "raw") == 0 && !l->raw_meant)
		return err_set(
			&l->err, EINVAL,
			"its format cannot be detected: use --format raw for a plain copy of a disk, --format vpc "
			"for a VHD of fixed size; unpack a compressed file first");
	if (!image_file_format_is_valid(format))
		return err_set(&l->err, ENOTSUP, "unsupported format %s: use " IMAGE_FILE_FORMATS, format);
	if (json_is_true(json_object_get(info, "encrypted")))
		return err_set(&l->err, ENOTSUP, "it is encrypted: decrypt it first ('qemu-img convert')");
	rc = image_file_check_standalone(info, &l->err);
	if (rc == 0)
		rc = check_vmdk_extents(info, &l->err);
	l->format = str_dup(format);
	l->size_bytes = (uint64_t)size;
	return rc;
}

static int run_image_probe_step(struct image_probe *l, const char *const *argv, uint32_t timeout_ms, subprocess_cb cb,
				struct err *err)
{
	const struct subprocess_options options = {.argv = argv, .timeout_ms = timeout_ms};
	struct image_sandbox sandbox = {0};

	image_sandbox_allow_file(&sandbox, l->path, false);
	return image_sandbox_run(&sandbox, l->loop, &options, cb, l, NULL, err);
}

static void on_qemu_img_check(void *data, const struct subprocess_result *result)
{
	struct image_probe *l = data;
	bool fine = result->rc == 0 && (result->exit_status == CHECK_LEAKS || result->exit_status == CHECK_UNSUPPORTED);
	int rc = fine ? 0 : subprocess_check_exit(result, "qemu-img check", &l->err);

	finish_image_probe(l, rc < 0 ? err_prefix(&l->err, rc, "it is damaged or incomplete") : 0);
}

static void on_qemu_img_info(void *data, const struct subprocess_result *result)
{
	struct image_probe *l = data;
	int rc = subprocess_check_exit(result, "qemu-img", &l->err);
	json_t *info = rc == 0 ? json_loads(result->out, 0, NULL) : NULL;

	if (rc == 0)
		rc = validate_image_info(l, info);
	json_decref(info);
	const char *argv[] = {"qemu-img", "check", "-q", "-f", l->format, SANDBOX_IMAGE, NULL};
	if (rc == 0)
		rc = run_image_probe_step(l, argv, CHECK_TIMEOUT_MS, on_qemu_img_check, &l->err);
	if (rc < 0)
		finish_image_probe(l, rc);
}

int image_file_probe(uv_loop_t *loop, const Gantry__ImageFile *file, image_file_cb cb, void *data, struct err *err)
{
	const char *found[] = {"qemu-img", "info", "--output=json", SANDBOX_IMAGE, NULL};
	const char *with_format[] = {"qemu-img", "info", "--output=json", "-f", file->format, SANDBOX_IMAGE, NULL};
	struct image_probe *l;
	int rc;

	if (!image_is_proc_fd_path(file->path) || (*file->format && !image_file_format_is_valid(file->format)))
		return err_set(err, EINVAL, "not an image of a known format that a program of this host has open");
	l = mem_alloc(sizeof(*l));
	*l = (struct image_probe){.loop = loop,
				  .path = str_dup(file->path),
				  .raw_meant = strcmp(file->format, "raw") == 0,
				  .cb = cb,
				  .data = data};
	rc = run_image_probe_step(l, *file->format ? with_format : found, PROBE_TIMEOUT_MS, on_qemu_img_info, err);
	if (rc < 0) {
		free(l->path);
		free(l);
	}
	return rc;
}
