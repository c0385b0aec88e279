#include <arpa/inet.h>
#include <errno.h>
#include <net/if.h>
#include <netinet/ether.h>
#include <netpacket/packet.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "hypervisor/network/l2_probe.h"

#define TYPE_LOCAL_EXPERIMENT 0x88b5 /* IEEE 802, "Local Experimental Ethertype 1" */
#define READ_MAX 256		     /* frames of others read in one go */

struct probe_frame {
	struct ether_header header;
	char name[8];
	uint8_t mark[L2_PROBE_TOKEN_BYTES];
	uint8_t padding[60 - sizeof(struct ether_header) - 8 - L2_PROBE_TOKEN_BYTES]; /* the minimum of Ethernet */
} __attribute__((packed));

static const char frame_name[8] = "gantry";

int l2_probe_open(const char *bridge, struct err *err)
{
	_cleanup_close_ int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_ll address = {.sll_family = AF_PACKET,
				      .sll_protocol = htons(TYPE_LOCAL_EXPERIMENT),
				      .sll_ifindex = (int)if_nametoindex(bridge)};

	if (!address.sll_ifindex)
		return err_set(err, ENODEV, "there is no bridge %s", bridge);
	if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return err_set(err, errno, "cannot listen on bridge %s: %s", bridge, strerror(errno));
	return TAKE_FD(fd);
}

int l2_probe_send(int fd, uint32_t vlan, const uint8_t mark[L2_PROBE_TOKEN_BYTES], uint32_t bytes, struct err *err)
{
	const uint16_t tag[] = {htons(ETHERTYPE_VLAN), htons((uint16_t)vlan)};
	struct probe_frame frame = {.header.ether_type = htons(TYPE_LOCAL_EXPERIMENT)};
	size_t len = bytes + sizeof(frame.header) > sizeof(frame) ? bytes + sizeof(frame.header) : sizeof(frame);
	_cleanup_free_ uint8_t *all = mem_alloc(len + sizeof(tag));
	struct sockaddr_ll own;
	socklen_t own_len = sizeof(own);

	if (getsockname(fd, (struct sockaddr *)&own, &own_len) < 0)
		return err_set(err, errno, "the bridge's address is not known: %s", strerror(errno));
	memset(frame.header.ether_dhost, 0xff, ETH_ALEN);
	memcpy(frame.header.ether_shost, own.sll_addr, ETH_ALEN);
	memcpy(frame.name, frame_name, sizeof(frame.name));
	memcpy(frame.mark, mark, L2_PROBE_TOKEN_BYTES);
	memcpy(all, &frame, sizeof(frame));
	if (vlan != 0) {
		memmove(all + 2 * ETH_ALEN + sizeof(tag), all + 2 * ETH_ALEN, len - 2 * ETH_ALEN);
		memcpy(all + 2 * ETH_ALEN, tag, sizeof(tag));
		len += sizeof(tag);
	}
	if (send(fd, all, len, 0) < 0)
		return err_set(err, errno, "cannot send on the bridge: %s", strerror(errno));
	return 0;
}

bool l2_probe_receive(int fd, uint8_t ret[L2_PROBE_TOKEN_BYTES], uint32_t *ret_bytes)
{
	for (int i = 0; i < READ_MAX; i++) {
		struct probe_frame frame;
		struct sockaddr_ll from;
		socklen_t len = sizeof(from);
		ssize_t n = recvfrom(fd, &frame, sizeof(frame), MSG_TRUNC, (struct sockaddr *)&from, &len);

		if (n < 0)
			break;
		if ((size_t)n < sizeof(frame) - sizeof(frame.padding) || from.sll_pkttype == PACKET_OUTGOING ||
		    memcmp(frame.name, frame_name, sizeof(frame.name)) != 0)
			continue;
		memcpy(ret, frame.mark, L2_PROBE_TOKEN_BYTES);
		*ret_bytes = (uint32_t)((size_t)n - sizeof(frame.header));
		return true;
	}
	return false;
}

bool l2_probe_was_received(int fd, const uint8_t mark[L2_PROBE_TOKEN_BYTES])
{
	uint8_t one[L2_PROBE_TOKEN_BYTES];
	bool heard = false;
	uint32_t bytes;

	while (l2_probe_receive(fd, one, &bytes))
		heard |= memcmp(one, mark, L2_PROBE_TOKEN_BYTES) == 0;
	return heard;
}
