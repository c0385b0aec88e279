#include "hypervisor/network/dhcp_release.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define SERVER_PORT 67
#define OPTIONS_AT 236 /* after the fields of BOOTP */
#define RELEASE 7

int dhcp_release(const char *ifname, const char *server, const char *mac, const char *ip, struct err *err)
{
	/* A request from Ethernet, with an address of 6 bytes. */
	uint8_t packet[300] = {1, 1, 6};
	/* The cookie of the options, the message type, and whose lease it is; 255 ends them. */
	uint8_t options[] = {99, 130, 83, 99, 53, 1, RELEASE, 54, 4, 0, 0, 0, 0, 255};
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(SERVER_PORT)};
	_cleanup_close_ int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	uint8_t *nic = packet + 28;

	if (inet_pton(AF_INET, server, &to.sin_addr) != 1 || inet_pton(AF_INET, ip, packet + 12) != 1 ||
	    sscanf(mac, "%2hhx:%2hhx:%2hhx:%2hhx:%2hhx:%2hhx", nic, nic + 1, nic + 2, nic + 3, nic + 4, nic + 5) != 6)
		return err_set(err, EINVAL, "lease of %s for %s: not a valid lease", ip, mac);
	memcpy(options + 9, &to.sin_addr, 4);
	memcpy(packet + OPTIONS_AT, options, sizeof(options));
	/* Sent through the bridge by name: dnsmasq accepts no other interface. */
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, ifname, (socklen_t)strlen(ifname)) < 0 ||
	    sendto(fd, packet, sizeof(packet), 0, (struct sockaddr *)&to, sizeof(to)) < 0)
		return err_set(err, errno, "lease of %s for %s: it cannot be released: %s", ip, mac, strerror(errno));
	return 0;
}
