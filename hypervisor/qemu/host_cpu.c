#include "hypervisor/qemu/host_cpu.h"

#include <fcntl.h>
#include <linux/kvm.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#ifdef __x86_64__
#include <cpuid.h>
#endif

#define TCG_PHYS_BITS 52
#define LEGACY_PHYS_BITS 36
#define CPUID_ADDRESS_SIZES 0x80000008

/* Asks the CPU, as QEMU does. /proc/cpuinfo lacks the bits that memory encryption takes from the host alone. */
static uint32_t read_phys_bits(void)
{
#ifdef __x86_64__
	unsigned eax, ebx, ecx, edx;

	if (__get_cpuid(CPUID_ADDRESS_SIZES, &eax, &ebx, &ecx, &edx))
		return eax & 0xff;
#endif
	return LEGACY_PHYS_BITS;
}

static void read_tsc(Gantry__HostCpu *cpu)
{
	int kvm = open("/dev/kvm", O_RDWR | O_CLOEXEC);
	int vm = kvm < 0 ? -1 : ioctl(kvm, KVM_CREATE_VM, 0);
	int vcpu = vm < 0 ? -1 : ioctl(vm, KVM_CREATE_VCPU, 0);
	int khz = vcpu < 0 ? -1 : ioctl(vcpu, KVM_GET_TSC_KHZ, 0);

	if (khz > 0) {
		cpu->tsc_khz = (uint32_t)khz;
		cpu->tsc_scaling = ioctl(kvm, KVM_CHECK_EXTENSION, KVM_CAP_TSC_CONTROL) > 0;
	}
	if (vcpu >= 0)
		close(vcpu);
	if (vm >= 0)
		close(vm);
	if (kvm >= 0)
		close(kvm);
}

void host_cpu_measure(const char *accel, Gantry__HostCpu *cpu)
{
	bool kvm = !strcmp(accel, "kvm");

	cpu->phys_bits = kvm ? read_phys_bits() : TCG_PHYS_BITS;
	if (kvm)
		read_tsc(cpu);
}
