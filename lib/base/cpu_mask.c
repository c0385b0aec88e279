#include "lib/base/cpu_mask.h"

#include <stdlib.h>
#include <string.h>

/* Parses N or N-M at *p and moves it behind. */
static bool parse_cpu_range(const char **p, unsigned long *ret_first, unsigned long *ret_last)
{
	char *end;

	if (**p < '0' || **p > '9')
		return false;
	*ret_first = *ret_last = strtoul(*p, &end, 10);
	if (*end == '-') {
		if (end[1] < '0' || end[1] > '9')
			return false;
		*ret_last = strtoul(end + 1, &end, 10);
	}
	*p = end;
	return *ret_first <= *ret_last && *ret_last < 65536;
}

static void set_cpu_bit(struct cpu_mask *m, unsigned long cpu, bool in)
{
	uint8_t bit = (uint8_t)(1u << cpu % 8);

	m->bits[cpu / 8] = (uint8_t)(in ? m->bits[cpu / 8] | bit : m->bits[cpu / 8] & ~bit);
}

static void set_or_clear_cpus(struct cpu_mask *m, const struct cpu_mask *which, bool in)
{
	for (size_t i = 0; i < sizeof(m->bits); i++)
		m->bits[i] = (uint8_t)(in ? m->bits[i] | which->bits[i] : m->bits[i] & ~which->bits[i]);
}

static void set_or_clear_cpu_range(struct cpu_mask *m, unsigned long first, unsigned long last, bool in)
{
	if (last >= LIMIT_HOST_CPUS)
		m->others = m->others || in;
	for (; first <= last && first < LIMIT_HOST_CPUS; first++)
		set_cpu_bit(m, first, in);
}

static void set_or_clear_numa_node_cpus(struct cpu_mask *m, const struct cpu_host *host, unsigned long first,
					unsigned long last, bool in)
{
	if (!host || !host->nodes)
		m->others = m->others || in;
	else
		for (; first <= last && first < host->n_nodes; first++)
			set_or_clear_cpus(m, &host->nodes[first], in);
}

void cpu_mask_union(struct cpu_mask *m, const struct cpu_mask *more)
{
	set_or_clear_cpus(m, more, true);
}

void cpu_mask_intersect(struct cpu_mask *m, const struct cpu_mask *of)
{
	for (size_t i = 0; i < sizeof(m->bits); i++)
		m->bits[i] &= of->bits[i];
	m->others = m->others && of->others;
}

/* Parses one item at *p and moves it behind. */
static const char *parse_cpu_list_item(const char **p, const struct cpu_host *host, struct cpu_mask *m)
{
	static const char form[] = "not of the form [^][node:|nodes:](all|N[-M])";
	unsigned long first, last;
	bool not = **p == '^';

	*p += not ;
	bool nodes = strncmp(*p, "node", 4) == 0;
	if (nodes) {
		*p += 4 + ((*p)[4] == 's');
		if (*(*p)++ != ':')
			return form;
	}
	if (strncmp(*p, "all", 3) == 0) {
		if (not )
			return "'^all' selects no CPU";
		*p += 3;
		set_or_clear_cpu_range(m, 0, LIMIT_HOST_CPUS, true);
	} else if (parse_cpu_range(p, &first, &last)) {
		if (nodes)
			set_or_clear_numa_node_cpus(m, host, first, last, !not );
		else
			set_or_clear_cpu_range(m, first, last, !not );
	} else {
		return form;
	}
	*p += strspn(*p, " \t");
	return **p == ',' || **p == '\0' ? NULL : form;
}

const char *cpu_mask_parse(const char *text, const struct cpu_host *host, struct cpu_mask *ret)
{
	struct cpu_mask m = {0};

	for (const char *p = text + strspn(text, " \t,"); *p != '\0'; p += strspn(p, " \t,")) {
		const char *mistake = parse_cpu_list_item(&p, host, &m);
		if (mistake)
			return mistake;
	}
	if (cpu_mask_is_empty(&m))
		return "the list selects no CPU; begin it with 'all'";
	if (host)
		cpu_mask_intersect(&m, &host->online);
	if (cpu_mask_is_empty(&m))
		return "the host has none of these CPUs";
	if (ret)
		*ret = m;
	return NULL;
}

bool cpu_mask_is_empty(const struct cpu_mask *m)
{
	for (size_t i = 0; i < sizeof(m->bits); i++)
		if (m->bits[i] != 0)
			return false;
	return !m->others;
}

bool cpu_mask_has(const struct cpu_mask *m, unsigned cpu)
{
	return cpu < LIMIT_HOST_CPUS && (m->bits[cpu / 8] >> cpu % 8 & 1) != 0;
}

void cpu_mask_set(struct cpu_mask *m, unsigned cpu)
{
	if (cpu < LIMIT_HOST_CPUS)
		set_cpu_bit(m, cpu, true);
	else
		m->others = true;
}

const char *cpu_mask_text_of_vcpu(char *const *texts, size_t n, unsigned vcpu)
{
	if (n == 1)
		return texts[0];
	return vcpu < n ? texts[vcpu] : "all";
}
