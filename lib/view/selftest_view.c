#include "lib/view/selftest_view.h"

#include <inttypes.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/units.h"

#define ACTION(x) GANTRY__SELFTEST_ACTION__SELFTEST_ACTION_##x
#define STATE(x) GANTRY__SELFTEST_STATE__SELFTEST_STATE_##x

static char *selftest_step_title(const Gantry__SelftestStep *s)
{
	/* The verb, and what leads to the step's host or pool if it has one. */
	static const char *const titles[][2] = {
		[ACTION(NONE)] = {"unknown step", " on "},
		[ACTION(QUERY_FENCE)] = {"query the fence device", " of "},
		[ACTION(CREATE_VOLUME)] = {"create a volume", " in "},
		[ACTION(START)] = {"start the guest", " on "},
		[ACTION(VERIFY)] = {"verify the guest", " on "},
		[ACTION(MIGRATE)] = {"migrate", " to "},
		[ACTION(FAILOVER)] = {"fail over", " from "},
		[ACTION(POWER_ON)] = {"switch on", " "},
		[ACTION(CLEAN_UP)] = {"clean up", " on "},
	};
	const char *const *title = titles[(size_t)s->action < ARRAY_SIZE(titles) ? s->action : ACTION(NONE)];
	const char *object = *s->pool ? s->pool : s->host;

	return str_printf("%s%s%s", title[0], *object ? title[1] : "", object);
}

char *selftest_view_step_line(const Gantry__SelftestStep *s)
{
	_cleanup_free_ char *title = selftest_step_title(s), *took = units_format_ms(s->took_ms),
			    *downtime = units_format_ms(s->downtime_ms);
	_cleanup_free_ char *times = s->state != STATE(PASSED) ? str_dup("")
				     : s->downtime_ms	       ? str_printf(" (%s, downtime %s)", took, downtime)
							       : str_printf(" (%s)", took);
	const char *state = s->state == STATE(PASSED)	 ? "ok"
			    : s->state == STATE(FAILED)	 ? "FAILED"
			    : s->state == STATE(SKIPPED) ? "skipped"
							 : "...";

	return str_printf("%-8s %s%s%s%s", state, title, *s->text ? ": " : "", s->text, times);
}

char *selftest_view_summary(const Gantry__Task *task)
{
	_cleanup_free_ char *took =
		units_format_ms(task->ended_ms > task->created_ms ? task->ended_ms - task->created_ms : 0);
	_cleanup_free_ char *downtime = NULL;
	size_t passed = 0, migrations = 0;
	uint64_t longest_ms = 0;

	for (size_t i = 0; i < task->selftest->n_steps; i++) {
		const Gantry__SelftestStep *s = task->selftest->steps[i];

		passed += s->state == STATE(PASSED);
		if (s->state != STATE(PASSED) || s->action != ACTION(MIGRATE))
			continue;
		migrations++;
		longest_ms = s->downtime_ms > longest_ms ? s->downtime_ms : longest_ms;
	}
	downtime = migrations ? units_format_ms(longest_ms) : str_dup("");
	return str_printf("the self-test has passed in %s: %zu steps ok, %zu skipped%s%s", took, passed,
			  task->selftest->n_steps - passed, migrations ? "; longest downtime of a migration: " : "",
			  downtime);
}
