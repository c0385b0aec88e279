#include "storage/export/ova_write.h"

#include <archive.h>
#include <archive_entry.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/base/write_all.h"
#include "lib/formats/ovf.h"

#define NAME_CHARS 80 /* of the domain's name in file names: tar allows 99 */
#define STEP_BYTES (1u << 20)
#define USTAR_MAX_BYTES ((UINT64_C(1) << 33) - 1)
#define VMDK_CAPACITY_AT 12
#define SECTOR_BYTES 512

struct ova_writer {
	struct archive *tar;
	struct ovf_file disks[LIMIT_OVA_DISKS];
	uint8_t sums[LIMIT_OVA_DISKS][SHA256_DIGEST_LENGTH];
	size_t n_disks;
	uint64_t done_bytes, total_bytes;
	ova_progress_cb on_progress;
	struct err *err;
};

char *ova_disk_file_name(const Gantry__DomainSpec *spec, size_t position)
{
	return str_printf("%.*s-disk%zu.vmdk", NAME_CHARS, spec->name, position + 1);
}

static int fail_ova_output(struct ova_writer *w, int code)
{
	return err_set(w->err, code > 0 ? code : EIO, "cannot write the OVA: %s",
		       code > 0 ? strerror(code) : archive_error_string(w->tar));
}

static int begin_tar_member(struct ova_writer *w, const char *name, uint64_t bytes)
{
	struct archive_entry *entry = archive_entry_new();
	int status;

	if (!entry)
		abort();
	archive_entry_set_pathname(entry, name);
	archive_entry_set_mode(entry, AE_IFREG | 0644);
	archive_entry_set_size(entry, (la_int64_t)bytes);
	status = archive_write_header(w->tar, entry);
	archive_entry_free(entry);
	return status == ARCHIVE_OK ? 0 : fail_ova_output(w, archive_errno(w->tar));
}

static int append_to_tar_member(struct ova_writer *w, const void *data, size_t len)
{
	return archive_write_data(w->tar, data, len) == (la_ssize_t)len ? 0 : fail_ova_output(w, archive_errno(w->tar));
}

static int move_disk_into_tar(struct ova_writer *w, size_t i, int fd)
{
	_cleanup_free_ uint8_t *data = mem_alloc(STEP_BYTES);
	EVP_MD_CTX *sum = EVP_MD_CTX_new();
	int rc = begin_tar_member(w, w->disks[i].name, w->disks[i].file_bytes);
	ssize_t n = 0;

	if (!sum || EVP_DigestInit_ex(sum, EVP_sha256(), NULL) != 1)
		abort();
	for (off_t at = 0; rc == 0 && (n = pread(fd, data, STEP_BYTES, at)) > 0; at += n) {
		EVP_DigestUpdate(sum, data, (size_t)n);
		(void)!fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at, n);
		w->done_bytes += (uint64_t)n;
		rc = append_to_tar_member(w, data, (size_t)n)
			     ?: w->on_progress((unsigned)(100 * w->done_bytes / w->total_bytes), w->err);
	}
	if (n < 0)
		rc = err_set(w->err, errno, "cannot read %s: %s", w->disks[i].name, strerror(errno));
	EVP_DigestFinal_ex(sum, w->sums[i], NULL);
	EVP_MD_CTX_free(sum);
	return rc;
}

static void build_manifest(const struct ova_writer *w, const char *name, const char *envelope, struct buf *out)
{
	uint8_t own[SHA256_DIGEST_LENGTH];
	char digits[2 * sizeof(own) + 1];

	SHA256((const uint8_t *)envelope, strlen(envelope), own);
	out->len = 0;
	for (size_t i = 0; i <= w->n_disks; i++) {
		credential_bytes_to_hex(i < w->n_disks ? w->sums[i] : own, sizeof(own), digits);
		buf_printf(out, "SHA256(%s)= %s\n", i < w->n_disks ? w->disks[i].name : name, digits);
	}
}

/* The manifest precedes the disks. Its checksums are filled in afterwards, so that each disk is read only once. */
static int write_ova_members(struct ova_writer *w, int out, const Gantry__DomainSpec *spec, const int *disks)
{
	_cleanup_free_ char *envelope = ovf_write_descriptor(spec, w->disks, w->n_disks),
			    *name = str_printf("%.*s.ovf", NAME_CHARS, spec->name),
			    *manifest_name = str_printf("%.*s.mf", NAME_CHARS, spec->name);
	int rc = begin_tar_member(w, name, strlen(envelope)) ?: append_to_tar_member(w, envelope, strlen(envelope));
	struct buf manifest = {0};
	uint64_t manifest_at;

	build_manifest(w, name, envelope, &manifest);
	rc = rc ?: begin_tar_member(w, manifest_name, manifest.len);
	manifest_at = (uint64_t)archive_filter_bytes(w->tar, 0);
	rc = rc ?: append_to_tar_member(w, manifest.data, manifest.len);
	for (size_t i = 0; rc == 0 && i < w->n_disks; i++)
		rc = move_disk_into_tar(w, i, disks[i]);
	if (rc == 0 && archive_write_close(w->tar) != ARCHIVE_OK)
		rc = fail_ova_output(w, archive_errno(w->tar));
	build_manifest(w, name, envelope, &manifest);
	if (rc == 0 && write_all_at(out, manifest.data, manifest.len, manifest_at) < 0)
		rc = fail_ova_output(w, errno);
	buf_free(&manifest);
	return rc;
}

static int measure_disk_image(int fd, struct ovf_file *disk, struct err *err)
{
	off_t bytes = lseek(fd, 0, SEEK_END);
	uint64_t sectors;

	if (bytes < 0 || pread(fd, &sectors, sizeof(sectors), VMDK_CAPACITY_AT) != sizeof(sectors))
		return err_set(err, EIO, "cannot read the header of %s", disk->name);
	disk->file_bytes = (uint64_t)bytes;
	disk->disk_bytes = le64toh(sectors) * SECTOR_BYTES;
	return 0;
}

static la_ssize_t write_tar_output(struct archive *tar, void *fd, const void *data, size_t len)
{
	if (write_all(*(int *)fd, data, len) == 0)
		return (la_ssize_t)len;
	archive_set_error(tar, errno, "cannot write");
	return -1;
}

int ova_write_domain(int out, const Gantry__DomainSpec *spec, const int *disks, size_t n_disks,
		     ova_progress_cb on_progress, struct err *err)
{
	struct ova_writer w = {.tar = archive_write_new(), .n_disks = n_disks, .on_progress = on_progress, .err = err};
	int format = ARCHIVE_FORMAT_TAR_USTAR, rc = 0;

	if (!w.tar)
		abort();
	for (size_t i = 0; rc == 0 && i < n_disks; i++) {
		w.disks[i].name = ova_disk_file_name(spec, i);
		rc = measure_disk_image(disks[i], &w.disks[i], err);
		w.total_bytes += w.disks[i].file_bytes;
		/* OVF prescribes ustar. For larger members GNU's format is closest: it needs no further header. */
		if (w.disks[i].file_bytes > USTAR_MAX_BYTES)
			format = ARCHIVE_FORMAT_TAR_GNUTAR;
	}
	if (rc == 0 && (archive_write_set_format(w.tar, format) != ARCHIVE_OK ||
			archive_write_set_bytes_per_block(w.tar, 0) != ARCHIVE_OK ||
			archive_write_open(w.tar, &out, NULL, write_tar_output, NULL) != ARCHIVE_OK))
		rc = fail_ova_output(&w, archive_errno(w.tar));
	rc = rc ?: write_ova_members(&w, out, spec, disks);
	out = -1; /* libarchive would fill an unfinished member with zeros */
	archive_write_free(w.tar);
	for (size_t i = 0; i < n_disks; i++)
		free(w.disks[i].name);
	return rc;
}
