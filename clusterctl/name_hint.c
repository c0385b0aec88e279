#include "clusterctl/name_hint.h"

#include <inttypes.h>
#include <stddef.h>
#include <string.h>

#include "lib/view/similar_name.h"
#include "lib/view/task_view.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* The names of all objects of one kind, separated by newlines. */
static void add_name_suggestion_candidate(struct buf *names, const char *name)
{
	buf_printf(names, "%s\n", name);
}

static const Gantry__Domain *find_domain_by_name_or_id(const Gantry__ClusterModel *m, const char *name)
{
	char id[16];

	for (size_t i = 0; name && i < m->n_domains; i++) {
		snprintf(id, sizeof(id), "%u", m->domains[i]->id);
		if (strcmp(m->domains[i]->spec->name, name) == 0 || strcmp(m->domains[i]->spec->uuid, name) == 0 ||
		    strcmp(id, name) == 0)
			return m->domains[i];
	}
	return NULL;
}

static void add_volume_name_candidates(struct buf *names, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; i < m->n_volumes; i++)
		buf_printf(names, "%s/%s\n", m->volumes[i]->pool, m->volumes[i]->name);
}

/* The names of a domain's disks and snapshots. */
static void add_disk_and_snapshot_names(struct buf *names, const Gantry__ClusterModel *m, enum arg_kind kind,
					const Gantry__Domain *of)
{
	for (size_t i = 0; kind == ARG_DISK && i < of->spec->n_disks; i++)
		add_name_suggestion_candidate(names, of->spec->disks[i]->vdev);
	for (size_t i = 0; kind == ARG_SNAPSHOT && i < m->n_snapshots; i++)
		if (strcmp(m->snapshots[i]->domain_uuid, of->spec->uuid) == 0)
			add_name_suggestion_candidate(names, m->snapshots[i]->name);
}

/* of: the domain that the command is about, or NULL */
static void collect_object_names(const Gantry__ClusterModel *m, enum arg_kind kind, const Gantry__Domain *of,
				 struct buf *names)
{
	for (size_t i = 0; (kind == ARG_DOMAIN || kind == ARG_IMAGE) && i < m->n_domains; i++)
		add_name_suggestion_candidate(names, m->domains[i]->spec->name);
	for (size_t i = 0; kind == ARG_IMAGE && i < m->n_images; i++)
		add_name_suggestion_candidate(names, m->images[i]->place);
	for (size_t i = 0; kind == ARG_HOST && i < m->n_hosts; i++)
		add_name_suggestion_candidate(names, m->hosts[i]->name);
	for (size_t i = 0; kind == ARG_POOL && i < m->n_pools; i++)
		add_name_suggestion_candidate(names, m->pools[i]->name);
	for (size_t i = 0; kind == ARG_TASK && i < m->n_tasks; i++)
		buf_printf(names, "%" PRIu64 "\n", m->tasks[i]->id);
	if (kind == ARG_VOLUME)
		add_volume_name_candidates(names, m);
	if (of)
		add_disk_and_snapshot_names(names, m, kind, of);
}

static bool cluster_object_exists(const Gantry__ClusterModel *m, enum arg_kind kind, const Gantry__Domain *of,
				  const char *name)
{
	struct buf names = {0};

	if (kind == ARG_DOMAIN)
		return find_domain_by_name_or_id(m, name) != NULL;
	collect_object_names(m, kind, of, &names);
	bool exists = similar_name_is_listed(name, &names);
	buf_free(&names);
	return exists;
}

/* Explains that the name belongs to an object of another kind. */
static char *hint_name_is_other_object_type(const struct invocation *inv, const Gantry__ClusterModel *m,
					    enum arg_kind kind, const char *name)
{
	static const struct {
		enum arg_kind kind;
		const char *name;
	} kinds[] = {{ARG_HOST, "a host"}, {ARG_POOL, "a pool"}, {ARG_VOLUME, "a volume"}, {ARG_DOMAIN, "a domain"}};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].kind != kind && cluster_object_exists(m, kinds[i].kind, NULL, name))
			return str_printf("'%s' is %s; usage: clusterctl %s %s", name, kinds[i].name,
					  inv->command->name, inv->command->arguments);
	return NULL;
}

static char *hint_running_tasks(const Gantry__ClusterModel *m)
{
	struct buf text = {0};

	for (size_t i = 0; i < m->n_tasks; i++)
		if (m->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			buf_printf(&text, "%s%" PRIu64 " (%s)", text.len ? ", " : "running now: ", m->tasks[i]->id,
				   task_target_object_name(m->tasks[i]));
	char *hint = text.len ? str_dup(buf_str(&text)) : NULL;
	buf_free(&text);
	return hint;
}

static char *hint_for_unknown_name(const struct invocation *inv, const Gantry__ClusterModel *m, enum arg_kind kind,
				   const char *name)
{
	const Gantry__Domain *of = inv->n_args > 0 && inv->command->kinds[0] == ARG_DOMAIN
					   ? find_domain_by_name_or_id(m, inv->args[0])
					   : NULL;
	struct buf names = {0};
	char *hint = NULL;

	if (cluster_object_exists(m, kind, of, name))
		return NULL;
	if (inv->command->names && strchr(name, '*'))
		return str_dup("'*' is no wildcard here: give several names, or a range such as web[1-10]");
	collect_object_names(m, kind, of, &names);
	hint = hint_name_is_other_object_type(inv, m, kind, name);
	/* Similar numbers do not indicate an error in typing. */
	if (!hint)
		hint = kind == ARG_TASK ? hint_running_tasks(m) : similar_name_suggest(name, &names);
	buf_free(&names);
	return hint;
}

/* Returns the part of an argument that is a name: without the pool of a volume, and without a disk's options. */
static char *object_name_from_argument(enum arg_kind kind, const char *text)
{
	size_t len = kind == ARG_POOL && text[0] != '/' ? strcspn(text, "/")
		     : kind == ARG_VOLUME		? strcspn(text, ",")
							: strlen(text);

	return str_printf("%.*s", (int)len, text);
}

static enum arg_kind object_type_of_cli_argument(const struct invocation *inv, size_t i)
{
	enum arg_kind kind = invocation_arg_kind(inv, i);

	return kind == ARG_TEMPLATE || kind == ARG_BACKUP || kind == ARG_OBJECTIVE ? ARG_DOMAIN : kind;
}

char *name_hint_for_unknown_object(const struct invocation *inv, const Gantry__ClusterModel *m)
{
	char *hint = NULL;

	for (size_t i = 0; !hint && i < inv->n_args; i++) {
		_cleanup_free_ char *name =
			object_name_from_argument(object_type_of_cli_argument(inv, i), inv->args[i]);
		if (object_type_of_cli_argument(inv, i) >= ARG_DOMAIN &&
		    object_type_of_cli_argument(inv, i) <= ARG_TASK)
			hint = hint_for_unknown_name(inv, m, object_type_of_cli_argument(inv, i), name);
		else if (object_type_of_cli_argument(inv, i) == ARG_DISK ||
			 object_type_of_cli_argument(inv, i) == ARG_SNAPSHOT)
			hint = hint_for_unknown_name(inv, m, object_type_of_cli_argument(inv, i), name);
	}
	for (size_t k = 0; !hint && k < COMMAND_OPTIONS_MAX && inv->command->options[k].name; k++)
		if (inv->values[k] && inv->command->options[k].kind == ARG_HOST)
			hint = hint_for_unknown_name(inv, m, ARG_HOST, inv->values[k]);
	return hint;
}
