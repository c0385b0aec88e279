#include "clusterd/daemon/auth/pam_check.h"

#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <security/pam_appl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/subprocess.h"

#define SERVICE "gantry" /* /etc/pam.d/gantry */

/* ---- clusterd ------------------------------------------------------------------ */

static void on_pam_helper_exit(void *data, const struct subprocess_result *result)
{
	struct pam_check *c = data;
	struct err err = {0};
	bool ok = subprocess_check_exit(result, "PAM", &err) == 0;

	c->process = NULL;
	c->cb(c->data, ok, ok ? result->out : err.text);
}

int pam_check_start(uv_loop_t *loop, struct pam_check *c, const char *user, const char *password, pam_check_cb cb,
		    void *data, struct err *err)
{
	/* This is the running program, even if a package has replaced the file. */
	static const char *const argv[] = {"/proc/self/exe", PAM_CHECK_ARGUMENT, NULL};
	char *text = str_printf("%s\n%s", user, password);
	const struct subprocess_options options = {.argv = argv, .stdin_text = text, .timeout_ms = LIMIT_PAM_CHECK_MS};
	int rc;

	*c = (struct pam_check){.cb = cb, .data = data};
	rc = subprocess_run(loop, &options, on_pam_helper_exit, c, &c->process, err);
	explicit_bzero(text, strlen(text));
	free(text);
	return rc;
}

void pam_check_cancel(struct pam_check *c)
{
	if (c->process)
		subprocess_cancel(c->process);
}

/* ---- the separate process */

/* Answers prompts without echo with the password, and no others. */
static int on_pam_prompt(int n, const struct pam_message **prompts, struct pam_response **ret, void *data)
{
	struct pam_response *replies = mem_alloc((size_t)n * sizeof(*replies));

	for (int i = 0; i < n; i++)
		if (prompts[i]->msg_style == PAM_PROMPT_ECHO_OFF)
			replies[i].resp = str_dup(data);
	*ret = replies;
	return PAM_SUCCESS;
}

/* Replaces PAM's delay after a failure, because clusterd delays the answer itself. */
static void skip_pam_fail_delay(int status, unsigned usec, void *data)
{
}

static int authenticate_user_with_pam(const char *user, char *password)
{
	const struct pam_conv conversation = {on_pam_prompt, password};
	pam_handle_t *pam = NULL;
	int rc = pam_start(SERVICE, user, &conversation, &pam);

	if (rc == PAM_SUCCESS)
		rc = pam_set_item(pam, PAM_FAIL_DELAY, (const void *)skip_pam_fail_delay);
	if (rc == PAM_SUCCESS)
		rc = pam_authenticate(pam, PAM_SILENT | PAM_DISALLOW_NULL_AUTHTOK);
	/* The account may be locked or expired although the password is right. */
	if (rc == PAM_SUCCESS)
		rc = pam_acct_mgmt(pam, PAM_SILENT | PAM_DISALLOW_NULL_AUTHTOK);
	if (rc != PAM_SUCCESS)
		fprintf(stderr, "%s\n", pam_strerror(pam, rc));
	if (pam)
		pam_end(pam, rc);
	return rc == PAM_SUCCESS ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* A user whom only PAM knows, and not the name service, has no groups. */
static void print_groups(FILE *out, const char *user)
{
	const struct passwd *account = getpwnam(user);
	_cleanup_free_ gid_t *ids = mem_alloc(NGROUPS_MAX * sizeof(*ids));
	int n = NGROUPS_MAX;

	if (!account || getgrouplist(user, account->pw_gid, ids, &n) < 0)
		return;
	for (int i = 0; i < n; i++) {
		const struct group *group = getgrgid(ids[i]);

		if (group)
			fprintf(out, "%s\n", group->gr_name);
	}
}

int pam_check_main(void)
{
	char text[LIMIT_PAM_CHECK_BYTES] = "", *password;
	size_t len = fread(text, 1, sizeof(text) - 1, stdin);

	password = memchr(text, '\n', len);
	if (!password || len == sizeof(text) - 1) {
		fputs("expected a user name and a password on stdin\n", stderr);
		return EXIT_FAILURE;
	}
	*password++ = '\0';
	/* What a module prints must not be taken for a group. */
	FILE *out = fdopen(dup(STDOUT_FILENO), "w");

	if (!out || dup2(STDERR_FILENO, STDOUT_FILENO) < 0 ||
	    authenticate_user_with_pam(text, password) != EXIT_SUCCESS)
		return EXIT_FAILURE;
	print_groups(out, text);
	return fclose(out) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
