#include "lib/base/worker_path.h"

#include <stddef.h>

#include "lib/base/atomic_file.h"
#include "lib/base/paths.h"

const char *worker_path_find(void)
{
	if (!path_is_missing(PATH_WORKER))
		return PATH_WORKER;
	return path_is_missing(PATH_WORKER_PROVISIONAL) ? NULL : PATH_WORKER_PROVISIONAL;
}
