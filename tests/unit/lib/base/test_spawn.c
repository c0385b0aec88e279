/* What a new process gets, and what it does not. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"

#define ARGV(...) .argv = ((const char *[]){__VA_ARGS__, NULL})
#define OPTIONS(...) (&(struct spawn_options){__VA_ARGS__})

/* Runs a program that must succeed, and returns its standard output. */
static const char *output_of(struct spawn_options *options)
{
	static char text[1 << 16];
	int fds[2];

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	options->fds[0] = SPAWN_DEV_NULL;
	options->fds[1] = fds[1];
	options->n_fds = options->n_fds ?: 2;
	assert_int_equal(spawn_run(options, NULL), 0);
	close(fds[1]);
	memset(text, 0, sizeof(text));
	assert_true(read(fds[0], text, sizeof(text) - 1) >= 0);
	close(fds[0]);
	return text;
}

static void assert_no_child(void)
{
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
}

static void test_the_exit_status_is_returned_even_if_sigchld_was_ignored(void **state)
{
	signal(SIGCHLD, SIG_IGN);
	assert_int_equal(spawn_run(OPTIONS(ARGV("sh", "-c", "exit 3")), NULL), W_EXITCODE(3, 0));
}

static void test_a_missing_program_fails_at_once_and_leaves_no_zombie(void **state)
{
	assert_int_equal(spawn_start(OPTIONS(ARGV("no-such-program")), NULL, NULL), -ENOENT);
	assert_int_equal(spawn_start(OPTIONS(ARGV("no-such-program"), .daemon = true), NULL, NULL), -ENOENT);
	/* The passed descriptors cover the number of the pipe that reports the error. */
	assert_int_equal(spawn_start(OPTIONS(ARGV("no-such-program"), SPAWN_FDS(2, 2, 2, 2, 2, 2, 2, 2)), NULL, NULL),
			 -ENOENT);
	assert_no_child();
}

static void test_child_process_inherits_file_descriptors_only_on_request(void **state)
{
	_cleanup_close_ int fd = dup2(STDERR_FILENO, 77);

	assert_string_equal(output_of(OPTIONS(ARGV("ls", "/proc/self/fd"))), "0\n1\n2\n3\n"); /* 3: the directory */
	assert_non_null(strstr(output_of(OPTIONS(ARGV("ls", "/proc/self/fd"), .inherit_fds = true)), "77\n"));
}

static bool set_oom_score(const char *score)
{
	_cleanup_close_ int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	return write(fd, score, strlen(score)) > 0;
}

static void test_child_process_does_not_inherit_protection_from_oom_killer(void **state)
{
	assert_true(set_oom_score("1000"));
	assert_string_equal(output_of(OPTIONS(ARGV("cat", "/proc/self/oom_score_adj"))), "1000\n");
	if (!set_oom_score("-900"))
		skip();
	assert_string_equal(output_of(OPTIONS(ARGV("cat", "/proc/self/oom_score_adj"))), "0\n");
	spawn_reset_oom_score(getpid());
	char score[8] = "";
	_cleanup_close_ int fd = open("/proc/self/oom_score_adj", O_RDONLY | O_CLOEXEC);
	assert_true(read(fd, score, sizeof(score) - 1) > 0);
	assert_string_equal(score, "0\n");
}

static int swap_descriptors(void *data)
{
	closefrom(3);
	if (open("/dev/zero", O_RDONLY | O_CLOEXEC) != 3 || open("/dev/full", O_RDONLY | O_CLOEXEC) != 4)
		return 1;
	return spawn_run(OPTIONS(ARGV("sh", "-c", "[ /dev/fd/3 -ef /dev/full ] && [ /dev/fd/4 -ef /dev/zero ]"),
				 SPAWN_FDS(SPAWN_DEV_NULL, 1, 2, 4, 3)),
			 NULL) != 0;
}

static void test_file_descriptors_passed_to_child_process_can_swap_numbers(void **state)
{
	assert_int_equal(spawn_wait(spawn_function_in_child(swap_descriptors, NULL)), 0);
}

static void test_ignored_and_blocked_signals_are_not_inherited_by_child_process(void **state)
{
	sigset_t set;
	pid_t pid;

	sigemptyset(&set);
	sigaddset(&set, SIGUSR1);
	sigprocmask(SIG_BLOCK, &set, NULL);
	signal(SIGUSR1, SIG_IGN);
	assert_int_equal(spawn_start(OPTIONS(ARGV("sleep", "20")), &pid, NULL), 0);
	kill(pid, SIGUSR1);
	assert_int_equal(spawn_wait(pid), SIGUSR1);
}

static void test_child_environment_overrides_replace_inherited_variables(void **state)
{
	setenv("SPAWN_A", "old", 1);
	setenv("SPAWN_AB", "kept", 1);
	_cleanup_free_ const char **env = spawn_extend_environment((const char *[]){"SPAWN_A=new", NULL});

	assert_string_equal(output_of(OPTIONS(ARGV("printenv", "SPAWN_A", "SPAWN_AB"), .env = env)), "new\nkept\n");
	assert_string_equal(output_of(OPTIONS(ARGV("env"), .env = (const char *[]){NULL})), "");
}

static void test_spawned_daemon_has_own_session_and_is_reparented(void **state)
{
	pid_t pid;

	assert_int_equal(spawn_start(OPTIONS(ARGV("sleep", "20"), .daemon = true), &pid, NULL), 0);
	assert_int_equal(getsid(pid), pid);
	assert_no_child();
	kill(pid, SIGKILL);
}

static const char *enter(const void *path)
{
	return chdir(path) < 0 ? "enter the directory" : NULL;
}

static void test_spawn_reports_failed_pre_exec_hook_and_does_not_exec(void **state)
{
	struct err err;

	assert_string_equal(output_of(OPTIONS(ARGV("pwd"), .setup = enter, .setup_data = "/dev")), "/dev\n");
	assert_int_equal(spawn_run(OPTIONS(ARGV("pwd"), .setup = enter, .setup_data = "/dev/null"), &err), -ENOTDIR);
	assert_string_equal(err.text, "cannot run pwd: cannot enter the directory: Not a directory");
}

static const struct spawn_user user = {.uid = 1234, .gid = 2345, .supplementary_gid = 3456};

static void test_child_process_runs_as_given_user_or_spawn_fails(void **state)
{
	struct spawn_options options = {ARGV("cat", "/proc/self/status"), .user = &user, .no_new_privileges = true};

	if (geteuid() != 0) {
		assert_int_equal(spawn_run(&options, NULL), -EPERM);
		return;
	}
	const char *status = output_of(&options);
	assert_non_null(strstr(status, "Uid:\t1234\t1234\t1234\t1234\nGid:\t2345\t2345\t2345\t2345\n"));
	assert_non_null(strstr(status, "Groups:\t3456 \n"));
	assert_non_null(strstr(status, "CapPrm:\t0000000000000000\n"));
	assert_non_null(strstr(status, "NoNewPrivs:\t1\n"));
}

static void test_child_process_is_pid_1_in_new_pid_namespace(void **state)
{
	assert_string_equal(output_of(OPTIONS(ARGV("sh", "-c", "echo $$"), .namespaces = CLONE_NEWUSER | CLONE_NEWPID)),
			    "1\n");
}

static int start_and_exit(void *fd)
{
	return -spawn_start(OPTIONS(ARGV("sleep", "30"), SPAWN_FDS(*(int *)fd), .user = geteuid() == 0 ? &user : NULL,
				    .parent_death_signal = SIGKILL),
			    NULL, NULL);
}

static void test_the_parent_death_signal_survives_a_change_of_user(void **state)
{
	int fds[2];

	assert_int_equal(pipe(fds), 0);
	assert_int_equal(spawn_wait(spawn_function_in_child(start_and_exit, &fds[1])), 0);
	close(fds[1]);
	assert_int_equal(poll(&(struct pollfd){.fd = fds[0]}, 1, 15000), 1);
	close(fds[0]);
}

static void *spawn_many(void *failures)
{
	for (int i = 0; i < 100; i++) {
		const struct spawn_options options = {ARGV("true"), .parent_death_signal = SIGKILL};
		pid_t pid;

		if (spawn_start(&options, &pid, NULL) < 0 || spawn_wait(pid) != 0)
			++*(int *)failures;
	}
	return NULL;
}

static void test_child_does_not_wait_for_a_lock_that_another_forking_thread_held(void **state)
{
	pthread_t threads[4];
	int failures[4] = {0};

	alarm(120);
	for (int i = 0; i < 4; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, spawn_many, &failures[i]), 0);
	for (int i = 0; i < 4; i++) {
		pthread_join(threads[i], NULL);
		assert_int_equal(failures[i], 0);
	}
	alarm(0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_exit_status_is_returned_even_if_sigchld_was_ignored),
		cmocka_unit_test(test_a_missing_program_fails_at_once_and_leaves_no_zombie),
		cmocka_unit_test(test_child_process_inherits_file_descriptors_only_on_request),
		cmocka_unit_test(test_child_process_does_not_inherit_protection_from_oom_killer),
		cmocka_unit_test(test_file_descriptors_passed_to_child_process_can_swap_numbers),
		cmocka_unit_test(test_ignored_and_blocked_signals_are_not_inherited_by_child_process),
		cmocka_unit_test(test_child_environment_overrides_replace_inherited_variables),
		cmocka_unit_test(test_spawned_daemon_has_own_session_and_is_reparented),
		cmocka_unit_test(test_spawn_reports_failed_pre_exec_hook_and_does_not_exec),
		cmocka_unit_test(test_child_process_runs_as_given_user_or_spawn_fails),
		cmocka_unit_test(test_child_process_is_pid_1_in_new_pid_namespace),
		cmocka_unit_test(test_the_parent_death_signal_survives_a_change_of_user),
		cmocka_unit_test(test_child_does_not_wait_for_a_lock_that_another_forking_thread_held),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
