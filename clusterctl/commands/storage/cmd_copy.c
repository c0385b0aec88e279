/* copy: the periodic copies of domains on other hosts. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/periodic_copy.h"
#include "lib/cluster/units.h"
#include "lib/view/periodic_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"

#define EVERY_S 900

static char *state_of(const Gantry__Domain *d, uint64_t now_ms)
{
	_cleanup_free_ char *text = periodic_view_text(d, now_ms);

	return str_dup(strstr(text, ": ") + 2);
}

static void add_row(struct output_table *t, const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__DomainCopy *c = d->copy;
	char *const cells[] = {str_dup(d->spec->name),
			       str_dup(c->from),
			       str_dup(c->host),
			       units_format_seconds(c->every_s),
			       c->may_lose_s ? units_format_seconds(c->may_lose_s) : str_dup("-"),
			       c->time_ms ? units_format_bytes(c->sent_bytes) : str_dup("-"),
			       state_of(d, now_ms)};

	output_table_row(t, cells, periodic_view_json(d, now_ms));
}

/* only: NULL for all. */
static int list(struct invocation *inv, const Gantry__CtlModel *m, const Gantry__Domain *only)
{
	static const struct output_column columns[] = {{"Domain", false}, {"From", false},    {"To", false},
						       {"Every", true},	  {"May lose", true}, {"Last sent", true},
						       {"State", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (size_t i = 0; i < m->model->n_domains; i++)
		if (m->model->domains[i]->copy && (!only || only == m->model->domains[i]))
			add_row(t, m->model->domains[i], (uint64_t)time(NULL) * 1000);
	return output_table_finish(t, &inv->err);
}

static int read_time(struct invocation *inv, const char *option, uint64_t min, uint32_t *ret_s)
{
	const char *text = invocation_option(inv, option);
	_cleanup_free_ char *what = str_printf("--%s", option);
	uint64_t seconds = *ret_s;
	int rc = text ? units_parse_seconds(what, text, min, PERIODIC_S_MAX, &seconds, &inv->err) : 0;

	*ret_s = (uint32_t)seconds;
	return rc;
}

/* What the options do not name stays as it is. */
static int set(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdDomainCopySet body = GANTRY__CMD_DOMAIN_COPY_SET__INIT;
	const char *to = invocation_option(inv, "to");
	int rc;

	if (!to && !d->copy)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "domain '%s' has no periodic copy: 'clusterctl copy %s --to HOST' begins one",
				      d->spec->name, d->spec->name);
	body.domain = d->spec->uuid;
	body.host = to ? (char *)to : d->copy->host;
	body.every_s = d->copy ? d->copy->every_s : EVERY_S;
	body.may_lose_s = d->copy ? d->copy->may_lose_s : 0;
	rc = read_time(inv, "every", PERIODIC_EVERY_S_MIN, &body.every_s)
		     ?: read_time(inv, "may-lose", 0, &body.may_lose_s);
	if (rc < 0)
		return rc;
	_cleanup_free_ char *every = units_format_seconds(body.every_s);
	_cleanup_free_ char *done =
		str_printf("%s is copied to %s every %s while it runs%s; 'clusterctl copy' shows how old the copy is",
			   d->spec->name, body.host, every,
			   body.may_lose_s ? "" : ", but without --may-lose only an administrator can start it there");
	return task_run(inv, &body.base, done);
}

static int end(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdDomainCopyEnd body = GANTRY__CMD_DOMAIN_COPY_END__INIT;
	_cleanup_free_ char *done = str_printf("%s is no longer copied, and its copy is deleted", d->spec->name);

	body.domain = d->spec->uuid;
	body.force = invocation_option(inv, "force") != NULL;
	return task_run(inv, &body.base, done);
}

static int accept_loss(struct invocation *inv, const Gantry__Domain *d)
{
	Gantry__CmdDomainCopyUse body = GANTRY__CMD_DOMAIN_COPY_USE__INIT;
	_cleanup_free_ char *lost = units_format_ms(d->copy ? periodic_lacks_ms(d, 0) : 0);
	_cleanup_free_ char *done =
		str_printf("the copy on %s is the disks of %s now, without the last %s; %s",
			   d->copy ? d->copy->host : "", d->spec->name, lost,
			   d->goal == GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED ? "it can be started there"
										     : "it starts there");

	body.domain = d->spec->uuid;
	return task_run(inv, &body.base, done);
}

static int act(struct invocation *inv, const Gantry__CtlModel *m)
{
	bool sets =
		invocation_option(inv, "to") || invocation_option(inv, "every") || invocation_option(inv, "may-lose");
	bool ends = invocation_option(inv, "end") != NULL, accepts = invocation_option(inv, "accept-loss") != NULL;
	const Gantry__Domain *d = NULL;
	int rc;

	if (sets + ends + accepts > (inv->n_args ? 1 : 0) || (invocation_option(inv, "force") && !ends))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "name a domain, and either --to, --every and --may-lose, or --end [--force], or "
				      "--accept-loss");
	rc = inv->n_args ? cmd_domain_named(inv, m, &d) : 0;
	if (rc < 0)
		return rc;
	if (ends || accepts)
		return ends ? end(inv, d) : accept_loss(inv, d);
	return sets || (d && !d->copy) ? set(inv, d) : list(inv, m, d);
}

int cmd_copy(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model_lists(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	rc = act(inv, m);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}
