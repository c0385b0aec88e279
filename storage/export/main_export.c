/* gantry-export: see export_protocol.h. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/agent.pb-c.h"
#include "storage/export/export_file.h"
#include "storage/export/export_protocol.h"
#include "storage/export/ova_write.h"

#define FULL_BYTES (1u << 20)

static int fail_cancelled_export(struct err *err)
{
	return err_set(err, ECANCELED, "it was cancelled");
}

static int report_packing_progress(unsigned percent, struct err *err)
{
	static unsigned reported;

	if (percent != reported)
		printf(EXPORT_PACKED "%u\n", reported = percent);
	return poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 0) > 0 ? fail_cancelled_export(err) : 0;
}

static void request_disk_image(int fd, const char *name)
{
	printf(EXPORT_DISK "/proc/%d/fd/%d %.*s\n", (int)getpid(), fd, (int)strcspn(name, "\n"), name);
}

/* qemu-img does not always say that the disk is full (findings/qemu-img-vmdk-hides-full-disk.sh). */
static int wait_for_disk_images(const struct export_file *f, struct err *err)
{
	struct statvfs fs;

	if (getchar() != EOF)
		return 0;
	if (fstatvfs(f->fd, &fs) == 0 && fs.f_blocks && fs.f_bavail * fs.f_frsize < FULL_BYTES)
		puts(EXPORT_FULL);
	return fail_cancelled_export(err);
}

static int write_exported_data(const Gantry__VolumeGoal *goal, const struct export_file *f, struct err *err)
{
	const size_t n = goal->n_other_disks + 1;
	int disks[LIMIT_OVA_DISKS];

	if (!goal->exported) {
		request_disk_image(f->fd, *f->target->name ? f->target->name : basename(f->target->path));
		return wait_for_disk_images(f, err);
	}
	for (size_t i = 0; i < n; i++) {
		_cleanup_free_ char *name = ova_disk_file_name(goal->exported, i);
		int rc = export_file_open_scratch(f, &disks[i], err);

		if (rc < 0)
			return rc;
		request_disk_image(disks[i], name);
	}
	return wait_for_disk_images(f, err)
		       ?: ova_write_domain(f->fd, goal->exported, disks, n, report_packing_progress, err);
}

static int run_export(const Gantry__VolumeGoal *goal, const char *receipt, struct err *err)
{
	struct export_file f;
	int rc;

	if (export_file_is_published(goal->volume->file, receipt))
		return 0;
	rc = export_file_open(&f, goal->volume->file, err);
	rc = rc ?: write_exported_data(goal, &f, err);
	rc = rc ?: export_file_publish(&f, receipt, err);
	export_file_close(&f);
	return rc;
}

static Gantry__VolumeGoal *read_export_goal(size_t len)
{
	_cleanup_free_ uint8_t *packed = len && len <= LIMIT_FRAME_BYTES ? mem_alloc(len) : NULL;

	return packed && fread(packed, len, 1, stdin) == 1 ? gantry__volume_goal__unpack(NULL, len, packed) : NULL;
}

int main(int argc, char **argv)
{
	Gantry__VolumeGoal *goal = argc == 3 ? read_export_goal(strtoul(argv[1], NULL, 10)) : NULL;
	struct err err;
	int rc;

	signal(SIGPIPE, SIG_IGN);
	setlinebuf(stdout);
	if (goal && goal->volume && goal->volume->file && goal->n_other_disks < LIMIT_OVA_DISKS)
		rc = run_export(goal, argv[2], &err);
	else
		rc = err_set(&err, EINVAL, EXPORT_PROGRAM " is started by gantry-agent; see 'clusterctl help export'");
	gantry__volume_goal__free_unpacked(goal, NULL);
	if (rc < 0)
		fprintf(stderr, "%s\n", err.text);
	else
		puts(EXPORT_DONE);
	return rc < 0;
}
