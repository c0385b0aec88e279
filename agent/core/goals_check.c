#include "agent/core/goals_check.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/cluster/migration.h"
#include "lib/pb/pb.h"

bool goals_uuid_valid(const char *uuid)
{
	if (!uuid || strlen(uuid) != 36)
		return false;
	for (const char *c = uuid; *c != '\0'; c++)
		if (!isxdigit((unsigned char)*c) && *c != '-')
			return false;
	return true;
}

/* Returns what is wrong with the goal, or NULL. Names are checked because they become parts of file names. */
static const char *invalid_domain_spec_reason(const Gantry__DomainSpec *spec)
{
	if (!goals_uuid_valid(spec->uuid))
		return "its uuid is invalid";
	if (!pb_strings_are_utf8(spec))
		return "a text of its specification is not UTF-8";
	if (spec->name[0] == '\0' || spec->name[0] == '.' || strchr(spec->name, '/') ||
	    strlen(spec->name) > LIMIT_NAME_CHARS)
		return "its name is invalid";
	return NULL;
}

static void refuse_domain_goal(const Gantry__DomainGoal *goal, const char *why, Gantry__AgentReport *refused)
{
	Gantry__DomainReport *report = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);
	bool stop = goal->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED;

	pb_set_string(&report->uuid, goal->spec->uuid);
	pb_set_string(&report->reason, why);
	report->generation = goal->generation;
	report->state = stop ? GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED : GANTRY__DOMAIN_STATE__DOMAIN_STATE_FAILED;
	PB_APPEND(refused, domains, report);
}

static void refuse_migration_goal(const Gantry__MigrationGoal *goal, const char *why, Gantry__AgentReport *refused)
{
	Gantry__MigrationReport *report = PB_NEW(Gantry__MigrationReport, gantry__migration_report__init);

	report->task_id = migration_attempt_id(goal->task);
	report->incoming = goal->incoming;
	report->failed = true;
	pb_set_string(&report->reason, why);
	PB_APPEND(refused, migrations, report);
}

/* Returns false if the uuid is invalid. */
static bool validate_domain_goal(Gantry__DomainGoal *goal, goals_running_cb running, void *data,
				 Gantry__AgentReport *refused)
{
	const char *why = !goal->spec		  ? NULL
			  : goal->generation == 0 ? "its goal has no generation"
						  : invalid_domain_spec_reason(goal->spec);
	const Gantry__DomainSpec *own = why ? running(data, goal->spec->uuid) : NULL;

	if (own) {
		gantry__domain_spec__free_unpacked(goal->spec, NULL);
		goal->spec = pb_clone(own);
		return true;
	}
	if (why)
		refuse_domain_goal(goal, why, refused);
	return goal->spec && !why;
}

static bool validate_migration_goal(const Gantry__MigrationGoal *goal, Gantry__AgentReport *refused)
{
	const char *why = goal->spec ? invalid_domain_spec_reason(goal->spec) : "it names no domain";

	if (!goal->task || goal->task->id == 0)
		return false;
	if (!why && strcmp(goal->task->domain_uuid, goal->spec->uuid) != 0)
		why = "its task is that of another domain";
	if (why)
		refuse_migration_goal(goal, why, refused);
	return !why;
}

void goals_remove_invalid(Gantry__AgentGoals *goals, goals_running_cb running, void *data, Gantry__AgentReport *refused)
{
	for (size_t i = goals->n_domains; i-- > 0;)
		if (!validate_domain_goal(goals->domains[i], running, data, refused))
			PB_REMOVE(goals, domains, i);
	for (size_t i = goals->n_migrations; i-- > 0;)
		if (!validate_migration_goal(goals->migrations[i], refused))
			PB_REMOVE(goals, migrations, i);
	for (size_t i = goals->n_volumes; i-- > 0;)
		if (!goals->volumes[i]->volume)
			PB_REMOVE(goals, volumes, i);
}

bool goals_are_of_earlier_boot(const Gantry__AgentGoals *goals, const char *boot)
{
	return goals && *goals->boot && strcmp(goals->boot, boot) != 0;
}
