/* Which clients of Ceph count as this host's, with a fake librados and an image that has one watcher. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "storage/drivers/ceph.h"

static const char *own_address, *watcher_address;
static bool blocklisted;

static int get_addresses(rados_t cluster, char **ret)
{
	*ret = strdup(own_address);
	return 0;
}

static void free_buffer(char *buffer)
{
	free(buffer);
}

static int open_image(rados_ioctx_t io, const char *name, rbd_image_t *ret, const char *snapshot)
{
	*ret = NULL;
	return 0;
}

static int close_image(rbd_image_t image)
{
	return 0;
}

static int get_id(rbd_image_t image, char *id, size_t size)
{
	return 0;
}

static ssize_t list_lockers(rados_ioctx_t io, const char *object, const char *name, int *exclusive, char *tag,
			    size_t *tag_len, char *clients, size_t *clients_len, char *cookies, size_t *cookies_len,
			    char *addresses, size_t *addresses_len)
{
	return 0;
}

static int list_watchers(rbd_image_t image, rbd_image_watcher_t *watchers, size_t *n)
{
	watchers[0].addr = strdup(watcher_address);
	*n = 1;
	return 0;
}

static void free_watchers(rbd_image_watcher_t *watchers, size_t n)
{
	free(watchers[0].addr);
}

static int add_to_blocklist(rados_t cluster, char *address, uint32_t seconds)
{
	blocklisted = true;
	return 0;
}

static bool is_fenced_as_local(const char *own, const char *watcher)
{
	static const struct ceph_lib lib = {.rados_getaddrs = get_addresses,
					    .rados_buffer_free = free_buffer,
					    .rbd_open_read_only = open_image,
					    .rbd_close = close_image,
					    .rbd_get_id = get_id,
					    .rados_list_lockers = list_lockers,
					    .rbd_watchers_list = list_watchers,
					    .rbd_watchers_list_cleanup = free_watchers,
					    .rados_blocklist_add = add_to_blocklist};
	struct ceph c = {.lib = &lib};

	own_address = own;
	watcher_address = watcher;
	blocklisted = false;
	assert_int_equal(ceph__fence_image_clients(&c, "web1", false, NULL), 0);
	return blocklisted;
}

static void test_local_ceph_client_is_recognized_over_ipv4_and_ipv6(void **state)
{
	assert_true(is_fenced_as_local("192.0.2.5:0/1", "v1:192.0.2.5:0/2"));
	assert_true(is_fenced_as_local("[v2:192.0.2.5:0/1,v1:192.0.2.5:0/1]", "192.0.2.5:0/2"));
	assert_false(is_fenced_as_local("192.0.2.5:0/1", "192.0.2.50:0/2"));
	assert_true(is_fenced_as_local("[2001:db8::5]:0/1", "[2001:db8::5]:0/2"));
	assert_true(is_fenced_as_local("[v2:[2001:db8::5]:0/1,v1:[2001:db8::5]:0/1]", "v1:[2001:db8::5]:0/2"));
	assert_false(is_fenced_as_local("[2001:db8::5]:0/1", "[2001:db8::6]:0/2"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_local_ceph_client_is_recognized_over_ipv4_and_ipv6),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
