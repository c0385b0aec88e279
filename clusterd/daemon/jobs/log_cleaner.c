#include "clusterd/daemon/jobs/log_cleaner.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/sandbox/log_writer.h"

static void for_each_match(const struct model *m, const char *pattern,
			   void (*fn)(const struct model *m, const char *path))
{
	glob_t found = {0};

	if (glob(pattern, GLOB_NOSORT | GLOB_BRACE, NULL, &found) == 0)
		for (size_t i = 0; i < found.gl_pathc; i++)
			fn(m, found.gl_pathv[i]);
	globfree(&found);
}

static void remove_log(const struct model *m, const char *path)
{
	unlink(path);
}

/* The report of a self-test refers to the logs of its guest. */
static bool is_guest_of_listed_selftest(const struct model *m, const char *uuid)
{
	for (size_t i = 0; i < m->state->n_tasks; i++)
		if (m->state->tasks[i]->selftest && strcmp(m->state->tasks[i]->selftest->uuid, uuid) == 0)
			return true;
	return false;
}

/* The directory is called ID-UUID. */
static void remove_logs_if_domain_is_deleted(const struct model *m, const char *directory)
{
	char *rest;
	unsigned long id = strtoul(directory + strlen(PATH_DOMAIN_LOGS "/"), &rest, 10);
	const Gantry__Domain *d = model_domain(m, rest + 1);

	if ((d && d->id == id) || is_guest_of_listed_selftest(m, rest + 1))
		return;
	_cleanup_free_ char *files = str_printf("%s/*", directory);
	for_each_match(m, files, remove_log);
	rmdir(directory);
}

/* Tests the directory, because the agent creates the link before the file. */
static void remove_link_if_dangling(const struct model *m, const char *link)
{
	char target[128] = PATH_LOG "/";
	const size_t at = strlen(target);

	if (readlink(link, target + at, sizeof(target) - at - 1) <= 0)
		return;
	*strrchr(target, '/') = '\0';
	if (access(target, F_OK) < 0 && errno == ENOENT)
		unlink(link);
}

/* The file is called replica-POOL-VOLUME.log, and both names may contain hyphens. */
static void remove_log_if_volume_is_deleted(const struct model *m, const char *path)
{
	_cleanup_free_ char *pool = str_dup(path + strlen(PATH_LOG "/replica-"));
	_cleanup_free_ char *predecessor = str_printf("%s" LOG_WRITER_PREDECESSOR, path);

	*strrchr(pool, '.') = '\0';
	for (char *hyphen = pool; (hyphen = strchr(hyphen, '-')); *hyphen++ = '-') {
		*hyphen = '\0';
		if (model_volume(m, pool, hyphen + 1))
			return;
	}
	unlink(predecessor);
	unlink(path);
}

void log_cleaner_run(const struct model *m)
{
	for_each_match(m, PATH_DOMAIN_LOGS "/[0-9]*-*", remove_logs_if_domain_is_deleted);
	for_each_match(m, PATH_LOG "/{qemu,console}-*.log", remove_link_if_dangling);
	for_each_match(m, PATH_LOG "/replica-*.log", remove_log_if_volume_is_deleted);
}
