#include "clusterctl/confirm.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/cleanup.h"

static bool may_need_confirmation(const struct invocation *inv)
{
	const struct command_confirm *c = &inv->command->confirm;

	return c->loss && !inv->yes && (!c->option || invocation_option(inv, c->option));
}

/* Refusals that name --force have the same status. */
static bool is_refused_without_yes(const struct invocation *inv, int rc)
{
	return rc < 0 && inv->err.status == STATUS(NEEDS_FORCE) && strstr(inv->err.text, "--yes");
}

static bool can_prompt_user(void)
{
	return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

/* The question replaces the refusal's advice to add --yes. */
static void print_refused_loss(const char *refusal)
{
	const char *advice = strstr(refusal, ": --yes confirms that") ?: strstr(refusal, "; confirm with --yes");

	fprintf(stderr, "%.*s\n", (int)(advice ? (size_t)(advice - refusal) : strlen(refusal)), refusal);
}

static int prompt_to_continue(struct invocation *inv)
{
	_cleanup_free_ char *line = NULL;
	size_t size = 0;

	if (!can_prompt_user())
		return err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				      "nothing was changed: there is no terminal to ask on, so confirm with --yes");
	invocation_close_ctl_client(inv); /* it would catch Ctrl-C */
	fflush(stdout);
	fputs("Continue? [y/N] ", stderr);
	inv->err = (struct err){0};
	if (getline(&line, &size, stdin) < 0)
		fputc('\n', stderr);
	else if (strcasecmp(line, "y\n") == 0 || strcasecmp(line, "yes\n") == 0)
		return 0;
	return err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE), "not confirmed: nothing was changed");
}

/* rest: the index of the first argument after the names. */
static int confirm_declared_loss(struct invocation *inv, const char *const *names, size_t n, size_t rest)
{
	fprintf(stderr, "This %s:", inv->command->confirm.loss);
	for (size_t i = 0; i < n; i++) {
		fputs(n > 1 ? "\n  " : " ", stderr);
		if (rest < inv->n_args)
			fprintf(stderr, "'%s' of ", inv->args[rest]);
		fputs(names[i], stderr);
	}
	fputc('\n', stderr);
	return prompt_to_continue(inv);
}

int confirm_and_run(struct invocation *inv)
{
	int rc;

	if (!may_need_confirmation(inv))
		return inv->command->run(inv);
	if (inv->command->confirm.always) {
		/* Nobody should confirm what is refused anyway. */
		inv->trial = true;
		rc = inv->command->run(inv);
		inv->trial = false;
		if (rc == 0 || is_refused_without_yes(inv, rc))
			rc = confirm_declared_loss(inv, inv->args, 1, 1);
	} else {
		rc = inv->command->run(inv);
		if (!is_refused_without_yes(inv, rc) || !can_prompt_user())
			return rc;
		fflush(stdout);
		print_refused_loss(inv->err.text);
		rc = prompt_to_continue(inv);
	}
	inv->yes = rc == 0;
	return rc ?: inv->command->run(inv);
}

/* Other refusals are left to the real run. The answer does not cover those objects, because the user has not seen what
 * they would lose. */
static int confirm_losses_of_trial(struct invocation *inv, const struct selection *s, bool *ret_yes)
{
	bool loses = false;
	int rc = 0;

	inv->trial = inv->quiet = true;
	for (size_t i = 0; rc == 0 && i < s->n_names; i++) {
		rc = selection_run_nth(inv, s, i);
		ret_yes[i] = is_refused_without_yes(inv, rc);
		loses |= ret_yes[i];
		if (ret_yes[i])
			print_refused_loss(inv->err.text);
		if (rc == -EPERM || rc == -EREMOTEIO || rc == -EINVAL)
			rc = 0;
	}
	inv->trial = inv->quiet = false;
	return rc == 0 && loses ? prompt_to_continue(inv) : rc;
}

int confirm_selection(struct invocation *inv, const struct selection *s, bool *ret_yes)
{
	bool prompts = may_need_confirmation(inv);

	if (prompts && !inv->command->confirm.always)
		return confirm_losses_of_trial(inv, s, ret_yes);
	for (size_t i = 0; i < s->n_names; i++)
		ret_yes[i] = prompts || inv->yes;
	return prompts ? confirm_declared_loss(inv, (const char *const *)s->names, s->n_names, s->end) : 0;
}
