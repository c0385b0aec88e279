/* Reads the state of a large cluster with clusterctl's real commands and clusterd's real answers over a socket. A
 * thread replaces the rest of clusterd and counts the bytes. */
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>
#include <sys/un.h>
#include <cmocka.h>

#include "lib/view/host_sums.h"
#include "lib/view/model_pages.h"
#include "lib/view/view_find.h"
#include "clusterctl/command.h"
#include "clusterd/daemon/api/model_page.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/rpc/frame.h"
#include "tests/unit/model_fixture.h"

#define MANY 10000
#define HOSTS 30
#define REASON_CHARS 4000 /* some hundred items make a page */

struct server {
	struct fixture f;
	struct soft_state soft;
	char path[64];
	int listener;
	pthread_t thread;
	bool old; /* knows no pages */
	size_t bytes, replies;
};

/* ---- clusterd */

static void serve_request(struct server *s, int fd, Gantry__CtlMessage *m)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct buf payload = {0}, out = {0};

	/* What a program does with fields that it does not know. */
	for (size_t i = 0; s->old && i < m->model_request->n_domains; i++)
		free(m->model_request->domains[i]);
	if (s->old)
		m->model_request->n_domains = m->model_request->n_kinds = m->model_request->brief = 0;
	message.id = m->id;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MODEL;
	message.model = model_build_paginated_reply(&s->f.m, &s->soft, m->model_request, NULL);
	message.model->quorate = true;
	pb_pack(&message, &payload);
	assert_true(payload.len <= LIMIT_FRAME_BYTES);
	frame_append_to_buffer(&out, FRAME_CTL, payload.data, payload.len);
	s->bytes += out.len;
	s->replies++;
	for (size_t sent = 0; sent < out.len;) {
		ssize_t n = write(fd, out.data + sent, out.len - sent);
		assert_true(n > 0);
		sent += (size_t)n;
	}
	buf_free(&payload);
	buf_free(&out);
	gantry__ctl_model__free_unpacked(message.model, NULL);
}

static void *server_main(void *data)
{
	struct server *s = data;
	struct frame_parser parser;
	struct frame frame;
	char part[4096];
	ssize_t n;
	int fd = accept(s->listener, NULL, NULL);

	frame_parser_init(&parser, 1 << 20, 1u << FRAME_CTL);
	while ((n = read(fd, part, sizeof(part))) > 0) {
		frame_parser_feed(&parser, part, (size_t)n);
		while (frame_parser_next(&parser, &frame, NULL) == 1) {
			Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame.len, frame.payload);

			assert_int_equal(m->body_case, GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST);
			serve_request(s, fd, m);
			gantry__ctl_message__free_unpacked(m, NULL);
		}
	}
	frame_parser_free(&parser);
	close(fd);
	return NULL;
}

/* vm1 to vmN on all hosts, which say of each that it is idle. */
static void server_start_http(struct server *s, unsigned n_domains)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	*s = (struct server){0};
	fixture_start(&s->f);
	fixture_three_hosts(&s->f);
	s->soft.hosts = mem_alloc(HOSTS * sizeof(*s->soft.hosts));
	for (uint32_t id = 1; id <= HOSTS; id++) {
		Gantry__Host *host = id <= 3 ? s->f.m.state->hosts[id - 1] : PB_NEW(Gantry__Host, gantry__host__init);
		Gantry__HostSoft *reported = PB_NEW(Gantry__HostSoft, gantry__host_soft__init);
		char name[16];

		snprintf(name, sizeof(name), "host%u", id);
		if (id > 3) {
			host->node_id = id;
			pb_set_string(&host->name, name);
			PB_APPEND(s->f.m.state, hosts, host);
		}
		reported->node_id = id;
		s->soft.hosts[s->soft.n++].soft = reported;
	}
	for (unsigned i = 1; i <= n_domains; i++) {
		Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
		Gantry__DomainReport *report = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);
		char name[16], uuid[40];

		snprintf(name, sizeof(name), "vm%u", i);
		snprintf(uuid, sizeof(uuid), "00000000-0000-4000-8000-%012u", i);
		d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
		d->id = i;
		d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
		pb_set_string(&d->host, s->f.m.state->hosts[i % HOSTS]->name);
		pb_set_string(&d->spec->name, name);
		pb_set_string(&d->spec->uuid, uuid);
		pb_set_string(&report->uuid, uuid);
		/* As long as a real one. */
		pb_set_string(&d->reason, "it was started by root on hostA, and has been moved there from hostB, which "
					  "was emptied; its console, its disks and its NICs are those of its "
					  "file, /etc/xen/vm.cfg, and so are its memory and its processors");
		PB_APPEND(s->f.m.state, domains, d);
		PB_APPEND(s->soft.hosts[i % HOSTS].soft, domains, report);
	}
	snprintf(s->path, sizeof(s->path), "pages-test-%d.sock", (int)getpid());
	unlink(s->path);
	snprintf(address.sun_path, sizeof(address.sun_path), "%s", s->path);
	s->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(s->listener, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(s->listener, 1), 0);
}

static void server_end(struct server *s)
{
	close(s->listener);
	unlink(s->path);
	soft_state_free(&s->soft);
	fixture_end(&s->f);
}

/* ---- clusterctl */

/* What the command prints as JSON, or line by line. */
static json_t *run(struct server *s, const char *command, const char *argument, const char *format)
{
	char *const argv[] = {(char *)"-o", (char *)format, (char *)command, (char *)argument};
	struct invocation inv = {0};
	FILE *file = tmpfile();
	int out = dup(STDOUT_FILENO), rc = command_parse_argv(argument ? 4 : 3, argv, &inv, &inv.err);
	json_t *json;
	char line[256];

	s->bytes = s->replies = 0;
	assert_int_equal(pthread_create(&s->thread, NULL, server_main, s), 0);
	inv.socket = s->path;
	fflush(stdout);
	dup2(fileno(file), STDOUT_FILENO);
	if (rc == 0)
		rc = inv.command->run(&inv);
	fflush(stdout);
	dup2(out, STDOUT_FILENO);
	close(out);
	if (rc)
		fail_msg("%s: %d %s", command, rc, inv.err.text);
	invocation_clear(&inv);
	pthread_join(s->thread, NULL);
	rewind(file);
	json = strcmp(format, "json") == 0 ? json_loadf(file, 0, NULL) : json_array();
	while (strcmp(format, "json") != 0 && fgets(line, sizeof(line), file))
		json_array_append_new(json, json_stringn(line, strcspn(line, "\n")));
	fclose(file);
	assert_non_null(json);
	return json;
}

static const char *text_of(const json_t *json, const char *key)
{
	return json_string_value(json_object_get(json, key));
}

static void test_ten_thousand_domains_are_listed(void **state)
{
	struct server s;
	char name[16];

	server_start_http(&s, MANY);
	json_t *list = run(&s, "list", NULL, "json");
	assert_int_equal(json_array_size(list), MANY);
	assert_true(s.replies > 2);
	for (unsigned i = 0; i < MANY; i++) {
		snprintf(name, sizeof(name), "vm%u", i + 1);
		assert_string_equal(text_of(json_array_get(list, i), "name"), name);
	}
	json_decref(list);
	size_t whole = s.bytes;
	/* As completion asks. */
	list = run(&s, "list", NULL, "name");
	assert_int_equal(json_array_size(list), MANY);
	assert_string_equal(json_string_value(json_array_get(list, MANY - 1)), "vm10000");
	assert_true(s.bytes * 3 < whole);
	json_decref(list);
	/* What its host says of a domain comes with it, on whichever page. Idle: blocked. */
	list = run(&s, "top", "--count=1", "json");
	assert_string_equal(text_of(json_array_get(json_object_get(list, "domains"), MANY - 1), "state"), "-b----");
	json_decref(list);
	server_end(&s);
}

static void test_single_domain_query_cost_is_independent_of_cluster_size(void **state)
{
	static const char *const commands[] = {"show", "list", "block-list", "vcpu-list", "uptime"};
	size_t few[ARRAY_SIZE(commands)];
	struct server s;

	for (int many = 0; many < 2; many++) {
		server_start_http(&s, many ? MANY : 10);
		for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
			json_decref(run(&s, commands[i], "vm7", "json"));
			assert_int_equal(s.replies, 1);
			if (many)
				assert_int_equal(s.bytes, few[i]);
			few[i] = s.bytes;
		}
		server_end(&s);
	}
}

static void test_clusterctl_lists_domains_of_old_clusterd_without_pagination(void **state)
{
	struct server s;

	server_start_http(&s, 10);
	s.old = true;
	json_t *json = run(&s, "show", "vm7", "json");
	assert_string_equal(text_of(json, "name"), "vm7");
	json_decref(json);
	json = run(&s, "list", "vm7", "name");
	assert_int_equal(json_array_size(json), 1);
	json_decref(json);
	json = run(&s, "list", NULL, "json");
	assert_int_equal(json_array_size(json), 10);
	json_decref(json);
	server_end(&s);
}

static void test_old_clusterctl_gets_all_hosts_and_domains_unpaginated(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	struct server s;

	server_start_http(&s, MANY);
	Gantry__CtlModel *m = model_build_paginated_reply(&s.f.m, &s.soft, &request, NULL);
	assert_null(m->last);
	assert_int_equal(m->model->n_hosts, HOSTS);
	assert_int_equal(m->model->n_domains, MANY);
	assert_int_equal(m->soft[0]->n_domains, MANY / HOSTS);
	assert_int_equal(m->model->n_events, 0);
	gantry__ctl_model__free_unpacked(m, NULL);
	server_end(&s);
}

static void test_large_host_status_reports_are_paginated(void **state)
{
	Gantry__ModelKind kinds[] = {GANTRY__MODEL_KIND__MODEL_KIND_POOL, GANTRY__MODEL_KIND__MODEL_KIND_DOMAIN};
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	_cleanup_free_ char *long_reason = memset(mem_alloc(LIMIT_FRAME_BYTES / 20 + 1), 'x', LIMIT_FRAME_BYTES / 20);
	Gantry__CtlModel *all = NULL;
	struct server s;

	server_start_http(&s, 2 * HOSTS);
	for (size_t i = 0; i < HOSTS; i++) {
		Gantry__NetworkReport *report = PB_NEW(Gantry__NetworkReport, gantry__network_report__init);

		pb_set_string(&report->reason, long_reason);
		PB_APPEND(s.soft.hosts[i].soft, networks, report);
	}
	request.kinds = kinds;
	request.n_kinds = ARRAY_SIZE(kinds);
	do {
		Gantry__CtlModel *page = model_build_paginated_reply(&s.f.m, &s.soft, &request, NULL);

		assert_true(gantry__ctl_model__get_packed_size(page) < LIMIT_FRAME_BYTES / 2);
		if (all)
			model_pages_merge_paginated_reply(all, page);
		all = all ?: page;
	} while ((request.after = all->last));
	assert_int_equal(all->n_soft, HOSTS);
	for (uint32_t id = 1; id <= HOSTS; id++) {
		assert_int_equal(view_find_host_status(all, id)->n_networks, 1);
		assert_int_equal(view_find_host_status(all, id)->n_domains, 2);
	}
	gantry__ctl_model__free_unpacked(all, NULL);
	server_end(&s);
}

static void test_large_cluster_simulates_failure_only_of_members_and_fullest_workers(void **state)
{
	Gantry__CtlModel m = GANTRY__CTL_MODEL__INIT;
	struct server s;

	for (int many = 0; many < 2; many++) {
		size_t n = 0;

		server_start_http(&s, many ? MANY : 2 * HOSTS);
		m.model = s.f.m.state;
		for (size_t i = 0; i < HOSTS; i++) {
			m.model->hosts[i]->worker = i >= 3;
			m.model->hosts[i]->state =
				i == 5 ? GANTRY__HOST_STATE__HOST_STATE_DEAD : GANTRY__HOST_STATE__HOST_STATE_ONLINE;
		}
		m.model->domains[7]->ha = true; /* on host9, the last by name */
		m.model->domains[7]->spec->memory_bytes = 1;
		_cleanup_free_ bool *predicted = host_sums_pick_failures_to_simulate(&m);
		_cleanup_free_ struct host_sum *sums = host_sums_of_domain_resources(&m);

		for (size_t i = 0; i < HOSTS; i++) {
			n += predicted[i];
			assert_int_equal(sums[i].domains, view_count_host_domains(&m, m.model->hosts[i]->name));
		}
		assert_true(predicted[0] && predicted[1] && predicted[2] && !predicted[5] && predicted[8]);
		assert_int_equal(n, many ? 3 + HOST_SUMS_PREDICTED_DOMAINS / MANY : HOSTS - 1);
		server_end(&s);
	}
}

/* ---- pages while the state changes */

static char *long_text(void)
{
	char *text = mem_alloc(REASON_CHARS + 1);

	memset(text, 'x', REASON_CHARS);
	return text;
}

/* Pools a and a-b: the volumes of a come first, although "a-b/" is before "a/". */
static void add_long_items(Gantry__ClusterModel *m, unsigned n)
{
	for (unsigned i = 0; i < 2 * n; i++) {
		Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);
		Gantry__Snapshot *snapshot = PB_NEW(Gantry__Snapshot, gantry__snapshot__init);
		char name[32], tag[64];

		snprintf(name, sizeof(name), "v%05u", i % n);
		snprintf(tag, sizeof(tag), "gantry-%u-8", i + 1);
		pb_set_string(&v->pool, i < n ? "a" : "a-b");
		pb_set_string(&v->name, name);
		v->reason = long_text();
		PB_APPEND(m, volumes, v);
		pb_set_string(&snapshot->tag, tag);
		snapshot->reason = long_text();
		PB_APPEND(m, snapshots, snapshot);
	}
}

/* The item that a page ended with is gone when the next one is asked for: all others come, each once, and so do the
 * cluster's settings. */
static void test_deletion_between_pages_skips_no_items(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__ModelKind kinds[] = {GANTRY__MODEL_KIND__MODEL_KIND_SNAPSHOT, GANTRY__MODEL_KIND__MODEL_KIND_VOLUME};
	size_t volumes = 0, snapshots = 0, settings = 0, pages = 0;
	struct server s;

	server_start_http(&s, 0);
	assert_int_equal(fixture_set(&s.f, "balance", "even"), 0);
	add_long_items(s.f.m.state, 500);
	request.kinds = kinds;
	request.n_kinds = 2;
	do {
		Gantry__CtlModel *m = model_build_paginated_reply(&s.f.m, &s.soft, &request, NULL);

		gantry__model_place__free_unpacked(request.after, NULL);
		request.after = m->last;
		m->last = NULL;
		volumes += m->model->n_volumes;
		snapshots += m->model->n_snapshots;
		settings += m->model->n_settings;
		pages++;
		for (size_t i = 0; request.after && i < s.f.m.state->n_volumes; i++)
			if (!strcmp(s.f.m.state->volumes[i]->name, request.after->name) &&
			    !strcmp(s.f.m.state->volumes[i]->pool, request.after->pool))
				PB_REMOVE(s.f.m.state, volumes, i);
		gantry__ctl_model__free_unpacked(m, NULL);
	} while (request.after);
	assert_int_equal(volumes, 1000);
	assert_int_equal(snapshots, 1000);
	assert_int_equal(settings, 1);
	assert_in_range(pages, 8, 9);
	server_end(&s);
}

/* One domain that is larger than a message hides nobody, itself neither: it has to be got rid of. */
static void test_domain_larger_than_message_limit_is_still_listed(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	Gantry__ModelKind kind = GANTRY__MODEL_KIND__MODEL_KIND_DOMAIN;
	char *text = mem_alloc(LIMIT_FRAME_BYTES + 1);
	struct server s;

	server_start_http(&s, 3);
	memset(text, 'x', LIMIT_FRAME_BYTES);
	pb_set_string(&s.f.m.state->domains[1]->spec->cmdline, text);
	request.kinds = &kind;
	request.n_kinds = 1;
	Gantry__CtlModel *m = model_build_paginated_reply(&s.f.m, &s.soft, &request, NULL);
	assert_int_equal(m->model->n_domains, 3);
	assert_string_equal(m->model->domains[1]->spec->name, "vm2");
	assert_string_equal(m->model->domains[1]->host, s.f.m.state->domains[1]->host);
	assert_true(protobuf_c_message_get_packed_size(&m->base) < LIMIT_FRAME_BYTES);
	gantry__ctl_model__free_unpacked(m, NULL);
	free(text);
	server_end(&s);
}

/* `cluster apply` keeps them, and compares them with those in files. */
static void test_keys_of_repositories_are_only_sent_on_request(void **state)
{
	Gantry__CtlModelRequest request = GANTRY__CTL_MODEL_REQUEST__INIT;
	struct soft_state soft = {0};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'repository_create': {'repository': {'name': 'off', 'url': 's3://x/buck', 'access_key': 'a', "
		       "'secret_key': 'b'}}}");
	for (int whole = 0; whole <= 1; whole++) {
		request.fence_secrets = whole;
		Gantry__CtlModel *m = model_build_paginated_reply(&f.m, &soft, &request, NULL);
		const Gantry__Repository *r = m->model->repositories[0];

		assert_int_equal(r->key.len, whole ? 32 : 0);
		assert_string_equal(r->secret_key, whole ? "b" : "");
		gantry__ctl_model__free_unpacked(m, NULL);
	}
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_domain_larger_than_message_limit_is_still_listed),
		cmocka_unit_test(test_ten_thousand_domains_are_listed),
		cmocka_unit_test(test_single_domain_query_cost_is_independent_of_cluster_size),
		cmocka_unit_test(test_clusterctl_lists_domains_of_old_clusterd_without_pagination),
		cmocka_unit_test(test_large_host_status_reports_are_paginated),
		cmocka_unit_test(test_large_cluster_simulates_failure_only_of_members_and_fullest_workers),
		cmocka_unit_test(test_old_clusterctl_gets_all_hosts_and_domains_unpaginated),
		cmocka_unit_test(test_deletion_between_pages_skips_no_items),
		cmocka_unit_test(test_keys_of_repositories_are_only_sent_on_request),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
