#include "api/httpd/exchange.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/view/metrics_text.h"
#include "lib/view/model_pages.h"
#include "lib/view/view_json.h"
#include "api/httpd/cluster_patch.h"
#include "api/httpd/domain_config.h"
#include "api/httpd/exchange_internal.h"
#include "api/httpd/object_patch.h"
#include "api/httpd/openapi.h"
#include "api/httpd/problem.h"
#include "api/httpd/verify_steps.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/ctl_send.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/rpc.h"

#define WAIT_MAX_S 600
#define ALL_KINDS /* except events */                                                                                  \
	(KIND(SETTINGS) | KIND(HOST) | KIND(POOL) | KIND(TASK) | KIND(DOMAIN) | KIND(IMAGE) | KIND(SNAPSHOT) |         \
	 KIND(VOLUME))
#define ANSWER_MS 30000
#define HEARTBEAT_MS 15000 /* of a stream: proxies close idle connections */
#define JSON_TYPE "application/json"

/* ---- the end ------------------------------------------------------------------- */

static void maybe_free(struct exchange *x)
{
	if (--x->handles > 0)
		return;
	if (x->question)
		gantry__ctl_message__free_unpacked(x->question, NULL);
	if (x->model)
		gantry__ctl_model__free_unpacked(x->model, NULL);
	verify_steps_free(x->verify);
	route_match_clear(&x->match);
	item_filter_clear(&x->filter);
	buf_free(&x->answer.body);
	free(x->answer.set_token);
	free(x->token);
	free(x->address);
	free(x->if_match);
	free(x->if_none_match);
	json_decref(x->body);
	json_decref(x->warnings);
	json_decref(x->status);
	json_decref(x->found);
	if (x->backup)
		gantry__backup__free_unpacked(x->backup, NULL);
	if (x->next)
		gantry__ctl_message__free_unpacked(x->next, NULL);
	free(x);
}

static void on_timer_closed(uv_handle_t *handle)
{
	maybe_free(handle->data);
}

void exchange_drop(struct exchange *x)
{
	if (!x || x->over)
		return;
	x->over = true;
	if (x->conn && x->answer.accepted && !x->outstanding && !x->lasting) {
		idle_conns_put(&x->upstream->idle, x->conn, x->token);
		x->handles--;
	} else if (x->conn) {
		rpc_conn_close(x->conn, NULL);
	}
	uv_close((uv_handle_t *)&x->timer, on_timer_closed);
}

/* ---- answers --------------------------------------------------------------------- */

static void deliver(uv_timer_t *timer)
{
	struct exchange *x = timer->data;

	x->callbacks.on_answer(x->data, &x->answer);
	exchange_drop(x);
}

/* Delivers x->answer from the loop, so that no caller is called back from within its own call. */
static void answer(struct exchange *x, int status, const char *type)
{
	if (x->answered || x->over)
		return;
	x->answered = true;
	x->answer.status = status;
	x->answer.type = type;
	uv_timer_start(&x->timer, deliver, 0, 0);
}

void exchange__answer_json(struct exchange *x, int status, json_t *json)
{
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));

	json_decref(json);
	x->answer.body.len = 0;
	buf_printf(&x->answer.body, "%s\n", text ? text : "null");
	answer(x, status, JSON_TYPE);
}

void exchange__answer_code(struct exchange *x, int code, Gantry__Status status, const char *text)
{
	if (x->begun) {
		/* In a stream the error is an event. */
		buf_printf(&x->answer.body, "event: end\ndata: ");
		problem_text(code, status, text, &x->answer.body);
		buf_printf(&x->answer.body, "\n");
		x->callbacks.on_part(x->data, x->answer.body.data, x->answer.body.len);
		x->callbacks.on_end(x->data);
		exchange_drop(x);
		return;
	}
	x->answer.body.len = 0;
	problem_text(code, status, text, &x->answer.body);
	answer(x, code, "application/problem+json");
}

void exchange__answer_problem(struct exchange *x, Gantry__Status status, bool nobody, const char *text)
{
	exchange__answer_code(x, problem_code(status, nobody), status, text);
}

/* Answers with an ETag, or with 304 if the client already has this version. setup: the tag of the object's
 * configuration, or "" if it cannot be changed. The ETag begins with it, and If-Match compares only this part: a
 * domain's state changes all the time. */
static void answer_tagged(struct exchange *x, const char *setup, json_t *json)
{
	exchange__answer_json(x, 200, json);
	snprintf(x->answer.etag, sizeof(x->answer.etag), "\"%s%s%08x%08zx\"", setup, *setup ? "-" : "",
		 str_hash(buf_str(&x->answer.body)), x->answer.body.len);
	if (strcmp(x->if_none_match, x->answer.etag) == 0) {
		x->answer.status = 304;
		x->answer.body.len = 0;
	}
}

void exchange__send_question(struct exchange *x)
{
	x->outstanding = true;
	x->lasting |= x->question->body_case != GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST &&
		      x->question->body_case != GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	pb_set_string(&x->question->address, x->address);
	x->question->credential = x->token;
	ctl_send_message(x->conn, x->question);
	x->question->credential = (char *)protobuf_c_empty_string;
}

void exchange__send_next(struct exchange *x)
{
	gantry__ctl_message__free_unpacked(x->question, NULL);
	x->question = x->next;
	x->next = NULL;
	exchange__send_question(x);
}

void exchange__ask_model(struct exchange *x, unsigned kinds, void (*use)(struct exchange *x))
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
	r->brief = c && c->brief;
	r->access_lists = c && c->access_lists;
	if (domain && x->match.n_names == 1)
		pb_string_append(&r->domains, &r->n_domains, x->match.names[0]);
	x->question = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);
	x->question->body_case = GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST;
	x->question->model_request = r;
	x->use_model = use;
}

static void answer_metrics(struct exchange *x)
{
	metrics_text(x->model, &x->answer.body);
	answer(x, 200, "application/openmetrics-text; version=1.0.0; charset=utf-8");
}

/* 'cluster verify' asks for the cluster's status, its whole state, and the effect of losing each host. */
static void verify_next(struct exchange *x)
{
	Gantry__CtlMessage *next = x->model ? verify_steps_ask(x->verify, x->model) : NULL;

	if (x->model && !next) {
		answer_tagged(x, "", verify_steps_json(x->verify, x->model));
		return;
	}
	gantry__ctl_message__free_unpacked(x->question, NULL);
	x->question = next;
	if (!next)
		exchange__ask_model(x, ALL_KINDS, verify_next);
	exchange__send_question(x);
}

static void answer_items(struct exchange *x)
{
	const struct collection *c = x->match.collection;
	json_t *(*items)(const Gantry__CtlModel *) = x->match.n_names > 0 && c->in_full ? c->in_full : c->items;
	struct err err = {0};
	json_t *found = item_filter_apply(&x->filter, items(x->model), &err);
	const struct object_patch *patch = x->match.n_names > 0 ? route_patch_of(c) : NULL;
	char setup[DOMAIN_TAG_CHARS] = "";

	if (found && patch)
		patch->tag(patch->find(x->model->model, x->match.names[0]), setup);
	if (found)
		answer_tagged(x, setup, found);
	else
		exchange__answer_problem(x, (Gantry__Status)err.status, false, err.text);
}

/* Adds the warnings that 'clusterctl create' would print. */
static json_t *with_warnings(const struct exchange *x, json_t *json)
{
	if (json_array_size(x->warnings) > 0)
		json_object_set(json, "warnings", x->warnings);
	return json;
}

static void create_domain(struct exchange *x)
{
	Gantry__CtlMessage *create;
	struct err err = {0};
	int rc = domain_config_read(x->model, x->body, x->warnings, &err);

	if (rc == 0)
		rc = route_message(&x->match, x->body, &create, &err);
	if (rc < 0) {
		exchange__answer_problem(x, (Gantry__Status)err.status, false, err.text);
		return;
	}
	gantry__ctl_message__free_unpacked(x->question, NULL);
	x->question = create;
	if (x->dry_run)
		exchange__answer_json(x, 200,
				      with_warnings(x, json_pack("{s:O}", "spec", json_object_get(x->body, "spec"))));
	else
		exchange__send_question(x);
}

static void answer_status(struct exchange *x)
{
	const Gantry__ClusterModel *m = x->model->model;
	char setup[DOMAIN_TAG_CHARS];

	json_object_set_new(x->status, "settings", cluster_patch_settings(m));
	patch_cluster.tag(m, setup);
	answer_tagged(x, setup, json_incref(x->status));
}

static void on_model(struct exchange *x, Gantry__CtlMessage *m)
{
	Gantry__CtlModel *page = m->model;

	m->model = NULL;
	m->body_case = GANTRY__CTL_MESSAGE__BODY__NOT_SET;
	if (!x->model)
		x->model = page;
	else
		model_pages_add(x->model, page);
	if (x->model->last) {
		if (x->question->model_request->after)
			gantry__model_place__free_unpacked(x->question->model_request->after, NULL);
		x->question->model_request->after = pb_clone(x->model->last);
		exchange__send_question(x);
		return;
	}
	x->use_model(x);
}

static void watch_task(struct exchange *x, uint64_t task_id)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	m->body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_TASK;
	m->watch_task = PB_NEW(Gantry__CtlWatchTask, gantry__ctl_watch_task__init);
	m->watch_task->task_id = task_id;
	gantry__ctl_message__free_unpacked(x->question, NULL);
	x->question = m;
	exchange__send_question(x);
}

/* The client's time to wait is over, and the task still runs. */
static void on_waited(uv_timer_t *timer)
{
	struct exchange *x = timer->data;

	answer(x, 202, JSON_TYPE);
}

static void on_result(struct exchange *x, const Gantry__CommandResult *result)
{
	json_t *json;

	if (result && result->overtaken && exchange__patch_again(x))
		return;
	if (!result || result->status != STATUS(OK)) {
		exchange__answer_problem(x, result ? result->status : STATUS(FAILED), false,
					 result ? result->text : "clusterd sent no result");
		return;
	}
	json = json_object();
	if (result->task_id != 0)
		json_object_set_new(json, "task", json_integer((json_int_t)result->task_id));
	if (*result->uuid != '\0')
		json_object_set_new(json, "uuid", json_string(result->uuid));
	if (*result->text != '\0')
		json_object_set_new(json, "text", json_string(result->text));
	if (result->task_id != 0)
		snprintf(x->answer.location, sizeof(x->answer.location), ROUTE_PREFIX "tasks/%" PRIu64,
			 result->task_id);
	with_warnings(x, json);
	if (result->task_id == 0 || x->wait_s == 0) {
		exchange__answer_json(x, result->task_id != 0 ? 202 : 200, json);
		return;
	}
	_cleanup_free_ char *text = json_dumps(json, JSON_COMPACT);
	json_decref(json);
	buf_printf(&x->answer.body, "%s\n", text);
	uv_timer_start(&x->timer, on_waited, x->wait_s * 1000, 0);
	watch_task(x, result->task_id);
}

static void on_task(struct exchange *x, const Gantry__CtlTask *now)
{
	if (!now->ended)
		return;
	if (now->task->state == GANTRY__TASK_STATE__TASK_STATE_DONE)
		exchange__answer_json(x, 200, with_warnings(x, view_task_json(NULL, now->task, false)));
	else
		exchange__answer_problem(x, STATUS(FAILED), false, now->task->reason);
}

static void on_status(struct exchange *x, const Gantry__CtlStatus *status)
{
	x->status = pbjson_from_message(&status->base, true);
	gantry__ctl_message__free_unpacked(x->question, NULL);
	exchange__ask_model(x, patch_cluster.kinds, answer_status);
	exchange__send_question(x);
}

/* Answers with any other message as it is. Secrets are left out: they are bytes, which JSON does not have. */
static void on_other(struct exchange *x, const Gantry__CtlMessage *m)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field(&gantry__ctl_message__descriptor, (unsigned)m->body_case);

	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED && !m->domain_acted->ended)
		return;
	if (!f)
		exchange__answer_problem(x, STATUS(FAILED), false,
					 "clusterd sent an answer that this gantry-httpd does not understand");
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_FENCE_TESTED)
		exchange__on_fence_tested(x, m->fence_tested);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_ME)
		answer_tagged(x, "", pbjson_from_message(&m->me->base, true));
	else
		exchange__answer_json(x, m->body_case == GANTRY__CTL_MESSAGE__BODY_FACTOR_NEEDED ? 401 : 200,
				      pbjson_from_message(&m->result->base, true));
}

/* ---- the connection to clusterd ---------------------------------------------------- */

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct exchange *x = data;
	Gantry__CtlMessage *m =
		x->over || x->answered ? NULL : gantry__ctl_message__unpack(NULL, frame->len, frame->payload);

	if (!m)
		return;
	x->outstanding = x->repeatable = false;
	x->answer.accepted = *x->token && (m->body_case != GANTRY__CTL_MESSAGE__BODY_ERROR || !m->error->nobody);
	if (x->verify && m->body_case != GANTRY__CTL_MESSAGE__BODY_ERROR &&
	    m->body_case != GANTRY__CTL_MESSAGE__BODY_MODEL) {
		verify_steps_take(x->verify, m);
		verify_next(x);
		return;
	}
	switch (m->body_case) {
	case GANTRY__CTL_MESSAGE__BODY_ERROR:
		if (x->found && exchange__take_error(x, m->error))
			break;
		exchange__answer_code(x, m->error->too_many ? 429 : problem_code(m->error->status, m->error->nobody),
				      m->error->status, m->error->text);
		break;
	case GANTRY__CTL_MESSAGE__BODY_MODEL:
		on_model(x, m);
		break;
	case GANTRY__CTL_MESSAGE__BODY_RESULT:
		on_result(x, m->result->result);
		break;
	case GANTRY__CTL_MESSAGE__BODY_TASK:
		on_task(x, m->task);
		break;
	case GANTRY__CTL_MESSAGE__BODY_EVENTS:
		exchange__on_events(x, m->events);
		break;
	case GANTRY__CTL_MESSAGE__BODY_USAGE:
		exchange__on_usage(x, m->usage);
		break;
	case GANTRY__CTL_MESSAGE__BODY_LOGGED_IN:
		exchange__on_logged_in(x, m->logged_in);
		break;
	case GANTRY__CTL_MESSAGE__BODY_STATUS:
		on_status(x, m->status);
		break;
	case GANTRY__CTL_MESSAGE__BODY_BACKUP_STEP:
		exchange__on_backup_step(x, m->backup_step);
		break;
	case GANTRY__CTL_MESSAGE__BODY_POOL_CHECKED:
		exchange__on_pool_checked(x, m->pool_checked);
		break;
	default:
		if (!exchange__on_transfer(x, m))
			on_other(x, m);
	}
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_late(uv_timer_t *timer)
{
	exchange__answer_problem(timer->data, STATUS(TIMEOUT), false, "clusterd has not answered in time");
}

void exchange__wait(struct exchange *x)
{
	uv_timer_start(&x->timer, on_late, route_answer_ms(x->match.route, x->answer_ms), 0);
}

static void on_heartbeat(uv_timer_t *timer)
{
	struct exchange *x = timer->data;

	if (x->begun)
		x->callbacks.on_part(x->data, ":\n\n", 3);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct exchange *x = data;

	if (x->over)
		return;
	exchange__send_question(x);
	if (x->is_stream)
		uv_timer_start(&x->timer, on_heartbeat, HEARTBEAT_MS, HEARTBEAT_MS);
}

static void connect_upstream(struct exchange *x, struct rpc_conn *idle);

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct exchange *x = data;
	bool waits = !x->over && !x->answered;

	x->conn = NULL;
	/* clusterd may have ended the connection while it was idle, for example with its token. */
	if (waits && x->repeatable)
		connect_upstream(x, NULL);
	else if (waits)
		exchange__answer_problem(x, STATUS(UNAVAILABLE), false,
					 "clusterd on this host does not answer: try again, or use another host");
	maybe_free(x);
}

/* Sends the first question on the idle connection, or (NULL) on a new one. */
static void connect_upstream(struct exchange *x, struct rpc_conn *idle)
{
	static const struct rpc_callbacks rpc = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};
	struct err err = {0};

	x->conn = idle;
	x->repeatable &= idle != NULL;
	if (!idle &&
	    rpc_connect_unix(x->upstream->loop, x->upstream->socket, 1u << FRAME_CTL, &rpc, x, &x->conn, &err) < 0) {
		exchange__answer_problem(x, STATUS(UNAVAILABLE), false,
					 "clusterd does not run on this host: use another host");
		return;
	}
	x->handles++;
	exchange__wait(x);
	if (!idle)
		return;
	rpc_conn_set_callbacks(idle, &rpc, x);
	on_open(idle, x);
}

/* ---- questions --------------------------------------------------------------------- */

static json_t *read_body(const struct exchange_request *request, struct err *err)
{
	json_error_t why;
	json_t *json = json_loadb(request->body, request->body_len, 0, &why);

	if (!json)
		err_set_status(err, EINVAL, STATUS(BAD_DATA), "the body is not JSON: line %d: %s", why.line, why.text);
	return json;
}

static int not_found(const struct exchange *x, const struct exchange_request *request, struct err *err)
{
	if (x->match.other_method)
		return err_set_status(err, EOPNOTSUPP, STATUS(USAGE),
				      "%s is not supported for %.100s; see " ROUTE_PREFIX "openapi.json",
				      request->method, request->path);
	return err_set_status(err, ENOENT, STATUS(NO_SUCH),
			      "there is no " ROUTE_PREFIX "%.100s; see " ROUTE_PREFIX "openapi.json", request->path);
}

static int ask_route(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	const struct route *r = x->match.route;

	if (r->patch && !x->dry_run) {
		x->body = x->body ? x->body : json_object();
		exchange__ask_patch(x);
		return 0;
	}
	if (*request->if_match)
		return err_set_status(
			err, EINVAL, STATUS(USAGE),
			"If-Match only works with PATCH of the cluster, a domain, pool, network or rule: leave it out");
	if (strcmp(r->target, "domain_create") == 0 && (x->dry_run || json_object_get(x->body, "config"))) {
		x->warnings = json_array();
		exchange__ask_model(x, KIND(HOST), create_domain);
		return 0;
	}
	if (strcmp(r->target, "usage_ask") == 0)
		return exchange__ask_usage(x, request->since, err);
	if (exchange__is_about_backups(r) && !x->dry_run)
		return exchange__ask_backups(x, err);
	if (strcmp(r->target, "pool_add") == 0 && !x->dry_run)
		return exchange__ask_pool(x, err);
	if (strcmp(r->path, "cluster/verify") == 0)
		x->verify = verify_steps_new();
	return x->dry_run ? route_dry_message(&x->match, x->body, &x->question, err)
			  : route_message(&x->match, x->body, &x->question, err);
}

/* A misspelt dry run must not be carried out. */
static int check_query(const struct exchange_request *request, struct err *err)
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
static int prepare(struct exchange *x, const struct exchange_request *request, struct err *err)
{
	bool get = strcmp(request->method, "GET") == 0;
	int rc = check_query(request, err);

	if (rc == 0 && route_has_data(request->method, request->path))
		return exchange__ask_data(x, request, err);
	if (rc == 0 && request->body_len)
		x->body = read_body(request, err);
	if (rc < 0 || (request->body_len && !x->body))
		return -EINVAL;
	if (get && strcmp(request->path, "metrics") == 0) {
		exchange__ask_model(x, ALL_KINDS, answer_metrics);
		x->question->model_request->metrics = true;
	} else if (get && strcmp(request->path, "stream") == 0) {
		exchange__ask_stream(x, request);
	} else if (strcmp(request->method, "POST") == 0 && strcmp(request->path, "login") == 0) {
		rc = exchange__ask_login(x, request->address, err);
	} else if (strcmp(request->method, "POST") == 0 && strcmp(request->path, "logout") == 0) {
		exchange__ask_logout(x);
	} else if (!route_find(request->method, request->path, &x->match)) {
		rc = not_found(x, request, err);
	} else if (x->match.collection) {
		const struct item_query query = {request->fields, request->after, request->limit, request->order};

		rc = item_filter_set(&x->filter, x->match.collection->keys, x->match.names, x->match.n_names, &query,
				     err);
		exchange__ask_model(x, x->match.collection->kinds, answer_items);
	} else {
		rc = ask_route(x, request, err);
	}
	return rc;
}

static bool is_description(const struct exchange_request *request)
{
	return strcmp(request->method, "GET") == 0 && strcmp(request->path, "openapi.json") == 0;
}

struct exchange *exchange_begin(struct exchange_upstream *upstream, const struct exchange_request *request,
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
	x->if_match = str_dup(request->if_match);
	x->if_none_match = str_dup(request->if_none_match);
	x->dry_run = strcmp(request->dry_run, "true") == 0;
	x->wait_s = strtoull(request->wait, NULL, 10);
	x->wait_s = x->wait_s > WAIT_MAX_S ? WAIT_MAX_S : x->wait_s;
	uv_timer_init(upstream->loop, &x->timer);
	x->timer.data = x;
	x->handles = 1;
	x->answer_ms = ANSWER_MS;
	if (is_description(request)) {
		exchange__answer_json(x, 200, openapi_document());
		return x;
	}
	rc = prepare(x, request, &err);
	if (rc < 0) {
		exchange__answer_code(x, rc == -EOPNOTSUPP ? 405 : problem_code(err.status, false), err.status,
				      err.text);
		return x;
	}
	x->repeatable = strcmp(request->method, "GET") == 0;
	connect_upstream(x, idle_conns_take(&upstream->idle, x->token));
	return x;
}
