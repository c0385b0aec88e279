/* cpu-baseline: the CPU that guests get, the hosts that limit it, and pinning it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterctl/commands/cluster/settings_write.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/settings.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

static int fetch_cpu_baselines(struct invocation *inv, Gantry__CtlMessage **ret)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlCpuBaseline body = GANTRY__CTL_CPU_BASELINE__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_CPU_BASELINE;
	request.cpu_baseline = &body;
	return rc < 0 ? rc : ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_CPU_BASELINE_IS, ret, &inv->err);
}

static char *format_level(uint32_t level)
{
	return level ? str_printf("x86-64-v%u", level) : str_dup("-");
}

static void add_host_row(struct output_table *t, const Gantry__CpuBaselineHost *h)
{
	char *const cells[] = {
		str_dup(h->name),
		str_dup(h->known ? h->cpu : "not reported yet"),
		format_level(h->level),
		h->known ? str_printf("%u", h->phys_bits) : str_dup("-"),
		h->tsc_khz ? str_printf("%u MHz%s", (h->tsc_khz + 500) / 1000, h->tsc_scaling ? ", scales" : "")
			   : str_dup("-"),
		str_dup(!h->known   ? "-"
			: h->nested ? "yes"
				    : "no"),
		*h->blocker ? str_printf("the pinned baseline: %s", h->blocker)
			    : str_dup(*h->missing ? h->missing : "-"),
	};

	output_table_add_row(t, cells, json_null());
}

static void print_summary(const Gantry__CpuBaseline *b)
{
	_cleanup_free_ char *level = format_level(b->level);

	printf("Hosts:     %s%s%s\n", b->accel, *b->vendor ? ", " : "", b->vendor);
	if (*b->model)
		printf("Baseline:  %s, %s, %u address bits%s\nFlags:     %s\n", b->model, level, b->phys_bits,
		       b->pinned ? " (pinned)" : "", *b->flags ? b->flags : "-");
	else
		printf("Baseline:  %s\n", b->pinned ? "pinned to a model that these hosts lack" : "not known yet");
	for (size_t i = 0; i < b->n_warnings; i++)
		printf("Warning:   %s\n", b->warnings[i]);
	putchar('\n');
}

static int print_cpu_baselines(struct invocation *inv, const Gantry__CtlCpuBaselineIs *is)
{
	static const struct output_column columns[] = {{"Host", false},	       {"CPU", false}, {"Level", false},
						       {"Address bits", true}, {"TSC", false}, {"Nested", false},
						       {"Lacks", false}};
	int rc = 0;

	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML)
		return output_print_object(inv->format, pbjson_from_message(&is->base, true), &inv->err);
	for (size_t i = 0; rc == 0 && i < is->n_baselines; i++) {
		struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

		if (inv->format == OUTPUT_TABLE && i)
			putchar('\n');
		if (inv->format == OUTPUT_TABLE)
			print_summary(is->baselines[i]);
		for (size_t k = 0; k < is->baselines[i]->n_hosts; k++)
			add_host_row(t, is->baselines[i]->hosts[k]);
		rc = output_table_print_and_free(t, &inv->err);
	}
	return rc;
}

static int set_cpu_baseline(struct invocation *inv, const char *value)
{
	Gantry__CmdClusterSet body = GANTRY__CMD_CLUSTER_SET__INIT;
	_cleanup_free_ char *done = str_printf("cpu-baseline=%s", value);
	Gantry__Setting *s;
	int rc = settings_parse_key_value("cpu-baseline", value, &s, &inv->err);

	if (rc < 0)
		return rc;
	body.n_settings = 1;
	body.settings = &s;
	rc = task_run(inv, &body.base, done);
	gantry__setting__free_unpacked(s, NULL);
	return rc;
}

static int pin_cpu_baselines(struct invocation *inv)
{
	Gantry__CtlMessage *reply = NULL;
	struct buf value = {0};
	int rc = fetch_cpu_baselines(inv, &reply);

	for (size_t i = 0; rc == 0 && i < reply->cpu_baseline_is->n_baselines; i++) {
		const Gantry__CpuBaseline *b = reply->cpu_baseline_is->baselines[i];

		if (*b->pin)
			buf_printf(&value, "%s%s", value.len ? " " : "", b->pin);
	}
	if (rc == 0)
		rc = value.len ? set_cpu_baseline(inv, buf_str(&value))
			       : err_set_status(&inv->err, EAGAIN, STATUS(RETRY),
						"no host has reported its CPU yet: try again when one is online");
	buf_free(&value);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}

int cmd_cpu_baseline(struct invocation *inv)
{
	Gantry__CtlMessage *reply = NULL;
	int rc;

	if (invocation_option(inv, "pin"))
		return settings_write_with_retry(inv, pin_cpu_baselines);
	rc = fetch_cpu_baselines(inv, &reply);
	if (rc == 0)
		rc = print_cpu_baselines(inv, reply->cpu_baseline_is);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return rc;
}
