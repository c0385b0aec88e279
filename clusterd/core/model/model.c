#include "clusterd/core/model/model.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/bitset.h"
#include "clusterd/core/model/projects/projects.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/hash_table.h"
#include "lib/base/uuid.h"
#include "lib/cluster/host/node_ids.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/condition.h"

uint32_t model_feature_level(const struct model *m)
{
	return m->state->format;
}

uint32_t model_max_feature_level(const struct model *m)
{
	return m->max_level ? m->max_level : feature_level_newest_supported();
}

void model_init(struct model *m)
{
	*m = (struct model){.state = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init),
			    .use = model__resource_accounting_new(),
			    .index = model__index_new()};
	m->state->format = LEVEL_OLDEST;
	m->state->next_task_id = 1;
	m->state->next_event_id = 1;
	m->state->next_domain_id = 1;
}

void model_free(struct model *m)
{
	model__request_cache_free(m);
	free(m->use);
	m->use = NULL;
	model__index_free(m->index);
	m->index = NULL;
	if (m->state)
		gantry__cluster_model__free_unpacked(m->state, NULL);
	m->state = NULL;
}

void model_serialize(const struct model *m, struct buf *out)
{
	pb_pack(m->state, out);
}

/* ---- look-ups ------------------------------------------------------------ */

Gantry__Host *model_host(const struct model *m, const char *name)
{
	size_t at = model_host_array_index(m, name);

	return at < m->state->n_hosts ? m->state->hosts[at] : NULL;
}

Gantry__Domain *model_domain(const struct model *m, const char *key)
{
	Gantry__Domain *d = model_str_empty(key) || uuid_is_valid(key) ? NULL : model__domain_by_name(m, key);
	char *end = NULL;
	unsigned long id;
	size_t at;

	if (!d && !model_str_empty(key))
		d = model_domain_by_uuid(m, key);
	if (d || model_str_empty(key) || !isdigit((unsigned char)*key))
		return d;
	id = strtoul(key, &end, 10);
	at = *end || id > UINT32_MAX ? m->state->n_domains : model_domain_array_index(m, (uint32_t)id);
	return at < m->state->n_domains ? m->state->domains[at] : NULL;
}

Gantry__Pool *model_pool(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_pools; i++)
		if (model_str_equal(m->state->pools[i]->name, name))
			return m->state->pools[i];
	return NULL;
}

static int compare_volumes(const Gantry__Volume *v, const char *pool, const char *name)
{
	return strcmp(v->pool, pool) ?: strcmp(v->name, name);
}

size_t model__volume_lower_bound(const struct model *m, const char *pool, const char *name)
{
	size_t low = 0, high = m->state->n_volumes;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (compare_volumes(m->state->volumes[mid], pool, name) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

static void mark_volume_dirty(const struct model *m, size_t at);

Gantry__Volume *model_volume(const struct model *m, const char *pool, const char *name)
{
	size_t at = model__volume_lower_bound(m, pool, name);

	if (at == m->state->n_volumes || compare_volumes(m->state->volumes[at], pool, name) != 0)
		return NULL;
	mark_volume_dirty(m, at);
	return m->state->volumes[at];
}

bool model_is_voter(const Gantry__ClusterModel *s, uint32_t node_id)
{
	return node_ids_contain(s->voters, s->n_voters, node_id);
}

bool model_is_only_voter(const Gantry__ClusterModel *s, uint32_t node_id)
{
	return s->n_voters == 1 && model_is_voter(s, node_id);
}

bool model_can_commit_fence_result(const Gantry__ClusterModel *s, size_t remaining_voters)
{
	return s->n_voters == 2 ? remaining_voters > 0 : 2 * remaining_voters > s->n_voters;
}

bool model__name_ok(const char *name)
{
	size_t len = strlen(name);

	if (!len || len > LIMIT_NAME_CHARS || *name == '.' || *name == '-')
		return false;
	for (size_t i = 0; i < len; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("._-+:@", name[i]))
			return false;
	return true;
}

bool model__space_separated_list_has(const char *list, const char *token)
{
	size_t len = strlen(token);

	for (const char *at = list; len && (at = strstr(at, token)); at += len)
		if ((at == list || at[-1] == ' ') && (at[len] == ' ' || !at[len]))
			return true;
	return false;
}

int model__refuse_id_like_domain_name(struct model_apply *a, const char *name)
{
	if (name[strspn(name, "0123456789")] && !uuid_is_valid(name))
		return 0;
	return model__refuse(a, STATUS(BAD_DATA),
			     "'%s' cannot be the name of a domain: it would be taken for the %s of one; add a letter",
			     name, uuid_is_valid(name) ? "uuid" : "ID");
}

void model__condition_set(struct model_apply *a, const char *name, Gantry__Condition ***list, size_t *n,
			  Gantry__ConditionType type, const char *message)
{
	const struct condition_kind *kind = condition_kind_of(type);
	size_t at = 0;

	while (at < *n && (*list)[at]->type != type)
		at++;
	if (at == *n && *message) {
		Gantry__Condition *c = PB_NEW(Gantry__Condition, gantry__condition__init);

		c->type = type;
		c->since_ms = a->cmd->time_ms;
		pb_array_insert(list, n, at, c);
		model__log_event(a, kind->severity, kind->object, name, kind->name, "%s %s: %s", kind->object, name,
				 message);
	}
	if (*message) {
		pb_set_string(&(*list)[at]->message, message);
	} else if (at < *n) {
		gantry__condition__free_unpacked((*list)[at], NULL);
		pb_array_remove(list, n, at);
		model__log_event(a, INFO, kind->object, name, "condition-resolved", "%s %s: the problem %s is resolved",
				 kind->object, name, kind->name);
	}
}

const char *model_host_state_string(Gantry__HostState state)
{
	switch (state) {
	case HOST(ONLINE):
		return "online";
	case HOST(LOST):
		return "lost";
	case HOST(FENCING):
		return "lost, being fenced";
	case HOST(DEAD):
		return "dead";
	case HOST(JOINING):
		return "not seen yet";
	default:
		return "in an unknown state";
	}
}

const char *model__domain_state_string(Gantry__DomainState state)
{
	switch (state) {
	case DOM(STOPPED):
		return "stopped";
	case DOM(STARTING):
		return "starting";
	case DOM(RUNNING):
		return "running";
	case DOM(PAUSED):
		return "paused";
	case DOM(STOPPING):
		return "stopping";
	case DOM(CRASHED):
		return "crashed";
	case DOM(FAILED):
		return "failed";
	case DOM(WAITING):
		return "waiting for a host";
	default:
		return "in an unknown state";
	}
}

/* ---- refusals and events -------------------------------------------------- */

int model__refuse(struct model_apply *a, Gantry__Status status, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	err_text_fix_empty_reason(text, sizeof(text));
	a->result->status = status;
	pb_set_string(&a->result->text, text);
	return (int)status;
}

Gantry__CommandResult *model__begin_nested_result(struct model_apply *a)
{
	Gantry__CommandResult *outer = a->result;

	a->result = PB_NEW(Gantry__CommandResult, gantry__command_result__init);
	return outer;
}

char *model__end_nested_result(struct model_apply *a, Gantry__CommandResult *outer, int status)
{
	char *refusal = status ? str_dup(a->result->text) : NULL;

	gantry__command_result__free_unpacked(a->result, NULL);
	a->result = outer;
	return refusal;
}

/* ---- applying ------------------------------------------------------------- */

int model__event_record(struct model_apply *a, const Gantry__CmdEventRecord *c)
{
	if (model_str_empty(c->kind) || strlen(c->kind) > LIMIT_NAME_CHARS || strlen(c->subject) > LIMIT_NAME_CHARS)
		return model__refuse(a, STATUS(BAD_DATA), "a note needs a kind and a subject of at most %d characters",
				     LIMIT_NAME_CHARS);
	if (!protobuf_c_enum_descriptor_get_value(&gantry__event_severity__descriptor, c->severity))
		return model__refuse(a, STATUS(BAD_DATA), "a note of an unknown severity (%d)", c->severity);
	model__log_event(a, c->severity, c->subject, "", c->kind, "%s", c->text);
	return 0;
}

Gantry__Task *model_domain_task(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Task *task = d->task_id ? model_task(m, d->task_id) : NULL;

	return task && task->state == TASK(RUNNING) ? task : NULL;
}

Gantry__Task *model_selftest_task(const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_RUNNING)
		if (m->state->tasks[i]->selftest && m->state->tasks[i]->state == TASK(RUNNING))
			return m->state->tasks[i];
	return NULL;
}

Gantry__Task *model_domain_migration(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Task *task = d->memory_task_id ? model_task(m, d->memory_task_id) : model_domain_task(m, d);

	return task && task->kind == KIND(MIGRATE) ? task : NULL;
}

const char *model_migration_reserved_host(const Gantry__Task *task)
{
	if (!task->committed)
		return task->destination;
	return task->post_copy ? task->source : "";
}

bool model__migration_is_queued(const Gantry__Task *task)
{
	return task->kind == KIND(MIGRATE) && task->state == TASK(RUNNING) && task->stage == STAGE(NONE);
}

bool model_domain_needs_placement(const Gantry__Domain *d)
{
	return d->goal != GOAL(STOPPED) && (d->state == DOM(WAITING) || d->state == DOM(FAILED));
}

const char *model_host_mode_string(const Gantry__Host *h)
{
	switch (h->mode) {
	case MODE(DRAINING):
		return "being drained";
	case MODE(MAINTENANCE):
		return "in maintenance";
	case MODE(ASLEEP):
		return h->waking ? "being woken" : "asleep";
	default:
		return "cordoned";
	}
}

/* ---- Indexes domains by uuid and name and hosts by name, and keeps sets of domains, volumes and tasks that must be
 * examined repeatedly. It is not part of the state: each host builds its own, and without it all objects are searched.
 * Look-ups are verified against the state; model_check_state.c checks that they find everything. */

#define SPARE_DOMAINS 32

enum by { BY_UUID, BY_NAME, BY_HOST, BY_KINDS };

struct model_index {
	const Gantry__ClusterModel *s; /* the indexed state; NULL: must be rebuilt */
	size_t n_domains, n_hosts, n_volumes, n_tasks;
	size_t capacity; /* the index is rebuilt when there are more domains */
	struct hash_table positions[BY_KINDS];
	/* All members of a set are marked; other objects may be, until the set is read. */
	struct marks sets[MODEL_SETS];
	struct marks *on; /* the domains of each host; without words until somebody asks for those of any */
	/* For each domain a Bloom filter of its volumes' names, unless it is in MODEL_SET_NEW_TO_DISKS. */
	uint64_t *volumes_of;
	struct project_objects *projects; /* of those that somebody has asked for */
	size_t n_projects;
	uint64_t layout;
	bool untidy; /* a command has read sets that only commands read, and could not remove their marks */
	bool watch;  /* a command is being applied */
};

struct model_index *model__index_new(void)
{
	return mem_alloc(sizeof(struct model_index));
}

static void clear_project_index(struct model_index *x)
{
	for (size_t i = 0; i < x->n_projects; i++) {
		free(x->projects[i].domains);
		free(x->projects[i].volumes);
	}
	free(x->projects);
	x->projects = NULL;
	x->n_projects = 0;
}

static struct project_objects *find_indexed_project(const struct model_index *x, uint32_t project_id)
{
	for (size_t i = 0; i < x->n_projects; i++)
		if (x->projects[i].project_id == project_id)
			return &x->projects[i];
	return NULL;
}

static void clear_model_index(struct model_index *x)
{
	clear_project_index(x);
	for (size_t i = 0; i < BY_KINDS; i++)
		hash_table_free(&x->positions[i]);
	for (size_t i = 0; i < MODEL_SETS; i++)
		bitset_free(&x->sets[i]);
	for (size_t i = 0; i < x->n_hosts; i++)
		bitset_free(&x->on[i]);
	free(x->on);
	free(x->volumes_of);
	*x = (struct model_index){.watch = x->watch, .layout = x->layout + 1};
}

void model__index_free(struct model_index *x)
{
	if (x)
		clear_model_index(x);
	free(x);
}

void model__index_invalidate(const struct model *m)
{
	if (m->index)
		m->index->s = NULL;
}

static const char *model_index_key(const Gantry__ClusterModel *s, enum by by, size_t at)
{
	if (by == BY_HOST)
		return s->hosts[at]->name;
	return by == BY_UUID ? s->domains[at]->spec->uuid : s->domains[at]->spec->name;
}

static void model_index_add(struct model_index *x, enum by by, size_t at)
{
	hash_table_add(&x->positions[by], hash_string(model_index_key(x->s, by, at)))->position = at;
}

static bool is_subset_of_domains(enum model_set set)
{
	return set < MODEL_SET_VOLUMES;
}

static bool is_subset_of_volumes(enum model_set set)
{
	return set == MODEL_SET_VOLUMES || set == MODEL_SET_LINKED;
}

static size_t size_of_model_list(const Gantry__ClusterModel *s, enum model_set set)
{
	return is_subset_of_domains(set) ? s->n_domains : is_subset_of_volumes(set) ? s->n_volumes : s->n_tasks;
}

static void build_model_index(struct model_index *x, const Gantry__ClusterModel *s)
{
	clear_model_index(x);
	x->s = s;
	x->n_domains = s->n_domains;
	x->n_hosts = s->n_hosts;
	x->n_volumes = s->n_volumes;
	x->n_tasks = s->n_tasks;
	x->capacity = s->n_domains + s->n_domains / 2 + SPARE_DOMAINS;
	for (size_t i = 0; i < BY_KINDS; i++)
		hash_table_reserve(&x->positions[i], i == BY_HOST ? 2 * s->n_hosts : x->capacity);
	for (size_t i = 0; i < MODEL_SETS; i++)
		bitset_set_first_n(&x->sets[i], size_of_model_list(s, i));
	for (size_t i = 0; i < s->n_tasks; i++)
		if (s->tasks[i]->state != TASK(RUNNING))
			bitset_unset(&x->sets[MODEL_SET_RUNNING], i);
	x->on = mem_alloc(s->n_hosts * sizeof(*x->on));
	x->volumes_of = mem_alloc(x->capacity * sizeof(*x->volumes_of));
	for (size_t i = 0; i < s->n_domains; i++) {
		model_index_add(x, BY_UUID, i);
		model_index_add(x, BY_NAME, i);
	}
	for (size_t i = 0; i < s->n_hosts; i++)
		model_index_add(x, BY_HOST, i);
}

/* Returns NULL if this model has no index. */
static inline struct model_index *get_model_index(const struct model *m)
{
	struct model_index *x = m->index;

	if (x && (x->s != m->state || x->n_domains != m->state->n_domains || x->n_hosts != m->state->n_hosts ||
		  x->n_volumes != m->state->n_volumes || x->n_tasks != m->state->n_tasks))
		build_model_index(x, m->state);
	return x;
}

static void mark_domain_dirty(struct model_index *x, size_t at)
{
	for (enum model_set i = 0; is_subset_of_domains(i); i++)
		if (i != MODEL_SET_NEW_TO_GOALS || !MUTANT(change_not_reported))
			bitset_set(&x->sets[i], at);
}

struct project_objects model_project_objects(const struct model *m, uint32_t project_id)
{
	const Gantry__ClusterModel *s = m->state;
	struct model_index *x = get_model_index(m);
	struct project_objects own = {.project_id = project_id};

	if (!x)
		return (struct project_objects){project_id, s->domains, s->volumes, s->n_domains, s->n_volumes};
	if (find_indexed_project(x, project_id))
		return *find_indexed_project(x, project_id);
	for (size_t i = 0; i < s->n_domains; i++)
		if (s->domains[i]->project_id == project_id)
			PB_APPEND(&own, domains, s->domains[i]);
	for (size_t i = 0; i < s->n_volumes; i++)
		if (s->volumes[i]->project_id == project_id)
			PB_APPEND(&own, volumes, s->volumes[i]);
	x->projects = mem_realloc(x->projects, (x->n_projects + 1) * sizeof(own));
	return x->projects[x->n_projects++] = own;
}

void model__index_domain_added(const struct model *m)
{
	struct model_index *x = m->index;
	struct project_objects *project;

	if (!x || !x->s)
		return;
	if (x->n_domains + 1 != m->state->n_domains || m->state->n_domains > x->capacity) {
		x->s = NULL;
		return;
	}
	x->layout++;
	project = find_indexed_project(x, m->state->domains[x->n_domains]->project_id);
	if (project)
		PB_APPEND(project, domains, m->state->domains[x->n_domains]);
	model_index_add(x, BY_UUID, x->n_domains);
	model_index_add(x, BY_NAME, x->n_domains++);
	model__index_domain_changed(m, m->state->domains[x->n_domains - 1]);
}

/* Returns n if there is none. */
static size_t model_index_lookup(const struct model *m, enum by by, const char *key, size_t n)
{
	struct model_index *x = get_model_index(m);
	size_t i = 0;

	if (!x) {
		while (i < n && !model_str_equal(model_index_key(m->state, by, i), key))
			i++;
		return i;
	}
	HASH_TABLE_EACH_MATCH (e, &x->positions[by], hash_string(key))
		if (model_str_equal(model_index_key(x->s, by, e->position), key)) {
			if (x->watch && by != BY_HOST)
				mark_domain_dirty(x, e->position);
			return e->position;
		}
	return n;
}

size_t model_host_array_index(const struct model *m, const char *name)
{
	return model_index_lookup(m, BY_HOST, name, m->state->n_hosts);
}

Gantry__Domain *model_domain_by_uuid(const struct model *m, const char *uuid)
{
	size_t at = model_index_lookup(m, BY_UUID, uuid, m->state->n_domains);

	return at < m->state->n_domains ? m->state->domains[at] : NULL;
}

Gantry__Domain *model__domain_by_name(const struct model *m, const char *name)
{
	size_t at = model_index_lookup(m, BY_NAME, name, m->state->n_domains);

	return at < m->state->n_domains ? m->state->domains[at] : NULL;
}

bool model__is_domain_reference(const struct model *m, const char *text)
{
	return uuid_is_valid(text) ? !model_domain_by_uuid(m, text) : model__domain_by_name(m, text) != NULL;
}

typedef uint64_t id_fn(const Gantry__ClusterModel *s, size_t at);

static uint64_t host_id_at_index(const Gantry__ClusterModel *s, size_t at)
{
	return s->hosts[at]->node_id;
}

static uint64_t domain_id_at_index(const Gantry__ClusterModel *s, size_t at)
{
	return s->domains[at]->id;
}

static uint64_t task_id_at_index(const Gantry__ClusterModel *s, size_t at)
{
	return s->tasks[at]->id;
}

/* Returns the position of an id in a list of n ascending ones, or n. The first and the last id narrow the search: in a
 * list without gaps one place is left. */
static inline size_t find_sorted_id_position(const Gantry__ClusterModel *s, id_fn *id_at, size_t n, uint64_t id)
{
	uint64_t first, last;
	size_t low, high;

	if (!n || id < (first = id_at(s, 0)) || id > (last = id_at(s, n - 1)))
		return n;
	low = last - id < n ? n - 1 - (last - id) : 0;
	high = id - first < n ? id - first : n - 1;
	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (id_at(s, mid) < id)
			low = mid + 1;
		else
			high = mid;
	}
	return id_at(s, low) == id ? low : n;
}

Gantry__Host *model_host_by_node_id(const struct model *m, uint32_t node_id)
{
	size_t at = find_sorted_id_position(m->state, host_id_at_index, m->state->n_hosts, node_id);

	return at < m->state->n_hosts ? m->state->hosts[at] : NULL;
}

static size_t task_array_index(const struct model *m, uint64_t id)
{
	return find_sorted_id_position(m->state, task_id_at_index, m->state->n_tasks, id);
}

Gantry__Task *model_task(const struct model *m, uint64_t id)
{
	size_t at = task_array_index(m, id);

	return at < m->state->n_tasks ? m->state->tasks[at] : NULL;
}

size_t model_domain_array_index(const struct model *m, uint32_t id)
{
	size_t at = find_sorted_id_position(m->state, domain_id_at_index, m->state->n_domains, id);

	if (at < m->state->n_domains && m->index && m->index->watch)
		mark_domain_dirty(get_model_index(m), at);
	return at;
}

/* ---- sets ------------------------------------------------------------------------ */

static bool domain_belongs_in_model_subset(const struct model *m, enum model_set set, const Gantry__Domain *d)
{
	switch (set) {
	case MODEL_SET_AGENT:
		return !m->own_host || model_str_equal(d->host, m->own_host) || d->memory_task_id ||
		       (d->task_id && model_domain_migration(m, d));
	case MODEL_SET_LEADER:
		return model_domain_needs_placement(d) || d->ended_by_host || !model_str_empty(d->evicted) ||
		       !model_str_empty(d->home) || d->start_held;
	case MODEL_SET_YIELDS:
		return (d->policy && d->policy->preemptible) || !model_str_empty(d->evicted);
	case MODEL_SET_ORDER:
		return d->policy && d->policy->order;
	case MODEL_SET_REPLICATED:
		return d->replica || d->promoted_replica;
	default:
		return true;
	}
}

static inline bool item_belongs_in_model_subset(const struct model *m, enum model_set set, size_t at)
{
	const Gantry__ClusterModel *s = m->state;
	const Gantry__Volume *v;

	if (is_subset_of_domains(set))
		return domain_belongs_in_model_subset(m, set, s->domains[at]);
	if (!is_subset_of_volumes(set))
		return s->tasks[at]->state == TASK(RUNNING) &&
		       (set == MODEL_SET_RUNNING || s->tasks[at]->kind == KIND(MIGRATE));
	v = s->volumes[at];
	if (set == MODEL_SET_LINKED)
		return !model_str_empty(v->stands_on);
	return model_volume_is_busy(v) || v->fill_task || v->replica || pool_is_replicated(model_pool(m, v->pool));
}

void model__index_domain_changed(const struct model *m, const Gantry__Domain *d)
{
	struct model_index *x = get_model_index(m);
	size_t at = x ? model_domain_array_index(m, d->id) : 0, host;

	if (!x || at == x->n_domains)
		return;
	mark_domain_dirty(x, at);
	host = *d->host ? model_host_array_index(m, d->host) : x->n_hosts;
	if (host < x->n_hosts && x->on[host].bits)
		bitset_set(&x->on[host], at);
}

void model__index_volume_changed(const struct model *m, size_t at)
{
	struct model_index *x = get_model_index(m);

	for (enum model_set i = MODEL_SET_VOLUMES; x && at < x->n_volumes && is_subset_of_volumes(i); i++)
		bitset_set(&x->sets[i], at);
}

static void mark_volume_dirty(const struct model *m, size_t at)
{
	if (m->index && m->index->watch)
		model__index_volume_changed(m, at);
}

static void shift_model_index_bitset(struct marks *set, size_t at, bool more)
{
	if (more)
		bitset_insert_and_shift(set, at);
	else
		bitset_delete_and_shift(set, at);
}

/* If the index was out of date before, its count still differs from the state's, and it is rebuilt. */
void model__index_volumes_shifted(const struct model *m, size_t at, bool more)
{
	struct project_objects *project;

	if (!m->index || !m->index->s)
		return;
	if (!more)
		clear_project_index(m->index);
	else if ((project = find_indexed_project(m->index, m->state->volumes[at]->project_id)))
		PB_APPEND(project, volumes, m->state->volumes[at]);
	m->index->n_volumes += more ? 1 : SIZE_MAX;
	shift_model_index_bitset(&m->index->sets[MODEL_SET_VOLUMES], at, more);
	shift_model_index_bitset(&m->index->sets[MODEL_SET_LINKED], at, more);
}

void model__index_tasks_shifted(const struct model *m, size_t at, bool more)
{
	if (!m->index || !m->index->s)
		return;
	m->index->n_tasks += more ? 1 : SIZE_MAX;
	shift_model_index_bitset(&m->index->sets[MODEL_SET_RUNNING], at, more);
	shift_model_index_bitset(&m->index->sets[MODEL_SET_MIGRATIONS], at, more);
}

void model__index_task_ended(const struct model *m, const Gantry__Task *task)
{
	struct model_index *x = get_model_index(m);

	if (x)
		bitset_unset(&x->sets[MODEL_SET_RUNNING], task_array_index(m, task->id));
}

/* Unlike the other sets, that of the running tasks has no marks too many. */
size_t model__count_running_tasks(const struct model *m)
{
	const struct model_index *x = get_model_index(m);
	size_t n = 0;

	if (x)
		return x->sets[MODEL_SET_RUNNING].count;
	MODEL_EACH (i, m, MODEL_SET_RUNNING)
		n++;
	return n;
}

size_t model_next_index_in_subset(const struct model *m, enum model_set set, size_t from)
{
	struct model_index *x = get_model_index(m);

	if (!x) {
		while (from < size_of_model_list(m->state, set) && !item_belongs_in_model_subset(m, set, from))
			from++;
		return from < size_of_model_list(m->state, set) ? from : SIZE_MAX;
	}
	x->untidy |= set == MODEL_SET_LINKED && x->watch;
	/* A command that has looked an object up may still change it, so it stays marked. An ended task stays so. */
	for (; (from = bitset_next_set_bit(&x->sets[set], from)) != SIZE_MAX &&
	       !item_belongs_in_model_subset(m, set, from);
	     from++)
		if (!x->watch || set >= MODEL_SET_RUNNING)
			bitset_unset(&x->sets[set], from);
	return from;
}

static void index_domains_by_host(const struct model *m, struct model_index *x)
{
	for (size_t i = 0; i < x->n_hosts; i++)
		bitset_set_first_n(&x->on[i], 0);
	for (size_t i = 0; i < x->n_domains; i++) {
		size_t host = model_host_array_index(m, m->state->domains[i]->host);

		if (host < x->n_hosts)
			bitset_set(&x->on[host], i);
	}
}

size_t model_next_domain_on_host(const struct model *m, const char *host, size_t from)
{
	struct model_index *x = get_model_index(m);
	size_t at = x ? model_host_array_index(m, host) : m->state->n_hosts;
	Gantry__Domain *const *domains = m->state->domains;

	if (at == m->state->n_hosts) {
		while (from < m->state->n_domains && !model_str_equal(domains[from]->host, host))
			from++;
		return from < m->state->n_domains ? from : SIZE_MAX;
	}
	if (!x->on[at].bits)
		index_domains_by_host(m, x);
	while ((from = bitset_next_set_bit(&x->on[at], from)) != SIZE_MAX &&
	       !model_str_equal(domains[from]->host, host))
		bitset_unset(&x->on[at], from);
	return from;
}

/* Returns three of 64 bits. */
static uint64_t bloom_filter_bits_for_volume(const char *volume)
{
	uint32_t hash = hash_string(volume);

	return UINT64_C(1) << hash % 64 | UINT64_C(1) << hash / 64 % 64 | UINT64_C(1) << hash / 4096 % 64;
}

static uint64_t volume_bloom_filter(const Gantry__Domain *d)
{
	uint64_t bits = 0;

	for (size_t i = 0; i < d->spec->n_disks; i++)
		bits |= bloom_filter_bits_for_volume(d->spec->disks[i]->volume);
	for (size_t i = 0; d->change && i < d->change->n_disks; i++)
		bits |= bloom_filter_bits_for_volume(d->change->disks[i]->volume);
	for (size_t i = 0; d->next_spec && i < d->next_spec->n_disks; i++)
		bits |= bloom_filter_bits_for_volume(d->next_spec->disks[i]->volume);
	return bits;
}

size_t model__next_possible_volume_user(const struct model *m, const char *volume, size_t from)
{
	struct model_index *x = get_model_index(m);
	uint64_t bits = bloom_filter_bits_for_volume(volume);
	size_t changed;

	if (!x)
		return from < m->state->n_domains ? from : SIZE_MAX;
	x->untidy = true;
	changed = bitset_next_set_bit(&x->sets[MODEL_SET_NEW_TO_DISKS], from);
	for (size_t i = from; i < x->n_domains && i < changed; i++)
		if ((x->volumes_of[i] & bits) == bits)
			return i;
	return changed;
}

static void refresh_model_index(const struct model *m)
{
	struct model_index *x = get_model_index(m);

	x->untidy = false;
	MODEL_EACH (i, m, MODEL_SET_NEW_TO_DISKS)
		x->volumes_of[i] = volume_bloom_filter(m->state->domains[i]);
	bitset_clear_all(&x->sets[MODEL_SET_NEW_TO_DISKS]);
	MODEL_EACH (i, m, MODEL_SET_LINKED)
		;
}

void model_clear_dirty_set(const struct model *m, enum model_set set)
{
	struct model_index *x = get_model_index(m);

	if (x)
		bitset_clear_all(&x->sets[set]);
}

void model_mark_invariants_checked(const struct model *m)
{
	model_clear_dirty_set(m, MODEL_SET_NEW_TO_CHECK);
}

void model__index_track_changes(const struct model *m, bool on)
{
	/* Removes the marks of the previous command. On most members only commands read this set. */
	if (m->index && on)
		model_next_index_in_subset(m, MODEL_SET_VOLUMES, 0);
	if (m->index && on && m->index->untidy)
		refresh_model_index(m);
	if (m->index)
		m->index->watch = on;
}

uint64_t model_layout_version(const struct model *m)
{
	const struct model_index *x = get_model_index(m);

	return x ? x->layout : 0;
}

void model__index_layout_changed(const struct model *m)
{
	if (m->index)
		m->index->layout++;
}

/* ---- checks ---------------------------------------------------------------------- */

static bool is_model_subset_index_complete(const struct model *m, enum model_set set, size_t from, size_t end)
{
	const struct model_index *x = get_model_index(m);

	for (size_t i = from; x && i < end; i++)
		if (!bitset_test(&x->sets[set], i) && item_belongs_in_model_subset(m, set, i))
			return false;
	return true;
}

bool model__task_index_is_valid(const struct model *m, size_t from)
{
	const struct model_index *x = get_model_index(m);

	for (size_t i = from; x && i < m->state->n_tasks; i++)
		if (bitset_test(&x->sets[MODEL_SET_RUNNING], i) !=
		    item_belongs_in_model_subset(m, MODEL_SET_RUNNING, i))
			return false;
	return is_model_subset_index_complete(m, MODEL_SET_MIGRATIONS, from, m->state->n_tasks);
}

bool model__volume_index_is_valid(const struct model *m)
{
	return is_model_subset_index_complete(m, MODEL_SET_VOLUMES, 0, m->state->n_volumes) &&
	       is_model_subset_index_complete(m, MODEL_SET_LINKED, 0, m->state->n_volumes);
}

bool model__domain_index_is_valid(const struct model *m, size_t at)
{
	const Gantry__Domain *d = m->state->domains[at];
	const struct model_index *x = get_model_index(m);
	size_t host = x && *d->host ? model_host_array_index(m, d->host) : m->state->n_hosts;

	for (enum model_set i = 0; i < MODEL_SET_NEW_TO_GOALS; i++)
		if (!is_model_subset_index_complete(m, i, at, at + 1))
			return false;
	if (host < m->state->n_hosts && x->on[host].bits && !bitset_test(&x->on[host], at))
		return false;
	if (x && !bitset_test(&x->sets[MODEL_SET_NEW_TO_DISKS], at) && x->volumes_of[at] != volume_bloom_filter(d))
		return false;
	return model_domain_by_uuid(m, d->spec->uuid) == d && model__domain_by_name(m, d->spec->name) == d;
}

struct model_use *model__resource_accounting_new(void)
{
	return mem_alloc(sizeof(struct model_use));
}

Gantry__Repository *model_backup_repository(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_repositories; i++)
		if (model_str_equal(m->state->repositories[i]->name, name))
			return m->state->repositories[i];
	return NULL;
}

void model__request_repository_probe(struct model_apply *a, const char *name)
{
	const Gantry__Repository *r = model_backup_repository(a->m, name);

	if (r && r->status)
		r->status->last_probe_ms = 0;
}
