/* Bursts of commands, so that a fault strikes while some are in transit. */
#include "lib/base/cleanup.h"
#include "tests/sim/sim.h"

#include <stdlib.h>

#include "clusterd/core/member/node.h"
#include "lib/base/buf.h"

/* A command of a burst: asked once, and either acknowledged or not heard of again. */
#define BURST_CLIENT "%s/burst"

struct sim_shot {
	struct sim *s;
	struct sim_host *at;
	uint64_t seq;
	struct sim_shot *next;
};

static void free_burst_request(struct sim *s, struct sim_shot *shot)
{
	struct sim_shot **at = &s->shots;

	while (*at != shot)
		at = &(*at)->next;
	*at = shot->next;
	free(shot);
}

static void on_burst_reply(void *data, const Gantry__CommandResult *result)
{
	struct sim_shot *shot = data;
	_cleanup_free_ char *client = str_printf(BURST_CLIENT, shot->at->name);

	if (result->status == GANTRY__STATUS__STATUS_OK)
		check_acknowledged(shot->s, client, shot->seq, result->log_index);
	free_burst_request(shot->s, shot);
}

void burst_send(struct sim *s, struct sim_rng *rng, struct sim_host *h, unsigned n)
{
	Gantry__CmdEventRecord note = GANTRY__CMD_EVENT_RECORD__INIT;
	/* A worker may only speak of itself. */
	_cleanup_free_ char *subject = str_printf("host %s", h->name), *client = str_printf(BURST_CLIENT, h->name);

	note.subject = subject;
	note.kind = "user-note";
	note.text = "burst";
	for (unsigned i = 0; i < n && host_clusterd_is_responsive(h); i++) {
		struct node_event e = {
			.type = NODE_EVENT_PROPOSE, .now_ms = sim_clock_ms(s, h), .wall_ms = sim_wall_ms(s, h)};
		Gantry__Command c = GANTRY__COMMAND__INIT;
		struct sim_shot *shot = mem_alloc(sizeof(*shot));

		*shot = (struct sim_shot){.s = s, .at = h, .seq = ++s->last_shot, .next = s->shots};
		s->shots = shot;
		c.client = client;
		c.seq = shot->seq;
		c.body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
		c.event_record = &note;
		e.u.propose.command = &c;
		/* Not patient: its fate is decided with this configuration. */
		e.u.propose.patient = sim_chance(rng, 0.3);
		e.u.propose.cb = on_burst_reply;
		e.u.propose.data = shot;
		node_step(host_node(h), &e);
	}
}

void bursts_end(struct sim *s, const struct sim_host *h)
{
	for (struct sim_shot *shot = s->shots, *next; shot; shot = next) {
		next = shot->next;
		if (!h || shot->at == h)
			free_burst_request(s, shot);
	}
}
