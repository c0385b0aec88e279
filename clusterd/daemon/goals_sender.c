#include "clusterd/daemon/goals_sender.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/log.h"
#include "lib/pb/goals_parts.h"
#include "lib/pb/pb.h"

static void record_agent_goals_error(struct goals_sender *s, const char *why)
{
	if (strcmp(s->refused, why) != 0)
		log_error("this host's agent does not take its goals: %s%s%s", why,
			  s->largest[0] ? "; the largest of them is that of domain " : "", s->largest);
	snprintf(s->refused, sizeof(s->refused), "%s", why);
}

void goals_sender_flush(struct goals_sender *s)
{
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__GoalsPart part;

	m.body_case = GANTRY__AGENT_MESSAGE__BODY_GOALS_PART;
	m.goals_part = &part;
	while (s->conn && rpc_conn_queued_bytes(s->conn) <= LIMIT_GOALS_PART_BYTES) {
		if (goals_parts_next_message_fragment(&s->sending, &s->sent, &part)) {
			/* If the connection accepts nothing more, it is closing. */
			if (rpc_send_message(s->conn, FRAME_AGENT, &m.base) < 0)
				return;
			s->sent_index = s->sent == s->sending.len ? s->sending_index : s->sent_index;
			continue;
		}
		buf_free(&s->sending);
		s->sent = 0;
		if (!s->next.len)
			return;
		s->sending = s->next;
		s->sending_index = s->index;
		s->next = (struct buf){0};
	}
}

void goals_sender_on_agent_hello(struct goals_sender *s, struct rpc_conn *conn)
{
	s->conn = conn;
	goals_sender_flush(s);
}

static void record_largest_domain_in_goals(struct goals_sender *s, const Gantry__AgentGoals *goals)
{
	size_t most = 0;

	s->largest[0] = '\0';
	for (size_t i = 0; s->next.len > LIMIT_FRAME_BYTES && i < goals->n_domains; i++) {
		size_t size = protobuf_c_message_get_packed_size(&goals->domains[i]->base);

		if (size > most)
			snprintf(s->largest, sizeof(s->largest), "%s", goals->domains[i]->spec->name);
		most = size > most ? size : most;
	}
}

void goals_sender_enqueue(struct goals_sender *s, const Gantry__AgentGoals *goals, uint64_t now_ms)
{
	if (!s->since_ms)
		s->since_ms = now_ms;
	s->index = goals->index;
	buf_free(&s->next);
	pb_pack(goals, &s->next);
	record_largest_domain_in_goals(s, goals);
	if (s->next.len > LIMIT_GOALS_BYTES) {
		buf_free(&s->next);
		record_agent_goals_error(s, "they are larger than an agent accepts");
	}
	goals_sender_flush(s);
}

void goals_sender_on_agent_refusal(struct goals_sender *s, const Gantry__AgentError *error)
{
	if (error->goals_index)
		s->refused_index = error->goals_index;
	record_agent_goals_error(s, error->text);
}

void goals_sender_on_report(struct goals_sender *s, Gantry__AgentReport *report, uint64_t now_ms)
{
	uint64_t replied = report->goals_index > s->refused_index ? report->goals_index : s->refused_index;

	if (report->goals_index >= s->index) {
		s->since_ms = 0;
		s->refused[0] = '\0';
	} else if (now_ms - s->since_ms >= GOALS_ACCEPT_TIMEOUT_MS && !s->sending.len && !s->next.len &&
		   replied >= s->sent_index) {
		report->untaken_index = s->index;
	}
}

const char *goals_sender_failure(const struct goals_sender *s, uint64_t now_ms, char text[GOALS_ERROR_CHARS])
{
	if (!s->refused[0] && (!s->since_ms || now_ms - s->since_ms < GOALS_ACCEPT_TIMEOUT_MS))
		return NULL;
	snprintf(text, GOALS_ERROR_CHARS, "its agent rejects the cluster's instructions: %s%s%s",
		 s->refused[0] ? s->refused : "it has not confirmed them",
		 s->largest[0] ? "; the largest part is that of domain " : "", s->largest);
	return text;
}

void goals_sender_reset(struct goals_sender *s)
{
	buf_free(&s->sending);
	buf_free(&s->next);
	*s = (struct goals_sender){0};
}
