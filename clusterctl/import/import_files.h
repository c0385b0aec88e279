/* The files that an import reads. A machine's description names other files, so all of them are opened here: that
 * keeps a user's description from the files of the host, and tells clusterctl what it has to upload. The table is that
 * of the process, which reads one machine at a time; while it is empty, files are simply opened. */
#pragma once

#include <stddef.h>

struct import_file {
	char *name;
	int fd;
};

/* Opens a file of the table; or a file of this machine, which is added to the table; or else the only unused file of
 * the table with the same last component. Descriptors of one file share their position. Returns the descriptor, or -1
 * with the errno of open(2). */
int import_file_open(const char *path, int flags);
/* Adds a file, such as an upload, and takes ownership of fd. */
void import_files_add(const char *name, int fd);
/* From now on only the files of the table exist. */
void import_files_confine(void);
/* Returns the ith file of the table, or NULL. */
const struct import_file *import_files_get(size_t i);
/* Closes all files, and ends the confinement. */
void import_files_clear(void);
