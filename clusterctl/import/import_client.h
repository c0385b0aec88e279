/* clusterctl's side of an import: it begins the task, and gives it the files that its host cannot read. */
#pragma once

#include "clusterctl/import/import_plan.h"

/* Begins the import, and waits for it unless --no-wait is given. Fails like task_run(). */
int import_run_task(struct invocation *inv, Gantry__CmdImportStart *request, const char *done);
/* Returns the volume that the import of one image creates. It borrows from c. */
Gantry__Volume import_requested_volume(const Gantry__CmdImportStart *c);
/* Checks that the cluster would create that volume with this size. Fails like ctl_dry_run_command(). */
int import_dry_run_volume(struct ctl_client *client, const Gantry__CmdImportStart *request, uint64_t size_bytes,
			  struct err *err);
/* Makes this file, which may be a pipe or "-", the first and only one of import_files.h. Fails with the errno of
 * open(2), or like file_target_copy(). */
int import_begin_files(struct invocation *inv, const char *path);
/* Runs the import of those files, when import_machine_read() has added the others. Fails like transfer_upload() or
 * task_run(). */
int import_run_files(struct invocation *inv, const Gantry__CmdImportStart *request, const char *done);

/* The options of a command that takes a URL. */
/* clang-format off */
#define IMPORT_CHECKSUM_OPTIONS \
	{"sha256", 0, "DIGITS", "URL: the checksum of the file on the server", ARG_TEXT}, \
	{"sha512", 0, "DIGITS", "URL: the same as SHA-512", ARG_TEXT}
#define IMPORT_URL_OPTIONS IMPORT_CHECKSUM_OPTIONS, \
	{"ca-file", 0, "FILE", "URL: trust this CA instead of the system's", ARG_FILE}
/* clang-format on */
/* Returns whether the source is a URL, or has to be one because of a checksum. */
bool import_is_from_url(const struct invocation *inv, const char *source);
/* Runs the import from this URL. -EINVAL: it is none. Also fails like cmd_read_file() or task_run(). */
int import_run_url(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request);
/* Checks that the cluster would begin that import, and downloads nothing. Fails like import_run_url(). */
int import_dry_run_url(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request);
/* Runs the import of one image, from a URL or a file. Fails like import_run_url(), import_begin_files() or
 * import_run_files(). */
int import_run_image(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request);

bool import_is_esxi_url(const char *text);
/* Returns the name of a given option that only an import from ESXi knows, or NULL. */
const char *import_find_esxi_option(const struct invocation *inv);
/* Carries out `import esxi://...`. Fails like cmd_prompt_or_read_password(), cmd_read_file() or task_run(). */
int import_run_esxi(struct invocation *inv, const Gantry__CmdImportStart *request);
