/* host drain, host maintenance, host return. The leader carries them out (clusterd/core/manager/manager_drain.c); this
 * file predicts the result, sends the request and shows the progress. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/ha_defaults.h"
#include "lib/cluster/units.h"
#include "lib/view/host_view.h"
#include "lib/view/periodic_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/hosts/cmd_host_drain.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/model_watch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x
#define STOP(x) GANTRY__HOST_STOP__HOST_STOP_##x

/* ---- prediction */

static void say_stop(const char *domain, const char *host, bool save, const char *why)
{
	fprintf(stderr, "%s%s%s will be %s%s%s\n", domain, host[0] != '\0' ? " on " : "", host,
		save ? "saved" : "shut down", why[0] != '\0' ? ", because " : "", why);
}

int host_drain_predict_stops(struct invocation *inv, const char *host, bool name_host, bool no_save, size_t *ret_n)
{
	Gantry__CtlPlanAsk ask = GANTRY__CTL_PLAN_ASK__INIT;
	Gantry__CtlPlanned *plan = NULL;
	int rc;

	ask.question = GANTRY__PLAN_QUESTION__PLAN_QUESTION_DRAIN;
	ask.name = (char *)host;
	rc = cmd_ask_planner(inv, &ask, &plan);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < plan->n_steps; i++) {
		const Gantry__PlanStep *s = plan->steps[i];

		if (strcmp(s->action, "migrate") == 0)
			continue;
		if (strcmp(s->action, "restart") == 0)
			fprintf(stderr, "%s will be shut down on %s and started on %s, because %s\n", s->domain, host,
				s->to, s->reason);
		else
			say_stop(s->domain, name_host ? host : "", strcmp(s->action, "save") == 0 && !no_save,
				 s->reason);
		++*ret_n;
	}
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return 0;
}

static void say_copies(const Gantry__CtlModel *m, const char *host)
{
	struct buf lines = {0};

	periodic_view_without(m, host, (uint64_t)time(NULL) * 1000, &lines);
	fputs(buf_str(&lines), stderr);
	buf_free(&lines);
}

/* One query covers all domains. Checking each one like a migration would delay the drain of a large host by minutes. */
int host_drain_predict(struct invocation *inv, const Gantry__CtlModel *m, const char *host,
		       const Gantry__HostDrain *how)
{
	size_t n = 0;

	say_copies(m, host);
	if (!how->no_move)
		return host_drain_predict_stops(inv, host, false, how->no_save, &n);
	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];

		if (strcmp(d->host, host) == 0)
			say_stop(d->spec->name, "",
				 !how->no_save && !d->spec->n_held &&
					 derived_host_stop(m->model, d->spec) != STOP(SHUTDOWN),
				 "");
	}
	return 0;
}

/* ---- watching */

static char *progress(const void *host, const Gantry__CtlModel *m)
{
	const Gantry__Host *h = view_host(m, host);
	_cleanup_free_ char *state = h && h->mode == MODE(DRAINING) ? host_view_state(m, h) : NULL;

	return state ? str_printf("%s: %s", h->name, state) : NULL;
}

static int over(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	const char *host = data;
	const Gantry__Host *h = view_host(m, host);

	if (h && h->mode == MODE(MAINTENANCE)) {
		if (inv->format == OUTPUT_TABLE && !inv->quiet)
			printf("%s is drained; it accepts new domains after 'clusterctl host return %s'\n", host, host);
		return 0;
	}
	return err_set_status(&inv->err, ECANCELED, STATUS(FAILED),
			      "another user has cancelled the drain of %s; see 'clusterctl events'", host);
}

static int watch(struct invocation *inv, const char *host)
{
	_cleanup_free_ char *left = str_printf("the drain of %s continues in the background; 'clusterctl host list' "
					       "shows the progress, 'clusterctl host return %s' cancels it",
					       host, host);
	const struct model_watch w = {.data = host, .progress = progress, .over = over, .left = left};

	return model_watch(inv, &w);
}

/* ---- the commands */

static int read_time(struct invocation *inv, const char *option, uint32_t *ret_s)
{
	const char *text = invocation_option(inv, option);
	_cleanup_free_ char *what = str_printf("--%s", option);
	uint64_t seconds = 0;
	int rc = text ? units_parse_seconds(what, text, 1, DRAIN_TIME_S_MAX, &seconds, &inv->err) : 0;

	*ret_s = (uint32_t)seconds;
	return rc;
}

int host_drain_run(struct invocation *inv, const char *host, const Gantry__HostDrain *how, const char *reason,
		   bool until_boot)
{
	Gantry__CmdHostMode body = GANTRY__CMD_HOST_MODE__INIT;

	body.host = (char *)host;
	body.mode = MODE(DRAINING);
	body.drain = (Gantry__HostDrain *)how;
	body.until_boot = until_boot;
	if (reason)
		body.reason = (char *)reason;
	int rc = ctl_propose(inv->client, &body.base, NULL, &inv->err);
	return rc < 0 || inv->no_wait ? rc : watch(inv, host);
}

int cmd_host_drain(struct invocation *inv)
{
	Gantry__HostDrain how = GANTRY__HOST_DRAIN__INIT;
	_cleanup_free_ char *host = NULL;
	const Gantry__Host *h;
	Gantry__CtlModel *m = NULL;
	int rc = read_time(inv, "time", &how.shutdown_s);

	if (rc == 0)
		rc = read_time(inv, "save-time", &how.save_s);
	if (rc == 0)
		rc = cmd_model(inv, &m);
	if (rc < 0)
		return rc;
	how.no_save = invocation_option(inv, "shutdown") != NULL;
	if (strcmp(inv->args[0], ".") == 0)
		inv->args[0] = m->host;
	rc = cmd_host_named(inv, m, &h);
	if (rc == 0) {
		host = str_dup(h->name);
		rc = host_drain_predict(inv, m, host, &how);
	}
	inv->args[0] = host;
	gantry__ctl_model__free_unpacked(m, NULL);
	if (rc < 0 || invocation_option(inv, "dry-run"))
		return rc;
	return host_drain_run(inv, host, &how, invocation_option(inv, "reason"), false);
}

int cmd_host_return(struct invocation *inv)
{
	Gantry__CmdHostMode body = GANTRY__CMD_HOST_MODE__INIT;
	bool stay = invocation_option(inv, "stay") != NULL, asleep;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model_lists(inv, NEEDS(HOST), &m);

	if (rc < 0)
		return rc;
	const Gantry__Host *h = view_host(m, inv->args[0]);
	asleep = h && h->mode == MODE(ASLEEP);
	gantry__ctl_model__free_unpacked(m, NULL);
	_cleanup_free_ char *done =
		str_printf("%s %s", inv->args[0],
			   asleep ? "is powered on and accepts domains when it is up"
			   : stay ? "accepts domains again"
				  : "accepts domains again; those that left for its maintenance migrate back");

	body.host = (char *)inv->args[0];
	body.mode = MODE(ACTIVE);
	body.stay = stay;
	return task_run(inv, &body.base, done);
}
