/* Names and addresses from others, before they are written into nftables rules and files of dnsmasq: parsed and written
 * again, or refused. Pure. */
#pragma once

#include <arpa/inet.h>

#define NET_TEXT_MAC_BYTES 18

/* False: not a MAC address, and ret is empty. */
bool net_text_normalize_mac(const char *text, char ret[NET_TEXT_MAC_BYTES]);
/* Writes an IP address in its canonical form. Returns AF_INET or AF_INET6; 0: it is no address, and ret is empty.
 * Cannot fail otherwise. */
int net_text_normalize_ip(const char *text, char ret[INET6_ADDRSTRLEN]);
/* Letters, digits and . _ - : @ +, at most 15 of them and not beginning with '-': a name that is safe in every file. */
bool net_text_is_ifname(const char *text);
