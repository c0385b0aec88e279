/* migrate: migrates a domain to another host. */
#include "clusterctl/commands/migration/cmd_migrate.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/migration/migrate_options.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/cluster_link.h"
#include "lib/pb/pb.h"

/* Accepts xl's options, so that old scripts work; options with a different meaning are an error. */
static int parse_xl_migrate_options(struct invocation *inv)
{
	if (invocation_option(inv, "config"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "-C is not supported: the cluster already has the domain's configuration; change "
				      "it before or after the migration");
	if (invocation_option(inv, "ssh") && inv->progress != PROGRESS_NONE)
		fprintf(stderr, "clusterctl: warning: -s is ignored: the agents use their own TLS connection\n");
	if (invocation_option(inv, "debug") && inv->progress == PROGRESS_TEXT)
		inv->progress = PROGRESS_ALL;
	return 0;
}

static int run_migration_task(struct invocation *inv, const char *domain, const char *host,
			      Gantry__MigrationOptions *options)
{
	Gantry__CmdMigrateStart body = GANTRY__CMD_MIGRATE_START__INIT;

	body.domain = (char *)domain;
	body.destination = (char *)host;
	body.options = options;
	return task_run(inv, &body.base, NULL);
}

static int migrate_with_disks(struct invocation *inv, const char *domain, const char *host,
			      Gantry__MigrationOptions *options, const char *storage)
{
	enum disks_move way = DISKS_DURING;
	int rc = migrate_choose_disk_method(inv, storage, &way);

	if (way == DISKS_DURING)
		options->storage = (char *)storage;
	if (rc == 0 && way == DISKS_BEFORE)
		rc = migrate_move_disks(inv, storage);
	if (rc == 0)
		rc = run_migration_task(inv, domain, host, options);
	return rc == 0 && way == DISKS_AFTER ? migrate_move_disks(inv, storage) : rc;
}

/* The other cluster knows its hosts, pools and networks. */
static int migrate_to_peer_cluster(struct invocation *inv, const Gantry__MigrationOptions *read)
{
	const char *host = inv->n_args > 1 ? inv->args[1] : "";
	Gantry__MigrationOptions *o;
	int rc;

	if (!*invocation_option(inv, "to-cluster") || invocation_option(inv, "cold"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--to-cluster needs the name of a peer, and a running domain");
	o = pb_clone(read);
	pb_set_string(&o->cluster, invocation_option(inv, "to-cluster"));
	o->without_firewall = invocation_option(inv, "without-firewall") != NULL;
	if (invocation_option(inv, "storage"))
		cmd_split_comma_list(invocation_option(inv, "storage"), &o->pools, &o->n_pools);
	if (invocation_option(inv, "network"))
		cmd_split_comma_list(invocation_option(inv, "network"), &o->networks, &o->n_networks);
	if (invocation_option(inv, "iso"))
		cmd_split_comma_list(invocation_option(inv, "iso"), &o->isos, &o->n_isos);
	rc = invocation_option(inv, "dry-run") ? migrate_precheck_and_print(inv, inv->args[0], host, o)
					       : run_migration_task(inv, inv->args[0], host, o);
	gantry__migration_options__free_unpacked(o, NULL);
	return rc;
}

/* xl's users name hosts as ssh does, by address or with a domain. Owner of *ret: caller. */
static int resolve_migration_target_host(struct invocation *inv, const char *text, char **ret)
{
	size_t first = strcspn(text, ".");
	Gantry__CtlModel *m = NULL;
	const Gantry__Host *found = NULL;

	*ret = str_dup(text);
	if (!strpbrk(text, ".:"))
		return 0;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST), &m);
	if (rc < 0)
		return rc;
	for (size_t i = 0; !view_find_host(m, text) && i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		if (cluster_link_find_address(h, text) >= 0 ||
		    (strlen(h->name) == first && strncasecmp(h->name, text, first) == 0))
			found = h;
	}
	if (found) {
		free(*ret);
		*ret = str_dup(found->name);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return 0;
}

int cmd_migrate(struct invocation *inv)
{
	const char *domain = inv->args[0], *storage = invocation_option(inv, "storage");
	_cleanup_free_ char *host = NULL;
	Gantry__MigrationOptions options;
	int rc = migrate_options_read(inv, &options, &inv->err);

	if (rc == 0)
		rc = parse_xl_migrate_options(inv);
	if (rc == 0 && invocation_option(inv, "to-cluster"))
		return migrate_to_peer_cluster(inv, &options);
	if (rc == 0 && (invocation_option(inv, "network") || invocation_option(inv, "iso") ||
			invocation_option(inv, "without-firewall")))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--network, --iso and --without-firewall are only for --to-cluster");
	if (rc == 0)
		rc = resolve_migration_target_host(inv, inv->n_args > 1 ? inv->args[1] : "", &host);
	if (rc < 0)
		return rc;
	if (storage && (invocation_option(inv, "dry-run") || invocation_option(inv, "cold")))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--storage is only for the migration of a running domain");
	if (invocation_option(inv, "dry-run"))
		return migrate_precheck_and_print(inv, domain, host, &options);
	if (invocation_option(inv, "cold"))
		return migrate_stopped_domain(inv, domain, host, &options);
	return storage ? migrate_with_disks(inv, domain, host, &options, storage)
		       : run_migration_task(inv, domain, host, &options);
}
