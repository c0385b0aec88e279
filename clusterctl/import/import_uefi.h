/* The UEFI variables of a machine that is imported from files. */
#pragma once

#include "clusterctl/import/import_machine.h"

/* Replaces the path of the old host in spec->uefi_vars by the variables in that file, or else by a note. */
void import_uefi_variables(struct import_machine *m);
