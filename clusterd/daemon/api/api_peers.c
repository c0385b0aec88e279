/* Other clusters: the token that lets one send domains here, its requests, and the check of a migration to one. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/jobs/peer_cluster_call.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/rpc/tls.h"

#define INVALID_TOKEN "the token is not valid (any more): get a new one with 'clusterctl peer allow' there"

/* ---- the token */

static int make_peer_cluster_token(const struct api *api, char **ret_token, char ret_hash[CREDENTIAL_HEX + 1],
				   struct err *err)
{
	char fingerprint[TLS_FINGERPRINT_HEX + 1], secret[CREDENTIAL_HEX + 1];
	struct buf ca = {0};
	int rc = atomic_file_read(api->config.ca_cert, LIMIT_PEM_BYTES, &ca, err);

	if (rc == 0)
		rc = pki_cert_fingerprint(&ca, fingerprint, err) ?: credential_generate(secret, err);
	buf_free(&ca);
	if (rc < 0)
		return rc;
	credential_hash(secret, ret_hash);
	*ret_token = str_printf("%s.%s", fingerprint, secret);
	return 0;
}

void api__on_peer_cluster_allow(struct api_client *client, uint64_t id, const Gantry__CtlPeerAllow *requested)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerClusterAllow body = GANTRY__CMD_PEER_CLUSTER_ALLOW__INIT;
	struct api_request *r = api__request_new(client, id);
	char hash[CREDENTIAL_HEX + 1];
	struct err err = {0};

	if (!r)
		return;
	if (make_peer_cluster_token(client->api, &r->secret, hash, &err) < 0) {
		api__end_request_with_status(r, STATUS(FAILED), err.text);
		return;
	}
	body.name = r->name = str_dup(requested->name);
	body.pools = requested->pools;
	body.n_pools = requested->n_pools;
	body.networks = requested->networks;
	body.n_networks = requested->n_networks;
	body.labels = requested->labels;
	body.n_labels = requested->n_labels;
	body.change = requested->change;
	body.secret_hash = hash;
	command.body_case = GANTRY__COMMAND__BODY_PEER_CLUSTER_ALLOW;
	command.peer_cluster_allow = &body;
	r->then = api__send_token;
	api__propose(r, &command);
}

/* ---- requests of a peer */

/* Takes ownership of the answer. */
static void send_reply_to_peer_cluster(struct api_client *client, uint64_t id, Gantry__PeerReply *reply)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_PEER_REPLY;
	message.peer_reply = reply;
	api__send(client, id, &message);
	gantry__peer_reply__free_unpacked(reply, NULL);
}

/* Returns the answer to CHECK: WAITING with the host that would take the domain, and the labels that would stay behind
 * as the reason; or REFUSED. Owner: caller. */
static Gantry__PeerReply *dry_run_migration_offer(const struct model *m, const Gantry__Peer *peer,
						  const Gantry__PeerRequest *request)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerRequest body = GANTRY__CMD_PEER_REQUEST__INIT;
	Gantry__PeerRequest offer = *request;
	Gantry__PeerReply *reply;
	struct model after;
	struct err err = {0};

	offer.verb = PEER_VERB(OFFER);
	body.secret_hash = peer->secret_hash;
	body.request = &offer;
	command.body_case = GANTRY__COMMAND__BODY_PEER_REQUEST;
	command.peer_request = &body;
	if (model_copy_after_command(m, &command, &after, &err) < 0)
		return peer_build_migration_refusal(m, request, err.text);
	reply = peer_build_migration_reply(&after, model_peer_cluster(&after, peer->name), request->id);
	reply->state = PEER_STATE(WAITING);
	if (request->offer) {
		_cleanup_free_ char *left = peer_rejected_domain_labels(peer, request->offer);

		pb_set_string(&reply->reason, left);
	}
	model_free(&after);
	return reply;
}

static void on_peer_proposal_result(struct api_request *r, const Gantry__CommandResult *result)
{
	const struct model *m = api__model(r->api);
	Gantry__Command *command = r->client ? gantry__command__unpack(NULL, r->command.len, r->command.data) : NULL;
	const Gantry__Peer *peer =
		command ? model_peer_cluster_by_token_hash(m, command->peer_request->secret_hash) : NULL;

	if (!command)
		return;
	if (peer && result->status == STATUS(OK))
		send_reply_to_peer_cluster(r->client, r->id,
					   peer_build_migration_reply(m, peer, command->peer_request->request->id));
	else
		send_reply_to_peer_cluster(r->client, r->id,
					   peer_build_migration_refusal(m, command->peer_request->request,
									peer ? result->text : INVALID_TOKEN));
	gantry__command__free_unpacked(command, NULL);
}

static void propose_peer_cluster_request(struct api_client *client, uint64_t id, const Gantry__Peer *peer,
					 Gantry__PeerRequest *request)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdPeerRequest body = GANTRY__CMD_PEER_REQUEST__INIT;
	struct api_request *r = api__request_new(client, id);
	/* No user has such a name. */
	_cleanup_free_ char *who = str_printf("peer %s", peer->name);

	if (!r)
		return;
	pb_set_string(&r->by->user, who);
	body.secret_hash = peer->secret_hash;
	body.request = request;
	command.body_case = GANTRY__COMMAND__BODY_PEER_REQUEST;
	command.peer_request = &body;
	if (api__add_tpm_keys_to_command(client->api, &command) < 0) {
		api__end_request_with_status(r, STATUS(FAILED), "no random numbers for the key of a TPM");
		return;
	}
	r->then = on_peer_proposal_result;
	api__propose(r, &command);
}

void api__on_peer_cluster_request(struct api_client *client, uint64_t id, const Gantry__CtlPeerCall *call)
{
	struct api *api = client->api;
	const struct model *m = api__model(api);
	char hash[CREDENTIAL_HEX + 1];
	const Gantry__Peer *peer;

	credential_hash(call->secret, hash);
	peer = model_peer_cluster_by_token_hash(m, hash);
	if (!api->ops.is_current(api->data)) {
		api__send_error(client, id, STATUS(NO_QUORUM), "this host has no quorum");
	} else if (!call->request) {
		api__send_error(client, id, STATUS(BAD_DATA), "a call without a request");
	} else if (!peer) {
		api__audit_request(client, STATUS(PERMISSION), "the token of a peer is not valid");
		send_reply_to_peer_cluster(client, id, peer_build_migration_refusal(m, call->request, INVALID_TOKEN));
	} else if (call->request->verb == PEER_VERB(CHECK)) {
		send_reply_to_peer_cluster(client, id, dry_run_migration_offer(m, peer, call->request));
	} else if (peer_request_changes_state(m, peer, call->request)) {
		propose_peer_cluster_request(client, id, peer, call->request);
	} else {
		send_reply_to_peer_cluster(client, id, peer_build_migration_reply(m, peer, call->request->id));
	}
}

/* ---- migrate --dry-run */

struct check {
	struct api *api;
	struct api_request *request;
	Gantry__CtlMigrateChecked *checked; /* `destination` is the peer */
};

static Gantry__CheckFinding *add_remote_migration_finding(Gantry__CtlMigrateChecked *checked, const char *check,
							  bool ok, const char *text)
{
	Gantry__CheckFinding *f = PB_NEW(Gantry__CheckFinding, gantry__check_finding__init);

	pb_set_string(&f->check, check);
	f->result = ok ? GANTRY__CHECK_RESULT__CHECK_OK : GANTRY__CHECK_RESULT__CHECK_FAILED;
	pb_set_string(&f->text, text);
	PB_APPEND(checked, findings, f);
	checked->failed |= !ok;
	return f;
}

static void add_rejected_labels_finding(Gantry__CtlMigrateChecked *checked, const char *labels)
{
	char peer_text[ERR_TEXT_MAX];
	_cleanup_free_ char *text =
		str_printf("these stay behind, unless 'clusterctl peer allow --label' there names them: %s",
			   model__sanitize_peer_text(labels, peer_text));

	add_remote_migration_finding(checked, "labels", true, text)->result = GANTRY__CHECK_RESULT__CHECK_WARNING;
}

static void finish_remote_migrate_check(struct check *c)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct api *api = c->api;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_MIGRATE_CHECKED;
	message.migrate_checked = c->checked;
	if (c->request->client)
		api__send(c->request->client, c->request->id, &message);
	api__request_free(c->request);
	gantry__ctl_migrate_checked__free_unpacked(c->checked, NULL);
	free(c);
	api->n_peer_checks--;
	api->pending--;
	api__finish_close_if_idle(api);
}

static void on_remote_migrate_checked(void *data, const Gantry__PeerReply *reply, size_t address)
{
	struct check *c = data;
	bool reached = reply->state != PEER_STATE(UNREACHABLE), fits = reply->state == PEER_STATE(WAITING);
	char peer_text[ERR_TEXT_MAX];
	_cleanup_free_ char *text = str_printf(
		fits ? "%s has capacity for it, and its name, pools, networks, CPU, machine type and QEMU fit" : "%s",
		model__sanitize_peer_text(fits ? reply->host : reply->reason, peer_text));

	add_remote_migration_finding(c->checked, "peer", reached,
				     reached ? "it answers, and has the expected certificate" : text);
	if (reached)
		add_remote_migration_finding(c->checked, "destination", fits, text);
	if (fits && *reply->reason)
		add_rejected_labels_finding(c->checked, reply->reason);
	if (fits) {
		_cleanup_free_ char *peer = str_dup(c->checked->destination);

		model__set_remote_cluster_host_name(&c->checked->destination, peer, peer_text);
	}
	finish_remote_migrate_check(c);
}

/* Returns the offer that the migration would make, or NULL with the refusal. Owner: caller. */
static Gantry__PeerRequest *build_dry_run_migration_offer(const struct model *m,
							  const Gantry__CtlMigrateCheck *requested, struct err *err)
{
	static uint8_t no_token[MIGRATION_TOKEN_BYTES_MIN];
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdMigrateStart start = GANTRY__CMD_MIGRATE_START__INIT;
	Gantry__PeerRequest *request;
	struct model after;

	start.domain = requested->domain;
	start.destination = requested->destination;
	start.options = requested->options;
	start.token = (ProtobufCBinaryData){sizeof(no_token), no_token};
	command.body_case = GANTRY__COMMAND__BODY_MIGRATE_START;
	command.migrate_start = &start;
	if (model_copy_after_command(m, &command, &after, err) < 0)
		return NULL;
	request = peer_next_migration_request(&after, model_task(&after, m->state->next_task_id));
	request->verb = PEER_VERB(CHECK);
	/* The peer needs the key only if the domain really comes. */
	for (size_t i = 0; i < request->offer->spec->tpm_key.len; i++)
		request->offer->spec->tpm_key.data[i] = 0;
	model_free(&after);
	return request;
}

void api__on_remote_migrate_check(struct api_client *client, uint64_t id, const Gantry__Domain *d,
				  const Gantry__CtlMigrateCheck *requested)
{
	struct api *api = client->api;
	struct api_request *r = api__request_new(client, id);
	struct err err = {0};
	Gantry__PeerRequest *request;
	struct check *c;

	if (!r)
		return;
	c = mem_alloc(sizeof(*c));
	*c = (struct check){api, r, PB_NEW(Gantry__CtlMigrateChecked, gantry__ctl_migrate_checked__init)};
	api->n_peer_checks++;
	api->pending++;
	pb_set_string(&c->checked->domain, d->spec->name);
	pb_set_string(&c->checked->source, d->host);
	pb_set_string(&c->checked->destination, requested->options->cluster);
	request = build_dry_run_migration_offer(api__model(api), requested, &err);
	add_remote_migration_finding(c->checked, "source", request,
				     request ? "it runs, and all of its disks can be migrated" : err.text);
	if (request)
		peer_cluster_call_start(api->loop, model_peer_cluster(api__model(api), requested->options->cluster), 0,
					request, on_remote_migrate_checked, c);
	else
		finish_remote_migrate_check(c);
	gantry__peer_request__free_unpacked(request, NULL);
}
