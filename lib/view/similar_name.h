/* Suggests what the user may have meant by an unknown name. `names` has one name a line. Pure. */
#pragma once

#include "lib/base/buf.h"

bool similar_name_is_listed(const char *name, struct buf *names);
/* Returns "did you mean 'balance'?", or NULL if no name is similar, or many are. Owner: caller. */
char *similar_name_suggest(const char *name, struct buf *names);
/* The same, but lists all names instead of returning NULL if there are few. */
char *similar_name_suggest_or_list(const char *name, struct buf *names);
