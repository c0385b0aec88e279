/* Bridges and taps in the test's own network namespace, without effects on the machine. Needs root. */
#include <errno.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_arp.h>
#include <linux/if_tun.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>

#include "hypervisor/network/bridge.h"
#include "hypervisor/network/net_driver.h"
#include "hypervisor/network/arp_probe.h"
#include "hypervisor/network/l2_probe.h"
#include "hypervisor/network/overlay.h"

static int enter_namespace(void **state)
{
	if (unshare(CLONE_NEWNET) < 0) {
		print_message("skipped: no network namespace: %s\n", strerror(errno));
		exit(77);
	}
	return 0;
}

/* /sys shows the namespace that mounted it, so the kernel is asked by netlink. */
static bool there(const char *name)
{
	char **names = NULL;
	size_t n = 0;
	bool found = false;

	assert_int_equal(tap_list(name, &names, &n, NULL), 0);
	for (size_t i = 0; i < n; i++) {
		found |= !strcmp(names[i], name);
		free(names[i]);
	}
	free(names);
	return found;
}

static void test_bridge_creation_is_idempotent(void **state)
{
	struct err err = {0};

	assert_false(bridge_exists("gbr0"));
	assert_int_equal(bridge_ensure("gbr0", NULL, &err), 0);
	assert_int_equal(bridge_ensure("gbr0", "", &err), 0);
	assert_true(bridge_exists("gbr0"));
}

static void test_bridge_creation_error_names_missing_uplink(void **state)
{
	struct err err = {0};

	assert_int_equal(bridge_ensure("gbr0", "nic9", &err), -ENODEV);
	assert_non_null(strstr(err.text, "nic9"));
}

static void test_invalid_bridge_name_is_rejected(void **state)
{
	struct err err = {0};

	assert_int_equal(bridge_ensure("a-name-of-sixteen", NULL, &err), -EINVAL);
	assert_int_equal(bridge_ensure("", NULL, &err), -EINVAL);
	assert_int_equal(bridge_ensure("--all", NULL, &err), -EINVAL);
}

static void test_bridge_creation_fails_if_name_belongs_to_non_bridge_interface(void **state)
{
	struct err err = {0};

	assert_int_equal(bridge_ensure("lo", NULL, &err), -EEXIST);
	assert_non_null(strstr(err.text, "is not a bridge"));
}

static void test_tap_is_created_and_deleted(void **state)
{
	struct err err = {0};

	assert_int_equal(tap_create("vif1.0", "gbr0", 0, 1, &err), 0);
	assert_int_equal(tap_create("vif1.0", "gbr0", 1400, 1, &err), 0);
	assert_true(there("vif1.0"));
	assert_int_equal(tap_delete("vif1.0", &err), 0);
	assert_false(there("vif1.0"));
	assert_int_equal(tap_delete("vif1.0", &err), 0);
}

static void test_tap_creation_cleans_up_if_bridge_is_missing(void **state)
{
	struct err err = {0};

	assert_int_equal(tap_create("vif2.0", "nobridge", 0, 1, &err), -ENODEV);
	assert_non_null(strstr(err.text, "nobridge"));
	assert_false(there("vif2.0"));
}

static void test_multiqueue_tap_is_created(void **state)
{
	struct err err = {0};
	int one, other;

	/* One with a single queue was left. */
	assert_int_equal(tap_create("vif4.0", "gbr0", 0, 1, &err), 0);
	assert_int_equal(tap_create("vif4.0", "gbr0", 0, 2, &err), 0);
	one = tap_open("vif4.0", 2, &err);
	other = tap_open("vif4.0", 2, &err);
	assert_true(one >= 0 && other >= 0);
	assert_int_equal(tap_create("vif4.0", "gbr0", 0, 2, &err), -EBUSY);
	assert_int_equal(tap_create("vif4.0", "gbr0", 0, 1, &err), -EBUSY);
	close(one);
	close(other);
	assert_int_equal(tap_delete("vif4.0", &err), 0);
}

static void test_tap_in_use_is_refused(void **state)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	struct err err = {0};
	int fd = open("/dev/net/tun", O_RDWR);

	assert_true(fd >= 0);
	assert_int_equal(tap_create("vif3.0", "gbr0", 0, 1, &err), 0);
	strcpy(request.ifr_name, "vif3.0");
	assert_int_equal(ioctl(fd, TUNSETIFF, &request), 0);
	assert_int_equal(tap_create("vif3.0", "gbr0", 0, 1, &err), -EBUSY);
	assert_true(there("vif3.0"));
	close(fd);
	assert_int_equal(tap_delete("vif3.0", &err), 0);
}

static void address_of(const char *ifname, unsigned char ret[6])
{
	struct ifreq request = {0};
	int fd = socket(AF_INET, SOCK_DGRAM, 0);

	strcpy(request.ifr_name, ifname);
	assert_int_equal(ioctl(fd, SIOCGIFHWADDR, &request), 0);
	memcpy(ret, request.ifr_hwaddr.sa_data, 6);
	close(fd);
}

/* linux/if.h and net/if.h exclude each other. */
unsigned if_nametoindex(const char *name);

/* A tap that belongs to nobody stands for a NIC, whose address is below those of a domain's taps (0xfe): the
 * random one of a tap need not be. */
static void make_nic(const char *ifname)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	struct ifreq address = {.ifr_hwaddr = {.sa_family = ARPHRD_ETHER, .sa_data = {0x02, 0, 0, 0, 0, 1}}};
	int fd = open("/dev/net/tun", O_RDWR);

	strcpy(request.ifr_name, ifname);
	assert_int_equal(ioctl(fd, TUNSETIFF, &request), 0);
	assert_int_equal(ioctl(fd, TUNSETPERSIST, 1), 0);
	strcpy(address.ifr_name, ifname);
	assert_int_equal(ioctl(fd, SIOCSIFHWADDR, &address), 0);
	close(fd);
}

static void test_uplink_belongs_to_only_one_bridge(void **state)
{
	struct err err = {0};

	make_nic("nic0");
	assert_int_equal(bridge_ensure("gbr0", "nic0", &err), 0);
	assert_int_equal(bridge_ensure("gbr0", "nic0", &err), 0);
	assert_int_equal(bridge_ensure("gbr1", "nic0", &err), -EBUSY);
	assert_non_null(strstr(err.text, "nic0"));
}

/* Guests in a bridge of taps alone reach only each other. */
static void test_bridge_without_uplink_is_detected(void **state)
{
	struct nl_sock *sock = nl_socket_alloc();
	struct nl_addr *local = NULL;
	struct rtnl_addr *address = rtnl_addr_alloc();
	struct err err = {0};

	assert_false(bridge_has_outside_access("gbr5"));
	assert_int_equal(bridge_ensure("gbr5", NULL, &err), 0);
	assert_int_equal(tap_create("vif5.0", "gbr5", 0, 1, &err), 0);
	assert_false(bridge_has_outside_access("gbr5"));
	/* The host may route for them. */
	assert_int_equal(nl_connect(sock, NETLINK_ROUTE), 0);
	assert_int_equal(nl_addr_parse("192.0.2.1/24", AF_INET, &local), 0);
	rtnl_addr_set_ifindex(address, (int)if_nametoindex("gbr5"));
	assert_int_equal(rtnl_addr_set_local(address, local), 0);
	assert_int_equal(rtnl_addr_add(sock, address, 0), 0);
	assert_true(bridge_has_outside_access("gbr5"));
	/* And what has an address of the host is no uplink: the host would be cut off. */
	assert_int_equal(bridge_ensure("gbr6", "gbr5", &err), -EADDRINUSE);
	assert_non_null(strstr(err.text, "unreachable"));
	rtnl_addr_put(address);
	nl_addr_put(local);
	nl_socket_free(sock);
	assert_int_equal(tap_delete("vif5.0", &err), 0);
}

static void test_taps_do_not_change_the_address_of_the_bridge(void **state)
{
	unsigned char before[6], after[6], tap[6];
	struct err err = {0};
	char name[20];

	make_nic("nic2");
	assert_int_equal(bridge_ensure("gbr2", "nic2", &err), 0);
	address_of("gbr2", before);
	for (int i = 0; i < 12; i++) {
		snprintf(name, sizeof(name), "vif9.%d", i);
		assert_int_equal(tap_create(name, "gbr2", 0, 1, &err), 0);
		address_of(name, tap);
		assert_int_equal(tap[0], 0xfe);
		address_of("gbr2", after);
		assert_memory_equal(before, after, 6);
	}
	for (int i = 0; i < 12; i++) {
		snprintf(name, sizeof(name), "vif9.%d", i);
		assert_int_equal(tap_delete(name, &err), 0);
	}
}

static void test_taps_do_not_change_the_mtu_of_the_bridge(void **state)
{
	assert_int_equal(system("ip link add jumbo0 mtu 9000 type veth peer name jumbo1"), 0);
	assert_int_equal(bridge_ensure("gbr3", "jumbo0", NULL), 0);
	assert_int_equal(tap_create("vif6.0", "gbr3", 0, 1, NULL), 0);
	assert_int_equal(tap_create("vif6.1", "gbr3", 576, 1, NULL), 0);
	assert_int_equal(link_get_netdev_mtu("gbr3"), 9000);
	assert_int_equal(link_get_netdev_mtu("vif6.1"), 9000);
	assert_int_equal(system("bridge -d link show dev vif6.0 | grep -q 'root_block on'"), 0);
}

static void test_taps_do_not_change_a_routed_bridge(void **state)
{
	unsigned char before[6], after[6];

	assert_int_equal(system("ip link add gbr4 up mtu 9000 type bridge && ip addr add 192.0.2.9/24 dev gbr4"), 0);
	address_of("gbr4", before);
	assert_int_equal(tap_create("vif6.2", "gbr4", 0, 1, NULL), 0);
	address_of("gbr4", after);
	assert_memory_equal(before, after, 6);
	assert_int_equal(tap_delete("vif6.2", NULL), 0);
	address_of("gbr4", after);
	assert_memory_equal(before, after, 6);
	assert_int_equal(link_get_netdev_mtu("gbr4"), 9000);
	assert_int_equal(system("ip link del gbr4"), 0);
}

static void test_last_tap_does_not_raise_the_mtu_of_a_bridge(void **state)
{
	assert_int_equal(system("ip link add small0 up mtu 1400 type bridge"), 0);
	assert_int_equal(tap_create("vif6.3", "small0", 0, 1, NULL), 0);
	assert_int_equal(tap_delete("vif6.3", NULL), 0);
	assert_int_equal(link_get_netdev_mtu("small0"), 1400);
	assert_int_equal(system("ip link del small0"), 0);
}

static void test_network_does_not_undo_ifdown_of_the_administrators_bridge(void **state)
{
	const struct net_place place = {.host = "hostA", .bridge = "br6", .uplink = ""};
	Gantry__Network n = GANTRY__NETWORK__INIT;

	n.type = GANTRY__NETWORK_TYPE__NETWORK_TYPE_BRIDGE;
	n.bridge = "br6";
	assert_int_equal(system("ip link add br6 type bridge"), 0);
	assert_int_equal(network_set_up_on_host(&n, &place, NULL), 0);
	assert_false(link_is_netdev_up("br6"));
	/* Gantry's own bridge is repaired. */
	assert_int_equal(system("ip link del br6"), 0);
	assert_int_equal(network_set_up_on_host(&n, &place, NULL), 0);
	assert_int_equal(system("ip link set br6 down"), 0);
	assert_int_equal(network_set_up_on_host(&n, &place, NULL), 0);
	assert_true(link_is_netdev_up("br6"));
	assert_int_equal(system("ip link del br6"), 0);
}

static void test_former_gateway_gives_up_gateway_mac(void **state)
{
	unsigned char mac[6];
	struct err err = {0};

	assert_int_equal(bridge_ensure("gwbr0", NULL, &err), 0);
	assert_int_equal(bridge_set_ip_address("gwbr0", "10.5.0.1/24", "0a:00:00:00:00:05", &err), 0);
	address_of("gwbr0", mac);
	assert_memory_equal(mac, "\x0a\x00\x00\x00\x00\x05", 6);
	assert_int_equal(bridge_set_ip_address("gwbr0", NULL, "0e:01:02:03:00:05", &err), 0);
	address_of("gwbr0", mac);
	assert_memory_equal(mac, "\x0e\x01\x02\x03\x00\x05", 6);
}

static void test_tap_list_and_delete_do_not_touch_other_interface_types(void **state)
{
	struct err err = {0};

	assert_int_equal(bridge_ensure("vifbr", NULL, &err), 0);
	assert_false(there("vifbr"));
	assert_int_equal(tap_delete("vifbr", &err), -EINVAL);
	assert_int_equal(tap_delete("lo", &err), -EINVAL);
	assert_true(bridge_exists("vifbr"));
	assert_true(tap_create("vifbr", "gbr0", 0, 1, &err) < 0);
	assert_true(bridge_exists("vifbr"));
}

static void test_tap_names_are_stable_and_short(void **state)
{
	char *a = tap_name("0f1e2d3c-0000-4000-8000-000000000001", 0),
	     *b = tap_name("0f1e2d3c-0000-4000-8000-000000000001", 0);
	char *c = tap_name("0f1e2d3c-0000-4000-8000-000000000002", 0),
	     *d = tap_name("0f1e2d3c-0000-4000-8000-000000000001", 99);

	assert_string_equal(a, b);
	assert_string_not_equal(a, c);
	assert_true(strlen(d) < IFNAMSIZ);
	free(a);
	free(b);
	free(c);
	free(d);
}

/* Sends on one bridge until it is heard on the other, or for 300 ms. */
static bool heard(const char *from, const char *to, uint32_t vlan, const uint8_t *mark, const uint8_t *listened_for)
{
	struct err err = {0};
	int out = l2_probe_open(from, &err), in = l2_probe_open(to, &err);
	bool yes = false;

	assert_true(out >= 0 && in >= 0);
	for (int i = 0; i < 30 && !yes; i++) {
		assert_int_equal(l2_probe_send(out, vlan, mark, 0, &err), 0);
		usleep(10000);
		yes = l2_probe_was_received(in, listened_for);
	}
	close(out);
	close(in);
	return yes;
}

static void test_layer2_probe_reaches_only_connected_bridges(void **state)
{
	static const uint8_t mark[L2_PROBE_TOKEN_BYTES] = "0123456789abcde",
			     other[L2_PROBE_TOKEN_BYTES] = "0123456789abcdf";
	struct err err = {0};

	assert_int_equal(system("ip link add cable0 type veth peer name cable1"), 0);
	assert_int_equal(bridge_ensure("seg0", "cable0", &err), 0);
	assert_int_equal(bridge_ensure("seg1", "cable1", &err), 0);
	assert_int_equal(bridge_ensure("seg2", NULL, &err), 0);
	assert_true(heard("seg0", "seg1", 0, mark, mark));
	assert_true(heard("seg1", "seg0", 0, mark, mark));
	assert_false(heard("seg0", "seg1", 0, mark, other));
	assert_false(heard("seg0", "seg2", 0, mark, mark));
	assert_true(heard("seg0", "seg1", 42, mark, mark));
	assert_int_equal(l2_probe_open("seg3", &err), -ENODEV);
}

/* Behind the joined bridges of the test before. */
static void test_layer2_probe_reports_mtu_and_arp_probe_reports_mac(void **state)
{
	static const uint8_t mark[L2_PROBE_TOKEN_BYTES] = "0123456789abcde";
	uint8_t got[L2_PROBE_TOKEN_BYTES], seg1[6];
	struct err err = {0};
	int out = l2_probe_open("seg0", &err), in = l2_probe_open("seg1", &err), probe = arp_probe_open("seg0", &err);
	char mac[18], wanted[18];
	uint32_t bytes = 0, address = 0;

	assert_int_equal(l2_probe_send(out, 0, mark, link_get_netdev_mtu("seg0"), &err), 0);
	for (int i = 0; i < 30 && !l2_probe_receive(in, got, &bytes); i++)
		usleep(10000);
	assert_int_equal(bytes, 1500);
	assert_memory_equal(got, mark, sizeof(mark));
	/* A tag takes nothing from what a frame may carry, and is not counted. */
	bytes = 0;
	assert_int_equal(l2_probe_send(out, 42, mark, link_get_netdev_mtu("seg0"), &err), 0);
	for (int i = 0; i < 30 && !l2_probe_receive(in, got, &bytes); i++)
		usleep(10000);
	assert_int_equal(bytes, 1500);
	assert_int_equal(system("ip addr add 192.0.2.7/24 dev seg1"), 0);
	assert_int_equal(link_get_netdev_mtu_by_ip("192.0.2.7"), 1500);
	assert_int_equal(link_get_netdev_mtu_by_ip("192.0.2.8"), 0);
	assert_int_equal(arp_probe_send(probe, 0xc0000208, &err), 0);
	assert_int_equal(arp_probe_send(probe, 0xc0000207, &err), 0);
	for (int i = 0; i < 30 && !arp_probe_read_reply(probe, &address, mac); i++)
		usleep(10000);
	assert_int_equal(address, 0xc0000207);
	address_of("seg1", seg1);
	snprintf(wanted, sizeof(wanted), "%02x:%02x:%02x:%02x:%02x:%02x", seg1[0], seg1[1], seg1[2], seg1[3], seg1[4],
		 seg1[5]);
	assert_string_equal(mac, wanted);
	assert_false(arp_probe_read_reply(probe, &address, mac));
	close(out);
	close(in);
	close(probe);
}

/* What stands for the administrator's VLAN is a bridge: not every kernel has VLANs. */
static void test_network_teardown_keeps_vlan_interface_created_by_administrator(void **state)
{
	Gantry__Network network = GANTRY__NETWORK__INIT;
	struct err err = {0};

	network.name = network.bridge = "gbr7";
	network.type = GANTRY__NETWORK_TYPE__NETWORK_TYPE_VLAN;
	network.vlan = 42;
	assert_int_equal(system("ip link add gbr7.42 type bridge"), 0);
	assert_int_equal(bridge_ensure("gbr7v42", NULL, &err), 0);
	assert_int_equal(tap_create("vif7.0", "gbr7v42", 0, 1, &err), 0);
	/* A domain is in that VLAN by its vif's own vlan=42p. */
	assert_int_equal(network_tear_down_on_host(&network, &err), 0);
	assert_true(bridge_exists("gbr7v42"));
	assert_int_equal(tap_delete("vif7.0", &err), 0);
	assert_int_equal(network_tear_down_on_host(&network, &err), 0);
	assert_true(bridge_exists("gbr7.42"));
	assert_false(bridge_exists("gbr7v42"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_bridge_creation_is_idempotent),
		cmocka_unit_test(test_bridge_creation_error_names_missing_uplink),
		cmocka_unit_test(test_invalid_bridge_name_is_rejected),
		cmocka_unit_test(test_bridge_creation_fails_if_name_belongs_to_non_bridge_interface),
		cmocka_unit_test(test_tap_is_created_and_deleted),
		cmocka_unit_test(test_tap_creation_cleans_up_if_bridge_is_missing),
		cmocka_unit_test(test_tap_in_use_is_refused),
		cmocka_unit_test(test_multiqueue_tap_is_created),
		cmocka_unit_test(test_uplink_belongs_to_only_one_bridge),
		cmocka_unit_test(test_bridge_without_uplink_is_detected),
		cmocka_unit_test(test_taps_do_not_change_the_address_of_the_bridge),
		cmocka_unit_test(test_taps_do_not_change_the_mtu_of_the_bridge),
		cmocka_unit_test(test_taps_do_not_change_a_routed_bridge),
		cmocka_unit_test(test_last_tap_does_not_raise_the_mtu_of_a_bridge),
		cmocka_unit_test(test_network_does_not_undo_ifdown_of_the_administrators_bridge),
		cmocka_unit_test(test_former_gateway_gives_up_gateway_mac),
		cmocka_unit_test(test_tap_list_and_delete_do_not_touch_other_interface_types),
		cmocka_unit_test(test_tap_names_are_stable_and_short),
		cmocka_unit_test(test_layer2_probe_reaches_only_connected_bridges),
		cmocka_unit_test(test_layer2_probe_reports_mtu_and_arp_probe_reports_mac),
		cmocka_unit_test(test_network_teardown_keeps_vlan_interface_created_by_administrator),
	};

	return cmocka_run_group_tests(tests, enter_namespace, NULL);
}
