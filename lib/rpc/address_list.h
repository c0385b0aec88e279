/* The addresses at which one host can be reached, as one text: "192.0.2.1,198.51.100.1", the preferred one first. All
 * functions that connect to a host or listen for it take such a list (docs/internals/connections.md). Pure. */
#pragma once

#include <stddef.h>

/* Returns `first` and then `more`, without empty addresses and repetitions. Owner: caller. */
char *address_list_new(const char *first, char *const *more, size_t n);
/* Returns the address at *list and advances to the next one; NULL: there is none. Owner: caller. */
char *address_list_next(const char **list);
bool address_list_contains(const char *list, const char *address);
bool address_list_has_several(const char *list);

/* For a Host or a PeerHost: its addresses on the cluster links. Owner: caller. */
#define HOST_ADDRESSES(h) address_list_new((h)->address, (h)->links, (h)->n_links)
/* The same for migrations and replication, which stay in the migration network if the host has one. */
#define HOST_MIGRATION_ADDRESSES(h)                                                                                    \
	(*(h)->migration_address ? address_list_new((h)->migration_address, NULL, 0) : HOST_ADDRESSES(h))
