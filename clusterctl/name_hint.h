/* Suggests what the user may have meant by an unknown name: a similar name, or the right kind of argument. Works for
 * all commands, based on the argument kinds in the command table. Pure. */
#pragma once

#include "clusterctl/command.h"
#include "proto/model.pb-c.h"

/* Returns "did you mean 'web2'?", "'hostC' is a host: ...", or NULL if there is no suggestion or all names exist.
 * Owner: caller. */
char *name_hint_for_unknown_object(const struct invocation *inv, const Gantry__ClusterModel *m);
