#include "agent/daemon/host/agent_goals.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "agent/core/goals_check.h"
#include "agent/core/goals_order.h"
#include "agent/daemon/host/goals_record.h"
#include "lib/base/buf.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

static const Gantry__DomainSpec *running_domain_spec(void *data, const char *uuid)
{
	const struct agent *a = data;
	const struct domain *d = host_find_domain(&a->host, uuid);

	return d && d->life.actual != ACTUAL_ABSENT ? d->spec : NULL;
}

/* Invalid domains are refused alone: one of them does not block all others of the host. */
static void remove_invalid_goals(struct agent *a, Gantry__AgentGoals *goals)
{
	Gantry__AgentReport *refused = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);

	goals_remove_invalid(goals, running_domain_spec, a, refused);
	for (size_t i = 0; i < refused->n_domains && !pb_equal(refused, a->refused); i++)
		log_error("the goal of domain %s is refused: %s", refused->domains[i]->uuid,
			  refused->domains[i]->reason);
	if (a->refused)
		gantry__agent_report__free_unpacked(a->refused, NULL);
	a->refused = refused;
}

static int check_goals_are_for_this_host(const struct agent *a, const Gantry__AgentGoals *goals, struct err *err)
{
	if (strcmp(goals->host, a->host.conf.name) != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "received goals for host '%s', but this is host '%s'", goals->host,
				      a->host.conf.name);
	if (goals->cluster_uuid[0] == '\0')
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "goals without a cluster");
	return 0;
}

int agent_goals_apply(struct agent *a, Gantry__AgentGoals *goals, struct err *err)
{
	int rc = check_goals_are_for_this_host(a, goals, err);

	/* With goals the agent would start that guest a second time, and give its taps, devices and disks away. */
	if (rc == 0 && a->unmanaged)
		rc = err_set(err, EBUSY, "a QEMU runs whose record cannot be read (domain-unmanaged)");
	if (rc == 0)
		rc = goals_record_check_version(a, goals, err);
	if (rc < 0) {
		log_error("goals were refused: %s", err->text);
		gantry__agent_goals__free_unpacked(goals, NULL);
		return rc;
	}
	remove_invalid_goals(a, goals);
	log_debug("goals of epoch %" PRIu64 " index %" PRIu64 ": %zu domains, %zu migrations, %zu volumes",
		  goals->epoch, goals->index, goals->n_domains, goals->n_migrations, goals->n_volumes);
	if (a->host.goals)
		gantry__agent_goals__free_unpacked(a->host.goals, NULL);
	a->host.goals = goals;
	a->host.goals_count++;
	agent_link_goals_to_domains(a);
	goals_record_save_version(a, goals);
	goals_record_save_self_fence_goal(a, goals->self_fence);
	storage_set_cluster_info(a->host.storage, goals);
	storage_set_pools(a->host.storage, goals->pools, goals->n_pools);
	host_schedule_reconcile(&a->host);
	return 0;
}

void agent_goals_on_quorum_heartbeat(struct agent *a, const Gantry__AgentQuorum *quorum)
{
	struct goals_order known = {a->known_cluster, a->known_epoch, a->known_index};
	uint64_t now = clock_boot_ms();

	if (!goals_order_is_heartbeat_fresh(&known, a->host.goals != NULL, quorum))
		return;
	a->host.quorate = quorum->quorate;
	selffence_on_quorum_heartbeat(&a->selffence, quorum->quorate, now);
	if (!quorum->quorate)
		return;
	goals_record_save_self_fence(a);
	if (a->fenced) {
		log_notice("quorum is back");
		host_schedule_reconcile(&a->host);
	}
}
