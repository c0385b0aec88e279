#include "storage/backup/repo_store.h"

#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"

static const struct {
	const char *start;
	int (*open)(const Gantry__Repository *r, struct store **ret, struct err *err);
} kinds[] = {
	{"dir:/", store_files_open_repo},
	{"nfs://", store_files_open_repo},
	{"s3://", store_s3_open_repo},
};

int repo_store_open_backend(const Gantry__Repository *r, struct store **ret, struct err *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (strncmp(r->url, kinds[i].start, strlen(kinds[i].start)) == 0)
			return kinds[i].open(r, ret, err);
	return err_set(err, EINVAL,
		       "'%s' is no address of a repository; use dir:/PATH, nfs://SERVER/EXPORT or s3://HOST/BUCKET",
		       r->url);
}
