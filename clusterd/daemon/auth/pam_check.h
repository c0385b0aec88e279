/* Checks a user's password with PAM on this host. The administrator chooses the PAM modules, which may wait for a
 * directory server, or crash. So they run in a separate process, a clusterd that does nothing else, with a timeout. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"

/* The only argument of that process. */
#define PAM_CHECK_ARGUMENT "--check-password"

struct subprocess;
/* text: the user's groups, each on a line; or why the user was refused, for the log. */
typedef void (*pam_check_cb)(void *data, bool ok, const char *text);

struct pam_check {
	struct subprocess *process;
	pam_check_cb cb;
	void *data;
};

/* Checks a password with PAM in another process. Either fails like subprocess_run(), or calls cb exactly once. c must
 * stay valid until then. */
int pam_check_start(uv_loop_t *loop, struct pam_check *c, const char *user, const char *password, pam_check_cb cb,
		    void *data, struct err *err);
/* The callback is still called, with a refusal. */
void pam_check_cancel(struct pam_check *c);
/* The main function of that process: reads the user, a line break and the password from stdin. Returns the exit status:
 * 0 if the password is right, otherwise EXIT_FAILURE. */
int pam_check_main(void);
