/* vcpu-list, vcpu-pin, sched: CPU affinity, weight and cap. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cpu_mask.h"
#include "lib/base/limits.h"

/* Reads the model and finds the named domain (NULL if none was named). */
static int fetch_domain(struct invocation *inv, const char *name, Gantry__CtlModel **ret,
			const Gantry__Domain **ret_domain)
{
	int rc = cmd_fetch_domain_state(inv, name, ret);

	*ret_domain = rc == 0 && name ? view_find_domain(*ret, name) : NULL;
	if (rc == 0 && name && !*ret_domain) {
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no domain '%.60s'; see 'clusterctl list'",
				    name);
		gantry__ctl_model__free_unpacked(*ret, NULL);
	}
	return rc;
}

/* ---- vcpu-list */

static void add_vcpu_row(struct output_table *t, const Gantry__Domain *d, const Gantry__DomainReport *report,
			 uint32_t i)
{
	const Gantry__VcpuReport *vcpu = report && i < report->n_vcpus ? report->vcpus[i] : NULL;
	const char *hard = cpu_mask_text_of_vcpu(d->spec->cpus, d->spec->n_cpus, i);
	const char *soft = cpu_mask_text_of_vcpu(d->spec->cpus_soft, d->spec->n_cpus_soft, i);
	bool paused = d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED;
	uint64_t time_ms = vcpu ? vcpu->time_ns / 1000000 : 0;
	/* xl's letters: running, blocked (idle), and p for an offline vCPU. */
	const char *state = !vcpu || paused ? "--p" : vcpu->busy ? "r--" : "-b-";
	char *const cells[] = {
		str_dup(d->spec->name),
		str_printf("%u", d->id),
		str_printf("%u", i),
		vcpu ? str_printf("%u", vcpu->cpu) : str_dup("-"),
		str_dup(state),
		str_printf("%" PRIu64 ".%" PRIu64, time_ms / 1000, time_ms % 1000 / 100),
		str_printf("%s / %s", hard, soft),
	};

	output_table_add_row(t, cells,
			     json_pack("{s:s, s:i, s:i, s:o, s:s, s:I, s:s, s:s, s:s}", "name", d->spec->name, "id",
				       (int)d->id, "vcpu", (int)i, "cpu", vcpu ? json_integer(vcpu->cpu) : json_null(),
				       "state", state, "time_ms", (json_int_t)time_ms, "hard", hard, "soft", soft,
				       "host", d->host));
}

int cmd_vcpu_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Name", .rows = "domains"},
						       {"ID", true},
						       {"VCPU", true},
						       {"CPU", true},
						       {"State", false},
						       {"Time(s)", true},
						       {"Affinity (Hard / Soft)", false}};
	const Gantry__Domain *one;
	Gantry__CtlModel *m = NULL;
	int rc = fetch_domain(inv, inv->n_args ? inv->args[0] : NULL, &m, &one);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		const Gantry__DomainReport *report = view_find_domain_status(m, d);
		for (uint32_t k = 0;
		     (!one || one == d) && k < (d->spec->max_vcpus ? d->spec->max_vcpus : d->spec->vcpus); k++)
			add_vcpu_row(t, d, report, k);
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- vcpu-pin */

int cmd_vcpu_pin(struct invocation *inv)
{
	Gantry__CmdDomainPin body = GANTRY__CMD_DOMAIN_PIN__INIT;
	const char *soft = inv->n_args > 3 ? inv->args[3] : "-";
	uint64_t vcpu = 0;
	int rc = 0;

	body.all = strcmp(inv->args[1], "all") == 0;
	if (!body.all)
		rc = units_parse_number("the vCPU", inv->args[1], 0, LIMIT_DOMAIN_VCPUS - 1, &vcpu, &inv->err);
	if (rc < 0)
		return rc;
	if (inv->args[2][0] == '\0' || soft[0] == '\0')
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the list is empty; use 'all' for all CPUs, '-' to leave it unchanged");
	body.domain = (char *)inv->args[0];
	body.vcpu = (uint32_t)vcpu;
	body.hard = (char *)(strcmp(inv->args[2], "-") == 0 ? "" : inv->args[2]);
	body.soft = (char *)(strcmp(soft, "-") == 0 ? "" : soft);
	return task_run(inv, &body.base, NULL);
}

/* ---- sched */

static int list_domain_cpu_weights(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain *one)
{
	static const struct output_column columns[] = {
		{"Name", .rows = "domains"}, {"ID", true}, {"Weight", true}, {"Cap", true}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		if (one && one != d)
			continue;
		char *const cells[] = {str_dup(d->spec->name), str_printf("%u", d->id),
				       str_printf("%u", d->spec->cpu_weight), str_printf("%u", d->spec->cap_percent)};
		output_table_add_row(t, cells,
				     json_pack("{s:s, s:i, s:i, s:i}", "name", d->spec->name, "id", (int)d->id,
					       "weight", (int)d->spec->cpu_weight, "cap", (int)d->spec->cap_percent));
	}
	return output_table_print_and_free(t, &inv->err);
}

static int set_domain_cpu_weight_and_cap(struct invocation *inv, const Gantry__Domain *d, const char *weight,
					 const char *cap)
{
	Gantry__CmdDomainSched body = GANTRY__CMD_DOMAIN_SCHED__INIT;
	uint64_t new_weight = 0, new_cap = 0;
	int rc = weight ? units_parse_number("--weight", weight, 1, 65535, &new_weight, &inv->err) : 0;

	if (rc == 0 && cap)
		rc = units_parse_number("--cap", cap, 0, 100 * LIMIT_DOMAIN_VCPUS, &new_cap, &inv->err);
	if (rc < 0)
		return rc;
	body.domain = d->spec->uuid;
	body.weight = (uint32_t)new_weight;
	body.set_cap = cap != NULL;
	body.cap_percent = (uint32_t)new_cap;
	_cleanup_free_ char *done =
		str_printf("%s: weight %u, cap %u", d->spec->name, weight ? body.weight : d->spec->cpu_weight,
			   cap ? body.cap_percent : d->spec->cap_percent);
	return task_run(inv, &body.base, done);
}

int cmd_sched(struct invocation *inv)
{
	const char *weight = invocation_option(inv, "weight"), *cap = invocation_option(inv, "cap");
	const char *name = inv->n_args ? inv->args[0] : invocation_option(inv, "domain");
	const Gantry__Domain *d;
	Gantry__CtlModel *m = NULL;
	int rc;

	if (!name && (weight || cap))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the domain is missing: it gets this weight or cap");
	rc = fetch_domain(inv, name, &m, &d);
	if (rc < 0)
		return rc;
	rc = weight || cap ? set_domain_cpu_weight_and_cap(inv, d, weight, cap) : list_domain_cpu_weights(inv, m, d);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
