#include "lib/cluster/guest/cpu_features.h"

#include <endian.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define TRANSIENT CPU_FEATURES_TRANSIENT
#define BY_NAME CPU_FEATURES_BY_NAME
#define NESTED CPU_FEATURES_NESTED
#define MITIGATION CPU_FEATURES_MITIGATION

/* The level of the x86-64 psABI that requires a feature. */
enum { V1 = 1 << 4, V2 = 1 << 5, V3 = 1 << 6, V4 = 1 << 7 };

/* Features without which QEMU refuses others. */
enum { ARCH_CAP, XSAVE, XSAVES, RDTSCP, RDRAND, RDSEED, INVPCID, MPX, PT, WAITPKG, SGX, PREREQUISITES };
#define IS(prerequisite) (1u << (8 + (prerequisite)))
#define NEEDS(prerequisite) (IS(prerequisite) << PREREQUISITES)

/* The position of a row is the feature's number in saved images and between clusters: add new rows only at the end. */
/* clang-format off */
static const struct cpu_feature {
	const char *name;
	uint32_t traits;
} table[] = {
	/* QEMU 7.2 */
	{"3dnow", TRANSIENT}, {"3dnowext", TRANSIENT}, {"3dnowprefetch", 0}, {"abm", V3}, {"ace2", 0}, {"ace2-en", 0},
	{"acpi", TRANSIENT}, {"adx", 0}, {"aes", 0}, {"amd-no-ssb", MITIGATION}, {"amd-ssbd", MITIGATION},
	{"amd-stibp", MITIGATION}, {"amx-bf16", 0}, {"amx-int8", 0}, {"amx-tile", 0}, {"apic", 0}, {"arat", 0},
	{"arch-capabilities", MITIGATION | IS(ARCH_CAP)}, {"arch-lbr", BY_NAME}, {"avx", V3}, {"avx-vnni", 0},
	{"avx2", V3}, {"avx512-4fmaps", 0}, {"avx512-4vnniw", 0}, {"avx512-bf16", 0}, {"avx512-fp16", 0},
	{"avx512-vp2intersect", 0}, {"avx512-vpopcntdq", 0}, {"avx512bitalg", 0}, {"avx512bw", V4}, {"avx512cd", V4},
	{"avx512dq", V4}, {"avx512er", 0}, {"avx512f", V4}, {"avx512ifma", 0}, {"avx512pf", 0}, {"avx512vbmi", 0},
	{"avx512vbmi2", 0}, {"avx512vl", V4}, {"avx512vnni", 0}, {"bmi1", V3}, {"bmi2", V3}, {"bus-lock-detect", 0},
	{"cid", 0}, {"cldemote", 0}, {"clflush", 0}, {"clflushopt", 0}, {"clwb", 0}, {"clzero", 0}, {"cmov", 0},
	{"cmp-legacy", BY_NAME}, {"core-capability", 0}, {"cr8legacy", 0}, {"cx16", V2}, {"cx8", 0}, {"dca", 0},
	{"de", 0}, {"ds", BY_NAME}, {"ds-cpl", BY_NAME}, {"dtes64", BY_NAME}, {"erms", 0}, {"est", 0}, {"extapic", 0},
	{"f16c", V3}, {"fma", V3}, {"fma4", 0}, {"fpu", 0}, {"fsgsbase", 0}, {"fsrm", 0},
	{"full-width-write", BY_NAME}, {"fxsr", 0}, {"fxsr-opt", 0}, {"gfni", 0}, {"hle", TRANSIENT}, {"ht", BY_NAME},
	{"hypervisor", 0}, {"ia64", 0}, {"ibpb", MITIGATION}, {"ibrs", MITIGATION},
	{"ibrs-all", MITIGATION | NEEDS(ARCH_CAP)}, {"ibs", 0}, {"intel-pt", BY_NAME | IS(PT)},
	{"intel-pt-lip", BY_NAME}, {"invpcid", IS(INVPCID)}, {"invtsc", BY_NAME}, {"kvm-asyncpf", 0},
	{"kvm-asyncpf-int", 0}, {"kvm-mmu", BY_NAME}, {"kvm-msi-ext-dest-id", BY_NAME}, {"kvm-nopiodelay", 0},
	{"kvm-poll-control", 0}, {"kvm-pv-eoi", 0}, {"kvm-pv-ipi", 0}, {"kvm-pv-sched-yield", 0},
	{"kvm-pv-tlb-flush", 0}, {"kvm-pv-unhalt", 0}, {"kvm-steal-time", 0}, {"kvmclock", 0},
	{"kvmclock-stable-bit", 0}, {"la57", TRANSIENT}, {"lahf-lm", V2}, {"lm", V1}, {"lmce", 0}, {"lwp", 0},
	{"mca", 0}, {"mce", 0}, {"md-clear", MITIGATION}, {"mds-no", MITIGATION | NEEDS(ARCH_CAP)}, {"misalignsse", 0},
	{"mmx", 0}, {"mmxext", 0}, {"monitor", BY_NAME}, {"movbe", V3}, {"movdir64b", 0}, {"movdiri", 0},
	{"mpx", TRANSIENT | IS(MPX)}, {"msr", 0}, {"mtrr", 0}, {"nodeid-msr", 0}, {"nx", 0}, {"osvw", 0}, {"pae", 0},
	{"pat", 0}, {"pbe", 0}, {"pcid", 0}, {"pclmulqdq", 0}, {"pcommit", BY_NAME}, {"pdcm", BY_NAME}, {"pdpe1gb", 0},
	{"perfctr-core", 0}, {"perfctr-nb", 0}, {"pge", 0}, {"phe", 0}, {"phe-en", 0}, {"pks", TRANSIENT}, {"pku", 0},
	{"pmm", 0}, {"pmm-en", 0}, {"pn", 0}, {"pni", V2}, {"popcnt", V2},
	{"pschange-mc-no", MITIGATION | NEEDS(ARCH_CAP)}, {"pse", 0}, {"pse36", 0},
	{"rdctl-no", MITIGATION | NEEDS(ARCH_CAP)}, {"rdpid", 0}, {"rdrand", IS(RDRAND)}, {"rdseed", IS(RDSEED)},
	{"rdtscp", IS(RDTSCP)}, {"rsba", MITIGATION | NEEDS(ARCH_CAP)}, {"rtm", TRANSIENT}, {"sep", 0},
	{"serialize", 0}, {"sgx", BY_NAME | IS(SGX)}, {"sgx-debug", BY_NAME}, {"sgx-exinfo", BY_NAME},
	{"sgx-kss", BY_NAME}, {"sgx-mode64", BY_NAME}, {"sgx-provisionkey", BY_NAME}, {"sgx-tokenkey", BY_NAME},
	{"sgx1", BY_NAME}, {"sgx2", BY_NAME}, {"sgxlc", BY_NAME}, {"sha-ni", 0}, {"skinit", 0},
	{"skip-l1dfl-vmentry", MITIGATION | NEEDS(ARCH_CAP)}, {"smap", 0}, {"smep", 0}, {"smx", 0},
	{"spec-ctrl", MITIGATION}, {"split-lock-detect", 0}, {"ss", 0}, {"ssb-no", MITIGATION | NEEDS(ARCH_CAP)},
	{"ssbd", MITIGATION}, {"sse", 0}, {"sse2", 0}, {"sse4.1", V2}, {"sse4.2", V2}, {"sse4a", 0}, {"ssse3", V2},
	{"stibp", MITIGATION}, {"syscall", 0}, {"taa-no", TRANSIENT | NEEDS(ARCH_CAP)}, {"tbm", 0}, {"tce", 0},
	{"tm", 0}, {"tm2", 0}, {"topoext", 0}, {"tsc", 0}, {"tsc-adjust", 0}, {"tsc-deadline", 0},
	{"tsx-ctrl", TRANSIENT | NEEDS(ARCH_CAP)}, {"tsx-ldtrk", TRANSIENT}, {"umip", 0}, {"vaes", 0},
	{"virt-ssbd", MITIGATION}, {"vme", 0}, {"vpclmulqdq", 0}, {"waitpkg", BY_NAME | IS(WAITPKG)}, {"wbnoinvd", 0},
	{"wdt", 0}, {"x2apic", 0}, {"xcrypt", 0}, {"xcrypt-en", 0}, {"xfd", NEEDS(XSAVE)}, {"xgetbv1", NEEDS(XSAVE)},
	{"xop", 0}, {"xsave", V3 | IS(XSAVE)}, {"xsavec", NEEDS(XSAVE)}, {"xsaveerptr", 0}, {"xsaveopt", NEEDS(XSAVE)},
	{"xsaves", NEEDS(XSAVE) | IS(XSAVES)}, {"xstore", 0}, {"xstore-en", 0}, {"xtpr", 0},
	/* QEMU 7.2, nested virtualization */
	{"avic", NESTED}, {"decodeassists", NESTED}, {"flushbyasid", NESTED}, {"lbrv", NESTED}, {"npt", NESTED},
	{"nrip-save", NESTED}, {"pause-filter", NESTED}, {"pfthreshold", NESTED}, {"svm", NESTED},
	{"svm-lock", NESTED}, {"svme-addr-chk", NESTED}, {"tsc-scale", NESTED}, {"v-vmsave-vmload", NESTED},
	{"vgif", NESTED}, {"vmcb-clean", NESTED}, {"vmx", NESTED}, {"vmx-activity-hlt", NESTED},
	{"vmx-activity-shutdown", NESTED}, {"vmx-activity-wait-sipi", NESTED}, {"vmx-apicv-register", NESTED},
	{"vmx-apicv-vid", NESTED}, {"vmx-apicv-x2apic", NESTED}, {"vmx-apicv-xapic", NESTED},
	{"vmx-cr3-load-noexit", NESTED}, {"vmx-cr3-store-noexit", NESTED}, {"vmx-cr8-load-exit", NESTED},
	{"vmx-cr8-store-exit", NESTED}, {"vmx-desc-exit", NESTED}, {"vmx-encls-exit", NESTED | NEEDS(SGX)},
	{"vmx-entry-ia32e-mode", NESTED}, {"vmx-entry-load-bndcfgs", NESTED | NEEDS(MPX)},
	{"vmx-entry-load-efer", NESTED}, {"vmx-entry-load-pat", NESTED}, {"vmx-entry-load-perf-global-ctrl", NESTED},
	{"vmx-entry-load-pkrs", NESTED}, {"vmx-entry-load-rtit-ctl", NESTED | NEEDS(PT)},
	{"vmx-entry-noload-debugctl", NESTED}, {"vmx-ept", NESTED}, {"vmx-ept-1gb", NESTED}, {"vmx-ept-2mb", NESTED},
	{"vmx-ept-advanced-exitinfo", NESTED}, {"vmx-ept-execonly", NESTED}, {"vmx-eptad", NESTED},
	{"vmx-eptp-switching", NESTED}, {"vmx-exit-ack-intr", NESTED}, {"vmx-exit-clear-bndcfgs", NESTED | NEEDS(MPX)},
	{"vmx-exit-clear-rtit-ctl", NESTED | NEEDS(PT)}, {"vmx-exit-load-efer", NESTED}, {"vmx-exit-load-pat", NESTED},
	{"vmx-exit-load-perf-global-ctrl", NESTED}, {"vmx-exit-load-pkrs", NESTED},
	{"vmx-exit-nosave-debugctl", NESTED}, {"vmx-exit-save-efer", NESTED}, {"vmx-exit-save-pat", NESTED},
	{"vmx-exit-save-preemption-timer", NESTED}, {"vmx-flexpriority", NESTED}, {"vmx-hlt-exit", NESTED},
	{"vmx-ins-outs", NESTED}, {"vmx-intr-exit", NESTED}, {"vmx-invept", NESTED},
	{"vmx-invept-all-context", NESTED}, {"vmx-invept-single-context", NESTED},
	{"vmx-invept-single-context-noglobals", NESTED}, {"vmx-invlpg-exit", NESTED},
	{"vmx-invpcid-exit", NESTED | NEEDS(INVPCID)}, {"vmx-invvpid", NESTED}, {"vmx-invvpid-all-context", NESTED},
	{"vmx-invvpid-single-addr", NESTED}, {"vmx-io-bitmap", NESTED}, {"vmx-io-exit", NESTED},
	{"vmx-monitor-exit", NESTED}, {"vmx-movdr-exit", NESTED}, {"vmx-msr-bitmap", NESTED}, {"vmx-mtf", NESTED},
	{"vmx-mwait-exit", NESTED}, {"vmx-nmi-exit", NESTED}, {"vmx-page-walk-4", NESTED}, {"vmx-page-walk-5", NESTED},
	{"vmx-pause-exit", NESTED}, {"vmx-ple", NESTED}, {"vmx-pml", NESTED}, {"vmx-posted-intr", NESTED},
	{"vmx-preemption-timer", NESTED}, {"vmx-rdpmc-exit", NESTED}, {"vmx-rdrand-exit", NESTED | NEEDS(RDRAND)},
	{"vmx-rdseed-exit", NESTED | NEEDS(RDSEED)}, {"vmx-rdtsc-exit", NESTED},
	{"vmx-rdtscp-exit", NESTED | NEEDS(RDTSCP)}, {"vmx-secondary-ctls", NESTED}, {"vmx-shadow-vmcs", NESTED},
	{"vmx-store-lma", NESTED}, {"vmx-true-ctls", NESTED}, {"vmx-tsc-offset", NESTED}, {"vmx-tsc-scaling", NESTED},
	{"vmx-unrestricted-guest", NESTED}, {"vmx-vintr-pending", NESTED}, {"vmx-vmfunc", NESTED},
	{"vmx-vmwrite-vmexit-fields", NESTED}, {"vmx-vnmi", NESTED}, {"vmx-vnmi-pending", NESTED},
	{"vmx-vpid", NESTED}, {"vmx-wbinvd-exit", NESTED}, {"vmx-xsaves", NESTED | NEEDS(XSAVES)},
	{"vmx-zero-len-inject", NESTED},
	/* QEMU 10.0 */
	{"amd-psfd", MITIGATION}, {"amx-complex", 0}, {"amx-fp16", 0}, {"auto-ibrs", MITIGATION}, {"avx-ifma", 0},
	{"avx-ne-convert", 0}, {"avx-vnni-int16", 0}, {"avx-vnni-int8", 0}, {"avx10", BY_NAME}, {"avx10-128", BY_NAME},
	{"avx10-256", BY_NAME}, {"avx10-512", BY_NAME}, {"bhi-ctrl", MITIGATION},
	{"bhi-no", MITIGATION | NEEDS(ARCH_CAP)}, {"cmpccxadd", 0}, {"ddpd-u", MITIGATION}, {"eraps", MITIGATION},
	{"fb-clear", MITIGATION | NEEDS(ARCH_CAP)}, {"fbsdp-no", MITIGATION | NEEDS(ARCH_CAP)}, {"fdp-excptn-only", 0},
	{"flush-l1d", MITIGATION}, {"fred", 0}, {"fsrc", 0}, {"fsrs", 0}, {"fzrm", 0},
	{"gds-no", MITIGATION | NEEDS(ARCH_CAP)}, {"ibpb-brtype", MITIGATION}, {"intel-psfd", MITIGATION},
	{"ipred-ctrl", MITIGATION}, {"kvm-asyncpf-vmexit", 0}, {"lam", 0}, {"lfence-always-serializing", MITIGATION},
	{"lkgs", 0}, {"mcdt-no", MITIGATION}, {"no-nested-data-bp", 0}, {"null-sel-clr-base", 0},
	{"overflow-recov", 0}, {"pbrsb-no", MITIGATION | NEEDS(ARCH_CAP)}, {"perfmon-v2", BY_NAME}, {"prefetchiti", 0},
	{"psdp-no", MITIGATION | NEEDS(ARCH_CAP)}, {"rfds-clear", MITIGATION | NEEDS(ARCH_CAP)},
	{"rfds-no", MITIGATION | NEEDS(ARCH_CAP)}, {"rrsba-ctrl", MITIGATION},
	{"sbdr-ssdp-no", MITIGATION | NEEDS(ARCH_CAP)}, {"sbpb", MITIGATION}, {"sgx-aex-notify", BY_NAME},
	{"sgx-edeccssa", BY_NAME}, {"sha512", 0}, {"sm3", 0}, {"sm4", 0}, {"srso-no", MITIGATION},
	{"srso-user-kernel-no", MITIGATION}, {"stibp-always-on", MITIGATION}, {"succor", 0},
	{"vmx-any-errcode", NESTED}, {"vmx-enable-user-wait-pause", NESTED | NEEDS(WAITPKG)},
	{"vmx-entry-load-fred", NESTED}, {"vmx-exit-secondary-ctls", NESTED}, {"vmx-nested-exception", NESTED},
	{"vnmi", NESTED}, {"wrmsrns", 0}, {"zero-fcs-fds", 0},
};
/* clang-format on */
static_assert(ARRAY_SIZE(table) <= 8 * sizeof(struct cpu_features), "a set has a bit for each row");

/* Other spellings that QEMU accepts, after underscores have become hyphens. */
static const char *const aliases[][2] = {
	{"sse3", "pni"}, {"pclmuldq", "pclmulqdq"}, {"sse4-1", "sse4.1"}, {"sse4-2", "sse4.2"},
	{"xd", "nx"},	 {"ffxsr", "fxsr-opt"},	    {"i64", "lm"}};

static bool has_row(const struct cpu_features *set, size_t row)
{
	return set->chunks[row / 64] >> row % 64 & 1;
}

static void add_row(struct cpu_features *set, size_t row)
{
	set->chunks[row / 64] |= UINT64_C(1) << row % 64;
}

/* Returns ARRAY_SIZE(table) if there is none. */
static size_t find_row(const char *spelling)
{
	char text[64];
	const char *name = text;
	size_t row = 0, len = strlen(spelling);

	if (len >= sizeof(text))
		return ARRAY_SIZE(table);
	for (size_t i = 0; i <= len; i++)
		text[i] = spelling[i] == '_' ? '-' : spelling[i];
	for (size_t i = 0; i < ARRAY_SIZE(aliases); i++)
		if (!strcmp(aliases[i][0], name))
			name = aliases[i][1];
	while (row < ARRAY_SIZE(table) && (*table[row].name != *name || strcmp(table[row].name, name) != 0))
		row++;
	return row;
}

bool cpu_features_add(struct cpu_features *set, const char *name)
{
	size_t row = find_row(name);

	if (row < ARRAY_SIZE(table))
		add_row(set, row);
	return row < ARRAY_SIZE(table);
}

bool cpu_features_has(struct cpu_features set, const char *name)
{
	size_t row = find_row(name);

	return row < ARRAY_SIZE(table) && has_row(&set, row);
}

struct cpu_features cpu_features_remove(struct cpu_features set, const char *name)
{
	struct cpu_features one = {0};

	cpu_features_add(&one, name);
	return cpu_features_difference(set, one);
}

struct cpu_features cpu_features_of_kind(unsigned kinds)
{
	struct cpu_features set = {0};

	for (size_t row = 0; row < ARRAY_SIZE(table); row++)
		if (table[row].traits & kinds)
			add_row(&set, row);
	return set;
}

struct cpu_features cpu_features_drop_dependents(struct cpu_features set)
{
	struct cpu_features dropped = {0};
	uint32_t absent = 0;

	for (size_t row = 0; row < ARRAY_SIZE(table); row++)
		if (!has_row(&set, row))
			absent |= table[row].traits & (IS(PREREQUISITES) - IS(0));
	for (size_t row = 0; row < ARRAY_SIZE(table); row++)
		if (has_row(&set, row) && table[row].traits & absent << PREREQUISITES)
			add_row(&dropped, row);
	return cpu_features_count(dropped) ? cpu_features_drop_dependents(cpu_features_difference(set, dropped)) : set;
}

unsigned cpu_features_level(struct cpu_features set)
{
	unsigned level = 0;

	while (level < 4 && !cpu_features_count(cpu_features_difference(cpu_features_of_kind(V1 << level), set)))
		level++;
	return level;
}

void cpu_features_format(struct cpu_features set, const char *prefix, size_t most, struct buf *out)
{
	size_t n = 0, all = cpu_features_count(set);

	for (size_t row = 0; row < ARRAY_SIZE(table) && n < most; row++) {
		if (!has_row(&set, row))
			continue;
		buf_printf(out, "%s%s", prefix, table[row].name);
		n++;
	}
	if (n < all)
		buf_printf(out, "%s%zu %s", n ? " and " : prefix, all - n, n ? "more" : "unknown features");
}

struct cpu_features cpu_features_unpack(ProtobufCBinaryData bytes)
{
	struct cpu_features set = {0};

	if (bytes.len)
		memcpy(&set, bytes.data, bytes.len < sizeof(set) ? bytes.len : sizeof(set));
	for (size_t i = 0; i < ARRAY_SIZE(set.chunks); i++)
		set.chunks[i] = le64toh(set.chunks[i]);
	return set;
}

void cpu_features_pack(struct cpu_features set, ProtobufCBinaryData *ret)
{
	const uint8_t *bytes = (const uint8_t *)&set;
	size_t len = sizeof(set);

	for (size_t i = 0; i < ARRAY_SIZE(set.chunks); i++)
		set.chunks[i] = htole64(set.chunks[i]);
	while (len && !bytes[len - 1])
		len--;
	pb_set_bytes(ret, bytes, len);
}
