#include "agent/daemon/guest/domain_snapshot.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_firmware.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/firmware_moment.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_growth.h"
#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "agent/daemon/guest/domain_io.h"

#define WORK(x) GANTRY__SNAPSHOT_WORK__SNAPSHOT_WORK_##x

struct snapshot {
	uint64_t task_id;
	Gantry__SnapshotWork work; /* NONE: no work */
	bool live;		   /* done by QEMU */
	bool done;
	char tag[LIMIT_NAME_CHARS + 32]; /* before a start */
	struct storage_snapshot *disks;	 /* qemu-img is running */
	struct domain_call *call;	 /* all work before a start */
	int rc;
	struct err err;
};

DOMAIN_PART_DATA(struct snapshot, snapshot_of, domain_snapshot)

static void begin_snapshot_job(struct domain *d, const Gantry__DomainGoal *goal, bool live)
{
	*snapshot_of(d) = (struct snapshot){.task_id = goal->snapshot_task, .work = goal->snapshot_work, .live = live};
	domain_job_begin(d, JOB_SNAPSHOT);
	if (goal->snapshot_work == WORK(DELETE))
		domain_firmware_free_snapshot_slot(d, goal->snapshot_tag);
	log_notice("domain %s: task %" PRIu64 " works on its disks (%s)", d->name, goal->snapshot_task,
		   goal->snapshot_tag);
}

static void clear_snapshot_state(struct domain *d)
{
	*snapshot_of(d) = (struct snapshot){0};
	domain_job_end(d, JOB_SNAPSHOT);
}

/* ---- with QEMU ---- */

static json_t *disk_snapshot_args(const Gantry__Disk *disk, const char *tag)
{
	_cleanup_free_ char *node = str_printf("disk-%s", disk->vdev);

	return json_pack("{s:s, s:s}", "device", node, "name", tag);
}

static int snapshot_disks(struct domain *d, const char *tag, qmp_reply_cb cb, void *data)
{
	json_t *actions = json_array();
	int rc = domain_qmp(d) ? 0 : -ENOTCONN;

	/* QEMU handles one command after the other. */
	for (size_t i = 0; rc == 0 && i < d->spec->n_disks; i++) {
		if (!storage_disk_can_snapshot(d->host->storage, d->spec->disks[i]))
			continue;
		/* There may be no such snapshot; any other error is reported by the transaction too. */
		rc = domain_qmp_execute(d, "blockdev-snapshot-delete-internal-sync",
					disk_snapshot_args(d->spec->disks[i], tag), NULL);
		json_array_append_new(actions, json_pack("{s:s, s:o}", "type", "blockdev-snapshot-internal-sync",
							 "data", disk_snapshot_args(d->spec->disks[i], tag)));
	}
	if (rc < 0) {
		json_decref(actions);
		return rc;
	}
	return qmp_execute(domain_qmp(d), "transaction", json_pack("{s:o}", "actions", actions), cb, data);
}

/* The disks together with the firmware store (firmware_moment.h). It is one call of the domain. */
struct live_snapshot {
	struct domain *domain;
	char *tag;
	struct domain_call *call;
	struct buf before;
	int tries;
};

static void finish_snapshot(void *data, int rc, const struct err *err)
{
	struct live_snapshot *t = data;

	domain_call_run_qmp_callback(t->call, rc, NULL, err);
	buf_free(&t->before);
	free(t->tag);
	free(t);
}

static void on_live_snapshot_nvram_read(void *data, int rc, const struct buf *content, const struct err *err);

static void on_disks_snapshotted(void *data, int rc, json_t *ret, const struct err *err)
{
	struct live_snapshot *t = data;
	struct err why;

	if (rc < 0)
		finish_snapshot(t, rc, err);
	else if ((rc = domain_firmware_read_nvram(t->domain, on_live_snapshot_nvram_read, t, &why)) < 0)
		finish_snapshot(t, rc, &why);
}

static void on_live_snapshot_nvram_read(void *data, int rc, const struct buf *content, const struct err *err)
{
	struct live_snapshot *t = data;
	struct err why;

	if (rc < 0) {
		finish_snapshot(t, rc, err);
		return;
	}
	if (firmware_nvram_copy_is_consistent(t->before.data, t->before.len, content)) {
		rc = domain_firmware_snapshot_nvram(t->domain, t->tag, content, finish_snapshot, t, &why);
	} else if (t->tries++ == NVRAM_COPY_TRIES) {
		rc = err_set(&why, EBUSY, NVRAM_COPY_FAILED);
	} else {
		t->before.len = 0;
		buf_append(&t->before, content->data, content->len);
		if (snapshot_disks(t->domain, t->tag, on_disks_snapshotted, t) < 0)
			rc = err_set(&why, ENOTCONN, "QEMU does not answer");
	}
	if (rc < 0)
		finish_snapshot(t, rc, &why);
}

int domain_snapshot_take(struct domain *d, enum job_kind job, const char *tag, qmp_reply_cb cb)
{
	struct domain_call *call = domain_call_new_async_qmp(d, job, cb);
	struct live_snapshot *t;
	int rc;

	if (*firmware_nvram_pool_name(d->spec)) {
		t = mem_alloc(sizeof(*t));
		*t = (struct live_snapshot){.domain = d, .tag = str_dup(tag), .call = call};
		rc = domain_firmware_read_nvram(d, on_live_snapshot_nvram_read, t, NULL);
		if (rc < 0) {
			free(t->tag);
			free(t);
		}
	} else {
		rc = snapshot_disks(d, tag, domain_call_run_qmp_callback, call);
	}
	return domain_call_end_if_start_failed(call, rc);
}

static void finish_snapshot_job_if_done(struct domain *d)
{
	if (domain_job_has_pending_call(d, JOB_SNAPSHOT))
		return;
	fault_point("snapshot.live");
	snapshot_of(d)->done = true;
	domain_job_end(d, JOB_SNAPSHOT);
}

static void on_snapshot_qmp_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct snapshot *s = snapshot_of(d);

	domain_growth_recheck_thin_disks(d); /* the next writes of the guest need new space */
	if (s->work == WORK(DELETE) && rc == -ENOENT)
		rc = 0;
	if (rc < 0 && s->rc == 0) {
		s->rc = rc;
		s->err = *err;
		log_error("domain %s: task %" PRIu64 ": %s", d->name, s->task_id, err->text);
	}
	finish_snapshot_job_if_done(d);
}

static void run_live_snapshot_job(struct domain *d, const Gantry__DomainGoal *goal)
{
	struct snapshot *s;
	int rc = 0;

	begin_snapshot_job(d, goal, true);
	s = snapshot_of(d);
	if (s->work == WORK(CREATE))
		rc = domain_snapshot_take(d, JOB_SNAPSHOT, goal->snapshot_tag, on_snapshot_qmp_reply);
	for (size_t i = 0; rc == 0 && s->work == WORK(DELETE) && i < d->spec->n_disks; i++) {
		if (!storage_disk_can_snapshot(d->host->storage, d->spec->disks[i]))
			continue;
		rc = domain_job_send_qmp(d, JOB_SNAPSHOT, "blockdev-snapshot-delete-internal-sync",
					 disk_snapshot_args(d->spec->disks[i], goal->snapshot_tag),
					 on_snapshot_qmp_reply);
	}
	if (rc < 0 && s->rc == 0)
		s->rc = err_set(&s->err, -rc, "QEMU does not answer");
	finish_snapshot_job_if_done(d);
}

/* ---- before a start ---- */

static void on_offline_snapshot_done(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct snapshot *s = snapshot_of(d);

	domain_call_end_async(TAKE_PTR(s->call));
	fault_point("snapshot.disks");
	/* One disk lacks the snapshot, and none was reverted: no other host could do better. */
	s->rc = rc == -ENOENT && s->work == WORK(REVERT) ? rc : 0;
	s->done = rc == 0 || s->rc < 0;
	if (s->rc < 0)
		s->err = *err;
	if (!s->done && d->life.actual != ACTUAL_STOPPING)
		domain_start_failed(d, rc, err);
}

/* A domain that had never run has no store. */
static void on_snapshot_nvram_done(void *data, int rc, const struct err *err)
{
	on_offline_snapshot_done(data, rc == -ENOENT ? 0 : rc, err);
}

static void on_offline_snapshot_nvram_read(void *data, int rc, const struct buf *content, const struct err *err)
{
	struct domain *d = data;
	struct err why;

	if (rc < 0)
		on_snapshot_nvram_done(d, rc, err);
	else if (domain_firmware_snapshot_nvram(d, snapshot_of(d)->tag, content, on_offline_snapshot_done, d, &why) < 0)
		on_offline_snapshot_done(d, -EIO, &why);
}

/* The firmware store follows the disks. The cluster has the copy of a deleted snapshot deleted. */
static void on_offline_snapshot_disks_done(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct snapshot *s = snapshot_of(d);
	struct err why;

	s->disks = NULL;
	if (rc < 0 || s->work == WORK(DELETE) || !*firmware_nvram_pool_name(d->spec))
		on_offline_snapshot_done(d, rc, err);
	else if (d->life.actual != ACTUAL_STARTING)
		on_offline_snapshot_done(d, err_set(&why, ECANCELED, "it was cancelled"), &why);
	else if ((s->work == WORK(CREATE)
			  ? domain_firmware_read_nvram(d, on_offline_snapshot_nvram_read, d, &why)
			  : domain_firmware_revert_nvram(d, s->tag, on_snapshot_nvram_done, d, &why)) < 0)
		on_offline_snapshot_done(d, -EIO, &why);
}

bool domain_snapshot_begin_offline_job(struct domain *d)
{
	static const enum storage_snapshot_op ops[] = {[WORK(CREATE)] = STORAGE_SNAPSHOT_TAKE,
						       [WORK(REVERT)] = STORAGE_SNAPSHOT_APPLY,
						       [WORK(DELETE)] = STORAGE_SNAPSHOT_DROP};
	const Gantry__DomainGoal *goal = d->life.goal;
	struct snapshot *s;

	if (!goal || goal->generation != d->life.generation || goal->snapshot_work == WORK(NONE) ||
	    (size_t)goal->snapshot_work >= ARRAY_SIZE(ops))
		return false;
	clear_snapshot_state(d);
	begin_snapshot_job(d, goal, false);
	s = snapshot_of(d);
	snprintf(s->tag, sizeof(s->tag), "%s", goal->snapshot_tag);
	s->call = domain_call_new_async(d, JOB_SNAPSHOT, NULL);
	s->rc = storage_snapshot_start_offline_op(d->host->storage, d->spec, goal->overlays, goal->n_overlays,
						  ops[s->work], goal->snapshot_tag, on_offline_snapshot_disks_done, d,
						  &s->disks, &s->err);
	if (domain_call_end_if_start_failed(s->call, s->rc) == 0)
		return true;
	/* A domain without such disks has nothing that could be inconsistent. */
	s->done = s->rc == -ENODATA;
	if (!s->done)
		domain_start_failed(d, s->rc, &s->err);
	s->rc = 0;
	return true;
}

/* ---- once per pass ---- */

static void advance_offline_snapshot(struct domain *d, const Gantry__DomainGoal *goal)
{
	struct snapshot *s = snapshot_of(d);

	/* Destroyed, fenced, or without leases: the start does not continue. */
	if (d->life.actual != ACTUAL_STARTING && s->disks)
		storage_snapshot_cancel(s->disks);
	if (d->life.actual != ACTUAL_STARTING || !goal || goal->generation != d->life.generation ||
	    goal->snapshot_task == s->task_id)
		return;
	if (goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED) {
		domain_terminate(d, END_STOPPED, s->done ? "its disks are done" : "it is to be stopped");
	} else if (s->done) {
		clear_snapshot_state(d);
		domain_launch(d);
	}
}

static void reconcile_snapshot(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	struct snapshot *s = snapshot_of(d);

	if (s->work != WORK(NONE) && !s->live) {
		advance_offline_snapshot(d, goal);
		return;
	}
	if (!domain_job_has_pending_call(d, JOB_SNAPSHOT) && (!goal || goal->snapshot_task != s->task_id))
		clear_snapshot_state(d);
	if (s->work == WORK(NONE) && goal && goal->snapshot_work != WORK(NONE) &&
	    domain_job_may_begin(d, JOB_SNAPSHOT, domain_io_error_message(d)))
		run_live_snapshot_job(d, goal);
}

static void report_snapshot_status(const struct domain *d, Gantry__DomainReport *report)
{
	const struct snapshot *s = snapshot_of(d);

	if (!s->done || s->task_id != d->life.goal->snapshot_task)
		return;
	report->snapshot_task = s->task_id;
	report->snapshot_failed = s->rc < 0;
	if (report->snapshot_failed)
		pb_set_string(&report->snapshot_reason, s->err.text);
}

const struct domain_part domain_snapshot_part = {
	.size = sizeof(struct snapshot), .reconcile = reconcile_snapshot, .report = report_snapshot_status};
