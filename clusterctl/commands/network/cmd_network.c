/* net create, list, show, delete: the cluster's networks. */
#include <errno.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

int cmd_net_create(struct invocation *inv)
{
	Gantry__CmdNetworkCreate body = GANTRY__CMD_NETWORK_CREATE__INIT;
	_cleanup_free_ char *done =
		str_printf("network %s is created; domains use it with 'create --network %s', or 'bridge=%s' in a vif",
			   inv->args[0], inv->args[0], inv->args[0]);
	Gantry__Network *network = PB_NEW(Gantry__Network, gantry__network__init);
	int rc = network_kind_parse(inv->args[1], network, &inv->err);

	pb_set_string(&network->name, inv->args[0]);
	body.network = network;
	if (rc == 0)
		rc = task_run(inv, &body.base, done);
	gantry__network__free_unpacked(network, NULL);
	return rc;
}

int cmd_net_delete(struct invocation *inv)
{
	Gantry__CmdNetworkDelete body = GANTRY__CMD_NETWORK_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("network %s is deleted", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

/* Returns the network's state on the hosts. Owner: caller. */
static char *network_status_to_string(const Gantry__CtlModel *m, const Gantry__Network *n)
{
	struct buf problems = {0};
	size_t ok = 0;
	char *text;

	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		const char *fault = view_find_network_fault(m, h, n);

		ok += fault && !*fault;
		if (fault && *fault)
			buf_printf(&problems, "%s%s: %s", problems.len ? "; " : "", h->name, fault);
	}
	text = problems.len ? str_dup(buf_str(&problems))
	       : ok	    ? str_printf("ok on %zu host%s", ok, ok == 1 ? "" : "s")
			    : str_dup("not reported yet");
	buf_free(&problems);
	return text;
}

int cmd_net_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Network", .rows = "networks"},
						       {"Kind", false},
						       {"Gateway", false},
						       {"Domains", true},
						       {"Condition", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_networks; i++) {
		const Gantry__Network *n = m->model->networks[i];
		json_t *json = view_network_json(m, n, inv->whole);
		char *const cells[] = {
			str_dup(n->name),
			network_kind_to_string(n),
			str_dup(n->gateway[0] != '\0' ? n->gateway : "-"),
			str_printf("%zu", json_array_size(json_object_get(json, "members"))),
			network_status_to_string(m, n),
		};
		output_table_add_row(t, cells, json);
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static const Gantry__Network *find_network(struct invocation *inv, const Gantry__CtlModel *m)
{
	const Gantry__Network *n = view_find_network(m, inv->args[0]);

	if (!n)
		err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no network '%.60s'; see 'clusterctl net list'",
			       inv->args[0]);
	return n;
}

int cmd_net_show(struct invocation *inv)
{
	const Gantry__Network *n;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	n = find_network(inv, m);
	rc = -ENOENT;
	if (n)
		rc = output_print_object(inv->format, view_network_json(m, n, inv->whole), &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
