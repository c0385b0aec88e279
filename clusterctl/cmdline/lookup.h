/* Finds the command that a command line means: by its name, a synonym, another tool's verb, or an abbreviation. A
 * command's name is "NOUN VERB", or only a verb; then its noun is NOUN_DOMAIN. */
#pragma once

#include "clusterctl/command.h"

#define LOOKUP_TOKENS_MAX 3
#define NOUN_DOMAIN "domain"

/* Sets inv->command, inv->noun and inv->implied by the first of n > 0 tokens, and returns how many of them name the
 * command. -EINVAL: it is unknown, ambiguous, or destructive and abbreviated, or a noun lacks its verb. */
int lookup_command(const char *const *tokens, size_t n, struct invocation *inv, struct err *err);
/* Returns the command for a verb and a noun, or their synonyms; NULL if there is none. */
const struct command *lookup_verb_and_noun(const char *verb, const char *noun);
/* Returns the command's verb if it has this noun, otherwise NULL. */
const char *lookup_verb_of(const struct command *command, const char *noun);
/* Returns the option for which "--name[=value]" is another name, or NULL. */
const struct command_option *lookup_option_synonym(const struct command *command, const char *arg);
/* Appends the synonyms as a table for the help. */
void lookup_append_synonyms(struct buf *out);
