/* The destination's half of a migration from another cluster (docs/internals/peers.md).
 *
 *   PEER_REQUEST (offer) --> the volumes are created --> the agents copy --> PEER_REQUEST (release) --> MIGRATE_COMMIT
 * --> the guest continues --> the outcome is recorded
 *
 * Until MIGRATE_COMMIT the task can fail like any migration, which removes the domain and its volumes. Everything in a
 * request comes from outside. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/firmware_store.h"
#include "lib/cluster/image_location.h"
#include "lib/cluster/network_kind.h"
#include "lib/cluster/reason.h"
#include "clusterd/core/model/access/access_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/guest/run_record.h"

#define GENERATION_MAX (UINT64_C(1) << 48) /* far from an overflow */
#define DISK_BYTES_MAX (UINT64_C(1) << 50)
#define TOKEN_BYTES_MAX 64
#define ALLOW_MORE "its administrator can add more with 'clusterctl peer allow --change'"

static bool is_incoming_migration(const Gantry__Task *task, const Gantry__Peer *peer)
{
	return task->remote && task->remote->incoming && task->state == TASK(RUNNING) &&
	       model_str_equal(task->remote->peer, peer->name);
}

static Gantry__Task *find_incoming_migration(const struct model *m, const Gantry__Peer *peer, const char *id)
{
	for (size_t i = 0; i < m->state->n_tasks; i++)
		if (is_incoming_migration(m->state->tasks[i], peer) &&
		    model_str_equal(m->state->tasks[i]->remote->id, id))
			return m->state->tasks[i];
	return NULL;
}

/* ---- answers ----------------------------------------------------------------------------- */

static Gantry__PeerReply *peer_cluster_reply_new(const char *id, Gantry__PeerState state, const char *reason)
{
	Gantry__PeerReply *reply = PB_NEW(Gantry__PeerReply, gantry__peer_reply__init);

	pb_set_string(&reply->id, id);
	reply->state = state;
	pb_set_string(&reply->reason, reason);
	return reply;
}

static const Gantry__PeerReply *find_migration_outcome(const Gantry__Peer *peer, const char *id)
{
	for (size_t i = 0; i < peer->n_outcomes; i++)
		if (model_str_equal(peer->outcomes[i]->id, id))
			return peer->outcomes[i];
	return NULL;
}

/* Takes ownership of the outcome. */
static void record_migration_outcome(Gantry__Peer *peer, Gantry__PeerReply *outcome)
{
	if (peer->n_outcomes == LIMIT_PEER_OUTCOMES)
		PB_REMOVE(peer, outcomes, 0);
	PB_APPEND(peer, outcomes, outcome);
}

Gantry__PeerReply *peer_build_migration_reply(const struct model *m, const Gantry__Peer *peer, const char *id)
{
	const Gantry__Task *task = find_incoming_migration(m, peer, id);
	Gantry__PeerReply *reply;

	if (find_migration_outcome(peer, id)) {
		reply = pb_clone(find_migration_outcome(peer, id));
		reason_render_into_object(reply);
		return reply;
	}
	if (!task)
		return peer_cluster_reply_new(id, PEER_STATE(UNKNOWN), "it has no record of this migration");
	reply = peer_cluster_reply_new(
		id, model__migration_is_queued(task) ? PEER_STATE(PREPARING) : PEER_STATE(WAITING), "");
	pb_set_string(&reply->host, task->destination);
	pb_set_string(&reply->address, model_host(m, task->destination)->address);
	reply->task_id = task->id;
	return reply;
}

Gantry__PeerReply *peer_build_migration_refusal(const struct model *m, const Gantry__PeerRequest *request,
						const char *text)
{
	static const Gantry__User nobody = GANTRY__USER__INIT;
	_cleanup_free_ char *shown = NULL;
	struct buf packed = {0};

	pb_pack(request, &packed);
	shown = access_redact_domain_names(m, &nobody, text, &packed);
	buf_free(&packed);
	return peer_cluster_reply_new(request->id, PEER_STATE(REFUSED), shown);
}

/* ---- the checks of an offer ----------------------------------------------------------------- */

static bool is_printable_ascii(const char *text, size_t max)
{
	for (const char *c = text; *c; c++)
		if (*c < ' ' || *c > '~')
			return false;
	return strlen(text) <= max;
}

static bool is_incoming_domain_label_allowed(const Gantry__Peer *peer, const char *label)
{
	for (size_t i = 0; i < peer->n_labels; i++)
		if (derived_has_label(&label, 1, peer->labels[i]))
			return is_printable_ascii(label, LIMIT_NAME_CHARS);
	return false;
}

char *peer_rejected_domain_labels(const Gantry__Peer *peer, const Gantry__PeerOffer *o)
{
	struct buf left = {0};

	for (size_t i = 0; i < o->n_labels; i++)
		if (!is_incoming_domain_label_allowed(peer, o->labels[i]))
			buf_printf(&left, "%s%s", left.len ? ", " : "", o->labels[i]);
	return (char *)buf_str(&left);
}

static int check_migration_offer_format(struct model_apply *a, const Gantry__Peer *peer, const Gantry__PeerOffer *o)
{
	size_t arrivals = 0;

	if (!o || !o->spec || !o->source || !model__name_ok(o->source->name) || !o->run ||
	    (*o->destination && !model__name_ok(o->destination)) || o->n_disk_bytes != o->spec->n_disks ||
	    o->generation < 2 || o->generation > GENERATION_MAX || o->token.len < MIGRATION_TOKEN_BYTES_MIN ||
	    o->token.len > TOKEN_BYTES_MAX)
		return model__refuse(a, STATUS(BAD_DATA), "the offer is invalid");
	if (o->level > model_feature_level(a->m))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "the domain uses features of a newer release than %s: upgrade that cluster first",
				     feature_level_first_release(model_feature_level(a->m)));
	if (o->spec->n_held || o->spec->device_ports || *o->spec->device_host || o->spec->io_threads ||
	    o->spec->n_disks + firmware_has_nvram_store(o->spec) > LIMIT_MIGRATION_DISKS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "no domain can arrive with devices of a host, I/O threads, or more than %d disks; "
				     "UEFI variables count as one",
				     LIMIT_MIGRATION_DISKS);
	for (size_t i = 0; i < a->s->n_tasks; i++)
		arrivals += is_incoming_migration(a->s->tasks[i], peer);
	return arrivals < LIMIT_PEER_MIGRATIONS
		       ? 0
		       : model__refuse(a, STATUS(CONSTRAINT), "%zu domains are arriving already: wait for them",
				       arrivals);
}

/* what, name: the pool or network that was asked for. option: chooses another one. */
static int refuse_incoming_pool_or_network(struct model_apply *a, const char *what, const char *name,
					   const char *option, char *const *allowed, size_t n)
{
	struct buf list = {0};

	for (size_t i = 0; i < n; i++)
		buf_printf(&list, "%s%s", i ? ", " : "", allowed[i]);
	model__refuse(a, STATUS(PERMISSION), "%s '%.60s' is not open to you: choose one with %s (allowed: %.200s); %s",
		      what, name, option, n ? buf_str(&list) : "none", ALLOW_MORE);
	buf_free(&list);
	return (int)a->result->status;
}

/* Any other volume may have the data of others. */
static bool is_iso_volume_of_size(const Gantry__Volume *v, uint64_t bytes)
{
	return v && v->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW && image_is_iso_name(v->name) &&
	       v->size_bytes == bytes;
}

/* Gives the drive the image of this name and size: that in the pool that was asked for, or in another allowed one. */
static int map_incoming_cdrom_to_local_iso(struct model_apply *a, const Gantry__Peer *peer, Gantry__PeerOffer *o,
					   size_t n)
{
	Gantry__Disk *disk = o->spec->disks[n];
	const char *found = NULL;

	for (size_t i = 0; i < peer->n_pools; i++)
		if (is_iso_volume_of_size(model_volume(a->m, peer->pools[i], disk->volume), o->disk_bytes[n]) &&
		    (!found || model_str_equal(peer->pools[i], disk->pool)))
			found = peer->pools[i];
	if (!found)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "no pool that is open to you has the ISO image '%.60s' of %llu bytes: eject it "
				     "('clusterctl cd-eject %.60s %.20s'), or give its name there with --iso",
				     disk->volume, (unsigned long long)o->disk_bytes[n], o->spec->name, disk->vdev);
	pb_set_string(&disk->pool, found);
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	disk->readonly = true;
	return 0;
}

static int check_incoming_disk(struct model_apply *a, const Gantry__Peer *peer, Gantry__PeerOffer *o, size_t n)
{
	const Gantry__Disk *disk = o->spec->disks[n];

	if (disk->empty && !*disk->pool && !*disk->volume)
		return 0;
	if (disk->cdrom && !disk->empty)
		return map_incoming_cdrom_to_local_iso(a, peer, o, n);
	/* Any other disk would be one that exists here. */
	if (!derived_is_disk_writable(disk) || !*disk->volume || o->disk_bytes[n] > DISK_BYTES_MAX ||
	    (disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_RAW &&
	     disk->format != GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2))
		return model__refuse(a, STATUS(BAD_DATA), "disk %zu is not a volume that comes with the domain", n + 1);
	if (!pb_strings_contain(peer->pools, peer->n_pools, disk->pool))
		return refuse_incoming_pool_or_network(a, "pool", disk->pool, "--storage", peer->pools, peer->n_pools);
	for (size_t i = 0; i < n; i++)
		if (model_str_equal(o->spec->disks[i]->pool, disk->pool) &&
		    model_str_equal(o->spec->disks[i]->volume, disk->volume))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "two disks would be volume '%s/%.200s': give them different pools",
					     disk->pool, disk->volume);
	return 0;
}

static int check_incoming_nic(struct model_apply *a, const Gantry__Peer *peer, const Gantry__Nic *nic)
{
	const Gantry__Network *n = model_network(a->m, nic->bridge);

	if (!n || network_is_sriov(n) || !pb_strings_contain(peer->networks, peer->n_networks, nic->bridge))
		return refuse_incoming_pool_or_network(a, "network", *nic->bridge ? nic->bridge : "(default bridge)",
						       "--network", peer->networks, peer->n_networks);
	/* A running guest does not learn of a smaller MTU. */
	if (network_is_overlay(n) && (!nic->mtu || nic->mtu > NETWORK_OVERLAY_MTU))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "network '%s' needs a NIC with mtu=%d or less: restart the domain with that, or "
				     "choose another network",
				     n->name, NETWORK_OVERLAY_MTU);
	return 0;
}

/* A peer may ask for what a user may who administers its pools and networks, and nothing else. */
static int check_peer_cluster_rights(struct model_apply *a, const Gantry__Peer *peer, const Gantry__DomainSpec *offered)
{
	Gantry__DomainSpec requested = *offered, *spec = &requested;
	Gantry__User *user = PB_NEW(Gantry__User, gantry__user__init);
	struct access_object on = {.specs = &spec, .n_specs = 1};
	struct err err = {0};
	int rc;

	if (model_str_equal(requested.uefi_vars, FIRMWARE_VARS_TEMPLATE)) /* every domain with UEFI gets this file */
		requested.uefi_vars = (char *)"";
	pb_set_string(&user->name, peer->name);
	for (size_t i = 0; i < peer->n_pools + peer->n_networks; i++) {
		Gantry__Grant *grant = PB_NEW(Gantry__Grant, gantry__grant__init);

		pb_set_string(&grant->role, "admin");
		if (i < peer->n_pools)
			pb_set_string(&grant->pool, peer->pools[i]);
		else
			pb_set_string(&grant->network, peer->networks[i - peer->n_pools]);
		PB_APPEND(user, grants, grant);
	}
	rc = access__check_new_devices(a->m, user, RIGHT_CREATE, &on, &err);
	gantry__user__free_unpacked(user, NULL);
	return rc < 0 ? model__refuse(a, STATUS(PERMISSION), "a peer cannot ask for this: %s", err.text) : 0;
}

static int check_incoming_domain_spec(struct model_apply *a, const Gantry__Peer *peer, Gantry__PeerOffer *o)
{
	struct err err;
	int rc = 0;

	for (size_t i = 0; !rc && i < o->spec->n_disks; i++)
		rc = check_incoming_disk(a, peer, o, i);
	for (size_t i = 0; !rc && i < o->spec->n_nics; i++)
		rc = check_incoming_nic(a, peer, o->spec->nics[i]);
	if (!rc)
		rc = check_peer_cluster_rights(a, peer, o->spec);
	if (!rc)
		rc = model__validate_spec_fields(a, o->spec, NULL);
	if (!rc && run_record_check(o->run, o->spec, &err) < 0)
		rc = model__refuse(a, STATUS(BAD_DATA), "domain '%s': %s", o->spec->name, err.text);
	return rc ?: model__clone_check_spec(a, o->spec, derived_is_disk_writable);
}

/* The domain has been here before, and a host may be deleting the store just while another one fills it. */
static int check_no_nvram_deletion_pending(struct model_apply *a, const Gantry__Domain *d)
{
	if (!model__is_nvram_being_deleted(a, d, firmware_nvram_pool_name(d->spec)))
		return 0;
	return model__refuse(
		a, STATUS(RETRY),
		"the UEFI variables from its previous time in this cluster are still being deleted: try again, "
		"after deleting its saved images here, if any");
}

/* Removes the labels that the peer may not bring from the offer. A domain has one value for each key. */
static int filter_incoming_domain_labels(struct model_apply *a, const Gantry__Peer *peer, Gantry__PeerOffer *o)
{
	size_t n = 0;

	for (size_t i = 0; i < o->n_labels; i++)
		if (is_incoming_domain_label_allowed(peer, o->labels[i]))
			o->labels[n++] = o->labels[i];
		else
			free(o->labels[i]);
	o->n_labels = n;
	for (size_t i = 0; i < n; i++) {
		size_t key = strcspn(o->labels[i], "=") + 1;
		bool bad = key >= strlen(o->labels[i]);

		for (size_t k = 0; !bad && k < i; k++)
			bad = strncmp(o->labels[k], o->labels[i], key) == 0;
		if (bad)
			return model__refuse(a, STATUS(BAD_DATA), "the labels of the offer are invalid");
	}
	return model__labels_check(a, o->labels, n);
}

static int check_incoming_firewall_rulesets(struct model_apply *a, const Gantry__PeerOffer *o, const Gantry__Domain *d)
{
	for (size_t i = 0; i < o->n_rule_sets; i++) {
		const Gantry__FirewallSet *set = firewall_find_ruleset(a->s, o->rule_sets[i]);

		if (!set || !firewall_ruleset_protects(set) || !firewall_ruleset_covers_domain(set, d))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"no rule set '%.60s' would protect the domain there: its administrator can use "
				"such a set for a label that you may bring ('clusterctl peer allow --label'). "
				"To migrate without that protection, add --without-firewall",
				o->rule_sets[i]);
	}
	return 0;
}

static Gantry__Volume *new_incoming_migration_volume(const Gantry__PeerOffer *o, size_t n, const Gantry__Host *h)
{
	Gantry__Volume *v = PB_NEW(Gantry__Volume, gantry__volume__init);

	pb_set_string(&v->pool, o->spec->disks[n]->pool);
	pb_set_string(&v->name, o->spec->disks[n]->volume);
	pb_set_string(&v->host, h->name);
	v->format = o->spec->disks[n]->format;
	v->size_bytes = o->disk_bytes[n];
	return v;
}

static int check_incoming_volumes(struct model_apply *a, const Gantry__PeerOffer *o, const Gantry__Host *h)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < o->spec->n_disks; i++) {
		Gantry__Volume *v =
			derived_is_disk_writable(o->spec->disks[i]) ? new_incoming_migration_volume(o, i, h) : NULL;

		if (v && model_volume(a->m, v->pool, v->name))
			rc = model__refuse(a, STATUS(EXISTS),
					   "volume '%s/%s' exists already, or is still being deleted: choose another "
					   "pool with --storage, or delete that volume",
					   v->pool, v->name);
		else if (v)
			rc = model__volume_check_new(a, v)
				     ?: model__refuse_replicated_move(a, v, v->pool)
						?: model__check_disk_format_for_pool(a, v, v->pool);
		gantry__volume__free_unpacked(v, NULL);
	}
	return rc;
}

/* Returns whether the guest can continue on the host; otherwise appends the reasons. */
static bool can_host_receive_guest(const struct model *m, const Gantry__PeerOffer *o, const char *host, struct buf *why)
{
	struct migration_findings findings = {.failed_only = true};
	Gantry__Domain d = GANTRY__DOMAIN__INIT;

	d.spec = o->spec;
	d.run = o->run;
	migration_check_destination(m, &d, host, &(Gantry__MigrationOptions){.any_vendor = o->any_vendor}, &findings);
	for (size_t i = 0; i < findings.n; i++)
		buf_printf(why, "%s%s", why->len ? "; " : "", findings.v[i].text);
	return !findings.n;
}

/* Chooses the requested host, or the one with the most free memory. */
static int choose_incoming_migration_host(struct model_apply *a, const Gantry__PeerOffer *o, const Gantry__Host **ret)
{
	struct buf why = {0};
	uint64_t most = 0, memory;
	uint32_t vcpus;

	*ret = *o->destination && can_host_receive_guest(a->m, o, o->destination, &why)
		       ? model_host(a->m, o->destination)
		       : NULL;
	for (size_t i = 0; !*o->destination && i < a->s->n_hosts; i++) {
		placement_remaining_capacity(a->m, a->s->hosts[i], o->spec->huge_pages, &memory, &vcpus);
		if (can_host_receive_guest(a->m, o, a->s->hosts[i]->name, &why) && memory > most) {
			most = memory;
			*ret = a->s->hosts[i];
		}
	}
	if (!*ret)
		model__refuse(a, STATUS(CONSTRAINT), "no host can run domain '%s': %s", o->spec->name, buf_str(&why));
	buf_free(&why);
	return (int)a->result->status;
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Takes ownership of options. */
static void begin_incoming_migration(struct model_apply *a, const Gantry__Peer *peer,
				     const Gantry__PeerRequest *request, const Gantry__Host *h,
				     Gantry__MigrationOptions *options)
{
	const Gantry__PeerOffer *o = request->offer;
	Gantry__Domain *d = model__domain_add(a, o->spec, o->ha);
	Gantry__Task *task = model__task_new(a, KIND(MIGRATE), d);

	d->arriving = true;
	/* Before its first frame: the labels choose its rule sets. */
	pb_set_string_array(&d->labels, &d->n_labels, o->labels, o->n_labels);
	d->run = pb_clone(o->run);
	/* Agents may remember the generations of an earlier stay. */
	d->generation = o->generation - 1;
	task->generation = o->generation;
	model__set_remote_cluster_host_name(&task->source, peer->name, o->source->name);
	pb_set_string(&task->destination, h->name);
	model__add_host_allocation(a->m, h->name, d, false);
	pb_set_bytes(&task->token, o->token.data, o->token.len);
	task->options = options;
	task->remote = PB_NEW(Gantry__PeerMigration, gantry__peer_migration__init);
	task->remote->incoming = true;
	pb_set_string(&task->remote->peer, peer->name);
	pb_set_string(&task->remote->id, request->id);
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Volume *v =
			derived_is_disk_writable(d->spec->disks[i]) ? new_incoming_migration_volume(o, i, h) : NULL;

		if (!v)
			continue;
		v->move_task = v->task_id = task->id;
		model__volume_insert(a, v);
		d->spec->disks[i]->format = v->format;
	}
	task->arrives_as = pb_clone(d->spec);
	KEEP_WHY(task, WHY(a, VOLUMES_BEING_MADE, h->name));
	a->result->task_id = task->id;
	a->migrations_changed = true;
}

/* Changes the offer to what the domain gets here. */
static int accept_migration_offer(struct model_apply *a, const Gantry__Peer *peer, Gantry__PeerRequest *request)
{
	Gantry__PeerOffer *o = request->offer;
	Gantry__MigrationOptions requested = GANTRY__MIGRATION_OPTIONS__INIT, *options = NULL;
	Gantry__Domain named = GANTRY__DOMAIN__INIT;
	const Gantry__Host *h = NULL;

	if (check_migration_offer_format(a, peer, o) || check_incoming_domain_spec(a, peer, o) ||
	    filter_incoming_domain_labels(a, peer, o))
		return (int)a->result->status;
	named.spec = o->spec;
	named.labels = o->labels;
	named.n_labels = o->n_labels;
	if (check_incoming_firewall_rulesets(a, o, &named) || check_no_nvram_deletion_pending(a, &named) ||
	    choose_incoming_migration_host(a, o, &h) || check_incoming_volumes(a, o, h))
		return (int)a->result->status;
	requested.plane = GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	requested.post_copy = GANTRY__POST_COPY__POST_COPY_NEVER;
	requested.channels = o->channels;
	requested.compression = o->compression;
	requested.arrive_paused = o->paused;
	if (model__effective_migration_options(a, &named, &requested, &options))
		return (int)a->result->status;
	begin_incoming_migration(a, peer, request, h, options);
	return 0;
}

static int handle_migration_offer(struct model_apply *a, const Gantry__Peer *peer, const Gantry__PeerRequest *request)
{
	Gantry__PeerRequest *own = pb_clone(request);
	int rc = accept_migration_offer(a, peer, own);
	_cleanup_free_ char *left = rc ? NULL : peer_rejected_domain_labels(peer, request->offer);
	char text[ERR_TEXT_MAX];

	if (left && *left)
		model__log_event(a, WARNING, "domain", own->offer->spec->name, "labels-dropped",
				 "%s arrives without the labels that %s is not allowed to set: %s",
				 own->offer->spec->name, peer->name, model__sanitize_peer_text(left, text));
	gantry__peer_request__free_unpacked(own, NULL);
	return rc;
}

bool peer_request_changes_state(const struct model *m, const Gantry__Peer *peer, const Gantry__PeerRequest *request)
{
	const Gantry__Task *task = find_incoming_migration(m, peer, request->id);

	if (find_migration_outcome(peer, request->id))
		return false;
	if (request->verb == PEER_VERB(OFFER))
		return !task;
	if (request->verb == PEER_VERB(RELEASE))
		return task && !task->remote->released && !model__migration_is_queued(task);
	return request->verb == PEER_VERB(ABORT) && (!task || !task->committed);
}

int model__peer_request(struct model_apply *a, const Gantry__CmdPeerRequest *c)
{
	Gantry__Peer *peer = model_peer_cluster_by_token_hash(a->m, c->secret_hash);
	Gantry__Task *task;

	if (!peer)
		return model__refuse(a, STATUS(PERMISSION), "the token is no longer valid");
	if (!c->request || !*c->request->id || !is_printable_ascii(c->request->id, LIMIT_PEER_ID_CHARS))
		return model__refuse(a, STATUS(BAD_DATA), "the request names no migration");
	if (!peer_request_changes_state(a->m, peer, c->request))
		return 0;
	if (c->request->verb == PEER_VERB(OFFER))
		return handle_migration_offer(a, peer, c->request);
	task = find_incoming_migration(a->m, peer, c->request->id);
	if (c->request->verb == PEER_VERB(RELEASE)) {
		task->remote->released = true;
		/* An agent that has restarted sees from this that it has lost its QEMU. */
		task->stage = STAGE(COMMITMENT);
	} else if (task) {
		model__log_event(a, INFO, "domain", task->domain_name, "migration-cancelled",
				 "task %llu: the migration was cancelled, and %s stays in %s",
				 (unsigned long long)task->id, task->domain_name, peer->name);
		model__task_end(a, task, TASK(CANCELLED), WHY(a, PEER_REPLY, peer->name, "the domain stays there"));
	} else {
		/* Its offer may still be on the way. */
		record_migration_outcome(
			peer, peer_cluster_reply_new(c->request->id, PEER_STATE(ABORTED), "it has never begun"));
	}
	return 0;
}

/* ---- the end ----------------------------------------------------------------------------------- */

bool model__incoming_migration_may_commit(const Gantry__Task *task)
{
	return !task->remote || (task->remote->incoming && (task->remote->released || MUTANT(commit_unreleased)));
}

int model__incoming_migration_commit(struct model_apply *a, const Gantry__CmdMigrateCommit *c, Gantry__Task *task)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	const Gantry__Host *h = model_host(a->m, task->destination);
	bool paused = task->options->arrive_paused;

	if (!model__incoming_migration_may_commit(task) || task->committed || c->generation != task->generation ||
	    c->post_copy || h->state != HOST(ONLINE))
		return model__refuse(a, STATUS(RETRY), "task %llu cannot be committed now",
				     (unsigned long long)task->id);
	model__remove_host_allocation(a->m, h->name, d, false);
	task->committed = true;
	task->committed_index = a->index;
	task->stage = STAGE(ACTIVATION);
	d->arriving = false;
	d->up_since_ms = a->cmd->time_ms;
	/* It takes the steps of a start at once. */
	model__domain_request_placement(a, d);
	model__set_domain_state(a, d, DOM(STARTING), h->name, task->generation, NULL);
	model__set_domain_state(a, d, paused ? DOM(PAUSED) : DOM(RUNNING), h->name, task->generation, NULL);
	d->goal = paused ? GOAL(PAUSED) : GOAL(RUNNING);
	model__log_event(a, INFO, "domain", d->spec->name, "migration-committed",
			 "task %llu: %s has arrived from %s, and switched over to %s", (unsigned long long)task->id,
			 d->spec->name, task->source, h->name);
	return 0;
}

void model__incoming_migration_ended(struct model_apply *a, const Gantry__Task *task)
{
	Gantry__Peer *peer =
		task->remote && task->remote->incoming ? model_peer_cluster(a->m, task->remote->peer) : NULL;
	Gantry__PeerState state = task->state == TASK(DONE)			 ? PEER_STATE(ARRIVED)
				  : task->committed && !MUTANT(taken_is_aborted) ? PEER_STATE(TAKEN)
										 : PEER_STATE(ABORTED);
	Gantry__Domain *d = model_domain_by_uuid(a->m, task->domain_uuid);
	Gantry__PeerReply *outcome;

	/* So that the store which this host may have created is deleted with the domain. */
	if (d && d->arriving)
		pb_set_string(&d->last_host, task->destination);
	a->arrivals_ended |= task->remote && task->remote->incoming;
	if (!peer)
		return;
	outcome = peer_cluster_reply_new(task->remote->id, state, task->reason);
	outcome->why = task->why ? pb_clone(task->why) : NULL;
	if (state == PEER_STATE(ARRIVED) && task->figures) {
		Gantry__MigrationFigures numbers = *task->figures;

		numbers.prediction = NULL;
		outcome->figures = pb_clone(&numbers);
	}
	record_migration_outcome(peer, outcome);
}

void model__prune_failed_incoming_domains(struct model_apply *a)
{
	for (size_t i = a->s->n_domains; i-- > 0;)
		if (a->s->domains[i]->arriving && !a->s->domains[i]->task_id)
			model__domain_unregister(a, a->s->domains[i]);
}
