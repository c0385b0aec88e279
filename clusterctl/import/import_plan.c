#include "clusterctl/import/import_plan.h"

#include <errno.h>

#include "clusterctl/ctl_client.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/spec/spec.h"

struct import_options import_options_of_request(const Gantry__CmdImportStart *c)
{
	return (struct import_options){.name = *c->name ? c->name : NULL,
				       .pool = *c->pool ? c->pool : NULL,
				       .format = *c->format ? c->format : NULL,
				       .networks = c->networks,
				       .n_networks = c->n_networks,
				       .disks = c->disks,
				       .n_disks = c->n_disks,
				       .settings = (const char **)c->settings,
				       .n_settings = c->n_settings,
				       .start = c->start,
				       .request = c,
				       .template = c->target == GANTRY__IMPORT_TARGET__IMPORT_TARGET_TEMPLATE};
}

Gantry__Volume import_disk_volume(const struct import_disk *disk, const char *pool)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;

	volume.pool = (char *)pool;
	volume.name = disk->volume;
	volume.format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	volume.size_bytes = disk->size_bytes;
	return volume;
}

Gantry__CmdDomainCreate import_machine_command(const struct import_options *options, const struct import_machine *m,
					       bool start)
{
	Gantry__CmdDomainCreate body = GANTRY__CMD_DOMAIN_CREATE__INIT;

	body.spec = m->spec;
	body.start = start;
	body.policy = m->policy;
	if (options->request && options->request->domain) {
		body.labels = options->request->domain->labels;
		body.n_labels = options->request->domain->n_labels;
	}
	return body;
}

static int try_imported_domain(struct ctl_client *c, const struct import_options *w, const struct import_machine *m,
			       bool start, struct err *err)
{
	_cleanup_free_ Gantry__Volume *volumes = mem_alloc((m->n_disks + 1) * sizeof(*volumes));
	Gantry__CmdDomainCreate body = import_machine_command(w, m, start);

	for (size_t i = 0; i < m->n_disks; i++) {
		volumes[i] = import_disk_volume(&m->disks[i], w->pool);
		PB_APPEND(&body, planned_volumes, &volumes[i]);
	}
	int rc = ctl_dry_run_command(c, &body.base, NULL, err);
	free(body.planned_volumes);
	return rc;
}

/* These put a domain before others, which not every user may do. Returns whether the machine had one. */
static bool drop_precedence(struct import_machine *m, const char *why)
{
	if (!m->policy && m->spec->cpu_weight <= SPEC_DEFAULT_WEIGHT)
		return false;
	xlcfg_warnings_add(&m->notes,
			   str_printf("%s: its start order and CPU weight are not imported: %s", m->file, why));
	gantry__ha_policy__free_unpacked(TAKE_PTR(m->policy), NULL);
	m->spec->cpu_weight = SPEC_DEFAULT_WEIGHT;
	return true;
}

int import_machine_check(struct invocation *inv, const struct import_options *w, struct import_machine *m)
{
	struct err why = {0};
	int rc = import_machine_check_conflicts(inv, w, m);

	if (rc < 0 || !w->model)
		return rc;
	rc = try_imported_domain(inv->client, w, m, w->start && !w->template, &inv->err);
	if (rc < 0 && inv->err.status == STATUS(PERMISSION) && drop_precedence(m, inv->err.text)) {
		inv->err = (struct err){0};
		rc = try_imported_domain(inv->client, w, m, w->start && !w->template, &inv->err);
	}
	if (rc == 0 && !w->start && !w->template && try_imported_domain(inv->client, w, m, true, &why) == -EREMOTEIO)
		xlcfg_warnings_add(&m->notes, str_printf("%s: it cannot start now: %s", m->file, why.text));
	return rc;
}

void import_machine_describe(const struct import_machine *m, Gantry__ImportPlan *plan)
{
	plan->spec = m->spec ? pb_clone(m->spec) : NULL;
	for (size_t i = 0; i < m->n_disks; i++) {
		Gantry__ImportDisk *disk = PB_NEW(Gantry__ImportDisk, gantry__import_disk__init);

		pb_set_string(&disk->vdev, m->disks[i].vdev);
		pb_set_string(&disk->file, m->disks[i].file);
		pb_set_string(&disk->volume, m->disks[i].volume);
		disk->size_bytes = m->disks[i].size_bytes;
		PB_APPEND(plan, disks, disk);
	}
	for (size_t i = 0; i < m->notes.n; i++) {
		pb_repair_utf8(m->notes.lines[i]);
		pb_string_append(&plan->notes, &plan->n_notes, m->notes.lines[i]);
	}
}
