#include "clusterd/core/model/hosts/cpu_baseline.h"

#include <stdio.h>

#include "clusterd/core/model/model_internal.h"

static bool cpu_model_matches(const Gantry__CpuModel *c, const char *name)
{
	size_t len;

	/* Asked for each of a host's processors whenever a domain might go there. */
	if (*c->name != *name && *c->alias != *name)
		return false;
	len = strlen(name);
	return model_str_equal(c->name, name) || (*c->alias && model_str_equal(c->alias, name)) ||
	       (!strncmp(c->name, name, len) && model_str_equal(c->name + len, "-v1"));
}

/* Returns n_cpu_models if there is none. */
static size_t cpu_model_index(const Gantry__HostFacts *facts, const char *name)
{
	size_t i = 0;

	while (i < facts->n_cpu_models && !cpu_model_matches(facts->cpu_models[i], name))
		i++;
	return i;
}

static const Gantry__CpuModel *find_cpu_model(const Gantry__Host *h, const char *name)
{
	size_t at = h->facts ? cpu_model_index(h->facts, name) : 0;

	return h->facts && at < h->facts->n_cpu_models ? h->facts->cpu_models[at] : NULL;
}

bool cpu_baseline_has_model(const Gantry__Host *h, const char *name)
{
	return model_str_equal(name, "host") || model_str_equal(name, "max") || find_cpu_model(h, name);
}

static bool has_more_cpu_features(const Gantry__CpuModel *a, const Gantry__CpuModel *b)
{
	if (!b || a->features != b->features)
		return !b || a->features > b->features;
	return strcmp(a->name, b->name) > 0;
}

static bool is_cpu_baseline_host(const Gantry__Host *h, const char *accel)
{
	return h->facts && model_str_equal(h->accel, accel);
}

/* Hosts with the same QEMU list the same processors, so each is first asked at the place that the previous one had. */
static bool is_cpu_supported_by_all_hosts(const struct model *m, const char *accel, const char *name)
{
	size_t at = 0;

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__HostFacts *facts = m->state->hosts[i]->facts;

		if (!is_cpu_baseline_host(m->state->hosts[i], accel))
			continue;
		if (at >= facts->n_cpu_models || !model_str_equal(facts->cpu_models[at]->name, name))
			at = cpu_model_index(facts, name);
		if (at == facts->n_cpu_models || *facts->cpu_models[at]->missing)
			return false;
	}
	return true;
}

/* Returns the host's best processor that is poorer than `limit` (NULL: any), or `best` if that is better. */
static const Gantry__CpuModel *best_host_cpu_model(const Gantry__Host *h, const Gantry__CpuModel *limit,
						   const Gantry__CpuModel *best)
{
	for (size_t k = 0; k < h->facts->n_cpu_models; k++) {
		const Gantry__CpuModel *c = h->facts->cpu_models[k];

		if (!*c->missing && has_more_cpu_features(c, best) && (!limit || has_more_cpu_features(limit, c)))
			best = c;
	}
	return best;
}

/* everywhere: only processors that all hosts support; otherwise the best of any host. */
static const Gantry__CpuModel *best_cpu_model(const struct model *m, const char *accel, bool everywhere)
{
	const Gantry__CpuModel *best = NULL;

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (!is_cpu_baseline_host(h, accel))
			continue;
		best = best_host_cpu_model(h, NULL, best);
		if (!everywhere)
			continue;
		/* A processor that all hosts support is in each host's list. The best ones are tried first, because
		 * each try asks all hosts. */
		while (best && !is_cpu_supported_by_all_hosts(m, accel, best->name))
			best = best_host_cpu_model(h, best, NULL);
		break;
	}
	return best;
}

const Gantry__CpuModel *cpu_baseline_choose(const struct model *m, const char *accel)
{
	return best_cpu_model(m, accel, true);
}

const char *cpu_baseline_host_blocker(const Gantry__Host *h, const char *accel, const char *model, char *buf,
				      size_t size)
{
	const Gantry__CpuModel *c;

	/* Unknown: the emulator on a host with KVM, and features that the user listed, which only QEMU can check. */
	if (!*model || strchr(model, ',') || !model_str_equal(accel, h->accel))
		return NULL;
	c = find_cpu_model(h, model);
	if (!c || !*c->missing)
		return NULL;
	snprintf(buf, size, "it lacks %s for the domain's processor %s", c->missing, model);
	return buf;
}

static Gantry__CpuBaselineHost *describe_baseline_host(const Gantry__Host *h, const Gantry__CpuModel *top)
{
	Gantry__CpuBaselineHost *v = PB_NEW(Gantry__CpuBaselineHost, gantry__cpu_baseline_host__init);
	const Gantry__CpuModel *there = top ? find_cpu_model(h, top->name) : NULL;

	pb_set_string(&v->name, h->name);
	v->known = h->facts != NULL;
	if (there)
		pb_set_string(&v->missing, there->missing);
	else if (top && h->facts)
		pb_set_string(&v->missing, "its QEMU does not know it");
	return v;
}

Gantry__CtlCpuBaselineIs *cpu_baseline_describe(const struct model *m)
{
	static const char *const accels[] = {"kvm", "tcg"};
	Gantry__CtlCpuBaselineIs *view = PB_NEW(Gantry__CtlCpuBaselineIs, gantry__ctl_cpu_baseline_is__init);

	for (size_t i = 0; i < sizeof(accels) / sizeof(*accels); i++) {
		const Gantry__CpuModel *common = best_cpu_model(m, accels[i], true),
				       *top = best_cpu_model(m, accels[i], false);
		Gantry__CpuBaseline *b = PB_NEW(Gantry__CpuBaseline, gantry__cpu_baseline__init);

		pb_set_string(&b->accel, accels[i]);
		pb_set_string(&b->model, common ? common->name : "");
		pb_set_string(&b->best, top ? top->name : "");
		for (size_t k = 0; k < m->state->n_hosts; k++)
			if (model_str_equal(m->state->hosts[k]->accel, accels[i]))
				PB_APPEND(b, hosts, describe_baseline_host(m->state->hosts[k], top));
		if (b->n_hosts)
			PB_APPEND(view, baselines, b);
		else
			gantry__cpu_baseline__free_unpacked(b, NULL);
	}
	return view;
}

void cpu_baseline_assign(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
			 Gantry__RunRecord *run)
{
	const Gantry__CpuModel *c = *spec->cpu_model ? NULL : cpu_baseline_choose(m, run->accel);

	if (c)
		pb_set_string(&run->cpu->model, c->name);
}
