/* The table of HTTPS requests is complete and correct. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "api/httpd/content_coding.h"
#include "clusterctl/cmdline/lookup.h"
#include "clusterd/core/model/model_commands.h"
#include "api/httpd/byte_range.h"
#include "api/httpd/cookie.h"
#include "api/httpd/domain_config.h"
#include "api/httpd/item_filter.h"
#include "api/httpd/openapi.h"
#include "api/httpd/problem.h"
#include "api/httpd/routes.h"
#include "lib/base/cleanup.h"
#include "api/httpd/http_clients.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"

static bool has_route(const char *target)
{
	for (const struct route *r = routes; r->method; r++)
		if (!r->query && strcmp(r->target, target) == 0)
			return true;
	return false;
}

static bool is_excused(const char *target)
{
	for (const struct route_missing *m = routes_missing; m->target; m++)
		if (strcmp(m->target, target) == 0)
			return true;
	return false;
}

/* Returns the first command of a list such as "list, vol show --all". */
static const struct command *first_command_of(const char *list)
{
	_cleanup_free_ char *text = str_printf("%.*s", (int)strcspn(list, ","), list);
	char *rest = text;
	const char *first = strsep(&rest, " "), *argv[2] = {first, strsep(&rest, " ")};
	struct invocation inv = {0};
	struct err err = {0};

	if (lookup_command(argv, argv[1] && *argv[1] != '-' ? 2 : 1, &inv, &err) < 0)
		fail_msg("%s: %s", list, err.text);
	return inv.command;
}

static bool names_command(const char *list, const struct command *c)
{
	for (; list; list = strchr(list, ',') ? strchr(list, ',') + 2 : NULL)
		if (first_command_of(list) == c)
			return true;
	return false;
}

static void test_every_user_command_has_http_route_or_exemption(void **state)
{
	const ProtobufCMessageDescriptor *d = &gantry__command__descriptor;

	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];

		if (!(f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) ||
		    !(command_lookup((Gantry__Command__BodyCase)f->id)->by & BY_USER))
			continue;
		if (has_route(f->name) == is_excused(f->name))
			fail_msg("%s: needs a row in routes[] or in routes_missing[], and not both", f->name);
	}
}

/* The fields that a route fills in are there. */
static void test_http_routes_reference_existing_fields(void **state)
{
	for (const struct route *r = routes; r->method; r++) {
		struct route_match match = {.route = r};
		Gantry__CtlMessage *m = NULL;
		struct err err = {0};

		for (const char *p = r->path; (p = strstr(p, "{}")); p += 2)
			match.names[match.n_names++] = str_dup("7");
		if (route_build_clusterd_message(&match, NULL, &m, &err) < 0)
			fail_msg("%s %s: %s", r->method, r->path, err.text);
		gantry__ctl_message__free_unpacked(m, NULL);
		route_url_match_clear(&match);
	}
}

static void test_content_coding_needs_its_name_and_a_positive_weight(void **state)
{
	static const char *const accepting[] = {"gzip", "br, GZip", "gzip ; q=0.001", "br;q=0,gzip", ",gzip,br;q=0"};
	static const char *const refusing[] = {"", ",", "identity", "gzipped", "gzip;q=0", "br, gzip; Q=0.000"};

	for (size_t i = 0; i < ARRAY_SIZE(accepting); i++)
		assert_true(content_coding_is_accepted(accepting[i], "gzip"));
	for (size_t i = 0; i < ARRAY_SIZE(refusing); i++)
		assert_false(content_coding_is_accepted(refusing[i], "gzip"));
}

static void test_http_byte_ranges_are_parsed(void **state)
{
	static const char *const ignored[] = {
		"", "bytes=-5", "bytes=5-4", "bytes=0-1,3-4", "bytes=5", "bytes=18446744073709551615-"};
	uint64_t first = 0, end = 0;

	assert_true(byte_range_parse_http_range("bytes=5000000000-", &first, &end));
	assert_true(first == 5000000000 && end == UINT64_MAX);
	assert_true(byte_range_parse_http_range("bytes=0-0", &first, &end));
	assert_true(first == 0 && end == 1);
	for (size_t i = 0; i < ARRAY_SIZE(ignored); i++)
		assert_false(byte_range_parse_http_range(ignored[i], &first, &end));
	assert_true(byte_range_parse_content_range("bytes 10-19/*", 10, &first));
	assert_int_equal(first, 10);
	assert_false(byte_range_parse_content_range("bytes 10-19/20", 9, &first));
	assert_false(byte_range_parse_content_range("bytes 10-19", 10, &first));
}

static bool has_option(const struct command *c, const char *name)
{
	for (const struct command_option *o = c->options; o->name; o++)
		if (strcmp(o->name, name) == 0)
			return true;
	return false;
}

/* Each route whose command predicts its effect with --dry-run does so, too. */
static void test_http_routes_offer_same_dry_runs_as_clusterctl(void **state)
{
	size_t found = 0;

	for (const struct route *r = routes; r->method; r++) {
		const struct command *c = first_command_of(r->clusterctl ?: "list");

		/* The dry run of the others only gives the verdict. An import predicts with a task: plan_only. */
		if (has_option(c, "dry-run") && !r->query && strcmp(r->target, "import_start") != 0 &&
		    !strstr("domain_create domain_clone cluster_apply roll_start roll_control domain_next_host",
			    r->target)) {
			if (!route_find_dry_run_variant(r))
				fail_msg("%s %s needs a row in routes_dry[]", r->method, r->path);
			found++;
		}
	}
	assert_int_equal(found, 9);
}

static Gantry__CtlMessage *dry(const char *path, const char *body)
{
	json_t *json = json_loads(body, 0, NULL);
	Gantry__CtlMessage *message = NULL;
	struct route_match m;
	struct err err = {0};

	assert_true(route_find_by_url_path("POST", path, &m));
	assert_int_equal(route_build_dry_run_message(&m, json, &message, &err), 0);
	json_decref(json);
	route_url_match_clear(&m);
	return message;
}

static void test_http_dry_run_request_maps_to_preview_instead_of_real_command(void **state)
{
	Gantry__CtlMessage *m = dry("hosts/hostA/mode", "{\"mode\": \"draining\", \"reason\": \"x\"}");

	assert_int_equal(m->body_case, GANTRY__CTL_MESSAGE__BODY_PLAN_REQUEST);
	assert_string_equal(m->plan_request->name, "hostA");
	assert_int_equal(m->plan_request->query, GANTRY__PLAN_QUERY__PLAN_QUERY_MODE);
	assert_int_equal(m->plan_request->mode, GANTRY__HOST_MODE__HOST_MODE_DRAINING);
	gantry__ctl_message__free_unpacked(m, NULL);
	m = dry("rule-sets/db/unuse", "{\"who\": [\"@tier=db\"]}");
	assert_int_equal(m->body_case, GANTRY__CTL_MESSAGE__BODY_FIREWALL_TRY);
	assert_string_equal(m->firewall_try->command->firewall_assign->set, "db");
	assert_true(m->firewall_try->command->firewall_assign->stop);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void test_url_paths_are_decoded_and_matched_to_routes(void **state)
{
	struct route_match m;

	assert_true(route_find_by_url_path("GET", "domains", &m));
	assert_string_equal(m.collection->name, "domains");
	assert_int_equal(m.n_names, 0);
	assert_true(route_find_by_url_path("GET", "volumes/vms/web%2D1", &m));
	assert_string_equal(m.names[1], "web-1");
	route_url_match_clear(&m);
	assert_true(route_find_by_url_path("POST", "domains/web1/start", &m));
	assert_string_equal(m.route->target, "domain_start");
	route_url_match_clear(&m);
	assert_false(route_find_by_url_path("PUT", "domains/web1/start", &m));
	assert_true(m.other_method);
	route_url_match_clear(&m);
	static const char *const none[] = {
		"",	     "/",	   "domain",	  "domains/",	"domains//start", "domains/a/b/c/d/e",
		"domains/%", "domains/%0", "domains/%00", "domains/%zz"};
	for (size_t i = 0; i < sizeof(none) / sizeof(none[0]); i++) {
		if (route_find_by_url_path("GET", none[i], &m))
			fail_msg("'%s' is something", none[i]);
		route_url_match_clear(&m);
	}
}

static void test_request_message_merges_body_and_path_parameters(void **state)
{
	json_t *body = json_pack("{s:s, s:s}", "destination", "hostB", "domain", "other");
	Gantry__CtlMessage *message = NULL;
	struct err err = {0};
	struct route_match m;

	assert_true(route_find_by_url_path("POST", "domains/web1/migrate", &m));
	assert_int_equal(route_build_clusterd_message(&m, body, &message, &err), 0);
	/* The path is what counts: it is what a proxy has seen. */
	assert_string_equal(message->propose->command->migrate_start->domain, "web1");
	assert_string_equal(message->propose->command->migrate_start->destination, "hostB");
	gantry__ctl_message__free_unpacked(message, NULL);
	json_object_set_new(body, "nonsense", json_true());
	assert_int_equal(route_build_clusterd_message(&m, body, &message, &err), -EINVAL);
	assert_non_null(strstr(err.text, "nonsense"));
	json_decref(body);
	body = json_array();
	assert_int_equal(route_build_clusterd_message(&m, body, &message, &err), -EINVAL);
	json_decref(body);
	route_url_match_clear(&m);
}

static void test_xl_config_in_request_body_becomes_domain_spec(void **state)
{
	static const char *const bad[][2] = {
		{"name='a'\nmemory=", "config:2"},
		{"name='a'\ntype='hvm'\nmemory=64\ndisk=['file:disk.img,xvda,w']", "absolute path"},
		{"name='a'\nmemory=64\nkernel='vmlinuz'", "absolute path"}};
	json_t *body = json_pack("{s:s, s:b}", "config", "name='web1'\nmemory=64\nvuart='x'\ntype='hvm'\nvif=['']",
				 "start", 1);
	json_t *warnings = json_array(), *spec;
	Gantry__ClusterModel model = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__CtlModel m = GANTRY__CTL_MODEL__INIT;
	struct err err = {0};

	m.model = &model;
	assert_int_equal(domain_config_xlcfg_to_spec(&m, body, warnings, &err), 0);
	spec = json_object_get(body, "spec");
	assert_string_equal(json_string_value(json_object_get(spec, "name")), "web1");
	assert_null(json_object_get(spec, "uuid"));
	assert_null(json_object_get(body, "config"));
	assert_true(json_is_true(json_object_get(body, "start")));
	assert_int_equal(json_array_size(warnings), 1);
	assert_non_null(strstr(json_string_value(json_array_get(warnings, 0)), "config:3"));
	json_decref(body);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		body = json_pack("{s:s}", "config", bad[i][0]);
		assert_int_equal(domain_config_xlcfg_to_spec(&m, body, warnings, &err), -EINVAL);
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_BAD_DATA);
		if (!strstr(err.text, bad[i][1]))
			fail_msg("%s", err.text);
		json_decref(body);
	}
	json_decref(warnings);
}

/* Returns the answer, or the status of the error. */
static json_t *filtered(const char *key, const char *name, struct item_query query)
{
	const char *const keys[3] = {key, "id"};
	char *names[] = {(char *)name};
	struct item_filter f;
	struct err err = {0};
	json_t *out = NULL;

	if (item_filter_from_http_request(&f, keys, names, name != NULL, &query, &err) == 0)
		out = item_filter_apply_to_api_list(&f,
						    json_pack("[{s:s,s:i}, {s:s,s:i}, {s:s,s:i}]", "name", "c", "id", 2,
							      "name", "a", "id", 9, "name", "e", "id", 10),
						    &err);
	item_filter_free_api_query(&f);
	return out ? out : json_pack("[i]", problem_error_to_http_status(err.status, false));
}

static void expect(json_t *got, const char *want)
{
	char *text = json_dumps(got, JSON_COMPACT);

	assert_string_equal(text, want);
	free(text);
	json_decref(got);
}

#define QUERY(fields, after, limit, order) ((struct item_query){fields, after, limit, order})

static void test_api_lists_are_filtered_and_paginated(void **state)
{
	expect(filtered("name", NULL, QUERY("id", "", "", "")), "[{\"id\":2},{\"id\":9},{\"id\":10}]");
	expect(filtered("name", NULL, QUERY("name", "a", "1", "")), "[{\"name\":\"c\"}]");
	expect(filtered("name", NULL, QUERY("name", "e", "1", "")), "[]");
	expect(filtered("name", "10", QUERY("", "", "", "")), "{\"name\":\"e\",\"id\":10}");
	expect(filtered("name", "d", QUERY("", "", "", "")), "[404]");
}

static void test_pagination_continues_after_deleted_object(void **state)
{
	expect(filtered("name", NULL, QUERY("name", "d", "", "")), "[{\"name\":\"e\"}]");
	expect(filtered("id", NULL, QUERY("id", "3", "", "")), "[{\"id\":9},{\"id\":10}]");
	expect(filtered("id", NULL, QUERY("id", "", "2", "desc")), "[{\"id\":10},{\"id\":9}]");
	expect(filtered("id", NULL, QUERY("id", "8", "", "desc")), "[{\"id\":2}]");
}

static void test_invalid_list_query_is_rejected(void **state)
{
	const struct item_query wrong[] = {{"", "", "x", ""},  {"", "", "0", ""},	{"", "", "-1", ""},
					   {"", "", "", "up"}, {"id,nope", "", "", ""}, {"", "web1", "", ""}};

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
		expect(filtered("id", NULL, wrong[i]), "[400]");
}

static void test_openapi_has_typed_keys_and_unique_operation_ids(void **state)
{
	json_t *doc = openapi_document(), *ids = json_object(), *path, *operation, *schema;
	const char *name, *method;
	size_t views = 0;

	json_object_foreach (json_object_get(doc, "paths"), name, path)
		json_object_foreach (path, method, operation) {
			const char *id = json_string_value(json_object_get(operation, "operationId"));

			if (json_object_get(ids, id))
				fail_msg("two operations are called %s", id);
			json_object_set_new(ids, id, json_true());
		}
	assert_non_null(json_object_get(ids, "post_domain_next_host"));
	assert_non_null(json_object_get(ids, "get_repository_backups"));
	json_object_foreach (json_object_get(json_object_get(doc, "components"), "schemas"), name, schema)
		for (enum stable_kind kind = 0; kind < STABLE_KINDS; kind++) {
			const char *title = json_string_value(json_object_get(schema, "description"));

			if (!title || strcmp(title, stable_objects[kind].title) != 0)
				continue;
			views++;
			for (const struct stable_key *k = stable_objects[kind].keys; k->key; k++)
				if (!json_object_get(json_object_get(schema, "properties"), k->key))
					fail_msg("%s has no type for '%s'", name, k->key);
		}
	assert_true(views >= 16);
	json_decref(ids);
	json_decref(doc);
}

/* Fails if a part of the document refers to a schema that it lacks, or leaves the type of a value open. */
static void check_types(json_t *part, json_t *schemas, const char *where)
{
	const char *ref = json_string_value(json_object_get(part, "$ref")), *key;
	const char *type = json_string_value(json_object_get(part, "type"));
	json_t *schema = json_object_get(part, "schema"), *inner;
	size_t i;

	if (ref && !json_object_get(schemas, strrchr(ref, '/') + 1))
		fail_msg("%s refers to %s, which is not described", where, ref);
	if ((schema && json_object_size(schema) == 0) ||
	    (type && strcmp(type, "object") == 0 && !json_object_get(part, "properties") &&
	     !json_object_get(part, "additionalProperties")))
		fail_msg("%s has a value without a type", where);
	json_object_foreach (part, key, inner)
		check_types(inner, schemas, where);
	json_array_foreach (part, i, inner)
		check_types(inner, schemas, where);
}

static void test_openapi_types_every_response(void **state)
{
	json_t *doc = openapi_document(), *path, *operation, *schema;
	json_t *schemas = json_object_get(json_object_get(doc, "components"), "schemas");
	const char *name, *method;

	json_object_foreach (json_object_get(doc, "paths"), name, path)
		json_object_foreach (path, method, operation)
			check_types(json_object_get(operation, "responses"), schemas, name);
	json_object_foreach (schemas, name, schema) {
		assert_true(json_is_object(schema));
		check_types(schema, schemas, name);
	}
	json_decref(doc);
}

static void test_openapi_lists_every_route(void **state)
{
	json_t *doc = openapi_document(), *paths = json_object_get(doc, "paths");

	assert_non_null(doc);
	assert_non_null(json_object_get(json_object_get(paths, "/domains/{domain}/snapshots/{snapshot}"), "delete"));
	assert_non_null(json_object_get(json_object_get(paths, "/volumes/{pool}/{name}"), "get"));
	assert_non_null(
		json_object_get(json_object_get(paths, "/domains/{domain}/backups/{repository}/{time_ms}"), "delete"));
	size_t operations = 0, wanted = 0;
	const char *key;
	json_t *path;
	json_object_foreach (paths, key, path)
		operations += json_object_size(path);
	for (const struct route *r = routes; r->method; r++)
		wanted++;
	for (const struct collection *c = collections; c->name; c++)
		wanted += 2;
	assert_int_equal(operations, wanted);
	json_decref(doc);
}

static json_t *json_content_of(json_t *part)
{
	return json_object_get(json_object_get(json_object_get(part, "content"), "application/json"), "schema");
}

static void test_openapi_has_force_for_requests_that_give_up_data(void **state)
{
	static const char *const requests[][2] = {
		{"delete", "/domains/{domain}"},
		{"delete", "/domains/{domain}/backups/{repository}/{time_ms}"},
		{"post", "/domains/{domain}/backups/{repository}/{time_ms}/restore"},
		{"put", "/domains/{domain}/replication"},
		{"delete", "/domains/{domain}/replication"},
		{"post", "/domains/{domain}/replication/promote"},
		{"post", "/domains/{domain}/reset-nvram"},
		{"post", "/volumes/{pool}/{name}/promote"},
	};
	json_t *doc = openapi_document(), *schemas = json_object_get(json_object_get(doc, "components"), "schemas");

	for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
		json_t *path = json_object_get(json_object_get(doc, "paths"), requests[i][1]);
		json_t *body = json_content_of(json_object_get(json_object_get(path, requests[i][0]), "requestBody"));
		const char *ref = json_string_value(json_object_get(body, "$ref"));

		if (ref)
			body = json_object_get(schemas, strrchr(ref, '/') + 1);
		if (!json_object_get(json_object_get(body, "properties"), "force"))
			fail_msg("%s %s has no 'force'", requests[i][0], requests[i][1]);
	}
	json_decref(doc);
}

static void test_openapi_types_volume_verify_as_task(void **state)
{
	json_t *doc = openapi_document();
	json_t *path = json_object_get(json_object_get(doc, "paths"), "/volumes/{pool}/{name}/verify");
	json_t *responses = json_object_get(json_object_get(path, "post"), "responses");

	assert_non_null(json_content_of(json_object_get(responses, "2XX")));
	assert_null(json_object_get(responses, "200"));
	json_decref(doc);
}

static void test_session_cookie_is_found_among_other_cookies(void **state)
{
	static const char mine[] = "__Host-gantry";
	char many[8192], got[65];

	assert_true(cookie_find("__Host-gantry=abc", mine, got, sizeof(got)));
	assert_string_equal(got, "abc");
	memset(many, 'x', sizeof(many));
	memcpy(many, "other=", 6);
	strcpy(many + 8100, "; __Host-gantry=abc; last=1");
	assert_true(cookie_find(many, mine, got, sizeof(got)));
	assert_string_equal(got, "abc");
	/* Nor do those that only look like it. */
	assert_false(
		cookie_find("x__Host-gantry=evil; a=__Host-gantry=evil; __Host-gantry2=evil", mine, got, sizeof(got)));
	assert_true(cookie_find("x__Host-gantry=evil;__Host-gantry=abc", mine, got, sizeof(got)));
	assert_string_equal(got, "abc");
}

static void test_unauthenticated_bodies_cannot_exhaust_buffer_budget(void **state)
{
	struct http_clients *v = mem_alloc(sizeof(*v));
	struct http_client *anna = http_client_new(v, "10.0.0.1", NULL), *anonymous_client;
	size_t n = 0;

	http_client_set_authenticated(v, anna, "anna's");
	do
		anonymous_client = http_client_new(v, "10.0.0.2", NULL);
	while (http_client_reserve_body_quota(v, anonymous_client, "made up", 1 << 20) && ++n);
	assert_int_equal(n, LIMIT_HTTPD_UNAUTHENTICATED_BYTES >> 20);
	assert_true(http_client_reserve_body_quota(v, anna, "anna's", 1 << 20));
	while (v->newest)
		http_client_free(v, v->newest);
	assert_int_equal(v->bodies + v->unauthenticated_bodies, 0);
	free(v);
}

static void test_unauthenticated_connections_are_limited_per_address(void **state)
{
	struct http_clients *v = mem_alloc(sizeof(*v));
	struct http_client *lone = http_client_new(v, "10.0.0.9", NULL), *first = NULL;
	char address[32];

	/* An IPv6 /64 is one. */
	for (int i = 0; i < LIMIT_HTTPD_SITE_UNAUTHENTICATED; i++) {
		snprintf(address, sizeof(address), "fd00::%x", i + 1);
		assert_true(http_clients_subnet_below_limit(v, address));
		http_client_new(v, address, NULL);
	}
	assert_false(http_clients_subnet_below_limit(v, "fd00::ffff"));
	assert_true(http_clients_subnet_below_limit(v, "fd00:0:0:1::1"));
	assert_null(http_clients_pick_eviction(v));
	for (int i = 0; i < LIMIT_HTTPD_SITE_UNAUTHENTICATED; i++) {
		struct http_client *next = http_client_new(v, "10.0.0.2", NULL);

		first = !first ? next : first;
	}
	/* Who has one connection keeps it. */
	assert_non_null(http_clients_pick_eviction(v));
	assert_ptr_not_equal(http_clients_pick_eviction(v), lone);
	/* Users are no strangers. */
	http_client_set_authenticated(v, first, "otto's");
	assert_null(http_clients_pick_eviction(v));
	while (v->newest)
		http_client_free(v, v->newest);
	free(v);
}

/* Only these kinds of commands need no route. Do not add another kind. */
#define OF_THIS_HOST                                                                                                   \
	"cluster init, cluster join, cluster check-host, cluster make-bridge, cluster recover, cluster restore, "      \
	"takeover, hand-back"
#define OF_THE_CLIENT                                                                                                  \
	"help, completion, version, login, logout, context list, context show, context use, context delete"
/* The websockets and /metrics, which the server handles without the table. */
#define SERVED_DIRECTLY "console, vnc, metrics"

static void test_every_clusterctl_command_has_a_route_or_is_local(void **state)
{
	const struct command *c;
	struct buf wrong = {0};

	for (size_t i = 0; (c = command_table_get_nth(i)); i++) {
		bool routed = names_command(SERVED_DIRECTLY, c);

		for (const struct route *r = routes; r->method; r++)
			routed |= names_command(r->clusterctl, c);
		for (const struct collection *list = collections; list->name; list++)
			routed |= names_command(list->clusterctl, c);
		if (routed == names_command(OF_THIS_HOST ", " OF_THE_CLIENT, c) || (c->local && routed))
			buf_printf(&wrong, " '%s'", c->name);
	}
	if (wrong.len)
		fail_msg("these commands must either be named in api/httpd/routes.c, or be local:%s", buf_str(&wrong));
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_clusterctl_command_has_a_route_or_is_local),
		cmocka_unit_test(test_every_user_command_has_http_route_or_exemption),
		cmocka_unit_test(test_http_routes_reference_existing_fields),
		cmocka_unit_test(test_content_coding_needs_its_name_and_a_positive_weight),
		cmocka_unit_test(test_http_byte_ranges_are_parsed),
		cmocka_unit_test(test_http_routes_offer_same_dry_runs_as_clusterctl),
		cmocka_unit_test(test_http_dry_run_request_maps_to_preview_instead_of_real_command),
		cmocka_unit_test(test_xl_config_in_request_body_becomes_domain_spec),
		cmocka_unit_test(test_url_paths_are_decoded_and_matched_to_routes),
		cmocka_unit_test(test_request_message_merges_body_and_path_parameters),
		cmocka_unit_test(test_api_lists_are_filtered_and_paginated),
		cmocka_unit_test(test_pagination_continues_after_deleted_object),
		cmocka_unit_test(test_invalid_list_query_is_rejected),
		cmocka_unit_test(test_openapi_has_typed_keys_and_unique_operation_ids),
		cmocka_unit_test(test_openapi_types_every_response),
		cmocka_unit_test(test_openapi_lists_every_route),
		cmocka_unit_test(test_openapi_has_force_for_requests_that_give_up_data),
		cmocka_unit_test(test_openapi_types_volume_verify_as_task),
		cmocka_unit_test(test_session_cookie_is_found_among_other_cookies),
		cmocka_unit_test(test_unauthenticated_bodies_cannot_exhaust_buffer_budget),
		cmocka_unit_test(test_unauthenticated_connections_are_limited_per_address),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
