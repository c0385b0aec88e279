/* The source's half of a migration to another cluster (docs/internals/peers.md).
 *
 *   MIGRATE_START --> the peer accepts (PEER_REPLY) --> the agents copy --> PEER_DOMAIN_HANDOVER --> in doubt --> the
 * peer's outcome (PEER_REPLY), or PEER_MIGRATION_RESOLVE
 *
 * Before PEER_DOMAIN_HANDOVER the task can fail like any migration. After it, only the last two commands end the task,
 * and the task keeps everybody from running the domain. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/firewall.h"
#include "clusterd/core/model/domains/model_run.h"
#include "lib/cluster/firmware_store.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/key_value.h"
#include "lib/pb/level_marks.h"

#define ANY_HOST "*" /* in Task.destination, until the peer has chosen one */

/* ---- the start --------------------------------------------------------------------------- */

static int check_remote_migration_mapping(struct model_apply *a, const char *what, char *const *map, size_t n)
{
	if (n > LIMIT_PEER_NAMES)
		return model__refuse(a, STATUS(BAD_DATA), "at most %d %ss can be mapped", LIMIT_PEER_NAMES, what);
	for (size_t i = 0; i < n; i++) {
		const char *equals = strchr(map[i], '=');

		if (!model__name_ok(equals ? equals + 1 : map[i]) || strlen(map[i]) > 2 * LIMIT_NAME_CHARS + 1)
			return model__refuse(a, STATUS(BAD_DATA),
					     "'%.60s' names no %s of the other cluster: write THERE, or HERE=THERE",
					     map[i], what);
	}
	return 0;
}

static int check_remote_migration_options(struct model_apply *a, const Gantry__CmdMigrateStart *c)
{
	const Gantry__MigrationOptions *o = c->options;
	const Gantry__Peer *peer = model_peer_cluster(a->m, o->cluster);

	if (!peer || !peer->n_addresses)
		return model__refuse(a, STATUS(NO_SUCH),
				     "no peer '%.200s' to which domains can be sent: run 'clusterctl peer allow' in "
				     "that cluster, and 'clusterctl peer create' here",
				     o->cluster);
	if (o->plane == GANTRY__DATA_PLANE__DATA_PLANE_DIRECT || o->to_cordoned || *o->storage)
		return model__refuse(a, STATUS(BAD_DATA),
				     "a migration to another cluster is always encrypted, cannot be forced, and names "
				     "its pools in 'pools'");
	if ((*c->destination && !model__name_ok(c->destination)) || c->token.len < MIGRATION_TOKEN_BYTES_MIN)
		return model__refuse(a, STATUS(BAD_DATA), "invalid host name or token of a migration");
	if (check_remote_migration_mapping(a, "pool", o->pools, o->n_pools) ||
	    check_remote_migration_mapping(a, "network", o->networks, o->n_networks))
		return (int)a->result->status;
	return check_remote_migration_mapping(a, "ISO image", o->isos, o->n_isos);
}

/* Returns what the domain has that cannot go along, with the remedy, or NULL. */
static const char *find_remote_migration_blocker(const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec;

	if (*spec->kernel || *spec->bootloader)
		return "it boots from a file of its host, which no other cluster opens for it: let it boot from a disk";
	if (spec->n_shares)
		return "it shares directories of its host: restart it without share=";
	if (spec->device_ports)
		return "it has ports for devices of its host: restart it without devices";
	if (d->n_pending)
		return "it has changes that wait for its next start: restart it first";
	if (d->replica)
		return "it has an asynchronous replica: delete that first ('clusterctl replication delete DOMAIN')";
	if (protobuf_c_message_get_packed_size(&spec->base) > LIMIT_PEER_SPEC_BYTES)
		return "its configuration is too large: remove its user-data ('clusterctl cloud-init DOMAIN --forget')";
	return NULL;
}

static int check_disk_for_remote_migration(struct model_apply *a, const Gantry__DomainSpec *spec,
					   const Gantry__Disk *disk)
{
	const Gantry__Volume *v = model_volume(a->m, disk->pool, disk->volume);

	if (disk->empty || (disk->cdrom && v))
		return 0;
	if (disk->cdrom)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s' has a file of its host in drive %s, which cannot be migrated: "
				     "'clusterctl cd-eject %s %s' first",
				     spec->name, disk->vdev, spec->name, disk->vdev);
	if (!v || disk->readonly)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': disk %s cannot be migrated, because it is %s: 'clusterctl "
				     "block-detach %s %s' first",
				     spec->name, disk->vdev, v ? "read-only" : "not a volume", spec->name, disk->vdev);
	return model__volume_check_movable(a, v, v->pool) ?: model__refuse_replicated_move(a, v, v->pool);
}

static int check_domain_remote_migratable(struct model_apply *a, const Gantry__Domain *d, const char *peer)
{
	struct migration_findings findings = {0};
	struct buf text = {0};
	Gantry__Status status;
	int rc = 0;

	migration_check_source(a->m, d, &findings);
	if (find_remote_migration_blocker(d))
		migration_check_add_finding(&findings, "domain", GANTRY__CHECK_RESULT__CHECK_FAILED, STATUS(CONSTRAINT),
					    "%s", find_remote_migration_blocker(d));
	status = migration_check_result(&findings, d->spec->name, peer, &text);
	if (status != STATUS(OK))
		rc = model__refuse(a, status, "%s", buf_str(&text));
	buf_free(&text);
	if (!rc && model_domain_task(a->m, d))
		rc = model__refuse_domain_busy(a, d, model_domain_task(a->m, d));
	for (size_t i = 0; !rc && i < d->spec->n_disks; i++)
		rc = check_disk_for_remote_migration(a, d->spec, d->spec->disks[i]);
	return rc ?: model__refuse_blockcopy_if_iothreads(a, d);
}

/* Replaces a name by the one that it has in the other cluster. */
static void map_name_to_remote_cluster(char **name, char *const *map, size_t n)
{
	const char *there = key_value_find(map, n, *name);

	/* A name without a key stands for all others. */
	for (size_t i = n; !there && i-- > 0;)
		if (!strchr(map[i], '='))
			there = map[i];
	if (there)
		pb_set_string(name, there);
}

/* The other cluster gets only the key of QEMU's stream. Its store is filled from this one, so it needs no template;
 * but a domain that names none would get new keys for Secure Boot at its next start. */
static void plan_remote_migration_firmware(Gantry__DomainSpec *spec)
{
	if (firmware_tpm_has_keys(spec)) {
		memmove(spec->tpm_key.data, firmware_tpm_migration_key(spec), FIRMWARE_TPM_KEY_BYTES);
		spec->tpm_key.len = FIRMWARE_TPM_KEY_BYTES;
	}
	pb_set_string(&spec->uefi_vars_of, "");
	if (*spec->uefi_vars)
		pb_set_string(&spec->uefi_vars, FIRMWARE_VARS_TEMPLATE);
}

/* Returns the specification in the other cluster, and reserves the volumes for the task. */
static Gantry__DomainSpec *build_spec_for_remote_cluster(struct model_apply *a, const Gantry__Domain *d,
							 const Gantry__Task *task)
{
	const Gantry__MigrationOptions *o = task->options;
	Gantry__DomainSpec *spec = pb_clone(d->spec);

	for (size_t i = 0; i < spec->n_disks; i++) {
		if (spec->disks[i]->empty)
			continue;
		if (spec->disks[i]->cdrom)
			map_name_to_remote_cluster(&spec->disks[i]->volume, o->isos, o->n_isos);
		else
			model_volume(a->m, spec->disks[i]->pool, spec->disks[i]->volume)->move_task = task->id;
		map_name_to_remote_cluster(&spec->disks[i]->pool, o->pools, o->n_pools);
	}
	for (size_t i = 0; i < spec->n_nics; i++)
		map_name_to_remote_cluster(&spec->nics[i]->bridge, o->networks, o->n_networks);
	plan_remote_migration_firmware(spec);
	return spec;
}

int model__remote_migration_start(struct model_apply *a, Gantry__Domain *d, const Gantry__CmdMigrateStart *c)
{
	const char *peer = c->options->cluster;
	Gantry__MigrationOptions requested = *c->options, *options = NULL;
	_cleanup_free_ char *id = NULL;
	Gantry__Task *task;

	/* With post-copy a guest would need both clusters, and the line between them. */
	requested.post_copy = GANTRY__POST_COPY__POST_COPY_NEVER;
	requested.plane = GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	if (check_remote_migration_options(a, c) || check_domain_remote_migratable(a, d, peer) ||
	    model__effective_migration_options(a, d, &requested, &options))
		return (int)a->result->status;
	task = model__task_new(a, KIND(MIGRATE), d);
	pb_set_string(&task->source, d->host);
	model__set_remote_cluster_host_name(&task->destination, peer, *c->destination ? c->destination : ANY_HOST);
	task->generation = d->generation + 1;
	pb_set_bytes(&task->token, c->token.data, c->token.len);
	task->options = options;
	task->arrives_as = build_spec_for_remote_cluster(a, d, task);
	task->remote = PB_NEW(Gantry__PeerMigration, gantry__peer_migration__init);
	/* A cluster that was restored from a backup uses the numbers of tasks again. */
	id = str_printf("%.36s/%llu/%llu", a->s->cluster_uuid, (unsigned long long)task->id,
			(unsigned long long)task->created_ms);
	pb_set_string(&task->remote->id, id);
	pb_set_string(&task->remote->peer, peer);
	KEEP_WHY(task, WHY(a, PEER_REQUESTED, peer));
	a->result->task_id = task->id;
	pb_set_string(&a->result->uuid, d->spec->uuid);
	return 0;
}

/* ---- what the peer is asked ------------------------------------------------------------------ */

Gantry__PeerVerb peer_next_migration_request_type(const struct model *m, const Gantry__Task *task)
{
	const Gantry__Peer *peer =
		task->remote && !task->remote->incoming ? model_peer_cluster(m, task->remote->peer) : NULL;

	if (!peer || !peer->n_addresses || task->remote->settled)
		return PEER_VERB(CHECK);
	if (task->state != TASK(RUNNING))
		return PEER_VERB(ABORT);
	return peer_migration_offer_is_pending(task) ? PEER_VERB(OFFER)
	       : peer_migration_in_doubt(task)	     ? PEER_VERB(RELEASE)
						     : PEER_VERB(CHECK);
}

/* Nobody expects that a migration opens a guest to the network. */
static void require_remote_firewall_rulesets(const struct model *m, const Gantry__Domain *d, Gantry__PeerOffer *o)
{
	const Gantry__FirewallSet *sets[LIMIT_FIREWALL_SETS];
	size_t n = firewall_rulesets_of_domain(m->state, d, sets);

	for (size_t i = 0; i < n; i++)
		if (firewall_ruleset_protects(sets[i]))
			pb_string_append(&o->rule_sets, &o->n_rule_sets, sets[i]->name);
}

static Gantry__PeerOffer *build_migration_offer(const struct model *m, const Gantry__Task *task)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, task->domain_uuid);
	const char *host = strchr(task->destination, '/') + 1;
	Gantry__PeerOffer *o = PB_NEW(Gantry__PeerOffer, gantry__peer_offer__init);

	o->spec = pb_clone(task->arrives_as);
	o->level = level_marks_highest(level_marks, o->spec, LEVEL_OLDEST);
	o->n_disk_bytes = o->spec->n_disks;
	o->disk_bytes = mem_alloc((o->n_disk_bytes + 1) * sizeof(*o->disk_bytes));
	for (size_t i = 0; i < o->n_disk_bytes && i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(m, d->spec->disks[i]->pool, d->spec->disks[i]->volume);

		o->disk_bytes[i] = v ? v->size_bytes : 0;
	}
	o->generation = task->generation;
	pb_set_bytes(&o->token, task->token.data, task->token.len);
	o->source = PB_NEW(Gantry__Host, gantry__host__init);
	pb_set_string(&o->source->name, task->source);
	pb_set_string(&o->destination, model_str_equal(host, ANY_HOST) ? "" : host);
	o->ha = d->ha;
	o->paused = task->options->arrive_paused || d->goal == GOAL(PAUSED);
	o->run = pb_clone(model_domain_run(d));
	o->any_vendor = task->options->any_vendor;
	o->channels = task->options->channels;
	o->compression = task->options->compression;
	pb_set_string_array(&o->labels, &o->n_labels, d->labels, d->n_labels);
	if (!task->options->without_firewall)
		require_remote_firewall_rulesets(m, d, o);
	return o;
}

Gantry__PeerRequest *peer_next_migration_request(const struct model *m, const Gantry__Task *task)
{
	Gantry__PeerRequest *request = PB_NEW(Gantry__PeerRequest, gantry__peer_request__init);

	pb_set_string(&request->id, task->remote->id);
	request->verb = peer_next_migration_request_type(m, task);
	request->offer = request->verb == PEER_VERB(OFFER) ? build_migration_offer(m, task) : NULL;
	return request;
}

/* ---- in doubt ----------------------------------------------------------------------------------- */

int model__peer_domain_handover(struct model_apply *a, const Gantry__CmdPeerDomainHandover *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	const Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;

	if (!d || task->state != TASK(RUNNING) || !task->remote || task->remote->incoming || task->remote->released ||
	    model__migration_is_queued(task) || task->cancel_requested)
		return model__refuse(a, STATUS(RETRY), "task %llu cannot release its domain now",
				     (unsigned long long)c->task_id);
	task->remote->released = true;
	task->stage = STAGE(COMMITMENT);
	return 0;
}

/* ---- the end -------------------------------------------------------------------------------------- */

/* The domain stays here. Its agent continues the guest, unless that was lost in doubt. */
static void keep_domain_on_source(struct model_apply *a, Gantry__Task *task, const struct why *why)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);

	model__log_event(a, ERROR, "domain", task->domain_name, "migration-failed",
			 "task %llu, migration from %s to %s aborted: %s", (unsigned long long)task->id, task->source,
			 task->destination, why->text);
	model__task_end(a, task, TASK(FAILED), why);
	if (!*d->host)
		KEEP_WHY(d, why);
	if (!*d->host && d->ha)
		model__domain_request_placement(a, d);
}

/* The domain belongs to the peer. why: the reason for keeping its volumes; NULL: they are deleted. */
static void hand_domain_to_peer_cluster(struct model_apply *a, Gantry__Task *task, const struct why *why)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	char score[128];

	task->committed = task->remote->settled = true;
	task->committed_index = a->index;
	task->stage = STAGE(ACTIVATION);
	model__log_event(a, why ? WARNING : INFO, "domain", task->domain_name,
			 why ? "migration-failed" : "migration-done", "task %llu: %s migrated from %s to %s%s%s",
			 (unsigned long long)task->id, task->domain_name, task->source, task->destination,
			 why ? ": " : "",
			 why ? why->text : migration_check_format_timing(task->figures, score, sizeof(score)));
	model__task_end(a, task, why ? TASK(FAILED) : TASK(DONE), why);
	if (*d->host)
		model__domain_clear_owner(a, d, DOM(STOPPED), NULL, "migrated to another cluster");
	/* The peer may share such a pool, and use the store there now. */
	for (size_t i = d->n_former_nvram; i-- > 0;) {
		const Gantry__Pool *p = model_pool(a->m, d->former_nvram[i]->pool);

		if (p && p->shared)
			PB_REMOVE(d, former_nvram, i);
	}
	model__domain_unregister(a, d);
}

static bool is_remote_migration_state_final(Gantry__PeerState state)
{
	return state == PEER_STATE(ABORTED) || state == PEER_STATE(ARRIVED) || state == PEER_STATE(TAKEN);
}

static bool is_remote_migration_pending(Gantry__PeerState state)
{
	return state == PEER_STATE(PREPARING) || state == PEER_STATE(WAITING);
}

bool peer_reply_changes_state(const struct model *m, const Gantry__CmdPeerReply *c)
{
	const Gantry__Task *task = model_task(m, c->task_id);
	Gantry__PeerState state = c->reply ? c->reply->state : PEER_STATE(NONE);

	if (!task || !task->remote || state == PEER_STATE(NONE) || (unsigned)state > PEER_STATE(TAKEN) ||
	    !model_str_equal(c->reply->id, task->remote->id))
		return false;
	if (peer_migration_in_doubt(task) && MUTANT(late_refusal_aborts) && state == PEER_STATE(REFUSED))
		return true;
	/* The answer to an earlier request. */
	if (c->verb == PEER_VERB(CHECK) || c->verb != peer_next_migration_request_type(m, task))
		return false;
	if (c->verb == PEER_VERB(OFFER))
		return state != PEER_STATE(PREPARING);
	if (c->verb == PEER_VERB(ABORT))
		return state != PEER_STATE(UNREACHABLE);
	return is_remote_migration_state_final(state) ||
	       (is_remote_migration_pending(state) ? MUTANT(waiting_is_arrived) : state != task->remote->error);
}

static void on_migration_offer_reply(struct model_apply *a, Gantry__Task *task, const Gantry__PeerReply *reply,
				     const struct why *peer_reason)
{
	if (reply->state != PEER_STATE(WAITING)) {
		keep_domain_on_source(a, task, peer_reason);
	} else if (!model__name_ok(reply->host) || !model__peer_address_ok(reply->address)) {
		keep_domain_on_source(a, task, WHY(a, PEER_REPLY, task->remote->peer, "it has named an invalid host"));
	} else {
		pb_set_string(&task->remote->host, reply->host);
		pb_set_string(&task->remote->address, reply->address);
		task->remote->task_id = reply->task_id;
		model__set_remote_cluster_host_name(&task->destination, task->remote->peer, reply->host);
		a->migrations_changed = true;
	}
}

/* Takes only the numbers of the peer's figures. */
static void copy_migration_stats(Gantry__Task *task, const Gantry__MigrationFigures *figures)
{
	Gantry__MigrationFigures numbers = *figures;
	Gantry__MigrationFigures *own = task->figures;

	numbers.prediction = own ? own->prediction : NULL;
	task->figures = pb_clone(&numbers);
	gantry__migration_figures__free_unpacked(own, NULL);
}

static void on_remote_handover_reply(struct model_apply *a, Gantry__Task *task, const Gantry__PeerReply *reply,
				     const struct why *peer_reason)
{
	Gantry__PeerState state = reply->state;

	if (state == PEER_STATE(ARRIVED) || (is_remote_migration_pending(state) && MUTANT(waiting_is_arrived))) {
		if (reply->figures)
			copy_migration_stats(task, reply->figures);
		hand_domain_to_peer_cluster(a, task, NULL);
	} else if (state == PEER_STATE(TAKEN)) {
		hand_domain_to_peer_cluster(a, task, WHY_AND(a, peer_reason, VOLUMES_KEPT, task->remote->peer));
	} else if (state == PEER_STATE(ABORTED) || (state == PEER_STATE(UNREACHABLE) && MUTANT(silence_aborts)) ||
		   (state == PEER_STATE(REFUSED) && MUTANT(late_refusal_aborts))) {
		task->remote->settled = true;
		keep_domain_on_source(a, task, peer_reason);
	} else {
		char text[ERR_TEXT_MAX];

		task->remote->error = state;
		KEEP_WHY(task, WHY(a, IN_DOUBT, task->domain_name, task->remote->peer,
				   model__sanitize_peer_text(reply->reason, text)));
		model__log_event(a, ERROR, "domain", task->domain_name, "migration-in-doubt", "task %llu: %s",
				 (unsigned long long)task->id, WHY_OF(a, task)->text);
	}
}

int model__peer_reply(struct model_apply *a, const Gantry__CmdPeerReply *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	const struct why *peer_reason;
	char text[ERR_TEXT_MAX];

	if (!peer_reply_changes_state(a->m, c))
		return model__refuse(a, STATUS(RETRY), "task %llu does not wait for this answer",
				     (unsigned long long)c->task_id);
	peer_reason = WHY(a, PEER_REPLY, task->remote->peer, model__sanitize_peer_text(c->reply->reason, text));
	if (task->state != TASK(RUNNING))
		task->remote->settled = true;
	else if (peer_migration_in_doubt(task))
		on_remote_handover_reply(a, task, c->reply, peer_reason);
	else
		on_migration_offer_reply(a, task, c->reply, peer_reason);
	return 0;
}

int model__peer_migration_resolve(struct model_apply *a, const Gantry__CmdPeerMigrationResolve *c)
{
	const Gantry__Domain *d = model_domain(a->m, c->domain);
	Gantry__Task *task = d ? model_domain_task(a->m, d) : NULL;

	if (!d)
		return model__refuse(a, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", c->domain);
	if (c->here == c->there)
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': say where it belongs: --here or --there",
				     d->spec->name);
	if (!peer_migration_in_doubt(task))
		return model__refuse(a, STATUS(CONSTRAINT), "domain '%s' is not in doubt", d->spec->name);
	if (c->here)
		keep_domain_on_source(a, task, WHY(a, DOUBT_RESOLVED, a->s->cluster_name));
	else
		hand_domain_to_peer_cluster(
			a, task,
			WHY_AND(a, WHY(a, DOUBT_RESOLVED, task->remote->peer), VOLUMES_KEPT, task->remote->peer));
	return 0;
}
