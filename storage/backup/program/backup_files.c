/* Reads single files out of a backup: nbdkit serves its disks, and guestfish reads their file systems. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storage/backup/program/guestfish.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/verbs.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"
#include "lib/rpc/frame.h"
#include "lib/pb/pb.h"

#define ARGV(...) ((const char *const[]){__VA_ARGS__, NULL})

struct server {
	pid_t pid;
	int in, out; /* its standard input and output */
	char *socket;
	char *device; /* in guestfish: "/dev/sda" */
	struct frame_parser parser;
};
struct files {
	const Gantry__BackupJob *job;
	Gantry__Backup *backup;
	char directory[32];
	struct server servers[LIMIT_DOMAIN_DISKS]; /* [i]: backup->disks[i] */
	size_t n;
	struct guestfish *fish;
};

/* ---- disks ---- */

/* Reads a step of a server. Returns NULL if there is none: in a blocking pipe when the server has ended. */
static Gantry__BackupStep *read_backup_nbd_server_status(struct server *s)
{
	struct frame frame;

	while (frame_parser_next(&s->parser, &frame, NULL) == 0) {
		ssize_t n = read(s->out, frame_parser_reserve_buffer(&s->parser, 4096), 4096);

		if (n <= 0)
			return NULL;
		frame_parser_commit_bytes(&s->parser, (size_t)n);
	}
	return pb_unpack(&gantry__backup_step__descriptor, frame.len, frame.payload);
}

struct server_args {
	const struct files *files;
	uint32_t disk;
	int in, out;
};

static int backup_nbd_server_main(void *data)
{
	const struct server_args *args = data;
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	Gantry__BackupJob job = *args->files->job;
	struct err err = {0};

	dup2(args->in, STDIN_FILENO);
	dup2(args->out, STDOUT_FILENO);
	job.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_SERVE;
	job.disk = args->disk;
	job.socket = args->files->servers[args->disk].socket;
	backup_serve_disk_with_nbdkit(&job, &err);
	step.ended = true;
	step.error = err.text;
	job_report_backup_progress(&step);
	return 1;
}

static int start_backup_nbd_server(struct files *f, uint32_t disk, struct err *err)
{
	struct server *s = &f->servers[disk];
	int in[2], out[2], rc = 0;
	Gantry__BackupStep *step;

	if (pipe2(in, O_CLOEXEC) < 0)
		return err_set(err, errno, "cannot start nbdkit: %s", strerror(errno));
	if (pipe2(out, O_CLOEXEC) < 0) {
		rc = err_set(err, errno, "cannot start nbdkit: %s", strerror(errno));
		close(in[0]);
		close(in[1]);
		return rc;
	}
	f->n = disk + 1;
	s->socket = str_printf("%s/%u", f->directory, disk);
	frame_parser_init(&s->parser, LIMIT_FRAME_BYTES, 1u << FRAME_BACKUP);
	s->in = in[1];
	s->out = out[0];
	s->pid = spawn_function_in_child(backup_nbd_server_main, &(struct server_args){f, disk, in[0], out[1]});
	close(in[0]);
	close(out[1]);
	step = read_backup_nbd_server_status(s);
	if (!step || !step->ready)
		rc = err_set(err, EIO, "%s", step && step->error[0] ? step->error : "nbdkit has ended");
	if (step)
		gantry__backup_step__free_unpacked(step, NULL);
	return rc;
}

/* They end their runs in the repository, and need some time for that. */
static void stop_backup_nbd_servers(struct files *f)
{
	for (size_t i = 0; i < f->n; i++)
		close(f->servers[i].in);
	for (size_t i = 0; i < f->n; i++) {
		struct server *s = &f->servers[i];

		if (s->pid > 0)
			spawn_wait(s->pid);
		close(s->out);
		frame_parser_free(&s->parser);
		unlink(s->socket);
		free(s->socket);
		free(s->device);
	}
}

/* guestfish only knows that a block could not be read: adds the reason, if a server has one. */
static int append_nbd_server_error(struct files *f, int rc, struct err *err)
{
	for (size_t i = 0; i < f->n && rc == -EIO; i++) {
		Gantry__BackupStep *step;

		fcntl(f->servers[i].out, F_SETFL, O_NONBLOCK);
		step = read_backup_nbd_server_status(&f->servers[i]);
		if (step && step->n_damage)
			return err_set(err, EBADMSG, "disk %s is damaged in the backup: %s", f->backup->disks[i]->vdev,
				       step->damage[0]);
		if (step)
			gantry__backup_step__free_unpacked(step, NULL);
	}
	return rc;
}

/* ---- file systems ---- */

/* Returns the next line without its end, or NULL after the last one. */
static char *next_guestfish_line(char **text)
{
	char *line;

	do
		line = strsep(text, "\n");
	while (line && !*line);
	return line;
}

static bool is_disk_or_its_partition(const char *name, const char *disk)
{
	size_t len = strlen(disk);

	return strncmp(name, disk, len) == 0 && strspn(name + len, "0123456789") == strlen(name + len);
}

/* "/dev/sda1" to "xvda1", "/dev/vg/root" to "vg/root". Owner: caller. */
static char *guest_device_to_fs_name(const struct files *f, const char *device)
{
	for (size_t i = 0; i < f->n; i++)
		if (is_disk_or_its_partition(device, f->servers[i].device))
			return str_printf("%s%s", f->backup->disks[i]->vdev, device + strlen(f->servers[i].device));
	return str_dup(strncmp(device, "/dev/", 5) == 0 ? device + 5 : device);
}

/* The reverse. Owner: caller. */
static char *guest_fs_name_to_device(const struct files *f, const char *name)
{
	for (size_t i = 0; i < f->n; i++)
		if (is_disk_or_its_partition(name, f->backup->disks[i]->vdev))
			return str_printf("%s%s", f->servers[i].device, name + strlen(f->backup->disks[i]->vdev));
	return strchr(name, ':') ? str_dup(name) : str_printf("/dev/%s", name); /* "btrfsvol:..." */
}

static int start_guestfish(struct files *f, struct err *err)
{
	struct buf out = {0};
	char *rest, *line;
	int rc = guestfish_start(f->directory, f->job->no_kvm, &f->fish, err);

	for (size_t i = 0; i < f->n && !rc; i++) {
		_cleanup_free_ char *server = str_printf("server:unix:%s", f->servers[i].socket);

		rc = guestfish_run(f->fish, ARGV("add", "", "protocol:nbd", server, "format:raw", "readonly:true"),
				   NULL, err);
	}
	rc = rc ?: guestfish_run(f->fish, ARGV("run"), NULL, err);
	rc = rc ?: guestfish_run(f->fish, ARGV("list-devices"), &out, err);
	rest = (char *)buf_str(&out);
	for (size_t i = 0; i < f->n && !rc; i++) {
		line = next_guestfish_line(&rest);
		f->servers[i].device = str_dup(line ? line : "?");
	}
	buf_free(&out);
	return rc;
}

static int list_guest_file_systems(struct files *f, Gantry__BackupStep *last, struct err *err)
{
	struct buf out = {0};
	int rc = guestfish_run(f->fish, ARGV("list-filesystems"), &out, err);
	char *rest = (char *)buf_str(&out), *line;

	while (!rc && (line = next_guestfish_line(&rest))) {
		char *type = strrchr(line, ':');
		Gantry__BackupFileSystem *one;

		if (!type || strcmp(type, ": swap") == 0 || strcmp(type, ": unknown") == 0)
			continue;
		*type = '\0';
		one = PB_NEW(Gantry__BackupFileSystem, gantry__backup_file_system__init);
		one->name = guest_device_to_fs_name(f, line);
		pb_set_string(&one->type, type + 2);
		PB_APPEND(last, file_systems, one);
	}
	buf_free(&out);
	return rc;
}

/* Mounts what the guest's /etc/fstab names. */
static int mount_guest_fstab(struct files *f, const char *root, struct err *err)
{
	struct buf out = {0};
	int rc = guestfish_run(f->fish, ARGV("inspect-get-mountpoints", root), &out, err);
	char *lines[LIMIT_DOMAIN_DISKS], *rest = (char *)buf_str(&out), *line;
	size_t n = 0;

	while (!rc && n < ARRAY_SIZE(lines) && (line = next_guestfish_line(&rest)))
		lines[n++] = line;
	/* "/: /dev/sda1", "/var: /dev/sda2": a shorter one first. */
	for (size_t len = 1; n > 0 && len < 4096 && !rc; len++)
		for (size_t i = 0; i < n && !rc; i++) {
			char *device = strstr(lines[i], ": ");

			if (!device || (size_t)(device - lines[i]) != len)
				continue;
			*device = '\0';
			rc = guestfish_run(f->fish, ARGV("mount-ro", device + 2, lines[i]), NULL, err);
			/* The guest runs without those, too. */
			if (len > 1 && rc == -EIO)
				rc = 0;
		}
	buf_free(&out);
	return rc;
}

static int mount_named_guest_fs(struct files *f, const char *name, struct err *err)
{
	_cleanup_free_ char *device = guest_fs_name_to_device(f, name);
	int rc = guestfish_run(f->fish, ARGV("mount-ro", device, "/"), NULL, err);

	return rc ? err_prefix(err, rc, "file system '%.100s'", name) : 0;
}

/* Without a name: the system that is on the disks, or their only file system. */
static int mount_default_guest_fs(struct files *f, struct err *err)
{
	Gantry__BackupStep found = GANTRY__BACKUP_STEP__INIT;
	struct buf roots = {0};
	int rc = guestfish_run(f->fish, ARGV("inspect-os"), &roots, err);
	char *rest = (char *)buf_str(&roots), *root = rc ? NULL : next_guestfish_line(&rest);

	if (root) {
		rc = mount_guest_fstab(f, root, err);
	} else {
		rc = rc ?: list_guest_file_systems(f, &found, err);
		if (!rc && found.n_file_systems == 1)
			rc = mount_named_guest_fs(f, found.file_systems[0]->name, err);
		else if (!rc)
			rc = err_set(err, ENOENT,
				     "the backup has %zu file systems and no system that is known: name one with --on",
				     found.n_file_systems);
		while (found.n_file_systems)
			PB_REMOVE(&found, file_systems, found.n_file_systems - 1);
		free(found.file_systems);
	}
	buf_free(&roots);
	return rc;
}

/* ---- files ---- */

/* Returns the text with control characters as \xHH. no_utf8: also all that is not ASCII. Owner: caller. */
static char *escape_unprintable(const char *text, bool no_utf8)
{
	struct buf out = {0};
	char *ret;

	for (const char *p = text; *p; p++)
		if ((uint8_t)*p < ' ' || *p == 0x7f || (no_utf8 && (*p & 0x80)))
			buf_printf(&out, "\\x%02x", (uint8_t)*p);
		else
			buf_append(&out, p, 1);
	ret = str_dup(buf_str(&out));
	buf_free(&out);
	return ret;
}

/* "-rw-r--r-- 1 0 0 45548 Dec 23 01:08 fstab", or with two numbers instead of the size for a device. */
static Gantry__BackupFile *parse_ls_line(char *line)
{
	Gantry__BackupFile *file = PB_NEW(Gantry__BackupFile, gantry__backup_file__init);
	char *fields[8] = {0};
	size_t n = 0, wanted = *line == 'b' || *line == 'c' ? 9 : 8;

	for (; n < wanted && *line; n++) {
		char *field = line;

		line += strcspn(line, " ");
		if (*line)
			*line++ = '\0';
		if (n + 1 < wanted)
			line += strspn(line, " ");
		fields[n < 5 || wanted == 8 ? n : n - 1] = field;
	}
	if (n == wanted) {
		_cleanup_free_ char *changed = str_printf("%s %2s %s", fields[5], fields[6], fields[7]);

		pb_set_string(&file->mode, fields[0]);
		file->size_bytes = wanted == 8 ? strtoull(fields[4], NULL, 10) : 0;
		pb_set_string(&file->changed, changed);
	}
	file->name = escape_unprintable(line, false);
	if (!pb_strings_are_utf8(file)) {
		free(file->name);
		file->name = escape_unprintable(line, true);
	}
	return file;
}

static int list_guest_dir_in_backup(struct files *f, Gantry__BackupStep *last, struct err *err)
{
	_cleanup_free_ char *directory = str_printf("%s/", f->job->path); /* also if it is a link to one */
	struct buf out = {0};
	int rc = guestfish_run(f->fish, ARGV("ll", directory), &out, err);
	char *rest = (char *)buf_str(&out), *line;

	while (!rc && (line = next_guestfish_line(&rest))) {
		Gantry__BackupFile *file;

		if (strncmp(line, "total ", 6) == 0)
			continue;
		file = parse_ls_line(line);
		if (strcmp(file->name, ".") == 0 || strcmp(file->name, "..") == 0)
			gantry__backup_file__free_unpacked(file, NULL);
		else
			PB_APPEND(last, files, file);
	}
	buf_free(&out);
	return rc;
}

static void send_restored_file_data(const void *data, size_t len)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	step.data = (ProtobufCBinaryData){.data = (uint8_t *)data, .len = len};
	job_report_backup_progress(&step);
}

/* Before the data, as a file may be empty. */
static int send_guest_file_from_backup(struct files *f, struct err *err)
{
	_cleanup_free_ char *fifo = str_printf("%s/file", f->directory);
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	struct buf size = {0};
	int rc = guestfish_run(f->fish, ARGV("filesize", f->job->path), &size, err);

	step.total_bytes = strtoull(buf_str(&size), NULL, 10);
	buf_free(&size);
	if (rc < 0)
		return rc;
	step.ready = true;
	job_report_backup_progress(&step);
	return guestfish_run_streaming(f->fish, ARGV("download", f->job->path, fifo), fifo, send_restored_file_data,
				       err);
}

static int test_guest_file_type(struct files *f, const char *test, bool *ret, struct err *err)
{
	struct buf out = {0};
	int rc = guestfish_run(f->fish, ARGV(test, f->job->path, "followsymlinks:true"), &out, err);

	*ret = strncmp(buf_str(&out), "true", 4) == 0;
	buf_free(&out);
	return rc;
}

static int read_guest_path_in_backup(struct files *f, Gantry__BackupStep *last, struct err *err)
{
	bool is_directory = false, is_file = false;
	int rc = *f->job->file_system ? mount_named_guest_fs(f, f->job->file_system, err)
				      : mount_default_guest_fs(f, err);

	rc = rc ?: test_guest_file_type(f, "is-dir", &is_directory, err);
	if (!rc && is_directory)
		return list_guest_dir_in_backup(f, last, err);
	rc = rc ?: test_guest_file_type(f, "is-file", &is_file, err);
	if (!rc && !is_file)
		rc = err_set(err, ENOENT, "the backup has no such file or directory");
	return rc ?: send_guest_file_from_backup(f, err);
}

int backup_browse_files(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	struct files f = {.job = job, .directory = "/tmp/gantry-files-XXXXXX"};
	int rc = repo_read_manifest(repo, job->backup->domain_uuid, job->backup->time_ms, &f.backup, err);

	if (rc)
		return rc;
	if (!mkdtemp(f.directory))
		rc = err_set(err, errno, "cannot create a directory in /tmp: %s", strerror(errno));
	for (uint32_t i = 0; i < f.backup->n_disks && i < LIMIT_DOMAIN_DISKS && !rc; i++)
		rc = start_backup_nbd_server(&f, i, err);
	rc = rc ?: start_guestfish(&f, err);
	if (!rc)
		rc = *job->path ? read_guest_path_in_backup(&f, last, err) : list_guest_file_systems(&f, last, err);
	rc = append_nbd_server_error(&f, rc, err);
	guestfish_stop(f.fish);
	stop_backup_nbd_servers(&f);
	rmdir(f.directory);
	gantry__backup__free_unpacked(f.backup, NULL);
	return rc;
}
