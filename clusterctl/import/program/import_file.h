/* Imports a machine or a disk image from a file of the host, an upload or a download. */
#pragma once

#include "clusterctl/import/program/import_job.h"

/* Fails like import_machine_read(), import_machine_check() or import_job_run(). */
int import_from_file(struct import_job *job);
