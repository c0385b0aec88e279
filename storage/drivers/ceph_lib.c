#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>

#include "lib/base/cleanup.h"
#include "storage/drivers/ceph.h"

#define CEPH_NAME(name) #name,

static const char *const names[] = {CEPH_FUNCTIONS(CEPH_NAME)};
static struct ceph_lib lib;
static char why[200];

/* librbd uses librados: both are found through it. */
static void load(void)
{
	void *handle = dlopen("librbd.so.1", RTLD_NOW | RTLD_LOCAL), **functions = (void **)&lib;

	for (size_t i = 0; handle && i < ARRAY_SIZE(names); i++) {
		functions[i] = dlsym(handle, names[i]);
		if (!functions[i])
			handle = NULL;
	}
	if (!handle)
		snprintf(why, sizeof(why), "%s", dlerror());
}

const struct ceph_lib *ceph__lib(struct err *err)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, load);
	if (!why[0])
		return &lib;
	err_set(err, ENOTSUP, "this host lacks Ceph's libraries (%s): install librbd1", why);
	return NULL;
}
