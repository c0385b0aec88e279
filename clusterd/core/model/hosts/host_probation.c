/* A host that has failed is likely to fail again, so it is on probation: a condition that the model sets, and that the
 * leader or an administrator ends. */
#include <stdio.h>

#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/units.h"

#define DOUBLINGS_MAX 6
#define FORGOTTEN_AFTER_MS (UINT64_C(7) * 86400000) /* without a failure, from the end of the probation on */

bool host_health_is_on_probation(const Gantry__Host *h)
{
	return h && condition_find(h->conditions, h->n_conditions, CONDITION(HOST_PROBATION));
}

uint64_t host_health_probation_ms(const struct model *m, const Gantry__Host *h)
{
	uint32_t doublings = h->failures ? h->failures - 1 : 0;

	return SETTING(m->state, HOST_PROBATION) * 1000 << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);
}

void model__begin_due_probation(struct model_apply *a, Gantry__Host *h)
{
	_cleanup_free_ char *time = NULL, *text = NULL;

	if (!h->failures || h->failed_ms || h->state != HOST(ONLINE))
		return;
	h->failed_ms = a->cmd->time_ms;
	if (!SETTING(a->s, HOST_PROBATION))
		return;
	time = units_format_seconds(host_health_probation_ms(a->m, h) / 1000);
	text = str_printf("it has failed %u time%s, and is the last choice for domains for %s", h->failures,
			  h->failures == 1 ? "" : "s", time);
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_PROBATION), text);
}

static void count_failure(struct model_apply *a, Gantry__Host *h)
{
	/* The first command of an epoch has no time. */
	uint64_t now_ms = a->cmd->time_ms ?: h->state_since_ms;

	if (h->failed_ms && now_ms > h->failed_ms + host_health_probation_ms(a->m, h) + FORGOTTEN_AFTER_MS)
		h->failures = 0;
	h->failures++;
	h->failed_ms = 0;
	/* After an administrator's drain the domains wait for `host return`, which ends the probation. */
	if (!h->drain || h->drain->by_roll)
		model__clear_home_host(a, h->name);
}

void model__note_end_of_boot(struct model_apply *a, Gantry__Host *h)
{
	/* A host that was confirmed dead reports its next boot afterwards. */
	if (model_feature_level(a->m) < LEVEL_1_1 || (*h->boot && model_str_equal(h->failed_boot, h->boot)))
		return;
	pb_set_string(&h->failed_boot, h->boot);
	if (!model_is_planned_outage(h) && !model_is_host_going_down(h) && !h->fence_requested && a->s->n_hosts > 1 &&
	    SETTING(a->s, HOST_PROBATION))
		count_failure(a, h);
}

void model__forgive_host_failures(struct model_apply *a, Gantry__Host *h)
{
	h->failures = 0;
	model__condition_set(a, h->name, &h->conditions, &h->n_conditions, CONDITION(HOST_PROBATION), "");
}
