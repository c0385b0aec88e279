/* Adding a pool. As with 'clusterctl pool add', this host's agent first tries the storage: it must answer, and must not
 * belong to another cluster. */
#include <errno.h>

#include "api/httpd/exchange_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

int exchange__ask_pool(struct exchange *x, struct err *err)
{
	const Gantry__Pool *pool;
	int rc = route_message(&x->match, x->body, &x->next, err);

	if (rc < 0)
		return rc;
	pool = x->next->propose->command->pool_add->pool;
	if (!pool)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "the body needs a 'pool' with 'name', 'type' and 'target'");
	x->answer_ms = LIMIT_POOL_CHECK_MS;
	x->question = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->question->body_case = GANTRY__CTL_MESSAGE__BODY_POOL_CHECK;
	x->question->pool_check = PB_NEW(Gantry__PoolCheck, gantry__pool_check__init);
	x->question->pool_check->pool = pb_clone(pool);
	return 0;
}

void exchange__on_pool_checked(struct exchange *x, const Gantry__PoolReport *report)
{
	Gantry__Pool *pool = x->next->propose->command->pool_add->pool;

	if (!report->ok) {
		_cleanup_free_ char *text = str_printf("%s; the pool is not added", report->reason);

		exchange__answer_problem(x, report->facts ? STATUS(EXISTS) : STATUS(CONSTRAINT), false, text);
		return;
	}
	pb_set_string(&pool->wwid, report->wwid);
	pb_set_string(&pool->mark, report->mark);
	exchange__send_next(x);
}
