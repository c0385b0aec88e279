#include "agent/daemon/host/image_task.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/guest/image_io.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define REMOVE_AGAIN_MS 5000
#define REPORT_EVERY_MS 200

/* ---- deleting ---- */

struct image_removal {
	struct image_removal *next;
	struct agent *agent;
	Gantry__SavedImage *image;
	struct image_io *io; /* NULL: no deletion in progress */
	bool gone;
	char *error; /* of the last attempt */
	uint64_t again_ms;
};

static void on_saved_image_removed(void *data, int rc, const struct err *err)
{
	struct image_removal *r = data;

	image_io_free(r->io);
	r->io = NULL;
	r->gone = rc == 0;
	r->again_ms = host_now_ms(&r->agent->host) + REMOVE_AGAIN_MS;
	free(r->error);
	r->error = rc < 0 ? str_printf("image %s cannot be deleted: %s", r->image->place, err->text) : NULL;
	host_schedule_reconcile(&r->agent->host);
}

static void remove_saved_image(struct image_removal *r)
{
	const Gantry__Pool *pool =
		r->image->pool[0] != '\0' ? storage_find_pool(r->agent->host.storage, r->image->pool) : NULL;

	if (r->gone || r->io || host_now_ms(&r->agent->host) < r->again_ms)
		return;
	/* A pool that was removed from the cluster has no images any more. */
	if (r->image->pool[0] != '\0' && !pool) {
		r->gone = true;
		return;
	}
	r->io = image_io_new_for_save_file(r->agent->host.loop, r->image, pool, on_saved_image_removed, r);
	image_io_remove_save_file(r->io);
}

static bool is_removal_of_saved_image(const struct image_removal *r, const Gantry__SavedImage *image)
{
	return r->image->task_id == image->task_id && strcmp(r->image->place, image->place) == 0;
}

static void prune_saved_image_removals(struct agent *a)
{
	for (struct image_removal **p = &a->removals; *p;) {
		struct image_removal *r = *p;
		bool wanted = false;
		for (size_t i = 0; i < a->host.goals->n_images_to_remove; i++)
			wanted |= is_removal_of_saved_image(r, a->host.goals->images_to_remove[i]);
		if (wanted || r->io) {
			p = &r->next;
			continue;
		}
		*p = r->next;
		gantry__saved_image__free_unpacked(r->image, NULL);
		free(r->error);
		free(r);
	}
}

/* A save of this host that still writes the file has to end first. */
static bool is_saved_image_being_written(const struct agent *a, const Gantry__SavedImage *image)
{
	for (const struct domain *d = a->host.domains; d; d = d->next)
		if (d->save && strcmp(d->uuid, image->domain_uuid) == 0)
			return true;
	return false;
}

void image_task_delete_saved_images(struct agent *a)
{
	const char *error = NULL;

	if (!a->host.goals)
		return;
	prune_saved_image_removals(a);
	for (size_t i = 0; i < a->host.goals->n_images_to_remove; i++) {
		const Gantry__SavedImage *image = a->host.goals->images_to_remove[i];
		struct image_removal *r = a->removals;
		while (r && !is_removal_of_saved_image(r, image))
			r = r->next;
		if (!r) {
			r = mem_alloc(sizeof(*r));
			r->agent = a;
			r->image = pb_clone(image);
			r->next = a->removals;
			a->removals = r;
		}
		if (!is_saved_image_being_written(a, image))
			remove_saved_image(r);
		error = error ?: r->error;
	}
	host_condition_set(&a->host, CONDITION(HOST_IMAGE_REMOVAL_FAILING), error);
}

void image_task_report_deleted_saves(const struct agent *a, Gantry__AgentReport *report)
{
	for (const struct image_removal *r = a->removals; r; r = r->next) {
		if (!r->gone)
			continue;
		Gantry__ImageReport *entry = PB_NEW(Gantry__ImageReport, gantry__image_report__init);
		entry->task_id = r->image->task_id;
		entry->gone = true;
		pb_set_string(&entry->place, r->image->place);
		PB_APPEND(report, images, entry);
	}
}

/* ---- reading an image ---- */

struct image_query {
	struct client *client;
	struct image_io *io;
	uv_timer_t timer;
	bool whole, opened;
};

static void send_saved_image_read_progress(const struct image_query *q, bool ended)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__ImageIs is = GANTRY__IMAGE_IS__INIT;

	is.header = (Gantry__ImageHeader *)image_io_save_file_header(q->io);
	is.file_bytes = image_io_save_file_size(q->io);
	is.memory_bytes = image_io_bytes_done(q->io);
	is.chunks = image_io_chunks_done(q->io);
	is.ended = ended;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_IMAGE_IS;
	message.image_is = &is;
	client_send(q->client, &message);
}

static void on_saved_image_read_tick(uv_timer_t *timer)
{
	const struct image_query *q = timer->data;

	if (q->opened)
		send_saved_image_read_progress(q, false);
}

static void on_saved_image_timer_closed(uv_handle_t *handle)
{
	free(handle->data);
}

void image_task_end_save_file_query(struct client *c)
{
	struct image_query *q = c->query;

	if (!q)
		return;
	c->query = NULL;
	agent_containing_host(c->host)->n_queries--;
	image_io_free(q->io);
	uv_close((uv_handle_t *)&q->timer, on_saved_image_timer_closed);
}

static void on_saved_image_read(void *data, int rc, const struct err *err)
{
	struct image_query *q = data;

	if (rc == 0 && q->whole && !q->opened) {
		q->opened = true;
		image_io_stream_save_file_to_fd(q->io, -1);
		return;
	}
	if (rc == 0)
		send_saved_image_read_progress(q, true);
	else
		client_send_error(q->client, (Gantry__Status)err_exit_status(err, rc), err->text);
	image_task_end_save_file_query(q->client);
}

int image_task_inspect_saved_image(struct client *c, const Gantry__ImageRead *request, struct err *err)
{
	const Gantry__SavedImage *image = request->image;
	const Gantry__Pool *pool =
		image && image->pool[0] != '\0' ? storage_find_pool(c->host->storage, image->pool) : NULL;
	struct image_query *q;

	if (!image || (image->pool[0] != '\0' ? image->name[0] == '\0' : image->path[0] != '/'))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "an image is POOL/NAME or an absolute path");
	if (image->pool[0] != '\0' && !pool)
		return err_set(err, ENOENT, "pool '%s' is not known on host '%s'", image->pool, c->host->conf.name);
	if (c->query || agent_containing_host(c->host)->n_queries >= LIMIT_IMAGE_READS)
		return err_set(err, EBUSY, "host '%s' reads %u images already: try again later", c->host->conf.name,
			       agent_containing_host(c->host)->n_queries);
	q = c->query = mem_alloc(sizeof(*q));
	agent_containing_host(c->host)->n_queries++;
	q->client = c;
	q->whole = request->whole;
	uv_timer_init(c->host->loop, &q->timer);
	q->timer.data = q;
	uv_timer_start(&q->timer, on_saved_image_read_tick, REPORT_EVERY_MS, REPORT_EVERY_MS);
	q->io = image_io_new_for_save_file(c->host->loop, image, pool, on_saved_image_read, q);
	image_io_open_save_file(q->io);
	return 0;
}
