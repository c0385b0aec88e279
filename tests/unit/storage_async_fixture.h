/* Two storages in one loop, which are two hosts, over real directories: what the tests of volumes and of leases begin
 * with.
 */
#pragma once

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/pb/pb.h"
#include "storage/lease.h"
#include "storage/drivers/file_facts.h"
#include "storage/storage_async.h"
#include "storage/storage_internal.h"
#include "storage/volume.h"
#include "tests/unit/temp_dir.h"

struct reply {
	unsigned calls;
	int rc;
	struct err err;
};

static uv_loop_t loop;
static char directory[64];
static struct storage *host_a, *host_b;
static Gantry__Pool *pools[2];
static struct reply replies[8];
static struct err err;

static void on_reply(void *data, int rc, const struct err *e)
{
	struct reply *a = data;

	a->calls++;
	a->rc = rc;
	if (e)
		a->err = *e;
}

/* Runs the loop until the answer has come. */
static int wait_reply(struct reply *a, unsigned seconds)
{
	for (unsigned turns = 0; a->calls == 0 && turns < seconds * 1000; turns++) {
		uv_run(&loop, UV_RUN_NOWAIT);
		usleep(1000);
	}
	for (int i = 0; i < 3; i++)
		uv_run(&loop, UV_RUN_NOWAIT);
	assert_int_equal(a->calls, 1);
	return a->rc;
}

static Gantry__Pool *pool_new(const char *name, const char *target)
{
	Gantry__Pool *p = PB_NEW(Gantry__Pool, gantry__pool__init);

	pb_set_string(&p->name, name);
	pb_set_string(&p->target, target);
	return p;
}

static int setup(void **state)
{
	char path[100];

	memset(replies, 0, sizeof(replies));
	temp_dir_make(directory, sizeof(directory));
	uv_loop_init(&loop);
	snprintf(path, sizeof(path), "%s/one", directory);
	mkdir(path, 0755);
	pools[0] = pool_new("one", path);
	snprintf(path, sizeof(path), "%s/two", directory);
	mkdir(path, 0755);
	pools[1] = pool_new("two", path);
	storage_new(&loop, "hostA", &host_a);
	storage_new(&loop, "hostB", &host_b);
	storage_set_pools(host_a, pools, 2);
	storage_set_pools(host_b, pools, 2);
	return 0;
}

static int teardown(void **state)
{
	storage_free(host_a);
	storage_free(host_b);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	gantry__pool__free_unpacked(pools[0], NULL);
	gantry__pool__free_unpacked(pools[1], NULL);
	temp_dir_remove(directory);
	return 0;
}

static Gantry__Volume *volume_new(const char *pool, const char *name, Gantry__DiskFormat format, uint64_t size_bytes)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, pool);
	pb_set_string(&v->name, name);
	v->format = format;
	v->size_bytes = size_bytes;
	return v;
}

static inline int delete_volume(const char *pool, const char *name, Gantry__DiskFormat format)
{
	Gantry__Volume *v = volume_new(pool, name, format, 0);
	struct reply a = {0};
	int rc = storage_volume_run_op(host_a, volume_delete, v, on_reply, &a, &err);

	if (rc == 0) {
		rc = wait_reply(&a, 60);
		err = a.err;
	}
	gantry__volume__free_unpacked(v, NULL);
	return rc;
}

static inline Gantry__DomainSpec *spec_new(void)
{
	Gantry__DomainSpec *s = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);

	pb_set_string(&s->name, "web1");
	pb_set_string(&s->uuid, "0f1e2d3c-0000-4000-8000-000000000001");
	return s;
}

static inline Gantry__Disk *spec_add(Gantry__DomainSpec *s, const char *pool, const char *volume)
{
	Gantry__Disk *d = PB_NEW(Gantry__Disk, gantry__disk__init);

	pb_set_string(&d->vdev, "xvda");
	pb_set_string(&d->pool, pool);
	pb_set_string(&d->volume, volume);
	d->format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	PB_APPEND(s, disks, d);
	return d;
}

static inline off_t file_size(const char *name)
{
	char path[200];
	struct stat st;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	return stat(path, &st) < 0 ? -1 : st.st_size;
}

#define ON_LOOP(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
