/* create FILE: reads a domain's file and creates the domain. As with xl, 'create' also starts a stopped domain that the
 * cluster already knows. create_from_options.h has the form without a file. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/commands/domains/create_from_options.h"
#include "clusterctl/commands/domains/new_domain.h"
#include "clusterctl/ctl_client.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/next_spec.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/cloud_init_options.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/hostconf.h"
#include "lib/base/paths.h"
#include "lib/pb/pbjson.h"
#include "lib/spec/domain_finish.h"
#include "lib/spec/spec.h"

/* ---- files of this host ---- */

/* Returns the path of a disk or ISO image that is a file or device of this host, or NULL. */
static const char *find_host_local_disk(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		if (disk->pool[0] == '\0' && disk->path[0] == '/' && access(disk->path, F_OK) == 0)
			return disk->path;
	}
	return NULL;
}

/* Finds the first file that this host lacks for the domain, with the reason; returns false if nothing is missing. */
static bool find_missing_domain_file(const Gantry__DomainSpec *spec, char *buf, size_t size)
{
	const struct {
		const char *key, *path;
	} files[] = {{"kernel", spec_is_direct_kernel_boot(spec) ? spec->kernel : ""},
		     {"ramdisk", spec_is_direct_kernel_boot(spec) ? spec->ramdisk : ""},
		     {"firmware", spec->firmware},
		     {"gantry_uefi_vars", spec->uefi_vars}};

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		if (files[i].path[0] != '/' || access(files[i].path, R_OK) == 0)
			continue;
		snprintf(buf, size, "%s %s: %s", files[i].key, files[i].path, strerror(errno));
		return true;
	}
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		if (disk->pool[0] != '\0' || disk->path[0] != '/' || disk->script[0] != '\0' ||
		    access(disk->path, R_OK) == 0)
			continue;
		snprintf(buf, size, "disk %s, %s: %s", disk->vdev, disk->path, strerror(errno));
		return true;
	}
	return false;
}

/* Refuses a start that would fail, because it would leave a failed domain behind. Only files of this host can be
 * checked; the agents of other hosts check theirs. */
static int check_domain_files_exist(struct invocation *inv, const Gantry__DomainSpec *spec, const struct hostconf *conf,
				    const struct domain_file_way *way)
{
	bool is_requested = !way->host && invocation_is_on_host(inv);
	char why[ERR_TEXT_MAX / 2];

	if (!conf->name || (!is_requested && (!way->host || strcmp(way->host, conf->name) != 0)) ||
	    !find_missing_domain_file(spec, why, sizeof(why)))
		return 0;
	if (way->start)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "domain '%s': %s on this host, %s%s",
				      spec->name, why, conf->name,
				      is_requested ? "; if another host has it, select that host with --host" : "");
	if (!inv->quiet)
		fprintf(stderr,
			"clusterctl: warning: %s: %s on this host, %s: the domain can only start where it exists\n",
			spec->name, why, conf->name);
	return 0;
}

int domain_file_check_paths_exist(struct invocation *inv, const Gantry__DomainSpec *spec,
				  const struct domain_file_way *way)
{
	struct hostconf conf = {0};
	int rc = inv->remote || hostconf_read(PATH_HOST_CONFIG, &conf, NULL) < 0
			 ? 0
			 : check_domain_files_exist(inv, spec, &conf, way);

	hostconf_free(&conf);
	return rc;
}

/* Starts a domain whose disk is on this host here, as xl does, unless --host is given. *way may then borrow from conf.
 */
static void pick_this_host_if_disk_is_local(struct invocation *inv, const Gantry__DomainSpec *spec,
					    const struct hostconf *conf, struct domain_file_way *way)
{
	const char *disk = invocation_is_on_host(inv) ? find_host_local_disk(spec) : NULL;

	if (!conf->name || way->host || !disk || !way->start)
		return;
	way->host = conf->name;
	if (!inv->quiet)
		fprintf(stderr, "%s starts on this host, %s: it has %s\n", spec->name, conf->name, disk);
}

/* ---- an existing domain ---- */

static bool has_same_disk_target(const Gantry__Disk *a, const Gantry__Disk *b)
{
	return strcmp(a->pool, b->pool) == 0 && strcmp(a->volume, b->volume) == 0 && strcmp(a->path, b->path) == 0;
}

/* Two files can have the same name by mistake; the disks identify the domain. */
static bool domain_specs_match_by_disks(const Gantry__DomainSpec *a, const Gantry__DomainSpec *b)
{
	bool a_writes = false, b_writes = false;

	for (size_t i = 0; i < a->n_disks; i++)
		a_writes |= derived_is_disk_writable(a->disks[i]);
	for (size_t k = 0; k < b->n_disks; k++) {
		b_writes |= derived_is_disk_writable(b->disks[k]);
		for (size_t i = 0; i < a->n_disks; i++)
			if (derived_is_disk_writable(a->disks[i]) && derived_is_disk_writable(b->disks[k]) &&
			    has_same_disk_target(a->disks[i], b->disks[k]))
				return true;
	}
	return !a_writes || !b_writes;
}

static int check_can_redefine_domain(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain *d,
				     const Gantry__DomainSpec *spec, const struct domain_file_way *way)
{
	const char *name = d->spec->name;

	if (d->host[0] != '\0')
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS), "domain '%s' is already %s on %s", name,
				      pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state), d->host);
	if (d->goal != GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED)
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "domain '%s' is already waiting for a host: %s", name, d->reason);
	if (view_find_saved_image(m, d))
		return err_set_status(&inv->err, EEXIST, STATUS(CONSTRAINT),
				      "domain '%s' is saved: continue it with 'clusterctl restore %s', or boot it with "
				      "'clusterctl start %s --discard'",
				      name, name, name);
	if (strcmp(d->spec->uuid, spec->uuid) != 0 || !domain_specs_match_by_disks(d->spec, spec))
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "domain '%s' already exists, with %s: use another name, or undefine it first",
				      name, strcmp(d->spec->uuid, spec->uuid) != 0 ? "another uuid" : "other disks");
	for (size_t i = 0; i < way->n_labels; i++)
		if (!pb_strings_contain(d->labels, d->n_labels, way->labels[i]))
			return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
					      "domain '%s' already exists without %s: set it with 'clusterctl label'",
					      name, way->labels[i]);
	if (way->no_ha && d->ha)
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "domain '%s' already exists with HA: omit --no-ha, or undefine it first", name);
	return 0;
}

/* These are two commands, so the start is checked with the present configuration. */
static int dry_run_redefinition(struct invocation *inv, Gantry__DomainSpec *seen, Gantry__DomainSpec *spec,
				Gantry__CmdDomainStart *start)
{
	Gantry__CmdDomainEdit edit = GANTRY__CMD_DOMAIN_EDIT__INIT;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	edit.domain = seen->uuid;
	edit.seen = seen;
	edit.spec = spec;
	if (rc == 0)
		rc = ctl_dry_run_command(c, &edit.base, NULL, &inv->err);
	if (rc == 0)
		rc = ctl_dry_run_command(c, &start->base, NULL, &inv->err);
	return rc ?: domain_file_print(inv, spec);
}

/* Updates the domain from its file, keeps its UUID and addresses, and starts it. */
static int redefine_and_start_domain(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain *d,
				     Gantry__DomainSpec *spec, const struct domain_file_way *way)
{
	Gantry__CmdDomainStart body = GANTRY__CMD_DOMAIN_START__INIT;
	Gantry__DomainSpec *seen = next_spec_of_domain(d);
	_cleanup_free_ char *changed = NULL;
	int rc = domain_prepare_request(spec, seen, &inv->err);

	if (rc == 0)
		rc = check_can_redefine_domain(inv, m, d, spec, way);
	if (rc == 0)
		rc = domain_file_check_paths_exist(inv, spec, way);
	if (rc == 0 && !way->dry_run)
		rc = cmd_submit_edited_domain_spec(inv, seen, spec, &changed);
	if (rc == 0 && changed && !inv->quiet)
		fprintf(stderr, "%s\n", changed);
	body.domain = seen->uuid;
	body.host = (char *)(way->host ? way->host : "");
	body.paused = way->paused;
	body.to_cordoned = way->to_cordoned;
	body.break_reserve = way->break_reserve;
	if (rc == 0)
		rc = way->dry_run ? dry_run_redefinition(inv, seen, spec, &body) : task_run(inv, &body.base, NULL);
	gantry__domain_spec__free_unpacked(seen, NULL);
	return rc;
}

static const Gantry__Domain *find_domain_by_name(const Gantry__CtlModel *m, const char *name)
{
	for (size_t i = 0; i < m->model->n_domains; i++)
		if (strcmp(m->model->domains[i]->spec->name, name) == 0)
			return m->model->domains[i];
	return NULL;
}

/* ---- the command ---- */

/* Attaches to the console like `clusterctl console NAME`. */
static int attach_console(struct invocation *inv, const char *name)
{
	struct invocation console = *inv;
	int rc;

	console.args = &name;
	console.n_args = 1;
	rc = cmd_console_attach(&console);
	inv->client = console.client;
	inv->err = console.err;
	return rc;
}

static int create_or_redefine_domain(struct invocation *inv, Gantry__DomainSpec *spec, struct domain_file_way *way)
{
	struct hostconf conf = {0};
	Gantry__CtlModel *m = NULL;
	int rc = 0;

	if (hostconf_read(PATH_HOST_CONFIG, &conf, NULL) == 0)
		pick_this_host_if_disk_is_local(inv, spec, &conf, way);
	cmd_warn_of_missing_bridges(inv, spec);
	if (way->start)
		rc = cmd_fetch_domain_state(inv, spec->name, &m);
	if (m && find_domain_by_name(m, spec->name)) {
		gantry__ctl_model__free_unpacked(TAKE_PTR(m), NULL);
		rc = cmd_fetch_domain_with_secrets(inv, spec->name, &m);
	}
	if (m)
		cmd_warn_if_bridge_lacks_uplink(inv, m, spec);
	const Gantry__Domain *known = m ? find_domain_by_name(m, spec->name) : NULL;
	if (rc == 0 && known) {
		rc = redefine_and_start_domain(inv, m, known, spec, way);
	} else if (rc == 0) {
		rc = domain_prepare_request(spec, NULL, &inv->err);
		rc = rc < 0 ? rc : domain_file_check_paths_exist(inv, spec, way);
		rc = rc < 0 ? rc : domain_file_define_in_cluster(inv, spec, way);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	hostconf_free(&conf);
	return rc;
}

/* Needs no cluster. */
static int print_domain_file(struct invocation *inv, Gantry__DomainSpec *spec, const struct domain_file_way *way)
{
	int rc = domain_complete_and_check_spec(spec, NULL, &inv->err);

	if (rc == 0)
		rc = domain_file_check_paths_exist(inv, spec, way);
	return rc < 0 ? rc : domain_file_print(inv, spec);
}

/* xl accepts KEY=VALUE also before the file. Moves the file to the front. */
static void move_config_file_arg_first(const char **args, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const char *file = args[i];
		if (strchr(file, '='))
			continue;
		memmove(args + 1, args, i * sizeof(*args));
		args[0] = file;
		return;
	}
}

static int create_from_file(struct invocation *inv, struct domain_file_way *way, Gantry__DomainSpec **ret)
{
	const char *option = invocation_option(inv, "defconfig"), *file = option ?: inv->n_args ? inv->args[0] : NULL;
	size_t first = option ? 0 : 1;
	bool offline = invocation_option(inv, "dryrun") || (way->dry_run && invocation_is_on_host(inv) &&
							    access(PATH_HOST_CONFIG, F_OK) < 0 && errno == ENOENT);

	if (!file)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "the domain's name or file is missing: clusterctl create NAME --image URL, or "
				      "clusterctl create FILE");
	if (!option && !strpbrk(file, "/.") && strcmp(file, "-") != 0 && access(file, F_OK) < 0)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"there is no file '%.60s'; for a new domain of this name add --image, --template or --iso",
			file);
	int rc = domain_file_parse(inv, file, inv->args + first, inv->n_args - first, ret);
	rc = rc ?: cloud_init_options_apply(inv, *ret);
	if (rc < 0)
		return rc;
	return offline ? print_domain_file(inv, *ret, way) : create_or_redefine_domain(inv, *ret, way);
}

int cmd_create(struct invocation *inv)
{
	bool dry = invocation_option(inv, "dry-run") || invocation_option(inv, "dryrun");
	bool console = invocation_option(inv, "console") != NULL;
	struct domain_file_way way = {
		.host = invocation_option(inv, "host"),
		.to_cordoned = invocation_option(inv, "force") != NULL,
		.break_reserve = invocation_option(inv, "break-reserve") != NULL,
		.start = !invocation_option(inv, "no-start"),
		.paused = invocation_option(inv, "paused") != NULL,
		.no_ha = invocation_option(inv, "no-ha") != NULL,
		.dry_run = dry,
	};
	Gantry__DomainSpec *spec = NULL;

	inv->quiet = invocation_option(inv, "quiet") != NULL;
	inv->python = invocation_option(inv, "python") != NULL;
	inv->progress = inv->quiet ? PROGRESS_NONE : inv->progress;
	if (way.no_ha && invocation_option(inv, "ha"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--ha and --no-ha exclude each other");
	if ((console || way.paused) && !way.start)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--%s and --no-start exclude each other",
				      console ? "console" : "paused");
	if (console && inv->no_wait)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--console and --no-wait exclude each other");
	if (!invocation_option(inv, "defconfig"))
		move_config_file_arg_first(inv->args, inv->n_args);
	new_domain_add_labels(inv, &way.labels, &way.n_labels);
	int rc = create_find_machine_option(inv) ? create_from_options(inv, &way) : create_from_file(inv, &way, &spec);
	if (rc == 0 && console && !dry)
		rc = attach_console(inv, spec ? spec->name : inv->args[0]);
	pb_set_string_array(&way.labels, &way.n_labels, NULL, 0);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}
