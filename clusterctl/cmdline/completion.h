/* Completion. */
#pragma once

#include "clusterctl/command.h"

void completion_bash_script(struct buf *out);
