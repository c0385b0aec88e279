/* The test of a host's fence devices. clusterd answers it step by step; the client gets a FenceTestResult. */
#include "api/httpd/exchange_internal.h"
#include "lib/pb/pbjson.h"

void exchange__on_fence_tested(struct exchange *x, const Gantry__CtlFenceTested *step)
{
	if (!x->found)
		x->found = json_array();
	if (step->ended) {
		exchange__answer_json(x, 200, json_pack("{s:b, s:O}", "ok", step->ok, "steps", x->found));
		return;
	}
	json_array_append_new(x->found, pbjson_from_message(&step->base, true));
	exchange__wait(x);
}
