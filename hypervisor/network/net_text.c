#include "hypervisor/network/net_text.h"

#include <ctype.h>
#include <linux/if.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

bool net_text_normalize_mac(const char *text, char ret[NET_TEXT_MAC_BYTES])
{
	bool good = strlen(text) == NET_TEXT_MAC_BYTES - 1;

	for (size_t i = 0; good && i < NET_TEXT_MAC_BYTES - 1; i++)
		good = i % 3 == 2 ? text[i] == ':' : isxdigit((unsigned char)text[i]) != 0;
	for (size_t i = 0; i < NET_TEXT_MAC_BYTES; i++)
		ret[i] = good ? (char)tolower((unsigned char)text[i]) : '\0';
	return good;
}

int net_text_normalize_ip(const char *text, char ret[INET6_ADDRSTRLEN])
{
	int family = strchr(text, ':') ? AF_INET6 : AF_INET;
	uint8_t bytes[16];

	ret[0] = '\0';
	if (inet_pton(family, text, bytes) != 1)
		return 0;
	inet_ntop(family, bytes, ret, INET6_ADDRSTRLEN);
	return family;
}

bool net_text_is_ifname(const char *text)
{
	size_t len = strlen(text);

	return len > 0 && len < IFNAMSIZ && *text != '-' &&
	       strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:@+") == len;
}
