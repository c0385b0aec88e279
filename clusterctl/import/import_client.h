/* clusterctl's side of an import: it begins the task, and gives it the files that its host cannot read. */
#pragma once

#include "clusterctl/import/import_plan.h"

/* Begins the import, and waits for it unless --no-wait is given. Fails like task_run(). */
int import_run_task(struct invocation *inv, Gantry__CmdImportStart *request, const char *done);
/* Makes this file, which may be a pipe or "-", the first and only one of import_files.h. Fails with the errno of
 * open(2), or like file_target_copy(). */
int import_begin_files(struct invocation *inv, const char *path);
/* Runs the import of those files, when import_machine_read() has added the others. Fails like transfer_upload() or
 * task_run(). */
int import_run_files(struct invocation *inv, const Gantry__CmdImportStart *request, const char *done);

bool import_is_esxi_url(const char *text);
/* Returns the name of a given option that only an import from ESXi knows, or NULL. */
const char *import_find_esxi_option(const struct invocation *inv);
/* Carries out `import esxi://...`. Fails like cmd_prompt_or_read_password(), cmd_read_file() or task_run(). */
int import_run_esxi(struct invocation *inv, const Gantry__CmdImportStart *request);
