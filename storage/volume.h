/* Volumes of a pool, which are images of qemu-img: what can be done to them, their names and sizes. Names:
 * lib/cluster/volume_name.h. Everything here runs on the loop; driver.h has the blocking parts. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Returns what QEMU and qemu-img open: "/srv/vm/web1.qcow2" or "nfs://10.79.0.254/pool/web1.qcow2". Owner: caller
 * (free). */
char *volume_uri(const Gantry__Pool *pool, const Gantry__Volume *volume);
/* The same, but in a replicated pool the file or device instead of gantry-replica's socket. Owner: caller (free). */
char *volume_image_uri(const Gantry__Pool *pool, const Gantry__Volume *volume);
/* Returns the file or device of a raw volume while it is created; NULL: only QEMU can write it. Owner: caller (free).
 */
char *volume_path_during_creation(const Gantry__Pool *pool, const Gantry__Volume *volume);
/* Where the disk of a backup is served from which the volume is created. Owner: caller (free). */
char *volume_restore_socket_path(const Gantry__Volume *volume);
struct subprocess_result;
/* Checks how a qemu-img has ended, as subprocess_check_exit() does. -EAGAIN: another program has the image open. The
 * text for a timeout names the pool's server as a possible cause. */
int volume_check_qemu_img_result(const struct subprocess_result *result, struct err *err);
/* The most that a qcow2 file needs beside the data of the guest. For each cluster of 64 KiB there are 8 bytes in the
 * tables and 2 in the reference counts. */
static inline uint64_t volume_qcow2_metadata_bytes(uint64_t size_bytes)
{
	return (1u << 20) + size_bytes / 4096;
}
/* The first size of a qcow2 volume that is a device, and grows as its guest writes. */
static inline uint64_t volume_qcow2_initial_bytes(uint64_t size_bytes)
{
	uint64_t part = size_bytes / 16, least = 64ull << 20, most = 1ull << 30;

	part = part < least ? least : part > most ? most : part;
	return (size_bytes < part ? size_bytes : part) + volume_qcow2_metadata_bytes(size_bytes);
}
/* The most that such a volume can need. Each snapshot may keep a whole disk. */
static inline uint64_t volume_qcow2_max_bytes(uint64_t size_bytes, uint64_t snapshots)
{
	return (snapshots + 1) * (size_bytes + volume_qcow2_metadata_bytes(size_bytes));
}
/* The size that its device of `has` bytes grows to when `asked` bytes are asked for: at most `most`, unless its guest
 * is `stuck` for lack of space on a device that is as large as that already. */
static inline uint64_t volume_qcow2_next_size(uint64_t requested, uint64_t has, uint64_t most, bool stuck)
{
	return requested <= most || (stuck && most <= has) ? requested : most;
}

/* What can be done to a volume. `volume` stays the caller's, and has to stay until cb is called, which happens exactly
 * once unless the verb itself fails. from: the pool of volume->copy_of, for volume_create() alone; NULL: not known. An
 * unreachable pool is -EHOSTUNREACH and is named. */
typedef void (*volume_cb)(void *data, int rc, const struct err *err);
typedef int volume_verb(uv_loop_t *loop, const Gantry__Pool *pool, const Gantry__Pool *from, Gantry__Volume *volume,
			volume_cb cb, void *data, struct err *err);
/* Creates an empty volume; or, with copy_of, a copy of that volume, which nobody may write meanwhile (copy_from names
 * its pool; done_bytes says how far the copy is); or, with backup, one with the disk that an NBD server exports on
 * volume_restore_socket_path(), unless it has a volume_path_during_creation(): then cb gets VOLUME_WAITS, and the
 * caller writes the disk there; or, with fill_task, an empty one that only qemu_live_restore.h can open; or, with
 * stands_on, a qcow2 overlay of that volume, which nobody may write as long as the overlay exists. -EEXIST if the pool
 * has a file of that name, unless this very task has created it before, on whichever host. -EINVAL: the name is
 * invalid, or the size is missing; -ENOTSUP: the format is neither raw nor qcow2; -ENOENT: the pool to copy from is
 * unknown; -ENOSPC: the pool is full. Also fails like volume_check_qemu_img_result(). Sets
 * volume->half if it fails and cannot remove what it has written. */
volume_verb volume_create;
#define VOLUME_WAITS 1
/* What follows VOLUME_WAITS: gives the complete volume its name, or removes it. Fails like volume_create(). */
volume_verb volume_finalize_creation;
volume_verb volume_discard_partial;
/* CREATING: creates the volume from the image volume->file, and sets its size. EXPORTING: writes the volume to that
 * file; -EBUSY while a domain uses the volume, -EAGAIN while another program has the image open. done_bytes says how
 * far the copy is. */
volume_verb volume_import_or_export_file;
/* Makes a volume of an image that lies in the pool as NAME.qcow2 or NAME.raw, and writes nothing to it. Sets format and
 * size. Refuses an image that is missing (-ENOENT), there in both formats (-EEXIST), in use (-EBUSY), unreadable
 * (-EBADMSG), needs another file (-ENOTSUP), or has another format than its name (-EINVAL); the error says what to
 * do. */
volume_verb volume_adopt;
/* The cluster knows that the volume exists: removes the note of the task that has created it. `volume` may go at once.
 * cb gets the errors of volume_ops.forget_maker(). */
volume_verb volume_clear_creator_task;
/* Grows the volume to volume->new_size_bytes, which is set to what the guest will see. -EBUSY while a domain uses the
 * volume, -ENOSPC. Repeat it if it was interrupted. */
volume_verb volume_resize;
/* The same for a volume that a QEMU of this host has open: the caller sends block_resize afterwards. Fails like
 * volume_resize(). */
volume_verb volume_resize_storage_only;
/* -EBUSY while a domain uses the volume, unless that ran on volume->dead_holder. Success if there is no such volume. */
volume_verb volume_delete;
/* Kills the qemu-img that creates or exports this volume, if one runs: its callback gets an error, and what was
 * created is removed. */
void volume_cancel_copy(const Gantry__Volume *volume);

/* ---- volume_file_name.c */
/* NAME.qcow2 or NAME.raw. Owner: caller (free). */
char *volume_file_name(const Gantry__Volume *volume);
/* Whether the file of a volume has this format ("raw"), by its name, which may end with VOLUME_HALF (driver.h). */
bool volume_file_has_format(const char *file, const char *format);
/* Checks the name of a volume. -EINVAL: it is invalid. */
int volume_check_name(const char *name, struct err *err);
const char *volume_format_to_string(Gantry__DiskFormat format);

/* Returns volume_uri() of its backing volume. Owner: caller. */
char *volume_backing_uri(const Gantry__Pool *pool, const Gantry__Volume *overlay);
/* Returns the name by which qemu-img opens a volume with this backing chain, the nearest volume first. In a mounted NFS
 * pool it overrides the URL in the image's header. Owner: caller. */
char *volume_name_for_qemu_img(const char *uri, char *const *backing_uris, size_t n);
struct image_sandbox;
/* Lets a sandbox read the backing volumes of those overlays that are in this pool, which may be NULL. */
void volume_allow_backing_volumes(struct image_sandbox *s, const Gantry__Pool *pool, Gantry__Volume *const *overlays,
				  size_t n);
