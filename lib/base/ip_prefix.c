#include "lib/base/ip_prefix.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct prefix {
	int family;
	unsigned char bytes[sizeof(struct in6_addr)];
	unsigned bits;
};

static bool parse_ip_prefix(const char *text, struct prefix *ret)
{
	const char *slash = strchr(text, '/');
	size_t len = slash ? (size_t)(slash - text) : strlen(text);
	char address[INET6_ADDRSTRLEN], *end;
	unsigned long bits;

	*ret = (struct prefix){.family = strchr(text, ':') ? AF_INET6 : AF_INET};
	if (len >= sizeof(address))
		return false;
	memcpy(address, text, len);
	address[len] = '\0';
	if (inet_pton(ret->family, address, ret->bytes) != 1)
		return false;
	ret->bits = ret->family == AF_INET ? 32 : 128;
	if (!slash)
		return true;
	bits = strtoul(slash + 1, &end, 10);
	if (!isdigit((unsigned char)slash[1]) || *end || bits > ret->bits)
		return false;
	ret->bits = (unsigned)bits;
	return true;
}

bool ip_prefix_is_valid(const char *text)
{
	struct prefix p;

	return parse_ip_prefix(text, &p);
}

bool ip_prefix_contains(const char *prefix, const char *address)
{
	struct prefix p, a;
	unsigned whole, rest;

	if (!parse_ip_prefix(prefix, &p) || !parse_ip_prefix(address, &a) || p.family != a.family)
		return false;
	whole = p.bits / 8;
	rest = p.bits % 8;
	if (memcmp(p.bytes, a.bytes, whole) != 0)
		return false;
	return !rest || !((p.bytes[whole] ^ a.bytes[whole]) >> (8 - rest));
}

bool ip_prefix_of_client(const char *address, char ret[IP_SITE_CHARS])
{
	static const unsigned char mapped[12] = {[10] = 0xff, [11] = 0xff};
	struct prefix p;

	if (strchr(address, '/') || !parse_ip_prefix(address, &p))
		return false;
	if (p.family == AF_INET6 && memcmp(p.bytes, mapped, sizeof(mapped)) == 0) {
		p.family = AF_INET;
		memmove(p.bytes, p.bytes + sizeof(mapped), 4);
	}
	if (p.family == AF_INET6)
		memset(p.bytes + 8, 0, 8);
	inet_ntop(p.family, p.bytes, ret, INET6_ADDRSTRLEN);
	if (p.family == AF_INET6)
		strcat(ret, "/64");
	return true;
}

const char *ip_canonical_address(const char *text, char ret[IP_SITE_CHARS])
{
	int family = strchr(text, ':') ? AF_INET6 : AF_INET;
	struct in6_addr binary;

	return inet_pton(family, text, &binary) == 1 ? inet_ntop(family, &binary, ret, IP_SITE_CHARS) : NULL;
}
