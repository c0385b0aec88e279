#include "lib/view/usage_view.h"

#include <stdlib.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define MIB (1 << 20)

const struct usage_metric usage_figures[] = {
	{"measured_s", "time for which there are measurements", USAGE_MEASURED_MS, USAGE_MEASURED_MS, 0.001},
	{"cpus", "number of CPUs or vCPUs", USAGE_CPUS, USAGE_MEASURED_MS, 1},
	{"cpu_percent", "CPU usage, in percent of one CPU", USAGE_CPU_MS, USAGE_MEASURED_MS, 100},
	{"cpu_peak_percent", "the same in the busiest 10 s", USAGE_CPU_PEAK_PERMILLE, USAGE_CPU_PEAK_PERMILLE, 0.1},
	{"memory_bytes", "size of the memory", USAGE_MEMORY_MIB, USAGE_MEASURED_MS, MIB},
	{"memory_used_bytes", "memory in use; of a domain: what its QEMU occupies on the host", USAGE_MEMORY_USED_MIB,
	 USAGE_MEASURED_MS, MIB},
	{"disk_read_bytes_per_s", "read from all disks", USAGE_READ_BYTES, USAGE_MEASURED_MS, 1000},
	{"disk_written_bytes_per_s", "written to all disks", USAGE_WRITTEN_BYTES, USAGE_MEASURED_MS, 1000},
	{"disk_reads_per_s", "read operations", USAGE_READS, USAGE_MEASURED_MS, 1000},
	{"disk_writes_per_s", "write operations", USAGE_WRITES, USAGE_MEASURED_MS, 1000},
	{"disk_read_latency_ms", "average time of a read; null without reads", USAGE_READ_US, USAGE_READS, 0.001},
	{"disk_write_latency_ms", "average time of a write; null without writes", USAGE_WRITE_US, USAGE_WRITES, 0.001},
	{"net_received_bytes_per_s", "received by all NICs", USAGE_RECEIVED_BYTES, USAGE_MEASURED_MS, 1000},
	{"net_sent_bytes_per_s", "sent by all NICs", USAGE_SENT_BYTES, USAGE_MEASURED_MS, 1000},
	{NULL},
};

int usage_view_parse_since(const char *what, const char *text, uint64_t *ret_s, struct err *err)
{
	return units_parse_seconds(what, text, USAGE_STEP_S, USAGE_KEPT_S, ret_s, err);
}

/* Short measurements have no peak of their own, but a peak is never below the average. */
static struct usage usage_from_sample_with_cpu_peak(const Gantry__UsageSample *sample)
{
	struct usage u = usage_counters_from_sample(sample);
	uint64_t ms = u.sum[USAGE_MEASURED_MS];

	if (ms != 0)
		usage_accumulate_counters(&u, &(struct usage){.sum[USAGE_CPU_PEAK_PERMILLE] =
								      (u.sum[USAGE_CPU_MS] * 1000 + ms - 1) / ms});
	return u;
}

/* Rounds to three decimals, and from 1000 on to none. */
static json_t *rounded_metric_to_json(const struct usage_metric *f, const struct usage *u)
{
	double value = f->factor * (double)u->sum[f->of];

	if (u->sum[USAGE_MEASURED_MS] == 0 || (f->per != f->of && u->sum[f->per] == 0))
		return json_null();
	if (f->per != f->of)
		value /= (double)u->sum[f->per];
	if (value >= 1e15) /* only from a damaged file */
		return json_null();
	json_int_t thousandths = (json_int_t)(value * 1000 + 0.5);

	if (value >= 1000 || thousandths % 1000 == 0)
		return json_integer((thousandths + 500) / 1000);
	return json_real((double)thousandths / 1000);
}

static const char *usage_host_or_domain_name(const Gantry__UsageSample *sample)
{
	return *sample->host ? sample->host : sample->domain;
}

static json_t *resource_usage_to_json(const Gantry__UsageSample *sample)
{
	json_t *json = json_pack("{s:s}", "name", usage_host_or_domain_name(sample));
	struct usage u = usage_from_sample_with_cpu_peak(sample);

	for (const struct usage_metric *f = usage_figures; f->key; f++)
		json_object_set_new(json, f->key, rounded_metric_to_json(f, &u));
	return json;
}

json_t *usage_view_history_json(const Gantry__CtlUsage *usage)
{
	json_t *times = json_array(), *lists[ARRAY_SIZE(usage_figures)];
	json_t *json =
		json_pack("{s:i, s:s, s:o}", "step_s", (int)usage->step_s, "note", usage->note, "time_ms", times);
	size_t at = 0;

	for (size_t i = 0; usage_figures[i].key; i++)
		json_object_set_new(json, usage_figures[i].key, lists[i] = json_array());
	for (uint64_t time_s = usage->first_s; usage->step_s && time_s <= usage->last_s; time_s += usage->step_s) {
		struct usage u = {0};

		while (at < usage->n_samples && usage->samples[at]->time_s < time_s)
			at++;
		if (at < usage->n_samples && usage->samples[at]->time_s == time_s)
			u = usage_from_sample_with_cpu_peak(usage->samples[at]);
		json_array_append_new(times, json_integer((json_int_t)time_s * 1000));
		for (size_t i = 0; usage_figures[i].key; i++)
			json_array_append_new(lists[i], rounded_metric_to_json(&usage_figures[i], &u));
	}
	return json;
}

static int compare_usage_by_cpu_time(const void *x, const void *y)
{
	const Gantry__UsageSample *a = *(Gantry__UsageSample *const *)x, *b = *(Gantry__UsageSample *const *)y;
	uint64_t of_a = usage_counters_from_sample(a).sum[USAGE_CPU_MS],
		 of_b = usage_counters_from_sample(b).sum[USAGE_CPU_MS];

	if (of_a != of_b)
		return of_a > of_b ? -1 : 1;
	return strcmp(usage_host_or_domain_name(a), usage_host_or_domain_name(b));
}

json_t *usage_view_totals_json(const Gantry__CtlUsage *usage)
{
	_cleanup_free_ Gantry__UsageSample **measured = mem_alloc((usage->n_samples + 1) * sizeof(*measured));
	json_t *hosts = json_array(), *domains = json_array();
	size_t n = 0;

	for (size_t i = 0; i < usage->n_samples; i++)
		if (usage_counters_from_sample(usage->samples[i]).sum[USAGE_MEASURED_MS] != 0)
			measured[n++] = usage->samples[i];
	qsort(measured, n, sizeof(*measured), compare_usage_by_cpu_time);
	for (size_t i = 0; i < n; i++)
		json_array_append_new(*measured[i]->host ? hosts : domains, resource_usage_to_json(measured[i]));
	return json_pack("{s:I, s:s, s:o, s:o}", "since_ms", (json_int_t)usage->first_s * 1000, "note", usage->note,
			 "hosts", hosts, "domains", domains);
}
