#include "clusterctl/import/import_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

static struct table_entry {
	struct import_file file;
	char *opened_as; /* NULL: it is unused */
} * table;
static size_t n_files;
static bool confined;

void import_files_add(const char *name, int fd)
{
	table = mem_realloc(table, (n_files + 1) * sizeof(*table));
	table[n_files++] = (struct table_entry){.file = {str_dup(name), fd}};
}

void import_files_confine(void)
{
	confined = true;
}

const struct import_file *import_files_get(size_t i)
{
	return i < n_files ? &table[i].file : NULL;
}

void import_files_clear(void)
{
	for (; n_files > 0; n_files--) {
		close(table[n_files - 1].file.fd);
		free(table[n_files - 1].file.name);
		free(table[n_files - 1].opened_as);
	}
	free(TAKE_PTR(table));
	confined = false;
}

static int open_table_entry(struct table_entry *e, const char *path)
{
	e->opened_as = e->opened_as ?: str_dup(path);
	lseek(e->file.fd, 0, SEEK_SET);
	return fcntl(e->file.fd, F_DUPFD_CLOEXEC, 0);
}

/* A browser does not tell the directory of a file. Two disks must never get the same one. */
static int open_by_last_component(const char *path)
{
	struct table_entry *found = NULL;
	size_t n = 0;

	for (size_t i = 0; i < n_files; i++)
		if (!table[i].opened_as && strcmp(basename(table[i].file.name), basename(path)) == 0 && n++ == 0)
			found = &table[i];
	errno = ENOENT;
	return n == 1 ? open_table_entry(found, path) : -1;
}

int import_file_open(const char *path, int flags)
{
	if (n_files == 0 && !confined)
		return open(path, flags | O_CLOEXEC);
	for (size_t i = 0; i < n_files; i++)
		if (strcmp(table[i].opened_as ?: table[i].file.name, path) == 0)
			return open_table_entry(&table[i], path);
	int fd = confined ? -1 : open(path, flags | O_CLOEXEC);
	if (fd < 0)
		return confined || errno == ENOENT ? open_by_last_component(path) : -1;
	import_files_add(path, fd);
	return open_table_entry(&table[n_files - 1], path);
}
