#include "clusterd/core/manager/firewall_flows.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/cluster/firewall_owners.h"
#include "clusterd/core/model/model_internal.h"

#define FLOWS_PER_BATCH 32 /* flows in one call */
#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))

struct firewall_flows {
	Gantry__CtlFirewallFlows *out;
	struct firewall_owners owners;
	Gantry__ClusterModel *after; /* only the sets after the command; NULL: this is no dry run */
	bool cut, incomplete;
};

static const Gantry__Domain *domain_by_id(const struct model *m, uint32_t id)
{
	size_t at = model_domain_array_index(m, id);

	return at < m->state->n_domains ? m->state->domains[at] : NULL;
}

struct firewall_flows *firewall_flows_new_log_query(const struct model *m, const Gantry__User *user)
{
	struct firewall_flows *f = mem_alloc(sizeof(*f));
	size_t n = 0;

	f->out = PB_NEW(Gantry__CtlFirewallFlows, gantry__ctl_firewall_flows__init);
	f->owners = firewall_address_owners_build(m->state);
	for (size_t i = 0; i < f->owners.n; i++)
		if (access_user_sees_object(m, user, domain_by_id(m, f->owners.list[i].domain)))
			f->owners.list[n++] = f->owners.list[i];
	f->owners.n = n;
	return f;
}

static bool is_firewall_command(const Gantry__Command *command)
{
	switch (command ? command->body_case : GANTRY__COMMAND__BODY__NOT_SET) {
	case GANTRY__COMMAND__BODY_FIREWALL_RULE_CREATE:
	case GANTRY__COMMAND__BODY_FIREWALL_RULE_DELETE:
	case GANTRY__COMMAND__BODY_FIREWALL_ASSIGN:
	case GANTRY__COMMAND__BODY_FIREWALL_SET:
	case GANTRY__COMMAND__BODY_FIREWALL_DELETE:
		return true;
	default:
		return false;
	}
}

int firewall_flows_new_dry_run(const struct model *m, const Gantry__Command *command, struct firewall_flows **ret,
			       struct err *err)
{
	Gantry__ClusterModel sets = GANTRY__CLUSTER_MODEL__INIT;
	Gantry__Command body = GANTRY__COMMAND__INIT;
	struct model after;
	int rc;

	if (!is_firewall_command(command))
		return err_set_status(err, EINVAL, STATUS(USAGE), "only a change of a rule set can be tried on flows");
	/* The header is the client's, and could name another request, whose stored result would be the answer. */
	body.body_case = command->body_case;
	body.firewall_rule_create = command->firewall_rule_create; /* a union: each body has this place */
	rc = model_copy_after_command(m, &body, &after, err);
	if (rc < 0)
		return rc;
	sets.firewall_sets = after.state->firewall_sets;
	sets.n_firewall_sets = after.state->n_firewall_sets;
	*ret = firewall_flows_new_log_query(m, NULL);
	(*ret)->after = pb_clone(&sets);
	model_free(&after);
	return 0;
}

/* ---- judging ------------------------------------------------------------------- */

#define PEERS_MAX 8 /* domains with the same address, which is a mistake that `cluster verify` reports */

/* The domains that have one of the addresses of a flow's other side. */
struct peers {
	const Gantry__Domain *list[PEERS_MAX];
	size_t n;
};

static void add_firewall_flow_peer_domains(struct peers *peers, const struct firewall_flows *f, const struct model *m,
					   const char *address)
{
	const struct firewall_owner *owners = NULL;
	size_t n = firewall_address_owners_find(&f->owners, address, &owners);

	for (size_t i = 0; i < n && peers->n < PEERS_MAX; i++)
		if ((peers->list[peers->n] = domain_by_id(m, owners[i].domain)))
			peers->n++;
}

static bool flow_peer_matches_selector(void *data, const char *name)
{
	const struct peers *peers = data;

	for (size_t i = 0; i < peers->n; i++)
		if (firewall_selector_matches_domain(name, peers->list[i]))
			return true;
	return false;
}

struct sets {
	const Gantry__FirewallSet *list[LIMIT_FIREWALL_SETS];
	size_t n;
};

static bool is_flow_allowed(const struct sets *sets, const Gantry__FirewallFlow *flow, struct peers *peers)
{
	uint8_t ip[FIREWALL_IP_BYTES];
	const struct firewall_packet packet = {flow->direction,
					       (uint8_t)flow->ip_protocol,
					       (uint16_t)flow->port,
					       ip,
					       flow_peer_matches_selector,
					       peers};

	/* No rule allows a frame that is not IP. */
	if (!firewall_ip_parse(flow->peer_ip, ip))
		return !firewall_is_default_deny(sets->list, sets->n, flow->direction);
	return firewall_packet_verdict(sets->list, sets->n, &packet).allowed;
}

/* ---- the list ------------------------------------------------------------------ */

static int compare_firewall_flows(const void *a, const void *b)
{
	const Gantry__FirewallDomainFlow *x = *(Gantry__FirewallDomainFlow *const *)a,
					 *y = *(Gantry__FirewallDomainFlow *const *)b;
	int order = strcmp(x->domain, y->domain) ?: COMPARE(x->direction, y->direction);

	order = order ?: strcmp(x->service, y->service) ?: strcmp(x->peer_ip, y->peer_ip);
	order = order ?: strcmp(x->peer_mac, y->peer_mac) ?: COMPARE(x->refused, y->refused);
	return order ?: COMPARE(x->spoofed, y->spoofed);
}

static int compare_flows_newest_first(const void *a, const void *b)
{
	return COMPARE((*(Gantry__FirewallDomainFlow *const *)b)->last_ms,
		       (*(Gantry__FirewallDomainFlow *const *)a)->last_ms)
		       ?: compare_firewall_flows(a, b);
}

/* Adds up equal flows, sorts them, and drops the oldest ones beyond the limit. */
static void merge_and_trim_flows(struct firewall_flows *f)
{
	Gantry__CtlFirewallFlows *out = f->out;

	if (!out->n_flows)
		return;
	qsort(out->flows, out->n_flows, sizeof(*out->flows), compare_firewall_flows);
	for (size_t i = out->n_flows - 1; i > 0; i--) {
		Gantry__FirewallDomainFlow *kept = out->flows[i - 1], *same = out->flows[i];

		if (compare_firewall_flows(&kept, &same) != 0)
			continue;
		kept->count += same->count;
		kept->last_ms = same->last_ms > kept->last_ms ? same->last_ms : kept->last_ms;
		PB_REMOVE(out, flows, i);
	}
	qsort(out->flows, out->n_flows, sizeof(*out->flows), compare_flows_newest_first);
	f->cut = f->cut || out->n_flows > LIMIT_FIREWALL_SHOWN_FLOWS;
	while (out->n_flows > LIMIT_FIREWALL_SHOWN_FLOWS)
		PB_REMOVE(out, flows, out->n_flows - 1);
}

static void add_firewall_flow(struct firewall_flows *f, const Gantry__Domain *d, const Gantry__FirewallFlow *flow,
			      const struct peers *peers, bool refused)
{
	Gantry__FirewallDomainFlow *row = PB_NEW(Gantry__FirewallDomainFlow, gantry__firewall_domain_flow__init);

	pb_set_string(&row->domain, d->spec->name);
	row->direction = flow->direction;
	row->service = *flow->peer_ip ? firewall_service_to_string((uint8_t)flow->ip_protocol, (uint16_t)flow->port)
				      : str_printf("ether/0x%04x", flow->port);
	pb_set_string(&row->peer_ip, flow->peer_ip);
	pb_set_string(&row->peer_mac, flow->peer_mac);
	/* A frame with a stolen address still has one of the sender's own. */
	for (size_t i = 0; i < peers->n && !*row->peer_domain; i++)
		if (peers->list[i] != d)
			pb_set_string(&row->peer_domain, peers->list[i]->spec->name);
	row->refused = refused;
	row->spoofed = flow->spoofed;
	row->count = flow->count;
	row->last_ms = flow->last_ms;
	PB_APPEND(f->out, flows, row);
	if (f->out->n_flows >= 2 * LIMIT_FIREWALL_SHOWN_FLOWS)
		merge_and_trim_flows(f);
}

size_t firewall_flows_add_batch(struct firewall_flows *f, const struct model *m, const Gantry__FirewallSeen *seen,
				size_t from)
{
	const Gantry__Domain *d = model_domain_by_uuid(m, seen->uuid);
	size_t end = from + FLOWS_PER_BATCH < seen->n_flows ? from + FLOWS_PER_BATCH : seen->n_flows;
	struct sets now, then;

	if (!d)
		return seen->n_flows;
	if (seen->since_ms && (!f->out->since_ms || seen->since_ms < f->out->since_ms))
		f->out->since_ms = seen->since_ms;
	f->incomplete = f->incomplete || seen->incomplete;
	f->out->judged += end - from;
	now.n = f->after ? firewall_rulesets_of_domain(m->state, d, now.list) : 0;
	then.n = f->after ? firewall_rulesets_of_domain(f->after, d, then.list) : 0;
	for (size_t i = from; i < end; i++) {
		const Gantry__FirewallFlow *flow = seen->flows[i];
		struct peers peers = {0};
		bool refused;

		add_firewall_flow_peer_domains(&peers, f, m, flow->peer_ip);
		add_firewall_flow_peer_domains(&peers, f, m, flow->peer_mac);
		refused = f->after ? !is_flow_allowed(&then, flow, &peers) : flow->refused;
		if (f->after ? !flow->spoofed && refused == is_flow_allowed(&now, flow, &peers) : refused)
			add_firewall_flow(f, d, flow, &peers, refused);
	}
	return end;
}

Gantry__CtlFirewallFlows *firewall_flows_build_result(struct firewall_flows *f, uint64_t now_ms)
{
	Gantry__CtlFirewallFlows *out = f->out;

	merge_and_trim_flows(f);
	if (out->since_ms && out->since_ms + LIMIT_FIREWALL_SEEN_S * 1000 < now_ms)
		out->since_ms = now_ms - LIMIT_FIREWALL_SEEN_S * 1000;
	if (f->cut)
		pb_array_insert(&out->notes, &out->n_notes, out->n_notes,
				str_printf("only the newest %d flows are listed", LIMIT_FIREWALL_SHOWN_FLOWS));
	if (f->incomplete)
		pb_string_append(&out->notes, &out->n_notes,
				 "a domain has had more flows than its host keeps, so some are missing");
	firewall_address_owners_free(&f->owners);
	if (f->after)
		gantry__cluster_model__free_unpacked(f->after, NULL);
	free(f);
	return out;
}
