#include "clusterctl/commands/hosts/empty_plan.h"

enum empty_step empty_plan_next(const struct empty_domain *d, const struct empty_limits *limits, unsigned saving,
				uint64_t now_ms)
{
	uint64_t passed = now_ms - d->since_ms;

	switch (d->step) {
	case EMPTY_NONE:
		if (!d->may_save)
			return EMPTY_SHUTDOWN;
		return saving < limits->saves ? EMPTY_SAVE : EMPTY_NONE;
	case EMPTY_SAVE:
		/* The domain is paused and its memory is saved, so its guest must not be shut down any more. */
		if (d->saved)
			return passed < limits->save_ms + limits->destroy_ms ? EMPTY_SAVE : EMPTY_DESTROY;
		return d->saving && passed < limits->save_ms ? EMPTY_SAVE : EMPTY_SHUTDOWN;
	case EMPTY_SHUTDOWN:
		return passed < limits->shutdown_ms ? EMPTY_SHUTDOWN : EMPTY_DESTROY;
	case EMPTY_DESTROY:
		return passed < limits->destroy_ms ? EMPTY_DESTROY : EMPTY_STUCK;
	default:
		return EMPTY_STUCK;
	}
}
