/* pool check: asks all hosts about their access to a pool. */
#include <errno.h>
#include <string.h>

#include "lib/view/pool_compare.h"
#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

struct reply {
	Gantry__CtlMessage *message;
	struct err err;
};

static void query_pool_on_host(struct ctl_client *c, const Gantry__Pool *pool, const char *host, struct reply *ret,
			       struct pool_reply *result)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__PoolCheck body = GANTRY__POOL_CHECK__INIT;
	int rc;

	body.pool = (Gantry__Pool *)pool;
	body.host = (char *)host;
	body.facts = true;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_POOL_CHECK;
	request.pool_check = &body;
	rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_POOL_CHECKED, &ret->message, &ret->err);
	*result = (struct pool_reply){
		.host = host, .report = rc == 0 ? ret->message->pool_checked : NULL, .no_reply = ret->err.text};
}

static int check_pool_on_all_hosts(struct invocation *inv, const Gantry__ClusterModel *s, const Gantry__Pool *pool)
{
	struct reply *replies = mem_alloc((s->n_hosts + 1) * sizeof(*replies));
	struct pool_reply *result = mem_alloc((s->n_hosts + 1) * sizeof(*result));
	struct findings found = {0};
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);
	size_t n = 0;

	for (size_t i = 0; rc == 0 && i < s->n_hosts; i++) {
		if (s->hosts[i]->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			continue;
		query_pool_on_host(c, pool, s->hosts[i]->name, &replies[n], &result[n]);
		n++;
	}
	if (rc == 0) {
		pool_check_across_hosts(s, pool, result, n, &found);
		rc = cmd_print_health_report(inv, &found);
	}
	if (rc == 0 && found.n > 0)
		rc = STATUS(FAILED);
	findings_free_health_report(&found);
	for (size_t i = 0; i < n; i++)
		if (replies[i].message)
			gantry__ctl_message__free_unpacked(replies[i].message, NULL);
	free(replies);
	free(result);
	return rc;
}

int cmd_pool_check(struct invocation *inv)
{
	const Gantry__Pool *pool;
	Gantry__CtlModel *m = NULL;
	struct ctl_client *c;
	int rc = cmd_client_with_pool_timeout(inv, &c);

	if (rc == 0)
		rc = cmd_fetch_objects(inv, NEEDS(HOST) | NEEDS(POOL) | NEEDS(VOLUME) | NEEDS(DOMAIN), &m);
	if (rc < 0)
		return rc;
	pool = view_find_pool(m, inv->args[0]);
	rc = pool ? check_pool_on_all_hosts(inv, m->model, pool)
		  : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'",
				   inv->args[0]);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
