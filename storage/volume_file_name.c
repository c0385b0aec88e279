/* The names of volumes and of their files. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/volume_name.h"
#include "storage/driver.h"
#include "storage/volume.h"

int volume_check_name(const char *name, struct err *err)
{
	return volume_name_is_valid(name)
		       ? 0
		       : err_set(err, EINVAL,
				 "invalid volume name '%.60s': use " VOLUME_NAME_RULE ", at most %d characters", name,
				 LIMIT_NAME_CHARS);
}

const char *volume_format_to_string(Gantry__DiskFormat format)
{
	return format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 ? "qcow2" : "raw";
}

char *volume_file_name(const Gantry__Volume *volume)
{
	return str_printf("%s.%s", volume->name, volume_format_to_string(volume->format));
}

bool volume_file_has_format(const char *file, const char *format)
{
	_cleanup_free_ char *end = str_printf(".%s", format), *half = str_printf(".%s" VOLUME_HALF, format);
	size_t len = strlen(file), n = strlen(end), n_half = strlen(half);

	return (len > n && strcmp(file + len - n, end) == 0) ||
	       (len > n_half && strcmp(file + len - n_half, half) == 0);
}
