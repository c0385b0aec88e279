#include "agent/daemon/domain/domain_firewall.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/cluster/firewall.h"
#include "lib/pb/pb.h"

/* They have to fit into one frame, with at most 64 bytes each. */
#define MIGRATING_CONNECTIONS (LIMIT_FRAME_BYTES / 64 - 1)

struct host_firewall {
	struct port_filter *filter; /* NULL: there has been no tap yet, or the kernel has refused the program */
	struct flow_log log;
	Gantry__FirewallGoals *goals; /* of the last domain_firewall_set_rules() */
	uint64_t goals_count;	      /* host.goals_count when they were last compared */
	struct infra_list infrastructure;
	bool infrastructure_changed; /* since the last domain_firewall_set_rules() */
	char *problem;
};

static struct host_firewall *get_firewall_state(struct host *h)
{
	if (!h->firewall)
		h->firewall = mem_alloc(sizeof(*h->firewall));
	return h->firewall;
}

bool domain_firewall_is_enabled(const struct domain *d)
{
	const Gantry__FirewallGoals *goals = d->host->goals ? d->host->goals->firewall : NULL;

	for (size_t i = 0; goals && i < goals->n_domains; i++) {
		const Gantry__FirewallDomain *one = goals->domains[i];

		for (size_t k = 0; k < one->n_sets && strcmp(one->uuid, d->uuid) == 0; k++)
			if (one->sets[k] >= goals->n_sets || firewall_ruleset_protects(goals->sets[one->sets[k]]))
				return true;
	}
	return false;
}

void domain_firewall_set_infrastructure(struct host *h, struct infra_list *addresses)
{
	struct host_firewall *fw = get_firewall_state(h);

	if (!infra_list_replace(&fw->infrastructure, addresses))
		return;
	fw->infrastructure_changed = true;
	if (fw->filter)
		port_filter_set_infrastructure(fw->filter, fw->infrastructure.items, fw->infrastructure.n);
}

bool domain_firewall_is_stale(struct host *h)
{
	struct host_firewall *fw = get_firewall_state(h);
	const Gantry__FirewallGoals *goals = h->goals->firewall;

	if (fw->infrastructure_changed)
		return true;
	if (fw->goals_count == h->goals_count)
		return false;
	if (goals && fw->goals ? !pb_equal(goals, fw->goals) : goals != fw->goals)
		return true;
	fw->goals_count = h->goals_count;
	return false;
}

static int load_filter(struct host_firewall *fw, const struct filter_port *ports, size_t n, struct err *err)
{
	const int rc = port_filter_load_bpf(ports, n, &fw->filter, err);

	if (rc == 0)
		port_filter_set_infrastructure(fw->filter, fw->infrastructure.items, fw->infrastructure.n);
	return rc;
}

static int apply_firewall_rules(struct host_firewall *fw, const struct filter_port *ports, size_t n, struct err *err)
{
	int rc = fw->filter ? 0 : load_filter(fw, ports, n, err);

	if (rc < 0)
		return rc;
	port_filter_collect_flows(fw->filter, &fw->log, clock_wall_ms());
	rc = port_filter_set_rules(fw->filter, fw->goals, ports, n, err);
	for (size_t i = 0; rc == 0 && i < n; i++)
		flow_log_track_domain(&fw->log, ports[i].uuid, clock_wall_ms());
	return rc;
}

int domain_firewall_set_rules(struct host *h, const struct filter_port *ports, size_t n, const char *unfiltered,
			      struct err *err)
{
	struct host_firewall *fw = get_firewall_state(h);
	int rc = 0;

	if (!h->goals) /* the rules of the previous agent stay */
		return 0;
	if (domain_firewall_is_stale(h)) {
		if (fw->goals)
			gantry__firewall_goals__free_unpacked(fw->goals, NULL);
		fw->goals = h->goals->firewall ? pb_clone(h->goals->firewall) : NULL;
		fw->goals_count = h->goals_count;
	}
	fw->infrastructure_changed = false;
	if (fw->filter || n != 0)
		rc = apply_firewall_rules(fw, ports, n, err);
	str_set(&fw->problem, rc < 0 ? err->text : unfiltered);
	return fw->filter || (fw->goals && (fw->goals->n_sets != 0 || fw->goals->n_groups != 0)) ? rc : 0;
}

void domain_firewall_reattach_bpf(struct host *h)
{
	struct host_firewall *fw = get_firewall_state(h);
	struct err err;
	bool mended = false;

	if (fw->filter && port_filter_reattach_bpf(fw->filter, &mended, &err) < 0)
		str_set(&fw->problem, err.text);
	else if (mended)
		log_warning("the guests' firewall was removed from a tap externally; restored");
}

const char *domain_firewall_get_error(const struct host *h)
{
	return h->firewall ? h->firewall->problem : NULL;
}

void domain_firewall_query_flows(struct client *c, const Gantry__FirewallRequest *request)
{
	struct host_firewall *fw = get_firewall_state(c->host);
	Gantry__AgentMessage reply = GANTRY__AGENT_MESSAGE__INIT;

	if (fw->filter)
		port_filter_collect_flows(fw->filter, &fw->log, clock_wall_ms());
	reply.body_case = GANTRY__AGENT_MESSAGE__BODY_FIREWALL_FACTS;
	reply.firewall_facts = flow_log_query(&fw->log, request, clock_wall_ms());
	client_send(c, &reply);
	gantry__firewall_facts__free_unpacked(reply.firewall_facts, NULL);
}

/* ---- migrations ---- */

Gantry__MigrationConnections *domain_firewall_export_conntrack(const struct domain *d, char *const *taps)
{
	struct port_filter *filter = get_firewall_state(d->host)->filter;

	if (!filter || d->spec->n_nics == 0)
		return NULL;
	return port_filter_export_conntrack(filter, taps, d->spec->n_nics, MIGRATING_CONNECTIONS);
}

void domain_firewall_import_conntrack(const struct domain *d, char *const *taps,
				      const Gantry__MigrationConnections *list)
{
	struct port_filter *filter = get_firewall_state(d->host)->filter;

	if (filter)
		port_filter_import_conntrack(filter, taps, d->spec->n_nics, list);
}
