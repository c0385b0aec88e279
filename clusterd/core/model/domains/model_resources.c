/* The processor resources of a domain: pins, weight, cap. They are part of its specification, so they persist through
 * migrations, restarts and failovers. The agents apply them. */
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/model_internal.h"
#include "lib/base/cpu_mask.h"

#define WEIGHT_MAX 65535 /* as in Xen's credit scheduler */

static Gantry__Domain *find_domain(struct model_apply *a, const char *key)
{
	Gantry__Domain *d = model_domain(a->m, key);

	if (d)
		pb_set_string(&a->result->uuid, d->spec->uuid);
	else
		model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", key);
	return d;
}

/* Checks CPU numbers; only the host knows which node has which CPU. */
static bool is_cpu_mask_invalid_on_host(const Gantry__Host *h, const char *text)
{
	struct cpu_host cpus = {.online = {.others = true}};

	if (!h || !h->cpus)
		return false;
	for (unsigned i = 0; i < h->cpus; i++)
		cpu_mask_set(&cpus.online, i);
	return cpu_mask_parse(text, &cpus, NULL) != NULL;
}

static int check_cpu_pinning(struct model_apply *a, const Gantry__Domain *d, const char *text, bool hard)
{
	const Gantry__Host *h = model_host(a->m, d->host);
	const char *mistake;

	if (model_str_empty(text))
		return 0;
	if (strlen(text) > LIMIT_CPU_MASK_CHARS)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': a list of CPUs has at most %d characters",
				     d->spec->name, LIMIT_CPU_MASK_CHARS);
	mistake = cpu_mask_parse(text, NULL, NULL);
	if (mistake)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': '%.60s': %s", d->spec->name, text, mistake);
	if (hard && is_cpu_mask_invalid_on_host(h, text))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': '%.60s': %s, where it runs, has only %u CPUs, numbered from 0",
				     d->spec->name, text, h->name, h->cpus);
	return 0;
}

/* Stores the shortest equivalent list: none for "all", one text for all vCPUs, or one for each. */
static void store_cpu_pinning(const Gantry__DomainSpec *spec, char ***texts, size_t *n, const Gantry__CmdDomainPin *c,
			      const char *text)
{
	uint32_t vcpus = spec->max_vcpus ? spec->max_vcpus : spec->vcpus;
	char **pins = mem_alloc(vcpus * sizeof(*pins));
	size_t n_pins = 1;

	for (uint32_t i = 0; i < vcpus; i++) {
		pins[i] = str_dup(c->all || c->vcpu == i ? text : cpu_mask_text_of_vcpu(*texts, *n, i));
		if (!model_str_equal(pins[i], pins[0]))
			n_pins = vcpus;
	}
	if (n_pins == 1 && model_str_equal(pins[0], "all"))
		n_pins = 0;
	for (size_t i = n_pins; i < vcpus; i++)
		free(pins[i]);
	for (size_t i = 0; i < *n; i++)
		free((*texts)[i]);
	free(*texts);
	if (!n_pins) {
		free(pins);
		pins = NULL;
	}
	*texts = pins;
	*n = n_pins;
}

int model__domain_pin(struct model_apply *a, const Gantry__CmdDomainPin *c)
{
	Gantry__Domain *d = find_domain(a, c->domain);
	char vcpu[32] = "each vCPU";
	int rc;

	if (!d)
		return a->result->status;
	if (!c->all && c->vcpu >= (d->spec->max_vcpus ? d->spec->max_vcpus : d->spec->vcpus))
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s' has no vCPU %u: they are 0 to %u", d->spec->name,
				     c->vcpu, (d->spec->max_vcpus ? d->spec->max_vcpus : d->spec->vcpus) - 1);
	rc = check_cpu_pinning(a, d, c->hard, true);
	if (!rc)
		rc = check_cpu_pinning(a, d, c->soft, false);
	if (rc)
		return rc;
	if (!model_str_empty(c->hard)) {
		store_cpu_pinning(d->spec, &d->spec->cpus, &d->spec->n_cpus, c, c->hard);
		model__keep_spec_field(d, "cpus");
	}
	if (!model_str_empty(c->soft)) {
		store_cpu_pinning(d->spec, &d->spec->cpus_soft, &d->spec->n_cpus_soft, c, c->soft);
		model__keep_spec_field(d, "cpus_soft");
	}
	if (!c->all)
		snprintf(vcpu, sizeof(vcpu), "vCPU %u", c->vcpu);
	model__log_event(a, INFO, "domain", d->spec->name, "domain-pinned",
			 "%s of %s: hard affinity %s, soft affinity %s", vcpu, d->spec->name,
			 cpu_mask_text_of_vcpu(d->spec->cpus, d->spec->n_cpus, c->vcpu),
			 cpu_mask_text_of_vcpu(d->spec->cpus_soft, d->spec->n_cpus_soft, c->vcpu));
	pb_set_string(&a->result->text, a->s->events[a->s->n_events - 1]->text);
	return 0;
}

int model__domain_sched(struct model_apply *a, const Gantry__CmdDomainSched *c)
{
	Gantry__Domain *d = find_domain(a, c->domain);

	if (!d)
		return a->result->status;
	if (c->weight > WEIGHT_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': a weight is from 1 to %d", d->spec->name,
				     WEIGHT_MAX);
	if (c->set_cap && c->cap_percent > 100 * LIMIT_DOMAIN_VCPUS)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': a cap is at most %d percent of one CPU",
				     d->spec->name, 100 * LIMIT_DOMAIN_VCPUS);
	if (c->weight) {
		d->spec->cpu_weight = c->weight;
		model__keep_spec_field(d, "cpu_weight");
	}
	if (c->set_cap) {
		d->spec->cap_percent = c->cap_percent;
		model__keep_spec_field(d, "cap_percent");
	}
	model__log_event(a, INFO, "domain", d->spec->name, "domain-sched", "%s has CPU weight %u and cap %u",
			 d->spec->name, d->spec->cpu_weight, d->spec->cap_percent);
	return 0;
}
