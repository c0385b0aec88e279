/* The bare guest's ticks: Ethernet, ARP (RFC 826), IP and UDP, as far as one datagram to one observer needs them. See
 * bareguest.h. */
#include "tests/lab/support/bareguest/bareguest.h"
#include "tests/lab/support/guest/guest_tick.h"

#define TYPE_IP 0x0008 /* all numbers here are in the order of the network */
#define TYPE_IPV6 0xdd86
#define TYPE_ARP 0x0608
#define ARP_ETHERNET 0x0100
#define ARP_SIZES 0x0406
#define ARP_REQUEST 0x0100
#define ARP_REPLY 0x0200
#define LINK_LOCAL 0x80fe
#define IP_HOPS 64
#define IP_UDP 17
#define ARP_INTERVAL_MS 100u

struct ethernet {
	uint8_t to[6], from[6];
	uint16_t type;
} __attribute__((packed));

struct arp_frame {
	struct ethernet ethernet;
	uint16_t hardware, protocol, sizes, operation;
	uint8_t from[6];
	uint32_t from_address;
	uint8_t to[6];
	uint32_t to_address;
} __attribute__((packed));

struct tick_frame {
	struct ethernet ethernet;
	uint8_t version, service;
	uint16_t length, id, fragment;
	uint8_t hops, protocol;
	uint16_t checksum;
	uint32_t from_address, to_address;
	uint16_t from_port, to_port, udp_length, udp_checksum;
	struct guest_tick tick;
} __attribute__((packed));

struct ipv6_frame {
	struct ethernet ethernet;
	uint32_t version;
	uint16_t length;
	uint8_t protocol, hops;
	uint32_t from_address[4], to_address[4];
	uint16_t from_port, to_port, udp_length, udp_checksum;
} __attribute__((packed));

static struct tick_frame frame; /* complete but for the tick once the observer has answered */
static struct arp_frame request;
static bool observer_found;

static uint16_t swap(unsigned value)
{
	return __builtin_bswap16((uint16_t)value);
}

/* RFC 1071. sum: of the words that are not among the bytes. */
static uint16_t checksum(const uint8_t *bytes, unsigned n, uint32_t sum)
{
	for (unsigned i = 0; i < n; i += 2)
		sum += bytes[i] | (uint32_t)bytes[i + 1] << 8;
	sum = (sum & 0xffff) + (sum >> 16);
	return (uint16_t) ~(sum + (sum >> 16));
}

bool net_start(void)
{
	const struct bare_options *options = &guest.options;
	uint8_t mac[6];

	if (!options->address || !virtio_net_start(mac))
		return false;
	request = (struct arp_frame){.ethernet.type = TYPE_ARP,
				     .hardware = ARP_ETHERNET,
				     .protocol = TYPE_IP,
				     .sizes = ARP_SIZES,
				     .operation = ARP_REQUEST,
				     .from_address = options->address,
				     .to_address = options->observer};
	frame = (struct tick_frame){.ethernet.type = TYPE_IP,
				    .version = 0x45,
				    .length = swap(sizeof(frame) - sizeof(frame.ethernet)),
				    .hops = IP_HOPS,
				    .protocol = IP_UDP,
				    .from_address = options->address,
				    .to_address = options->observer,
				    .from_port = swap(options->observer_port),
				    .to_port = swap(options->observer_port),
				    .udp_length = swap(sizeof(frame.tick) + 8)};
	frame.checksum = checksum(&frame.version, 20, 0);
	__builtin_memset(request.ethernet.to, 0xff, 6);
	__builtin_memcpy(request.ethernet.from, mac, 6);
	__builtin_memcpy(request.from, mac, 6);
	__builtin_memcpy(frame.ethernet.from, mac, 6);
	return true;
}

/* Look for the observer's answer; ask again from time to time. */
static void observer_find(void)
{
	static struct arp_frame reply;
	static unsigned since_arp_ms = ARP_INTERVAL_MS;

	while (!observer_found && virtio_net_receive(&reply, sizeof(reply)) > 0)
		if (reply.ethernet.type == TYPE_ARP && reply.operation == ARP_REPLY &&
		    reply.from_address == guest.options.observer) {
			__builtin_memcpy(frame.ethernet.to, reply.from, 6);
			observer_found = true;
		}
	since_arp_ms += guest.options.tick_ms;
	if (!observer_found && since_arp_ms >= ARP_INTERVAL_MS) {
		since_arp_ms = 0;
		virtio_net_send(&request, sizeof(request));
	}
}

static void send_ipv6(void)
{
	static struct ipv6_frame six;

	six = (struct ipv6_frame){.ethernet = frame.ethernet,
				  .version = 0x60,
				  .length = swap(8),
				  .protocol = IP_UDP,
				  .hops = IP_HOPS,
				  .from_address = {LINK_LOCAL, 0, 0, frame.from_address},
				  .to_address = {LINK_LOCAL, 0, 0, frame.to_address},
				  .from_port = frame.from_port,
				  .to_port = frame.to_port,
				  .udp_length = swap(8)};
	six.ethernet.type = TYPE_IPV6;
	/* Over both addresses and the UDP header. */
	six.udp_checksum = checksum(&six.hops + 1, 40, (uint32_t)six.length + swap(IP_UDP));
	virtio_net_send(&six, sizeof(six));
}

/* Once every tick_ms, in the interrupt. */
void net_tick(void)
{
	if (!observer_found) {
		observer_find();
		return;
	}
	frame.tick = (struct guest_tick){.magic = GUEST_TICK_MAGIC,
					 .boot_id = guest.boot_id,
					 .seq = ++guest.ticks,
					 .verify_errors = memory_errors(),
					 .monotonic_ns = machine_clock_ns()};
	virtio_net_send(&frame, sizeof(frame));
	if (guest.options.ipv6)
		send_ipv6();
}
