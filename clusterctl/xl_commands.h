/* Hints for commands and options of xl and xm that clusterctl does not have. */
#pragma once

#include <stddef.h>

/* Returns the name of the equivalent of an xl command ("info": "host show"), or NULL if there is none or it has the
 * same name. */
const char *xl_command_equivalent(const char *name);
/* Returns a sentence about a command of xl that clusterctl lacks, or about an option of one (with its dashes), or NULL
 * if xl lacks it as well. */
const char *xl_command_hint(const char *name);
const char *xl_option_hint(const char *command, const char *option);
