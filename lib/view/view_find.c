#include "lib/view/view_find.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/condition.h"
#include "lib/cluster/derived.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"
#include "lib/base/limits.h"
#include "lib/pb/pbjson.h"

const Gantry__Host *view_find_host(const Gantry__CtlModel *m, const char *name)
{
	for (size_t i = 0; i < m->model->n_hosts; i++)
		if (strcmp(m->model->hosts[i]->name, name) == 0)
			return m->model->hosts[i];
	return NULL;
}

const Gantry__Host *view_host_by_node_id(const Gantry__CtlModel *m, uint32_t node_id)
{
	for (size_t i = 0; i < m->model->n_hosts; i++)
		if (m->model->hosts[i]->node_id == node_id)
			return m->model->hosts[i];
	return NULL;
}

const Gantry__HostSoft *view_find_host_status(const Gantry__CtlModel *m, uint32_t node_id)
{
	size_t at = derived_host_report_index(m, node_id);

	return at < m->n_soft && m->soft[at]->node_id == node_id ? m->soft[at] : NULL;
}

const Gantry__Pool *view_find_pool(const Gantry__CtlModel *m, const char *name)
{
	for (size_t i = 0; i < m->model->n_pools; i++)
		if (strcmp(m->model->pools[i]->name, name) == 0)
			return m->model->pools[i];
	return NULL;
}

static int compare_volume_names(const void *key, const void *item)
{
	const Gantry__Volume *a = key, *b = *(Gantry__Volume *const *)item;

	return strcmp(a->pool, b->pool) ?: strcmp(a->name, b->name);
}

const Gantry__Volume *view_find_volume(const Gantry__CtlModel *m, const char *pool, const char *name)
{
	const Gantry__ClusterModel *s = m->model;
	const Gantry__Volume key = {.pool = (char *)pool, .name = (char *)name};
	Gantry__Volume **found =
		s->n_volumes ? bsearch(&key, s->volumes, s->n_volumes, sizeof(*s->volumes), compare_volume_names)
			     : NULL;

	return found ? *found : NULL;
}

const Gantry__Network *view_find_network(const Gantry__CtlModel *m, const char *name)
{
	for (size_t i = 0; i < m->model->n_networks; i++)
		if (strcmp(m->model->networks[i]->name, name) == 0)
			return m->model->networks[i];
	return NULL;
}

const Gantry__Domain *view_find_domain(const Gantry__CtlModel *m, const char *name)
{
	char id[16];

	for (size_t i = 0; i < m->model->n_domains; i++) {
		const Gantry__Domain *d = m->model->domains[i];
		if (strcmp(d->spec->name, name) == 0 || strcmp(d->spec->uuid, name) == 0)
			return d;
		/* Compares IDs only if the name can be a number, because there may be thousands of domains. */
		if (name[0] < '0' || name[0] > '9')
			continue;
		snprintf(id, sizeof(id), "%u", d->id);
		if (strcmp(id, name) == 0)
			return d;
	}
	return NULL;
}

const Gantry__DomainReport *view_find_domain_status(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	const Gantry__Host *host = view_find_host(m, d->host);
	const Gantry__HostSoft *soft =
		view_find_host_status(m, host ? host->node_id : 0); /* 0: the user sees no hosts */

	for (size_t i = 0; soft && i < soft->n_domains; i++)
		if (strcmp(soft->domains[i]->uuid, d->spec->uuid) == 0 && soft->domains[i]->generation == d->generation)
			return soft->domains[i];
	return NULL;
}

const Gantry__SavedImage *view_find_saved_image(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	for (size_t i = 0; d && i < m->model->n_images; i++) {
		const Gantry__SavedImage *image = m->model->images[i];
		if (strcmp(image->domain_uuid, d->spec->uuid) == 0 &&
		    image->state == GANTRY__IMAGE_STATE__IMAGE_STATE_READY && !image->domain_stays)
			return image;
	}
	return NULL;
}

const char *view_domain_state_name(const Gantry__CtlModel *m, const Gantry__Domain *d)
{
	if (d->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED && view_find_saved_image(m, d))
		return "saved";
	return pbjson_enum_to_string(&gantry__domain_state__descriptor, d->state);
}

const Gantry__NetworkReport *view_find_host_network_status(const Gantry__HostSoft *soft, const Gantry__Network *n)
{
	for (size_t i = 0; soft && i < soft->n_networks; i++)
		if (strcmp(soft->networks[i]->name, n->name) == 0 && soft->networks[i]->number == n->number)
			return soft->networks[i];
	return NULL;
}

size_t view_count_host_domains(const Gantry__CtlModel *m, const char *host)
{
	size_t n = 0;

	for (size_t i = 0; i < m->model->n_domains; i++)
		n += strcmp(m->model->domains[i]->host, host) == 0;
	return n;
}

const char *view_find_network_fault(const Gantry__CtlModel *m, const Gantry__Host *h, const Gantry__Network *n)
{
	const Gantry__NetworkReport *reported = view_find_host_network_status(view_find_host_status(m, h->node_id), n);

	if (!reported)
		return NULL;
	if (!reported->ok)
		return *reported->reason ? reported->reason : "it is not available";
	return pb_strings_contain(h->dead_uplinks, h->n_dead_uplinks, n->name) ? "its uplink is down" : "";
}

char *view_bridge_no_uplink_warning(const Gantry__CtlModel *m, const Gantry__DomainSpec *spec)
{
	bool wanted = false, reported = false;

	for (size_t i = 0; i < spec->n_nics; i++)
		wanted = wanted || spec->nics[i]->bridge[0] == '\0';
	for (size_t i = 0; wanted && i < m->model->n_hosts; i++) {
		const Gantry__Host *h = m->model->hosts[i];

		if (condition_find(h->conditions, h->n_conditions, CONDITION(HOST_BRIDGE_ALONE)))
			reported = true;
		else if (h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE)
			return NULL;
	}
	return !reported ? NULL
			 : str_printf("domain %s will have no network connection: no host has a bridge with an uplink; "
				      "see 'clusterctl cluster verify'",
				      spec->name);
}

Gantry__MigrationProgress *view_find_task_progress(const Gantry__CtlModel *m, const Gantry__Task *task)
{
	/* While an import creates a volume, the task of that has the progress. */
	for (size_t i = 0; m && task->import && i < m->model->n_tasks; i++)
		if (m->model->tasks[i]->part_of == task->id &&
		    m->model->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			task = m->model->tasks[i];
	for (size_t i = 0; m && i < m->n_soft; i++)
		for (size_t k = 0; k < m->soft[i]->n_progress; k++)
			if (m->soft[i]->progress[k]->task_id == task->id)
				return m->soft[i]->progress[k];
	return NULL;
}
