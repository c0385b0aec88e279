#include "clusterd/daemon/auth/pam_check.h"

#include <errno.h>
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

static void on_end(void *data, const struct subprocess_result *result)
{
	struct pam_check *c = data;
	struct err err = {0};
	bool ok = subprocess_check(result, "PAM", &err) == 0;

	c->process = NULL;
	c->cb(c->data, ok, err.text);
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
	rc = subprocess_run(loop, &options, on_end, c, &c->process, err);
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
static int converse(int n, const struct pam_message **prompts, struct pam_response **ret, void *data)
{
	struct pam_response *answers = mem_alloc((size_t)n * sizeof(*answers));

	for (int i = 0; i < n; i++)
		if (prompts[i]->msg_style == PAM_PROMPT_ECHO_OFF)
			answers[i].resp = str_dup(data);
	*ret = answers;
	return PAM_SUCCESS;
}

/* Replaces PAM's delay after a failure, because clusterd delays the answer itself. */
static void no_delay(int status, unsigned usec, void *data)
{
}

static int check(const char *user, char *password)
{
	const struct pam_conv conversation = {converse, password};
	pam_handle_t *pam = NULL;
	int rc = pam_start(SERVICE, user, &conversation, &pam);

	if (rc == PAM_SUCCESS)
		rc = pam_set_item(pam, PAM_FAIL_DELAY, (const void *)no_delay);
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
	return check(text, password);
}
