#include "agent/daemon/host/volume_export.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"
#include "storage/export/export_protocol.h"
#include "storage/volume.h"

struct volume_export {
	struct host *host;
	const Gantry__VolumeGoal *goal;
	struct subprocess *helper; /* NULL: it has ended */
	struct buf line;
	Gantry__Volume *disks[LIMIT_OVA_DISKS]; /* each with its file of the helper */
	size_t n_disks, converted;
	bool converting, published;
	unsigned packed_percent;
	int rc;
	struct err err;
	storage_cb cb;
	void *data;
};

static char *export_receipt_path(uint64_t task_id)
{
	return str_printf(PATH_RUN "/export-%" PRIu64, task_id);
}

void volume_export_forget(uint64_t task_id)
{
	_cleanup_free_ char *receipt = export_receipt_path(task_id);

	unlink(receipt);
}

/* The first reason counts. */
static void stop_export(struct volume_export *e, int rc, const struct err *err)
{
	if (e->rc == 0) {
		e->rc = rc;
		e->err = *err;
	}
	if (e->converting)
		volume_cancel_copy(e->disks[e->converted]);
	else if (e->helper) /* not earlier: qemu-img finds its file by the helper's process ID */
		subprocess_stop_gracefully(e->helper);
}

void volume_export_cancel(struct volume_export *e)
{
	stop_export(e, -ECANCELED, &(struct err){.text = "it was cancelled"});
}

static void finish_export_if_idle(struct volume_export *e)
{
	if (e->helper || e->converting)
		return;
	e->cb(e->data, e->published ? 0 : e->rc, &e->err);
	for (size_t i = 0; i < e->n_disks; i++)
		gantry__volume__free_unpacked(e->disks[i], NULL);
	buf_free(&e->line);
	free(e);
}

static void convert_next_disk(struct volume_export *e);

static void on_disk_converted(void *data, int rc, const struct err *err)
{
	struct volume_export *e = data;

	e->converting = false;
	fault_point("volume.export.converted");
	if (rc < 0 || e->rc < 0)
		stop_export(e, rc, err);
	else if (++e->converted < e->n_disks)
		convert_next_disk(e);
	else
		subprocess_send_byte(e->helper, '\n');
	finish_export_if_idle(e);
}

static void convert_next_disk(struct volume_export *e)
{
	struct err err;
	int rc = storage_volume_run_op(e->host->storage, volume_import_or_export_file, e->disks[e->converted],
				       on_disk_converted, e, &err);

	e->converting = rc == 0;
	if (rc < 0)
		stop_export(e, rc, &err);
}

/* text: "PATH NAME". */
static void add_exported_disk(struct volume_export *e, char *text)
{
	const Gantry__VolumeGoal *g = e->goal;
	Gantry__Volume v = *(e->n_disks ? g->other_disks[e->n_disks - 1]->volume : g->volume);
	Gantry__ImageFile file = *g->volume->file;

	file.path = strsep(&text, " ");
	file.name = text;
	if (g->exported) {
		file.format = (char *)"vmdk";
		file.compress = true;
	}
	v.file = &file;
	e->disks[e->n_disks++] = pb_clone(&v);
	if (e->n_disks > g->n_other_disks && e->rc == 0)
		convert_next_disk(e);
}

static void handle_export_helper_line(struct volume_export *e, char *line)
{
	if (strncmp(line, EXPORT_DISK, strlen(EXPORT_DISK)) == 0)
		add_exported_disk(e, line + strlen(EXPORT_DISK));
	else if (strncmp(line, EXPORT_PACKED, strlen(EXPORT_PACKED)) == 0)
		e->packed_percent = (unsigned)atoi(line + strlen(EXPORT_PACKED));
	else if (strcmp(line, EXPORT_FULL) == 0)
		err_prefix(&e->err, e->rc, "no space is left for the file: free some, or choose another place");
	else
		e->published = strcmp(line, EXPORT_DONE) == 0;
}

static void on_export_helper_output(void *data, const char *text, size_t len)
{
	struct volume_export *e = data;

	for (size_t i = 0; i < len; i++) {
		if (text[i] != '\n') {
			buf_append(&e->line, text + i, 1);
			continue;
		}
		handle_export_helper_line(e, (char *)buf_str(&e->line));
		e->line.len = 0;
	}
}

static void on_export_helper_exit(void *data, const struct subprocess_result *result)
{
	struct subprocess_result without_output = *result;
	struct err err = {.text = EXPORT_PROGRAM " gave no result"};
	struct volume_export *e = data;

	e->helper = NULL;
	without_output.out = "";
	stop_export(e, subprocess_check_exit(&without_output, EXPORT_PROGRAM, &err) ?: -EPROTO, &err);
	finish_export_if_idle(e);
}

int volume_export_start(struct host *h, const Gantry__VolumeGoal *goal, storage_cb cb, void *data,
			struct volume_export **ret, struct err *err)
{
	_cleanup_free_ char *bytes = str_printf("%zu", gantry__volume_goal__get_packed_size(goal)),
			    *receipt = export_receipt_path(goal->volume->task_id);
	const char *const argv[] = {EXPORT_PROGRAM, bytes, receipt, NULL};
	struct subprocess_options options = {.argv = argv, .stdin_stays = true, .on_output = on_export_helper_output};
	_cleanup_free_ struct volume_export *e = mem_alloc(sizeof(*e));
	struct buf packed = {0};
	int rc;

	*e = (struct volume_export){.host = h, .goal = goal, .cb = cb, .data = data};
	pb_pack(goal, &packed);
	options.stdin_text = (const char *)packed.data;
	options.stdin_bytes = packed.len;
	rc = subprocess_run(h->loop, &options, on_export_helper_exit, e, &e->helper, err);
	buf_free(&packed);
	if (rc == 0)
		*ret = TAKE_PTR(e);
	return rc;
}

void volume_export_progress(const struct volume_export *e, Gantry__MigrationProgress *p)
{
	for (size_t i = 0; i < e->n_disks; i++) {
		p->total_bytes += e->disks[i]->size_bytes;
		p->transferred_bytes += i < e->converted ? e->disks[i]->size_bytes : e->disks[i]->done_bytes;
	}
	if (e->packed_percent)
		p->transferred_bytes = p->total_bytes / 100 * e->packed_percent;
	p->remaining_bytes = p->total_bytes - p->transferred_bytes;
	pb_set_string(&p->note, e->packed_percent ? "packed" : "copied");
}
