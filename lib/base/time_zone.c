#include "lib/base/time_zone.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

bool time_zone_exists(const char *name)
{
	_cleanup_free_ char *path = str_printf("/usr/share/zoneinfo/%s", name);
	_cleanup_close_ int fd = strchr(name, '.') ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	char magic[4]; /* RFC 8536 */

	return fd >= 0 && read(fd, magic, sizeof(magic)) == sizeof(magic) && memcmp(magic, "TZif", sizeof(magic)) == 0;
}

void time_zone_select(const char *name)
{
	static char *initial, *selected;

	if (selected && strcmp(selected, name) == 0)
		return;
	if (!initial)
		initial = str_dup(getenv("TZ") ?: ":/etc/localtime");
	str_set(&selected, name);
	setenv("TZ", *name ? name : initial, 1);
	tzset();
}

int32_t time_zone_utc_offset_s(int64_t time_s)
{
	struct tm local;

	return localtime_r(&(time_t){time_s}, &local) ? (int32_t)local.tm_gmtoff : 0;
}
