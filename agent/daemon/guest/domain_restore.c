#include "agent/daemon/guest/domain_restore.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_launch.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/guest/domain_image.h"
#include "agent/daemon/guest/image_io.h"
#include "hypervisor/qemu/qemu_migration.h"
#include "lib/base/buf.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qmp.h"
#include "migrate/image.h"

#define RESTORE_FD "gantry-restore"
#define QUERY_EVERY_MS 50

enum restore_phase {
	RESTORE_PLANNED,
	RESTORE_OPENING,
	RESTORE_FEEDING,
	RESTORE_QUERYING, /* the file was valid to its end: waiting for QEMU to have it all */
	RESTORE_LOADED,	  /* waiting for the cluster to record that the image is used */
};

struct restore {
	enum restore_phase phase;
	Gantry__SavedImage *image;
	uint64_t task_id;
	struct image_io *io;
	uint64_t began_ms, moved, moved_at_ms, requested_at_ms;
};

static void clear_domain_restore_state(struct domain *d)
{
	if (!d->restore)
		return;
	image_io_free(d->restore->io);
	gantry__saved_image__free_unpacked(d->restore->image, NULL);
	free(d->restore);
	d->restore = NULL;
	domain_job_end(d, JOB_RESTORE);
}

void domain_restore_plan_from_save_file(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	clear_domain_restore_state(d);
	if (!d->life.run.from_image)
		return;
	d->restore = mem_alloc(sizeof(*d->restore));
	d->restore->image = pb_clone(goal->restore);
	d->restore->task_id = goal->restore_task;
}

/* An unavailable pool is tried again, as for any start; a damaged file is a final error. */
static void domain_fail_start_on_restore_error(struct domain *d, int rc, const struct err *err)
{
	struct err text = *err;

	if (d->life.actual != ACTUAL_STARTING)
		return;
	err_prefix(&text, rc, "image %s", d->restore->image->place);
	domain_start_failed(d, rc, &text);
}

static int domain_restore_check_image(const struct domain *d, const Gantry__ImageHeader *h, struct err *err)
{
	const Gantry__SavedImage *image = d->restore->image;

	if (strcmp(h->spec->uuid, d->uuid) != 0 || h->task_id != image->task_id || h->generation != image->generation)
		return err_set(err, EBADMSG, "the image was replaced: it is of domain '%s', saved by task %" PRIu64,
			       h->spec->name, h->task_id);
	return image_header_check_domain(h, d->spec, d->run, *image->tag, err);
}

static void domain_restore_on_qmp_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		domain_fail_start_on_restore_error(d, rc, err);
}

static int domain_restore_stream_image(struct domain *d, struct err *err)
{
	int fd = domain_image_pass_socket_to_qemu(d, JOB_RESTORE, RESTORE_FD, domain_restore_on_qmp_reply, NULL, err);
	int rc;

	if (fd < 0)
		return fd;
	/* QEMU handles one command after the other. */
	rc = domain_job_send_qmp(d, JOB_RESTORE, "migrate-set-capabilities", qemu_migration_capabilities(0),
				 domain_restore_on_qmp_reply);
	if (rc == 0)
		rc = domain_job_send_qmp(d, JOB_RESTORE, "migrate-incoming",
					 json_pack("{s:s}", "uri", "fd:" RESTORE_FD), domain_restore_on_qmp_reply);
	if (rc < 0) {
		close(fd);
		return err_set(err, -rc, "QEMU accepts no stream: %s", strerror(-rc));
	}
	d->restore->phase = RESTORE_FEEDING;
	d->reboot_requested = image_io_save_file_header(d->restore->io)->reboot_requested;
	image_io_stream_save_file_to_fd(d->restore->io, fd);
	return 0;
}

static void domain_restore_on_image_io(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct restore *r = d->restore;
	struct err local;

	host_schedule_reconcile(d->host);
	if (d->life.actual != ACTUAL_STARTING || !domain_has_qemu(d))
		return;
	if (rc == 0 && r->phase == RESTORE_OPENING) {
		err = &local;
		rc = domain_restore_check_image(d, image_io_save_file_header(r->io), &local);
		if (rc == 0)
			rc = domain_restore_stream_image(d, &local);
		fault_point("restore.feed");
	} else if (rc == 0) {
		r->phase = RESTORE_QUERYING;
	}
	/* A QEMU that reads no further is about to exit, and its log says why. */
	if (rc < 0 && rc != -EPIPE)
		domain_fail_start_on_restore_error(d, rc, err);
}

void domain_restore_begin(struct domain *d)
{
	struct restore *r = d->restore;
	const Gantry__Pool *pool =
		r->image->pool[0] != '\0' ? storage_find_pool(d->host->storage, r->image->pool) : NULL;
	struct err err;

	domain_job_begin(d, JOB_RESTORE);
	r->began_ms = r->moved_at_ms = host_now_ms(d->host);
	if (r->image->pool[0] != '\0' && !pool) {
		err_set(&err, ENOENT, "pool '%s' is not known on this host", r->image->pool);
		domain_fail_start_on_restore_error(d, -ENOENT, &err);
		return;
	}
	log_notice("domain %s: task %" PRIu64 " restores it from %s", d->name, r->task_id, r->image->place);
	r->phase = RESTORE_OPENING;
	r->io = image_io_new_for_save_file(d->host->loop, r->image, pool, domain_restore_on_image_io, d);
	image_io_open_save_file(r->io);
}

/* ---- once per pass ---- */

static void domain_restore_on_migrate_status(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	const char *status = rc == 0 ? json_string_value(json_object_get(ret, "status")) : NULL;

	if (d->restore->phase != RESTORE_QUERYING || !status || strcmp(status, "completed") != 0)
		return;
	d->restore->phase = RESTORE_LOADED;
	fault_point("restore.loaded");
}

static void domain_restore_check_stall(struct domain *d)
{
	struct restore *r = d->restore;
	uint64_t now = host_now_ms(d->host), moved = r->io ? image_io_bytes_done(r->io) : 0;
	struct err err;

	if (moved != r->moved) {
		r->moved = moved;
		r->moved_at_ms = now;
	} else if (now - r->moved_at_ms >= LIMIT_IMAGE_SILENT_MS) {
		err_set(&err, ETIME, "no data could be read for %d s: check the storage of the saved image",
			LIMIT_IMAGE_SILENT_MS / 1000);
		domain_fail_start_on_restore_error(d, -ETIME, &err);
	}
}

/* Resumes the guest, and gives up a restore that makes no progress. */
static void reconcile_saved_image_restore(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	struct restore *r = d->restore;
	const Gantry__SavedImage *image = goal && goal->generation == d->life.generation ? goal->restore : NULL;
	uint64_t now = host_now_ms(d->host);

	if (!r || r->phase == RESTORE_PLANNED || d->life.actual != ACTUAL_STARTING)
		return;
	if (!image) {
		domain_terminate(d, END_STOPPED, "its restore was cancelled");
	} else if (r->phase != RESTORE_LOADED) {
		domain_restore_check_stall(d);
		if (r->phase == RESTORE_QUERYING && !domain_job_has_pending_call(d, JOB_RESTORE) &&
		    now - r->requested_at_ms >= QUERY_EVERY_MS) {
			r->requested_at_ms = now;
			domain_job_send_qmp(d, JOB_RESTORE, "query-migrate", NULL, domain_restore_on_migrate_status);
		}
	} else if (image->used_generation == d->life.generation) {
		/* A restarted agent resumes the guest too, instead of booting it. */
		d->life.stage = RECORD_RUNNING;
		domain_record_try_write_state_file(d);
		fault_point("restore.used");
		clear_domain_restore_state(d);
		domain_handle_event(d, (struct life_event){.kind = LIFE_RESTORED}, NULL);
	}
}

void domain_restore_report(const struct domain *d, Gantry__AgentReport *report, bool changing)
{
	const struct restore *r = d->restore;
	Gantry__ImageReport *image_report;

	if (!r || r->phase == RESTORE_PLANNED)
		return;
	image_report = PB_NEW(Gantry__ImageReport, gantry__image_report__init);
	image_report->task_id = r->task_id;
	image_report->loaded = r->phase == RESTORE_LOADED;
	if (changing && r->io)
		image_report->progress = domain_image_transfer_progress(d, r->task_id, image_io_bytes_done(r->io),
									r->began_ms, "restoring");
	PB_APPEND(report, images, image_report);
}

const struct domain_part domain_restore_part = {.reconcile = reconcile_saved_image_restore,
						.forget = clear_domain_restore_state};
