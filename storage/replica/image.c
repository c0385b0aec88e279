#include "storage/replica/image.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/sync_replica.h"

#define ALIGN_BYTES 4096
#define SECTOR_BYTES 512
#define HEADER_BYTES 4096 /* of the map's file; then a bit for each part */
#define MAP_MAGIC "Gantry replica map 2\n"
#define SUPERBLOCK_MAGIC "Gantry replica 1\n"
#define LOCK_POLL_US 50000
#define ZEROS_BYTES (256u << 10)

/* In the last ALIGN_BYTES of the trailer. */
struct superblock {
	char magic[32];
	uint8_t identity[16]; /* XXH3 of replica_config.identity */
	uint64_t generation;  /* big-endian */
};

void *image_alloc_buffer(size_t len)
{
	void *p = aligned_alloc(ALIGN_BYTES, len / ALIGN_BYTES * ALIGN_BYTES + ALIGN_BYTES);

	if (!p)
		abort();
	return p;
}

uint64_t image_logical_size(uint64_t capacity_bytes)
{
	return REPLICA_NVRAM_BYTES + (capacity_bytes + PART_BYTES - 1) / PART_BYTES * PART_BYTES;
}

static uint64_t trailer_offset(uint64_t size)
{
	return sync_replica_trailer_offset(size - REPLICA_NVRAM_BYTES);
}

/* ---- requests ---- */

static int read_or_write_replica_file(int fd, bool write, void *bytes, size_t len, uint64_t offset, int flags)
{
	uint8_t *data = bytes;

	while (len) {
		struct iovec part = {.iov_base = data, .iov_len = len};
		ssize_t n = write ? pwritev2(fd, &part, 1, (off_t)offset, flags)
				  : preadv2(fd, &part, 1, (off_t)offset, flags);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return n < 0 ? -errno : -EIO;
		data += n;
		len -= (size_t)n;
		offset += (uint64_t)n;
	}
	return 0;
}

static int write_zeros_to_replica(int fd, uint64_t offset, uint64_t len)
{
	void *zeros = image_alloc_buffer(ZEROS_BYTES);
	int rc = 0;

	memset(zeros, 0, ZEROS_BYTES);
	while (len && rc == 0) {
		size_t now = len < ZEROS_BYTES ? len : ZEROS_BYTES;

		rc = read_or_write_replica_file(fd, true, zeros, now, offset, 0);
		offset += now;
		len -= now;
	}
	free(zeros);
	return rc;
}

/* A hole reads as zeros, on devices as well. */
static int punch_hole(int fd, const struct request *r)
{
	if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)r->offset, r->len) == 0)
		return 0;
	return errno == ENODEV || errno == ENOSYS ? -EOPNOTSUPP : -errno;
}

static int zero_replica_range(int fd, const struct request *r)
{
	int rc = -EOPNOTSUPP;

	if (!r->len)
		return 0;
	if (!r->solid)
		rc = punch_hole(fd, r);
	else if (fallocate(fd, FALLOC_FL_ZERO_RANGE, (off_t)r->offset, r->len) == 0)
		rc = 0;
	if (rc < 0)
		rc = write_zeros_to_replica(fd, r->offset, r->len);
	return rc == 0 && r->durable && fdatasync(fd) < 0 ? -errno : rc;
}

static int execute_replica_disk_io(int fd, struct request *r)
{
	int rc;

	switch (r->kind) {
	case REQUEST_WRITE:
		return read_or_write_replica_file(fd, true, r->data, r->len, r->offset, r->durable ? RWF_DSYNC : 0);
	case REQUEST_TRIM:
		return r->len ? punch_hole(fd, r) : 0;
	case REQUEST_ZERO:
		return zero_replica_range(fd, r);
	case REQUEST_FLUSH:
		return fdatasync(fd) < 0 ? -errno : 0;
	case REQUEST_READ:
	case REQUEST_RESYNC:
		if (!r->data)
			r->data = image_alloc_buffer(r->len);
		rc = read_or_write_replica_file(fd, false, r->data, r->len, r->offset, 0);
		if (rc == 0 && (r->kind == REQUEST_RESYNC || r->digests) && mem_is_zero(r->data, r->len)) {
			free(r->data);
			r->data = NULL;
		}
		return rc;
	default:
		return -EINVAL;
	}
}

int image_execute(struct image *m, struct request *r)
{
	bool in_trailer = r->len && r->offset < REPLICA_NVRAM_BYTES;
	struct request physical = {.kind = r->kind,
				   .durable = r->durable,
				   .solid = r->solid,
				   .digests = r->digests,
				   .len = r->len,
				   .data = r->data};
	int rc;

	if (in_trailer)
		pthread_mutex_lock(&m->trailer_lock);
	physical.offset = in_trailer ? trailer_offset(m->size) + r->offset : r->offset - REPLICA_NVRAM_BYTES;
	rc = execute_replica_disk_io(m->fd, &physical);
	if (in_trailer)
		pthread_mutex_unlock(&m->trailer_lock);
	if (r->kind != REQUEST_WRITE)
		r->data = physical.data;
	return rc;
}

/* ---- the map ---- */

int image_write_map(const struct image *m, uint8_t *bits, size_t from, size_t len)
{
	return read_or_write_replica_file(m->map_fd, true, bits, len, HEADER_BYTES + from, RWF_DSYNC);
}

static int check_map_write(const struct image *m, int rc, struct err *err)
{
	return rc < 0 ? err_set(err, -rc, "cannot write the map %s: %s", m->config->map, strerror(-rc)) : 0;
}

static int write_map_header(struct image *m)
{
	return read_or_write_replica_file(m->map_fd, true, &m->header, sizeof(m->header), 0, RWF_DSYNC);
}

static int lock_replica_bitmap_file(int fd, const char *path, unsigned wait_s, struct err *err)
{
	for (unsigned tries = wait_s * 1000000 / LOCK_POLL_US; flock(fd, LOCK_EX | LOCK_NB) < 0; tries--) {
		if (errno != EWOULDBLOCK && errno != EINTR)
			return err_set(err, errno, "cannot lock the map %s: %s", path, strerror(errno));
		if (!tries)
			return err_set(err, EBUSY, "the map %s is locked: another gantry-replica has this volume open",
				       path);
		usleep(LOCK_POLL_US);
	}
	return 0;
}

static int fsync_parent_directory(const char *path)
{
	_cleanup_free_ char *copy = str_dup(path);
	_cleanup_close_ int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || fsync(fd) < 0 ? -errno : 0;
}

int image_lock(struct image *m, const struct replica_config *config, struct err *err)
{
	struct map_header found;
	int rc;

	*m = (struct image){.config = config, .fd = -1, .header = {.magic = MAP_MAGIC, .block = SECTOR_BYTES}};
	pthread_mutex_init(&m->trailer_lock, NULL);
	XXH128_canonicalFromHash((XXH128_canonical_t *)m->header.identity,
				 XXH3_128bits(config->identity, strlen(config->identity)));
	m->map_fd = open(config->map, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (m->map_fd < 0)
		return err_set(err, errno, "cannot open the map %s: %s", config->map, strerror(errno));
	rc = lock_replica_bitmap_file(m->map_fd, config->map, REPLICA_LOCK_S, err);
	if (rc < 0)
		return rc;
	if (read_or_write_replica_file(m->map_fd, false, &found, sizeof(found), 0, 0) == 0 &&
	    memcmp(&found, &m->header, offsetof(struct map_header, size)) == 0 && found.block &&
	    found.size > REPLICA_NVRAM_BYTES && found.size <= image_logical_size(REPLICA_CAPACITY_MAX))
		m->header = found;
	m->size = image_logical_size(config->capacity_bytes);
	m->size = m->header.size > m->size ? m->header.size : m->size;
	m->block = (uint32_t)m->header.block;
	m->bits = mem_alloc(replica_bitmap_bytes(m->size));
	return 0;
}

/* The header is written last, so that an incomplete map is not used. */
static int load_or_reset_map(struct image *m, struct err *err)
{
	size_t len = replica_bitmap_bytes(m->size);

	if (!m->header.size || m->header.pair != m->config->pair || m->header.replica != m->config->replica ||
	    read_or_write_replica_file(m->map_fd, false, m->bits, replica_bitmap_bytes(m->header.size), HEADER_BYTES,
				       0))
		memset(m->bits, 0xff, len);
	m->header.size = m->size;
	m->header.pair = m->config->pair;
	m->header.replica = m->config->replica;
	m->header.block = m->block;
	int rc = image_write_map(m, m->bits, 0, len) ?: write_map_header(m);
	return check_map_write(m, rc ?: fsync_parent_directory(m->config->map), err);
}

/* ---- the trailer ---- */

static int check_image_io(const struct image *m, int rc, const char *verb, struct err *err)
{
	/* Devices use ENODATA for a medium error. */
	return rc < 0 ? err_set(err, rc == -ENODATA ? EIO : -rc, "cannot %s %s: %s", verb, m->config->image,
				strerror(-rc))
		      : 0;
}

/* *ret: 0 if the trailer for this size has no superblock of the volume. */
static int read_generation(const struct image *m, uint64_t size, uint64_t *ret, struct err *err)
{
	_cleanup_free_ struct superblock *s = image_alloc_buffer(ALIGN_BYTES);
	ssize_t n = pread(m->fd, s, ALIGN_BYTES, (off_t)(trailer_offset(size) + REPLICA_TRAILER_BYTES - ALIGN_BYTES));
	bool ours = n == ALIGN_BYTES && memcmp(s->magic, SUPERBLOCK_MAGIC, sizeof(SUPERBLOCK_MAGIC)) == 0 &&
		    memcmp(s->identity, m->header.identity, sizeof(s->identity)) == 0;

	*ret = ours ? be64toh(s->generation) : 0;
	return check_image_io(m, n < 0 ? -errno : 0, "read", err);
}

static int write_superblock(const struct image *m, uint64_t size, uint64_t generation, struct err *err)
{
	_cleanup_free_ struct superblock *s = image_alloc_buffer(ALIGN_BYTES);
	uint64_t at = trailer_offset(size) + REPLICA_TRAILER_BYTES - ALIGN_BYTES;

	memset(s, 0, ALIGN_BYTES);
	strcpy(s->magic, SUPERBLOCK_MAGIC);
	memcpy(s->identity, m->header.identity, sizeof(s->identity));
	s->generation = htobe64(generation);
	return check_image_io(m, read_or_write_replica_file(m->fd, true, s, ALIGN_BYTES, at, RWF_DSYNC), "write to",
			      err);
}

static int check_generation(const struct image *m, uint64_t found, uint64_t least, struct err *err)
{
	if (found >= least)
		return 0;
	if (!found)
		return err_set(err, ENODATA, "%s was replaced: it has no superblock of this volume", m->config->image);
	return err_set(err, ENODATA, "%s was rolled back from generation %" PRIu64 " to %" PRIu64, m->config->image,
		       least, found);
}

static int check_image_holds_size(const struct image *m, uint64_t size, struct err *err)
{
	uint64_t needed = trailer_offset(size) + REPLICA_TRAILER_BYTES;

	if (lseek(m->fd, 0, SEEK_END) < (off_t)needed)
		return err_set(err, ENOSPC, "%s has less than the %" PRIu64 " MiB that it needs", m->config->image,
			       needed >> 20);
	return 0;
}

/* The superblock is written last: a trailer that has one is complete. */
static int copy_trailer(const struct image *m, uint64_t from_size, uint64_t to_size, uint64_t generation,
			struct err *err)
{
	int rc = 0;

	for (uint64_t at = 0; rc == 0 && at < REPLICA_NVRAM_BYTES; at += REPLICA_SLOT_BYTES) {
		struct request r = {
			.kind = REQUEST_RESYNC, .offset = trailer_offset(from_size) + at, .len = REPLICA_SLOT_BYTES};

		rc = execute_replica_disk_io(m->fd, &r);
		r.kind = r.data ? REQUEST_WRITE : REQUEST_ZERO;
		r.offset = trailer_offset(to_size) + at;
		rc = rc ?: execute_replica_disk_io(m->fd, &r);
		free(r.data);
	}
	if (rc == 0 && fdatasync(m->fd) < 0)
		rc = -errno;
	return check_image_io(m, rc, "enlarge", err) ?: write_superblock(m, to_size, generation, err);
}

/* Its place becomes a part of the data area. */
static int erase_trailer(const struct image *m, uint64_t size, struct err *err)
{
	const struct request r = {.offset = trailer_offset(size), .len = REPLICA_TRAILER_BYTES, .durable = true};

	return check_image_io(m, zero_replica_range(m->fd, &r), "enlarge", err);
}

/* The order of the steps lets find_superblock() continue after an interruption. */
static int grow_attached_image(struct image *m, uint64_t size, struct err *err)
{
	int rc = 0;

	if (trailer_offset(size) != trailer_offset(m->size))
		rc = copy_trailer(m, m->size, size, m->header.generation, err) ?: erase_trailer(m, m->size, err);
	if (rc < 0)
		return rc;
	m->header.size = size;
	rc = ftruncate(m->map_fd, (off_t)(HEADER_BYTES + replica_bitmap_bytes(size))) < 0 ? -errno
											  : write_map_header(m);
	return check_map_write(m, rc, err);
}

int image_grow(struct image *m, uint64_t size, struct err *err)
{
	int rc = m->fd < 0 ? 0 : check_image_holds_size(m, size, err);

	if (rc < 0)
		return rc;
	pthread_mutex_lock(&m->trailer_lock);
	rc = m->fd < 0 ? 0 : grow_attached_image(m, size, err);
	if (rc == 0)
		m->size = size;
	pthread_mutex_unlock(&m->trailer_lock);
	return rc < 0 ? -EIO : 0;
}

static int check_path_leads_to_image(const struct image *m, struct err *err)
{
	struct stat named, open;

	if (stat(m->config->image, &named) == 0 && fstat(m->fd, &open) == 0 &&
	    (S_ISBLK(open.st_mode) ? named.st_rdev == open.st_rdev
				   : named.st_dev == open.st_dev && named.st_ino == open.st_ino))
		return 0;
	return err_set(err, ENOENT, "%s was deleted or replaced", m->config->image);
}

static void witness_generation(struct image *m, uint64_t generation)
{
	if (generation <= m->header.generation)
		return;
	m->header.generation = generation;
	(void)write_map_header(m); /* a witness may lag */
}

void image_expect_generation(struct image *m, uint64_t generation)
{
	pthread_mutex_lock(&m->trailer_lock);
	witness_generation(m, generation);
	pthread_mutex_unlock(&m->trailer_lock);
}

int image_update_superblock(struct image *m, uint64_t generation, struct err *err)
{
	uint64_t found;
	int rc;

	pthread_mutex_lock(&m->trailer_lock);
	rc = read_generation(m, m->size, &found, err) ?: check_generation(m, found, m->header.generation, err);
	if (rc == 0 && generation > found)
		rc = write_superblock(m, m->size, generation, err);
	if (rc == 0)
		witness_generation(m, generation);
	pthread_mutex_unlock(&m->trailer_lock);
	return rc ?: check_path_leads_to_image(m, err);
}

/* ---- opening ---- */

/* The volume may have grown while this host was away. The map knows the size that the image had. */
static int find_superblock(struct image *m, struct err *err)
{
	uint64_t least =
		replica_least_generation((struct generation_witness){m->config->replica, m->config->generation},
					 (struct generation_witness){m->header.replica, m->header.generation});
	uint64_t found, before = 0;
	bool moves = m->header.size && trailer_offset(m->header.size) != trailer_offset(m->size);
	int rc = read_generation(m, m->size, &found, err);

	if (rc == 0 && moves && !found)
		rc = read_generation(m, m->header.size, &before, err);
	rc = rc ?: check_generation(m, found ?: before, least, err) ?: check_image_holds_size(m, m->size, err);
	if (rc == 0 && !found)
		rc = before ? copy_trailer(m, m->header.size, m->size, before, err)
			    : write_superblock(m, m->size, 1, err);
	/* With a later generation it is the map that is outdated, and the guest has data there. */
	if (rc == 0 && moves && (before || (found && found <= m->header.generation)))
		rc = erase_trailer(m, m->header.size, err);
	m->header.generation = found ?: before ?: 1;
	return rc;
}

/* Bypasses the page cache, so that an error is one of the request that has it. Not all file systems can do that. */
static int open_replica_image(struct image *m, struct err *err)
{
	_cleanup_free_ void *block = image_alloc_buffer(ALIGN_BYTES);

	m->fd = open(m->config->image, O_RDWR | O_CLOEXEC | O_DIRECT);
	if (m->fd >= 0) {
		for (m->block = SECTOR_BYTES; m->block < ALIGN_BYTES; m->block *= 2)
			if (pread(m->fd, block, m->block, 0) >= 0 || errno != EINVAL)
				break;
	} else if (errno == EINVAL) {
		m->block = 1;
		m->fd = open(m->config->image, O_RDWR | O_CLOEXEC);
	}
	return check_image_io(m, m->fd < 0 ? -errno : 0, "open", err);
}

int image_attach(struct image *m, struct err *err)
{
	int rc = open_replica_image(m, err) ?: find_superblock(m, err) ?: load_or_reset_map(m, err);

	if (rc < 0 && m->fd >= 0)
		close(TAKE_FD(m->fd));
	return rc;
}
