/* Directories of the host that a guest mounts with virtiofs (docs/admin/shares.md). Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

/* Continues "it cannot be saved: " and the like. */
#define SHARES_SAVE_BLOCKER                                                                                            \
	"it shares directories of its host (share=), and the files that it has open through virtiofs may change "      \
	"meanwhile"

/* Checks share i, also against those before it. -EINVAL: the text begins with "share". */
int shares_validate_virtiofs_dir(const Gantry__DomainSpec *spec, size_t i, struct err *err);
/* Returns the rest of path if it is below directory, otherwise NULL. Borrowed from path. */
const char *shares_path_relative_to_dir(const char *directory, const char *path);
