#include "agent/daemon/host/usage_meter.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/client.h"
#include "agent/daemon/domain/domain_run.h"
#include "lib/cluster/usage.h"
#include "lib/base/clock.h"
#include "lib/base/cpu_load.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/base/proc_stat.h"
#include "lib/base/sys_usage.h"
#include "lib/pb/pb.h"

#define STEP_MS (USAGE_STEP_S * 1000)
#define SPREAD_MS 1000	   /* the domains are measured within this time, not all in one pass */
#define SEND_AFTER_MS 2000 /* after the start of a step */
#define LEAVING_MS 1000	   /* for a migrating domain, whose QEMU ends before the step does */

struct usage_meter {
	struct usage_reading last; /* of the host */
	uint64_t measured_step, sent_step;
	Gantry__UsageSamples unsent;
};

/* A query to QEMU. It refers to the domain by uuid, because the domain may be gone when the answer comes. It does not
 * count as a pending operation: a QEMU that is slow to answer must not delay anything. */
struct disk_query {
	struct host *host;
	char *uuid;
};

struct domain_meter {
	struct usage_reading last;
	struct sys_disks disks; /* as of QEMU's last answer */
	bool disks_known;
	uint64_t step, begun_ms; /* of the last measurement */
	const struct disk_query *query;
};

DOMAIN_PART_DATA(struct domain_meter, meter_of, usage_meter)

struct usage_meter *usage_meter_new(void)
{
	struct usage_meter *m = mem_alloc(sizeof(*m));

	gantry__usage_samples__init(&m->unsent);
	return m;
}

static void set_disk_usage_counters(struct usage_reading *r, const struct sys_disks *disks)
{
	r->value[USAGE_READ_BYTES] = disks->read_bytes;
	r->value[USAGE_WRITTEN_BYTES] = disks->written_bytes;
	r->value[USAGE_READS] = disks->reads;
	r->value[USAGE_WRITES] = disks->writes;
	r->value[USAGE_READ_US] = disks->read_us;
	r->value[USAGE_WRITE_US] = disks->write_us;
}

/* Makes a sample of the time since the last reading, for the step in which most of that time lies. */
static void add_usage_sample(struct usage_meter *m, const char *uuid, struct usage_reading *last,
			     const struct usage_reading *now)
{
	if (last->at_ms != 0 && now->at_ms > last->at_ms) {
		struct usage used = usage_counters_delta(last, now);
		uint64_t middle_ms = clock_wall_ms() - used.sum[USAGE_MEASURED_MS] / 2;
		Gantry__UsageSample *sample = usage_sample_new(0, middle_ms / STEP_MS * USAGE_STEP_S, &used);

		pb_set_string(&sample->domain, uuid);
		if (m->unsent.n_samples == LIMIT_USAGE_HELD)
			PB_REMOVE(&m->unsent, samples, 0);
		PB_APPEND(&m->unsent, samples, sample);
	}
	*last = *now;
}

/* ---- domains */

static void sample_domain_usage(struct domain *d)
{
	struct usage_reading now = {.at_ms = host_now_ms(d->host)};
	pid_t pid = qemu_process_pid(d->qemu);
	struct sys_traffic taps = {0};
	struct proc_stat stat;

	if (proc_stat_read(pid, 0, &stat) < 0)
		return;
	for (char **tap = d->taps; tap && *tap; tap++)
		sys_usage_add_nic_traffic(PATH_SYS, *tap, &taps);
	now.value[USAGE_CPUS] = d->spec->vcpus;
	now.value[USAGE_MEMORY_MIB] = d->spec->memory_bytes >> 20;
	now.value[USAGE_MEMORY_USED_MIB] = domain_run_memory_usage(d).resident_bytes >> 20;
	now.value[USAGE_CPU_MS] = stat.cpu_ns / 1000000;
	/* A tap receives what the guest sends. */
	now.value[USAGE_RECEIVED_BYTES] = taps.sent_bytes;
	now.value[USAGE_SENT_BYTES] = taps.received_bytes;
	set_disk_usage_counters(&now, &meter_of(d)->disks);
	add_usage_sample(agent_containing_host(d->host)->usage, d->uuid, &meter_of(d)->last, &now);
}

static uint64_t sum_blockstats(json_t *disks, const char *key)
{
	uint64_t total = 0;
	json_t *disk;
	size_t i;

	json_array_foreach (disks, i, disk)
		total += (uint64_t)json_integer_value(json_object_get(json_object_get(disk, "stats"), key));
	return total;
}

static void parse_blockstats(struct domain_meter *m, json_t *disks)
{
	m->disks = (struct sys_disks){.read_bytes = sum_blockstats(disks, "rd_bytes"),
				      .written_bytes = sum_blockstats(disks, "wr_bytes"),
				      .reads = sum_blockstats(disks, "rd_operations"),
				      .writes = sum_blockstats(disks, "wr_operations"),
				      .read_us = sum_blockstats(disks, "rd_total_time_ns") / 1000,
				      .write_us = sum_blockstats(disks, "wr_total_time_ns") / 1000};
	/* The first answer of an adopted QEMU has all that it did before. */
	if (!m->disks_known)
		set_disk_usage_counters(&m->last, &m->disks);
	m->disks_known = true;
}

static void on_usage_blockstats(void *data, int rc, json_t *ret, const struct err *err)
{
	struct disk_query *query = data;
	struct domain *d = host_find_domain(query->host, query->uuid);

	if (d && meter_of(d)->query == query) {
		meter_of(d)->query = NULL;
		if (rc == 0)
			parse_blockstats(meter_of(d), ret);
		if (domain_has_qemu(d))
			sample_domain_usage(d);
	}
	free(query->uuid);
	free(query);
}

/* Returns false if QEMU is not asked: it has not answered the last query, or a migration's downtime has begun. */
static bool query_blockstats(struct domain *d)
{
	struct disk_query *query;

	if (d->spec->n_disks == 0 || meter_of(d)->query || !domain_qmp(d) || d->life.actual == ACTUAL_OUTGOING_HELD)
		return false;
	query = mem_alloc(sizeof(*query));
	if (qmp_execute(domain_qmp(d), "query-blockstats", NULL, on_usage_blockstats, query) < 0) {
		free(query);
		return false;
	}
	*query = (struct disk_query){.host = d->host, .uuid = str_dup(d->uuid)};
	meter_of(d)->query = query;
	return true;
}

static void update_domain_usage(struct domain *d)
{
	struct domain_meter *m = meter_of(d);
	enum actual_state actual = d->life.actual;
	uint64_t now = host_now_ms(d->host), step;

	if (!domain_has_qemu(d) || (actual != ACTUAL_RUNNING && actual != ACTUAL_PAUSED && actual != ACTUAL_SAVING &&
				    actual != ACTUAL_OUTGOING && actual != ACTUAL_OUTGOING_HELD))
		return;
	step = (clock_wall_ms() - str_hash(d->uuid) % SPREAD_MS) / STEP_MS;
	/* A guest that has just arrived is not measured before it runs, which would prolong the downtime. */
	if (m->step == 0 && actual != ACTUAL_RUNNING)
		m->step = step;
	if (step == m->step && !(actual == ACTUAL_RUNNING && m->begun_ms == 0) &&
	    !(actual == ACTUAL_OUTGOING && now - m->begun_ms >= LEAVING_MS))
		return;
	m->step = step;
	m->begun_ms = now;
	if (!query_blockstats(d))
		sample_domain_usage(d);
}

/* The counters of the new process and its taps begin at zero. */
static void reset_domain_meter(struct domain *d)
{
	*meter_of(d) = (struct domain_meter){0};
}

const struct domain_part usage_meter_part = {
	.size = sizeof(struct domain_meter), .reconcile = update_domain_usage, .on_qemu_replaced = reset_domain_meter};

/* ---- the host */

static void sample_host_usage(struct agent *a)
{
	struct usage_reading now = {.at_ms = host_now_ms(&a->host)};
	struct sys_traffic nics = sys_usage_sum_nic_traffic(PATH_SYS, a->host.conf.uplink);
	struct sys_disks disks = sys_usage_sum_disk_io(PATH_SYS);
	uint64_t cpu_ns, memory_bytes, used_bytes;

	if (cpu_load_read_proc_stat(&cpu_ns) < 0)
		return;
	sys_usage_read_host_memory(&memory_bytes, &used_bytes);
	now.value[USAGE_CPUS] = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
	now.value[USAGE_MEMORY_MIB] = memory_bytes >> 20;
	now.value[USAGE_MEMORY_USED_MIB] = used_bytes >> 20;
	now.value[USAGE_CPU_MS] = cpu_ns / 1000000;
	now.value[USAGE_RECEIVED_BYTES] = nics.received_bytes;
	now.value[USAGE_SENT_BYTES] = nics.sent_bytes;
	set_disk_usage_counters(&now, &disks);
	add_usage_sample(a->usage, "", &a->usage->last, &now);
}

static bool has_clusterd_client(const struct host *h)
{
	for (const struct client *c = h->clients; c; c = c->next)
		if (c->wants_reports)
			return true;
	return false;
}

static void send_usage_samples(struct agent *a)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__UsageSamples *unsent = &a->usage->unsent;

	message.body_case = GANTRY__AGENT_MESSAGE__BODY_USAGE;
	message.usage = unsent;
	client_broadcast_to_clusterd(&a->host, &message);
	for (size_t i = 0; i < unsent->n_samples; i++)
		gantry__usage_sample__free_unpacked(unsent->samples[i], NULL);
	free(unsent->samples);
	gantry__usage_samples__init(unsent);
}

void usage_meter_update(struct agent *a)
{
	struct usage_meter *m = a->usage;
	uint64_t wall_ms = clock_wall_ms();

	if (m->measured_step != wall_ms / STEP_MS) {
		m->measured_step = wall_ms / STEP_MS;
		sample_host_usage(a);
	}
	if (m->sent_step != (wall_ms - SEND_AFTER_MS) / STEP_MS && has_clusterd_client(&a->host)) {
		m->sent_step = (wall_ms - SEND_AFTER_MS) / STEP_MS;
		if (m->unsent.n_samples > 0)
			send_usage_samples(a);
	}
}
