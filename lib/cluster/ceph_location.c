#include "lib/cluster/ceph_location.h"

#include <stdio.h>
#include <string.h>

#include "lib/cluster/iscsi_lun.h"
#include "lib/base/buf.h"

#define MONITORS_MAX 9
#define DEFAULT_PORT ":6789"
#define USER_CHARS_MAX 64
#define KEY_CHARS_MIN 16
#define KEY_CHARS_MAX 128
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

/* In an address of QEMU a colon, a slash or an @ would end the name. */
static bool is_valid_ceph_name(const char *text, size_t len, size_t max)
{
	return len > 0 && len <= max && *text != '.' && *text != '-' && strspn(text, LETTERS "._-") >= len;
}

bool ceph_location_parse(const char *text, struct ceph_location *ret)
{
	const char *at = strchr(text, '@');
	size_t len = at ? (size_t)(at - text) : 0, n = 0;

	if (!is_valid_ceph_name(text, len, CEPH_POOL_CHARS_MAX))
		return false;
	snprintf(ret->pool, sizeof(ret->pool), "%.*s", (int)len, text);
	ret->monitors = at + 1;
	do {
		at++;
		len = strcspn(at, ",");
		if (++n > MONITORS_MAX || !iscsi_portal_is_valid(at, len) || at[len - 1] == ':')
			return false;
		at += len;
	} while (*at == ',');
	return true;
}

bool ceph_location_is_valid(const char *text)
{
	struct ceph_location place;

	return ceph_location_parse(text, &place);
}

bool ceph_account_is_valid(const char *user, const char *key)
{
	size_t len = strlen(key), digits = strspn(key, LETTERS "+/");

	return is_valid_ceph_name(user, strlen(user), USER_CHARS_MAX) && len >= KEY_CHARS_MIN && len <= KEY_CHARS_MAX &&
	       len % 4 == 0 && len - digits <= 2 && strspn(key + digits, "=") == len - digits;
}

/* The length of the first monitor of a list, without a port that it would have anyway. */
static size_t ceph_monitor_address_length(const char *list)
{
	size_t len = strcspn(list, ","), port = strlen(DEFAULT_PORT);

	return len > port && strncmp(list + len - port, DEFAULT_PORT, port) == 0 ? len - port : len;
}

static bool is_same_ceph_monitor(const char *a, const char *b)
{
	return ceph_monitor_address_length(a) == ceph_monitor_address_length(b) &&
	       strncmp(a, b, ceph_monitor_address_length(a)) == 0;
}

bool ceph_location_same_pool(const char *a, const char *b)
{
	size_t len = strcspn(a, "@");

	if (a[len] != '@' || strncmp(a, b, len + 1) != 0)
		return false;
	for (const char *one = a + len; one; one = strchr(one + 1, ','))
		for (const char *other = b + len; other; other = strchr(other + 1, ','))
			if (is_same_ceph_monitor(one + 1, other + 1))
				return true;
	return false;
}

#define ID ":id="
#define CONF ":conf="

char *ceph_address_to_rbd_uri(const char *pool, const char *image, const char *user, const char *conf)
{
	return str_printf(CEPH_SCHEME "%s/%s" ID "%s" CONF "%s", pool, image, user, conf);
}

char *ceph_keyring_path(const char *conf)
{
	return str_printf("%.*skeyring", (int)(strrchr(conf, '.') + 1 - conf), conf);
}

bool ceph_address_parse_rbd_uri(const char *text, struct ceph_address *ret)
{
	const char *slash = strchr(text, '/'), *id = strstr(text, ID), *conf = strstr(text, CONF);

	if (strncmp(text, CEPH_SCHEME, strlen(CEPH_SCHEME)) != 0 || !slash || !id || !conf || slash > id || id > conf)
		return false;
	ret->pool = text + strlen(CEPH_SCHEME);
	ret->image = slash + 1;
	ret->user = id + strlen(ID);
	ret->conf = conf + strlen(CONF);
	ret->pool_len = (int)(slash - ret->pool);
	ret->image_len = (int)(id - ret->image);
	ret->user_len = (int)(conf - ret->user);
	return true;
}
