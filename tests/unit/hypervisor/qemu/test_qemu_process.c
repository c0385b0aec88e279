/* The life of a real QEMU process: start, events, adoption by a new agent, its end and its last output. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/accel.h"
#include "hypervisor/qemu/pidfile.h"
#include "hypervisor/qemu/qemu_process.h"
#include "hypervisor/qemu/run_state.h"
#include "hypervisor/qemu/thread_suspend.h"
#include "tests/unit/temp_dir.h"

#define DEADLINE_MS 20000

struct host {
	const char *awaited; /* by RUN_UNTIL() */
	uv_loop_t loop;
	uv_timer_t guard;
	char dir[64], log[96];
	char qmp[160], oob[160];
	const char *binary; /* NULL: QEMU itself */
	struct qemu_process *qp;
	int readies, exits, errors, resumes, exit_status;
	char tail[2000];
	struct err error;
};

static void on_ready(void *data, struct qemu_process *qp)
{
	((struct host *)data)->readies++;
}

static void on_event(void *data, struct qemu_process *qp, const char *event, json_t *event_data)
{
	((struct host *)data)->resumes += !strcmp(event, "RESUME");
}

static void on_exit_(void *data, struct qemu_process *qp, int exit_status, const char *log_tail)
{
	struct host *h = data;

	h->exits++;
	h->exit_status = exit_status;
	snprintf(h->tail, sizeof(h->tail), "%s", log_tail);
}

static void on_error(void *data, struct qemu_process *qp, const struct err *err)
{
	struct host *h = data;

	h->errors++;
	h->error = *err;
}

static void on_guard(uv_timer_t *timer)
{
	const struct host *h = timer->data;

	fail_msg("after %d ms still not: %s; last error: %s", DEADLINE_MS, h->awaited, h->error.text);
}

static const struct qemu_process_callbacks callbacks = {on_ready, on_event, on_exit_, on_error};

#define RUN_UNTIL(h, condition)                                                                                        \
	do {                                                                                                           \
		(h)->awaited = #condition;                                                                             \
		while (!(condition))                                                                                   \
			uv_run(&(h)->loop, UV_RUN_ONCE);                                                               \
	} while (0)

static void host_open(struct host *h)
{
	*h = (struct host){0};
	temp_dir_make(h->dir, sizeof(h->dir));
	snprintf(h->log, sizeof(h->log), "%s/qemu.log", h->dir);
	snprintf(h->qmp, sizeof(h->qmp), "socket,id=qmp,path=%s/qmp.sock," QEMU_MONITOR_SOCKET_OPTIONS, h->dir);
	snprintf(h->oob, sizeof(h->oob), "socket,id=oob,path=%s/oob.sock," QEMU_MONITOR_SOCKET_OPTIONS, h->dir);
	uv_loop_init(&h->loop);
	uv_timer_init(&h->loop, &h->guard);
	h->guard.data = h;
	uv_timer_start(&h->guard, on_guard, DEADLINE_MS, 0);
}

static int start_process(struct host *h, char *const *argv, struct err *err)
{
	int rc = qemu_process_create(
		&h->loop, &(struct qemu_process_options){argv, h->dir, h->log, qemu_process_log_size(h->log)},
		&callbacks, h, &h->qp, err);

	if (rc == 0)
		qemu_process_run(h->qp);
	return rc;
}

static int host_start(struct host *h, const char *extra, struct err *err)
{
	const char *argv[] = {h->binary ? h->binary : "qemu-system-x86_64",
			      "-machine",
			      "none",
			      "-accel",
			      "tcg",
			      "-nodefaults",
			      "-no-user-config",
			      "-display",
			      "none",
			      "-S",
			      "-chardev",
			      h->qmp,
			      "-mon",
			      "chardev=qmp,mode=control",
			      "-chardev",
			      h->oob,
			      "-mon",
			      "chardev=oob,mode=control",
			      extra,
			      NULL};

	return start_process(h, (char *const *)argv, err);
}

static void loop_close(struct host *h)
{
	qemu_process_free(h->qp);
	uv_close((uv_handle_t *)&h->guard, NULL);
	uv_run(&h->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&h->loop), 0);
}

static void host_close(struct host *h)
{
	loop_close(h);
	unlink(h->log);
	assert_int_equal(rmdir(h->dir), 0); /* nothing is left behind by a QEMU that has ended */
}

static void on_reply(void *data, int rc, json_t *ret, const struct err *err)
{
	*(int *)data += rc == 0;
}

static void test_qemu_process_is_started_and_killed(void **state)
{
	struct host h;
	struct err err;

	host_open(&h);
	assert_int_equal(host_start(&h, NULL, &err), 0);
	assert_null(qemu_process_qmp(h.qp));
	RUN_UNTIL(&h, h.readies == 1);
	assert_true(getsid(qemu_process_pid(h.qp)) == qemu_process_pid(h.qp));
	qmp_execute(qemu_process_qmp(h.qp), "cont", NULL, NULL, NULL);
	RUN_UNTIL(&h, h.resumes == 1);
	assert_non_null(qemu_process_qmp_oob(h.qp));
	assert_true(qemu_process_alive(h.qp));
	assert_int_equal(qemu_process_kill(h.qp, SIGKILL), 0);
	RUN_UNTIL(&h, h.exits == 1);
	assert_true(WIFSIGNALED(h.exit_status) && WTERMSIG(h.exit_status) == SIGKILL);
	assert_false(qemu_process_alive(h.qp));
	assert_int_equal(qemu_process_kill(h.qp, SIGKILL), -ESRCH);
	host_close(&h);
}

static void test_qemu_inherits_no_file_descriptors(void **state)
{
	char path[64], link[256];
	int leak = open("/dev/zero", O_RDONLY); /* on purpose without O_CLOEXEC */
	struct host h;
	struct err err;

	host_open(&h);
	assert_int_equal(host_start(&h, NULL, &err), 0);
	RUN_UNTIL(&h, h.readies == 1);
	for (int fd = 0; fd < 64; fd++) {
		snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)qemu_process_pid(h.qp), fd);
		ssize_t n = readlink(path, link, sizeof(link) - 1);

		if (n < 0)
			continue;
		link[n] = '\0';
		assert_string_not_equal(link, "/dev/zero");
		if (fd == 0)
			assert_string_equal(link, "/dev/null");
		if (fd == 1 || fd == 2)
			assert_string_equal(link, h.log);
	}
	qemu_process_kill(h.qp, SIGKILL);
	RUN_UNTIL(&h, h.exits == 1);
	host_close(&h);
	close(leak);
}

static void test_qemu_exit_reports_its_stderr(void **state)
{
	struct host h;
	struct err err;

	host_open(&h);
	assert_int_equal(host_start(&h, "-no-such-option", &err), 0);
	RUN_UNTIL(&h, h.exits == 1);
	assert_true(WIFEXITED(h.exit_status) && WEXITSTATUS(h.exit_status) == 1);
	assert_non_null(strstr(h.tail, "no-such-option: invalid option"));
	assert_null(strstr(h.tail, "starting qemu"));
	assert_int_equal(h.readies, 0);
	host_close(&h);
}

static void test_missing_qemu_binary_fails_start(void **state)
{
	char *argv[] = {"qemu-system-none", NULL};
	struct host h;
	struct err err;

	host_open(&h);
	assert_int_equal(start_process(&h, argv, &err), 0);
	RUN_UNTIL(&h, h.exits == 1);
	assert_string_equal(h.tail,
			    "cannot run qemu-system-none: No such file or directory: is its package installed?");
	host_close(&h);
}

/* What happens between the two calls, such as the move into a control group, comes before the program. */
static void test_created_process_waits_and_helper_output_is_quoted(void **state)
{
	char *argv[] = {"sh", "-c", "echo program", NULL};
	struct host h;
	struct err err;
	off_t log_start;
	FILE *log;

	host_open(&h);
	log = fopen(h.log, "a");
	setlinebuf(log);
	fputs("an earlier QEMU\n", log);
	log_start = qemu_process_log_size(h.log);
	fputs("helper\n", log);
	assert_int_equal(qemu_process_create(&h.loop, &(struct qemu_process_options){argv, h.dir, h.log, log_start},
					     &callbacks, &h, &h.qp, &err),
			 0);
	usleep(300000);
	fputs("meanwhile\n", log);
	fclose(log);
	qemu_process_run(h.qp);
	RUN_UNTIL(&h, h.exits == 1);
	assert_string_equal(h.tail, "helper; meanwhile; program");
	host_close(&h);
}

static void on_schema(void *data, int rc, json_t *ret, const struct err *err)
{
	assert_int_equal(rc, 0);
	*(json_t **)data = json_incref(ret);
}

/* Returns the object in the list whose name is `name`. */
static json_t *named(const json_t *list, const char *name)
{
	json_t *item;
	size_t i;

	json_array_foreach (list, i, item)
		if (strcmp(json_string_value(json_object_get(item, "name")), name) == 0)
			return item;
	fail_msg("the schema has no '%s'", name);
	return NULL;
}

static void test_each_run_state_of_the_installed_qemu_has_a_rule(void **state)
{
	json_t *schema = NULL, *item, *values, *value;
	struct host h;
	struct err err;
	size_t i, k;

	host_open(&h);
	assert_int_equal(host_start(&h, NULL, &err), 0);
	RUN_UNTIL(&h, h.readies == 1);
	qmp_execute(qemu_process_qmp(h.qp), "query-qmp-schema", NULL, on_schema, &schema);
	RUN_UNTIL(&h, schema);
	qemu_process_kill(h.qp, SIGKILL);
	RUN_UNTIL(&h, h.exits == 1);
	host_close(&h);
	item = named(schema, json_string_value(json_object_get(named(schema, "query-status"), "ret-type")));
	item = named(json_object_get(item, "members"), "status");
	values = json_object_get(named(schema, json_string_value(json_object_get(item, "type"))), "values");
	json_array_foreach (values, i, value) {
		for (k = 0; k < run_state_table_size && strcmp(run_state_table[k].name, json_string_value(value)) != 0;)
			k++;
		if (k == run_state_table_size)
			fail_msg("the run state '%s' has no rule", json_string_value(value));
	}
	assert_int_equal(json_array_size(values), run_state_table_size);
	json_decref(schema);
}

static void test_unknown_run_state_is_not_resumed(void **state)
{
	json_t *status = json_pack("{s:s, s:b}", "status", "new", "running", 0);

	assert_false(run_rule_allows_cont(run_state_from_status(status).rule));
	assert_false(run_rule_allows_cont(run_state_from_status(NULL).rule));
	json_object_set_new(status, "running", json_true());
	assert_int_equal(run_state_from_status(status).rule, RUN_RULE_RUNS);
	json_decref(status);
}

static void test_restarted_agent_adopts_running_qemu(void **state)
{
	struct host h, later;
	struct err err;
	pid_t agent, pid;
	char script[80];
	int status, replies = 0;
	FILE *f;

	host_open(&h);
	/* The first agent is a process that is killed: QEMU must live on, as nobody's child. */
	/* `qemu_binary` may be a script: what becomes of it is the same process. */
	snprintf(script, sizeof(script), "%s.script", h.dir);
	f = fopen(script, "w");
	fputs("#!/bin/sh\nexec qemu-system-x86_64 \"$@\"\n", f);
	fclose(f);
	chmod(script, 0700);
	h.binary = script;
	agent = fork();
	if (agent == 0) {
		if (host_start(&h, NULL, &err) < 0)
			_exit(1);
		while (!h.readies)
			uv_run(&h.loop, UV_RUN_ONCE);
		raise(SIGKILL);
	}
	waitpid(agent, &status, 0);
	assert_true(WIFSIGNALED(status));
	host_open(&later);
	rmdir(later.dir);
	strcpy(later.dir, h.dir);
	strcpy(later.log, h.log);
	assert_int_equal(qemu_process_adopt(&later.loop, h.dir, h.log, &callbacks, &later, &later.qp, &err), 0);
	RUN_UNTIL(&later, later.readies == 1);
	pid = qemu_process_pid(later.qp);
	/* Adopting is not owning: letting go leaves it alone. */
	loop_close(&later);
	assert_int_equal(kill(pid, 0), 0);
	assert_int_equal(qemu_process_adopt(&h.loop, h.dir, h.log, &callbacks, &h, &h.qp, &err), 0);
	RUN_UNTIL(&h, h.readies == 1);
	/* QEMU 7.2 may not get to its end if it is told to while it has a command to do. */
	qmp_execute(qemu_process_qmp(h.qp), "query-status", NULL, on_reply, &replies);
	RUN_UNTIL(&h, replies == 1);
	qemu_process_kill(h.qp, SIGTERM);
	RUN_UNTIL(&h, h.exits == 1);
	assert_int_equal(h.exit_status, -1);
	assert_non_null(strstr(h.tail, "terminating on signal 15"));
	unlink(script);
	host_close(&h);
}

static void test_unrelated_process_is_not_adopted_as_qemu(void **state)
{
	struct host h;
	struct err err;
	char path[128];
	FILE *f;

	host_open(&h);
	assert_int_equal(qemu_process_adopt(&h.loop, h.dir, h.log, &callbacks, &h, &h.qp, &err), -ESRCH);
	snprintf(path, sizeof(path), "%s/pid", h.dir);
	assert_int_equal(pidfile_write(path, getpid(), &err), 0);
	pid_t pid;
	int pidfd;
	assert_int_equal(pidfile_find_process(path, &pid, &pidfd, &err), 0);
	assert_int_equal(pid, getpid());
	close(pidfd);
	/* The same pid with another start time is somebody else. */
	f = fopen(path, "w");
	fprintf(f, "%d 1\n", (int)getpid());
	fclose(f);
	assert_int_equal(qemu_process_adopt(&h.loop, h.dir, h.log, &callbacks, &h, &h.qp, &err), -ESRCH);
	assert_non_null(strstr(err.text, "another program"));
	f = fopen(path, "w");
	fprintf(f, "garbage\n");
	fclose(f);
	assert_int_equal(qemu_process_adopt(&h.loop, h.dir, h.log, &callbacks, &h, &h.qp, &err), -ESRCH);
	unlink(path);
	host_close(&h);
}

static void test_closed_qmp_connection_is_reported_and_reconnected_once_qemu_thaws(void **state)
{
	struct host h;
	struct err err;

	host_open(&h);
	assert_int_equal(host_start(&h, NULL, &err), 0);
	RUN_UNTIL(&h, h.readies == 1);
	struct qemu_process *first = h.qp;
	int errors = h.errors, readies = h.readies;
	assert_int_equal(qemu_process_kill(first, SIGSTOP), 0);
	qmp_close(qemu_process_qmp(first));
	RUN_UNTIL(&h, h.errors > errors);
	/* The next try finds it frozen, and goes on until it thaws. */
	assert_null(qemu_process_qmp(first));
	assert_int_equal(qemu_process_kill(first, SIGCONT), 0);
	RUN_UNTIL(&h, h.readies > readies);
	assert_int_equal(h.exits, 0);
	qemu_process_kill(first, SIGKILL);
	RUN_UNTIL(&h, h.exits == 1);
	host_close(&h);
}

static void test_qemu_thread_is_suspended_and_released(void **state)
{
	int replies = 0;
	struct host h;
	struct err err;
	pid_t thread;

	host_open(&h);
	assert_int_equal(host_start(&h, NULL, &err), 0);
	RUN_UNTIL(&h, h.readies == 1);
	assert_int_equal(thread_suspend(qemu_process_pid(h.qp), "nobody"), -ESRCH);
	thread = thread_suspend(qemu_process_pid(h.qp), "qemu-system-x86");
	assert_true(thread > 0);
	assert_int_equal(qmp_execute(qemu_process_qmp(h.qp), "query-status", NULL, on_reply, &replies), 0);
	for (int i = 0; i < 20; i++) {
		uv_run(&h.loop, UV_RUN_NOWAIT);
		usleep(10000);
	}
	assert_int_equal(replies, 0);
	thread_resume(thread);
	RUN_UNTIL(&h, replies == 1);
	qemu_process_kill(h.qp, SIGKILL);
	RUN_UNTIL(&h, h.exits == 1);
	host_close(&h);
}

/* ---- the accelerator ---- */

struct verdict {
	int calls, rc;
	struct accel_info info;
	struct err err;
};

static void on_accel(void *data, int rc, const struct accel_info *info, const struct err *err)
{
	struct verdict *v = data;

	v->calls++;
	v->rc = rc;
	if (rc == 0)
		v->info = *info;
	else
		v->err = *err;
}

static void test_io_uring_needs_a_qemu_that_does_not_hang_with_it(void **state)
{
	static const char *const unreliable[] = {"", "7.2.22", "9.2.9", "10.0.6", "10.1.2"};
	static const char *const reliable[] = {"10.0.7", "10.1.3", "10.2.0", "11.0.0"};

	for (size_t i = 0; i < ARRAY_SIZE(unreliable); i++)
		assert_false(accel_qemu_has_reliable_io_uring(unreliable[i]));
	for (size_t i = 0; i < ARRAY_SIZE(reliable); i++)
		assert_true(accel_qemu_has_reliable_io_uring(reliable[i]));
}

static void test_qemu_version_and_accelerator_are_probed(void **state)
{
	struct verdict v = {0};
	uv_loop_t loop;
	struct err err;
	uint32_t version;
	char text[32];

	assert_int_equal(accel_parse_qemu_version("QEMU emulator version 10.0.2 (Debian 1:10.0.2+ds-2)\n", &version,
						  text, sizeof(text)),
			 0);
	assert_int_equal(version, 0x0a0002);
	assert_string_equal(text, "10.0.2");
	assert_int_equal(accel_parse_qemu_version("QEMU emulator version seven", &version, text, sizeof(text)),
			 -EINVAL);
	uv_loop_init(&loop);
	assert_int_equal(accel_probe(&loop, "qemu-system-x86_64", "xen", false, on_accel, &v, &err), -EINVAL);
	assert_int_equal(accel_probe(&loop, "qemu-system-x86_64", "tcg", false, on_accel, &v, &err), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(v.calls, 1);
	assert_int_equal(v.rc, 0);
	assert_string_equal(v.info.accel, "tcg");
	assert_true(v.info.qemu_version >= 0x070200);
	if (accel_probe(&loop, "/bin/false", "tcg", false, on_accel, &v, &err) == 0)
		uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(v.calls, 2);
	assert_true(v.rc < 0);
	assert_non_null(strstr(v.err.text, "/bin/false"));
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* ---- block jobs ---- */

#define GOOD_TARGET "{\"driver\": \"null-co\", \"read-zeroes\": true, \"size\": 1048576}"
#define FULL_TARGET                                                                                                    \
	"{\"driver\": \"raw\", \"file\": {\"driver\": \"blkdebug\", \"image\": " GOOD_TARGET                           \
	", \"inject-error\": [{\"event\": \"pwritev_zero\", \"iotype\": \"write-zeroes\", \"errno\": 28}]}}"

static void execute(struct host *h, const char *command, json_t *args)
{
	int replies = 0;

	assert_int_equal(qmp_execute(qemu_process_qmp(h->qp), command, args, on_reply, &replies), 0);
	RUN_UNTIL(h, replies);
}

static void add_node(struct host *h, const char *name, const char *options)
{
	json_t *node = json_loads(options, 0, NULL);

	json_object_set_new(node, "node-name", json_string(name));
	execute(h, "blockdev-add", node);
}

static struct block_jobs *jobs_of(struct host *h)
{
	return qemu_process_get_block_jobs(h->qp);
}

static struct block_job *mirror_of(struct host *h)
{
	return block_jobs_find(jobs_of(h), "mirror");
}

static void start_mirror(struct host *h, const char *target)
{
	host_open(h);
	assert_int_equal(host_start(h, NULL, NULL), 0);
	RUN_UNTIL(h, h->readies);
	assert_true(block_jobs_ensure_queried(jobs_of(h)));
	add_node(h, "source", GOOD_TARGET);
	add_node(h, "target", target);
	execute(h, "blockdev-mirror",
		json_pack("{s:s, s:s, s:s, s:s, s:s, s:b}", "job-id", "mirror", "device", "source", "target", "target",
			  "sync", "full", "on-target-error", "stop", "auto-dismiss", 0));
	assert_non_null(mirror_of(h));
}

static void restart_agent(struct host *h)
{
	qemu_process_free(h->qp);
	uv_run(&h->loop, UV_RUN_NOWAIT);
	h->readies = 0;
	assert_int_equal(qemu_process_adopt(&h->loop, h->dir, h->log, &callbacks, h, &h->qp, NULL), 0);
	RUN_UNTIL(h, h->readies);
	assert_false(block_jobs_ensure_queried(jobs_of(h)));
	RUN_UNTIL(h, block_jobs_ensure_queried(jobs_of(h)));
}

static void dismiss_and_close(struct host *h)
{
	assert_int_equal(block_job_dismiss(jobs_of(h), mirror_of(h)), 0);
	execute(h, "blockdev-del", json_pack("{s:s}", "node-name", "target"));
	assert_null(jobs_of(h)->first);
	qemu_process_kill(h->qp, SIGKILL);
	RUN_UNTIL(h, h->exits);
	waitpid(qemu_process_pid(h->qp), NULL, 0);
	host_close(h);
}

static void test_a_block_job_and_its_result_survive_agent_restarts(void **state)
{
	struct host h;

	start_mirror(&h, GOOD_TARGET);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_READY);
	restart_agent(&h);
	assert_int_equal(mirror_of(&h)->state, BLOCK_JOB_READY);
	assert_int_equal(mirror_of(&h)->done_bytes, 1 << 20);
	execute(&h, "stop", NULL); /* the job is on standby while QEMU drains its disk */
	assert_null(mirror_of(&h)->error);
	assert_int_equal(block_job_finish_mirror(jobs_of(&h), mirror_of(&h)), 0);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_CONCLUDED);
	assert_null(mirror_of(&h)->error);
	restart_agent(&h);
	assert_int_equal(mirror_of(&h)->state, BLOCK_JOB_CONCLUDED);
	assert_null(mirror_of(&h)->error);
	dismiss_and_close(&h);
}

static void test_a_cancelled_mirror_does_not_count_as_complete(void **state)
{
	struct host h;

	start_mirror(&h, GOOD_TARGET);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_READY);
	assert_int_equal(block_job_pause_guest_and_cancel(jobs_of(&h), mirror_of(&h)), 0);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_CONCLUDED);
	assert_non_null(mirror_of(&h)->error);
	restart_agent(&h);
	assert_non_null(mirror_of(&h)->error);
	dismiss_and_close(&h);
}

static void test_a_mirror_with_a_full_target_stays_failed_when_the_guest_resumes(void **state)
{
	struct host h;

	start_mirror(&h, FULL_TARGET);
	RUN_UNTIL(&h, mirror_of(&h)->error && block_jobs_ensure_queried(jobs_of(&h)));
	assert_string_equal(mirror_of(&h)->error, "No space left on device");
	assert_false(mirror_of(&h)->read_failed);
	execute(&h, "cont", NULL);
	restart_agent(&h);
	assert_non_null(mirror_of(&h)->error);
	assert_int_equal(block_job_pause_guest_and_cancel(jobs_of(&h), mirror_of(&h)), 0);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_CONCLUDED);
	dismiss_and_close(&h);
}

static void conclude_mirror(struct host *h)
{
	RUN_UNTIL(h, mirror_of(h)->state == BLOCK_JOB_READY);
	execute(h, "block-job-cancel", json_pack("{s:s}", "device", "mirror"));
	RUN_UNTIL(h, mirror_of(h)->state == BLOCK_JOB_CONCLUDED);
}

static void await_replies(struct host *h)
{
	execute(h, "query-status", NULL);
	RUN_UNTIL(h, block_jobs_ensure_queried(jobs_of(h)));
}

static void test_a_refused_finish_fails_the_mirror(void **state)
{
	struct host h;

	start_mirror(&h, GOOD_TARGET);
	conclude_mirror(&h);
	assert_int_equal(block_job_finish_mirror(jobs_of(&h), mirror_of(&h)), 0);
	await_replies(&h);
	assert_non_null(mirror_of(&h)->error);
	assert_non_null(strstr(mirror_of(&h)->error, "block-job-cancel"));
	dismiss_and_close(&h);
}

static void test_a_refused_cancel_can_be_repeated(void **state)
{
	struct host h;

	start_mirror(&h, GOOD_TARGET);
	conclude_mirror(&h);
	assert_int_equal(block_job_pause_guest_and_cancel(jobs_of(&h), mirror_of(&h)), 0);
	await_replies(&h);
	assert_false(mirror_of(&h)->cancelled);
	dismiss_and_close(&h);
}

static void test_a_refused_resume_keeps_the_error_of_the_job(void **state)
{
	struct host h;

	start_mirror(&h, GOOD_TARGET);
	assert_int_equal(block_job_pause_guest_and_cancel(jobs_of(&h), mirror_of(&h)), 0);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_CONCLUDED);
	assert_int_equal(block_job_resume(jobs_of(&h), mirror_of(&h)), 0);
	await_replies(&h);
	assert_non_null(mirror_of(&h)->error);
	dismiss_and_close(&h);
}

static void test_a_refused_dismiss_keeps_the_job(void **state)
{
	struct host h;

	start_mirror(&h, GOOD_TARGET);
	RUN_UNTIL(&h, mirror_of(&h)->state == BLOCK_JOB_READY);
	assert_int_equal(block_job_dismiss(jobs_of(&h), mirror_of(&h)), 0);
	await_replies(&h);
	assert_non_null(mirror_of(&h));
	conclude_mirror(&h);
	dismiss_and_close(&h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_qemu_process_is_started_and_killed),
		cmocka_unit_test(test_qemu_inherits_no_file_descriptors),
		cmocka_unit_test(test_qemu_exit_reports_its_stderr),
		cmocka_unit_test(test_missing_qemu_binary_fails_start),
		cmocka_unit_test(test_created_process_waits_and_helper_output_is_quoted),
		cmocka_unit_test(test_each_run_state_of_the_installed_qemu_has_a_rule),
		cmocka_unit_test(test_unknown_run_state_is_not_resumed),
		cmocka_unit_test(test_restarted_agent_adopts_running_qemu),
		cmocka_unit_test(test_unrelated_process_is_not_adopted_as_qemu),
		cmocka_unit_test(test_closed_qmp_connection_is_reported_and_reconnected_once_qemu_thaws),
		cmocka_unit_test(test_qemu_thread_is_suspended_and_released),
		cmocka_unit_test(test_qemu_version_and_accelerator_are_probed),
		cmocka_unit_test(test_a_block_job_and_its_result_survive_agent_restarts),
		cmocka_unit_test(test_a_cancelled_mirror_does_not_count_as_complete),
		cmocka_unit_test(test_a_mirror_with_a_full_target_stays_failed_when_the_guest_resumes),
		cmocka_unit_test(test_a_refused_finish_fails_the_mirror),
		cmocka_unit_test(test_io_uring_needs_a_qemu_that_does_not_hang_with_it),
		cmocka_unit_test(test_a_refused_cancel_can_be_repeated),
		cmocka_unit_test(test_a_refused_resume_keeps_the_error_of_the_job),
		cmocka_unit_test(test_a_refused_dismiss_keeps_the_job),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
