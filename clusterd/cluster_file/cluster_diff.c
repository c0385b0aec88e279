#include "clusterd/cluster_file/cluster_diff.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/cluster_file/cluster_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/cluster/repository_kind.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

#define FILE_NAME_BYTES 256 /* leaves room for the rest of an error */

struct secret_search {
	const Gantry__CtlClusterFile *request;
	struct cluster_diff *diff;
	size_t references, bytes;
	bool kept; /* one is not from the request */
};

static char *format_position(const struct cluster_diff *diff, struct cluster_plan_place at)
{
	return str_printf("%s:%zu:%zu", diff->file, at.line, at.column);
}

/* A missing secret gets a placeholder, so that one pass finds the others, too. */
static int find_secret(void *data, const char *what, const char *how, struct cluster_plan_place at, char **ret,
		       struct err *err)
{
	struct secret_search *search = data;
	_cleanup_free_ char *position = format_position(search->diff, at);
	Gantry__ClusterFileSecret *s;

	if (++search->references > LIMIT_CLUSTER_FILE_SECRETS || search->bytes > LIMIT_CLUSTER_FILE_BYTES)
		return err_set(err, E2BIG, "the file's passwords are too many or too long: apply it in parts");
	for (size_t i = 0; i < search->request->n_secrets; i++) {
		s = search->request->secrets[i];
		if (strcmp(s->source, how) != 0 || (*s->name && strcmp(s->name, what) != 0) ||
		    (*s->position && strcmp(s->position, position) != 0))
			continue;
		search->bytes += strlen(s->value);
		*ret = str_dup(s->value);
		return 0;
	}
	s = PB_NEW(Gantry__ClusterFileSecret, gantry__cluster_file_secret__init);
	pb_set_string(&s->source, how);
	pb_set_string(&s->name, what);
	pb_set_string(&s->position, position);
	PB_APPEND(search->diff->shown, missing_secrets, s);
	search->bytes += strlen(what);
	*ret = str_printf("%0*d", 2 * REPOSITORY_KEY_BYTES, 0);
	return 0;
}

/* The file has no keys for the secrets of pools, so pools are compared without them. */
static int plan_changes(const Gantry__CtlClusterFile *request, const Gantry__ClusterModel *now,
			struct cluster_diff *diff, struct err *err)
{
	struct secret_search search = {.request = request, .diff = diff};
	const struct cluster_file file = {diff->file, request->text, strlen(request->text), find_secret, &search};
	Gantry__ClusterModel view = *now, pools = GANTRY__CLUSTER_MODEL__INIT, *redacted;
	int rc;

	if (file.len > LIMIT_CLUSTER_FILE_BYTES || request->n_secrets > LIMIT_CLUSTER_FILE_SECRETS)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s: a file has at most %u bytes and %d passwords: apply it in parts", diff->file,
				      LIMIT_CLUSTER_FILE_BYTES, LIMIT_CLUSTER_FILE_SECRETS);
	pools.pools = now->pools;
	pools.n_pools = now->n_pools;
	redacted = pb_clone(&pools);
	secrets_redact(redacted);
	view.pools = redacted->pools;
	rc = cluster_file_plan_changes(&file, &view, &diff->plan, err);
	gantry__cluster_model__free_unpacked(redacted, NULL);
	if (!diff->shown->n_missing_secrets)
		return rc;
	cluster_plan_free_changeset(&diff->plan);
	cluster_plan_init_changeset(&diff->plan, now->revision);
	return 0;
}

/* The revision alone is not enough for the digest: it stays when a domain is created. */
static void describe_plan(const struct cluster_plan *plan, const char *text, Gantry__ClusterFileDiff *shown)
{
	char digest[CREDENTIAL_HEX + 1];
	struct buf all = {0};

	shown->revision = plan->command->revision;
	shown->revision_line = (uint32_t)plan->revision_line;
	buf_printf(&all, "%" PRIu64 " %zu\n%s", shown->revision, strlen(text), text);
	for (size_t i = 0; i < plan->n_lines; i++) {
		Gantry__ClusterFileChange *c = PB_NEW(Gantry__ClusterFileChange, gantry__cluster_file_change__init);

		pb_set_string(&c->change, cluster_plan_action_to_string(plan->lines[i].action));
		pb_set_string(&c->what, plan->lines[i].what);
		pb_set_string(&c->from, plan->lines[i].from);
		pb_set_string(&c->to, plan->lines[i].to);
		PB_APPEND(shown, changes, c);
		buf_printf(&all, "%s\n%s\n%s\n%s\n", c->change, c->what, c->from, c->to);
	}
	credential_hash(buf_str(&all), digest);
	pb_set_string(&shown->digest, digest);
	buf_free(&all);
}

int cluster_diff_new(const Gantry__CtlClusterFile *request, const Gantry__ClusterModel *now, struct cluster_diff **ret,
		     struct err *err)
{
	struct cluster_diff *diff = mem_alloc(sizeof(*diff));
	int rc;

	diff->file = str_dup(*request->file && strlen(request->file) <= FILE_NAME_BYTES ? request->file : "text");
	diff->shown = PB_NEW(Gantry__ClusterFileDiff, gantry__cluster_file_diff__init);
	rc = plan_changes(request, now, diff, err);
	if (rc < 0) {
		cluster_diff_free(diff);
		return rc;
	}
	describe_plan(&diff->plan, request->text, diff->shown);
	*ret = diff;
	return 0;
}

void cluster_diff_free(struct cluster_diff *diff)
{
	if (!diff)
		return;
	cluster_plan_free_changeset(&diff->plan);
	gantry__cluster_file_diff__free_unpacked(diff->shown, NULL);
	free(diff->file);
	free(diff);
}

int cluster_diff_check_applicable(const struct cluster_diff *diff, const Gantry__CtlClusterFile *request,
				  struct err *err)
{
	const Gantry__ClusterFileSecret *missing =
		diff->shown->n_missing_secrets ? diff->shown->missing_secrets[0] : NULL;
	size_t removals = cluster_plan_count_diff_lines(&diff->plan, PLAN_REMOVE);

	if (missing)
		return err_set_status(
			err, EINVAL, STATUS(BAD_DATA),
			"%s: %s: the cluster reads no files and asks no questions: send the value of '%s' in 'secrets'",
			missing->position, missing->name, missing->source);
	/* A client that has lost the answer repeats its request. */
	if (diff->plan.n_lines == 0)
		return 0;
	if (*request->digest && strcmp(request->digest, diff->shown->digest) != 0)
		return err_set_status(
			err, EINVAL, STATUS(CONSTRAINT),
			"nothing was changed: the cluster or the file has changed since they were compared; "
			"look at what is different now, and try again");
	if (*diff->plan.late.text)
		return err_set_status(err, EINVAL, STATUS(CONSTRAINT), "%s", diff->plan.late.text);
	if (removals > 0 && !request->allow_removal)
		return err_set_status(
			err, EPERM, STATUS(NEEDS_FORCE),
			"nothing was changed: this would remove %zu of these; confirm with --yes (API: allow_removal)",
			removals);
	return 0;
}

/* The key of a repository, the only secret that is not a text, is sent to no server. */
static void note_kept_secret(const struct secret *s, void *data)
{
	struct secret_search *search = data;
	bool kept = s->field->type == PROTOBUF_C_TYPE_STRING;

	for (size_t i = 0; kept && !search->kept && i < search->request->n_secrets; i++)
		kept = strcmp(search->request->secrets[i]->value, (const char *)s->value.data) != 0;
	search->kept |= kept;
}

int cluster_diff_check_no_kept_secret(const struct cluster_diff *diff, const Gantry__CtlClusterFile *request,
				      struct err *err)
{
	struct secret_search search = {.request = request};

	for (size_t i = 0; i < diff->plan.command->n_changes; i++) {
		secrets_for_each(diff->plan.command->changes[i], note_kept_secret, &search);
		if (search.kept)
			return cluster_diff_locate_error(
				diff, i + 1, STATUS(PERMISSION),
				"changing this while its password is kept needs the right 'access': "
				"give the password again, with ask or file:/PATH",
				err);
	}
	return 0;
}

int cluster_diff_locate_error(const struct cluster_diff *diff, size_t change, Gantry__Status status, const char *text,
			      struct err *err)
{
	_cleanup_free_ char *position = change > 0 && change <= diff->plan.command->n_changes
						? format_position(diff, diff->plan.places[change - 1])
						: NULL;

	return err_set_status(err, EINVAL, status, "%s%s%s", position ?: "", position ? ": " : "", text);
}
