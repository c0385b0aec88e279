#include "lib/view/promise_view.h"

#include "lib/cluster/promise.h"
#include "lib/base/cleanup.h"

static json_t *domain_json(const Gantry__ClusterModel *s, const Gantry__Domain *d, uint64_t now_ms)
{
	static const Gantry__Proof none = GANTRY__PROOF__INIT;
	const Gantry__BackupRecord *backup = promise_newest_backup(d);
	const Gantry__Proof *proof = d->proof ?: &none;
	struct promise_breach list[PROMISE_BREACHES];
	size_t n = promise_breaches(s, d, now_ms, list);
	json_t *breaches = json_array();

	for (size_t i = 0; i < n; i++)
		json_array_append_new(breaches, json_string(list[i].text));
	promise_breaches_free(list, n);
	return json_pack("{s:s, s:b, s:o, s:I, s:I, s:I, s:b}", "domain", d->spec->name, "kept", n == 0, "breaches",
			 breaches, "backup_ms", (json_int_t)(backup ? backup->good_ms : 0), "proven_ms",
			 (json_int_t)proof->good_ms, "took_ms", (json_int_t)proof->took_ms, "tried_now",
			 proof->begun_ms != 0);
}

json_t *view_promise_json(const Gantry__ClusterModel *s, const Gantry__Promise *p, uint64_t now_ms)
{
	_cleanup_free_ char *at = promise_times_text(p);
	json_t *domains = json_array(), *domain;
	struct promise_terms terms;
	bool kept = true;

	for (size_t i = 0; i < s->n_domains; i++) {
		if (!promise_has(p, s->domains[i]) || !promise_terms(s, s->domains[i], &terms))
			continue;
		domain = domain_json(s, s->domains[i], now_ms);
		kept = kept && json_is_true(json_object_get(domain, "kept"));
		json_array_append_new(domains, domain);
	}
	return json_pack("{s:s, s:I, s:I, s:s, s:b, s:o}", "who", p->who, "lose_s", (json_int_t)p->lose_s, "back_in_s",
			 (json_int_t)p->back_in_s, "at", at, "kept", kept && json_array_size(domains) > 0, "domains",
			 domains);
}
