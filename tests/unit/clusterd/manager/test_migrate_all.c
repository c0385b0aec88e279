/* Draining hosts with the real clusterctl and the real model; a thread replaces clusterd and the agents, and completes
 * migrations immediately. */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <cmocka.h>

#include "clusterctl/command.h"
#include "clusterd/core/model/images/images_internal.h"
#include "lib/base/cleanup.h"
#include "proto/ctl.pb-c.h"
#include "lib/rpc/frame.h"
#include "tests/unit/model_fixture.h"

#define PEERS 4
#define WATCHES 32

struct watch {
	uint64_t id, task_id;
	int seen; /* the stage that was told last */
};

struct peer {
	int fd;
	struct frame_parser parser;
	struct watch watches[WATCHES];
	size_t n_watches;
};

struct cluster {
	struct fixture f;
	char path[64];
	int listener, wake[2];
	pthread_t thread;
	struct peer peers[PEERS];
	size_t n_peers, most_at_once;
	size_t hold, proposed; /* nothing moves before so much has been proposed */
	volatile bool stalled; /* what is under way stays so */
	volatile bool watched;
	const char *deaf;    /* a guest that does not shut down */
	const char *unsaved; /* one that cannot be saved */
	struct buf ended;    /* who has ended, in order */
};

/* ---- clusterd */

static void send_message(struct peer *p, uint64_t id, Gantry__CtlMessage *message)
{
	struct buf payload = {0}, out = {0};

	message->id = id;
	pb_pack(message, &payload);
	frame_append(&out, FRAME_CTL, payload.data, payload.len);
	if (write(p->fd, out.data, out.len) != (ssize_t)out.len)
		fprintf(stderr, "a client has gone\n");
	buf_free(&payload);
	buf_free(&out);
}

static void on_propose(struct cluster *c, struct peer *p, uint64_t id, Gantry__Command *command)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlResult body = GANTRY__CTL_RESULT__INIT;

	fixture_apply(&c->f, command);
	c->proposed++;
	body.result = c->f.result;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_RESULT;
	message.result = &body;
	send_message(p, id, &message);
}

static void send_model(struct cluster *c, struct peer *p, uint64_t id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlModel body = GANTRY__CTL_MODEL__INIT;

	body.model = c->f.m.state;
	body.quorate = true;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MODEL;
	message.model = &body;
	send_message(p, id, &message);
}

static void on_message(struct cluster *c, struct peer *p, const Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE) {
		on_propose(c, p, m->id, m->propose->command);
	} else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_MODEL_REQUEST) {
		send_model(c, p, m->id);
	} else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_WATCH_TASK && p->n_watches < WATCHES) {
		p->watches[p->n_watches++] = (struct watch){.id = m->id, .task_id = m->watch_task->task_id, .seen = -1};
		c->watched = true;
	}
}

static void tell_watches(struct cluster *c, struct peer *p)
{
	for (size_t i = 0; i < p->n_watches;) {
		Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
		Gantry__CtlTask body = GANTRY__CTL_TASK__INIT;
		struct watch *w = &p->watches[i];

		body.task = model_task(&c->f.m, w->task_id);
		body.ended = body.task->state != TASK(RUNNING);
		if (w->seen != (int)body.task->stage || body.ended) {
			message.body_case = GANTRY__CTL_MESSAGE__BODY_TASK;
			message.task = &body;
			send_message(p, w->id, &message);
		}
		w->seen = (int)body.task->stage;
		if (body.ended)
			*w = p->watches[--p->n_watches];
		else
			i++;
	}
}

/* ---- the agents */

static void move_on(struct cluster *c, const Gantry__Task *task)
{
	char *text =
		task->committed
			? str_printf(
				  "{'task_done': {'task_id': %llu, 'figures': {'total_ms': 900, 'downtime_ms': 12}}}",
				  (unsigned long long)task->id)
			: str_printf("{'migrate_commit': {'task_id': %llu, 'generation': %llu}}",
				     (unsigned long long)task->id, (unsigned long long)task->generation);

	fixture_ok(&c->f, text);
	free(text);
}

static void apply(struct cluster *c, char *owned)
{
	fixture_ok(&c->f, owned);
	free(owned);
}

/* Saves and shuts down whatever shall be; one step at a time. */
static void end_domains(struct cluster *c)
{
	for (size_t i = 0; i < c->f.m.state->n_domains && !c->stalled; i++) {
		const Gantry__Domain *d = c->f.m.state->domains[i];
		const Gantry__Task *task = model_domain_task(&c->f.m, d);

		if (d->state == DOM(STOPPING) &&
		    !(model_is(d->stop_how, "shutdown") && model_is(d->spec->name, c->deaf))) {
			buf_printf(&c->ended, "%s ", d->spec->name);
			apply(c, str_printf("{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': %llu}}",
					    d->spec->uuid, d->host, (unsigned long long)d->generation));
		} else if (task && task->kind == KIND(SAVE) && d->state == DOM(RUNNING)) {
			apply(c, str_printf("{'image_report': {'task_id': %llu, 'host': '%s', 'ok': %s}}",
					    (unsigned long long)task->id, d->host,
					    model_is(d->spec->name, c->unsaved) ? "false" : "true"));
		}
	}
}

static void agents_work(struct cluster *c)
{
	size_t under_way = 0;

	end_domains(c);

	if (c->proposed < c->hold)
		return;
	for (size_t i = 0; i < c->f.m.state->n_tasks; i++)
		under_way += c->f.m.state->tasks[i]->kind == KIND(MIGRATE) &&
			     c->f.m.state->tasks[i]->state == TASK(RUNNING) && c->f.m.state->tasks[i]->stage;
	if (under_way > c->most_at_once)
		c->most_at_once = under_way;
	for (size_t i = 0; i < c->f.m.state->n_tasks && !c->stalled; i++) {
		const Gantry__Task *task = c->f.m.state->tasks[i];

		if (task->kind != KIND(MIGRATE) || task->state != TASK(RUNNING) || !task->stage)
			continue;
		move_on(c, task);
		return;
	}
}

/* ---- the thread */

static void read_peer(struct cluster *c, struct peer *p)
{
	struct frame frame;
	char data[4096];
	ssize_t n = read(p->fd, data, sizeof(data));

	if (n <= 0) {
		close(p->fd);
		p->fd = -1;
		p->n_watches = 0;
		return;
	}
	frame_parser_feed(&p->parser, data, (size_t)n);
	while (frame_parser_next(&p->parser, &frame, NULL) == 1) {
		Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame.len, frame.payload);

		on_message(c, p, m);
		gantry__ctl_message__free_unpacked(m, NULL);
	}
}

static void *cluster_main(void *data)
{
	struct cluster *c = data;

	for (;;) {
		struct pollfd fds[PEERS + 2] = {{.fd = c->wake[0], .events = POLLIN},
						{.fd = c->listener, .events = POLLIN}};

		for (size_t i = 0; i < c->n_peers; i++)
			fds[i + 2] = (struct pollfd){.fd = c->peers[i].fd, .events = POLLIN};
		poll(fds, c->n_peers + 2, 2);
		if (fds[0].revents)
			return NULL;
		for (size_t i = 0; i < c->n_peers; i++)
			if (fds[i + 2].revents)
				read_peer(c, &c->peers[i]);
		if (fds[1].revents && c->n_peers < PEERS) {
			c->peers[c->n_peers] = (struct peer){.fd = accept(c->listener, NULL, NULL)};
			frame_parser_init(&c->peers[c->n_peers++].parser, 1 << 20, 1u << FRAME_CTL);
		}
		agents_work(c);
		for (size_t i = 0; i < c->n_peers; i++)
			if (c->peers[i].fd >= 0)
				tell_watches(c, &c->peers[i]);
	}
}

/* Three hosts; n domains of 1 GiB on hostA (a1, ...) and as many on hostB (b1, ...). */
static void cluster_start(struct cluster *c, unsigned on_a, unsigned on_b)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	*c = (struct cluster){.deaf = "", .unsaved = ""};
	fixture_start(&c->f);
	fixture_three_hosts(&c->f);
	for (unsigned i = 1; i <= on_a + on_b; i++) {
		const char *host = i <= on_a ? "hostA" : "hostB";
		char *uuid = str_printf("00000000-0000-4000-8000-%012u", i);
		char *create =
			str_printf("{'domain_create': {'spec': {'name': '%c%u', 'uuid': '%s', 'memory_bytes': "
				   "1073741824, 'vcpus': 1, 'nomigrate': %s}, 'start': true}}",
				   i <= on_a ? 'a' : 'b', i <= on_a ? i : i - on_a, uuid, i == 9 ? "true" : "false");
		char *place = str_printf("{'domain_place': {'uuid': '%s', 'host': '%s', 'generation': 1}}", uuid, host);
		char *runs = str_printf(
			"{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'running'}}", uuid,
			host);

		fixture_ok(&c->f, create);
		fixture_ok(&c->f, place);
		fixture_ok(&c->f, runs);
		free(uuid);
		free(create);
		free(place);
		free(runs);
	}
	snprintf(c->path, sizeof(c->path), "drain-test-%d.sock", (int)getpid());
	unlink(c->path);
	snprintf(address.sun_path, sizeof(address.sun_path), "%s", c->path);
	c->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(c->listener, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(c->listener, 8), 0);
	assert_int_equal(pipe(c->wake), 0);
}

static void cluster_run(struct cluster *c)
{
	assert_int_equal(pthread_create(&c->thread, NULL, cluster_main, c), 0);
}

static void cluster_stop(struct cluster *c)
{
	assert_int_equal(write(c->wake[1], "", 1), 1);
	pthread_join(c->thread, NULL);
	for (size_t i = 0; i < c->n_peers; i++) {
		frame_parser_free(&c->peers[i].parser);
		if (c->peers[i].fd >= 0)
			close(c->peers[i].fd);
	}
	close(c->wake[0]);
	close(c->wake[1]);
	close(c->listener);
	unlink(c->path);
}

static size_t domains_on(const struct cluster *c, const char *host)
{
	size_t n = 0;

	for (size_t i = 0; i < c->f.m.state->n_domains; i++)
		n += !strcmp(c->f.m.state->domains[i]->host, host);
	return n;
}

/* ---- clusterctl */

struct drain {
	struct cluster *c;
	const char *from, *to;
	int rc;
	struct err err;
};

static void *drain_main(void *data)
{
	struct drain *d = data;
	char *const argv[] = {(char *)"migrate",   (char *)"--all", (char *)d->from, (char *)"-ojson",
			      (char *)"--timeout", (char *)"20",    (char *)d->to};
	struct invocation inv = {0};

	d->rc = command_parse(d->to ? 7 : 6, argv, &inv, &inv.err);
	inv.socket = d->c->path;
	if (d->rc == 0)
		d->rc = inv.command->run(&inv);
	d->err = inv.err;
	invocation_clear(&inv);
	return NULL;
}

/* What it prints, read as JSON. */
static json_t *drain_output(struct drain *d)
{
	FILE *file = tmpfile();
	int out = dup(STDOUT_FILENO);
	json_t *json;

	fflush(stdout);
	dup2(fileno(file), STDOUT_FILENO);
	drain_main(d);
	fflush(stdout);
	dup2(out, STDOUT_FILENO);
	close(out);
	rewind(file);
	json = json_loadf(file, 0, NULL);
	fclose(file);
	assert_non_null(json);
	return json;
}

static void test_drain_migrates_two_domains_at_a_time(void **state)
{
	struct cluster c;
	struct drain d = {.c = &c, .from = "hostA"};

	cluster_start(&c, 6, 0);
	cluster_run(&c);
	json_t *json = drain_output(&d);
	cluster_stop(&c);
	assert_int_equal(d.rc, 0);
	assert_int_equal(json_array_size(json_object_get(json, "moved")), 6);
	assert_int_equal(json_array_size(json_object_get(json, "stay")), 0);
	assert_int_equal(domains_on(&c, "hostA"), 0);
	/* Placement spreads them. */
	assert_int_equal(domains_on(&c, "hostB"), 3);
	assert_int_equal(c.most_at_once, 2);
	json_decref(json);
	fixture_end(&c.f);
}

static void test_drain_reports_unmigratable_domains(void **state)
{
	struct cluster c;
	struct drain d = {.c = &c, .from = "hostB", .to = "hostC"};

	cluster_start(&c, 7, 3);
	cluster_run(&c);
	json_t *json = drain_output(&d);
	cluster_stop(&c);
	assert_int_equal(d.rc, -EREMOTEIO);
	assert_int_equal(d.err.status, GANTRY__STATUS__STATUS_FAILED);
	assert_string_equal(d.err.text, "1 domain stays on hostB");
	assert_int_equal(domains_on(&c, "hostC"), 2);
	const json_t *stays = json_array_get(json_object_get(json, "stay"), 0);
	assert_string_equal(json_string_value(json_object_get(stays, "domain")), "b2");
	assert_string_equal(json_string_value(json_object_get(stays, "reason")),
			    "domain 'b2' cannot move to hostC: its configuration forbids it (nomigrate)");
	json_decref(json);
	fixture_end(&c.f);
}

static void run_both(struct drain *one, struct drain *other)
{
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, drain_main, one), 0);
	drain_main(other);
	pthread_join(thread, NULL);
}

/* Neither goes on for ever, and no domain goes to and fro. */
static void test_two_hosts_draining_into_each_other_do_not_loop(void **state)
{
	struct cluster c;
	struct drain a = {.c = &c, .from = "hostA", .to = "hostB"}, b = {.c = &c, .from = "hostB", .to = "hostA"};

	cluster_start(&c, 3, 3);
	c.hold = 6;
	cluster_run(&c);
	run_both(&a, &b);
	cluster_stop(&c);
	/* Who came first is emptied; the other is told why not. */
	assert_true((a.rc == 0) != (b.rc == 0));
	assert_string_equal(a.rc ? a.err.text : b.err.text,
			    a.rc ? "6 domains stay on hostA" : "6 domains stay on hostB");
	assert_int_equal(domains_on(&c, a.rc ? "hostA" : "hostB"), 6);
	for (size_t i = 0; i < 6; i++)
		assert_in_range(c.f.m.state->domains[i]->generation, 1, 2);
	fixture_end(&c.f);
}

/* What is on its way to a host when that begins to be emptied goes on from there. */
static void test_drain_also_evacuates_incoming_domains(void **state)
{
	struct cluster c;
	struct drain b = {.c = &c, .from = "hostB"};

	cluster_start(&c, 1, 1);
	fixture_ok(&c.f, "{'migrate_start': {'domain': 'a1', 'destination': 'hostB', 'drain': true}}");
	c.hold = 1;
	cluster_run(&c);
	drain_main(&b);
	cluster_stop(&c);
	assert_int_equal(b.rc, 0);
	/* Not back to hostA, although there is the most room. */
	assert_int_equal(domains_on(&c, "hostC"), 2);
	assert_int_equal(model_domain(&c.f.m, "a1")->generation, 3);
	fixture_end(&c.f);
}

/* ---- host empty */

static int host_empty(struct cluster *c)
{
	char *const argv[] = {(char *)"host", (char *)"empty",	    (char *)"hostA", (char *)"--time",
			      (char *)"1s",   (char *)"--progress", (char *)"none"};
	struct invocation inv = {0};
	int rc = command_parse(ARRAY_SIZE(argv), argv, &inv, &inv.err);

	inv.socket = c->path;
	if (rc == 0)
		rc = inv.command->run(&inv);
	if (rc)
		fprintf(stderr, "%d %s\n", rc, inv.err.text);
	invocation_clear(&inv);
	return rc;
}

static const Gantry__SavedImage *image_of(struct cluster *c, const char *name)
{
	return model_image_saved(&c->f.m, model_domain(&c->f.m, name));
}

/* In a cluster whose leader cannot do it yet: a1 moves, a2 is saved, a3 is shut down, a4 should be saved and cannot be,
 * a5 does not hear, a6 comes last in the order. */
static void test_host_shutdown_migrates_saves_or_stops_each_domain(void **state)
{
	struct cluster c;

	cluster_start(&c, 6, 0);
	c.unsaved = "a4";
	c.deaf = "a5";
	assert_int_equal(fixture_set(&c.f, "on-host-stop", "save"), 0);
	model_domain(&c.f.m, "a1")->spec->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_MIGRATE;
	model_domain(&c.f.m, "a3")->spec->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_SHUTDOWN;
	model_domain(&c.f.m, "a5")->spec->on_host_stop = GANTRY__HOST_STOP__HOST_STOP_SHUTDOWN;
	model_domain(&c.f.m, "a6")->policy->order = 1;
	cluster_run(&c);
	assert_int_equal(host_empty(&c), 0);
	cluster_stop(&c);

	assert_int_equal(domains_on(&c, "hostA"), 0);
	assert_int_equal(domains_on(&c, "hostB") + domains_on(&c, "hostC"), 1);
	assert_int_equal(strlen(buf_str(&c.ended)), 15);
	assert_string_equal(buf_str(&c.ended) + 6, "a4 a5 a6 ");
	assert_string_equal(image_of(&c, "a2")->place, "hostA:/var/lib/gantry/saved-a2");
	assert_non_null(image_of(&c, "a6"));
	assert_null(image_of(&c, "a3"));
	assert_null(image_of(&c, "a4"));
	/* The host is back, and cordoned. Then it is not: all are HA. */
	fixture_ok(&c.f, "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}");
	fixture_ok(&c.f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1, 'reason': 'x'}}");
	fixture_ok(&c.f, "{'host_state': {'name': 'hostA', 'state': 'online', 'incarnation': 2, 'reason': 'back'}}");
	assert_null(model_domain_task(&c.f.m, model_domain(&c.f.m, "a2")));
	fixture_ok(&c.f, "{'host_mode': {'host': 'hostA', 'mode': 'active'}}");
	for (unsigned i = 2; i <= 6; i++) {
		char name[8];

		snprintf(name, sizeof(name), "a%u", i);
		const Gantry__Task *task = model_domain_task(&c.f.m, model_domain(&c.f.m, name));
		assert_non_null(task);
		assert_int_equal(task->kind, i == 2 || i == 6 ? KIND(RESTORE) : KIND(START));
		assert_string_equal(task->destination, "hostA");
	}
	buf_free(&c.ended);
	fixture_end(&c.f);
}

static void *interrupt(void *data)
{
	struct cluster *c = data;

	while (!c->watched)
		usleep(1000);
	usleep(50000);
	kill(getpid(), SIGINT);
	return NULL;
}

static void test_ctrl_c_leaves_migrations_running(void **state)
{
	struct cluster c;
	struct drain d = {.c = &c, .from = "hostA"};
	pthread_t thread;

	cluster_start(&c, 3, 0);
	c.stalled = true;
	cluster_run(&c);
	assert_int_equal(pthread_create(&thread, NULL, interrupt, &c), 0);
	drain_main(&d);
	pthread_join(thread, NULL);
	cluster_stop(&c);
	assert_int_equal(d.rc, 130);
	for (size_t i = 0; i < 3; i++)
		assert_int_equal(model_domain_task(&c.f.m, c.f.m.state->domains[i])->kind, KIND(MIGRATE));
	fixture_end(&c.f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_drain_migrates_two_domains_at_a_time),
		cmocka_unit_test(test_drain_reports_unmigratable_domains),
		cmocka_unit_test(test_two_hosts_draining_into_each_other_do_not_loop),
		cmocka_unit_test(test_drain_also_evacuates_incoming_domains),
		cmocka_unit_test(test_host_shutdown_migrates_saves_or_stops_each_domain),
		cmocka_unit_test(test_ctrl_c_leaves_migrations_running),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
