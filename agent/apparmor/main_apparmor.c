/* gantry-apparmor UUID: loads the AppArmor profile of a domain's QEMU. See README.md. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "agent/apparmor/profile_text.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"
#include "lib/base/uuid.h"
#include "lib/base/write_all.h"

/* Returns the parser's wait status, or a negative errno. Simplifying so few rules takes longer than it saves. */
static int run_parser(const char *text, struct err *err)
{
	static const char *const argv[] = {PROFILE_PARSER,
					   "--replace",
					   "--quiet",
					   "--skip-cache",
					   "--jobs=0",
					   "--optimize=no-expr-simplify",
					   NULL};
	_cleanup_close_ int fd = memfd_create("profile", MFD_CLOEXEC);

	if (fd < 0 || write_all(fd, text, strlen(text)) < 0 || lseek(fd, 0, SEEK_SET) < 0)
		return err_set(err, errno, "cannot store the profile: %s", strerror(errno));
	return spawn_run(&(struct spawn_options){.argv = argv,
						 SPAWN_FDS(fd, STDERR_FILENO, STDERR_FILENO),
						 .parent_death_signal = SIGKILL},
			 err);
}

int main(int argc, char **argv)
{
	json_auto_t *grants = NULL;
	_cleanup_free_ char *text = NULL;
	struct err err;
	int status;

	/* It must not replace what the next agent has loaded. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (argc != 2 || !uuid_is_valid(argv[1]) || !(grants = json_loadf(stdin, 0, NULL))) {
		fputs(PROFILE_LOADER " is started by gantry-agent to load the AppArmor profile of a domain\n", stderr);
		return 2;
	}
	profile_resolve_grants(grants);
	text = profile_format(argv[1], grants);
	status = run_parser(text, &err);
	if (status < 0)
		fprintf(stderr, "%s\n", err.text);
	return status != 0 || json_dumpf(grants, stdout, JSON_INDENT(1)) < 0;
}
