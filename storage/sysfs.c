#include "storage/sysfs.h"

#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

const char *sysfs_read_line(const char *directory, const char *name, char line[static SYSFS_LINE])
{
	_cleanup_free_ char *path = str_printf("%s/%s", directory, name);
	FILE *f = fopen(path, "re");

	if (!f || !fgets(line, SYSFS_LINE, f))
		*line = '\0';
	if (f)
		fclose(f);
	line[strcspn(line, "\n")] = '\0';
	return line;
}

const char *sysfs_glob_first(const char *pattern, char found[static SYSFS_LINE])
{
	glob_t paths = {0};

	snprintf(found, SYSFS_LINE, "%s", glob(pattern, 0, NULL, &paths) == 0 ? paths.gl_pathv[0] : "");
	globfree(&paths);
	return found;
}
