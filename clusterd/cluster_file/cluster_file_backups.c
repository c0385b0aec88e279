/* The sections of backup repositories, backup plans and recovery objectives. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/objective.h"
#include "lib/cluster/repository_kind.h"
#include "lib/cluster/units.h"
#include "clusterd/cluster_file/cluster_file_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

static int read_yaml_string_field(struct file_reader *r, const yaml_node_t *value, char **field)
{
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0)
		pb_set_string(field, text);
	return rc;
}

static int read_yaml_seconds(struct file_reader *r, const yaml_node_t *value, const char *key, uint64_t min,
			     uint64_t max, uint64_t *ret)
{
	struct err why = {0};
	const char *text;
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0 && units_parse_seconds(key, text, min, max, ret, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	return rc;
}

/* ---- repositories */

struct repository_in_file {
	const char *what; /* "repository nas" */
	Gantry__Repository *is;
	const Gantry__Repository *was; /* NULL: it is new */
};

static int read_repository_url(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__Repository *repository = ((struct repository_in_file *)into)->is;
	int rc = read_yaml_string_field(r, value, &repository->url);

	repository_normalize_url(repository);
	return rc;
}

static int read_repo_s3_region(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_yaml_string_field(r, value, &((struct repository_in_file *)into)->is->region);
}

static int read_repo_s3_access_key(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_yaml_string_field(r, value, &((struct repository_in_file *)into)->is->access_key);
}

static int read_repo_plain_http_flag(struct file_reader *r, void *into, const yaml_node_t *value)
{
	bool http = false;
	int rc = file_read_yaml_bool(r, value, &http);

	((struct repository_in_file *)into)->is->http = http;
	return rc;
}

static int read_repo_object_lock_days(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const char *text;
	uint64_t days = 0;
	struct err why = {0};
	int rc = file_read_yaml_string(r, value, &text);

	if (rc == 0 && units_parse_number("lock-days", text, 0, LIMIT_LOCK_DAYS, &days, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	((struct repository_in_file *)into)->is->lock_days = (uint32_t)days;
	return rc;
}

static int read_repo_s3_secret_key(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const struct repository_in_file *f = into;
	_cleanup_free_ char *secret = NULL;
	int rc = file_read_yaml_secret(r, value, f->what, "secret-key",
				       f->was && *f->was->secret_key ? f->was->secret_key : NULL, &secret);

	if (rc == 0)
		pb_set_string(&f->is->secret_key, secret);
	return rc;
}

static int read_repo_encryption_key(struct file_reader *r, void *into, const yaml_node_t *value)
{
	const struct repository_in_file *f = into;
	_cleanup_free_ char *digits = NULL;
	const char *how;
	int rc = file_read_yaml_string(r, value, &how);

	if (rc == 0 && f->was && strcmp(how, CLUSTER_FILE_KEPT) == 0) {
		pb_set_bytes(&f->is->key, f->was->key.data, f->was->key.len);
		return 0;
	}
	if (rc == 0)
		rc = file_read_yaml_secret(r, value, f->what, "key", NULL, &digits);
	if (rc == 0 && (pb_set_bytes_from_hex(&f->is->key, digits) < 0 || f->is->key.len != REPOSITORY_KEY_BYTES))
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "the key of %s must have %d hexadecimal digits",
				       f->what, 2 * REPOSITORY_KEY_BYTES);
	return rc;
}

static Gantry__RepositorySync *get_or_create_repo_sync_config(void *into)
{
	Gantry__Repository *is = ((struct repository_in_file *)into)->is;

	if (!is->sync)
		is->sync = PB_NEW(Gantry__RepositorySync, gantry__repository_sync__init);
	return is->sync;
}

static int read_repo_sync_target(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_yaml_string_field(r, value, &get_or_create_repo_sync_config(into)->into);
}

static int read_repo_sync_interval(struct file_reader *r, void *into, const yaml_node_t *value)
{
	uint64_t every_s = 0;
	int rc = read_yaml_seconds(r, value, "sync-every", REPOSITORY_SYNC_MIN_S, REPOSITORY_SYNC_MAX_S, &every_s);

	get_or_create_repo_sync_config(into)->every_s = (uint32_t)every_s;
	return rc;
}

const struct file_section file_repository = {"a repository",
					     {{"url", read_repository_url},
					      {"region", read_repo_s3_region},
					      {"access-key", read_repo_s3_access_key},
					      {"secret-key", read_repo_s3_secret_key},
					      {"http", read_repo_plain_http_flag},
					      {"lock-days", read_repo_object_lock_days},
					      {"sync-to", read_repo_sync_target},
					      {"sync-every", read_repo_sync_interval},
					      {"key", read_repo_encryption_key}}};

static char *repository_to_string(const Gantry__Repository *r)
{
	_cleanup_free_ char *every = r->sync ? units_format_seconds(r->sync->every_s) : NULL;

	return str_printf("%s%s%s%s%s%s%s%s%s%s", r->url, *r->region ? " region=" : "", r->region,
			  *r->access_key ? " access-key=" : "", r->access_key, r->http ? " http" : "",
			  r->sync ? ", synced to " : "", r->sync ? r->sync->into : "", r->sync ? " every " : "",
			  r->sync ? every : "");
}

static void plan_repo_sync_change(struct file_reader *r, const yaml_node_t *at, char *name, char *into,
				  uint32_t every_s)
{
	Gantry__CmdRepositorySyncSet body = GANTRY__CMD_REPOSITORY_SYNC_SET__INIT;

	body.name = name;
	body.into = into;
	body.every_s = every_s;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(at), CHANGE(REPOSITORY_SYNC_SET), &body);
}

static void plan_repository_change(struct file_reader *r, const yaml_node_t *key, const struct repository_in_file *f)
{
	const Gantry__RepositorySync *was = f->was ? f->was->sync : NULL, *is = f->is->sync;
	char *from = f->was ? repository_to_string(f->was) : NULL, *to = repository_to_string(f->is);
	Gantry__CmdRepositoryCreate body = GANTRY__CMD_REPOSITORY_CREATE__INIT;
	Gantry__Repository itself = *f->is;

	if (from && strcmp(from, to) == 0) {
		free(to);
		to = str_dup("another key");
	}
	cluster_plan_add_diff_line(r->plan, f->was ? PLAN_CHANGE : PLAN_ADD, str_dup(f->what), from, to);
	/* Its syncs have a command of their own. */
	itself.sync = f->was ? f->was->sync : NULL;
	body.repository = &itself;
	body.change = f->was != NULL;
	if (!f->was || !pb_equal(f->was, &itself))
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(REPOSITORY_CREATE), &body);
	if (was && (!is || strcmp(was->into, is->into) != 0))
		plan_repo_sync_change(r, key, f->is->name, was->into, 0);
	if (is && (!was || !pb_equal(was, is)))
		plan_repo_sync_change(r, key, f->is->name, is->into, is->every_s);
}

/* Keeps what the cluster knows about syncs to the same place. */
static int check_and_merge_repo_sync_config(struct file_reader *r, const yaml_node_t *key,
					    const struct repository_in_file *f)
{
	Gantry__RepositorySync *is = f->is->sync;
	const Gantry__RepositorySync *was = f->was ? f->was->sync : NULL;

	if (is && (!*is->into || !is->every_s))
		return yaml_tree_fail_at(&r->tree, key, r->err,
					 "%s needs both sync-to (a repository) and sync-every (a time)", f->what);
	if (is && was && strcmp(was->into, is->into) == 0) {
		f->is->sync = pb_clone(was);
		f->is->sync->every_s = is->every_s;
		gantry__repository_sync__free_unpacked(is, NULL);
	}
	return 0;
}

static int read_yaml_repository(struct file_reader *r, const yaml_node_t *key, const char *name,
				const yaml_node_t *value)
{
	_cleanup_free_ char *what = str_printf("repository %s", name);
	struct repository_in_file f = {.what = what, .is = PB_NEW(Gantry__Repository, gantry__repository__init)};
	struct err why = {0};
	int rc;

	for (size_t i = 0; i < r->now->n_repositories; i++)
		if (strcmp(r->now->repositories[i]->name, name) == 0)
			f.was = r->now->repositories[i];
	pb_set_string(&f.is->name, name);
	pb_set_string(&f.is->id, f.was ? f.was->id : NULL);
	f.is->status = f.was && f.was->status ? pb_clone(f.was->status) : NULL;
	f.is->lock_days = f.was ? f.was->lock_days : 0;
	rc = file_read_yaml_section(r, value, &file_repository, &f);
	if (rc == 0 && !f.is->key.len)
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "%s needs a key: kept, ask or file:/PATH", what);
	if (rc == 0 && repository_check_config(f.is, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "%s: %s", what, why.text);
	if (rc == 0)
		rc = check_and_merge_repo_sync_config(r, key, &f);
	if (rc == 0 && (!f.was || !pb_equal(f.was, f.is)))
		plan_repository_change(r, key, &f);
	gantry__repository__free_unpacked(f.is, NULL);
	return rc;
}

int file_read_yaml_backup_repos(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		rc = read_yaml_repository(r, key, name, value);
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; rc == 0 && i < r->now->n_repositories; i++) {
		Gantry__CmdRepositoryDelete body = GANTRY__CMD_REPOSITORY_DELETE__INIT;
		const Gantry__Repository *was = r->now->repositories[i];

		if (file_has_yaml_key(r, node, was->name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("repository %s", was->name),
					   repository_to_string(was), NULL);
		/* First, because the other one may be removed, too. */
		if (was->sync)
			plan_repo_sync_change(r, node, was->name, was->sync->into, 0);
		body.name = was->name;
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(REPOSITORY_DELETE),
					       &body);
	}
	return rc;
}

/* ---- plans */

static int read_backup_plan_domains(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__BackupPlan *plan = into;

	return file_read_yaml_string_list(r, value, &plan->who, &plan->n_who);
}

static int read_backup_plan_repository(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_yaml_string_field(r, value, &((Gantry__BackupPlan *)into)->repository);
}

/* Reads words such as "02:00,14:00" with a function of lib/cluster/backup_plan.h. */
static int read_yaml_times_or_weekdays(struct file_reader *r, const yaml_node_t *value,
				       int (*parse)(const char *text, uint32_t **ret, size_t *ret_n, struct err *err),
				       uint32_t **numbers, size_t *n)
{
	_cleanup_free_ char *text = NULL;
	struct err why = {0};
	int rc = file_read_yaml_list_as_csv(r, value, &text);

	if (rc == 0 && *text && parse(text, numbers, n, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	return rc;
}

static int read_backup_plan_times(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__BackupPlan *plan = into;

	return read_yaml_times_or_weekdays(r, value, backup_times_parse, &plan->at_minutes, &plan->n_at_minutes);
}

static int read_backup_plan_weekdays(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__BackupPlan *plan = into;

	return read_yaml_times_or_weekdays(r, value, backup_weekdays_parse, &plan->weekdays, &plan->n_weekdays);
}

static int read_backup_plan_retention(struct file_reader *r, void *into, const yaml_node_t *value)
{
	_cleanup_free_ char *text = NULL;
	struct err why = {0};
	int rc = file_read_yaml_list_as_csv(r, value, &text);

	if (rc == 0 && *text && strcmp(text, "all") != 0 &&
	    backup_retention_parse(text, &((Gantry__BackupPlan *)into)->keep, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, value, r->err, "%s", why.text);
	return rc;
}

const struct file_section file_plan = {"a backup plan",
				       {{"domains", read_backup_plan_domains},
					{"at", read_backup_plan_times},
					{"on", read_backup_plan_weekdays},
					{"repository", read_backup_plan_repository},
					{"keep", read_backup_plan_retention}}};

static char *backup_plan_to_string(const Gantry__BackupPlan *plan)
{
	_cleanup_free_ char *who = strings_join_with_commas(plan->who, plan->n_who),
			    *when = backup_schedule_to_string(plan), *keep = backup_retention_to_string(plan->keep);

	return str_printf("%s at %s to %s, keeps %s", who, when, plan->repository, keep);
}

static int read_yaml_backup_plan(struct file_reader *r, const yaml_node_t *key, Gantry__BackupPlan *plan,
				 const yaml_node_t *value)
{
	Gantry__CmdBackupPlanSet body = GANTRY__CMD_BACKUP_PLAN_SET__INIT;
	const Gantry__BackupPlan *was = NULL;
	struct err why = {0};
	int rc = file_read_yaml_section(r, value, &file_plan, plan);

	if (rc == 0 && !*plan->repository)
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "backup plan '%.60s' needs a repository", plan->name);
	if (rc == 0 && backup_plan_check(plan, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "backup plan '%.60s': %s", plan->name, why.text);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < r->now->n_plans; i++)
		if (strcmp(r->now->plans[i]->name, plan->name) == 0)
			was = r->now->plans[i];
	plan->created_ms = was ? was->created_ms : 0;
	plan->prunes_since_ms = was ? was->prunes_since_ms : 0;
	if (was && pb_equal(was, plan))
		return 0;
	cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("backup plan %s", plan->name),
				   was ? backup_plan_to_string(was) : NULL, backup_plan_to_string(plan));
	body.plan = plan;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(BACKUP_PLAN_SET), &body);
	return 0;
}

int file_read_yaml_backup_plans(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *name;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &name, &key, &value)) > 0; i++) {
		Gantry__BackupPlan *plan = PB_NEW(Gantry__BackupPlan, gantry__backup_plan__init);

		pb_set_string(&plan->name, name);
		rc = read_yaml_backup_plan(r, key, plan, value);
		gantry__backup_plan__free_unpacked(plan, NULL);
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; rc == 0 && i < r->now->n_plans; i++) {
		Gantry__CmdBackupPlanDelete body = GANTRY__CMD_BACKUP_PLAN_DELETE__INIT;
		const Gantry__BackupPlan *was = r->now->plans[i];

		if (file_has_yaml_key(r, node, was->name))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("backup plan %s", was->name),
					   backup_plan_to_string(was), NULL);
		body.name = was->name;
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(BACKUP_PLAN_DELETE),
					       &body);
	}
	return rc;
}

/* ---- objectives */

static int read_yaml_rpo(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_yaml_seconds(r, value, "rpo", OBJECTIVE_S_MIN, OBJECTIVE_S_MAX,
				 &((Gantry__Objective *)into)->rpo_s);
}

static int read_yaml_rto(struct file_reader *r, void *into, const yaml_node_t *value)
{
	return read_yaml_seconds(r, value, "rto", OBJECTIVE_S_MIN, OBJECTIVE_S_MAX,
				 &((Gantry__Objective *)into)->rto_s);
}

static int read_restore_test_schedule(struct file_reader *r, void *into, const yaml_node_t *value)
{
	Gantry__Objective *objective = into;

	return read_yaml_times_or_weekdays(r, value, backup_times_parse, &objective->at_minutes,
					   &objective->n_at_minutes);
}

const struct file_section file_objective = {
	"a recovery objective", {{"rpo", read_yaml_rpo}, {"rto", read_yaml_rto}, {"at", read_restore_test_schedule}}};

static char *recovery_objective_to_string(const Gantry__Objective *p)
{
	_cleanup_free_ char *rpo = units_format_seconds(p->rpo_s), *rto = units_format_seconds(p->rto_s),
			    *at = objective_format_restore_test_times(p);

	return str_printf("RPO %s, RTO %s, tested at %s", rpo, rto, at);
}

static int read_yaml_recovery_objective(struct file_reader *r, const yaml_node_t *key, Gantry__Objective *objective,
					const yaml_node_t *value)
{
	Gantry__CmdObjectiveSet body = GANTRY__CMD_OBJECTIVE_SET__INIT;
	const Gantry__Objective *was = NULL;
	struct err why = {0};
	int rc = file_read_yaml_section(r, value, &file_objective, objective);

	if (rc == 0 && (!objective->rpo_s || !objective->rto_s))
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "objective '%.60s' needs two times: rpo and rto",
				       objective->who);
	if (rc == 0 && objective_validate_rpo_rto(objective, &why) < 0)
		rc = yaml_tree_fail_at(&r->tree, key, r->err, "objective '%.60s': %s", objective->who, why.text);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < r->now->n_objectives; i++)
		if (strcmp(r->now->objectives[i]->who, objective->who) == 0)
			was = r->now->objectives[i];
	objective->created_ms = was ? was->created_ms : 0;
	if (was && pb_equal(was, objective))
		return 0;
	cluster_plan_add_diff_line(r->plan, was ? PLAN_CHANGE : PLAN_ADD, str_printf("objective %s", objective->who),
				   was ? recovery_objective_to_string(was) : NULL,
				   recovery_objective_to_string(objective));
	body.objective = objective;
	cluster_plan_add_config_change(r->plan, file_yaml_node_position(key), CHANGE(OBJECTIVE_SET), &body);
	return 0;
}

int file_read_yaml_rpo_rto_targets(struct file_reader *r, void *into, const yaml_node_t *node)
{
	const yaml_node_t *key, *value;
	const char *who;
	int rc;

	for (size_t i = 0; (rc = file_next_yaml_key(r, node, i, &who, &key, &value)) > 0; i++) {
		Gantry__Objective *objective = PB_NEW(Gantry__Objective, gantry__objective__init);

		pb_set_string(&objective->who, who);
		rc = read_yaml_recovery_objective(r, key, objective, value);
		gantry__objective__free_unpacked(objective, NULL);
		if (rc < 0)
			return rc;
	}
	for (size_t i = 0; rc == 0 && i < r->now->n_objectives; i++) {
		Gantry__CmdObjectiveDelete body = GANTRY__CMD_OBJECTIVE_DELETE__INIT;
		const Gantry__Objective *was = r->now->objectives[i];

		if (file_has_yaml_key(r, node, was->who))
			continue;
		cluster_plan_add_diff_line(r->plan, PLAN_REMOVE, str_printf("objective %s", was->who),
					   recovery_objective_to_string(was), NULL);
		body.who = was->who;
		cluster_plan_add_config_change(r->plan, file_yaml_node_position(node), CHANGE(OBJECTIVE_DELETE), &body);
	}
	return rc;
}
