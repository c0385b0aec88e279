/* Determines which processor a guest can have to run on every host. Pure. Host.facts lists what a host's accelerator
 * supports; hosts without facts count as able. KVM and QEMU's own emulator support different sets, and no guest can
 * move between them. */
#pragma once

#include <stddef.h>

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

/* Returns the processor with the most features that all hosts of this accelerator fully support, or NULL. Borrowed;
 * valid until the model changes. */
const Gantry__CpuModel *cpu_baseline_choose(const struct model *m, const char *accel);
/* Returns whether the host's QEMU knows a processor of this name; all know `host` and `max`. */
bool cpu_baseline_has_model(const Gantry__Host *h, const char *name);
/* Returns why the host cannot provide the specification's processor: "it lacks pcid for Haswell-v1"; NULL: it can, or
 * it is unknown. */
const char *cpu_baseline_host_blocker(const Gantry__Host *h, const char *accel, const char *model, char *buf,
				      size_t size);
/* Describes the baseline of each accelerator for users. The caller owns it. */
Gantry__CtlCpuBaselineIs *cpu_baseline_describe(const struct model *m);

/* Sets the processor with which a domain boots on a host: the baseline, unless the specification names one. */
void cpu_baseline_assign(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
			 Gantry__RunRecord *run);
