/* What is in pools and repositories. */
#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/cluster/sync_replica.h"
#include "lib/pb/pb.h"
#include "storage/backup/program/disk_reader.h"
#include "storage/lease_record.h"
#include "storage/replica/image.h"
#include "tests/compat/sample_tool.h"

#define REPLICA_BYTES (4 * PART_BYTES)
#define PAGE_BYTES 4096

static struct repo *repository;

static int add_backup(void *backups, const char *uuid, uint64_t time_ms, const Gantry__Backup *b, const struct err *why)
{
	json_t *disks = json_array();

	if (!b)
		return sample_require(-EBADMSG, why->text);
	for (size_t i = 0; i < b->n_disks; i++) {
		size_t len = b->disks[i]->size_bytes;
		void *content = mem_alloc(len);
		struct disk_reader *reader;

		MUST(disk_reader_open_backup, repository, b->disks[i], &reader);
		MUST(disk_reader_read_backup, reader, content, len, 0);
		disk_reader_close_backup(reader);
		json_array_append_new(disks, sample_digest(content, len));
	}
	return json_object_set_new(backups, str_printf("%s@%" PRIu64, uuid, time_ms),
				   json_pack("{s:o, s:o}", "manifest", sample_message(b), "disks", disks));
}

static json_t *read_repository(void)
{
	Gantry__Repository r = GANTRY__REPOSITORY__INIT;
	json_t *backups = json_object();

	r.name = (char *)"vault";
	r.url = str_printf("dir:%s/repository", get_current_dir_name());
	sample_require(pb_set_bytes_from_hex(&r.key, (char *)sample_read_file("key").data), "the key");
	MUST(repo_open, &r, false, &repository);
	MUST(repo_session_begin_unregistered, repository, "sample");
	MUST(repo_list_backups, repository, NULL, add_backup, backups);
	return backups;
}

static json_t *read_leases(void)
{
	json_t *all = json_object();
	glob_t files;

	sample_require(glob("leases/*", 0, NULL, &files) ? -ENOENT : 0, "leases");
	for (char **path = files.gl_pathv; *path; path++) {
		struct buf content = sample_read_file(*path);
		struct lease_record r = {0};

		sample_require(lease_record_parse_file_name(basename(*path), &r) ? 0 : -EINVAL, *path);
		lease_record_parse(content.data, content.len, &r);
		sample_require(r.readable ? 0 : -EBADMSG, *path);
		json_object_set_new(all, *path,
				    json_sprintf("%s %s: %s by %s/%" PRIu64 "/%" PRIu64 ", next %s/%" PRIu64,
						 r.domain_name, r.uuid, lease_state_to_string(r.state), r.owner.host,
						 r.owner.generation, r.incarnation, r.next.host, r.next.generation));
	}
	return all;
}

/* generation: what the cluster knows. Unless it is 0, an image without a valid superblock is refused. */
static void attach_replica(struct image *image, uint64_t generation)
{
	static struct replica_config config = {.volume = "mirror/db1",
					       .identity = "sample",
					       .image = "replica.raw",
					       .map = "replica.map",
					       .format = "raw",
					       .capacity_bytes = REPLICA_BYTES,
					       .pair = 3,
					       .replica = 5};

	config.generation = generation;
	MUST(image_lock, image, &config);
	MUST(image_attach, image);
}

static json_t *transfer_page(struct image *image, enum request_kind kind, uint64_t offset)
{
	struct request r = {.kind = kind, .offset = offset, .len = PAGE_BYTES, .data = image_alloc_buffer(PAGE_BYTES)};

	if (kind == REQUEST_WRITE)
		memcpy(r.data, sample_pattern(PAGE_BYTES).data, PAGE_BYTES);
	sample_require(image_execute(image, &r), "image_execute");
	return sample_digest(r.data, r.len);
}

/* With a page in an NVRAM slot, one in the data area, and one part that the other side lacks. */
static void write_replica(void)
{
	size_t len = sync_replica_trailer_offset(REPLICA_BYTES) + REPLICA_TRAILER_BYTES;
	struct image image;

	MUST(atomic_file_write, "replica.raw", "", 0, 0644);
	sample_require(truncate("replica.raw", (off_t)len) < 0 ? -errno : 0, "truncate");
	attach_replica(&image, 0);
	transfer_page(&image, REQUEST_WRITE, REPLICA_SLOT_BYTES);
	transfer_page(&image, REQUEST_WRITE, REPLICA_NVRAM_BYTES + PART_BYTES);
	memset(image.bits, 0, replica_bitmap_bytes(image.size));
	image.bits[0] = 2;
	sample_require(image_write_map(&image, image.bits, 0, replica_bitmap_bytes(image.size)), "image_write_map");
	MUST(image_update_superblock, &image, 42);
}

static json_t *read_replica(void)
{
	struct image image;

	attach_replica(&image, 1);
	return json_pack("{s:I, s:I, s:o, s:o, s:o}", "size", (json_int_t)image.size, "generation",
			 (json_int_t)image.header.generation, "map",
			 sample_digest(image.bits, replica_bitmap_bytes(image.size)), "nvram",
			 transfer_page(&image, REQUEST_READ, REPLICA_SLOT_BYTES), "data",
			 transfer_page(&image, REQUEST_READ, REPLICA_NVRAM_BYTES + PART_BYTES));
}

const struct sample_format samples_storage[] = {
	{"repository", read_repository},
	{"leases", read_leases},
	{"replica", read_replica, write_replica},
	{0},
};
