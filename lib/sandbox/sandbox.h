/* Confines a process that reads what a guest or a tenant has written. See docs/internals/sandbox.md. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"

/* A confined process has this plus its pid as its user and group. A pid has at most 22 bits. */
#define SANDBOX_UID_FIRST 1800000000u

/* An empty directory in memory. QEMU does not use /tmp. */
#define SANDBOX_TMP "/var/tmp"

enum sandbox_flag {
	SANDBOX_NETWORK = 1 << 0,      /* IP sockets, and the files for resolving names */
	SANDBOX_NFS_CLIENT = 1 << 1,   /* ports below 1024, and libnfs acts as root */
	SANDBOX_UNIX_SOCKETS = 1 << 2, /* those among its paths; not with SANDBOX_LANDLOCK, which cannot hide others */
	SANDBOX_CHILDREN = 1 << 3,     /* only for the first process of a PID namespace, which they cannot outlive */
	SANDBOX_LIBRARIES = 1 << 4,    /* it can read /usr */
	/* It keeps the host's mounts and accesses its paths as root; Landlock denies all others. It cannot execute
	 * programs. For a process that has to notice when a path leads to another file. */
	SANDBOX_LANDLOCK = 1 << 5,
};

struct sandbox_path {
	const char *path; /* absolute; a file, device, socket or directory. A missing one is ignored. */
	bool writable;
};

struct sandbox {
	unsigned flags;
	const struct sandbox_path *paths; /* all that it can open, whoever owns them */
	size_t n_paths;
	const char *output; /* optional, from sandbox_output_path(): becomes a link to descriptor 0 */
};

/* Confines the calling process for good. It keeps its descriptors. A caller other than root only gets the filter of
 * system calls. May block on the paths. After an error the process must end: -EINVAL: it has threads, or the flags do
 * not fit; otherwise the errno of the step that the text names. */
int sandbox_enter(const struct sandbox *s, struct err *err);

/* Returns where a program finds the file of `gantry-sandbox --output`. A VMDK image contains its own name.
 * name: "": that of the path. Owner: caller. */
char *sandbox_output_path(const char *path, const char *name);

/* Returns what to execute for gantry-sandbox, which runs another program in a sandbox. */
const char *sandbox_program(void);
/* Returns what to execute for another helper, given its path within the build directory. Owner: caller. */
char *sandbox_find_program(const char *built);
