/* Chooses the CPU of a guest, so that it can run on the other hosts, too (docs/admin/cpus.md). Pure.
 *
 * Hosts with the same accelerator and vendor form a group. Its baseline is the features that all of them have, written
 * as the nearest model of QEMU plus and minus flags, unless the setting cpu-baseline pins it. A host counts with the
 * facts that it reported last, also while it is down. A host without facts counts as able. */
#pragma once

#include <stddef.h>

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

struct model_apply;

/* Sets run->cpu for a boot on this host, with the accelerator in run->accel. */
void cpu_baseline_assign(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
			 Gantry__RunRecord *run);
/* Returns why a domain cannot boot on a host with the CPU that it asks for, or NULL. buf holds the text. */
const char *cpu_baseline_boot_blocker(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Host *h,
				      char *buf, size_t size);
/* Returns the host's facts if they describe its CPU under this accelerator, otherwise NULL. */
const Gantry__HostFacts *cpu_baseline_host_facts(const Gantry__Host *h, const char *accel);
/* Returns why a host cannot provide the CPU that this value of cpu-baseline pins for its group, or NULL. */
const char *cpu_baseline_pin_blocker(const char *setting, const Gantry__Host *h, char *buf, size_t size);
/* Returns whether the host's QEMU knows a model of this name; all know `host` and `max`. */
bool cpu_baseline_has_model(const Gantry__Host *h, const char *name);
/* Describes the baseline of each group for users. The caller owns it. */
Gantry__CtlCpuBaselineIs *cpu_baseline_describe(const struct model *m);
