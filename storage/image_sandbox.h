/* Runs qemu-img on an image that comes from outside. A fault in one of its readers must not give the image's author the
 * host, so bubblewrap shows it only /usr, the image and the volume that it writes. */
#pragma once

#include "lib/base/subprocess.h"

/* The name of the image in the sandbox. */
#define SANDBOX_IMAGE "/proc/self/fd/0"

/* Runs a program in the sandbox. Calls back and fails like subprocess_run(). image: a path. target: the path or address
 * of the volume that is written, or NULL. Only an address opens the host's network to the program. */
int image_sandbox_run(uv_loop_t *loop, const struct subprocess_options *options, const char *image, const char *target,
		      subprocess_cb cb, void *data, struct subprocess **ret, struct err *err);
