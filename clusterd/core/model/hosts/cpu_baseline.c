#include "clusterd/core/model/hosts/cpu_baseline.h"

#include <stdio.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/guest/guest_cpu.h"
#include "lib/cluster/guest_defaults.h"
#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/settings.h"

/* What guests get at most unless they need more. Every server since 2012 has it, so new hosts rarely have less. */
#define KVM_PHYS_BITS 46
#define INTEL "GenuineIntel"

/* What the hosts of a group have in common. */
struct common_cpu {
	struct cpu_features features; /* without nested virtualization */
	struct cpu_features nested;   /* of the hosts that offer it */
	uint32_t phys_bits;
};

const Gantry__HostFacts *cpu_baseline_host_facts(const Gantry__Host *h, const char *accel)
{
	return h->facts && h->facts->cpu && model_str_equal(h->accel, accel) ? h->facts : NULL;
}

bool cpu_baseline_has_model(const Gantry__Host *h, const char *name)
{
	return model_str_equal(name, "host") || model_str_equal(name, "max") ||
	       (h->facts && guest_cpu_find_model(h->facts, name));
}

/* ---- groups ---- */

static const char *host_vendor(const Gantry__Host *h)
{
	return h->facts && h->facts->cpu ? h->facts->cpu->vendor : "";
}

/* `member` has facts. */
static bool is_in_group_of(const Gantry__Host *h, const Gantry__Host *member)
{
	return cpu_baseline_host_facts(h, member->accel) && model_str_equal(host_vendor(h), host_vendor(member));
}

static const char *group_name(const Gantry__Host *h)
{
	return model_str_equal(h->accel, "kvm") ? host_vendor(h) : "tcg";
}

/* Returns the CPU that the setting pins for the host, or NULL. Owner: caller. */
static char *pinned_cpu(const struct model *m, const Gantry__Host *h)
{
	const Gantry__Setting *s = settings_find_in_model(m->state, GANTRY__SETTING_KEY__SETTING_CPU_BASELINE);

	return s ? cpu_pin_for_group(s->text, group_name(h)) : NULL;
}

static const char *nesting_feature(const Gantry__HostCpu *cpu)
{
	return cpu_features_has(cpu_features_unpack(cpu->features), "svm") ? "svm" : "vmx";
}

/* alone: ignores the other hosts of its group. */
static struct common_cpu find_common_cpu(const struct model *m, const Gantry__Host *h, bool alone)
{
	struct cpu_features own = cpu_features_unpack(h->facts->cpu->features), nesting = {0};
	struct cpu_features nested = cpu_features_of_kind(CPU_FEATURES_NESTED);
	struct common_cpu common = {cpu_features_difference(own, nested), cpu_features_intersection(own, nested),
				    model_str_equal(h->accel, "kvm") ? KVM_PHYS_BITS : GUEST_CPU_QEMU_PHYS_BITS};

	cpu_features_add(&nesting, nesting_feature(h->facts->cpu));
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *other = m->state->hosts[i];
		struct cpu_features features;

		if (alone ? !model_str_equal(other->name, h->name) : !is_in_group_of(other, h))
			continue;
		features = cpu_features_unpack(other->facts->cpu->features);
		common.features = cpu_features_intersection(common.features, features);
		if (cpu_features_count(cpu_features_intersection(features, nesting)))
			common.nested = cpu_features_intersection(common.nested, features);
		if (other->facts->cpu->phys_bits < common.phys_bits)
			common.phys_bits = other->facts->cpu->phys_bits;
	}
	return common;
}

/* Returns those of a host's features that a guest gets without naming them. kinds: what else it does not get. */
static struct cpu_features implicit_features(struct cpu_features features, const char *vendor, unsigned kinds)
{
	/* KVM emulates this register of Intel's on other CPUs, whose guests do not need it. Later QEMUs hide it. */
	if (!model_str_equal(vendor, INTEL))
		features = cpu_features_remove(features, "arch-capabilities");
	return cpu_features_drop_dependents(cpu_features_difference(
		features, cpu_features_of_kind(kinds | CPU_FEATURES_BY_NAME | CPU_FEATURES_NESTED)));
}

/* ---- the nearest model ---- */

static bool has_prefix_among(const char *name, const char *const *prefixes)
{
	while (*prefixes && strncmp(name, *prefixes, strlen(*prefixes)) != 0)
		prefixes++;
	return *prefixes;
}

/* Guests infer vulnerabilities and errata from the family and model number, so these must be of the right vendor. They
 * take Intel's small cores for immune to several attacks. */
static bool suits_vendor(const char *model, const char *vendor)
{
	static const char *const neutral[] = {"qemu64", NULL}, *const amd[] = {"EPYC", "Opteron", NULL},
				 *const hygon[] = {"Dhyana", NULL}, *const zhaoxin[] = {"YongFeng", NULL},
				 *const small[] = {"Denverton",	 "Snowridge", "Knights", "Sierra",
						   "Clearwater", "phenom",    "kvm64",	 NULL};

	if (has_prefix_among(model, neutral))
		return true;
	if (has_prefix_among(model, amd))
		return model_str_equal(vendor, "AuthenticAMD");
	if (has_prefix_among(model, hygon))
		return model_str_equal(vendor, "HygonGenuine");
	return model_str_equal(vendor, INTEL) && !has_prefix_among(model, small) && !has_prefix_among(model, zhaoxin);
}

/* Hosts with the same QEMU list the same models, so each is first asked at the same position. */
static bool is_model_known_in_group(const struct model *m, const Gantry__Host *h, size_t position)
{
	const char *name = h->facts->cpu_models[position]->name;

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__HostFacts *facts = m->state->hosts[i]->facts;
		const Gantry__CpuModel *c;

		if (!is_in_group_of(m->state->hosts[i], h))
			continue;
		c = position < facts->n_cpu_models && model_str_equal(facts->cpu_models[position]->name, name)
			    ? facts->cpu_models[position]
			    : guest_cpu_find_model(facts, name);
		if (!c || *c->missing)
			return false;
	}
	return true;
}

/* Counts the flags that turn a model's features into the wanted ones. A removal counts twice: the model then claims to
 * be a later generation than the hosts are. */
static size_t count_flags(struct cpu_features has, struct cpu_features wanted)
{
	return 2 * cpu_features_count(cpu_features_difference(has, wanted)) +
	       cpu_features_count(cpu_features_difference(wanted, has));
}

/* Returns the model that all hosts of the group know and that needs the fewest flags, or NULL. Mitigations only decide
 * between equals, because microcode adds them to any generation. */
static const Gantry__CpuModel *find_nearest_model(const struct model *m, const Gantry__Host *h,
						  struct cpu_features wanted)
{
	struct cpu_features nested = cpu_features_of_kind(CPU_FEATURES_NESTED), lm = {0};
	struct cpu_features mitigations = cpu_features_of_kind(CPU_FEATURES_MITIGATION);
	size_t n = h->facts->n_cpu_models < LIMIT_CPU_MODELS ? h->facts->n_cpu_models : LIMIT_CPU_MODELS;
	size_t distance[LIMIT_CPU_MODELS];

	cpu_features_add(&lm, "lm");
	for (size_t i = 0; i < n; i++) {
		const Gantry__CpuModel *c = h->facts->cpu_models[i];
		struct cpu_features has = cpu_features_difference(cpu_features_unpack(c->feature_set), nested);

		distance[i] =
			count_flags(has, wanted) + 1000 * count_flags(cpu_features_difference(has, mitigations),
								      cpu_features_difference(wanted, mitigations));
		if (!suits_vendor(c->name, host_vendor(h)) || cpu_features_count(cpu_features_difference(lm, has)))
			distance[i] = SIZE_MAX;
	}
	for (;;) {
		size_t best = n;

		for (size_t i = 0; i < n; i++)
			if (distance[i] != SIZE_MAX &&
			    (best == n || distance[i] < distance[best] ||
			     (distance[i] == distance[best] &&
			      strcmp(h->facts->cpu_models[i]->name, h->facts->cpu_models[best]->name) < 0)))
				best = i;
		if (best == n)
			return NULL;
		if (is_model_known_in_group(m, h, best))
			return h->facts->cpu_models[best];
		distance[best] = SIZE_MAX;
	}
}

/* ---- from a request to a CPU ---- */

static bool wants_nesting(const Gantry__DomainSpec *spec, const struct cpu_request *r)
{
	return spec->nested_hvm || cpu_features_has(r->on, "vmx") || cpu_features_has(r->on, "svm");
}

static struct cpu_features model_features(const Gantry__CpuModel *model)
{
	return cpu_features_difference(cpu_features_unpack(model->feature_set),
				       cpu_features_of_kind(CPU_FEATURES_NESTED));
}

static struct cpu_features apply_request(struct cpu_features features, const struct cpu_request *r)
{
	features = cpu_features_difference(cpu_features_union(features, r->on), r->off);
	return cpu_features_union(cpu_features_drop_dependents(features), r->on);
}

/* Writes the differences between the model and the features, and the options that only QEMU knows. */
static void set_flags(Gantry__GuestCpu *cpu, const Gantry__CpuModel *model, struct cpu_features features, bool nests,
		      const char *others)
{
	/* Without VMX or SVM, QEMU removes their capabilities by itself. */
	struct cpu_features has = nests ? cpu_features_unpack(model->feature_set) : model_features(model);
	struct buf flags = {0};

	has = cpu_features_remove(cpu_features_remove(has, "vmx"), "svm");
	cpu_features_format(cpu_features_difference(features, has), ",+", SIZE_MAX, &flags);
	cpu_features_format(cpu_features_difference(has, features), ",-", SIZE_MAX, &flags);
	buf_printf(&flags, "%s", others);
	pb_set_string(&cpu->flags, flags.len ? buf_str(&flags) + 1 : "");
	buf_free(&flags);
}

/* text: what is asked for; empty: what the hosts have in common. Returns false if the host has no such model. */
static bool expand_cpu(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h, const char *text,
		       Gantry__GuestCpu *cpu)
{
	const Gantry__HostCpu *host = h->facts->cpu;
	const Gantry__CpuModel *model;
	struct cpu_features features = {0};
	struct common_cpu common;
	struct cpu_request r;
	struct buf others = {0};
	bool own, nests;

	cpu_request_parse(text, &r, &others);
	own = cpu_request_is_passthrough(&r);
	common = find_common_cpu(m, h, own);
	if (own || !*r.model) {
		features = implicit_features(common.features, host->vendor, own ? 0 : CPU_FEATURES_TRANSIENT);
		model = find_nearest_model(m, h, apply_request(features, &r));
	} else {
		model = guest_cpu_find_model(h->facts, r.model);
		features = model ? model_features(model) : features;
	}
	nests = wants_nesting(spec, &r) && !cpu_features_has(r.off, nesting_feature(host));
	features = apply_request(nests ? cpu_features_union(features, common.nested) : features, &r);
	if (model) {
		pb_set_string(&cpu->model, model->name);
		set_flags(cpu, model, features, nests, buf_str(&others));
		cpu_features_pack(features, &cpu->features);
		cpu->level = cpu_features_level(features);
		pb_set_string(&cpu->vendor, host->vendor);
		cpu->phys_bits = r.phys_bits ?: r.host_phys_bits ? host->phys_bits : common.phys_bits;
		cpu->tsc_khz = r.tsc_khz ?: host->tsc_khz;
		/* Linux and Windows use kvmclock or Hyper-V's clock, which KVM adjusts. A nested Hyper-V does not. */
		cpu->tsc_fixed = cpu->tsc_khz &&
				 (r.tsc_khz || cpu_features_has(features, "invtsc") || (nests && spec->viridian));
	}
	buf_free(&others);
	return model;
}

/* For a host whose CPU is not known, and for the emulator on a host with KVM: only QEMU checks the request. */
static void copy_cpu_request(const Gantry__DomainSpec *spec, bool kvm, Gantry__GuestCpu *cpu)
{
	const char *text = *spec->cpu_model ? spec->cpu_model : GUEST_CPU_DEFAULT;
	size_t len = strcspn(text, ",");
	_cleanup_free_ char *model = str_printf("%.*s", (int)len, text),
			    *flags = str_printf("%s%s", text + len, spec->nested_hvm && !kvm ? ",+svm" : "");

	pb_set_string(&cpu->model, model);
	pb_set_string(&cpu->flags, flags + (*flags == ','));
}

void cpu_baseline_assign(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
			 Gantry__RunRecord *run)
{
	Gantry__GuestCpu *cpu = PB_NEW(Gantry__GuestCpu, gantry__guest_cpu__init);
	_cleanup_free_ char *pinned = *spec->cpu_model ? NULL : pinned_cpu(m, h);

	if (!cpu_baseline_host_facts(h, run->accel) || !expand_cpu(m, spec, h, pinned ?: spec->cpu_model, cpu))
		copy_cpu_request(spec, model_str_equal(run->accel, "kvm"), cpu);
	if (guest_cpu_phys_bits_for_spec(spec) > (cpu->phys_bits ?: GUEST_CPU_QEMU_PHYS_BITS))
		cpu->phys_bits = guest_cpu_phys_bits_for_spec(spec);
	gantry__guest_cpu__free_unpacked(run->cpu, NULL);
	run->cpu = cpu;
}

/* ---- where a domain can boot ---- */

/* Checks the part of a request that does not adapt to the host. */
static const char *request_blocker(const char *text, const Gantry__HostFacts *facts, char *buf, size_t size)
{
	Gantry__GuestCpu cpu = GANTRY__GUEST_CPU__INIT;
	struct cpu_features features = {0};
	const Gantry__CpuModel *model;
	struct cpu_request r;
	const char *why;

	cpu_request_parse(text, &r, NULL);
	model = guest_cpu_find_model(facts, r.model);
	if (!model && !cpu_request_is_passthrough(&r)) {
		snprintf(buf, size, "its QEMU does not know the CPU model %s", r.model);
		return buf;
	}
	if (model) {
		cpu.model = model->name;
		features = model_features(model);
	}
	cpu.phys_bits = r.phys_bits;
	cpu.tsc_khz = r.tsc_khz;
	cpu.tsc_fixed = r.tsc_khz;
	cpu_features_pack(apply_request(features, &r), &cpu.features);
	why = guest_cpu_blocker(&cpu, facts, buf, size);
	free(cpu.features.data);
	return why;
}

const char *cpu_baseline_pin_blocker(const char *setting, const Gantry__Host *h, char *buf, size_t size)
{
	_cleanup_free_ char *pinned = cpu_pin_for_group(setting, group_name(h));

	return pinned && cpu_baseline_host_facts(h, h->accel) ? request_blocker(pinned, h->facts, buf, size) : NULL;
}

const char *cpu_baseline_boot_blocker(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
				      char *buf, size_t size)
{
	const Gantry__HostFacts *facts = cpu_baseline_host_facts(h, run_record_accel_at_boot(spec, h->accel));
	_cleanup_free_ char *pinned = facts && !*spec->cpu_model ? pinned_cpu(m, h) : NULL;
	const char *text = pinned ?: spec->cpu_model;
	char why[192];

	if (!facts)
		return NULL;
	if (guest_cpu_phys_bits_for_spec(spec) > facts->cpu->phys_bits)
		snprintf(buf, size, "its CPU has %u bits of physical address, the domain's maxmem needs %u",
			 facts->cpu->phys_bits, guest_cpu_phys_bits_for_spec(spec));
	else if (spec->nested_hvm &&
		 !cpu_features_has(cpu_features_unpack(facts->cpu->features), nesting_feature(facts->cpu)))
		snprintf(buf, size, "%s, which nestedhvm needs", GUEST_CPU_NO_NESTING);
	else if (*text && request_blocker(text, facts, why, sizeof(why)))
		snprintf(buf, size, "%s, which %s asks for", why, pinned ? "the setting cpu-baseline" : "gantry_cpu");
	else
		return NULL;
	return buf;
}

/* ---- for users ---- */

static struct cpu_features default_features_of_host(const Gantry__Host *h)
{
	return implicit_features(cpu_features_unpack(h->facts->cpu->features), host_vendor(h), CPU_FEATURES_TRANSIENT);
}

/* any: the features that guests would get from at least one host of the group. */
static Gantry__CpuBaselineHost *describe_host(const struct model *m, const Gantry__Host *h, struct cpu_features any)
{
	Gantry__CpuBaselineHost *v = PB_NEW(Gantry__CpuBaselineHost, gantry__cpu_baseline_host__init);
	const Gantry__HostCpu *cpu = h->facts ? h->facts->cpu : NULL;
	_cleanup_free_ char *pinned = pinned_cpu(m, h);
	struct buf missing = {0};
	char why[192];

	pb_set_string(&v->name, h->name);
	v->known = cpu != NULL;
	if (!cpu)
		return v;
	cpu_features_format(cpu_features_difference(any, default_features_of_host(h)), " ", SIZE_MAX, &missing);
	pb_set_string(&v->missing, missing.len ? buf_str(&missing) + 1 : "");
	buf_free(&missing);
	pb_set_string(&v->cpu, cpu->name);
	v->level = cpu_features_level(cpu_features_unpack(cpu->features));
	v->phys_bits = cpu->phys_bits;
	v->tsc_khz = cpu->tsc_khz;
	v->tsc_scaling = cpu->tsc_scaling;
	v->nested = cpu_features_has(cpu_features_unpack(cpu->features), nesting_feature(cpu));
	if (pinned && request_blocker(pinned, h->facts, why, sizeof(why)))
		pb_set_string(&v->blocker, why);
	return v;
}

static void add_warnings(Gantry__CpuBaseline *b, struct cpu_features given, struct cpu_features common)
{
	struct cpu_features withheld = cpu_features_intersection(cpu_features_difference(common, given),
								 cpu_features_of_kind(CPU_FEATURES_MITIGATION));
	struct buf text = {0};

	if (b->level < 2)
		pb_string_append(&b->warnings, &b->n_warnings,
				 "the baseline is below x86-64-v2: RHEL 9 and Windows 11 do not start with it");
	if (cpu_features_has(given, "rtm") || cpu_features_has(given, "hle"))
		pb_string_append(&b->warnings, &b->n_warnings,
				 "the baseline has TSX, which updates of microcode switch off: add -hle,-rtm");
	if (cpu_features_count(withheld)) {
		buf_printf(&text, "the baseline lacks mitigations that all hosts have:");
		cpu_features_format(withheld, " ", SIZE_MAX, &text);
		pb_string_append(&b->warnings, &b->n_warnings, buf_str(&text));
	}
	buf_free(&text);
}

/* Fills in what a domain without wishes gets on the host. Returns false if the host lacks the pinned model. */
static bool describe_default_cpu(const struct model *m, const Gantry__Host *h, Gantry__CpuBaseline *b)
{
	static const Gantry__DomainSpec plain = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__GuestCpu *cpu = PB_NEW(Gantry__GuestCpu, gantry__guest_cpu__init);
	_cleanup_free_ char *pinned = pinned_cpu(m, h), *pin = NULL;
	bool known = expand_cpu(m, &plain, h, pinned ?: "", cpu);

	b->pinned = pinned != NULL;
	if (known) {
		pb_set_string(&b->model, cpu->model);
		pb_set_string(&b->flags, cpu->flags);
		b->level = cpu->level;
		b->phys_bits = cpu->phys_bits;
		add_warnings(b, cpu_features_unpack(cpu->features),
			     implicit_features(find_common_cpu(m, h, false).features, host_vendor(h), 0));
	}
	if (pinned)
		pin = str_printf("%s:%s", group_name(h), pinned);
	else if (known)
		pin = str_printf("%s:%s%s%s,phys-bits=%u", group_name(h), cpu->model, *cpu->flags ? "," : "",
				 cpu->flags, cpu->phys_bits);
	pb_set_string(&b->pin, pin);
	gantry__guest_cpu__free_unpacked(cpu, NULL);
	return known;
}

/* The hosts without facts form a group for each accelerator. */
static bool is_shown_together(const Gantry__Host *a, const Gantry__Host *b)
{
	return model_str_equal(a->accel, b->accel) && model_str_equal(host_vendor(a), host_vendor(b)) &&
	       !cpu_baseline_host_facts(a, a->accel) == !cpu_baseline_host_facts(b, b->accel);
}

/* first: the position of the group's first host. shown: marks its hosts. */
static Gantry__CpuBaseline *describe_group(const struct model *m, size_t first, bool *shown)
{
	Gantry__CpuBaseline *b = PB_NEW(Gantry__CpuBaseline, gantry__cpu_baseline__init);
	Gantry__Host *const *hosts = m->state->hosts;
	struct cpu_features any = {0};
	bool described = false;

	pb_set_string(&b->accel, hosts[first]->accel);
	pb_set_string(&b->vendor, host_vendor(hosts[first]));
	for (size_t i = first; i < m->state->n_hosts; i++) {
		if (!cpu_baseline_host_facts(hosts[i], b->accel) || !is_shown_together(hosts[i], hosts[first]))
			continue;
		any = cpu_features_union(any, default_features_of_host(hosts[i]));
		described = described || describe_default_cpu(m, hosts[i], b);
	}
	for (size_t i = first; i < m->state->n_hosts; i++) {
		if (!is_shown_together(hosts[i], hosts[first]))
			continue;
		shown[i] = true;
		PB_APPEND(b, hosts, describe_host(m, hosts[i], any));
	}
	return b;
}

Gantry__CtlCpuBaselineIs *cpu_baseline_describe(const struct model *m)
{
	Gantry__CtlCpuBaselineIs *view = PB_NEW(Gantry__CtlCpuBaselineIs, gantry__ctl_cpu_baseline_is__init);
	_cleanup_free_ bool *shown = mem_alloc(m->state->n_hosts + 1);

	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (!shown[i] && *m->state->hosts[i]->accel)
			PB_APPEND(view, baselines, describe_group(m, i, shown));
	return view;
}
