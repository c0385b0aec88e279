/* Real frames against the guests' firewall. */
#include <signal.h>
#include <sys/wait.h>

#include "tests/unit/hypervisor/network/filter_fixture.h"

#define TCP IPPROTO_TCP
#define UDP IPPROTO_UDP
#define ICMP(v6) ((v6) ? IPPROTO_ICMPV6 : IPPROTO_ICMP)

static void protect_db(void)
{
	clear_goals();
	add_set(1 << DB, "in tcp/5432 from @g1, in udp/53 from @g1, out none");
	apply();
}

/* APP connects to DB. */
static void connect_db(bool v6, uint16_t port)
{
	assert_true(ARRIVES(APP, DB, v6, TCP, port, 5432, SYN));
	assert_true(ARRIVES(DB, APP, v6, TCP, 5432, port, SYN | ACK));
}

static bool db_can_send(uint16_t port)
{
	return ARRIVES(DB, APP, false, TCP, 5432, port, ACK);
}

static void test_only_allowed_connections_and_their_replies_pass(void **state)
{
	protect_db();
	for (int v6 = 0; v6 < 2; v6++) {
		assert_false(ARRIVES(DB, APP, v6, TCP, 5432, 40000, SYN | ACK));
		connect_db(v6, 40000);
		assert_false(ARRIVES(DB, APP, v6, TCP, 5432, 40000, SYN));
		assert_false(ARRIVES(DB, APP, v6, TCP, 5432, 40001, ACK));
		assert_false(ARRIVES(APP, DB, v6, TCP, 40000, 22, SYN));
		assert_false(ARRIVES(APP, DB, v6, TCP, 40000, 22, ACK));
		assert_false(ARRIVES(ATTACKER, DB, v6, TCP, 40000, 5432, SYN));
		assert_true(ARRIVES(ATTACKER, APP, v6, TCP, 40000, 22, SYN));
	}
}

static void test_removing_firewall_rule_drops_its_connections(void **state)
{
	protect_db();
	connect_db(false, 40000);
	clear_goals();
	add_set(1 << DB, "in tcp/5000-6000 from 10.0.0.0/31");
	apply();
	assert_true(db_can_send(40000));
	clear_goals();
	add_set(1 << DB, "in tcp/22 from any"); /* DB may connect to anything */
	apply();
	assert_false(db_can_send(40000));
	assert_false(ARRIVES(APP, DB, false, TCP, 40000, 5432, ACK));
	assert_false(db_can_send(40001)); /* one that is older than the firewall */
}

static void test_firewall_blocks_unknown_domain(void **state)
{
	PB_REMOVE(goals, domains, ATTACKER);
	apply();
	assert_false(ARRIVES(ATTACKER, APP, false, UDP, 1, 1));
	assert_false(ARRIVES(APP, ATTACKER, false, UDP, 1, 1));
	assert_true(ARRIVES(APP, DB, false, UDP, 1, 1));
}

static unsigned send_arp(int sender, const char *ip)
{
	struct buf frame = {0};

	put_ethernet(&frame, sender, OUTSIDE, 0, ETH_P_ARP);
	buf_append(&frame, "\0\1\x08\0\6\4\0\2", 8);
	for (int i = 0; i < 2; i++) {
		buf_append(&frame, ether_aton(ports[sender].mac), 6);
		put_ip(&frame, ip);
	}
	return send_frame(sender, &frame);
}

static bool advertises(int sender, int to, const char *ip, unsigned options)
{
	struct buf target = {0};
	bool heard;

	put_ip(&target, ip);
	heard = ARRIVES(sender, to, true, IPPROTO_ICMPV6, .flags = 136, .options = options, .more = &target);
	buf_free(&target);
	return heard;
}

static void test_firewall_passes_only_essential_control_traffic(void **state)
{
	struct buf frame = {0};

	protect_db();
	assert_true(send_arp(DB, "10.0.0.2") & 1 << OUTSIDE);
	assert_true(send_arp(OUTSIDE, "192.0.2.4") & 1 << DB);
	assert_true(advertises(DB, OUTSIDE, "fd00::2", 0) && advertises(OUTSIDE, DB, "2001:db8::4", 0));
	assert_true(ARRIVES(DB, OUTSIDE, false, UDP, 68, 67) && ARRIVES(OUTSIDE, DB, false, UDP, 67, 68));
	assert_true(ARRIVES(DB, OUTSIDE, true, UDP, 546, 547) && ARRIVES(OUTSIDE, DB, true, UDP, 547, 546));
	assert_true(ARRIVES(OUTSIDE, DB, true, IPPROTO_ICMPV6, .flags = 134));
	assert_false(ARRIVES(DB, OUTSIDE, true, IPPROTO_ICMPV6, .flags = 134));
	assert_false(ARRIVES(DB, OUTSIDE, false, UDP, 67, 68));
	assert_false(ARRIVES(OUTSIDE, DB, false, UDP, 67, 161));
	put_ethernet(&frame, OUTSIDE, DB, 0, 0x88b5);
	buf_append(&frame, (uint8_t[46]){0}, 46);
	assert_int_equal(send_frame(OUTSIDE, &frame), 1 << APP | 1 << ATTACKER);
}

static void test_guest_cannot_spoof_firewall_group_member(void **state)
{
	protect_db();
	for (int v6 = 0; v6 < 2; v6++) {
		const char *app = addresses[v6][APP];

		for (unsigned tags = 0; tags < 5; tags++)
			assert_false(ARRIVES(ATTACKER, OUTSIDE, v6, UDP, 1, 53, .source = app, .tags = tags));
		assert_int_equal(send_packet(ATTACKER, &(struct packet){APP, DB, v6, UDP, 1, 53,
									.source = addresses[v6][ATTACKER]}),
				 0);
		assert_true(ARRIVES(OUTSIDE, DB, v6, UDP, 1, 53, .source = app)); /* by a router */
		assert_true(ARRIVES(APP, DB, v6, UDP, 1, 53, .source = v6 ? "fe80::9" : "10.9.9.9", .tags = 1));
	}
	assert_false(ARRIVES(OUTSIDE, DB, true, UDP, 1, 53, .source = "::ffff:10.0.0.1"));
	assert_int_equal(send_arp(ATTACKER, "10.0.0.1"), 0);
	assert_int_not_equal(send_arp(APP, "10.0.0.1"), 0);
	for (unsigned options = 0; options < 10; options++)
		assert_false(advertises(ATTACKER, OUTSIDE, "fd00::1", options));
	assert_true(advertises(APP, OUTSIDE, "fd00::1", 2));
}

static void test_firewall_drops_spoofed_ip_packet_for_connection_of_other_guest(void **state)
{
	add_set(1 << APP, "in tcp/80 from @g2, out none"); /* the cluster does not know the IP address of DB */
	apply();
	assert_true(ARRIVES(DB, APP, false, TCP, 40000, 80, SYN));
	assert_false(ARRIVES(ATTACKER, APP, false, TCP, 40000, 80, ACK, .source = "10.0.0.2"));
	assert_true(ARRIVES(DB, APP, false, TCP, 40000, 80, ACK));
}

static void test_ip_fragments_share_verdict_of_first_fragment(void **state)
{
	protect_db();
	for (int v6 = 0; v6 < 2; v6++) {
		assert_false(ARRIVES(APP, DB, v6, UDP, 1, 53, .id = 7, .fragment = 3));
		assert_true(ARRIVES(APP, DB, v6, UDP, 1, 53, .id = 7, .fragment = 0x2000, .options = v6));
		assert_true(ARRIVES(APP, DB, v6, UDP, 9, 9, .id = 7, .fragment = 3, .options = v6));
		assert_false(ARRIVES(APP, DB, v6, UDP, 1, 54, .id = 8, .fragment = 0x2000));
		assert_false(ARRIVES(APP, DB, v6, UDP, 1, 53, .id = 8, .fragment = 3));
	}
}

static void test_firewall_passes_only_icmp_errors_related_to_tracked_connection(void **state)
{
	protect_db();
	for (int v6 = 0; v6 < 2; v6++) {
		struct buf quoted = {0};

		put_ip_packet(&quoted, &(struct packet){DB, APP, v6, TCP, 5432, 40000, ACK});
		assert_false(ARRIVES(OUTSIDE, DB, v6, ICMP(v6), .flags = 3, .more = &quoted));
		connect_db(v6, 40000);
		assert_true(ARRIVES(OUTSIDE, DB, v6, ICMP(v6), .flags = 3, .more = &quoted));
		buf_free(&quoted);
		put_ip_packet(&quoted, &(struct packet){APP, DB, v6, TCP, 40000, 5432, ACK});
		assert_true(ARRIVES(DB, APP, v6, ICMP(v6), .flags = 3, .more = &quoted));
		assert_false(ARRIVES(DB, OUTSIDE, v6, ICMP(v6), .flags = 3, .more = &quoted));
		buf_free(&quoted);
	}
}

static void test_firewall_state_survives_agent_restart(void **state)
{
	protect_db();
	connect_db(false, 40000);
	port_filter_free(TAKE_PTR(filter));
	assert_false(ARRIVES(ATTACKER, DB, false, TCP, 40000, 5432, SYN));
	connect_db(false, 40001);
	protect_db();
	assert_true(db_can_send(40000) && db_can_send(40001));
	port_filter_free(TAKE_PTR(filter));
	clear_goals();
	add_set(1 << DB, "out none");
	apply();
	assert_false(db_can_send(40000));
}

static void test_connection_tracking_state_moves_to_another_host(void **state)
{
	char *names[] = {"gone", (char *)ports[DB].ifname};
	Gantry__MigrationConnections *list;

	protect_db();
	connect_db(false, 40000);
	connect_db(false, 40001);
	list = port_filter_export_conntrack(filter, names, 2, 1);
	assert_int_equal(list->n_connections, 1);
	gantry__migration_connections__free_unpacked(list, NULL);
	list = port_filter_export_conntrack(filter, names, 2, 9);
	assert_int_equal(list->n_connections, 2);
	remove_filter(state);
	protect_db();
	port_filter_import_conntrack(filter, names, 1, list); /* it has no such NIC */
	assert_false(db_can_send(40000));
	port_filter_import_conntrack(filter, names, 2, list);
	assert_true(db_can_send(40000) && db_can_send(40001));
	list->connections[0]->guest_port = 22; /* the rules here decide */
	list->connections[1]->peer_ip.len = 3;
	port_filter_import_conntrack(filter, names, 2, list);
	assert_false(ARRIVES(DB, APP, false, TCP, 22, list->connections[0]->peer_port, ACK));
	gantry__migration_connections__free_unpacked(list, NULL);
}

static void test_removed_bpf_program_is_reattached(void **state)
{
	bool mended;

	protect_db();
	assert_int_equal(port_filter_reattach_bpf(filter, &mended, NULL), 0);
	assert_false(mended);
	assert_int_equal(system("tc qdisc del dev vif1 clsact"), 0);
	assert_true(ARRIVES(ATTACKER, DB, false, UDP, 1, 1));
	assert_int_equal(port_filter_reattach_bpf(filter, &mended, NULL), 0);
	assert_true(mended);
	assert_false(ARRIVES(ATTACKER, DB, false, UDP, 1, 1));
	assert_int_equal(system("tc qdisc del dev vif1 clsact && tc qdisc add dev vif1 ingress"), 0);
	assert_true(port_filter_reattach_bpf(filter, &mended, NULL) < 0);
	assert_int_equal(system("tc qdisc del dev vif1 ingress"), 0);
	assert_int_equal(port_filter_reattach_bpf(filter, &mended, NULL), 0);
}

static void test_invalid_firewall_update_keeps_old_rules(void **state)
{
	protect_db();
	goals->domains[DB]->sets[0] = 1;
	assert_int_equal(port_filter_set_rules(filter, goals, ports, GUESTS, NULL), -EINVAL);
	goals->domains[DB]->sets[0] = 0;
	PB_REMOVE(goals, groups, 0);
	assert_int_equal(port_filter_set_rules(filter, goals, ports, GUESTS, NULL), -EINVAL);
	connect_db(false, 40000);
	assert_false(ARRIVES(ATTACKER, DB, false, UDP, 1, 53));
}

/* Each version has the sets and groups at other positions: a mixture of two would let the thief in. */
static void test_firewall_update_is_atomic(void **state)
{
	pid_t changer;
	int status;

	protect_db();
	changer = fork();
	for (int i = 0; changer == 0 && i < 5000; i++) {
		clear_goals();
		for (int k = i; k < i + 2; k++)
			add_set(k % 2 ? 1 << DB : 1 << APP, k % 2 ? "in udp from @g1" : "in udp from @g4");
		if (port_filter_set_rules(filter, goals, ports, GUESTS, NULL) < 0)
			_exit(1);
	}
	if (changer == 0)
		_exit(0);
	while (waitpid(changer, &status, WNOHANG) == 0) {
		assert_false(ARRIVES(ATTACKER, DB, false, UDP, 1, 53));
		assert_false(ARRIVES(ATTACKER, DB, false, UDP, 1, 53, .source = "10.0.0.1"));
	}
	assert_int_equal(status, 0);
}

static const Gantry__FirewallFlow *flow_of(const Gantry__FirewallSeen *seen, const char *peer, unsigned port)
{
	for (size_t i = 0; i < seen->n_flows; i++)
		if (strcmp(seen->flows[i]->peer_ip, peer) == 0 && seen->flows[i]->port == port)
			return seen->flows[i];
	fail_msg("%s has no flow with %s, port %u", seen->uuid, peer, port);
	return NULL;
}

static void test_firewall_counts_flows_and_drops(void **state)
{
	Gantry__FirewallRequest request = GANTRY__FIREWALL_REQUEST__INIT;
	const Gantry__FirewallFlow *flow;
	const Gantry__FirewallSeen *db;
	Gantry__FirewallFacts *facts;
	struct flow_log log = {0};

	protect_db();
	connect_db(true, 40000);
	port_filter_collect_flows(filter, &log, 1000);
	connect_db(true, 40001);
	for (int i = 0; i < 3; i++)
		assert_false(ARRIVES(ATTACKER, DB, false, TCP, 40000 + i, 22, SYN));
	assert_int_equal(send_arp(ATTACKER, "10.0.0.1"), 0);
	for (int port = 1; port <= 2 * LIMIT_FIREWALL_FLOWS; port++)
		assert_false(ARRIVES(DB, OUTSIDE, false, UDP, 1, port));
	port_filter_collect_flows(filter, &log, 2000);
	request.flows = true;
	facts = flow_log_query(&log, &request, 2000);
	db = facts->domains[DB];
	assert_true(db->n_counters == 1 && db->counters[0]->rule_id == 1 && db->counters[0]->connections == 2);
	assert_true(db->refused_in >= 3 && db->refused_out == 2 * LIMIT_FIREWALL_FLOWS && db->incomplete);
	assert_int_equal(db->n_flows, 1 + LIMIT_FIREWALL_FLOWS);
	flow = flow_of(db, "fd00::1", 5432);
	assert_true(!flow->refused && flow->count == 2 && flow->last_ms == 2000 && flow->ip_protocol == TCP);
	flow = flow_of(db, "10.0.0.3", 22);
	assert_true(flow->refused && flow->count == 3 && (int)flow->direction == FILTER_IN);
	assert_string_equal(flow->peer_mac, ports[ATTACKER].mac);
	assert_true(flow_of(facts->domains[ATTACKER], "10.0.0.1", 0)->spoofed);
	assert_int_equal(flow_of(facts->domains[APP], "fd00::2", 5432)->direction, FILTER_OUT); /* it has no rules */
	gantry__firewall_facts__free_unpacked(facts, NULL);
	flow_log_free(&log);
}

/* ---- the infrastructure, of which OUTSIDE is a server ---- */

static void isolate(const char *exceptions_of_app)
{
	char *const list[] = {"192.0.2.0/28", "2001:db8::4", (char *)ports[OUTSIDE].mac, "0.0.0.0", "nas.example"};

	clear_goals();
	apply();
	port_filter_set_infrastructure(filter, list, ARRAY_SIZE(list));
	if (exceptions_of_app)
		add_set(1 << APP, exceptions_of_app);
	assert_int_equal(port_filter_set_rules(filter, exceptions_of_app ? goals : NULL, ports, GUESTS, NULL), 0);
}

static void test_guest_only_replies_to_the_infrastructure(void **state)
{
	isolate(NULL);
	for (int v6 = 0; v6 < 2; v6++) {
		for (int protocol = 1; protocol < 256; protocol++)
			assert_int_equal(ARRIVES(APP, OUTSIDE, v6, protocol, 700, 2049),
					 !v6 && protocol == IPPROTO_IGMP);
		for (int flags = 0; flags < 64; flags++)
			assert_false(ARRIVES(APP, OUTSIDE, v6, TCP, 22, 40000, flags, .tags = flags % 4));
		assert_false(ARRIVES(APP, OUTSIDE, v6, UDP, 1, 2, .id = 7, .fragment = 0x2000));
		assert_false(ARRIVES(APP, OUTSIDE, v6, UDP, 1, 2, .id = 7, .fragment = 3));
		assert_true(ARRIVES(OUTSIDE, APP, v6, TCP, 40000, 22, SYN));
		assert_true(ARRIVES(APP, OUTSIDE, v6, TCP, 22, 40000, SYN | ACK));
		assert_false(ARRIVES(APP, OUTSIDE, v6, TCP, 22, 40000, SYN));
		assert_true(ARRIVES(APP, DB, v6, TCP, 700, 2049, SYN));
	}
	assert_false(ARRIVES(APP, OUTSIDE, true, UDP, 1, 2, .destination = "fe80::4"));
	assert_true(ARRIVES(APP, DB, true, UDP, 1, 2, .destination = "fe80::2"));
	assert_true(ARRIVES(APP, OUTSIDE, false, UDP, 1, 2, .destination = "192.0.2.16")); /* it routes */
	assert_true(ARRIVES(APP, OUTSIDE, false, UDP, 68, 67, .source = "0.0.0.0"));
}

static void test_only_infra_rules_open_the_infrastructure(void **state)
{
	isolate("out any to any, out any to 192.0.2.4");
	assert_false(ARRIVES(APP, OUTSIDE, false, UDP, 1, 161));
	isolate("infra udp to 192.0.2.4");
	assert_true(ARRIVES(APP, OUTSIDE, false, UDP, 1, 161) && ARRIVES(OUTSIDE, APP, false, UDP, 161, 1));
	assert_false(ARRIVES(APP, OUTSIDE, false, UDP, 1, FIREWALL_VXLAN_PORT));
	assert_false(ARRIVES(APP, OUTSIDE, false, TCP, 1, 161, SYN));
	assert_false(ARRIVES(APP, OUTSIDE, true, UDP, 1, 161));
	assert_false(ARRIVES(DB, OUTSIDE, false, UDP, 1, 161));
	assert_true(ARRIVES(DB, APP, false, UDP, 2, 3) && ARRIVES(APP, DB, false, UDP, 4, 5));
	isolate(NULL);
	assert_false(ARRIVES(APP, OUTSIDE, false, UDP, 1, 161));
}

static void test_guest_needs_a_spoof_rule_to_pose_as_the_infrastructure(void **state)
{
	for (int may = 0; may < 2; may++) {
		isolate(may ? "spoof any from 192.0.2.4, spoof any from 2001:db8::4" : "infra any to any");
		for (int v6 = 0; v6 < 2; v6++)
			assert_int_equal(ARRIVES(APP, DB, v6, UDP, 1, 2, .source = addresses[v6][OUTSIDE]), may);
		assert_int_equal(send_arp(APP, "192.0.2.4") != 0, may);
		assert_int_equal(advertises(APP, DB, "2001:db8::4", 0), may);
		assert_int_equal(send_packet(APP, &(struct packet){OUTSIDE, DB, .source = "10.0.0.1"}) != 0, may);
		assert_int_equal(send_arp(APP, "192.0.2.5"), 0);
	}
}

static bool sends_dhcp_request_for(int client, uint16_t source_port)
{
	uint8_t request[240] = {1, 1, 6};

	memcpy(request + 28, ether_aton(ports[client].mac), 6);
	return ARRIVES(APP, OUTSIDE, false, UDP, source_port, 67, .destination = "255.255.255.255",
		       .more = &(struct buf){request, sizeof(request)});
}

static void test_gateway_serves_only_dns_ping_and_the_guests_own_lease(void **state)
{
	struct filter_port nics[] = {ports[APP], ports[DB]};

	isolate(NULL);
	nics[APP].gateway = 0xc0000204;
	assert_int_equal(port_filter_set_rules(filter, NULL, nics, ARRAY_SIZE(nics), NULL), 0);
	assert_true(ARRIVES(APP, OUTSIDE, false, UDP, 1, 53) && ARRIVES(APP, OUTSIDE, false, TCP, 1, 53, SYN));
	assert_true(ARRIVES(APP, OUTSIDE, false, IPPROTO_ICMP, .flags = 8));
	assert_false(ARRIVES(APP, OUTSIDE, false, TCP, 1, 22, SYN) || ARRIVES(DB, OUTSIDE, false, UDP, 1, 53));
	assert_true(sends_dhcp_request_for(APP, 68));
	assert_false(sends_dhcp_request_for(DB, 68) || sends_dhcp_request_for(DB, 69));
}

static void test_guest_cannot_evict_connections_or_flows_of_another(void **state)
{
	Gantry__FirewallRequest request = GANTRY__FIREWALL_REQUEST__INIT;
	Gantry__FirewallFacts *facts;
	struct flow_log log = {0};

	protect_db();
	connect_db(false, 40000);
	assert_int_equal(system("ip link set vif2 nomaster"), 0); /* the hub would show its frames to all */
	for (unsigned i = 0; i < 5 * LIMIT_FIREWALL_CONNECTIONS; i++) {
		struct buf frame = {0};

		put_ethernet(&frame, ATTACKER, OUTSIDE, 0, ETH_P_IP);
		put_ip_packet(&frame, &(struct packet){ATTACKER, OUTSIDE, false, UDP, 1 + (i >> 16), i});
		for (int k = 0; k < 2; k++) /* the kernel evicts connections with a single packet first */
			assert_int_equal(write(taps[ATTACKER], frame.data, frame.len), frame.len);
		buf_free(&frame);
	}
	assert_int_equal(system("ip link set vif2 master hub"), 0);
	assert_true(db_can_send(40000));
	assert_true(ARRIVES(APP, DB, false, UDP, 1, 53));
	port_filter_collect_flows(filter, &log, 1000);
	request.flows = true;
	facts = flow_log_query(&log, &request, 1000);
	assert_true(facts->domains[ATTACKER]->incomplete && !flow_of(facts->domains[DB], "10.0.0.1", 53)->refused);
	gantry__firewall_facts__free_unpacked(facts, NULL);
	flow_log_free(&log);
}

static void test_connections_survive_the_first_rule_set(void **state)
{
	apply();
	connect_db(false, 40000);
	protect_db();
	assert_true(db_can_send(40000));
}

#define TEST(name) cmocka_unit_test_teardown(name, remove_filter)

/* An argument is a pattern for the tests to run. */
int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(test_only_allowed_connections_and_their_replies_pass),
		TEST(test_removing_firewall_rule_drops_its_connections),
		TEST(test_firewall_blocks_unknown_domain),
		TEST(test_firewall_passes_only_essential_control_traffic),
		TEST(test_guest_cannot_spoof_firewall_group_member),
		TEST(test_firewall_drops_spoofed_ip_packet_for_connection_of_other_guest),
		TEST(test_ip_fragments_share_verdict_of_first_fragment),
		TEST(test_firewall_passes_only_icmp_errors_related_to_tracked_connection),
		TEST(test_firewall_state_survives_agent_restart),
		TEST(test_connection_tracking_state_moves_to_another_host),
		TEST(test_removed_bpf_program_is_reattached),
		TEST(test_invalid_firewall_update_keeps_old_rules),
		TEST(test_firewall_update_is_atomic),
		TEST(test_firewall_counts_flows_and_drops),
		TEST(test_guest_only_replies_to_the_infrastructure),
		TEST(test_only_infra_rules_open_the_infrastructure),
		TEST(test_guest_needs_a_spoof_rule_to_pose_as_the_infrastructure),
		TEST(test_gateway_serves_only_dns_ping_and_the_guests_own_lease),
		TEST(test_guest_cannot_evict_connections_or_flows_of_another),
		TEST(test_connections_survive_the_first_rule_set),
	};

	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, build_hub, NULL);
}
