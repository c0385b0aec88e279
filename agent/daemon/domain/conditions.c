#include "agent/daemon/domain/conditions.h"

#include <string.h>

#include "lib/base/log.h"
#include "lib/pb/pb.h"

/* name: of the object that has the list. */
static void set_observed_condition(struct host *h, const char *name, Gantry__Condition ***list, size_t *n,
				   Gantry__ConditionType type, const char *message)
{
	Gantry__Condition *c = (Gantry__Condition *)condition_find(*list, *n, type);
	const struct condition_kind *kind = condition_kind_of(type);
	char text[CONDITION_MESSAGE_CHARS + 1];

	condition_clean_message(message, text);
	if (c && strcmp(c->message, text) == 0)
		return;
	if (*text)
		log_warning("%s %s: %s: %s", kind->object, name, kind->name, text);
	else if (c)
		log_notice("%s %s: %s is resolved", kind->object, name, kind->name);
	if (!c) {
		c = PB_NEW(Gantry__Condition, gantry__condition__init);
		c->type = type;
		pb_array_insert(list, n, *n, c);
	}
	pb_set_string(&c->message, text);
	host_schedule_reconcile(h);
}

void host_condition_set(struct host *h, Gantry__ConditionType type, const char *message)
{
	set_observed_condition(h, h->conf.name, &h->conditions, &h->n_conditions, type, message);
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

void domain_condition_set(struct domain *d, Gantry__ConditionType type, const char *message)
{
	/* Everything fails with a QEMU that is ending. */
	if (!message || domain_is_alive(d))
		set_observed_condition(d->host, d->name, &d->conditions, &d->n_conditions, type, message);
}

void domain_conditions_resolve_all(struct domain *d)
{
	const ProtobufCEnumDescriptor *types = &gantry__condition_type__descriptor;

	for (size_t i = 0; i < types->n_values; i++)
		if (condition_kind_of(types->values[i].value)->of_qemu)
			domain_condition_set(d, types->values[i].value, NULL);
}

void domain_conditions_report(const struct domain *d, Gantry__DomainReport *ret)
{
	for (size_t i = 0; i < d->n_conditions; i++) {
		Gantry__Condition *c = PB_NEW(Gantry__Condition, gantry__condition__init);

		c->type = d->conditions[i]->type;
		pb_set_string(&c->message, d->conditions[i]->message);
		PB_APPEND(ret, conditions, c);
	}
}
