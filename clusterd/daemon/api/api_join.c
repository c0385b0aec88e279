/* Adds a host to the cluster. The order of the steps ensures that no quorum is required that cannot be reached:
 *   1. This host checks token, name and address, and signs the certificate request.
 *   2. HOST_ADMIT is committed: the host is in the model as JOINING, without a vote. Every member rewrites
 *      corosync.conf and reloads it. The host repeats its request until those in the ring have reported that.
 *   3. The host receives certificate, CA, corosync.conf, authkey and node id, and starts corosync and clusterd.
 *   4. The leader sees that the host is a member with a complete log, and proposes HOST_ADD (node_leader.c). Now the
 *      host has a vote.
 * If the host replaces a dead one of the same name (`replace`), that one is removed between steps 1 and 2.
 * A worker gets its file (worker_config.h) in place of corosync's, and is online once it follows a member. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/cluster/cluster_link.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "lib/cluster/derived.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/corosync/corosync_config.h"
#include "clusterd/daemon/worker_config.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define AUTHKEY_MAX 4096

static int read_file_for_join(const char *path, size_t max, struct buf *out, struct err *err)
{
	int rc = atomic_file_read(path, max, out, err);

	if (rc == -ENOENT)
		return err_set(err, ENOENT, "%s is not on this host", path);
	return rc;
}

/* Every member can accept hosts, a few seconds after it has joined itself (api_ca_key.c). */
static int read_ca_for_join(struct api *api, struct buf *cert, struct buf *key, struct err *err)
{
	int rc = read_file_for_join(api->config.ca_cert, LIMIT_PEM_BYTES, cert, err);

	if (rc == 0 && key)
		rc = read_file_for_join(api->config.ca_key, LIMIT_PEM_BYTES, key, err);
	if (rc == -ENOENT || (rc == 0 && key && !pki_find_key(cert, key, NULL)))
		return err_set_status(
			err, ENOENT, STATUS(UNAVAILABLE),
			"host %s cannot accept new hosts yet, because it is still fetching the key of the cluster's CA "
			"(%s) from the other hosts: try again in a few seconds, or on another host",
			api->config.host, api->config.ca_key);
	return rc;
}

void api__on_join_token_request(struct api_client *client, uint64_t id)
{
	struct api *api = client->api;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	const Gantry__Host *own = model_host(api->ops.model(api->data), api->config.host);
	Gantry__CtlTokenIs body = GANTRY__CTL_TOKEN_IS__INIT;
	char secret[JOIN_TOKEN_HEX + 1], fingerprint[65], token[JOIN_TOKEN_HEX + 67];
	struct buf cert = {0}, key = {0};
	struct err err = {0};
	int rc = read_ca_for_join(api, &cert, &key, &err);

	if (rc == 0)
		rc = pki_cert_fingerprint(&cert, fingerprint, &err);
	if (rc == 0)
		rc = join_tokens_make(&api->tokens, time(NULL), secret, &err);
	buf_free(&cert);
	pki_wipe(&key);
	if (rc < 0) {
		api__send_error(client, id, err_exit_status(&err, rc), "%s", err.text);
		return;
	}
	snprintf(token, sizeof(token), "%s.%s", fingerprint, secret);
	if (client->user)
		log_notice("user %s has created a join token", client->user->name);
	body.token = token;
	body.address = own ? own->address : (char *)"";
	body.links = own ? cluster_link_count(own) : 1;
	body.valid_s = JOIN_TOKEN_HOURS * 3600;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_TOKEN_IS;
	message.token_is = &body;
	api__send(client, id, &message);
}

/* Returns the host that a request describes, without a node id. Owner: caller. */
static Gantry__Host *new_host_of_join(const struct model *model, const Gantry__CtlJoin *join)
{
	Gantry__Host *host = PB_NEW(Gantry__Host, gantry__host__init);

	pb_set_string(&host->name, join->name);
	pb_set_string(&host->address, join->address);
	host->worker = join->worker;
	host->state = GANTRY__HOST_STATE__HOST_STATE_JOINING;
	model_number_links_of_new_host(model, host, join->links, join->n_links);
	return host;
}

/* Returns the host of this name if it was accepted before and has not joined yet, so that it repeats its request. */
static Gantry__Host *find_joining_host(const struct model *model, const Gantry__CtlJoin *join)
{
	Gantry__Host *host = model_host(model, join->name);

	if (!host || host->state != GANTRY__HOST_STATE__HOST_STATE_JOINING)
		return NULL;
	for (size_t i = 0; i < join->n_links; i++)
		if (cluster_link_find_address(host, join->links[i]) < 0)
			return NULL;
	return !strcmp(host->address, join->address) && host->worker == join->worker ? host : NULL;
}

/* Returns 0 if the new host may replace the host that has its name, otherwise an error with the remedy. */
static int check_host_name_taken(const struct model *model, const Gantry__CtlJoin *join, const Gantry__Host *host,
				 struct err *err)
{
	struct buf lost = {0};
	bool dead = host->state == GANTRY__HOST_STATE__HOST_STATE_DEAD;

	if (dead && join->replace)
		return 0;
	if (!dead)
		return err_set_status(
			err, EEXIST, STATUS(EXISTS),
			"a host %s is in the cluster already: choose another name (--host-name), or remove that one "
			"first ('clusterctl host delete %s'); if this is its machine, installed anew, say there that "
			"it is off ('clusterctl fence confirm %s --yes') and join with --replace",
			host->name, host->name, host->name);
	if (model_host_has_unique_data(model, host->name, &lost))
		err_set_status(err, EEXIST, STATUS(EXISTS),
			       "a host %s is in the cluster already, and dead: --replace takes its place; data that "
			       "only this host had is lost then: %s",
			       host->name, buf_str(&lost));
	else
		err_set_status(err, EEXIST, STATUS(EXISTS),
			       "a host %s is in the cluster already, and dead: --replace takes its place, --host-name "
			       "another name",
			       host->name);
	buf_free(&lost);
	return -EEXIST;
}

/* A token is FINGERPRINT.SECRET. */
static const char *join_token_secret(const Gantry__CtlJoin *join)
{
	const char *dot = strrchr(join->token, '.');

	return dot ? dot + 1 : join->token;
}

static int check_join_request(struct api *api, const Gantry__CtlJoin *join, struct err *err)
{
	const struct model *model = api->ops.model(api->data);
	const Gantry__Host *same;
	Gantry__Host *host;
	int rc;

	if (api->config.worker)
		return err_set_status(err, EPERM, STATUS(CONSTRAINT),
				      "host %s is a worker: join at the member that has printed the token",
				      api->config.host);
	if (!model->state->n_hosts)
		return err_set_status(err, EAGAIN, STATUS(UNAVAILABLE),
				      "host %s is in no cluster yet: run 'clusterctl cluster init' there first",
				      api->config.host);
	if (join_tokens_check(&api->tokens, join_token_secret(join), join->name, find_joining_host(model, join) != NULL,
			      time(NULL), err) < 0) {
		err->status = STATUS(PERMISSION);
		return -EACCES;
	}
	if (!pki_host_name_is_valid(join->name))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "'%s' is not a valid host name: use letters, digits, '-', '.', '_'", join->name);
	if (join->level < model_feature_level(model))
		return err_set_status(err, ENOTSUP, STATUS(CONSTRAINT),
				      "host %s runs %s, and this cluster is at %s: install that release there first",
				      join->name, feature_level_first_release(join->level),
				      feature_level_first_release(model_feature_level(model)));
	if (find_joining_host(model, join))
		return 0;
	same = model_host(model, join->name);
	if (same && check_host_name_taken(model, join, same, err) < 0)
		return -EEXIST;
	host = new_host_of_join(model, join);
	rc = model_check_links_of_new_host(model, host, err);
	gantry__host__free_unpacked(host, NULL);
	return rc < 0 || join->worker ? rc : model_check_corosync_can_change(model, err);
}

int api__check_join(struct api *api, const Gantry__CtlJoin *join, bool *ret_waited_for, struct err *err)
{
	*ret_waited_for = find_joining_host(api->ops.model(api->data), join) != NULL;
	return check_join_request(api, join, err);
}

/* Adds certificate, CA and authkey to the answer. corosync.conf is added when the host is in the model. */
static int prepare_join_reply(struct api *api, const Gantry__CtlJoin *join, Gantry__CtlJoined *joined, struct err *err)
{
	const Gantry__ClusterModel *s = api->ops.model(api->data)->state;
	struct buf ca = {0}, key = {0}, cert = {0}, authkey = {0};
	struct buf request = {.data = join->certificate_request.data, .len = join->certificate_request.len};
	int rc = read_ca_for_join(api, &ca, &key, err);

	if (rc == 0 && !join->worker)
		rc = read_file_for_join(api->config.corosync_authkey, AUTHKEY_MAX, &authkey, err);
	if (rc == 0)
		rc = pki_sign_host_csr(&ca, &key, &request, join->name, join->address, s->cluster_uuid, &cert, err);
	if (rc == 0) {
		certificates_append_chain(s, &cert);
		pb_set_bytes(&joined->certificate, cert.data, cert.len);
		pb_set_bytes(&joined->ca, ca.data, ca.len);
		pb_set_bytes(&joined->authkey, authkey.data, authkey.len);
		pb_set_string(&joined->cluster_name, s->cluster_name);
		pb_set_string(&joined->cluster_uuid, s->cluster_uuid);
	}
	buf_free(&ca);
	pki_wipe(&key);
	buf_free(&cert);
	buf_free(&authkey);
	return rc;
}

/* Adds the file that tells a host of the model where the members are. -EAGAIN: they are not ready for it. */
static int add_member_config_to_join_reply(struct api *api, const Gantry__Host *host, Gantry__CtlJoined *joined,
					   struct err *err)
{
	const struct model *model = api__model(api);
	struct buf old = {0}, text = {0};
	struct corosync_nodes nodes;
	uint32_t ring[LIMIT_MEMBERS];
	int rc = 0;

	if (!host->worker && model_check_ring_has_loaded_host(model, ring, api->ops.ring(api->data, ring), host, err))
		return -EAGAIN;
	for (size_t i = 0; i < model->state->n_hosts; i++)
		joined->members += derived_is_corosync_member(model->state->hosts[i]);
	if (host->worker) {
		worker_config_render(model->state, host->node_id, &text);
	} else {
		/* Based on this host's file: all members need the same settings of the ring and the quorum device. */
		rc = atomic_file_read(api->config.corosync_conf, COROSYNC_CONF_MAX, &old, err);
		corosync_config_nodes_of_model(model, &nodes);
		if (rc == 0 || rc == -ENOENT)
			rc = corosync_config_render(model->state->cluster_name, &nodes, rc == 0 ? buf_str(&old) : NULL,
						    &text, err);
	}
	pb_set_string(host->worker ? &joined->worker_file : &joined->corosync_conf, buf_str(&text));
	buf_free(&old);
	buf_free(&text);
	return rc;
}

/* api__refuse_member_only_request() has checked that the host is no worker any more. */
void api__on_corosync_files_request(struct api_client *client, uint64_t id)
{
	struct api *api = client->api;
	const Gantry__Host *host =
		client->remote ? model_host(api__model(api), rpc_conn_remote_cert_hostname(client->conn)) : NULL;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct buf authkey = {0};
	struct err err = {0};

	if (!host || !derived_is_corosync_member(host) || !api->ops.is_current(api->data)) {
		api__send_error(client, id, STATUS(UNAVAILABLE),
				"host %s has no quorum, or the asking host is no member", api->config.host);
		return;
	}
	message.body_case = GANTRY__CTL_MESSAGE__BODY_JOINED;
	message.joined = PB_NEW(Gantry__CtlJoined, gantry__ctl_joined__init);
	if (add_member_config_to_join_reply(api, host, message.joined, &err) < 0 ||
	    read_file_for_join(api->config.corosync_authkey, AUTHKEY_MAX, &authkey, &err) < 0) {
		api__send_error(client, id, err.status ?: STATUS(FAILED), "host %s: %s", api->config.host, err.text);
	} else {
		log_notice("host %s is promoted, and has received corosync's key", host->name);
		pb_set_bytes(&message.joined->authkey, authkey.data, authkey.len);
		api__send_with_secrets(client, id, &message);
	}
	buf_free(&authkey);
	gantry__ctl_joined__free_unpacked(message.joined, NULL);
}

static void on_host_admitted(struct api_request *r, const Gantry__CommandResult *result)
{
	struct api *api = r->api;
	const struct model *model = api->ops.model(api->data);
	const Gantry__Host *host = model_host(model, r->name);
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct err err = {0};
	int rc;

	api->join_running = false;
	if (result->status != STATUS(OK)) {
		if (r->client)
			api__send_error(r->client, r->id, result->status, "%s", result->text);
		return;
	}
	if (!host) {
		if (r->client)
			api__send_error(r->client, r->id, STATUS(FAILED), "host %s was removed while it joined",
					r->name);
		return;
	}
	rc = join_tokens_bind_to_host(&api->tokens, r->secret, r->name, &err);
	if (rc == 0)
		rc = add_member_config_to_join_reply(api, host, r->joined, &err);
	if (rc < 0) {
		if (r->client)
			api__send_error(r->client, r->id, rc == -EAGAIN ? STATUS(RETRY) : STATUS(FAILED), "%s",
					err.text);
		return;
	}
	log_notice("host %s (%s) was let in as node %u", host->name, host->address, host->node_id);
	r->joined->node_id = host->node_id;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_JOINED;
	message.joined = r->joined;
	if (r->client)
		api__send(r->client, r->id, &message);
}

static void admit_joining_host(struct api_request *r)
{
	struct api *api = r->api;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostAdmit admit = GANTRY__CMD_HOST_ADMIT__INIT;
	const Gantry__Host *repeating = model_host(api__model(api), r->name);
	Gantry__Certificate *issued =
		pki_describe(&(struct buf){.data = r->joined->certificate.data, .len = r->joined->certificate.len});

	r->host->node_id = repeating ? repeating->node_id : model_next_node_id(api__model(api));
	pb_set_string(&r->host->key_fingerprint, issued->key_fingerprint);
	gantry__certificate__free_unpacked(issued, NULL);
	if (repeating && !strcmp(repeating->key_fingerprint, r->host->key_fingerprint)) {
		api__end_request_with_status(r, STATUS(OK), "");
		return;
	}
	admit.host = r->host;
	command.body_case = GANTRY__COMMAND__BODY_HOST_ADMIT;
	command.host_admit = &admit;
	api__propose(r, &command);
}

/* Continues when the dead host was removed. If the client has disconnected, the new host is not added; it can repeat
 * its request, as the name is free now. */
static void on_replaced_host_removed(struct api_request *old, const Gantry__CommandResult *result)
{
	struct api_request *r = result->status == STATUS(OK) && old->client
					? api__request_new_as_actor(old->client, old->id, old->by)
					: NULL;

	if (!r) {
		old->api->join_running = false;
		if (result->status != STATUS(OK) && old->client)
			api__send_error(old->client, old->id, result->status, "%s", result->text);
		return;
	}
	r->joined = TAKE_PTR(old->joined);
	r->secret = TAKE_PTR(old->secret);
	r->name = TAKE_PTR(old->name);
	r->host = TAKE_PTR(old->host);
	r->then = on_host_admitted;
	admit_joining_host(r);
}

static void replace_dead_host(struct api_request *r, const Gantry__Host *dead)
{
	const struct model *model = r->api->ops.model(r->api->data);
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostRemove remove = GANTRY__CMD_HOST_REMOVE__INIT;
	struct buf lost = {0};
	struct err err = {0};

	pb_set_string_array(&r->host->labels, &r->host->n_labels, dead->labels, dead->n_labels);
	for (size_t i = 0; i < dead->n_fence; i++)
		PB_APPEND(r->host, fence, pb_clone(dead->fence[i]));
	remove.name = dead->name;
	remove.node_id = dead->node_id;
	remove.replaced = true;
	remove.lost = model_host_has_unique_data(model, dead->name, &lost);
	buf_free(&lost);
	command.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	command.host_remove = &remove;
	r->then = on_replaced_host_removed;
	/* The command takes away a vote as soon as it is in the log, even if the model then refuses it. */
	if (model_dry_run(model, &command, &err) < 0)
		api__end_request_with_status(r, err_exit_status(&err, -EINVAL), err.text);
	else
		api__propose(r, &command);
}

void api__on_join(struct api_client *client, uint64_t id, const Gantry__CtlJoin *join)
{
	struct api *api = client->api;
	const Gantry__Host *same;
	Gantry__CtlJoined *joined;
	struct api_request *r;
	struct err err = {0};
	int rc;

	/* Only one host can join at a time, because two would get the same node id. */
	if (api->join_running) {
		api__send_error(client, id, STATUS(RETRY), "another host is joining; try again");
		return;
	}
	joined = PB_NEW(Gantry__CtlJoined, gantry__ctl_joined__init);
	rc = check_join_request(api, join, &err);
	if (rc == -EACCES)
		api__audit_request(client, STATUS(PERMISSION), "the join token is not valid");
	if (rc == 0)
		rc = prepare_join_reply(api, join, joined, &err);
	r = rc == 0 ? api__request_new(client, id) : NULL;
	if (!r) {
		if (rc < 0)
			api__send_error(client, id, err_exit_status(&err, rc), "%s", err.text);
		gantry__ctl_joined__free_unpacked(joined, NULL);
		return;
	}
	r->joined = joined;
	r->then = on_host_admitted;
	r->secret = str_dup(join_token_secret(join));
	r->name = str_dup(join->name);
	r->host = new_host_of_join(api__model(api), join);
	api->join_running = true;
	same = model_host(api->ops.model(api->data), join->name);
	if (same && !find_joining_host(api__model(api), join))
		replace_dead_host(r, same);
	else
		admit_joining_host(r);
}
