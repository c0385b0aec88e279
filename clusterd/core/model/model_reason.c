/* Reasons of the model: docs/internals/reasons.md. */
#include <stdlib.h>

#include "lib/cluster/reason.h"
#include "clusterd/core/model/model_internal.h"

/* Takes ownership of both. */
static const struct why *remember(struct model_apply *a, char *words, Gantry__Reason *reason)
{
	struct why *why = mem_alloc(sizeof(*why));

	*why = (struct why){.words = words, .reason = reason, .next = *a->whys};
	*a->whys = why;
	return why;
}

const struct why *model__why(struct model_apply *a, const struct why *first, Gantry__ReasonCode code,
			     const char *const *args)
{
	Gantry__Reason *reason =
		first && first->reason ? pb_clone(first->reason) : PB_NEW(Gantry__Reason, gantry__reason__init);

	if (first && !first->reason)
		reason_add(reason, REASON(TEXT), (const char *const[]){first->words, NULL});
	reason_add(reason, code, args);
	return remember(a, reason_words(reason), reason);
}

const struct why *model__why_number(struct model_apply *a, uint64_t n)
{
	return remember(a, str_printf("%llu", (unsigned long long)n), NULL);
}

const struct why *model__why_was(struct model_apply *a, const char *text, const Gantry__Reason *reason)
{
	return reason ? remember(a, reason_words(reason), pb_clone(reason)) : remember(a, str_dup(text), NULL);
}

void model__why_keep(const struct why *why, char **text, Gantry__Reason **reason)
{
	bool is_text = why && !why->reason;

	gantry__reason__free_unpacked(*reason, NULL);
	*reason = why && why->reason ? pb_clone(why->reason) : NULL;
	pb_set_string(text, is_text ? why->words : NULL);
}

void model__whys_free(struct why *whys)
{
	while (whys) {
		struct why *next = whys->next;

		gantry__reason__free_unpacked(whys->reason, NULL);
		free(whys->words);
		free(whys);
		whys = next;
	}
}
