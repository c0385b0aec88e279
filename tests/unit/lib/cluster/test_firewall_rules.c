/* The firewall's rules: their words, and what they allow. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/firewall.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define IN GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_IN
#define OUT GANTRY__FIREWALL_DIRECTION__FIREWALL_DIRECTION_OUT

static int parse(const char *text, Gantry__FirewallRule **ret, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(text);
	const char *tokens[8];
	size_t n = 0;

	for (char *rest = copy; rest;)
		tokens[n++] = strsep(&rest, " ");
	return firewall_rule_parse(tokens, n, ret, err);
}

static void test_firewall_rule_text_round_trips(void **state)
{
	static const char *const texts[] = {"in tcp/443 from any",	 "out udp/5000-5100 to 10.0.0.0/8",
					    "in icmp from @tier=app",	 "out any to db1",
					    "in sctp from fd00::/8",	 "out none",
					    "in tcp/1-65535 from @tier", "in udp/53 from 0.0.0.0/0",
					    "in vrrp from @tier=lb",	 "out ip/253 to any"};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		Gantry__FirewallRule *rule;
		struct err err = {0};

		if (parse(texts[i], &rule, &err) < 0)
			fail_msg("%s: %s", texts[i], err.text);
		_cleanup_free_ char *text = firewall_rule_to_string(rule);
		assert_string_equal(text, texts[i]);
		gantry__firewall_rule__free_unpacked(rule, NULL);
	}
}

static void test_invalid_firewall_rule_is_rejected_with_reason(void **state)
{
	static const char *const rows[][2] = {
		{"tcp/443 from any", "has the form"},
		{"in tcp/443", "followed by 'from'"},
		{"in tcp/443 to any", "followed by 'from'"},
		{"out tcp/443 to any db1", "one peer"},
		{"in http from any", "invalid protocol"},
		{"in tc from any", "invalid protocol"},
		{"in 22 from any", "tcp/22 for a port"},
		{"in 80 from any", "ip/80"},
		{"in 443 from any", "invalid protocol"},
		{"in ip/0 from any", "invalid protocol"},
		{"in ip from any", "invalid protocol"},
		{"in gre/1 from any", "invalid protocol"},
		{"in 17 from any", "write 'udp'"},
		{"in tcp/ from any", "invalid ports"},
		{"in tcp/0 from any", "invalid ports"},
		{"in tcp/65536 from any", "invalid ports"},
		{"in tcp/4294967739 from any", "invalid ports"},
		{"in tcp/80,443 from any", "one range"},
		{"in tcp/90-80 from any", "lower one comes first"},
		{"in icmp/8 from any", "has no ports"},
		{"in none from any", "has no peer"},
		{"in any from ", "invalid peer"},
		{"in any from @", "invalid peer"},
		{"in any from @tier=", "invalid peer"},
		{"in any from @=db", "invalid peer"},
		{"in any from @a\nb", "invalid peer '?'"},
		{"in any from a,b", "invalid peer"},
		{"in any from 10.0.0/8", "invalid peer"},
		{"in any from 10.0.0.0/33", "from 0 to 32"},
		{"in any from 10.0.0.0/", "from 0 to 32"},
		{"in any from fd00::/129", "from 0 to 128"},
		{"in any from 10.0.0.5/24", "host bits set"},
		{"in any from ::ffff:10.0.0.0/104", "an IPv4 subnet"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__FirewallRule *rule = NULL;
		struct err err = {0};

		if (parse(rows[i][0], &rule, &err) != -EINVAL || !strstr(err.text, rows[i][1]))
			fail_msg("%s: %s", rows[i][0], err.text);
		assert_null(rule);
	}
}

static bool is_app(void *data, const char *peer)
{
	return data && strcmp(peer, "@app") == 0;
}

static void test_firewall_denies_unmatched_packets_in_direction_that_has_rules(void **state)
{
	static const struct {
		const char *rule, *service, *ip;
		Gantry__FirewallDirection direction;
		bool member, allowed;
	} rows[] = {
		{"in tcp/80-90 from any", "80", "1.2.3.4", IN, false, true},
		{"in tcp/80-90 from any", "90", "fd00::1", IN, false, true},
		{"in tcp/80-90 from any", "79", "1.2.3.4", IN, false, false},
		{"in tcp/80-90 from any", "91", "1.2.3.4", IN, false, false},
		{"in tcp/80-90 from any", "udp/80", "1.2.3.4", IN, false, false},
		{"in udp from any", "udp/1", NULL, IN, false, true},
		{"in any from 10.0.0.0/9", "icmp", "10.127.255.255", IN, false, true},
		{"in any from 10.0.0.0/9", "icmp", "10.128.0.0", IN, false, false},
		{"in any from 10.0.0.1", "icmp", "10.0.0.2", IN, false, false},
		{"in any from 0.0.0.0/0", "icmp", NULL, IN, false, false},
		{"in any from 0.0.0.0/0", "icmp", "fd00::1", IN, false, false},
		{"in any from ::/0", "icmp", "1.2.3.4", IN, false, false},
		{"in any from ::/0", "icmp", "fd00::1", IN, false, true},
		{"in icmp from @app", "icmp", "1.2.3.4", IN, true, true},
		{"in icmp from @app", "icmp", "1.2.3.4", IN, false, false},
		{"in none", "80", "1.2.3.4", IN, true, false},
		{"in none", "80", "1.2.3.4", OUT, true, true},
		{"out none", "80", "1.2.3.4", OUT, true, false},
		{"out any to any", "80", "1.2.3.4", IN, true, false},
		{"out tcp/80 to any", "81", "1.2.3.4", OUT, true, false},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct firewall_packet packet = {rows[i].direction, .peer_is = is_app};
		Gantry__FirewallRule *rule;
		Gantry__FirewallSet set = {.rules = &rule, .n_rules = 1};
		const Gantry__FirewallSet *sets[] = {&set};
		uint8_t ip[FIREWALL_IP_BYTES];

		assert_int_equal(parse(rows[i].rule, &rule, NULL), 0);
		assert_int_equal(firewall_service_parse(rows[i].service, &packet, NULL), 0);
		packet.peer_ip = rows[i].ip && firewall_ip_parse(rows[i].ip, ip) ? ip : NULL;
		packet.data = rows[i].member ? &set : NULL;
		if (firewall_packet_verdict(sets, 1, &packet).allowed != rows[i].allowed)
			fail_msg("row %zu: %s", i, rows[i].rule);
		assert_true(firewall_packet_verdict(sets, 0, &packet).allowed);
		gantry__firewall_rule__free_unpacked(rule, NULL);
	}
}

static void test_firewall_service_parser_rejects_ranges_names_and_missing_port(void **state)
{
	static const char *const wrong[] = {"", "tcp", "any", "none", "80-90", "icmp/8", "0", "ssh"};
	struct firewall_packet packet = {0};
	_cleanup_free_ char *v6 = firewall_service_to_string(58, 0), *gre = firewall_service_to_string(47, 0);

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
		assert_int_equal(firewall_service_parse(wrong[i], &packet, NULL), -EINVAL);
	assert_string_equal(v6, "icmp");
	assert_string_equal(gre, "gre");
}

static void test_firewall_rule_takes_any_ip_protocol_by_name_or_number(void **state)
{
	static const char *const texts[] = {"in esp from any", "in 50 from any", "in ip/50 from any"};
	static const uint32_t invalid[] = {0, 1, 6, 58, 256 + 50};
	struct firewall_packet esp = {0}, gre = {0};
	Gantry__FirewallRule *rule, *other;

	assert_int_equal(firewall_service_parse("esp", &esp, NULL), 0);
	assert_int_equal(firewall_service_parse("ip/47", &gre, NULL), 0);
	assert_int_equal(parse("in gre from any", &other, NULL), 0);
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(parse(texts[i], &rule, NULL), 0);
		assert_true(firewall_rule_covers_service(rule, &esp));
		assert_false(firewall_rule_covers_service(rule, &gre));
		assert_false(firewall_rule_equal(rule, other));
		gantry__firewall_rule__free_unpacked(rule, NULL);
	}
	/* To the kernel's filter 0 means any protocol. */
	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++) {
		other->ip_protocol = invalid[i];
		assert_int_equal(firewall_rule_check(other, NULL), -EINVAL);
	}
	gantry__firewall_rule__free_unpacked(other, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_firewall_rule_text_round_trips),
		cmocka_unit_test(test_invalid_firewall_rule_is_rejected_with_reason),
		cmocka_unit_test(test_firewall_denies_unmatched_packets_in_direction_that_has_rules),
		cmocka_unit_test(test_firewall_service_parser_rejects_ranges_names_and_missing_port),
		cmocka_unit_test(test_firewall_rule_takes_any_ip_protocol_by_name_or_number),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
