/* The help: a first page, and one for each subject, noun, command and other tool. */
#pragma once

#include "clusterctl/command.h"

/* Appends what `help ...` or --help shows, for a terminal of this width (0: none). Fails like lookup_command(). */
int help_write(struct invocation *inv, size_t width, struct buf *out);
/* Appends the topics other than commands and nouns, each with a blank behind it. */
void help_list_topics(struct buf *out);
