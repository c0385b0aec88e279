/* Completion for bash, zsh and fish. Their scripts, in this directory, know nothing about commands: they run
 * `clusterctl __complete SHELL LINE`, with the line up to the cursor. It prints a line for each candidate: for bash the
 * quoted text to append; for the others the whole argument, and perhaps a tab and a description. */
#pragma once

#define COMPLETION_COMMAND "__complete"
#define COMPLETION_EXIT_FILES 3 /* the shell should complete the name of a file */

/* Prints the candidates, but no errors, and returns the exit status. It ends the process if the cluster takes too long.
 * Cannot fail. */
int completion_run(const char *shell, const char *line);
