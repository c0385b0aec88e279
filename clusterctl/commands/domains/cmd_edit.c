/* rename, edit, autostart, protect, notes, enroll-keys, uptime. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "clusterctl/commands/domains/new_domain.h"
#include "lib/cluster/next_spec.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"
#include "lib/base/write_all.h"
#include "lib/pb/pb.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

#define EDITOR_ARGS_MAX 16

int cmd_rename(struct invocation *inv)
{
	Gantry__CmdDomainRename body = GANTRY__CMD_DOMAIN_RENAME__INIT;
	_cleanup_free_ char *done = str_printf("%s is now called %s", inv->args[0], inv->args[1]);

	body.domain = (char *)inv->args[0];
	body.name = (char *)inv->args[1];
	return task_run(inv, &body.base, done);
}

/* ---- edit ---- */

static int propose_domain_edit(struct invocation *inv, const char *uuid, Gantry__DomainSpec *seen,
			       Gantry__DomainSpec *spec)
{
	Gantry__CmdDomainEdit body = GANTRY__CMD_DOMAIN_EDIT__INIT;

	body.domain = (char *)uuid;
	body.seen = seen;
	body.spec = spec;
	body.break_reserve = invocation_has_option(inv, "break-reserve");
	return task_run(inv, &body.base, NULL);
}

int cmd_fetch_next_boot_spec(struct invocation *inv, bool secrets, Gantry__DomainSpec **ret)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d;
	int rc = (secrets ? cmd_fetch_domain_with_secrets : cmd_fetch_domain_state)(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0)
		*ret = next_spec_of_domain(d);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static char *spec_to_xlcfg(const Gantry__DomainSpec *seen)
{
	Gantry__DomainSpec *shown = pb_clone(seen);

	/* Limits that were not set explicitly follow the value that they limit. */
	if (shown->max_memory_bytes == shown->memory_bytes)
		shown->max_memory_bytes = 0;
	if (shown->max_vcpus == shown->vcpus)
		shown->max_vcpus = 0;
	char *text = xlcfg_write(shown);
	gantry__domain_spec__free_unpacked(shown, NULL);
	return text;
}

/* The file may contain a VNC password, so only its owner may read it. */
static int write_domain_config_tempfile(struct invocation *inv, const Gantry__DomainSpec *seen, char **ret_path)
{
	const char *directory = getenv("TMPDIR");
	_cleanup_free_ char *path =
		str_printf("%s/%s-XXXXXX.cfg", directory && directory[0] == '/' ? directory : "/tmp", seen->name);
	_cleanup_free_ char *text = spec_to_xlcfg(seen);
	_cleanup_close_ int fd = mkstemps(path, 4);

	if (fd < 0 || write_all(fd, text, strlen(text)) < 0)
		return err_set(&inv->err, errno ? errno : EIO, "cannot write %s: %s", path, strerror(errno));
	*ret_path = TAKE_PTR(path);
	return 0;
}

/* Runs $VISUAL, $EDITOR or vi, with its arguments; no shell interprets them. */
static int run_editor(struct invocation *inv, char *path)
{
	const char *editor = getenv("VISUAL") ? getenv("VISUAL") : getenv("EDITOR");
	_cleanup_free_ char *copy = str_dup(editor && editor[0] != '\0' ? editor : "vi");
	char *argv[EDITOR_ARGS_MAX + 2] = {0}, *rest = NULL;
	const struct spawn_options options = {.argv = (const char *const *)argv, SPAWN_INHERIT_STDIO};
	int n = 0;

	for (char *arg = strtok_r(copy, " \t", &rest); arg && n < EDITOR_ARGS_MAX; arg = strtok_r(NULL, " \t", &rest))
		argv[n++] = arg;
	if (n == 0)
		argv[n++] = (char *)"vi";
	argv[n] = path;
	/* Ctrl-C belongs to the editor meanwhile. */
	void (*before)(int) = signal(SIGINT, SIG_IGN);
	int status = spawn_run(&options, NULL);
	signal(SIGINT, before);
	if (status < 0)
		return err_set(&inv->err, -status,
			       "cannot run the editor '%s': %s; set EDITOR, or pass the changes as KEY=VALUE", argv[0],
			       strerror(-status));
	if (status != 0)
		return err_set(&inv->err, ECANCELED, "the editor '%s' failed; nothing was changed", argv[0]);
	return 0;
}

/* Applies the differences between the original and the edited file to *spec. Properties that the file cannot express
 * stay unchanged. */
static void merge_spec_edits(Gantry__DomainSpec *spec, const Gantry__DomainSpec *before, Gantry__DomainSpec *after)
{
	const ProtobufCMessageDescriptor *kind = &gantry__domain_spec__descriptor;

	for (unsigned i = 0; i < kind->n_fields; i++)
		if (!pb_field_equal(before, after, &kind->fields[i]))
			pb_field_swap(spec, after, &kind->fields[i]);
}

/* Parses the domain's file; the caller looks for differences. */
static int round_trip_spec_through_xlcfg(struct invocation *inv, const Gantry__DomainSpec *seen,
					 Gantry__DomainSpec **ret)
{
	_cleanup_free_ char *text = spec_to_xlcfg(seen);
	int rc = xlcfg_parse_existing_domain(seen->name, text, ret, &inv->err);

	if (rc == 0)
		spec_fill_defaults(*ret, NULL);
	return rc;
}

int new_domain_parse_settings(struct invocation *inv, const char *name, const char *text, const char *const *settings,
			      size_t n, Gantry__DomainSpec **ret)
{
	struct xlcfg_warnings warnings = {0};
	int rc = xlcfg_parse(name, text, strlen(text), settings, n, ret, &warnings, &inv->err);

	/* A file from Xen may have keys of its own, but these are the user's. */
	for (size_t i = 0; rc == 0 && i < warnings.n; i++) {
		const char *unknown = strstr(warnings.lines[i], "unknown key '");

		if (unknown)
			rc = err_set(&inv->err, EINVAL, "%.*s'; 'man gantry-xl.cfg' lists the keys",
				     (int)(strrchr(unknown, '\'') - unknown), unknown);
	}
	xlcfg_warnings_free(&warnings);
	return rc;
}

int cmd_apply_overrides_to_spec(struct invocation *inv, Gantry__DomainSpec *spec, const char *const *settings, size_t n)
{
	_cleanup_free_ char *text = spec_to_xlcfg(spec);
	Gantry__DomainSpec *before = NULL, *after = NULL;
	int rc = round_trip_spec_through_xlcfg(inv, spec, &before);

	if (rc == 0)
		rc = new_domain_parse_settings(inv, spec->name, text, settings, n, &after);
	if (rc == 0) {
		/* A NIC that is only connected to another network is the same NIC to the guest. */
		for (size_t i = 0; i < after->n_nics && i < spec->n_nics; i++)
			if (after->nics[i]->mac[0] == '\0')
				pb_set_string(&after->nics[i]->mac, spec->nics[i]->mac);
		spec_fill_defaults(after, NULL);
		merge_spec_edits(spec, before, after);
	}
	if (after)
		gantry__domain_spec__free_unpacked(after, NULL);
	if (before)
		gantry__domain_spec__free_unpacked(before, NULL);
	return rc;
}

static int edit_domain_config_file(struct invocation *inv, char *path, Gantry__DomainSpec *spec)
{
	Gantry__DomainSpec *before = NULL, *after = NULL;
	int rc = round_trip_spec_through_xlcfg(inv, spec, &before);

	if (rc == 0 && inv->n_args == 1) {
		/* The editor's and our signal handling would conflict. */
		ctl_client_free(inv->client);
		inv->client = NULL;
		rc = run_editor(inv, path);
	}
	if (rc == 0)
		rc = domain_file_parse(inv, path, inv->args + 1, inv->n_args - 1, &after);
	if (rc == 0)
		rc = domain_prepare_request(after, NULL, &inv->err);
	if (rc == 0)
		merge_spec_edits(spec, before, after);
	if (before)
		gantry__domain_spec__free_unpacked(before, NULL);
	if (after)
		gantry__domain_spec__free_unpacked(after, NULL);
	return rc;
}

int cmd_submit_edited_domain_spec(struct invocation *inv, const Gantry__DomainSpec *seen, Gantry__DomainSpec *wanted,
				  char **ret_text)
{
	Gantry__CmdDomainEdit body = GANTRY__CMD_DOMAIN_EDIT__INIT;
	Gantry__DomainSpec *before = NULL, *spec = pb_clone(seen);
	Gantry__CommandResult *result = NULL;
	struct ctl_client *c;
	int rc = round_trip_spec_through_xlcfg(inv, seen, &before);

	if (rc == 0) {
		merge_spec_edits(spec, before, wanted);
		gantry__domain_spec__free_unpacked(before, NULL);
		rc = invocation_get_ctl_client(inv, &c);
	}
	body.domain = seen->uuid;
	body.seen = (Gantry__DomainSpec *)seen;
	body.spec = spec;
	body.break_reserve = invocation_has_option(inv, "break-reserve");
	if (rc == 0 && !pb_equal(seen, spec)) {
		rc = ctl_propose_command(c, &body.base, &result, &inv->err);
		*ret_text = rc == 0 ? str_dup(result->text) : NULL;
	}
	if (result)
		gantry__command_result__free_unpacked(result, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

/* xl config-update DOMAIN FILE [KEY=VALUE...] */
static int update_domain_from_file(struct invocation *inv)
{
	Gantry__DomainSpec *seen = NULL, *wanted = NULL;
	_cleanup_free_ char *text = NULL;
	int rc = cmd_fetch_next_boot_spec(inv, true, &seen);

	if (rc < 0)
		return rc;
	rc = domain_file_parse(inv, inv->args[1], inv->args + 2, inv->n_args - 2, &wanted);
	if (rc == 0) {
		/* The name is changed by 'rename' only. */
		pb_set_string(&wanted->name, seen->name);
		rc = domain_prepare_request(wanted, seen, &inv->err);
	}
	if (rc == 0)
		rc = cmd_submit_edited_domain_spec(inv, seen, wanted, &text);
	if (rc == 0 && inv->format == OUTPUT_TABLE)
		printf("%s\n", text ? text : "nothing to change: the domain already matches the file");
	if (wanted)
		gantry__domain_spec__free_unpacked(wanted, NULL);
	gantry__domain_spec__free_unpacked(seen, NULL);
	return rc;
}

static int edit_domain_by_editor_or_args(struct invocation *inv)
{
	Gantry__DomainSpec *seen = NULL, *spec;
	_cleanup_free_ char *path = NULL;
	bool secrets = inv->n_args == 1 || new_domain_settings_touch_secrets(inv->args + 1, inv->n_args - 1);
	int rc = cmd_fetch_next_boot_spec(inv, secrets, &seen);

	if (rc < 0)
		return rc;
	spec = pb_clone(seen);
	rc = write_domain_config_tempfile(inv, seen, &path);
	if (rc == 0)
		rc = edit_domain_config_file(inv, path, spec);
	if (rc == 0)
		rc = propose_domain_edit(inv, seen->uuid, seen, spec);
	/* Keeps the user's text if it has an error. */
	if (rc < 0 && inv->n_args == 1 && path)
		fprintf(stderr, "clusterctl: your changes are kept in %s\n", path);
	else if (path)
		unlink(path);
	gantry__domain_spec__free_unpacked(seen, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

int cmd_edit(struct invocation *inv)
{
	return inv->n_args > 1 && !strchr(inv->args[1], '=') ? update_domain_from_file(inv)
							     : edit_domain_by_editor_or_args(inv);
}

int cmd_xenstore_set_data(struct invocation *inv)
{
	Gantry__CmdXenstoreDataSet body = GANTRY__CMD_XENSTORE_DATA_SET__INIT;

	body.remove = invocation_option(inv, "remove") != NULL;
	if (inv->n_args != (body.remove ? 2 : 3))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      body.remove ? "--remove takes a key, but no value"
						  : "the value is missing: give '' for an empty one, or --remove");
	body.domain = (char *)inv->args[0];
	body.key = (char *)inv->args[1];
	body.value = (char *)(body.remove ? "" : inv->args[2]);
	return task_run(inv, &body.base, NULL);
}

/* Sets the flag at this offset of the specification to "on" or "off". */
static int set_domain_spec_flag(struct invocation *inv, size_t offset)
{
	bool on = strcmp(inv->args[1], "on") == 0;
	Gantry__DomainSpec *seen = NULL, *spec;

	if (!on && strcmp(inv->args[1], "off") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "invalid value '%.20s': use on or off",
				      inv->args[1]);
	int rc = cmd_fetch_next_boot_spec(inv, false, &seen);
	if (rc < 0)
		return rc;
	spec = pb_clone(seen);
	*(protobuf_c_boolean *)((char *)spec + offset) = on;
	rc = propose_domain_edit(inv, seen->uuid, seen, spec);
	gantry__domain_spec__free_unpacked(seen, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

int cmd_autostart(struct invocation *inv)
{
	return set_domain_spec_flag(inv, offsetof(Gantry__DomainSpec, autostart));
}

int cmd_protect(struct invocation *inv)
{
	return set_domain_spec_flag(inv, offsetof(Gantry__DomainSpec, protected_));
}

static int print_domain_notes(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d;
	int rc = cmd_fetch_domain_state(inv, inv->args[0], &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d);
	if (rc == 0 && inv->format != OUTPUT_TABLE)
		rc = output_print_object(inv->format, json_pack("{s:s}", "notes", d->spec->notes), &inv->err);
	else if (rc == 0 && d->spec->notes[0] != '\0')
		puts(d->spec->notes);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_notes(struct invocation *inv)
{
	Gantry__DomainSpec *seen = NULL, *spec;

	if (inv->n_args == 1)
		return print_domain_notes(inv);
	int rc = cmd_fetch_next_boot_spec(inv, false, &seen);
	if (rc < 0)
		return rc;
	spec = pb_clone(seen);
	pb_set_string(&spec->notes, inv->args[1]);
	rc = spec_check(spec, &inv->err);
	if (rc == 0)
		rc = propose_domain_edit(inv, seen->uuid, seen, spec);
	gantry__domain_spec__free_unpacked(seen, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

#define BITLOCKER_WARNING                                                                                              \
	"BitLocker will then ask for its recovery key, unless you first run 'manage-bde -protectors -disable C:' in "  \
	"the guest"

int cmd_enroll_keys(struct invocation *inv)
{
	Gantry__DomainSpec *seen = NULL, *spec;
	int rc = cmd_fetch_next_boot_spec(inv, false, &seen);

	if (rc < 0)
		return rc;
	spec = pb_clone(seen);
	spec->secure_boot = true;
	spec->enroll_keys = spec->uefi_vars[0] != '\0';
	rc = spec_check(spec, &inv->err);
	if (rc == 0 && !pb_equal(spec, seen) && !inv->yes)
		rc = err_set_status(
			&inv->err, EPERM, STATUS(NEEDS_FORCE),
			"domain '%s' would boot with Secure Boot and Microsoft's keys of 2011 and 2023 from "
			"its next start on. " BITLOCKER_WARNING "; confirm with --yes",
			seen->name);
	if (rc == 0 && !pb_equal(spec, seen) && !inv->quiet)
		fprintf(stderr, "clusterctl: the keys are enrolled at the next start. " BITLOCKER_WARNING "\n");
	if (rc == 0)
		rc = propose_domain_edit(inv, seen->uuid, seen, spec);
	gantry__domain_spec__free_unpacked(seen, NULL);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

/* ---- uptime ---- */

/* Formats a duration like uptime(1) and xl: "3 days, 4:05:06". */
static char *format_uptime(uint64_t seconds)
{
	uint64_t days = seconds / 86400;
	char clock[16];

	snprintf(clock, sizeof(clock), "%u:%02u:%02u", (unsigned)(seconds / 3600 % 24), (unsigned)(seconds / 60 % 60),
		 (unsigned)(seconds % 60));
	return days ? str_printf("%" PRIu64 " day%s, %s", days, days == 1 ? "" : "s", clock) : str_dup(clock);
}

int cmd_uptime(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Name", .rows = "running domains"}, {"ID", true}, {"Uptime", true}};
	uint64_t now_ms = (uint64_t)time(NULL) * 1000;
	const Gantry__Domain *one = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_domain_state(inv, inv->n_args ? inv->args[0] : NULL, &m);

	if (rc == 0 && inv->n_args > 0)
		rc = cmd_find_domain(inv, m, &one);
	if (rc == 0) {
		struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
		for (size_t i = 0; i < m->model->n_domains; i++) {
			const Gantry__Domain *d = m->model->domains[i];
			uint64_t up =
				d->up_since_ms != 0 && now_ms > d->up_since_ms ? (now_ms - d->up_since_ms) / 1000 : 0;
			if ((one && one != d) || (!one && d->up_since_ms == 0))
				continue;
			char *const cells[] = {str_dup(d->spec->name), str_printf("%u", d->id),
					       d->up_since_ms ? format_uptime(up) : str_dup("-")};
			output_table_add_row(t, cells,
					     json_pack("{s:s, s:i, s:I}", "name", d->spec->name, "id", (int)d->id,
						       "uptime_s", (json_int_t)up));
		}
		rc = output_table_print_and_free(t, &inv->err);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
