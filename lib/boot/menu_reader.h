/* What the readers of the menu formats share. All texts belong to the reader, and last until menu__free(). */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/boot/boot_menu.h"

#define MENU_BLANKS " \t\r"
#define MENU_TOKENS_MAX 256
#define MENU_VARIABLES_MAX 256

struct menu_entry {
	const char *title, *id, *kernel, *initrds, *args;
	const char *script; /* of an entry or submenu of grub.cfg, which has not run yet; otherwise NULL */
};

struct menu_reader {
	const struct boot_files *files;
	const char *directory; /* of the menu */
	struct menu_entry entries[LIMIT_BOOT_ENTRIES], chosen;
	size_t n_entries;
	struct {
		const char *name, *value;
	} variables[MENU_VARIABLES_MAX];
	size_t n_variables;
	struct buf texts; /* pointers */
	size_t spent;	  /* bytes that were read or made */
	bool exceeded;	  /* a limit: the result is worthless, and all loops end */
};

struct menu_command {
	const char *tokens[MENU_TOKENS_MAX];
	size_t n;
	char brace; /* '{' or '}' if that has ended it */
};

/* Takes over a text or NULL, and returns it. */
char *menu__keep(struct menu_reader *r, char *text);
void menu__free(struct menu_reader *r);
/* Returns both texts with a blank between them. */
const char *menu__join(struct menu_reader *r, const char *a, const char *b);
/* Returns the content of a file, or NULL. depth: how many files include it. */
char *menu__read_file(struct menu_reader *r, const char *path, unsigned depth);
/* Cuts the next line of "KEY VALUE" or "KEY=VALUE" from a text. Returns false at its end. */
bool menu__next_setting(struct menu_reader *r, char **text, char **ret_key, char **ret_value);
/* Reads a command in GRUB's syntax, with its variables expanded. Returns false at the end of the text. */
bool menu__next_command(struct menu_reader *r, const char **text, struct menu_command *ret);
/* Returns the last value of "--option VALUE" or "--option=VALUE", or `absent`. */
const char *menu__option(const struct menu_command *c, const char *option, const char *absent);
/* Returns the tokens from `first` on, as a kernel's command line. */
const char *menu__join_tokens(struct menu_reader *r, const struct menu_command *c, size_t first);
/* Returns "" for a variable that is not set. */
const char *menu__get(const struct menu_reader *r, const char *name);
void menu__set(struct menu_reader *r, const char *name, const char *value);
struct menu_entry *menu__add_entry(struct menu_reader *r, const char *title, const char *id);
/* Adds the entries of the Boot Loader Specification, the newest first. */
void menu__add_bls_entries(struct menu_reader *r);

/* grub_script.c: runs a script up to its closing brace. It adds entries, and sets the kernel of r->chosen. */
void menu__run_grub_script(struct menu_reader *r, const char *script, unsigned depth);
