/* Requests for the usage history of a domain or a host, and for the totals of all. */
#include "lib/view/usage_view.h"
#include "api/httpd/exchange_internal.h"

int exchange__ask_usage(struct exchange *x, const char *since, struct err *err)
{
	int rc = route_message(&x->match, NULL, &x->question, err);

	return rc == 0 && *since ? usage_view_since("since", since, &x->question->usage_ask->last_s, err) : rc;
}

void exchange__on_usage(struct exchange *x, const Gantry__CtlUsage *usage)
{
	exchange__answer_json(x, 200, x->match.n_names > 0 ? usage_view_history(usage) : usage_view_totals(usage));
}
