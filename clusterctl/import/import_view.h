/* Shows what an import would create, for `import --dry-run`. */
#pragma once

#include "clusterctl/command.h"
#include "lib/view/cluster_verify.h"

/* Prints what the import of a machine would create. pool: destination of the disks, or NULL. problem: why it cannot be
 * imported, or NULL */
void import_view_print_plan(const struct invocation *inv, const char *file, const char *pool,
			    const Gantry__ImportPlan *plan, const char *problem);
/* The result borrows from the plan. Owner: caller, findings_free_health_report(). */
struct findings import_view_findings(const Gantry__ImportPlan *plan);
/* Fails like output_table_print_and_free(). */
int import_view_print_esxi_machines(struct invocation *inv, const Gantry__ImportPlan *plan);
