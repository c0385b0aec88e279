#include "clusterctl/import/ova_package.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/import/import_files.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/write_all.h"
#include "proto/model.pb-c.h"

#define BLOCK 512u
#define PARTS_MAX (1u << 22)	  /* XenServer splits disks into pieces */
#define TEXT_MAX_BYTES (1u << 20) /* of an envelope or a manifest */
#define STEP_BYTES (1u << 20)
#define BAD(...) err_set_status(err, EINVAL, STATUS(BAD_DATA), __VA_ARGS__)

/* ---- tar ---- */

static struct archive *tar_reader_new(void)
{
	struct archive *tar = archive_read_new();

	if (!tar || archive_read_support_format_tar(tar) != ARCHIVE_OK)
		abort();
	return tar;
}

static const char *tar_error(struct archive *tar)
{
	return archive_error_string(tar) ?: "invalid header";
}

bool ova_is_tar(const uint8_t *block, size_t len)
{
	struct archive *tar = tar_reader_new();
	/* Zeros would count as an empty archive. */
	bool is_tar = len >= BLOCK && block[0] != '\0' && archive_read_open_memory(tar, block, BLOCK) == ARCHIVE_OK;

	archive_read_free(tar);
	return is_tar;
}

static int read_ova_at(const char *path, int fd, void *data, size_t len, uint64_t offset, struct err *err)
{
	for (size_t done = 0; done < len;) {
		ssize_t n = pread(fd, (uint8_t *)data + done, len - done, (off_t)(offset + done));
		if (n < 0)
			return err_set(err, errno, "cannot read %s: %s", path, strerror(errno));
		if (n == 0)
			return BAD("%s ends at byte %llu, in the middle of a file: copy it again", path,
				   (unsigned long long)(offset + done));
		done += (size_t)n;
	}
	return 0;
}

static void add_ova_file_entry(struct ova_package *p, const char *name, int fd, uint64_t offset, uint64_t size)
{
	p->parts = mem_realloc(p->parts, mem_round_up_array_capacity(p->n_parts + 1) * sizeof(*p->parts));
	p->parts[p->n_parts++] = (struct ova_part){.name = str_dup(name), .fd = fd, .offset = offset, .size = size};
}

/* Records where the data of the member lie whose header has just been read. end: the size of the archive. */
static int add_ova_tar_member(struct ova_package *p, struct archive *tar, struct archive_entry *entry, uint64_t end,
			      struct err *err)
{
	uint64_t offset = (uint64_t)archive_filter_bytes(tar, 0), size = (uint64_t)archive_entry_size(entry);
	const char *name = archive_entry_pathname(entry);

	if (!name || archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry))
		return 0;
	if (archive_entry_sparse_count(entry) > 0)
		return BAD("%s: %.100s is stored as a sparse file: pack it again without --sparse", p->path, name);
	if (offset > end || size > end - offset)
		return BAD("%s is incomplete: it ends in the middle of %.100s; copy it again", p->path, name);
	if (p->n_parts == PARTS_MAX)
		return BAD("%s has more than %u files, so it is not a virtual machine", p->path, PARTS_MAX);
	add_ova_file_entry(p, strncmp(name, "./", 2) == 0 ? name + 2 : name, p->fd, offset, size);
	return 0;
}

static int index_ova_archive(struct ova_package *p, uint64_t end, struct err *err)
{
	struct archive *tar = tar_reader_new();
	struct archive_entry *entry;
	int status, rc = 0;

	if (archive_read_open_fd(tar, p->fd, BLOCK) != ARCHIVE_OK)
		rc = err_set(err, EIO, "cannot read %s: %s", p->path, tar_error(tar));
	while (rc == 0 && (status = archive_read_next_header(tar, &entry)) != ARCHIVE_EOF) {
		/* A name that is not ASCII causes a warning in the C locale, and keeps its bytes. */
		if (status == ARCHIVE_OK || status == ARCHIVE_WARN)
			rc = add_ova_tar_member(p, tar, entry, end, err);
		else
			rc = BAD("%s is damaged at byte %lld (%s): copy it again", p->path,
				 (long long)(status == ARCHIVE_FATAL ? archive_filter_bytes(tar, 0)
								     : archive_read_header_position(tar)),
				 tar_error(tar));
	}
	archive_read_free(tar);
	return rc;
}

/* ---- the package ---- */

int ova_open(const char *path, struct ova_package *p, struct err *err)
{
	const char *slash = strrchr(path, '/');
	uint8_t block[BLOCK];
	struct stat st;

	*p = (struct ova_package){.path = str_dup(path), .fd = import_file_open(path, O_RDONLY | O_CLOEXEC)};
	if (p->fd < 0 || fstat(p->fd, &st) < 0)
		return err_set(err, errno, "cannot open %s: %s", path, strerror(errno));
	ssize_t n = pread(p->fd, block, BLOCK, 0);
	if (n > 0 && ova_is_tar(block, (size_t)n))
		return index_ova_archive(p, (uint64_t)st.st_size, err);
	p->directory = slash ? str_printf("%.*s", (int)(slash - path + 1), path) : str_dup("./");
	add_ova_file_entry(p, slash ? slash + 1 : path, p->fd, 0, (uint64_t)st.st_size);
	return 0;
}

void ova_close(struct ova_package *p)
{
	for (size_t i = 0; i < p->n_parts; i++) {
		if (p->parts[i].fd != p->fd)
			close(p->parts[i].fd);
		free(p->parts[i].name);
	}
	if (p->path && p->fd >= 0)
		close(p->fd);
	free(p->parts);
	free(p->path);
	free(p->directory);
	*p = (struct ova_package){.fd = -1};
}

int ova_find_file(struct ova_package *p, const char *name, const struct ova_part **ret, struct err *err)
{
	_cleanup_free_ char *path = p->directory ? str_printf("%s%s", p->directory, name) : NULL;
	struct stat st;

	for (size_t i = 0; i < p->n_parts; i++) {
		if (strcmp(p->parts[i].name, name) == 0) {
			*ret = &p->parts[i];
			return 0;
		}
	}
	if (!path || strchr(name, '/'))
		return err_set_status(err, ENOENT, STATUS(BAD_DATA), "%s does not contain the file '%.100s'", p->path,
				      name);
	/* Rejects links, because they could lead to files outside of the package. */
	_cleanup_close_ int fd = import_file_open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	if (fd < 0 || fstat(fd, &st) < 0)
		return err_set_status(err, errno, STATUS(BAD_DATA), "%s needs %s: %s", p->path, path,
				      errno == ELOOP ? "it is a link: replace it with the file itself"
						     : strerror(errno));
	if (!S_ISREG(st.st_mode))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s needs %s, which is not a regular file",
				      p->path, path);
	add_ova_file_entry(p, name, TAKE_FD(fd), 0, (uint64_t)st.st_size);
	*ret = &p->parts[p->n_parts - 1];
	return 0;
}

int ova_read_small_file(const struct ova_package *p, const struct ova_part *part, struct buf *out, struct err *err)
{
	if (part->size > TEXT_MAX_BYTES)
		return BAD("%s: %.100s is larger than %u bytes", p->path, part->name, TEXT_MAX_BYTES);
	void *dest = buf_reserve(out, (size_t)part->size + 1);
	int rc = read_ova_at(p->path, part->fd, dest, (size_t)part->size, part->offset, err);
	out->len += rc == 0 ? (size_t)part->size : 0;
	return rc;
}

static bool ends_with(const char *name, const char *end)
{
	size_t n = strlen(name), k = strlen(end);

	return n > k && strcasecmp(name + n - k, end) == 0;
}

int ova_read_envelope(struct ova_package *p, const char **ret_name, struct buf *out, struct err *err)
{
	for (size_t i = 0; i < p->n_parts; i++) {
		if (!ends_with(p->parts[i].name, ".ovf") && !p->directory)
			continue;
		if (ret_name)
			*ret_name = p->parts[i].name;
		return ova_read_small_file(p, &p->parts[i], out, err);
	}
	return BAD("%s contains no .ovf file, so it is not a machine of VirtualBox or VMware", p->path);
}

/* ---- the manifest ---- */

int ova_file_digest(const char *path, const struct ova_part *part, const EVP_MD *kind, char *ret, struct err *err)
{
	_cleanup_free_ uint8_t *data = mem_alloc(STEP_BYTES);
	EVP_MD_CTX *ctx = EVP_MD_CTX_new();
	uint8_t sum[EVP_MAX_MD_SIZE];
	unsigned len = 0;
	int rc = EVP_DigestInit_ex(ctx, kind, NULL) == 1
			 ? 0
			 : err_set(err, EIO, "cannot calculate a checksum with OpenSSL");

	for (uint64_t at = 0, step; rc == 0 && at < part->size; at += step) {
		step = part->size - at < STEP_BYTES ? part->size - at : STEP_BYTES;
		rc = read_ova_at(path, part->fd, data, (size_t)step, part->offset + at, err);
		EVP_DigestUpdate(ctx, data, (size_t)step);
	}
	EVP_DigestFinal_ex(ctx, sum, &len);
	EVP_MD_CTX_free(ctx);
	for (unsigned i = 0; i < len; i++)
		snprintf(ret + 2 * i, 3, "%02x", sum[i]);
	return rc;
}

/* "SHA256(web-disk1.vmdk)= 3a7b...", or from VirtualBox "SHA1 (web-disk1.vmdk) = 3a7b..." */
static int check_ova_manifest_line(struct ova_package *p, char *line, bool verify,
				   void (*before)(void *data, const char *name), void *data, struct err *err)
{
	char *open = strchr(line, '('), *close = open ? strrchr(open, ')') : NULL, sum[OVA_DIGEST_CHARS] = "";
	const char *equals = close ? close + 1 + strspn(close + 1, " ") : NULL;
	const struct ova_part *part;

	if (!close || *equals != '=')
		return line[strspn(line, " \t\r")] == '\0'
			       ? 0
			       : BAD("%s: the manifest has no checksum in '%.80s'", p->path, line);
	*open = *close = '\0';
	line[strcspn(line, " ")] = '\0';
	const char *want = equals + 1 + strspn(equals + 1, " ");
	const EVP_MD *kind = EVP_get_digestbyname(line);
	if (!kind)
		return BAD("%s: the manifest has checksums of an unknown type, '%.20s'", p->path, line);
	int rc = ova_find_file(p, open + 1, &part, err);
	if (!verify)
		return rc;
	if (rc == 0 && before)
		before(data, part->name);
	if (rc == 0)
		rc = ova_file_digest(p->path, part, kind, sum, err);
	if (rc == 0 && strncasecmp(want, sum, strlen(sum)) != 0)
		rc = BAD("%s: the checksum of %.100s is wrong: copy the file again", p->path, part->name);
	return rc;
}

static int read_ova_manifest(struct ova_package *p, bool verify, void (*before)(void *data, const char *name),
			     void *data, struct err *err)
{
	const struct ova_part *manifest = NULL;
	struct buf text = {0};
	struct err none;

	for (size_t i = 0; i < p->n_parts; i++)
		if (ends_with(p->parts[i].name, ".mf"))
			manifest = &p->parts[i];
	if (p->directory) {
		const char *own = p->parts[0].name;
		size_t stem = strlen(own) - (ends_with(own, ".ovf") ? 4 : 0);
		_cleanup_free_ char *name = str_printf("%.*s.mf", (int)stem, own);
		ova_find_file(p, name, &manifest, &none);
	}
	if (!manifest)
		return 0;
	int rc = ova_read_small_file(p, manifest, &text, err);
	char *rest = rc == 0 ? (char *)buf_str(&text) : NULL;
	for (char *line = strsep(&rest, "\n"); rc == 0 && line; line = strsep(&rest, "\n"))
		rc = check_ova_manifest_line(p, line, verify, before, data, err);
	buf_free(&text);
	return rc;
}

int ova_find_manifest_files(struct ova_package *p, struct err *err)
{
	return read_ova_manifest(p, false, NULL, NULL, err);
}

int ova_verify_checksums(struct ova_package *p, void (*before)(void *data, const char *name), void *data,
			 struct err *err)
{
	return read_ova_manifest(p, true, before, data, err);
}

static int fail_ova_write(int code, struct err *err)
{
	return err_set(err, code, "cannot write: %s%s", strerror(code),
		       code == ENOSPC ? "; TMPDIR can name a directory with more space" : "");
}

int ova_extract_file(const struct ova_part *part, int fd, struct err *err)
{
	_cleanup_free_ uint8_t *data = mem_alloc(STEP_BYTES);
	int rc = 0;

	for (uint64_t at = 0, step; rc == 0 && at < part->size; at += step) {
		step = part->size - at < STEP_BYTES ? part->size - at : STEP_BYTES;
		rc = read_ova_at(part->name, part->fd, data, (size_t)step, part->offset + at, err);
		if (rc == 0 && write_all(fd, data, (size_t)step) < 0)
			rc = fail_ova_write(errno, err);
	}
	return rc < 0 ? err_prefix(err, rc, "%s", part->name) : 0;
}

static uint64_t decode_u64(const uint8_t *p, bool little)
{
	uint64_t value = 0;

	for (int i = 0; i < 8; i++)
		value = value << 8 | p[little ? 7 - i : i];
	return value;
}

uint64_t ova_image_header_size(const uint8_t *head)
{
	if (memcmp(head, "QFI\xfb", 4) == 0)
		return decode_u64(head + 24, false);
	return memcmp(head, "KDMV", 4) == 0 ? decode_u64(head + 12, true) * 512 : 0;
}

uint64_t ova_disk_virtual_size(const struct ova_part *part)
{
	uint8_t head[32];
	ssize_t n = pread(part->fd, head, sizeof(head), (off_t)part->offset);

	return (n == sizeof(head) ? ova_image_header_size(head) : 0) ?: part->size;
}

int ova_file_sha256(const char *name, int fd, uint64_t size, char *ret, struct err *err)
{
	return ova_file_digest(name, &(struct ova_part){.fd = fd, .size = size}, EVP_sha256(), ret, err);
}
