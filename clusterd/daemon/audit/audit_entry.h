/* Describes requests as entries of the audit log, without their secrets. The caller owns what these functions return
 * (gantry__audit_entry__free_unpacked). */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/audit.pb-c.h"

/* Returns an entry with the outcome OK. by NULL: a note of the audit log about itself. */
Gantry__AuditEntry *audit_entry_new(const Gantry__Actor *by, const char *action, uint64_t time_ms);
/* Sets the outcome that belongs to the status, and the reason unless it is OK. */
void audit_entry_set_outcome(Gantry__AuditEntry *e, Gantry__Status status, const char *reason);
/* Returns the name of what the command is about, or "". */
char *audit_entry_command_target(const struct model *m, const Gantry__Command *command);
/* Uses the command's `by`, `object` and `time_ms`, so that all hosts derive the same entry. It has no details yet. */
Gantry__AuditEntry *audit_entry_of_command(const Gantry__Command *command);
/* Adds the details, unless the command is too large for the log. Any thread may call this. */
void audit_entry_add_details(Gantry__AuditEntry *e, const Gantry__Command *command);
/* Describes any request. The entry of a query has only an action, unless audit_entry_is_required() holds. */
Gantry__AuditEntry *audit_entry_of_request(const struct model *m, const Gantry__Actor *by,
					   const Gantry__CtlMessage *request, uint64_t time_ms);
/* Returns whether a request that does not go through the replicated log is recorded when it is allowed: it acts, or
 * reveals secrets or the data of a guest. */
bool audit_entry_is_required(const Gantry__CtlMessage *request);
