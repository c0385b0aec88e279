/* NORMAL: every member appends the entries it receives, acks those that are durable, and commits those that a quorum of
 * the voters has acked in this epoch. */
#include "clusterd/core/log/clog_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/host/node_ids.h"
#include "proto/command.pb-c.h"

/* Sends an ACK to one member over its connection; 0: to the group. */
static void send_log_ack(struct clog *c, uint32_t to)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogAck ack = GANTRY__CLOG_ACK__INIT;

	ack.epoch = c->epoch;
	ack.index = MUTANT(ack_before_fsync) ? clog__last_index(c) : c->durable;
	ack.commit_index = c->leader == c->node ? c->commit : 0;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_ACK;
	m.ack = &ack;
	c->ack_sent = c->durable;
	if (to) {
		clog__unicast(c, to, &m, "durable up to here");
		return;
	}
	clog__multicast(c, &m, "durable up to here");
	c->ack_flying = true;
	c->ack_ms = c->now_ms;
}

static bool enter_unicast_mode_if_possible(struct clog *c);

/* The leader assigns indices to the commands and sends them to all members, itself included. */
static void assign_log_indexes_and_send(struct clog *c, ProtobufCBinaryData *commands, size_t n, uint32_t origin,
					uint64_t serial)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogAppend append = GANTRY__CLOG_APPEND__INIT;

	append.view = c->view;
	append.round = c->round;
	append.epoch = c->epoch;
	append.first_index = c->next_index;
	append.commands = commands;
	append.n_commands = n;
	append.origin = origin;
	append.serial = serial;
	append.commit_index = c->commit;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_APPEND;
	m.append = &append;
	c->next_index += n;
	if (!enter_unicast_mode_if_possible(c)) {
		clog__multicast(c, &m, "the leader orders commands");
		return;
	}
	clog__unicast(c, 0, &m, "the leader orders commands");
	c->commit_sent = c->commit;
	clog__on_append(c, c->node, &append, true);
}

static int compare_by_node_id(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

/* Appends the first entry of an epoch. Entries of older epochs are committed only together with it, never by counting
 * alone (Ongaro's dissertation, section 3.6.2). */
static void append_epoch_start_log_entry(struct clog *c)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEpochStart start = GANTRY__CMD_EPOCH_START__INIT;
	uint32_t *synced = mem_dup(c->synced, c->n_synced * sizeof(*synced));
	struct buf packed = {0};

	qsort(synced, c->n_synced, sizeof(*synced), compare_by_node_id);
	start.epoch = c->epoch;
	start.leader = c->leader;
	start.synced = synced;
	start.n_synced = c->n_synced;
	if (c->alone) {
		start.voters = c->deciding_voters;
		start.n_voters = c->n_deciding_voters;
		start.recovery_ms = c->deciding_recovery_ms;
	}
	command.version = 1;
	command.epoch = c->epoch;
	command.proposer = c->leader;
	command.body_case = GANTRY__COMMAND__BODY_EPOCH_START;
	command.epoch_start = &start;
	pb_pack(&command, &packed);
	assign_log_indexes_and_send(c, &(ProtobufCBinaryData){.data = packed.data, .len = packed.len}, 1, c->node, 0);
	buf_free(&packed);
	free(synced);
}

static void establish_log_epoch(struct clog *c)
{
	c->established = true;
	c->leader = c->winner;
	c->next_index = c->base_index + 1;
	c->tail_from = c->next_index;
	if (c->leader == c->node)
		append_epoch_start_log_entry(c);
	clog__enter_normal_phase(c);
}

static bool has_majority_adopted_log(const struct clog *c, const uint32_t *voters, size_t n)
{
	size_t votes = 0;

	for (size_t i = 0; i < c->n_synced; i++)
		votes += node_ids_contain(voters, n, c->synced[i]);
	return votes >= n / 2 + !MUTANT(establish_one_vote_short);
}

void clog__on_peer_adopted_log(struct clog *c, uint32_t sender, const Gantry__ClogAdopted *m)
{
	struct clog_peer *p = clog__find_peer(c, sender);

	/* A member that adopted another winner in the same round does not count. */
	if (!p || !c->decided || m->view != c->view || m->round != c->round || m->epoch != c->epoch ||
	    m->winner != c->winner || m->base_index != c->base_index || p->adopted)
		return;
	p->adopted = true;
	c->synced[c->n_synced++] = sender;
	/* The winner leads, so it must have adopted, too. */
	if (!c->established && has_majority_adopted_log(c, c->deciding_voters, c->n_deciding_voters) &&
	    (!c->n_deciding_old || has_majority_adopted_log(c, c->deciding_old, c->n_deciding_old)) &&
	    clog__find_peer(c, c->winner)->adopted)
		establish_log_epoch(c);
	else if (c->established)
		clog__queue_output_action(c, CLOG_ACTION_PHASE, "a member has caught up");
}

void clog__enter_normal_phase(struct clog *c)
{
	if (c->phase != CLOG_ADOPT || !c->established || !c->caught_up || !c->own_durable)
		return;
	c->ack_sent = 0;
	c->ack_flying = false;
	for (size_t i = 0; i < c->n_members; i++)
		c->peers[i].heard_ms = c->now_ms;
	clog__set_phase(c, CLOG_NORMAL, "a quorum has the log");
	clog__on_entries_durable(c);
}

static bool can_unicast_proposal(const struct clog *c);

/* Sends the first waiting commands, as many as fit, in one PROPOSE. */
static void send_next_proposal(struct clog *c)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogPropose propose = GANTRY__CLOG_PROPOSE__INIT;
	struct clog_sent sent = {.serial = ++c->next_serial};
	size_t bytes = 0;

	while (sent.n < c->n_queue && (!sent.n || bytes + c->queue[sent.n].len < CLOG_CHUNK_BYTES))
		bytes += c->queue[sent.n++].len;
	sent.cookies = mem_alloc(sent.n * sizeof(uint64_t));
	propose.commands = mem_alloc(sent.n * sizeof(*propose.commands));
	propose.n_commands = sent.n;
	for (size_t i = 0; i < sent.n; i++) {
		sent.cookies[i] = c->queue[i].cookie;
		propose.commands[i] = (ProtobufCBinaryData){.data = c->queue[i].data, .len = c->queue[i].len};
	}
	c->n_queue -= sent.n;
	memmove(c->queue, c->queue + sent.n, c->n_queue * sizeof(*c->queue));
	if (c->leader != c->node && can_unicast_proposal(c))
		sent.direct_ms = c->now_ms;
	c->sent = mem_realloc(c->sent, (c->n_sent + 1) * sizeof(*c->sent));
	c->sent[c->n_sent++] = sent;
	propose.epoch = c->epoch;
	propose.serial = sent.serial;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_PROPOSE;
	m.propose = &propose;
	if (c->leader == c->node)
		assign_log_indexes_and_send(c, propose.commands, propose.n_commands, c->node, sent.serial);
	else if (sent.direct_ms)
		clog__unicast(c, c->leader, &m, "commands of this node's clients");
	else
		clog__multicast(c, &m, "commands of this node's clients");
	for (size_t i = 0; i < propose.n_commands; i++)
		free(propose.commands[i].data);
	free(propose.commands);
}

static void flush_log_proposals(struct clog *c)
{
	while (c->n_queue && c->n_sent < CLOG_WINDOW)
		send_next_proposal(c);
}

void clog__propose(struct clog *c, const uint8_t *command, size_t len, uint64_t cookie)
{
	size_t pending = c->n_queue;

	if (clog__bootstrap(c, command, len, cookie))
		return;
	for (size_t i = 0; i < c->n_sent; i++)
		pending += c->sent[i].n;
	if (c->phase != CLOG_NORMAL || len > LIMIT_CLOG_COMMAND_BYTES || pending >= LIMIT_CLOG_PENDING) {
		int rc = c->phase != CLOG_NORMAL ? -ENOTCONN : len > LIMIT_CLOG_COMMAND_BYTES ? -E2BIG : -EBUSY;

		clog__report_dropped_proposal(c, cookie, rc, "not accepted");
		return;
	}
	if (c->n_queue == c->cap_queue) {
		c->cap_queue = c->cap_queue ? 2 * c->cap_queue : 64;
		c->queue = mem_realloc(c->queue, c->cap_queue * sizeof(*c->queue));
	}
	c->queue[c->n_queue++] = (struct clog_proposal){.data = mem_dup(command, len), .len = len, .cookie = cookie};
	flush_log_proposals(c);
}

void clog__on_propose(struct clog *c, uint32_t sender, const Gantry__ClogPropose *m)
{
	if (c->phase == CLOG_NORMAL && c->leader == c->node && (m->epoch == c->epoch || MUTANT(stale_epoch_obeyed)) &&
	    m->n_commands)
		assign_log_indexes_and_send(c, m->commands, m->n_commands, sender, m->serial);
}

static struct clog_sent pop_sent_proposal(struct clog *c, const Gantry__ClogAppend *m)
{
	struct clog_sent mine = {0};
	size_t at = 0;

	while (at < c->n_sent && (m->origin != c->node || c->sent[at].serial != m->serial))
		at++;
	if (at == c->n_sent)
		return mine;
	mine = c->sent[at];
	assert(mine.n == m->n_commands);
	memmove(c->sent + at, c->sent + at + 1, (--c->n_sent - at) * sizeof(*c->sent));
	return mine;
}

/* Appends the commands from `skip` on; the log has the previous ones. */
static void append_commands_to_log(struct clog *c, const Gantry__ClogAppend *m, size_t skip)
{
	struct clog_sent mine = pop_sent_proposal(c, m);

	for (size_t i = skip; i < m->n_commands; i++) {
		struct clog_entry entry = {
			.e = clog__entry_new(m->first_index + i, c->epoch, m->commands[i].data, m->commands[i].len),
			.own = mine.n > 0,
			.cookie = mine.n ? mine.cookies[i] : 0,
			.origin = m->origin,
			.serial = m->serial};

		if (c->caught_up)
			clog__log_append(c, entry);
		else
			clog__buffer_entry(c, entry);
	}
	free(mine.cookies);
	if (c->caught_up)
		clog__persist_entries_from(c, m->first_index + skip, "commands in their order");
}

static void buffer_out_of_order_append(struct clog *c, const Gantry__ClogAppend *append);
static void apply_out_of_order_appends(struct clog *c);

void clog__on_append(struct clog *c, uint32_t sender, const Gantry__ClogAppend *m, bool direct)
{
	uint64_t skip = 0, end = m->first_index + m->n_commands;

	if (!c->decided ||
	    ((m->view != c->view || m->round != c->round || m->epoch != c->epoch || sender != c->winner) &&
	     !MUTANT(stale_epoch_obeyed)))
		return;
	/* The leader has seen a quorum adopt its log. */
	if (!c->established)
		establish_log_epoch(c);
	/* The leader has changed between group and connections; late messages of an old connection do not count. */
	if (c->leader != c->node && c->direct != direct && (!direct || end > clog__last_index(c) + 1)) {
		c->direct = direct;
		c->ack_sent = 0; /* the members that count it now may not have received it */
	}
	if (m->commit_index > c->leader_commit)
		c->leader_commit = m->commit_index;
	if (c->caught_up && m->first_index > clog__last_index(c) + 1) {
		buffer_out_of_order_append(c, m);
		return;
	}
	/* It may have arrived over the other way before. */
	if (c->caught_up)
		skip = clog__last_index(c) + 1 - m->first_index;
	if (skip < m->n_commands)
		append_commands_to_log(c, m, skip);
	if (MUTANT(ack_before_fsync) && c->phase == CLOG_NORMAL)
		send_log_ack(c, c->direct ? c->leader : 0);
	clog__on_entries_durable(c);
	apply_out_of_order_appends(c);
	if (m->origin == c->node)
		flush_log_proposals(c);
}

void clog__apply_committed(struct clog *c)
{
	/* A snapshot that is not durable yet comes first. */
	if (c->applied + 1 < c->first_index)
		return;
	while (c->applied < c->commit) {
		struct clog_entry *entry = clog__entry(c, c->applied + 1);
		struct clog_action *a = clog__queue_output_action(c, CLOG_ACTION_COMMIT, "committed");

		a->u.commit.index = entry->e->index;
		a->u.commit.epoch = entry->e->epoch;
		a->u.commit.command = entry->e->command.data;
		a->u.commit.len = entry->e->command.len;
		a->u.commit.own = entry->own;
		a->u.commit.cookie = entry->cookie;
		entry->own = false;
		c->applied++;
	}
}

/* Returns the last index that a member has on its disk. common: as known to all members by the total order; otherwise
 * this member's own disk counts immediately. */
static uint64_t member_durable_index(const struct clog *c, const struct clog_peer *p, bool common)
{
	if (common)
		return p->common;
	if (MUTANT(sent_counts_as_acked) && c->direct)
		return clog__last_index(c);
	return p->node != c->node || c->durable < p->acked ? p->acked : c->durable;
}

/* Returns the highest index above `least` that a majority of these voters has, or 0. */
static uint64_t majority_durable_index(struct clog *c, const struct clog_voters *voters, uint64_t least, bool common)
{
	size_t n = 0, majority = voters->n / 2 + !MUTANT(commit_one_ack_short);

	c->acked = mem_realloc(c->acked, (c->n_members + 1) * sizeof(*c->acked));
	/* In descending order. */
	for (size_t i = 0; i < c->n_members; i++) {
		uint64_t index = member_durable_index(c, &c->peers[i], common);
		size_t at = n;

		if (index <= least || !node_ids_contain(voters->ids, voters->n, c->peers[i].node))
			continue;
		for (n++; at && c->acked[at - 1] < index; at--)
			c->acked[at] = c->acked[at - 1];
		c->acked[at] = index;
	}
	if (!majority || n < majority)
		return 0;
	return c->acked[majority - 1];
}

/* Returns the highest index above `least` that a quorum has, or 0. */
static uint64_t quorum_durable_index(struct clog *c, uint64_t least, bool common)
{
	const struct clog_voters *now = clog__voters(c), *old;
	uint64_t best, by_old;
	size_t beyond = 0;

	/* Most ACKs do not complete a majority. */
	for (size_t i = 0; i < c->n_members; i++)
		beyond += member_durable_index(c, &c->peers[i], common) > least;
	if (beyond < now->n / 2 + !MUTANT(commit_one_ack_short))
		return 0;
	old = clog__voters_before_reconfig(c);
	best = majority_durable_index(c, now, least, common);
	by_old = old ? majority_durable_index(c, old, least, common) : best;
	best = by_old < best ? by_old : best;
	if (best > clog__last_index(c))
		best = clog__last_index(c);
	return best > least && best > c->base_index ? best : 0;
}

static void advance_commit_index(struct clog *c)
{
	uint64_t best = quorum_durable_index(c, c->commit, false), last = clog__last_index(c);
	uint64_t leader_commit = c->leader_commit < last ? c->leader_commit : last;

	best = leader_commit > best ? leader_commit : best;
	if (best <= c->commit)
		return;
	c->commit = best;
	clog__apply_committed(c);
}

static bool has_proposed_log_entry(const struct clog *c, uint32_t node, uint64_t after, uint64_t last);

/* Acks to the leader, and to the followers whose commands have become durable. These count the ACKs themselves, which
 * saves them the wait for the leader's announcement. Of three voters the leader and the proposer are a quorum. */
static void unicast_log_acks(struct clog *c)
{
	uint64_t after = c->ack_sent > c->commit ? c->ack_sent : c->commit;
	bool proposers_need_it = c->leader == c->node || clog__voters(c)->n > 3;

	for (size_t i = 0; i < c->n_members; i++) {
		uint32_t to = c->members[i];

		if (to != c->node &&
		    (to == c->leader || (proposers_need_it && has_proposed_log_entry(c, to, after, c->durable))))
			send_log_ack(c, to);
	}
	c->ack_sent = c->durable;
}

void clog__on_entries_durable(struct clog *c)
{
	if (c->phase != CLOG_NORMAL)
		return;
	/* Only one ACK is in flight at a time; the next one covers everything that became durable meanwhile. Entries
	 * that the ACKs of others have committed need none, because all members count the same ACKs. */
	if (c->direct) {
		if (c->durable > c->ack_sent)
			unicast_log_acks(c);
	} else if (!c->ack_flying && c->durable > c->ack_sent && c->durable > c->common) {
		send_log_ack(c, 0);
	}
	if (c->durable > c->commit || c->leader_commit > c->commit)
		advance_commit_index(c);
}

void clog__on_ack(struct clog *c, uint32_t sender, const Gantry__ClogAck *m, bool direct)
{
	struct clog_peer *p = clog__find_peer(c, sender);

	if (!p || !c->established || m->epoch != c->epoch)
		return;
	p->acked = m->index > p->acked ? m->index : p->acked;
	if (!direct)
		p->common = m->index;
	if (sender == c->node) {
		c->ack_flying = false;
		c->confirmed_ms = c->ack_ms;
	}
	if (sender == c->leader && m->commit_index > c->leader_commit)
		c->leader_commit = m->commit_index;
	if (c->phase != CLOG_NORMAL)
		return;
	if (!direct && m->index > c->common) {
		uint64_t common = quorum_durable_index(c, c->common, true);

		c->common = common ? common : c->common;
	}
	if (m->index > c->commit || c->leader_commit > c->commit)
		advance_commit_index(c);
	if (sender == c->node)
		clog__on_entries_durable(c);
}

static void check_clog_direct_links(struct clog *c);

void clog__replication_tick(struct clog *c)
{
	struct clog_peer *leader = c->leader ? clog__find_peer(c, c->leader) : NULL;

	if (c->phase != CLOG_NORMAL)
		return;
	if (c->now_ms - c->ack_ms >= CLOG_HEARTBEAT_MS && !c->ack_flying)
		send_log_ack(c, 0);
	check_clog_direct_links(c);
	if (leader && c->leader != c->node && c->now_ms - leader->heard_ms >= CLOG_LEADER_SILENT_MS)
		clog__restart_election(c, "the leader is silent");
}

/* ---- NORMAL with direct connections. Waiting for corosync's token is most of the cost of a commit, and within an
 * epoch the leader alone orders the commands. So while the leader has a direct connection to each member of the view,
 * and all of them have its log, it sends APPEND over these, receives the ACKs, and announces commits (as in Raft,
 * section 3.5 of Ongaro's dissertation). Membership, elections and a heartbeat each second stay with the group.
 *
 * If a connection ends or is silent, the leader repeats to the group, unchanged, all that some member has not acked,
 * and continues there. So an APPEND can arrive twice or before its predecessors. That is harmless, because (epoch,
 * index) identifies one command. */

/* Returns whether the leader sends its next APPEND over the direct connections. */
static bool enter_unicast_mode_if_possible(struct clog *c)
{
	if (c->phase == CLOG_NORMAL && c->n_linked + 1 == c->n_members && c->n_synced == c->n_members &&
	    c->now_ms >= c->direct_not_before_ms)
		c->direct = true;
	return c->direct;
}

/* Returns whether this member can send its PROPOSE to the leader alone. */
static bool can_unicast_proposal(const struct clog *c)
{
	return clog__has_direct_link(c, c->leader) && c->now_ms >= c->direct_not_before_ms;
}

/* Returns whether the node has proposed one of the entries (after, last]. */
static bool has_proposed_log_entry(const struct clog *c, uint32_t node, uint64_t after, uint64_t last)
{
	const struct clog_entry *e;

	for (; last > after && (e = clog__entry(c, last)); last--)
		if (e->origin == node)
			return true;
	return false;
}

/* ---- order of messages that arrive over two ways */

/* Keeps an APPEND that arrived before its predecessors. */
static void buffer_out_of_order_append(struct clog *c, const Gantry__ClogAppend *append)
{
	if (!c->n_early)
		c->early_ms = c->now_ms;
	if (c->n_early == CLOG_EARLY_MAX) {
		clog__restart_election(c, "too many APPENDs came before what is ahead of them");
		return;
	}
	c->early = mem_realloc(c->early, (c->n_early + 1) * sizeof(*c->early));
	c->early[c->n_early++] = pb_clone(append);
}

/* Appends those kept APPENDs that follow the log's end. */
static void apply_out_of_order_appends(struct clog *c)
{
	for (size_t i = 0; i < c->n_early;) {
		Gantry__ClogAppend *append = c->early[i];

		if (append->first_index > clog__last_index(c) + 1) {
			i++;
			continue;
		}
		c->early[i] = c->early[--c->n_early];
		c->early_ms = c->now_ms;
		/* Also takes its successors. */
		clog__on_append(c, c->winner, append, c->direct);
		gantry__clog_append__free_unpacked(append, NULL);
		return;
	}
}

/* ---- back to the group */

static void multicast_log_append(struct clog *c, Gantry__ClogAppend *append)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;

	append->commit_index = c->commit;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_APPEND;
	m.append = append;
	clog__multicast(c, &m, "not every member has it by its connection");
}

/* Repeats the entries from `at` on that one APPEND contained. Returns the index after them. */
static uint64_t resend_log_entries(struct clog *c, uint64_t at)
{
	const struct clog_entry *first = clog__entry(c, at), *e = first;
	Gantry__ClogAppend append = GANTRY__CLOG_APPEND__INIT;

	append.view = c->view;
	append.round = c->round;
	append.epoch = c->epoch;
	append.first_index = at;
	append.origin = first->origin;
	append.serial = first->serial;
	append.commands = mem_alloc((clog__last_index(c) - at + 1) * sizeof(*append.commands));
	for (; e && e->origin == first->origin && e->serial == first->serial; e = clog__entry(c, ++at))
		append.commands[append.n_commands++] = e->e->command;
	multicast_log_append(c, &append);
	free(append.commands);
	return at;
}

/* Returns the highest index that every member has acked. */
static uint64_t min_acked_log_index(const struct clog *c)
{
	uint64_t all = clog__last_index(c);

	for (size_t i = 0; i < c->n_members; i++)
		if (c->peers[i].node != c->node && c->peers[i].acked < all)
			all = c->peers[i].acked;
	return all > c->base_index ? all : c->base_index;
}

static void fall_back_to_multicast(struct clog *c)
{
	uint64_t at = min_acked_log_index(c) + 1;

	c->direct = false;
	c->waits_for = 0;
	/* A member that needs older entries finds the gap and requests a new round. */
	at = at < c->first_index ? c->first_index : at;
	while (at <= clog__last_index(c))
		at = resend_log_entries(c, at);
	for (size_t i = 0; i < c->n_early; i++)
		multicast_log_append(c, c->early[i]);
	/* The ACK must be repeated, because the other members count it, too, from now on. */
	c->ack_sent = 0;
	clog__on_entries_durable(c);
}

/* Drops PROPOSEs that went over the lost connection to the leader, because they may not have arrived. */
static void drop_unicast_proposals(struct clog *c)
{
	size_t kept = 0;

	for (size_t i = 0; i < c->n_sent; i++) {
		struct clog_sent *sent = &c->sent[i];

		if (!sent->direct_ms) {
			c->sent[kept++] = *sent;
			continue;
		}
		for (size_t k = 0; k < sent->n; k++)
			clog__report_dropped_proposal(c, sent->cookies[k], -EAGAIN,
						      "sent, but the connection to the leader ended");
		free(sent->cookies);
	}
	c->n_sent = kept;
}

static void on_clog_link_lost(struct clog *c, uint32_t node)
{
	if (c->leader == c->node) {
		if (c->direct)
			fall_back_to_multicast(c);
		return;
	}
	if (c->leader != node)
		return;
	drop_unicast_proposals(c);
	if (!c->direct)
		return;
	c->direct = false;
	c->ack_sent = 0;
	clog__on_entries_durable(c);
}

void clog__on_peer_connection_change(struct clog *c, uint32_t node, bool up)
{
	size_t at = 0;

	while (at < c->n_links && c->links[at] != node)
		at++;
	if (up == (at < c->n_links))
		return;
	if (up) {
		c->links = mem_realloc(c->links, (c->n_links + 1) * sizeof(*c->links));
		c->links[c->n_links++] = node;
	} else {
		c->links[at] = c->links[--c->n_links];
	}
	if (!clog__find_peer(c, node))
		return;
	c->n_linked = up ? c->n_linked + 1 : c->n_linked - 1;
	if (!up && c->established)
		on_clog_link_lost(c, node);
}

/* ---- commit announcements and timeouts */

/* In a stream of commands the announcement travels with the next APPEND, unless the member has a client that waits. */
void clog__send_commit(struct clog *c)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;
	Gantry__ClogAck ack = GANTRY__CLOG_ACK__INIT;
	size_t first = c->n_actions;

	if (!c->direct || c->leader != c->node || c->commit <= c->commit_sent || c->n_members < 2)
		return;
	ack.epoch = c->epoch;
	ack.index = c->durable;
	ack.commit_index = c->commit;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_ACK;
	m.ack = &ack;
	clog__unicast(c, 0, &m, "committed");
	for (size_t i = first; i < c->n_actions && c->now_ms - c->announced_ms <= CLOG_STREAM_MS; i++)
		c->actions[i].u.send.may_wait =
			!has_proposed_log_entry(c, c->actions[i].u.send.to, c->commit_sent, c->commit);
	c->commit_sent = c->commit;
	c->announced_ms = c->now_ms;
}

/* Detects a silent connection earlier than its own timeouts do. */
static bool is_clog_link_stalled(struct clog *c)
{
	uint64_t all;

	if (c->leader != c->node)
		return c->n_sent && c->sent[0].direct_ms && c->now_ms - c->sent[0].direct_ms >= CLOG_DIRECT_WAIT_MS;
	if (!c->direct)
		return false;
	all = min_acked_log_index(c);
	if (c->waits_for <= all) {
		c->waits_for = all < clog__last_index(c) ? clog__last_index(c) : 0;
		c->waits_since_ms = c->now_ms;
	}
	return c->waits_for && c->now_ms - c->waits_since_ms >= CLOG_DIRECT_WAIT_MS;
}

static void check_clog_direct_links(struct clog *c)
{
	if (c->n_early && c->now_ms - c->early_ms >= CLOG_EARLY_MS) {
		clog__restart_election(c, "an APPEND was missed");
		return;
	}
	if (!is_clog_link_stalled(c))
		return;
	c->direct_not_before_ms = c->now_ms + CLOG_DIRECT_AGAIN_MS;
	if (c->leader == c->node)
		fall_back_to_multicast(c);
	else
		drop_unicast_proposals(c);
}
