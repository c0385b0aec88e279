#include "agent/daemon/guest/domain_balloon.h"

#include <inttypes.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/job_slot.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/guest/domain_memory.h"

#define IGNORED_MS 60000 /* for a guest to boot and load its driver, and again whenever the balloon has moved */

struct balloon {
	uint64_t bytes;	   /* that it leaves to the guest; 0: not known */
	uint64_t since_ms; /* of that value, or of the last time at which the guest did not run */
	bool queried;
};

DOMAIN_PART_DATA(struct balloon, balloon_of, domain_balloon)

void domain_balloon_record(struct domain *d, uint64_t bytes)
{
	balloon_of(d)->bytes = bytes;
	balloon_of(d)->since_ms = host_now_ms(d->host);
}

static void on_balloon_change(struct domain *d, json_t *info)
{
	domain_balloon_record(d, (uint64_t)json_integer_value(json_object_get(info, "actual")));
}

/* A guest that boots again has all its memory, but QEMU keeps the old size until a driver sets a new one. */
static void on_reset(struct domain *d, json_t *event)
{
	balloon_of(d)->queried = true;
	domain_balloon_record(d, domain_memory_max(d->spec));
}

static void on_query_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	balloon_of(d)->queried = rc == 0;
	if (rc == 0 && !balloon_of(d)->bytes)
		on_balloon_change(d, ret);
}

static bool has_balloon_goal(const struct domain *d)
{
	return d->spec && d->spec->max_memory_bytes > d->spec->memory_bytes;
}

static void reconcile_balloon(struct domain *d)
{
	struct balloon *b = balloon_of(d);
	bool runs = d->life.actual == ACTUAL_RUNNING;
	_cleanup_free_ char *fault = NULL;

	if (!runs)
		b->since_ms = host_now_ms(d->host);
	if ((!runs && d->life.actual != ACTUAL_PAUSED) || !domain_qmp(d))
		return;
	if (has_balloon_goal(d) && !b->queried)
		b->queried = domain_qmp_execute(d, "query-balloon", NULL, on_query_reply) == 0;
	if (has_balloon_goal(d) && !b->bytes)
		return;
	if (has_balloon_goal(d) && !domain_memory_balloon_obeys(d->spec, b->bytes)) {
		if (host_now_ms(d->host) - b->since_ms < IGNORED_MS)
			return;
		fault = str_printf("its guest keeps more than its memory of %" PRIu64 " MiB, so its host counts its "
				   "maxmem of %" PRIu64 " MiB",
				   d->spec->memory_bytes >> 20, d->spec->max_memory_bytes >> 20);
	}
	domain_condition_set(d, CONDITION(DOMAIN_BALLOON_IGNORED), fault);
}

static void report_balloon(const struct domain *d, Gantry__DomainReport *report)
{
	if (has_balloon_goal(d))
		report->balloon_bytes = balloon_of(d)->bytes;
}

static const struct qemu_event events[] = {{"BALLOON_CHANGE", on_balloon_change}, {"RESET", on_reset}, {0}};

const struct domain_part domain_balloon_part = {
	.size = sizeof(struct balloon),
	.events = events,
	.reconcile = reconcile_balloon,
	.report = report_balloon,
};
