#include "storage/backup/program/job.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/base/write_all.h"
#include "lib/rpc/backup_program.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"

static atomic_bool cancelled;
static atomic_uint_fast64_t rest_until_ns;
static void (*on_tick)(void), (*on_end)(void);

static int validate_job_backup_field(const Gantry__BackupJob *job, struct err *err)
{
	const Gantry__Backup *b = job->backup;
	bool all = job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_LIST ||
		   job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_VERIFY;

	if (!b)
		return all ? 0 : err_set(err, EINVAL, "the job names no backup");
	if (!uuid_is_valid(b->domain_uuid))
		return err_set(err, EINVAL, "the job's backup has no valid uuid of a domain");
	if (!b->time_ms && !all)
		return err_set(err, EINVAL, "the job's backup has no time");
	return 0;
}

static int validate_backup_job_sources(const Gantry__BackupJob *job, struct err *err)
{
	if (job->n_sources != job->backup->n_disks || job->n_sources > LIMIT_DOMAIN_DISKS)
		return err_set(err, EINVAL, "the job has %zu disks and %zu exports of disks; at most %d are possible",
			       job->backup->n_disks, job->n_sources, LIMIT_DOMAIN_DISKS);
	for (size_t i = 0; i < job->n_sources; i++) {
		const Gantry__BackupSource *s = job->sources[i];

		if ((!s->socket[0] && !s->volume) || strlen(s->socket) >= sizeof(((struct sockaddr_un *)0)->sun_path))
			return err_set(err, EINVAL, "disk %s: the path of its socket is empty or too long",
				       job->backup->disks[i]->vdev);
		if (strlen(s->export) > LIMIT_NBD_NAME_CHARS || strlen(s->dirty_bitmap) > LIMIT_NBD_NAME_CHARS)
			return err_set(err, EINVAL, "disk %s: its export or its bitmap has more than %d characters",
				       job->backup->disks[i]->vdev, LIMIT_NBD_NAME_CHARS);
	}
	return 0;
}

static int validate_replication_job(const Gantry__BackupJob *job, struct err *err)
{
	if (job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_SEND)
		return validate_job_backup_field(job, err) ?: validate_backup_job_sources(job, err);
	if (job->verb != GANTRY__BACKUP_VERB__BACKUP_VERB_RECEIVE &&
	    job->verb != GANTRY__BACKUP_VERB__BACKUP_VERB_FINISH)
		return err_set(err, EINVAL, "operation %d is none of an asynchronous replica", job->verb);
	if (job->round->directory[0] != '/' || job->round->n_volumes > LIMIT_DOMAIN_DISKS)
		return err_set(err, EINVAL, "the job has no directory, or more than %d volumes", LIMIT_DOMAIN_DISKS);
	return 0;
}

static int validate_backup_job(const Gantry__BackupJob *job, struct err *err)
{
	int rc = 0;

	if (job->round)
		return validate_replication_job(job, err);
	if (!job->repository)
		return err_set(err, EINVAL, "the job names no repository");
	if (strlen(job->run) > LIMIT_NAME_CHARS)
		return err_set(err, EINVAL, "the name of the run has more than %d characters", LIMIT_NAME_CHARS);
	switch (job->verb) {
	case GANTRY__BACKUP_VERB__BACKUP_VERB_PROBE:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_GC:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_RECOVER:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_CHANGE_KEY:
		return 0;
	case GANTRY__BACKUP_VERB__BACKUP_VERB_LIST:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_DELETE:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_VERIFY:
		return validate_job_backup_field(job, err);
	case GANTRY__BACKUP_VERB__BACKUP_VERB_CREATE:
		rc = validate_job_backup_field(job, err);
		return rc ?: validate_backup_job_sources(job, err);
	case GANTRY__BACKUP_VERB__BACKUP_VERB_FILES:
	case GANTRY__BACKUP_VERB__BACKUP_VERB_WRITE:
		if (job->path[0] && job->path[0] != '/')
			return err_set(err, EINVAL, "the path of a file begins with '/'");
		return validate_job_backup_field(job, err);
	case GANTRY__BACKUP_VERB__BACKUP_VERB_SYNC:
		return job->into ? 0 : err_set(err, EINVAL, "the job names no repository to sync to");
	case GANTRY__BACKUP_VERB__BACKUP_VERB_SERVE:
		if (!job->socket[0] || strlen(job->socket) >= sizeof(((struct sockaddr_un *)0)->sun_path))
			return err_set(err, EINVAL, "the path of the socket is empty or too long");
		return validate_job_backup_field(job, err);
	default:
		return err_set(err, EINVAL,
			       "no such operation (%d): upgrade the older of gantry-agent and gantry-backup",
			       job->verb);
	}
}

int job_read_backup_request(int fd, Gantry__BackupJob **ret, struct err *err)
{
	struct frame_parser parser;
	struct frame frame;
	Gantry__BackupJob *job = NULL;
	ssize_t n = 1;
	int rc;

	frame_parser_init(&parser, LIMIT_FRAME_BYTES, 1u << FRAME_BACKUP);
	while ((rc = frame_parser_next(&parser, &frame, err)) == 0) {
		n = read(fd, frame_parser_reserve_buffer(&parser, LIMIT_RPC_READ_BYTES), LIMIT_RPC_READ_BYTES);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			break;
		frame_parser_commit_bytes(&parser, (size_t)n);
	}
	if (rc == 0)
		rc = err_set(err, n < 0 ? errno : EPROTO, "the job is incomplete; gantry-agent starts this program");
	if (rc > 0) {
		job = frame.kind == FRAME_BACKUP ? pb_unpack(&gantry__backup_job__descriptor, frame.len, frame.payload)
						 : NULL;
		rc = job ? validate_backup_job(job, err) : err_set(err, EPROTO, "the job is not valid");
	}
	explicit_bzero(parser.in.data, parser.in.len);
	frame_parser_free(&parser);
	if (rc)
		gantry__backup_job__free_unpacked(job, NULL);
	else
		*ret = job;
	return rc;
}

/* Packs the message as a frame and writes it. */
static int write_backup_job_frame(int fd, const void *message)
{
	struct buf payload = {0}, out = {0};
	int rc;

	pb_pack(message, &payload);
	frame_append_to_buffer(&out, FRAME_BACKUP, payload.data, payload.len);
	rc = write_all(fd, out.data, out.len);
	explicit_bzero(payload.data, payload.len);
	explicit_bzero(out.data, out.len);
	buf_free(&payload);
	buf_free(&out);
	return rc;
}

int job_backup_request_to_memfd(const Gantry__BackupJob *job, struct err *err)
{
	_cleanup_close_ int fd = memfd_create("job", 0);
	int rc = fd < 0 ? -errno : write_backup_job_frame(fd, job);

	if (!rc && lseek(fd, 0, SEEK_SET) < 0)
		rc = -errno;
	if (rc)
		return err_set(err, -rc, "cannot pass the job on: %s", strerror(-rc));
	return TAKE_FD(fd);
}

void job_report_backup_progress(const Gantry__BackupStep *step)
{
	static pthread_mutex_t one = PTHREAD_MUTEX_INITIALIZER;

	pthread_mutex_lock(&one);
	write_backup_job_frame(STDOUT_FILENO, step);
	pthread_mutex_unlock(&one);
}

uint64_t job_backup_throttled_until_ns(void)
{
	return atomic_load(&rest_until_ns);
}

static void *watch_backup_stdin_thread(void *unused)
{
	struct pollfd in = {.fd = STDIN_FILENO, .events = POLLIN};
	uint8_t units;

	for (;;) {
		int n = poll(&in, 1, JOB_TICK_MS);

		if (n == 0 && on_tick)
			on_tick();
		if (n <= 0)
			continue;
		if (read(STDIN_FILENO, &units, 1) <= 0)
			break;
		atomic_store(&rest_until_ns, clock_monotonic_ns() + units * (BACKUP_THROTTLE_UNIT_MS * 1000000ull));
	}
	alarm(JOB_END_S);
	atomic_store(&cancelled, true);
	if (on_end)
		on_end();
	return NULL;
}

void job_watch_for_backup_cancel(void (*tick)(void), void (*ended)(void))
{
	pthread_t thread;

	on_tick = tick;
	on_end = ended;
	if (pthread_create(&thread, NULL, watch_backup_stdin_thread, NULL) != 0)
		abort();
	pthread_detach(thread);
}

bool job_backup_is_cancelled(void)
{
	return atomic_load(&cancelled);
}

void job_report_skipped_range(uint64_t offset, uint64_t len)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	step.skipped_offset = offset;
	step.skipped_bytes = len;
	job_report_backup_progress(&step);
}
