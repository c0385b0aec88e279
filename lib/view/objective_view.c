#include "lib/view/objective_view.h"

#include "lib/cluster/objective.h"
#include "lib/base/cleanup.h"

static json_t *domain_rpo_rto_to_json(const Gantry__ClusterModel *s, const Gantry__Domain *d, uint64_t now_ms)
{
	static const Gantry__RestoreTest none = GANTRY__RESTORE_TEST__INIT;
	const Gantry__BackupRecord *backup = objective_newest_backup(d);
	const Gantry__RestoreTest *restore_test = d->restore_test ?: &none;
	struct objective_breach list[OBJECTIVE_BREACHES];
	size_t n = objective_find_rpo_rto_breaches(s, d, now_ms, list);
	json_t *breaches = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(breaches, json_string(list[i].text));
	objective_free_rpo_rto_breaches(list, n);
	return json_pack("{s:s, s:b, s:o, s:I, s:I, s:I, s:b}", "domain", d->spec->name, "met", n == 0, "breaches",
			 breaches, "backup_ms", (json_int_t)(backup ? backup->good_ms : 0), "tested_ms",
			 (json_int_t)restore_test->good_ms, "took_ms", (json_int_t)restore_test->took_ms,
			 "test_running", restore_test->begun_ms != 0);
}

json_t *view_recovery_objective_json(const Gantry__ClusterModel *s, const Gantry__Objective *p, uint64_t now_ms)
{
	_cleanup_free_ char *at = objective_format_restore_test_times(p);
	json_t *domains = json_array(), *domain;
	struct objective_terms terms;
	bool met = true;

	for (size_t i = 0; i < s->n_domains; i++) {
		if (!objective_rpo_rto_covers_domain(p, s->domains[i]) ||
		    !objective_effective_rpo_rto(s, s->domains[i], &terms))
			continue;
		domain = domain_rpo_rto_to_json(s, s->domains[i], now_ms);
		met = met && json_is_true(json_object_get(domain, "met"));
		json_array_append_new(domains, domain);
	}
	return json_pack("{s:s, s:I, s:I, s:s, s:b, s:o}", "who", p->who, "rpo_s", (json_int_t)p->rpo_s, "rto_s",
			 (json_int_t)p->rto_s, "at", at, "met", met && json_array_size(domains) > 0, "domains",
			 domains);
}
