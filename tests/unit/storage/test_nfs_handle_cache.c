/* Open files on an NFS server: found by path; the least recently used one is closed first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "storage/drivers/nfs_handle_cache.h"

static struct nfsfh *handle(uintptr_t n)
{
	return (struct nfsfh *)(n * 16); /* never looked into */
}

static void test_nfs_handle_cache_returns_each_file_once_by_path(void **state)
{
	struct nfs_kept k = {0};

	assert_null(nfs_handle_cache_take(&k, "/a"));
	assert_null(nfs_handle_cache_put(&k, "/a", handle(1)));
	assert_null(nfs_handle_cache_put(&k, "/b", handle(2)));
	assert_ptr_equal(nfs_handle_cache_put(&k, "/a", handle(3)), handle(1));
	assert_ptr_equal(nfs_handle_cache_take(&k, "/a"), handle(3));
	assert_null(nfs_handle_cache_take(&k, "/a"));
	assert_ptr_equal(nfs_handle_cache_take(&k, NULL), handle(2));
	assert_null(nfs_handle_cache_take(&k, NULL));
}

static void test_nfs_handle_cache_evicts_least_recently_used(void **state)
{
	struct nfs_kept k = {0};
	char path[16];

	for (uintptr_t i = 1; i <= NFS_KEPT_MAX; i++) {
		snprintf(path, sizeof(path), "/%u", (unsigned)i);
		assert_null(nfs_handle_cache_put(&k, path, handle(i)));
	}
	assert_null(nfs_handle_cache_put(&k, "/1", nfs_handle_cache_take(&k, "/1")));
	assert_ptr_equal(nfs_handle_cache_put(&k, "/new", handle(NFS_KEPT_MAX + 1)), handle(2));
	assert_ptr_equal(nfs_handle_cache_take(&k, "/1"), handle(1));
	while (nfs_handle_cache_take(&k, NULL))
		;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_nfs_handle_cache_returns_each_file_once_by_path),
		cmocka_unit_test(test_nfs_handle_cache_evicts_least_recently_used),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
