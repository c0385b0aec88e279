/* Who else uses the disks of a machine. The source's kernel and its running domains decide, not names or files. */
#pragma once

#include "clusterctl/import/takeover/source.h"

/* Notes the disks and backing files that the source's machines are configured with. Call it before any plan. Only
 * errors of the connection (-ENOTCONN, -EINTR) are errors. */
int disk_users_index_configurations(struct source *s);
/* Checks that nobody but the machine has its planned disks, and that it runs with no others. -EBUSY: the text names the
 * user, or why that is unknown. Also fails like source_ssh_command(). */
int disk_users_check_machine(struct source *s, const struct machine *m, bool running);
/* Checks that nobody on the source's host has this address open. Fails like disk_users_check_machine(). */
int disk_users_check_none(struct source *s, const char *address);
