#include "api/httpd/verify_steps.h"

#include <stdlib.h>

#include "lib/view/cluster_verify.h"
#include "lib/view/host_sums.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

struct verify_steps {
	Gantry__CtlMessage **answers; /* the status; if each host of the model failed; the rules. NULL: not asked */
	size_t n;
	bool *predicted; /* host_sums_predicted() */
};

struct verify_steps *verify_steps_new(void)
{
	return mem_alloc(sizeof(struct verify_steps));
}

void verify_steps_free(struct verify_steps *v)
{
	for (size_t i = 0; v && i < v->n; i++)
		if (v->answers[i])
			gantry__ctl_message__free_unpacked(v->answers[i], NULL);
	if (v) {
		free(v->answers);
		free(v->predicted);
	}
	free(v);
}

void verify_steps_take(struct verify_steps *v, Gantry__CtlMessage *answer)
{
	v->answers = mem_realloc(v->answers, (v->n + 1) * sizeof(*v->answers));
	v->answers[v->n++] = answer;
}

static Gantry__CtlMessage *ask_loss(const Gantry__Host *h)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	m->body_case = BODY(WHAT_IF);
	m->what_if = PB_NEW(Gantry__CtlWhatIf, gantry__ctl_what_if__init);
	pb_string_append(&m->what_if->failed, &m->what_if->n_failed, h->name);
	return m;
}

static Gantry__CtlMessage *ask_rules(void)
{
	Gantry__CtlMessage *m = PB_NEW(Gantry__CtlMessage, gantry__ctl_message__init);

	m->body_case = BODY(PLAN_ASK);
	m->plan_ask = PB_NEW(Gantry__CtlPlanAsk, gantry__ctl_plan_ask__init);
	return m;
}

Gantry__CtlMessage *verify_steps_ask(struct verify_steps *v, const Gantry__CtlModel *m)
{
	v->predicted = v->predicted ?: host_sums_predicted(m);
	for (; m->quorate && v->n <= m->model->n_hosts; verify_steps_take(v, NULL))
		if (v->predicted[v->n - 1])
			return ask_loss(m->model->hosts[v->n - 1]);
	return m->quorate && m->model->n_rules > 0 && v->n == m->model->n_hosts + 1 ? ask_rules() : NULL;
}

json_t *verify_steps_json(const struct verify_steps *v, const Gantry__CtlModel *m)
{
	size_t n_hosts = m->model->n_hosts;
	Gantry__CtlPlan **plans = mem_alloc((n_hosts + 1) * sizeof(*plans));
	struct verify_input in = {.m = m, .status = v->answers[0]->status, .plans = plans};
	struct findings found = {0};
	json_t *json;

	for (size_t i = 0; i < n_hosts && i + 1 < v->n; i++)
		plans[i] = v->answers[i + 1] ? v->answers[i + 1]->plan : NULL;
	if (v->n > n_hosts + 1)
		in.rules = v->answers[n_hosts + 1]->planned;
	cluster_verify(&in, &found);
	json = findings_json(&found);
	findings_free(&found);
	free(plans);
	return json;
}
