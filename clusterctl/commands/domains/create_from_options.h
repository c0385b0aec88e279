/* `create NAME --image ...`: a domain without a file. It sends only what the user has chosen; clusterd adds the rest.
 */
#pragma once

#include "clusterctl/import/domain_file.h"

/* Returns the name of a given option that describes a domain in place of a file, or NULL. */
const char *create_find_machine_option(const struct invocation *inv);
/* Creates the domain inv->args[0], and says how to log in. -EINVAL: an option is invalid, or does not fit the others.
 * Also fails like task_run() or import_run_image(). */
int create_from_options(struct invocation *inv, const struct domain_file_way *way);
