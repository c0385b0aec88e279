/* Writes large files, which appear under their name only when they are complete. */
#pragma once

#include "clusterctl/command.h"

/* A temporary directory beside the target. The file already has its final name there, because some image formats store
 * it. */
struct file_target {
	char *directory, *file, *final; /* final: NULL for stdout */
	int fd;				/* the directory */
	bool force;			/* replace an existing file */
};

/* -EINVAL: the name is invalid; -EEXIST: the file exists, and force is not set. */
int file_target_check_path(struct invocation *inv, const char *path, bool force);
/* Creates an empty file. path: "-" is stdout; NULL: a temporary file that never gets another name. Always call
 * file_target_clear(); initialize *t with .fd = -1. -EEXIST: the file exists, and force is not set; -EINVAL: the name
 * is invalid, or stdout is a terminal; otherwise the errno of mkdir(2) or open(2). */
int file_target_open(struct invocation *inv, const char *path, bool force, struct file_target *t);
/* Syncs the file to disk and gives it its name. Replaces an existing file only if requested. Fails with the errno of
 * fsync(2), rename(2) or link(2), or the errors of file_target_copy(). */
int file_target_sync_and_rename(struct invocation *inv, const struct file_target *t);
void file_target_clear(struct file_target *t);
/* Returns the directory for large temporary files: TMPDIR, or /var/tmp. */
const char *file_target_temp_directory(void);
/* Opens an unnamed file in TMPDIR, which disappears with this process. Fails with the errno of mkstemp(3). Owner of
 * *ret: caller. */
int file_target_open_temporary(struct invocation *inv, int *ret);
/* Copies everything until the end. holes: write zeros as holes. Fails with the errno of read(2) or write(2). */
int file_target_copy(struct invocation *inv, int from, int to, bool holes);
/* Sets err to "cannot `what` `path`: " and the text of errno. Returns -errno. */
int file_target_set_errno_error(struct invocation *inv, const char *what, const char *path);
