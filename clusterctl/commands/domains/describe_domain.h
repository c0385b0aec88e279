/* Sums a domain up for describe_object(), in about one screen. */
#pragma once

#include <jansson.h>

#include "proto/ctl.pb-c.h"

/* m needs the domain's host, tasks, images, snapshots and volumes. New reference. */
json_t *describe_domain(const Gantry__CtlModel *m, const Gantry__Domain *d, uint64_t now_ms);
/* Adds the virtual hardware to the page. m has the volumes, or is NULL. */
void describe_domain_hardware(json_t *page, const Gantry__CtlModel *m, const Gantry__DomainSpec *spec);
