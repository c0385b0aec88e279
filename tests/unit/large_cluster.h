/* A leader of a cluster of any size, without a log and without agents: its model, its manager and the goals of its own
 * host. For test_large_cluster.c and tests/bench/scale_load.c. Include cmocka.h before. */
#pragma once

#include "clusterd/core/manager/manager.h"
#include "clusterd/core/model/goals_sent.h"
#include "lib/cluster/guest/cpu_features.h"
#include "tests/unit/model_fixture.h"

#define LARGE_FULL_HOST 1 /* it has twice as many domains as the others, and the last host has none */

struct large {
	struct fixture f;
	struct manager *mgr;
	struct goals_sent goals;
	uint64_t now_ms;
	Gantry__Command **proposed; /* by the manager, and not applied yet */
	size_t n_proposed;
	size_t n_fenced;
	const char *fenced; /* the host that the manager has asked to fence last */
};

static inline void large_step(struct large *l, struct manager_event event)
{
	const struct manager_action *actions;
	size_t n;

	event.now_ms = event.wall_ms = l->now_ms;
	event.epoch = l->f.epoch;
	manager_step(l->mgr, &l->f.m, &event, &actions, &n);
	for (size_t i = 0; i < n; i++)
		if (actions[i].type == MANAGER_ACTION_PROPOSE) {
			pb_array_insert(&l->proposed, &l->n_proposed, l->n_proposed, pb_clone(actions[i].command));
		} else {
			l->fenced = actions[i].host;
			l->n_fenced++;
		}
}

/* Does what a leading member does with a committed command (node.c, follow()). */
static inline void large_commit(struct large *l, Gantry__Command *c)
{
	struct model *m = &l->f.m;
	Gantry__AgentGoals *goals;

	if (fixture_apply(&l->f, c))
		fail_msg("refused: %s", l->f.result->text);
	large_step(l, (struct manager_event){.type = MANAGER_EVENT_MODEL});
	goals = m->touched ? goals_sent_pack_if_changed(&l->goals, m, m->own_host) : NULL;
	if (goals)
		model_borrowed_goals_free(goals);
	m->touched = false;
}

#define LARGE_COMMIT(l, BODY, field, message)                                                                          \
	do {                                                                                                           \
		Gantry__Command command_ = GANTRY__COMMAND__INIT;                                                      \
		command_.body_case = GANTRY__COMMAND__BODY_##BODY;                                                     \
		command_.field = (message);                                                                            \
		large_commit(l, &command_);                                                                            \
	} while (0)

/* Commits what the manager proposes, until it proposes nothing more. */
static inline void large_settle(struct large *l)
{
	while (l->n_proposed) {
		Gantry__Command *c = l->proposed[0];

		pb_array_remove(&l->proposed, &l->n_proposed, 0);
		large_commit(l, c);
		gantry__command__free_unpacked(c, NULL);
	}
}

/* Tells the manager that all hosts that are not dead are present, except the one at this position. */
static inline void large_members(struct large *l, size_t but)
{
	const Gantry__ClusterModel *s = l->f.m.state;
	uint32_t *ids = mem_alloc(s->n_hosts * sizeof(*ids));
	size_t n = 0;

	for (size_t i = 0; i < s->n_hosts; i++)
		if (i != but && s->hosts[i]->state != GANTRY__HOST_STATE__HOST_STATE_DEAD)
			ids[n++] = s->hosts[i]->node_id;
	large_step(l,
		   (struct manager_event){.type = MANAGER_EVENT_MEMBERS,
					  .u.members = {.members = ids, .n_members = n, .synced = ids, .n_synced = n}});
	free(ids);
}

/* The host leaves and is fenced. Afterwards its domains have other hosts. */
static inline void large_fail(struct large *l, size_t host)
{
	large_members(l, host);
	large_settle(l);
	assert_string_equal(l->fenced, l->f.m.state->hosts[host]->name);
	large_step(l, (struct manager_event){.type = MANAGER_EVENT_FENCED,
					     .u.fenced = {.host = l->fenced, .text = "it is off"}});
	large_settle(l);
}

static inline void large_report(struct large *l, const Gantry__Domain *d, Gantry__DomainState state)
{
	Gantry__CmdDomainReport report = GANTRY__CMD_DOMAIN_REPORT__INIT;

	report.uuid = d->spec->uuid;
	report.generation = d->generation;
	report.host = d->host;
	report.state = state;
	LARGE_COMMIT(l, DOMAIN_REPORT, domain_report, &report);
}

/* Adds as many facts as QEMU has. */
static inline void large_facts(Gantry__Host *h)
{
	struct cpu_features features = {0};
	struct buf machines = {0};

	h->facts = PB_NEW(Gantry__HostFacts, gantry__host_facts__init);
	memset(features.chunks, 0xff, 5 * sizeof(*features.chunks));
	for (unsigned i = 0; i < 130; i++) {
		Gantry__CpuModel *model = PB_NEW(Gantry__CpuModel, gantry__cpu_model__init);

		model->name = str_printf("EPYC-v%u", i);
		cpu_features_pack(features, &model->feature_set);
		PB_APPEND(h->facts, cpu_models, model);
		if (i < 70)
			buf_printf(&machines, "pc-%s-%u.%u ", i < 40 ? "i440fx" : "q35", i % 40 / 3, i % 40 % 3);
	}
	buf_printf(&machines, "q35");
	h->facts->cpu = PB_NEW(Gantry__HostCpu, gantry__host_cpu__init);
	pb_set_string(&h->facts->cpu->vendor, "AuthenticAMD");
	h->facts->cpu->phys_bits = 48;
	cpu_features_pack(features, &h->facts->cpu->features);
	pb_set_string(&h->facts->machines, buf_str(&machines));
	buf_free(&machines);
}

static inline void large_set(char **field, char *text)
{
	pb_set_string(field, text);
	free(text);
}

/* Makes one host with one running domain by commands. */
static inline void large_first(struct fixture *f)
{
	fixture_start(f);
	fixture_ok(f, "{'cluster_init': {'name': 'test', 'uuid': '11111111-2222-4333-8444-555555555555', 'host': "
		      "{'node_id': 1, 'name': 'host0', 'address': '10.79.0.1'}}}");
	fixture_ok(f, "{'epoch_start': {'epoch': 1, 'leader': 1, 'synced': [1]}}");
	fixture_ok(f,
		   "{'host_state': {'name': 'host0', 'state': 'online', 'incarnation': 1, 'reason': 'it has joined'}}");
	fixture_ok(f, "{'host_info': {'host': {'name': 'host0', 'memory_bytes': 274877906944, 'cpus': 64, "
		      "'accel': 'kvm', 'qemu_version': '7.2', 'agent_connected': true}}}");
	large_facts(f->m.state->hosts[0]);
	fixture_ok(f, "{'fence_set': {'host': 'host0', 'devices': [{'agent': 'fence_ipmilan'}]}}");
	fixture_ok(f,
		   "{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/srv/vms', 'shared': true}}}");
	fixture_ok(f, "{'volume_create': {'volume': {'pool': 'vms', 'name': 'vm00000', 'host': 'host0', "
		      "'size_bytes': 21474836480}}}");
	fixture_okf(
		f,
		"{'volume_report': {'pool': 'vms', 'name': 'vm00000', 'host': 'host0', 'task_id': %llu, 'ok': true}}",
		(unsigned long long)f->result->task_id);
	fixture_ok(f, "{'domain_create': {'start': true, 'spec': {'name': 'vm00000', 'memory_bytes': 4294967296, "
		      "'uuid': '00000000-2222-4333-8444-555555555555', 'vcpus': 2, 'max_vcpus': 2, "
		      "'disks': [{'vdev': 'xvda', 'pool': 'vms', 'volume': 'vm00000'}]}}}");
	fixture_ok(f, "{'domain_place': {'uuid': '00000000-2222-4333-8444-555555555555', 'host': 'host0', "
		      "'generation': 1, 'task_id': 2}}");
	fixture_ok(f, "{'domain_report': {'uuid': '00000000-2222-4333-8444-555555555555', 'host': 'host0', "
		      "'generation': 1, 'state': 'running'}}");
}

/* Copies the first host, domain and volume. Commands would take much longer. */
static inline void large_multiply(Gantry__ClusterModel *s, size_t hosts, size_t domains)
{
	for (size_t i = 1; i < hosts; i++) {
		Gantry__Host *h = pb_clone(s->hosts[0]);

		h->node_id = (uint32_t)i + 1;
		h->worker = i >= LIMIT_MEMBERS;
		large_set(&h->name, str_printf("host%zu", i));
		large_set(&h->address, str_printf("10.79.%zu.%zu", i / 250, i % 250 + 1));
		PB_APPEND(s, hosts, h);
	}
	for (size_t i = 0; i < hosts; i++) {
		char rack[32];

		snprintf(rack, sizeof(rack), "rack=r%zu", i / 4);
		pb_string_append(&s->hosts[i]->labels, &s->hosts[i]->n_labels, rack);
	}
	for (size_t i = 1; i < domains; i++) {
		Gantry__Domain *d = pb_clone(s->domains[0]);
		Gantry__Volume *v = pb_clone(s->volumes[0]);

		d->id = s->next_domain_id++;
		large_set(&d->spec->name, str_printf("vm%05zu", i));
		large_set(&d->spec->uuid, str_printf("%08zx-2222-4333-8444-555555555555", i));
		pb_set_string(&d->host, s->hosts[i % hosts == hosts - 1 ? LARGE_FULL_HOST : i % hosts]->name);
		pb_set_string(&d->last_host, d->host);
		pb_set_string(&d->spec->disks[0]->volume, d->spec->name);
		pb_set_string(&v->name, d->spec->name);
		PB_APPEND(s, domains, d);
		PB_APPEND(s, volumes, v);
	}
}

/* Hosts of 256 GiB, four in a rack; running HA domains of 4 GiB, each with a volume in a shared pool. */
static inline void large_start(struct large *l, size_t hosts, size_t domains)
{
	struct buf snapshot = {0}, faults = {0};

	*l = (struct large){.mgr = manager_new(), .now_ms = 1000000};
	large_first(&l->f);
	large_multiply(l->f.m.state, hosts, domains);
	model_serialize(&l->f.m, &snapshot);
	assert_int_equal(model_load_snapshot(&l->f.m, snapshot.data, snapshot.len, NULL), 0);
	buf_free(&snapshot);
	if (model_check_invariants(&l->f.m, &faults))
		fail_msg("%s", buf_str(&faults));
	l->f.m.own_host = "host0";
	large_members(l, SIZE_MAX);
	assert_int_equal(l->n_proposed, 0);
}

static inline void large_end(struct large *l)
{
	large_settle(l);
	manager_free(l->mgr);
	goals_sent_clear(&l->goals);
	fixture_end(&l->f);
}
