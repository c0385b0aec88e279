/* replication set, list, delete, promote: asynchronous replication of domains to other hosts. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/async_replica.h"
#include "lib/cluster/units.h"
#include "lib/view/async_replica_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"

#define DEFAULT_INTERVAL_S 900

static char *replica_state_to_string(const Gantry__Domain *d, uint64_t now_ms)
{
	_cleanup_free_ char *text = async_replica_view_status_text(d, now_ms);

	return str_dup(strstr(text, ": ") + 2);
}

static void add_replica_table_row(struct output_table *t, const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__AsyncReplica *c = d->replica;
	char *const cells[] = {str_dup(d->spec->name),
			       str_dup(c->from),
			       str_dup(c->host),
			       units_format_seconds(c->every_s),
			       c->rpo_s ? units_format_seconds(c->rpo_s) : str_dup("-"),
			       c->time_ms ? units_format_bytes(c->sent_bytes) : str_dup("-"),
			       replica_state_to_string(d, now_ms)};

	output_table_add_row(t, cells, async_replica_view_status_json(d, now_ms));
}

/* only: NULL for all. */
static int list_replicas(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain *only)
{
	static const struct output_column columns[] = {{"Domain", .rows = "replicated domains"},
						       {"From", false},
						       {"To", false},
						       {"Every", true},
						       {"RPO", true},
						       {"Last sent", true},
						       {"State", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < m->model->n_domains; i++)
		if (m->model->domains[i]->replica && (!only || only == m->model->domains[i]))
			add_replica_table_row(t, m->model->domains[i], (uint64_t)time(NULL) * 1000);
	return cmd_list_or_show(inv, t, &(struct show_options){.name = only ? only->spec->name : NULL});
}

static int read_duration_option(struct invocation *inv, const char *option, uint64_t min, uint32_t *ret_s)
{
	const char *text = invocation_option(inv, option);
	_cleanup_free_ char *what = str_printf("--%s", option);
	uint64_t seconds = *ret_s;
	int rc = text ? units_parse_seconds(what, text, min, ASYNC_REPLICA_S_MAX, &seconds, &inv->err) : 0;

	*ret_s = (uint32_t)seconds;
	return rc;
}

/* What the options do not name stays as it is. */
static int set_domain_replication(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdReplicationSet body = GANTRY__CMD_REPLICATION_SET__INIT;
	const char *to = invocation_option(inv, "to");
	int rc;

	if (!to && !d->replica)
		return err_set_status(
			&inv->err, EINVAL, STATUS(USAGE),
			"domain '%s' has no asynchronous replica: 'clusterctl replication set %s --to HOST' begins one",
			d->spec->name, d->spec->name);
	body.domain = d->spec->uuid;
	body.force = inv->yes;
	body.host = to ? (char *)to : d->replica->host;
	body.every_s = d->replica ? d->replica->every_s : DEFAULT_INTERVAL_S;
	body.rpo_s = d->replica ? d->replica->rpo_s : 0;
	rc = read_duration_option(inv, "every", ASYNC_REPLICA_EVERY_S_MIN, &body.every_s)
		     ?: read_duration_option(inv, "rpo", 0, &body.rpo_s);
	if (rc < 0)
		return rc;
	_cleanup_free_ char *every = units_format_seconds(body.every_s);
	_cleanup_free_ char *done =
		str_printf("%s is replicated to %s every %s while it runs%s; 'clusterctl replication list' shows how "
			   "old the replica is",
			   d->spec->name, body.host, every,
			   body.rpo_s ? "" : ", but without --rpo only an administrator can start it there");
	return task_run(inv, &body.base, done);
}

static int delete_async_replica(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdReplicationDelete body = GANTRY__CMD_REPLICATION_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("%s is no longer replicated, and its replica is deleted", d->spec->name);

	body.domain = d->spec->uuid;
	body.force = inv->yes;
	return task_run(inv, &body.base, done);
}

static int promote_replica(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdReplicationPromote body = GANTRY__CMD_REPLICATION_PROMOTE__INIT;
	_cleanup_free_ char *lost = d->replica ? async_replica_loss_text(d, 0) : str_dup("");
	_cleanup_free_ char *done =
		str_printf("the replica on %s is promoted: %s has lost %s; %s", d->replica ? d->replica->host : "",
			   d->spec->name, lost,
			   d->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED ? "it can be started there"
										     : "it starts there");

	body.domain = d->spec->uuid;
	body.force = inv->yes;
	body.undo = invocation_option(inv, "undo") != NULL;
	return task_run(inv, &body.base, body.undo ? "it has its former disks again" : done);
}

/* Runs an action on the domain that the first argument names. */
static int run_domain_replication_action(struct invocation *inv,
					 int (*action)(struct invocation *inv, const Gantry__Domain *d))
{
	const Gantry__Domain *d = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	rc = cmd_find_domain(inv, m, &d) ?: action(inv, d);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_replication_list(struct invocation *inv)
{
	const Gantry__Domain *only = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	if (inv->n_args)
		rc = cmd_find_domain(inv, m, &only);
	if (rc == 0)
		rc = list_replicas(inv, m, only);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_replication_set(struct invocation *inv)
{
	return run_domain_replication_action(inv, set_domain_replication);
}

int cmd_replication_delete(struct invocation *inv)
{
	return run_domain_replication_action(inv, delete_async_replica);
}

int cmd_replication_promote(struct invocation *inv)
{
	return run_domain_replication_action(inv, promote_replica);
}
