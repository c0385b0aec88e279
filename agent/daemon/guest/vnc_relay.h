/* Relays a domain's VNC display to a client on another host: bytes between the client's connection and the address on
 * which QEMU listens. One for each client. QEMU's output is read only as fast as the viewer reads. */
#pragma once

#include "agent/daemon/domain/client.h"

/* Sends the display's bytes as ConsoleData. -ENOENT: the domain is not here, or has no VNC display. -EBUSY: the client
 * has a display already; otherwise the errno of connect(2). */
int vnc_relay_open(struct client *c, const Gantry__ConsoleOpen *open, struct err *err);
void vnc_relay_client_input(struct client *c, const uint8_t *data, size_t len);
void vnc_relay_client_drained(struct client *c);
void vnc_relay_detach_client(struct client *c);
/* Tells the viewers that the guest continues elsewhere, and that this display is outdated. */
void vnc_relay_detach_viewers(struct domain *d, const char *why);
