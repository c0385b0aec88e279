#include "lib/rpc/backup_program.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"

#define PROGRAM "gantry-backup"

struct backup_program {
	struct subprocess *process;
	struct frame_parser parser;
	Gantry__BackupStep *last;
	const struct backup_program_callbacks *callbacks;
	void *data;
	int rc; /* its output is invalid */
	struct err err;
};

static void handle_backup_helper_message(struct backup_program *p, Gantry__BackupStep *step)
{
	if (step->ended && !p->last) {
		p->last = step;
		return;
	}
	if (p->callbacks->on_step && !p->last)
		p->callbacks->on_step(p->data, step);
	gantry__backup_step__free_unpacked(step, NULL);
}

static void on_backup_program_output(void *data, const char *bytes, size_t len)
{
	struct backup_program *p = data;
	struct frame frame;
	int more = 0;

	if (p->rc < 0)
		return;
	frame_parser_feed(&p->parser, bytes, len);
	while (p->rc == 0 && (more = frame_parser_next(&p->parser, &frame, &p->err)) > 0) {
		Gantry__BackupStep *step = pb_unpack(&gantry__backup_step__descriptor, frame.len, frame.payload);
		if (step)
			handle_backup_helper_message(p, step);
		else
			p->rc = err_set(&p->err, EPROTO, "its answer cannot be read");
	}
	if (more < 0)
		p->rc = more;
	if (p->rc < 0)
		subprocess_cancel(p->process);
}

static void on_backup_program_exit(void *data, const struct subprocess_result *result)
{
	struct backup_program *p = data;
	int rc = p->rc < 0 ? err_prefix(&p->err, p->rc, PROGRAM) : 0;

	/* What it says about its failure is more than its exit status says. */
	if (rc == 0 && (!p->last || result->rc == -ECANCELED))
		rc = subprocess_check_exit(result, PROGRAM, &p->err);
	if (rc == 0 && !p->last)
		rc = err_set(&p->err, EPROTO, PROGRAM " ended without a result");
	if (rc == 0 && p->last->error[0] != '\0')
		rc = err_set_status(&p->err, EIO, p->last->status, "%s", p->last->error);
	p->callbacks->on_end(p->data, rc, rc == 0 ? p->last : NULL, &p->err);
	if (p->last)
		gantry__backup_step__free_unpacked(p->last, NULL);
	frame_parser_free(&p->parser);
	free(p);
}

int backup_program_start(uv_loop_t *loop, const Gantry__BackupJob *job,
			 const struct backup_program_callbacks *callbacks, void *data, struct backup_program **ret,
			 struct err *err)
{
	static const char *const argv[] = {PROGRAM, NULL};
	struct backup_program *p = mem_alloc(sizeof(*p));
	struct buf payload = {0}, frame = {0};
	int rc;

	p->callbacks = callbacks;
	p->data = data;
	frame_parser_init(&p->parser, LIMIT_FRAME_BYTES, 1u << FRAME_BACKUP);
	pb_pack(job, &payload);
	frame_append_to_buffer(&frame, FRAME_BACKUP, payload.data, payload.len);
	rc = subprocess_run(loop,
			    &(struct subprocess_options){.argv = argv,
							 .stdin_text = (const char *)frame.data,
							 .stdin_bytes = frame.len,
							 .stdin_stays = true,
							 .on_output = on_backup_program_output},
			    on_backup_program_exit, p, &p->process, err);
	/* Both have the keys of the repository. */
	explicit_bzero(payload.data, payload.len);
	explicit_bzero(frame.data, frame.len);
	buf_free(&payload);
	buf_free(&frame);
	if (rc < 0) {
		frame_parser_free(&p->parser);
		free(p);
		return rc;
	}
	*ret = p;
	return 0;
}

void backup_program_stop(struct backup_program *p)
{
	subprocess_stop_gracefully(p->process);
}

void backup_program_pause_output(struct backup_program *p, bool pause)
{
	subprocess_pause_output(p->process, pause);
}

void backup_program_throttle(struct backup_program *p, uint32_t ms)
{
	uint32_t units = (ms + BACKUP_THROTTLE_UNIT_MS - 1) / BACKUP_THROTTLE_UNIT_MS;

	subprocess_send_byte(p->process, units < UINT8_MAX ? (uint8_t)units : UINT8_MAX);
}
