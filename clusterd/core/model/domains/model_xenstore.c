/* The domains' own parts of XenStore (lib/cluster/domain_data.h), and what administrators request by writing there. */
#include <stdlib.h>

#include "lib/cluster/domain_data.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "lib/base/cleanup.h"

static Gantry__DomainData *ensure_xenstore_data(Gantry__Domain *d)
{
	if (!d->data)
		d->data = PB_NEW(Gantry__DomainData, gantry__domain_data__init);
	return d->data;
}

/* ---- by users ---- */

static int remove_xenstore_key(struct model_apply *a, Gantry__Domain *d, const char *key)
{
	if (!d->data || !domain_data_remove_xs_subtree(d->data, key))
		return model__refuse(a, STATUS(NO_SUCH), "domain '%s' has no key '%s'; see 'clusterctl show %s'",
				     d->spec->name, key, d->spec->name);
	return 0;
}

static int set_xenstore_key(struct model_apply *a, Gantry__Domain *d, const char *key, const char *value)
{
	const Gantry__DataNode *old = domain_data_find_xs_key(d->data, key);
	size_t others = domain_data_xenstore_bytes(d->data) - (old ? domain_data_xs_node_bytes(old) : 0),
	       len = strlen(value);
	Gantry__DataNode *node;

	if (len > LIMIT_DATA_VALUE_BYTES)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': the value has %zu bytes; the limit is %d",
				     d->spec->name, len, LIMIT_DATA_VALUE_BYTES);
	node = domain_data_xs_node_new(key, value, len);
	pb_set_string(&node->permissions, old ? old->permissions : NULL);
	if (others + domain_data_xs_node_bytes(node) > LIMIT_DATA_BYTES ||
	    (!old && d->data && d->data->n_nodes >= LIMIT_DATA_NODES)) {
		gantry__data_node__free_unpacked(node, NULL);
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' can have %d keys with %u KiB in all; remove some with 'clusterctl "
				     "set-data --remove %s KEY'",
				     d->spec->name, LIMIT_DATA_NODES, LIMIT_DATA_BYTES >> 10, d->spec->name);
	}
	domain_data_put_xs_key(ensure_xenstore_data(d), node);
	return 0;
}

int model__xenstore_data_set(struct model_apply *a, const Gantry__CmdXenstoreDataSet *c)
{
	Gantry__Domain *d = model_domain(a->m, c->domain);
	_cleanup_free_ char *key = *c->key == '/' ? str_dup(c->key + 1) : str_printf("data/%s", c->key);
	const char *fault = domain_data_validate_xs_key(key);
	int rc;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (domain_data_is_guest_xs_dir(key))
		fault = "every guest has this directory; name a key in it";
	if (fault)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': '%s' cannot be a key: %s", d->spec->name,
				     strlen(c->key) <= LIMIT_NAME_CHARS ? c->key : "...", fault);
	rc = c->remove ? remove_xenstore_key(a, d, key) : set_xenstore_key(a, d, key, c->value);
	if (rc)
		return rc;
	domain_data_log_admin_xs_write(d->data, key, c->remove);
	pb_set_string(&a->result->uuid, d->spec->uuid);
	return 0;
}

/* ---- by hosts ---- */

static bool is_active_domain_generation(const Gantry__Domain *d, uint64_t generation)
{
	return *d->host && d->generation == generation;
}

/* A host that has lost the domain may send its last report, unless a later host has sent one before. */
static bool is_xenstore_report_valid(const Gantry__Domain *d, const Gantry__CmdXenstoreDataReport *c)
{
	const Gantry__DomainData *known = d->data;

	if (!c->data || !domain_data_xs_nodes_are_valid(c->data) ||
	    c->data->written > domain_data_last_xs_write_seq(known) || (known && c->data->written < known->written))
		return false;
	if (is_active_domain_generation(d, c->generation))
		return true;
	return c->last && c->generation <= d->generation && c->generation + 1 >= d->generation &&
	       (!known || (known->generation <= c->generation && known->closed_generation < c->generation));
}

bool model__xenstore_report_is_due(const struct model *m, const Gantry__CmdXenstoreDataReport *c)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, c->uuid);

	if (!d || !is_xenstore_report_valid(d, c))
		return false;
	/* The host that continues the guest waits for the last report, even if it has no news. */
	return domain_data_xs_report_differs(d->data, c->data) ||
	       (!is_active_domain_generation(d, c->generation) && (*d->host || model_saved_image_of_domain(m, d)));
}

int model__xenstore_data_report(struct model_apply *a, const Gantry__CmdXenstoreDataReport *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	Gantry__DomainData *data;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'", c->uuid);
	if (!is_xenstore_report_valid(d, c))
		return model__refuse(a, STATUS(RETRY), "domain '%s': the report on its XenStore is outdated or invalid",
				     d->spec->name);
	data = domain_data_merge_xs_report(d->data, c->data);
	data->generation = c->generation;
	if (!is_active_domain_generation(d, c->generation))
		data->closed_generation = c->generation;
	if (d->data)
		gantry__domain_data__free_unpacked(d->data, NULL);
	d->data = data;
	return 0;
}

static bool is_xenstore_request_valid(const Gantry__Domain *d, const Gantry__CmdXenstoreDomainRequest *c)
{
	return d && is_active_domain_generation(d, c->generation) && d->state == DOM(RUNNING) && !d->task_id &&
	       c->id != (d->data ? d->data->request_id : 0);
}

bool model__xenstore_request_is_due(const struct model *m, const Gantry__CmdXenstoreDomainRequest *c)
{
	return is_xenstore_request_valid(model_domain_by_uuid(m, c->uuid), c);
}

/* Nobody waits for the result, so a refusal goes into the history. */
int model__xenstore_domain_request(struct model_apply *a, const Gantry__CmdXenstoreDomainRequest *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	Gantry__CmdDomainChange change = GANTRY__CMD_DOMAIN_CHANGE__INIT;

	if (!is_xenstore_request_valid(d, c))
		return model__refuse(a, STATUS(RETRY), "domain '%s' cannot be changed through XenStore now", c->uuid);
	ensure_xenstore_data(d)->request_id = c->id;
	change.domain = c->uuid;
	if (c->memory_bytes) {
		change.what_case = GANTRY__CMD_DOMAIN_CHANGE__WHAT_MEMORY_BYTES;
		change.memory_bytes = c->memory_bytes;
	} else {
		change.what_case = GANTRY__CMD_DOMAIN_CHANGE__WHAT_VCPUS;
		change.vcpus = c->vcpus;
	}
	if (model__domain_change(a, &change) == 0)
		return 0;
	model__log_event(a, WARNING, "domain", d->spec->name, "domain-change-failed",
			 "a write to XenStore on %s has no effect: %s", d->host, a->result->text);
	a->result->status = STATUS(OK);
	return 0;
}
