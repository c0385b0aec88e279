/* Everything that happens to a domain goes through domain_handle_event(): agent/core/domain_life.h decides what
 * follows, and the actions are performed at once. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Handles an event; now_ms and answers are filled in here. Texts are only read. Returns -errno with err if the record
 * could not be written; all other errors are events of their own. err may be NULL. */
int domain_handle_event(struct domain *d, struct life_event e, struct err *err);
/* Takes one step towards the goal. */
void domain_reconcile(struct domain *d, const struct life_host *host);

/* Ends the domain by killing its QEMU. In this and the next two functions the first reason given is kept. */
void domain_terminate(struct domain *d, enum domain_end end, const char *reason);
/* domain_quit_qemu() for a guest that hangs: crashed, with `hung` in the report. */
void domain_terminate_hung(struct domain *d, const char *reason);
#define DOMAIN_END_WATCHDOG_FIRED "hung: its watchdog fired"
/* Ends the domain, and gives QEMU a moment to write its caches. */
void domain_quit_qemu(struct domain *d, enum domain_end end, const char *reason);
/* Undoes a start, and tries it again if the error may pass. */
void domain_start_failed(struct domain *d, int rc, const struct err *err);
