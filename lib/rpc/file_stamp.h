/* Notices that files have changed, without reading them. */
#pragma once

#include <sys/stat.h>

#include "lib/base/fnv.h"

/* Returns another hash whenever the file was created, deleted, replaced or written, or got another owner. Begin with
 * FNV_BASIS, and take the stamp before reading the file. */
static inline uint64_t file_stamp_add(uint64_t hash, const char *path)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return fnv_add(hash, 0);
	hash = fnv_add(fnv_add(hash, st.st_ino), (uint64_t)st.st_size);
	return fnv_add(fnv_add(fnv_add(hash, st.st_uid), (uint64_t)st.st_ctim.tv_sec), (uint64_t)st.st_ctim.tv_nsec);
}
