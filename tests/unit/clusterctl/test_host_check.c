/* Checks before a host joins: facts, and the findings that follow from them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "clusterctl/hosts/host_check.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* "ERROR kind; warning kind", and a part of the first one. */
static void expect(const struct host_facts *facts, const char *kinds, const char *part)
{
	struct findings found = {0};
	struct buf got = {0}, first = {0};

	host_check_prerequisites(facts, &found);
	for (size_t i = 0; i < found.n; i++)
		buf_printf(&got, "%s%s %s", i ? "; " : "",
			   found.list[i].severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR ? "ERROR" : "warning",
			   found.list[i].kind);
	assert_string_equal(buf_str(&got), kinds);
	if (found.n)
		buf_printf(&first, "%s: %s. %s", found.list[0].subject, found.list[0].text, found.list[0].remedy);
	if (part && !strstr(buf_str(&first), part))
		fail_msg("'%s' is not in: %s", part, buf_str(&first));
	buf_free(&got);
	buf_free(&first);
	findings_free_health_report(&found);
}

static struct host_setup setup(const char *bridge, const char *uplink, const char *accel)
{
	return (struct host_setup){.name = (char *)"hostB",
				   .address = (char *)"10.0.0.2",
				   .bridge = (char *)bridge,
				   .uplink = (char *)uplink,
				   .accel = (char *)accel};
}

static void test_join_precheck_reports_local_host_problems(void **state)
{
	const struct host_setup plain = setup("gbr0", "", "auto"), nic = setup("gbr0", "eth1", "auto"),
				tcg = setup("gbr0", "", "tcg"), kvm = setup("gbr0", "", "kvm");
	const struct {
		struct host_facts facts;
		const char *kinds, *part;
	} rows[] = {
		{{.setup = &plain}, "", NULL},
		{{.setup = &plain, .address_missing = true}, "ERROR address-missing", "10.0.0.2"},
		{{.setup = &plain, .address_loopback = true}, "ERROR address-loopback", "--address"},
		{{.setup = &plain, .peer = "hostA", .peer_is_self = true},
		 "ERROR peer-self",
		 "on this host hostA is the host itself"},
		{{.setup = &plain, .clock_alone = true}, "warning clock-alone", "chrony"},
		{{.setup = &plain, .kvm_missing = true}, "warning kvm-missing", "firmware"},
		{{.setup = &plain, .kvm_missing = true, .kvm_module = "kvm_amd"},
		 "warning kvm-missing",
		 "modprobe kvm_amd"},
		{{.setup = &kvm, .kvm_missing = true}, "ERROR kvm-missing", NULL},
		{{.setup = &tcg, .kvm_missing = true}, "", NULL},
		{{.setup = &plain, .bridge_alone = true}, "warning bridge-alone", "make-bridge br0"},
		{{.setup = &plain, .bridge_alone = true, .free_nic = "eno2"}, "warning bridge-alone", "--uplink eno2"},
		{{.setup = &plain, .bridge_alone = true, .free_nic = "eno2", .other_bridge = "vmbr0"},
		 "warning bridge-alone",
		 "--bridge vmbr0"},
		{{.setup = &nic, .bridge_alone = true}, "", NULL},
		{{.setup = &nic, .uplink_missing = true}, "ERROR uplink-missing", "eth1"},
		{{.setup = &nic, .uplink_has_address = true}, "ERROR uplink-used", "lost in a bridge"},
		{{.setup = &plain, .left_setup = true}, "ERROR leftover", "--force"},
		{{.setup = &plain, .left_log = true}, "ERROR leftover", "clusterd.db"},
		{{.setup = &plain, .left_corosync = true}, "ERROR leftover", "corosync.conf"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		expect(&rows[i].facts, rows[i].kinds, rows[i].part);
}

/* hostA answers; what is wrong with that? */
static void test_join_precheck_reports_refusal_version_mtu_and_port_problems(void **state)
{
	const struct host_setup plain = setup("gbr0", "", "auto");
	const struct path_probe_result all = {true, true, {true, true}};
	Gantry__CtlHostChecked good = GANTRY__CTL_HOST_CHECKED__INIT;

	good.host = (char *)"hostA";
	good.release = (char *)GANTRY_VERSION;
	good.mtu = 1500;
	good.probed = good.heard = good.heard_full = good.ctl_open = good.agent_open = true;
	Gantry__CtlHostChecked refusing = good, old = good, deaf = good, narrow = good, jumbo = good, shut = good;
	refusing.refusal = (char *)"a host hostB is in the cluster already";
	old.release = (char *)"0.0.9";
	deaf.heard = deaf.heard_full = false;
	narrow.heard_full = false;
	jumbo.mtu = 9000;
	jumbo.heard_full = false;
	shut.agent_open = false;
#define PEER(...)                                                                                                      \
	{                                                                                                              \
		.ip = "10.0.0.1", .mtu = 1500, .here = all, __VA_ARGS__                                                \
	}
	const struct {
		struct host_peer reply;
		const char *kinds, *part;
	} rows[] = {
		{PEER(.report = &good), "", NULL},
		{PEER(.report = &refusing), "ERROR refused", "in the cluster already"},
		{PEER(.report = &old), "warning release-differs", "0.0.9"},
		{PEER(.report = &deaf), "ERROR port-closed", "host hostA: hostB cannot reach its ports UDP 5405"},
		{PEER(.report = &shut), "ERROR port-closed", "host hostB: hostA cannot reach its ports TCP 8002"},
		{PEER(.report = &shut), "ERROR port-closed",
		 "on hostB: nft insert rule inet filter input ip saddr 10.0.0.1"},
		{PEER(.report = &narrow), "ERROR mtu-path", "1500"},
		{PEER(.report = &jumbo), "warning mtu-differs", "9000"},
		{PEER(.report = &good, .clock_ahead_ms = 900), "", NULL},
		{PEER(.report = &good, .clock_ahead_ms = -2500), "warning clock-differs", "2.5 s behind"},
		{PEER(.report = &good, .clock_ahead_ms = 86400000), "ERROR clock-differs", "ahead"},
		{PEER(.error = "timed out"), "ERROR peer-silent", "ip saddr 10.0.0.2"},
		{PEER(.error = "no free port", .unable = true), "warning peer-unable", "journalctl"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct host_facts facts = {.setup = &plain, .peer = "10.0.0.1", .reply = &rows[i].reply};
		expect(&facts, rows[i].kinds, rows[i].part);
	}
	/* A worker needs no port of corosync. */
	struct host_setup worker = plain;
	worker.worker = true;
	expect(&(struct host_facts){.setup = &worker, .reply = &(struct host_peer)PEER(.report = &deaf)}, "", NULL);
}

/* Its files are no leftovers: the cluster waits for this very host. */
static void test_join_precheck_allows_resuming_interrupted_join(void **state)
{
	const struct host_setup plain = setup("gbr0", "", "auto");
	Gantry__CtlHostChecked reported = GANTRY__CTL_HOST_CHECKED__INIT;
	const struct host_peer reply = {.report = &reported};
	const struct host_facts facts = {.setup = &plain, .reply = &reply, .left_setup = true, .left_log = true};

	reported.release = (char *)GANTRY_VERSION;
	expect(&facts, "ERROR leftover; ERROR leftover", NULL);
	reported.waited_for = true;
	expect(&facts, "", NULL);
}

static void test_join_precheck_lists_all_findings_errors_first(void **state)
{
	const struct host_setup plain = setup("gbr0", "", "auto");
	const struct host_facts bad = {.setup = &plain,
				       .left_setup = true,
				       .left_corosync = true,
				       .address_missing = true,
				       .bridge_alone = true,
				       .kvm_missing = true,
				       .clock_alone = true};

	expect(&bad,
	       "ERROR leftover; ERROR leftover; ERROR address-missing; warning bridge-alone; warning kvm-missing; "
	       "warning clock-alone",
	       NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_join_precheck_reports_local_host_problems),
		cmocka_unit_test(test_join_precheck_reports_refusal_version_mtu_and_port_problems),
		cmocka_unit_test(test_join_precheck_allows_resuming_interrupted_join),
		cmocka_unit_test(test_join_precheck_lists_all_findings_errors_first),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
