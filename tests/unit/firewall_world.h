/* A cluster for the tests of the firewall. Include cmocka.h before.
 *
 *   domain   label      network   ip=
 *   1 web1   tier=web   br0
 *   2 app1   tier=app   br0       10.1.0.2 fd00::2
 *   3 db1    tier=db    br0
 *   4 app2   tier=app   br1
 *   5 nat1   tier=app   lan       10.5.0.5
 *
 * The set db is used for @tier=db, and has rule 1: in tcp/5432 from @tier=app. */
#pragma once

#include "tests/unit/model_fixture.h"

#define UUID_OF(n) "00000000-0000-4000-8000-00000000000" #n
#define MAC_OF(n) "00:16:3e:00:00:0" #n

static inline void world_domain(struct fixture *f, int n, const char *name, const char *network, const char *ip)
{
	fixture_okf(
		f,
		"{'domain_create': {'spec': {'name': '%s', 'uuid': '00000000-0000-4000-8000-%012x', 'memory_bytes': "
		"134217728, 'vcpus': 1, 'nics': [{'mac': '00:16:3e:00:%02x:%02x', 'bridge': '%s', 'ip': '%s'}]}}}",
		name, n, n >> 8, n & 255, network, ip);
}

static inline void world_fill(struct fixture *f)
{
	static const char *const domains[][4] = {{"web1", "web", "br0", ""},
						 {"app1", "app", "br0", "10.1.0.2 fd00::2"},
						 {"db1", "db", "br0", ""},
						 {"app2", "app", "br1", ""},
						 {"nat1", "app", "lan", "10.5.0.5"}};

	fixture_ok(f, "{'network_create': {'network': {'name': 'lan', 'type': 'nat', 'subnet': '10.5.0.0/24'}}}");
	for (int i = 0; i < 5; i++) {
		world_domain(f, i + 1, domains[i][0], domains[i][2], domains[i][3]);
		fixture_okf(f, "{'label_set': {'domain': '%s', 'labels': ['tier=%s']}}", domains[i][0], domains[i][1]);
	}
	fixture_ok(
		f,
		"{'firewall_rule_create': {'set': 'db', 'rule': {'protocol': 'tcp', 'port_first': 5432, 'port_last': "
		"5432, 'peer': '@tier=app'}}}");
	fixture_ok(f, "{'firewall_assign': {'set': 'db', 'who': ['@tier=db']}}");
}

/* Reads a message from JSON with ' for ". Owner: caller. */
static inline void *world_message(const char *text, const ProtobufCMessageDescriptor *descriptor)
{
	char *copy = str_dup(text);
	json_t *json;
	void *message;

	for (char *p = copy; (p = strchr(p, '\''));)
		*p = '"';
	json = fixture_json(copy);
	message = fixture_message(json, descriptor);
	json_decref(json);
	free(copy);
	return message;
}
