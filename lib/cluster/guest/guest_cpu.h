/* The CPU of a guest: how users ask for one, whether a host can provide it, and how QEMU is told (docs/admin/cpus.md).
 * Pure. clusterd/core/model/hosts/cpu_baseline.h chooses it. */
#pragma once

#include "lib/cluster/guest/cpu_features.h"
#include "proto/model.pb-c.h"

#define GUEST_CPU_NAME_CHARS 63
#define GUEST_CPU_VENDOR_CHARS 12
#define GUEST_CPU_QEMU_PHYS_BITS 40 /* QEMU's default */
#define GUEST_CPU_NO_NESTING "it offers no nested virtualization (parameter 'nested' of kvm_intel or kvm_amd)"

/* A CPU in the syntax of QEMU's -cpu, as in gantry_cpu: "Skylake-Server-v4,+md-clear,phys-bits=46". */
struct cpu_request {
	char model[GUEST_CPU_NAME_CHARS + 1];
	struct cpu_features on, off;
	uint32_t phys_bits;  /* 0: not given */
	bool host_phys_bits; /* without phys_bits: as many as the host has */
	uint32_t tsc_khz;    /* 0: not given */
};

/* Accepts any text. ret_others gets the options that only QEMU knows, each after a comma; it may be NULL. */
void cpu_request_parse(const char *text, struct cpu_request *ret, struct buf *ret_others);
/* Returns whether the model is `host` or `max`, which stand for all that a host has. */
bool cpu_request_is_passthrough(const struct cpu_request *request);
/* Whether a gantry_cpu asks for the model `host`, which needs KVM. */
bool guest_cpu_is_host(const char *text);

/* The setting cpu-baseline is a list of [GROUP:]CPU, separated by blanks. A group is the vendor of hosts with KVM, or
 * "tcg". Returns the first CPU that applies to a group, or NULL. Owner: caller. */
char *cpu_pin_for_group(const char *setting, const char *group);
/* Returns whether each CPU of the setting has a model, and only features and options that the cluster can check. */
bool cpu_pin_is_valid(const char *setting);

/* Returns whether the name can stand in an option of QEMU. */
bool guest_cpu_vendor_is_valid(const char *vendor);
/* Returns whether a CPU from outside the cluster is within the limits, and can stand in an option of QEMU. */
bool guest_cpu_is_well_formed(const Gantry__GuestCpu *cpu);
/* Returns the width of physical addresses that the domain's memory needs. */
uint32_t guest_cpu_phys_bits_for_spec(const Gantry__DomainSpec *spec);
/* Returns the model with this name, alias, or name without "-v1"; or NULL. */
const Gantry__CpuModel *guest_cpu_find_model(const Gantry__HostFacts *facts, const char *name);
/* Returns why a host cannot provide a CPU ("its CPU lacks avx2"), or NULL if it can. The facts must have `cpu`, and
 * be those of the guest's accelerator. buf holds the text. */
const char *guest_cpu_blocker(const Gantry__GuestCpu *cpu, const Gantry__HostFacts *facts, char *buf, size_t size);
/* Returns whether a guest would get another frequency of its time stamp counter on this host. */
bool guest_cpu_tsc_changes(const Gantry__GuestCpu *cpu, const Gantry__HostCpu *host);
/* Returns the value of QEMU's -cpu. Owner: caller. */
char *guest_cpu_to_qemu_option(const Gantry__GuestCpu *cpu, bool kvm);
