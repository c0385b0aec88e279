#include "lib/cluster/guest/guest_cpu.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define ALNUM "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define GIB (UINT64_C(1) << 30)
#define FLAGS_CHARS (8 * LIMIT_CPU_MODEL_CHARS) /* enough for all features */
#define MISSING_NAMED 6				/* features in a message; the number of the others follows */
#define TSC_TOLERANCE_PPM 250			/* of KVM and QEMU, for a host that cannot scale */

/* ---- requests ---- */

static bool is_one_of(const char *text, const char *a, const char *b, const char *c)
{
	return !strcmp(text, a) || !strcmp(text, b) || !strcmp(text, c);
}

/* Reads a frequency such as 2500000000, 2500M or 2.5G. Returns it in kHz, or 0. */
static uint32_t parse_frequency(const char *text)
{
	uint64_t number, unit = 1, divisor = 1;

	if (!str_parse_number(&text, &number) || number > UINT32_MAX * UINT64_C(2))
		return 0;
	if (*text == '.')
		for (text++; *text >= '0' && *text <= '9' && divisor < 1000000; text++, divisor *= 10)
			number = number * 10 + (uint64_t)(*text - '0');
	if (*text == 'M' || *text == 'G')
		unit = *text++ == 'M' ? 1000000 : 1000000000;
	if (*text || ckd_mul(&number, number, unit) || number / divisor / 1000 > UINT32_MAX)
		return 0;
	return (uint32_t)(number / divisor / 1000);
}

/* Returns false if the option is not one that the request has a place for. */
static bool parse_cpu_option(const char *name, const char *value, struct cpu_request *r)
{
	bool on = is_one_of(value, "on", "true", "yes"), off = is_one_of(value, "off", "false", "no");
	uint64_t bits;

	if (!strcmp(name, "phys-bits") || !strcmp(name, "host-phys-bits-limit")) {
		if (!str_parse_number(&value, &bits) || *value || bits < 32 || bits > 52)
			return false;
		r->phys_bits = (uint32_t)bits;
	} else if (is_one_of(name, "tsc-frequency", "tsc-freq", "tsc_freq")) {
		r->tsc_khz = parse_frequency(value);
		return r->tsc_khz;
	} else if (!on && !off) {
		return false;
	} else if (!strcmp(name, "host-phys-bits")) {
		r->host_phys_bits = on;
	} else if (strcmp(name, "migratable") != 0) { /* only `host` and `max` have it, and they are replaced */
		return cpu_features_add(on ? &r->on : &r->off, name);
	}
	return true;
}

void cpu_request_parse(const char *text, struct cpu_request *ret, struct buf *ret_others)
{
	size_t len = strcspn(text, ",");

	*ret = (struct cpu_request){0};
	snprintf(ret->model, sizeof(ret->model), "%.*s", (int)len, text);
	for (text += len; *text++ == ','; text += len) {
		bool sign = *text == '+' || *text == '-';
		char name[GUEST_CPU_NAME_CHARS + 1];
		const char *value = *text == '-' ? "off" : "on";
		char *equals;

		len = strcspn(text, ",");
		snprintf(name, sizeof(name), "%.*s", (int)(len - sign), text + sign);
		equals = sign ? NULL : strchr(name, '=');
		if (equals) {
			*equals = '\0';
			value = equals + 1;
		}
		if (len && !parse_cpu_option(name, value, ret) && ret_others)
			buf_printf(ret_others, ",%.*s", (int)len, text);
	}
	ret->on = cpu_features_difference(ret->on, ret->off);
}

bool cpu_request_is_passthrough(const struct cpu_request *request)
{
	return !strcmp(request->model, "host") || !strcmp(request->model, "max");
}

bool guest_cpu_is_host(const char *text)
{
	return strcmp(text, "host") == 0 || strncmp(text, "host,", 5) == 0;
}

/* ---- the setting cpu-baseline ---- */

/* Returns the length of "GROUP:" at the beginning of an item, or 0. */
static size_t pin_group_length(const char *item)
{
	size_t len = strcspn(item, ":, ");

	return item[len] == ':' ? len + 1 : 0;
}

char *cpu_pin_for_group(const char *setting, const char *group)
{
	for (size_t len; *setting; setting += len + (setting[len] == ' ')) {
		size_t prefix = pin_group_length(setting);

		len = strcspn(setting, " ");
		if (!prefix || (strlen(group) == prefix - 1 && !strncmp(setting, group, prefix - 1)))
			return str_printf("%.*s", (int)(len - prefix), setting + prefix);
	}
	return NULL;
}

/* Returns whether an earlier item of the setting applies to all hosts that this one is for. */
static bool is_pin_shadowed(const char *setting, const char *item)
{
	for (; setting < item; setting += strcspn(setting, " ") + 1)
		if (!strncmp(setting, item, pin_group_length(setting)))
			return true;
	return false;
}

bool cpu_pin_is_valid(const char *setting)
{
	const char *whole = setting;
	bool valid = !setting[strspn(setting, ALNUM "._-+,=: ")] && strlen(setting) <= 4 * LIMIT_CPU_MODEL_CHARS;

	for (size_t len; valid && *setting; setting += len + (setting[len] == ' ')) {
		size_t prefix = pin_group_length(setting);
		struct buf others = {0};
		struct cpu_request request;

		len = strcspn(setting, " ");
		_cleanup_free_ char *cpu = str_printf("%.*s", (int)(len - prefix), setting + prefix);

		cpu_request_parse(cpu, &request, &others);
		valid = *request.model && !strpbrk(request.model, "+=:") && !cpu_request_is_passthrough(&request) &&
			!request.host_phys_bits && !others.len && !is_pin_shadowed(whole, setting) &&
			(!prefix || prefix == GUEST_CPU_VENDOR_CHARS + 1 || !strncmp(setting, "tcg:", prefix));
		buf_free(&others);
	}
	return valid;
}

/* ---- checks ---- */

bool guest_cpu_vendor_is_valid(const char *vendor)
{
	return strlen(vendor) == GUEST_CPU_VENDOR_CHARS && !vendor[strspn(vendor, ALNUM)];
}

static bool is_option_text(const char *text, size_t most)
{
	size_t len = strspn(text, ALNUM "._-+=,:");

	return len <= most && !text[len];
}

bool guest_cpu_is_well_formed(const Gantry__GuestCpu *cpu)
{
	return *cpu->model && is_option_text(cpu->model, LIMIT_CPU_MODEL_CHARS) &&
	       is_option_text(cpu->flags, FLAGS_CHARS) && (!*cpu->vendor || guest_cpu_vendor_is_valid(cpu->vendor)) &&
	       cpu->features.len <= sizeof(struct cpu_features);
}

uint32_t guest_cpu_phys_bits_for_spec(const Gantry__DomainSpec *spec)
{
	uint64_t bytes = spec->max_memory_bytes > spec->memory_bytes ? spec->max_memory_bytes : spec->memory_bytes;
	/* QEMU leaves holes for devices below 4 GiB, and of 32 GiB behind the memory. If these reach the range below
	 * 1 TiB that AMD reserves, most of the memory begins at 1 TiB. */
	uint64_t gib = bytes / GIB + 1 + 4 + 32;
	uint32_t bits = 30;

	if (gib > 1012)
		gib += 1024;
	while (UINT64_C(1) << (bits - 30) < gib)
		bits++;
	return bits;
}

const Gantry__CpuModel *guest_cpu_find_model(const Gantry__HostFacts *facts, const char *name)
{
	size_t len = strlen(name);

	for (size_t i = 0; len && i < facts->n_cpu_models; i++) {
		const Gantry__CpuModel *c = facts->cpu_models[i];

		/* Asked whenever a domain might go to a host, so most models fail at the first letter. */
		if (*c->name == *name && !strncmp(c->name, name, len) &&
		    (!c->name[len] || !strcmp(c->name + len, "-v1")))
			return c;
		if (*c->alias == *name && !strcmp(c->alias, name))
			return c;
	}
	return NULL;
}

bool guest_cpu_tsc_changes(const Gantry__GuestCpu *cpu, const Gantry__HostCpu *host)
{
	uint64_t apart = cpu->tsc_khz > host->tsc_khz ? cpu->tsc_khz - host->tsc_khz : host->tsc_khz - cpu->tsc_khz;

	return cpu->tsc_khz && host->tsc_khz && !host->tsc_scaling &&
	       apart * 1000000 > (uint64_t)host->tsc_khz * TSC_TOLERANCE_PPM;
}

static const char *describe_missing_features(struct cpu_features missing, char *buf, size_t size)
{
	struct buf names = {0};

	if (cpu_features_has(missing, "vmx") || cpu_features_has(missing, "svm")) {
		snprintf(buf, size, GUEST_CPU_NO_NESTING);
		return buf;
	}
	cpu_features_format(missing, " ", MISSING_NAMED, &names);
	snprintf(buf, size, "its CPU lacks%s", buf_str(&names));
	buf_free(&names);
	return buf;
}

const char *guest_cpu_blocker(const Gantry__GuestCpu *cpu, const Gantry__HostFacts *facts, char *buf, size_t size)
{
	const Gantry__HostCpu *host = facts->cpu;
	struct cpu_features needed = cpu_features_unpack(cpu->features), missing;
	const Gantry__CpuModel *model;

	if (*cpu->vendor && *host->vendor && strcmp(cpu->vendor, host->vendor) != 0) {
		snprintf(buf, size, "its CPU's vendor is %s, the guest's is %s", host->vendor, cpu->vendor);
		return buf;
	}
	model = guest_cpu_find_model(facts, cpu->model);
	/* Of a CPU that was never expanded, such as that of an old image, only a plain model can be checked. */
	if (!cpu->features.len && model && !*cpu->flags)
		needed = cpu_features_difference(cpu_features_unpack(model->feature_set),
						 cpu_features_of_kind(CPU_FEATURES_NESTED));
	missing = cpu_features_difference(needed, cpu_features_unpack(host->features));
	if (cpu_features_count(missing))
		return describe_missing_features(missing, buf, size);
	if (!model && *cpu->model && cpu->features.len)
		snprintf(buf, size, "its QEMU does not know the CPU model %s", cpu->model);
	else if (model && *model->missing)
		snprintf(buf, size, "its CPU lacks %s", model->missing);
	else if (cpu->phys_bits > host->phys_bits)
		snprintf(buf, size, "its CPU has %u bits of physical address, the guest needs %u", host->phys_bits,
			 cpu->phys_bits);
	else if (cpu->tsc_fixed && guest_cpu_tsc_changes(cpu, host))
		snprintf(buf, size, "its time stamp counter runs at %u kHz and cannot be scaled to the guest's %u kHz",
			 host->tsc_khz, cpu->tsc_khz);
	else
		return NULL;
	return buf;
}

/* ---- for QEMU ---- */

char *guest_cpu_to_qemu_option(const Gantry__GuestCpu *cpu, bool kvm)
{
	struct buf out = {0};
	char *text;

	buf_printf(&out, "%s", cpu->model);
	/* With KVM a model has the vendor of the host on which its QEMU starts, and no SVM. */
	if (kvm && guest_cpu_vendor_is_valid(cpu->vendor))
		buf_printf(&out, ",vendor=%s", cpu->vendor);
	if (!kvm && cpu->features.len && !cpu_features_has(cpu_features_unpack(cpu->features), "svm"))
		buf_printf(&out, ",-svm");
	/* phys-bits makes QEMU warn whenever the host has more. It refuses any width for a CPU of 32 bits. */
	if (cpu->phys_bits && (!cpu->features.len || cpu_features_has(cpu_features_unpack(cpu->features), "lm")))
		buf_printf(&out, kvm ? ",host-phys-bits=on,host-phys-bits-limit=%u" : ",phys-bits=%u", cpu->phys_bits);
	if (cpu->tsc_fixed)
		buf_printf(&out, ",tsc-frequency=%" PRIu64, cpu->tsc_khz * UINT64_C(1000));
	if (*cpu->flags)
		buf_printf(&out, ",%s", cpu->flags);
	/* A host that lacks a feature fails at the start, not in the guest after a migration. */
	buf_printf(&out, ",enforce");
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}
