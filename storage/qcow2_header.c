#include "storage/qcow2_header.h"

#include <endian.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define BACKING_FILES_MAX 64
#define MAGIC 0x514649fbu
#define LEAST_BYTES 72	 /* of version 2 */
#define BLOCK_BYTES 4096 /* direct I/O reads whole blocks only */
#define REFCOUNT_ORDER 4 /* counters of 16 bits */
#define BACKING_NAME_MAX 1023

struct header {
	uint32_t magic, version;
	uint64_t backing;
	uint32_t backing_length, cluster_bits;
	uint64_t size;
	uint32_t encryption, l1_entries;
	uint64_t l1, counters; /* the table of the clusters with the reference counts */
	uint32_t counters_clusters, snapshots;
	uint64_t snapshots_at, features[3];
	uint32_t counter_order;
};

bool qcow2_parse_sizes(const void *head, size_t len, uint64_t *ret_size_bytes, uint64_t *ret_snapshots)
{
	struct header h = {0};

	if (len < LEAST_BYTES)
		return false;
	memcpy(&h, head, LEAST_BYTES);
	if (be32toh(h.magic) != MAGIC)
		return false;
	*ret_size_bytes = be64toh(h.size);
	*ret_snapshots = be32toh(h.snapshots);
	return true;
}

/* Reads with direct I/O. Owner: caller. */
static void *read_qcow2_cluster(int fd, uint64_t at, size_t bytes)
{
	void *into = NULL;

	if (posix_memalign(&into, BLOCK_BYTES, bytes) != 0)
		return NULL;
	if (pread(fd, into, bytes, (off_t)at) == (ssize_t)bytes)
		return into;
	free(into);
	return NULL;
}

char *qcow2_read_backing_file_name(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
	_cleanup_free_ const struct header *head = fd < 0 ? NULL : read_qcow2_cluster(fd, 0, BLOCK_BYTES);
	uint64_t at = head && be32toh(head->magic) == MAGIC ? be64toh(head->backing) : 0;
	size_t length = at ? be32toh(head->backing_length) : 0;
	_cleanup_free_ const char *name = NULL;

	if (length == 0 || length > BACKING_NAME_MAX)
		return NULL;
	/* The name may cross the end of a block. */
	name = read_qcow2_cluster(fd, at - at % BLOCK_BYTES, 2ul * BLOCK_BYTES);
	return name ? str_printf("%.*s", (int)length, name + at % BLOCK_BYTES) : NULL;
}

static int directory_length(const char *path)
{
	return (int)(strrchr(path, '/') + 1 - path);
}

void qcow2_visit_backing_files_in_directory(const char *path,
					    void (*visit)(void *data, const char *name, const char *real), void *data)
{
	_cleanup_free_ char *image = realpath(path, NULL), *opened = str_dup(path);

	for (int i = 0; image && i < BACKING_FILES_MAX && strncmp(image, "/dev/", strlen("/dev/")) != 0; i++) {
		const int directory = directory_length(image);
		_cleanup_free_ char *name = qcow2_read_backing_file_name(image);
		_cleanup_free_ char *full =
			name ? str_printf("%.*s%s", *name == '/' ? 0 : directory_length(opened), opened, name) : NULL;
		_cleanup_free_ char *real = full ? realpath(full, NULL) : NULL;

		if (!real || directory_length(real) != directory || strncmp(real, image, (size_t)directory) != 0)
			return;
		visit(data, full, real);
		str_set(&image, real);
		str_set(&opened, full);
	}
}

bool qcow2_find_end_offset(int fd, uint64_t *ret_bytes)
{
	_cleanup_free_ const struct header *head = read_qcow2_cluster(fd, 0, BLOCK_BYTES);
	_cleanup_free_ const uint64_t *table = NULL;
	_cleanup_free_ const uint16_t *counters = NULL;
	size_t cluster, last, used;

	if (!head || be32toh(head->magic) != MAGIC || be32toh(head->version) < 3 ||
	    be32toh(head->counter_order) != REFCOUNT_ORDER || be32toh(head->counters_clusters) != 1 ||
	    be32toh(head->cluster_bits) < 12 || be32toh(head->cluster_bits) > 21)
		return false;
	cluster = (size_t)1 << be32toh(head->cluster_bits);
	table = read_qcow2_cluster(fd, be64toh(head->counters), cluster);
	for (last = cluster / sizeof(*table); table && last > 0 && table[last - 1] == 0;)
		last--;
	if (!table || last == 0)
		return false;
	counters = read_qcow2_cluster(fd, be64toh(table[last - 1]), cluster);
	for (used = cluster / sizeof(*counters); counters && used > 0 && counters[used - 1] == 0;)
		used--;
	*ret_bytes = ((last - 1) * (cluster / sizeof(*counters)) + used) * cluster;
	return counters != NULL;
}
