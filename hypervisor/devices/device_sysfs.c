/* Reads and writes the files of sysfs. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/devices/devices_internal.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/pb/pb.h"

/* Defines `path` from the arguments fmt, ... */
#define PATH_OF_ARGUMENTS                                                                                              \
	char path[PATH_MAX];                                                                                           \
	va_list args;                                                                                                  \
	va_start(args, fmt);                                                                                           \
	make_path(t, path, fmt, args);                                                                                 \
	va_end(args)

__attribute__((format(printf, 3, 0))) static void make_path(const struct device_tree *t, char ret[PATH_MAX],
							    const char *fmt, va_list args)
{
	size_t len = (size_t)snprintf(ret, PATH_MAX / 2, "%.*s", PATH_MAX / 2 - 1, t->root);

	vsnprintf(ret + len, PATH_MAX - len, fmt, args);
}

void name_list_free(struct names *names)
{
	while (names->n)
		free(names->v[--names->n]);
	free(names->v);
	names->v = NULL;
}

char *sysfs__path(const struct device_tree *t, const char *fmt, ...)
{
	PATH_OF_ARGUMENTS;
	return str_dup(path);
}

bool sysfs__exists(const struct device_tree *t, const char *fmt, ...)
{
	PATH_OF_ARGUMENTS;
	return access(path, F_OK) == 0;
}

struct sysfs_value sysfs__read(const struct device_tree *t, const char *fmt, ...)
{
	PATH_OF_ARGUMENTS;
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct sysfs_value w = {0};

	if (fd < 0 || read(fd, w.text, sizeof(w.text) - 1) < 0)
		return w;
	w.text[strcspn(w.text, "\n")] = '\0';
	for (char *c = w.text; *c; c++)
		if (*c < ' ' || *c >= 0x7f || *c == ',')
			*c = '_';
	return w;
}

struct sysfs_value sysfs__link_basename(const struct device_tree *t, const char *fmt, ...)
{
	PATH_OF_ARGUMENTS;
	char target[PATH_MAX] = "";
	struct sysfs_value w = {0};

	if (readlink(path, target, sizeof(target) - 1) > 0)
		snprintf(w.text, sizeof(w.text), "%.*s", LIMIT_KEYWORD_CHARS, basename(target));
	return w;
}

static int is_visible_dirent(const struct dirent *e)
{
	return e->d_name[0] != '.';
}

struct names sysfs__list(const struct device_tree *t, const char *fmt, ...)
{
	PATH_OF_ARGUMENTS;
	struct dirent **entries = NULL;
	int n = scandir(path, &entries, is_visible_dirent, alphasort);
	struct names names = {0};

	for (int i = 0; i < n; i++) {
		pb_string_append(&names.v, &names.n, entries[i]->d_name);
		free(entries[i]);
	}
	free(entries);
	return names;
}

static int write_sysfs_file(const char *path, const char *text)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);

	return fd < 0 || write(fd, text, strlen(text)) < 0 ? -errno : 0;
}

int sysfs__write(const struct device_tree *t, const char *text, struct err *err, const char *fmt, ...)
{
	PATH_OF_ARGUMENTS;
	int rc = (t->write ? t->write : write_sysfs_file)(path, text);

	return rc < 0 ? err_set(err, -rc, "%s: %s", path, strerror(-rc)) : 0;
}
