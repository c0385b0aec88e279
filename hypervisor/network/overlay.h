/* The links behind a network's bridge on this host: a VLAN of another bridge, or a VXLAN to the other hosts, and the
 * address of its gateway. Synchronous, as bridge.h; all idempotent. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

/* Creates "br0.42" on the bridge br0: its tagged frames are untagged here. */
int vlan_link_ensure(const char *name, const char *parent, uint32_t vlan, struct err *err);
/* Broadcasts go to each of these addresses; the others are learnt. peers: IP addresses of the other hosts. known: an
 * interface that exists has so many of the first ones already. */
int vxlan_link_ensure(const char *name, uint32_t number, const char *const *peers, size_t n, size_t known,
		      struct err *err);
/* address: "10.5.0.1/24"; NULL: the bridge should have none. Its MAC address is then `mac`, which the guests know from
 * the previous gateway. */
int bridge_address_set(const char *bridge, const char *address, const char *mac, struct err *err);
/* Deletes only an interface that was created here: another one, or none, is success. */
int link_delete(const char *name, struct err *err);
