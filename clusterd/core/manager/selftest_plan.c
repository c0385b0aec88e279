/* The steps of a self-test: query the fence devices, create the volumes, start the guest, migrate it round the hosts
 * and back, fail over, clean up. The guest is verified wherever it arrives. */
#include <stdio.h>

#include "clusterd/core/manager/selftest.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/cluster/pool_kind.h"
#include "lib/rpc/selftest_guest.h"

#define REASON_BYTES 256

struct planning {
	const struct model *m;
	const char *fence_host;
	Gantry__Selftest *t;
	bool has_kvm;		  /* a host that takes part has it */
	const char *members_only; /* a tested pool that workers cannot use, or NULL */
};

/* skipped: why, or NULL. */
static Gantry__SelftestStep *add_step(struct planning *p, Gantry__SelftestAction action, const char *host,
				      const char *skipped)
{
	Gantry__SelftestStep *s = PB_NEW(Gantry__SelftestStep, gantry__selftest_step__init);

	s->action = action;
	s->state = skipped ? SELFTEST(SKIPPED) : SELFTEST(PENDING);
	pb_set_string(&s->host, host);
	pb_set_string(&s->text, skipped);
	PB_APPEND(p->t, steps, s);
	return s;
}

/* Returns why the guest leaves the host out, or NULL. A host that is down is not left out: that is a failure. */
static const char *host_skip_reason(const struct planning *p, const Gantry__Host *h, char buf[REASON_BYTES])
{
	if (!model_str_equal(h->name, p->fence_host) && placement_cordon_reason(h, buf, REASON_BYTES))
		return buf;
	if (p->has_kvm && model_is_host_ready(h) && !model_str_equal(h->accel, "kvm"))
		snprintf(buf, REASON_BYTES, "it has no KVM ('clusterctl host show %s')", h->name);
	else if (p->members_only && h->worker)
		snprintf(buf, REASON_BYTES, "it is a worker, and only members can use pool %s", p->members_only);
	else
		return NULL;
	return buf;
}

/* The guest starts on the host of the failover, so that it is there again after its round trip. Returns "" if no host
 * can run it. */
static const char *choose_first_host(struct planning *p)
{
	const Gantry__ClusterModel *s = p->m->state;
	const char *first = "";
	char why[REASON_BYTES];

	for (size_t i = 0; i < s->n_pools; i++)
		if (s->pools[i]->shared && pool_kind_needs_corosync(s->pools[i]))
			p->members_only = s->pools[i]->name;
	for (size_t i = 0; i < s->n_hosts && !p->has_kvm; i++)
		p->has_kvm = model_is_host_ready(s->hosts[i]) && !host_skip_reason(p, s->hosts[i], why) &&
			     model_str_equal(s->hosts[i]->accel, "kvm");
	for (size_t i = 0; i < s->n_hosts; i++)
		if (model_is_host_ready(s->hosts[i]) && !host_skip_reason(p, s->hosts[i], why) &&
		    (!*first || model_str_equal(s->hosts[i]->name, p->fence_host)))
			first = s->hosts[i]->name;
	return first;
}

static void plan_fence_queries(struct planning *p, const Gantry__Host *h)
{
	char why[REASON_BYTES];

	if (h->mode == MODE(MAINTENANCE)) {
		add_step(p, ACTION(QUERY_FENCE), h->name, placement_cordon_reason(h, why, sizeof(why)));
		return;
	}
	snprintf(why, sizeof(why), "it has none ('clusterctl fence set %s AGENT key=value...')", h->name);
	if (!h->n_fence)
		add_step(p, ACTION(QUERY_FENCE), h->name, why);
	for (size_t i = 0; i < h->n_fence; i++)
		add_step(p, ACTION(QUERY_FENCE), h->name, NULL)->device = (uint32_t)i;
}

static void plan_volumes(struct planning *p, const char *host)
{
	size_t shared = 0;

	for (size_t i = 0; i < p->m->state->n_pools; i++) {
		const Gantry__Pool *pool = p->m->state->pools[i];
		const char *skipped = NULL;

		if (!pool->shared)
			skipped = "it is not shared";
		else if (++shared > SELFTEST_DISKS_MAX)
			skipped = "the guest can have no more disks";
		pb_set_string(&add_step(p, ACTION(CREATE_VOLUME), skipped ? "" : host, skipped)->pool, pool->name);
	}
	if (!shared)
		add_step(p, ACTION(CREATE_VOLUME), "", "the cluster has no shared pool ('clusterctl pool create')");
}

static void plan_migration(struct planning *p, const char *host)
{
	add_step(p, ACTION(MIGRATE), host, NULL);
	add_step(p, ACTION(VERIFY), "", NULL);
}

/* Returns whether the guest visits another host. */
static bool plan_round_trip(struct planning *p, const char *first)
{
	bool leaves = false;

	for (size_t i = 0; i < p->m->state->n_hosts; i++) {
		const Gantry__Host *h = p->m->state->hosts[i];
		char why[REASON_BYTES];

		if (host_skip_reason(p, h, why)) {
			add_step(p, ACTION(MIGRATE), h->name, why);
		} else if (!model_str_equal(h->name, first)) {
			plan_migration(p, h->name);
			leaves = true;
		}
	}
	if (leaves)
		plan_migration(p, first);
	else if (p->m->state->n_hosts == 1)
		add_step(p, ACTION(MIGRATE), "", "the cluster has only one host");
	return leaves;
}

Gantry__Selftest *selftest_plan(const struct model *m, const char *fence_host, const char *uuid, const char *kernel)
{
	struct planning p = {.m = m, .fence_host = fence_host, .t = PB_NEW(Gantry__Selftest, gantry__selftest__init)};
	const char *first = choose_first_host(&p);

	p.t->name = str_printf("selftest-%.8s", uuid);
	pb_set_string(&p.t->uuid, uuid);
	pb_set_string(&p.t->kernel, kernel);
	for (size_t i = 0; i < m->state->n_hosts; i++)
		plan_fence_queries(&p, m->state->hosts[i]);
	plan_volumes(&p, first);
	add_step(&p, ACTION(START), first, NULL);
	add_step(&p, ACTION(VERIFY), "", NULL);
	if (plan_round_trip(&p, first) && model_str_equal(first, fence_host)) {
		add_step(&p, ACTION(FAILOVER), first, NULL);
		add_step(&p, ACTION(VERIFY), "", NULL);
		add_step(&p, ACTION(POWER_ON), first, NULL);
	}
	add_step(&p, ACTION(CLEAN_UP), "", NULL);
	return p.t;
}
