/* Imports a machine from an ESXi host (docs/admin/import-esxi.md). */
#pragma once

#include "clusterctl/import/program/import_job.h"

/* -EINVAL: the request is invalid, or the machine cannot be imported yet; -ENOENT: there is no such machine; -EEXIST:
 * it is imported already; -EAGAIN, -EBUSY: it changes meanwhile; -ETIMEDOUT: it does not shut down. Also fails like
 * esxi_connect(), esxi__copy_disks(), esxi__convert_guest() or import_job_run(). */
int esxi_import(struct import_job *task);
