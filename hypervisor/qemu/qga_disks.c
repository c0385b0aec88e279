#include "hypervisor/qemu/qga_disks.h"

#include <string.h>
#include <jansson.h>

#include "lib/base/buf.h"

#define DELIMITER 0xff
#define WHERE_MAX 200 /* characters for people */

static bool is_guest_fs_on_disk(json_t *filesystem, const char *serial)
{
	json_t *disk;
	size_t i;

	json_array_foreach (json_object_get(filesystem, "disk"), i, disk) {
		const char *its = json_string_value(json_object_get(disk, "serial"));
		if (its && strcmp(its, serial) == 0)
			return true;
	}
	return false;
}

static void collect_guest_mount_point(struct buf *where, const char *place)
{
	if (where->len >= WHERE_MAX)
		return;
	buf_printf(where, "%s%.*s", where->len ? ", " : "", WHERE_MAX, place);
}

static char *guest_mount_points_to_string(struct buf *where)
{
	char *text = str_dup(buf_str(where));

	for (char *p = text; *p != '\0'; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			*p = '?';
	buf_free(where);
	return text;
}

enum qga_disk qga_disk_parse_mounts(const char *line, size_t len, const char *serial, char **ret_where)
{
	/* What precedes a delimiter is part of an earlier answer. */
	const char *last = memrchr(line, DELIMITER, len);
	const char *text = last ? last + 1 : line;
	json_t *root = json_loadb(text, len - (size_t)(text - line), 0, NULL), *list = json_object_get(root, "return"),
	       *filesystem;
	enum qga_disk result = json_object_get(root, "error") ? QGA_DISK_UNKNOWN
			       : json_is_array(list)	      ? QGA_DISK_FREE
							      : QGA_DISK_PENDING;
	struct buf where = {0};
	size_t i;

	json_array_foreach (list, i, filesystem) {
		const char *place = json_string_value(json_object_get(filesystem, "mountpoint"));
		if (place && is_guest_fs_on_disk(filesystem, serial))
			collect_guest_mount_point(&where, place);
	}
	if (where.len > 0) {
		result = QGA_DISK_MOUNTED;
		*ret_where = guest_mount_points_to_string(&where);
	}
	json_decref(root);
	return result;
}
