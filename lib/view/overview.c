#include "lib/view/overview.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/cluster_link.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/view/host_sums.h"
#include "lib/view/host_view.h"
#include "lib/view/incident_view.h"
#include "lib/view/name_sample.h"
#include "lib/view/plan_view.h"
#include "lib/view/task_view.h"

#define SEVERITY(x) GANTRY__EVENT_SEVERITY__EVENT_##x
#define CODE(x) GANTRY__REASON_CODE__REASON_##x
#define HOST(x) GANTRY__HOST_STATE__HOST_STATE_##x
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x

struct survey {
	const struct verify_input *in;
	bool sees_cluster;
	struct findings found;
	char **down_hosts; /* borrowed names, also of hosts that the user does not see */
	size_t n_down_hosts;
	struct name_sample hosts_down, domains_down, domains_unknown, domains_stalled;
	size_t hosts_online, domains, running, starting, evicted, placed, placed_without_ha;
	Gantry__Overview *out;
};

static const char *plural(size_t n)
{
	return n == 1 ? "" : "s";
}

/* ---- hosts, domains, pools and tasks */

static void count_state(Gantry__OverviewCount ***list, size_t *n, const char *state, const char *name)
{
	size_t at = 0;

	while (at < *n && strcmp((*list)[at]->state, state) != 0)
		at++;
	if (at == *n) {
		at = strcmp(state, "online") == 0 || strcmp(state, "running") == 0 ? 0 : *n;
		pb_array_insert(list, n, at, PB_NEW(Gantry__OverviewCount, gantry__overview_count__init));
		pb_set_string(&(*list)[at]->state, state);
	}
	if ((*list)[at]->count++ < NAME_SAMPLE_MAX)
		pb_string_append(&(*list)[at]->names, &(*list)[at]->n_names, name);
}

/* A host that is off on purpose, or has not joined yet, is not down. */
static bool is_host_down(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	if (h->state == HOST(ONLINE))
		return host_view_is_missing_from_corosync(m, h);
	return h->state != HOST(JOINING) && h->mode != GANTRY__HOST_MODE__HOST_MODE_ASLEEP &&
	       !host_view_is_down_for_maintenance(m, h);
}

static void survey_hosts(struct survey *s, const Gantry__CtlModel *cluster)
{
	for (size_t i = 0; i < cluster->model->n_hosts; i++) {
		const Gantry__Host *h = cluster->model->hosts[i];
		bool down = is_host_down(cluster, h);

		if (down)
			PB_APPEND(s, down_hosts, h->name);
		if (!s->sees_cluster)
			continue;
		count_state(&s->out->hosts, &s->out->n_hosts, host_view_state_name(cluster, h), h->name);
		if (down) {
			name_sample_add(&s->hosts_down, h->name);
		} else if (h->state == HOST(ONLINE)) {
			s->hosts_online++;
			s->out->memory_bytes += h->memory_bytes + h->huge_2m_bytes + h->huge_1g_bytes;
		}
	}
}

/* Returns whether a failure has ended a domain without HA, and nobody has started or stopped it since. */
static bool is_left_down(const Gantry__Domain *d)
{
	bool drained = d->why && d->why->n_codes &&
		       (d->why->codes[0] == CODE(HOST_DRAINED) || d->why->codes[0] == CODE(HOST_DRAINED_WAITS));

	return d->state == DOM(STOPPED) && d->ended_by_host && !d->ha && !drained;
}

/* With on_crash=preserve its state is "paused". */
static bool is_kept_after_crash(const Gantry__Domain *d)
{
	return strcmp(d->kept, "crash") == 0 || strcmp(d->kept, "watchdog") == 0;
}

/* `cluster verify` has no finding for these, because they are down as configured. */
static void add_domain_not_restarted(struct survey *s, const Gantry__Domain *d)
{
	const char *name = d->spec->name;
	char *remedy = *d->kept ? str_printf("inspect it; then 'clusterctl destroy %s', and start it", name)
				: str_printf("run 'clusterctl start %s', or 'clusterctl shutdown %s' to leave it off",
					     name, name);

	name_sample_add(&s->domains_down, name);
	findings_add_health_issue(&s->found, SEVERITY(WARNING), "not-restarted", str_printf("domain %s", name), remedy,
				  "%s%s%s", *d->kept ? "crashed, and kept for inspection" : "stopped",
				  *d->reason ? ": " : "", d->reason);
}

static bool is_domain_down(const struct survey *s, const Gantry__Domain *d)
{
	if (d->state == DOM(STOPPED) && d->ended_by_host)
		return d->ha || pb_strings_contain(s->down_hosts, s->n_down_hosts, d->last_host);
	return d->quarantined || d->state == DOM(WAITING) || d->state == DOM(FAILED) || d->state == DOM(CRASHED);
}

static void survey_domain(struct survey *s, const Gantry__Domain *d)
{
	const char *name = d->spec->name;
	bool placed = *d->host && !d->disks_only;
	/* The model keeps the last report of its host. */
	bool unknown = placed && (!s->out->quorate || pb_strings_contain(s->down_hosts, s->n_down_hosts, d->host));

	count_state(&s->out->domains, &s->out->n_domains,
		    unknown ? "unknown" : pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state), name);
	s->domains++;
	s->placed += placed;
	s->placed_without_ha += placed && !d->ha;
	s->out->memory_used_bytes += placed && !unknown ? d->spec->memory_bytes : 0;
	s->running += d->state == DOM(RUNNING);
	s->starting += placed && d->state == DOM(STARTING);
	s->evicted += placed && *d->evicted;
	if (unknown)
		name_sample_add(&s->domains_unknown, name);
	else if (is_left_down(d) || is_kept_after_crash(d))
		add_domain_not_restarted(s, d);
	else if (is_domain_down(s, d))
		name_sample_add(&s->domains_down, name);
	else if (derived_is_guest_stalled(d))
		name_sample_add(&s->domains_stalled, name);
}

static double free_share(const Gantry__OverviewPool *p)
{
	return p->capacity_bytes ? (double)p->free_bytes / (double)p->capacity_bytes : 2;
}

static void add_pool(Gantry__Overview *out, const Gantry__CtlModel *m, const Gantry__Pool *pool)
{
	Gantry__OverviewPool fullest = GANTRY__OVERVIEW_POOL__INIT, on_host = fullest;
	size_t at = 0;

	for (size_t i = 0; i < m->n_soft; i++) {
		const Gantry__PoolReport *report = derived_host_pool_report(m->soft[i], pool);

		if (!report || !report->ok)
			continue;
		on_host.capacity_bytes = report->capacity_bytes;
		on_host.free_bytes = report->free_bytes;
		if (free_share(&on_host) < free_share(&fullest))
			fullest = on_host;
	}
	fullest.name = pool->name;
	while (at < out->n_pools && free_share(out->pools[at]) <= free_share(&fullest))
		at++;
	PB_INSERT(out, pools, at, pb_clone(&fullest));
}

static void add_task(Gantry__Overview *out, const Gantry__Task *task)
{
	if (task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING || task->part_of ||
	    out->task_count++ >= OVERVIEW_TASKS_MAX)
		return;
	Gantry__OverviewTask *t = PB_NEW(Gantry__OverviewTask, gantry__overview_task__init);
	const char *object = task_target_object_name(task);
	bool moves = *task->source && *task->destination && strcmp(task->source, task->destination) != 0;

	t->id = task->id;
	t->created_ms = task->created_ms;
	t->text = str_printf("%s%s%s%s%s", pbjson_enum_to_string(&gantry__task_kind__descriptor, task->kind),
			     *object ? " " : "", object, moves ? " to " : "", moves ? task->destination : "");
	PB_APPEND(out, tasks, t);
}

/* ---- findings */

static bool is_risk(const struct finding *f)
{
	static const char *const kinds[] = {
		"disarmed",	   "fence-share",      "fence-single-outlet", "many-members",  "no-capacity",
		"no-fence-device", "no-other-host",    "no-watchdog",	      "not-backed-up", "one-host-only",
		"quorum-margin",   "replica-not-used", "single-link"};

	return pb_strings_contain((char *const *)kinds, ARRAY_SIZE(kinds), f->kind);
}

static void add_findings(struct survey *s, bool risks, bool errors)
{
	for (size_t i = 0; i < s->found.n; i++) {
		const struct finding *f = &s->found.list[i];
		Gantry__CtlFinding item = GANTRY__CTL_FINDING__INIT;

		if ((f->severity == SEVERITY(ERROR)) != errors || is_risk(f) != risks)
			continue;
		s->out->risk_count += risks;
		s->out->problem_count += !risks;
		item.severity = f->severity;
		item.kind = (char *)f->kind;
		item.subject = f->subject;
		item.text = f->text;
		item.remedy = f->remedy;
		item.risk = risks;
		if (s->out->n_findings < OVERVIEW_FINDINGS_MAX)
			PB_APPEND(s->out, findings, pb_clone(&item));
	}
}

static bool has_finding(const struct survey *s, const char *kind)
{
	for (size_t i = 0; i < s->found.n; i++)
		if (strcmp(s->found.list[i].kind, kind) == 0)
			return true;
	return false;
}

/* ---- the present */

/* Returns whether an error remains that the sentence about hosts that are down does not cover. */
static bool has_other_error(const Gantry__Overview *o)
{
	for (size_t i = 0; i < o->n_findings; i++)
		if (!o->findings[i]->risk && o->findings[i]->severity == SEVERITY(ERROR) &&
		    strcmp(o->findings[i]->kind, "host-not-online") != 0)
			return true;
	return false;
}

static Gantry__EventSeverity describe_health(const struct survey *s, struct buf *text)
{
	Gantry__EventSeverity of_problems = has_other_error(s->out) ? SEVERITY(ERROR) : SEVERITY(WARNING);
	uint32_t problems = s->out->problem_count;

	if (!s->out->quorate) {
		/* That lasts a few seconds after each change of the membership. */
		bool syncing = strncmp(s->in->status->log_state, "syncing", strlen("syncing")) == 0;

		buf_printf(text, "%s %s: it accepts no changes, and what it shows may be out of date",
			   s->sees_cluster ? s->in->status->host : "This host",
			   syncing ? "is synchronizing with the other hosts" : "has no quorum");
		return SEVERITY(ERROR);
	}
	name_sample_append_clause(text, &s->hosts_down, "is down", "are down");
	name_sample_append_clause(text, &s->domains_unknown, "may be down with its host",
				  "may be down with their host");
	name_sample_append_clause(text, &s->domains_down, "is not running", "are not running");
	name_sample_append_clause(text, &s->domains_stalled, "is stalled", "are stalled");
	if (s->domains_unknown.count || s->domains_down.count || s->domains_stalled.count)
		return SEVERITY(ERROR);
	if (s->hosts_down.count) {
		if (s->starting)
			buf_printf(text, "; %zu %s starting", s->starting,
				   s->starting == 1 ? "domain is" : "domains are");
		else if (s->running && !s->evicted)
			buf_printf(text, ", but every domain that should run is running");
		return of_problems;
	}
	if (problems)
		buf_printf(text, "%u %s attention; ", problems, problems == 1 ? "problem needs" : "problems need");
	else
		buf_printf(text, "All is well: ");
	if (s->sees_cluster)
		buf_printf(text, "%zu %s online, and ", s->hosts_online,
			   s->hosts_online == 1 ? "host is" : "hosts are");
	if (s->running)
		buf_printf(text, "%zu %s running", s->running, s->running == 1 ? "domain is" : "domains are");
	else
		buf_printf(text, s->domains ? "no domain is running" : "there are no domains yet");
	return problems ? of_problems : SEVERITY(INFO);
}

/* ---- the next failure */

struct forecast {
	struct name_sample break_quorum, unfenceable; /* hosts */
	const char *worst_host;			      /* leaves the most HA domains without a host */
	size_t worst_count, predicted;
};

static bool is_online_voter(const Gantry__CtlModel *m, const Gantry__Host *h)
{
	return h->state == HOST(ONLINE) && host_view_is_voter(m, h);
}

static struct forecast forecast_failures(const struct survey *s)
{
	const Gantry__CtlModel *m = s->in->m;
	_cleanup_free_ struct host_sum *sums = host_sums_of_domain_resources(m);
	bool never_fenced = has_finding(s, "fence-share");
	struct forecast f = {0};
	size_t voters = 0;

	for (size_t i = 0; i < m->model->n_hosts; i++)
		voters += is_online_voter(m, m->model->hosts[i]);
	for (size_t i = 0; i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];
		const Gantry__CtlPlan *plan = s->in->plans[i];
		const char *name = h->name;
		bool fenceable = !never_fenced && host_view_can_be_fenced(h) &&
				 !condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_UNAVAILABLE));

		if (h->state == HOST(ONLINE) && !fenceable && sums[i].ha_memory_bytes)
			name_sample_add(&f.unfenceable, name);
		/* Half of the voters are enough once the others are confirmed off. */
		if (is_online_voter(m, h) && (voters - 1) * 2 + fenceable <= m->model->n_voters)
			name_sample_add(&f.break_quorum, name);
		if (!plan)
			continue;
		struct plan_sum sum = plan_count_failover_outcomes(m, plan);
		f.predicted++;
		if (sum.no_capacity + sum.bound > f.worst_count) {
			f.worst_count = sum.no_capacity + sum.bound;
			f.worst_host = name;
		}
	}
	return f;
}

static void append_if_one_fails(struct buf *text, const struct name_sample *hosts, const char *effect)
{
	buf_printf(text, "If ");
	if (hosts->count > NAME_SAMPLE_MAX)
		buf_printf(text, "one of %zu hosts, such as %s,", hosts->count, hosts->names[0]);
	else
		name_sample_append(text, hosts, "or");
	buf_printf(text, " fails, %s", effect);
}

static Gantry__EventSeverity describe_next_failure(const struct survey *s, struct buf *text)
{
	struct forecast f = forecast_failures(s);

	if (s->hosts_online == 1)
		buf_printf(text, "If the only host that is online fails, its domains stay down until it is back");
	else if (has_finding(s, "disarmed"))
		buf_printf(text, "If a host fails, its domains stay down, because HA is disarmed");
	else if (s->placed_without_ha == s->placed)
		buf_printf(text, "If a host fails, its domains stay down, because none has HA");
	else if (f.break_quorum.count)
		append_if_one_fails(text, &f.break_quorum, "the cluster loses its quorum, and no domain restarts");
	else if (f.unfenceable.count)
		append_if_one_fails(text, &f.unfenceable,
				    "it cannot be fenced, so its domains wait for an administrator");
	else if (f.worst_count)
		buf_printf(text, "If %s fails, no other host can take %zu HA domain%s", f.worst_host, f.worst_count,
			   plural(f.worst_count));
	if (text->len)
		return SEVERITY(WARNING);
	if (!f.predicted)
		buf_printf(text, "If a host fails, its HA domains restart where there is capacity; 'clusterctl cluster "
				 "verify' checks that");
	else
		buf_printf(text, "If %s host fails, its HA domains restart on the others",
			   f.predicted < s->hosts_online ? "the fullest" : "any one");
	if (s->placed_without_ha)
		buf_printf(text, "; %zu %s no HA", s->placed_without_ha,
			   s->placed_without_ha == 1 ? "domain has" : "domains have");
	return SEVERITY(INFO);
}

static Gantry__OverviewSentence *build_sentence(const struct survey *s,
						Gantry__EventSeverity (*describe)(const struct survey *, struct buf *))
{
	Gantry__OverviewSentence *sentence = PB_NEW(Gantry__OverviewSentence, gantry__overview_sentence__init);
	struct buf text = {0};

	sentence->severity = describe(s, &text);
	buf_printf(&text, ".");
	sentence->text = (char *)buf_str(&text);
	return sentence;
}

/* ---- the checklist */

static void add_step(Gantry__Overview *out, const char *id, bool done, const char *title, const char *text,
		     const char *command)
{
	Gantry__OverviewStep *step = PB_NEW(Gantry__OverviewStep, gantry__overview_step__init);

	step->done = done;
	pb_set_string(&step->id, id);
	pb_set_string(&step->title, title);
	pb_set_string(&step->text, text);
	step->command = str_printf("clusterctl %s", command);
	PB_APPEND(out, checklist, step);
}

static void add_checklist(const struct survey *s)
{
	const Gantry__ClusterModel *m = s->in->m->model;
	bool linked = true, fenceable = true;

	for (size_t i = 0; i < m->n_hosts; i++) {
		linked &= m->hosts[i]->given_up || cluster_link_count(m->hosts[i]) > 1;
		fenceable &= m->hosts[i]->given_up || host_view_can_be_fenced(m->hosts[i]);
	}
	add_step(s->out, "hosts", m->n_hosts > 1, "Join more hosts",
		 "Migration and failover need a second host; three keep their quorum when one fails.", "cluster token");
	add_step(s->out, "link", linked, "Add a second link",
		 "With two networks between the hosts, no single switch stops the cluster.",
		 "host link add HOST=ADDRESS...");
	add_step(s->out, "fencing", fenceable, "Set up fencing",
		 "A failed host's domains restart only after it is confirmed to be off.",
		 "fence set HOST AGENT KEY=VALUE...");
	add_step(s->out, "pool", m->n_pools > 0, "Add a storage pool",
		 "It holds the disks. If it is shared, each host can run each domain.",
		 "pool create vms nfs://SERVER/PATH");
	add_step(s->out, "domain", s->domains > 0, "Create a domain",
		 "A virtual machine, from a cloud image, an ISO image or a template.",
		 "create NAME --image URL --ssh-key FILE");
	add_step(s->out, "backup", m->n_plans > 0, "Plan backups",
		 "A plan saves domains to a repository on a schedule.",
		 m->n_repositories ? "backup-plan set NAME --for DOMAIN --at 02:00"
				   : "repo create NAME URL --key-file FILE");
	add_step(s->out, "selftest", m->selftest_passed_ms != 0, "Run the self-test",
		 "A small guest tests the pools, migration and the fence devices.", "cluster selftest");
}

Gantry__Overview *overview_build(const struct verify_input *in, const Gantry__CtlModel *cluster)
{
	const Gantry__ClusterModel *m = in->m->model;
	Gantry__Overview *out = PB_NEW(Gantry__Overview, gantry__overview__init);
	struct survey s = {.in = in, .sees_cluster = in->m == cluster, .out = out};

	pb_set_string(&out->cluster_name, m->cluster_name);
	out->quorate = cluster->quorate;
	survey_hosts(&s, cluster);
	for (size_t i = 0; i < m->n_domains; i++)
		if (!m->domains[i]->is_template && !derived_is_test_domain(m->domains[i]))
			survey_domain(&s, m->domains[i]);
	for (size_t i = 0; i < m->n_pools; i++)
		add_pool(out, in->m, m->pools[i]);
	for (size_t i = 0; i < m->n_tasks; i++)
		add_task(out, m->tasks[i]);
	cluster_verify_health(in, &s.found);
	for (int risks = 0; risks <= 1; risks++) {
		add_findings(&s, risks, true);
		add_findings(&s, risks, false);
	}
	out->health = build_sentence(&s, describe_health);
	out->incident = incident_view_build(in->m);
	if (in->plans && s.placed)
		out->next_failure = build_sentence(&s, describe_next_failure);
	if (s.sees_cluster && out->quorate)
		add_checklist(&s);
	findings_free_health_report(&s.found);
	free(s.down_hosts);
	return out;
}
