#include "clusterctl/commands/backup/backup_find.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "lib/cluster/backup_owner.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/utc.h"
#include "lib/pb/pb.h"
#include "lib/cluster/backup_plan.h"

#define LAST "last"

/* ---- asking ---------------------------------------------------------------------- */

int repository_send_request(struct invocation *inv, Gantry__CtlRepositoryRequest *query,
			    void (*each)(void *data, const Gantry__BackupStep *step), void *data,
			    Gantry__BackupStep **ret_last)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply;
	struct ctl_client *c;
	bool ended = false;
	uint64_t id;
	int rc = invocation_get_ctl_client(inv, &c);

	request.body_case = GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST;
	request.repository_request = query;
	if (rc == 0)
		rc = ctl_connect(c, &inv->err);
	if (rc == 0)
		rc = ctl_send(c, &request, &id, &inv->err);
	while (rc == 0 && !ended) {
		rc = ctl_receive(c, id, inv->timeout_s ? clock_monotonic_ms() + inv->timeout_s * 1000ull : 0, &reply,
				 &inv->err);
		if (rc < 0)
			break;
		if (reply->body_case == GANTRY__CTL_MESSAGE__BODY_BACKUP_STEP) {
			if (each)
				each(data, reply->backup_step);
			ended = reply->backup_step->ended;
			if (ended && ret_last)
				*ret_last = pb_clone(reply->backup_step);
		}
		gantry__ctl_message__free_unpacked(reply, NULL);
	}
	return rc;
}

/* ---- finding --------------------------------------------------------------------- */

struct search {
	struct found_backups *found;
	const char *repository;
	const char *name, *time; /* "" : any time */
};

/* An unreadable manifest has no name, but is listed after the older backups of its domain. */
static bool is_backup_of_named_domain(const struct search *s, const Gantry__Backup *b)
{
	for (size_t i = 0; !*b->domain_name && i < s->found->n; i++)
		if (strcmp(s->found->list[i].backup->domain_uuid, b->domain_uuid) == 0)
			return true;
	return strcmp(b->domain_name, s->name) == 0 || strcmp(b->domain_uuid, s->name) == 0;
}

/* Returns "2026-12-22T02:00:05.123Z". Owner: caller. */
static char *exact_backup_time(const Gantry__Backup *b)
{
	_cleanup_free_ char *time = utc_to_string(b->time_ms);

	return str_printf("%.*s.%03uZ", (int)strlen(time) - 1, time, (unsigned)(b->time_ms % 1000));
}

char *found_backup_time(const struct found_backups *f, const Gantry__Backup *b)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->list[i].backup->time_ms != b->time_ms && f->list[i].backup->time_ms / 1000 == b->time_ms / 1000)
			return exact_backup_time(b);
	return utc_to_string(b->time_ms);
}

static void collect_matching_backups(void *data, const Gantry__BackupStep *step)
{
	struct search *s = data;
	const Gantry__Backup *b = step->backup;
	_cleanup_free_ char *time = !b ? NULL : strchr(s->time, '.') ? exact_backup_time(b) : utc_to_string(b->time_ms);

	if (!b || (!s->found->uuid && !is_backup_of_named_domain(s, b)) ||
	    (strcmp(s->time, LAST) != 0 && strncmp(time, s->time, strlen(s->time)) != 0))
		return;
	s->found->list = mem_realloc(s->found->list, (s->found->n + 1) * sizeof(*s->found->list));
	s->found->list[s->found->n++] =
		(struct found_backup){.repository = str_dup(s->repository),
				      .backup = pb_clone(b),
				      .damage = step->n_damage ? str_dup(step->damage[0]) : NULL};
}

static int compare_backups_newest_first(const void *a, const void *b)
{
	const struct found_backup *x = a, *y = b;
	const Gantry__Backup *p = x->backup, *q = y->backup;
	/* A backup whose manifest is unreadable has no cluster, and comes last. */
	int order = p->foreign - q->foreign ?: strcmp(q->cluster_uuid, p->cluster_uuid);

	order = order
			?: backup_entry_compare(&(struct backup_entry){p->sequence, p->time_ms},
						&(struct backup_entry){q->sequence, q->time_ms});
	if (order)
		return order;
	return x->damage && !y->damage ? 1 : !x->damage && y->damage ? -1 : strcmp(x->repository, y->repository);
}

/* Returns how many of the first backups are one and the same, in several repositories. */
static size_t count_repos_with_same_backup(const struct found_backups *f)
{
	size_t n = 1;

	while (n < f->n && f->list[n].backup->time_ms == f->list[0].backup->time_ms &&
	       strcmp(f->list[n].backup->domain_uuid, f->list[0].backup->domain_uuid) == 0)
		n++;
	return n;
}

static void truncate_backup_list(struct found_backups *f, size_t n)
{
	while (f->n > n) {
		struct found_backup *b = &f->list[--f->n];

		gantry__backup__free_unpacked(b->backup, NULL);
		free(b->repository);
		free(b->damage);
	}
}

static int find_backups_in_all_repos(struct invocation *inv, const Gantry__ClusterModel *m, struct search *s)
{
	const char *only = invocation_option(inv, "repo");
	Gantry__CtlRepositoryRequest request = GANTRY__CTL_REPOSITORY_REQUEST__INIT;
	int rc = 0;

	request.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_LIST;
	if (s->found->uuid)
		request.domain = s->found->uuid;
	if (only) {
		request.repository = (char *)(s->repository = only);
		return repository_send_request(inv, &request, collect_matching_backups, s, NULL);
	}
	if (!m->n_repositories)
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				      "there is no repository for backups: add one with 'clusterctl repo create'");
	for (size_t i = 0; rc == 0 && i < m->n_repositories; i++) {
		request.repository = (char *)(s->repository = m->repositories[i]->name);
		rc = repository_send_request(inv, &request, collect_matching_backups, s, NULL);
	}
	return rc;
}

/* A name may contain '@', too: a time begins with a digit. */
static char *split_backup_name_and_time(const char *what, const char **ret_time)
{
	const char *at = strrchr(what, '@');
	bool has_time = at && ((at[1] >= '0' && at[1] <= '9') || strcmp(at + 1, LAST) == 0);

	*ret_time = has_time ? at + 1 : "";
	return has_time ? str_printf("%.*s", (int)(at - what), what) : str_dup(what);
}

/* Returns why the first backup may not be the one that the user means by "last", or NULL. That of another cluster is
 * only meant after the loss of that cluster, when the domain is not defined here. */
static const char *last_backup_ambiguity(const struct found_backups *f)
{
	const struct found_backup *first = &f->list[0];

	if (f->uuid && first->backup->foreign && *first->backup->cluster_uuid)
		return "only other clusters have made backups of this domain";
	for (const struct found_backup *b = first + 1; b < f->list + f->n; b++) {
		if (!*b->backup->cluster_uuid) {
			if (b->backup->time_ms > first->backup->time_ms)
				return "a backup that may be the last one cannot be read";
		} else if (b->backup->foreign && !backup_is_owned_by(b->backup, first->backup->cluster_uuid,
								     first->backup->cluster_restore_ms)) {
			if (first->backup->foreign)
				return "several other clusters have made backups under this name";
		} else if (strcmp(b->backup->domain_uuid, first->backup->domain_uuid) != 0) {
			return "several domains have had this name";
		}
	}
	return NULL;
}

/* Searches as if no domain had the name. Needs rights on more than one domain, and finds nothing without them. */
static void find_backups_of_any_namesake(struct invocation *inv, const Gantry__ClusterModel *m, struct search *s)
{
	struct err before = inv->err;

	if (find_backups_in_all_repos(inv, m, s) < 0)
		truncate_backup_list(s->found, 0);
	inv->err = before;
}

void backups_print_former_namesakes(struct invocation *inv, const char *name, const char *uuid)
{
	struct found_backups found = {0};
	struct err before = inv->err;
	Gantry__CtlModel *m = NULL;

	if (cmd_fetch_cluster_state_subset(
		    inv, &(struct model_needs){.kinds = NEEDS(DOMAIN), .domains = &name, .n_domains = 1, .brief = true},
		    &m) < 0) {
		inv->err = before;
		return;
	}
	find_backups_of_any_namesake(inv, m->model, &(struct search){.found = &found, .name = name, .time = ""});
	for (size_t i = 0; i < found.n; i++) {
		const char *other = found.list[i].backup->domain_uuid;
		bool known = strcmp(other, uuid) == 0;

		for (size_t k = 0; k < i && !known; k++)
			known = strcmp(other, found.list[k].backup->domain_uuid) == 0;
		if (!known)
			fprintf(stderr, "note: another domain was backed up as '%s': see 'clusterctl backup list %s'\n",
				name, other);
	}
	found_backups_free(&found);
	gantry__ctl_model__free_unpacked(m, NULL);
}

int backups_find_by_name_and_time(struct invocation *inv, const char *what, struct found_backups *ret)
{
	struct search s = {.found = ret};
	_cleanup_free_ char *name = split_backup_name_and_time(what, &s.time);
	const char *const names[] = {name};
	Gantry__CtlModel *m = NULL;
	const Gantry__Domain *d;
	int rc = cmd_fetch_cluster_state_subset(
		inv, &(struct model_needs){.kinds = NEEDS(DOMAIN), .domains = names, .n_domains = 1, .brief = true},
		&m);

	*ret = (struct found_backups){0};
	if (rc < 0)
		return rc;
	s.name = name;
	d = view_find_domain(m, name);
	ret->uuid = d ? str_dup(d->spec->uuid) : NULL;
	rc = find_backups_in_all_repos(inv, m->model, &s);
	/* Only a complete time can mean the backup of a domain that had the name before. */
	if (rc == 0 && d && !ret->n && strchr(s.time, 'Z')) {
		free(TAKE_PTR(ret->uuid));
		find_backups_of_any_namesake(inv, m->model, &s);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	bool by_time = *s.time && strcmp(s.time, LAST) != 0;
	if (rc == 0 && !ret->n)
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				    by_time ? "no backup '%.100s'; see 'clusterctl backup list %.60s'"
					    : "no backup '%.100s'; see 'clusterctl backup list'",
				    what, name);
	if (rc < 0)
		return rc;
	qsort(ret->list, ret->n, sizeof(*ret->list), compare_backups_newest_first);
	if (strcmp(s.time, LAST) != 0)
		return 0;
	if (last_backup_ambiguity(ret))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "'%.100s': %s: name the backup by its time, as in 'clusterctl backup list %.60s'",
				      what, last_backup_ambiguity(ret), name);
	truncate_backup_list(ret, count_repos_with_same_backup(ret));
	return 0;
}

int backup_check_unambiguous(struct invocation *inv, const char *what, const struct found_backups *found)
{
	if (found->n > 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "'%.100s' names %zu backups: add the time, as in 'clusterctl backup list %.60s', "
				      "or --repo",
				      what, found->n, found->list[0].backup->domain_name);
	return 0;
}

int backup_find_one(struct invocation *inv, const char *what, struct found_backups *ret)
{
	int rc = backups_find_by_name_and_time(inv, what, ret);

	if (rc == 0 && count_repos_with_same_backup(ret) == ret->n)
		truncate_backup_list(ret, 1);
	return rc == 0 ? backup_check_unambiguous(inv, what, ret) : rc;
}

void found_backups_free(struct found_backups *f)
{
	truncate_backup_list(f, 0);
	free(f->list);
	free(f->uuid);
	*f = (struct found_backups){0};
}

void backup_set_id_in_repo_request(const struct found_backups *f, const struct found_backup *b,
				   Gantry__CtlRepositoryRequest *request)
{
	request->repository = b->repository;
	if (f->uuid)
		request->domain = f->uuid;
	else
		request->uuid = b->backup->domain_uuid;
	request->time_ms = b->backup->time_ms;
}
