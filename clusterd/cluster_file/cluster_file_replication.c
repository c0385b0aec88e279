/* The section `replication` of a domain: its asynchronous replica. An empty one ends it. */
#include "lib/cluster/async_replica.h"
#include "lib/cluster/units.h"
#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

static int read_replication_duration(struct file_reader *r, const yaml_node_t *value, const char *what, uint64_t min,
				     uint32_t *ret_s)
{
	struct err why;
	const char *text;
	uint64_t seconds;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc < 0)
		return rc;
	if (units_parse_seconds(what, text, min, ASYNC_REPLICA_S_MAX, &seconds, &why) < 0)
		return yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	*ret_s = (uint32_t)seconds;
	return 0;
}

static int read_replication_target_host(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const Gantry__Host *h;
	const char *name;
	int rc = file_read_yaml_string(r, value, &name) ?: file_resolve_yaml_host_name(r, value, name, &h);

	if (rc == 0)
		((Gantry__CmdReplicationSet *)into)->host = h->name;
	return rc;
}

static int read_replication_interval(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_replication_duration(r, value, "every", ASYNC_REPLICA_EVERY_S_MIN,
					 &((Gantry__CmdReplicationSet *)into)->every_s);
}

static int read_replication_rpo(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_replication_duration(r, value, "rpo", 0, &((Gantry__CmdReplicationSet *)into)->rpo_s);
}

const struct file_section file_replication = {
	"an asynchronous replica",
	{{"to", read_replication_target_host}, {"every", read_replication_interval}, {"rpo", read_replication_rpo}}};

static char *replica_config_to_string(const char *host, uint32_t every_s, uint32_t rpo_s)
{
	_cleanup_free_ char *every = units_format_seconds(every_s), *rpo = units_format_seconds(rpo_s);

	return str_printf("to %s every %s, RPO %s", host, every, rpo_s ? rpo : "0");
}

int file_read_yaml_replication(struct file_reader *r, const Gantry__Domain *d, const yaml_node_t *node)
{
	Gantry__CmdReplicationSet set = GANTRY__CMD_REPLICATION_SET__INIT;
	Gantry__CmdReplicationDelete end = GANTRY__CMD_REPLICATION_DELETE__INIT;
	const Gantry__AsyncReplica *was = d->replica;
	_cleanup_free_ char *from = was ? replica_config_to_string(was->host, was->every_s, was->rpo_s) : NULL,
			    *to = NULL;
	int rc = file_read_yaml_section(r, node, &file_replication, &set);
	bool wanted = *set.host || set.every_s || set.rpo_s;

	if (rc < 0 || (!wanted && !was))
		return rc;
	if (wanted && (!*set.host || !set.every_s))
		return yaml_tree_fail_at(&r->tree, node, r->err, "an asynchronous replica needs 'to' and 'every'");
	/* A failover has turned it round since the file was written. */
	if (was && strcmp(set.host, was->from) == 0)
		set.host = was->host;
	to = wanted ? replica_config_to_string(set.host, set.every_s, set.rpo_s) : NULL;
	if (from && to && strcmp(from, to) == 0)
		return 0;
	/* A plan with PLAN_REMOVE needs --yes. The model is only overruled if the line warns. */
	bool removes = was && (!wanted || strcmp(set.host, was->host) != 0);
	set.force = end.force = removes && (d->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING || d->still);
	cluster_plan_add_diff_line(r->plan,
				   !was	     ? PLAN_ADD
				   : removes ? PLAN_REMOVE
					     : PLAN_CHANGE,
				   str_printf("domain %s: asynchronous replica%s", d->spec->name,
					      set.force ? ", which may be all that is left of its disks" : ""),
				   TAKE_PTR(from), TAKE_PTR(to));
	set.domain = end.domain = d->spec->uuid;
	if (wanted)
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(REPLICATION_SET), &set);
	else
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(REPLICATION_DELETE),
					       &end);
	return 0;
}
