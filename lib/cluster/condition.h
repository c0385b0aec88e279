/* Conditions: the lasting faults of the cluster's objects, as in the status of Kubernetes objects. The model sets them
 * (model__condition_set()); findings, notifications and metrics are derived from them. Pure. */
#pragma once

#include "proto/model.pb-c.h"

#define CONDITION(x) GANTRY__CONDITION_TYPE__CONDITION_TYPE_##x
#define CONDITION_MESSAGE_CHARS 400 /* of one that a host reports */

struct condition_kind {
	const char *name;   /* the kind of its events and findings; stable */
	const char *object; /* the kind of object that has it: "repository" */
	Gantry__EventSeverity severity;
	const char *remedy;
	bool of_qemu; /* a domain's agent reports it, and it ends with that QEMU process */
};
/* Never NULL, also for a type of a newer release. */
const struct condition_kind *condition_kind_of(Gantry__ConditionType type);
/* Returns whether a host may report this condition about itself: the type is a host's, and the message is printable
 * ASCII of at most CONDITION_MESSAGE_CHARS. An empty message means that the condition is resolved. */
bool condition_is_valid_host_report(const Gantry__Condition *c);
/* The same for a condition of one of its domains: the kind is of_qemu. */
bool condition_is_valid_domain_report(const Gantry__Condition *c);
/* Copies a message (NULL: "") so that condition_is_valid_host_report() accepts it. Returns ret. */
char *condition_clean_message(const char *message, char ret[CONDITION_MESSAGE_CHARS + 1]);
/* Returns whether the condition of this type among an object's is the observed one. */
bool condition_is_recorded(Gantry__Condition *const *list, size_t n, const Gantry__Condition *observed);
/* Calls visit() for each condition of each object. name: the object's. */
void condition_for_each(const Gantry__ClusterModel *m,
			void (*visit)(void *data, const char *name, const Gantry__Condition *c), void *data);
/* Returns the condition of this type among an object's, or NULL. */
const Gantry__Condition *condition_find(Gantry__Condition *const *list, size_t n, Gantry__ConditionType type);
