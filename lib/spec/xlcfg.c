#include "lib/spec/xlcfg.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/spec/spec.h"
#include "lib/spec/vdev.h"
#include "lib/spec/xlcfg_reader.h"
#include "lib/spec/xm_settings.h"

/* Warns if the kernel of a pv guest gets another command line than the file has. */
static void warn_kernel_cmdline_rewritten(struct xlcfg_reader *r)
{
	static const char *const keys[] = {"cmdline", "root", "extra"};
	_cleanup_free_ char *cmdline = spec_guest_kernel_cmdline(r->spec);
	const struct xlcfg_setting *setting = NULL;

	/* An added console needs no warning. */
	if (!spec_is_direct_kernel_boot(r->spec) || strncmp(cmdline, r->spec->cmdline, strlen(r->spec->cmdline)) == 0)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(keys) && !setting; i++)
		setting = xlcfg__find_key(r, keys[i]);
	xlcfg__warn(r, &setting->pos,
		    "disks and console have other names here, changed in the kernel command line: %.200s", cmdline);
}

/* For the check, relative paths count as absolute ones. */
static void prepend_slash_if_relative(char **path)
{
	_cleanup_free_ char *whole = str_printf("/%s", *path);

	if ((*path)[0] != '\0' && (*path)[0] != '/')
		pb_set_string(path, whole);
}

/* Runs spec_check(), and reports the fault with its position in the file. */
static int check_xlcfg_spec(struct xlcfg_reader *r)
{
	static const uint8_t zeros[64];
	Gantry__DomainSpec *whole = pb_clone(r->spec);
	struct spec_error_location place;
	struct err why = {0};

	prepend_slash_if_relative(&whole->kernel);
	prepend_slash_if_relative(&whole->ramdisk);
	for (size_t i = 0; i < whole->n_disks; i++)
		if (strncmp(whole->disks[i]->path, XLCFG_CWD_PREFIX, strlen(XLCFG_CWD_PREFIX)) == 0)
			prepend_slash_if_relative(&whole->disks[i]->path);
	spec_fill_defaults(whole, zeros);
	int rc = spec_check_with_error_location(whole, &place, &why);
	gantry__domain_spec__free_unpacked(whole, NULL);
	if (rc == 0)
		return 0;
	const struct xlcfg_setting *setting = xlcfg__find_key(r, place.key);
	if (!setting)
		return err_set_status(r->err, EINVAL, GANTRY__STATUS__STATUS_BAD_DATA, "%s: %s", r->file.sources[0],
				      why.text);
	return xlcfg__fail_at(place.item < setting->n_items ? &setting->items[place.item].pos : &setting->pos, r->err,
			      "%s", why.text);
}

static int read_xlcfg_keys_into_spec(struct xlcfg_reader *r)
{
	static int (*const parts[])(struct xlcfg_reader *) = {
		xlcfg__read_domain_type,
		xlcfg__check_unsupported_keys,
		xlcfg__read_simple_spec_fields,
		xlcfg__default_memory_vcpus,
		xlcfg__read_cpu_pinning,
		xlcfg__read_boot,
		xlcfg__read_viridian,
		xlcfg__read_display,
		xlcfg__warn_if_usb_key_ignored,
		xlcfg__read_disks,
		xlcfg__read_nics,
		xlcfg__read_cloud_init,
		xlcfg__read_virtiofs_shares,
		xlcfg__read_passthrough,
		xlcfg__read_smbios,
		xlcfg__apply_os_defaults,
	};

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		int rc = parts[i](r);
		if (rc < 0)
			return rc;
	}
	warn_kernel_cmdline_rewritten(r);
	return 0;
}

/* Turns an argument into a line of the file. The shell removes quotes, so they are added to a value that can only be a
 * text. xl refuses such arguments. */
static char *cli_argument_to_xlcfg_line(const char *argument)
{
	size_t key = strcspn(argument, "=");
	const char *value = argument[key] ? argument + key + 1 : "";

	if (*value == '\0' || strchr("\"'[ \t0123456789", *value) || strpbrk(value, "\"\\\n"))
		return str_dup(argument);
	return str_printf("%.*s=\"%s\"", (int)key, argument, value);
}

static int add_xlcfg_cli_override(struct xlcfg_file *file, const char *argument, struct err *err)
{
	_cleanup_free_ char *source = str_printf("argument '%.80s'", argument);
	_cleanup_free_ char *line = cli_argument_to_xlcfg_line(argument);

	return xlcfg__file_parse_text(file, source, line, strlen(line), err);
}

/* The program's output has the lines of the file but other columns. */
static void clear_xlcfg_column_numbers(struct xlcfg_file *file)
{
	for (size_t i = 0; i < file->n_settings; i++) {
		file->settings[i].pos.column = 0;
		for (size_t k = 0; k < file->settings[i].n_items; k++)
			file->settings[i].items[k].pos.column = 0;
	}
}

static bool xlcfg_list_contains(const struct xlcfg_setting *list, const char *text)
{
	for (size_t i = 0; i < list->n_items; i++)
		if (list->items[i].text && strcmp(list->items[i].text, text) == 0)
			return true;
	return false;
}

/* Drops names that are not keys but that the program has read: they are its variables. Others are mistakes, and are
 * reported later. */
static void drop_xm_script_variables(struct xlcfg_file *file, const struct xlcfg_setting *variables)
{
	for (size_t i = 0; i < variables->n_items; i++)
		if (variables->items[i].text && !xlcfg__key_has_effect(variables->items[i].text))
			xlcfg__file_drop_setting(file, variables->items[i].text);
}

static int parse_xm_config_settings(struct xlcfg_reader *r, const char *name, const char *text, size_t len,
				    const char *const *extra, size_t n_extra)
{
	int rc = xlcfg__file_parse_text(&r->file, name, text, len, r->err);
	struct xlcfg_setting read = xlcfg__file_pop_setting(&r->file, "xm_read");

	drop_xm_script_variables(&r->file, &read);
	clear_xlcfg_column_numbers(&r->file);
	for (size_t i = 0; rc == 0 && i < n_extra; i++) {
		_cleanup_free_ char *key = str_printf("%.*s", (int)strcspn(extra[i], "+= "), extra[i]);
		if (xlcfg__key_has_effect(key) || !xlcfg_list_contains(&read, key))
			rc = add_xlcfg_cli_override(&r->file, extra[i], r->err);
	}
	xlcfg__setting_clear(&read);
	return rc == 0 && !xlcfg__find_key(r, "type") ? xm__translate_to_xlcfg(r, name) : rc;
}

static int parse_xl_config_settings(struct xlcfg_reader *r, const char *name, const char *text, size_t len,
				    const char *const *extra, size_t n_extra)
{
	int rc = xlcfg__file_parse_text(&r->file, name, text, len, r->err);

	for (size_t i = 0; rc == 0 && i < n_extra; i++)
		rc = add_xlcfg_cli_override(&r->file, extra[i], r->err);
	return rc;
}

struct source {
	int (*read)(struct xlcfg_reader *r, const char *name, const char *text, size_t len, const char *const *extra,
		    size_t n_extra);
	const char *name, *text;
	size_t len;
	const char *const *extra;
	size_t n_extra;
	bool exists; /* an existing domain, which is not checked */
};

static int parse_xen_config_to_spec(const struct source *source, Gantry__DomainSpec **ret,
				    struct xlcfg_warnings *warnings, struct err *err)
{
	struct xlcfg_reader r = {.warnings = warnings, .err = err};
	int rc = source->read(&r, source->name, source->text, source->len, source->extra, source->n_extra);

	if (rc == 0) {
		r.spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
		rc = read_xlcfg_keys_into_spec(&r);
	}
	if (rc == 0 && !source->exists)
		rc = check_xlcfg_spec(&r);
	if (r.warnings_dropped > 0 && warnings)
		xlcfg_warnings_add(warnings, str_printf("%s: %zu more warnings", source->name, r.warnings_dropped));
	xlcfg__file_free(&r.file);
	if (rc < 0) {
		if (r.spec)
			gantry__domain_spec__free_unpacked(r.spec, NULL);
		return rc;
	}
	*ret = r.spec;
	return 0;
}

int xlcfg_parse(const char *name, const char *text, size_t len, const char *const *extra, size_t n_extra,
		Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings, struct err *err)
{
	return parse_xen_config_to_spec(
		&(struct source){parse_xl_config_settings, name, text, len, extra, n_extra, false}, ret, warnings, err);
}

int xlcfg_parse_xm(const char *name, const char *text, size_t len, const char *const *extra, size_t n_extra,
		   Gantry__DomainSpec **ret, struct xlcfg_warnings *warnings, struct err *err)
{
	return parse_xen_config_to_spec(
		&(struct source){parse_xm_config_settings, name, text, len, extra, n_extra, false}, ret, warnings, err);
}

int xlcfg_parse_existing_domain(const char *name, const char *text, Gantry__DomainSpec **ret, struct err *err)
{
	return parse_xen_config_to_spec(
		&(struct source){parse_xl_config_settings, name, text, strlen(text), NULL, 0, true}, ret, NULL, err);
}

int xlcfg_check_settings(const char *const *settings, size_t n, struct err *err)
{
	static const char text[] = "name = 'any'\ntype = 'hvm'\n";
	Gantry__DomainSpec *spec = NULL;
	int rc = parse_xen_config_to_spec(
		&(struct source){parse_xl_config_settings, "settings", text, strlen(text), settings, n, true}, &spec,
		NULL, err);

	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}
