#include "clusterctl/commands/cluster/cluster_state.h"

#include <errno.h>

#include "clusterctl/cmd.h"
#include "clusterd/core/manager/explain.h"
#include "clusterd/core/model/model.h"
#include "lib/base/buf.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

/* Checks for fields that every cluster has: the file may have been edited. */
static bool is_cluster_state_dump_complete(const Gantry__ClusterModel *m)
{
	bool whole = m->n_hosts > 0 && m->n_hosts <= LIMIT_HOSTS;

	for (size_t i = 0; whole && i < m->n_domains; i++)
		whole = m->domains[i]->spec != NULL;
	for (size_t i = 0; whole && i < m->n_snapshots; i++)
		whole = m->snapshots[i]->spec != NULL;
	return whole;
}

static int read_cluster_state_dump(const char *path, Gantry__CtlModel **ret, struct err *err)
{
	ProtobufCMessage *message = NULL;
	struct err why = {0};
	struct buf text = {0};
	json_error_t where;
	json_t *json;
	int rc = cmd_read_file(path, LIMIT_CLUSTER_STATE_BYTES, &text, err);

	if (rc < 0) {
		buf_free(&text);
		return rc;
	}
	json = json_loadb((const char *)text.data, text.len, JSON_REJECT_DUPLICATES, &where);
	buf_free(&text);
	if (!json)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s:%d:%d: not valid JSON: %.200s", path,
				      where.line, where.column, where.text);
	rc = pbjson_to_message(json, &gantry__ctl_model__descriptor, &message, &why);
	json_decref(json);
	if (rc < 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s: not the state of a cluster: %s", path,
				      why.text);
	*ret = (Gantry__CtlModel *)message;
	if ((*ret)->model && is_cluster_state_dump_complete((*ret)->model))
		return 0;
	gantry__ctl_model__free_unpacked(*ret, NULL);
	return err_set_status(err, EINVAL, STATUS(BAD_DATA),
			      "%s: there is no cluster in it; 'clusterctl cluster export --state' "
			      "writes one",
			      path);
}

int cluster_state_simulate_placement(const char *path, const Gantry__CtlPlanRequest *request, Gantry__CtlPlanned **ret,
				     struct err *err)
{
	Gantry__CtlModel *saved = NULL;
	struct buf packed = {0};
	struct model m;
	int rc = read_cluster_state_dump(path, &saved, err);

	if (rc < 0)
		return rc;
	model_init(&m);
	pb_pack(saved->model, &packed);
	rc = model_load_snapshot(&m, packed.data, packed.len, err);
	if (rc == 0) {
		const struct explain_by by = {.loads = {(const Gantry__HostSoft *const *)saved->soft, saved->n_soft},
					      .wall_ms = saved->saved_ms};
		rc = explain_placement_query(&m, &by, request, ret, err);
	}
	model_free(&m);
	buf_free(&packed);
	gantry__ctl_model__free_unpacked(saved, NULL);
	return rc;
}

int cluster_state_fetch(struct invocation *inv, Gantry__CtlModel **ret)
{
	const struct model_needs needs = {.kinds = NEEDS(HOST) | NEEDS(POOL) | NEEDS(TASK) | NEEDS(DOMAIN) |
						   NEEDS(IMAGE) | NEEDS(SNAPSHOT) | NEEDS(VOLUME),
					  .host_facts = true};
	int rc = cmd_fetch_cluster_state_subset(inv, &needs, ret);

	if (rc == 0)
		(*ret)->saved_ms = clock_wall_ms();
	return rc;
}
