/* What clusterd stores, and the cluster file. */
#include <errno.h>
#include <inttypes.h>

#include "clusterd/cluster_file/cluster_file.h"
#include "clusterd/core/member/node_internal.h"
#include "clusterd/daemon/audit/audit_db.h"
#include "clusterd/store/log_db.h"
#include "clusterd/store/usage_db.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/cluster_backup_file.h"
#include "tests/compat/sample_tool.h"

#define WHOLE_LOG GANTRY__COMMAND__BODY__NOT_SET
#define USAGE_TIME_S 1800000000

static json_t *state_hashes(const struct model *m)
{
	uint64_t secrets;
	size_t len = 0;
	uint64_t partial = node__hash_state(m, false, &len, &secrets),
		 whole = node__hash_state(m, true, &len, &secrets);

	return json_sprintf("%016" PRIx64 " %016" PRIx64 " %016" PRIx64, partial, whole, secrets);
}

static struct clog_disk_state load_log(const char *path, struct buf *snapshot)
{
	struct clog_disk_state log = {0};
	struct store_db *db;

	MUST(log_db_open, path, &db);
	MUST(log_db_load, db, &log, snapshot);
	log_db_close(db);
	return log;
}

/* Applies the log to a new model, up to the first command with the body `before`. Returns each command's outcome. */
static json_t *replay_log(struct model *m, Gantry__Command__BodyCase before)
{
	struct clog_disk_state log = load_log("clusterd.db", &(struct buf){0});
	json_t *outcomes = json_object();

	model_init(m);
	for (size_t i = 0; i < log.n_entries; i++) {
		const Gantry__LogEntry *e = log.entries[i];
		Gantry__Command *c = gantry__command__unpack(NULL, e->command.len, e->command.data);
		Gantry__CommandResult *result;

		if (!c || !c->body_case || c->body_case == before)
			break;
		const char *body = protobuf_c_message_descriptor_get_field(c->base.descriptor, c->body_case)->name;
		MUST(model_apply, m, e->index, e->epoch, e->command.data, e->command.len, &result);
		json_object_set_new(outcomes, str_printf("entry %" PRIu64 ", %s", e->index, body),
				    json_pack("{s:i, s:o}", "status", result->status, "state hash", state_hashes(m)));
	}
	return outcomes;
}

static json_t *read_log(void)
{
	return replay_log(&(struct model){0}, WHOLE_LOG);
}

/* The sample's log is too short for clusterd to take one. */
static void write_snapshot(void)
{
	struct buf packed = {0};
	struct store_db *db;
	struct model m;

	replay_log(&m, WHOLE_LOG);
	model_serialize(&m, &packed);
	MUST(log_db_open, "snapshot.db", &db);
	MUST(log_db_write_transaction, db,
	     log_store_op_from_snapshot(m.state->applied_index, m.state->applied_epoch, packed.data, packed.len,
					m.state->voters, m.state->n_voters));
	log_db_close(db);
}

static json_t *load_state(struct model *m, const uint8_t *packed, size_t len)
{
	struct buf faults = {0};

	model_init(m);
	MUST(model_load_snapshot, m, packed, len);
	sample_require(model_check_invariants(m, &faults) ? -EBADMSG : 0, "the state breaks an invariant");
	return json_pack("{s:o, s:o}", "model", sample_message(m->state), "hash", state_hashes(m));
}

static json_t *read_snapshot(void)
{
	struct buf packed = {0};
	struct clog_disk_state log = load_log("snapshot.db", &packed);

	return json_pack("{s:I, s:I, s:o, s:o}", "index", (json_int_t)log.snapshot_index, "epoch",
			 (json_int_t)log.snapshot_epoch, "voters",
			 sample_digest(log.voters, log.n_voters * sizeof(*log.voters)), "state",
			 load_state(&(struct model){0}, packed.data, packed.len));
}

static json_t *read_cluster_backup(void)
{
	struct buf file = sample_read_file("cluster.backup");
	Gantry__ClusterBackup *b;
	struct model m;

	MUST(cluster_backup_file_decrypt, &file, "cluster.backup", (char *)sample_read_file("key").data, &b);
	json_t *state = load_state(&m, b->state.data, b->state.len);
	MUST(model_restore_cluster, &m, b->host, (char *[]){"10.79.0.9"}, 1, b->saved_ms, &(uint32_t){0});
	return json_pack("{s:o, s:o}", "state", state, "backup", sample_message(b));
}

static int give_secret(void *data, const char *what, const char *how, struct cluster_plan_place at, char **ret,
		       struct err *err)
{
	*ret = (char *)sample_read_file("key").data;
	return 0;
}

/* The file has to cause the same changes as it did then, and an export has to keep its form. */
static json_t *read_cluster_file(void)
{
	struct buf text = sample_read_file("cluster.yaml");
	struct cluster_file file = {"cluster.yaml", (char *)text.data, text.len, give_secret};
	struct model before, after;
	struct cluster_plan plan;

	replay_log(&before, GANTRY__COMMAND__BODY_CLUSTER_APPLY);
	replay_log(&after, WHOLE_LOG);
	MUST(cluster_file_plan_changes, &file, before.state, &plan);
	return json_pack("{s:o, s:o}", "command", pbjson_from_message(&plan.command->base, false), "export",
			 cluster_file_export_config(after.state));
}

static void ignore_audit_entry(void *data, const Gantry__AuditEntry *e, const char *hash)
{
}

static json_t *read_audit_log(void)
{
	Gantry__AuditQuery query = GANTRY__AUDIT_QUERY__INIT;
	Gantry__AuditPage page = GANTRY__AUDIT_PAGE__INIT;
	Gantry__AuditVerify request = GANTRY__AUDIT_VERIFY__INIT;
	Gantry__AuditVerified verified = GANTRY__AUDIT_VERIFIED__INIT;
	struct audit_db *db;

	MUST(audit_db_open, "audit.db", "hostA", ignore_audit_entry, NULL, &db);
	MUST(audit_db_query, db, &query, &page);
	sample_require(page.n_entries ? 0 : -ENODATA, "the audit log");
	MUST(audit_db_verify, db, &request, page.entries[0]->time_ms, &verified);
	return json_pack("{s:o, s:o}", "page", pbjson_from_message(&page.base, false), "verified",
			 pbjson_from_message(&verified.base, true));
}

static void write_usage_history(void)
{
	Gantry__UsageSample sample = GANTRY__USAGE_SAMPLE__INIT;
	struct usage_db *db;
	uint64_t sums[USAGE_SUMS];

	for (size_t i = 0; i < USAGE_SUMS; i++)
		sums[i] = 10000 * (i + 1);
	sample.object = usage_series_id_of_host("demo", "hostA");
	sample.time_s = USAGE_TIME_S;
	sample.sums = sums;
	sample.n_sums = USAGE_SUMS;
	MUST(usage_db_open, "usage.db", &db);
	MUST(usage_db_add, db, (Gantry__UsageSample *[]){&sample}, 1);
	MUST(usage_db_expire_and_commit, db, USAGE_TIME_S);
	usage_db_close(db);
}

static json_t *read_usage_history(void)
{
	Gantry__CtlUsage history = GANTRY__CTL_USAGE__INIT;
	struct usage_db *db;

	MUST(usage_db_open, "usage.db", &db);
	MUST(usage_db_history, db, usage_series_id_of_host("demo", "hostA"), 3600, USAGE_TIME_S + 600, &history);
	return pbjson_from_message(&history.base, false);
}

const struct sample_format samples_cluster[] = {
	{"log", read_log},
	{"snapshot", read_snapshot, write_snapshot},
	{"cluster-backup", read_cluster_backup},
	{"cluster-file", read_cluster_file},
	{"audit-log", read_audit_log},
	{"usage-history", read_usage_history, write_usage_history},
	{0},
};
