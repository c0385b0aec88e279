#include "agent/daemon/domain/domain_resources.h"

#include <errno.h>
#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "agent/core/numa_rule.h"
#include "agent/core/resource_rule.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/domain/job_slot.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cpu_mask.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/proc_stat.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/domain_cgroup.h"
#include "hypervisor/qemu/domain_scope.h"
#include "hypervisor/qemu/host_numa.h"

#define POLL_MS 10000
#define QUERY_EVERY_MS 5000
#define SOFT_PIN_MS 200	   /* how long a vCPU is confined to its preferred processors */
#define SCOPE_WAIT_MS 5000 /* then QEMU starts without its scope */
#define MASK_BYTES (LIMIT_HOST_CPUS / 8)

struct host_resources {
	struct cpu_host cpus;
	struct host_node *nodes; /* as many as in `cpus` */
	bool systemd;		 /* it manages the control groups */
	bool cgroups;		 /* the agent does */
	struct domain_scopes scopes;
};

struct domain_resources {
	pid_t *threads; /* [i]: thread of vCPU i; 0: not known */
	size_t n_threads;
	uint64_t query_at_ms, check_at_ms, goals_index;
	uint64_t held_until_ms; /* QEMU waits for its scope; 0: it runs */
	bool moving, gathering;
	struct domain_scope *scope; /* NULL: none yet, or no systemd */
};

DOMAIN_PART_DATA(struct domain_resources, resources_of, domain_resources)

/* ---- the host ---- */

void domain_resources_init_host(struct host *h)
{
	struct host_resources *host = h->resources = mem_alloc(sizeof(*host));
	cpu_set_t *set = CPU_ALLOC(LIMIT_HOST_CPUS);
	struct err err;

	/* The processors that the agent itself may use: whoever confines the agent confines its guests. */
	if (!set || sched_getaffinity(0, MASK_BYTES, set) < 0)
		log_warning("the host's processors are not known, no vCPU is pinned: %s", strerror(errno));
	for (unsigned i = 0; set && i < LIMIT_HOST_CPUS; i++)
		if (CPU_ISSET_S(i, MASK_BYTES, set))
			cpu_mask_set(&host->cpus.online, i);
	CPU_FREE(set);
	host->cpus.nodes = mem_alloc(HOST_NODES_MAX * sizeof(*host->cpus.nodes));
	host->nodes = mem_alloc(HOST_NODES_MAX * sizeof(*host->nodes));
	host->cpus.n_nodes = host_numa_nodes_read(PATH_SYS, host->nodes);
	for (size_t i = 0; i < host->cpus.n_nodes; i++)
		host->cpus.nodes[i] = host->nodes[i].cpus;
	if (host->cpus.n_nodes == 0)
		host->cpus.nodes[host->cpus.n_nodes++] = host->cpus.online;
	if (h->conf.ksm[0] != '\0') {
		int rc = host_ksm_set(PATH_SYS, strcmp(h->conf.ksm, "on") == 0);
		log_notice("KSM is switched %s%s%s", h->conf.ksm, rc < 0 ? ", which the kernel refuses: " : "",
			   rc < 0 ? strerror(-rc) : "");
	}
	host->scopes = (struct domain_scopes){.loop = h->loop, .address = DOMAIN_SCOPE_SYSTEMD};
	host->systemd = sd_booted() > 0;
	host->cgroups = !host->systemd && domain_cgroup_prepare_root(PATH_CGROUP, &err) == 0;
	if (!host->systemd && !host->cgroups)
		log_notice("no control groups available, so weight, cap and memory limit of domains have no effect: %s",
			   err.text);
}

/* ---- NUMA ---- */

/* Memory of a node that the domains here use; a domain without nodes counts as spread over all. */
static uint64_t numa_node_used_memory(const struct domain *d, size_t node)
{
	size_t n = d->host->resources->cpus.n_nodes;
	uint64_t used = 0;

	for (const struct domain *other = d->host->domains; other; other = other->next) {
		if (other == d || other->life.actual == ACTUAL_ABSENT || !other->spec ||
		    other->spec->huge_pages != d->spec->huge_pages)
			continue;
		if (other->nodes == 0 || (other->nodes >> node & 1) != 0)
			used += other->spec->memory_bytes /
				(other->nodes != 0 ? (size_t)__builtin_popcountll(other->nodes) : n);
	}
	return used;
}

/* The processors that all vCPUs may use together. */
static void domain_allowed_host_cpus(const struct domain *d, struct cpu_mask *ret)
{
	const struct cpu_host *host = &d->host->resources->cpus;

	*ret = (struct cpu_mask){0};
	for (unsigned i = 0; i < d->spec->vcpus; i++) {
		struct cpu_mask mask = host->online;
		cpu_mask_parse(cpu_mask_text_of_vcpu(d->spec->cpus, d->spec->n_cpus, i), host, &mask);
		cpu_mask_union(ret, &mask);
	}
}

void domain_resources_set_numa(struct domain *d)
{
	const struct host_resources *host = d->host->resources;
	uint64_t reserve = host_reserved_memory(d->host);
	struct numa_node *nodes;
	struct cpu_mask allowed;
	size_t n = host->cpus.n_nodes;

	d->nodes = 0;
	if (n < 2)
		return;
	nodes = mem_alloc(n * sizeof(*nodes));
	for (size_t i = 0; i < n; i++) {
		uint64_t bytes = d->spec->huge_pages ? host->nodes[i].huge_bytes[d->spec->huge_pages]
						     : host->nodes[i].memory_bytes;
		nodes[i] = (struct numa_node){
			.memory_bytes = bytes, .used_bytes = numa_node_used_memory(d, i), .cpus = host->cpus.nodes[i]};
		nodes[i].used_bytes += d->spec->huge_pages ? 0 : reserve / n;
	}
	domain_allowed_host_cpus(d, &allowed);
	d->nodes = numa_choose_nodes(nodes, n, d->spec->memory_bytes, d->spec->vcpus, &allowed);
	free(nodes);
	int rc = host_numa_set_preferred(d->nodes);
	log_notice("domain %s: NUMA nodes %#" PRIx64 " (0: any)%s%s", d->name, d->nodes,
		   rc < 0 ? ", but its memory may come from others: " : "", rc < 0 ? strerror(-rc) : "");
}

void domain_resources_reset_mempolicy(struct domain *d)
{
	if (d->nodes != 0)
		host_numa_set_preferred(0);
}

/* The preferred processors of a vCPU: from the specification, or those near its memory. False: it has none. */
static bool soft_affinity_cpus(const struct domain *d, const Gantry__DomainSpec *spec, unsigned vcpu,
			       struct cpu_mask *ret)
{
	const struct cpu_host *host = &d->host->resources->cpus;
	const char *text = cpu_mask_text_of_vcpu(spec->cpus_soft, spec->n_cpus_soft, vcpu);

	if (strcmp(text, "all") != 0)
		return !cpu_mask_parse(text, host, ret);
	*ret = (struct cpu_mask){0};
	for (size_t i = 0; i < host->n_nodes; i++)
		if ((d->nodes >> i & 1) != 0)
			cpu_mask_union(ret, &host->nodes[i]);
	return d->nodes != 0;
}

/* ---- one domain ---- */

static void on_vcpu_threads_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct domain_resources *r = resources_of(d);
	json_t *cpu;
	size_t i;

	if (rc < 0 || d->life.actual == ACTUAL_STOPPING)
		return;
	r->n_threads = 0;
	json_array_foreach (ret, i, cpu) {
		json_int_t index = json_integer_value(json_object_get(cpu, "cpu-index"));
		if (index < 0 || index >= LIMIT_DOMAIN_VCPUS)
			continue;
		if ((size_t)index >= r->n_threads) {
			r->threads = mem_realloc(r->threads, ((size_t)index + 1) * sizeof(*r->threads));
			memset(r->threads + r->n_threads, 0, ((size_t)index + 1 - r->n_threads) * sizeof(*r->threads));
			r->n_threads = (size_t)index + 1;
		}
		r->threads[index] = (pid_t)json_integer_value(json_object_get(cpu, "thread-id"));
	}
	r->check_at_ms = 0;
	host_schedule_reconcile(d->host);
}

static int pin_thread_to_cpus(pid_t thread, const struct cpu_mask *mask)
{
	cpu_set_t *want = CPU_ALLOC(LIMIT_HOST_CPUS), *have = CPU_ALLOC(LIMIT_HOST_CPUS);
	int rc = !want || !have ? -ENOMEM : 0;

	if (rc == 0) {
		CPU_ZERO_S(MASK_BYTES, want);
		CPU_ZERO_S(MASK_BYTES, have);
		for (unsigned i = 0; i < LIMIT_HOST_CPUS; i++)
			if (cpu_mask_has(mask, i))
				CPU_SET_S(i, MASK_BYTES, want);
		if (sched_getaffinity(thread, MASK_BYTES, have) < 0 ||
		    (!CPU_EQUAL_S(MASK_BYTES, want, have) && sched_setaffinity(thread, MASK_BYTES, want) < 0))
			rc = -errno;
	}
	CPU_FREE(want);
	CPU_FREE(have);
	return rc;
}

/* Moves a vCPU back that runs elsewhere, unless that has just been done. */
static bool enforce_soft_affinity(const struct domain *d, const Gantry__DomainSpec *spec, size_t vcpu,
				  struct cpu_mask *mask)
{
	const struct domain_resources *r = resources_of(d);
	struct proc_stat now;
	struct cpu_mask soft;

	if (r->gathering || r->threads[vcpu] == 0 || !soft_affinity_cpus(d, spec, (unsigned)vcpu, &soft) ||
	    proc_stat_read(qemu_process_pid(d->qemu), r->threads[vcpu], &now) < 0)
		return false;
	return resource_soft_affinity_step(mask, &soft, now.cpu, mask);
}

/* Returns true if some vCPUs are confined to their preferred processors, and have to be released soon. */
static bool pin_vcpus(struct domain *d, const Gantry__DomainSpec *spec)
{
	const struct cpu_host *host = &d->host->resources->cpus;
	struct domain_resources *r = resources_of(d);
	_cleanup_free_ char *fault = NULL;
	bool gathering = false;

	for (size_t i = 0; !cpu_mask_is_empty(&host->online) && i < r->n_threads; i++) {
		const char *text = cpu_mask_text_of_vcpu(spec->cpus, spec->n_cpus, (unsigned)i);
		struct cpu_mask mask = host->online;
		const char *mistake = cpu_mask_parse(text, host, &mask);
		gathering |= enforce_soft_affinity(d, spec, i, &mask);
		/* A vCPU on the wrong processors is better than none: the domain may be here because its own host
		 * died. */
		int rc = r->threads[i] != 0 ? pin_thread_to_cpus(r->threads[i], &mask) : 0;
		if (fault || (!mistake && (rc == 0 || rc == -ESRCH)))
			continue;
		fault = str_printf("vCPU %zu is not pinned to '%.60s' on host '%s': %s", i, text, d->host->conf.name,
				   mistake ? mistake : strerror(-rc));
	}
	if (r->n_threads)
		domain_condition_set(d, CONDITION(DOMAIN_PINNING_FAILING), fault);
	return gathering;
}

static char *domain_cgroup_name(const struct domain *d)
{
	/* Both sides of a migration may run on one kernel. */
	return str_printf("%s-%" PRIu64, d->uuid, d->life.generation);
}

static void apply_cgroup_limits(struct domain *d, const Gantry__DomainSpec *spec, bool moving)
{
	_cleanup_free_ char *group = domain_cgroup_name(d);
	struct host_resources *host = d->host->resources;
	struct domain_resources *r = resources_of(d);
	pid_t pid = qemu_process_pid(d->qemu);
	struct err err;

	if (!host->systemd && !host->cgroups) {
		domain_condition_set(d, CONDITION(DOMAIN_LIMITS_FAILING), NULL);
		return;
	}
	struct resource_limits limits = resource_compute_cgroup_limits(spec, moving, domain_is_emulated(d));
	struct domain_cgroup want = {limits.cpu_weight, limits.cpu_quota_us, RESOURCE_PERIOD_US, limits.memory_bytes};
	if (host->systemd && !r->scope)
		r->scope = domain_scope_new_systemd_handle(&host->scopes, d->uuid, d->name, pid);
	int rc = r->scope ? domain_scope_set_cgroup_limits(r->scope, &want, &err)
			  : domain_cgroup_set_limits(PATH_CGROUP, group, pid, &want, &err);
	if (!r->scope || !domain_scope_is_pending(r->scope))
		domain_condition_set(d, CONDITION(DOMAIN_LIMITS_FAILING), rc < 0 ? err.text : NULL);
}

void domain_resources_confine_and_run_qemu(struct domain *d)
{
	apply_cgroup_limits(d, d->spec, true);
	if (resources_of(d)->scope)
		resources_of(d)->held_until_ms = host_now_ms(d->host) + SCOPE_WAIT_MS;
	else
		qemu_process_run(d->qemu);
}

void domain_resources_confine_and_run_successor(struct domain *d, struct qemu_process *successor)
{
	const struct host_resources *host = d->host->resources;
	struct err err;

	if ((host->systemd || host->cgroups) &&
	    domain_cgroup_join(PATH_CGROUP, qemu_process_pid(d->qemu), qemu_process_pid(successor), &err) < 0)
		log_warning("domain %s: its new QEMU gets its limits later: %s", d->name, err.text);
	qemu_process_run(successor);
}

static void run_qemu_once_in_scope(struct domain *d)
{
	struct domain_resources *r = resources_of(d);

	if (r->held_until_ms == 0 || !domain_has_qemu(d))
		return;
	if (domain_scope_is_pending(r->scope)) {
		if (host_now_ms(d->host) < r->held_until_ms)
			return;
		domain_condition_set(d, CONDITION(DOMAIN_LIMITS_FAILING),
				     "systemd has not created its scope in time: its limits apply later, and "
				     "not to its network threads");
	}
	r->held_until_ms = 0;
	qemu_process_run(d->qemu);
}

static void reconcile_cgroup_and_pinning(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__DomainSpec *spec = goal && goal->generation == d->life.generation ? goal->spec : d->spec;
	bool moving = (d->life.actual != ACTUAL_RUNNING && d->life.actual != ACTUAL_PAUSED) ||
		      domain_job_is_active(d, JOB_SAVE);
	uint64_t now = host_now_ms(d->host), index = d->host->goals ? d->host->goals->index : 0;

	run_qemu_once_in_scope(d);
	/* STARTING consists of many short steps. */
	if (!domain_has_qemu(d) || d->life.actual == ACTUAL_STARTING || d->life.actual == ACTUAL_STOPPING)
		return;
	struct domain_resources *r = resources_of(d);
	/* vCPUs are added and removed while the domain runs. */
	if (r->n_threads != spec->vcpus && now >= r->query_at_ms && !moving && d->life.pending == 0) {
		r->query_at_ms = now + QUERY_EVERY_MS;
		domain_qmp_execute(d, "query-cpus-fast", NULL, on_vcpu_threads_reply);
	}
	if (now < r->check_at_ms && r->goals_index == index && r->moving == moving)
		return;
	r->goals_index = index;
	r->moving = moving;
	apply_cgroup_limits(d, spec, moving);
	r->gathering = pin_vcpus(d, spec);
	r->check_at_ms = now + (r->gathering ? SOFT_PIN_MS : POLL_MS);
}

static void forget_process(struct domain *d)
{
	domain_scope_free_systemd_handle(resources_of(d)->scope);
	free(resources_of(d)->threads);
	*resources_of(d) = (struct domain_resources){0};
}

static void clear_domain_resources_state(struct domain *d)
{
	if (d->host->resources->cgroups)
		domain_cgroup_remove_empty(PATH_CGROUP);
	forget_process(d);
}

const struct domain_part domain_resources_part = {.size = sizeof(struct domain_resources),
						  .reconcile = reconcile_cgroup_and_pinning,
						  .on_qemu_replaced = forget_process,
						  .forget = clear_domain_resources_state};

void domain_resources_report_vcpus(const struct domain *d, Gantry__DomainReport *r)
{
	const struct domain_resources *own = resources_of(d);

	for (size_t i = 0; i < own->n_threads; i++) {
		Gantry__VcpuReport *vcpu = PB_NEW(Gantry__VcpuReport, gantry__vcpu_report__init);
		struct proc_stat stat;
		if (proc_stat_read(r->pid, own->threads[i], &stat) == 0) {
			vcpu->cpu = stat.cpu;
			vcpu->busy = stat.busy;
			vcpu->time_ns = stat.cpu_ns;
		}
		PB_APPEND(r, vcpus, vcpu);
	}
}
