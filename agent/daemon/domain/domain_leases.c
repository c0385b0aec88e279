#include "agent/daemon/domain/domain_leases.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_event.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

static void emit_disk_lease_result_event(struct domain *d, int rc, const struct err *err)
{
	domain_handle_event(d, (struct life_event){.kind = LIFE_LEASED, .rc = rc, .text = err ? err->text : ""}, NULL);
}

static void on_disk_leases_lost(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == -ESTALE)
		domain_handle_event(d, (struct life_event){.kind = LIFE_LEASE_LOST, .text = err->text}, NULL);
	else if (d->life.run.leases != LEASES_OFFERED)
		log_warning("domain %s: %s", d->name, err->text);
}

static void on_disk_leases_acquired(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0)
		d->leases = d->leases_new;
	d->leases_new = NULL;
	if (rc == 0 && d->leases)
		storage_leases_set_lost_callback(d->leases, on_disk_leases_lost, d);
	if (rc == 0)
		log_info("domain %s: it has its volumes, after %" PRIu64 " ms", d->name,
			 host_now_ms(d->host) - d->leases_requested_ms);
	emit_disk_lease_result_event(d, rc, err);
}

void domain_leases_acquire_disks(struct domain *d)
{
	struct domain_call *call;
	const Gantry__DomainGoal *goal = d->life.goal;
	struct storage_lease_request rq = {
		.spec = d->spec, .generation = d->life.generation, .moved = d->life.run.incoming};
	struct err err;
	int rc;

	if (goal && goal->generation == d->life.generation) {
		rq.break_host = goal->lease_from;
		rq.break_generation = goal->lease_from_generation;
		rq.break_confirmation = goal->lease_confirmation;
	}
	d->leases_requested_ms = host_now_ms(d->host);
	call = domain_call_new_async(d, JOB_NONE, on_disk_leases_acquired);
	rc = domain_call_end_if_start_failed(
		call,
		storage_leases_acquire(d->host->storage, &rq, domain_call_run_callback, call, &d->leases_new, &err));
	if (rc == 0)
		return;
	d->leases_new = NULL;
	err_prefix(&err, rc, "domain '%s'", d->name);
	emit_disk_lease_result_event(d, rc, &err);
}

static void on_disk_leases_reclaimed(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	emit_disk_lease_result_event(d, rc, err);
}

void domain_leases_reclaim_disks(struct domain *d)
{
	struct domain_call *call;
	struct err err;
	int rc;

	call = domain_call_new_async(d, JOB_NONE, on_disk_leases_reclaimed);
	rc = domain_call_end_if_start_failed(call, storage_leases_reacquire(d->leases, domain_call_run_callback, call));
	if (rc == 0)
		return;
	err_set(&err, -rc, "domain '%s': its leases cannot be taken back: %s", d->name, strerror(-rc));
	emit_disk_lease_result_event(d, rc, &err);
}

static void on_disk_leases_released(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		log_warning("domain %s: its leases could not be released: %s", d->name, err ? err->text : "");
	domain_handle_event(d, (struct life_event){.kind = LIFE_RELEASED}, NULL);
}

void domain_leases_release_disks(struct domain *d, bool drop)
{
	if (d->leases && !drop) {
		storage_leases_release(TAKE_PTR(d->leases), domain_call_run_callback,
				       domain_call_new_async(d, JOB_NONE, on_disk_leases_released));
		return;
	}
	if (d->leases)
		storage_leases_abandon(d->leases);
	d->leases = NULL;
	domain_handle_event(d, (struct life_event){.kind = LIFE_RELEASED}, NULL);
}
