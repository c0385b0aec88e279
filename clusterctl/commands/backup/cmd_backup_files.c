/* backup files: reads single files of a backup. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/backup/backup_find.h"
#include "clusterctl/import/file_target.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/write_all.h"
#include "lib/pb/pbjson.h"

/* A file that arrives. */
struct file_restore {
	struct invocation *inv;
	struct file_target target;
	int fd; /* -1: the path is no file, or none has arrived yet */
	int rc;
};

static int open_file_restore_output(struct file_restore *a)
{
	const char *path = a->inv->n_args > 2 ? a->inv->args[2] : "-";
	int rc = file_target_open(a->inv, path, invocation_option(a->inv, "force") != NULL, &a->target);

	if (rc < 0)
		return rc;
	a->fd = open(a->target.file, O_WRONLY | O_CLOEXEC);
	return a->fd < 0 ? file_target_set_errno_error(a->inv, "open", a->target.file) : 0;
}

static void write_restored_file_chunk(void *data, const Gantry__BackupStep *step)
{
	struct file_restore *a = data;

	if (step->ready && a->fd < 0 && a->rc == 0)
		a->rc = open_file_restore_output(a);
	if (a->rc == 0 && a->fd >= 0 && write_all(a->fd, step->data.data, step->data.len) < 0)
		a->rc = file_target_set_errno_error(a->inv, "write to", a->target.file);
}

static int show_backup_file_systems(struct invocation *inv, const Gantry__BackupStep *last)
{
	static const struct output_column columns[] = {{"File system", .rows = "file systems"}, {"Type", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < last->n_file_systems; i++) {
		const Gantry__BackupFileSystem *f = last->file_systems[i];
		char *const cells[] = {str_dup(f->name), str_dup(f->type)};

		output_table_add_row(t, cells, pbjson_from_message(&f->base, true));
	}
	return output_table_print_and_free(t, &inv->err);
}

static int list_directory_in_backup(struct invocation *inv, const Gantry__BackupStep *last)
{
	static const struct output_column columns[] = {
		{"Mode", .rows = "files"}, {"Size", true}, {"Changed", false}, {"Name", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < last->n_files; i++) {
		const Gantry__BackupFile *f = last->files[i];
		char *const cells[] = {str_dup(f->mode), units_format_bytes(f->size_bytes), str_dup(f->changed),
				       str_dup(f->name)};

		output_table_add_row(t, cells, pbjson_from_message(&f->base, true));
	}
	return output_table_print_and_free(t, &inv->err);
}

static int fetch_path_from_backup(struct invocation *inv, const struct found_backups *found, struct file_restore *a)
{
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	const char *on = invocation_option(inv, "on");
	Gantry__BackupStep *last = NULL;
	int rc;

	request.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_FILES;
	request.path = (char *)(inv->n_args > 1 ? inv->args[1] : "");
	request.file_system = (char *)(on ? on : "");
	backup_set_id_in_repo_request(found, &found->list[0], &request);
	rc = repository_send_request(inv, &request, write_restored_file_chunk, a, &last);
	rc = rc ?: a->rc;
	if (rc == 0 && a->fd >= 0)
		rc = file_target_sync_and_rename(inv, &a->target);
	else if (rc == 0)
		rc = *request.path ? list_directory_in_backup(inv, last) : show_backup_file_systems(inv, last);
	if (last)
		gantry__backup_step__free_unpacked(last, NULL);
	return rc;
}

int cmd_backup_files(struct invocation *inv)
{
	struct file_restore a = {.inv = inv, .target = {.fd = -1}, .fd = -1};
	struct found_backups found;
	int rc;

	if (inv->n_args > 1 && inv->args[1][0] != '/')
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "the path in the backup begins with '/'");
	rc = backup_find_one(inv, inv->args[0], &found);
	if (rc == 0)
		rc = fetch_path_from_backup(inv, &found, &a);
	if (a.fd >= 0)
		close(a.fd);
	file_target_clear(&a.target);
	found_backups_free(&found);
	return rc;
}
