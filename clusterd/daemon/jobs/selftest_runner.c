#include "clusterd/daemon/jobs/selftest_runner.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "clusterd/core/manager/selftest.h"
#include "clusterd/daemon/jobs/controller.h"
#include "fencing/fence_agent.h"
#include "lib/base/cleanup.h"
#include "lib/base/uuid.h"
#include "lib/rpc/selftest_guest.h"

#define GUEST_DIRECTORY "/usr/share/gantry"
#define IDLE_POLL_MS 1000
#define POLL_MS 50 /* during a test */
#define TOKEN_BYTES 32

struct selftest_runner {
	struct controller controller;
	bool proposing;
	struct fence_run *query; /* NULL: none runs */
	/* The step that the others are about. */
	uint64_t task_id;
	size_t position;
	Gantry__SelftestState state;
	uint64_t since_ms, acted_ms;
	char *refusal, *fence_status, *fence_error;
	bool temporary;
};

/* Returns the path of the guest, or NULL. As for clusterd's helper programs, PATH leads to those of a build directory.
 * Owner: caller. */
static char *find_selftest_guest(void)
{
	_cleanup_free_ char *directories = str_printf("%s:" GUEST_DIRECTORY, getenv("PATH") ?: "");

	for (char *rest = directories; rest;) {
		char *path = str_printf("%s/" SELFTEST_GUEST_FILE, strsep(&rest, ":"));

		if (*path == '/' && access(path, R_OK) == 0)
			return path;
		free(path);
	}
	return NULL;
}

int selftest_runner_fill_plan(const struct model *m, Gantry__CmdSelftestStart *c, struct err *err)
{
	_cleanup_free_ char *kernel = find_selftest_guest();
	char uuid[UUID_CHARS + 1];
	uint8_t random[16];

	if (!kernel)
		return err_set(err, ENOENT,
			       "the self-test's guest " GUEST_DIRECTORY "/" SELFTEST_GUEST_FILE
			       " is missing: run 'apt reinstall gantry'");
	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		return err_set(err, EIO, "no random numbers for the UUID of the self-test's domain");
	uuid_make(random, uuid);
	if (c->plan)
		gantry__selftest__free_unpacked(c->plan, NULL);
	c->plan = selftest_plan(m, c->fence_host, uuid, kernel);
	return 0;
}

static void replace_text(char **field, const char *text)
{
	free(*field);
	*field = text ? str_dup(text) : NULL;
}

static void on_selftest_fence_status(void *data, int rc, Gantry__FenceMethod confirmed_by, const char *status,
				     const struct err *err)
{
	struct selftest_runner *k = data;

	k->query = NULL;
	if (rc == 0)
		replace_text(&k->fence_status, status);
	else if (rc != -ECANCELED)
		replace_text(&k->fence_error, err->text);
	controller_job_ended(&k->controller);
}

static void query_selftest_fence_device(struct selftest_runner *k, const char *host, Gantry__FenceDevice *device)
{
	const struct fence_target target = {.host = host, .devices = &device, .n_devices = 1};
	struct err err = {0};

	if (fence_query_host_power(k->controller.loop, &target, on_selftest_fence_status, k, &k->query, &err) < 0)
		replace_text(&k->fence_error, err.text);
	else
		k->controller.jobs++;
}

static void on_selftest_advanced(void *data, const Gantry__CommandResult *result)
{
	struct selftest_runner *k = data;

	k->proposing = false;
	k->acted_ms = uv_now(k->controller.loop);
	replace_text(&k->refusal, result->status == STATUS(OK) ? NULL : result->text);
	k->temporary = result->status == STATUS(RETRY) || result->status == STATUS(NO_QUORUM) ||
		       result->status == STATUS(UNAVAILABLE);
}

/* Takes ownership of c. */
static void propose_selftest_advance(struct selftest_runner *k, Gantry__CmdSelftestAdvance *c)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	uint8_t token[TOKEN_BYTES];

	/* The model refuses a migration without one. */
	if (c->state == SELFTEST(RUNNING) && getrandom(token, sizeof(token), 0) == sizeof(token))
		pb_set_bytes(&c->token, token, sizeof(token));
	command.body_case = GANTRY__COMMAND__BODY_SELFTEST_ADVANCE;
	command.selftest_advance = c;
	command.epoch = cluster_node_model(k->controller.node)->state->applied_epoch;
	k->proposing = true;
	cluster_node_propose(k->controller.node, &command, on_selftest_advanced, k);
	gantry__cmd_selftest_advance__free_unpacked(c, NULL);
}

/* Forgets what was observed if the test is at another step now. task: NULL if this host drives none. */
static void follow_selftest_step(struct selftest_runner *k, const Gantry__Task *task)
{
	size_t position = task ? model_selftest_position(task->selftest) : 0;
	Gantry__SelftestState state = task ? task->selftest->steps[position]->state : SELFTEST(PENDING);

	if (k->task_id == (task ? task->id : 0) && k->position == position && k->state == state)
		return;
	k->task_id = task ? task->id : 0;
	k->position = position;
	k->state = state;
	k->since_ms = k->acted_ms = uv_now(k->controller.loop);
	if (k->query)
		fence_cancel(k->query);
	replace_text(&k->refusal, NULL);
	replace_text(&k->fence_status, NULL);
	replace_text(&k->fence_error, NULL);
	uv_timer_set_repeat(&k->controller.timer, task ? POLL_MS : IDLE_POLL_MS);
	uv_timer_again(&k->controller.timer);
}

static void on_selftest_timer(uv_timer_t *timer)
{
	struct selftest_runner *k = timer->data;
	const struct model *m = cluster_node_model(k->controller.node);
	const Gantry__Task *task = cluster_node_is_leader(k->controller.node) ? model_selftest_task(m) : NULL;
	uint64_t now_ms = uv_now(k->controller.loop);
	Gantry__CmdSelftestAdvance *c;

	if (k->proposing)
		return;
	follow_selftest_step(k, task);
	if (!task || k->query)
		return;
	if (selftest_device_to_query(m, task) && !k->fence_status && !k->fence_error) {
		query_selftest_fence_device(k, task->selftest->steps[k->position]->host,
					    selftest_device_to_query(m, task));
		return;
	}
	c = selftest_decide(m, task,
			    &(const struct selftest_observation){.step_ms = now_ms - k->since_ms,
								 .quiet_ms = now_ms - k->acted_ms,
								 .refusal = k->refusal,
								 .temporary = k->temporary,
								 .fence_status = k->fence_status,
								 .fence_error = k->fence_error});
	if (c)
		propose_selftest_advance(k, c);
}

struct selftest_runner *selftest_runner_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct selftest_runner *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, IDLE_POLL_MS, on_selftest_timer);
	return k;
}

void selftest_runner_close(struct selftest_runner *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	if (k->query)
		fence_cancel(k->query);
}

void selftest_runner_free(struct selftest_runner *k)
{
	free(k->refusal);
	free(k->fence_status);
	free(k->fence_error);
	free(k);
}
