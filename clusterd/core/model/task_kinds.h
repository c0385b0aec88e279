/* What each kind of task does, one row each. A new kind is a TaskKind in proto/task.proto and a row. */
#pragma once

#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/migrations/live_update.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/model_import.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

#define RUNS (1u << DOM(RUNNING) | 1u << DOM(PAUSED))
#define IS(x) (1u << DOM(x))

/* clang-format off */
/* ROW(kind, (struct task_facts), struct task_kind) */
#define TASK_KINDS(ROW) \
	ROW(START, (.doing = "being started", .done = RUNS, .starts = true), \
	    .ended = model__clone_subtask_ended, .host_died = model__on_start_target_host_died) \
	ROW(STOP, (.doing = "being stopped", .done = IS(STOPPED))) \
	ROW(PAUSE, (.doing = "being paused", .done = IS(PAUSED))) \
	ROW(UNPAUSE, (.doing = "being unpaused", .done = IS(RUNNING))) \
	ROW(FAILOVER, (.doing = "being restarted after the failure of its host", .done = RUNS), \
	    .placed = model__set_failover_task_target) \
	ROW(MIGRATE, (.doing = "already being migrated to ", .failed = REASON(CREATE_FAILED)), \
	    .ended = model__migration_ended, .cancel = model__migration_cancel, \
	    .host_died = model__migration_host_died) \
	ROW(LIVE_UPDATE, (.doing = "getting a live update"), \
	    .ended = model__live_update_ended, .cancel = model__live_update_cancel) \
	ROW(CHANGE, (.doing = "being changed"), .ended = model__on_hotplug_task_ended) \
	ROW(SAVE, (.doing = "being saved", .done = IS(STOPPED)), \
	    .ended = model__on_save_task_ended, .cancel = model__save_cancel) \
	ROW(RESTORE, (.doing = "being restored", .done = RUNS, .starts = true, .reads_image = true), \
	    .placed = model__on_restore_host_chosen) \
	ROW(SNAPSHOT_CREATE, (.doing = "being snapshotted", .disk_work = WORK(CREATE)), \
	    .ended = model__snapshot_ended, .cancel = model__snapshot_cancel) \
	ROW(SNAPSHOT_REVERT, (.doing = "being reverted to a snapshot", .disk_work = WORK(REVERT), \
			      .reads_image = true), \
	    .ended = model__snapshot_ended, .placed = model__on_snapshot_revert_host_chosen, \
	    .stopped = model__on_domain_stopped_for_revert) \
	ROW(SNAPSHOT_DELETE, (.doing = "having a snapshot deleted", .disk_work = WORK(DELETE)), \
	    .ended = model__snapshot_ended) \
	ROW(BACKUP, (.doing = "being backed up", .preemptible = true), \
	    .ended = model__on_backup_task_ended, .cancel = model__backup_cancel, \
	    .placed = model__set_backup_task_host) \
	ROW(BACKUP_RESTORE, (.doing = "being restored from a backup"), .cancel = model__clone_cancel) \
	ROW(REPOSITORY_SYNC, (), .ended = model__repository_sync_ended, .cancel = model__repository_sync_cancel) \
	ROW(SELFTEST, (), .cancel = model__selftest_cancel) \
	ROW(IMPORT, (), .cancel = model__import_cancel, .host_died = model__import_host_died) \
	ROW(CREATE, (), .cancel = model__clone_cancel) \
	ROW(CLONE, (), .cancel = model__clone_cancel) \
	ROW(VOLUME_CREATE, (.failed = REASON(CREATE_FAILED)), \
	    .ended = model__clone_subtask_ended, .cancel = model__volume_import_cancel) \
	ROW(VOLUME_RESIZE, (.failed = REASON(RESIZE_FAILED)), .ended = model__clone_subtask_ended) \
	ROW(VOLUME_DELETE, (.failed = REASON(DELETE_FAILED)), .ended = model__clone_subtask_ended) \
	ROW(VOLUME_VERIFY, (), .ended = model__volume_verify_ended, .cancel = model__volume_verify_cancel, \
	    .host_died = model__volume_verify_host_died) \
	ROW(VOLUME_EXPORT, (.failed = REASON(EXPORT_FAILED)), \
	    .ended = model__export_ended, .cancel = model__export_cancel) \
	ROW(EXPORT, (.doing = "being exported", .failed = REASON(EXPORT_FAILED)), \
	    .ended = model__export_ended, .cancel = model__export_cancel) \
	ROW(VOLUME_MOVE, (.doing = "having a disk moved", .failed = REASON(MOVE_FAILED)), \
	    .ended = model__volume_move_ended, .cancel = model__volume_move_cancel)
/* clang-format on */
