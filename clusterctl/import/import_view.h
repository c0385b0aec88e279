/* Shows what an import would create, for `import --dry-run`. */
#pragma once

#include "clusterctl/import/import_machine.h"

/* Prints what the import of a machine would create. pool: destination of the disks, or NULL. problem: why it cannot be
 * imported, or NULL */
void import_view_print_plan(const struct invocation *inv, const char *pool, const struct import_machine *m,
			    const char *problem);
