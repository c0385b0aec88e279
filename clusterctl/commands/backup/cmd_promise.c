/* promise: what may be lost and how long a restore may take, and whether that is true. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/backup_plan.h"
#include "lib/cluster/promise.h"
#include "lib/cluster/units.h"
#include "lib/view/promise_view.h"
#include "clusterctl/cmd.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* ---- list ---------------------------------------------------------------------- */

/* Returns "03:12" for a time of the last day, otherwise with its date. */
static char *moment(uint64_t ms, uint64_t now_ms)
{
	char *text = cmd_time(ms);
	size_t date = strlen("2026-12-23 "), length = strlen("2026-12-23 03:12");

	if (strlen(text) <= length)
		return text;
	text[length] = '\0';
	if (now_ms - ms < 86400000)
		memmove(text, text + date, length - date + 1);
	return text;
}

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* Returns "kept; last proven at 03:12 in 4 min 10 s", or what is wrong. */
static char *state_of(const json_t *domain, uint64_t now_ms)
{
	const json_t *breaches = json_object_get(domain, "breaches"), *one;
	uint64_t proven_ms = number(domain, "proven_ms");
	struct buf out = {0};
	char *text;
	size_t i;

	json_array_foreach (breaches, i, one)
		buf_printf(&out, "%s%s", i ? "; " : "BROKEN: ", json_string_value(one));
	if (json_array_size(breaches) == 0)
		buf_printf(&out, "kept");
	if (proven_ms) {
		_cleanup_free_ char *at = moment(proven_ms, now_ms), *took = units_format_ms(number(domain, "took_ms"));

		buf_printf(&out, "; last proven at %s in %s", at, took);
	} else {
		buf_printf(&out, "; not proven yet");
	}
	if (json_is_true(json_object_get(domain, "tried_now")))
		buf_printf(&out, "; being tried now");
	text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

/* domain: NULL if the promise is for none. Takes ownership of state. */
static void add_row(struct output_table *t, const Gantry__Promise *p, const json_t *domain, char *state)
{
	const char *name = json_string_value(json_object_get(domain, "domain"));
	char *const cells[] = {str_dup(p->who), str_dup(name ? name : "-"), units_format_ms(p->lose_s * 1000),
			       units_format_ms(p->back_in_s * 1000), state};
	json_t *row =
		json_pack("{s:s, s:s?, s:I, s:I, s:b, s:s}", "promise", p->who, "domain", name, "lose_s",
			  (json_int_t)p->lose_s, "back_in_s", (json_int_t)p->back_in_s, "kept", 0, "state", state);

	if (domain)
		json_object_update(row, (json_t *)domain);
	output_table_row(t, cells, row);
}

static void add_promise(struct output_table *t, const Gantry__ClusterModel *s, const Gantry__Promise *p,
			uint64_t now_ms)
{
	json_t *json = view_promise_json(s, p, now_ms), *domains = json_object_get(json, "domains"), *domain;
	size_t i;

	json_array_foreach (domains, i, domain)
		add_row(t, p, domain, state_of(domain, now_ms));
	if (json_array_size(domains) == 0)
		add_row(t, p, NULL, str_dup("there is no such domain with a disk"));
	json_decref(json);
}

static int list_promises(struct invocation *inv)
{
	static const struct output_column columns[] = {
		{"Promise", false}, {"Domain", false}, {"Lose", true}, {"Back in", true}, {"State", false}};
	uint64_t now_ms = (uint64_t)time(NULL) * 1000;
	Gantry__CtlModel *m = NULL;
	int rc = cmd_model_lists(inv, NEEDS(DOMAIN), &m);

	if (rc < 0)
		return rc;
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));
	for (size_t i = 0; i < m->model->n_promises; i++)
		add_promise(t, m->model, m->model->promises[i], now_ms);
	rc = output_table_finish(t, &inv->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

/* ---- make and delete ---------------------------------------------------------------- */

static int delete_promise(struct invocation *inv)
{
	Gantry__CmdPromiseDelete body = GANTRY__CMD_PROMISE_DELETE__INIT;

	if (inv->n_args != 2)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "which one? See 'clusterctl promise'");
	_cleanup_free_ char *done = str_printf("the promise for %s is deleted", inv->args[1]);
	body.who = (char *)inv->args[1];
	return task_run(inv, &body.base, done);
}

static int read_promise(struct invocation *inv, Gantry__Promise *p)
{
	const char *lose = invocation_option(inv, "lose"), *back = invocation_option(inv, "back-in"),
		   *at = invocation_option(inv, "at");
	int rc;

	if (!lose || !back || inv->n_args != 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "a promise needs domains and two times: @tier=db --lose 24h --back-in 15m");
	pb_set_string(&p->who, inv->args[0]);
	rc = units_parse_seconds("--lose", lose, PROMISE_S_MIN, PROMISE_S_MAX, &p->lose_s, &inv->err);
	if (rc == 0)
		rc = units_parse_seconds("--back-in", back, PROMISE_S_MIN, PROMISE_S_MAX, &p->back_in_s, &inv->err);
	if (rc == 0 && at)
		rc = backup_times_parse(at, &p->at_minutes, &p->n_at_minutes, &inv->err);
	return rc;
}

int cmd_promise(struct invocation *inv)
{
	Gantry__CmdPromiseSet body = GANTRY__CMD_PROMISE_SET__INIT;
	Gantry__Promise *p;
	int rc;

	if (inv->n_args == 0)
		return list_promises(inv);
	if (strcmp(inv->args[0], "delete") == 0)
		return delete_promise(inv);
	p = PB_NEW(Gantry__Promise, gantry__promise__init);
	body.promise = p;
	rc = read_promise(inv, p);
	if (rc == 0) {
		_cleanup_free_ char *done =
			str_printf("promised for %s; 'clusterctl promise' shows whether it is kept", p->who);

		rc = task_run(inv, &body.base, done);
	}
	gantry__promise__free_unpacked(p, NULL);
	return rc;
}
