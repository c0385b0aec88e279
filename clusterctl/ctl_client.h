/* clusterctl's connection to clusterd, with a libuv loop that runs only during a call. Every call blocks until its
 * answer, its deadline, or Ctrl-C (-EINTR, which also ends all later calls).
 *
 * A lost connection is retried for CTL_RECONNECT_MS. Commands carry a random client ID and a number, which stay the
 * same in every attempt, so that the cluster applies each command only once. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"
#include "lib/rpc/tls.h"

#define CTL_RECONNECT_MS 10000
#define CTL_RESTART_MS 3000 /* time for a killed clusterd to restart */
#define CTL_RETRY_PAUSE_MS 200
#define CTL_REPLY_TIMEOUT_MS 30000
#define CTL_ANY_ID 0

struct remote;

struct ctl_options {
	struct remote *remote;	 /* over HTTPS, instead of the next four; borrowed */
	const char *socket;	 /* NULL: PATH_CTL_SOCKET */
	const char *host;	 /* address of another host's clusterd: TLS with this host's certificate */
	struct tls_context *tls; /* used with `host` instead of this host's own files; borrowed */
	const char *credential;	 /* API token: requests have the rights of its user; NULL: those of root */
	const char *project;	 /* CtlMessage.project; may be NULL */
	uint32_t timeout_ms;	 /* timeout of an answer, including retries; 0: CTL_REPLY_TIMEOUT_MS */
};

struct ctl_client;

/* Creates a client without connecting. The options' strings are borrowed. Fails with the errno of getrandom(2) or the
 * errors of uv_loop_init(). Owner of *ret: caller, ctl_client_free(). */
int ctl_client_new(const struct ctl_options *options, struct ctl_client **ret, struct err *err);
void ctl_client_free(struct ctl_client *c);
uv_loop_t *ctl_client_get_event_loop(struct ctl_client *c);
/* Replaces the options' timeout_ms for all later calls. */
void ctl_client_set_timeout(struct ctl_client *c, uint32_t timeout_ms);
/* Ends the current call and all later ones with -EINTR. */
void ctl_client_interrupt(struct ctl_client *c);
/* Allows calls again after an interruption, until the next one. They use a new connection. */
void ctl_client_resume(struct ctl_client *c);

/* Connects; returns 0 immediately if already connected. -ECONNREFUSED and similar errors with status 69 if nobody
 * answers. -EACCES: no permission for the socket, or a certificate is refused; -ETIMEDOUT; -EINTR. Also fails like
 * tls_context_load(). */
int ctl_connect(struct ctl_client *c, struct err *err);
void ctl_disconnect(struct ctl_client *c);
/* Sends a message over the existing connection; the answers have the ID *ret_id. -ENOTCONN: it is lost. Also fails like
 * rpc_send(). */
int ctl_send(struct ctl_client *c, Gantry__CtlMessage *message, uint64_t *ret_id, struct err *err);
/* Receives the next message with this ID, or any with ID 0. deadline_ms: of clock_monotonic_ms(), 0: none. -ETIMEDOUT;
 * -EINTR; -EAGAIN or -EREMOTEIO for an error from the server, with its text and status; other errors, such as
 * -ENOTCONN, mean that the connection is lost. Owner of *ret: caller. */
int ctl_receive(struct ctl_client *c, uint64_t id, uint64_t deadline_ms, Gantry__CtlMessage **ret, struct err *err);

/* Sends a request and receives its answer, which has to be of kind `want`. -EREMOTEIO: clusterd refuses it, with its
 * text and status, or sends another kind; -EAGAIN: the refusal was temporary, but lasted until the deadline;
 * -ETIMEDOUT: no reply, and a command may still be applied; -ENOTCONN: the connection stays lost; -EINTR: Ctrl-C. Also
 * fails like ctl_connect(). Owner of *ret: caller. */
int ctl_call(struct ctl_client *c, Gantry__CtlMessage *request, Gantry__CtlMessage__BodyCase want,
	     Gantry__CtlMessage **ret, struct err *err);
/* Proposes a command, which the cluster applies once. body: one of the bodies of Command (proto/command.proto),
 * borrowed; each has its own type. ret may be NULL. -EREMOTEIO with text and status if the cluster refuses it. Also
 * fails like ctl_call(). Owner of *ret: caller. */
int ctl_propose_command(struct ctl_client *c, ProtobufCMessage *body, Gantry__CommandResult **ret, struct err *err);
/* Returns what ctl_propose_command() would, and changes nothing. Fails like ctl_propose_command(). */
int ctl_dry_run_command(struct ctl_client *c, ProtobufCMessage *body, Gantry__CommandResult **ret, struct err *err);
/* Returns the whole text with which the cluster has refused the last command, or NULL. Borrowed until the next one. */
const char *ctl_last_refusal(const struct ctl_client *c);
/* Returns whether the last command was refused because its object has been changed in the meantime. */
bool ctl_had_edit_conflict(const struct ctl_client *c);

/* Runs the loop for this long; -EINTR. */
int ctl_sleep(struct ctl_client *c, uint32_t ms, struct err *err);
