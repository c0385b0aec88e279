/* HA in clusterctl: policies from options, summaries of the leader's plans, findings of `cluster verify`. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "clusterctl/commands/cluster/cmd_ha.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/units.h"
#include "lib/view/cluster_verify.h"
#include "lib/view/host_view.h"
#include "lib/view/plan_view.h"
#include "lib/view/view_find.h"
#include "lib/view/ha_policy.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

/* ---- policies */

/* The policy's text after `ha set db1` with these options, or the error's; p is what it was, and becomes. */
static char *change(Gantry__HaPolicy *p, bool *ret_changed, char *const *options)
{
	char *argv[16] = {(char *)"ha", (char *)"set", (char *)"db1"};
	struct invocation inv = {0};
	struct err err = {0};
	int argc = 3;

	for (; options[argc - 3]; argc++)
		argv[argc] = options[argc - 3];
	if (command_parse_argv(argc, argv, &inv, &err) < 0)
		fail_msg("%s", err.text);
	*ret_changed = false;
	int rc = ha_policy_apply_options(&inv, p, ret_changed, &err);
	invocation_clear(&inv);
	if (rc < 0)
		assert_int_equal(err.status, GANTRY__STATUS__STATUS_USAGE);
	return rc < 0 ? str_printf("error: %s", err.text) : ha_policy_to_string(p);
}

#define DEFAULTS                                                                                                       \
	"priority 100, order 0, ready by running, 3 restarts on one host, left running on a host without quorum"

static void test_ha_policy_options_are_parsed(void **state)
{
	static char *const rows[][8] = {
		{NULL, NULL, NULL, NULL, NULL, NULL, NULL, DEFAULTS},
		{"--priority", "255", "--order", "2", "--restarts=1", "--delay", "2m",
		 "priority 255, order 2, ready by running, then 120 s before the next order, 1 restart on one host, "
		 "left running on a host without quorum"},
		{"--ready", "agent", "--hung", "15", NULL, NULL, NULL,
		 "priority 100, order 0, ready by agent (timeout 120 s), 3 restarts on one host, left running on a "
		 "host "
		 "without quorum, restarted after 15 s without an answer"},
		{"--ready", "port:10.0.0.5:80", "--ready-time", "1h", NULL, NULL, NULL,
		 "priority 100, order 0, ready by port 10.0.0.5:80 (timeout 3600 s), 3 restarts on one host, left "
		 "running "
		 "on a host without quorum"},
		{"--ready", "port:[fd00::5]:80", NULL, NULL, NULL, NULL, NULL,
		 "priority 100, order 0, ready by port [fd00::5]:80 (timeout 120 s), 3 restarts on one host, left "
		 "running "
		 "on a host without quorum"},
		{"--ready", "time", "--ready-time", "30", "--isolation", "leave", "--preemptible=yes",
		 "priority 100, order 0, ready by time 30 s, 3 restarts on one host, left running on a host without "
		 "quorum, preemptible"},
		{"--priority", "256", NULL, NULL, NULL, NULL, NULL,
		 "error: --priority '256' must be a number from 0 to 255"},
		{"--order", "-1", NULL, NULL, NULL, NULL, NULL, "error: --order '-1' must be a number from 0 to 1000"},
		{"--delay", "2w", NULL, NULL, NULL, NULL, NULL,
		 "error: --delay '2w' must be a time such as 90s, 30m or 2h, from 0 ms to 1 d 0 h"},
		{"--hung", "14", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --hung '14 s': use 0 (never), or at least 15 s, because the guest agent is queried "
		 "every 5 s"},
		{"--ready", "soon", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --ready 'soon': use running, agent, time or port:ADDRESS:PORT"},
		{"--ready", "port:80", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --ready 'port:80': use port:ADDRESS:PORT, such as port:10.0.0.5:80"},
		{"--ready", "port:db1:80", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --ready 'port:db1:80': 'db1' is not an IP address (IPv6 in brackets)"},
		{"--ready", "port:fd00::5:80", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --ready 'port:fd00::5:80': 'fd00::5' is not an IP address (IPv6 in brackets)"},
		{"--ready", "port:10.0.0.5:0", NULL, NULL, NULL, NULL, NULL,
		 "error: --ready: the port '0' must be a number from 1 to 65535"},
		{"--isolation", "go", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --isolation 'go': use 'stop' or 'leave'"},
		{"--preemptible", "maybe", NULL, NULL, NULL, NULL, NULL,
		 "error: invalid --preemptible 'maybe': use 'no' or 'yes'"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__Domain d = GANTRY__DOMAIN__INIT;
		Gantry__HaPolicy *p = ha_policy_of_domain(&d);
		char *options[8] = {0};
		bool changed;

		memcpy(options, rows[i], 7 * sizeof(char *));
		_cleanup_free_ char *got = change(p, &changed, options);
		assert_string_equal(got, rows[i][7]);
		if (strncmp(got, "error", 5) != 0)
			assert_int_equal(changed, options[0] != NULL);
		gantry__ha_policy__free_unpacked(p, NULL);
	}
}

/* Only what is named changes, and the port goes with the readiness by it. */
static void test_ha_policy_update_keeps_unnamed_fields(void **state)
{
	Gantry__HaPolicy own = GANTRY__HA_POLICY__INIT;
	Gantry__Domain d = GANTRY__DOMAIN__INIT;
	bool changed;

	own.priority = 7;
	own.order = 3;
	own.hung_s = 60;
	own.isolation = GANTRY__ISOLATION__ISOLATION_LEAVE;
	own.preemptible = true;
	own.ready_by = GANTRY__READY_BY__READY_BY_PORT;
	own.ready_address = (char *)"10.0.0.5";
	own.ready_port = 80;
	d.policy = &own;
	Gantry__HaPolicy *p = ha_policy_of_domain(&d);
	_cleanup_free_ char *one = change(p, &changed, (char *const[]){"--order", "0", NULL});
	assert_int_equal(p->priority, 7);
	assert_int_equal(p->order, 0);
	assert_int_equal(p->hung_s, 60);
	assert_int_equal(p->isolation, GANTRY__ISOLATION__ISOLATION_LEAVE);
	assert_true(p->preemptible);
	assert_int_equal(p->ready_port, 80);
	_cleanup_free_ char *two = change(
		p, &changed, (char *const[]){"--ready", "running", "--preemptible", "no", "--isolation", "stop", NULL});
	assert_string_equal(p->ready_address, "");
	assert_int_equal(p->ready_port, 0);
	assert_false(p->preemptible);
	assert_int_equal(p->isolation, GANTRY__ISOLATION__ISOLATION_STOP);
	gantry__ha_policy__free_unpacked(p, NULL);
}

static void test_durations_are_parsed_to_seconds(void **state)
{
	static const struct {
		const char *text;
		bool ok;
		uint64_t want;
	} rows[] = {
		{"0", true, 0},
		{"90", true, 90},
		{"90s", true, 90},
		{"30m", true, 1800},
		{"2h", true, 7200},
		{"1d", true, 86400},
		{"2d", false, 0},
		{"", false, 0},
		{"m", false, 0},
		{"1.5h", false, 0},
		{"30min", false, 0},
		{"30 m", false, 0},
		{"-1", false, 0},
		{"99999999999999999999", false, 0},
		{"18446744073709551615d", false, 0},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		uint64_t got = 7;
		struct err err = {0};
		int rc = units_parse_seconds("--for", rows[i].text, 0, 86400, &got, &err);
		assert_int_equal(rc, rows[i].ok ? 0 : -EINVAL);
		assert_int_equal(got, rows[i].ok ? rows[i].want : 7);
		if (rc < 0)
			assert_non_null(strstr(err.text, "--for"));
	}
}

/* ---- a cluster: three healthy hosts with fence devices, a shared pool, two domains */

struct world {
	Gantry__CtlModel *m;
	Gantry__CtlStatus *status;
	Gantry__CtlPlan *plans[3];
};

static Gantry__Host *add_host(struct world *w, uint32_t id, const char *name)
{
	Gantry__Host *h = PB_NEW(Gantry__Host, gantry__host__init);
	Gantry__FenceDevice *d = PB_NEW(Gantry__FenceDevice, gantry__fence_device__init);
	Gantry__MemberInfo *member = PB_NEW(Gantry__MemberInfo, gantry__member_info__init);
	Gantry__HostSoft *soft = PB_NEW(Gantry__HostSoft, gantry__host_soft__init);
	Gantry__PoolReport *report = PB_NEW(Gantry__PoolReport, gantry__pool_report__init);

	h->node_id = member->node_id = soft->node_id = id;
	pb_set_string(&h->name, name);
	h->state = GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	h->agent_connected = true;
	pb_set_string(&h->qemu_version, "7.2.0");
	pb_set_string(&h->accel, "kvm");
	pb_set_string(&d->agent, "fence_ipmilan");
	PB_APPEND(h, fence, d);
	PB_APPEND(w->m->model, hosts, h);
	pb_u32_append(&w->m->model->voters, &w->m->model->n_voters, id);
	pb_set_string(&member->name, name);
	member->member = member->synced = member->voter = true;
	PB_APPEND(w->status, members, member);
	pb_set_string(&soft->version, "1.0");
	pb_set_string(&report->name, "vms");
	report->ok = report->checked = true;
	pb_string_append(&h->links, &h->n_links, h->address);
	pb_string_append(&h->links, &h->n_links, "198.51.100.1");
	report->capacity_bytes = 1 << 30;
	report->free_bytes = 1 << 29;
	PB_APPEND(soft, pools, report);
	PB_APPEND(w->m, soft, soft);
	if (w->plans[id - 1])
		gantry__ctl_plan__free_unpacked(w->plans[id - 1], NULL);
	w->plans[id - 1] = PB_NEW(Gantry__CtlPlan, gantry__ctl_plan__init);
	w->plans[id - 1]->quorate = true;
	pb_set_string(&w->plans[id - 1]->quorum_text, "2 of 3 voters are left");
	return h;
}

static Gantry__Domain *add_domain(struct world *w, const char *name, bool ha)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);
	Gantry__Disk *disk = PB_NEW(Gantry__Disk, gantry__disk__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, name);
	pb_set_string(&disk->vdev, "xvda");
	pb_set_string(&disk->pool, "vms");
	pb_set_string(&disk->volume, name);
	PB_APPEND(d->spec, disks, disk);
	pb_set_string(&d->host, "hostA");
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	d->ha = ha;
	PB_APPEND(w->m->model, domains, d);
	return d;
}

static int set_up(void **state)
{
	struct world *w = mem_alloc(sizeof(*w));
	Gantry__Pool *pool = PB_NEW(Gantry__Pool, gantry__pool__init);

	w->m = PB_NEW(Gantry__CtlModel, gantry__ctl_model__init);
	w->m->model = PB_NEW(Gantry__ClusterModel, gantry__cluster_model__init);
	w->status = PB_NEW(Gantry__CtlStatus, gantry__ctl_status__init);
	w->status->quorate = w->m->quorate = true;
	pb_set_string(&w->m->model->cluster_name, "demo");
	add_host(w, 1, "hostA");
	add_host(w, 2, "hostB");
	add_host(w, 3, "hostC");
	pb_set_string(&pool->name, "vms");
	pb_set_string(&pool->target, "nfs://10.0.0.9/vms");
	pool->shared = true;
	PB_APPEND(w->m->model, pools, pool);
	add_domain(w, "web1", true);
	add_domain(w, "lab1", false);
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	gantry__ctl_model__free_unpacked(w->m, NULL);
	gantry__ctl_status__free_unpacked(w->status, NULL);
	for (size_t i = 0; i < 3; i++)
		gantry__ctl_plan__free_unpacked(w->plans[i], NULL);
	free(w);
	return 0;
}

static Gantry__PlanMove *add_move(Gantry__CtlPlan *plan, const char *domain, const char *to, const char *reason)
{
	Gantry__PlanMove *move = PB_NEW(Gantry__PlanMove, gantry__plan_move__init);

	pb_set_string(&move->domain, domain);
	pb_set_string(&move->from, "hostA");
	pb_set_string(&move->to, to);
	pb_set_string(&move->reason, reason);
	PB_APPEND(plan, moves, move);
	return move;
}

static void test_failover_plan_summary_counts_outcomes(void **state)
{
	static const char *const one[] = {"hostA"}, *const two[] = {"hostA", "hostB"};
	struct world *w = *state;
	Gantry__CtlPlan *plan = w->plans[0];

	add_domain(w, "db1", true);
	add_move(plan, "web1", "hostB", "most memory free");
	add_move(plan, "db1", "", "hostB: 512 MiB short");
	add_move(plan, "lab1", "", "");
	struct plan_sum sum = plan_count_failover_outcomes(w->m, plan);
	assert_int_equal(sum.starts, 1);
	assert_int_equal(sum.no_capacity, 1);
	assert_int_equal(sum.down, 1);
	assert_true(plan_survivors_can_start_domains(w->m, plan, one, 1));
	plan->quorate = false;
	assert_false(plan_survivors_can_start_domains(w->m, plan, two, 2));
	/* Half of four go on once the others are confirmed dead. */
	add_host(w, 3, "hostD")->node_id = 4;
	w->m->model->voters[3] = 4;
	assert_true(plan_survivors_can_start_domains(w->m, plan, two, 2));
	w->m->model->hosts[2]->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	assert_false(plan_survivors_can_start_domains(w->m, plan, two, 2));
	json_t *json = plan_failover_to_json(w->m, plan, two, 2);
	assert_int_equal(json_integer_value(json_object_get(json, "no_capacity")), 1);
	assert_string_equal(json_string_value(json_array_get(json_object_get(json, "failed"), 0)), "hostA");
	assert_true(json_is_false(json_object_get(json, "goes_on")));
	json_decref(json);
}

/* ---- verify */

/* What is found, a line each: "error KIND SUBJECT: TEXT". */
static void expect(struct world *w, const char *want)
{
	struct verify_input in = {.m = w->m, .status = w->status, .plans = w->plans};
	struct findings found = {0};
	struct buf got = {0};

	cluster_verify_health(&in, &found);
	for (size_t i = 0; i < found.n; i++) {
		assert_true(strlen(found.list[i].remedy) > 5);
		buf_printf(&got, "%s %s %s: %s\n",
			   found.list[i].severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR ? "error" : "warning",
			   found.list[i].kind, found.list[i].subject, found.list[i].text);
	}
	assert_string_equal(buf_str(&got), want);
	findings_free_health_report(&found);
	buf_free(&got);
}

static void test_verify_finds_nothing_in_healthy_cluster(void **state)
{
	expect(*state, "");
}

static void test_verify_reports_missing_networks(void **state)
{
	struct world *w = *state;
	Gantry__Condition *c = PB_NEW(Gantry__Condition, gantry__condition__init);

	c->type = GANTRY__CONDITION_TYPE__CONDITION_TYPE_HOST_NETWORK_MISSING;
	pb_set_string(&c->message, "network office: no bridge");
	PB_APPEND(w->m->model->hosts[0], conditions, c);
	expect(w, "warning network-lost host hostA: network office: no bridge\n");
}

static void test_verify_reports_unhealthy_hosts(void **state)
{
	struct world *w = *state;
	Gantry__Host **h = w->m->model->hosts;

	h[0]->agent_connected = false;
	h[0]->leftovers = 2;
	h[1]->state = GANTRY__HOST_STATE__HOST_STATE_LOST;
	pb_set_string(&h[1]->state_reason, "it left the corosync membership");
	h[1]->unguarded = true;
	h[2]->state = GANTRY__HOST_STATE__HOST_STATE_JOINING;
	expect(w,
	       "error agent-not-connected host hostA: its agent is not connected: its domains keep running, but it "
	       "accepts no new ones\nwarning leftovers host hostA: 2 unknown QEMU processes run there, so it accepts "
	       "no new domains\nerror host-not-online host hostB: lost: it left the corosync membership\nwarning "
	       "host-unguarded host hostB: it was lost while HA was disarmed, or before it knew of a change of its "
	       "fence levels or of the voters, so its watchdog cannot confirm that it "
	       "is off\nwarning host-not-seen host hostC: it was added but has never been online\n");
	h[0]->agent_connected = true;
	h[0]->leftovers = 0;
	h[1]->unguarded = false;
	h[1]->mode = GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE;
	h[2]->state = GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	expect(w, "warning maintenance host hostB: it is in maintenance and accepts no new domains\n");
}

/* Two of three lost their power, with the quorum, and one is back: nobody could say in the model that the third is off.
 */
static void test_online_host_missing_from_membership_is_shown_as_awaited(void **state)
{
	struct world *w = *state;
	Gantry__Host **h = w->m->model->hosts;

	assert_string_equal(host_view_state_name(w->m, h[2]), "online");
	pb_u32_append(&w->m->members, &w->m->n_members, 1);
	pb_u32_append(&w->m->members, &w->m->n_members, 2);
	assert_string_equal(host_view_state_name(w->m, h[0]), "online");
	assert_string_equal(host_view_state_name(w->m, h[2]), "awaited");
	h[2]->agent_connected = false;
	expect(w, "error host-awaited host hostC: it is not reachable: it is off, disconnected, still booting, or its "
		  "clusterd does not work\n");
	h[2]->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	assert_string_equal(host_view_state_name(w->m, h[2]), "dead");
}

static void assert_seen(struct world *w, const Gantry__Host *h, const char *state, const char *why)
{
	_cleanup_free_ char *seen = host_view_state_with_drain_count(w->m, h),
			    *reason = host_view_long_state_reason(w->m, h);

	assert_string_equal(seen, state);
	assert_string_equal(reason, why);
}

static void test_host_status_shows_drain_progress(void **state)
{
	struct world *w = *state;
	Gantry__Host *h = w->m->model->hosts[2];
	uint32_t here = 0;

	for (size_t i = 0; i < w->m->model->n_domains; i++)
		here += strcmp(w->m->model->domains[i]->host, h->name) == 0;
	_cleanup_free_ char *draining = str_printf("draining 3 of %u", here + 3);
	h->mode = GANTRY__HOST_MODE__HOST_MODE_DRAINING;
	h->drain = PB_NEW(Gantry__HostDrain, gantry__host_drain__init);
	h->drain->domains = here + 3;
	pb_set_string(&h->mode_reason, "new disks");
	assert_seen(w, h, draining, "new disks");
	h->mode = GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE;
	for (size_t i = 0; i < w->m->model->n_domains; i++)
		if (strcmp(w->m->model->domains[i]->host, h->name) == 0)
			pb_set_string(&w->m->model->domains[i]->host, "hostA");
	assert_seen(w, h, "maintenance", "safe to switch off: new disks");
	/* Of three that vote only this one and another are here. */
	w->m->model->n_voters = 0;
	for (uint32_t id = 1; id <= 3; id++)
		pb_u32_append(&w->m->model->voters, &w->m->model->n_voters, id);
	pb_u32_append(&w->m->members, &w->m->n_members, 1);
	pb_u32_append(&w->m->members, &w->m->n_members, 3);
	assert_seen(w, h, "maintenance", "drained, but the cluster would lose its quorum without it: new disks");
	h->mode = GANTRY__HOST_MODE__HOST_MODE_ASLEEP;
	h->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	pb_set_string(&h->mode_reason, "it is empty");
	assert_seen(w, h, "asleep", "switched off to save power; switched on automatically when needed: it is empty");
}

static void test_verify_reports_hosts_that_cannot_be_fenced(void **state)
{
	struct world *w = *state;
	Gantry__Host **h = w->m->model->hosts;

	PB_REMOVE(h[0], fence, 0);
	pb_set_string(&h[1]->fence[0]->agent, "watchdog");
	pb_set_string(&h[2]->fence[0]->agent, "watchdog");
	pb_set_string(&h[2]->watchdog, "/dev/watchdog");
	expect(w, "error no-fence-device host hostA: no fence device: if it fails, its domains stay down until an "
		  "administrator confirms that it is off\nerror no-watchdog host hostB: its only fence device is a "
		  "watchdog, but its agent does not report one: its failure cannot be confirmed\n");
	PB_APPEND(h[1], fence, (Gantry__FenceDevice *)pb_clone(h[2]->fence[0]));
	pb_set_string(&h[1]->fence[0]->agent, "fence_apc");
	/* Alone there is nobody who would fence, or take over. */
	PB_APPEND(h[0], fence, (Gantry__FenceDevice *)pb_clone(h[1]->fence[0]));
	expect(w, "warning fence-single-outlet host hostA: fence level 0 switches one outlet: if the host has a second "
		  "power supply, it would be confirmed off while it runs\n"
		  "warning no-watchdog host hostB: one of its fence devices is a watchdog, but its agent does not "
		  "report one: this level fails\n");
	PB_REMOVE(w->m->model, hosts, 2);
	PB_REMOVE(w->m->model, hosts, 1);
	PB_REMOVE(h[0], fence, 0);
	expect(w, "");
}

static void test_offline_host_does_not_hide_missing_uplink_warning(void **state)
{
	struct world *w = *state;
	Gantry__DomainSpec *spec = w->m->model->domains[0]->spec;
	Gantry__Nic *nic = PB_NEW(Gantry__Nic, gantry__nic__init);

	PB_APPEND(spec, nics, nic);
	for (size_t i = 0; i < 2; i++) {
		Gantry__Condition *c = PB_NEW(Gantry__Condition, gantry__condition__init);

		c->type = CONDITION(HOST_BRIDGE_ALONE);
		PB_APPEND(w->m->model->hosts[i], conditions, c);
	}
	assert_null(view_bridge_no_uplink_warning(w->m, spec));
	w->m->model->hosts[2]->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	_cleanup_free_ char *warning = view_bridge_no_uplink_warning(w->m, spec);
	assert_non_null(warning);
}

static void test_verify_warns_of_nearly_full_pool(void **state)
{
	struct world *w = *state;

	for (size_t i = 0; i < 3; i++)
		w->m->soft[i]->pools[0]->free_bytes = 100 << 20;
	expect(w, "warning pool-full pool vms: only 100 MiB of its 1 GiB are free, but its volumes can grow to 0 B\n");
}

static void test_verify_names_hosts_with_full_or_read_only_local_pool(void **state)
{
	struct world *w = *state;

	w->m->model->pools[0]->shared = false;
	while (w->m->model->n_domains)
		PB_REMOVE(w->m->model, domains, 0);
	w->m->soft[1]->pools[0]->free_bytes = 100 << 20;
	pb_set_string(&w->m->soft[2]->pools[0]->reason, "its directory is read-only");
	expect(w, "warning pool-full host hostB: only 100 MiB of the 1 GiB of its pool 'vms' are free\n"
		  "warning pool-warns host hostC: pool 'vms': its directory is read-only\n");
}

static void test_verify_warns_of_nearfull_ceph_but_not_of_size_mismatch(void **state)
{
	struct world *w = *state;

	w->m->model->pools[0]->type = GANTRY__POOL_TYPE__POOL_TYPE_CEPH;
	for (size_t i = 0; i < 3; i++)
		w->m->soft[i]->pools[0]->capacity_bytes -= i * 4096;
	expect(w, "");
	w->m->soft[0]->pools[0]->free_bytes = 50 << 20;
	pb_set_string(&w->m->soft[0]->pools[0]->reason, "Ceph is nearly full (1 nearfull osd(s))");
	expect(w, "warning pool-full pool vms: Ceph is nearly full (1 nearfull osd(s)): only 50 MiB of its 1 GiB are "
		  "free, "
		  "but its volumes can grow to 0 B\n");
}

static void test_verify_reports_unusable_and_mismatched_pools(void **state)
{
	struct world *w = *state;
	Gantry__HostSoft **soft = w->m->soft;

	soft[0]->pools[0]->ok = false;
	pb_set_string(&soft[0]->pools[0]->reason, "no answer for 30 s");
	pb_string_append(&w->m->model->hosts[1]->lost_pools, &w->m->model->hosts[1]->n_lost_pools, "vms");
	soft[2]->pools[0]->capacity_bytes = 5;
	expect(w, "error pool-lost host hostA: it cannot use pool 'vms': no answer for 30 s\nerror pool-lost host "
		  "hostB: it cannot use pool 'vms'\nwarning pool-differs pool vms: hostB and hostC report different "
		  "sizes: they may use different storage\n");
	/* One that has not looked yet says nothing. */
	soft[0]->pools[0]->checked = false;
	w->m->model->hosts[1]->n_lost_pools = 0;
	free(w->m->model->hosts[1]->lost_pools[0]);
	soft[2]->pools[0]->ok = false;
	soft[2]->pools[0]->checked = false;
	expect(w, "");
}

static void test_verify_reports_failed_waiting_and_paused_domains(void **state)
{
	struct world *w = *state;
	Gantry__Domain *bad = add_domain(w, "bad1", true), *d;
	Gantry__Pool *own = PB_NEW(Gantry__Pool, gantry__pool__init);

	bad->quarantined = true;
	pb_string_append(&bad->deaths, &bad->n_deaths, "hostA");
	pb_string_append(&bad->deaths, &bad->n_deaths, "hostB");
	add_domain(w, "f", false)->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_FAILED;
	d = add_domain(w, "w", true);
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_WAITING;
	pb_set_string(&d->reason, "hostA: 1 GiB short");
	d = add_domain(w, "p", false);
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED;
	d->goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;
	pb_set_string(&d->reason, "pool 'vms' is full");
	d = add_domain(w, "s", true);
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED;
	d->ended_by_host = true;
	pb_set_string(&d->last_host, "hostB");
	pb_set_string(&d->reason, "hostB was drained: the domain starts when it is back");
	d = add_domain(w, "c", true);
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED;
	pb_set_string(&d->reason, "the guest panicked");
	pb_set_string(&own->name, "local");
	PB_APPEND(w->m->model, pools, own);
	pb_set_string(&add_domain(w, "l", true)->spec->disks[0]->pool, "local");
	/* Not HA: it need not be anywhere else. */
	pb_set_string(&add_domain(w, "n", false)->spec->disks[0]->pool, "local");
	/* It needs no lease to be left running: its host is fenced before it starts elsewhere. */
	d = add_domain(w, "i", true);
	d->policy = PB_NEW(Gantry__HaPolicy, gantry__ha_policy__init);
	d->policy->isolation = GANTRY__ISOLATION__ISOLATION_LEAVE;
	pb_set_string(&d->spec->disks[0]->pool, NULL);
	expect(w, "error quarantined domain bad1: quarantined: 2 hosts in a row failed soon after it had started "
		  "there\nerror failed domain f: failed: unknown reason\nerror waiting domain w: waits: hostA: 1 GiB "
		  "short\nerror stands-still domain p: paused: pool 'vms' is full\nwarning waits-for-host domain s: "
		  "stopped: hostB was drained: the domain starts when it is back\nerror crashed domain c: crashed: the "
		  "guest "
		  "panicked\nwarning one-host-only domain l: its disk xvda is in pool 'local', which is local to each "
		  "host, so it cannot restart on another host\n");
	d->spec->disks[0]->readonly = true;
	bad->quarantined = false;
	while (w->m->model->n_domains > 9)
		PB_REMOVE(w->m->model, domains, 9);
	while (w->m->model->n_domains > 2)
		PB_REMOVE(w->m->model, domains, 2);
	expect(w, "");
	/* While a revert is under way that is as it should be. */
	d = w->m->model->domains[0];
	pb_set_string(&d->half_reverted, "old");
	d->task_id = 7;
	expect(w, "");
	d->task_id = 0;
	expect(w, "error half-reverted domain web1: reverting its disks to snapshot old was interrupted, so it cannot "
		  "start\n");
}

static void test_verify_reports_quorum_loss_and_inconsistent_state(void **state)
{
	struct world *w = *state;

	w->status->quorate = false;
	pb_set_string(&w->status->log_state, "1 of 3 voters is online");
	pb_set_string(&w->status->faults, "a domain's task is under way: web1, task 7");
	w->status->members[1]->synced = false;
	w->status->members[2]->voter = false;
	w->m->model->ha = PB_NEW(Gantry__HaState, gantry__ha_state__init);
	w->m->model->ha->disarmed = true;
	pb_set_string(&w->m->model->ha->reason, "by root on hostA");
	pb_set_string(&w->m->model->hosts[2]->qemu_version, "10.0.2");
	pb_set_string(&w->m->model->hosts[0]->accel, "tcg");
	pb_set_string(&w->m->soft[1]->version, "1.1");
	pb_set_string(&w->m->model->hosts[1]->migration_address, "10.1.0.2");
	expect(w,
	       "error no-quorum cluster demo: no quorum: 1 of 3 voters is online\nerror state-wrong cluster demo: its "
	       "state is inconsistent: a domain's task is under way: web1, task 7\nwarning not-synced host hostB: "
	       "its log is not synchronized yet\nwarning not-synced host hostC: it has no vote yet\nwarning "
	       "disarmed cluster demo: HA is disarmed: by root on hostA\nwarning differ cluster demo: different "
	       "versions of clusterd: hostA 1.0, hostB 1.1, hostC 1.0\nwarning differ cluster demo: different "
	       "versions of QEMU: hostA 7.2.0, hostB 7.2.0, hostC 10.0.2\nwarning differ cluster demo: different "
	       "accelerators: hostA tcg, hostB kvm, hostC kvm\nwarning differ cluster demo: different migration "
	       "networks: hostA the cluster's, hostB a separate one, hostC the cluster's\n");
}

static void test_verify_warns_of_a_single_link(void **state)
{
	struct world *w = *state;
	Gantry__Host **hosts = w->m->model->hosts;

	hosts[2]->worker = true;
	free(hosts[2]->links[--hosts[2]->n_links]);
	expect(w, "warning single-link cluster demo: 1 worker has only one cluster link, first hostC: if it fails, the "
		  "host is fenced\n");
	for (size_t i = 0; i < 2; i++)
		free(hosts[i]->links[--hosts[i]->n_links]);
	expect(w, "warning single-link cluster demo: it has one cluster link: if that network fails, no domain can be "
		  "managed or fail over\n");
}

static void test_verify_reports_fence_limit_that_blocks_all_fencing(void **state)
{
	struct world *w = *state;

	Gantry__Setting *share;

	assert_int_equal(settings_parse_key_value("fence-share", "49", &share, NULL), 0);
	settings_store_in_model(w->m->model, share);
	expect(w, "error fence-share cluster demo: failed hosts are never fenced, because a single host exceeds the "
		  "limit of 49 % of the 2 others\n");
	share->number = 50;
	expect(w, "");
	/* Of two hosts the brake does not speak. */
	share->number = 1;
	w->m->model->hosts[2]->state = GANTRY__HOST_STATE__HOST_STATE_JOINING;
	expect(w, "warning host-not-seen host hostC: it was added but has never been online\n");
}

/* More memory would help neither. */
static void test_verify_reports_domains_without_failover_host(void **state)
{
	struct world *w = *state;

	add_domain(w, "db1", true);
	add_move(w->plans[0], "db1", "", "hostB: the domain requires KVM, which does not work there")->outcome =
		GANTRY__PLAN_OUTCOME__PLAN_OUTCOME_BOUND;
	expect(w, "warning no-other-host domain db1: if hostA fails, no other host can run it: hostB: the domain "
		  "requires KVM, which does not work there\n");
	w->m->model->pools[0]->shared = false;
	w->m->model->domains[0]->ha = false;
	expect(w, "warning one-host-only domain db1: its disk xvda is in pool 'vms', which is local to each host, so "
		  "it cannot restart on another host\n");
}

static void test_verify_without_quorum_warns_of_self_fencing(void **state)
{
	struct world *w = *state;

	w->status->quorate = false;
	pb_set_string(&w->status->log_state, "1 of 3 voters is online");
	pb_set_string(&w->status->host, "hostA");
	w->status->guests_end = true;
	w->status->guests_end_ms = 13500;
	expect(w,
	       "error no-quorum cluster demo: no quorum: 1 of 3 voters is online\nerror guests-end host hostA: its HA "
	       "domains are stopped in 14 s because it has no quorum\n");
	w->status->guests_end_ms = 0;
	expect(w,
	       "error no-quorum cluster demo: no quorum: 1 of 3 voters is online\nerror guests-end host hostA: its HA "
	       "domains were stopped because it has no quorum\n");
}

static void test_verify_warns_if_next_host_failure_is_not_tolerated(void **state)
{
	struct world *w = *state;

	add_domain(w, "db1", true);
	add_move(w->plans[0], "web1", "hostB", "");
	add_move(w->plans[0], "db1", "", "hostB: 512 MiB short");
	add_move(w->plans[0], "lab1", "", "");
	w->plans[1]->quorate = w->plans[2]->quorate = false;
	pb_set_string(&w->plans[1]->quorum_text, "1 of 2 voters are left");
	pb_set_string(&w->plans[2]->quorum_text, "1 of 2 voters are left");
	expect(w, "warning no-capacity host hostA: if it fails, 1 HA domain cannot restart for lack of capacity: db1 "
		  "(hostB: "
		  "512 MiB short)\nwarning quorum-margin cluster demo: the quorum has no margin: if one of these hosts "
		  "fails (hostB, hostC), 1 of 2 voters are left\n");
}

static void test_verify_gives_the_remedy_for_the_cause_of_a_stall(void **state)
{
	static const char *const remedies[] = {
		[GANTRY__STALL_CAUSE__STALL_CAUSE_NONE] = "'clusterctl destroy p'",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_STORAGE_ERROR] = "repair its storage",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_NO_SPACE] = "free some space",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_REPOSITORY] = "repository",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_IDLE_VCPUS] = "'clusterctl console p'",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_SUSPENDED] = "s3resume",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_RUN_STATE] = "the tool that has stopped",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_REFUSED] = "that QEMU names",
		[GANTRY__STALL_CAUSE__STALL_CAUSE_CORE_DUMP] = "until its memory is written",
	};
	struct world *w = *state;
	struct verify_input in = {.m = w->m, .status = w->status, .plans = w->plans};
	Gantry__Domain *d = add_domain(w, "p", false);

	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED;
	d->goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;
	pb_set_string(&d->reason, "some words");
	assert_int_equal(ARRAY_SIZE(remedies), gantry__stall_cause__descriptor.n_values);
	for (size_t i = 0; i < ARRAY_SIZE(remedies); i++) {
		struct findings found = {0};

		d->stall_cause = (Gantry__StallCause)i;
		cluster_verify_health(&in, &found);
		assert_int_equal(found.n, 1);
		assert_non_null(strstr(found.list[0].remedy, remedies[i]));
		findings_free_health_report(&found);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
		cmocka_unit_test(test_ha_policy_options_are_parsed),
		cmocka_unit_test(test_ha_policy_update_keeps_unnamed_fields),
		cmocka_unit_test(test_durations_are_parsed_to_seconds),
		T(test_failover_plan_summary_counts_outcomes),
		T(test_verify_finds_nothing_in_healthy_cluster),
		T(test_verify_gives_the_remedy_for_the_cause_of_a_stall),
		T(test_verify_reports_missing_networks),
		T(test_verify_reports_unhealthy_hosts),
		T(test_online_host_missing_from_membership_is_shown_as_awaited),
		T(test_host_status_shows_drain_progress),
		T(test_verify_reports_hosts_that_cannot_be_fenced),
		T(test_verify_reports_unusable_and_mismatched_pools),
		T(test_verify_warns_of_nearly_full_pool),
		T(test_verify_names_hosts_with_full_or_read_only_local_pool),
		T(test_verify_warns_of_nearfull_ceph_but_not_of_size_mismatch),
		T(test_offline_host_does_not_hide_missing_uplink_warning),
		T(test_verify_reports_failed_waiting_and_paused_domains),
		T(test_verify_reports_quorum_loss_and_inconsistent_state),
		T(test_verify_reports_fence_limit_that_blocks_all_fencing),
		T(test_verify_warns_of_a_single_link),
		T(test_verify_warns_if_next_host_failure_is_not_tolerated),
		T(test_verify_reports_domains_without_failover_host),
		T(test_verify_without_quorum_warns_of_self_fencing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
