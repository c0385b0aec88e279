/* snapshot create, list, revert, delete. */
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pbjson.h"

int cmd_snapshot_create(struct invocation *inv)
{
	Gantry__CmdSnapshotCreate body = GANTRY__CMD_SNAPSHOT_CREATE__INIT;

	body.domain = (char *)inv->args[0];
	body.name = (char *)inv->args[1];
	body.memory = invocation_option(inv, "memory") != NULL;
	return task_run(inv, &body.base, NULL);
}

int cmd_snapshot_revert(struct invocation *inv)
{
	Gantry__CmdSnapshotRevert body = GANTRY__CMD_SNAPSHOT_REVERT__INIT;

	body.domain = (char *)inv->args[0];
	body.name = (char *)inv->args[1];
	body.break_reserve = invocation_option(inv, "break-reserve") != NULL;
	body.force = invocation_option(inv, "force") != NULL;
	if (invocation_option(inv, "host"))
		body.host = (char *)invocation_option(inv, "host");
	return task_run(inv, &body.base, NULL);
}

int cmd_snapshot_delete(struct invocation *inv)
{
	Gantry__CmdSnapshotDelete body = GANTRY__CMD_SNAPSHOT_DELETE__INIT;

	body.domain = (char *)inv->args[0];
	body.name = (char *)inv->args[1];
	return task_run(inv, &body.base, NULL);
}

/* Omits the domain's configuration at that time, which is long and may contain a password. */
static json_t *snapshot_to_json(const Gantry__Snapshot *s, const char *domain)
{
	json_t *json = pbjson_from_message(&s->base, true);

	json_object_del(json, "spec");
	json_object_set_new(json, "domain", json_string(domain));
	return json;
}

int cmd_snapshot_list(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Snapshot", .rows = "snapshots"}, {"Domain", false}, {"Of", false}, {"State", false}, {"Made", false}};
	const Gantry__Domain *only = NULL;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_cluster_state_subset(inv,
						&(struct model_needs){.kinds = NEEDS(DOMAIN) | NEEDS(SNAPSHOT),
								      .domains = inv->args,
								      .n_domains = inv->n_args > 0,
								      .brief = true},
						&m);

	if (rc == 0 && inv->n_args > 0)
		rc = cmd_find_domain(inv, m, &only);
	if (rc < 0) {
		gantry__ctl_model__free_unpacked(m, NULL);
		return rc;
	}
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_snapshots; i++) {
		const Gantry__Snapshot *s = m->model->snapshots[i];
		const Gantry__Domain *d = view_find_domain(m, s->domain_uuid);
		if (!d || (only && d != only))
			continue;
		char *const cells[] = {
			str_dup(s->name),
			str_dup(d->spec->name),
			str_dup(s->image[0] != '\0' ? "disks, memory" : "disks"),
			str_dup(pbjson_enum_to_string(&gantry__snapshot_state__descriptor, s->state)),
			cmd_format_time(s->created_ms),
		};
		output_table_add_row(t, cells, snapshot_to_json(s, d->spec->name));
	}
	rc = cmd_list_or_show(inv, t, NULL);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
