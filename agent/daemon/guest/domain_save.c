#include "agent/daemon/guest/domain_save.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_image.h"
#include "agent/daemon/guest/domain_restore.h"
#include "agent/daemon/guest/domain_snapshot.h"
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

#define SAVE_FD "gantry-save"
#define QUERY_EVERY_MS 50

enum save_phase {
	SAVE_OPENING,	/* creating the file; the guest runs */
	SAVE_PREPARING, /* configuring QEMU, and pausing the guest */
	SAVE_COPYING,
	SAVE_QUERYING,	/* the stream has ended: waiting for QEMU to report it as complete */
	SAVE_FINISHING, /* END, sync, reading back */
	SAVE_SAVED,	/* waiting for the cluster's decision */
	SAVE_UNDOING,	/* failed: until QEMU has cancelled its migration */
	SAVE_FAILED,
	SAVE_LOST, /* begun by a previous agent: waiting for the cluster's decision */
};

struct save {
	enum save_phase phase;
	Gantry__SavedImage *image;
	struct image_io *io;
	int step;
	uint64_t began_ms, moved, moved_at_ms, requested_at_ms, file_bytes;
	struct err err;
};

/* ---- cancelling ---- */

static void domain_save_failed(struct domain *d, const struct err *err)
{
	struct save *s = d->save;

	if (s->phase >= SAVE_SAVED)
		return;
	s->err = *err;
	image_io_free(s->io);
	s->io = NULL;
	log_error("domain %s: task %" PRIu64 ": it could not be saved in %s: %s", d->name, s->image->task_id,
		  s->image->place, err->text);
	if (s->phase == SAVE_OPENING) {
		s->phase = SAVE_FAILED;
		d->status_at_ms = 0;
		domain_handle_event(d, (struct life_event){.kind = LIFE_SAVE_MISSED}, NULL);
	} else {
		s->phase = SAVE_UNDOING;
	}
	host_schedule_reconcile(d->host);
}

static bool is_final_migration_status(const char *status)
{
	static const char *const ended[] = {"none", "completed", "failed", "cancelled"};

	for (size_t i = 0; i < ARRAY_SIZE(ended); i++)
		if (strcmp(status, ended[i]) == 0)
			return true;
	return false;
}

/* The guest may resume only after QEMU has stopped sending it. */
static void domain_save_on_cancel_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *status = rc == 0 ? json_string_value(json_object_get(ret, "status")) : NULL;

	if (d->save->phase != SAVE_UNDOING || rc < 0)
		return;
	if (!status || is_final_migration_status(status)) {
		d->save->phase = SAVE_FAILED;
		domain_handle_event(d, (struct life_event){.kind = LIFE_SAVE_OVER}, NULL);
	} else if (strcmp(status, "cancelling") != 0) {
		domain_job_send_qmp(d, JOB_SAVE, "migrate_cancel", NULL, NULL);
	}
}

/* ---- the stream ---- */

static void domain_save_on_migrate_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *status = rc == 0 ? json_string_value(json_object_get(ret, "status")) : NULL, *why;
	struct err failure;

	if (d->save->phase != SAVE_QUERYING || !status || !is_final_migration_status(status))
		return;
	if (strcmp(status, "completed") == 0) {
		d->save->phase = SAVE_FINISHING;
		fault_point("save.finish");
		image_io_finish_save_file(d->save->io);
		return;
	}
	why = json_string_value(json_object_get(ret, "error-desc"));
	err_set(&failure, EIO, "QEMU's stream ended early (%s)%s%s", status, why ? ": " : "", why ? why : "");
	domain_save_failed(d, &failure);
}

static void domain_save_begin_stream(struct domain *d);

static void domain_save_on_image_io(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct save *s = d->save;

	host_schedule_reconcile(d->host);
	if (rc < 0) {
		domain_save_failed(d, err);
		return;
	}
	switch (s->phase) {
	case SAVE_OPENING:
		s->phase = SAVE_PREPARING;
		domain_save_begin_stream(d);
		return;
	case SAVE_COPYING:
		s->phase = SAVE_QUERYING;
		return;
	case SAVE_FINISHING:
		s->phase = SAVE_SAVED;
		s->file_bytes = image_io_save_file_size(s->io);
		image_io_free(s->io);
		s->io = NULL;
		log_notice("domain %s: task %" PRIu64 ": it is saved in %s", d->name, s->image->task_id,
			   s->image->place);
		fault_point("save.saved");
		return;
	default:
		return;
	}
}

static void domain_save_on_qmp_step(void *data, int rc, json_t *ret, const struct err *err);

/* The socket is created last: from then on QEMU holds one end, and the thread the other. */
static int domain_save_connect_stream(struct domain *d, struct err *err)
{
	int fd = domain_image_pass_socket_to_qemu(d, JOB_SAVE, SAVE_FD, domain_save_on_qmp_step, err);

	if (fd < 0)
		return fd;
	image_io_write_save_file(d->save->io, fd);
	return 0;
}

enum { STEP_CAPABILITIES, STEP_PARAMETERS, STEP_STOP, STEP_DISKS, STEP_FD, STEP_MIGRATE };

static void domain_save_send_qmp_step(struct domain *d)
{
	struct save *s = d->save;
	struct err err = {0};
	int rc = 0;

	switch (s->step) {
	case STEP_CAPABILITIES:
		rc = domain_job_send_qmp(d, JOB_SAVE, "migrate-set-capabilities", qemu_migration_capabilities(0),
					 domain_save_on_qmp_step);
		break;
	case STEP_PARAMETERS:
		rc = domain_job_send_qmp(
			d, JOB_SAVE, "migrate-set-parameters",
			json_pack("{s:I}", "max-bandwidth", (json_int_t)QEMU_MIGRATION_UNLIMITED_BYTES_PER_S),
			domain_save_on_qmp_step);
		break;
	case STEP_STOP:
		rc = domain_job_send_qmp(d, JOB_SAVE, "stop", NULL, domain_save_on_qmp_step);
		break;
	case STEP_DISKS:
		/* Recorded now, because QEMU releases its disks at the end of its stream. Operations on them before
		 * that have no effect. */
		rc = domain_snapshot_take(d, JOB_SAVE, s->image->tag, domain_save_on_qmp_step);
		break;
	case STEP_FD:
		s->phase = SAVE_COPYING;
		rc = domain_save_connect_stream(d, &err);
		break;
	case STEP_MIGRATE:
		rc = domain_job_send_qmp(d, JOB_SAVE, "migrate", json_pack("{s:s}", "uri", "fd:" SAVE_FD),
					 domain_save_on_qmp_step);
		break;
	default:
		fault_point("save.copy");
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

	if (d->save->phase != SAVE_PREPARING && d->save->phase != SAVE_COPYING)
		return;
	if (rc < 0) {
		domain_save_failed(d, err);
		return;
	}
	d->save->step++;
	if (d->save->step == STEP_DISKS && d->save->image->tag[0] == '\0')
		d->save->step++;
	domain_save_send_qmp_step(d);
}

static void domain_save_begin_stream(struct domain *d)
{
	d->save->step = STEP_CAPABILITIES;
	domain_save_send_qmp_step(d);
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
	domain_handle_event(d, (struct life_event){.kind = LIFE_SAVES}, NULL);
	if (domain_save_marker_exists(d, image)) {
		err_set(&s->err, EINTR, "the agent of %s was restarted during the save", d->host->conf.name);
		s->phase = SAVE_LOST;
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

static void domain_save_query_status(struct domain *d)
{
	uint64_t now = host_now_ms(d->host);
	struct save *s = d->save;

	if ((s->phase != SAVE_QUERYING && s->phase != SAVE_UNDOING) || domain_job_has_pending_call(d, JOB_SAVE) ||
	    d->life.actual != ACTUAL_SAVING || now - s->requested_at_ms < QUERY_EVERY_MS)
		return;
	s->requested_at_ms = now;
	domain_job_send_qmp(d, JOB_SAVE, "query-migrate", NULL,
			    s->phase == SAVE_QUERYING ? domain_save_on_migrate_status : domain_save_on_cancel_status);
}

/* The cluster has decided, or no longer wants the image. */
static void domain_save_end(struct domain *d)
{
	struct err err;

	if (d->save->phase < SAVE_SAVED) {
		err_set(&err, ECANCELED, "it was cancelled");
		domain_save_failed(d, &err);
	}
	if (d->save->phase == SAVE_UNDOING && d->life.actual == ACTUAL_SAVING)
		return;
	domain_handle_event(d, (struct life_event){.kind = LIFE_SAVE_OVER}, NULL);
	image_io_free(d->save->io);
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
	domain_save_query_status(d);
}

void domain_save_qemu_died(struct domain *d)
{
	struct save *s = d->save;

	if (!s || s->phase == SAVE_SAVED || s->phase == SAVE_FINISHING)
		return;
	if (s->phase < SAVE_SAVED)
		err_set(&s->err, EIO, "its QEMU ended");
	image_io_free(s->io);
	s->io = NULL;
	s->phase = SAVE_FAILED;
}

/* ---- reports ---- */

static void report_domain_save_status(const struct domain *d, Gantry__AgentReport *report, bool changing)
{
	const struct save *s = d->save;
	Gantry__ImageReport *r = PB_NEW(Gantry__ImageReport, gantry__image_report__init);

	r->task_id = s->image->task_id;
	r->saved = s->phase == SAVE_SAVED;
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

const struct domain_part domain_save_part = {.reconcile = reconcile_domain_save};
