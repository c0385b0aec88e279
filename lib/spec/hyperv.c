#include "lib/spec/hyperv.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* Each comes after those that it needs. KVM has had all of them since Linux 5.0. Left out: hv-reenlightenment needs
 * TSC scaling to migrate, hv-evmcs an Intel CPU, and hv-avic slows hosts without APIC virtualization. */
static const struct enlightenment {
	const char *name, *value, *needs[2];
} enlightenments[] = {
	{"hv-relaxed"},
	{"hv-vapic"},
	{"hv-spinlocks", "=0x1fff"},
	{"hv-vpindex"},
	{"hv-synic", .needs = {"hv-vpindex"}},
	{"hv-time"},
	{"hv-stimer", .needs = {"hv-synic", "hv-time"}},
	{"hv-frequencies"},
	{"hv-stimer-direct", .needs = {"hv-stimer"}},
	{"hv-tlbflush", .needs = {"hv-vpindex"}},
	{"hv-ipi", .needs = {"hv-vpindex"}},
	{"hv-runtime"},
	{"hv-reset"},
	{"hv-crash"},
};

bool hyperv_set_has(const char *set, const char *name)
{
	size_t len = strlen(name);

	for (const char *at = set; (at = strstr(at, name)); at += len)
		if ((at == set || at[-1] == ' ') && (at[len] == ' ' || at[len] == '\0'))
			return true;
	return false;
}

static char *take_hyperv_text(struct buf *text)
{
	char *copy = str_dup(buf_str(text));

	buf_free(text);
	return copy;
}

char *hyperv_select(bool (*has)(const void *data, const char *name), const void *data)
{
	struct buf set = {0};

	for (size_t i = 0; i < ARRAY_SIZE(enlightenments); i++) {
		const struct enlightenment *e = &enlightenments[i];
		bool usable = has(data, e->name);

		for (size_t k = 0; k < ARRAY_SIZE(e->needs) && e->needs[k]; k++)
			usable = usable && hyperv_set_has(buf_str(&set), e->needs[k]);
		if (usable)
			buf_printf(&set, "%s%s", set.len ? " " : "", e->name);
	}
	return take_hyperv_text(&set);
}

bool hyperv_is_supported(const char *offered)
{
	return hyperv_set_has(offered, "hv-relaxed");
}

const char *hyperv_find_missing(const char *set, const char *offered)
{
	for (size_t i = 0; *offered && i < ARRAY_SIZE(enlightenments); i++)
		if (hyperv_set_has(set, enlightenments[i].name) && !hyperv_set_has(offered, enlightenments[i].name))
			return enlightenments[i].name;
	return NULL;
}

char *hyperv_qemu_flags(const char *set)
{
	struct buf flags = {0};

	for (size_t i = 0; i < ARRAY_SIZE(enlightenments); i++)
		if (hyperv_set_has(set, enlightenments[i].name))
			buf_printf(&flags, ",%s%s", enlightenments[i].name, enlightenments[i].value ?: "");
	return take_hyperv_text(&flags);
}
