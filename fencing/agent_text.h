/* The text that a fence agent reads, and what is quoted of the text that it writes. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/base/subprocess.h"
#include "proto/model.pb-c.h"

/* Appends the agent's input: one key=value per line. host: the plug, unless the device names one. -EINVAL: a parameter
 * cannot be written so. */
int fence_format_agent_input(const char *host, const Gantry__FenceDevice *d, const char *action, struct buf *out,
			     struct err *err);
/* Says how the agent has ended, with its last message, but without the secrets of any of the devices. */
void fence_describe_agent_exit(Gantry__FenceDevice *const *devices, size_t n, const struct subprocess_result *result,
			       const char *action, char *out, size_t size);
