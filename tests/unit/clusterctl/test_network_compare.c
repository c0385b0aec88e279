/* The findings of `net check` for given answers of the hosts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "lib/cluster/network_kind.h"
#include "lib/view/network_compare.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define N 3

/* A healthy network with one domain, as three hosts see it. */
struct world {
	Gantry__ClusterModel *s;
	Gantry__Network *network;
	Gantry__NetworkFacts *facts[N];
	struct network_reply replies[N];
};

static void add_neighbour(struct world *w, size_t i, size_t of)
{
	Gantry__NetworkNeighbour *one = PB_NEW(Gantry__NetworkNeighbour, gantry__network_neighbour__init);

	one->node_id = (uint32_t)of + 1;
	one->whole = true;
	PB_APPEND(w->facts[i], neighbours, one);
}

static void add_owner(struct world *w, const char *mac)
{
	Gantry__NetworkOwner *one = PB_NEW(Gantry__NetworkOwner, gantry__network_owner__init);

	pb_set_string(&one->ip, "10.5.0.7");
	pb_set_string(&one->mac, mac);
	PB_APPEND(w->facts[0], owners, one);
}

static void add_domain(struct world *w, const char *name, const char *mac)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, name);
	pb_set_string(&nic->mac, mac);
	pb_set_string(&nic->bridge, "lan");
	pb_set_string(&nic->ip, "10.5.0.77 10.5.0.7");
	PB_APPEND(d->spec, nics, nic);
	PB_APPEND(w->s, domains, d);
}

static int set_up(void **state)
{
	static const char *const names[N] = {"hostA", "hostB", "hostC"};
	struct world *w = mem_alloc(sizeof(*w));

	w->s = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	w->network = PB_NEW(Gantry__Network, gantry__network__init);
	pb_set_string(&w->network->name, "lan");
	assert_int_equal(network_kind_parse("nat:10.5.0.0/24", w->network, NULL), 0);
	add_domain(w, "web1", "00:16:3e:00:00:01");
	for (size_t i = 0; i < N; i++) {
		Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);

		pb_set_string(&h->name, names[i]);
		h->node_id = (uint32_t)i + 1;
		PB_APPEND(w->s, hosts, h);
		w->facts[i] = PB_NEW(Gantry__NetworkFacts, gantry__network_facts__init);
		pb_set_string(&w->facts[i]->bridge, "gnet1");
		w->facts[i]->mtu = w->facts[i]->way_mtu = 1500;
		for (size_t k = 0; k < N; k++)
			if (k != i)
				add_neighbour(w, i, k);
		w->replies[i] = (struct network_reply){.host = h, .facts = w->facts[i]};
	}
	add_owner(w, "00:16:3E:00:00:01");
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	for (size_t i = 0; i < N; i++)
		gantry__network_facts__free_unpacked(w->facts[i], NULL);
	gantry__network__free_unpacked(w->network, NULL);
	gantry__cluster_model__free_unpacked(w->s, NULL);
	free(w);
	return 0;
}

/* kinds: of all that is found, each with a blank behind it; subject: of the first. */
static void expect(struct world *w, const char *kinds, const char *subject)
{
	struct findings found = {0};
	char all[200] = "";

	network_check_across_hosts(w->s, w->network, w->replies, N, &found);
	for (size_t i = 0; i < found.n; i++) {
		strcat(strcat(all, found.list[i].kind), " ");
		assert_true(*found.list[i].remedy && *found.list[i].text);
	}
	assert_string_equal(all, kinds);
	if (found.n)
		assert_string_equal(found.list[0].subject, subject);
	findings_free_health_report(&found);
}

static void test_net_check_finds_nothing_in_healthy_network(void **state)
{
	expect(*state, "", NULL);
}

static void test_net_check_accepts_probe_heard_in_one_direction(void **state)
{
	struct world *w = *state;

	PB_REMOVE(w->facts[0], neighbours, 0);
	expect(w, "", NULL);
	PB_REMOVE(w->facts[1], neighbours, 0);
	expect(w, "other-segment ", "network lan on hostB");
}

static void test_net_check_reports_disconnected_open_vswitch(void **state)
{
	struct world *w = *state;

	assert_int_equal(network_kind_parse("ovs:br1,vlan=42", w->network, NULL), 0);
	expect(w, "", NULL);
	PB_REMOVE(w->facts[0], neighbours, 0);
	PB_REMOVE(w->facts[1], neighbours, 0);
	expect(w, "other-segment ", "network lan on hostB");
	w->facts[1]->deaf = true;
	expect(w, "not-heard ", "network lan on hostB");
}

static void test_net_check_reports_mtu_mismatch(void **state)
{
	struct world *w = *state;

	w->facts[2]->neighbours[0]->whole = false;
	expect(w, "other-mtu ", "network lan on hostC");
	w->facts[1]->way_mtu = 1400;
	expect(w, "small-mtu other-mtu ", "network lan on hostB");
}

static void test_net_check_reports_hosts_without_network(void **state)
{
	struct world *w = *state;

	pb_set_string(&w->facts[0]->error, "no bridge");
	w->replies[1].facts = NULL;
	w->replies[1].no_reply = "it is old";
	expect(w, "network-lost not-asked ", "network lan on hostA");
}

static void test_net_check_reports_gateway_that_does_not_forward(void **state)
{
	struct world *w = *state;

	pb_string_append(&w->facts[1]->dropped_by, &w->facts[1]->n_dropped_by, "ip filter FORWARD");
	expect(w, "not-forwarded ", "network lan on hostB");
	w->network->type = GANTRY__NETWORK_TYPE__NETWORK_TYPE_ISOLATED;
	expect(w, "", NULL);
}

static void test_net_check_reports_duplicate_addresses(void **state)
{
	struct world *w = *state;

	add_owner(w, "52:54:00:00:00:01");
	expect(w, "double-address ", "domain web1");
	add_domain(w, "web2", "52:54:00:00:00:01");
	pb_set_string(&w->s->domains[1]->spec->nics[0]->ip, "10.5.0.7");
	expect(w, "double-address double-address ", "domain web2");
}

static void test_net_check_accepts_shared_secondary_address(void **state)
{
	add_domain(*state, "web2", "52:54:00:00:00:01");
	expect(*state, "", NULL);
}

static void test_net_check_blames_dead_uplink_and_not_the_other_hosts(void **state)
{
	struct world *w = *state;

	for (size_t i = 0; i < N; i++)
		PB_REMOVE(w->facts[i], neighbours, 0);
	PB_REMOVE(w->facts[0], neighbours, 0);
	pb_string_append(&w->s->hosts[0]->dead_uplinks, &w->s->hosts[0]->n_dead_uplinks, "lan");
	expect(w, "uplink-down ", "network lan on hostA");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_net_check_finds_nothing_in_healthy_network, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_accepts_probe_heard_in_one_direction, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_reports_disconnected_open_vswitch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_reports_mtu_mismatch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_reports_hosts_without_network, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_reports_gateway_that_does_not_forward, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_reports_duplicate_addresses, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_accepts_shared_secondary_address, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_net_check_blames_dead_uplink_and_not_the_other_hosts, set_up,
						tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
