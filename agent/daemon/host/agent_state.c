#include "agent/daemon/host/agent_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "agent/daemon/domain/exit_record.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "hypervisor/qemu/qemu_args.h"

static void on_reconcile_wakeup(uv_idle_t *idle)
{
	struct agent *a = idle->data;

	uv_idle_stop(idle);
	a->pass(a);
}

static void schedule_reconcile(struct host *h)
{
	struct agent *a = agent_containing_host(h);

	a->woken = true;
	if (!a->stopping)
		uv_idle_start(&a->wake, on_reconcile_wakeup);
}

void agent_set_reconcile_cb(struct agent *a, void (*pass)(struct agent *a))
{
	a->pass = pass;
	a->host.wake = schedule_reconcile;
	uv_idle_init(a->host.loop, &a->wake);
	a->wake.data = a;
}

void agent_link_goals_to_domains(struct agent *a)
{
	struct domain *d;
	struct err err;

	a->goals_short = false;
	for (size_t i = 0; i < a->host.goals->n_domains; i++) {
		const Gantry__DomainSpec *spec = a->host.goals->domains[i]->spec;
		if (host_find_or_add_domain(&a->host, spec->uuid, spec->name, &d, &err) < 0) {
			log_error("%s", err.text);
			a->goals_short = true;
		}
	}
	for (d = a->host.domains; d; d = d->next)
		d->life.goal = host_find_domain_goal(&a->host, d->uuid);
}

static void agent_free_domain(struct domain *d)
{
	domain_reset_subsystems(d);
	for (size_t i = 0; i < N_DOMAIN_PARTS; i++)
		free(d->parts[i]);
	free(d->uuid);
	free(d->name);
	free(d->vnc);
	for (size_t i = 0; i < d->n_conditions; i++)
		gantry__condition__free_unpacked(d->conditions[i], NULL);
	free(d->conditions);
	domain_life_free(&d->life);
	strv_free(d->taps);
	if (d->spec)
		gantry__domain_spec__free_unpacked(d->spec, NULL);
	if (d->run)
		gantry__run_record__free_unpacked(d->run, NULL);
	free(d);
}

void agent_free_unused_domains(struct agent *a)
{
	for (struct domain **p = &a->host.domains; *p;) {
		struct domain *d = *p;
		if (d->life.actual != ACTUAL_ABSENT || d->life.pending > 0 || d->qemu || d->console || d->save ||
		    d->life.goal || host_find_migration_goal(&a->host, d->uuid) ||
		    (!a->host.goals && d->life.ended.generation != 0)) {
			p = &d->next;
			continue;
		}
		*p = d->next;
		exit_record_remove_for_domain(d->uuid);
		agent_free_domain(d);
	}
}
