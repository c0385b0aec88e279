/* SYNC: after each change of the view the members state their positions. The first statements in the total order that
 * form a quorum decide whose log wins, and the new epoch.
 *
 * Why it is safe (docs/internals/log.md has the whole argument): an entry is committed when a quorum has durably acked
 * it in its epoch. A member that has stated its position acks nothing of an older epoch any more. So every later
 * deciding quorum includes a member with the entry, and the most advanced log (last epoch, last index) contains it.
 * Entries of the new epoch exist only after a quorum has made that epoch durable, so no two logs differ at the same
 * (epoch, index). */
#include <assert.h>
#include <string.h>

#include "clusterd/core/log/clog_internal.h"
#include "lib/cluster/host/node_ids.h"

void clog_suspend_voting(struct clog *c, bool mute)
{
	/* The next tick sends the statement. */
	if (c->mute && !mute)
		c->sync_sent_ms = 0;
	c->mute = mute;
}

void clog__on_membership_change(struct clog *c, uint64_t id, const uint32_t *members, size_t n)
{
	for (size_t i = 0; i < c->n_members; i++)
		if (c->peers[i].sync)
			gantry__clog_sync__free_unpacked(c->peers[i].sync, NULL);
	c->view = id;
	c->n_fenced = 0;
	c->recovery_ms = 0;
	c->n_members = n;
	c->members = mem_realloc(c->members, (n + 1) * sizeof(*c->members));
	c->peers = mem_realloc(c->peers, (n + 1) * sizeof(*c->peers));
	c->statements = mem_realloc(c->statements, (n + 1) * sizeof(*c->statements));
	c->synced = mem_realloc(c->synced, (n + 1) * sizeof(*c->synced));
	for (size_t i = 0; i < n; i++) {
		c->members[i] = members[i];
		c->peers[i] = (struct clog_peer){.node = members[i]};
	}
	if (n) {
		clog__begin_election_round(c, 1, "a new view");
		return;
	}
	c->decided = c->established = false;
	c->leader = 0;
	c->n_statements = c->n_synced = 0;
	clog__reset_unicast_state(c);
	clog__catchup_reset(c);
	clog__drop_proposals(c);
	clog__set_phase(c, CLOG_IDLE, "corosync is not connected");
}

static bool is_log_newer(const Gantry__ClogSync *a, uint32_t a_node, const Gantry__ClogSync *b, uint32_t b_node)
{
	if (MUTANT(shortest_log_wins))
		return a->last_index < b->last_index;
	if (a->last_epoch != b->last_epoch)
		return a->last_epoch > b->last_epoch;
	if (a->last_index != b->last_index)
		return a->last_index > b->last_index;
	return a_node < b_node;
}

static size_t count_election_votes(const struct clog *c, const uint32_t *voters, size_t n)
{
	size_t votes = 0;

	for (size_t i = 0; i < c->n_statements; i++)
		votes += node_ids_contain(voters, n, c->statements[i]);
	return votes;
}

static bool has_election_majority(const struct clog *c, const uint32_t *voters, size_t n)
{
	return count_election_votes(c, voters, n) >= n / 2 + !MUTANT(sync_one_vote_short);
}

/* Returns whether at least half of the voters have stated. That is sufficient in a cluster this small. */
static bool has_half_of_voters(const struct clog *c, const uint32_t *voters, size_t n)
{
	return !n || has_election_majority(c, voters, n) ||
	       (n <= CLOG_ALONE_VOTERS_MAX && 2 * count_election_votes(c, voters, n) == n);
}

/* Returns whether the other voters are confirmed dead. */
static bool are_other_voters_fenced(const struct clog *c, const uint32_t *voters, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		bool counts = node_ids_contain(c->statements, c->n_statements, voters[i]) ||
			      MUTANT(alone_without_confirmation);

		for (size_t k = 0; k < c->n_members && !counts; k++) {
			const Gantry__ClogSync *s = c->peers[k].sync;

			counts = s && node_ids_contain(s->fenced, s->n_fenced, voters[i]);
		}
		if (!counts)
			return false;
	}
	return true;
}

/* Returns whether half of the voters can decide alone, because the others are confirmed dead. Every earlier quorum
 * included one of this half, so its most advanced log has all committed entries; and a majority of two or of one is all
 * of them, so each of their disks has what they commit. While a change of the voters is not known to be committed,
 * quorums of the previous voters count as well. After half of the voters continued alone, the previous ones do not
 * count (clog__old_voters), and this half waits until one of them has seen that change committed. */
static bool can_half_of_voters_be_quorate(const struct clog *c, const Gantry__ClogSync *best)
{
	if (best->voters_index > best->commit_index && !best->n_old_voters)
		return false;
	return has_half_of_voters(c, best->voters, best->n_voters) &&
	       has_half_of_voters(c, best->old_voters, best->n_old_voters);
}

/* Returns the newest request of an administrator, among the statements, to continue without the missing voters; 0:
 * none. */
static uint64_t newest_quorum_recovery_request(const struct clog *c)
{
	uint64_t newest = 0;

	for (size_t i = 0; i < c->n_members; i++)
		if (c->peers[i].sync && c->peers[i].sync->recovery_ms > newest)
			newest = c->peers[i].sync->recovery_ms;
	return newest;
}

/* Returns whether fewer than half may continue, as an administrator requested; commands that the others committed may
 * be lost. Each voter must have stated its position or be confirmed as gone, so nobody else can decide with this log.
 * If no voter remains, all members that are present state their position first, because any of them may have the newest
 * log. */
static bool can_minority_force_quorum(const struct clog *c, const Gantry__ClogSync *best)
{
	bool enough = newest_quorum_recovery_request(c)
			      ? count_election_votes(c, best->voters, best->n_voters) || c->n_statements == c->n_members
			      : can_half_of_voters_be_quorate(c, best);

	return enough && are_other_voters_fenced(c, best->voters, best->n_voters) &&
	       are_other_voters_fenced(c, best->old_voters, best->n_old_voters);
}

static void insert_sorted_node_id(uint32_t *nodes, size_t n, uint32_t node)
{
	for (; n && nodes[n - 1] > node; n--)
		nodes[n] = nodes[n - 1];
	nodes[n] = node;
}

static void set_election_voters(struct clog *c, const Gantry__ClogSync *best, bool alone)
{
	c->alone = alone;
	c->deciding_recovery_ms = alone ? newest_quorum_recovery_request(c) : 0;
	c->n_deciding_voters = c->n_deciding_old = 0;
	c->deciding_voters = mem_realloc(c->deciding_voters, (best->n_voters + c->n_statements) * sizeof(uint32_t));
	c->deciding_old = mem_realloc(c->deciding_old, (best->n_old_voters + 1) * sizeof(uint32_t));
	for (size_t i = 0; i < best->n_voters; i++)
		if (!alone || node_ids_contain(c->statements, c->n_statements, best->voters[i]))
			c->deciding_voters[c->n_deciding_voters++] = best->voters[i];
	/* No voter is left: every member with a log becomes one. */
	for (size_t i = 0, none = !c->n_deciding_voters; none && i < c->n_statements; i++)
		if (clog__find_peer(c, c->statements[i])->sync->last_index)
			insert_sorted_node_id(c->deciding_voters, c->n_deciding_voters++, c->statements[i]);
	for (size_t i = 0; i < best->n_old_voters && !alone; i++)
		c->deciding_old[c->n_deciding_old++] = best->old_voters[i];
}

/* Returns the most advanced statement so far, or NULL. */
static const Gantry__ClogSync *most_advanced_log_state(struct clog *c, uint32_t *ret_node)
{
	const Gantry__ClogSync *best = NULL;

	for (size_t i = 0; i < c->n_statements; i++) {
		const Gantry__ClogSync *s = clog__find_peer(c, c->statements[i])->sync;

		if (best && !is_log_newer(s, c->statements[i], best, *ret_node))
			continue;
		best = s;
		*ret_node = c->statements[i];
	}
	return best;
}

bool clog_is_even_split(struct clog *c)
{
	uint32_t node;
	const Gantry__ClogSync *best = c->phase == CLOG_SYNC && !c->decided ? most_advanced_log_state(c, &node) : NULL;

	return best && best->n_voters && can_half_of_voters_be_quorate(c, best);
}

/* Decides if the statements so far, in the order of their delivery, form a quorum. */
static void try_elect_leader(struct clog *c)
{
	const Gantry__ClogSync *best = most_advanced_log_state(c, &c->winner);
	uint64_t accepted = 0;
	bool quorum, alone = false;

	if (!best->n_voters)
		return;
	quorum = has_election_majority(c, best->voters, best->n_voters) &&
		 (!best->n_old_voters ||
		  count_election_votes(c, best->old_voters, best->n_old_voters) >= best->n_old_voters / 2 + 1);
	if (!quorum)
		alone = can_minority_force_quorum(c, best);
	if (!quorum && !alone)
		return;
	for (size_t i = 0; i < c->n_statements; i++)
		if (clog__find_peer(c, c->statements[i])->sync->accepted_epoch > accepted)
			accepted = clog__find_peer(c, c->statements[i])->sync->accepted_epoch;
	c->decided = true;
	/* Hosts that were given up may have had epochs that nobody here knows, and their agents goals of those. */
	c->epoch = accepted + 1 + (alone && newest_quorum_recovery_request(c) ? CLOG_RECOVERY_EPOCHS : 0);
	c->base_index = best->last_index;
	c->base_epoch = best->last_epoch;
	c->winner_first = best->first_index;
	set_election_voters(c, best, alone);
	clog__catchup_begin(c);
}

void clog__on_peer_election_state(struct clog *c, uint32_t sender, const Gantry__ClogSync *sync)
{
	struct clog_peer *p = clog__find_peer(c, sender);

	/* A statement of an older view describes an earlier position. */
	if (sync->view != c->view || !p || sync->round < c->round)
		return;
	/* A member found this round hung: all members leave it at this point of the order. */
	if (sync->round > c->round)
		clog__begin_election_round(c, sync->round, "a member asked for a new round");
	if (p->sync || c->decided)
		return;
	p->sync = pb_clone(sync);
	c->statements[c->n_statements++] = sender;
	try_elect_leader(c);
}

void clog__election_tick(struct clog *c)
{
	struct clog_status status;

	if (c->phase != CLOG_SYNC || c->decided)
		return;
	clog_get_status(c, &status);
	if (status.phase == CLOG_SYNC && status.n_voters && c->now_ms - c->sync_since_ms >= CLOG_SYNC_STUCK_MS)
		clog__restart_election(c, "the sync does not come to a decision");
	else if (c->now_ms - c->sync_sent_ms >= CLOG_SYNC_REPEAT_MS)
		clog__send_election_state(c);
}

void clog__on_voters_fenced(struct clog *c, const uint32_t *nodes, size_t n, uint64_t recovery_ms)
{
	if (c->phase != CLOG_SYNC || c->decided)
		return;
	c->fenced = mem_realloc(c->fenced, (n + 1) * sizeof(*c->fenced));
	c->n_fenced = 0;
	c->recovery_ms = recovery_ms;
	for (size_t i = 0; i < n; i++)
		if (!node_ids_contain(c->members, c->n_members, nodes[i]))
			c->fenced[c->n_fenced++] = nodes[i];
	clog__restart_election(c, "the other voters are confirmed dead");
}

/* Returns the voters by the newest log known here: the decision's, the best statement's, or our own. */
static void known_voters(const struct clog *c, const uint32_t **ids, size_t *n)
{
	const struct clog_voters *own = clog__voters(c);
	uint64_t best = own->index;

	*ids = own->ids;
	*n = own->n;
	for (size_t i = 0; !c->caught_up && i < c->n_members; i++) {
		const Gantry__ClogSync *s = c->peers[i].sync;

		if (s && s->voters_index > best) {
			best = s->voters_index;
			*ids = s->voters;
			*n = s->n_voters;
		}
	}
}

void clog_get_status(const struct clog *c, struct clog_status *ret)
{
	size_t here = 0;

	*ret = (struct clog_status){.phase = c->phase,
				    .quorate = c->phase == CLOG_NORMAL,
				    .view = c->view,
				    .epoch = c->epoch,
				    .accepted_epoch = c->accepted,
				    .last_index = clog__last_index(c),
				    .last_epoch = clog__last_epoch(c),
				    .commit_index = c->commit,
				    .confirmed_ms = c->confirmed_ms,
				    .leader = c->established ? c->leader : 0,
				    .members = c->members,
				    .n_members = c->n_members,
				    .synced = c->synced,
				    .n_synced = c->n_synced};
	known_voters(c, &ret->voters, &ret->n_voters);
	ret->quorum = ret->n_voters / 2 + 1;
	for (size_t i = 0; c->phase == CLOG_SYNC && i < c->n_members; i++)
		here += node_ids_contain(ret->voters, ret->n_voters, c->members[i]);
	if (c->phase == CLOG_SYNC && !c->decided && ret->n_voters && here < ret->quorum)
		ret->phase = CLOG_IDLE;
	switch (ret->phase) {
	case CLOG_IDLE:
		ret->text = c->n_members ? "no quorum: too few voters are online" : "corosync is not connected";
		break;
	case CLOG_SYNC:
		ret->text =
			ret->n_voters ? "sync: waiting for a quorum's statements" : "empty: not part of a cluster yet";
		break;
	case CLOG_ADOPT:
		ret->text = c->querying ? "catching up" : "sync: waiting for a quorum to adopt the log";
		break;
	case CLOG_NORMAL:
		ret->text = "normal";
		break;
	case CLOG_FAULTY:
		ret->text = c->faulty;
		break;
	}
}
