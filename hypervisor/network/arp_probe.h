/* Finds out who has an IPv4 address in the segment of a bridge, with ARP requests like those that a host sends before
 * it uses an address (RFC 5227, "ARP Probe"): they leave no false entries in other hosts. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"

/* Opens a non-blocking socket for requests on this bridge. -ENODEV: there is no such bridge; otherwise the errno of
 * socket(2) or bind(2). Owner: caller (close()). */
int arp_probe_open(const char *bridge, struct err *err);
/* Sends an ARP request for an address. address: in the host's byte order. Fails with the errno of getsockname(2) or
 * sendto(2). */
int arp_probe_send(int fd, uint32_t address, struct err *err);
/* Reads the next answer. false: there is none. */
bool arp_probe_read_reply(int fd, uint32_t *ret_address, char ret_mac[18]);
