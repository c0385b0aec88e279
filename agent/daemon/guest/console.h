/* The serial consoles of the domains here. Only the agent connects to QEMU's console socket; it keeps the last
 * LIMIT_CONSOLE_HISTORY_BYTES and sends all output to every watcher; one of them may write. A watcher that does not
 * read is disconnected at the limit of its connection; a guest that does not read its input blocks only its writer. */
#pragma once

#include <stddef.h>

#include "agent/daemon/domain/client.h"
#include "agent/daemon/domain/domain.h"

/* Connects once QEMU is up. from_log: the history begins with the end of the console's log (after a restart of the
 * agent). Idempotent. */
void console_connect_to_qemu(struct domain *d, bool from_log);
/* Moves the console to the successor of a live update, with its history and its clients. */
void console_reconnect_to_qemu(struct domain *d);
/* Tells the watchers why QEMU has ended. */
void console_detach_from_qemu(struct domain *d, const char *why);
/* Attaches a client to a domain's console, and sends the history first. -ENOENT: no such domain here; -EBUSY: the
 * console has a writer already, or the client has a console. */
int console_open_for_client(struct client *c, const Gantry__ConsoleOpen *open, struct err *err);
/* Sends keystrokes without becoming the writer. */
void console_send_keys(struct domain *d, const void *data, size_t len);
void console_handle_client_input(struct client *c, const uint8_t *data, size_t len);
void console_detach_client(struct client *c);
