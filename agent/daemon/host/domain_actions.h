/* Performs the actions of a domain's life (agent/core/domain_life.h): one row for each. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Carries out an action of the domain's life cycle. Fails like domain_record_write_state_file(). */
int domain_actions_run_lifecycle_step(struct domain *d, enum life_action action, const struct life_event *e,
				      struct err *err);
