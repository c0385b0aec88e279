/* A client of the agent (host/agent_clients.h), as seen by the code that answers it. Each member belongs to the file
 * that is named there. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/base/uuid.h"
#include "lib/pb/goals_parts.h"
#include "proto/migration.pb-c.h"
#include "lib/rpc/rpc.h"

struct guest_command;
struct image_query;
struct report_program;
struct vnc_relay;

/* A check that a client has requested, and whose result comes later; one of each kind at a time. */
struct check {
	struct client *client; /* NULL: the client has disconnected */
	enum check_kind { CHECK_POOL, CHECK_NETWORK, CHECK_MIGRATION, CHECK_KINDS } kind;
};

struct client {
	struct client *next;
	struct host *host;
	struct rpc_conn *conn; /* NULL after an engine has taken the connection over */
	bool remote;
	bool sends_heartbeats;	     /* of a host without a quorum */
	bool wants_reports;	     /* the client is a clusterd */
	struct goals_parts parts;    /* goals of which parts are still missing */
	char viewed[UUID_CHARS + 1]; /* the domain of its console, display or guest command; "": none */
	struct console *console;     /* console.h: the console that it watches */
	bool console_writer;
	struct check *checks[CHECK_KINDS];
	Gantry__MigrationHello *hello; /* a migration channel that waits until the goals name its task */
	uint64_t hello_until_ms;
	struct image_query *query;	     /* image_task.h */
	struct guest_command *guest_command; /* guest_command.h */
	struct vnc_relay *vnc;		     /* vnc_relay.h */
	struct report_program *bug_report;   /* agent_clients.h */
};

void client_send(struct client *c, const Gantry__AgentMessage *message);
void client_send_error(struct client *c, Gantry__Status status, const char *text);
void client_register_pending_check(struct client *c, struct check *check, enum check_kind kind);
/* Sends the result, if the client is still there. */
void client_send_check_result(struct check *check, const Gantry__AgentMessage *message);
/* Sends to every connected clusterd. */
void client_broadcast_to_clusterd(struct host *h, const Gantry__AgentMessage *message);
