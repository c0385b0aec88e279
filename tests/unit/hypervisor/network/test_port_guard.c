/* Frames of a guest against the filter rules of its port, in the test's own network namespace. Needs root. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_packet.h>
#include <linux/if_tun.h>
#include <net/ethernet.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/nft_table.h"
#include "hypervisor/network/port_guard.h"

#define OURS "\x02\x16\x3e\x00\x00\x05"
#define OTHERS "\x02\x16\x3e\x00\x00\x06"
#define ALL "\xff\xff\xff\xff\xff\xff"
#define VNET_HEADER_BYTES 10

/* The rules of both families, one after the other: what Open vSwitch would get passes the same place as what a bridge
 * gets. */
static struct nft_table tables[] = {[GUARD_BRIDGE] = {.family = "bridge", .name = "gantry"},
				    [GUARD_NETDEV] = {.family = "netdev", .name = "gantry"}};
static enum port_guard_family family = GUARD_BRIDGE;
static const struct port_guard port = {.ifname = "vif7.0", .mac = "02:16:3e:00:00:05", .ip = "10.0.0.5 2001:db8::5"};
static int tap = -1, heard = -1;

static int enter_namespace(void **state)
{
	struct ifreq request = {.ifr_name = "vif7.0", .ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL)};
	struct err err = {0};
	int index;

	if (unshare(CLONE_NEWNET) < 0) {
		print_message("skipped: no network namespace: %s\n", strerror(errno));
		exit(77);
	}
	assert_int_equal(bridge_ensure("gbr0", NULL, &err), 0);
	assert_int_equal(tap_create("vif7.0", "gbr0", 0, 1, &err), 0);
	tap = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
	assert_int_equal(ioctl(tap, TUNSETIFF, &request), 0);
	heard = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	strcpy(request.ifr_name, "gbr0");
	assert_int_equal(ioctl(heard, SIOCGIFINDEX, &request), 0);
	index = request.ifr_ifindex;
	at.sll_ifindex = index;
	assert_int_equal(bind(heard, (struct sockaddr *)&at, sizeof(at)), 0);
	return 0;
}

static bool arp_passes(const char *source, const char *sender, const char *ip);

/* A port takes part in its bridge a moment after QEMU has opened the tap. */
static int wait_for_bridge(void **state)
{
	int rc = enter_namespace(state);

	for (int tries = 0; tries < 100 && !arp_passes(OTHERS, OTHERS, "10.0.0.6"); tries++)
		;
	return rc;
}

/* Does a frame of the guest to all get through? What its host says itself is not meant. */
static bool passes(const char *source, uint16_t type, const void *payload, size_t len)
{
	uint8_t frame[VNET_HEADER_BYTES + 1514] = {0}, got[2048];
	uint8_t *ethernet = frame + VNET_HEADER_BYTES;
	size_t size = len < 60 ? 74 : len + 14;
	bool found = false;
	ssize_t n;

	while (recv(heard, got, sizeof(got), 0) > 0)
		;
	memcpy(ethernet, ALL, 6);
	memcpy(ethernet + 6, source, 6);
	ethernet[12] = type >> 8;
	ethernet[13] = type & 0xff;
	memcpy(ethernet + 14, payload, len);
	assert_int_equal(write(tap, frame, VNET_HEADER_BYTES + size), VNET_HEADER_BYTES + size);
	/* The kernel hands it on in the call, or right after it. */
	for (int tries = 0; tries < 20 && !found; tries++) {
		while ((n = recv(heard, got, sizeof(got), 0)) > 0)
			found |= n >= 14 + (ssize_t)len && !memcmp(got + 6, source, 6) &&
				 !memcmp(got + 14, payload, len);
		usleep(found ? 0 : 1000);
	}
	return found;
}

static bool arp_passes(const char *source, const char *sender, const char *ip)
{
	uint8_t arp[28] = {0, 1, 8, 0, 6, 4, 0, 2};

	memcpy(arp + 8, sender, 6);
	assert_int_equal(inet_pton(AF_INET, ip, arp + 14), 1);
	return passes(source, ETH_P_ARP, arp, sizeof(arp));
}

static bool udp_passes(const char *ip, uint16_t from, uint16_t to)
{
	uint8_t packet[28] = {0x45, 0, 0, 28, 0, 0, 0, 0, 64, 17};
	uint32_t sum = 0;

	assert_int_equal(inet_pton(AF_INET, ip, packet + 12), 1);
	memset(packet + 16, 255, 4);
	for (size_t i = 0; i < 20; i += 2)
		sum += packet[i] << 8 | packet[i + 1];
	sum = ~((sum >> 16) + (sum & 0xffff));
	packet[10] = sum >> 8 & 0xff;
	packet[11] = sum & 0xff;
	packet[20] = from >> 8;
	packet[21] = from & 0xff;
	packet[22] = to >> 8;
	packet[23] = to & 0xff;
	packet[25] = 8;
	return passes(OURS, ETH_P_IP, packet, sizeof(packet));
}

/* An ICMPv6 message, which may name an address. */
static bool icmp6_passes(const char *ip, uint8_t type, const char *target)
{
	uint8_t packet[64] = {0x60, 0, 0, 0, 0, 24, 58, 255};

	assert_int_equal(inet_pton(AF_INET6, ip, packet + 8), 1);
	assert_int_equal(inet_pton(AF_INET6, "ff02::1", packet + 24), 1);
	packet[40] = type;
	assert_int_equal(inet_pton(AF_INET6, target, packet + 48), 1);
	return passes(OURS, ETH_P_IPV6, packet, sizeof(packet));
}

static bool udp6_passes(const char *ip, uint16_t from)
{
	uint8_t packet[48] = {0x60, 0, 0, 0, 0, 8, 17, 64};

	assert_int_equal(inet_pton(AF_INET6, ip, packet + 8), 1);
	assert_int_equal(inet_pton(AF_INET6, "ff02::1", packet + 24), 1);
	packet[40] = from >> 8;
	packet[41] = from & 0xff;
	packet[45] = 8;
	return passes(OURS, ETH_P_IPV6, packet, sizeof(packet));
}

static void guard(const struct port_guard *p)
{
	/* Another guest's port beside it: what that one may send is nothing for this one. */
	const struct port_guard both[] = {
		{.ifname = "vif8.0", .mac = "02:16:3e:00:00:06", .ip = "10.0.0.6 2001:db8::6"}, *p};
	_cleanup_free_ char *text = port_guard_build_nft_rules(both, 2, family);
	struct err err = {0};

	if (nft_table_replace(&tables[family], text, &err) < 0)
		fail_msg("%s", err.text);
}

/* Another port whose tap is there, as all are. */
static int take_the_other_family(void **state)
{
	struct err err = {0};

	family = GUARD_NETDEV;
	return tap_create("vif8.0", "gbr0", 0, 1, &err);
}

/* The old rules do not see it. */
static void test_recreated_tap_needs_new_anti_spoofing_rules(void **state)
{
	_cleanup_free_ char *before = port_guard_build_nft_rules(&port, 1, GUARD_NETDEV), *after = NULL;
	struct err err = {0};

	close(tap);
	assert_int_equal(tap_delete("vif7.0", &err), 0);
	assert_int_equal(tap_create("vif7.0", "gbr0", 0, 1, &err), 0);
	after = port_guard_build_nft_rules(&port, 1, GUARD_NETDEV);
	assert_string_not_equal(before, after);
}

static void test_nic_without_assigned_ip_has_no_anti_spoofing(void **state)
{
	const struct port_guard free_port = {.ifname = port.ifname, .mac = port.mac, .ip = ""};

	assert_null(port_guard_build_nft_rules(&free_port, 1, family));
	assert_true(arp_passes(OTHERS, OTHERS, "10.0.0.6"));
	assert_true(udp_passes("10.0.0.6", 9, 9));
}

static void test_guest_cannot_spoof_source_address(void **state)
{
	guard(&port);
	assert_true(arp_passes(OURS, OURS, "10.0.0.5"));
	assert_true(arp_passes(OURS, OURS, "0.0.0.0"));
	assert_false(arp_passes(OTHERS, OURS, "10.0.0.5"));
	assert_false(arp_passes(OURS, OTHERS, "10.0.0.5"));
	assert_false(arp_passes(OURS, OURS, "10.0.0.6"));
	assert_true(udp_passes("10.0.0.5", 9, 9));
	assert_false(udp_passes("10.0.0.6", 9, 9));
	assert_true(icmp6_passes("2001:db8::5", 136, "2001:db8::5"));
	assert_true(icmp6_passes("fe80::5", 136, "fe80::5"));
	assert_true(icmp6_passes("::", 135, "2001:db8::6"));
	assert_false(icmp6_passes("2001:db8::6", 135, "2001:db8::5"));
	assert_false(icmp6_passes("2001:db8::5", 136, "2001:db8::6"));
}

static void test_rogue_dhcp_and_router_advertisements_are_dropped(void **state)
{
	guard(&port);
	assert_true(udp_passes("0.0.0.0", 68, 67));
	assert_false(udp_passes("0.0.0.0", 68, 69));
	assert_false(udp_passes("10.0.0.5", 67, 68));
	assert_false(icmp6_passes("fe80::5", 134, "::"));
	assert_false(icmp6_passes("fe80::5", 137, "::"));
	assert_true(udp6_passes("fe80::5", 546));
	assert_false(udp6_passes("fe80::5", 547));
}

/* Another port, without rules, sends what a router does. */
static void advertise_router(const char *ip)
{
	struct ifreq request = {.ifr_name = "vif9.0", .ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	struct err err = {0};
	int guest = tap;
	bool heard_it = false;

	assert_int_equal(tap_create("vif9.0", "gbr0", 0, 1, &err), 0);
	tap = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
	assert_int_equal(ioctl(tap, TUNSETIFF, &request), 0);
	for (int tries = 0; tries < 100 && !heard_it; tries++)
		heard_it = icmp6_passes(ip, 134, "::");
	assert_true(heard_it);
	close(tap);
	tap = guest;
	assert_int_equal(tap_delete("vif9.0", &err), 0);
}

/* Routers are known by addresses of their links alone, and guests may have any of those but theirs. */
static void test_guest_cannot_spoof_link_local_address_of_ipv6_router(void **state)
{
	const struct port_guard more = {.ifname = port.ifname, .mac = port.mac, .ip = "10.0.0.5 10.0.0.7"};
	struct err err = {0};
	bool mended;

	if (family == GUARD_NETDEV)
		return;
	guard(&port);
	assert_true(icmp6_passes("fe80::1", 136, "fe80::1"));
	advertise_router("fe80::1");
	for (int i = 0; i < 2; i++) {
		assert_false(icmp6_passes("fe80::1", 135, "::"));
		assert_false(icmp6_passes("fe80::5", 136, "fe80::1"));
		assert_true(icmp6_passes("fe80::5", 136, "fe80::5"));
		/* What was learnt is no change of the rules, and outlives one. */
		assert_int_equal(nft_table_repair(&tables[family], &mended, &err), 0);
		assert_false(mended);
		guard(&more);
	}
}

static void test_anti_spoofing_fails_closed_on_malformed_mac_or_ip(void **state)
{
	static const char *const texts[] = {"", "02:16:3e:00:00:05 }", "x}\n\tchain other { }\n#", "02:16:3e:00:00:0g",
					    "02:16:3e:00:00:05:06"};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		const struct port_guard bad = {.ifname = port.ifname, .mac = texts[i], .ip = port.ip};

		guard(&bad);
		assert_false(arp_passes(OURS, OURS, "10.0.0.5"));
	}
	const struct port_guard bad = {.ifname = port.ifname, .mac = port.mac, .ip = "10.0.0.5 10.0.0.7}"};

	guard(&bad);
	assert_true(arp_passes(OURS, OURS, "10.0.0.5"));
	assert_false(arp_passes(OURS, OURS, "10.0.0.7"));
}

static void test_rarp_announcement_after_migration_passes(void **state)
{
	uint8_t rarp[28] = {0, 1, 8, 0, 6, 4, 0, 3};

	guard(&port);
	memcpy(rarp + 8, OURS, 6);
	memcpy(rarp + 18, OURS, 6);
	assert_true(passes(OURS, ETH_P_RARP, rarp, sizeof(rarp)));
	assert_false(passes(OTHERS, ETH_P_RARP, rarp, sizeof(rarp)));
}

static void test_vlan_tag_does_not_bypass_anti_spoofing(void **state)
{
	uint8_t tagged[46] = {0, 7, 8, 0, 0x45};

	guard(&port);
	assert_false(passes(OURS, ETH_P_8021Q, tagged, sizeof(tagged)));
}

static void test_nic_rate_limit_is_enforced(void **state)
{
	const struct port_guard slow = {
		.ifname = port.ifname, .mac = port.mac, .ip = "", .rate_bytes_per_s = 1000, .burst_bytes = 1};
	uint8_t large[1400] = {0x45, 0, 5, 120};
	unsigned n = 0;

	guard(&slow);
	while (n < 1000 && passes(OURS, ETH_P_LOOPBACK, large, sizeof(large)))
		n++;
	/* The least burst, of 256 KiB, and little more. */
	assert_in_range(n, 180, 200);
}

static void test_flushed_nftables_rules_are_restored(void **state)
{
	struct err err = {0};
	bool mended;

	guard(&port);
	assert_int_equal(nft_table_repair(&tables[family], &mended, &err), 0);
	assert_false(mended);
	assert_int_equal(system("nft flush ruleset"), 0);
	assert_true(arp_passes(OTHERS, OTHERS, "10.0.0.6"));
	assert_int_equal(nft_table_repair(&tables[family], &mended, &err), 0);
	assert_true(mended);
	assert_false(arp_passes(OTHERS, OTHERS, "10.0.0.6"));
	assert_int_equal(system(family == GUARD_BRIDGE ? "nft flush chain bridge gantry from_guests"
						       : "nft flush chain netdev gantry from_guests"),
			 0);
	assert_int_equal(nft_table_repair(&tables[family], &mended, &err), 0);
	assert_true(mended);
	assert_int_equal(nft_table_replace(&tables[family], NULL, &err), 0);
	assert_true(arp_passes(OTHERS, OTHERS, "10.0.0.6"));
	assert_int_equal(nft_table_repair(&tables[family], &mended, &err), 0);
	assert_false(mended);
}

/* Such as the FORWARD of iptables on a host with Docker. */
static void test_host_firewall_that_drops_forwarding_is_detected(void **state)
{
	struct err err = {0};
	char **chains;
	size_t n;

	assert_int_equal(
		system("nft 'table ip filter { chain FORWARD { type filter hook forward priority 0; policy drop; "
		       "}; chain INPUT { type filter hook input priority 0; policy drop; }; }'"),
		0);
	assert_int_equal(nft_list_forward_drop_chains("gnet1", &chains, &n, &err), 0);
	assert_int_equal(n, 1);
	assert_string_equal(chains[0], "ip filter FORWARD");
	free(chains[0]);
	free(chains);
	assert_int_equal(system("nft insert rule ip filter FORWARD iifname gnet1 accept"), 0);
	assert_int_equal(nft_list_forward_drop_chains("gnet1", &chains, &n, &err), 0);
	assert_int_equal(n, 0);
	assert_int_equal(system("nft delete table ip filter"), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_nic_without_assigned_ip_has_no_anti_spoofing),
		cmocka_unit_test(test_guest_cannot_spoof_source_address),
		cmocka_unit_test(test_rogue_dhcp_and_router_advertisements_are_dropped),
		cmocka_unit_test(test_guest_cannot_spoof_link_local_address_of_ipv6_router),
		cmocka_unit_test(test_anti_spoofing_fails_closed_on_malformed_mac_or_ip),
		cmocka_unit_test(test_rarp_announcement_after_migration_passes),
		cmocka_unit_test(test_vlan_tag_does_not_bypass_anti_spoofing),
		cmocka_unit_test(test_nic_rate_limit_is_enforced),
		cmocka_unit_test(test_flushed_nftables_rules_are_restored),
		cmocka_unit_test(test_host_firewall_that_drops_forwarding_is_detected),
	};
	const struct CMUnitTest last[] = {cmocka_unit_test(test_recreated_tap_needs_new_anti_spoofing_rules)};
	int failed = cmocka_run_group_tests_name("in bridges", tests, wait_for_bridge, NULL) +
		     cmocka_run_group_tests_name("in Open vSwitch", tests, take_the_other_family, NULL) +
		     cmocka_run_group_tests(last, NULL, NULL);

	nft_table_free(&tables[GUARD_BRIDGE]);
	nft_table_free(&tables[GUARD_NETDEV]);
	return failed;
}
