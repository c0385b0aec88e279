/* cluster backup, cluster restore: the cluster's state, for the case that all hosts are lost. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include "clusterctl/cmd.h"
#include "clusterctl/commands/cluster/cmd_cluster.h"
#include "clusterctl/import/file_target.h"
#include "clusterd/core/model/model.h"
#include "clusterd/store/log_db.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/cluster_backup_file.h"
#include "lib/view/secret_source.h"

static void wipe_buffer(struct buf *b)
{
	if (b->data)
		explicit_bzero(b->data, b->len);
	buf_free(b);
}

/* Owner of *ret: caller. */
static int read_backup_passphrase(struct invocation *inv, const char *what, char **ret)
{
	const char *path = invocation_option(inv, "passphrase-file");
	_cleanup_free_ char *how = path ? str_printf(CLUSTER_FILE_FILE "%s", path) : str_dup(CLUSTER_FILE_PROMPT);
	int rc = cmd_prompt_or_read_password(NULL, what, how, ret, &inv->err);

	if (rc == -ENOTTY)
		err_set_status(&inv->err, ENOTTY, STATUS(USAGE),
			       "cluster backups are encrypted, and there is no terminal to ask for the passphrase: use "
			       "--passphrase-file FILE");
	return rc;
}

/* ---- backup */

static int read_new_backup_passphrase(struct invocation *inv, char **ret)
{
	_cleanup_free_ char *again = NULL;
	int rc = read_backup_passphrase(inv, "a passphrase for the backup", ret);

	if (rc == 0)
		rc = cluster_backup_file_check_passphrase(*ret, &inv->err);
	if (rc < 0 || invocation_option(inv, "passphrase-file"))
		return rc;
	rc = read_backup_passphrase(inv, "the same again", &again);
	if (rc == 0 && strcmp(*ret, again) != 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "the passphrases differ: try again");
	return rc;
}

static int fetch_cluster_state_backup(struct invocation *inv, char *passphrase, struct buf *ret)
{
	struct ctl_client *c;
	uint64_t total = 0;
	int rc = invocation_get_ctl_client(inv, &c);

	while (rc == 0 && (ret->len == 0 || ret->len < total)) {
		Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
		Gantry__CtlBackup body = GANTRY__CTL_BACKUP__INIT;

		body.offset = ret->len;
		body.passphrase = passphrase;
		request.body_case = GANTRY__CTL_MESSAGE__BODY_BACKUP;
		request.backup = &body;
		rc = ctl_call(c, &request, GANTRY__CTL_MESSAGE__BODY_BACKUP_PART, &reply, &inv->err);
		if (rc < 0)
			break;
		if (reply->backup_part->data.len == 0)
			rc = err_set(&inv->err, EBADMSG, "clusterd sent an empty part of the backup");
		buf_append(ret, reply->backup_part->data.data, reply->backup_part->data.len);
		total = reply->backup_part->total_bytes;
		gantry__ctl_message__free_unpacked(reply, NULL);
	}
	return rc;
}

/* Warns if the host has no quorum, because its state may be outdated then. */
static void warn_if_no_quorum(struct invocation *inv)
{
	Gantry__CtlStatus *status = NULL;
	struct ctl_client *c;

	if (invocation_get_ctl_client(inv, &c) < 0 || cmd_query_cluster_status(c, &status, NULL) < 0)
		return;
	if (!status->quorate) {
		_cleanup_free_ char *until = cmd_format_time(status->current_ms);
		fprintf(stderr, "clusterctl: warning: host %s has no quorum; the backup has the state of %s\n",
			status->host, until);
	}
	gantry__ctl_status__free_unpacked(status, NULL);
}

int cmd_cluster_backup(struct invocation *inv)
{
	struct file_target t = {.fd = -1};
	_cleanup_free_ char *passphrase = NULL;
	struct buf file = {0};
	int rc = file_target_open(inv, inv->args[0], invocation_option(inv, "force") != NULL, &t);

	if (rc == 0)
		rc = read_new_backup_passphrase(inv, &passphrase);
	if (rc == 0)
		rc = fetch_cluster_state_backup(inv, passphrase, &file);
	if (rc == 0)
		rc = atomic_file_write(t.file, file.data, file.len, 0600, &inv->err);
	if (rc == 0)
		rc = file_target_sync_and_rename(inv, &t);
	if (rc == 0)
		warn_if_no_quorum(inv);
	if (rc == 0 && inv->format == OUTPUT_TABLE)
		fprintf(t.final ? stdout : stderr,
			"The backup contains the cluster's keys and passwords, encrypted. Keep the file and its "
			"passphrase apart, and not only on the hosts: a restore needs both.\n");
	file_target_clear(&t);
	buf_free(&file);
	return rc;
}

/* ---- restore */

struct restore {
	struct host_setup setup;
	struct host_identity identity;
	Gantry__ClusterBackup *backup;
	struct model model;
	uint32_t node_id;
	struct buf ran; /* names of the domains that ran at the time of the backup */
};

static int read_cluster_backup_file(struct invocation *inv, struct restore *r)
{
	struct buf file = {0};
	_cleanup_free_ char *passphrase = NULL;
	int rc = cmd_read_file(inv->args[0], LIMIT_CLUSTER_BACKUP_BYTES, &file, &inv->err);

	if (rc == 0)
		rc = cluster_backup_file_check(&file, inv->args[0], &inv->err);
	if (rc == 0)
		rc = read_backup_passphrase(inv, "the passphrase of the backup", &passphrase);
	if (rc == 0)
		rc = cluster_backup_file_decrypt(&file, inv->args[0], passphrase, &r->backup, &inv->err);
	buf_free(&file);
	if (rc < 0)
		return rc;
	rc = model_load_snapshot(&r->model, r->backup->state.data, r->backup->state.len, &inv->err);
	if (rc == -ESTALE)
		return err_prefix(&inv->err, rc, "%s was made by gantry %s", inv->args[0], r->backup->release);
	if (rc == -ENOTSUP)
		return err_set_status(
			&inv->err, ENOTSUP, STATUS(CONSTRAINT),
			"%s was made by a later release (gantry %s) than this host has (%s): install that release",
			inv->args[0], r->backup->release, GANTRY_VERSION);
	if (rc == 0 && r->model.state->n_hosts == 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA), "%s contains no cluster", inv->args[0]);
	return rc;
}

/* Checks everything that can fail before anything changes on the host. */
static int prepare_cluster_restore(struct invocation *inv, struct restore *r)
{
	const Gantry__ClusterModel *s = r->model.state;
	const Gantry__ClusterBackup *b = r->backup;
	struct host_identity *id = &r->identity;
	char *links[LIMIT_LINKS], mask_key[CREDENTIAL_HEX + 1];
	size_t n_links = host_setup_addresses(&r->setup, links);

	for (size_t i = 0; i < s->n_domains; i++)
		if (s->domains[i]->goal != GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED)
			buf_printf(&r->ran, " %s", s->domains[i]->spec->name);
	int rc = model_restore_cluster(&r->model, r->setup.name, links, n_links, (uint64_t)time(NULL) * 1000,
				       &r->node_id, &inv->err);
	if (rc == 0)
		rc = credential_generate(mask_key, &inv->err);
	if (rc < 0)
		return err_prefix(&inv->err, rc, "cannot restore the cluster on this host");
	/* The lost hosts know the key in the backup, if that has one at all. */
	pb_set_bytes_from_hex(&r->model.state->mask_key, mask_key);
	buf_append(&id->ca, b->ca.data, b->ca.len);
	buf_append(&id->ca_key, b->ca_key.data, b->ca_key.len);
	return host_identity_make_cluster_keys(s->cluster_name, s->cluster_uuid, r->node_id, &r->setup, id, &inv->err);
}

/* Writes the state as the first snapshot of the new log. */
static int seed_cluster_log_from_backup(const struct restore *r, struct err *err)
{
	const Gantry__ClusterModel *s = r->model.state;
	struct buf packed = {0};
	struct clog_disk_batch batch = {.accepted_epoch = s->applied_epoch,
					.commit_index = s->applied_index,
					.replace_all = true,
					.snapshot_index = s->applied_index,
					.snapshot_epoch = s->applied_epoch,
					.snapshot_voters = &r->node_id,
					.n_snapshot_voters = 1};
	struct store_db *db = NULL;
	struct store_op *op;
	int rc = path_make_dirs(PATH_STATE, 0700, err);

	if (rc == 0)
		rc = log_db_open(PATH_CLUSTER_DB, &db, err);
	if (rc < 0)
		return rc;
	model_serialize(&r->model, &packed);
	batch.snapshot = packed.data;
	batch.snapshot_len = packed.len;
	op = log_store_op_from_batch(&batch);
	rc = log_db_set_node_id(db, r->node_id, err);
	if (rc == 0)
		rc = log_db_write_transaction(db, op, err);
	log_store_op_free(op);
	log_db_close(db);
	wipe_buffer(&packed);
	return rc;
}

static int write_restored_host_config(struct invocation *inv, const struct restore *r)
{
	int rc = r->setup.force ? host_setup_archive_old_state(&inv->err) : 0;

	if (rc == 0)
		rc = host_setup_archive_corosync_conf(&inv->err);
	if (rc == 0)
		rc = seed_cluster_log_from_backup(r, &inv->err);
	return rc < 0 ? rc : host_setup_write_config_files(&r->setup, &r->identity, &inv->err);
}

static void print_cluster_restore_summary(struct restore *r)
{
	_cleanup_free_ char *saved = cmd_format_time(r->backup->saved_ms);

	printf("Cluster '%s' is restored as of %s, with this host as its only member. All domains are stopped.\n\n- "
	       "First make sure that all old hosts are off: a domain that runs twice corrupts its disks.\n",
	       r->model.state->cluster_name, saved);
	if (r->ran.len)
		printf("- These domains were running; start them with 'clusterctl start DOMAIN':%s\n",
		       buf_str(&r->ran));
	printf("- Let the other hosts join again, each with its own token ('clusterctl cluster token'): clusterctl "
	       "cluster join %s --replace --token TOKEN\n- Remove the hosts that are lost for good with 'clusterctl "
	       "host delete HOST'.\n",
	       r->setup.address);
}

int cmd_cluster_restore(struct invocation *inv)
{
	struct restore r = {0};
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	model_init(&r.model);
	if (rc == 0)
		rc = cluster_read_bootstrap_options(inv, &r.setup);
	if (rc == 0)
		rc = cluster_check_host_not_joined(inv, c, r.setup.force);
	if (rc == 0)
		rc = read_cluster_backup_file(inv, &r);
	if (rc == 0)
		rc = cmd_check_host_setup(inv, &r.setup, NULL);
	if (rc == 0)
		rc = prepare_cluster_restore(inv, &r);
	if (rc == 0)
		rc = write_restored_host_config(inv, &r);
	if (rc == 0)
		rc = cluster_bring_host_online(inv, c, r.setup.name);
	if (rc == 0 && inv->format == OUTPUT_TABLE)
		print_cluster_restore_summary(&r);
	host_setup_clear(&r.setup);
	host_identity_free(&r.identity);
	if (r.backup)
		gantry__cluster_backup__free_unpacked(r.backup, NULL);
	model_free(&r.model);
	buf_free(&r.ran);
	return rc;
}
