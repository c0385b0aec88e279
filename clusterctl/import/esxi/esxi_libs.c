#include "clusterctl/import/esxi/esxi_libs.h"

#include <dlfcn.h>
#include <errno.h>

#define NAME(prefix, name) #prefix "_" #name,

struct esxi_curl libcurl;
struct esxi_nbd libnbd;

static int load_library(const char *file, const char *package, const char *const *names, void **functions,
			struct err *err)
{
	void *handle = dlopen(file, RTLD_NOW | RTLD_LOCAL);

	for (size_t i = 0; handle && names[i]; i++)
		if (!(functions[i] = dlsym(handle, names[i])))
			handle = NULL;
	return handle ? 0 : err_set(err, ENOTSUP, "%s: install the package %s", dlerror(), package);
}

int esxi_libs_load(struct err *err)
{
	static const char *const curl[] = {ESXI_CURL_FUNCTIONS(NAME) NULL};
	static const char *const nbd[] = {ESXI_NBD_FUNCTIONS(NAME) NULL};
	int rc = load_library("libcurl.so.4", "libcurl4", curl, (void **)&libcurl, err);

	return rc ?: load_library("libnbd.so.0", "libnbd0", nbd, (void **)&libnbd, err);
}
