/* Finds the entry that a guest's boot menu would start. Pure. */
#pragma once

#include "lib/base/err.h"

/* The file system that has the menu. The results are the caller's; NULL: there is none, or it is too large. */
struct boot_files {
	char *(*read_text)(void *data, const char *path);
	char *(*list)(void *data, const char *directory); /* a name on each line */
	void *data;
};

/* No text is NULL. Paths may begin with a device of GRUB, such as (hd0,0). */
struct boot_entry {
	char *kernel;
	char *initrds; /* separated by blanks */
	char *args;
};

/* wanted: a number, title or ID, with ">" after that of a submenu; "": the default. -ENOENT: there is no menu;
 * -ENOEXEC: it lacks that entry or its kernel, or exceeds a limit. Owner of *ret: caller. */
int boot_menu_choose(const struct boot_files *files, const char *wanted, struct boot_entry *ret, struct err *err);
void boot_entry_clear(struct boot_entry *entry);
/* Returns the last value of an option, such as "--entry", in a line that is quoted as for a shell; otherwise a copy of
 * `absent`. Owner: caller. */
char *boot_option_value(const char *line, const char *option, const char *absent);
