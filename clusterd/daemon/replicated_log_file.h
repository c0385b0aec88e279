/* The log's file at the start of a member: opens and loads it, and sets a corrupt one aside. All calls block. */
#pragma once

#include "clusterd/store/log_db.h"

struct log_file {
	struct store_db *db;
	struct clog_disk_state disk;
	struct buf snapshot;
	bool forgetful, out; /* see log_db_is_incomplete(), log_db_is_host_expelled() */
};

/* Opens and loads the log, and sets a corrupt one aside. -EBADMSG: it is corrupt, and no other host has it. Also fails
 * like log_db_open(), with the remedy. Call replicated_log_file_free() in any case. */
int replicated_log_file_open(const char *path, const char *corosync_path, struct log_file *f, struct err *err);
/* Returns the node id from the log, or otherwise from corosync.conf. 0: only corosync can tell it. */
uint32_t replicated_log_file_node_id(const struct log_file *f, const char *corosync_path, const char *host,
				     const char *address);
/* Frees what the caller has not taken. */
void replicated_log_file_free(struct log_file *f);
