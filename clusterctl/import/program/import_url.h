/* The source of an import that is a URL. */
#pragma once

#include "clusterctl/import/program/import_job.h"

/* Downloads and unpacks the file, and adds it to import_files.h under the name *ret_name (owner: caller). -EEXIST: the
 * import's name is taken; -EINVAL: a domain is to be imported from something else than an OVA or XVA. Also fails like
 * download_url() or unpack_layer(). */
int import_url_fetch(struct import_job *job, char **ret_name);
