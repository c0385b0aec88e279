/* The target of an import that is a volume or an ISO image. */
#pragma once

#include "clusterctl/import/program/import_job.h"

/* Asks the cluster whether it would create the volume with this size. Fails like ctl_dry_run_command(). */
int import_volume_check(struct import_job *job, uint64_t size_bytes);
/* Creates the volume from this file of import_files.h. Fails with the errno of open(2), or like cmd_hash_iso_file() or
 * import_job_create_volume(). */
int import_volume(struct import_job *job, const char *path);
