/* The descriptor and vmfsSparse follow VMware's "Virtual Disk Format 5.0". VMware has not published seSparse: its
 * layout is the one that QEMU reads, and tests/lab/import/test_import_esxi.py compares both readers. */
#include "clusterctl/import/vmdk_layer.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

#define SECTOR 512u
#define TABLE_ENTRIES 4096u /* grains in a grain table of either format */
#define RUN_BYTES (1u << 20)
#define FILE_SECTORS_MAX (1ull << 40) /* more than any file has; sums of such numbers cannot overflow */

#define SE_MAGIC 0xcafebabeu
#define SE_VOLATILE_MAGIC 0xcafecafeu
#define SE_VERSION 0x200000001ull
#define SE_GRAIN_SECTORS 8u
#define SE_TABLE_SECTORS 64u
#define SE_TABLE_USED 0x10000000u /* the upper half of an entry of the directory */

/* Places of the 64-bit fields in seSparse's first header. */
enum { SE_AT_VERSION = 1, SE_AT_CAPACITY, SE_AT_GRAIN, SE_AT_TABLE, SE_AT_FLAGS, SE_AT_VOLATILE = 10 };
enum { SE_AT_DIRECTORY = 16, SE_AT_DIRECTORY_SIZE, SE_AT_TABLES, SE_AT_GRAINS = 24, SE_FIELDS };
/* The top four bits of an entry of its grain tables. */
enum { SE_IN_PARENT, SE_UNMAPPED, SE_ZERO, SE_DATA };
/* Places of the 32-bit fields in vmfsSparse's header. */
enum { COWD_AT_VERSION = 1, COWD_AT_CAPACITY = 3, COWD_AT_GRAIN, COWD_AT_DIRECTORY, COWD_AT_ENTRIES, COWD_FIELDS };

static int fail_vmdk_corrupt(struct err *err, const char *why)
{
	return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s", why);
}

/* ---- the descriptor ---- */

static bool is_plain_file_name(const char *name)
{
	for (const char *p = name; *p; p++)
		if ((unsigned char)*p < ' ' || *p == '/')
			return false;
	return strcmp(name, "..") != 0;
}

/* line: RW 41943040 VMFS "web1-flat.vmdk" */
static int parse_vmdk_extent_line(const char *line, struct vmdk_descriptor *d, struct err *err)
{
	static const char *const kinds[] = {
		[VMDK_FLAT] = "VMFS", [VMDK_VMFS_SPARSE] = "VMFSSPARSE", [VMDK_SE_SPARSE] = "SESPARSE"};
	const char *p = strchr(line, ' ') + 1;
	uint64_t sectors;
	char kind[16];
	size_t i = 0;

	if (d->size_bytes > 0)
		return err_set_status(err, ENOTSUP, STATUS(BAD_DATA), "the disk is split into several files");
	if (!str_parse_number(&p, &sectors) || sectors == 0 || sectors > LIMIT_ESXI_DISK_BYTES / SECTOR ||
	    sscanf(p, " %15[A-Z] \"%255[^\"]", kind, d->extent) != 2)
		return fail_vmdk_corrupt(err, "the descriptor has an invalid extent");
	/* VMware Workstation has another name for it, and an offset after the file. */
	if (strcmp(kind, "FLAT") == 0 && strtoull(strrchr(line, '"') + 1, NULL, 10) == 0)
		strcpy(kind, kinds[VMDK_FLAT]);
	while (i < ARRAY_SIZE(kinds) && strcmp(kind, kinds[i]) != 0)
		i++;
	if (i == ARRAY_SIZE(kinds) || !is_plain_file_name(d->extent))
		return err_set_status(err, ENOTSUP, STATUS(BAD_DATA),
				      "its data is not in a file beside it, as on vSAN and vVols (extent type %s)",
				      kind);
	d->kind = (enum vmdk_kind)i;
	d->size_bytes = sectors * SECTOR;
	return 0;
}

int vmdk_descriptor_read(const char *text, size_t len, struct vmdk_descriptor *ret, struct err *err)
{
	_cleanup_free_ char *copy = mem_alloc(len + 1);
	bool has_cid = false;
	char *rest = memcpy(copy, text, len);
	int rc = 0;

	*ret = (struct vmdk_descriptor){.parent_cid = VMDK_NO_PARENT};
	while (rest && rc == 0) {
		const char *line = strsep(&rest, "\n");
		has_cid |= sscanf(line, "CID = %8x", &ret->cid) == 1;
		sscanf(line, "parentCID = %8x", &ret->parent_cid);
		if (strncmp(line, "RW ", 3) == 0 || strncmp(line, "RDONLY ", 7) == 0)
			rc = parse_vmdk_extent_line(line, ret, err);
	}
	return rc == 0 && (!has_cid || ret->size_bytes == 0)
		       ? fail_vmdk_corrupt(err, "the file is no descriptor of a disk")
		       : rc;
}

/* ---- deltas ---- */

/* Places are in sectors. In the file, 0 stands for "in the parent" and ZEROS for zeros. */
#define ZEROS UINT64_MAX

struct walk {
	int fd;
	bool se;
	uint64_t sectors, grain; /* of the disk; of a grain */
	uint64_t directory, n_tables, tables, grains;
	uint64_t run_at, run_from, run_sectors; /* adjacent grains that are not passed on yet */
	uint8_t *data;				/* RUN_BYTES */
	vmdk_write_fn write;
	void *user;
	struct err *err;
};

static int read_vmdk_at(struct walk *w, uint64_t offset, void *data, size_t len)
{
	ssize_t n = pread(w->fd, data, len, (off_t)offset);

	if (n < 0)
		return err_set(w->err, errno, "cannot read the delta: %s", strerror(errno));
	return (size_t)n == len ? 0 : fail_vmdk_corrupt(w->err, "the delta refers to data beyond its end");
}

static int read_sesparse_header(struct walk *w)
{
	uint64_t h[SE_FIELDS], state[4];
	int rc = read_vmdk_at(w, 0, h, sizeof(h));

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < SE_FIELDS; i++)
		if ((h[i] = le64toh(h[i])) > FILE_SECTORS_MAX)
			return fail_vmdk_corrupt(w->err, "the delta has an invalid header");
	if (h[0] != SE_MAGIC || h[SE_AT_VERSION] != SE_VERSION || h[SE_AT_GRAIN] != SE_GRAIN_SECTORS ||
	    h[SE_AT_TABLE] != SE_TABLE_SECTORS || h[SE_AT_FLAGS] != 0 || h[SE_AT_CAPACITY] != w->sectors)
		return fail_vmdk_corrupt(w->err,
					 "the delta is no seSparse file of a known version and of the disk's size");
	rc = read_vmdk_at(w, h[SE_AT_VOLATILE] * SECTOR, state, sizeof(state));
	if (rc == 0 && (le64toh(state[0]) != SE_VOLATILE_MAGIC || state[3] != 0))
		return fail_vmdk_corrupt(
			w->err, "ESXi has not closed the delta: start the machine there and shut it down again");
	w->grain = SE_GRAIN_SECTORS;
	w->directory = h[SE_AT_DIRECTORY];
	w->n_tables = h[SE_AT_DIRECTORY_SIZE] * (SECTOR / sizeof(uint64_t));
	w->tables = h[SE_AT_TABLES];
	w->grains = h[SE_AT_GRAINS];
	return rc;
}

static int read_cowd_header(struct walk *w)
{
	uint32_t h[COWD_FIELDS];
	int rc = read_vmdk_at(w, 0, h, sizeof(h));

	if (rc < 0)
		return rc;
	w->grain = le32toh(h[COWD_AT_GRAIN]);
	w->directory = le32toh(h[COWD_AT_DIRECTORY]);
	w->n_tables = le32toh(h[COWD_AT_ENTRIES]);
	if (memcmp(h, "COWD", 4) != 0 || le32toh(h[COWD_AT_VERSION]) != 1 || w->grain == 0 ||
	    w->grain > RUN_BYTES / SECTOR || le32toh(h[COWD_AT_CAPACITY]) != w->sectors)
		return fail_vmdk_corrupt(w->err,
					 "the delta is no vmfsSparse file of a known version and of the disk's size");
	return 0;
}

static int flush_contiguous_vmdk_grains(struct walk *w)
{
	size_t len = w->run_sectors * SECTOR;
	bool zeros = w->run_from == ZEROS;
	int rc = len == 0 || zeros ? 0 : read_vmdk_at(w, w->run_from * SECTOR, w->data, len);

	w->run_sectors = 0;
	return rc < 0 || len == 0 ? rc : w->write(w->user, w->run_at * SECTOR, zeros ? NULL : w->data, len);
}

static int add_vmdk_grain(struct walk *w, uint64_t at, uint64_t from)
{
	uint64_t sectors = w->sectors - at < w->grain ? w->sectors - at : w->grain;
	bool adjacent = at == w->run_at + w->run_sectors && (w->run_sectors + sectors) * SECTOR <= RUN_BYTES &&
			from == (w->run_from == ZEROS ? ZEROS : w->run_from + w->run_sectors);
	int rc = adjacent ? 0 : flush_contiguous_vmdk_grains(w);

	if (w->run_sectors == 0) {
		w->run_at = at;
		w->run_from = from;
	}
	w->run_sectors += sectors;
	return rc;
}

static int sesparse_grain_offset(struct walk *w, uint64_t entry, uint64_t *ret)
{
	/* The low twelve bits of the grain's number are stored above its others. */
	uint64_t number = (entry >> 48 & 0xfff) | (entry & 0xffffffffffffull) << 12, state = entry >> 60;

	if (state > SE_DATA || (state == SE_IN_PARENT && entry != 0) || (state == SE_DATA && number > FILE_SECTORS_MAX))
		return fail_vmdk_corrupt(w->err, "the delta has an invalid grain table");
	*ret = state == SE_IN_PARENT ? 0 : state == SE_DATA ? w->grains + number * SE_GRAIN_SECTORS : ZEROS;
	return 0;
}

/* Returns 0 as the place if the table does not exist. */
static int grain_table_offset(struct walk *w, uint64_t index, uint64_t *ret)
{
	size_t size = w->se ? sizeof(uint64_t) : sizeof(uint32_t);
	uint64_t entry = 0;
	int rc = read_vmdk_at(w, w->directory * SECTOR + index * size, &entry, size);

	entry = le64toh(entry);
	if (rc == 0 && w->se && entry != 0 && entry >> 32 != SE_TABLE_USED)
		return fail_vmdk_corrupt(w->err, "the delta has an invalid grain directory");
	*ret = w->se && entry != 0 ? w->tables + (entry & UINT32_MAX) * SE_TABLE_SECTORS : entry;
	return rc;
}

static int walk_grain_table(struct walk *w, uint64_t index)
{
	union {
		uint64_t se[TABLE_ENTRIES];
		uint32_t cowd[TABLE_ENTRIES];
	} table;
	uint64_t place = 0, at = index * TABLE_ENTRIES * w->grain;
	int rc = grain_table_offset(w, index, &place);

	if (rc < 0 || place == 0)
		return rc;
	rc = read_vmdk_at(w, place * SECTOR, &table, w->se ? sizeof(table.se) : sizeof(table.cowd));
	for (size_t i = 0; rc == 0 && i < TABLE_ENTRIES && at < w->sectors; i++, at += w->grain) {
		if (w->se)
			rc = sesparse_grain_offset(w, le64toh(table.se[i]), &place);
		else
			place = le32toh(table.cowd[i]) == 1 ? ZEROS : le32toh(table.cowd[i]);
		if (rc == 0 && place != 0)
			rc = add_vmdk_grain(w, at, place);
	}
	return rc;
}

int vmdk_delta_walk(int fd, const struct vmdk_descriptor *d, vmdk_write_fn write, void *user, struct err *err)
{
	_cleanup_free_ uint8_t *data = mem_alloc(RUN_BYTES);
	struct walk w = {.fd = fd,
			 .se = d->kind == VMDK_SE_SPARSE,
			 .sectors = d->size_bytes / SECTOR,
			 .data = data,
			 .write = write,
			 .user = user,
			 .err = err};
	int rc = w.se ? read_sesparse_header(&w) : read_cowd_header(&w);

	for (uint64_t i = 0; rc == 0 && i * TABLE_ENTRIES * w.grain < w.sectors; i++)
		rc = i < w.n_tables ? walk_grain_table(&w, i)
				    : fail_vmdk_corrupt(err, "the delta's grain directory is too short");
	return rc ?: flush_contiguous_vmdk_grains(&w);
}
