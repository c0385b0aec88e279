/* repo create, list, show, delete, sync: where backups are kept. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/repository_kind.h"
#include "lib/cluster/units.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/backup/backup_find.h"
#include "clusterctl/commands/cluster/event_filter.h"
#include "clusterctl/task_wait.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/credential.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/cluster/condition.h"

#define SECRET_FILE_MAX 4096
#define DAY_S 86400

/* Reads a file with one word. Owner of *ret: caller. */
static int read_secret_from_file(const char *path, char **ret, struct err *err)
{
	struct buf text = {0};
	int rc = atomic_file_read(path, SECRET_FILE_MAX, &text, err);

	if (rc == 0) {
		*ret = str_dup(buf_str(&text));
		(*ret)[strcspn(*ret, "\r\n")] = '\0';
	}
	buf_free(&text);
	return rc;
}

static int generate_repo_key_file(const char *path, char **ret, struct err *err)
{
	char key[CREDENTIAL_HEX + 1];
	_cleanup_free_ char *line = NULL;
	int rc = credential_generate(key, err);

	if (rc < 0)
		return rc;
	line = str_printf("%s\n", key);
	rc = atomic_file_write(path, line, strlen(line), 0600, err);
	if (rc == 0)
		*ret = str_dup(key);
	return rc;
}

/* Reads the key, or creates the file with a new one. */
static int read_or_create_repo_key(struct invocation *inv, ProtobufCBinaryData *key, bool *ret_new)
{
	const char *path = invocation_option(inv, "key-file");
	_cleanup_free_ char *digits = NULL;
	int rc;

	if (!path)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "backups are encrypted: name the file with the key, or a new one, with "
				      "--key-file FILE");
	rc = read_secret_from_file(path, &digits, &inv->err);
	*ret_new = rc == -ENOENT;
	if (*ret_new)
		rc = generate_repo_key_file(path, &digits, &inv->err);
	if (rc < 0)
		return rc;
	if (pb_set_bytes_from_hex(key, digits) < 0 || key->len != REPOSITORY_KEY_BYTES)
		return err_set_status(&inv->err, EINVAL, STATUS(BAD_DATA),
				      "%s is no key of a repository: it must have %d hexadecimal digits", path,
				      2 * REPOSITORY_KEY_BYTES);
	return 0;
}

static int read_s3_options(struct invocation *inv, Gantry__Repository *r)
{
	const char *access = invocation_option(inv, "access-key"), *secret = invocation_option(inv, "secret-key-file"),
		   *locked = invocation_option(inv, "locked");
	uint64_t lock_s = 0;
	int rc = 0;

	if (locked)
		rc = units_parse_seconds("--locked", locked, DAY_S, LIMIT_LOCK_DAYS * DAY_S, &lock_s, &inv->err);
	r->lock_days = (uint32_t)((lock_s + DAY_S - 1) / DAY_S);
	r->http = invocation_option(inv, "http") != NULL;
	pb_set_string(&r->region, invocation_option(inv, "region"));
	pb_set_string(&r->access_key, access);
	if (rc == 0 && secret) {
		_cleanup_free_ char *token = NULL;

		rc = read_secret_from_file(secret, &token, &inv->err);
		if (rc == 0)
			pb_set_string(&r->secret_key, token);
	}
	return rc;
}

/* Checks the rest before a file for the key is created. */
static int check_repo_config_before_keygen(struct invocation *inv, Gantry__Repository *r)
{
	uint8_t none[REPOSITORY_KEY_BYTES] = {0};

	pb_set_bytes(&r->key, none, sizeof(none));
	return repository_check_config(r, &inv->err);
}

int cmd_repo_create(struct invocation *inv)
{
	Gantry__CmdRepositoryCreate body = GANTRY__CMD_REPOSITORY_CREATE__INIT;
	Gantry__Repository *r = PB_NEW(Gantry__Repository, gantry__repository__init);
	_cleanup_free_ char *done = NULL;
	struct ctl_client *c;
	bool is_new = false;
	int rc;

	pb_set_string(&r->name, inv->args[0]);
	pb_set_string(&r->url, inv->args[1]);
	repository_normalize_url(r);
	rc = read_s3_options(inv, r);
	if (rc == 0)
		rc = check_repo_config_before_keygen(inv, r);
	if (rc == 0)
		rc = read_or_create_repo_key(inv, &r->key, &is_new);
	if (rc == 0)
		rc = cmd_client_with_pool_timeout(inv, &c);
	body.repository = r;
	if (rc == 0) {
		done = str_printf(
			"repository %s is added\nKeep a copy of %s%s outside of the cluster: without this key "
			"the backups are worthless",
			r->name, invocation_option(inv, "key-file"), is_new ? ", which was created," : "");
		rc = task_run(inv, &body.base, done);
	}
	gantry__repository__free_unpacked(r, NULL);
	return rc;
}

int cmd_repo_rotate_key(struct invocation *inv)
{
	Gantry__CtlRepositoryRequest body = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	char digits[2 * REPOSITORY_KEY_BYTES + 1];
	Gantry__CommandResult *result = NULL;
	ProtobufCBinaryData key = {0};
	bool is_new = false;
	int rc = read_or_create_repo_key(inv, &key, &is_new);

	body.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_CHANGE_KEY;
	body.repository = (char *)inv->args[0];
	body.new_key = digits;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST;
	request.repository_request = &body;
	if (rc == 0) {
		credential_bytes_to_hex(key.data, key.len, digits);
		rc = cmd_call_for_result(inv, &request, &result);
	}
	if (rc == 0) {
		_cleanup_free_ char *done = str_printf("%s\nKeep a copy of %s%s outside of the cluster: no other key "
						       "opens the repository. Then make a new 'cluster backup'",
						       result->text, invocation_option(inv, "key-file"),
						       is_new ? ", which was created," : "");

		rc = task_print_command_result(inv, result, done);
	}
	gantry__command_result__free_unpacked(result, NULL);
	free(key.data);
	return rc;
}

int cmd_repo_recover(struct invocation *inv)
{
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	Gantry__BackupStep *last = NULL;
	int rc = -EINVAL;

	request.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_RECOVER;
	request.repository = (char *)inv->args[0];
	if (invocation_option(inv, "since"))
		rc = event_filter_parse_since(invocation_option(inv, "since"), (uint64_t)time(NULL), &request.time_ms,
					      &inv->err);
	else
		err_set_status(&inv->err, EINVAL, STATUS(USAGE), "name the time before the damage with --since TIME");
	if (rc == 0)
		rc = repository_send_request(inv, &request, NULL, NULL, &last);
	if (rc < 0)
		return rc;
	printf("%llu objects are as they were then; read them with 'clusterctl backup verify --repo %s'\n",
	       (unsigned long long)last->recovered, inv->args[0]);
	gantry__backup_step__free_unpacked(last, NULL);
	return 0;
}

int cmd_repo_delete(struct invocation *inv)
{
	Gantry__CmdRepositoryDelete body = GANTRY__CMD_REPOSITORY_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("repository %s is removed; the backups in it stay", inv->args[0]);

	body.name = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

int cmd_repo_sync(struct invocation *inv)
{
	Gantry__CmdRepositorySyncSet body = GANTRY__CMD_REPOSITORY_SYNC_SET__INIT;
	Gantry__CmdRepositorySync now = GANTRY__CMD_REPOSITORY_SYNC__INIT;
	const char *every = invocation_option(inv, "every");
	bool stop = invocation_option(inv, "stop") != NULL;
	_cleanup_free_ char *done = NULL;
	uint64_t every_s = 0;
	int rc = 0;

	if (stop && every)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "use either --every or --stop");
	if (!stop && !every) {
		now.name = (char *)inv->args[0];
		now.into = (char *)inv->args[1];
		return task_run(inv, &now.base, NULL);
	}
	if (every)
		rc = units_parse_seconds("--every", every, REPOSITORY_SYNC_MIN_S, REPOSITORY_SYNC_MAX_S, &every_s,
					 &inv->err);
	if (rc < 0)
		return rc;
	body.name = (char *)inv->args[0];
	body.into = (char *)inv->args[1];
	body.every_s = (uint32_t)every_s;
	done = stop ? str_printf("%s is no longer synced to %s; the backups there stay", body.name, body.into)
		    : str_printf("%s is synced to %s every %s; see 'clusterctl repo list'", body.name, body.into,
				 every);
	return task_run(inv, &body.base, done);
}

/* Returns where the repository is synced, and when the last complete sync began. */
static char *repo_sync_status_to_string(const Gantry__RepositorySync *sync)
{
	_cleanup_free_ char *time = sync ? cmd_format_time(sync->good_ms) : NULL;

	return sync ? str_printf("%s: %s%s", sync->into, time, *sync->reason ? " (failed since)" : "") : str_dup("-");
}

static char *repo_conditions_to_string(const Gantry__RepositoryStatus *status)
{
	struct buf names = {0};
	char *text;

	for (size_t i = 0; i < status->n_conditions; i++)
		buf_printf(&names, "%s%s", i ? "," : "", condition_kind_of(status->conditions[i]->type)->name);
	text = str_dup(names.len ? buf_str(&names) : "ok");
	buf_free(&names);
	return text;
}

/* Counts the domains with a backup in the repository, and finds the time of the last one. */
static size_t count_domains_in_repository(const Gantry__ClusterModel *m, const char *repository, uint64_t *ret_last_ms)
{
	size_t n = 0;

	*ret_last_ms = 0;
	for (size_t i = 0; i < m->n_domains; i++)
		for (size_t k = 0; k < m->domains[i]->n_backups; k++) {
			const Gantry__BackupRecord *r = m->domains[i]->backups[k];

			if (strcmp(r->repository, repository) != 0 || !r->good_ms)
				continue;
			n++;
			if (r->good_ms > *ret_last_ms)
				*ret_last_ms = r->good_ms;
		}
	return n;
}

int cmd_repo_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Repository", .rows = "backup repositories"},
						       {"Address", false},
						       {"Domains", true},
						       {"Last backup", false},
						       {"Last sync", false},
						       {"Free", true},
						       {"State", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_repositories; i++) {
		const Gantry__Repository *r = m->model->repositories[i];
		const Gantry__RepositoryStatus *status = repository_get_status(r);
		uint64_t last_ms;
		size_t domains = count_domains_in_repository(m->model, r->name, &last_ms);
		char *const cells[] = {str_dup(r->name),
				       str_dup(r->url),
				       str_printf("%zu", domains),
				       cmd_format_time(last_ms),
				       repo_sync_status_to_string(r->sync),
				       status->capacity_bytes ? units_format_bytes(status->free_bytes) : str_dup("-"),
				       repo_conditions_to_string(status)};

		output_table_add_row(t, cells, pbjson_from_message(&r->base, true));
	}
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_repo_show(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, 0, &m);
	const Gantry__Repository *r = NULL;

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < m->model->n_repositories; i++)
		if (strcmp(m->model->repositories[i]->name, inv->args[0]) == 0)
			r = m->model->repositories[i];
	rc = r ? output_print_object(inv->format, pbjson_from_message(&r->base, true), &inv->err)
	       : err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH), "no repository '%.60s'; see 'clusterctl repo list'",
				inv->args[0]);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
