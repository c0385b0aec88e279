/* Runs fence devices for the leader: one run at a time for each host, with the devices from the model. They are
 * copied, because the model may change meanwhile. */
#pragma once

#include <uv.h>

#include "clusterd/core/member/node.h"

struct fence_runner;

/* The result is a NODE_EVENT_FENCED. Not called for cancelled runs. */
typedef void (*fence_runner_cb)(void *data, const struct node_event *result);

struct fence_runner *fence_runner_new(uv_loop_t *loop, fence_runner_cb cb, void *data);
/* Carries out a NODE_ACTION_FENCE. Always calls back later, even if the run cannot start (no device). Does nothing if
 * the host already has a run. */
void fence_runner_start(struct fence_runner *fr, const struct node_action *action);
/* Cancels the run for this host, or all if it is NULL. A device may still obey a command that it has received. */
void fence_runner_cancel(struct fence_runner *fr, const Gantry__Host *host);
/* Cancels all runs, and frees fr when the last one has ended. */
void fence_runner_free(struct fence_runner *fr);
