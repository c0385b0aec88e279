/* Short forms for the files that write the checks of a migration. */
#pragma once

#include "lib/base/err.h"
#include "lib/cluster/guest/migration_verdict.h"

#define OK GANTRY__CHECK_RESULT__CHECK_OK
#define WARN GANTRY__CHECK_RESULT__CHECK_WARNING
#define FAIL GANTRY__CHECK_RESULT__CHECK_FAILED

#define ok(f, check, ...) migration_check_add_finding(f, check, OK, STATUS(OK), __VA_ARGS__)
#define warn(f, check, ...) migration_check_add_finding(f, check, WARN, STATUS(OK), __VA_ARGS__)
#define fail(f, check, ...) migration_check_add_finding(f, check, FAIL, STATUS(CONSTRAINT), __VA_ARGS__)
#define not_now(f, check, ...) migration_check_add_finding(f, check, FAIL, STATUS(RETRY), __VA_ARGS__)
/* A danger for the guest refuses the migration, unless that is forced. */
#define endanger(f, forced, check, text, ...)                                                                          \
	((forced) ? warn(f, check, text __VA_OPT__(, ) __VA_ARGS__)                                                    \
		  : fail(f, check, text "; --force migrates it nevertheless" __VA_OPT__(, ) __VA_ARGS__))
