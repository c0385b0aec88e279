#include "agent/daemon/guest/domain_save.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/core/pre_copy_rule.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_image.h"
#include "agent/daemon/guest/domain_restore.h"
#include "agent/daemon/guest/domain_snapshot.h"
#include "agent/daemon/guest/guest_exit.h"
#include "agent/daemon/guest/guest_run_state.h"
#include "agent/daemon/guest/image_io.h"
#include "hypervisor/qemu/qemu_migration.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qmp.h"
#include "agent/daemon/guest/domain_io.h"
#include "migrate/qemu_channel.h"

#define SAVE_FD "gantry-save"
#define QUERY_EVERY_MS 50
#define DOWNTIME_LIMIT_MS 10 /* QEMU ends the pre-copy by itself if the rest takes no longer */
#define PAUSE_MAX_MS 10000   /* of a live save, before and again after the snapshot of the disks */
#define PAUSE_REMEDY "try again when it is less busy, or pause it first ('clusterctl pause %s')"

enum save_phase {
	SAVE_OPENING,	 /* creating the file; the guest runs */
	SAVE_PREPARING,	 /* configuring QEMU; unless the save is live, pausing the guest */
	SAVE_PRE_COPY,	 /* live: the guest runs, and the domain is not ACTUAL_SAVING */
	SAVE_PAUSING,	 /* live: until QEMU is at pre-switchover */
	SAVE_SWITCHOVER, /* live: the snapshot of the disks */
	SAVE_COPYING,	 /* until QEMU has sent everything */
	SAVE_DRAINING,	 /* until the thread has read it; from here on the guest of a live save runs again */
	SAVE_FINISHING,	 /* END, sync, reading back */
	SAVE_SAVED,	 /* waiting for the cluster's decision */
	SAVE_UNDOING,	 /* failed: until QEMU has cancelled its migration */
	SAVE_FAILED,
	SAVE_LOST, /* begun by a previous agent: waiting for the cluster's decision */
};

enum save_step {
	STEP_END,
	STEP_CAPABILITIES,
	STEP_PARAMETERS,
	STEP_STOP,
	STEP_DISKS,
	STEP_FD,
	STEP_MIGRATE,
	STEP_CONTINUE
};

/* The disks come before the end of the stream, at which QEMU releases them. */
static const enum save_step paused_steps[] = {STEP_CAPABILITIES, STEP_PARAMETERS, STEP_STOP, STEP_DISKS,
					      STEP_FD,		 STEP_MIGRATE,	  STEP_END};
static const enum save_step pre_copy_steps[] = {STEP_CAPABILITIES, STEP_PARAMETERS, STEP_FD, STEP_MIGRATE, STEP_END};
static const enum save_step switchover_steps[] = {STEP_DISKS, STEP_CONTINUE, STEP_END};

struct save {
	enum save_phase phase;
	bool live;
	bool continued; /* migrate-continue was sent */
	bool drained;	/* the thread has read the stream to its end */
	bool offered;	/* the cluster was told that the image is complete, and may count on it */
	bool querying;	/* query-migrate, or the query-status after it, has no answer yet */
	Gantry__SavedImage *image;
	struct image_io *io;
	const enum save_step *step;
	struct pre_copy pre_copy;
	int qemu_fd; /* QEMU's end of the stream during the pre-copy; otherwise -1 */
	uint64_t began_ms, moved, moved_at_ms, requested_at_ms, paused_at_ms, file_bytes;
	struct err err;
};

/* ---- cancelling ---- */

static void domain_save_close_qemu_fd(struct save *s)
{
	if (s->qemu_fd >= 0)
		close(s->qemu_fd);
	s->qemu_fd = -1;
}

/* This also ends a write that blocks QEMU. */
static void domain_save_close_stream(struct save *s)
{
	domain_save_close_qemu_fd(s);
	image_io_free(TAKE_PTR(s->io));
}

static void domain_save_failed(struct domain *d, const struct err *err)
{
	struct save *s = d->save;

	if (s->phase >= SAVE_SAVED)
		return;
	s->err = *err;
	domain_save_close_stream(s);
	log_error("domain %s: task %" PRIu64 ": it could not be saved in %s: %s", d->name, s->image->task_id,
		  s->image->place, err->text);
	if (s->phase == SAVE_OPENING) {
		s->phase = SAVE_FAILED;
		d->status_at_ms = 0;
		domain_handle_event(d, (struct life_event){.kind = LIFE_SAVE_MISSED}, NULL);
	} else {
		s->phase = s->live && s->phase >= SAVE_DRAINING ? SAVE_FAILED : SAVE_UNDOING;
	}
	host_schedule_reconcile(d->host);
}

/* ---- commands for QEMU ---- */

static void domain_save_on_qmp_step(void *data, int rc, json_t *ret, const struct err *err);

/* The socket is created last: from then on QEMU holds one end, and the thread the other. */
static int domain_save_connect_stream(struct domain *d, struct err *err)
{
	struct save *s = d->save;
	int fd = domain_image_pass_socket_to_qemu(d, JOB_SAVE, SAVE_FD, domain_save_on_qmp_step,
						  s->live ? &s->qemu_fd : NULL, err);

	if (fd < 0)
		return fd;
	image_io_write_save_file(s->io, fd);
	return 0;
}

static int domain_save_send_step(struct domain *d, const char *command, json_t *args)
{
	return domain_job_send_qmp(d, JOB_SAVE, command, args, domain_save_on_qmp_step);
}

static void domain_save_run_steps(struct domain *d, const enum save_step *steps)
{
	struct save *s = d->save;
	struct err err = {0};
	int rc = 0;

	s->step = *steps == STEP_DISKS && s->image->tag[0] == '\0' ? steps + 1 : steps;
	switch (*s->step) {
	case STEP_CAPABILITIES:
		rc = domain_save_send_step(d, "migrate-set-capabilities",
					   qemu_migration_capabilities(s->live ? QEMU_CAP_PAUSE_BEFORE_SWITCHOVER : 0));
		break;
	case STEP_PARAMETERS:
		rc = domain_save_send_step(d, "migrate-set-parameters",
					   json_pack("{s:I, s:i}", "max-bandwidth",
						     (json_int_t)QEMU_MIGRATION_UNLIMITED_BYTES_PER_S, "downtime-limit",
						     DOWNTIME_LIMIT_MS));
		break;
	case STEP_STOP:
		rc = domain_save_send_step(d, "stop", NULL);
		break;
	case STEP_DISKS:
		rc = domain_snapshot_take(d, JOB_SAVE, s->image->tag, domain_save_on_qmp_step);
		break;
	case STEP_FD:
		rc = domain_save_connect_stream(d, &err);
		break;
	case STEP_MIGRATE:
		rc = domain_save_send_step(d, "migrate", json_pack("{s:s}", "uri", "fd:" SAVE_FD));
		break;
	case STEP_CONTINUE:
		fault_point("save.switchover");
		s->continued = true;
		rc = domain_save_send_step(d, "migrate-continue", qemu_migration_continue_args("pre-switchover"));
		break;
	case STEP_END:
		s->phase = s->live && s->phase == SAVE_PREPARING ? SAVE_PRE_COPY : SAVE_COPYING;
		s->paused_at_ms = host_now_ms(d->host);
		fault_point(s->phase == SAVE_PRE_COPY ? "save.pre-copy" : "save.copy");
		return;
	}
	if (rc < 0 && err.text[0] == '\0')
		err_set(&err, -rc, "QEMU does not answer");
	if (rc < 0)
		domain_save_failed(d, &err);
}

static void domain_save_on_qmp_step(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (d->save->phase != SAVE_PREPARING && d->save->phase != SAVE_SWITCHOVER)
		return;
	if (rc < 0)
		domain_save_failed(d, err);
	else
		domain_save_run_steps(d, d->save->step + 1);
}

/* ---- the file ---- */

static void domain_save_finish_if_drained(struct save *s)
{
	if (s->phase != SAVE_DRAINING || !s->drained)
		return;
	s->phase = SAVE_FINISHING;
	fault_point("save.finish");
	image_io_finish_save_file(s->io);
}

static void domain_save_on_image_io(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct save *s = d->save;

	host_schedule_reconcile(d->host);
	if (rc < 0) {
		domain_save_failed(d, err);
	} else if (s->phase == SAVE_OPENING) {
		s->phase = SAVE_PREPARING;
		domain_save_run_steps(d, s->live ? pre_copy_steps : paused_steps);
	} else if (s->phase == SAVE_FINISHING) {
		s->phase = SAVE_SAVED;
		s->file_bytes = image_io_save_file_size(s->io);
		domain_save_close_stream(s);
		log_notice("domain %s: task %" PRIu64 ": it is saved in %s", d->name, s->image->task_id,
			   s->image->place);
		fault_point("save.saved");
	} else {
		s->drained = true;
		domain_save_finish_if_drained(s);
	}
}

/* ---- the pause of a live save ---- */

/* Returns why the guest stands still although it should run, or NULL. */
static const char *guest_fault(const struct domain *d)
{
	return guest_exit_has_occurred(d) ? "its guest has ended" : domain_io_error_message(d);
}

/* Ends the pre-copy. The socket takes the rest, so that the paused guest does not wait for the pool. Returns false
 * while a user's pause or unpause is under way. */
static bool domain_save_begin_pause(struct domain *d)
{
	struct save *s = d->save;

	domain_handle_event(d, (struct life_event){.kind = LIFE_SAVES}, NULL);
	if (d->life.actual != ACTUAL_SAVING)
		return false;
	s->phase = SAVE_PAUSING;
	s->paused_at_ms = host_now_ms(d->host);
	qemu_channel_set_backlog(s->qemu_fd, PRE_COPY_BUFFER_MIB << 20);
	domain_save_close_qemu_fd(s);
	return true;
}

static void domain_save_on_pre_copy_progress(struct domain *d, const json_t *ram)
{
	const struct pre_copy_sample sample = {
		.round = (uint64_t)json_integer_value(json_object_get(ram, "dirty-sync-count")),
		.total_bytes = (uint64_t)json_integer_value(json_object_get(ram, "total")),
		.remaining_bytes = (uint64_t)json_integer_value(json_object_get(ram, "remaining")),
		.transferred_bytes = (uint64_t)json_integer_value(json_object_get(ram, "transferred")),
	};
	enum pre_copy_action action = pre_copy_decide(&d->save->pre_copy, &sample);
	struct err err;

	if (action == PRE_COPY_PAUSE && domain_save_begin_pause(d)) {
		domain_job_send_qmp(d, JOB_SAVE, "stop", NULL, domain_log_qmp_failure);
	} else if (action == PRE_COPY_GIVE_UP) {
		err_set(&err, EBUSY,
			"the guest changes its memory faster than the image is written (%" PRIu64
			" MiB remain in round %" PRIu64 "): " PAUSE_REMEDY,
			sample.remaining_bytes >> 20, sample.round, d->name);
		domain_save_failed(d, &err);
	}
}

static void domain_save_on_stop_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0 && d->save->phase == SAVE_PRE_COPY && run_state_from_status(ret).rule == RUN_RULE_BUSY)
		domain_save_begin_pause(d);
}

/* This answer comes before that for guest_run_state.c, so the switchover is never reported as a paused domain. */
static void domain_save_on_stop_event(struct domain *d, json_t *event)
{
	if (d->save && d->save->phase == SAVE_PRE_COPY)
		domain_job_send_qmp(d, JOB_SAVE, "query-status", NULL, domain_save_on_stop_status);
}

/* ---- following QEMU's stream ---- */

/* The next pass resumes the guest if its goal says so. After a failed pre-copy it runs already. */
static void domain_save_release_guest(struct domain *d, const struct run_state *state)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_SAVE_OVER}, NULL);
	domain_handle_event(d, (struct life_event){.kind = LIFE_STATUS, .runs = state->rule == RUN_RULE_RUNS}, NULL);
	guest_run_state_apply(d, state);
}

/* QEMU reports the end of its stream a moment before it accepts `cont`. */
static void domain_save_on_final_run_state(void *data, int rc, json_t *ret, const struct err *err)
{
	struct run_state state = run_state_from_status(ret);
	struct domain *d = data;
	struct save *s = d->save;

	s->querying = false;
	if (rc < 0)
		return;
	if (state.rule == RUN_RULE_BUSY) {
		s->requested_at_ms = 0;
		return;
	}
	s->phase = s->phase == SAVE_UNDOING ? SAVE_FAILED : SAVE_DRAINING;
	if (s->live || s->phase == SAVE_FAILED)
		domain_save_release_guest(d, &state);
	domain_save_finish_if_drained(s);
}

static void domain_save_on_stream_end(struct domain *d, const char *status, const char *why)
{
	struct save *s = d->save;
	struct err err;

	if (s->phase == SAVE_UNDOING || (s->phase == SAVE_COPYING && strcmp(status, "completed") == 0)) {
		s->querying =
			domain_job_send_qmp(d, JOB_SAVE, "query-status", NULL, domain_save_on_final_run_state) == 0;
	} else if (s->drained) {
		err_set(&err, EIO, "QEMU's stream ended early (%s)%s%s", status, why ? ": " : "", why ? why : "");
		domain_save_failed(d, &err);
	} else {
		/* The thread ends first: if it has cut the stream, it knows the reason. */
		domain_save_close_qemu_fd(s);
	}
}

static void domain_save_on_migrate_status(void *data, int rc, json_t *ret, const struct err *err)
{
	const char *status = json_string_value(json_object_get(ret, "status")) ?: "none";
	struct domain *d = data;
	struct save *s = d->save;
	enum qemu_abort_step abort_step = qemu_migration_abort_step(status, s->continued);

	s->querying = false;
	if (rc < 0)
		return;
	if (abort_step == QEMU_ABORT_DONE) {
		domain_save_on_stream_end(d, status, json_string_value(json_object_get(ret, "error-desc")));
	} else if (s->phase == SAVE_UNDOING) { /* the stream is closed already */
		if (abort_step == QEMU_ABORT_CANCEL)
			domain_job_send_qmp(d, JOB_SAVE, "migrate_cancel", NULL, NULL);
		else if (abort_step == QEMU_ABORT_CONTINUE)
			domain_job_send_qmp(d, JOB_SAVE, "migrate-continue", qemu_migration_continue_args(status),
					    NULL);
	} else if (strcmp(status, "pre-switchover") == 0) {
		if (s->phase == SAVE_PAUSING || (s->phase == SAVE_PRE_COPY && domain_save_begin_pause(d))) {
			s->phase = SAVE_SWITCHOVER;
			domain_save_run_steps(d, switchover_steps);
		}
	} else if (s->phase == SAVE_PRE_COPY) {
		domain_save_on_pre_copy_progress(d, json_object_get(ret, "ram"));
	}
}

static void domain_save_query_status(struct domain *d)
{
	uint64_t now = host_now_ms(d->host);
	struct save *s = d->save;
	bool awaited = s->phase == SAVE_PRE_COPY || s->phase == SAVE_PAUSING || s->phase == SAVE_UNDOING ||
		       (s->phase == SAVE_COPYING && (s->live || s->drained));

	if (!awaited || s->querying || !domain_is_alive(d) || now - s->requested_at_ms < QUERY_EVERY_MS)
		return;
	s->requested_at_ms = now;
	s->querying = domain_job_send_qmp(d, JOB_SAVE, "query-migrate", NULL, domain_save_on_migrate_status) == 0;
}

/* Events only bring the next query forward, so a missed one does no harm. */
static void domain_save_on_migration_event(struct domain *d, json_t *event)
{
	if (!d->save)
		return;
	d->save->requested_at_ms = 0;
	domain_save_query_status(d);
}

/* ---- beginning ---- */

/* In the domain's run directory, as long as its QEMU lives: a restarted agent knows by it that a save had begun. */
static char *domain_save_marker_path(const struct domain *d, uint64_t task_id)
{
	return str_printf(PATH_DOMAINS "/%s/save-%" PRIu64, d->uuid, task_id);
}

/* Such a save takes the slot at once: its image may still count, so the guest must not be resumed first. */
static bool domain_save_marker_exists(const struct domain *d, const Gantry__SavedImage *image)
{
	_cleanup_free_ char *mark = domain_save_marker_path(d, image->task_id);

	return access(mark, F_OK) == 0;
}

static void domain_save_create_image(struct domain *d, const Gantry__Pool *pool)
{
	Gantry__ImageHeader header = GANTRY__IMAGE_HEADER__INIT;
	Gantry__DomainSpec spec = *d->spec;
	struct save *s = d->save;

	/* The image is in the same pool as the TPM's state. */
	spec.tpm_key = (ProtobufCBinaryData){0};
	header.spec = &spec;
	header.generation = d->life.generation;
	header.cluster_uuid = d->host->goals->cluster_uuid;
	header.task_id = s->image->task_id;
	header.host = d->host->conf.name;
	header.run = d->run;
	/* A guest that stays, as after a snapshot, restarts here. */
	header.reboot_requested = d->reboot_requested && !s->image->domain_stays;
	header.created_ms = clock_wall_ms();
	s->io = image_io_new_for_save_file(d->host->loop, s->image, pool, domain_save_on_image_io, d);
	image_io_create_save_file(s->io, &header);
}

static void domain_save_begin(struct domain *d, const Gantry__SavedImage *image)
{
	_cleanup_free_ char *mark = domain_save_marker_path(d, image->task_id);
	const Gantry__Pool *pool = image->pool[0] != '\0' ? storage_find_pool(d->host->storage, image->pool) : NULL;
	struct save *s = d->save = mem_alloc(sizeof(*s));
	struct err err;

	domain_job_begin(d, JOB_SAVE);
	s->image = pb_clone(image);
	s->began_ms = s->moved_at_ms = host_now_ms(d->host);
	s->qemu_fd = -1;
	s->live = image->domain_stays && !image->stays_paused && !guest_fault(d) &&
		  d->life.goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;
	if (!s->live)
		domain_handle_event(d, (struct life_event){.kind = LIFE_SAVES}, NULL);
	if (domain_save_marker_exists(d, image)) {
		err_set(&s->err, EINTR, "the agent of %s was restarted during the save", d->host->conf.name);
		s->phase = s->live ? SAVE_UNDOING : SAVE_LOST;
	} else if (image->pool[0] != '\0' && !pool) {
		err_set(&err, ENOENT, "pool '%s' is not known on this host", image->pool);
		domain_save_failed(d, &err);
	} else if (d->life.run.memory_sent) {
		err_set(&err, EBUSY, "%s", DOMAIN_MEMORY_SENT);
		domain_save_failed(d, &err);
	} else if (atomic_file_write(mark, "", 0, 0600, &err) < 0) {
		domain_save_failed(d, &err);
	} else {
		log_notice("domain %s: task %" PRIu64 " saves it in %s", d->name, image->task_id, image->place);
		domain_save_create_image(d, pool);
	}
}

/* ---- once per pass ---- */

/* A pool or a QEMU that does not answer must not keep the guest paused for ever. */
static void domain_save_check_stall(struct domain *d)
{
	struct save *s = d->save;
	uint64_t now = host_now_ms(d->host), moved = s->io ? image_io_bytes_done(s->io) : 0;
	struct err err;

	if (s->phase >= SAVE_SAVED)
		return;
	if (moved != s->moved) {
		s->moved = moved;
		s->moved_at_ms = now;
	} else if (now - s->moved_at_ms >= LIMIT_IMAGE_SILENT_MS) {
		err_set(&err, ETIMEDOUT, "no data could be written for %d s: check whether %s responds",
			LIMIT_IMAGE_SILENT_MS / 1000, s->image->pool[0] != '\0' ? s->image->pool : "the disk");
		domain_save_failed(d, &err);
	}
}

/* The guest comes first. If it waits for space, the image may be what has filled its pool. QEMU cannot
 * interrupt the snapshot of the disks, so a failure there would not shorten the pause. */
static void domain_save_check_guest(struct domain *d)
{
	const struct save *s = d->save;
	struct err err;

	if (!s->live || s->phase >= SAVE_DRAINING)
		return;
	if (guest_fault(d))
		err_set(&err, EIO, "%s", guest_fault(d));
	else if ((s->phase == SAVE_PAUSING || s->phase == SAVE_COPYING) &&
		 host_now_ms(d->host) - s->paused_at_ms >= PAUSE_MAX_MS)
		err_set(&err, ETIMEDOUT, "its storage has kept the guest paused for %d s: " PAUSE_REMEDY,
			PAUSE_MAX_MS / 1000, d->name);
	else
		return;
	domain_save_failed(d, &err);
}

/* The cluster has decided, or no longer wants the image. */
static void domain_save_end(struct domain *d)
{
	struct err err;

	if (d->save->phase < SAVE_SAVED) {
		err_set(&err, ECANCELED, "it was cancelled");
		domain_save_failed(d, &err);
	}
	if (d->save->phase == SAVE_UNDOING && domain_is_alive(d))
		return;
	domain_handle_event(d, (struct life_event){.kind = LIFE_SAVE_OVER}, NULL);
	gantry__saved_image__free_unpacked(d->save->image, NULL);
	free(d->save);
	d->save = NULL;
	domain_job_end(d, JOB_SAVE);
}

/* Before the domain is compared with its goal: begins, completes, or gives up a save that makes no progress. */
static void reconcile_domain_save(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__SavedImage *wanted = goal && goal->generation == d->life.generation ? goal->save : NULL;

	if (d->save && (!wanted || wanted->task_id != d->save->image->task_id))
		domain_save_end(d);
	if (!d->save) {
		if (wanted && (d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED) &&
		    (domain_save_marker_exists(d, wanted) ||
		     domain_job_may_begin(d, JOB_SAVE, domain_io_error_message(d))))
			domain_save_begin(d, wanted);
		return;
	}
	domain_save_check_stall(d);
	domain_save_check_guest(d);
	domain_save_query_status(d);
	/* Without a quorum no decision would come, and the guest could not even shut down any more. */
	d->save->offered |= d->save->phase == SAVE_SAVED && (d->host->quorate || d->save->live);
}

bool domain_save_may_count(const struct domain *d)
{
	return d->save && !d->save->live && (d->save->offered || d->save->phase == SAVE_LOST);
}

void domain_save_give_up(struct domain *d, const char *why)
{
	struct err err;

	if (!d->save || d->save->offered)
		return;
	if (d->save->phase == SAVE_SAVED)
		d->save->phase = SAVE_FINISHING;
	err_set(&err, ECANCELED, "%s", why);
	domain_save_failed(d, &err);
}

void domain_save_qemu_died(struct domain *d)
{
	struct save *s = d->save;

	if (!s || s->phase == SAVE_SAVED || s->phase == SAVE_FINISHING)
		return;
	if (s->phase < SAVE_SAVED)
		err_set(&s->err, EIO, "its QEMU ended");
	domain_save_close_stream(s);
	s->phase = SAVE_FAILED;
}

/* ---- reports ---- */

static void report_domain_save_status(const struct domain *d, Gantry__AgentReport *report, bool changing)
{
	const struct save *s = d->save;
	Gantry__ImageReport *r = PB_NEW(Gantry__ImageReport, gantry__image_report__init);

	r->task_id = s->image->task_id;
	r->saved = s->offered;
	r->failed = s->phase == SAVE_FAILED || s->phase == SAVE_LOST;
	r->size_bytes = s->file_bytes;
	if (r->failed)
		pb_set_string(&r->reason, s->err.text);
	else if (changing && s->io)
		r->progress = domain_image_transfer_progress(d, r->task_id, image_io_bytes_done(s->io), s->began_ms,
							     s->phase == SAVE_FINISHING ? "checking" : "saving");
	PB_APPEND(report, images, r);
}

void host_report_saves_and_restores(const struct host *h, Gantry__AgentReport *report, bool changing)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		if (d->save)
			report_domain_save_status(d, report, changing);
		domain_restore_report(d, report, changing);
	}
}

bool host_has_active_save_or_restore(const struct host *h)
{
	for (const struct domain *d = h->domains; d; d = d->next)
		if (d->restore || (d->save && d->save->phase < SAVE_SAVED))
			return true;
	return false;
}

static const struct qemu_event events[] = {
	{"STOP", domain_save_on_stop_event},
	{"MIGRATION", domain_save_on_migration_event},
	{"MIGRATION_PASS", domain_save_on_migration_event},
	{0},
};

const struct domain_part domain_save_part = {.events = events, .reconcile = reconcile_domain_save};
