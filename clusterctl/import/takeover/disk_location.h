/* Where a disk of a source is, and which pool has that place. A disk becomes a volume by getting the volume's name in
 * the same storage, so nothing is copied, and the source no longer finds it.
 *
 * The address of a disk at the source is a file, /dev/VG/LV, or rbd:POOL/IMAGE. A planned disk is a JSON object: "from"
 * and "to" are its addresses before and after, "pool" and "volume" its names here, and "options" those of rbd. */
#pragma once

#include "clusterctl/import/takeover/source.h"
#include "proto/ctl.pb-c.h"

/* Finds the pool of a disk and checks the image. pools: the user's n times "PLACE=POOL". *ret: a new reference.
 * -ENOENT: the disk does not exist, or no pool has it; -EXDEV: it is on another file system than the pool; -EINVAL: its
 * kind or format, or --pool, does not fit. Also fails like source_ssh_command(). */
int disk_location_choose_pool(struct source *s, const struct machine *m, const Gantry__Disk *disk, const char *volume,
			      const Gantry__CtlModel *model, char *const *pools, size_t n, json_t **ret);
/* Sets *ret to whether the disk's address `key` ("from" or "to") exists. Fails like source_ssh_command(). */
int disk_location_exists(struct source *s, const json_t *disk, const char *key, bool *ret);
/* Looks for users on other hosts, as far as the storage shows them: QEMU's lock on a file, the watchers of an image in
 * Ceph. own_lock: the machine may be one. -EBUSY: it is in use, or that is unknown. Also fails like
 * source_ssh_command(). */
int disk_location_check_locks(struct source *s, const json_t *disk, bool own_lock);
/* Reads a block of at most 512 KiB of a planned disk, which a guest may have open. What lies beyond its end is left as
 * it is in ret. -EPROTO: the reply is not base64. Also fails like source_ssh_command(). */
int disk_location_read_block(struct source *s, const json_t *disk, void *ret, size_t size, uint64_t number);
/* Renames the disk to its volume, or back. Can be repeated, and never replaces anything. -EEXIST: both names exist;
 * -EIO: neither does; -EBUSY: the disk is in use. Also fails like source_ssh_command(). */
int disk_location_move(struct source *s, const json_t *disk, bool back);
/* Copies the disk to its volume, for a rehearsal. Fails like source_ssh_command(). */
int disk_location_copy(struct source *s, const json_t *disk);
/* Deletes that copy if it exists. Fails like source_ssh_command(). */
int disk_location_delete_copy(struct source *s, const json_t *disk);

/* Appends the first 704 KiB of an image, which a guest may have open: an object with "from", "format" and "options".
 * -ENOENT: it is a file that does not exist. -EPROTO: the reply is not base64. Also fails like source_ssh_command(). */
int disk_location_read_image_start(struct source *s, const json_t *image, struct buf *ret);
/* Returns an object whose "to" has this name in the pool of a planned disk. New reference. */
json_t *disk_location_new_in_same_pool(const json_t *disk, const char *name);
/* Returns whether disk_location_create_image() works in its pool. A pool of logical volumes has a format of its own for
 * files.
 */
bool disk_location_is_file_or_rbd(const json_t *disk);
/* Creates its "to", which must not exist. An interrupted call may leave a part. Fails like source_ssh_command(). */
int disk_location_create_image(struct source *s, const json_t *disk, const void *data, size_t len);
