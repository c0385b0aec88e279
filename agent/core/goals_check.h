/* Checks the goals of a domain: an invalid one is refused alone, with the reason in the report, and the others are
 * applied. */
#pragma once

#include "proto/agent.pb-c.h"

/* Checks a uuid: directories are named by it. */
bool goals_uuid_valid(const char *uuid);
/* Returns the specification of the domain's running QEMU; NULL: there is none. */
typedef const Gantry__DomainSpec *(*goals_running_cb)(void *data, const char *uuid);
/* Moves invalid goals out of `goals` and describes them in `refused`. A running domain keeps the specification that it
 * was started with, and is stopped or paused as its goal requests. */
void goals_remove_invalid(Gantry__AgentGoals *goals, goals_running_cb running, void *data,
			  Gantry__AgentReport *refused);
/* Returns whether the goals name an earlier boot of this host than its present one. The cluster then takes their
 * domains for running, and has not put them in their start order yet: none may start. */
bool goals_are_of_earlier_boot(const Gantry__AgentGoals *goals, const char *boot);
