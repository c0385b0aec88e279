/* Saved images, snapshots, UEFI variable stores. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* ---- saved_images.c */
void model__saved_image_unregister(struct model_apply *a, const Gantry__SavedImage *image);
/* Returns the saved memory of a stopped domain, or NULL. */
Gantry__SavedImage *model_saved_image_of_domain(const struct model *m, const Gantry__Domain *d);
/* Returns the image that the domain's host should write now, or NULL. */
Gantry__SavedImage *model__saved_image_being_written(const struct model *m, const Gantry__Domain *d);
/* Returns whether every host can reach the image's file. */
bool model__saved_image_in_shared_pool(const struct model *m, const Gantry__SavedImage *image);
/* Deletes the image's file, on any host that has it, not necessarily the domain's. */
void model__queue_saved_image_deletion(struct model_apply *a, Gantry__SavedImage *image);
/* Returns whether it is the firmware store itself that is being deleted, and not the copy of a snapshot. */
bool model__is_domain_nvram_file(const Gantry__SavedImage *image, const char *uuid);
/* Returns whether that deletion waits, because `restore --force` can still bring the domain back from an image. */
bool model__is_nvram_kept_for_saved_image(const struct model *m, const Gantry__SavedImage *store);
/* The domain's disks may change from now on. Images of domains without writable disks stay ready. */
void model__mark_saved_images_used(struct model_apply *a, const Gantry__Domain *d);
/* Refuses with STATUS_CONSTRAINT if the image belongs to a snapshot, whose memory is useless without its disks, and
 * names the alternative (`verb`). */
int model__refuse_if_image_of_snapshot(struct model_apply *a, const Gantry__SavedImage *image, const char *verb);
bool model__host_must_delete_saved_image(const struct model *m, const Gantry__SavedImage *image, const char *host);
/* Returns the image with which the task's domain begins, or NULL. */
Gantry__SavedImage *model__saved_image_of_restore_task(const struct model *m, const Gantry__Task *task);
/* Returns the image at this place, or NULL. */
Gantry__SavedImage *model_saved_image_by_name(const struct model *m, const char *place);
/* Deletes the image as soon as possible. place "": nothing. */
void model__delete_saved_image_by_name(struct model_apply *a, const char *place);
/* Takes ownership. Images are sorted by place. */
void model__saved_image_insert(struct model_apply *a, Gantry__SavedImage *image);
/* Returns the image that the domain's host should restore now, or NULL. */
Gantry__SavedImage *model_saved_image_to_restore(const struct model *m, const Gantry__Domain *d);

/* ---- model_save.c */
void model__on_save_task_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Cancels a save. STATUS_CONSTRAINT: the image is written already. */
int model__save_cancel(struct model_apply *a, Gantry__Task *task);
/* Creates an image, which is not in the model yet, for the memory of a snapshot, and the task that writes it. Owned by
 * the caller until it is inserted. STATUS_CONSTRAINT: the memory cannot be saved, or there are too many images;
 * STATUS_BAD_DATA: it has no valid name or place; STATUS_NO_SUCH: the pool is unknown; STATUS_EXISTS: the name is in
 * use. */
int model__new_snapshot_memory_image(struct model_apply *a, const Gantry__Domain *d, const char *snapshot,
				     Gantry__SavedImage **ret);
void model__begin_saved_image_write(struct model_apply *a, const Gantry__Domain *d, Gantry__Task *task,
				    Gantry__SavedImage *image);
void model__add_saved_image_report_cmds(const struct model *m, const char *host, const Gantry__AgentReport *report,
					Gantry__Command ***commands, size_t *n);

/* ---- model_restore.c */
/* Lets the domain's task start from this image, regardless of what happened since it was written. */
void model__set_restore_image(struct model_apply *a, Gantry__Domain *d, Gantry__Task *task, const char *place);
/* Starts a saved domain from its image, or without it. STATUS_NO_SUCH: the host is unknown; STATUS_CONSTRAINT: no host
 * can restore it now. */
int model__start_from_saved_image(struct model_apply *a, Gantry__Domain *d, Gantry__SavedImage *image,
				  const char *host);
void model__discard_domain_saved_state(struct model_apply *a, const Gantry__Domain *d);
/* Continues a saved domain after its host has returned. */
void model__resume_saved_domain(struct model_apply *a, Gantry__Domain *d, Gantry__SavedImage *image,
				const Gantry__Host *h);
void model__on_restore_host_chosen(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Updates the images of a domain that has started, from an image or not. */
void model__consume_saved_image_on_start(struct model_apply *a, Gantry__Domain *d);

/* ---- model_firmware.c */
/* Deletes the UEFI variable store of a domain that is being undefined. A new domain with the same uuid could find it
 * otherwise. */
void model__delete_domain_nvram(struct model_apply *a, const Gantry__Domain *d);
/* Deletes only the store in this pool, on this host, when the domain has another one elsewhere. */
void model__delete_nvram_in_pool(struct model_apply *a, const Gantry__Domain *d, const char *pool, const char *host);
bool model__is_nvram_being_deleted(const struct model_apply *a, const Gantry__Domain *d, const char *pool);
/* A new domain takes over the stores of an earlier one with its uuid. */
void model__cancel_nvram_deletion(struct model_apply *a, Gantry__Domain *d);
/* Call it before the first volume gets another pool or host while the store stays. An undo may need that store, and a
 * late deletion could hit one that has come back, so it goes only with the domain. */
void model__remember_nvram_location(struct model_apply *a, Gantry__Domain *d);
/* Deletes the copy of the store that belongs to the snapshot. */
void model__delete_snapshot_nvram(struct model_apply *a, const Gantry__Snapshot *s, const char *pool);
/* Gives a new domain the TPM key of an earlier one with its uuid, if the store or a saved image of that still exists.
 */
void model__tpm_key_reuse(const struct model *m, Gantry__DomainSpec *spec);
/* Refuses, with STATUS_CONSTRAINT, a specification whose TPM would lose its state. self: the domain that it changes, or
 * NULL. */
int model__tpm_check(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Domain *self);

/* ---- model_snapshot.c */
/* For all tasks that work on a domain's disks. Finds a domain on which no task works. STATUS_NO_SUCH: there is no such
 * domain; STATUS_RETRY: it is busy; STATUS_CONSTRAINT: it is a template. */
int model__lookup_domain_unless_busy(struct model_apply *a, const char *key, Gantry__Domain **ret);
/* Checks that the domain's host, or for a stopped domain some host, can work on its disks now. STATUS_RETRY: the
 * domain, its host or a volume is not ready; STATUS_CONSTRAINT: no host can do it. Also fails like
 * model__check_domain_volumes_usable(). */
int model__disk_task_check(struct model_apply *a, const Gantry__Domain *d);
/* Creates the task. It runs on the domain's host, or on one that the leader chooses for it. */
Gantry__Task *model__disk_task_begin(struct model_apply *a, Gantry__Domain *d, Gantry__TaskKind kind);
/* Ends such a task early. A domain that was stopped is released; the host sees both in its goals. */
void model__disk_task_abort(struct model_apply *a, Gantry__Task *task, Gantry__TaskState state, const struct why *why);
/* Releases a stopped domain from its host, which only had it for work on its disks. */
void model__stop_domain_after_disk_task(struct model_apply *a, Gantry__Domain *d);
/* Returns what the domain's host should do to its disks now; *ret_tag: the snapshot's tag, borrowed. */
Gantry__SnapshotWork model__pending_snapshot_op(const struct model *m, const Gantry__Domain *d, char **ret_tag);
/* Removes the snapshots of a domain that is being undefined; returns their number. */
size_t model__unregister_domain_snapshots(struct model_apply *a, const Gantry__Domain *d);
void model__on_snapshot_revert_host_chosen(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
void model__on_domain_stopped_for_revert(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
void model__snapshot_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Cancels the task of a snapshot. STATUS_CONSTRAINT: it cannot be cancelled, or not any more. */
int model__snapshot_cancel(struct model_apply *a, Gantry__Task *task);
