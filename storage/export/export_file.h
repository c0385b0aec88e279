/* The file of an export. It has no name until it is complete, so that no failure leaves anything behind. On a file
 * system without O_TMPFILE, such as NFS, it has a hidden name meanwhile.
 *
 * Errors of all functions: -EEXIST, or the errno of open(2), write(2), fsync(2), link(2) or rename(2). */
#pragma once

#include "lib/base/err.h"
#include "proto/storage.pb-c.h"

struct export_file {
	const Gantry__ImageFile *target;
	int directory, fd;
	char *hidden; /* its name in the directory until it is published; NULL: none */
};

/* Creates the file; one that another program has open (image_is_proc_fd_path()) is written in place. -EEXIST: the path
 * exists, and may not be replaced. target is borrowed. Always call export_file_close(). */
int export_file_open(struct export_file *f, const Gantry__ImageFile *target, struct err *err);
/* Opens an unnamed file beside it. Owner of *ret: caller. */
int export_file_open_scratch(const struct export_file *f, int *ret, struct err *err);
/* Makes the file durable, describes it in the file `receipt`, and gives it its name. */
int export_file_publish(struct export_file *f, const char *receipt, struct err *err);
/* Returns whether the target is the file of this receipt: the agent has ended before it could report that. */
bool export_file_is_published(const Gantry__ImageFile *target, const char *receipt);
void export_file_close(struct export_file *f);
