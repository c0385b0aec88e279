/* NORMAL with direct connections. Waiting for corosync's token is most of the cost of a commit, and within an epoch the
 * leader alone orders the commands. So while the leader has a direct connection to each member of the view, and all of
 * them have its log, it sends APPEND over these, receives the ACKs, and announces commits (as in Raft,
 * section 3.5 of Ongaro's dissertation). Membership, elections and a heartbeat each second stay with the group.
 *
 * If a connection ends or is silent, the leader repeats to the group, unchanged, all that some member has not acked,
 * and continues there. So an APPEND can arrive twice or before its predecessors. That is harmless, because (epoch,
 * index) identifies one command. */
#include "clusterd/core/log/clog_internal.h"

#include <errno.h>
#include <stdlib.h>

static bool has_link(const struct clog *c, uint32_t node)
{
	return clog__is_voter(c->links, c->n_links, node);
}

static void early_drop(struct clog *c)
{
	for (size_t i = 0; i < c->n_early; i++)
		gantry__clog_append__free_unpacked(c->early[i], NULL);
	c->n_early = 0;
}

void clog__direct_reset(struct clog *c)
{
	c->direct = false;
	c->leader_commit = c->commit_sent = c->waits_for = 0;
	c->n_linked = 0;
	for (size_t i = 0; i < c->n_members; i++)
		c->n_linked += has_link(c, c->members[i]);
	early_drop(c);
}

bool clog__orders_directly(struct clog *c)
{
	if (c->phase == CLOG_NORMAL && c->n_linked + 1 == c->n_members && c->n_synced == c->n_members &&
	    c->now_ms >= c->direct_not_before_ms)
		c->direct = true;
	return c->direct;
}

bool clog__proposes_directly(const struct clog *c)
{
	return has_link(c, c->leader) && c->now_ms >= c->direct_not_before_ms;
}

bool clog__has_proposed(const struct clog *c, uint32_t node, uint64_t after, uint64_t last)
{
	const struct clog_entry *e;

	for (; last > after && (e = clog__entry(c, last)); last--)
		if (e->origin == node)
			return true;
	return false;
}

/* ---- order of messages that arrive over two ways */

void clog__keep_early(struct clog *c, const Gantry__ClogAppend *append)
{
	if (!c->n_early)
		c->early_ms = c->now_ms;
	if (c->n_early == CLOG_EARLY_MAX) {
		clog__next_round(c, "too many APPENDs came before what is ahead of them");
		return;
	}
	c->early = mem_realloc(c->early, (c->n_early + 1) * sizeof(*c->early));
	c->early[c->n_early++] = pb_clone(append);
}

void clog__take_early(struct clog *c)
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

static void send_append(struct clog *c, Gantry__ClogAppend *append)
{
	Gantry__ClogMessage m = GANTRY__CLOG_MESSAGE__INIT;

	append->commit_index = c->commit;
	m.body_case = GANTRY__CLOG_MESSAGE__BODY_APPEND;
	m.append = append;
	clog__send(c, &m, "not every member has it by its connection");
}

/* Repeats the entries from `at` on that one APPEND contained. Returns the index after them. */
static uint64_t send_again(struct clog *c, uint64_t at)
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
	send_append(c, &append);
	free(append.commands);
	return at;
}

/* Returns the highest index that every member has acked. */
static uint64_t all_have(const struct clog *c)
{
	uint64_t all = clog__last_index(c);

	for (size_t i = 0; i < c->n_members; i++)
		if (c->peers[i].node != c->node && c->peers[i].acked < all)
			all = c->peers[i].acked;
	return all > c->base_index ? all : c->base_index;
}

static void back_to_group(struct clog *c)
{
	uint64_t at = all_have(c) + 1;

	c->direct = false;
	c->waits_for = 0;
	/* A member that needs older entries finds the gap and requests a new round. */
	at = at < c->first_index ? c->first_index : at;
	while (at <= clog__last_index(c))
		at = send_again(c, at);
	for (size_t i = 0; i < c->n_early; i++)
		send_append(c, c->early[i]);
	/* The ACK must be repeated, because the other members count it, too, from now on. */
	c->ack_sent = 0;
	clog__normal_durable(c);
}

/* Drops PROPOSEs that went over the lost connection to the leader, because they may not have arrived. */
static void drop_sent(struct clog *c)
{
	size_t kept = 0;

	for (size_t i = 0; i < c->n_sent; i++) {
		struct clog_sent *sent = &c->sent[i];

		if (!sent->direct_ms) {
			c->sent[kept++] = *sent;
			continue;
		}
		for (size_t k = 0; k < sent->n; k++)
			clog__dropped(c, sent->cookies[k], -EAGAIN, "sent, but the connection to the leader ended");
		free(sent->cookies);
	}
	c->n_sent = kept;
}

static void link_lost(struct clog *c, uint32_t node)
{
	if (c->leader == c->node) {
		if (c->direct)
			back_to_group(c);
		return;
	}
	if (c->leader != node)
		return;
	drop_sent(c);
	if (!c->direct)
		return;
	c->direct = false;
	c->ack_sent = 0;
	clog__normal_durable(c);
}

void clog__link(struct clog *c, uint32_t node, bool up)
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
	if (!clog__peer(c, node))
		return;
	c->n_linked = up ? c->n_linked + 1 : c->n_linked - 1;
	if (!up && c->established)
		link_lost(c, node);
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
	clog__send_direct(c, 0, &m, "committed");
	for (size_t i = first; i < c->n_actions && c->now_ms - c->announced_ms <= CLOG_STREAM_MS; i++)
		c->actions[i].u.send.may_wait =
			!clog__has_proposed(c, c->actions[i].u.send.to, c->commit_sent, c->commit);
	c->commit_sent = c->commit;
	c->announced_ms = c->now_ms;
}

/* Detects a silent connection earlier than its own timeouts do. */
static bool is_silent(struct clog *c)
{
	uint64_t all;

	if (c->leader != c->node)
		return c->n_sent && c->sent[0].direct_ms && c->now_ms - c->sent[0].direct_ms >= CLOG_DIRECT_WAIT_MS;
	if (!c->direct)
		return false;
	all = all_have(c);
	if (c->waits_for <= all) {
		c->waits_for = all < clog__last_index(c) ? clog__last_index(c) : 0;
		c->waits_since_ms = c->now_ms;
	}
	return c->waits_for && c->now_ms - c->waits_since_ms >= CLOG_DIRECT_WAIT_MS;
}

void clog__direct_tick(struct clog *c)
{
	if (c->n_early && c->now_ms - c->early_ms >= CLOG_EARLY_MS) {
		clog__next_round(c, "an APPEND was missed");
		return;
	}
	if (!is_silent(c))
		return;
	c->direct_not_before_ms = c->now_ms + CLOG_DIRECT_AGAIN_MS;
	if (c->leader == c->node)
		back_to_group(c);
	else
		drop_sent(c);
}
