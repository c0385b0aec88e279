#include "agent/daemon/domain/host_conditions.h"

#include <string.h>

#include "lib/base/log.h"
#include "lib/pb/pb.h"

void host_condition_set(struct host *h, Gantry__ConditionType type, const char *message)
{
	Gantry__Condition *c = (Gantry__Condition *)condition_find(h->conditions, h->n_conditions, type);
	char text[CONDITION_MESSAGE_CHARS + 1];

	condition_clean_message(message, text);
	if (c && strcmp(c->message, text) == 0)
		return;
	if (*text)
		log_warning("%s: %s", condition_kind_of(type)->name, text);
	else if (c)
		log_notice("%s is resolved", condition_kind_of(type)->name);
	if (!c) {
		c = PB_NEW(Gantry__Condition, gantry__condition__init);
		c->type = type;
		PB_APPEND(h, conditions, c);
	}
	pb_set_string(&c->message, text);
	host_schedule_reconcile(h);
}

bool host_condition_is_set(const struct host *h, Gantry__ConditionType type)
{
	const Gantry__Condition *c = condition_find(h->conditions, h->n_conditions, type);

	return c && *c->message;
}

void host_conditions_report(const struct host *h, Gantry__Host *ret)
{
	for (size_t i = 0; i < h->n_conditions; i++)
		PB_APPEND(ret, conditions, pb_clone(h->conditions[i]));
}
