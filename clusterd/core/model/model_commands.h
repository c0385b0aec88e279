/* The replicated commands, one row each (model_commands.c): who may propose it, the feature level it needs, its
 * handler. A new command needs a body of Command in proto/command.proto, a row, a handler and a test. */
#pragma once

#include <stdint.h>

#include "proto/command.pb-c.h"
#include "proto/model.pb-c.h"

struct model_apply;

/* Who may propose a command; flags. */
enum command_proposer {
	BY_USER = 1,   /* a client, through the API of any host's clusterd */
	BY_HOST = 2,   /* a host's clusterd: what its agent reports, and hosts that join there */
	BY_LEADER = 4, /* the leader of the epoch */
	BY_LOG = 8,    /* the log, when an epoch begins */
};

enum command_concern {
	CONCERNS_HOST = 1,	/* its goals, or what its reports ask for */
	CONCERNS_ALL_GOALS = 2, /* also of domains that the command does not look up */
};

struct command_row {
	const char *description; /* for notes and refusals: "adding a pool" */
	unsigned by;		 /* command_proposer */
	/* Checks the command and carries it out. Returns 0 or the refusal's errno. */
	int (*handle)(struct model_apply *a);
	uint32_t level; /* that introduced it; its fields may need a newer one (lib/pb/level_marks.h) */
	/* Returns which goals of this clusterd's host it may change; flags of command_concern. */
	unsigned (*concerns)(const struct model_apply *a);
};

/* Returns NULL if no command has this body. */
const struct command_row *command_lookup(Gantry__Command__BodyCase body);
/* Returns the level that the command needs with its fields. */
uint32_t command_feature_level(const Gantry__Command *command);
/* Returns a description for users. */
const char *command_description(const Gantry__Command *command);
/* Returns NULL if any of `by` may propose it; otherwise who may: "the leader". */
const char *command_required_proposer(const Gantry__Command *command, unsigned by);
/* Returns whether the command leaves the hosts, rules, settings and labels as they are (model_layout_version()). */
bool command_keeps_model_layout(const Gantry__Command *command);
