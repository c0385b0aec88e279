/* import: imports machines of other platforms, from a file, a directory or an ESXi host. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/domains/new_domain.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/import/import_client.h"
#include "clusterctl/import/import_files.h"
#include "clusterctl/import/import_view.h"
#include "clusterctl/progress_line.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define SETTINGS_MAX 20
#define EXIT_INTERRUPTED 130 /* interrupted by Ctrl-C */

/* ---- arguments ---- */

static int parse_import_options(struct invocation *inv, const char **settings, Gantry__CmdImportStart *c)
{
	const char *networks = invocation_option(inv, "network"), *disks = invocation_option(inv, "disk"),
		   *first = invocation_option(inv, "set");

	c->name = (char *)(invocation_option(inv, "name") ?: "");
	c->pool = (char *)(invocation_option(inv, "pool") ?: "");
	c->start = invocation_option(inv, "start") != NULL;
	c->plan_only = invocation_option(inv, "dry-run") != NULL;
	if (!first && inv->n_args > 1)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"unexpected argument '%.60s': import one file or directory at a time; settings follow --set",
			inv->args[1]);
	if (networks)
		cmd_split_comma_list(networks, &c->networks, &c->n_networks);
	if (disks)
		cmd_split_comma_list(disks, &c->disks, &c->n_disks);
	if (first)
		settings[c->n_settings++] = first;
	for (size_t i = 1; i < inv->n_args && c->n_settings < SETTINGS_MAX; i++)
		settings[c->n_settings++] = inv->args[i];
	c->settings = (char **)settings;
	return 0;
}

/* A dry run also works without the cluster. */
static int fetch_cluster_state_for_import(struct invocation *inv, bool dry, Gantry__CtlModel **ret)
{
	int rc = cmd_fetch_cluster_state_subset(
		inv,
		&(struct model_needs){.kinds = NEEDS(DOMAIN) | NEEDS(VOLUME) | NEEDS(POOL) | NEEDS(HOST),
				      .host_facts = true},
		ret);

	if (rc == 0 || !dry)
		return rc;
	fprintf(stderr, "clusterctl: warning: cannot check whether the names are already in use: %s\n", inv->err.text);
	inv->err = (struct err){0};
	return 0;
}

/* ---- one machine ---- */

/* A machine without disks to copy needs no task. */
static int create_imported_domain(struct invocation *inv, const struct import_options *w, struct import_machine *m,
				  const Gantry__ImportPlan *plan)
{
	_cleanup_free_ char *done = w->start ? NULL : str_printf("%s is defined", m->spec->name);
	Gantry__CmdDomainCreate body = import_machine_command(w, m, w->start);

	if (m->n_disks == 0 || inv->no_wait)
		progress_print_import_warnings(plan);
	if (m->n_disks > 0)
		return import_run_files(inv, w->request, done);
	int rc = domain_file_check_paths_exist(inv, m->spec, &(struct domain_file_way){.start = w->start});
	return rc ?: task_run(inv, &body.base, done);
}

static void print_checksum_progress(void *data, const char *name)
{
	const struct invocation *inv = data;

	if (inv->progress == PROGRESS_TEXT || inv->progress == PROGRESS_ALL)
		fprintf(stderr, "checking %s\n", name);
}

/* *ret_name: the machine's name, if known; owner: caller. *ret_here: it was imported before */
static int import_vm_from_file(struct invocation *inv, const char *path, struct import_options *w, char **ret_name,
			       bool *ret_here)
{
	bool dry = invocation_option(inv, "dry-run") != NULL;
	Gantry__ImportPlan *plan = PB_NEW(Gantry__ImportPlan, gantry__import_plan__init);
	struct import_machine m = {.package.fd = -1};
	int rc = import_begin_files(inv, path) ?: import_machine_read(inv, path, w, &m);

	*ret_name = m.spec ? str_dup(m.spec->name) : NULL;
	*ret_here = rc == 0 && w->model && import_machine_exists(w, &m);
	if (rc == 0 && !*ret_here)
		rc = import_machine_check(inv, w, &m);
	if (rc == 0 && dry)
		rc = import_machine_verify(&m, print_checksum_progress, inv, &inv->err);
	import_machine_describe(&m, plan);
	if (dry && (m.spec || w->many))
		import_view_print_plan(inv, path, w->pool, plan,
				       !w->many	   ? NULL
				       : *ret_here ? "it already exists"
				       : rc < 0	   ? inv->err.text
						   : NULL);
	else if (rc == 0 && !*ret_here)
		rc = create_imported_domain(inv, w, &m, plan);
	for (size_t i = 0; rc == 0 && i < m.spec->n_nics; i++)
		pb_string_append(&w->macs, &w->n_macs, m.spec->nics[i]->mac);
	gantry__import_plan__free_unpacked(plan, NULL);
	import_machine_clear(&m);
	import_files_clear();
	return rc;
}

static int import_single_vm(struct invocation *inv, struct import_options *w)
{
	_cleanup_free_ char *name = NULL;
	bool here;
	int rc = import_vm_from_file(inv, inv->args[0], w, &name, &here);

	if (here)
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS),
				      "domain '%s' already exists, with these disks: start it with 'clusterctl start'",
				      name);
	return rc;
}

/* ---- a directory ---- */

/* Matches files that describe a machine; xl.conf is Xen's own configuration. */
static int is_vm_config_file(const struct dirent *entry)
{
	static const char *const ends[] = {".cfg", ".xml", ".ova", ".ovf", ".vmx", ".conf"};
	const char *dot = strrchr(entry->d_name, '.');

	for (size_t i = 0; dot && dot != entry->d_name && i < ARRAY_SIZE(ends); i++)
		if (strcmp(dot, ends[i]) == 0)
			return strcmp(entry->d_name, "xl.conf") != 0;
	return 0;
}

/* Imports each machine on its own; errors do not stop the others. Returns the status of the first one that failed. */
static int import_each_vm_file(struct invocation *inv, struct dirent *const *entries, int n, struct import_options *w)
{
	static const struct output_column columns[] = {{"Machine", false}, {"File", false}, {"Result", false}};
	bool dry = invocation_option(inv, "dry-run") != NULL, here, quiet = inv->quiet;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	int first = 0, rc = 0;

	w->many = true;
	for (int i = 0; i < n && rc != EXIT_INTERRUPTED; i++) {
		_cleanup_free_ char *path = str_printf("%s/%s", inv->args[0], entries[i]->d_name), *name = NULL;
		inv->quiet = true;
		inv->err = (struct err){0};
		rc = import_vm_from_file(inv, path, w, &name, &here);
		inv->quiet = quiet;
		if (rc == 0)
			pb_string_append(&w->taken, &w->n_taken, name);
		char *const cells[] = {str_dup(name ? name : "-"), str_dup(path),
				       str_dup(rc < 0	      ? inv->err.text
					       : rc > 0	      ? "interrupted"
					       : here	      ? "already exists"
					       : inv->no_wait ? "begun"
							      : "imported")};
		json_t *row = json_pack("{s:s?, s:s, s:s, s:b}", "name", name, "file", path, "result", cells[2], "ok",
					rc == 0);
		output_table_add_row(t, cells, row);
		if (first == 0 && rc != 0)
			first = rc < 0 ? err_exit_status(&inv->err, rc) : rc;
	}
	inv->err = (struct err){0};
	if (dry)
		output_table_free(t);
	else
		rc = output_table_print_and_free(t, &inv->err);
	return first != 0 ? first : dry ? 0 : rc;
}

static int import_vms_from_directory(struct invocation *inv, struct import_options *w)
{
	struct dirent **entries = NULL;
	int n, rc;

	if (w->name || w->n_disks > 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--name and --disk are for a single machine, but %s is a directory",
				      inv->args[0]);
	n = scandir(inv->args[0], &entries, is_vm_config_file, alphasort);
	if (n < 0)
		return err_set(&inv->err, errno, "cannot read %s: %s", inv->args[0], strerror(errno));
	rc = n > 0 ? import_each_vm_file(inv, entries, n, w)
		   : err_set_status(&inv->err, ENOENT, STATUS(BAD_DATA),
				    "%s contains no machines: no file ends in .cfg, .conf, .xml, .vmx, .ova or .ovf",
				    inv->args[0]);
	for (int i = 0; i < n; i++)
		free(entries[i]);
	free(entries);
	return rc;
}

static int import_vms_from_path_or_url(struct invocation *inv, struct import_options *w)
{
	const char *misplaced = import_find_esxi_option(inv);
	Gantry__CtlModel *model = NULL;
	struct stat st;

	if (misplaced)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "--%s is only for esxi://HOST", misplaced);
	if (import_is_from_url(inv, inv->args[0]))
		return import_run_url(inv, inv->args[0], w->request);
	int rc = fetch_cluster_state_for_import(inv, invocation_option(inv, "dry-run") != NULL, &model);
	w->model = model;
	if (rc == 0)
		rc = stat(inv->args[0], &st) == 0 && S_ISDIR(st.st_mode) ? import_vms_from_directory(inv, w)
									 : import_single_vm(inv, w);
	if (model)
		gantry__ctl_model__free_unpacked(model, NULL);
	return rc;
}

int cmd_import(struct invocation *inv)
{
	const char *settings[SETTINGS_MAX];
	Gantry__CmdImportStart request = GANTRY__CMD_IMPORT_START__INIT;
	Gantry__CmdDomainCreate domain = GANTRY__CMD_DOMAIN_CREATE__INIT;
	int rc = parse_import_options(inv, settings, &request);
	struct import_options options = import_options_of_request(&request);

	new_domain_add_labels(inv, &domain.labels, &domain.n_labels);
	request.domain = domain.n_labels ? &domain : NULL;
	if (rc == 0)
		rc = import_is_esxi_url(inv->args[0]) ? import_run_esxi(inv, &request)
						      : import_vms_from_path_or_url(inv, &options);
	pb_set_string_array(&domain.labels, &domain.n_labels, NULL, 0);
	pb_set_string_array(&options.networks, &options.n_networks, NULL, 0);
	pb_set_string_array(&options.taken, &options.n_taken, NULL, 0);
	pb_set_string_array(&options.disks, &options.n_disks, NULL, 0);
	pb_set_string_array(&options.macs, &options.n_macs, NULL, 0);
	return rc;
}
