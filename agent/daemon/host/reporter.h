/* Reports the state of this host to clusterd: at once after every change, and at least every REPORT_EVERY_MS
 * (REPORT_MIGRATING_MS during a migration). */
#pragma once

#include "agent/daemon/host/agent_state.h"

struct reporter;
struct reporter *reporter_new(struct agent *a);
/* Sends a report if one is due. Called at the end of every pass. */
void reporter_send_if_due(struct reporter *r);
/* Makes the next update send a report even if nothing has changed. */
void reporter_force_next_report(struct agent *a);
