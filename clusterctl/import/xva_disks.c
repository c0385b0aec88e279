#include "clusterctl/import/xva_disks.h"

#include <errno.h>
#include <stdckdint.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>
#include <xxhash.h>

#include "lib/base/cleanup.h"
#include "proto/model.pb-c.h"

#define CHUNK_MAX_BYTES (1u << 20)
#define BAD(...) err_set_status(err, EINVAL, STATUS(BAD_DATA), __VA_ARGS__)

bool xva_is_archive(const struct ova_package *p)
{
	for (size_t i = 0; !p->directory && i < p->n_parts; i++)
		if (strcmp(p->parts[i].name, "ova.xml") == 0)
			return true;
	return false;
}

/* ---- the pieces of a disk, in order ---- */

struct walk {
	const struct ova_package *p;
	const char *disk;
	size_t i;	/* the next part to examine */
	uint64_t no;	/* number of the piece if none is omitted */
	uint64_t piece; /* size of a piece */
	uint64_t end;	/* bytes of the disk so far */
};

/* "Ref:4/00000012": 12. */
static bool xva_chunk_number(const char *name, const char *disk, uint64_t *ret)
{
	size_t len = strlen(disk);

	return strncmp(name, disk, len) == 0 && name[len] == '/' && (name += len + 1, str_parse_number(&name, ret)) &&
	       *name == '\0';
}

/* Returns 1 for a piece, with its place in the disk, and 0 at the end. */
static int next_xva_chunk(struct walk *w, const struct ova_part **ret, uint64_t *ret_at, struct err *err)
{
	uint64_t no = 0, skipped;

	while (w->i < w->p->n_parts && !xva_chunk_number(w->p->parts[w->i].name, w->disk, &no))
		w->i++;
	if (w->i == w->p->n_parts)
		return 0;
	const struct ova_part *part = &w->p->parts[w->i++];
	if (w->piece == 0)
		w->piece = part->size;
	if (no < w->no || ckd_mul(&skipped, no - w->no, w->piece) || skipped > INT64_MAX - w->end ||
	    part->size > w->piece || part->size > CHUNK_MAX_BYTES)
		return BAD("%s is damaged at %s: copy it again", w->p->path, part->name);
	*ret = part;
	*ret_at = w->end + skipped;
	w->end = *ret_at + part->size;
	w->no = no + 1;
	return 1;
}

int xva_disk_bytes(const struct ova_package *p, const char *disk, uint64_t *ret, struct err *err)
{
	struct walk w = {.p = p, .disk = disk};
	const struct ova_part *part;
	uint64_t at;
	int rc;

	do
		rc = next_xva_chunk(&w, &part, &at, err);
	while (rc > 0);
	*ret = w.end;
	return rc;
}

int xva_extract_disk(const struct ova_package *p, const char *disk, int fd, struct err *err)
{
	struct walk w = {.p = p, .disk = disk};
	const struct ova_part *part;
	uint64_t at;
	int rc;

	while ((rc = next_xva_chunk(&w, &part, &at, err)) > 0) {
		rc = lseek(fd, (off_t)at, SEEK_SET) < 0 ? err_set(err, errno, "%s: %s", disk, strerror(errno))
							: ova_extract_file(part, fd, err);
		if (rc < 0)
			return rc;
	}
	if (rc == 0 && ftruncate(fd, (off_t)w.end) < 0)
		rc = err_set(err, errno, "cannot write %s: %s", disk, strerror(errno));
	return rc;
}

/* ---- checksums: each one is in a file after its piece ---- */

static int verify_xva_chunk(const struct ova_package *p, const struct ova_part *part, const struct ova_part *sum,
			    bool xxh, struct err *err)
{
	char text[OVA_DIGEST_CHARS] = "";
	struct buf data = {0}, want = {0};
	int rc = ova_read_small_file(p, sum, &want, err);

	if (rc == 0 && xxh) {
		rc = ova_read_small_file(p, part, &data, err);
		snprintf(text, sizeof(text), "%016llx", (unsigned long long)XXH64(data.data, data.len, 0));
	} else if (rc == 0) {
		rc = ova_file_digest(p->path, part, EVP_sha1(), text, err);
	}
	if (rc == 0 && strncasecmp(buf_str(&want), text, strlen(text)) != 0)
		rc = BAD("%s: the checksum of %s is wrong: copy the file again", p->path, part->name);
	buf_free(&data);
	buf_free(&want);
	return rc;
}

int xva_verify_checksums(const struct ova_package *p, void (*before)(void *data, const char *name), void *data,
			 struct err *err)
{
	_cleanup_free_ char *disk = str_dup("");
	int rc = 0;

	for (size_t i = 0; i + 1 < p->n_parts && rc == 0; i++) {
		const struct ova_part *part = &p->parts[i], *sum = part + 1;
		size_t len = strlen(part->name), dir_len = strcspn(part->name, "/");
		if (strncmp(sum->name, part->name, len) != 0)
			continue;
		bool xxh = strcmp(sum->name + len, ".xxhash") == 0;
		if (!xxh && strcmp(sum->name + len, ".checksum") != 0)
			continue;
		if (strncmp(part->name, disk, dir_len) != 0 || disk[dir_len] != '\0') {
			str_set(&disk, NULL);
			disk = str_printf("%.*s", (int)dir_len, part->name);
			if (before)
				before(data, disk);
		}
		rc = verify_xva_chunk(p, part, sum, xxh, err);
	}
	return rc;
}
