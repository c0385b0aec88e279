/* objective set, list, delete: the RPO and RTO of domains, and whether their backups meet them. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/objective.h"
#include "lib/cluster/units.h"
#include "lib/view/objective_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* ---- list ---------------------------------------------------------------------- */

/* Returns "03:12" for a time of the last day, otherwise with its date. */
static char *format_time_or_date(uint64_t ms, uint64_t now_ms)
{
	char *text = cmd_format_time(ms);
	size_t date = strlen("2026-12-23 "), length = strlen("2026-12-23 03:12");

	if (strlen(text) <= length)
		return text;
	text[length] = '\0';
	if (now_ms - ms < 86400000)
		memmove(text, text + date, length - date + 1);
	return text;
}

static uint64_t get_json_integer(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* Returns "met; last tested at 03:12 in 4 min 10 s", or what is wrong. */
static char *rpo_rto_compliance_to_string(const json_t *domain, uint64_t now_ms)
{
	const json_t *breaches = json_object_get(domain, "breaches"), *one;
	uint64_t tested_ms = get_json_integer(domain, "tested_ms");
	struct buf out = {0};
	char *text;
	size_t i;

	json_array_foreach (breaches, i, one)
		buf_printf(&out, "%s%s", i ? "; " : "VIOLATED: ", json_string_value(one));
	if (json_array_size(breaches) == 0)
		buf_printf(&out, "met");
	if (tested_ms) {
		_cleanup_free_ char *at = format_time_or_date(tested_ms, now_ms),
				    *took = units_format_ms(get_json_integer(domain, "took_ms"));

		buf_printf(&out, "; last tested at %s in %s", at, took);
	} else {
		buf_printf(&out, "; not tested yet");
	}
	if (json_is_true(json_object_get(domain, "test_running")))
		buf_printf(&out, "; being tested now");
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

/* domain: NULL if the recovery objective is for none. Takes ownership of state. */
static void add_recovery_objective_row(struct output_table *t, const Gantry__Objective *p, const json_t *domain,
				       char *state)
{
	const char *name = json_string_value(json_object_get(domain, "domain"));
	char *const cells[] = {str_dup(p->who), str_dup(name ? name : "-"), units_format_ms(p->rpo_s * 1000),
			       units_format_ms(p->rto_s * 1000), state};
	json_t *row = json_pack("{s:s, s:s?, s:I, s:I, s:b, s:s}", "objective", p->who, "domain", name, "rpo_s",
				(json_int_t)p->rpo_s, "rto_s", (json_int_t)p->rto_s, "met", 0, "state", state);

	if (domain)
		json_object_update(row, (json_t *)domain);
	output_table_add_row(t, cells, row);
}

static void add_domain_rpo_rto_rows(struct output_table *t, const Gantry__ClusterModel *s, const Gantry__Objective *p,
				    uint64_t now_ms)
{
	json_t *json = view_recovery_objective_json(s, p, now_ms), *domains = json_object_get(json, "domains"), *domain;
	size_t i;

	json_array_foreach (domains, i, domain)
		add_recovery_objective_row(t, p, domain, rpo_rto_compliance_to_string(domain, now_ms));
	if (json_array_size(domains) == 0)
		add_recovery_objective_row(t, p, NULL, str_dup("there is no such domain with a disk"));
	json_decref(json);
}

int cmd_objective_list(struct invocation *inv)
{
	static const struct output_column columns[] = {{"Objective", .rows = "recovery objectives"},
						       {"Domain", false},
						       {"RPO", true},
						       {"RTO", true},
						       {"State", false}};
	uint64_t now_ms = (uint64_t)time(NULL) * 1000;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_fetch_objects(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_objectives; i++)
		add_domain_rpo_rto_rows(t, m->model, m->model->objectives[i], now_ms);
	rc = cmd_list_or_show(inv, t, &(struct show_options){.rows_key = "domains"});
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- set and delete ---------------------------------------------------------------- */

int cmd_objective_delete(struct invocation *inv)
{
	Gantry__CmdObjectiveDelete body = GANTRY__CMD_OBJECTIVE_DELETE__INIT;
	_cleanup_free_ char *done = str_printf("the recovery objective for %s is deleted", inv->args[0]);

	body.who = (char *)inv->args[0];
	return task_run(inv, &body.base, done);
}

static int read_rpo_rto_options(struct invocation *inv, Gantry__Objective *p)
{
	const char *rpo = invocation_option(inv, "rpo"), *rto = invocation_option(inv, "rto"),
		   *at = invocation_option(inv, "at");
	int rc;

	if (!rpo || !rto)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "a recovery objective needs an RPO and an RTO, such as --rpo 24h --rto 15m");
	pb_set_string(&p->who, inv->args[0]);
	rc = units_parse_seconds("--rpo", rpo, OBJECTIVE_S_MIN, OBJECTIVE_S_MAX, &p->rpo_s, &inv->err);
	if (rc == 0)
		rc = units_parse_seconds("--rto", rto, OBJECTIVE_S_MIN, OBJECTIVE_S_MAX, &p->rto_s, &inv->err);
	if (rc == 0 && at)
		rc = backup_times_parse(at, &p->at_minutes, &p->n_at_minutes, &inv->err);
	return rc;
}

int cmd_objective_set(struct invocation *inv)
{
	Gantry__CmdObjectiveSet body = GANTRY__CMD_OBJECTIVE_SET__INIT;
	Gantry__Objective *p;
	int rc;

	p = PB_NEW(Gantry__Objective, gantry__objective__init);
	body.objective = p;
	rc = read_rpo_rto_options(inv, p);
	if (rc == 0) {
		_cleanup_free_ char *done = str_printf(
			"the recovery objective for %s is set; 'clusterctl objective list' shows whether it is met",
			p->who);

		rc = task_run(inv, &body.base, done);
	}
	gantry__objective__free_unpacked(p, NULL);
	return rc;
}
