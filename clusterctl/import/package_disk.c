#include "clusterctl/import/package_disk.h"

#include <archive.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/import/vmdk_layer.h"
#include "lib/base/cleanup.h"
#include "lib/base/write_all.h"

#define STEP_BYTES (64u << 10)
#define HEAD_BYTES (16u << 10)	   /* includes the descriptor in a sparse vmdk */
#define METADATA_BYTES (16u << 20) /* an image may exceed its disk by this and an eighth */
#define CONVERT "make one file of it ('qemu-img convert -O qcow2 DISK.vmdk DISK.qcow2'), and name that in %.100s"

/* A part, decompressed if it is compressed. */
struct stream {
	struct archive *archive;
	struct ova_part rest;
	uint8_t input[STEP_BYTES];
};

static la_ssize_t read_stream_input(struct archive *archive, void *data, const void **ret)
{
	struct stream *s = data;
	ssize_t n = pread(s->rest.fd, s->input, s->rest.size < STEP_BYTES ? s->rest.size : STEP_BYTES,
			  (off_t)s->rest.offset);

	if (n < 0) {
		archive_set_error(archive, errno, "%s", strerror(errno));
		return -1;
	}
	s->rest.offset += (uint64_t)n;
	s->rest.size -= (uint64_t)n;
	*ret = s->input;
	return n;
}

static int fail_stream(const struct stream *s, struct err *err)
{
	return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%.100s is damaged (%s): copy it again", s->rest.name,
			      archive_error_string(s->archive) ?: "it ends early");
}

static void close_stream(struct stream *s)
{
	archive_read_free(s->archive);
}
#define _cleanup_stream_ __attribute__((cleanup(close_stream)))

static int open_stream(struct stream *s, const struct ova_part *part, bool gzip, struct err *err)
{
	struct archive_entry *entry;

	s->rest = *part;
	s->archive = archive_read_new();
	if (!s->archive || archive_read_support_format_raw(s->archive) != ARCHIVE_OK ||
	    (gzip && archive_read_support_filter_gzip(s->archive) != ARCHIVE_OK))
		abort();
	if (archive_read_open(s->archive, s, NULL, read_stream_input, NULL) != ARCHIVE_OK ||
	    archive_read_next_header(s->archive, &entry) != ARCHIVE_OK)
		return fail_stream(s, err);
	return 0;
}

static int fail_not_one_file(const struct ova_package *p, const struct import_disk *disk, const char *why,
			     struct err *err)
{
	return err_set_status(err, ENOTSUP, STATUS(BAD_DATA), "%.100s: %.150s: " CONVERT, disk->file, why, p->path);
}

static int follow_vmdk_descriptor(struct ova_package *p, struct import_disk *disk, const char *text, struct err *err)
{
	const struct ova_part *extent;
	struct vmdk_descriptor d;
	struct err why = {0};

	if (vmdk_descriptor_read(text, strlen(text), &d, &why) < 0 || d.kind != VMDK_FLAT)
		return fail_not_one_file(p, disk, "its data is not in one flat file beside it", err);
	int rc = ova_find_file(p, d.extent, &extent, err);
	if (rc < 0)
		return rc;
	if (extent->size < d.size_bytes)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s is incomplete: copy it again", d.extent);
	str_set(&disk->file, d.extent);
	disk->format = "raw";
	disk->size_bytes = extent->size;
	disk->gzip = false;
	return 0;
}

int package_disk_probe(struct ova_package *p, struct import_disk *disk, struct err *err)
{
	static const char parent[] = "\nparentFileNameHint";
	_cleanup_stream_ struct stream s = {0};
	const struct ova_part *part;
	char head[HEAD_BYTES + 1] = "";
	int rc = ova_find_file(p, disk->file, &part, err) ?: open_stream(&s, part, disk->gzip, err);

	if (rc < 0)
		return rc;
	if (archive_read_data(s.archive, head, HEAD_BYTES) < 0)
		return fail_stream(&s, err);
	bool is_descriptor = strstr(head, "# Disk DescriptorFile");
	if ((is_descriptor || memcmp(head, "KDMV", 4) == 0) && memmem(head, HEAD_BYTES, parent, strlen(parent)))
		return fail_not_one_file(p, disk, "it is a snapshot of another disk", err);
	if (is_descriptor)
		return follow_vmdk_descriptor(p, disk, head, err);
	uint64_t in_header = ova_image_header_size((const uint8_t *)head);
	if (in_header)
		disk->format = NULL;
	if (in_header || !disk->gzip)
		disk->size_bytes = in_header ?: part->size;
	if (disk->size_bytes == 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%.100s is compressed, and its <Disk> has no capacity: add that", disk->file);
	return 0;
}

int package_disk_extract(struct ova_package *p, const struct import_disk *disk, int fd, struct err *err)
{
	_cleanup_stream_ struct stream s = {0};
	_cleanup_free_ uint8_t *data = mem_alloc(STEP_BYTES);
	const struct ova_part *part;
	uint64_t total = 0;
	la_ssize_t n;
	int rc = ova_find_file(p, disk->file, &part, err);

	if (rc < 0 || !disk->gzip)
		return rc ?: ova_extract_file(part, fd, err);
	if ((rc = open_stream(&s, part, true, err)) < 0)
		return rc;
	while ((n = archive_read_data(s.archive, data, STEP_BYTES)) > 0) {
		total += (uint64_t)n;
		/* The quota was checked with the disk's size. */
		if (total > disk->size_bytes + disk->size_bytes / 8 + METADATA_BYTES)
			return err_set_status(
				err, EINVAL, STATUS(BAD_DATA),
				"%.100s decompresses to more than the capacity of its <Disk>: correct that",
				disk->file);
		if (mem_is_zero(data, (size_t)n) ? lseek(fd, n, SEEK_CUR) < 0 : write_all(fd, data, (size_t)n) < 0)
			break;
	}
	if (n < 0)
		return fail_stream(&s, err);
	if (n > 0 || ftruncate(fd, (off_t)total) < 0)
		return err_set(err, errno, "cannot decompress %.100s: %s", disk->file, strerror(errno));
	return 0;
}
