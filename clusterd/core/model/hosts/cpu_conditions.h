/* The conditions that follow from the CPUs of hosts and guests (docs/admin/cpus.md). Pure. */
#pragma once

#include "clusterd/core/model/model.h"

struct model_apply;

/* Call it when a domain has got or lost its guest, has another host, or has been edited. */
void model__update_domain_cpu_condition(struct model_apply *a, Gantry__Domain *d);
/* Call it when a host's CPU or accelerator has changed, a host has been removed, or cpu-baseline has been set.
 * changed: the only host whose own condition can differ; NULL: any. */
void model__update_cpu_conditions(struct model_apply *a, Gantry__Host *changed);
