#include "clusterd/core/model/model_commands.h"

#include "clusterd/core/model/command_table.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/level_marks.h"

/* ---- which hosts a command concerns ------------------------------------------ */

static bool is_own_host(const struct model_apply *a, const char *host)
{
	return model_str_equal(host, a->m->own_host);
}

static bool task_affects_own_host(const struct model_apply *a, const Gantry__Task *task)
{
	return task && (is_own_host(a, task->source) || is_own_host(a, task->destination));
}

static bool domain_affects_own_host(const struct model_apply *a, const Gantry__Domain *d)
{
	return d && (is_own_host(a, d->host) || task_affects_own_host(a, model_domain_migration(a->m, d)));
}

/* For the columns of a row: `c` is the command's message, `m` the model. */
#define NONE 0
#define ANY (CONCERNS_HOST | CONCERNS_ALL_GOALS)
#define OWN(host) (CONCERNS_ALL_GOALS | (is_own_host(a, host) ? CONCERNS_HOST : NONE))
#define NAMED(name) (domain_affects_own_host(a, model_domain(m, name)) ? CONCERNS_HOST : NONE)
#define UUID(uuid) (domain_affects_own_host(a, model_domain_by_uuid(m, uuid)) ? CONCERNS_HOST : NONE)
#define TASK_ID(id) (task_affects_own_host(a, model_task(m, id)) ? ANY : NONE)

/* Turns the columns that depend on the command into functions. */
#define FUNCTIONS(BODY, field, by_, level_, concerns_, description_)                                                   \
	static int field##_handle(struct model_apply *a)                                                               \
	{                                                                                                              \
		return model__##field(a, a->cmd->field);                                                               \
	}                                                                                                              \
	static unsigned field##_concerns(const struct model_apply *a)                                                  \
	{                                                                                                              \
		[[maybe_unused]] const typeof(*a->cmd->field) *c = a->cmd->field;                                      \
		[[maybe_unused]] const struct model *m = a->m;                                                         \
		return concerns_;                                                                                      \
	}
COMMANDS(FUNCTIONS)

/* Indexed by body; a duplicate row does not compile. */
#define ENTRY(BODY, field, by_, level_, concerns_, description_)                                                       \
	[GANTRY__COMMAND__BODY_##BODY] = {.description = (description_),                                               \
					  .by = (by_),                                                                 \
					  .handle = field##_handle,                                                    \
					  .level = (level_),                                                           \
					  .concerns = field##_concerns},
static const struct command_row rows[] = {COMMANDS(ENTRY)};

const struct command_row *command_lookup(Gantry__Command__BodyCase body)
{
	return (size_t)body < ARRAY_SIZE(rows) && rows[body].handle ? &rows[body] : NULL;
}

uint32_t command_feature_level(const Gantry__Command *command)
{
	const struct command_row *row = command_lookup(command->body_case);

	return level_marks_highest(level_marks, command, row ? row->level : LEVEL_OLDEST);
}

/* Only the frequent ones are listed: a missing one costs time, and nothing else. */
bool command_keeps_model_layout(const Gantry__Command *command)
{
	switch (command->body_case) {
	case GANTRY__COMMAND__BODY_EVENT_RECORD:
	case GANTRY__COMMAND__BODY_HOST_CERTIFICATES:
	case GANTRY__COMMAND__BODY_HA_SET:
	case GANTRY__COMMAND__BODY_DOMAIN_START:
	case GANTRY__COMMAND__BODY_DOMAIN_GOAL:
	case GANTRY__COMMAND__BODY_DOMAIN_PLACE:
	case GANTRY__COMMAND__BODY_DOMAIN_WAIT:
	case GANTRY__COMMAND__BODY_DOMAIN_ADMIT:
	case GANTRY__COMMAND__BODY_DOMAIN_EVICT:
	case GANTRY__COMMAND__BODY_DOMAIN_CANCEL_RETURN:
	case GANTRY__COMMAND__BODY_DOMAIN_REPORT:
	case GANTRY__COMMAND__BODY_GUEST_RESTARTED:
	case GANTRY__COMMAND__BODY_XENSTORE_DATA_SET:
	case GANTRY__COMMAND__BODY_XENSTORE_DATA_REPORT:
	case GANTRY__COMMAND__BODY_MIGRATE_START:
	case GANTRY__COMMAND__BODY_MIGRATE_COMMIT:
	case GANTRY__COMMAND__BODY_MIGRATE_ABORT:
	case GANTRY__COMMAND__BODY_LIVE_UPDATE_START:
	case GANTRY__COMMAND__BODY_LIVE_UPDATE_REPORT:
	case GANTRY__COMMAND__BODY_TASK_STAGE:
	case GANTRY__COMMAND__BODY_TASK_DONE:
	case GANTRY__COMMAND__BODY_VOLUME_CREATE:
	case GANTRY__COMMAND__BODY_VOLUME_REPORT:
		return true;
	default:
		return false;
	}
}

const char *command_description(const Gantry__Command *command)
{
	const struct command_row *row = command_lookup(command->body_case);

	return row ? row->description : "a command that this clusterd does not know";
}

const char *command_required_proposer(const Gantry__Command *command, unsigned by)
{
	const struct command_row *row = command_lookup(command->body_case);
	unsigned may = row ? row->by : 0;

	if (may & by)
		return NULL;
	switch (may) {
	case BY_USER:
		return "a user";
	case BY_LOG:
		return "the log itself";
	case BY_LEADER:
		return "the leader";
	case BY_HOST:
		return "a host's own clusterd";
	case BY_HOST | BY_LEADER:
		return "a host's own clusterd, or the leader,";
	case BY_USER | BY_HOST:
		return "a user, or a host's own clusterd,";
	case BY_USER | BY_LEADER:
		return "a user, or the leader,";
	default:
		return "nobody";
	}
}
