/* Switches off hosts that are not needed, and on again (SETTING_BALANCE_POWER).
 *
 *   ACTIVE and empty -- not needed --> ASLEEP, ONLINE -- its fence device: off --> ASLEEP, DEAD
 *      ^                                     |                                         |
 *      |<-- it could not be switched off ----+                    needed: waking, its fence device: on
 *      +<------------------------------ it has joined again ---------------------------+
 *
 * The model contains all of this, so the next leader continues: switching a host off or on twice does no harm. Nobody
 * knows when a started run takes effect. So a host that is needed again before it is off is either seen off and
 * switched on again, or must stay online for SETTLE_MS before it receives domains. */
#include <stdio.h>

#include "clusterd/core/model/volumes/model_import.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/cluster/model_selftest.h"
#include "clusterd/core/model/domains/placement.h"

#define SETTLE_MS 30000
#define OFF_TRIES 3
#define WAKE_TRIES 3
#define BOOT_MS 600000	    /* a host that was switched on has joined by then */
#define WAKE_AGAIN_MS 30000 /* between attempts to switch a host on */
#define FENCED_OFF_MS 10000 /* how long a fenced host stays off, so that its power supplies discharge */
#define SLEEP_AGAIN_MS 3600000
#define CPU_LOAD_HIGH 0.8 /* of the processors: such hosts receive no more domains */
#define CPU_LOAD_LOW 0.5  /* at least one remaining host must be below this */

static void propose_host_standby_change(struct manager *mgr, const Gantry__Host *h, Gantry__HostMode mode,
					bool gives_up, const char *why)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "power", h->name, h->incarnation << 2 | gives_up << 1 | h->waking))
		return;
	c = manager__propose(mgr, "%s %s: %s", h->name,
			     mode == GANTRY__HOST_MODE__HOST_MODE_ASLEEP ? "is switched off"
			     : gives_up					 ? "is not asleep any more"
									 : "is switched on again",
			     why);
	c->body_case = GANTRY__COMMAND__BODY_HOST_MODE;
	c->host_mode = PB_NEW(Gantry__CmdHostMode, gantry__cmd_host_mode__init);
	c->host_mode->mode = mode;
	c->host_mode->gives_up = gives_up;
	pb_set_string(&c->host_mode->host, h->name);
	pb_set_string(&c->host_mode->reason, why);
}

static const struct sched_hosts none;

static struct sched_hosts host_set_of_one(size_t i)
{
	return sched_hosts_plus_host(none, (int)i);
}

/* Returns whether the quorum survives the loss of so many more hosts with these off. */
static bool keeps_quorum_without_hosts(const struct manager *mgr, const struct model *m, struct sched_hosts off,
				       size_t more)
{
	const Gantry__ClusterModel *s = m->state;
	size_t on = 0;

	for (size_t i = 0; i < s->n_voters; i++) {
		const Gantry__Host *h = model_host_by_node_id(m, s->voters[i]);

		on += h && !sched_hosts_contains(&off, (int)model_host_array_index(m, h->name)) &&
		      h->state == HOST(ONLINE) && !model_is_host_in_standby(h) &&
		      manager__is_host_in_membership(mgr, h);
	}
	return on >= s->n_voters / 2 + 1 + more || MUTANT(sleeps_below_quorum);
}

/* Returns whether the quorum can do without this host, and then without one more. */
static bool can_quorum_spare_host(const struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	return h->worker || keeps_quorum_without_hosts(mgr, m, host_set_of_one(model_host_array_index(m, h->name)), 1);
}

/* ---- off -------------------------------------------------------------------------- */

/* Returns why a host that is going to sleep must stay, or NULL. */
static const char *host_power_off_blocker(const struct manager *mgr, const struct model *m, const Gantry__Host *h,
					  const struct fence_state *f)
{
	if (f->confirmed)
		return "its fence device reports that it is off, but it is online";
	if (f->sequence.failures)
		return f->text;
	if (h->waking)
		return h->mode_reason;
	if (!model_is_host_drained(m, h) && !MUTANT(sleeps_full))
		return "it is not empty";
	if (h->node_id == m->state->leader)
		return "it is the cluster's leader now";
	if (manager__is_ha_disarmed(m))
		return "HA is disarmed";
	return can_quorum_spare_host(mgr, m, h) ? NULL : "without it one more host failure would lose the quorum";
}

static void power_off_host(struct manager *mgr, const Gantry__Host *h, struct fence_state *f, bool here)
{
	if (mgr->now_ms < f->sequence.again_ms || mgr->n_actions >= LIMIT_MANAGER_ACTIONS)
		return;
	fence_sequence_begin_step(&f->sequence, FENCE_STEP_OFF, mgr->now_ms);
	f->came_back = here;
	manager__queue_output_action(mgr, MANAGER_ACTION_FENCE, "it is empty, and switched off to save power")->host =
		h->name;
}

void manager__put_host_in_standby(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	struct fence_state *f = manager__get_fence_state(mgr, h);
	bool here = manager__is_host_alive(mgr, h);
	uint64_t since = manager__state_entered_at_ms(
		mgr, "sleep", h->name, h->incarnation << 3 | !!f->sequence.running << 2 | f->confirmed << 1 | here);
	const char *why;

	if (f->sequence.running || (!here && manager__is_ha_disarmed(m)))
		return;
	if (f->confirmed && !here) {
		manager__propose_host_state(mgr, h, HOST(DEAD), f->text, f->text);
		return;
	}
	why = host_power_off_blocker(mgr, m, h, f);
	/* A host that has left must be confirmed off first, even if it is needed. */
	if (!why || (!here && f->sequence.failures < OFF_TRIES))
		power_off_host(mgr, h, f, here);
	else if (!here || mgr->now_ms - since >= SETTLE_MS)
		propose_host_standby_change(mgr, h, GANTRY__HOST_MODE__HOST_MODE_ACTIVE, true, why);
}

/* ---- on --------------------------------------------------------------------------- */

bool manager__was_fenced_in_reboot(const Gantry__Host *h)
{
	return h->state == HOST(DEAD) && h->mode == GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE && h->mode_until_boot &&
	       h->drain && h->drain->boots && model_host_has_power_control(h);
}

void manager__wake_host(struct manager *mgr, const Gantry__Host *h)
{
	struct fence_state *f = manager__get_fence_state(mgr, h);

	if (f->sequence.running || (f->wakes && mgr->now_ms < f->sequence.again_ms) || manager__is_host_alive(mgr, h) ||
	    mgr->n_actions >= LIMIT_MANAGER_ACTIONS)
		return;
	if (f->wakes == WAKE_TRIES) {
		if (model_is_host_in_standby(h))
			propose_host_standby_change(mgr, h, GANTRY__HOST_MODE__HOST_MODE_ACTIVE, true, f->text);
		return;
	}
	f->wakes++;
	fence_sequence_begin_step(&f->sequence, FENCE_STEP_ON, mgr->now_ms);
	manager__queue_output_action(mgr, MANAGER_ACTION_SWITCH_ON,
				     model_is_host_in_standby(h)	? "it is needed again"
				     : h->power_on_due			? "it was on until it was fenced"
				     : manager__was_fenced_in_reboot(h) ? "it was rebooting when it had to be fenced"
									: "the self-test has fenced it")
		->host = h->name;
}

void manager__power_on_fenced_host(struct manager *mgr, const Gantry__Host *h)
{
	struct fence_state *f = manager__get_fence_state(mgr, h);

	if (f->powered_on || (f->wakes == WAKE_TRIES && !f->sequence.running)) {
		if (manager__may_propose(mgr, "powered on", h->name, h->incarnation))
			manager__propose_fence_power_on(mgr, h, true, f->powered_on ? "" : f->text);
	} else if (mgr->now_ms - manager__state_entered_at_ms(mgr, "fenced off", h->name, h->incarnation) >=
		   FENCED_OFF_MS) {
		manager__wake_host(mgr, h);
	}
}

void manager__on_power_on_result(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				 struct fence_state *f, int rc, const char *text)
{
	char note[ERR_TEXT_MAX];

	f->sequence.running = FENCE_STEP_NONE;
	f->powered_on = rc == 0;
	f->sequence.again_ms = mgr->now_ms + (rc == 0 ? BOOT_MS : WAKE_AGAIN_MS);
	snprintf(f->text, sizeof(f->text), "%s",
		 rc == 0 ? "it was switched on, but has not rejoined the cluster"
		 : text	 ? text
			 : "");
	if (rc == 0 ||
	    !(model_is_host_in_standby(h) || manager__was_fenced_in_reboot(h) || model_selftest_has_fenced(m, h)))
		return;
	snprintf(note, sizeof(note), "it cannot be switched on (attempt %u of %d): %s", f->wakes, WAKE_TRIES, f->text);
	manager__log_event(mgr, ERROR, "host", h->name, "wake-failed", note);
}

/* ---- hosts that are needed --------------------------------------------------------------- */

/* Counts the HA domains that could not restart after a loss if these hosts, too, were on (or off). */
static size_t count_domains_without_failover(struct manager *mgr, const struct model *m, struct sched_hosts hosts,
					     bool on)
{
	if (!mgr->plain_planner)
		mgr->plain_planner = planner_new(m);
	return planner_count_no_failover_vms(mgr->plain_planner, &hosts, on);
}

/* Returns whether its domains have used this share of its processors for some time. */
static bool is_cpu_load_above(const struct manager *mgr, const Gantry__Host *h, double share)
{
	const Gantry__HostSoft *soft = planner_host_load(&mgr->loads, h);
	uint64_t load_1m = 0, load_10m = 0;

	for (size_t i = 0; soft && i < soft->n_domains; i++) {
		load_1m += soft->domains[i]->load_1m_permille;
		load_10m += soft->domains[i]->load_10m_permille;
	}
	return (double)(load_1m < load_10m ? load_1m : load_10m) >= share * 1000 * h->cpus;
}

/* Returns whether this holds for every host that is on, except these. */
static bool are_all_hosts_cpu_busy(const struct manager *mgr, const struct model *m, struct sched_hosts off,
				   double share)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (!sched_hosts_contains(&off, (int)i) && h->state == HOST(ONLINE) && !model_is_host_cordoned(h) &&
		    !is_cpu_load_above(mgr, h, share))
			return false;
	}
	return true;
}

bool manager__would_fit_once_ready(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				   const Gantry__Host *h)
{
	const Gantry__SavedImage *image = *d->host ? NULL : model_saved_image_of_domain(m, d);
	Gantry__Host scratch, ready = *placement_host_as_powered_on(h, &scratch);
	struct buf why = {0};
	char text[256];

	ready.agent_connected = true;
	const bool fits = !placement_domain_blocker(m, &ready, d->spec, text, sizeof(text)) &&
			  !(image && placement_saved_image_blocker(m, image, &ready, text, sizeof(text))) &&
			  !planner_rule_forbids_host(manager__get_planner(mgr, m), d, h, &why);
	buf_free(&why);
	return fits;
}

/* Returns a domain that finds no capacity and would fit on this host. */
static const Gantry__Domain *find_domain_needing_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_task(m, d);

		if (d->state != DOM(WAITING) || !model_domain_needs_placement(d) ||
		    manager__get_pending_decision(mgr, "no-capacity", d->spec->uuid)->state != d->generation ||
		    (model_task_starts_domain(task) && *task->destination &&
		     !model_str_equal(task->destination, h->name)))
			continue;
		if (manager__would_fit_once_ready(mgr, m, d, h))
			return d;
	}
	return NULL;
}

static void propose_wake_host(struct manager *mgr, const Gantry__Host *h, const char *why)
{
	propose_host_standby_change(mgr, h, GANTRY__HOST_MODE__HOST_MODE_ACTIVE, false, why);
}

static void wake_host_for_domain(struct manager *mgr, const Gantry__Host *h, const Gantry__Domain *d)
{
	char why[LIMIT_NAME_CHARS + 32];

	snprintf(why, sizeof(why), "no host has capacity for %s", d->spec->name);
	if (!h->waking)
		propose_wake_host(mgr, h, why);
}

bool manager__wake_any_host_for_domain(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Host *chosen = NULL;

	for (size_t i = 0; i < mgr->n_watched && !manager__is_ha_disarmed(m); i++) {
		const Gantry__Host *h = mgr->watched[i];

		if (model_is_host_in_standby(h) && (!chosen || h->waking) &&
		    manager__would_fit_once_ready(mgr, m, d, h))
			chosen = h;
	}
	if (chosen)
		wake_host_for_domain(mgr, chosen, d);
	return chosen != NULL;
}

/* Wakes one host if the others do not suffice. The next step checks again. */
static void wake_one_host_if_needed(struct manager *mgr, const struct model *m, bool loads)
{
	size_t without = loads ? count_domains_without_failover(mgr, m, none, true) : 0;
	bool fragile = !keeps_quorum_without_hosts(mgr, m, none, 1),
	     busy = loads && are_all_hosts_cpu_busy(mgr, m, none, CPU_LOAD_HIGH);

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		const char *why = NULL;

		if (!model_is_host_in_standby(h))
			continue;
		if (fragile && !h->worker)
			why = "one more host failure would lose the quorum";
		else if (without && count_domains_without_failover(mgr, m, host_set_of_one(i), true) < without)
			why = "the capacity reserved for HA domains is running low";
		else if (busy)
			why = "the other hosts are busy, or accept no domains";
		if (!why)
			continue;
		propose_wake_host(mgr, h, why);
		return;
	}
}

/* Returns whether hosts that are not needed should be switched off. */
static bool is_power_saving_on(const Gantry__ClusterModel *s)
{
	return SETTING(s, BALANCE_POWER) && !SETTING(s, BALANCE_MODE) &&
	       SETTING(s, BALANCE) == GANTRY__BALANCE_POLICY__BALANCE_POLICY_PACK;
}

static void decide_host_power_on(struct manager *mgr, const struct model *m, bool loads)
{
	const Gantry__Host **hosts = mgr->watched;
	bool asleep = false, waking = false;

	for (size_t i = 0; i < mgr->n_watched; i++) {
		asleep = asleep || model_is_host_in_standby(hosts[i]);
		waking = waking || hosts[i]->waking;
	}
	if (!asleep || manager__is_ha_disarmed(m))
		return;
	for (size_t i = 0; i < mgr->n_watched; i++)
		if (model_is_host_in_standby(hosts[i]) && !hosts[i]->waking && !is_power_saving_on(m->state))
			propose_wake_host(mgr, hosts[i], "power saving was turned off");
	if (!is_power_saving_on(m->state))
		return;
	/* Hosts that are already starting come first, because they may suffice. */
	for (int on = 1; on >= 0; on--)
		for (size_t i = 0; i < mgr->n_watched; i++) {
			const bool candidate = model_is_host_in_standby(hosts[i]) && hosts[i]->waking == on;
			const Gantry__Domain *d = candidate ? find_domain_needing_host(mgr, m, hosts[i]) : NULL;

			if (d) {
				wake_host_for_domain(mgr, hosts[i], d);
				return;
			}
		}
	if (!waking)
		wake_one_host_if_needed(mgr, m, loads);
}

/* ---- hosts that are not needed --------------------------------------------------------------- */

/* Returns whether domains may need something that only this host has, or will return to it. */
static bool do_domains_depend_on_host(const struct model *m, const Gantry__Host *h)
{
	struct buf what = {0};
	bool ties = model_host_has_unique_data(m, h->name, &what) || model_count_host_replicas(m, h->name, &what);

	buf_free(&what);
	for (size_t i = 0; !ties && i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		ties = (d->replica && model_str_equal(d->replica->host, h->name)) ||
		       (!model_str_empty(d->home) && model_str_equal(d->home, h->name)) ||
		       (d->before_disk_task && model_str_equal(d->before_disk_task->last_host, h->name)) ||
		       (!*d->host && model_str_equal(d->last_host, h->name) &&
			(d->ended_by_host || manager__domain_uses_local_files(d->spec)));
	}
	return ties;
}

/* Returns whether the host is empty and the domains do not need it while these are off, too. */
static bool is_spare_host(struct manager *mgr, const struct model *m, size_t i, struct sched_hosts off)
{
	const Gantry__Host *h = m->state->hosts[i];

	sched_hosts_add_or_remove(&off, (int)i, true);
	return h->state == HOST(ONLINE) && !model_is_host_cordoned(h) &&
	       (model_is_host_drained(m, h) || MUTANT(sleeps_full)) && !do_domains_depend_on_host(m, h) &&
	       !find_domain_needing_host(mgr, m, h) && !are_all_hosts_cpu_busy(mgr, m, off, CPU_LOAD_LOW) &&
	       !count_domains_without_failover(mgr, m, off, false);
}

static bool can_power_off_host(struct manager *mgr, const struct model *m, size_t i)
{
	const Gantry__Host *h = m->state->hosts[i];

	return h->node_id != m->state->leader && model_host_has_power_control(h) && can_quorum_spare_host(mgr, m, h) &&
	       !model_is_host_copying_images(m, h->name) && is_spare_host(mgr, m, i, none);
}

/* If administrators switch hosts off themselves, an event lists the spare ones, once per change. */
static void report_spare_hosts(struct manager *mgr, const struct model *m)
{
	char names[ERR_TEXT_MAX / 2], text[ERR_TEXT_MAX];
	struct sched_hosts off = {0};
	bool voters = false;
	int n = 0;

	for (size_t i = m->state->n_hosts; i-- > 0 && (size_t)n < sizeof(names);) {
		if (!keeps_quorum_without_hosts(mgr, m, sched_hosts_plus_host(off, (int)i), 0) ||
		    !is_spare_host(mgr, m, i, off))
			continue;
		n += snprintf(names + n, sizeof(names) - (size_t)n, "%s%s", n ? ", " : "", m->state->hosts[i]->name);
		sched_hosts_add_or_remove(&off, (int)i, true);
		voters |= !m->state->hosts[i]->worker;
	}
	if (!manager__may_repeat_decision(mgr, "note spare", "", n ? str_hash(names) : 0, UINT64_MAX) || !n)
		return;
	snprintf(text, sizeof(text),
		 "hosts without domains that are not needed: %s; after 'clusterctl host drain' they may be switched "
		 "off%s",
		 names,
		 !voters || keeps_quorum_without_hosts(mgr, m, off, 1)
			 ? ""
			 : ", but then one more host failure loses the quorum");
	manager__log_event(mgr, INFO, "cluster", m->state->cluster_name, "hosts-spare", text);
}

/* After any host has joined, all stay on for as long as a moved domain rests. */
static bool is_power_off_cooldown_over(const struct manager *mgr, const struct model *m)
{
	uint64_t rest_ms = planner_balance_policy(m).rest_s * UINT64_C(1000);

	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->state == HOST(ONLINE) &&
		    mgr->wall_ms < m->state->hosts[i]->state_since_ms + rest_ms)
			return false;
	return true;
}

static void decide_host_power_off(struct manager *mgr, const struct model *m)
{
	if (SETTING(m->state, BALANCE) != GANTRY__BALANCE_POLICY__BALANCE_POLICY_PACK ||
	    !manager__is_cluster_idle(mgr, m) || !is_power_off_cooldown_over(mgr, m))
		return;
	if (!is_power_saving_on(m->state)) {
		report_spare_hosts(mgr, m);
		return;
	}
	for (size_t i = m->state->n_hosts; i-- > 0;) {
		const Gantry__Host *h = m->state->hosts[i];

		if (!can_power_off_host(mgr, m, i) ||
		    !manager__may_repeat_decision(mgr, "retry sleep", h->name, h->incarnation, SLEEP_AGAIN_MS))
			continue;
		propose_host_standby_change(mgr, h, GANTRY__HOST_MODE__HOST_MODE_ASLEEP, false,
					    "it is empty, and not needed");
		return;
	}
}

void manager__decide_host_power(struct manager *mgr, const struct model *m, bool loads)
{
	decide_host_power_on(mgr, m, loads);
	if (loads)
		decide_host_power_off(mgr, m);
}
