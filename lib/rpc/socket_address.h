/* Socket addresses of either IP family. */
#pragma once

#include <uv.h>

/* Returns false unless the text is an IPv4 or IPv6 address. The latter may have a zone: "fe80::1%eth0". */
static inline bool socket_address_parse(const char *ip, int port, struct sockaddr_storage *ret)
{
	return uv_ip4_addr(ip, port, (struct sockaddr_in *)ret) == 0 ||
	       uv_ip6_addr(ip, port, (struct sockaddr_in6 *)ret) == 0;
}
