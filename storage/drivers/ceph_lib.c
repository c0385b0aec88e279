#include <dlfcn.h>
#include <errno.h>
#include <jansson.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "storage/drivers/ceph.h"

#define CEPH_NAME(name) #name,

static const char *const names[] = {CEPH_FUNCTIONS(CEPH_NAME)};
static struct ceph_lib lib;
static char why[200];

/* librbd uses librados: both are found through it. */
static void dlopen_librbd(void)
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

const struct ceph_lib *ceph__load_library(struct err *err)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, dlopen_librbd);
	if (!why[0])
		return &lib;
	err_set(err, ENOTSUP, "this host lacks Ceph's libraries (%s): install librbd1", why);
	return NULL;
}

int ceph__error(struct err *err, int rc, const char *what)
{
	return err_set(err, -rc, "cannot %s: %s", what,
		       rc == -ESHUTDOWN ? "Ceph refuses this host, as another one has taken over from it"
					: strerror(-rc));
}

int ceph__open_image(struct ceph *c, const char *name, bool writes, rbd_image_t *ret, struct err *err)
{
	int rc = writes ? c->lib->rbd_open(c->io, name, ret, NULL) : c->lib->rbd_open_read_only(c->io, name, ret, NULL);

	return rc < 0 ? ceph__error(err, rc, "open it") : 0;
}
