/* The options of a migration, completed with the cluster's settings, and its destination if none was named. */
#include <inttypes.h>
#include <stdio.h>

#include "lib/cluster/migration.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/domains/placement.h"

#define POST_COPY(x) GANTRY__POST_COPY__POST_COPY_##x
#define PLANE(x) GANTRY__DATA_PLANE__DATA_PLANE_##x

/* ---- the options ------------------------------------------------------------- */

int model__migration_check_options(struct model_apply *a, const char *kind, const char *name,
				   const Gantry__MigrationOptions *o)
{
	if (!protobuf_c_enum_descriptor_get_value(&gantry__data_plane__descriptor, o->plane))
		return model__refuse(a, STATUS(BAD_DATA), "%s '%s': unknown data plane (%d)", kind, name, o->plane);
	if (!protobuf_c_enum_descriptor_get_value(&gantry__compression__descriptor, o->compression))
		return model__refuse(a, STATUS(BAD_DATA), "%s '%s': unknown compression (%d)", kind, name,
				     o->compression);
	if (!protobuf_c_enum_descriptor_get_value(&gantry__post_copy__descriptor, o->post_copy))
		return model__refuse(a, STATUS(BAD_DATA), "%s '%s': unknown post-copy mode (%d)", kind, name,
				     o->post_copy);
	if (o->plane == PLANE(DIRECT) && !SETTING(a->s, MIGRATION_TRUSTED))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "%s '%s': the direct plane sends its memory in the clear, and the cluster's "
				     "migration network is not trusted; if no one else has access to it: "
				     "clusterctl cluster set migration-trusted=yes",
				     kind, name);
	if (o->max_downtime_ms > MIGRATION_DOWNTIME_MS_MAX || o->deadline_ms > MIGRATION_DEADLINE_MS_MAX ||
	    o->max_pause_ms > MIGRATION_PAUSE_MS_MAX)
		return model__refuse(a, STATUS(BAD_DATA),
				     "%s '%s': at most %d ms of downtime, %d ms until the deadline, %d ms of pause",
				     kind, name, MIGRATION_DOWNTIME_MS_MAX, MIGRATION_DEADLINE_MS_MAX,
				     MIGRATION_PAUSE_MS_MAX);
	if (!*o->cluster && o->n_pools + o->n_networks + o->n_isos)
		return model__refuse(
			a, STATUS(BAD_DATA),
			"%s '%s': 'pools', 'networks' and 'isos' are only for a migration to another cluster", kind,
			name);
	if (o->channels > LIMIT_MIGRATION_CHANNELS)
		return model__refuse(a, STATUS(BAD_DATA), "%s '%s': %u channels are more than %d", kind, name,
				     o->channels, LIMIT_MIGRATION_CHANNELS);
	return 0;
}

void migration_complete_limits(const struct model *m, const Gantry__DomainSpec *spec, Gantry__MigrationOptions *o)
{
	bool on_request = model_feature_level(m) >= LEVEL_1_1;

	if (on_request && !o->max_downtime_ms && !o->max_pause_ms)
		o->max_pause_ms = MIGRATION_PAUSE_MS_DEFAULT;
	if (!o->max_downtime_ms)
		o->max_downtime_ms = MIGRATION_DOWNTIME_MS_DEFAULT;
	if (o->post_copy == POST_COPY(AUTO) && (on_request || spec->huge_pages == GANTRY__HUGE_PAGES__HUGE_PAGES_1G))
		o->post_copy = POST_COPY(NEVER);
	/* virtiofsd maps the guest's memory, and cannot wait for pages. */
	if (spec->n_shares)
		o->post_copy = POST_COPY(NEVER);
}

int model__effective_migration_options(struct model_apply *a, const Gantry__Domain *d,
				       const Gantry__MigrationOptions *requested, Gantry__MigrationOptions **ret)
{
	Gantry__MigrationOptions *o =
		requested ? pb_clone(requested) : PB_NEW(Gantry__MigrationOptions, gantry__migration_options__init);
	int rc;

	migration_complete_limits(a->m, d->spec, o);
	if (!o->plane)
		o->plane = (Gantry__DataPlane)SETTING(a->s, MIGRATION_PLANE);
	if (!o->compression)
		o->compression = (Gantry__Compression)SETTING(a->s, MIGRATION_COMPRESSION);
	rc = model__migration_check_options(a, "domain", d->spec->name, o);
	if (rc)
		gantry__migration_options__free_unpacked(o, NULL);
	else
		*ret = o;
	return rc;
}

/* ---- the destination ----------------------------------------------------------- */

/* Returns the task that drains this host, or NULL. */
const Gantry__Task *model_find_drain_migration(const struct model *m, const char *host)
{
	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->state == TASK(RUNNING) && task->drain && model_str_equal(task->source, host))
			return task;
	}
	return NULL;
}

int model__require_migration_dest(struct model_apply *a, const Gantry__Domain *d, const Gantry__CmdMigrateStart *c,
				  const char **ret)
{
	const Gantry__Task *emptied =
		c->drain && !model_str_empty(c->destination) ? model_find_drain_migration(a->m, c->destination) : NULL;

	/* Two draining hosts that migrate to each other would never be empty. */
	if (emptied)
		return model__refuse(
			a, STATUS(CONSTRAINT),
			"domain '%s' cannot migrate to %s: it is being drained itself (task %llu); choose another host",
			d->spec->name, c->destination, (unsigned long long)emptied->id);
	*ret = c->destination;
	if (!model_str_empty(c->destination))
		return 0;
	return model__refuse(a, STATUS(RETRY), "domain '%s': no host was chosen for it yet; try again", d->spec->name);
}

/* ---- retries ------------------------------------------------------------------------------- */

/* Traffic to a host with a migration network stays there. */
static bool have_redundant_links(const Gantry__Host *source, const Gantry__Host *destination)
{
	return source && destination && source->n_links > 1 && destination->n_links > 1 &&
	       !*destination->migration_address;
}

bool model__migration_retry(struct model_apply *a, Gantry__Task *task, const char *reason)
{
	if (task->remote || task->cancel_requested || task->retries >= MIGRATION_RETRIES_MAX ||
	    !have_redundant_links(model_host(a->m, task->source), model_host(a->m, task->destination)))
		return false;
	task->retries++;
	task->retry_id = a->s->next_task_id++;
	task->stage = STAGE(NONE);
	model__task_add_note(a, task, WARNING, "attempt %u was interrupted, and the migration began again: %s",
			     task->retries, reason);
	a->migrations_changed = true;
	return true;
}
