/* Commands to a running guest that are done at once, without a task: restart, reset, buttons, keys, NMI, a screenshot,
 * a core of its memory. One at a time for each client; the answer is DomainActed or an error. Files are sent part by
 * part, as the client requests them. */
#pragma once

#include "agent/daemon/domain/client.h"

/* Starts a client's command for a guest. -ENOENT: the domain does not run here; -EBUSY: the client has a command in
 * progress; -EAGAIN: the domain's state does not allow it now; -EINVAL: the command does not apply to it. Also fails
 * like qmp_execute(), core_dump_create_file() or core_dump_write(). */
int guest_command_begin(struct client *c, const Gantry__DomainAct *act, struct err *err);
/* Sends the next part of the file. */
void guest_command_send_chunk_to_client(struct client *c);
/* Called once per pass: checks the guests that were asked to restart. */
void guest_command_poll_all_reboots(struct host *h);
void guest_command_detach_client(struct client *c);
