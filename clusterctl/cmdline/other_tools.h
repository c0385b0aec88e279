/* What the commands of xl, virsh, Proxmox VE and kubectl are in clusterctl. Pure. */
#pragma once

#include "lib/base/buf.h"

struct tool_verb {
	const char *verbs; /* separated by blanks; patterns of fnmatch(3) */
	const char *ours;  /* a command line without "clusterctl", or NULL if there is none */
	const char *note;  /* or NULL */
	bool runs;	   /* the meaning is the same and no data can be lost, so clusterctl accepts the verb */
};

struct other_tool {
	const char *name;
	const char *same;	      /* verbs with the same name and meaning here, separated by blanks */
	const struct tool_verb *rows; /* ends with a row without verbs */
};

extern const struct other_tool other_tools[]; /* ends with a tool without a name */

/* Both return NULL if there is none. */
const struct other_tool *other_tool_find(const char *name);
const struct tool_verb *other_tool_find_verb(const struct other_tool *tool, const char *verb);
/* Appends "use 'clusterctl ...'" and the note. */
void other_tool_append_advice(struct buf *out, const struct tool_verb *row);
/* Appends "for 'qm destroy' use ..." for each tool whose verb is not our command of that name, each after `before`. */
void other_tools_explain_verb(struct buf *out, const char *verb, const char *before);
/* Returns a sentence about an option (with its dashes) that only another tool has, or NULL. */
const char *other_tools_option_hint(const char *command, const char *option);
