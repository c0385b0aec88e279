/* host list, show, delete, label; cluster status. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"
#include "lib/view/host_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

/* Domains are counted; volumes tell whether a drained host is still needed. */
static int fetch_hosts_and_domains(struct invocation *inv, Gantry__CtlModel **ret)
{
	return cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(DOMAIN) | NEEDS(VOLUME), .brief = true}, ret);
}

int cmd_host_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Host", false},	   {"ID", true},      {"State", false},
						       {"Address", false}, {"Memory", true},  {"Free", true},
						       {"CPUs", true},	   {"Domains", true}, {"Accel", false},
						       {"Role", false},	   {"Reason", false}};
	Gantry__CtlModel *m = NULL;
	int rc = fetch_hosts_and_domains(inv, &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		const Gantry__HostSoft *soft = view_find_host_status(m, h->node_id);
		char *const cells[] = {
			str_dup(h->name),
			str_printf("%u", h->node_id),
			host_view_state_with_drain_count(m, h),
			str_dup(h->address),
			units_format_bytes(h->memory_bytes),
			soft ? units_format_bytes(soft->memory_free_bytes) : str_dup("-"),
			str_printf("%u", h->cpus),
			str_printf("%zu", view_count_host_domains(m, h->name)),
			str_dup(h->accel[0] ? h->accel : "-"),
			str_dup(host_view_cluster_role_name(m, h)),
			host_view_long_state_reason(m, h),
		};
		output_table_add_row(t, cells, view_host_json(m, h, inv->whole));
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_host_show(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = fetch_hosts_and_domains(inv, &m);

	if (rc < 0)
		return rc;
	const Gantry__Host *h;
	if (inv->n_args == 0)
		inv->args[0] = m->host;
	rc = cmd_find_host(inv, m, &h);
	if (rc == 0)
		rc = output_print_object(inv->format, view_host_json(m, h, inv->whole), &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_host_delete(struct invocation *inv)
{
	Gantry__CmdHostRemove body = GANTRY__CMD_HOST_REMOVE__INIT;
	_cleanup_free_ char *done = str_printf("host %s is removed from the cluster", inv->args[0]);
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST), &m);

	if (rc < 0)
		return rc;
	const Gantry__Host *h;
	rc = cmd_find_host(inv, m, &h);
	if (rc == 0)
		body.node_id = h->node_id;
	bool was_member = rc == 0 && !h->worker;
	gantry__ctl_model__free_unpacked(m, NULL);
	if (rc < 0)
		return rc;
	body.name = (char *)inv->args[0];
	body.lost = inv->yes;
	rc = task_run(inv, &body.base, done);
	if (rc == 0 && was_member)
		cmd_advise_ca_rotation(inv, body.name);
	return rc;
}

static void print_migration_counts(const Gantry__ClusterModel *m)
{
	size_t under_way = 0, waiting = 0;

	for (size_t i = 0; i < m->n_tasks; i++) {
		const Gantry__Task *task = m->tasks[i];
		if (task->kind != GANTRY__TASK_KIND__TASK_KIND_MIGRATE ||
		    task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			continue;
		under_way += task->stage != GANTRY__MIGRATION_STAGE__STAGE_NONE;
		waiting += task->stage == GANTRY__MIGRATION_STAGE__STAGE_NONE;
	}
	printf("Migrations   %zu running, %zu waiting\n", under_way, waiting);
}

/* Prints the settings that differ from their defaults. */
static void print_nondefault_settings(const Gantry__ClusterModel *m)
{
	static const Gantry__ClusterModel unset = GANTRY__CLUSTER_MODEL__INIT;
	size_t n = 0;

	for (Gantry__SettingKey key = 1; settings_key_name(key); key++) {
		_cleanup_free_ char *value = settings_current_value_string(m, key),
				    *usual = settings_current_value_string(&unset, key);

		if (strcmp(value, usual) != 0)
			printf("%s%s=%s", n++ ? " " : "Settings     ", settings_key_name(key), value);
	}
	if (n)
		putchar('\n');
}

static void print_cluster_summary(struct invocation *inv, const Gantry__CtlStatus *s)
{
	_cleanup_free_ char *disarmed = NULL;
	Gantry__CtlModel *m = NULL;

	if (!s->cluster_name[0] || cmd_fetch_objects(inv, NEEDS(TASK), &m) < 0)
		return;
	disarmed = cmd_format_ha_disarmed_notice(m->model);
	if (disarmed)
		printf("%s\n", disarmed);
	print_migration_counts(m->model);
	print_nondefault_settings(m->model);
	gantry__ctl_model__free_unpacked(m, NULL);
}

static void print_cluster_status(struct invocation *inv, const Gantry__CtlStatus *s)
{
	if (s->cluster_name[0] != '\0')
		printf("Cluster      %s (%s)\n", s->cluster_name, s->cluster_uuid);
	else
		printf("Cluster      none: create one with 'clusterctl cluster init NAME', or join one with "
		       "'clusterctl cluster join ADDRESS'\n");
	printf("Host         %s, clusterd %s, agent %s\n", s->host, s->version,
	       s->agent_connected ? "connected" : "not connected");
	if (s->worker)
		printf("Role         worker, follows %s\n", s->follows[0] ? s->follows : "no member");
	printf("Quorum       %s: %u votes, %u needed\n", s->quorate ? "yes" : "NO", s->votes, s->quorum);
	if (s->guests_end && s->guests_end_ms)
		printf("             without quorum the HA domains of %s are stopped in %u s\n", s->host,
		       (unsigned)((s->guests_end_ms + 999) / 1000));
	else if (s->guests_end)
		printf("             without quorum the HA domains of %s were stopped\n", s->host);
	printf("Log          %s; epoch %" PRIu64 ", committed %" PRIu64 ", applied %" PRIu64 "\n", s->log_state,
	       s->epoch, s->commit_index, s->applied_index);
	if (s->workers)
		printf("Workers      %u of %u online; 'clusterctl host list' shows them\n", s->workers_online,
		       s->workers);
	if (s->held_back[0])
		printf("Release      %s: %s; newer features are off until all hosts support them\n", s->release,
		       s->held_back);
	print_cluster_summary(inv, s);
	putchar('\n');
}

static void add_cluster_member_row(struct output_table *t, const Gantry__MemberInfo *m)
{
	char *const cells[] = {
		str_dup(m->name),
		str_printf("%u", m->node_id),
		str_dup(m->address),
		str_dup(m->member ? "yes" : "NO"),
		str_dup(m->synced ? "yes" : "no"),
		str_dup(m->voter ? "yes" : "no"),
		str_dup(m->leader ? "leader" : ""),
	};

	output_table_add_row(t, cells, json_null());
}

int cmd_cluster_status(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Host", false},	  {"ID", true},	     {"Address", false},
						       {"Member", false}, {"Synced", false}, {"Votes", false},
						       {"Role", false}};
	Gantry__CtlStatus *s = NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0)
		rc = cmd_query_cluster_status(c, &s, &inv->err);
	if (rc < 0)
		return rc;
	if (inv->format == OUTPUT_TABLE) {
		struct output_table *t = output_table_new(OUTPUT_TABLE, columns, ARRAY_SIZE(columns));
		print_cluster_status(inv, s);
		for (size_t i = 0; i < s->n_members; i++)
			add_cluster_member_row(t, s->members[i]);
		rc = output_table_print_and_free(t, &inv->err);
	} else if (inv->format == OUTPUT_NAME) {
		puts(s->cluster_name);
	} else {
		rc = output_print_object(inv->format, pbjson_from_message(&s->base, true), &inv->err);
	}
	gantry__ctl_status__free_unpacked(s, NULL);
	return rc;
}
