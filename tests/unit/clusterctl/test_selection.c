/* Each command of the table takes several names and asks before it destroys data, or is listed here with a reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <pthread.h>
#include <pty.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "clusterctl/bulk.h"
#include "clusterctl/confirm.h"
#include "lib/base/cleanup.h"

static bool is_listed(const char *list, const char *name)
{
	_cleanup_free_ char *entry = str_printf(",%s,", name);

	return strstr(list, entry);
}

static const char *verb_of(const struct command *c)
{
	return strchr(c->name, ' ') ? strchr(c->name, ' ') + 1 : c->name;
}

static void test_each_verb_on_domains_takes_names_ranges_and_labels(void **state)
{
	static const char single[] = ",console,vnc,fw log,"				  /* a stream */
				     "screenshot,export,showcmd,plan start,backup files," /* or from, or to a file */
				     "rename,clone,"					  /* a new name */
				     "backup show,backup delete," /* DOMAIN@TIME: several, but no labels */
				     "objective set,"		  /* it stores the label */
				     "fw test,"			  /* one connection */
				     "peer resolve,";		  /* a decision about one migration */
	size_t forgotten = 0;

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);

		if (c->kinds[0] == ARG_DOMAIN && !(c->names & NAMES_DOMAINS) && !is_listed(single, c->name)) {
			print_error("'%s' lacks NAMES_DOMAINS\n", c->name);
			forgotten++;
		}
	}
	assert_int_equal(forgotten, 0);
}

static void test_each_deletion_takes_several_names(void **state)
{
	/* Hosts leave one at a time, for the quorum; the first argument of `mfa delete` is a user. */
	static const char single[] = ",host delete,mfa delete,";

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);

		if (strcmp(verb_of(c), "delete") == 0 && c->max_args && !c->names && !is_listed(single, c->name))
			fail_msg("'%s' takes only one name", c->name);
	}
}

static void test_each_command_that_may_destroy_data_needs_confirmation(void **state)
{
	static const char verbs[] = ",delete,forget,revert,promote,restore,recover,reset-nvram,apply,";
	/* These change only the configuration, or add to what exists. */
	static const char harmless[] =
		",user delete,mfa delete,oidc delete,role delete,token delete,repo delete,backup-plan delete,"
		"objective delete,net delete,rule delete,fence delete,pool delete,cert delete,notify delete,"
		"device delete,peer delete,fw delete,context delete,host promote,cluster restore,repo recover,"
		"balance apply,";

	for (size_t i = 0; command_table_get_nth(i); i++) {
		const struct command *c = command_table_get_nth(i);

		if (is_listed(verbs, verb_of(c)) && !c->confirm.loss != is_listed(harmless, c->name))
			fail_msg("'%s' needs either .confirm or an entry in this test", c->name);
		if (c->confirm.always)
			assert_true(c->min_args > 0);
		for (size_t k = 0; k < COMMAND_OPTIONS_MAX && c->options[k].name; k++)
			if (strcmp(c->options[k].name, "yes") == 0 || c->options[k].letter == 'y')
				fail_msg("'%s' hides the global --yes", c->name);
	}
}

/* ---- the mechanism, with functions in place of a cluster */

static _Atomic unsigned *runs; /* in shared memory */

static int run_for(struct command c, const char *names)
{
	struct invocation inv = {.command = &c, .args = &names, .n_args = 1};
	struct selection s;

	c.name = "vol delete";
	c.names |= NAMES_UNCHECKED;
	*runs = 0;
	assert_int_equal(selection_resolve(&inv, &s), 0);
	int rc = s.several ? bulk_run(&inv, &s) : confirm_and_run(&inv);
	selection_free(&s);
	return rc < 0 ? err_exit_status(&inv.err, rc) : rc;
}

static int meet_two_others(struct invocation *inv)
{
	++*runs;
	for (int i = 0; i < 2000 && *runs < 3; i++)
		usleep(10000);
	return *runs < 3;
}

static void test_actions_run_concurrently(void **state)
{
	assert_int_equal(run_for((struct command){.run = meet_two_others}, "v[1-3]"), 0);
}

static int fail_above_98(struct invocation *inv)
{
	++*runs;
	return atoi(inv->args[0]) > 98 ? atoi(inv->args[0]) : 0;
}

static void test_exit_status_is_that_of_the_failures_unless_they_differ(void **state)
{
	assert_int_equal(run_for((struct command){.run = fail_above_98}, "[50-99]"), 99);
	assert_int_equal(*runs, 50);
	assert_int_equal(run_for((struct command){.run = fail_above_98}, "[98-100]"), 1);
}

static void *idle(void *data)
{
	for (;;)
		pause();
	return NULL;
}

/* Resolving the name of a remote host leaves such threads behind. */
static void test_end_of_an_action_is_noticed_beside_another_thread(void **state)
{
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, idle, NULL), 0);
	pthread_detach(thread);
	alarm(120);
	for (int i = 0; i < 100; i++)
		assert_int_equal(run_for((struct command){.run = fail_above_98}, "[1-4]"), 0);
	alarm(0);
}

static int interrupt_parent(struct invocation *inv)
{
	++*runs;
	kill(getppid(), SIGTERM);
	return (int)sleep(20);
}

static void test_no_action_begins_after_an_interruption(void **state)
{
	assert_int_equal(run_for((struct command){.run = interrupt_parent, .names = NAMES_IN_TURN}, "v[1-3]"), 130);
	assert_int_equal(*runs, 1);
}

/* v2 is busy while the user is asked. */
static int lose_if_confirmed(struct invocation *inv)
{
	if (inv->trial && strcmp(inv->args[0], "v2") == 0)
		return err_set_status(&inv->err, EREMOTEIO, STATUS(RETRY), "busy");
	if (!inv->yes)
		return err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE), "all is lost: --yes confirms that");
	++*runs;
	return 0;
}

static int run_on_terminal(bool always, const char *names, const char *keys)
{
	int keyboard, terminal, in = dup(STDIN_FILENO), errors = dup(STDERR_FILENO), status;

	assert_int_equal(openpty(&keyboard, &terminal, NULL, NULL, NULL), 0);
	dprintf(keyboard, "%s\4\4\4", keys); /* further questions get an end of file */
	dup2(terminal, STDIN_FILENO);
	dup2(terminal, STDERR_FILENO);
	clearerr(stdin);
	status = run_for((struct command){.run = lose_if_confirmed, .confirm = {"deletes", always}}, names);
	dup2(in, STDIN_FILENO);
	dup2(errors, STDERR_FILENO);
	close(in);
	close(errors);
	close(terminal);
	close(keyboard);
	return status;
}

static void test_only_yes_on_the_terminal_confirms(void **state)
{
	static const char *const keys[] = {"y\n", "YES\n", "\n", "n\n", "yellow\n", ""};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		for (int always = 0; always < 2; always++) {
			assert_int_equal(run_on_terminal(always, "v1", keys[i]), i < 2 ? 0 : STATUS(NEEDS_FORCE));
			assert_int_equal(*runs, i < 2);
			assert_int_equal(run_on_terminal(always, "v[3-5]", keys[i]), i < 2 ? 0 : STATUS(NEEDS_FORCE));
			assert_int_equal(*runs, i < 2 ? 3 : 0);
		}
}

static void test_confirmation_covers_only_what_the_prompt_has_named(void **state)
{
	assert_int_equal(run_on_terminal(false, "v[1-3]", "y\n"), STATUS(NEEDS_FORCE));
	assert_int_equal(*runs, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_each_verb_on_domains_takes_names_ranges_and_labels),
		cmocka_unit_test(test_each_deletion_takes_several_names),
		cmocka_unit_test(test_each_command_that_may_destroy_data_needs_confirmation),
		cmocka_unit_test(test_actions_run_concurrently),
		cmocka_unit_test(test_exit_status_is_that_of_the_failures_unless_they_differ),
		cmocka_unit_test(test_end_of_an_action_is_noticed_beside_another_thread),
		cmocka_unit_test(test_no_action_begins_after_an_interruption),
		cmocka_unit_test(test_only_yes_on_the_terminal_confirms),
		cmocka_unit_test(test_confirmation_covers_only_what_the_prompt_has_named),
	};

	runs = mmap(NULL, sizeof(*runs), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
