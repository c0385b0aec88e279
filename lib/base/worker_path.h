/* Finds the file that makes this host a worker (clusterd/daemon/worker_config.h). */
#pragma once

/* Returns PATH_WORKER, or PATH_WORKER_PROVISIONAL if only that exists; NULL on a member. The string is static. */
const char *worker_path_find(void);
