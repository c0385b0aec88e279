#include "lib/boot/boot_menu.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "lib/base/cleanup.h"
#include "lib/boot/menu_reader.h"

/* Cuts the first token from a text. */
static char *take_token(char **text)
{
	char *token = *text, *end = token + strcspn(token, MENU_BLANKS);

	*text = end + strspn(end, MENU_BLANKS);
	*end = '\0';
	return token;
}

static const char *path_beside_menu(struct menu_reader *r, const char *path)
{
	return *path == '/' ? path : menu__keep(r, str_printf("%s/%s", r->directory, path));
}

/* Before the first entry, settings go to r->chosen, which is not in use yet. */
static struct menu_entry *last_entry(struct menu_reader *r)
{
	return r->n_entries > 0 ? &r->entries[r->n_entries - 1] : &r->chosen;
}

static void read_grub2_menu(struct menu_reader *r, char *text, unsigned depth)
{
	menu__set(r, "prefix", r->directory);
	menu__set(r, "config_directory", r->directory);
	menu__set(r, "feature_menuentry_id", "y");
	menu__set(r, "menuentry_id_option", "--id");
	menu__set(r, "grub_platform", "pc");
	menu__run_grub_script(r, text, depth);
}

static void read_grub_legacy_menu(struct menu_reader *r, char *text, unsigned depth)
{
	char *key, *value;

	while (menu__next_setting(r, &text, &key, &value)) {
		struct menu_entry *e = last_entry(r);

		if (strcmp(key, "title") == 0) {
			menu__add_entry(r, value, "");
		} else if (strcmp(key, "default") == 0) {
			menu__set(r, "default", take_token(&value));
		} else if (strcmp(key, "kernel") == 0) {
			do
				e->kernel = take_token(&value);
			while (*e->kernel == '-');
			e->args = value;
		} else if (strcmp(key, "initrd") == 0) {
			e->initrds = value;
		}
	}
	if (strcmp(menu__get(r, "default"), "saved") != 0)
		return;
	text = menu__read_file(r, path_beside_menu(r, "default"), depth);
	if (menu__next_setting(r, &text, &key, &value))
		menu__set(r, "default", key);
}

static void set_extlinux_initrds(struct menu_reader *r, struct menu_entry *e, char *list)
{
	e->initrds = "";
	while (list && *list && !r->exceeded)
		e->initrds = menu__join(r, e->initrds, path_beside_menu(r, strsep(&list, ",")));
}

static void set_extlinux_args(struct menu_reader *r, struct menu_entry *e, char *line)
{
	for (e->args = ""; *line;) {
		char *token = take_token(&line);

		if (strncmp(token, "initrd=", strlen("initrd=")) == 0)
			set_extlinux_initrds(r, e, token + strlen("initrd="));
		else if (strcmp(token, "-") != 0)
			e->args = menu__join(r, e->args, token);
	}
}

static void read_extlinux_menu(struct menu_reader *r, char *text, unsigned depth)
{
	char *key, *value;
	bool in_help = false;

	while (menu__next_setting(r, &text, &key, &value)) {
		struct menu_entry *e = last_entry(r);

		if (in_help || strcasecmp(key, "text") == 0) {
			in_help = strcasecmp(key, "endtext") != 0;
		} else if (strcasecmp(key, "label") == 0) {
			e = menu__add_entry(r, value, value);
			e->args = r->chosen.args;
			e->initrds = r->chosen.initrds;
		} else if (strcasecmp(key, "default") == 0) {
			menu__set(r, "default", take_token(&value));
		} else if (strcasecmp(key, "menu") == 0 && strcasecmp(value, "default") == 0) {
			menu__set(r, "default", e->id);
		} else if (strcasecmp(key, "kernel") == 0 || strcasecmp(key, "linux") == 0) {
			e->kernel = path_beside_menu(r, take_token(&value));
		} else if (strcasecmp(key, "initrd") == 0) {
			set_extlinux_initrds(r, e, value);
		} else if (strcasecmp(key, "append") == 0) {
			set_extlinux_args(r, e, value);
		} else if (strcasecmp(key, "include") == 0) {
			read_extlinux_menu(r, menu__read_file(r, path_beside_menu(r, take_token(&value)), depth + 1),
					   depth + 1);
		}
	}
}

/* Reads the first menu with entries, in pygrub's order of the formats. Returns its path, or NULL. */
static const char *read_first_menu(struct menu_reader *r)
{
	static const struct {
		const char *directory, *name;
		void (*read)(struct menu_reader *r, char *text, unsigned depth);
	} menus[] = {{"/grub", "grub.cfg", read_grub2_menu},
		     {"/grub2", "grub.cfg", read_grub2_menu},
		     {"/isolinux", "isolinux.cfg", read_extlinux_menu},
		     {"/extlinux", "extlinux.conf", read_extlinux_menu},
		     {"", "extlinux.conf", read_extlinux_menu},
		     {"/grub", "menu.lst", read_grub_legacy_menu},
		     {"/grub", "grub.conf", read_grub_legacy_menu},
		     {"/syslinux", "syslinux.cfg", read_extlinux_menu}};

	for (size_t i = 0; i < 2 * ARRAY_SIZE(menus); i++) {
		r->directory = menu__keep(r, str_printf("%s%s", i % 2 ? "" : "/boot", menus[i / 2].directory));
		const char *path = path_beside_menu(r, menus[i / 2].name);
		char *text = menu__read_file(r, path, 0);

		if (text)
			menus[i / 2].read(r, text, 0);
		if (r->n_entries > 0 || *r->chosen.kernel || r->exceeded)
			return path;
	}
	menu__add_bls_entries(r);
	return r->n_entries > 0 ? "loader/entries" : NULL;
}

static const struct menu_entry *find_entry(const struct menu_reader *r, const char *name)
{
	const char *end = name;
	uint64_t number;

	if (str_parse_number(&end, &number) && !*end && number < r->n_entries)
		return &r->entries[number];
	for (const struct menu_entry *e = r->entries; *name && e < r->entries + r->n_entries; e++)
		if (strcmp(e->id, name) == 0 || strcmp(e->title, name) == 0)
			return e;
	return NULL;
}

/* Descends through the submenus. As in GRUB, a default that no longer exists means the first entry. */
static int choose_entry(struct menu_reader *r, const char *menu, const char *wanted, struct err *err)
{
	char *names = menu__keep(r, str_dup(*wanted ? wanted : menu__get(r, "default")));

	while (r->n_entries > 0 && !r->exceeded) {
		const char *name = strsep(&names, ">") ?: "0";
		const struct menu_entry *e = find_entry(r, name);

		if (!e && *wanted)
			return err_set(err, ENOEXEC, "%s has no entry '%.100s': correct bootloader_args", menu, wanted);
		r->chosen = e ? *e : r->entries[0];
		r->n_entries = 0;
		/* Ubuntu first tries without its initrd, and relies on GRUB to record that this has failed. */
		menu__set(r, "initrdfail", "1");
		menu__run_grub_script(r, r->chosen.script ?: "", 0);
	}
	if (r->exceeded)
		return err_set(err, ENOEXEC, "%s is too large or too deeply nested: simplify it", menu);
	if (!*r->chosen.kernel)
		return err_set(err, ENOEXEC,
			       "%s names no Linux kernel%s%.100s: choose an entry with bootloader_args = \"--entry=N\"",
			       menu, *r->chosen.title ? " in the entry " : "", r->chosen.title);
	return 0;
}

int boot_menu_choose(const struct boot_files *files, const char *wanted, struct boot_entry *ret, struct err *err)
{
	struct menu_reader *r = mem_alloc(sizeof(*r));

	r->files = files;
	r->chosen = (struct menu_entry){"", "", "", "", ""};
	const char *menu = read_first_menu(r);
	int rc = menu ? choose_entry(r, menu, wanted, err) : err_set(err, ENOENT, "there is no boot menu");
	if (rc == 0)
		*ret = (struct boot_entry){str_dup(r->chosen.kernel), str_dup(r->chosen.initrds),
					   str_dup(r->chosen.args)};
	menu__free(r);
	return rc;
}

void boot_entry_clear(struct boot_entry *entry)
{
	free(entry->kernel);
	free(entry->initrds);
	free(entry->args);
	*entry = (struct boot_entry){0};
}

char *boot_option_value(const char *line, const char *option, const char *absent)
{
	struct menu_reader *r = mem_alloc(sizeof(*r));
	struct menu_command c;

	menu__next_command(r, &line, &c);
	char *value = str_dup(menu__option(&c, option, absent));
	menu__free(r);
	return value;
}
