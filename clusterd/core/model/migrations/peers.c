/* The other clusters that this one knows, and what both halves of a migration between clusters share. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/firewall.h"
#include "lib/cluster/network_kind.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"

#define HEX_DIGITS "0123456789abcdef"
#define FINGERPRINT_HEX 64
#define ADDRESS_CHARS 253

Gantry__Peer *model_peer_cluster(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_peers; i++)
		if (model_str_equal(m->state->peers[i]->name, name))
			return m->state->peers[i];
	return NULL;
}

Gantry__Peer *model_peer_cluster_by_token_hash(const struct model *m, const char *secret_hash)
{
	for (size_t i = 0; *secret_hash && i < m->state->n_peers; i++)
		if (model_str_equal(m->state->peers[i]->secret_hash, secret_hash))
			return m->state->peers[i];
	return NULL;
}

bool model_accepts_remote_migrations(const struct model *m)
{
	for (size_t i = 0; i < m->state->n_peers; i++)
		if (m->state->peers[i]->allowed)
			return true;
	return false;
}

const char *model__sanitize_peer_text(const char *text, char ret[ERR_TEXT_MAX])
{
	snprintf(ret, ERR_TEXT_MAX, "%s", *text ? text : "no reason was given");
	for (char *c = ret; *c; c++)
		if ((unsigned char)*c < ' ' || (unsigned char)*c > '~')
			*c = '?';
	return ret;
}

void model__set_remote_cluster_host_name(char **field, const char *peer, const char *host)
{
	_cleanup_free_ char *place = str_printf("%s/%s", peer, host);

	pb_set_string(field, place);
}

bool model__peer_address_ok(const char *address)
{
	for (const char *c = address; *c; c++)
		if (!isalnum((unsigned char)*c) && !strchr(".:-", *c))
			return false;
	return *address && strlen(address) <= ADDRESS_CHARS;
}

int model__refuse_if_migration_in_doubt(struct model_apply *a, const Gantry__Task *task)
{
	if (!peer_migration_in_doubt(task) ||
	    (MUTANT(doubt_aborted) && a->cmd->body_case != GANTRY__COMMAND__BODY_DOMAIN_GOAL))
		return 0;
	return model__refuse(a, STATUS(CONSTRAINT),
			     "domain '%s' is in doubt: cluster %s may run it already, and task %llu waits for its "
			     "answer. If that cluster is lost for good, see 'clusterctl peer resolve --help'",
			     task->domain_name, task->remote->peer, (unsigned long long)task->id);
}

static bool edits_spec(const Gantry__Command *c)
{
	return c->body_case == GANTRY__COMMAND__BODY_DOMAIN_EDIT ||
	       c->body_case == GANTRY__COMMAND__BODY_DOMAIN_RENAME ||
	       c->body_case == GANTRY__COMMAND__BODY_DOMAIN_PIN || c->body_case == GANTRY__COMMAND__BODY_DOMAIN_SCHED;
}

int model__refuse_in_remote_migration(struct model_apply *a)
{
	struct access_object on = {0};
	const Gantry__Domain *d;
	const Gantry__Task *task;

	if (!a->s->n_peers || a->cmd->body_case == GANTRY__COMMAND__BODY_PEER_MIGRATION_RESOLVE)
		return 0;
	access_right_for_command(a->cmd, &on);
	d = on.named ? model_domain(a->m, *on.named) : NULL;
	task = d ? model_domain_task(a->m, d) : NULL;
	if (d && d->arriving)
		return model__refuse(a, STATUS(RETRY),
				     "domain '%s' is still arriving from %s: wait for it, or cancel that ('clusterctl "
				     "task cancel %llu')",
				     d->spec->name, task->source, (unsigned long long)task->id);
	/* The peer gets the specification as it was when the task began. */
	if (task && task->remote && !task->remote->incoming && !peer_migration_in_doubt(task) && edits_spec(a->cmd))
		return model__refuse_domain_busy(a, d, task);
	return MUTANT(doubt_not_held) ? 0 : model__refuse_if_migration_in_doubt(a, task);
}

/* ---- commands ------------------------------------------------------------------------- */

/* has: the peer has this direction already. remedy: the command that replaces it. */
static int check_peer_cluster_name(struct model_apply *a, const char *name, bool has, bool change, const char *remedy)
{
	if (!model__name_ok(name) || strlen(name) > LIMIT_HOST_NAME_CHARS)
		return model__refuse(a, STATUS(BAD_DATA),
				     "a peer needs a name of letters, digits and . _ - + : @, at most %d characters",
				     LIMIT_HOST_NAME_CHARS);
	if (has && !change)
		return model__refuse(a, STATUS(EXISTS), "peer '%s' has a token already: 'clusterctl %s' replaces it",
				     name, remedy);
	if (!model_peer_cluster(a->m, name) && a->s->n_peers >= LIMIT_PEERS)
		return model__refuse(a, STATUS(CONSTRAINT), "the cluster has %d peers already, which is the limit",
				     LIMIT_PEERS);
	return 0;
}

static Gantry__Peer *find_or_add_peer_cluster(struct model_apply *a, const char *name)
{
	Gantry__Peer *peer = model_peer_cluster(a->m, name);
	size_t at = 0;

	if (peer)
		return peer;
	while (at < a->s->n_peers && strcmp(a->s->peers[at]->name, name) < 0)
		at++;
	peer = PB_NEW(Gantry__Peer, gantry__peer__init);
	pb_set_string(&peer->name, name);
	PB_INSERT(a->s, peers, at, peer);
	return peer;
}

/* A token is FINGERPRINT.SECRET. */
static bool is_valid_peer_cluster_token(const char *token)
{
	return strlen(token) == FINGERPRINT_HEX + 1 + CREDENTIAL_HEX && strspn(token, HEX_DIGITS) == FINGERPRINT_HEX &&
	       token[FINGERPRINT_HEX] == '.' && strspn(token + FINGERPRINT_HEX + 1, HEX_DIGITS) == CREDENTIAL_HEX;
}

int model__peer_cluster_create(struct model_apply *a, const Gantry__CmdPeerClusterCreate *c)
{
	Gantry__Peer *peer = model_peer_cluster(a->m, c->name);

	if (check_peer_cluster_name(a, c->name, peer && peer->n_addresses, c->change, "peer set"))
		return (int)a->result->status;
	if (!peer && c->change)
		return model__refuse(a, STATUS(NO_SUCH), "no peer '%s'; see 'clusterctl peer list'", c->name);
	if (!c->n_addresses || c->n_addresses > LIMIT_PEER_ADDRESSES)
		return model__refuse(a, STATUS(BAD_DATA), "peer '%s': give the addresses of 1 to %d of its hosts",
				     c->name, LIMIT_PEER_ADDRESSES);
	for (size_t i = 0; i < c->n_addresses; i++)
		if (!model__peer_address_ok(c->addresses[i]))
			return model__refuse(a, STATUS(BAD_DATA),
					     "peer '%s': address %zu is neither an IP address nor a host name", c->name,
					     i + 1);
	if (!is_valid_peer_cluster_token(c->token))
		return model__refuse(a, STATUS(BAD_DATA),
				     "peer '%s': invalid token: 'clusterctl peer allow' in that cluster prints one",
				     c->name);
	peer = find_or_add_peer_cluster(a, c->name);
	pb_set_string_array(&peer->addresses, &peer->n_addresses, c->addresses, c->n_addresses);
	pb_set_string(&peer->secret, c->token + FINGERPRINT_HEX + 1);
	pb_set_string(&peer->fingerprint, c->token);
	peer->fingerprint[FINGERPRINT_HEX] = '\0';
	model__log_event(a, INFO, "peer", c->name, "peer-added", "domains can be migrated to cluster %s", c->name);
	return 0;
}

static bool is_valid_peer_allowlist_label(const char *label)
{
	_cleanup_free_ char *name = str_printf("@%s", label);

	return *label != '@' && !model_str_equal(label, "all") && firewall_is_domain_selector(name);
}

void model__prune_peer_allowlists(struct model_apply *a)
{
	for (size_t i = 0; model__may_have_deleted_config(a) && i < a->s->n_peers; i++) {
		Gantry__Peer *peer = a->s->peers[i];

		for (size_t k = peer->n_pools; k-- > 0;) {
			if (model_pool(a->m, peer->pools[k]))
				continue;
			free(peer->pools[k]);
			pb_array_remove(&peer->pools, &peer->n_pools, k);
		}
		for (size_t k = peer->n_networks; k-- > 0;) {
			if (model_network(a->m, peer->networks[k]))
				continue;
			free(peer->networks[k]);
			pb_array_remove(&peer->networks, &peer->n_networks, k);
		}
	}
}

static int check_peer_cluster_allowlists(struct model_apply *a, const Gantry__CmdPeerClusterAllow *c)
{
	if (c->n_pools > LIMIT_PEER_NAMES || c->n_networks > LIMIT_PEER_NAMES || c->n_labels > LIMIT_PEER_NAMES)
		return model__refuse(a, STATUS(BAD_DATA),
				     "peer '%s': at most %d pools, and as many networks and labels", c->name,
				     LIMIT_PEER_NAMES);
	for (size_t i = 0; i < c->n_labels; i++)
		if (!is_valid_peer_allowlist_label(c->labels[i]))
			return model__refuse(
				a, STATUS(BAD_DATA),
				"peer '%s': '%.60s' is not a valid label: write KEY=VALUE, or KEY for any value",
				c->name, c->labels[i]);
	for (size_t i = 0; i < c->n_pools; i++)
		if (!model_pool(a->m, c->pools[i]))
			return model__refuse(a, STATUS(NO_SUCH), "no pool '%.200s'; see 'clusterctl pool list'",
					     c->pools[i]);
	for (size_t i = 0; i < c->n_networks; i++) {
		const Gantry__Network *n = model_network(a->m, c->networks[i]);

		if (!n)
			return model__refuse(a, STATUS(NO_SUCH),
					     "no network '%.200s'; see 'clusterctl net list'. 'clusterctl net create' "
					     "makes one of a bridge",
					     c->networks[i]);
		if (network_is_sriov(n))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "network '%s' consists of virtual functions, with which no guest migrates",
					     n->name);
	}
	return 0;
}

int model__peer_cluster_allow(struct model_apply *a, const Gantry__CmdPeerClusterAllow *c)
{
	Gantry__Peer *peer = model_peer_cluster(a->m, c->name);

	if (check_peer_cluster_name(a, c->name, peer && peer->allowed, c->change, "peer allow --change") ||
	    check_peer_cluster_allowlists(a, c))
		return (int)a->result->status;
	peer = find_or_add_peer_cluster(a, c->name);
	pb_set_string(&peer->secret_hash, c->secret_hash);
	peer->allowed = true;
	pb_set_string_array(&peer->pools, &peer->n_pools, c->pools, c->n_pools);
	pb_set_string_array(&peer->networks, &peer->n_networks, c->networks, c->n_networks);
	pb_set_string_array(&peer->labels, &peer->n_labels, c->labels, c->n_labels);
	model__log_event(a, INFO, "peer", c->name, "peer-allowed", "cluster %s may migrate domains here", c->name);
	return 0;
}

/* Returns a migration to or from the peer that is not decided yet, or NULL. */
static Gantry__Task *find_undecided_remote_migration(const struct model *m, const char *peer, bool incoming)
{
	for (size_t i = 0; i < m->state->n_tasks; i++) {
		Gantry__Task *task = m->state->tasks[i];

		if (task->remote && task->remote->incoming == incoming && model_str_equal(task->remote->peer, peer) &&
		    task->state == TASK(RUNNING) && !task->committed)
			return task;
	}
	return NULL;
}

int model__peer_cluster_delete(struct model_apply *a, const Gantry__CmdPeerClusterDelete *c)
{
	Gantry__Task *task = find_undecided_remote_migration(a->m, c->name, false);
	size_t at = 0;

	if (!model_peer_cluster(a->m, c->name))
		return model__refuse(a, STATUS(NO_SUCH), "no peer '%.200s'; see 'clusterctl peer list'", c->name);
	if (task && model__refuse_if_migration_in_doubt(a, task))
		return (int)a->result->status;
	if (task)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "peer '%s': domain '%s' is being migrated there: wait for it, or cancel it "
				     "('clusterctl task cancel %llu')",
				     c->name, task->domain_name, (unsigned long long)task->id);
	while ((task = find_undecided_remote_migration(a->m, c->name, true)))
		model__task_end(a, task, TASK(CANCELLED), WHY(a, PEER_REMOVED, c->name));
	while (!model_str_equal(a->s->peers[at]->name, c->name))
		at++;
	PB_REMOVE(a->s, peers, at);
	model__log_event(a, INFO, "peer", c->name, "peer-deleted", "cluster %s is no longer a peer", c->name);
	return 0;
}
