/* How fast a running guest writes to its memory, from QEMU's own samples (calc-dirty-rate, page-sampling): the number
 * of different pages within one second, and within three. The guest does not notice it. Each running guest is measured
 * from time to time, one after the other, so that a migration can be predicted without a wait. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* rc 0: the domain has a new measurement, unless it is paused. */
typedef void (*guest_measure_cb)(void *data, int rc, const struct err *err);
/* Measures the guest's dirty rate. Fails at once without a callback, or calls back once: after some 4 s, at once if the
 * guest is paused, later if a measurement is in progress. -ERANGE for guests that are too small to be measured.
 * -ENOTSUP: the samples would allocate memory.
 * -ENOTCONN: the domain does not run here. cb gets -ETIMEDOUT if QEMU does not finish, or the errors of
 * qmp_execute(). */
int dirty_rate_measure(struct host *h, const char *uuid, guest_measure_cb cb, void *data, struct err *err);
/* Called in every pass: measures the next guest that is due. */
void dirty_rate_measure_next_guest(struct host *h);
/* Returns how much of the guest's memory a migration has to copy: all but the pages that it has never touched, or has
 * returned to the host. QEMU's own data count too, up to the size of the guest. */
uint64_t guest_resident_bytes(const struct domain *d);
/* Whether that is all of its memory; nine tenths of it. */
bool guest_memory_is_all_resident(const struct domain *d);
bool guest_memory_is_mostly_resident(const struct domain *d);
/* Predicts a migration of this guest from its last measurement; NULL: err says why not. limit: the share of the
 * connection's bytes_per_s that it may use, 0: all. Owner: caller. */
Gantry__MigrationPrediction *dirty_rate_predict_migration(const struct domain *d, uint64_t bytes_per_s, uint64_t limit,
							  const Gantry__MigrationOptions *options, struct err *err);
