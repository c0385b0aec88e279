/* IP addresses and networks: "10.1.0.0/16", "10.1.2.3", "fd00::/8". */
#pragma once

#define IP_SITE_CHARS 64

/* Parses an IP address with or without a prefix length. */
bool ip_prefix_is_valid(const char *text);
/* Returns whether the address is in the network, or equal to it if it has no prefix length, regardless of notation. */
bool ip_prefix_contains(const char *prefix, const char *address);
/* Returns the part of an address that identifies a client: the address itself, or the /64 of an IPv6 address, because
 * clients usually have a whole /64. False: not an address. */
bool ip_prefix_of_client(const char *address, char ret[IP_SITE_CHARS]);
/* Returns ret with the address in its usual notation (RFC 5952), or NULL if the text is no address. */
const char *ip_canonical_address(const char *text, char ret[IP_SITE_CHARS]);
