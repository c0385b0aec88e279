/* Runs qemu-img and its relatives in a sandbox (lib/sandbox/sandbox.h). The author of an image may be a tenant, or a
 * QEMU that its guest has taken over. So the program sees only the images that the cluster names, and never a backing
 * file because a volume names it. */
#pragma once

#include "lib/base/subprocess.h"

/* The name in the sandbox of an image from outside. */
#define SANDBOX_IMAGE "/proc/self/fd/0"

/* The options of gantry-sandbox. Begins as zeros. */
struct image_sandbox {
	char **args;
	size_t n_args;
};

/* Permits an image by its path or address, or a directory. Only an address on a server opens the network. */
void image_sandbox_allow(struct image_sandbox *s, const char *uri, bool writable);
/* Permits the backing files of a qcow2 disk outside the pools, if they are in its own directory. Blocks. */
void image_sandbox_allow_backing_files(struct image_sandbox *s, const char *path);
/* Makes a file from outside the pools SANDBOX_IMAGE (if writable, also sandbox_output_path()), and limits the program's
 * memory. */
void image_sandbox_allow_file(struct image_sandbox *s, const char *path, bool writable);
/* Call it before image_sandbox_allow_file(). name: as for sandbox_output_path(). */
void image_sandbox_name_output(struct image_sandbox *s, const char *name);
/* Lets the program listen on sockets in this directory. */
void image_sandbox_allow_server(struct image_sandbox *s, const char *directory);
void image_sandbox_free(struct image_sandbox *s);

/* Runs a program, which ends with the caller, and frees s. Calls back and fails like subprocess_run(). */
int image_sandbox_run(struct image_sandbox *s, uv_loop_t *loop, const struct subprocess_options *options,
		      subprocess_cb cb, void *data, struct subprocess **ret, struct err *err);
