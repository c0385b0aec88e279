#include "clusterctl/import/ova_package.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define BLOCK 512u
#define PARTS_MAX (1u << 22)	  /* XenServer splits disks into pieces */
#define TEXT_MAX_BYTES (1u << 20) /* of an envelope, a manifest or a long name */
#define STEP_BYTES (1u << 20)
#define BAD(...) err_set_status(err, EINVAL, STATUS(BAD_DATA), __VA_ARGS__)

/* ---- tar: ustar, sizes in base 256, GNU's long names, and the pax records "path" and "size" ---- */

static bool take_octal(const uint8_t *field, size_t len, uint64_t *ret)
{
	uint64_t value = 0;
	size_t i = 0;

	if (field[0] & 0x80) {
		value = field[0] & 0x7f;
		for (i = 1; i < len; i++) {
			if (value >> 55)
				return false;
			value = value << 8 | field[i];
		}
		*ret = value;
		return true;
	}
	while (i < len && field[i] == ' ')
		i++;
	for (; i < len && field[i] >= '0' && field[i] <= '7'; i++)
		value = value << 3 | (uint64_t)(field[i] - '0');
	*ret = value;
	return i == len || field[i] == '\0' || field[i] == ' ';
}

bool ova_is_tar(const uint8_t *block, size_t len)
{
	uint64_t want, sum = 0;

	if (len < BLOCK || block[0] == '\0' || !take_octal(block + 148, 8, &want))
		return false;
	for (size_t i = 0; i < BLOCK; i++)
		sum += i >= 148 && i < 156 ? ' ' : block[i];
	return sum == want;
}

static int read_at(const char *path, int fd, void *data, size_t len, uint64_t offset, struct err *err)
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

/* Parses records of a pax header such as "27 path=a name\n", and skips unknown ones. */
static void take_pax(const char *text, char **name, uint64_t *size)
{
	while (*text != '\0') {
		const char *p = text;
		uint64_t len, value;
		if (!str_take_number(&p, &len) || *p != ' ' || len > strlen(text) || len < (uint64_t)(p - text) + 2)
			return;
		bool is_path = strncmp(p, " path=", 6) == 0, is_size = strncmp(p, " size=", 6) == 0;
		text += len;
		if (!is_path && !is_size)
			continue;
		p += 6;
		if (is_path && p < text) {
			free(*name);
			*name = str_printf("%.*s", (int)(text - p - 1), p);
		} else if (is_size && str_take_number(&p, &value)) {
			*size = value;
		}
	}
}

static void add_part(struct ova_package *p, const char *name, int fd, uint64_t offset, uint64_t size)
{
	p->parts = mem_realloc(p->parts, mem_room(p->n_parts + 1) * sizeof(*p->parts));
	p->parts[p->n_parts++] = (struct ova_part){.name = str_dup(name), .fd = fd, .offset = offset, .size = size};
}

/* Properties of the next file, from the headers before it. */
struct next_file {
	char *name;
	uint64_t size; /* UINT64_MAX: not set */
};

static int take_header(struct ova_package *p, const uint8_t *block, uint64_t offset, uint64_t end,
		       struct next_file *next, uint64_t *ret_size, struct err *err)
{
	char type = (char)block[156];
	uint64_t size;

	if (!ova_is_tar(block, BLOCK) || !take_octal(block + 124, 12, &size))
		return BAD("%s is damaged at byte %llu: copy it again", p->path, (unsigned long long)(offset - BLOCK));
	if ((type == '0' || type == '\0') && next->size != UINT64_MAX)
		size = next->size;
	if (size > end - offset)
		return BAD("%s is incomplete: it ends in the middle of %.100s; copy it again", p->path,
			   next->name ? next->name : (const char *)block);
	*ret_size = size;
	if (type == 'x' || type == 'L') {
		if (size > TEXT_MAX_BYTES)
			return BAD("%s is damaged at byte %llu: a name has %llu bytes", p->path,
				   (unsigned long long)offset, (unsigned long long)size);
		_cleanup_free_ char *text = mem_alloc((size_t)size + 1);
		int rc = read_at(p->path, p->fd, text, (size_t)size, offset, err);
		if (type == 'x') {
			take_pax(text, &next->name, &next->size);
		} else {
			free(next->name);
			next->name = TAKE_PTR(text);
		}
		return rc;
	}
	if (type == '0' || type == '\0') {
		_cleanup_free_ char *name =
			next->name ? TAKE_PTR(next->name) : str_printf("%.100s", (const char *)block);
		if (p->n_parts == PARTS_MAX)
			return BAD("%s has more than %u files, so it is not a virtual machine", p->path, PARTS_MAX);
		add_part(p, strncmp(name, "./", 2) == 0 ? name + 2 : name, p->fd, offset, size);
	}
	/* Such headers apply only to the next file; 'g' applies to all. */
	if (type != 'g') {
		free(next->name);
		*next = (struct next_file){.size = UINT64_MAX};
	}
	return 0;
}

static int read_archive(struct ova_package *p, uint64_t end, struct err *err)
{
	static const uint8_t zeros[BLOCK];
	struct next_file next = {.size = UINT64_MAX};
	uint8_t block[BLOCK];
	uint64_t at = 0;
	int rc = 0;

	while (rc == 0 && at < end) {
		uint64_t size = 0;
		rc = read_at(p->path, p->fd, block, BLOCK, at, err);
		if (rc == 0 && memcmp(block, zeros, BLOCK) == 0)
			break;
		at += BLOCK;
		if (rc == 0)
			rc = take_header(p, block, at, end, &next, &size, err);
		at += (size + BLOCK - 1) / BLOCK * BLOCK;
	}
	free(next.name);
	return rc;
}

/* ---- the package ---- */

int ova_open(const char *path, struct ova_package *p, struct err *err)
{
	const char *slash = strrchr(path, '/');
	uint8_t block[BLOCK];
	struct stat st;

	*p = (struct ova_package){.path = str_dup(path), .fd = open(path, O_RDONLY | O_CLOEXEC)};
	if (p->fd < 0 || fstat(p->fd, &st) < 0)
		return err_set(err, errno, "cannot open %s: %s", path, strerror(errno));
	ssize_t n = pread(p->fd, block, BLOCK, 0);
	if (n > 0 && ova_is_tar(block, (size_t)n))
		return read_archive(p, (uint64_t)st.st_size, err);
	p->folder = slash ? str_printf("%.*s", (int)(slash - path + 1), path) : str_dup("./");
	add_part(p, slash ? slash + 1 : path, p->fd, 0, (uint64_t)st.st_size);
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
	free(p->folder);
	*p = (struct ova_package){.fd = -1};
}

int ova_find(struct ova_package *p, const char *name, const struct ova_part **ret, struct err *err)
{
	_cleanup_free_ char *path = p->folder ? str_printf("%s%s", p->folder, name) : NULL;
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
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	if (fd < 0 || fstat(fd, &st) < 0)
		return err_set_status(err, errno, STATUS(BAD_DATA), "%s needs %s: %s", p->path, path,
				      errno == ELOOP ? "it is a link: replace it with the file itself"
						     : strerror(errno));
	if (!S_ISREG(st.st_mode))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s needs %s, which is not a regular file",
				      p->path, path);
	add_part(p, name, TAKE_FD(fd), 0, (uint64_t)st.st_size);
	*ret = &p->parts[p->n_parts - 1];
	return 0;
}

int ova_read(const struct ova_package *p, const struct ova_part *part, struct buf *out, struct err *err)
{
	if (part->size > TEXT_MAX_BYTES)
		return BAD("%s: %.100s is larger than %u bytes", p->path, part->name, TEXT_MAX_BYTES);
	void *room = buf_reserve(out, (size_t)part->size + 1);
	int rc = read_at(p->path, part->fd, room, (size_t)part->size, part->offset, err);
	out->len += rc == 0 ? (size_t)part->size : 0;
	return rc;
}

static bool ends_with(const char *name, const char *end)
{
	size_t n = strlen(name), k = strlen(end);

	return n > k && strcasecmp(name + n - k, end) == 0;
}

int ova_envelope(struct ova_package *p, const char **ret_name, struct buf *out, struct err *err)
{
	for (size_t i = 0; i < p->n_parts; i++) {
		if (!ends_with(p->parts[i].name, ".ovf") && !p->folder)
			continue;
		if (ret_name)
			*ret_name = p->parts[i].name;
		return ova_read(p, &p->parts[i], out, err);
	}
	return BAD("%s contains no .ovf file, so it is not a machine of VirtualBox or VMware", p->path);
}

/* ---- the manifest ---- */

int ova_digest(const char *path, const struct ova_part *part, const EVP_MD *kind, char *ret, struct err *err)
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
		rc = read_at(path, part->fd, data, (size_t)step, part->offset + at, err);
		EVP_DigestUpdate(ctx, data, (size_t)step);
	}
	EVP_DigestFinal_ex(ctx, sum, &len);
	EVP_MD_CTX_free(ctx);
	for (unsigned i = 0; i < len; i++)
		snprintf(ret + 2 * i, 3, "%02x", sum[i]);
	return rc;
}

/* "SHA256(web-disk1.vmdk)= 3a7b..." */
static int check_line(struct ova_package *p, char *line, void (*before)(void *data, const char *name), void *data,
		      struct err *err)
{
	char *open = strchr(line, '('), *close = open ? strstr(open, ")=") : NULL, sum[OVA_DIGEST_CHARS] = "";
	const struct ova_part *part;

	if (!close)
		return line[strspn(line, " \t\r")] == '\0'
			       ? 0
			       : BAD("%s: the manifest has no checksum in '%.80s'", p->path, line);
	*open = *close = '\0';
	const char *want = close + 2 + strspn(close + 2, " ");
	const EVP_MD *kind = EVP_get_digestbyname(line);
	if (!kind)
		return BAD("%s: the manifest has checksums of an unknown type, '%.20s'", p->path, line);
	int rc = ova_find(p, open + 1, &part, err);
	if (rc == 0 && before)
		before(data, part->name);
	if (rc == 0)
		rc = ova_digest(p->path, part, kind, sum, err);
	if (rc == 0 && strncasecmp(want, sum, strlen(sum)) != 0)
		rc = BAD("%s: the checksum of %.100s is wrong: copy the file again", p->path, part->name);
	return rc;
}

int ova_check(struct ova_package *p, void (*before)(void *data, const char *name), void *data, struct err *err)
{
	const struct ova_part *manifest = NULL;
	struct buf text = {0};
	struct err none;

	for (size_t i = 0; i < p->n_parts; i++)
		if (ends_with(p->parts[i].name, ".mf"))
			manifest = &p->parts[i];
	if (p->folder) {
		const char *own = p->parts[0].name;
		size_t stem = strlen(own) - (ends_with(own, ".ovf") ? 4 : 0);
		_cleanup_free_ char *name = str_printf("%.*s.mf", (int)stem, own);
		ova_find(p, name, &manifest, &none);
	}
	if (!manifest)
		return 0;
	int rc = ova_read(p, manifest, &text, err);
	char *rest = rc == 0 ? (char *)buf_str(&text) : NULL;
	for (char *line = strsep(&rest, "\n"); rc == 0 && line; line = strsep(&rest, "\n"))
		rc = check_line(p, line, before, data, err);
	buf_free(&text);
	return rc;
}

static int write_all(int fd, const void *data, size_t len, struct err *err)
{
	for (size_t done = 0; done < len;) {
		ssize_t n = write(fd, (const uint8_t *)data + done, len - done);
		if (n < 0)
			return err_set(err, errno, "cannot write: %s%s", strerror(errno),
				       errno == ENOSPC ? "; TMPDIR can name a directory with more space" : "");
		done += (size_t)n;
	}
	return 0;
}

int ova_copy(const struct ova_part *part, int fd, struct err *err)
{
	_cleanup_free_ uint8_t *data = mem_alloc(STEP_BYTES);
	int rc = 0;

	for (uint64_t at = 0, step; rc == 0 && at < part->size; at += step) {
		step = part->size - at < STEP_BYTES ? part->size - at : STEP_BYTES;
		rc = read_at(part->name, part->fd, data, (size_t)step, part->offset + at, err);
		if (rc == 0)
			rc = write_all(fd, data, (size_t)step, err);
	}
	return rc < 0 ? err_prefix(err, rc, "%s", part->name) : 0;
}

static uint64_t number_at(const uint8_t *p, bool little)
{
	uint64_t value = 0;

	for (int i = 0; i < 8; i++)
		value = value << 8 | p[little ? 7 - i : i];
	return value;
}

uint64_t ova_disk_bytes(const struct ova_part *part)
{
	uint8_t head[32];
	ssize_t n = pread(part->fd, head, sizeof(head), (off_t)part->offset);

	if (n == sizeof(head) && memcmp(head, "QFI\xfb", 4) == 0)
		return number_at(head + 24, false);
	if (n == sizeof(head) && memcmp(head, "KDMV", 4) == 0)
		return number_at(head + 12, true) * 512;
	return part->size;
}

/* ---- writing a package ---- */

int ova_sum(const char *name, int fd, uint64_t size, char *ret, struct err *err)
{
	return ova_digest(name, &(struct ova_part){.fd = fd, .size = size}, EVP_sha256(), ret, err);
}

/* Writes a ustar header. Sizes with more than eleven octal digits are in base 256, as in GNU tar. */
static void make_header(const char *name, uint64_t size, uint8_t *block)
{
	unsigned sum = 0;

	memset(block, 0, BLOCK);
	snprintf((char *)block, 100, "%s", name);
	memcpy(block + 100, "0000644", 8);
	memcpy(block + 108, "0000000", 8);
	memcpy(block + 116, "0000000", 8);
	if (size >> 33 == 0) {
		snprintf((char *)block + 124, 12, "%011llo", (unsigned long long)size);
	} else {
		block[124] = 0x80;
		for (int i = 0; i < 8; i++)
			block[135 - i] = (uint8_t)(size >> 8 * i);
	}
	memcpy(block + 136, "00000000000", 12);
	memcpy(block + 148, "        ", 8);
	block[156] = '0';
	memcpy(block + 257, "ustar\00000", 8);
	for (size_t i = 0; i < BLOCK; i++)
		sum += block[i];
	snprintf((char *)block + 148, 7, "%06o", sum);
}

int ova_add(int out, const char *name, int fd, const char *text, uint64_t size, struct err *err)
{
	static const uint8_t zeros[BLOCK];
	uint8_t block[BLOCK];

	make_header(name, size, block);
	int rc = write_all(out, block, BLOCK, err);
	if (rc == 0 && fd < 0)
		rc = write_all(out, text, (size_t)size, err);
	else if (rc == 0)
		rc = ova_copy(&(struct ova_part){.name = (char *)name, .fd = fd, .size = size}, out, err);
	return rc == 0 ? write_all(out, zeros, (size_t)(-size % BLOCK), err) : rc;
}

int ova_end(int out, struct err *err)
{
	static const uint8_t zeros[2 * BLOCK];

	return write_all(out, zeros, sizeof(zeros), err);
}
