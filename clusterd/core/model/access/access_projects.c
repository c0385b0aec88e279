#include "clusterd/core/model/access/access_projects.h"

#include <errno.h>
#include <stdio.h>

#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"

struct project_choice {
	const struct model *m;
	const Gantry__User *user;
	enum right right;
	uint32_t id; /* of the first candidate; 0: none */
	bool ambiguous;
};

/* Other projects do not count, so that their objects look like missing ones. */
static void consider_project(struct project_choice *c, uint32_t id)
{
	if (!id || (c->user &&
		    !access__rights_on_object(c->m, c->user, 1u << c->right, &(struct access_part){.project_id = id})))
		return;
	c->ambiguous |= c->id && c->id != id;
	c->id = c->id ?: id;
}

static void consider_domain(struct project_choice *c, const Gantry__Domain *d)
{
	consider_project(c, d ? d->project_id : 0);
}

static void consider_volume(struct project_choice *c, const char *pool, const char *name)
{
	const Gantry__Volume *v = model_volume(c->m, pool, name);

	consider_project(c, v ? v->project_id : 0);
}

static void consider_sources(struct project_choice *c, const struct access_object *on)
{
	consider_domain(c, model_domain(c->m, on->source));
	for (size_t i = 0; i < on->n_volumes; i++) {
		const Gantry__Volume *v = on->volumes[i];

		consider_volume(c, *v->copy_from ? v->copy_from : v->pool, v->copy_of);
		if (v->backup)
			consider_domain(c, model_domain_of_backups(c->m, v->backup->domain_uuid));
	}
	for (size_t i = 0; i < on->n_specs; i++)
		for (size_t k = 0; k < on->specs[i]->n_disks; k++)
			consider_volume(c, on->specs[i]->disks[k]->pool, on->specs[i]->disks[k]->volume);
}

static int choose_project(struct project_choice *c, const struct access_object *on, struct err *err)
{
	consider_sources(c, on);
	if (c->id || !c->user || access_check(c->m, c->user, c->right, on, &(struct err){0}) == 0)
		return 0;
	for (size_t i = 0; i < c->user->n_grants; i++)
		consider_project(c, c->user->grants[i]->project_id);
	if (!c->ambiguous)
		return 0;
	return err_set_status(err, EINVAL, STATUS(USAGE),
			      "you have several projects: choose one with --project (in the API: ?project=)");
}

static void choose_repository(const Gantry__Project *p, Gantry__CmdBackupCreate *c)
{
	if (p && p->n_repositories == 1 && !*c->repository)
		pb_set_string(&c->repository, p->repositories[0]);
}

static bool is_volume_name_foreign(const struct model *m, const Gantry__Volume *v, uint32_t project_id)
{
	const Gantry__Volume *same = model_volume(m, v->pool, v->name);

	return same ? same->project_id != project_id : model__find_foreign_volume_user(m, v, project_id, "") != NULL;
}

/* Appends the first number that makes the name free. */
static void rename_restored_volume(const struct model *m, uint32_t project_id, const Gantry__DomainSpec *spec,
				   Gantry__Volume *v)
{
	Gantry__Disk *disk = (Gantry__Disk *)derived_disk_of_volume(spec, v);
	char name[LIMIT_NAME_CHARS + 1];
	unsigned n = 2;

	if (!disk)
		return;
	do {
		snprintf(name, sizeof(name), "%.*s-%u", LIMIT_NAME_CHARS - (int)strlen("-4294967295"), disk->volume,
			 n++);
		pb_set_string(&v->name, name);
	} while (model_volume(m, v->pool, name) || is_volume_name_foreign(m, v, project_id) ||
		 derived_disk_of_volume(spec, v));
	pb_set_string(&disk->volume, name);
}

/* A client makes a restore from the backup alone. What others have done since must not prevent it: the user can
 * neither see that, nor change the request. */
static void adapt_restore(const struct model *m, const Gantry__User *user, uint32_t project_id,
			  Gantry__CmdBackupRestore *c)
{
	const Gantry__BackupPart *part = c->n_volumes ? c->volumes[0]->backup : NULL;
	const Gantry__Domain *original = part ? model_domain_of_backups(m, part->domain_uuid) : NULL;

	if (!original || original->project_id != project_id || !c->spec || c->n_volumes > LIMIT_DOMAIN_DISKS ||
	    c->spec->n_disks > LIMIT_DOMAIN_DISKS)
		return;
	for (size_t i = 0; i < c->n_volumes; i++)
		if (is_volume_name_foreign(m, c->volumes[i], project_id))
			rename_restored_volume(m, project_id, c->spec, c->volumes[i]);
	if (!c->in_place && !access__rights_on_object(m, user, 1u << RIGHT_LIMITS, &(struct access_part){0}))
		access__keep_limits_in_restore(original, c);
}

int access_resolve_project(const struct model *m, const Gantry__User *user, Gantry__CtlMessage *query, struct err *err)
{
	Gantry__Command *command =
		query->body_case == GANTRY__CTL_MESSAGE__BODY_PROPOSE ? query->propose->command : NULL;
	const Gantry__Project *named = *query->project ? project_by_name(m->state, query->project) : NULL;
	uint32_t *id = command ? &command->project_id : NULL;
	struct project_choice choice = {.m = m, .user = user};
	struct access_object on = {0};
	int rc = 0;

	if (*query->project && (!named || !access_user_sees_object(m, user, named)))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no project '%.60s'; see 'clusterctl project list'",
				      query->project);
	if (query->body_case == GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN)
		id = &query->upload_begin->project_id;
	/* Otherwise it would be a role on the whole cluster. */
	if (named && command && command->body_case == GANTRY__COMMAND__BODY_GRANT_SET && !*command->grant_set->project)
		pb_set_string(&command->grant_set->project, named->name);
	if (id)
		*id = 0;
	if (!id || !m->state->n_projects)
		return 0;
	choice.right = command ? access_right_for_command(command, &on) : access_right_for_query(query, &on);
	if (!on.creates)
		choice.id = model_project_of_request(m, &on);
	else if (named)
		choice.id = named->id;
	else
		rc = choose_project(&choice, &on, err);
	*id = choice.id;
	if (command && command->body_case == GANTRY__COMMAND__BODY_BACKUP_CREATE)
		choose_repository(project_by_id(m->state, *id), command->backup_create);
	if (command && command->body_case == GANTRY__COMMAND__BODY_BACKUP_RESTORE && user && *id)
		adapt_restore(m, user, *id, command->backup_restore);
	return rc;
}

uint32_t access_charged_project(const struct model *m, const Gantry__User *user, enum right right, uint32_t project_id)
{
	if (!user || access__rights_on_object(m, user, 1u << right, &(struct access_part){0}))
		return 0;
	for (size_t i = 0; !project_id && i < user->n_grants; i++)
		project_id = user->grants[i]->project_id;
	return project_id;
}

uint32_t access_charged_project_of_migration(const struct model *m, const Gantry__Task *task)
{
	const Gantry__User *user;

	if (!task->project_id || !task->by || !*task->by->token)
		return 0;
	user = access_find_user(m, task->by->user);
	return user ? access_charged_project(m, user, RIGHT_MIGRATE, task->project_id) : task->project_id;
}

static void redact_reason(const struct model *m, const Gantry__User *user, const char *field, char **text)
{
	static const char *const reasons[] = {"reason", "text", "message", "evicted", "args", "notes"};

	if (strchr(*text, '\'') && pb_strings_contain((char *const *)reasons, ARRAY_SIZE(reasons), field)) {
		_cleanup_free_ char *whole = *text;

		*text = access_redact_domain_names(m, user, whole, &(struct buf){0});
	}
}

void access_redact_reasons(const struct model *m, const Gantry__User *user, ProtobufCMessage *message)
{
	/* A specification has only what users have written. */
	if (message->descriptor == &gantry__domain_spec__descriptor)
		return;
	for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &message->descriptor->fields[i];
		char *at = (char *)message + f->offset, *quantifier = (char *)message + f->quantifier_offset;
		bool repeated = f->label == PROTOBUF_C_LABEL_REPEATED;
		void *items = repeated ? *(void **)at : at;

		if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) && *(uint32_t *)quantifier != f->id)
			continue;
		for (size_t k = 0; k < (repeated ? *(size_t *)quantifier : 1); k++) {
			if (f->type == PROTOBUF_C_TYPE_STRING)
				redact_reason(m, user, f->name, (char **)items + k);
			else if (f->type == PROTOBUF_C_TYPE_MESSAGE && ((ProtobufCMessage **)items)[k])
				access_redact_reasons(m, user, ((ProtobufCMessage **)items)[k]);
		}
	}
}
