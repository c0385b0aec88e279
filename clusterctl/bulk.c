#include "clusterctl/bulk.h"

#include <errno.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "clusterctl/confirm.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"

/* Each has a connection, and some must be left for the user's other clients. */
#define JOBS_MAX (LIMIT_API_USER * 2 / 3)
#define EXIT_INTERRUPTED 130

/* The action on one object. */
struct job {
	bool begun;
	pid_t pid;	/* 0: it does not run */
	int output;	/* its stdout, a file in memory */
	struct err err; /* the child sets it, in shared memory */
	json_t *result;
};

struct bulk {
	struct invocation *inv;
	const struct selection *s;
	struct job *jobs;
	bool *yes;
	size_t next;	/* the job to start */
	uint32_t order; /* the highest start order whose jobs may start */
	size_t running, failed;
	int status;
	bool interrupted;
};

static bool prints_for_programs(const struct invocation *inv)
{
	return inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML;
}

/* Puts the object's name before a text that does not have it. */
static void print_with_name(FILE *out, const char *name, const char *text)
{
	if (!strstr(text, name))
		fprintf(out, "%s: ", name);
	fputs(text, out);
}

static void record_object_status(struct bulk *b, const char *name, int status, const char *error)
{
	if (status == 0)
		return;
	b->status = b->failed++ == 0 || b->status == status ? status : STATUS(FAILED);
	if (!*error)
		return;
	fputs("clusterctl: ", stderr);
	print_with_name(stderr, name, error);
	fputc('\n', stderr);
}

/* ---- queries */

static int run_bulk_query(struct bulk *b)
{
	struct invocation *inv = b->inv;
	bool paragraphs = inv->format == OUTPUT_TABLE &&
			  (strcmp(inv->command->name, "show") == 0 || invocation_has_verb(inv, "show"));
	json_t *objects;

	/* For people, each object is a paragraph, which may contain tables of its own. */
	if (!paragraphs)
		output_collect_begin();
	for (size_t i = 0; i < b->s->n_names && !b->interrupted; i++) {
		if (i > 0 && paragraphs)
			putchar('\n');
		output_collect_set_domain(inv->command->names & NAMES_DOMAINS ? b->s->names[i] : NULL);
		int rc = selection_run_nth(inv, b->s, i);
		fflush(stdout);
		b->interrupted = rc == -EINTR;
		record_object_status(b, b->s->names[i], rc < 0 ? err_exit_status(&inv->err, rc) : rc,
				     rc < 0 ? inv->err.text : "");
	}
	struct output_table *table = output_collect_end(&objects);
	if (!table && prints_for_programs(inv))
		return output_print_object(inv->format, objects, &inv->err);
	json_decref(objects);
	return table ? output_table_print_and_free(table, &inv->err) : 0;
}

/* ---- actions */

/* Any thread may get a signal, such as those in which libuv has resolved the name of a remote host. So sigwait() would
 * miss some. */
static sem_t signalled;
static atomic_int interruption; /* the signal, until it is passed on */

static void on_bulk_signal(int signum)
{
	if (signum != SIGCHLD)
		interruption = signum;
	sem_post(&signalled);
}

static void set_bulk_signal_handler(void (*handler)(int))
{
	signal(SIGCHLD, handler);
	signal(SIGINT, handler);
	signal(SIGTERM, handler);
}

static int run_job_in_child(void *data)
{
	struct bulk *b = data;
	struct invocation *inv = b->inv;
	size_t i = b->next;

	set_bulk_signal_handler(SIG_DFL);
	if (interruption)
		return EXIT_INTERRUPTED;
	if (inv->progress != PROGRESS_JSON)
		dup2(b->jobs[i].output, STDOUT_FILENO);
	/* Several jobs cannot share the line that is updated. */
	if (inv->progress == PROGRESS_TEXT)
		inv->progress = PROGRESS_NONE;
	if (inv->format == OUTPUT_YAML)
		inv->format = OUTPUT_JSON;
	inv->yes = b->yes[i];
	int rc = selection_run_nth(inv, b->s, i);
	fflush(stdout);
	if (rc < 0)
		b->jobs[i].err = inv->err;
	return rc < 0 ? err_exit_status(&inv->err, rc) : rc;
}

static void finish_job(struct bulk *b, size_t i, int status)
{
	struct job *job = &b->jobs[i];
	_cleanup_close_ int output = job->output;
	off_t size = output < 0 ? 0 : lseek(output, 0, SEEK_END);
	_cleanup_free_ char *text = mem_alloc((size_t)size + 1);

	if (size > 0 && pread(output, text, (size_t)size, 0) == size) {
		if (prints_for_programs(b->inv))
			job->result = json_loads(text, 0, NULL);
		else if (b->inv->format == OUTPUT_TABLE)
			print_with_name(stdout, b->s->names[i], text);
		else
			fputs(text, stdout);
		fflush(stdout);
	}
	job->pid = 0;
	job->err.status = status;
	record_object_status(b, b->s->names[i], status, job->err.text);
}

static void start_next_job(struct bulk *b)
{
	struct job *job = &b->jobs[b->next];

	job->begun = true;
	job->output = memfd_create("stdout", MFD_CLOEXEC);
	pid_t pid = job->output < 0 ? -1 : spawn_function_in_child(run_job_in_child, b);
	if (pid < 0) {
		err_set(&job->err, errno, "cannot start a process: %s", strerror(errno));
		finish_job(b, b->next, STATUS(FAILED));
		return;
	}
	job->pid = pid;
	b->running++;
}

/* Waits until a job ends, or passes an interruption on to the jobs. */
static void wait_for_jobs(struct bulk *b)
{
	sem_wait(&signalled);
	int signum = atomic_exchange(&interruption, 0), status;

	b->interrupted |= signum != 0;
	for (size_t i = 0; i < b->s->n_names; i++) {
		struct job *job = &b->jobs[i];

		if (job->pid && signum)
			kill(job->pid, signum);
		if (!job->pid || waitpid(job->pid, &status, WNOHANG) <= 0)
			continue;
		b->running--;
		if (WIFSIGNALED(status))
			err_set(&job->err, EINTR, "ended by signal %d; see 'clusterctl task list'", WTERMSIG(status));
		finish_job(b, i, WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status));
	}
}

static uint32_t start_order_of_job(const struct bulk *b, size_t i)
{
	return b->s->orders ? b->s->orders[i] : 0;
}

/* The cluster lets a domain wait only for the starts that it knows of, so those of lower orders are requested first.
 * Returns false if no job is left. */
static bool advance_to_next_start_order(struct bulk *b)
{
	uint32_t lowest = UINT32_MAX;

	for (size_t i = 0; i < b->s->n_names; i++)
		if (!b->jobs[i].begun && start_order_of_job(b, i) < lowest)
			lowest = start_order_of_job(b, i);
	b->order = lowest;
	b->next = 0;
	return lowest != UINT32_MAX;
}

static bool is_ordered_job_running(const struct bulk *b)
{
	for (size_t i = 0; b->s->orders && i < b->s->n_names; i++)
		if (b->jobs[i].pid && start_order_of_job(b, i))
			return true;
	return false;
}

static void run_jobs(struct bulk *b)
{
	size_t at_once = b->inv->command->names & NAMES_IN_TURN ? 1 : JOBS_MAX;
	sigset_t none;

	sem_init(&signalled, 0, 0);
	set_bulk_signal_handler(on_bulk_signal);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL); /* SIGCHLD may be inherited as blocked */
	for (;;) {
		for (; b->next < b->s->n_names && b->running < at_once && !b->interrupted; b->next++)
			if (!b->jobs[b->next].begun && start_order_of_job(b, b->next) <= b->order)
				start_next_job(b);
		if (b->next == b->s->n_names && !b->interrupted && !is_ordered_job_running(b) &&
		    advance_to_next_start_order(b))
			continue;
		if (b->running == 0)
			break;
		wait_for_jobs(b);
	}
	set_bulk_signal_handler(SIG_DFL);
	for (size_t i = 0; i < b->s->n_names; i++) {
		if (b->jobs[i].begun)
			continue;
		b->jobs[i] = (struct job){.output = -1, .err.text = "not begun, because the command was interrupted"};
		finish_job(b, i, EXIT_INTERRUPTED);
	}
}

static json_t *jobs_to_json(const struct bulk *b)
{
	json_t *all = json_array();

	for (size_t i = 0; i < b->s->n_names; i++) {
		const struct job *job = &b->jobs[i];

		json_array_append_new(all, json_pack("{s:s, s:i, s:o?, s:o?}", "name", b->s->names[i], "exit_status",
						     job->err.status, "error",
						     *job->err.text ? json_string(job->err.text) : NULL, "result",
						     job->result));
	}
	return all;
}

static int run_bulk_action(struct bulk *b)
{
	struct invocation *inv = b->inv;
	size_t n = b->s->n_names;
	_cleanup_free_ bool *yes = mem_alloc(n * sizeof(*yes));
	int rc = confirm_selection(inv, b->s, yes);

	if (rc != 0)
		return rc;
	b->yes = yes;
	b->jobs = mmap(NULL, n * sizeof(*b->jobs), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (b->jobs == MAP_FAILED)
		return err_set(&inv->err, errno, "cannot get shared memory: %s", strerror(errno));
	/* The jobs must share neither a connection nor the ID by which the cluster recognizes a repeated command. */
	invocation_close_ctl_client(inv);
	fflush(stdout);
	run_jobs(b);
	if (prints_for_programs(inv) && inv->progress != PROGRESS_JSON)
		rc = output_print_object(inv->format, jobs_to_json(b), &inv->err);
	if (b->failed > 0)
		fprintf(stderr, "clusterctl: %s: done for %zu of %zu\n", inv->command->name, n - b->failed, n);
	munmap(b->jobs, n * sizeof(*b->jobs));
	return rc;
}

int bulk_run(struct invocation *inv, const struct selection *s)
{
	struct bulk b = {.inv = inv, .s = s};
	bool query = inv->command->names & NAMES_QUERY || invocation_has_option(inv, "dry-run");

	if (inv->command->names & NAMES_TOGETHER)
		return selection_run_together(inv, s);
	int rc = query ? run_bulk_query(&b) : run_bulk_action(&b);
	return rc ?: b.interrupted ? EXIT_INTERRUPTED : b.status;
}
