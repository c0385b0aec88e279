/* The part of `cluster verify` about backups: domains that no plan has, plans that do not do their work, old
 * copies of repositories and of domains, and promises that would not be kept. */
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/periodic_copy.h"
#include "lib/cluster/promise.h"
#include "lib/cluster/units.h"
#include "lib/view/cluster_verify.h"
#include "lib/view/periodic_view.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define NAMED 10 /* domains in one finding */
#define DAY_MS 86400000ull
#define RUNS 2 /* that may fail or be left out */

/* Returns the clock of the host that answers, or 0. */
static uint64_t now_ms(const Gantry__CtlModel *m)
{
	uint64_t now = 0;

	for (size_t i = 0; i < m->n_soft; i++)
		if (m->soft[i]->heard_ms > now)
			now = m->soft[i]->heard_ms;
	return now;
}

static uint64_t latest(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* Checks the last good backup by this plan. Returns whether the plan has the domain. */
static bool check_plan(const Gantry__BackupPlan *plan, const Gantry__Domain *d, uint64_t now, struct findings *f)
{
	uint64_t since = latest(plan->created_ms, d->created_ms), good = 0;
	const char *why = "";

	if (!backup_plan_has(plan, d))
		return false;
	for (size_t i = 0; i < d->n_backups; i++) {
		const Gantry__BackupRecord *r = d->backups[i];

		if (strcmp(r->repository, plan->repository) != 0 || strcmp(r->plan, plan->name) != 0)
			continue;
		good = r->good_ms;
		why = r->reason;
	}
	since = latest(since, good);
	if (now < since || now - since <= RUNS * DAY_MS * (plan->n_weekdays ? 7 : 1))
		return true;
	_cleanup_free_ char *age = units_format_ms(now - since);
	findings_add(f, WARNING, "backup-old", str_printf("domain %s", d->spec->name),
		     str_printf("see 'clusterctl backup list', and run 'clusterctl backup create %s --to %s'",
				d->spec->name, plan->repository),
		     "plan %s has made no backup for %s%s%s", plan->name, age, *why ? ": " : "", why);
	return true;
}

static void check_promises(const Gantry__ClusterModel *s, uint64_t now, struct findings *f)
{
	struct promise_breach list[PROMISE_BREACHES];

	for (size_t i = 0; s->n_promises && i < s->n_domains; i++) {
		size_t n = promise_breaches(s, s->domains[i], now, list);

		for (size_t k = 0; k < n; k++)
			findings_add(f, list[k].severity, list[k].kind,
				     str_printf("domain %s", s->domains[i]->spec->name), str_dup(list[k].remedy), "%s",
				     list[k].text);
		promise_breaches_free(list, n);
	}
	for (size_t i = 0; i < s->n_promises; i++) {
		size_t n = 0;

		while (n < s->n_domains && !promise_has(s->promises[i], s->domains[n]))
			n++;
		if (n == s->n_domains)
			findings_add(f, WARNING, "promise-of-none", str_printf("promise %s", s->promises[i]->who),
				     str_printf("restore the domain, or run 'clusterctl promise delete %s'",
						s->promises[i]->who),
				     "there is no such domain");
	}
}

/* Checks that the repository's second site is up to date. */
static void check_copy(const Gantry__Repository *r, uint64_t now, struct findings *f)
{
	const Gantry__RepositoryCopy *copy = r->copy;
	uint64_t since = latest(copy->since_ms, copy->good_ms);

	if (now < since || now - since <= RUNS * 1000ull * copy->every_s)
		return;
	_cleanup_free_ char *age = units_format_ms(now - since);
	findings_add(f, WARNING, "repository-copy-old", str_printf("repository %s", r->name),
		     str_printf("run 'clusterctl repo copy %s %s'", r->name, copy->into),
		     "it was not copied completely to %s for %s%s%s", copy->into, age, *copy->reason ? ": " : "",
		     copy->reason);
}

static void check_periodic(const Gantry__Domain *d, uint64_t now, struct findings *out)
{
	const Gantry__DomainCopy *c = d->copy;
	uint64_t limit_ms = (c->may_lose_s ?: (RUNS + 1) * (uint64_t)c->every_s) * 1000;
	_cleanup_free_ char *text = periodic_view_text(d, now), *every = units_format_seconds(2 * (uint64_t)c->every_s);

	if (!c->time_ms || *c->reason || periodic_lacks_ms(d, now) > limit_ms)
		findings_add(
			out, WARNING, c->time_ms ? "copy-old" : "one-copy", str_printf("domain %s", d->spec->name),
			*d->host ? str_printf("see that %s is online and has room; the copy is then updated", c->host)
				 : str_printf("start %s: only running domains are copied", d->spec->name),
			"%s", text);
	else if (d->ha && !c->may_lose_s)
		findings_add(
			out, WARNING, "copy-not-used", str_printf("domain %s", d->spec->name),
			str_printf("allow a loss, such as 'clusterctl copy %s --may-lose %s'", d->spec->name, every),
			"if %s fails, it waits for that host or for an administrator, although %s has a copy", c->from,
			c->host);
}

void verify_backups(const struct verify_input *in, struct findings *out)
{
	const Gantry__ClusterModel *s = in->m->model;
	uint64_t now = now_ms(in->m);
	struct buf names = {0};
	size_t n = 0;

	for (size_t i = 0; i < s->n_repositories; i++)
		if (s->repositories[i]->copy)
			check_copy(s->repositories[i], now, out);
	for (size_t i = 0; s->n_plans && i < s->n_domains; i++) {
		const Gantry__Domain *d = s->domains[i];
		bool planned = false;

		/* Plans back up running domains. */
		if (d->is_template || *d->proof_of || !*d->host || !derived_written_disk(d->spec))
			continue;
		for (size_t k = 0; k < s->n_plans; k++)
			planned |= check_plan(s->plans[k], d, now, out);
		if (!planned && n++ < NAMED)
			buf_printf(&names, "%s%s", names.len ? ", " : "", d->spec->name);
	}
	if (n > NAMED)
		buf_printf(&names, " and %zu more", n - NAMED);
	if (n)
		findings_add(out, WARNING, "not-backed-up", str_printf("cluster %s", s->cluster_name),
			     str_dup("add them to a plan ('clusterctl backup plan')"), "no backup plan has %s",
			     buf_str(&names));
	buf_free(&names);
	check_promises(s, now, out);
	for (size_t i = 0; i < s->n_domains; i++)
		if (s->domains[i]->copy)
			check_periodic(s->domains[i], now, out);
}
