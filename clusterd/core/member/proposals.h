/* The commands of this node in progress, from the proposer to the answer. Pure bookkeeping. A proposal WAITS (for a
 * sync to end) or is SENT (the log has it under its cookie), and is answered exactly once. Limits: LIMIT_NODE_WAITING
 * for clients and LIMIT_CLOG_PENDING in all. */
#pragma once

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"

/* result is valid during the call. */
typedef void (*proposal_cb)(void *data, const Gantry__CommandResult *result);

struct proposal {
	uint64_t cookie;
	struct buf packed;
	proposal_cb cb;
	void *data;
	bool free_data;	 /* frees data with the proposal */
	bool patient;	 /* may wait for a sync to end and be sent again */
	bool repeatable; /* has a request id: it is applied once, however often it is sent */
	bool first;	 /* creates the cluster: goes to a log without voters */
	bool dry_run;	 /* is applied to a copy of the model in place of being sent */
	bool sent;
	bool needs_planner; /* the planner has to be asked first */
	/* The domain that the planner has chosen a host for, and the host; "": none. */
	char domain[LIMIT_NAME_CHARS + 1], to[LIMIT_NAME_CHARS + 1];
	uint64_t deadline_ms; /* until which it may wait */
};

struct proposals {
	struct proposal **list;
	size_t n, cap;
	uint64_t next_cookie;
};

struct proposal *proposals_add(struct proposals *ps);
/* Returns the proposal with this cookie (borrowed), or NULL. */
struct proposal *proposals_find(struct proposals *ps, uint64_t cookie);
/* Returns the proposal with the next larger cookie, or NULL. */
struct proposal *proposals_next_after_cookie(struct proposals *ps, uint64_t cookie);
/* Removes the proposal, answers it and frees it. */
void proposals_complete(struct proposals *ps, struct proposal *p, const Gantry__CommandResult *result);
/* The same with a status and text. */
void proposals_refuse(struct proposals *ps, struct proposal *p, Gantry__Status status, const char *text);
void proposals_free(struct proposals *ps); /* answers nothing */
