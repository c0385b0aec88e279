#include "agent/apparmor/grants.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/ceph_location.h"

#define DELETED " (deleted)"

static const char *skip_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static const char *string_member(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key)) ?: "";
}

void grants_add(json_t *grants, const char *kind, const char *name)
{
	_cleanup_free_ char *key = str_printf("%s %s", kind, name);

	json_object_set_new(grants, key, json_object());
}

const char *grant_name(const char *key, const char *kind)
{
	const char *rest = skip_prefix(key, kind);

	return rest && *rest == ' ' ? rest + 1 : NULL;
}

void grants_add_uri(json_t *grants, const char *uri, bool writes)
{
	struct ceph_address ceph;

	if (!uri || skip_prefix(uri, "/dev/fdset/"))
		return;
	if (*uri == '/')
		grants_add(grants, writes ? GRANT_WRITE : GRANT_READ, uri);
	else if (skip_prefix(uri, NBD_SOCKET_URI))
		grants_add(grants, GRANT_WRITE, skip_prefix(uri, NBD_SOCKET_URI));
	else if (skip_prefix(uri, "nfs://"))
		grants_add(grants, GRANT_NFS, "");
	else if (ceph_address_parse_rbd_uri(uri, &ceph))
		grants_add(grants, GRANT_CEPH, ceph.conf);
}

/* AppArmor checks a descriptor that QEMU receives like one that it opens. opened_as: its path, if that is known. */
static void add_descriptor(json_t *grants, int fd, const char *opened_as)
{
	_cleanup_free_ char *link = str_printf("/proc/self/fd/%d", fd);
	char path[PATH_MAX] = "", *unnamed = NULL;
	ssize_t len = readlink(link, path, sizeof(path) - 1);
	socklen_t size = sizeof(int);
	int family;

	if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &size) == 0 && family != AF_UNIX)
		grants_add(grants, GRANT_NETWORK, "");
	if (*path != '/' || strcmp(path, "/dev/net/tun") == 0 || strcmp(path, "/dev/vhost-net") == 0)
		return;
	if ((size_t)len > strlen(DELETED) && strcmp(path + len - strlen(DELETED), DELETED) == 0) {
		path[(size_t)len - strlen(DELETED)] = '\0';
		unnamed = strstr(strrchr(path, '/'), "/#");
	}
	if (unnamed) {
		*unnamed = '\0';
		grants_add(grants, GRANT_UNNAMED, path);
	} else {
		grants_add_uri(grants, *opened_as == '/' ? opened_as : path,
			       (fcntl(fd, F_GETFL) & O_ACCMODE) != O_RDONLY);
	}
}

static void add_block_node(json_t *grants, const json_t *node)
{
	const char *driver = string_member(node, "driver");

	if (strcmp(driver, "nfs") == 0)
		grants_add(grants, GRANT_NFS, "");
	else if (strcmp(driver, "rbd") == 0)
		grants_add(grants, GRANT_CEPH, string_member(node, "conf"));
	else if (strcmp(driver, "nbd") == 0)
		grants_add_uri(grants, string_member(json_object_get(node, "server"), "path"), true);
	else
		grants_add_uri(grants, string_member(node, "filename"),
			       !json_is_true(json_object_get(node, "read-only")));
}

static void add_device(json_t *grants, const json_t *device)
{
	_cleanup_free_ char *bus = str_printf("%03d", (int)json_integer_value(json_object_get(device, "hostbus")));

	if (*string_member(device, "sysfsdev"))
		grants_add(grants, GRANT_VFIO, string_member(device, "sysfsdev"));
	if (json_object_get(device, "hostbus")) {
		grants_add(grants, GRANT_LIBUSB, "");
		grants_add(grants, GRANT_USB, bus);
	}
}

void grants_add_command(json_t *grants, const char *command, const json_t *args, int fd)
{
	if (fd >= 0)
		add_descriptor(grants, fd, string_member(args, "opaque"));
	if (strcmp(command, "blockdev-add") == 0)
		for (const json_t *node = args; json_is_object(node); node = json_object_get(node, "file"))
			add_block_node(grants, node);
	if (strcmp(command, "device_add") == 0)
		add_device(grants, args);
}

void grants_annotate_file(json_t *grants, const char *path, const char *member, json_t *value)
{
	_cleanup_free_ char *reads = str_printf(GRANT_READ " %s", path), *writes = str_printf(GRANT_WRITE " %s", path);

	json_object_set(json_object_get(grants, reads), member, value);
	json_object_set_new(json_object_get(grants, writes), member, value);
}

json_t *grants_keep_needed(json_t *granted, json_t *needed)
{
	json_auto_t *kept = json_object();
	const char *key;
	json_t *value;

	json_object_foreach (needed, key, value)
		if (json_object_set(kept, key, json_object_get(granted, key)) < 0)
			return NULL;
	json_object_foreach (granted, key, value)
		if (grant_name(key, GRANT_PROGRAM) || grant_name(key, GRANT_LIBUSB))
			json_object_set(kept, key, value);
	return json_object_size(kept) < json_object_size(granted) ? TAKE_PTR(kept) : NULL;
}
