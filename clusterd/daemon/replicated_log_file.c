#include "clusterd/daemon/replicated_log_file.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "lib/base/cleanup.h"
#include "lib/base/corosync_file.h"
#include "lib/base/log.h"

static bool corosync_has_other_hosts(const char *corosync_path)
{
	struct corosync_nodes nodes;

	return corosync_file_read_nodes(corosync_path, &nodes, NULL) == 0 && nodes.n > 1;
}

/* Sets a corrupt log aside if other hosts have copies of it. Otherwise it is the only copy, and stays. */
static int replace_corrupt_replicated_log(const char *path, const char *corosync_path, struct store_db **ret,
					  struct err *err)
{
	_cleanup_free_ char *aside = NULL;
	char found[ERR_TEXT_MAX];
	int rc;

	snprintf(found, sizeof(found), "%s", err->text);
	if (!corosync_has_other_hosts(corosync_path))
		return err_set(err, EBADMSG,
			       "%s; no other host has a copy: 'clusterctl cluster restore BACKUP --force' takes the "
			       "cluster's state out of a backup; without one, 'clusterctl cluster init NAME --force' "
			       "begins anew",
			       found);
	rc = log_db_quarantine(path, time(NULL), &aside, err);
	if (rc < 0)
		return rc;
	log_error("%s; it was moved to %s, the other hosts give the log back", found, aside);
	return log_db_open(path, ret, err);
}

static bool is_replicated_log_empty(const struct log_file *f)
{
	return !f->disk.n_entries && !f->disk.snapshot_index && !f->disk.accepted_epoch;
}

/* Marks an empty log as incomplete if the cluster has other hosts. This host may be new, or may have lost a log with
 * which it has voted. It must not vote on the newest log until it has copied the
 * others' log. This does not affect a new host. */
static int mark_empty_log_incomplete(struct log_file *f, const char *corosync_path, struct err *err)
{
	int rc = log_db_is_incomplete(f->db, &f->forgetful, err);

	if (rc < 0 || f->forgetful || !is_replicated_log_empty(f) || !corosync_has_other_hosts(corosync_path))
		return rc;
	f->forgetful = true;
	return log_db_set_incomplete(f->db, err);
}

int replicated_log_file_open(const char *path, const char *corosync_path, struct log_file *f, struct err *err)
{
	int rc = log_db_open(path, &f->db, err);

	if (rc == 0) {
		rc = log_db_load(f->db, &f->disk, &f->snapshot, err);
		if (rc < 0)
			log_db_close(TAKE_PTR(f->db));
	}
	if (rc == -EBADMSG) {
		rc = replace_corrupt_replicated_log(path, corosync_path, &f->db, err);
		if (rc == 0)
			rc = log_db_load(f->db, &f->disk, &f->snapshot, err);
	}
	if (rc == 0)
		rc = mark_empty_log_incomplete(f, corosync_path, err);
	return rc < 0 ? rc : log_db_is_host_expelled(f->db, &f->out, err);
}

uint32_t replicated_log_file_node_id(const struct log_file *f, const char *corosync_path, const char *host,
				     const char *address)
{
	struct corosync_nodes nodes;
	uint32_t id = 0;

	if (log_db_node_id(f->db, &id, &(struct err){0}) == 0 && id && !is_replicated_log_empty(f))
		return id;
	corosync_file_read_nodes(corosync_path, &nodes, NULL);
	for (size_t i = 0; i < nodes.n; i++)
		if (!strcmp(nodes.node[i].name, host))
			return nodes.node[i].node_id;
	for (size_t i = 0; i < nodes.n; i++)
		if (corosync_addresses_equal(nodes.node[i].addresses[0], address))
			return nodes.node[i].node_id;
	return 0;
}

void replicated_log_file_free(struct log_file *f)
{
	log_db_loaded_state_free(&f->disk);
	log_db_close(f->db);
	buf_free(&f->snapshot);
}
