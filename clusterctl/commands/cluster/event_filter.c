#include "clusterctl/commands/cluster/event_filter.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/units.h"
#include "lib/base/cleanup.h"

/* characters of names: an event about web1-data or web12 is not about web1 */
static bool is_object_name_char(char c)
{
	return isalnum((unsigned char)c) || (c != '\0' && strchr("._-+@", c));
}

static bool event_text_mentions_object(const char *text, const char *name)
{
	size_t len = strlen(name);

	for (const char *at = text; len > 0 && (at = strstr(at, name)); at++) {
		/* A full stop may be the end of a sentence. */
		bool ends = !is_object_name_char(at[len]) || (at[len] == '.' && !is_object_name_char(at[len + 1]));
		if (ends && (at == text || !is_object_name_char(at[-1])))
			return true;
	}
	return false;
}

bool event_filter_matches(const struct event_filter *filter, const Gantry__Event *e)
{
	if (e->time_ms < filter->since_ms)
		return false;
	for (size_t i = 0; i < filter->n_names; i++)
		if (event_text_mentions_object(e->subject, filter->names[i]) ||
		    event_text_mentions_object(e->text, filter->names[i]))
			return true;
	return filter->n_names == 0;
}

int event_filter_parse_since(const char *text, uint64_t now_s, uint64_t *ret_ms, struct err *err)
{
	static const char *const forms[] = {"%H:%M", "%H:%M:%S", "%Y-%m-%d", "%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S"};
	time_t now = (time_t)now_s;
	uint64_t ago_s;

	for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
		struct tm tm;
		if (!localtime_r(&now, &tm))
			break;
		tm.tm_hour = tm.tm_min = tm.tm_sec = 0;
		tm.tm_isdst = -1;
		const char *end = strptime(text, forms[i], &tm);
		if (end && *end == '\0') {
			*ret_ms = (uint64_t)mktime(&tm) * 1000;
			return 0;
		}
	}
	if (units_parse_seconds("--since", text, 0, now_s, &ago_s, NULL) == 0) {
		*ret_ms = (now_s - ago_s) * 1000;
		return 0;
	}
	return err_set_status(err, EINVAL, STATUS(USAGE),
			      "invalid --since '%.40s': use a duration, such as 30m, 2h or 1d, or a time, such as "
			      "07:30 or '2026-11-21 07:30'",
			      text);
}
