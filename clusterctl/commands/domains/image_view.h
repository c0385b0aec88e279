/* Describes saved images. Owner of the results: caller. */
#pragma once

#include "proto/ctl.pb-c.h"

/* Returns the progress of a save or restore: "saving, 96.0 MiB at 310 MiB/s, 0.3 s"; NULL if it is not known yet, or
 * for other tasks. */
char *image_save_progress_to_string(const Gantry__CtlTask *now);
/* Returns the output of --verify. */
char *image_verify_result_text(const char *place, const Gantry__ImageIs *is, bool whole);
