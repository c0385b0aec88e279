/* Moving a host's NIC to a bridge in Debian's network configuration. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <errno.h>

#include <cmocka.h>

#include "clusterctl/hosts/interfaces_file.h"

#define BRIDGE                                                                                                         \
	"    pre-up ip link add br0 address $(cat /sys/class/net/eno1/address) type bridge forward_delay 0\n"          \
	"    pre-up ip address flush dev eno1 scope global\n"                                                          \
	"    pre-up ip link set dev eno1 master br0 up\n"
#define GONE "    post-down ip link delete br0\n"

static void becomes(const char *text, const char *wanted)
{
	struct buf got = {0};

	assert_int_equal(interfaces_file_add_bridge(text, "eno1", "br0", &got, NULL), 0);
	assert_string_equal(buf_str(&got), wanted);
	buf_free(&got);
}

static void test_interfaces_file_rewrite_moves_nic_configuration_to_bridge(void **state)
{
	becomes("auto lo\niface lo inet loopback\n\n# the office\nallow-hotplug eno1\niface eno1 inet dhcp\n",
		"auto lo\niface lo inet loopback\n\n# the office\nauto br0\niface br0 inet dhcp\n" BRIDGE GONE);
	becomes("auto lo eno1 eno10\niface eno1 inet static\n\taddress 192.0.2.1/24\niface eno10 inet dhcp\n"
		"iface eno1 inet6 auto\n\tmtu 9000",
		"auto lo eno10\nauto br0\niface br0 inet static\n" BRIDGE "\taddress 192.0.2.1/24\n"
		"iface eno10 inet dhcp\niface br0 inet6 auto\n" GONE "\tmtu 9000\n");
}

static void refused(const char *text, int rc, const char *part)
{
	struct buf got = {0};
	struct err err = {0};

	assert_int_equal(interfaces_file_add_bridge(text, "eno1", "br0", &got, &err), rc);
	assert_non_null(strstr(err.text, part));
	buf_free(&got);
}

static void test_unsupported_interfaces_file_is_not_rewritten(void **state)
{
	refused("", -ENOENT, "systemd-networkd");
	refused("source /etc/network/interfaces.d/*\niface eno10 inet dhcp\n", -ENOENT, "no address for eno1");
	refused("iface eno1 inet manual\n", -ENOENT, "no address for eno1");
	refused("iface eno1 inet dhcp\niface eno1.5 inet dhcp\n", -ENOTSUP, "line 2");
	refused("auto 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 eno1\n"
		"iface eno1 inet dhcp\n",
		-ENOTSUP, "line 1");
	refused("iface eno1 inet dhcp\n  up ip route add 10.0.0.0/8 dev eno1\n", -ENOTSUP, "line 2");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_interfaces_file_rewrite_moves_nic_configuration_to_bridge),
		cmocka_unit_test(test_unsupported_interfaces_file_is_not_rewritten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
