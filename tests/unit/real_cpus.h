/* What KVM offers guests on servers of eight generations, in the names of QEMU 7.2. Each list extends an earlier one by
 * what the vendor's manuals introduce with that generation, and by what its current microcode adds. */
#pragma once

#define KVM_PARAVIRT                                                                                                   \
	"kvmclock kvmclock-stable-bit kvm-nopiodelay kvm-asyncpf kvm-asyncpf-int kvm-steal-time kvm-pv-eoi "           \
	"kvm-pv-unhalt kvm-pv-tlb-flush kvm-pv-ipi kvm-poll-control kvm-pv-sched-yield "
#define ANY_CPU                                                                                                        \
	KVM_PARAVIRT "fpu vme de pse tsc msr pae mce cx8 apic sep mtrr pge mca cmov pat pse36 clflush mmx fxsr sse "   \
		     "sse2 syscall nx lm pni ssse3 sse4.1 sse4.2 popcnt cx16 lahf-lm aes pclmulqdq xsave xsaveopt "    \
		     "avx rdtscp pdpe1gb invtsc hypervisor x2apic tsc-deadline tsc-adjust arat umip stibp ssbd "       \
		     "spec-ctrl ibpb ibrs amd-stibp amd-ssbd arch-capabilities skip-l1dfl-vmentry pschange-mc-no "
#define X86_64_V3 "avx2 bmi1 bmi2 f16c fma abm movbe rdrand fsgsbase smep "

#define SANDY_BRIDGE                                                                                                   \
	ANY_CPU "ss pcid pdcm md-clear vmx vmx-secondary-ctls vmx-ept vmx-vpid vmx-unrestricted-guest "                \
		"vmx-rdtscp-exit vmx-true-ctls "
#define HASWELL SANDY_BRIDGE X86_64_V3 "erms invpcid vmx-invpcid-exit vmx-shadow-vmcs "
/* With TSX, before the microcode that switches it off. */
#define SKYLAKE                                                                                                        \
	HASWELL "hle rtm mpx rdseed adx smap 3dnowprefetch clflushopt clwb pku xsavec xgetbv1 xsaves avx512f "         \
		"avx512dq avx512cd avx512bw avx512vl vmx-tsc-scaling vmx-xsaves vmx-entry-load-bndcfgs "
#define CASCADE_LAKE SKYLAKE "avx512vnni rdctl-no ibrs-all mds-no tsx-ctrl "
#define ICE_LAKE                                                                                                       \
	HASWELL "hle rtm taa-no tsx-ctrl rdseed adx smap 3dnowprefetch clflushopt clwb pku xsavec xgetbv1 xsaves "     \
		"avx512f avx512dq avx512cd avx512bw avx512vl avx512vnni avx512ifma avx512vbmi avx512vbmi2 "            \
		"avx512bitalg avx512-vpopcntdq gfni vaes vpclmulqdq sha-ni rdpid fsrm la57 wbnoinvd rdctl-no "         \
		"ibrs-all mds-no sgx sgxlc sgx1 vmx-tsc-scaling vmx-xsaves "

#define ZEN_1                                                                                                          \
	ANY_CPU X86_64_V3 "rdseed adx smap 3dnowprefetch clflushopt xsavec xgetbv1 sha-ni mmxext fxsr-opt cmp-legacy " \
			  "cr8legacy sse4a misalignsse osvw topoext perfctr-core clzero xsaveerptr virt-ssbd "         \
			  "rdctl-no mds-no svm npt nrip-save vmcb-clean svme-addr-chk "
#define ZEN_2 ZEN_1 "clwb rdpid wbnoinvd vgif v-vmsave-vmload "
#define ZEN_3 ZEN_2 "xsaves pcid invpcid pku erms fsrm vaes vpclmulqdq "

enum generation { SNB, HSW, SKX, CLX, ICX, NAPLES, ROME, MILAN, GENERATIONS };

static const struct real_cpu {
	const char *name, *vendor, *features;
	unsigned level, phys_bits, tsc_khz;
	bool tsc_scaling;
	const char *model; /* how the name of QEMU's model for it begins */
} real_cpus[GENERATIONS] = {
	[SNB] = {"Xeon E5-2670", "GenuineIntel", SANDY_BRIDGE, 2, 46, 2600000, false, "SandyBridge"},
	[HSW] = {"Xeon E5-2680 v3", "GenuineIntel", HASWELL, 3, 46, 2500000, false, "Haswell"},
	[SKX] = {"Xeon Gold 6130", "GenuineIntel", SKYLAKE, 4, 46, 2100000, true, "Skylake-Server"},
	[CLX] = {"Xeon Platinum 9242", "GenuineIntel", CASCADE_LAKE, 4, 46, 2300000, true, "Cascadelake-Server"},
	[ICX] = {"Xeon Gold 6338", "GenuineIntel", ICE_LAKE, 4, 46, 2000000, true, "Icelake-Server"},
	[NAPLES] = {"EPYC 7401", "AuthenticAMD", ZEN_1, 3, 48, 2000000, true, "EPYC-v"},
	[ROME] = {"EPYC 7502", "AuthenticAMD", ZEN_2, 3, 48, 2500000, true, "EPYC-Rome"},
	[MILAN] = {"EPYC 7543", "AuthenticAMD", ZEN_3, 3, 48, 2800000, true, "EPYC-Milan"},
};
