/* Uplinks behind bonds and VLANs, which not every kernel has; and netlink events, in a network namespace. */
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "hypervisor/network/link_table.h"
#include "hypervisor/network/netlink_watch.h"

enum { BOND, BR0, BR0_42, BR42, ETH0, ETH1, TAP, LINKS };

/* br42 - br0.42 - br0 - bond0 - eth0 and eth1. A guest runs in br0, so all upper interfaces keep their carrier. */
static struct link_table make_stack(struct link links[LINKS])
{
	const struct link all[LINKS] = {
		[BOND] = {"bond0", LINK_BOND, .master = BR0 + 1},
		[BR0] = {"br0", LINK_BRIDGE},
		[BR0_42] = {"br0.42", LINK_STACKED, .master = BR42 + 1, .parent = BR0 + 1},
		[BR42] = {"br42", LINK_BRIDGE},
		[ETH0] = {"eth0", .master = BOND + 1},
		[ETH1] = {"eth1", .master = BOND + 1},
		[TAP] = {"vif1.0", LINK_LOCAL, .master = BR0 + 1},
	};

	for (int i = 0; i < LINKS; i++) {
		links[i] = all[i];
		links[i].index = i + 1;
		links[i].up = links[i].carrier = true;
	}
	return (struct link_table){links, LINKS};
}

static void expect_uplink(const struct link_table *t, const char *bridge, enum uplink_state state, const char *cause)
{
	const struct link *found = NULL;

	assert_int_equal(link_table_uplink_state(t, link_table_find(t, bridge), &found), state);
	if (cause)
		assert_string_equal(found->name, cause);
}

static void test_bond_is_down_only_when_all_its_members_are(void **state)
{
	struct link links[LINKS];
	const struct link_table t = make_stack(links);

	links[ETH0].carrier = false;
	expect_uplink(&t, "br42", UPLINK_UP, NULL);
	links[ETH1].carrier = false;
	expect_uplink(&t, "br0", UPLINK_DOWN, "eth1");
	expect_uplink(&t, "br42", UPLINK_DOWN, "eth1");
	links[ETH0].master = links[ETH1].master = 0;
	expect_uplink(&t, "br42", UPLINK_DOWN, "bond0");
}

static void test_interface_that_is_down_cuts_off_only_the_bridges_above_it(void **state)
{
	struct link links[LINKS];
	const struct link_table t = make_stack(links);

	links[BR0_42].up = false;
	expect_uplink(&t, "br42", UPLINK_DOWN, "br0.42");
	expect_uplink(&t, "br0", UPLINK_UP, NULL);
	links[BR0].up = false;
	expect_uplink(&t, "br0", UPLINK_DOWN, "br0");
}

static void test_uplink_is_followed_through_a_vlan_on_a_bond(void **state)
{
	struct link links[LINKS];
	const struct link_table t = make_stack(links);

	links[BOND].master = 0;
	links[BR0_42].parent = BOND + 1;
	links[ETH1].carrier = false;
	expect_uplink(&t, "br42", UPLINK_UP, NULL);
	/* As with ARP monitoring, or LACP with min_links. */
	links[BOND].carrier = false;
	expect_uplink(&t, "br42", UPLINK_DOWN, "bond0");
}

static void test_tap_is_no_uplink(void **state)
{
	struct link links[LINKS];
	const struct link_table t = make_stack(links);

	links[BOND].master = 0;
	expect_uplink(&t, "br0", UPLINK_NONE, NULL);
	expect_uplink(&t, "br42", UPLINK_NONE, NULL);
}

static void run(const char *command)
{
	assert_int_equal(system(command), 0);
}

static void test_container_port_does_not_hide_dead_uplink(void **state)
{
	struct link_table t;

	assert_int_equal(unshare(CLONE_NEWNET), 0);
	run("ip link add br0 up type bridge && ip link add nic0 mtu 9000 up master br0 type veth peer name switch0 && "
	    "ip link add veth1 up master br0 type veth peer name inner && ip link set inner up");
	assert_int_equal(link_table_read(&t, NULL), 0);
	expect_uplink(&t, "br0", UPLINK_DOWN, "nic0");
	assert_int_equal(link_tap_mtu(link_table_find(&t, "br0")), 9000);
	free(t.links);
	run("ip link set switch0 up");
	assert_int_equal(link_table_read(&t, NULL), 0);
	expect_uplink(&t, "br0", UPLINK_UP, NULL);
	free(t.links);
}

static void count_call(void *data)
{
	++*(int *)data;
}

static void stop_loop(uv_timer_t *timer)
{
	uv_stop(timer->loop);
}

static void expect_call(int *calls)
{
	static uv_timer_t deadline;

	if (!deadline.loop)
		uv_timer_init(uv_default_loop(), &deadline);
	uv_update_time(uv_default_loop());
	uv_timer_start(&deadline, stop_loop, 20000, 0);
	for (*calls = 0; *calls == 0 && uv_is_active((uv_handle_t *)&deadline);)
		uv_run(uv_default_loop(), UV_RUN_ONCE);
	assert_int_equal(*calls, 1);
}

static void test_netlink_watch_survives_overrun(void **state)
{
	static int calls;
	FILE *ip;

	assert_int_equal(unshare(CLONE_NEWNET), 0);
	assert_int_equal(netlink_watch_start(uv_default_loop(), NETLINK_WATCH_LINKS, count_call, &calls, NULL), 0);
	ip = popen("ip -batch -", "w");
	for (int i = 0; i < 10000; i++)
		fprintf(ip, "link set lo up mtu %d\n", 2000 + i);
	assert_int_equal(pclose(ip), 0);
	run("awk 'NR > 1 && $9 > 0 { dropped = 1 } END { exit !dropped }' /proc/self/net/netlink");
	expect_call(&calls);
	run("ip link set lo down");
	expect_call(&calls);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_bond_is_down_only_when_all_its_members_are),
		cmocka_unit_test(test_interface_that_is_down_cuts_off_only_the_bridges_above_it),
		cmocka_unit_test(test_uplink_is_followed_through_a_vlan_on_a_bond),
		cmocka_unit_test(test_tap_is_no_uplink),
		cmocka_unit_test(test_container_port_does_not_hide_dead_uplink),
		cmocka_unit_test(test_netlink_watch_survives_overrun),
	};

	/* As in test_bridge.c. */
	if (unshare(CLONE_NEWNET) < 0)
		return 77;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
