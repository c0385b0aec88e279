/* What other files need to know about a disk's move: its volumes, its report, its progress. */
#include <string.h>

#include "agent/daemon/guest/domain_mirror_internal.h"
#include "lib/pb/pb.h"

static bool mirror_is(const Gantry__Disk *disk, const Gantry__Volume *v)
{
	return strcmp(disk->volume, v->name) == 0 && strcmp(disk->pool, v->pool) == 0;
}

bool domain_mirror_uses(const struct host *h, const Gantry__Volume *v)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		if (d->life.actual == ACTUAL_ABSENT)
			continue;
		if (d->mirror && d->mirror->phase != PHASE_SWITCHED && d->mirror->phase != PHASE_FAILED &&
		    (mirror_is(d->mirror->from, v) || mirror_is(d->mirror->to, v)))
			return true;
		for (size_t i = 0; d->spec && i < d->spec->n_disks; i++)
			if (mirror_is(d->spec->disks[i], v))
				return true;
	}
	return false;
}

void domain_mirror_report(const struct domain *d, Gantry__DomainReport *report)
{
	const struct domain_mirror *m = d->mirror;

	if (!m || !domain_has_qemu(d) ||
	    (m->phase != PHASE_WHOLE && m->phase != PHASE_SWITCHED && m->phase != PHASE_FAILED))
		return;
	report->move_task = m->task_id;
	report->move_whole = m->phase == PHASE_WHOLE;
	report->move_switched = m->phase == PHASE_SWITCHED;
	report->move_failed = m->phase == PHASE_FAILED;
	if (report->move_failed)
		pb_set_string(&report->move_reason, m->err.text);
}

bool domain_mirror_active(const struct host *h)
{
	for (const struct domain *d = h->domains; d; d = d->next)
		if (d->mirror)
			return true;
	return false;
}

void domain_mirror_report_progress(const struct host *h, Gantry__AgentReport *report, bool changing)
{
	for (const struct domain *d = h->domains; d; d = d->next) {
		const struct domain_mirror *m = d->mirror;
		Gantry__ImageReport *r;
		Gantry__MigrationProgress *p;

		if (!m || m->phase != PHASE_COPY || !changing)
			continue;
		r = PB_NEW(Gantry__ImageReport, gantry__image_report__init);
		p = r->progress = PB_NEW(Gantry__MigrationProgress, gantry__migration_progress__init);
		p->task_id = m->task_id;
		p->total_bytes = m->total_bytes;
		p->transferred_bytes = m->done_bytes;
		p->remaining_bytes = m->total_bytes - m->done_bytes;
		p->elapsed_ms = host_now_ms(h) - m->began_ms;
		p->throughput_bytes_per_s = p->elapsed_ms ? m->done_bytes * 1000 / p->elapsed_ms : 0;
		pb_set_string(&p->note, "copies");
		PB_APPEND(report, images, r);
	}
}
