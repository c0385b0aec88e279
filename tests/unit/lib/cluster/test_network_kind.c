/* Parsing the kinds of networks, and subnets. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/cleanup.h"
#include "hypervisor/network/gateway.h"
#include "lib/pb/pb.h"

static void test_network_types_round_trip(void **state)
{
	static const struct {
		const char *text, *bridge; /* bridge NULL: it is refused */
	} rows[] = {
		{"bridge:br0", "br0"},
		{"vlan:br0.42", "br0v42"},
		{"vlan:tenletters.4094", "tenlettersv4094"},
		{"nat:10.5.0.0/24", "gnet7"},
		{"routed:10.0.0.0/8", "gnet7"},
		{"isolated:192.168.9.8/29", "gnet7"},
		{"isolated", "gnet7"},
		{"ovs:br1", "br1"},
		{"ovs:br1,vlan=42", "br1"},
		{"ovs:br1,trunk=1-10:20", "br1"},
		{"", NULL},
		{"bridge:", NULL},
		{"bridge:br0/x", NULL},
		{"bridge:sixteen-letters-", NULL},
		{"vlan:br0", NULL},
		{"vlan:br0.0", NULL},
		{"vlan:br0.4095", NULL},
		{"vlan:br0.4x", NULL},
		{"vlan:elevenchars.1", NULL},
		{"ovs:", NULL},
		{"ovs:,vlan=1", NULL},
		{"ovs:br1,", NULL},
		{"ovs:br1,vlan=", NULL},
		{"ovs:br1,vlan=0", NULL},
		{"ovs:br1,vlan=4095", NULL},
		{"ovs:br1,vlan=1,trunk=2", NULL},
		{"ovs:br1,trunk=", NULL},
		{"ovs:br1,trunk=10-1", NULL},
		{"ovs:br1,trunk=1:", NULL},
		{"ovs:br1,trunk=1,2", NULL},
		{"ovs:br1,trunk=1-4095", NULL},
		{"nat:", NULL},
		{"nat:10.5.0.0", NULL},
		{"nat:10.5.0.1/24", NULL},
		{"nat:10.5.0.0/30", NULL},
		{"nat:10.5.0.0/7", NULL},
		{"nat:10.5.0.256/29", NULL},
		{"nat:fd00::/64", NULL},
		{"isolated:", NULL},
		{"isolatedx", NULL},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__Network *n = PB_NEW(Gantry__Network, gantry__network__init);
		int rc = network_kind_parse(rows[i].text, n, NULL);
		char bridge[NETWORK_IFNAME_BYTES] = "";

		n->number = 7;
		if (rc == 0) {
			_cleanup_free_ char *again = network_kind_to_string(n);

			assert_string_equal(again, rows[i].text);
			network_bridge_name(n, bridge);
		}
		if ((rc == 0) != (!!rows[i].bridge) || strcmp(bridge, rows[i].bridge ? rows[i].bridge : "") != 0)
			fail_msg("'%s': %d, '%s'", rows[i].text, rc, bridge);
		gantry__network__free_unpacked(n, NULL);
	}
}

static void test_subnet_yields_address_range_and_detects_overlap(void **state)
{
	struct subnet all, half, next;
	char text[16];

	assert_true(subnet_parse("10.5.0.0/24", &all) && subnet_parse("10.5.0.128/25", &half) &&
		    subnet_parse("10.5.1.0/24", &next));
	ipv4_to_string(all.first, text);
	assert_string_equal(text, "10.5.0.2");
	ipv4_to_string(all.last, text);
	assert_string_equal(text, "10.5.0.254");
	assert_true(subnet_overlaps(&all, &half) && subnet_overlaps(&half, &all));
	assert_false(subnet_overlaps(&all, &next));
	assert_int_equal(ipv4_parse("10.5.0.2 x"), 0);
}

/* They stand in files in which a comma or a line's end begins something else. */
static void test_malformed_dhcp_leases_are_not_written(void **state)
{
	Gantry__Network n = GANTRY__NETWORK__INIT;
	Gantry__NetworkLease good = GANTRY__NETWORK_LEASE__INIT, mac = good, ip = good, name = good;
	Gantry__NetworkLease *const all[] = {&good, &mac, &ip, &name};
	_cleanup_free_ char *hosts = NULL, *names = NULL;

	n.name = (char *)"lan";
	good = (Gantry__NetworkLease)GANTRY__NETWORK_LEASE__INIT;
	good.network = n.name;
	good.mac = (char *)"00:16:3e:00:00:01";
	good.ip = (char *)"10.5.0.2";
	good.domain = (char *)"web1";
	mac = ip = name = good;
	mac.mac = (char *)"00:16:3e:00:00:02,set:x\ndhcp-script=/x";
	ip.ip = (char *)"10.5.0.3\n10.5.0.1 bank.example";
	name.domain = (char *)"a,b";
	hosts = gateway_format_dhcp_hosts(&n, all, 4);
	names = gateway_format_dns_names(&n, all, 4);
	assert_string_equal(hosts, "00:16:3e:00:00:01,10.5.0.2,web1\n00:16:3e:00:00:01,10.5.0.2\n");
	assert_string_equal(names, "10.5.0.2 web1\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_network_types_round_trip),
		cmocka_unit_test(test_subnet_yields_address_range_and_detects_overlap),
		cmocka_unit_test(test_malformed_dhcp_leases_are_not_written),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
