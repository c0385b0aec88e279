/* The migrations in which this host takes part: creates the engines (migrate/engine.h) that the goals request, feeds
 * them, and passes the decision on, which is derived from the goals alone:
 *
 *     task RUNNING in the goals                    undecided
 *     task committed, or ours / no longer ours     COMMIT
 *     task gone or ended, the source still owns    ABORT
 *
 * Each task gets one engine. If it could not be created, or its agent was restarted, the task is reported as failed;
 * the guest stays as it is until the decision. Owner of all: the agent. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "proto/migration.pb-c.h"
#include "lib/rpc/rpc.h"

/* Starts, updates and ends migrations as the goals require. Called once per pass, before the domains. */
void migration_host_reconcile_all(struct host *h);
bool migration_host_has_migrations(const struct host *h);
/* Appends the reports of all migrations. changing: with their progress. Owner of the messages: the report. */
void migration_host_report(const struct host *h, Gantry__AgentReport *report, bool changing);

/* A migration channel to this host: takes the connection over (0), keeps it until the goals name the task (1), or
 * refuses it with a text (negative; the caller closes it). -ENOENT: no such migration is incoming. Also fails like
 * engine_destination_accept_connection(). */
int migration_host_accept_channel(struct host *h, struct rpc_conn *conn, const Gantry__MigrationHello *hello,
				  struct err *err);

/* Passes the result of starting the destination's QEMU to the domain's migration. */
void migration_host_on_dest_qemu_started(struct domain *d, int rc, const struct err *err);
void migration_host_on_dest_activating(struct domain *d);
void migration_host_on_dest_activated(struct domain *d);
void migration_host_qemu_event(struct domain *d, const char *event, json_t *event_data);
void migration_host_qemu_died(struct domain *d, const char *why);
/* The QEMU process is about to be freed: no engine may use it any more. */
void migration_host_on_qemu_reaped(struct domain *d);
/* ABORT: results in LIFE_ROLLED_BACK when the guest may run again. */
void migration_host_abort_source(struct domain *d);
