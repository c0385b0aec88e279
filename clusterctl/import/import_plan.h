/* What a machine that was read becomes in the cluster. clusterctl and gantry-import both check it here. */
#pragma once

#include "clusterctl/import/import_machine.h"

/* The results of these three borrow from their arguments. */
struct import_options import_options_of_request(const Gantry__CmdImportStart *c);
Gantry__Volume import_disk_volume(const struct import_disk *disk, const char *pool);
Gantry__CmdDomainCreate import_machine_command(const struct import_options *options, const struct import_machine *m,
					       bool start);

/* Checks with a dry run that the cluster would create the domain and the volumes of m->disks, and start it. What only
 * prevents a start that was not asked for becomes a note. Fails like import_machine_check_conflicts() or
 * ctl_dry_run_command(). */
int import_machine_check(struct invocation *inv, const struct import_options *options, struct import_machine *m);
/* Adds copies of the machine's specification, disks and notes to the plan. */
void import_machine_describe(const struct import_machine *m, Gantry__ImportPlan *plan);
