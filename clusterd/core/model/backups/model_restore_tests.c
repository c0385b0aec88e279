/* Restore tests, which verify that objectives are met. The leader begins a restore test (RESTORE_TEST_BEGIN), and its
 * host asks the repository for the backup and restores it (BACKUP_RESTORE with restore_test_of). Then the leader waits
 * until the new domain is ready, records the result (RESTORE_TEST_END) and deletes that domain (RESTORE_TEST_DROP).
 * Each step follows from the model, so another leader continues. */
#include "lib/cluster/objective.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"

const Gantry__Domain *model_restore_test_source_domain(const struct model *m)
{
	for (size_t i = 0; i < m->state->n_domains; i++)
		if (m->state->domains[i]->restore_test && m->state->domains[i]->restore_test->begun_ms)
			return m->state->domains[i];
	return NULL;
}

const Gantry__Domain *model_restore_test_temp_domain(const struct model *m)
{
	for (size_t i = 0; i < m->state->n_domains; i++)
		if (*m->state->domains[i]->restore_test_of)
			return m->state->domains[i];
	return NULL;
}

int model__restore_test_begin(struct model_apply *a, const Gantry__CmdRestoreTestBegin *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);

	if (!d || !objective_newest_backup(d) || model_restore_test_source_domain(a->m) ||
	    model_restore_test_temp_domain(a->m))
		return model__refuse(a, STATUS(RETRY), "another backup is being tested, or there is none any more");
	if (!d->restore_test)
		d->restore_test = PB_NEW(Gantry__RestoreTest, gantry__restore_test__init);
	d->restore_test->planned_ms = c->planned_ms;
	d->restore_test->begun_ms = a->cmd->time_ms;
	model__log_event(a, INFO, "domain", d->spec->name, "restore-test-begun",
			 "the last backup of %s is being tested: it is restored without a network, and deleted again",
			 d->spec->name);
	return 0;
}

const Gantry__Host *model_choose_restore_test_host(const struct model *m, const Gantry__DomainSpec *spec)
{
	const Gantry__Host *idle = NULL;
	uint64_t most = 0, memory;
	uint32_t vcpus;
	char why[256];

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (placement_cordon_reason(h, why, sizeof(why)) ||
		    placement_domain_blocker(m, h, spec, why, sizeof(why)))
			continue;
		placement_remaining_capacity(m, h, spec->huge_pages, &memory, &vcpus);
		/* Hosts with KVM come first. */
		memory = host_qemu_emulates_unasked(h, spec) ? memory : memory | UINT64_C(1) << 63;
		if (!idle || memory > most) {
			idle = h;
			most = memory;
		}
	}
	return idle;
}

int model__restore_test_check(struct model_apply *a, const Gantry__CmdBackupRestore *c)
{
	const Gantry__Domain *d = model_restore_test_source_domain(a->m);

	if (!a->cmd->epoch)
		return model__refuse(a, STATUS(PERMISSION), "only the cluster tests backups");
	if (!d || !model_str_equal(d->spec->uuid, c->restore_test_of) || model_restore_test_temp_domain(a->m))
		return model__refuse(a, STATUS(RETRY), "this restore test is out of date");
	if (!c->spec->isolated)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s' tests a backup, and may reach no network",
				     c->spec->name);
	return 0;
}

int model__restore_test_end(struct model_apply *a, const Gantry__CmdRestoreTestEnd *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	const Gantry__Domain *restored = model_restore_test_temp_domain(a->m);
	Gantry__RestoreTest *p = d ? d->restore_test : NULL;

	if (!p || !p->begun_ms || p->begun_ms != c->begun_ms ||
	    (!*c->reason && (!restored || !model_str_equal(restored->restore_test_of, c->uuid) || !restored->ready)))
		return model__refuse(a, STATUS(RETRY), "this restore test is out of date");
	if (c->again) {
		p->planned_ms = 0;
		model__log_event(a, INFO, "domain", d->spec->name, "restore-test-stopped",
				 "the restore test of %s was stopped: %s", d->spec->name, c->reason);
	} else {
		p->tried_ms = a->cmd->time_ms;
		pb_set_string(&p->reason, c->reason);
		if (*c->reason) {
			model__log_event(a, ERROR, "domain", d->spec->name, "restore-test-failed",
					 "the last backup of %s was tested, and could not be restored: %s",
					 d->spec->name, c->reason);
		} else {
			p->good_ms = a->cmd->time_ms;
			p->took_ms = restored->ready_ms > p->begun_ms ? restored->ready_ms - p->begun_ms : 0;
			model__log_event(a, INFO, "domain", d->spec->name, "restore-test-done",
					 "the last backup of %s was tested: it was ready after %llu s", d->spec->name,
					 (unsigned long long)p->took_ms / 1000);
		}
	}
	p->begun_ms = 0;
	return 0;
}

/* Returns the restore that still creates the domain's volumes, or NULL. */
static Gantry__Task *find_restore_task(const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->state->n_tasks; i++) {
		Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(BACKUP_RESTORE) && task->state == TASK(RUNNING) &&
		    model_str_equal(task->clones[0]->uuid, d->spec->uuid) &&
		    task->clones[0]->state == GANTRY__CLONE_STATE__CLONE_STATE_MAKING)
			return task;
	}
	return NULL;
}

int model__restore_test_drop(struct model_apply *a, const Gantry__CmdRestoreTestDrop *c)
{
	const Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	const Gantry__Task *task = d ? model_domain_task(a->m, d) : NULL;

	if (!d || model_str_empty(d->restore_test_of))
		return model__refuse(a, STATUS(RETRY), "no domain '%s' that only tests a backup", c->uuid);
	if (*d->host || model_domain_needs_placement(d))
		return model__domain_goal(a, &(const Gantry__CmdDomainGoal){.domain = d->spec->uuid,
									    .goal = GOAL(STOPPED),
									    .how = (char *)"destroy"});
	if (task)
		return model__refuse_domain_busy(a, d, task);
	/* Then it removes the domain itself. */
	if (find_restore_task(a->m, d))
		return model__clone_cancel(a, find_restore_task(a->m, d));
	model__unregister_domain_snapshots(a, d);
	model__discard_domain_saved_state(a, d);
	model__delete_domain_and_volumes(a, d);
	return 0;
}
