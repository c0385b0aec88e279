/* Requests about uploads and exports. An exchange carries one part of their data; server.c makes as many as a request
 * needs. */
#include <stdio.h>
#include <string.h>

#include "api/httpd/exchange_internal.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

int exchange__ask_data(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	int rc;

	route_find(request->method, request->path, &x->match);
	rc = x->dry_run ? route_dry_message(&x->match, NULL, &x->question, err)
			: route_message(&x->match, NULL, &x->question, err);
	if (rc < 0)
		return rc;
	x->question->transfer_ask->offset = request->offset;
	if (request->body_len > 0)
		pb_set_bytes(&x->question->transfer_ask->data, request->body, request->body_len);
	return 0;
}

static void answer_list(struct exchange *x, const Gantry__CtlTransfers *list)
{
	json_t *json = json_array();

	for (size_t i = 0; i < list->n_transfers; i++)
		json_array_append_new(json, pbjson_from_message(&list->transfers[i]->base, true));
	exchange__answer_json(x, 200, json);
}

static void answer_part(struct exchange *x, const Gantry__CtlTransferPart *part)
{
	/* The answer is delivered later, so its body can still be replaced. */
	exchange__answer_json(x, 200, json_null());
	x->answer.type = "application/octet-stream";
	x->answer.body.len = 0;
	if (part->data.len > 0)
		buf_append(&x->answer.body, part->data.data, part->data.len);
	x->answer.file_bytes = part->transfer->size_bytes;
	snprintf(x->answer.file, sizeof(x->answer.file), "%s", part->transfer->file);
	/* Browsers resume only what has a tag. An export never changes. */
	snprintf(x->answer.etag, sizeof(x->answer.etag), "\"%s\"", part->transfer->id);
}

bool exchange__on_transfer(struct exchange *x, const Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_TRANSFERS)
		answer_list(x, m->transfers);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_TRANSFER_PART)
		answer_part(x, m->transfer_part);
	return x->answered;
}
