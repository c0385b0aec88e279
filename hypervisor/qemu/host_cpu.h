/* What QEMU does not tell about the host's CPU: the width of its physical addresses, and its time stamp counter. */
#pragma once

#include "proto/model.pb-c.h"

/* Sets phys_bits, tsc_khz and tsc_scaling for this accelerator. Blocks while KVM creates an empty virtual machine, for
 * some milliseconds. If that fails, the frequency remains unknown. */
void host_cpu_measure(const char *accel, Gantry__HostCpu *cpu);
