/* backup create, list, show, verify, delete: backups of domains. */
#include <errno.h>
#include <string.h>

#include "clusterctl/commands/domains/describe_domain.h"
#include "lib/cluster/units.h"
#include "lib/view/view_json.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/backup/backup_find.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/utc.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/pb/secrets.h"

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x

int cmd_backup_create(struct invocation *inv)
{
	Gantry__CmdBackupCreate body = GANTRY__CMD_BACKUP_CREATE__INIT;

	body.domain = (char *)inv->args[0];
	if (invocation_option(inv, "to"))
		body.repository = (char *)invocation_option(inv, "to");
	return task_run(inv, &body.base, NULL);
}

/* ---- lists ---------------------------------------------------------------------- */

static void add_backup_row(struct output_table *t, const Gantry__Domain *d, const Gantry__BackupRecord *r)
{
	json_t *json = pbjson_from_message(&r->base, true);
	char *const cells[] = {
		str_dup(d->spec->name),
		str_dup(r->repository),
		str_dup(r->plan[0] ? r->plan : "-"),
		cmd_format_time(r->good_ms),
		str_printf("%u", r->kept),
		str_dup(r->reason[0] ? r->reason : r->tried_ms ? "ok" : "-"),
	};

	json_object_set_new(json, "domain", json_string(d->spec->name));
	output_table_add_row(t, cells, json);
}

/* Of all domains, as the cluster knows them. */
static int list_backups_of_all_domains(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Domain", .rows = "backups"}, {"Repository", false}, {"Plan", false},
		{"Last backup", false},	       {"Backups", true},     {"Last run", false}};
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_domains; i++)
		for (size_t k = 0; k < m->model->domains[i]->n_backups; k++)
			add_backup_row(t, m->model->domains[i], m->model->domains[i]->backups[k]);
	rc = output_table_print_and_free(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_backup_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Backup", .rows = "backups"},
						       {"Cluster", false},
						       {"Repository", false},
						       {"Plan", false},
						       {"Size", true},
						       {"Stored", true},
						       {"State", false}};
	struct found_backups found;
	int rc;

	if (inv->n_args == 0)
		return list_backups_of_all_domains(inv);
	rc = backups_find_by_name_and_time(inv, inv->args[0], &found);
	if (rc == 0) {
		struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

		for (size_t i = 0; i < found.n; i++) {
			const Gantry__Backup *b = found.list[i].backup;
			_cleanup_free_ char *time = found_backup_time(&found, b);
			uint64_t size = 0;

			for (size_t k = 0; k < b->n_disks; k++)
				size += b->disks[k]->size_bytes;
			char *const cells[] = {
				str_printf("%s@%s", b->domain_name[0] ? b->domain_name : b->domain_uuid, time),
				str_printf("%s%s", *b->cluster_name ? b->cluster_name : "-",
					   b->foreign && *b->cluster_uuid ? " (other)" : ""),
				str_dup(found.list[i].repository),
				str_dup(b->plan[0] ? b->plan : "-"),
				units_format_bytes(size),
				units_format_bytes(b->stored_bytes),
				str_dup(found.list[i].damage ? found.list[i].damage : "ok"),
			};
			output_table_add_row(t, cells,
					     view_backup_json(b, found.list[i].repository, found.list[i].damage));
		}
		rc = output_table_print_and_free(t, &inv->err);
	}
	if ((rc == 0 || rc == -ENOENT) && found.uuid)
		backups_print_former_namesakes(inv, inv->args[0], found.uuid);
	found_backups_free(&found);
	return rc;
}

static json_t *describe_backup(const struct found_backups *found)
{
	const Gantry__Backup *b = found->list[0].backup;
	json_t *page = view_backup_json(b, found->list[0].repository, found->list[0].damage), *hardware = json_object();

	if (b->spec)
		describe_domain_hardware(hardware, NULL, b->spec);
	json_object_set_new(page, "hardware", hardware);
	return page;
}

int cmd_backup_show(struct invocation *inv)
{
	struct found_backups found;
	int rc = backup_find_one(inv, inv->args[0], &found);

	if (rc == 0) {
		Gantry__Backup *b = found.list[0].backup;

		secrets_redact(b);
		rc = output_print_object(inv->format,
					 inv->format == OUTPUT_TABLE ? describe_backup(&found)
								     : pbjson_from_message(&b->base, true),
					 &inv->err);
	}
	found_backups_free(&found);
	return rc;
}

/* ---- verify, delete -------------------------------------------------------------- */

static void print_backup_corruption(void *data, const Gantry__BackupStep *step)
{
	size_t *damaged = data;
	_cleanup_free_ char *time = step->backup ? utc_to_string(step->backup->time_ms) : NULL;

	if (!step->backup || !step->n_damage)
		return;
	++*damaged;
	for (size_t i = 0; i < step->n_damage; i++)
		printf("%s@%s: %s\n",
		       step->backup->domain_name[0] ? step->backup->domain_name : step->backup->domain_uuid, time,
		       step->damage[i]);
}

/* Verifies everything in all repositories, or in that of --repo. */
static int verify_all_backups(struct invocation *inv, size_t *damaged)
{
	const char *only = invocation_option(inv, "repo");
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	Gantry__CtlModel *m = NULL;
	int rc;

	request.verb = VERB(VERIFY);
	if (only) {
		request.repository = (char *)only;
		return repository_send_request(inv, &request, print_backup_corruption, damaged, NULL);
	}
	rc = cmd_fetch_objects(inv, 0, &m);
	for (size_t i = 0; rc == 0 && i < m->model->n_repositories; i++) {
		request.repository = m->model->repositories[i]->name;
		rc = repository_send_request(inv, &request, print_backup_corruption, damaged, NULL);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

int cmd_backup_verify(struct invocation *inv)
{
	struct found_backups found = {0};
	size_t damaged = 0;
	int rc = inv->n_args ? backups_find_by_name_and_time(inv, inv->args[0], &found)
			     : verify_all_backups(inv, &damaged);

	for (size_t i = 0; rc == 0 && i < found.n; i++) {
		Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;

		request.verb = VERB(VERIFY);
		backup_set_id_in_repo_request(&found, &found.list[i], &request);
		rc = repository_send_request(inv, &request, print_backup_corruption, &damaged, NULL);
	}
	found_backups_free(&found);
	if (rc == 0 && damaged)
		rc = err_set_status(&inv->err, EIO, STATUS(FAILED),
				    "%zu backup%s damaged: back the domain up again, which replaces the damaged parts",
				    damaged, damaged == 1 ? " is" : "s are");
	else if (rc == 0 && !inv->quiet)
		puts("all data are complete and correct");
	return rc;
}

int cmd_backup_delete(struct invocation *inv)
{
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	struct found_backups found;
	int rc = backups_find_by_name_and_time(inv, inv->args[0], &found);

	if (rc == 0)
		rc = backup_check_unambiguous(inv, inv->args[0], &found);
	if (rc == 0 && !strrchr(inv->args[0], '@'))
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "name the backup with its time: %.60s@TIME",
				    inv->args[0]);
	if (rc == 0 && !inv->yes) {
		_cleanup_free_ char *time = found_backup_time(&found, found.list[0].backup);

		rc = err_set_status(&inv->err, EPERM, STATUS(NEEDS_FORCE),
				    "repository '%s' would lose the backup %s@%s: --yes confirms that",
				    found.list[0].repository, found.list[0].backup->domain_name, time);
	}
	if (rc == 0) {
		request.verb = VERB(DELETE);
		request.force = invocation_option(inv, "force") != NULL;
		backup_set_id_in_repo_request(&found, &found.list[0], &request);
		rc = repository_send_request(inv, &request, NULL, NULL, NULL);
	}
	if (rc == 0 && !inv->quiet)
		puts("the backup is deleted; the next garbage collection of the repository frees its space");
	found_backups_free(&found);
	return rc;
}

int cmd_repo_gc(struct invocation *inv)
{
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	Gantry__BackupStep *last = NULL;
	int rc;

	request.verb = VERB(GC);
	request.repository = (char *)inv->args[0];
	rc = repository_send_request(inv, &request, NULL, NULL, &last);
	if (rc < 0)
		return rc;
	_cleanup_free_ char *freed = units_format_bytes(last->freed_bytes);
	if (!inv->quiet)
		printf("%s freed; what running backups may still need is freed by a later garbage collection\n", freed);
	gantry__backup_step__free_unpacked(last, NULL);
	return 0;
}
