/* Turns a program into "the next release" when it is linked (ld --wrap), for tests of upgrades. That release supports
 * one more feature level, and has one new feature that needs it: the label feature=next. */
#include "lib/cluster/feature_level.h"
#include "lib/pb/pb.h"
#include "proto/command.pb-c.h"

uint32_t __wrap_feature_level_newest_supported(void);
uint32_t __wrap_command_feature_level(const Gantry__Command *c);
/* Weak, because the agent has no commands. */
uint32_t __real_command_feature_level(const Gantry__Command *c) __attribute__((weak));

uint32_t __wrap_feature_level_newest_supported(void)
{
	return LEVEL_NEWEST + 1;
}

uint32_t __wrap_command_feature_level(const Gantry__Command *c)
{
	if (c->body_case == GANTRY__COMMAND__BODY_LABEL_SET &&
	    pb_strings_contain(c->label_set->labels, c->label_set->n_labels, "feature=next"))
		return LEVEL_NEWEST + 1;
	return __real_command_feature_level(c);
}
