/* Copies files between this machine and the host that answers, as transfers (proto/ctl.proto). A terminal shows the
 * progress. Errors of all functions: those of ctl_call(), and the errno of read(2) or write(2). */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Sends a request that a Transfer answers. Owner of *ret: caller. */
int transfer_begin(struct invocation *inv, Gantry__CtlMessage *request, Gantry__Transfer **ret);
/* Sends the part of the file that the upload does not have yet. fd has to be seekable. */
int transfer_upload(struct invocation *inv, const Gantry__Transfer *transfer, int fd);
/* Writes a transfer that is READY to fd. An empty regular file gets holes for zeros. */
int transfer_download(struct invocation *inv, const char *id, int fd);
/* Deletes a transfer if that is possible, also after Ctrl-C. Leaves inv->err as it is. */
void transfer_delete(struct invocation *inv, const char *id);
