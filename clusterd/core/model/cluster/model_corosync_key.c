/* The rotation of corosync's key (docs/internals/corosync-key.md). The model has only fingerprints. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/model_internal.h"
#include "lib/cluster/derived.h"

#define STEP(x) GANTRY__COROSYNC_KEY_STEP__COROSYNC_KEY_STEP_##x
#define FINGERPRINT_CHARS 64

static void set_offered_corosync_key(Gantry__CorosyncKey *key, const char *fingerprint)
{
	pb_set_string(&key->offered, fingerprint);
	pb_set_string_array(&key->ready, &key->n_ready, NULL, 0);
}

/* Whoever is the reason may have the key that is on offer. */
static void request_corosync_key_rotation(Gantry__ClusterModel *s)
{
	if (!s->corosync_key)
		s->corosync_key = PB_NEW(Gantry__CorosyncKey, gantry__corosync_key__init);
	s->corosync_key->requested = true;
	set_offered_corosync_key(s->corosync_key, NULL);
}

void model__member_left(struct model_apply *a, const Gantry__Host *h)
{
	request_corosync_key_rotation(a->s);
	model__log_event(a, INFO, "host", h->name, "member-keys-exposed",
			 "%s had the cluster's keys: corosync's key is being rotated; unless you trust that machine, "
			 "also run 'clusterctl cert rotate-ca'",
			 h->name);
}

int model__corosync_key_rotate(struct model_apply *a, const Gantry__CmdCorosyncKeyRotate *c)
{
	request_corosync_key_rotation(a->s);
	return 0;
}

static void set_member_ready_for_key(Gantry__CorosyncKey *key, const char *host, bool ready)
{
	for (size_t i = key->n_ready; i-- > 0;)
		if (model_str_equal(key->ready[i], host)) {
			free(key->ready[i]);
			pb_array_remove(&key->ready, &key->n_ready, i);
		}
	if (ready)
		pb_string_append(&key->ready, &key->n_ready, host);
}

static bool is_corosync_key_step_due(const Gantry__CorosyncKey *key, const Gantry__CmdCorosyncKeyStep *c)
{
	if (c->step == STEP(ACTIVATED))
		return key->activating && c->generation == key->generation;
	if (!key->requested || key->activating || c->generation <= key->generation ||
	    strlen(c->fingerprint) != FINGERPRINT_CHARS)
		return false;
	return c->step == STEP(OFFER) || model_str_equal(c->fingerprint, key->offered);
}

int model__corosync_key_step(struct model_apply *a, const Gantry__CmdCorosyncKeyStep *c)
{
	const Gantry__Host *h = model_host_by_node_id(a->m, a->cmd->proposer);
	Gantry__CorosyncKey *key = a->s->corosync_key;

	if (!h || !derived_is_corosync_member(h))
		return model__refuse(a, STATUS(PERMISSION), "only a member can change corosync's key");
	if (!key || !is_corosync_key_step_due(key, c) ||
	    (c->step == STEP(COMMIT) && !pb_strings_contain(key->ready, key->n_ready, h->name)))
		return model__refuse(a, STATUS(RETRY), "the rotation of corosync's key is at another step");
	if (c->step == STEP(OFFER)) {
		set_offered_corosync_key(key, c->fingerprint);
	} else if (c->step == STEP(COMMIT)) {
		pb_set_string(&key->fingerprint, c->fingerprint);
		set_offered_corosync_key(key, NULL);
		key->generation = c->generation;
		key->requested = false;
		key->activating = true;
	} else if (c->step == STEP(ACTIVATED)) {
		key->activating = false;
		key->rotated_ms = a->cmd->time_ms;
		model__log_event(a, INFO, "cluster", a->s->cluster_name, "corosync-key-rotated",
				 "corosync has a new key");
	} else {
		set_member_ready_for_key(key, h->name, c->step == STEP(READY));
	}
	return 0;
}
