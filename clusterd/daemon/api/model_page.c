#include "clusterd/daemon/api/model_page.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/core/model/projects/projects.h"
#include "clusterd/daemon/api/spec_secrets.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/reason.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/daemon/api/metrics_only.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/pb/pb.h"
#include "lib/pb/secrets.h"

#define KIND(x) GANTRY__MODEL_KIND__MODEL_KIND_##x
#define LIST(field) offsetof(Gantry__ClusterModel, field), offsetof(Gantry__ClusterModel, n_##field)

/* The lists of the model, in the order of ModelKind. */
static const struct list {
	Gantry__ModelKind kind;
	size_t items, n;
} lists[] = {
	{KIND(HOST), LIST(hosts)},     {KIND(POOL), LIST(pools)},   {KIND(TASK), LIST(tasks)},
	{KIND(DOMAIN), LIST(domains)}, {KIND(IMAGE), LIST(images)}, {KIND(SNAPSHOT), LIST(snapshots)},
	{KIND(VOLUME), LIST(volumes)}, {KIND(EVENT), LIST(events)},
};

struct page {
	const struct model *m;
	const struct soft_state *soft;
	const Gantry__CtlModelRequest *request;
	const Gantry__User *user; /* who gets the page; NULL: root */
	bool sees_all;
	const Gantry__Project *project; /* that request->project names */
	const Gantry__Domain **named;	/* the domains that request->domains names */
	size_t n_named, bytes;
	const Gantry__Domain *with_secrets;
	Gantry__ModelPlace last; /* the place of the last item in the page */
	Gantry__CtlModel *out;
};

/* ---- selection */

static bool is_object_kind_requested(const struct page *p, Gantry__ModelKind kind)
{
	if (p->request->metrics && !metrics_uses_object_kind(kind))
		return false;
	if (!p->request->n_kinds)
		return kind != KIND(EVENT) || p->request->events;
	for (size_t i = 0; i < p->request->n_kinds; i++)
		if (p->request->kinds[i] == kind)
			return true;
	return false;
}

static bool string_equals_domain_id(uint32_t id, const char *text)
{
	char digits[16];

	/* This avoids formatting the ID of each domain, as few names begin with a digit. */
	if (*text < '0' || *text > '9')
		return false;
	snprintf(digits, sizeof(digits), "%u", id);
	return !strcmp(digits, text);
}

/* Returns whether a name in the list is the domain's name, uuid or ID. clusterctl decides between several domains,
 * because the ID of one may be the name of another. */
static bool matches_domain_name_uuid_or_id(const Gantry__Domain *d, char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!strcmp(d->spec->name, names[i]) || !strcmp(d->spec->uuid, names[i]) ||
		    string_equals_domain_id(d->id, names[i]))
			return true;
	return false;
}

static void resolve_domain_filter_names(struct page *p)
{
	const Gantry__ClusterModel *s = p->m->state;
	const char *only = p->request->n_domains == 1 ? p->request->domains[0] : NULL;
	/* A word that is neither an ID nor a uuid names at most one domain, which the model finds by its index. */
	bool plain = only && !isdigit((unsigned char)*only) && !uuid_is_valid(only);
	size_t n = plain || !p->request->n_domains ? 0 : s->n_domains;

	p->named = mem_alloc((n + 1) * sizeof(*p->named));
	if (plain && (p->named[0] = model_domain(p->m, only)))
		p->n_named = 1;
	for (size_t i = 0; i < n; i++)
		if (matches_domain_name_uuid_or_id(s->domains[i], p->request->domains, p->request->n_domains))
			p->named[p->n_named++] = s->domains[i];
}

static bool object_matches_domain_filter(const struct page *p, Gantry__ModelKind kind, const void *item)
{
	const char *uuid = NULL;

	if (kind == KIND(VOLUME) && p->request->their_volumes) {
		for (size_t i = 0; i < p->n_named; i++)
			if (derived_disk_of_volume(p->named[i]->spec, item))
				return true;
		return false;
	}
	if (kind == KIND(DOMAIN))
		uuid = ((const Gantry__Domain *)item)->spec->uuid;
	else if (kind == KIND(IMAGE))
		uuid = ((const Gantry__SavedImage *)item)->domain_uuid;
	else if (kind == KIND(SNAPSHOT))
		uuid = ((const Gantry__Snapshot *)item)->domain_uuid;
	else if (kind == KIND(TASK))
		uuid = ((const Gantry__Task *)item)->domain_uuid;
	for (size_t i = 0; uuid && i < p->n_named; i++)
		if (!strcmp(p->named[i]->spec->uuid, uuid))
			return true;
	return !uuid || !p->request->n_domains;
}

/* Hosts and pools belong to no project, and are always included. */
static bool object_matches_project_filter(const struct page *p, const ProtobufCMessage *item)
{
	const ProtobufCFieldDescriptor *f =
		*p->request->project ? protobuf_c_message_descriptor_get_field_by_name(item->descriptor, "project_id")
				     : NULL;

	return !f || (p->project && *(const uint32_t *)((const char *)item + f->offset) == p->project->id);
}

/* ---- where a page begins and ends */

/* Returns the task number in a snapshot's tag. Snapshots are sorted by it, as they were created in this order. */
static uint64_t snapshot_task_id(const char *tag)
{
	return strtoull(tag + strcspn(tag, "0123456789"), NULL, 10);
}

/* The result points into the item. */
static Gantry__ModelPlace pagination_cursor_of_item(Gantry__ModelKind kind, const void *item)
{
	Gantry__ModelPlace at = GANTRY__MODEL_PLACE__INIT;

	at.kind = kind;
	if (kind == KIND(HOST)) {
		at.id = ((const Gantry__Host *)item)->node_id;
	} else if (kind == KIND(POOL)) {
		at.name = ((const Gantry__Pool *)item)->name;
	} else if (kind == KIND(DOMAIN)) {
		at.id = ((const Gantry__Domain *)item)->id;
	} else if (kind == KIND(IMAGE)) {
		at.name = ((const Gantry__SavedImage *)item)->place;
	} else if (kind == KIND(SNAPSHOT)) {
		at.id = snapshot_task_id(((const Gantry__Snapshot *)item)->tag);
	} else if (kind == KIND(VOLUME)) {
		at.pool = ((const Gantry__Volume *)item)->pool;
		at.name = ((const Gantry__Volume *)item)->name;
	} else if (kind == KIND(TASK)) {
		at.id = ((const Gantry__Task *)item)->id;
	} else if (kind == KIND(EVENT)) {
		at.id = ((const Gantry__Event *)item)->id;
	}
	return at;
}

static bool is_after_page_cursor(const Gantry__ModelPlace *a, const Gantry__ModelPlace *b)
{
	int pool = strcmp(a->pool, b->pool);

	if (a->kind != b->kind)
		return a->kind > b->kind;
	if (a->id != b->id)
		return a->id > b->id;
	return pool ? pool > 0 : strcmp(a->name, b->name) > 0;
}

/* ---- contents */

static void *copy_domain_summary(const struct page *p, const Gantry__Domain *d)
{
	Gantry__Domain copy = GANTRY__DOMAIN__INIT;
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;

	spec.name = d->spec->name;
	spec.uuid = d->spec->uuid;
	copy.spec = &spec;
	copy.id = d->id;
	copy.host = d->host;
	if (p->request->metrics) {
		spec.memory_bytes = d->spec->memory_bytes;
		copy.generation = d->generation;
		copy.state = d->state;
		copy.starts = d->starts;
		copy.objective = d->objective;
		copy.restore_test = d->restore_test;
	} else {
		copy.is_template = d->is_template;
		copy.labels = d->labels;
		copy.n_labels = d->n_labels;
		copy.policy = d->policy && d->policy->order ? d->policy : NULL;
	}
	return pb_clone(&copy);
}

/* Copies the main fields of an item that is too large for a page, so that users can still see and delete it. */
static void *copy_truncated_page_item(Gantry__ModelKind kind, const void *item)
{
	if (kind == KIND(DOMAIN)) {
		Gantry__Domain copy = *(const Gantry__Domain *)item;
		Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;

		spec.name = copy.spec->name;
		spec.uuid = copy.spec->uuid;
		spec.memory_bytes = copy.spec->memory_bytes;
		spec.vcpus = copy.spec->vcpus;
		copy.spec = &spec;
		copy.change = copy.next_spec = NULL;
		copy.why = NULL;
		copy.reason = (char *)"its specification is too large to be shown whole";
		return pb_clone(&copy);
	}
	if (kind == KIND(SNAPSHOT)) {
		Gantry__Snapshot copy = *(const Gantry__Snapshot *)item;

		copy.spec = NULL;
		return pb_clone(&copy);
	}
	return pb_clone(item);
}

static bool has_right_on_domain(const struct page *p, enum right right, const Gantry__Domain *d)
{
	struct err ignored;

	return access_check(p->m, p->user, right, &(struct access_object){.domain = d->spec->uuid}, &ignored) == 0;
}

/* Who may edit or clone a domain needs the secrets that users configure, and who may open its display the password of
 * that. No user gets the TPM's key. */
static void reveal_spec_secrets(const struct page *p, const Gantry__DomainSpec *from, Gantry__DomainSpec *to)
{
	bool configures = has_right_on_domain(p, RIGHT_CHANGE, p->with_secrets) ||
			  has_right_on_domain(p, RIGHT_CREATE, p->with_secrets) ||
			  access_shares_template(p->m, p->user, RIGHT_CREATE, p->with_secrets);

	if (configures || has_right_on_domain(p, RIGHT_CONSOLE, p->with_secrets))
		spec_secrets_fill_displays(from, to);
	if (configures)
		spec_secrets_fill_cloud_init(from, to);
}

static void *copy_domain_with_secrets(const struct page *p, const Gantry__Domain *d)
{
	Gantry__Domain *copy = pb_clone(d);

	if (!p->user)
		return copy;
	secrets_redact(copy);
	reveal_spec_secrets(p, d->spec, copy->spec);
	if (d->next_spec)
		reveal_spec_secrets(p, d->next_spec, copy->next_spec);
	return copy;
}

static void *copy_object_for_reply_page(const struct page *p, Gantry__ModelKind kind, const void *item)
{
	void *copy;

	if (item == p->with_secrets && !p->request->brief)
		return copy_domain_with_secrets(p, item);
	if (kind == KIND(DOMAIN) && (p->request->brief || p->request->metrics))
		return copy_domain_summary(p, item);
	if (kind == KIND(HOST)) {
		Gantry__Host host = *(const Gantry__Host *)item;
		/* The facts are long and rarely change; `cpu-baseline` shows them. */
		if (!p->request->host_facts)
			host.facts = NULL;
		host.certificates = NULL; /* see CtlCertificatesRequest */
		copy = pb_clone(&host);
		if (p->request->fence_secrets)
			return copy;
	} else if (kind == KIND(SNAPSHOT) && p->request->brief) {
		Gantry__Snapshot snapshot = *(const Gantry__Snapshot *)item;
		snapshot.spec = NULL;
		copy = pb_clone(&snapshot);
	} else if (protobuf_c_message_get_packed_size(item) > LIMIT_API_ITEM_BYTES) {
		copy = copy_truncated_page_item(kind, item);
	} else {
		copy = pb_clone(item);
	}
	secrets_redact(copy);
	return copy;
}

/* Users who may not see the hosts learn nothing about them from a report. */
static Gantry__DomainReport *copy_domain_report(const struct page *p, const Gantry__DomainReport *report)
{
	Gantry__DomainReport part = GANTRY__DOMAIN_REPORT__INIT;

	part.uuid = report->uuid;
	part.generation = report->generation;
	part.vnc = report->vnc;
	part.cpu_time_ns = report->cpu_time_ns;
	part.cpu_permille = report->cpu_permille;
	part.guest_addresses = report->guest_addresses;
	part.n_guest_addresses = report->n_guest_addresses;
	return pb_clone(p->sees_all ? report : &part);
}

/* Returns the host's HostSoft in the page, which is created without contents if it is missing. */
static Gantry__HostSoft *ensure_host_report_in_page(struct page *p, uint32_t node_id)
{
	size_t at = derived_host_report_index(p->out, node_id);

	if (at == p->out->n_soft || p->out->soft[at]->node_id != node_id) {
		PB_INSERT(p->out, soft, at, PB_NEW(Gantry__HostSoft, gantry__host_soft__init));
		p->out->soft[at]->node_id = node_id;
	}
	return p->out->soft[at];
}

/* Adds what the domain's host reports about it. */
static void add_domain_reports_to_page(struct page *p, const Gantry__Domain *d)
{
	const Gantry__Host *host = *d->host ? model_host(p->m, d->host) : NULL;
	const Gantry__HostSoft *host_soft = host ? soft_state_host_report(p->soft, host->node_id) : NULL;

	for (size_t i = 0; host_soft && i < host_soft->n_domains; i++) {
		Gantry__HostSoft *to;

		if (strcmp(host_soft->domains[i]->uuid, d->spec->uuid) != 0)
			continue;
		to = ensure_host_report_in_page(p, p->sees_all ? host->node_id : 0);
		p->bytes += protobuf_c_message_get_packed_size(&host_soft->domains[i]->base);
		PB_APPEND(to, domains, copy_domain_report(p, host_soft->domains[i]));
	}
}

static void set_project_name(const Gantry__ClusterModel *s, Gantry__ModelKind kind, void *copy)
{
	Gantry__Domain *d = copy;
	Gantry__Volume *v = copy;

	if (kind == KIND(DOMAIN) && d->project_id)
		pb_set_string(&d->project, project_name(s, d->project_id));
	else if (kind == KIND(VOLUME) && v->project_id)
		pb_set_string(&v->project, project_name(s, v->project_id));
}

static void add_firewall_set_names(const Gantry__ClusterModel *s, Gantry__Domain *copy)
{
	for (size_t i = 0; i < s->n_firewall_sets; i++)
		if (firewall_ruleset_protects(s->firewall_sets[i]) &&
		    firewall_ruleset_covers_domain(s->firewall_sets[i], copy))
			pb_string_append(&copy->firewall_sets, &copy->n_firewall_sets, s->firewall_sets[i]->name);
}

static void add_object_to_reply_page(struct page *p, const struct list *list, const void *item)
{
	char *model = (char *)p->out->model;
	ProtobufCMessage *copy = copy_object_for_reply_page(p, list->kind, item);
	size_t *n = (size_t *)(model + list->n);

	reason_render_into_object(copy);
	set_project_name(p->m->state, list->kind, copy);
	if (list->kind == KIND(DOMAIN) && p->request->n_domains && !p->request->brief && !p->request->metrics)
		add_firewall_set_names(p->m->state, (Gantry__Domain *)copy);
	p->bytes += protobuf_c_message_get_packed_size(copy);
	pb_array_insert(model + list->items, n, *n, copy);
	if (list->kind == KIND(DOMAIN) && p->request->n_kinds && !p->request->brief)
		add_domain_reports_to_page(p, item);
	p->last = pagination_cursor_of_item(list->kind, item);
}

/* Returns false if the page is full and more items follow. */
static bool add_object_list_to_reply_page(struct page *p, const struct list *list)
{
	const char *model = (const char *)p->m->state;
	void *const *items = *(void *const *const *)(model + list->items);
	size_t n = *(const size_t *)(model + list->n);

	if (list->kind == KIND(DOMAIN) && p->request->n_domains) {
		items = (void *const *)p->named;
		n = p->n_named;
	}
	for (size_t i = 0; i < n; i++) {
		Gantry__ModelPlace at = pagination_cursor_of_item(list->kind, items[i]);

		if ((p->request->after && !is_after_page_cursor(&at, p->request->after)) ||
		    !object_matches_domain_filter(p, list->kind, items[i]) ||
		    !object_matches_project_filter(p, items[i]) ||
		    (!p->sees_all && !access_user_sees_object(p->m, p->user, items[i])))
			continue;
		if (p->request->n_kinds && p->bytes >= LIMIT_API_PAGE_BYTES)
			return false;
		add_object_to_reply_page(p, list, items[i]);
	}
	return true;
}

/* Adds what hosts report about themselves, pools and migrations. This comes before the model's lists, at places of the
 * kind SETTINGS. Returns false if the page is full. */
static bool add_host_reports_to_page(struct page *p)
{
	/* Users who may not see the hosts get the reports on their domains in one HostSoft without a node id. */
	if (!p->sees_all)
		ensure_host_report_in_page(p, 0);
	for (size_t i = 0; p->sees_all && i < p->soft->n; i++) {
		Gantry__HostSoft host_soft = *p->soft->hosts[i].soft;
		Gantry__ModelPlace at = GANTRY__MODEL_PLACE__INIT;

		at.kind = KIND(SETTINGS);
		at.id = host_soft.node_id;
		if (p->request->after && !is_after_page_cursor(&at, p->request->after))
			continue;
		if (p->request->n_kinds && p->bytes >= LIMIT_API_PAGE_BYTES)
			return false;
		if (p->request->n_kinds)
			host_soft.n_domains = 0;
		if (!is_object_kind_requested(p, KIND(HOST))) {
			host_soft.memory_free_bytes = 0;
			host_soft.version = (char *)protobuf_c_empty_string;
		}
		if (!is_object_kind_requested(p, KIND(POOL)))
			host_soft.n_pools = 0;
		if (!is_object_kind_requested(p, KIND(TASK)))
			host_soft.n_progress = 0;
		p->bytes += gantry__host_soft__get_packed_size(&host_soft);
		p->last = at;
		PB_APPEND(p->out, soft, pb_clone(&host_soft));
	}
	return true;
}

static Gantry__ClusterModel *copy_cluster_settings(const struct page *p)
{
	const Gantry__ClusterModel *state = p->m->state;
	Gantry__ClusterModel settings = *state, *copy;

	/* Further pages are merged into the first one, which has the rules, networks and settings. */
	if (!p->sees_all || p->request->after) {
		gantry__cluster_model__init(&settings);
		settings.format = state->format;
		settings.cluster_name = state->cluster_name;
		settings.applied_index = state->applied_index;
		return pb_clone(&settings);
	}
	if (!p->request->access)
		settings.access = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		*(size_t *)((char *)&settings + lists[i].n) = 0;
	/* The stored answers to clients are internal, and so is the outbox. */
	settings.n_requests = settings.n_idempotency = settings.n_deleted_domains = 0;
	settings.notify = NULL;
	settings.last_incident = NULL; /* see CtlOverviewRequest */
	settings.n_authorities = 0;    /* see CtlCertificatesRequest */
	copy = pb_clone(&settings);
	secrets_redact(copy);
	for (size_t i = 0; i < copy->n_peers; i++)
		while (copy->peers[i]->n_outcomes)
			PB_REMOVE(copy->peers[i], outcomes, copy->peers[i]->n_outcomes - 1);
	for (size_t i = 0; p->request->fence_secrets && i < state->n_repositories; i++) {
		const Gantry__Repository *r = state->repositories[i];

		pb_set_bytes(&copy->repositories[i]->key, r->key.data, r->key.len);
		pb_set_string(&copy->repositories[i]->secret_key, r->secret_key);
	}
	for (size_t i = 0; p->request->fence_secrets && i < state->n_notify_targets; i++) {
		gantry__notify_target__free_unpacked(copy->notify_targets[i], NULL);
		copy->notify_targets[i] = pb_clone(state->notify_targets[i]);
	}
	return copy;
}

/* Adds the projects of a user who does not see the cluster, and what they are given. */
static void add_visible_settings(const struct page *p)
{
	const Gantry__ClusterModel *s = p->m->state;

	for (size_t i = 0; i < s->n_projects; i++)
		if (access_user_sees_object(p->m, p->user, s->projects[i]))
			PB_APPEND(p->out->model, projects, pb_clone(s->projects[i]));
	for (size_t i = 0; i < s->n_networks; i++)
		if (access_user_sees_object(p->m, p->user, s->networks[i]))
			PB_APPEND(p->out->model, networks, pb_clone(s->networks[i]));
	for (size_t i = 0; i < s->n_repositories; i++) {
		Gantry__Repository named = GANTRY__REPOSITORY__INIT;

		named.name = s->repositories[i]->name;
		if (access_user_sees_object(p->m, p->user, s->repositories[i]))
			PB_APPEND(p->out->model, repositories, pb_clone(&named));
	}
}

static void add_project_usage(const struct model *m, Gantry__Project *project)
{
	const struct quota_amounts used = model_project_usage(m, project->id);

	for (enum quota_resource r = 0; r < QUOTA_RESOURCES; r++) {
		Gantry__QuotaUsage *usage = PB_NEW(Gantry__QuotaUsage, gantry__quota_usage__init);

		pb_set_string(&usage->resource, quota_resource_name(r));
		usage->used = used.of[r];
		usage->unlimited = quota_limit(project, r) == QUOTA_UNLIMITED;
		usage->limit = usage->unlimited ? 0 : quota_limit(project, r);
		PB_APPEND(project, usage, usage);
	}
}

Gantry__CtlModel *model_build_paginated_reply(const struct model *m, const struct soft_state *soft,
					      const Gantry__CtlModelRequest *request, const Gantry__User *user)
{
	struct page p = {.m = m,
			 .soft = soft,
			 .request = request,
			 .user = user,
			 .sees_all = access_user_sees_all_objects(m, user)};
	bool fits;

	p.out = PB_NEW(Gantry__CtlModel, gantry__ctl_model__init);
	p.out->model = copy_cluster_settings(&p);
	if (!p.sees_all && !request->after)
		add_visible_settings(&p);
	for (size_t i = 0; (request->project_usage || request->metrics) && i < p.out->model->n_projects; i++)
		add_project_usage(m, p.out->model->projects[i]);
	p.project = project_by_name(m->state, request->project);
	p.with_secrets = *request->secrets_of ? model_domain(m, request->secrets_of) : NULL;
	resolve_domain_filter_names(&p);
	fits = add_host_reports_to_page(&p);
	for (size_t i = 0; fits && i < ARRAY_SIZE(lists); i++)
		fits = !is_object_kind_requested(&p, lists[i].kind) || add_object_list_to_reply_page(&p, &lists[i]);
	if (!fits)
		p.out->last = pb_clone(&p.last);
	if (request->metrics)
		metrics_strip_unused_fields(p.out);
	free(p.named);
	return p.out;
}
