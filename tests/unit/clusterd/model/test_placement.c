/* The planner with the model: one domain, three hosts, the chosen one and the reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/manager/planner.h"
#include "tests/unit/model_fixture.h"

#define GIB (1024ull << 20)

struct host_case {
	uint64_t memory_bytes, used_bytes;
	uint32_t cpus, domains;
	Gantry__HostState state;
	bool agent_away, kvm;
};

struct placement_case {
	const char *name;
	struct host_case hosts[3];
	uint64_t memory_bytes;
	uint32_t vcpus;
	const char *accel, *wanted, *exclude;
	const char *expected; /* NULL: nowhere */
	const char *reason;   /* words in it */
};

#define ON .state = GANTRY__HOST_STATE__HOST_STATE_ONLINE
#define EMPTY                                                                                                          \
	{                                                                                                              \
		.memory_bytes = 8 * GIB, .cpus = 4, ON                                                                 \
	}

static const struct placement_case cases[] = {
	{"tie picks lowest node id", {EMPTY, EMPTY, EMPTY}, GIB, 1, .expected = "host1", .reason = "of 3 hosts"},
	{"host with most free memory wins",
	 {{.memory_bytes = 8 * GIB, .used_bytes = 2 * GIB, .cpus = 4, .domains = 1, ON}, EMPTY, EMPTY},
	 GIB,
	 1,
	 .expected = "host2"},
	{"free memory is compared as a fraction",
	 {{.memory_bytes = 16 * GIB, .used_bytes = 8 * GIB, .cpus = 4, .domains = 1, ON},
	  {.memory_bytes = 8 * GIB, .used_bytes = 3 * GIB, .cpus = 4, .domains = 1, ON},
	  {.memory_bytes = 8 * GIB, .used_bytes = 4 * GIB, .cpus = 4, .domains = 1, ON}},
	 GIB,
	 1,
	 .expected = "host2"},
	{"host with fewer allocated vCPUs wins",
	 {{.memory_bytes = 8 * GIB, .used_bytes = 4 * GIB, .cpus = 4, .domains = 2, ON},
	  {.memory_bytes = 8 * GIB, .used_bytes = 4 * GIB, .cpus = 4, .domains = 1, ON},
	  {.memory_bytes = 8 * GIB, .used_bytes = 4 * GIB, .cpus = 4, .domains = 4, ON}},
	 GIB,
	 1,
	 .expected = "host2"},
	{"unavailable hosts are skipped",
	 {{.memory_bytes = 8 * GIB, .cpus = 4, .state = GANTRY__HOST_STATE__HOST_STATE_LOST},
	  {.memory_bytes = 8 * GIB, .cpus = 4, .agent_away = true, ON},
	  EMPTY},
	 GIB,
	 1,
	 .expected = "host3",
	 .reason = "1 host with capacity"},
	{"failed placement gives each host's reason",
	 {{.memory_bytes = 8 * GIB, .cpus = 4, .state = GANTRY__HOST_STATE__HOST_STATE_DEAD},
	  {.memory_bytes = 8 * GIB, .cpus = 4, .agent_away = true, ON},
	  {.memory_bytes = 2 * GIB, .used_bytes = GIB, .cpus = 4, .domains = 1, ON}},
	 2 * GIB,
	 1,
	 .expected = NULL,
	 .reason = "host1: dead; host2: its clusterd or gantry-agent is not connected; host3: needs 2048 MiB, 1024 of "
		   "2048 MiB are "
		   "free"},
	{"exact memory fit is accepted",
	 {{.memory_bytes = GIB, .cpus = 1, ON}, {.state = GANTRY__HOST_STATE__HOST_STATE_JOINING}, {ON}},
	 GIB,
	 8,
	 .expected = "host1"},
	{"vCPU limit excludes host",
	 {{.memory_bytes = GIB, .cpus = 1, ON}, {.state = GANTRY__HOST_STATE__HOST_STATE_JOINING}, {ON}},
	 GIB,
	 9,
	 .expected = NULL,
	 .reason = "host1: needs 9 vCPUs, 8 of 8 are free; host2: not seen yet"},
	{"KVM domain needs KVM host",
	 {EMPTY, {.memory_bytes = 8 * GIB, .cpus = 4, .kvm = true, ON}, EMPTY},
	 GIB,
	 1,
	 .accel = "kvm",
	 .expected = "host2"},
	{"fuller KVM host wins over emulating host",
	 {EMPTY, {.memory_bytes = 8 * GIB, .used_bytes = 7 * GIB, .cpus = 1, .domains = 7, .kvm = true, ON}, EMPTY},
	 GIB,
	 1,
	 .accel = "auto",
	 .expected = "host2"},
	{"emulating host is used when KVM hosts are full",
	 {{.memory_bytes = GIB, .cpus = 4, .kvm = true, ON}, EMPTY, EMPTY},
	 2 * GIB,
	 1,
	 .expected = "host2"},
	{"domain that asks for emulation needs no KVM host",
	 {EMPTY, {.memory_bytes = 8 * GIB, .cpus = 4, .kvm = true, ON}, EMPTY},
	 GIB,
	 1,
	 .accel = "tcg",
	 .expected = "host1"},
	{"requested emulating host is used",
	 {EMPTY, {.memory_bytes = 8 * GIB, .cpus = 4, .kvm = true, ON}, EMPTY},
	 GIB,
	 1,
	 .wanted = "host3",
	 .expected = "host3"},
	{"requested host is used",
	 {EMPTY, EMPTY, EMPTY},
	 GIB,
	 1,
	 .wanted = "host3",
	 .expected = "host3",
	 .reason = "was requested"},
	{"requested host without capacity is rejected",
	 {EMPTY, EMPTY, {.memory_bytes = GIB, .cpus = 4, ON}},
	 2 * GIB,
	 1,
	 .wanted = "host3",
	 .expected = NULL,
	 .reason = "host3: needs 2048 MiB"},
	{"unknown host is rejected",
	 {EMPTY, EMPTY, EMPTY},
	 GIB,
	 1,
	 .wanted = "host9",
	 .expected = NULL,
	 .reason = "no such host"},
	{"host of failed start is skipped", {EMPTY, EMPTY, EMPTY}, GIB, 1, .exclude = "host1", .expected = "host2"},
};

static void add_domain(struct model *m, uint32_t id, const char *host, uint64_t memory_bytes, uint32_t vcpus)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	d->spec->memory_bytes = memory_bytes;
	d->spec->vcpus = vcpus;
	d->id = id;
	pb_set_string(&d->host, host);
	PB_APPEND(m->state, domains, d);
}

/* The domain that wants a place is the last one. */
static void build(struct model *m, const struct placement_case *c)
{
	model_init(m);
	for (uint32_t i = 0; i < 3; i++) {
		const struct host_case *hc = &c->hosts[i];
		Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
		char name[16];

		snprintf(name, sizeof(name), "host%u", i + 1);
		h->node_id = i + 1;
		h->state = hc->state;
		h->memory_bytes = hc->memory_bytes;
		h->cpus = hc->cpus;
		h->agent_connected = !hc->agent_away;
		pb_set_string(&h->name, name);
		pb_set_string(&h->accel, hc->kvm ? "kvm" : "tcg");
		PB_APPEND(m->state, hosts, h);
		for (uint32_t k = 0; k < hc->domains; k++)
			add_domain(m, (i + 1) * 100 + k, name, hc->used_bytes / hc->domains, 1);
	}
	add_domain(m, 1000, "", c->memory_bytes, c->vcpus);
	if (c->accel)
		pb_set_string(&m->state->domains[m->state->n_domains - 1]->spec->accel, c->accel);
}

static void test_placement_picks_expected_host_and_gives_reason(void **state)
{
	const struct placement_case *c = *state;
	const Gantry__Host *h;
	struct buf reason = {0};
	struct planner *p;
	struct model m;

	build(&m, c);
	p = planner_new(&m);
	h = planner_choose_host(p, m.state->domains[m.state->n_domains - 1],
				&(struct planner_request){.host = c->wanted,
							  .exclude = {c->exclude},
							  .exclude_why = {"a start has just failed there"}},
				&reason);
	assert_string_equal(h ? h->name : "nowhere", c->expected ? c->expected : "nowhere");
	assert_true(reason.len > 0);
	if (c->reason && !strstr(buf_str(&reason), c->reason))
		fail_msg("'%s' is not in: %s", c->reason, buf_str(&reason));
	buf_free(&reason);
	planner_free(p);
	model_free(&m);
}

/* Two that are decided one after the other, before the model knows of the first. */
static void test_placement_does_not_double_book_capacity(void **state)
{
	const struct placement_case two = {.hosts = {{.memory_bytes = 3 * GIB, .cpus = 4, ON},
						     {.memory_bytes = 2 * GIB, .cpus = 4, ON},
						     {.state = GANTRY__HOST_STATE__HOST_STATE_DEAD}},
					   .memory_bytes = 2 * GIB,
					   .vcpus = 1};
	struct buf why = {0};
	struct planner *p;
	struct model m;

	build(&m, &two);
	add_domain(&m, 1001, "", 2 * GIB, 1);
	add_domain(&m, 1002, "", 2 * GIB, 1);
	p = planner_new(&m);
	for (size_t i = 0; i < 2; i++) {
		const Gantry__Host *h = planner_choose_host(p, m.state->domains[i], &(struct planner_request){0}, &why);

		assert_string_equal(h->name, i ? "host2" : "host1");
		planner_allocate_domain(p, m.state->domains[i], h);
	}
	buf_consume(&why, why.len);
	assert_null(planner_choose_host(p, m.state->domains[2], &(struct planner_request){0}, &why));
	assert_string_equal(buf_str(&why), "host1: needs 2048 MiB, 1024 of 3072 MiB are free; host2: needs 2048 MiB, "
					   "0 of 2048 MiB are free; host3: dead");
	buf_free(&why);
	planner_free(p);
	model_free(&m);
}

/* What each of them has free changes all the time: the reason of one that waits does not. */
static void test_no_capacity_reason_is_aggregated_over_hosts(void **state)
{
	const struct placement_case none = {.memory_bytes = 2 * GIB, .vcpus = 1};
	struct buf why = {0};
	struct planner *p;
	struct model m;

	(void)state;
	build(&m, &none);
	pb_set_string(&m.state->domains[0]->spec->name, "web1");
	for (uint32_t i = 3; i < 9; i++) {
		Gantry__Host *h = pb_clone(m.state->hosts[0]);
		char name[16];

		snprintf(name, sizeof(name), "host%u", i + 1);
		h->node_id = i + 1;
		h->state = i % 2 ? GANTRY__HOST_STATE__HOST_STATE_ONLINE : GANTRY__HOST_STATE__HOST_STATE_DEAD;
		h->agent_connected = true;
		pb_set_string(&h->name, name);
		PB_APPEND(m.state, hosts, h);
	}
	p = planner_new(&m);
	assert_null(planner_choose_host(p, m.state->domains[0], &(struct planner_request){0}, &why));
	assert_string_equal(buf_str(&why), "no eligible host has capacity for its 2048 MiB and 1 vCPUs "
					   "('clusterctl plan start web1' has each host's reason)");
	buf_free(&why);
	planner_free(p);
	model_free(&m);
}

int main(void)
{
	enum { N = sizeof(cases) / sizeof(*cases) };
	struct CMUnitTest tests[N + 2];

	for (size_t i = 0; i < N; i++)
		tests[i] = (struct CMUnitTest){.name = cases[i].name,
					       .test_func = test_placement_picks_expected_host_and_gives_reason,
					       .initial_state = (void *)(uintptr_t)&cases[i]};
	tests[N] = (struct CMUnitTest)cmocka_unit_test(test_placement_does_not_double_book_capacity);
	tests[N + 1] = (struct CMUnitTest)cmocka_unit_test(test_no_capacity_reason_is_aggregated_over_hosts);
	return _cmocka_run_group_tests("placement", tests, N + 2, NULL, NULL);
}
