/* Decides when the targets of notifications are told what (docs/admin/notifications.md). Pure.
 *
 * The model knows what has been told. The leader only keeps how long it has seen what has not, so a new leader tells
 * the same things, at worst later. Times are of a monotonic clock, in ms, and not 0. */
#pragma once

#include <stdint.h>

#include "clusterd/core/model/model.h"

#define NOTICES_QUIET_MS 30000	   /* without progress; then an incident is told although domains still wait */
#define NOTICES_INCIDENT_MS 120000 /* after this an incident is told in any case */
#define NOTICES_VERIFY_MS 15000	   /* how long its notice waits for `cluster verify` */
#define NOTICES_ALONE_MS 30000	   /* without a quorum; then a host tells that by itself */
/* In units of the setting notify-after: */
#define NOTICES_GONE 5	  /* how long a finding must be absent */
#define NOTICES_EVENTS 30 /* between two notices that only events cause */

struct notices;

/* Create it when the host begins to lead. */
struct notices *notices_new(void);
void notices_free(struct notices *n);

/* Returns the notice that is due now, or NULL. Call it regularly, but not while the last one is being proposed. Owner:
 * caller. */
Gantry__CmdNotifyQueue *notices_next_due_notification(struct notices *n, const struct model *m, uint64_t now_ms);
/* Returns whether `cluster verify` should be run now. */
bool notices_is_health_check_due(const struct notices *n, const struct model *m, uint64_t now_ms);
/* Takes the result of a run that began at begun_ms; borrowed. found NULL: it has failed. */
void notices_on_health_check_result(struct notices *n, const struct model *m, const Gantry__Findings *found,
				    uint64_t begun_ms, uint64_t now_ms);

/* Returns how long to wait after so many failed deliveries in a row, from 1 on: 2 s, 4 s, ... 5 minutes. */
uint64_t notices_backoff_ms(unsigned failures);
/* Returns whether this host tells that there is no quorum: one does of those that still reach each other. */
bool notices_is_quorum_loss_reporter(uint32_t node_id, const uint32_t *members, size_t n_members,
				     uint64_t without_quorum_ms);
