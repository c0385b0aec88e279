/* gantry-sandbox: enters a sandbox, and becomes another program. It is a program of its own because opening a path may
 * block, which no daemon must wait for. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"
#include "lib/sandbox/sandbox.h"

#define EXIT_NOT_EXECUTED 127

enum { READ = 256, WRITE, INPUT, OUTPUT, OUTPUT_NAME, DESCRIPTORS, MEMORY, DIE_WITH_PARENT };

static const struct option options[] = {
	{"read", required_argument, NULL, READ},
	{"write", required_argument, NULL, WRITE},
	{"input", required_argument, NULL, INPUT},		       /* this file becomes descriptor 0 */
	{"output", required_argument, NULL, OUTPUT},		       /* the same, writable */
	{"output-name", required_argument, NULL, OUTPUT_NAME},	       /* before --output */
	{"descriptors", required_argument, NULL, DESCRIPTORS},	       /* how many it keeps; default 3 */
	{"memory", required_argument, NULL, MEMORY},		       /* bytes */
	{"die-with-parent", optional_argument, NULL, DIE_WITH_PARENT}, /* its PID */
	{"network", no_argument, NULL, SANDBOX_NETWORK},
	{"nfs-client", no_argument, NULL, SANDBOX_NETWORK | SANDBOX_NFS_CLIENT},
	{"unix-sockets", no_argument, NULL, SANDBOX_UNIX_SOCKETS},
	{"children", no_argument, NULL, SANDBOX_CHILDREN},
	{0}};

static int open_as_standard_input(const char *path, int mode, struct err *err)
{
	_cleanup_close_ int fd = open(path, mode, 0600);

	return fd < 0 || dup2(fd, STDIN_FILENO) < 0 ? err_set(err, errno, "cannot open %s: %s", path, strerror(errno))
						    : 0;
}

static int limit_memory(rlim_t bytes, struct err *err)
{
	return setrlimit(RLIMIT_DATA, &(struct rlimit){bytes, bytes}) < 0
		       ? err_set(err, errno, "cannot limit the memory: %s", strerror(errno))
		       : 0;
}

/* Only with its PID is a parent noticed that has ended already. */
static int die_with_parent(const char *pid, struct err *err)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	return pid && atoi(pid) != getppid() ? err_set(err, ESRCH, "the parent of the sandbox has ended") : 0;
}

static int enter_sandbox_of_options(int argc, char **argv, struct err *err)
{
	_cleanup_free_ struct sandbox_path *paths = mem_alloc((size_t)argc * sizeof(*paths));
	struct sandbox s = {.flags = SANDBOX_LIBRARIES, .paths = paths};
	_cleanup_free_ char *output = NULL;
	const char *output_name = "";
	rlim_t memory = 0;
	int option = 0, descriptors = STDERR_FILENO + 1, rc = 0;

	while (rc == 0 && (option = getopt_long(argc, argv, "+", options, NULL)) > 0 && option != '?') {
		if (option == OUTPUT && !output)
			s.output = output = sandbox_output_path(optarg, output_name);
		if (option == READ || option == WRITE)
			paths[s.n_paths++] = (struct sandbox_path){optarg, option == WRITE};
		else if (option == INPUT || option == OUTPUT)
			rc = open_as_standard_input(optarg, option == INPUT ? O_RDONLY : O_RDWR | O_CREAT, err);
		else if (option == OUTPUT_NAME)
			output_name = optarg;
		else if (option == DESCRIPTORS)
			descriptors = atoi(optarg);
		else if (option == MEMORY)
			memory = strtoull(optarg, NULL, 10);
		else if (option == DIE_WITH_PARENT)
			rc = die_with_parent(optarg, err);
		else
			s.flags |= (unsigned)option;
	}
	if (option == '?' || optind == argc)
		return err_set(err, EINVAL, "gantry-sandbox is started by Gantry's daemons, to confine their helpers");
	closefrom(descriptors);
	rc = rc ?: sandbox_enter(&s, err);
	return rc == 0 && memory ? limit_memory(memory, err) : rc;
}

int main(int argc, char **argv)
{
	struct err err;

	if (enter_sandbox_of_options(argc, argv, &err) == 0) {
		int rc = spawn_exec_in_place((const char *const *)argv + optind);

		err_set(&err, -rc, "cannot run %s: %s%s", argv[optind], strerror(-rc),
			rc == -ENOENT ? ": is its package installed?" : "");
	}
	fprintf(stderr, "%s\n", err.text);
	return EXIT_NOT_EXECUTED;
}
