/* Keeps this host's corosync.conf, and the corosync that runs, in line with the cluster's members. It works in rounds
 * that block, so they belong in the thread pool. lib/base/corosync_conf.h says what is preserved in the file. */
#pragma once

#include <corosync/cfg.h>
#include <corosync/cmap.h>
#include <stdint.h>

#include "clusterd/daemon/corosync/corosync_config.h"

#define COROSYNC_FORMER_SUFFIX ".former"

/* Initialize `path`, and everything else with zero. */
struct corosync_sync {
	const char *path;
	/* The caller sets these before a round. */
	const char *cluster;
	uint32_t own_id;
	struct corosync_nodes wanted; /* when this host was last current; none: it has not been */
	bool current;		      /* it is now */
	bool wanted_changed;	      /* the round that has written the file resets it */
	uint32_t ring[LIMIT_MEMBERS];
	size_t n_ring;
	bool runs_dlm;
	enum cluster_dlm { DLM_UNKNOWN, DLM_UNUSED, DLM_USED } cluster_dlm; /* on any host; set with wanted_changed */
	bool returning;	       /* it has not been current until now, and did not run dlm when it last was */
	bool reload_pending;   /* a round also sets it, and resets it after a reload */
	bool reload_forbidden; /* the nodes of the ring may have different keys in their files */
	bool write_forbidden;  /* the next reload changes the key, so a new address must not make it fail */
	/* The results of a round. */
	struct corosync_nodes file;
	bool running; /* `status` is valid */
	struct corosync_status status;
	bool corrected;		 /* a change by hand was replaced, and is kept with COROSYNC_FORMER_SUFFIX */
	bool killed;		 /* corosync was restarted, because it had missed a change and could not reload */
	struct err file_fault;	 /* the file is invalid, or cannot be updated */
	struct err reload_fault; /* corosync does not use it */
	uint64_t written_ms;	 /* when the file was last written, on the monotonic clock */
	/* private */
	struct buf text;
	struct err check_fault, write_fault;
	bool edit_pending, connected;
	bool missed_change; /* corosync lacks nodes or addresses that the others may be using already */
	uint64_t write_due_ms, reload_due_ms, restart_due_ms, query_due_ms;
	size_t n_leaving; /* nodes of the ring that are not wanted */
	uint64_t leaving_since_ms;
	uint64_t silent_since_ms; /* of corosync; 0: it answers */
	cmap_handle_t cmap;
	corosync_cfg_handle_t cfg;
};

void corosync_sync_run_round(struct corosync_sync *s);
/* Checks that a reload would make corosync take the key in PATH_COROSYNC_AUTHKEY. -EAGAIN: it might not. */
int corosync_sync_check_key_reload(const struct corosync_sync *s, struct err *err);
/* Closes the connections to corosync. */
void corosync_sync_clear(struct corosync_sync *s);
