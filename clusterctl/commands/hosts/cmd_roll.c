/* cluster roll: maintains one host after another. The leader carries this out (clusterd/core/manager/manager_roll.c);
 * this file sends the request and shows the progress. */
#include <errno.h>
#include <string.h>

#include "clusterctl/commands/migration/cmd_live_update.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/units.h"
#include "lib/view/host_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/commands/hosts/cmd_host_drain.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/model_watch.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define STEP(x) GANTRY__ROLL_STEP__ROLL_STEP_##x
#define VERB(x) GANTRY__ROLL_VERB__ROLL_VERB_##x

/* ---- progress */

/* "hostA, hostB". Owner: caller. */
static char *format_maintenance_batch_hosts(const Gantry__Roll *roll)
{
	return strings_join_with_commas(roll->hosts + roll->at, derived_maintenance_batch_size(roll));
}

/* Owner: caller. */
static char *drain_progress_to_string(const Gantry__CtlModel *m, const Gantry__Roll *roll)
{
	struct buf out = {0};

	for (size_t i = 0; i < derived_maintenance_batch_size(roll); i++) {
		const Gantry__Host *h = view_find_host(m, roll->hosts[roll->at + i]);
		_cleanup_free_ char *state = h ? host_view_state_with_drain_count(m, h) : str_dup("removed");

		buf_printf(&out, "%s%s", i ? ", " : "", state);
	}
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

/* Owner: caller. */
static char *maintenance_step_to_string(const Gantry__CtlModel *m, const Gantry__Roll *roll)
{
	bool one = derived_maintenance_batch_size(roll) == 1;

	switch (roll->step) {
	case STEP(DRAIN):
		return drain_progress_to_string(m, roll);
	case STEP(WORK):
		return str_dup(one ? "running its maintenance steps" : "running their maintenance steps");
	case STEP(REBOOT):
		return str_dup(one ? "it reboots" : "they reboot");
	case STEP(HEALTH):
		return str_dup(one ? "waiting until it accepts domains" : "waiting until they accept domains");
	case STEP(UPDATE):
		return str_dup(one ? "updating its domains" : "updating their domains");
	case STEP(RETURN):
		return str_dup(one ? "migrating its domains back" : "migrating their domains back");
	default:
		return str_dup("");
	}
}

/* Owner: caller. */
static char *rolling_maintenance_to_string(const Gantry__CtlModel *m, const Gantry__Roll *roll)
{
	_cleanup_free_ char *step = maintenance_step_to_string(m, roll), *hosts = format_maintenance_batch_hosts(roll),
			    *at = NULL;

	if (roll->step == STEP(DONE) && roll->not_updated)
		return str_printf("finished, but %u domain%s not updated: see 'clusterctl events'", roll->not_updated,
				  roll->not_updated == 1 ? " was" : "s were");
	if (roll->step == STEP(DONE))
		return str_printf("finished: %zu host%s", roll->n_hosts, roll->n_hosts == 1 ? "" : "s");
	if (roll->step == STEP(ABORTED))
		return str_printf("aborted at %s", hosts);
	at = derived_maintenance_batch_size(roll) == 1
		     ? str_printf("%s (%u of %zu)", hosts, roll->at + 1, roll->n_hosts)
		     : str_printf("%s (%u to %zu of %zu)", hosts, roll->at + 1,
				  roll->at + derived_maintenance_batch_size(roll), roll->n_hosts);
	if (roll->paused)
		return str_printf("%s: paused: %s", at, roll->why_paused);
	return str_printf("%s: %s", at, step);
}

static json_t *rolling_maintenance_to_json(const struct invocation *inv, const Gantry__Roll *roll)
{
	json_t *json = pbjson_from_message(&roll->base, true);

	static const char *const inner[] = {"at",      "step_index", "failed",	     "boots",
					    "in_hand", "worked",     "first_task_id"};
	_cleanup_free_ char *hosts = format_maintenance_batch_hosts(roll);

	json_object_set_new(json, "host", json_string(hosts));
	for (size_t i = 0; i < ARRAY_SIZE(inner) && !inv->whole; i++)
		json_object_del(json, inner[i]);
	return json;
}

static int show_rolling_maintenance(struct invocation *inv)
{
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_cluster_state(inv, &m);

	if (rc < 0)
		return rc;
	if (!m->model->roll) {
		rc = err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				    "no maintenance has been run yet; start one with 'clusterctl cluster roll'");
	} else if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
		rc = output_print_object(inv->format, rolling_maintenance_to_json(inv, m->model->roll), &inv->err);
	} else {
		_cleanup_free_ char *text = rolling_maintenance_to_string(m, m->model->roll);
		puts(text);
	}
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- watching */

static char *rolling_maintenance_progress(const void *data, const Gantry__CtlModel *m)
{
	const Gantry__Roll *roll = m->model->roll;
	bool goes_on = roll && !roll->paused && roll->step != STEP(DONE) && roll->step != STEP(ABORTED);

	return goes_on ? rolling_maintenance_to_string(m, roll) : NULL;
}

static int on_rolling_maintenance_done(const void *data, struct invocation *inv, const Gantry__CtlModel *m)
{
	const Gantry__Roll *roll = m->model->roll;

	if (roll && roll->step == STEP(DONE) && roll->not_updated) {
		_cleanup_free_ char *text = rolling_maintenance_to_string(m, roll);

		return err_set_status(&inv->err, ECANCELED, STATUS(FAILED), "the maintenance is %s", text);
	}
	if (roll && roll->step == STEP(DONE)) {
		if (inv->format == OUTPUT_TABLE && !inv->quiet)
			printf("%zu host%s maintained\n", roll->n_hosts, roll->n_hosts == 1 ? " is" : "s are");
		return 0;
	}
	if (roll && roll->paused) {
		_cleanup_free_ char *hosts = format_maintenance_batch_hosts(roll);

		return err_set_status(&inv->err, ECANCELED, STATUS(FAILED),
				      "the maintenance is paused at %s: %s; continue with 'clusterctl cluster roll "
				      "resume', or cancel with 'abort'",
				      hosts, roll->why_paused);
	}
	return err_set_status(&inv->err, ECANCELED, STATUS(FAILED),
			      "the maintenance was aborted; see 'clusterctl events'");
}

static int watch_rolling_maintenance(struct invocation *inv)
{
	const struct model_watch w = {
		.progress = rolling_maintenance_progress,
		.over = on_rolling_maintenance_done,
		.left = "the maintenance continues in the background; 'clusterctl cluster roll status' shows the "
			"progress, 'clusterctl cluster roll pause' and 'abort' stop it",
	};

	return model_watch_poll_until_done(inv, &w);
}

/* ---- beforehand */

/* Lists the domains that would be saved or shut down on each host. */
static int list_domains_maintenance_stops(struct invocation *inv, const Gantry__CmdRollStart *roll,
					  const Gantry__CtlModel *m, size_t *ret_n)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < roll->n_hosts; i++)
		rc = host_drain_list_domains_to_stop(inv, roll->hosts[i], ret_n);
	for (size_t i = 0; rc == 0 && roll->n_hosts == 0 && i < m->model->n_hosts; i++)
		rc = host_drain_list_domains_to_stop(inv, m->model->hosts[i]->name, ret_n);
	return rc;
}

static int preview_maintenance_domain_stops(struct invocation *inv, const Gantry__CmdRollStart *roll)
{
	Gantry__CtlModel *m = NULL;
	size_t stops = 0;
	int rc = roll->may_stop ? cmd_fetch_cluster_state(inv, &m) : 0;

	if (rc == 0 && m)
		rc = list_domains_maintenance_stops(inv, roll, m, &stops);
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	if (rc == 0 && roll->dry_run && !inv->quiet)
		puts(stops == 0 ? "there are no obstacles" : "there are no other obstacles");
	return rc;
}

static int preview_live_updates(struct invocation *inv, Gantry__CmdRollStart *roll)
{
	Gantry__CtlModel *m = NULL;
	int rc = roll->n_hosts ? 0 : cmd_fetch_objects(inv, NEEDS(HOST), &m);

	for (size_t i = 0; m && i < m->model->n_hosts; i++)
		pb_string_append(&roll->hosts, &roll->n_hosts, m->model->hosts[i]->name);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc ?: live_update_print_roll_plan(inv, (const char *const *)roll->hosts, roll->n_hosts);
}

/* ---- the commands */

/* A refusal has a line for each obstacle, which an error could not hold. */
static int propose_rolling_maintenance(struct invocation *inv, Gantry__CmdRollStart *body)
{
	int rc = ctl_propose_command(inv->client, &body->base, NULL, &inv->err);
	const char *obstacles = rc == -EREMOTEIO ? ctl_last_refusal(inv->client) : NULL;
	size_t n = 1;

	if (!obstacles || (!strchr(obstacles, '\n') && strlen(obstacles) < ERR_TEXT_MAX))
		return rc;
	for (const char *at = obstacles; (at = strchr(at, '\n')); at++)
		n++;
	fprintf(stderr, "%s\n", obstacles);
	return err_set_status(&inv->err, EREMOTEIO, inv->err.status, "the maintenance has %zu obstacle%s", n,
			      n == 1 ? "" : "s");
}

static int start_rolling_maintenance(struct invocation *inv)
{
	Gantry__CmdRollStart *body = PB_NEW(Gantry__CmdRollStart, gantry__cmd_roll_start__init);
	const char *hosts = invocation_option(inv, "hosts"), *at_once = invocation_option(inv, "at-once");
	uint64_t n = 0;
	bool dry_run = invocation_option(inv, "dry-run") != NULL;
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	if (rc == 0 && at_once)
		rc = units_parse_number("--at-once", at_once, 1, LIMIT_HOSTS, &n, &inv->err);
	body->at_once = (uint32_t)n;
	if (hosts)
		cmd_split_comma_list(hosts, &body->hosts, &body->n_hosts);
	body->reboot = invocation_option(inv, "reboot") != NULL;
	body->may_stop = invocation_option(inv, "may-stop") != NULL;
	body->live_update = invocation_option(inv, "live-update") != NULL;
	body->dry_run = dry_run;
	pb_set_string(&body->reason, invocation_option(inv, "reason"));
	if (rc == 0 && dry_run)
		rc = propose_rolling_maintenance(inv, body);
	/* Lists the domains that would be stopped before anything happens. */
	if (rc == 0)
		rc = dry_run && body->live_update ? preview_live_updates(inv, body)
						  : preview_maintenance_domain_stops(inv, body);
	if (rc == 0 && !dry_run)
		rc = propose_rolling_maintenance(inv, body);
	gantry__cmd_roll_start__free_unpacked(body, NULL);
	return rc < 0 || dry_run || inv->no_wait ? rc : watch_rolling_maintenance(inv);
}

static int send_rolling_maintenance_action(struct invocation *inv, Gantry__RollVerb verb)
{
	Gantry__CmdRollControl body = GANTRY__CMD_ROLL_CONTROL__INIT;
	const char *reason = invocation_option(inv, "reason");
	struct ctl_client *c;
	int rc = invocation_get_ctl_client(inv, &c);

	body.verb = verb;
	if (reason)
		body.reason = (char *)reason;
	if (rc == 0)
		rc = ctl_propose_command(c, &body.base, NULL, &inv->err);
	if (rc < 0 || verb != VERB(RESUME))
		return rc < 0 ? rc : show_rolling_maintenance(inv);
	return inv->no_wait ? 0 : watch_rolling_maintenance(inv);
}

int cmd_rolling_maintenance(struct invocation *inv)
{
	const char *verb = inv->n_args != 0 ? inv->args[0] : NULL;

	if (!verb)
		return start_rolling_maintenance(inv);
	if (strcmp(verb, "status") == 0)
		return show_rolling_maintenance(inv);
	if (strcmp(verb, "pause") == 0)
		return send_rolling_maintenance_action(inv, VERB(PAUSE));
	if (strcmp(verb, "resume") == 0)
		return send_rolling_maintenance_action(inv, VERB(RESUME));
	if (strcmp(verb, "abort") == 0)
		return send_rolling_maintenance_action(inv, VERB(ABORT));
	return err_set_status(
		&inv->err, EINVAL, STATUS(USAGE),
		"invalid action '%s': use status, pause, resume or abort; to select hosts use --hosts A,B", verb);
}
