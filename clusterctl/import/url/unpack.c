#include "clusterctl/import/url/unpack.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/image_location.h"
#include "proto/common.pb-c.h"

#define STEP_BYTES (64u << 10)
#define SECTOR_BYTES 512
#define MEMBERS_MAX 1000
#define IMAGE_NAMES "*.@(qcow2|qcow|img|raw|vmdk|vhd|vhdx|vdi|iso|ova|xva)?(.xz|.gz|.zst|.bz2)"
#define MACHINE_NAMES "@(*.ovf|?(./)ova.xml)"
#define BAD(err, ...) err_set_status(err, EBADMSG, STATUS(BAD_DATA), __VA_ARGS__)

static const struct packing {
	const char *magic;
	off_t offset;
	int (*enable)(struct archive *a);
	enum { COMPRESSED, TAR, ZIP } kind;
} packings[] = {
	{"ustar", 257, archive_read_support_format_tar, TAR},
	{"PK\3\4", 0, archive_read_support_format_zip_seekable, ZIP},
	{"\3757zXZ", 0, archive_read_support_filter_xz, COMPRESSED},
	{"\x1f\x8b\x08", 0, archive_read_support_filter_gzip, COMPRESSED},
	{"\x28\xb5\x2f\xfd", 0, archive_read_support_filter_zstd, COMPRESSED},
	{"\x50\x2a\x4d\x18", 0, archive_read_support_filter_zstd, COMPRESSED}, /* from pzstd */
	{"BZh", 0, archive_read_support_filter_bzip2, COMPRESSED},
};

static bool has_magic_at(int fd, off_t offset, const char *magic)
{
	char found[16] = "";

	return pread(fd, found, strlen(magic), offset) > 0 && strcmp(found, magic) == 0;
}

static int fail_unpacking(struct archive *a, struct err *err)
{
	return BAD(err, "the file cannot be unpacked (%s): is it complete on the server?",
		   archive_error_string(a) ?: "it is damaged");
}

/* Owner of *ret, also after an error: caller. */
static int open_packed_file(int fd, const struct packing *p, struct archive **ret, struct err *err)
{
	struct archive *a = *ret = archive_read_new();

	if (!a)
		abort();
	if (p->kind == COMPRESSED)
		archive_read_support_format_raw(a);
	/* After a warning libarchive would run a program. */
	if (p->enable(a) != ARCHIVE_OK || lseek(fd, 0, SEEK_SET) < 0 ||
	    archive_read_open_fd(a, fd, STEP_BYTES) != ARCHIVE_OK)
		return fail_unpacking(a, err);
	/* Each decompressor may take gigabytes of memory. The file itself counts as a filter. */
	return archive_filter_count(a) > 2 ? BAD(err, "the file is compressed twice: unpack it, and import that") : 0;
}

/* Returns 1, or 0 at the end. A name that is not ASCII causes a warning. */
static int read_next_member(struct archive *a, struct archive_entry **ret, struct err *err)
{
	int status = archive_read_next_header(a, ret);

	return status == ARCHIVE_EOF ? 0 : status == ARCHIVE_OK || status == ARCHIVE_WARN ? 1 : fail_unpacking(a, err);
}

static bool member_name_matches(struct archive_entry *entry, const char *pattern)
{
	return fnmatch(pattern, archive_entry_pathname(entry) ?: "", FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

/* Returns the position, from 1, of the only file or the only one with the name of an image; 0: it is a machine. */
static int find_image_member(struct archive *a, const struct packing *p, struct err *err)
{
	int files = 0, images = 0, chosen = 0, rc;
	struct archive_entry *entry;

	for (int at = 1; (rc = read_next_member(a, &entry, err)) > 0; at++) {
		const bool is_image = member_name_matches(entry, IMAGE_NAMES);

		if (member_name_matches(entry, MACHINE_NAMES))
			return p->kind == TAR ? 0
					      : BAD(err, "the ZIP archive has a machine: unpack it, and import that");
		if (at > MEMBERS_MAX)
			return BAD(err, "the archive has more than %d files: use the URL of a disk image", MEMBERS_MAX);
		if (archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry))
			continue;
		images += is_image;
		if (files++ == 0 || is_image)
			chosen = at;
	}
	if (rc == 0 && files != 1 && images != 1)
		return BAD(err, "the archive has %d disk images instead of one: unpack it, and import the right file",
			   images);
	return rc ?: chosen;
}

static int extract_member(struct archive *a, int position, uint64_t packed_bytes, struct download_file *to)
{
	_cleanup_free_ char *data = mem_alloc(STEP_BYTES);
	struct archive_entry *entry = NULL;
	la_ssize_t n = 0;
	int rc = 0;

	while (position-- > 0)
		if (read_next_member(a, &entry, to->err) <= 0)
			return fail_unpacking(a, to->err);
	while (rc == 0 && (n = archive_read_data(a, data, STEP_BYTES)) > 0)
		rc = download_file_append(to, data, (size_t)n)
			     ?: to->on_progress(to->data, "unpacked", (uint64_t)archive_filter_bytes(a, -1),
						packed_bytes);
	if (rc < 0 || n < 0)
		return rc ?: fail_unpacking(a, to->err);
	/* A sparse member may end with a hole. */
	if (archive_entry_size(entry) > (la_int64_t)to->bytes)
		to->bytes = (uint64_t)archive_entry_size(entry);
	return download_file_check_size(to, to->bytes) ?: download_file_set_size(to, to->bytes);
}

static int unpack_as(int fd, const struct packing *p, struct download_file *to)
{
	const uint64_t bytes = (uint64_t)lseek(fd, 0, SEEK_END);
	int position = 1, rc;
	struct archive *a;

	if (p->kind != COMPRESSED) {
		position = open_packed_file(fd, p, &a, to->err) ?: find_image_member(a, p, to->err);
		archive_read_free(a);
	}
	if (position <= 0)
		return position;
	rc = open_packed_file(fd, p, &a, to->err) ?: extract_member(a, position, bytes, to);
	archive_read_free(a);
	return rc ?: 1;
}

int unpack_layer(int fd, struct download_file *to)
{
	for (size_t i = 0; i < ARRAY_SIZE(packings); i++)
		if (has_magic_at(fd, packings[i].offset, packings[i].magic))
			return unpack_as(fd, &packings[i], to);
	return 0;
}

const char *unpack_guess_plain_format(int fd)
{
	if (!has_magic_at(fd, SECTOR_BYTES - 2, "\x55\xaa") && !has_magic_at(fd, IMAGE_ISO_MAGIC_OFFSET, "CD001"))
		return NULL;
	return has_magic_at(fd, lseek(fd, 0, SEEK_END) - SECTOR_BYTES, "conectix") ? "vpc" : "raw";
}
