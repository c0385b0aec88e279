#include "agent/daemon/host/pool_task.h"

#include <errno.h>
#include <stdlib.h>

#include "agent/daemon/host/agent_state.h"
#include "lib/base/buf.h"
#include "storage/storage_async.h"

static void on_pool_probed(void *data, const Gantry__PoolReport *report)
{
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	message.body_case = GANTRY__AGENT_MESSAGE__BODY_POOL_CHECKED;
	message.pool_checked = (Gantry__PoolReport *)report;
	client_send_check_result(data, &message);
	free(data);
}

int pool_task_probe_pool(struct client *c, const Gantry__PoolCheck *check, struct err *err)
{
	struct check *q;
	int rc = 0;

	if (!check->pool || check->pool->name[0] == '\0')
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "a pool needs a name");
	if (c->checks[CHECK_POOL])
		return err_set(err, EBUSY, "this connection is checking a pool already");
	q = mem_alloc(sizeof(*q));
	if (check->facts)
		rc = storage_pool_inspect(c->host->storage, check->pool->name, on_pool_probed, q, err);
	else
		storage_pool_probe(c->host->storage, check, on_pool_probed, q);
	if (rc < 0)
		free(q);
	else
		client_register_pending_check(c, q, CHECK_POOL);
	return rc;
}
