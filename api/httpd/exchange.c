#include "api/httpd/exchange.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/httpd/cluster_patch.h"
#include "api/httpd/domain_config.h"
#include "api/httpd/item_filter.h"
#include "api/httpd/object_patch.h"
#include "api/httpd/openapi.h"
#include "api/httpd/problem.h"
#include "api/httpd/routes.h"
#include "api/httpd/verify_steps.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/ctl_send.h"
#include "lib/rpc/rpc.h"
#include "lib/spec/backup_restore.h"
#include "lib/view/metrics_text.h"
#include "lib/view/model_pages.h"
#include "lib/view/usage_view.h"
#include "lib/view/view_find.h"
#include "lib/view/view_json.h"

struct exchange {
	struct exchange_callbacks callbacks;
	void *data;
	uv_timer_t timer;
	struct exchange_upstream *upstream;
	struct rpc_conn *conn;
	bool repeatable;  /* it only reads, and conn has brought nothing since it was idle */
	bool outstanding; /* a question has no answer yet */
	bool lasting;	  /* a question may have more answers, or may have left something open in clusterd */
	unsigned handles; /* still open */
	bool over, replied, is_stream;
	bool begun; /* a part of the stream was sent */
	struct route_match match;
	struct item_filter filter;
	char *token, *address, *project, *if_match, *if_none_match;
	json_t *body;	/* sent by the client; NULL: none */
	unsigned tries; /* of a PATCH */
	json_t *warnings;
	json_t *status; /* of the cluster, without its settings */
	bool dry_run;
	Gantry__CtlMessage *preview; /* sent when the dry run has passed */
	char *idempotency_key;
	char request_digest[CREDENTIAL_HEX + 1];
	json_t *affected;	/* the lists of new domains, and of deleted and kept volumes */
	size_t awaited_volumes; /* of the deleted ones */
	uint64_t wait_s;
	Gantry__CtlMessage *query;
	Gantry__CtlModel *model;	       /* the pages so far */
	void (*use_model)(struct exchange *x); /* called when all pages are there */
	struct verify_steps *verify;
	json_t *found;		 /* what the repositories, or the fence devices, have answered */
	size_t repository_index; /* the repository that answers, in `found` */
	uint64_t file_left;	 /* bytes of the answer's file that have not arrived */
	Gantry__Backup *backup;	 /* that is restored */
	char *repository;	 /* that has it */
	unsigned reply_ms;	 /* how long clusterd may take for an answer, or a part of it */
	struct exchange_reply reply;
};

#define WAIT_MAX_S 600
#define ALL_KINDS /* except events */                                                                                  \
	(KIND(SETTINGS) | KIND(HOST) | KIND(POOL) | KIND(TASK) | KIND(DOMAIN) | KIND(IMAGE) | KIND(SNAPSHOT) |         \
	 KIND(VOLUME))
#define REPLY_MS 30000
#define HEARTBEAT_MS 15000 /* of a stream: proxies close idle connections */
#define JSON_TYPE "application/json"

/* ---- the end ------------------------------------------------------------------- */

static void free_api_request_if_closed(struct exchange *x)
{
	if (--x->handles > 0)
		return;
	if (x->query)
		gantry__ctl_message__free_unpacked(x->query, NULL);
	if (x->model)
		gantry__ctl_model__free_unpacked(x->model, NULL);
	verify_steps_free_health_check(x->verify);
	route_url_match_clear(&x->match);
	item_filter_free_api_query(&x->filter);
	buf_free(&x->reply.body);
	free(x->reply.set_token);
	free(x->token);
	free(x->address);
	free(x->project);
	free(x->if_match);
	free(x->if_none_match);
	free(x->idempotency_key);
	gantry__ctl_message__free_unpacked(x->preview, NULL);
	json_decref(x->affected);
	json_decref(x->body);
	json_decref(x->warnings);
	json_decref(x->status);
	json_decref(x->found);
	if (x->backup)
		gantry__backup__free_unpacked(x->backup, NULL);
	free(x->repository);
	free(x);
}

static void on_api_request_timer_closed(uv_handle_t *handle)
{
	free_api_request_if_closed(handle->data);
}

void exchange_cancel_api_request(struct exchange *x)
{
	if (!x || x->over)
		return;
	x->over = true;
	if (x->conn && x->reply.accepted && !x->outstanding && !x->lasting) {
		idle_conns_keep_for_reuse(&x->upstream->idle, x->conn, x->token);
		x->handles--;
	} else if (x->conn) {
		rpc_conn_close(x->conn, NULL);
	}
	uv_close((uv_handle_t *)&x->timer, on_api_request_timer_closed);
}

/* ---- answers --------------------------------------------------------------------- */

static void deliver_api_response(uv_timer_t *timer)
{
	struct exchange *x = timer->data;

	x->callbacks.on_reply(x->data, &x->reply);
	exchange_cancel_api_request(x);
}

/* Delivers x->answer from the loop, so that no caller is called back from within its own call. */
static void schedule_api_response(struct exchange *x, int status, const char *type)
{
	if (x->replied || x->over)
		return;
	x->replied = true;
	x->reply.status = status;
	x->reply.type = type;
	uv_timer_start(&x->timer, deliver_api_response, 0, 0);
}

static void respond_json(struct exchange *x, int status, json_t *json)
{
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));

	json_decref(json);
	x->reply.body.len = 0;
	buf_printf(&x->reply.body, "%s\n", text ? text : "null");
	schedule_api_response(x, status, JSON_TYPE);
}

/* The same with this HTTP status code. */
static void respond_error_with_status(struct exchange *x, int code, Gantry__Status status, const char *text)
{
	if (x->begun) {
		/* In a stream the error is an event. */
		buf_printf(&x->reply.body, "event: end\ndata: ");
		problem_write_http_error_json(code, status, text, &x->reply.body);
		buf_printf(&x->reply.body, "\n");
		x->callbacks.on_part(x->data, x->reply.body.data, x->reply.body.len);
		x->callbacks.on_end(x->data);
		exchange_cancel_api_request(x);
		return;
	}
	x->reply.body.len = 0;
	problem_write_http_error_json(code, status, text, &x->reply.body);
	schedule_api_response(x, code, "application/problem+json");
}

static void respond_error(struct exchange *x, Gantry__Status status, bool nobody, const char *text)
{
	respond_error_with_status(x, problem_error_to_http_status(status, nobody), status, text);
}

/* Answers with an ETag, or with 304 if the client already has this version. setup: the tag of the object's
 * configuration, or "" if it cannot be changed. The ETag begins with it, and If-Match compares only this part: a
 * domain's state changes all the time. */
static void respond_with_etag(struct exchange *x, const char *setup, json_t *json)
{
	respond_json(x, 200, json);
	snprintf(x->reply.etag, sizeof(x->reply.etag), "\"%s%s%08x%08zx\"", setup, *setup ? "-" : "",
		 str_hash(buf_str(&x->reply.body)), x->reply.body.len);
	if (strcmp(x->if_none_match, x->reply.etag) == 0) {
		x->reply.status = 304;
		x->reply.body.len = 0;
	}
}

/* Returns whether the question only reads what the request's command is made of. */
static bool is_lookup_for_command(const Gantry__CtlMessage *m)
{
	return m->body_case == GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST ||
	       (m->body_case == GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST &&
		m->repository_request->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW);
}

static void send_clusterd_query(struct exchange *x)
{
	x->query->dry_run = x->dry_run && !is_lookup_for_command(x->query);
	/* A lookup has the key, too: after the first request it would find something else. */
	pb_set_string(&x->query->idempotency_key, x->idempotency_key);
	pb_set_string(&x->query->request_digest, x->request_digest);
	x->outstanding = true;
	x->lasting |= x->query->body_case != GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST &&
		      x->query->body_case != GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	pb_set_string(&x->query->address, x->address);
	pb_set_string(&x->query->project, x->project);
	x->query->credential = x->token;
	ctl_send_to_clusterd(x->conn, x->query);
	x->query->credential = (char *)protobuf_c_empty_string;
}

/* Asks clusterd for these kinds of objects. `use` is called when all of them are there. */
static void build_cluster_model_query(struct exchange *x, unsigned kinds, void (*use)(struct exchange *x))
{
	Gantry__CtlModelRequest *r = PB_NEW(Gantry__CtlModelRequest, gantry__ctl_model_request__init);
	const struct collection *c = x->match.collection;
	const struct route *route = x->match.route;
	bool domain = c ? strcmp(c->name, "domains") == 0 : route && strncmp(route->path, "domains/", 8) == 0;

	if (c && c->in_full && x->match.n_names > 0)
		kinds |= KIND(SNAPSHOT);
	r->kinds = mem_alloc(32 * sizeof(*r->kinds));
	for (unsigned kind = 1; kind < 32; kind++)
		if (kinds & 1u << kind)
			r->kinds[r->n_kinds++] = (Gantry__ModelKind)kind;
	r->events = kinds & KIND(EVENT);
	r->host_facts = c && c->host_facts;
	r->project_usage = c && c->project_usage;
	pb_set_string(&r->project, c ? x->project : NULL);
	r->brief = c && c->brief;
	r->access_lists = c && c->access_lists;
	if (domain && x->match.n_names == 1)
		pb_string_append(&r->domains, &r->n_domains, x->match.names[0]);
	x->query = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->query->body_case = GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST;
	x->query->model_request = r;
	x->use_model = use;
}

/* Returns NULL after answering with an error. */
static const Gantry__Domain *find_domain_of_path(struct exchange *x)
{
	const Gantry__Domain *d = view_find_domain(x->model, x->match.names[0]);
	struct err err;

	if (!d) {
		err_set(&err, ENOENT, "no domain '%.60s'; see 'clusterctl list'", x->match.names[0]);
		respond_error(x, STATUS(NO_SUCH), false, err.text);
	}
	return d;
}

static void respond_view(struct exchange *x)
{
	const Gantry__Domain *d = x->match.n_names ? find_domain_of_path(x) : NULL;
	struct err err = {0};
	json_t *json = x->replied ? NULL : x->match.route->view(x->model, d, &err);

	if (json)
		respond_json(x, 200, json);
	else if (!x->replied)
		respond_error(x, STATUS(CONSTRAINT), false, err.text);
}

static void respond_metrics(struct exchange *x)
{
	metrics_render_prometheus(x->model, &x->reply.body);
	schedule_api_response(x, 200, "application/openmetrics-text; version=1.0.0; charset=utf-8");
}

/* 'cluster verify' asks for the cluster's status, its whole state, and the effect of losing each host. */
static void run_next_health_check_query(struct exchange *x)
{
	Gantry__CtlMessage *next = x->model ? verify_steps_next_health_query(x->verify, x->model) : NULL;

	if (x->model && !next) {
		respond_with_etag(x, "", verify_steps_health_report_json(x->verify, x->model));
		return;
	}
	gantry__ctl_message__free_unpacked(x->query, NULL);
	x->query = next;
	if (!next)
		build_cluster_model_query(x, ALL_KINDS, run_next_health_check_query);
	send_clusterd_query(x);
}

static void respond_rest_collection(struct exchange *x)
{
	const struct collection *c = x->match.collection;
	json_t *(*items)(const Gantry__CtlModel *) = x->match.n_names > 0 && c->in_full ? c->in_full : c->items;
	struct err err = {0};
	json_t *found = item_filter_apply_to_api_list(&x->filter, items(x->model), &err);
	const struct object_patch *patch = x->match.n_names > 0 ? route_find_http_patch_handler(c) : NULL;
	char setup[DOMAIN_TAG_CHARS] = "";

	if (found && patch)
		patch->tag(patch->find(x->model->model, x->match.names[0]), setup);
	if (found)
		respond_with_etag(x, setup, found);
	else
		respond_error(x, (Gantry__Status)err.status, false, err.text);
}

/* Adds the new domains, and the warnings that 'clusterctl create' would print. */
static json_t *add_affected_and_warnings(const struct exchange *x, json_t *json)
{
	json_object_update(json, x->affected);
	if (json_array_size(x->warnings) > 0)
		json_object_set(json, "warnings", x->warnings);
	return json;
}

static void create_domain(struct exchange *x)
{
	Gantry__CtlMessage *create;
	struct err err = {0};
	int rc = x->warnings ? domain_config_xlcfg_to_spec(x->model, x->body, x->warnings, &err)
			     : domain_config_check_user_data(x->match.route->target, x->body, &err);

	if (rc == 0)
		rc = route_build_clusterd_message(&x->match, x->body, &create, &err);
	if (rc < 0) {
		respond_error(x, (Gantry__Status)err.status, false, err.text);
		return;
	}
	gantry__ctl_message__free_unpacked(x->query, NULL);
	x->query = create;
	send_clusterd_query(x);
}

static void respond_cluster_status(struct exchange *x)
{
	const Gantry__ClusterModel *m = x->model->model;
	char setup[DOMAIN_TAG_CHARS];

	json_object_set_new(x->status, "settings", cluster_patch_current_settings_json(m));
	patch_cluster.tag(m, setup);
	respond_with_etag(x, setup, json_incref(x->status));
}

static void on_cluster_state_page_reply(struct exchange *x, Gantry__CtlMessage *m)
{
	Gantry__CtlModel *page = m->model;

	m->model = NULL;
	m->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
	if (!x->model)
		x->model = page;
	else
		model_pages_merge_paginated_reply(x->model, page);
	if (x->model->last) {
		if (x->query->model_request->after)
			gantry__model_place__free_unpacked(x->query->model_request->after, NULL);
		x->query->model_request->after = pb_clone(x->model->last);
		send_clusterd_query(x);
		return;
	}
	x->use_model(x);
}

static json_t *affected_objects_to_json(const Gantry__CommandResult *result)
{
	static const char *const lists[] = {"created", "deleted_volumes", "kept_volumes"};
	json_t *json = json_object();

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		json_t *list = pbjson_from_field_path(&result->base, lists[i]);

		if (json_array_size(list) > 0)
			json_object_set(json, lists[i], list);
		json_decref(list);
	}
	return json;
}

static void build_task_subscription(struct exchange *x, uint64_t task_id)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	m->body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_TASK;
	m->watch_task = PB_NEW(Gantry__CtlWatchTask, gantry__ctl_watch_task__init);
	m->watch_task->task_id = task_id;
	gantry__ctl_message__free_unpacked(x->query, NULL);
	x->query = m;
}

/* The client's time to wait is over, and the task still runs. */
static void on_task_wait_timeout(uv_timer_t *timer)
{
	struct exchange *x = timer->data;

	schedule_api_response(x, x->match.collection ? 200 : 202, JSON_TYPE);
}

/* GET /tasks/ID?wait=S subscribes to the task instead of reading the model. */
static void build_task_long_poll(struct exchange *x)
{
	const char *end = x->match.n_names == 1 ? x->match.names[0] : "";
	uint64_t id;

	if (x->wait_s && strcmp(x->match.collection->name, "tasks") == 0 && str_parse_number(&end, &id) && !*end)
		build_task_subscription(x, id);
}

/* Keeps the newest state of the task as the response, which is sent when the task or the wait ends. */
static void on_polled_task_update(struct exchange *x, const Gantry__CtlTask *now)
{
	struct err err = {0};
	json_t *task = view_task_json(NULL, now->task, false);

	task = item_filter_apply_to_api_list(&x->filter, json_pack("[o]", task), &err);
	if (!task) {
		respond_error(x, (Gantry__Status)err.status, false, err.text);
		return;
	}
	if (now->ended || x->reply.body.len == 0)
		uv_timer_start(&x->timer, on_task_wait_timeout, now->ended ? 0 : x->wait_s * 1000, 0);
	_cleanup_free_ char *text = json_dumps(task, JSON_COMPACT);
	json_decref(task);
	buf_free(&x->reply.body);
	buf_printf(&x->reply.body, "%s\n", text);
}

/* ---- Logins and logouts. The token of a session goes into a cookie. */

static int build_login_request(struct exchange *x, const char *address, struct err *err)
{
	json_t *whole = json_pack("{s:O}", "login", x->body ? x->body : json_null());
	ProtobufCMessage *message = NULL;
	int rc = pbjson_to_message(whole, &gantry__ctl_message__descriptor, &message, err);

	json_decref(whole);
	x->query = (Gantry__CtlMessage *)message;
	if (rc == 0 && !x->query->login)
		rc = -EINVAL;
	if (rc < 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "a login needs 'user' and 'password'");
	pb_set_string(&x->query->login->address, address);
	return 0;
}

/* Ends the session of the client's token. */
static void build_logout_request(struct exchange *x)
{
	Gantry__CmdTokenDelete *end = PB_NEW(Gantry__CmdTokenDelete, gantry__cmd_token_delete__init);
	Gantry__Command *command = PB_NEW(Gantry__Command, gantry__command__init);
	char name[CREDENTIAL_LOGIN_CHARS];

	credential_login_token_name(x->token, name);
	pb_set_string(&end->name, name);
	command->body_case = GANTRY__COMMAND__BODY_TOKEN_DELETE;
	command->token_delete = end;
	x->query = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->query->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	x->query->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	x->query->propose->command = command;
	x->reply.set_token = x->dry_run ? NULL : str_dup("");
}

static void on_api_login_succeeded(struct exchange *x, const Gantry__CtlLoggedIn *in)
{
	x->reply.set_token = str_dup(in->token);
	x->reply.set_token_s = (unsigned)(in->valid_ms / 1000);
	respond_json(x, 200,
		     json_pack("{s:I, s:s, s:o*}", "valid_s", (json_int_t)(in->valid_ms / 1000), "user", in->user,
			       "must_enroll", in->must_enroll ? json_true() : NULL));
}

/* ---- PATCH of an object: reads it, and sends the change. */

#define PATCH_TRIES 10 /* when others keep changing the same object */

/* Returns whether the object still has the tag that the client sent in If-Match; true without If-Match. */
static bool etag_matches(const struct exchange *x, const void *object)
{
	char tag[DOMAIN_TAG_CHARS];

	x->match.route->patch->tag(object, tag);
	return !*x->if_match || strcmp(x->if_match, "*") == 0 ||
	       (x->if_match[0] == '"' && strncmp(x->if_match + 1, tag, DOMAIN_TAG_CHARS - 1) == 0);
}

static void respond_edit_conflict(struct exchange *x)
{
	_cleanup_free_ char *text =
		str_printf("the %s has been changed in the meantime: read it again and repeat your change",
			   x->match.route->patch->what);

	respond_error_with_status(x, 412, STATUS(RETRY), text);
}

/* Changes the object that was read. clusterd refuses if it has changed since. */
static void patch_api_object(struct exchange *x)
{
	const struct object_patch *patch = x->match.route->patch;
	const void *object = patch->find(x->model->model, x->match.names[0]);
	Gantry__CtlMessage *change;
	struct err err = {0};

	if (!object && x->match.n_names == 0) {
		respond_error(x, STATUS(PERMISSION), false,
			      "the right 'view' on the cluster is missing; 'clusterctl grant' gives it");
	} else if (!object) {
		err_set(&err, ENOENT, "no %s '%s'; see 'clusterctl %s'", patch->what, x->match.names[0], patch->list);
		respond_error(x, STATUS(NO_SUCH), false, err.text);
	} else if (!etag_matches(x, object)) {
		respond_edit_conflict(x);
	} else if (patch->message_of(x->model->model, object, x->body, &change, &err) < 0) {
		respond_error(x, (Gantry__Status)err.status, false, err.text);
	} else if (!change) {
		respond_json(x, 200,
			     json_pack("{s:o}", "text",
				       json_sprintf("%s is unchanged",
						    x->match.n_names > 0 ? x->match.names[0] : "the cluster")));
	} else {
		gantry__ctl_message__free_unpacked(x->query, NULL);
		x->query = change;
		send_clusterd_query(x);
	}
}

/* Makes the first question of a route with a patch. */
static void build_patch_target_query(struct exchange *x)
{
	build_cluster_model_query(x, x->match.route->patch->kinds, patch_api_object);
}

/* Reads the object again and applies the PATCH to it, because another change came in between. Returns false if the
 * request is not a PATCH.
 * If the other change has changed this object, a client that sent If-Match gets an error then. */
static bool retry_api_patch(struct exchange *x)
{
	if (x->use_model != patch_api_object)
		return false;
	if (++x->tries == PATCH_TRIES) {
		respond_edit_conflict(x);
		return true;
	}
	gantry__ctl_model__free_unpacked(x->model, NULL);
	x->model = NULL;
	gantry__ctl_message__free_unpacked(x->query, NULL);
	build_patch_target_query(x);
	send_clusterd_query(x);
	return true;
}

/* ---- The stream of events. */

static void build_event_stream_request(struct exchange *x, const struct exchange_request *request)
{
	x->is_stream = true;
	x->query = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->query->body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS;
	x->query->watch_events = PB_NEW(Gantry__CtlWatchEvents, gantry__ctl_watch_events__init);
	x->query->watch_events->after_id =
		strtoull(*request->last_event_id ? request->last_event_id : request->after, NULL, 10);
	x->query->watch_events->follow = true;
}

/* Sends events in the format of EventSource, which reconnects with the last id that it received. The events have no
 * names, so one listener receives all of them. */
static void forward_events_as_sse(struct exchange *x, const Gantry__CtlEvents *events)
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

/* ---- The test of a host's fence devices. clusterd answers it step by step; the client gets a FenceTestResult. */

static void restart_clusterd_reply_timer(struct exchange *x);

/* Collects the steps of a test of fence devices, and answers with all of them after the last one. */
static void on_fence_device_test_reply(struct exchange *x, const Gantry__CtlFenceTested *step)
{
	if (!x->found)
		x->found = json_array();
	if (step->ended) {
		respond_json(x, 200, json_pack("{s:b, s:O}", "ok", step->ok, "steps", x->found));
		return;
	}
	json_array_append_new(x->found, pbjson_from_message(&step->base, true));
	restart_clusterd_reply_timer(x);
}

/* ---- Requests about uploads and exports. An exchange carries one part of their data; server.c makes as many as a
 * request needs. */

/* Makes the question for a request of which route_is_upload_or_download() is true. */
static int build_file_transfer_request(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	int rc;

	route_find_by_url_path(request->method, request->path, &x->match);
	rc = route_build_clusterd_message(&x->match, NULL, &x->query, err);
	if (rc < 0)
		return rc;
	x->query->transfer_request->offset = request->offset;
	if (request->body_len > 0)
		pb_set_bytes(&x->query->transfer_request->data, request->body, request->body_len);
	return 0;
}

static void respond_uploads_and_downloads(struct exchange *x, const Gantry__CtlTransfers *list)
{
	json_t *json = json_array();

	for (size_t i = 0; i < list->n_transfers; i++)
		json_array_append_new(json, pbjson_from_message(&list->transfers[i]->base, true));
	respond_json(x, 200, json);
}

static void respond_file_transfer_chunk(struct exchange *x, const Gantry__CtlTransferPart *part)
{
	/* The answer is delivered later, so its body can still be replaced. */
	respond_json(x, 200, json_null());
	x->reply.type = "application/octet-stream";
	x->reply.body.len = 0;
	if (part->data.len > 0)
		buf_append(&x->reply.body, part->data.data, part->data.len);
	x->reply.file_bytes = part->transfer->size_bytes;
	snprintf(x->reply.file, sizeof(x->reply.file), "%s", part->transfer->file);
	/* Browsers resume only what has a tag. An export never changes. */
	snprintf(x->reply.etag, sizeof(x->reply.etag), "\"%s\"", part->transfer->id);
}

static void on_cluster_backup_part(struct exchange *x, const Gantry__CtlBackupPart *part)
{
	buf_append(&x->reply.body, part->data.data, part->data.len);
	x->query->backup->offset = x->reply.body.len;
	if (x->reply.body.len < part->total_bytes)
		send_clusterd_query(x);
	else
		schedule_api_response(x, 200, "application/octet-stream");
}

static void on_bug_report_part(struct exchange *x, const Gantry__BugReportPart *part)
{
	buf_append(&x->reply.body, part->data.data, part->data.len);
	if (part->last)
		schedule_api_response(x, 200, "application/octet-stream");
}

/* A screenshot, a core or a file of a backup is not stored anywhere: it comes as fast as the client reads it. */
void exchange_request_file_part(struct exchange *x)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__DomainActMore more = GANTRY__DOMAIN_ACT_MORE__INIT;

	if (x->replied)
		return;
	restart_clusterd_reply_timer(x);
	rpc_conn_pause_reading(x->conn, false);
	m.body_case = GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT_MORE;
	m.domain_act_more = &more;
	if (x->query->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACT)
		ctl_send_to_clusterd(x->conn, &m);
}

static void relay_file_part(struct exchange *x, const ProtobufCBinaryData *part, bool last)
{
	if (part->len > x->file_left || (last && part->len < x->file_left)) {
		respond_error(x, STATUS(FAILED), false, "the file does not have the size that was announced");
		return;
	}
	x->file_left -= part->len;
	if (part->len == 0 && x->file_left > 0) {
		exchange_request_file_part(x);
		return;
	}
	uv_timer_stop(&x->timer);
	rpc_conn_pause_reading(x->conn, x->file_left > 0);
	x->callbacks.on_file_part(x->data, part->len ? part->data : (const void *)"", part->len, x->file_left);
	if (x->file_left == 0)
		exchange_cancel_api_request(x);
}

/* Returns false if the message is not one that this file answers with. */
static bool on_file_transfer_reply(struct exchange *x, const Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED && x->match.route->sends_file) {
		x->file_left = x->file_left ?: m->domain_acted->size_bytes;
		relay_file_part(x, &m->domain_acted->data, m->domain_acted->ended);
		return true;
	}
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_TRANSFERS)
		respond_uploads_and_downloads(x, m->transfers);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_TRANSFER_PART)
		respond_file_transfer_chunk(x, m->transfer_part);
	return x->replied;
}

/* ---- Requests for the usage history of a domain or a host, and for the totals of all. */

/* Makes the question of a route whose target is usage_request. since: of the query. */
static int build_resource_usage_query(struct exchange *x, const char *since, struct err *err)
{
	int rc = route_build_clusterd_message(&x->match, NULL, &x->query, err);

	return rc == 0 && *since ? usage_view_parse_since("since", since, &x->query->usage_request->last_s, err) : rc;
}

static void respond_resource_usage(struct exchange *x, const Gantry__CtlUsage *usage)
{
	respond_json(x, 200, x->match.n_names > 0 ? usage_view_history_json(usage) : usage_view_totals_json(usage));
}

/* ---- Requests about backups. They are in repositories, which answer clusterd in several steps; a domain may have some
 * in more than one. */

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x

static Gantry__CtlRepositoryRequest *new_backup_repository_query(struct exchange *x, Gantry__BackupVerb verb)
{
	if (x->query)
		gantry__ctl_message__free_unpacked(x->query, NULL);
	x->query = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->query->body_case = GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST;
	x->query->repository_request = PB_NEW(Gantry__CtlRepositoryRequest, gantry__ctl_repository_request__init);
	x->query->repository_request->verb = verb;
	return x->query->repository_request;
}

/* ---- lists ------------------------------------------------------------------------ */

static void queue_repo_for_backup_listing(json_t *found, const char *name)
{
	json_t *one;
	size_t i;

	json_array_foreach (found, i, one)
		if (strcmp(json_string_value(json_object_get(one, "repository")), name) == 0)
			return;
	json_array_append_new(found, json_pack("{s:s, s:s, s:[]}", "repository", name, "error", "", "backups"));
}

static void list_backups_in_next_repo(struct exchange *x)
{
	const json_t *one = json_array_get(x->found, x->repository_index);
	Gantry__CtlRepositoryRequest *request;

	if (!one) {
		respond_json(x, 200, json_incref(x->found));
		return;
	}
	request = new_backup_repository_query(x, VERB(LIST));
	pb_set_string(&request->repository, json_string_value(json_object_get(one, "repository")));
	pb_set_string(&request->domain, x->match.names[0]);
	restart_clusterd_reply_timer(x);
	send_clusterd_query(x);
}

/* A user who may only see this domain learns of the repositories from the domain. */
static void list_backups_in_all_repos(struct exchange *x)
{
	const Gantry__Domain *d = find_domain_of_path(x);
	const Gantry__ClusterModel *m = x->model->model;

	if (!d)
		return;
	for (size_t i = 0; i < m->n_repositories; i++)
		queue_repo_for_backup_listing(x->found, m->repositories[i]->name);
	for (size_t i = 0; i < d->n_backups; i++)
		queue_repo_for_backup_listing(x->found, d->backups[i]->repository);
	list_backups_in_next_repo(x);
}

/* Labels decide who may do what, so restoring them needs more rights than the rest. */
static bool retry_restore_without_labels(struct exchange *x, const Gantry__CtlError *error)
{
	Gantry__CmdBackupRestore *c = x->warnings ? x->query->propose->command->backup_restore : NULL;

	if (!c || !c->n_labels || json_object_get(x->body, "labels") || error->status != STATUS(PERMISSION))
		return false;
	pb_set_string_array(&c->labels, &c->n_labels, NULL, 0);
	json_array_append_new(x->warnings, json_string("its labels are not restored: that needs the right 'cluster'"));
	send_clusterd_query(x);
	return true;
}

/* Returns false if the error ends the exchange. */
static bool recover_from_backup_api_error(struct exchange *x, const Gantry__CtlError *error)
{
	json_t *one = json_array_get(x->found, x->repository_index);

	if (retry_restore_without_labels(x, error))
		return true;
	/* A repository that cannot be read hides no other one. */
	if (x->match.n_names != 1 || !x->model || error->status != STATUS(FAILED))
		return false;
	json_object_set_new(one, "error", json_string(error->text));
	x->repository_index++;
	list_backups_in_next_repo(x);
	return true;
}

static void on_backups_listed(struct exchange *x, const Gantry__BackupStep *step)
{
	json_t *one = json_array_get(x->found, x->repository_index),
	       *list = x->model ? json_object_get(one, "backups") : x->found;
	const char *repository = x->query->repository_request->repository;

	if (step->backup)
		json_array_append_new(
			list, view_backup_json(step->backup, repository, step->n_damage ? step->damage[0] : NULL));
	if (!step->ended)
		return;
	if (!x->model) {
		respond_json(x, 200, json_incref(x->found));
		return;
	}
	x->repository_index++;
	list_backups_in_next_repo(x);
}

/* ---- verifying, which can take hours ---------------------------------------------------- */

static void on_backup_verify_progress(struct exchange *x, const Gantry__BackupStep *step)
{
	struct buf part = {0};
	json_t *json;

	for (size_t i = 0; i < step->n_damage; i++)
		json_array_append_new(x->found, step->backup && x->match.n_names == 1
							? json_sprintf("%s/%" PRIu64 ": %s", step->backup->domain_uuid,
								       step->backup->time_ms, step->damage[i])
							: json_string(step->damage[i]));
	json = step->ended ? json_pack("{s:O}", "damage", x->found)
			   : json_pack("{s:I, s:I}", "done_bytes", (json_int_t)step->done_bytes, "total_bytes",
				       (json_int_t)step->total_bytes);
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);

	json_decref(json);
	buf_printf(&part, "%sdata: %s\n\n", step->ended ? "event: end\n" : "", text);
	x->begun = true;
	x->callbacks.on_part(x->data, part.data, part.len);
	buf_free(&part);
	if (!step->ended)
		return;
	x->callbacks.on_end(x->data);
	exchange_cancel_api_request(x);
}

/* ---- restoring ------------------------------------------------------------------------ */

static bool is_backup_restore_api_route(const struct route *r)
{
	return strstr(r->path, "/restore") != NULL;
}

/* The texts are borrowed from the client's request. */
static int read_restore_options(const struct exchange *x, struct restore_options *options, struct err *err)
{
	const char *as = "", *pool = "", *disks = "";
	json_t *labels;
	json_error_t why;
	int start = 0, live = 0, skip_damaged = 0, force = 0;

	if (x->body && json_unpack_ex(x->body, &why, 0, "{s?s, s?s, s?s, s?b, s?b, s?b, s?b, s?o !}", "as", &as, "pool",
				      &pool, "disks", &disks, "start", &start, "live", &live, "skip_damaged",
				      &skip_damaged, "force", &force, "labels", &labels))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "a restore takes 'as', 'pool', 'disks' and 'labels', and the booleans "
				      "'start', 'live', "
				      "'skip_damaged' and 'force': %s",
				      why.text);
	*options = (struct restore_options){.as = *as ? as : NULL,
					    .pool = *pool ? pool : NULL,
					    .disks = *disks ? disks : NULL,
					    .start = start,
					    .live = live,
					    .skip_damaged = skip_damaged,
					    .force = force};
	return 0;
}

/* A TCP port for a display needs the right 'cluster', and the original may still have it. */
static void omit_vnc_ports_of_restored_domain(struct exchange *x, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_displays; i++) {
		if (!*spec->displays[i]->vnc_listen)
			continue;
		pb_set_string(&spec->displays[i]->vnc_listen, NULL);
		json_array_append_new(
			x->warnings,
			json_string("its VNC port is not restored: set 'vnclisten' again "
				    "with 'clusterctl edit'; until then its display can only be reached over "
				    "the console, and with 'clusterctl vnc'"));
	}
}

/* labels: of the request; NULL: none. */
static int add_labels_to_restore(const json_t *labels, Gantry__CmdBackupRestore *c, struct err *err)
{
	const json_t *one;
	size_t i;

	if (labels && (!json_is_array(labels) || c->in_place))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "'labels' must be a list, and is only for a restore that creates a domain");
	json_array_foreach (labels, i, one)
		pb_string_append(&c->labels, &c->n_labels, json_string_value(one) ?: "");
	return 0;
}

static void restore_backup(struct exchange *x)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	Gantry__Command *command = PB_NEW(Gantry__Command, gantry__command__init);
	struct restore_options options;
	struct err err = {0};
	int rc = read_restore_options(x, &options, &err);

	options.repository = x->repository;
	if (rc == 0)
		rc = backup_restore_build_command(x->model->model, x->backup, &options, NULL, &command->backup_restore,
						  &err);
	if (rc == 0) {
		command->body_case = GANTRY__COMMAND__BODY_BACKUP_RESTORE;
		x->warnings = json_array();
		if (!command->backup_restore->in_place)
			omit_vnc_ports_of_restored_domain(x, command->backup_restore->spec);
		rc = add_labels_to_restore(json_object_get(x->body, "labels"), command->backup_restore, &err);
	}
	m->body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m->propose = PB_NEW(Gantry__CtlPropose, gantry__ctl_propose__init);
	m->propose->command = command;
	gantry__ctl_message__free_unpacked(x->query, NULL);
	x->query = m;
	if (rc < 0)
		respond_error(x, (Gantry__Status)err.status, false, err.text);
	else
		send_clusterd_query(x);
}

/* A restore goes on with the model, because the names of the new volumes must be free. */
static void on_backup_shown(struct exchange *x, const Gantry__BackupStep *step)
{
	if (!step->backup) {
		respond_error(x, STATUS(NO_SUCH), false, "there is no such backup");
		return;
	}
	if (!is_backup_restore_api_route(x->match.route)) {
		respond_json(x, 200, view_backup_json(step->backup, x->query->repository_request->repository, NULL));
		return;
	}
	x->backup = pb_clone(step->backup);
	x->repository = str_dup(x->query->repository_request->repository);
	gantry__ctl_message__free_unpacked(x->query, NULL);
	build_cluster_model_query(x, KIND(DOMAIN) | KIND(VOLUME), restore_backup);
	send_clusterd_query(x);
}

/* ---- all of them ------------------------------------------------------------------------- */

static void on_backup_files_step(struct exchange *x, const Gantry__BackupStep *step)
{
	json_t *all;

	if (step->ready)
		x->file_left = step->total_bytes;
	if (step->ready || x->file_left) {
		relay_file_part(x, &step->data, step->ended);
	} else if (step->ended) {
		all = pbjson_from_message(&step->base, true);
		respond_json(x, 200,
			     json_pack("{s:O, s:O}", "file_systems", json_object_get(all, "file_systems"), "files",
				       json_object_get(all, "files")));
		json_decref(all);
	}
}

static void on_backup_repository_reply(struct exchange *x, const Gantry__BackupStep *step)
{
	Gantry__BackupVerb verb = x->query->repository_request->verb;

	if (!x->is_stream)
		restart_clusterd_reply_timer(x);
	if (verb == VERB(LIST))
		on_backups_listed(x, step);
	else if (verb == VERB(VERIFY))
		on_backup_verify_progress(x, step);
	else if (step->ended && verb == VERB(SHOW))
		on_backup_shown(x, step);
	else if (verb == VERB(FILES))
		on_backup_files_step(x, step);
	else if (step->ended && verb == VERB(GC))
		respond_json(x, 200, json_pack("{s:I}", "freed_bytes", (json_int_t)step->freed_bytes));
	else if (step->ended && verb == VERB(RECOVER))
		respond_json(x, 200, json_pack("{s:I}", "recovered", (json_int_t)step->recovered));
	else if (step->ended)
		respond_json(x, 200,
			     json_pack("{s:s}", "text",
				       "the backup is deleted; the next garbage collection of the repository frees its "
				       "space"));
}

/* Makes its first question. */
static int build_backup_repo_request(struct exchange *x, struct err *err)
{
	bool is_restore = is_backup_restore_api_route(x->match.route);
	struct restore_options options;
	int rc = is_restore ? read_restore_options(x, &options, err) : 0;

	if (rc == 0)
		rc = route_build_clusterd_message(&x->match, is_restore ? NULL : x->body, &x->query, err);
	if (rc < 0)
		return rc;
	x->reply_ms = LIMIT_REPOSITORY_PROBE_MS;
	x->found = json_array();
	if (x->query->repository_request->verb == VERB(RECOVER) && !x->query->repository_request->time_ms)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "name the time before the damage in 'time_ms'");
	x->is_stream = x->query->repository_request->verb == VERB(VERIFY);
	if (strcmp(x->match.route->path, "domains/{}/backups") == 0) {
		gantry__ctl_message__free_unpacked(x->query, NULL);
		build_cluster_model_query(x, KIND(DOMAIN), list_backups_in_all_repos);
	}
	return 0;
}

/* ---- Replies from clusterd */

static void on_cluster_command_result(struct exchange *x, const Gantry__CommandResult *result)
{
	json_t *json;

	if (result && result->overtaken && retry_api_patch(x))
		return;
	free(TAKE_PTR(x->idempotency_key));
	x->reply.replayed = result && result->replayed;
	if (result && result->key_reused) {
		respond_error_with_status(x, 422, result->status, result->text);
		return;
	}
	if (!result || result->status != STATUS(OK)) {
		respond_error(x, result ? result->status : STATUS(FAILED), false,
			      result ? result->text : "clusterd sent no result");
		return;
	}
	if (x->preview) {
		x->dry_run = false;
		gantry__ctl_message__free_unpacked(x->query, NULL);
		x->query = TAKE_PTR(x->preview);
		send_clusterd_query(x);
		return;
	}
	x->affected = affected_objects_to_json(result);
	json = json_pack("{s:o*, s:o*}", "dry_run", result->dry_run ? json_true() : NULL, "spec",
			 result->spec ? pbjson_from_message(&result->spec->base, false) : NULL);
	if (result->task_id != 0)
		json_object_set_new(json, "task", json_integer((json_int_t)result->task_id));
	if (*result->uuid != '\0')
		json_object_set_new(json, "uuid", json_string(result->uuid));
	if (*result->text != '\0')
		json_object_set_new(json, "text", json_string(result->text));
	if (result->task_id != 0)
		snprintf(x->reply.location, sizeof(x->reply.location), ROUTE_PREFIX "tasks/%" PRIu64, result->task_id);
	add_affected_and_warnings(x, json);
	if (result->task_id == 0 || x->wait_s == 0) {
		respond_json(x, result->task_id != 0 ? 202 : 200, json);
		return;
	}
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);
	json_decref(json);
	buf_printf(&x->reply.body, "%s\n", text);
	uv_timer_start(&x->timer, on_task_wait_timeout, x->wait_s * 1000, 0);
	build_task_subscription(x, result->task_id);
	send_clusterd_query(x);
}

static void on_watched_task_update(struct exchange *x, const Gantry__CtlTask *now)
{
	/* Each has a task. That of the last one is the command's, and was awaited first. */
	const json_t *volumes = json_object_get(x->affected, "deleted_volumes");

	if (!now->ended)
		return;
	if (now->task->state != GANTRY__TASK_STATE__TASK_STATE_DONE) {
		respond_error(x, STATUS(FAILED), false, now->task->reason);
	} else if (x->awaited_volumes + 1 < json_array_size(volumes)) {
		const json_t *task = json_object_get(json_array_get(volumes, x->awaited_volumes++), "task");

		build_task_subscription(x, (uint64_t)json_integer_value(task));
		send_clusterd_query(x);
	} else {
		respond_json(x, 200, add_affected_and_warnings(x, view_task_json(NULL, now->task, false)));
	}
}

static void on_cluster_status_reply(struct exchange *x, const Gantry__CtlStatus *status)
{
	x->status = pbjson_from_message(&status->base, true);
	gantry__ctl_message__free_unpacked(x->query, NULL);
	build_cluster_model_query(x, patch_cluster.kinds, respond_cluster_status);
	send_clusterd_query(x);
}

/* Answers with any other message as it is. Secrets are left out: they are bytes, which JSON does not have. */
static void forward_clusterd_reply_as_json(struct exchange *x, const Gantry__CtlMessage *m)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field(&gantry__ctl_message__descriptor, (unsigned)m->body_case);

	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED && !m->domain_acted->ended)
		return;
	if (!f)
		respond_error(x, STATUS(FAILED), false,
			      "clusterd sent an answer that this gantry-httpd does not understand");
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED)
		on_fence_device_test_reply(x, m->fence_tested);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_ME)
		respond_with_etag(x, "", pbjson_from_message(&m->me->base, true));
	else
		respond_json(x, m->body_case == GANTRY__CTL_MESSAGE__BODY_FACTOR_NEEDED ? 401 : 200,
			     pbjson_from_message(&m->result->base, true));
}

/* ---- the connection to clusterd ---------------------------------------------------- */

static void on_api_clusterd_message(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct exchange *x = data;
	Gantry__CtlMessage *m =
		x->over || x->replied ? NULL : gantry__ctl_message__unpack(NULL, frame->len, frame->payload);

	if (!m)
		return;
	x->outstanding = x->repeatable = false;
	x->reply.accepted = *x->token && (m->body_case != GANTRY__CTL_MESSAGE__BODY_ERROR || !m->error->nobody);
	if (x->verify && m->body_case != GANTRY__CTL_MESSAGE__BODY_ERROR &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_MODEL) {
		verify_steps_add_health_reply(x->verify, m);
		run_next_health_check_query(x);
		return;
	}
	switch (m->body_case) {
	case GANTRY__CTL_MESSAGE__BODY_ERROR:
		if (x->found && recover_from_backup_api_error(x, m->error))
			break;
		respond_error_with_status(
			x, m->error->too_many ? 429 : problem_error_to_http_status(m->error->status, m->error->nobody),
			m->error->status, m->error->text);
		break;
	case GANTRY__CTL_MESSAGE__BODY_MODEL:
		on_cluster_state_page_reply(x, m);
		break;
	case GANTRY__CTL_MESSAGE__BODY_RESULT:
		on_cluster_command_result(x, m->result->result);
		break;
	case GANTRY__CTL_MESSAGE__BODY_TASK:
		(x->match.collection ? on_polled_task_update : on_watched_task_update)(x, m->task);
		break;
	case GANTRY__CTL_MESSAGE__BODY_EVENTS:
		forward_events_as_sse(x, m->events);
		break;
	case GANTRY__CTL_MESSAGE__BODY_USAGE:
		respond_resource_usage(x, m->usage);
		break;
	case GANTRY__CTL_MESSAGE__BODY_LOGGED_IN:
		on_api_login_succeeded(x, m->logged_in);
		break;
	case GANTRY__CTL_MESSAGE__BODY_STATUS:
		on_cluster_status_reply(x, m->status);
		break;
	case GANTRY__CTL_MESSAGE__BODY_BACKUP_STEP:
		on_backup_repository_reply(x, m->backup_step);
		break;
	case GANTRY__CTL_MESSAGE__BODY_BUG_REPORT_PART:
		on_bug_report_part(x, m->bug_report_part);
		break;
	case GANTRY__CTL_MESSAGE__BODY_BACKUP_PART:
		on_cluster_backup_part(x, m->backup_part);
		break;
	default:
		if (!on_file_transfer_reply(x, m))
			forward_clusterd_reply_as_json(x, m);
	}
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_clusterd_reply_timeout(uv_timer_t *timer)
{
	respond_error(timer->data, STATUS(TIMEOUT), false, "clusterd has not answered in time");
}

/* Gives clusterd x->reply_ms from now. */
static void restart_clusterd_reply_timer(struct exchange *x)
{
	uv_timer_start(&x->timer, on_clusterd_reply_timeout, route_clusterd_timeout_ms(x->match.route, x->reply_ms), 0);
}

static void send_event_stream_heartbeat(uv_timer_t *timer)
{
	struct exchange *x = timer->data;

	if (x->begun)
		x->callbacks.on_part(x->data, ":\n\n", 3);
}

static void on_api_clusterd_connected(struct rpc_conn *conn, void *data)
{
	struct exchange *x = data;

	if (x->over)
		return;
	send_clusterd_query(x);
	if (x->is_stream)
		uv_timer_start(&x->timer, send_event_stream_heartbeat, HEARTBEAT_MS, HEARTBEAT_MS);
}

static void connect_api_to_clusterd(struct exchange *x, struct rpc_conn *idle);

static void on_api_clusterd_disconnected(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct exchange *x = data;
	bool waits = !x->over && !x->replied;

	x->conn = NULL;
	/* clusterd may have ended the connection while it was idle, for example with its token. */
	if (waits && x->repeatable)
		connect_api_to_clusterd(x, NULL);
	else if (waits)
		respond_error(x, STATUS(UNAVAILABLE), false,
			      "clusterd on this host does not answer: try again, or use another host");
	free_api_request_if_closed(x);
}

/* Sends the first question on the idle connection, or (NULL) on a new one. */
static void connect_api_to_clusterd(struct exchange *x, struct rpc_conn *idle)
{
	static const struct rpc_callbacks rpc = {.on_open = on_api_clusterd_connected,
						 .on_frame = on_api_clusterd_message,
						 .on_close = on_api_clusterd_disconnected};
	struct err err = {0};

	x->conn = idle;
	x->repeatable &= idle != NULL;
	if (!idle &&
	    rpc_connect_unix(x->upstream->loop, x->upstream->socket, 1u << FRAME_CTL, &rpc, x, &x->conn, &err) < 0) {
		respond_error(x, STATUS(UNAVAILABLE), false, "clusterd does not run on this host: use another host");
		return;
	}
	x->handles++;
	restart_clusterd_reply_timer(x);
	if (!idle)
		return;
	rpc_conn_set_callbacks(idle, &rpc, x);
	on_api_clusterd_connected(idle, x);
}

/* ---- questions --------------------------------------------------------------------- */

static json_t *parse_request_json_body(const struct exchange_request *request, struct err *err)
{
	json_error_t why;
	json_t *json = json_loadb(request->body, request->body_len, 0, &why);

	if (!json)
		err_set_status(err, EINVAL, STATUS(BAD_DATA), "the body is not JSON: line %d: %s", why.line, why.text);
	return json;
}

static int fail_api_path_not_found(const struct exchange *x, const struct exchange_request *request, struct err *err)
{
	if (x->match.other_method)
		return err_set_status(err, EOPNOTSUPP, STATUS(USAGE),
				      "%s is not supported for %.100s; see " ROUTE_PREFIX "openapi.json",
				      request->method, request->path);
	return err_set_status(err, ENOENT, STATUS(NO_SUCH),
			      "there is no " ROUTE_PREFIX "%.100s; see " ROUTE_PREFIX "openapi.json", request->path);
}

static int build_clusterd_query_for_route(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	const struct route *r = x->match.route;

	if (r->patch) {
		x->body = x->body ? x->body : json_object();
		build_patch_target_query(x);
		return 0;
	}
	if (*request->if_match)
		return err_set_status(
			err, EINVAL, STATUS(USAGE),
			"If-Match only works with PATCH of the cluster, a domain, pool, network or rule: leave it out");
	if (domain_config_adapt_body(r->target, x->body, err) < 0)
		return -EINVAL;
	if (strcmp(r->target, "domain_create") == 0 && json_object_get(x->body, "config"))
		x->warnings = json_array();
	/* These texts are parsed only after clusterd has accepted the token. */
	if (x->warnings || domain_config_has_user_data(r->target, x->body)) {
		build_cluster_model_query(x, KIND(HOST), create_domain);
		return 0;
	}
	if (strcmp(r->target, "usage_request") == 0)
		return build_resource_usage_query(x, request->since, err);
	if (strcmp(r->target, "repository_request") == 0)
		return build_backup_repo_request(x, err);
	if (r->view) {
		build_cluster_model_query(
			x, KIND(HOST) | (x->match.n_names ? KIND(POOL) | KIND(DOMAIN) : KIND(SETTINGS)), respond_view);
		return 0;
	}
	if (strcmp(r->path, "cluster/verify") == 0)
		x->verify = verify_steps_new_health_check();
	if (x->dry_run && route_find_dry_run_variant(r) &&
	    route_build_dry_run_message(&x->match, x->body, &x->preview, err) < 0)
		return -EINVAL;
	return route_build_clusterd_message(&x->match, x->body, &x->query, err);
}

/* Two requests are the same if they differ at most in `wait`, and in the layout of their JSON. */
static int take_idempotency_key(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	const char *key = request->idempotency_key;
	_cleanup_free_ char *body = NULL, *whole = NULL;
	size_t len = 0;

	if (!key || x->dry_run)
		return 0;
	while (key[len] >= ' ' && key[len] <= '~')
		len++;
	if (key[len] || len == 0 || len > LIMIT_IDEMPOTENCY_KEY_CHARS)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "Idempotency-Key must have 1 to %d printable ASCII characters, such as a UUID",
				      LIMIT_IDEMPOTENCY_KEY_CHARS);
	body = json_dumps(x->body, JSON_COMPACT | JSON_SORT_KEYS);
	whole = str_printf("%s %s\n%s\n%s\n%s", request->method, request->path, x->project, x->if_match, body ?: "{}");
	credential_hash(whole, x->request_digest);
	x->idempotency_key = str_dup(key);
	return 0;
}

/* A misspelt dry run must not be carried out. */
static int check_url_query_parameters(const struct exchange_request *request, struct err *err)
{
	const char *text = request->dry_run;

	if (request->wait[strspn(request->wait, "0123456789")] != '\0')
		return err_set_status(err, EINVAL, STATUS(USAGE), "wait must be a number of seconds, not '%s'",
				      request->wait);
	if (!*text || strcmp(text, "true") == 0 || strcmp(text, "false") == 0)
		return 0;
	return err_set_status(err, EINVAL, STATUS(USAGE), "dry_run must be true or false, not '%s'", text);
}

/* Makes the question to clusterd. */
static int build_clusterd_request(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	bool get = strcmp(request->method, "GET") == 0;
	int rc = check_url_query_parameters(request, err);

	if (rc == 0 && route_is_upload_or_download(request->method, request->path))
		return build_file_transfer_request(x, request, err);
	if (rc == 0 && request->body_len)
		x->body = parse_request_json_body(request, err);
	if (rc < 0 || (request->body_len && !x->body) || (!get && take_idempotency_key(x, request, err) < 0))
		return -EINVAL;
	if (get && strcmp(request->path, "metrics") == 0) {
		build_cluster_model_query(x, ALL_KINDS, respond_metrics);
		x->query->model_request->metrics = true;
	} else if (get && strcmp(request->path, "stream") == 0) {
		build_event_stream_request(x, request);
	} else if (strcmp(request->method, "POST") == 0 && strcmp(request->path, "login") == 0) {
		rc = build_login_request(x, request->address, err);
	} else if (strcmp(request->method, "POST") == 0 && strcmp(request->path, "logout") == 0) {
		build_logout_request(x);
	} else if (!route_find_by_url_path(request->method, request->path, &x->match)) {
		rc = fail_api_path_not_found(x, request, err);
	} else if (x->match.collection) {
		const struct item_query query = {request->fields, request->after, request->limit, request->order};

		rc = item_filter_from_http_request(&x->filter, x->match.collection->keys, x->match.names,
						   x->match.n_names, &query, err);
		build_cluster_model_query(x, x->match.collection->kinds, respond_rest_collection);
		build_task_long_poll(x);
	} else {
		rc = build_clusterd_query_for_route(x, request, err);
	}
	return rc;
}

static bool is_openapi_request(const struct exchange_request *request)
{
	return strcmp(request->method, "GET") == 0 && strcmp(request->path, "openapi.json") == 0;
}

struct exchange *exchange_begin_api_request(struct exchange_upstream *upstream, const struct exchange_request *request,
					    const struct exchange_callbacks *callbacks, void *data)
{
	struct exchange *x = mem_alloc(sizeof(*x));
	struct err err = {0};
	int rc;

	x->upstream = upstream;
	x->callbacks = *callbacks;
	x->data = data;
	x->token = str_dup(request->token);
	x->address = str_dup(request->address);
	x->project = str_dup(request->project ?: "");
	x->if_match = str_dup(request->if_match);
	x->if_none_match = str_dup(request->if_none_match);
	x->dry_run = strcmp(request->dry_run, "true") == 0;
	x->wait_s = strtoull(request->wait, NULL, 10);
	x->wait_s = x->wait_s > WAIT_MAX_S ? WAIT_MAX_S : x->wait_s;
	uv_timer_init(upstream->loop, &x->timer);
	x->timer.data = x;
	x->handles = 1;
	x->reply_ms = REPLY_MS;
	if (is_openapi_request(request)) {
		respond_json(x, 200, openapi_document());
		return x;
	}
	rc = build_clusterd_request(x, request, &err);
	if (rc < 0) {
		respond_error_with_status(x, rc == -EOPNOTSUPP ? 405 : problem_error_to_http_status(err.status, false),
					  err.status, err.text);
		return x;
	}
	x->repeatable = strcmp(request->method, "GET") == 0;
	connect_api_to_clusterd(x, idle_conns_take_for_reuse(&upstream->idle, x->token));
	return x;
}
