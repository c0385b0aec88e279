/* Imports a machine from an ESXi host (docs/admin/import-esxi.md). */
#pragma once

#include <stdbool.h>

#include "clusterctl/import/import_machine.h"

bool esxi_is_url(const char *text);
/* Returns the name of a given option that only an import from ESXi knows, or NULL. */
const char *esxi_find_esxi_only_option(const struct invocation *inv);
/* Carries out `import esxi://...`, and returns as a command does. Reads the cluster's state itself. -EINVAL: an
 * argument is invalid, or the machine cannot be imported yet; -EPERM: the user is not root; -ENOENT: there is no such
 * machine; -EEXIST: it is imported already; -EAGAIN, -EBUSY: it changes meanwhile; -ETIMEDOUT: it does not shut down.
 * Also fails like esxi_connect(), esxi__copy_disks(), esxi__convert_guest() or task_run(). */
int esxi_import(struct invocation *inv, const struct import_options *options);
