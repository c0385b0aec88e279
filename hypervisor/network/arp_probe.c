#include "hypervisor/network/arp_probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <net/if.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

int arp_probe_open(const char *bridge, struct err *err)
{
	_cleanup_close_ int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_ll address = {
		.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = (int)if_nametoindex(bridge)};

	if (!address.sll_ifindex)
		return err_set(err, ENODEV, "there is no bridge %s", bridge);
	if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return err_set(err, errno, "cannot listen on bridge %s: %s", bridge, strerror(errno));
	return TAKE_FD(fd);
}

int arp_probe_send(int fd, uint32_t address, struct err *err)
{
	struct ether_arp request = {.ea_hdr = {.ar_hrd = htons(ARPHRD_ETHER),
					       .ar_pro = htons(ETH_P_IP),
					       .ar_hln = ETH_ALEN,
					       .ar_pln = sizeof(address),
					       .ar_op = htons(ARPOP_REQUEST)}};
	struct sockaddr_ll at;
	socklen_t len = sizeof(at);

	if (getsockname(fd, (struct sockaddr *)&at, &len) < 0)
		return err_set(err, errno, "the bridge's address is not known: %s", strerror(errno));
	memcpy(request.arp_sha, at.sll_addr, ETH_ALEN);
	address = htonl(address);
	memcpy(request.arp_tpa, &address, sizeof(address));
	memset(at.sll_addr, 0xff, ETH_ALEN);
	if (sendto(fd, &request, sizeof(request), 0, (struct sockaddr *)&at, sizeof(at)) < 0)
		return err_set(err, errno, "cannot send on the bridge: %s", strerror(errno));
	return 0;
}

bool arp_probe_read_reply(int fd, uint32_t *ret_address, char ret_mac[18])
{
	struct ether_arp reply;
	ssize_t n;

	while ((n = recv(fd, &reply, sizeof(reply), 0)) >= 0) {
		const uint8_t *mac = reply.arp_sha;

		if ((size_t)n < sizeof(reply) || reply.ea_hdr.ar_op != htons(ARPOP_REPLY) ||
		    reply.ea_hdr.ar_pro != htons(ETH_P_IP))
			continue;
		memcpy(ret_address, reply.arp_spa, sizeof(*ret_address));
		*ret_address = ntohl(*ret_address);
		snprintf(ret_mac, 18, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4], mac[5]);
		return true;
	}
	return false;
}
