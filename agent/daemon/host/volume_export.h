/* One attempt to export a volume or a domain: qemu-img converts one disk after the other into the files of a
 * gantry-export (storage/export/export_protocol.h). */
#pragma once

#include "agent/daemon/host/agent_state.h"

struct volume_export;

/* Either fails at once, like subprocess_run(), or calls cb once, after which *ret is invalid. cb gets -EAGAIN if
 * another program still has a volume open. The goal is borrowed; its volumes need their backing_uris. */
int volume_export_start(struct host *h, const Gantry__VolumeGoal *goal, storage_cb cb, void *data,
			struct volume_export **ret, struct err *err);
/* cb gets an error, unless the file has its name already. May be repeated. */
void volume_export_cancel(struct volume_export *e);
/* Fills in the bytes and the note. */
void volume_export_progress(const struct volume_export *e, Gantry__MigrationProgress *p);
/* Call it when the cluster knows the result of the task. */
void volume_export_forget(uint64_t task_id);
