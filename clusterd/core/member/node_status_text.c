#include "clusterd/core/member/node_internal.h"

#include <inttypes.h>

#include "lib/cluster/host/node_ids.h"

static size_t count_present_voters(const struct clog_status *st)
{
	size_t here = 0;

	for (size_t i = 0; i < st->n_voters; i++)
		here += node_ids_contain(st->members, st->n_members, st->voters[i]);
	return here;
}

bool node__membership_has_quorum(const struct node *n, const struct clog_status *st)
{
	return st->n_voters && count_present_voters(st) >= st->n_voters / 2 + 1;
}

/* Lists the voters that are (or are not) members: "hostA, hostB". */
static void format_voter_names(const struct node *n, const struct clog_status *st, bool here, struct buf *out)
{
	const char *comma = "";

	for (size_t i = 0; i < st->n_voters; i++) {
		const Gantry__Host *h = model_host_by_node_id(&n->model, st->voters[i]);

		if (node_ids_contain(st->members, st->n_members, st->voters[i]) != here)
			continue;
		if (h)
			buf_printf(out, "%s%s", comma, h->name);
		else
			buf_printf(out, "%snode %" PRIu32, comma, st->voters[i]);
		comma = ", ";
	}
}

/* Returns a missing host that is not confirmed dead, for "confirm that it is off". */
static const char *find_unfenced_host(const struct node *n, const struct clog_status *st)
{
	for (size_t i = 0; i < st->n_voters; i++) {
		const Gantry__Host *h = model_host_by_node_id(&n->model, st->voters[i]);

		if (h && !node_ids_contain(st->members, st->n_members, h->node_id) &&
		    !node_ids_contain(n->tie.fenced, n->tie.n_fenced, h->node_id))
			return h->name;
	}
	return "HOST";
}

static void describe_tiebreak_fencing(const struct node *n, const struct clog_status *st, struct buf *out)
{
	const struct node_tie *t = &n->tie;
	const char *comma = "";

	for (size_t i = 0; i < t->n_targets; i++) {
		const struct fence_sequence *s = &t->targets[i].sequence;
		const Gantry__Host *h = model_host_by_node_id(&n->model, t->targets[i].node_id);
		bool fenced = h && node_ids_contain(t->fenced, t->n_fenced, h->node_id);

		if (!h || (!fenced && t->failure[0] && !s->on_since_ms))
			continue;
		buf_printf(out, "%s%s is %s", comma, h->name,
			   fenced			  ? "confirmed dead"
			   : s->running == FENCE_STEP_OFF ? "being fenced"
							  : "fenced unless it returns soon");
		comma = ", ";
	}
	if (!t->failure[0])
		return;
	buf_printf(out, "%s%s%s. Bring it back, or confirm that it is off with 'clusterctl fence confirm %s --yes'",
		   comma, t->failure, t->n_targets ? " (it is tried again)" : "", find_unfenced_host(n, st));
}

/* Describes what happens while exactly half of the voters are present (node_tiebreak.c). */
static void describe_quorum_tie(const struct node *n, const struct clog_status *st, struct buf *out)
{
	const char *confirm = find_unfenced_host(n, st);

	switch (node__tiebreak_wait_reason(n, st)) {
	case NODE_TIE_NONE:
		break;
	case NODE_TIE_FENCING:
		describe_tiebreak_fencing(n, st, out);
		break;
	case NODE_TIE_DECISION:
		buf_printf(out, "confirmed dead, this half continues alone");
		break;
	case NODE_TIE_CLUSTERD:
		buf_printf(out, "corosync runs there and clusterd does not; a host that is alive is not fenced: see "
				"'journalctl -u clusterd' there");
		break;
	case NODE_TIE_RETURN:
		buf_printf(out, "its corosync has stopped: it has a few seconds to return before it is fenced");
		break;
	case NODE_TIE_SPLIT:
		buf_printf(out, "its clusterd still responds: it has a few seconds to rejoin before it is fenced");
		break;
	case NODE_TIE_HEARD:
		buf_printf(out,
			   "the other side still sends heartbeats, so it keeps its domains and is not fenced: check "
			   "corosync and the cluster links");
		break;
	case NODE_TIE_OTHERS:
		buf_printf(out, "the online host with the lowest node ID fences them");
		break;
	case NODE_TIE_CONFIRMATION:
		buf_printf(out,
			   "this clusterd has just started and may have missed what %s did: bring %s back; or, if it "
			   "is off and did not run longer than this host, confirm that it is off with 'clusterctl "
			   "fence confirm %s --yes'",
			   confirm, confirm, confirm);
		break;
	case NODE_TIE_COROSYNC:
		buf_printf(out, "corosync has not reported yet whether there is a quorum device");
		break;
	case NODE_TIE_DEVICE:
		buf_printf(out,
			   "the quorum device has not given its vote to this half: bring %s back, or confirm that it "
			   "is off with 'clusterctl fence confirm %s --yes'",
			   confirm, confirm);
		break;
	case NODE_TIE_NO_DEVICE:
		buf_printf(out,
			   "two of four continue alone only with a quorum device: bring %s back, or confirm that it is "
			   "off with 'clusterctl fence confirm %s --yes'",
			   confirm, confirm);
		break;
	case NODE_TIE_DISARMED:
		buf_printf(out,
			   "HA is disarmed: no host is fenced until it is armed again; bring %s back, or confirm that "
			   "it is off with 'clusterctl fence confirm %s --yes'",
			   confirm, confirm);
		break;
	}
}

static void describe_no_quorum(const struct node *n, const struct clog_status *st, struct buf *out)
{
	size_t here = count_present_voters(st), missing = st->n_voters - here;
	struct buf more = {0};

	buf_printf(out, "no quorum: %zu of %zu voters %s online", here, st->n_voters, here == 1 ? "is" : "are");
	if (here) {
		buf_printf(out, " (");
		format_voter_names(n, st, true, out);
		buf_printf(out, ")");
	}
	buf_printf(out, "; ");
	format_voter_names(n, st, false, out);
	buf_printf(out, " %s missing", missing == 1 ? "is" : "are");
	describe_quorum_tie(n, st, &more);
	if (more.len)
		buf_printf(out, ": %s", buf_str(&more));
	buf_free(&more);
}

const char *node_state_text(const struct node *n, struct buf *out)
{
	struct clog_status st;

	node_clog_status(n, &st);
	if (n->stopped)
		buf_printf(out, "stepped out of the cluster: %s", n->stopped);
	else if (n->worker)
		node__worker_state_text(n, out);
	else if (st.phase == CLOG_FAULTY)
		buf_printf(out, "faulty: %s", st.text);
	else if (!n->connected)
		buf_printf(out, "not connected: %s",
			   n->disconnected_why ? n->disconnected_why : "connecting to corosync");
	else if (st.phase == CLOG_NORMAL)
		buf_printf(out, node_is_caught_up(n) ? "normal" : "normal, applying what was committed");
	else if (!st.n_voters)
		buf_printf(out, "no cluster yet: run 'clusterctl cluster init' here, or 'clusterctl cluster join'");
	else if (!node__membership_has_quorum(n, &st))
		describe_no_quorum(n, &st, out);
	else
		buf_printf(out, "syncing: %s",
			   st.phase == CLOG_ADOPT ? "copying the cluster's log" : "agreeing on the log");
	return buf_str(out);
}
