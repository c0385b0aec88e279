#include "clusterd/daemon/jobs/key_rotation.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "clusterd/daemon/corosync/corosync_key.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_call.h"

#define STEP(x) GANTRY__COROSYNC_KEY_STEP__COROSYNC_KEY_STEP_##x
#define PATH_NEXT_KEY PATH_COROSYNC_AUTHKEY COROSYNC_KEY_NEXT_SUFFIX
#define CONNECT_MS 2000
#define REPLY_MS 5000
#define QUIET_MS 3000	    /* without a change of corosync.conf or of the ring, before a key is committed */
#define NEW_MEMBER_MS 15000 /* the same, while a new member is expected in the ring */
#define DEFER_MS 3000	    /* one reload serves the whole ring, so the others give its first node this long */

struct key_peer {
	struct key_rotation *rotation;
	uint32_t node_id;
	uint64_t generation; /* of the key that it has installed */
	struct rpc_call *call;
};

struct key_rotation {
	struct controller *controller;
	struct corosync_key installed, next; /* the files; if they are equal, corosync has yet to load the key */
	struct corosync_key newer, offered;  /* from other members */
	struct key_peer peers[LIMIT_MEMBERS];
	bool proposing, reloading;
	uint64_t agreed_ms; /* since when the whole ring has installed the key; 0: it has not */
	uint64_t unquiet_ms;
	size_t n_ring;
};

static uint64_t key_rotation_now_ms(const struct key_rotation *k)
{
	return uv_now(k->controller->loop);
}

/* Returns NULL unless this host has the cluster's present state. */
static const Gantry__CorosyncKey *current_key_state(const struct key_rotation *k)
{
	static const Gantry__CorosyncKey never_rotated = GANTRY__COROSYNC_KEY__INIT;

	if (!node_is_caught_up(cluster_node_state_machine(k->controller->node)))
		return NULL;
	return cluster_node_model(k->controller->node)->state->corosync_key ?: &never_rotated;
}

/* ---- asking the other members */

static void on_key_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct key_peer *peer = data;
	struct key_rotation *k = peer->rotation;
	struct corosync_key key;

	peer->call = NULL;
	if (reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_COROSYNC_KEY && !k->controller->on_closed &&
	    !cluster_node_is_former_member(k->controller->node, peer->node_id)) {
		const Gantry__CtlCorosyncKey *has = reply->corosync_key;

		peer->generation = has->generation;
		corosync_key_parse(has->installed.data, has->installed.len, &key);
		if (key.generation > k->newer.generation)
			k->newer = key;
		if (has->offered.len)
			corosync_key_parse(has->offered.data, has->offered.len, &k->offered);
	}
	controller_job_ended(k->controller);
}

static void request_key_of_peer(struct key_rotation *k, struct key_peer *peer, const struct corosync_node *node)
{
	struct rpc_call_options options = {.port = PORT_CTL,
					   .host = node->name,
					   .seeks_members = true,
					   .connect_ms = CONNECT_MS,
					   .timeout_ms = REPLY_MS};
	Gantry__CtlCorosyncKeyRequest request = GANTRY__CTL_COROSYNC_KEY_REQUEST__INIT;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	_cleanup_free_ char *addresses = NULL;
	char *links[LIMIT_LINKS];

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		links[link] = (char *)node->addresses[link];
	options.address = addresses = address_list_new(links[0], links, LIMIT_LINKS);
	request.generation = k->installed.generation;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_COROSYNC_KEY_REQUEST;
	message.corosync_key_request = &request;
	if (peer->node_id != node->node_id)
		*peer = (struct key_peer){.rotation = k, .node_id = node->node_id};
	peer->call = rpc_call(k->controller->loop, &options, &message, on_key_reply, peer);
	k->controller->jobs++;
}

/* The peers are those of corosync.conf: a host that has just joined has no model. */
static void request_keys_of_peers(struct key_rotation *k, const struct corosync_sync *sync)
{
	for (size_t i = 0; i < sync->file.n; i++)
		if (!k->peers[i].call && sync->file.node[i].node_id != sync->own_id &&
		    !cluster_node_is_former_member(k->controller->node, sync->file.node[i].node_id))
			request_key_of_peer(k, &k->peers[i], &sync->file.node[i]);
}

/* ---- a key that is on offer */

static void on_key_step_result(void *data, const Gantry__CommandResult *result)
{
	((struct key_rotation *)data)->proposing = false;
}

static void propose_key_step(struct key_rotation *k, Gantry__CorosyncKeyStep step, struct corosync_key *key)
{
	Gantry__CmdCorosyncKeyStep body = GANTRY__CMD_COROSYNC_KEY_STEP__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	body.step = step;
	body.generation = key->generation;
	body.fingerprint = key->fingerprint;
	command.body_case = GANTRY__COMMAND__BODY_COROSYNC_KEY_STEP;
	command.corosync_key_step = &body;
	k->proposing = true;
	cluster_node_propose(k->controller->node, &command, on_key_step_result, k);
}

static int stage_key(struct key_rotation *k, const struct corosync_key *key, struct err *err)
{
	int rc = atomic_file_write(PATH_NEXT_KEY, key->bytes, key->len, 0400, err);

	if (rc == 0)
		k->next = *key;
	return rc;
}

static int offer_new_key(struct key_rotation *k, const Gantry__CorosyncKey *state, struct err *err)
{
	int rc = corosync_key_generate(cluster_node_model(k->controller->node)->state,
				       MAX(state->generation, k->installed.generation) + 1, &k->offered, err);

	if (rc == 0)
		rc = stage_key(k, &k->offered, err);
	if (rc == 0)
		propose_key_step(k, STEP(OFFER), &k->next);
	return rc;
}

/* Returns a host that joins or is promoted, and is not ready for the key; or NULL. It is about to enter the ring with
 * the former key, and would split the ring if it did so just before the reload. */
static const char *expected_member(const struct key_rotation *k, const Gantry__CorosyncKey *state,
				   const struct corosync_sync *sync)
{
	for (size_t i = 0; i < sync->wanted.n; i++) {
		const struct corosync_node *node = &sync->wanted.node[i];

		if (!model_is_voter(cluster_node_model(k->controller->node)->state, node->node_id) &&
		    !pb_strings_contain(state->ready, state->n_ready, node->name))
			return node->name;
	}
	return NULL;
}

/* Members outside of the ring fetch the key when they return. */
static int commit_key_if_ring_is_ready(struct key_rotation *k, const Gantry__CorosyncKey *state,
				       const struct corosync_sync *sync, struct err *err)
{
	const char *expected = expected_member(k, state, sync);

	if (expected && key_rotation_now_ms(k) - k->unquiet_ms < NEW_MEMBER_MS)
		return err_set(err, EAGAIN, "%s is about to become a member", expected);
	for (size_t i = 0; i < sync->n_ring; i++) {
		const struct corosync_node *node = corosync_nodes_find(&sync->wanted, sync->ring[i]);

		if (node && !pb_strings_contain(state->ready, state->n_ready, node->name))
			return err_set(err, EAGAIN, "%s is not ready for it", node->name);
	}
	if (key_rotation_now_ms(k) - k->unquiet_ms < QUIET_MS)
		return err_set(err, EAGAIN, "the membership keeps changing");
	propose_key_step(k, STEP(COMMIT), &k->next);
	return 0;
}

static int prepare_next_key(struct key_rotation *k, const Gantry__CorosyncKey *state, const struct corosync_sync *sync,
			    struct err *err)
{
	bool leads = cluster_node_is_leader(k->controller->node);
	int rc = 0;

	if (!corosync_key_is(&k->next, state->offered)) {
		/* A former leader may have taken its offer with it. */
		if (leads)
			return offer_new_key(k, state, err);
		if (!*state->offered)
			return 0;
		rc = corosync_key_is(&k->offered, state->offered) ? stage_key(k, &k->offered, err)
								  : err_set(err, ENOKEY, "no member has sent it");
	}
	if (rc < 0)
		return rc;
	rc = corosync_sync_check_key_reload(sync, err);
	if ((rc == 0) !=
	    pb_strings_contain(state->ready, state->n_ready, cluster_node_local_host_name(k->controller->node)))
		propose_key_step(k, rc == 0 ? STEP(READY) : STEP(NOT_READY), &k->next);
	else if (rc == 0 && leads)
		rc = commit_key_if_ring_is_ready(k, state, sync, err);
	return rc;
}

/* ---- a key that is committed */

static int install_committed_key(struct key_rotation *k, const Gantry__CorosyncKey *state, struct err *err)
{
	int rc = 0;

	if (k->newer.generation > k->installed.generation)
		rc = stage_key(k, &k->newer, err);
	else if (!state || state->generation <= k->installed.generation)
		return 0;
	else if (!corosync_key_is(&k->next, state->fingerprint))
		return state->requested && !state->activating ? 0 : err_set(err, ENOKEY, "no member has sent it");
	if (rc == 0)
		rc = atomic_file_write(PATH_COROSYNC_AUTHKEY, k->next.bytes, k->next.len, 0400, err);
	if (rc < 0)
		return rc;
	log_notice("key %" PRIu64 " of corosync is installed", k->next.generation);
	fault_point("corosync-key.installed");
	k->installed = k->next;
	k->reloading = false;
	k->agreed_ms = 0;
	return 0;
}

/* A reload makes each node of the ring read its own file, and cuts off those that have another key there. */
static int check_ring_has_installed_key(const struct key_rotation *k, const struct corosync_sync *sync, struct err *err)
{
	if (!sync->running || !sync->n_ring)
		return err_set(err, EAGAIN, "corosync does not run");
	for (size_t i = 0; i < sync->n_ring; i++) {
		const struct corosync_node *node = corosync_nodes_find(&sync->file, sync->ring[i]);
		const struct key_peer *peer = node ? &k->peers[node - sync->file.node] : NULL;

		if (node && node->node_id != sync->own_id &&
		    !cluster_node_is_former_member(k->controller->node, node->node_id) &&
		    (peer->node_id != node->node_id || peer->generation != k->installed.generation))
			return err_set(err, EAGAIN, "%s has not installed it", node->name);
	}
	return 0;
}

static int load_installed_key(struct key_rotation *k, const Gantry__CorosyncKey *state, struct corosync_sync *sync,
			      struct err *err)
{
	bool by_another =
		state && state->generation == k->installed.generation && !state->activating && !state->requested;
	int rc;

	if (by_another || (k->reloading && !sync->reload_pending)) {
		k->next = (struct corosync_key){0};
		return atomic_file_delete(PATH_NEXT_KEY, err);
	}
	rc = check_ring_has_installed_key(k, sync, err);
	sync->reload_forbidden = rc < 0;
	k->agreed_ms = rc < 0 ? 0 : k->agreed_ms ?: key_rotation_now_ms(k);
	if (rc == 0 && (sync->ring[0] == sync->own_id || key_rotation_now_ms(k) - k->agreed_ms >= DEFER_MS))
		k->reloading = sync->reload_pending = true;
	return rc ?: err_set(err, EAGAIN, "corosync has not loaded it");
}

static int take_key_rotation_step(struct key_rotation *k, struct corosync_sync *sync, struct err *err)
{
	const Gantry__CorosyncKey *state = current_key_state(k);
	int rc;

	corosync_key_read(PATH_COROSYNC_AUTHKEY, &k->installed, NULL);
	corosync_key_read(PATH_NEXT_KEY, &k->next, NULL);
	rc = install_committed_key(k, state, err);
	sync->reload_forbidden = rc < 0;
	sync->write_forbidden = state && state->activating;
	if (rc == 0 && corosync_key_is(&k->next, k->installed.fingerprint))
		rc = load_installed_key(k, state, sync, err);
	/* A host without the cluster's state may be cut off because it has missed a rotation. */
	if (rc < 0 || !state || state->requested)
		request_keys_of_peers(k, sync);
	if (rc < 0 || !state || k->proposing)
		return rc;
	if (state->activating)
		propose_key_step(k, STEP(ACTIVATED), &k->installed);
	else if (state->requested)
		rc = prepare_next_key(k, state, sync, err);
	return rc;
}

void key_rotation_step(struct key_rotation *k, struct corosync_sync *sync, struct err *obstacle)
{
	int rc;

	if (sync->wanted_changed || sync->reload_pending || sync->n_ring != k->n_ring)
		k->unquiet_ms = key_rotation_now_ms(k);
	k->n_ring = sync->n_ring;
	rc = take_key_rotation_step(k, sync, obstacle);
	if (rc < 0)
		err_prefix(obstacle, rc, "corosync does not get its new key");
	else
		*obstacle = (struct err){0};
}

struct key_rotation *key_rotation_new(struct controller *controller)
{
	struct key_rotation *k = mem_alloc(sizeof(*k));

	k->controller = controller;
	for (size_t i = 0; i < LIMIT_MEMBERS; i++)
		k->peers[i].rotation = k;
	return k;
}

void key_rotation_cancel_requests(struct key_rotation *k)
{
	for (size_t i = 0; i < LIMIT_MEMBERS; i++)
		rpc_call_cancel(k->peers[i].call);
}

void key_rotation_free(struct key_rotation *k)
{
	explicit_bzero(k, sizeof(*k));
	free(k);
}
