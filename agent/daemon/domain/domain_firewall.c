#include "agent/daemon/domain/domain_firewall.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

/* They have to fit into one frame, with at most 64 bytes each. */
#define MIGRATING_CONNECTIONS (LIMIT_FRAME_BYTES / 64 - 1)

struct host_firewall {
	struct port_filter *filter; /* NULL: the cluster has no rule set, or the kernel has refused the program */
	struct flow_log log;
	Gantry__FirewallGoals *goals; /* of the last domain_firewall_set() */
	uint64_t goals_count;	      /* host.goals_count when they were last compared */
	bool removed;		      /* no tap has a program, not even that of an earlier agent */
	char *trouble;
};

static struct host_firewall *firewall_of(struct host *h)
{
	if (!h->firewall)
		h->firewall = mem_alloc(sizeof(*h->firewall));
	return h->firewall;
}

bool domain_firewall_protects(const struct domain *d)
{
	const Gantry__FirewallGoals *goals = d->host->goals ? d->host->goals->firewall : NULL;

	for (size_t i = 0; goals && i < goals->n_domains; i++)
		if (strcmp(goals->domains[i]->uuid, d->uuid) == 0)
			return goals->domains[i]->n_sets != 0;
	return false;
}

bool domain_firewall_is_stale(struct host *h)
{
	struct host_firewall *fw = firewall_of(h);
	const Gantry__FirewallGoals *goals = h->goals->firewall;

	if (fw->goals_count == h->goals_count)
		return false;
	if (goals && fw->goals ? !pb_equal(goals, fw->goals) : goals != fw->goals)
		return true;
	fw->goals_count = h->goals_count;
	return false;
}

static void set_trouble(struct host_firewall *fw, const char *text)
{
	if (text && (!fw->trouble || strcmp(fw->trouble, text) != 0))
		log_error("the guests' firewall is not in force: %s", text);
	str_set(&fw->trouble, text);
}

static void switch_off(struct host_firewall *fw, const struct filter_port *ports, size_t n)
{
	if (!fw->removed)
		port_filter_remove(ports, n);
	port_filter_free(TAKE_PTR(fw->filter));
	flow_log_free(&fw->log);
}

static int apply(struct host_firewall *fw, const struct filter_port *ports, size_t n, struct err *err)
{
	int rc = fw->filter ? 0 : port_filter_new(ports, n, &fw->filter, err);

	if (rc < 0)
		return rc;
	port_filter_collect(fw->filter, &fw->log, clock_wall_ms());
	rc = port_filter_set(fw->filter, fw->goals, ports, n, err);
	for (size_t i = 0; rc == 0 && i < n; i++)
		flow_log_watch(&fw->log, ports[i].uuid, clock_wall_ms());
	return rc;
}

int domain_firewall_set(struct host *h, const struct filter_port *ports, size_t n, const char *unfiltered,
			struct err *err)
{
	struct host_firewall *fw = firewall_of(h);
	int rc = 0;

	if (!h->goals) /* the rules of the previous agent stay */
		return 0;
	if (domain_firewall_is_stale(h)) {
		if (fw->goals)
			gantry__firewall_goals__free_unpacked(fw->goals, NULL);
		fw->goals = h->goals->firewall ? pb_clone(h->goals->firewall) : NULL;
		fw->goals_count = h->goals_count;
	}
	if (fw->goals)
		rc = apply(fw, ports, n, err);
	else
		switch_off(fw, ports, n);
	fw->removed = !fw->goals;
	set_trouble(fw, rc < 0 ? err->text : unfiltered);
	return rc < 0 && (fw->goals->n_sets != 0 || fw->goals->n_groups != 0) ? rc : 0;
}

void domain_firewall_keep(struct host *h)
{
	struct host_firewall *fw = firewall_of(h);
	struct err err;
	bool mended = false;

	if (fw->filter && port_filter_keep(fw->filter, &mended, &err) < 0)
		set_trouble(fw, err.text);
	else if (mended)
		log_warning("the guests' firewall was removed from a tap externally; restored");
}

void domain_firewall_report(const struct host *h, Gantry__AgentReport *report)
{
	Gantry__HostTrouble *trouble;

	if (!h->firewall || !h->firewall->trouble)
		return;
	trouble = PB_NEW(Gantry__HostTrouble, gantry__host_trouble__init);
	pb_set_string(&trouble->kind, "firewall");
	trouble->text = str_printf("the guests' firewall is not in force: %s", h->firewall->trouble);
	pb_set_string(&trouble->remedy, "remove the cause; until then migrate or shut down its protected domains");
	PB_APPEND(report, troubles, trouble);
}

void domain_firewall_answer(struct client *c, const Gantry__FirewallAsk *ask)
{
	struct host_firewall *fw = firewall_of(c->host);
	Gantry__AgentMessage answer = GANTRY__AGENT_MESSAGE__INIT;

	if (fw->filter)
		port_filter_collect(fw->filter, &fw->log, clock_wall_ms());
	answer.body_case = GANTRY__AGENT_MESSAGE__BODY_FIREWALL_FACTS;
	answer.firewall_facts = flow_log_answer(&fw->log, ask, clock_wall_ms());
	client_send(c, &answer);
	gantry__firewall_facts__free_unpacked(answer.firewall_facts, NULL);
}

/* ---- migrations ---- */

Gantry__MigrationConnections *domain_firewall_export(const struct domain *d, char *const *taps)
{
	struct port_filter *filter = firewall_of(d->host)->filter;

	if (!filter || !domain_firewall_protects(d))
		return NULL;
	return port_filter_export(filter, taps, d->spec->n_nics, MIGRATING_CONNECTIONS);
}

void domain_firewall_import(const struct domain *d, char *const *taps, const Gantry__MigrationConnections *list)
{
	struct port_filter *filter = firewall_of(d->host)->filter;

	if (filter)
		port_filter_import(filter, taps, d->spec->n_nics, list);
}
