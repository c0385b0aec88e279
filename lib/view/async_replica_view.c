#include "lib/view/async_replica_view.h"

#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/async_replica.h"
#include "lib/cluster/sync_replica.h"
#include "lib/cluster/units.h"
#include "lib/base/cleanup.h"

char *async_replica_view_status_text(const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__AsyncReplica *c = d->replica;
	_cleanup_free_ char *age = units_format_ms(async_replica_lag_ms(d, now_ms)),
			    *limit = units_format_seconds(c->rpo_s), *loss = async_replica_loss_text(d, now_ms);
	struct buf text = {0};
	char *ret;

	buf_printf(&text, "replica on %s: ", c->host);
	if (!c->time_ms)
		buf_printf(&text, "not complete yet, so its disks are on %s alone", c->from);
	else if (async_replica_find_missing_disk(d))
		buf_printf(&text, "lacks the disk %s", async_replica_find_missing_disk(d)->vdev);
	else if (!*d->host || d->disks_only)
		buf_printf(&text, "lacks %s", loss);
	else if (async_replica_lag_ms(d, now_ms) == ASYNC_REPLICA_UNKNOWN)
		buf_printf(&text, "dated in the future, so check the clocks");
	else
		buf_printf(&text, "%s old", age);
	if (c->time_ms && !c->rpo_s)
		buf_printf(&text, ", needs a manual promotion");
	else if (c->time_ms && async_replica_lag_ms(d, now_ms) != ASYNC_REPLICA_UNKNOWN &&
		 async_replica_lag_ms(d, now_ms) > c->rpo_s * 1000ull)
		buf_printf(&text, ", more than --rpo %s", limit);
	if (*c->reason)
		buf_printf(&text, "; the last try failed: %s", c->reason);
	ret = str_dup(buf_str(&text));
	buf_free(&text);
	return ret;
}

json_t *async_replica_view_status_json(const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__AsyncReplica *c = d->replica;

	return json_pack("{s:s, s:s, s:s, s:I, s:I, s:b, s:I, s:o, s:b, s:I, s:I, s:s}", "domain", d->spec->name,
			 "from", c->from, "to", c->host, "every_s", (json_int_t)c->every_s, "rpo_s",
			 (json_int_t)c->rpo_s, "complete", c->time_ms != 0, "time_ms", (json_int_t)c->time_ms, "age_ms",
			 c->time_ms && async_replica_lag_ms(d, now_ms) != ASYNC_REPLICA_UNKNOWN
				 ? json_integer((json_int_t)async_replica_lag_ms(d, now_ms))
				 : json_null(),
			 "failover", async_replica_can_fail_over(d, now_ms), "read_bytes", (json_int_t)c->read_bytes,
			 "sent_bytes", (json_int_t)c->sent_bytes, "reason", c->reason);
}

/* Returns a volume of the domain that has one of its two synchronous replicas on the host, or NULL. */
static const Gantry__Volume *find_sync_replica_volume_on_host(const Gantry__ClusterModel *s, const Gantry__Domain *d,
							      const char *host)
{
	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];

		if (v->replica && (!strcmp(v->host, host) || !strcmp(v->replica->host, host)) &&
		    derived_disk_of_volume(d->spec, v))
			return v;
	}
	return NULL;
}

static void append_last_replica_warning(const Gantry__Domain *d, const Gantry__Volume *v, const char *host,
					struct buf *out)
{
	bool first = strcmp(v->host, host) == 0;
	const char *other = first ? v->replica->host : v->host;
	bool failed = *sync_replica_status(v, other)->fault;

	if (failed || (first && v->replica->state != GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT))
		buf_printf(out, "%s has no current replica of '%s/%s' while %s is away: the one on %s %s\n",
			   d->spec->name, v->pool, v->name, host, other, failed ? "has failed" : "is old");
	else
		buf_printf(out, "%s has one replica left while %s is away, on %s\n", d->spec->name, host, other);
}

void async_replica_view_warn_host_loss(const Gantry__CtlModel *m, const char *host, uint64_t now_ms,
				       struct buf *ret_lines)
{
	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		const Gantry__Volume *v = find_sync_replica_volume_on_host(m->model, d, host);
		_cleanup_free_ char *text = d->replica ? async_replica_view_status_text(d, now_ms) : NULL;

		if (v)
			append_last_replica_warning(d, v, host, ret_lines);
		else if (d->replica && strcmp(d->replica->host, host) == 0)
			buf_printf(ret_lines, "%s has one replica left while %s is away, on %s (%s)\n", d->spec->name,
				   host, d->replica->from, text);
		else if (d->replica && strcmp(d->replica->from, host) == 0)
			buf_printf(ret_lines, "%s has its disks on %s and waits for it (%s)\n", d->spec->name, host,
				   text);
	}
}
