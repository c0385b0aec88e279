/* `fw log` and the dry runs of the firewall's commands: selects from the flows that the hosts have seen, and adds up
 * those of a domain that has run on several hosts. The model may change between the calls. Pure. */
#pragma once

#include "clusterd/core/model/model.h"

struct firewall_flows;

/* Selects the refused flows. user: who gets them, and sees only the names of his own domains; NULL: root. */
struct firewall_flows *firewall_flows_new_log_query(const struct model *m, const Gantry__User *user);
/* Selects the flows whose verdict the command would change. -EINVAL, with the status of the refusal: it is not a
 * command of the firewall, or the model would refuse it. command may be NULL. Owner of *ret: caller. */
int firewall_flows_new_dry_run(const struct model *m, const Gantry__Command *command, struct firewall_flows **ret,
			       struct err *err);
/* Takes a few of the flows, starting at `from`, so that a call is short even with many rules. Returns where to
 * continue; seen->n_flows: all are taken. */
size_t firewall_flows_add_batch(struct firewall_flows *f, const struct model *m, const Gantry__FirewallSeen *seen,
				size_t from);
/* Returns the newest LIMIT_FIREWALL_SHOWN_FLOWS, and frees f. now_ms: wall clock. Owner: caller. */
Gantry__CtlFirewallFlows *firewall_flows_build_result(struct firewall_flows *f, uint64_t now_ms);
