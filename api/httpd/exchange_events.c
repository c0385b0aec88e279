/* The stream of events. */
#include <inttypes.h>
#include <stdlib.h>

#include "lib/view/view_json.h"
#include "api/httpd/exchange_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

void exchange__ask_stream(struct exchange *x, const struct exchange_request *request)
{
	x->is_stream = true;
	x->question = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->question->body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS;
	x->question->watch_events = PB_NEW(Gantry__CtlWatchEvents, gantry__ctl_watch_events__init);
	x->question->watch_events->after_id =
		strtoull(*request->last_event_id ? request->last_event_id : request->after, NULL, 10);
	x->question->watch_events->follow = true;
}

/* Sends events in the format of EventSource, which reconnects with the last id that it received. The events have no
 * names, so one listener receives all of them. */
void exchange__on_events(struct exchange *x, const Gantry__CtlEvents *events)
{
	struct buf part = {0};

	for (size_t i = 0; i < events->n_events; i++) {
		const Gantry__Event *e = events->events[i];
		json_t *json = view_event_json(e, false);
		_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);

		json_decref(json);
		buf_printf(&part, "id: %" PRIu64 "\ndata: %s\n\n", e->id, text);
	}
	x->begun = true;
	x->callbacks.on_part(x->data, part.len ? part.data : (const void *)"", part.len);
	buf_free(&part);
}
