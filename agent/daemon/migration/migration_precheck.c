#include "agent/daemon/migration/migration_precheck.h"

#include <errno.h>

#include "agent/daemon/migration/migration_facts.h"
#include "lib/cluster/guest/migration_verdict.h"
#include "lib/pb/pb.h"

#define COLLECT_MS 20000 /* a file system or QEMU may not answer */

int migration_precheck_collect(struct migration_precheck *p, struct host *h, const Gantry__MigrationGoal *goal,
			       const Gantry__MigrationChecked **ret, struct err *err)
{
	/* Another cluster has other networks, and gets copies of the disks. */
	if (goal->task->remote) {
		*ret = NULL;
		return 0;
	}
	if (!p->facts) {
		p->facts = migration_facts_new(h, goal);
		p->began_ms = host_now_ms(h);
	}
	if (migration_facts_get(p->facts)) {
		*ret = migration_facts_get(p->facts);
		return 0;
	}
	if (host_now_ms(h) - p->began_ms < COLLECT_MS)
		return -EAGAIN;
	return err_set(err, ETIMEDOUT, "QEMU or the file system of one of the domain's files has not answered for %d s",
		       COLLECT_MS / 1000);
}

int migration_precheck_judge(struct migration_precheck *p, struct host *h, const Gantry__MigrationGoal *goal,
			     const Gantry__MigrationChecked *source, struct err *err)
{
	const Gantry__MigrationOptions *options = goal->task->options;
	const Gantry__MigrationChecked *own = NULL;
	struct migration_findings findings = {.failed_only = true};
	struct buf text = {0};
	int rc = source && !p->passed ? migration_precheck_collect(p, h, goal, &own, err) : 0;

	if (rc < 0 || !own)
		return rc;
	migration_check_agent_probes(goal->spec, goal->peer_host, source, h->conf.name, own,
				     options && options->to_cordoned, &findings);
	p->passed = migration_check_result(&findings, goal->spec->name, h->conf.name, &text) == STATUS(OK);
	rc = p->passed ? 0 : err_set(err, EPERM, "%s", buf_str(&text));
	buf_free(&text);
	return rc;
}

void migration_precheck_end(struct migration_precheck *p)
{
	p->facts = migration_facts_free(p->facts);
}
