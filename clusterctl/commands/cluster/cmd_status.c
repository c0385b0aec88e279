/* status: prints the overview that clusterd has made (lib/view/overview.h), on one screen for a cluster of any size. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/describe.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/cluster/units.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"

#define ITEMS_SHOWN 3 /* of each list */

/* The normal states need no names. */
static void add_counts(json_t *page, const char *label, Gantry__OverviewCount *const *list, size_t n)
{
	struct buf text = {0};

	for (size_t i = 0; i < n; i++) {
		const Gantry__OverviewCount *c = list[i];
		bool normal =
			!strcmp(c->state, "online") || !strcmp(c->state, "running") || !strcmp(c->state, "stopped");

		buf_printf(&text, "%s%u %s", i ? ", " : "", c->count, c->state);
		for (size_t k = 0; !normal && k < c->n_names; k++)
			buf_printf(&text, "%s%s", k ? ", " : " (", c->names[k]);
		if (!normal)
			buf_printf(&text, c->count > c->n_names ? ", ...)" : ")");
	}
	describe_add_line(page, label, "%s", buf_str(&text));
	buf_free(&text);
}

static void add_capacity(json_t *page, const Gantry__Overview *o)
{
	_cleanup_free_ char *used = units_format_bytes(o->memory_used_bytes),
			    *all = units_format_bytes(o->memory_bytes);
	struct buf pools = {0};

	if (o->quorate && o->memory_bytes)
		describe_add_line(page, "Memory", "%s of %s assigned", used, all);
	for (size_t i = 0; i < o->n_pools && i < ITEMS_SHOWN; i++) {
		_cleanup_free_ char *free_text = units_format_bytes(o->pools[i]->free_bytes);

		buf_printf(&pools, "%s%s", i ? ", " : "", o->pools[i]->name);
		if (o->pools[i]->capacity_bytes)
			buf_printf(&pools, " (%s free)", free_text);
	}
	if (o->n_pools > ITEMS_SHOWN)
		buf_printf(&pools, " and %zu more", o->n_pools - ITEMS_SHOWN);
	describe_add_line(page, "Pools", "%s", buf_str(&pools));
	buf_free(&pools);
}

/* Shows one problem of each kind, so that a fault of all hosts does not hide the others. */
static void add_findings(json_t *page, const Gantry__Overview *o)
{
	const char *all = o->n_hosts ? "cluster verify" : "status -o yaml", *remedy = "";
	char *kinds[ITEMS_SHOWN] = {0};
	uint32_t n = 0;

	for (size_t i = 0; i < o->n_findings && n < ITEMS_SHOWN; i++) {
		const Gantry__CtlFinding *f = o->findings[i];

		if (f->risk || (o->problem_count > ITEMS_SHOWN && pb_strings_contain(kinds, n, f->kind)))
			continue;
		describe_add_line(page, "Problems", "%s: %s", f->subject, f->text);
		if (*f->remedy)
			describe_add_line(page, "Problems", "  Remedy: %s",
					  strcmp(f->remedy, remedy) ? f->remedy : "the same");
		remedy = f->remedy;
		kinds[n++] = f->kind;
	}
	if (o->problem_count > n)
		describe_add_line(page, "Problems", "and %u more; see 'clusterctl %s'", o->problem_count - n, all);
	if (o->next_failure)
		describe_add_line(page, "Next failure", "%s", o->next_failure->text);
	if (o->next_failure && o->risk_count)
		describe_add_line(page, "Next failure", "'clusterctl %s' explains %u risk%s.", all, o->risk_count,
				  o->risk_count == 1 ? "" : "s");
}

static void add_tasks(json_t *page, const Gantry__Overview *o)
{
	for (size_t i = 0; i < o->n_tasks && i < ITEMS_SHOWN; i++)
		describe_add_line(page, "Tasks", "%s (task %" PRIu64 ")", o->tasks[i]->text, o->tasks[i]->id);
	if (o->task_count > ITEMS_SHOWN)
		describe_add_line(page, "Tasks", "and %u more; see 'clusterctl task list'",
				  o->task_count - ITEMS_SHOWN);
}

static void add_overview(json_t *page, const Gantry__Overview *o)
{
	describe_add_line(page, "Cluster", "%s", o->cluster_name);
	describe_add_line(page, "Now", "%s", o->health->text);
	if (o->incident) {
		_cleanup_free_ char *time = describe_time(o->incident->time_ms, clock_wall_ms());

		describe_add_line(page, o->incident->ongoing ? "Incident" : "Last incident", "%s at %s: %s.",
				  o->incident->title, time, o->incident->text);
	}
	add_counts(page, "Hosts", o->hosts, o->n_hosts);
	add_counts(page, "Domains", o->domains, o->n_domains);
	add_capacity(page, o);
	add_tasks(page, o);
	add_findings(page, o);
	/* The setup can wait while something is broken. */
	if (o->n_domains && o->n_findings && !o->findings[0]->risk &&
	    o->findings[0]->severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR)
		return;
	for (size_t i = 0; i < o->n_checklist; i++)
		if (!o->checklist[i]->done)
			describe_add_line(page, "To do", "%s: %s", o->checklist[i]->title, o->checklist[i]->command);
}

int cmd_status(struct invocation *inv)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT, *reply = NULL;
	Gantry__CtlOverviewRequest body = GANTRY__CTL_OVERVIEW_REQUEST__INIT;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_OVERVIEW_REQUEST;
	request.overview_request = &body;
	int rc = invocation_call(inv, &request, GANTRY__CTL_MESSAGE__BODY_OVERVIEW, &reply);
	if (rc < 0)
		return rc;
	if (inv->committed && !reply->overview->quorate) {
		rc = err_set_status(&inv->err, EREMOTEIO, STATUS(NO_QUORUM), "%s", reply->overview->health->text);
		gantry__ctl_message__free_unpacked(reply, NULL);
		return rc;
	}
	json_t *page = inv->format == OUTPUT_TABLE ? json_object() : pbjson_from_message(&reply->overview->base, true);
	if (inv->format == OUTPUT_TABLE)
		add_overview(page, reply->overview);
	gantry__ctl_message__free_unpacked(reply, NULL);
	return output_print_object(inv->format, page, &inv->err);
}
