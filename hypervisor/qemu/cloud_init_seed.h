/* The files that a guest's cloud-init reads (datasource NoCloud). The same specification always gives the same bytes,
 * so that they do not change in a migration. Pure. */
#pragma once

#include <stddef.h>

#include "proto/domain.pb-c.h"

#define CLOUD_INIT_LABEL "cidata"
#define CLOUD_INIT_IMAGE "cloud-init.iso" /* in the domain's run directory */

/* Returns the name of the i-th file, or NULL if there are no more. */
const char *cloud_init_seed_file_name(size_t i);
/* Returns its content, or NULL if this domain does not have the file. Owner: caller. */
char *cloud_init_seed_file_content(const Gantry__DomainSpec *spec, size_t i);
