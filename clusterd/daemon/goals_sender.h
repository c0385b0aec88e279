/* Sends goals to this host's agent, in parts if they are large, and checks whether the agent accepts them. A host
 * whose agent does not accept its goals does not carry out the cluster's decisions, so this is reported as a problem
 * of the host. */
#pragma once

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/base/limits.h"
#include "proto/agent.pb-c.h"
#include "lib/rpc/rpc.h"

#define GOALS_ACCEPT_TIMEOUT_MS 15000 /* a problem is reported if the agent has not accepted its goals by then */
#define GOALS_ERROR_CHARS (ERR_TEXT_MAX + LIMIT_NAME_CHARS + 128)

struct goals_sender {
	struct rpc_conn *conn;	       /* NULL: the agent has not sent its hello yet */
	struct buf sending, next;      /* packed goals; next: newer ones, which are sent afterwards */
	size_t sent;		       /* bytes of `sending` */
	uint64_t sending_index, index; /* index of the goals in `sending`; index: of the newest ones */
	uint64_t sent_index, refused_index;
	uint64_t since_ms;		    /* since when the agent has not accepted the newest goals; 0: it has */
	char largest[LIMIT_NAME_CHARS + 1]; /* the domain with the largest goals; empty: none is large */
	char refused[ERR_TEXT_MAX];	    /* why the goals cannot be sent, or are not accepted */
};

/* Call this when the agent has sent its hello. */
void goals_sender_on_agent_hello(struct goals_sender *s, struct rpc_conn *conn);
void goals_sender_enqueue(struct goals_sender *s, const Gantry__AgentGoals *goals, uint64_t now_ms);
/* Sends as much as the connection accepts. Call this again when the connection has sent its queue. */
void goals_sender_flush(struct goals_sender *s);
void goals_sender_on_agent_refusal(struct goals_sender *s, const Gantry__AgentError *error);
/* Finds out from the report whether the agent has accepted the goals, and sets its untaken_index if not. */
void goals_sender_on_report(struct goals_sender *s, Gantry__AgentReport *report, uint64_t now_ms);
/* Returns why the agent does not accept its goals, in text; or NULL. */
const char *goals_sender_failure(const struct goals_sender *s, uint64_t now_ms, char text[GOALS_ERROR_CHARS]);
/* Call this when the connection has closed. Drops all goals. */
void goals_sender_reset(struct goals_sender *s);
