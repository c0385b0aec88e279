/* What every handler needs: replies to a client, and the end of the API once no handler is busy. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/request_queue.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

/* Returns a copy without the names of others' domains, or NULL if the client may have it all. Results and errors repeat
 * the names of their request, which must stay (api__send_command_result()). */
static Gantry__CtlMessage *redact_for_client(const struct api_client *client, const Gantry__CtlMessage *message)
{
	const struct model *model = client->api->ops.model(client->api->data);
	const Gantry__User *user;
	Gantry__CtlMessage *shown;

	if (message->body_case != GANTRY__CTL_MESSAGE__BODY_MODEL &&
	    message->body_case != GANTRY__CTL_MESSAGE__BODY_TASK &&
	    message->body_case != GANTRY__CTL_MESSAGE__BODY_EVENTS &&
	    message->body_case != GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECKED)
		return NULL;
	user = access_find_user(model, client->name);
	if (access_user_sees_all_objects(model, user))
		return NULL;
	shown = pb_clone(message);
	access_redact_reasons(model, user, &shown->base);
	return shown;
}

void api__send_with_secrets(struct api_client *client, uint64_t id, Gantry__CtlMessage *message)
{
	Gantry__CtlMessage *redacted;
	int rc;

	if (client->closing)
		return;
	message->id = id;
	redacted = client->name ? redact_for_client(client, message) : NULL;
	rc = rpc_send_message(client->conn, FRAME_CTL, &(redacted ?: message)->base);
	gantry__ctl_message__free_unpacked(redacted, NULL);
	if (rc == -EMSGSIZE)
		api__send_error(client, id, STATUS(FAILED), "the answer is larger than a message may be (%u bytes)",
				LIMIT_FRAME_BYTES);
}

void api__send(struct api_client *client, uint64_t id, Gantry__CtlMessage *message)
{
	Gantry__CtlMessage *shown;

	if (!secrets_present_in_message(message)) {
		api__send_with_secrets(client, id, message);
		return;
	}
	/* The message may contain parts of the model, which must not be changed. */
	shown = pb_clone(message);
	secrets_redact(shown);
	api__send_with_secrets(client, id, shown);
	gantry__ctl_message__free_unpacked(shown, NULL);
}

void api__send_result(struct api_client *client, uint64_t id, const Gantry__CommandResult *result)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlResult body = GANTRY__CTL_RESULT__INIT;

	body.result = (Gantry__CommandResult *)result;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_RESULT;
	message.result = &body;
	api__send(client, id, &message);
}

void api__send_error(struct api_client *client, uint64_t id, Gantry__Status status, const char *fmt, ...)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlError error = GANTRY__CTL_ERROR__INIT;
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	err_text_fix_empty_reason(text, sizeof(text));
	error.status = status;
	error.text = text;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_ERROR;
	message.error = &error;
	api__send(client, id, &message);
}

static void on_api_timer_closed(uv_handle_t *handle)
{
	struct api *api = handle->data;
	void (*on_closed)(void *) = api->on_closed;
	void *data = api->closed_data;

	tls_context_free(api->tls);
	join_tokens_free(&api->tokens);
	free(api->transfers);
	free(api->login_limit);
	api__second_factors_free(api);
	for (struct api_request *r = LIST_FIRST(&api->requests); r; r = LIST_NEXT(r, of_api))
		r->api = NULL;
	free(api);
	on_closed(data);
}

static void on_session_recheck_timer_closed(uv_handle_t *handle)
{
	struct api *api = handle->data;

	request_queue_close(api->queue);
	uv_close((uv_handle_t *)&api->timer, on_api_timer_closed);
}

void api__finish_close_if_idle(struct api *api)
{
	if (api->closing && !api->clients && !api->pending && !api->fence_tests && !api->checks && !api->key_call &&
	    !uv_is_closing((uv_handle_t *)&api->review))
		uv_close((uv_handle_t *)&api->review, on_session_recheck_timer_closed);
}

uint64_t api__wall_ms(void)
{
	return (uint64_t)time(NULL) * 1000;
}

bool api__subscribe_host_reports(struct api *api)
{
	return !api->ops.want_soft || api->ops.want_soft(api->data);
}
