/* Reasons of the model: docs/internals/reasons.md. */
#include <stdlib.h>

#include "lib/cluster/reason.h"
#include "clusterd/core/model/model_internal.h"

/* Takes ownership of both. */
static const struct why *track_reason_for_cleanup(struct model_apply *a, char *text, Gantry__Reason *reason)
{
	struct why *why = mem_alloc(sizeof(*why));

	*why = (struct why){.text = text, .reason = reason, .next = *a->whys};
	*a->whys = why;
	return why;
}

const struct why *model__reason_new(struct model_apply *a, const struct why *first, Gantry__ReasonCode code,
				    const char *const *args)
{
	Gantry__Reason *reason =
		first && first->reason ? pb_clone(first->reason) : PB_NEW(Gantry__Reason, gantry__reason__init);

	if (first && !first->reason)
		reason_append_code(reason, REASON(TEXT), (const char *const[]){first->text, NULL});
	reason_append_code(reason, code, args);
	return track_reason_for_cleanup(a, reason_codes_to_message(reason), reason);
}

const struct why *model__number_to_reason_arg(struct model_apply *a, uint64_t n)
{
	return track_reason_for_cleanup(a, str_printf("%llu", (unsigned long long)n), NULL);
}

const struct why *model__reason_copy(struct model_apply *a, const char *text, const Gantry__Reason *reason)
{
	return reason ? track_reason_for_cleanup(a, reason_codes_to_message(reason), pb_clone(reason))
		      : track_reason_for_cleanup(a, str_dup(text), NULL);
}

void model__set_reason_fields(const struct why *why, char **text, Gantry__Reason **reason)
{
	bool is_text = why && !why->reason;

	gantry__reason__free_unpacked(*reason, NULL);
	*reason = why && why->reason ? pb_clone(why->reason) : NULL;
	pb_set_string(text, is_text ? why->text : NULL);
}

void model__reasons_free(struct why *whys)
{
	while (whys) {
		struct why *next = whys->next;

		gantry__reason__free_unpacked(whys->reason, NULL);
		free(whys->text);
		free(whys);
		whys = next;
	}
}
