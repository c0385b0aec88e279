#include "clusterctl/hosts/host_check.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/paths.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING

static char *host_finding_subject(const struct host_facts *f)
{
	return str_printf("host %s", f->setup->name);
}

static void check_host_address(const struct host_facts *f, struct findings *out)
{
	const char *address = f->setup->address;

	if (f->peer_is_self)
		findings_add_health_issue(
			out, ERROR, "peer-self", host_finding_subject(f),
			str_dup("specify the IP address of a cluster host, as shown by 'ip addr' there"),
			"on this host %s is the host itself", f->peer);
	else if (f->address_loopback)
		findings_add_health_issue(out, ERROR, "address-loopback", host_finding_subject(f),
					  str_dup("use --address with an address that other hosts can reach"),
					  "other hosts cannot reach its address %s", address);
	else if (f->address_missing)
		findings_add_health_issue(out, ERROR, "address-missing", host_finding_subject(f),
					  str_dup("use --address with an address from 'ip addr'"),
					  "no interface has the address %s", address);
	if (f->link_missing)
		findings_add_health_issue(out, ERROR, "address-missing", host_finding_subject(f),
					  str_dup("use --link with an address from 'ip addr'"),
					  "no interface that other hosts can reach has the address %s",
					  f->link_missing);
}

static void check_host_uplink(const struct host_facts *f, struct findings *out)
{
	const char *uplink = f->setup->uplink;

	if (f->uplink_missing)
		findings_add_health_issue(out, ERROR, "uplink-missing", host_finding_subject(f),
					  str_dup("use --uplink with an interface from 'ip link'"),
					  "interface %s does not exist", uplink);
	else if (f->uplink_has_address)
		findings_add_health_issue(
			out, ERROR, "uplink-used", host_finding_subject(f),
			str_printf("'clusterctl cluster make-bridge br0 %s' moves the NIC and its address to a "
				   "bridge; then use --bridge br0",
				   uplink),
			"%s has the host's own address, which would be lost in a bridge", uplink);
}

static void check_host_bridge(const struct host_facts *f, struct findings *out)
{
	char *remedy;

	if (!f->bridge_alone)
		return;
	if (f->other_bridge[0] != '\0')
		remedy = str_printf("use --bridge %s, which has an uplink", f->other_bridge);
	else if (f->free_nic[0] != '\0')
		remedy = str_printf("use --uplink %s, a NIC that the host does not use", f->free_nic);
	else
		remedy = str_dup("'clusterctl cluster make-bridge br0 NIC' moves the host's NIC to a bridge; "
				 "then use --bridge br0. With a spare NIC, use --uplink NIC");
	findings_add_health_issue(out, WARNING, "bridge-alone", host_finding_subject(f), remedy,
				  "the bridge %s has no uplink, so domains can only reach each other",
				  f->setup->bridge);
}

static void check_host_kvm(const struct host_facts *f, struct findings *out)
{
	char *remedy;

	if (!f->kvm_missing || strcmp(f->setup->accel, "tcg") == 0)
		return;
	if (f->kvm_module)
		remedy = str_printf("run 'modprobe %s'; if that fails, enable virtualization in the firmware setup",
				    f->kvm_module);
	else
		remedy = str_dup("enable virtualization (VT-x, SVM) in the firmware setup; if this host is a virtual "
				 "machine, enable nested virtualization on its host");
	findings_add_health_issue(out, strcmp(f->setup->accel, "kvm") == 0 ? ERROR : WARNING, "kvm-missing",
				  host_finding_subject(f), remedy,
				  "/dev/kvm is missing, so guests would be many times slower");
}

static void check_old_cluster_leftovers(const struct host_facts *f, struct findings *out)
{
	/* An interrupted join can simply be repeated. */
	bool waited_for = f->reply && f->reply->report && f->reply->report->waited_for;
	const struct {
		bool there;
		const char *path, *what;
	} rows[] = {
		{f->left_setup && !waited_for, PATH_HOST_CONFIG, "belongs to this host's previous cluster"},
		{f->left_log && !waited_for, PATH_CLUSTER_DB, "is the log of this host's previous cluster"},
		{f->left_corosync, PATH_COROSYNC_CONF, "belongs to another cluster, not managed by Gantry"},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		if (rows[i].there)
			findings_add_health_issue(out, ERROR, "leftover", host_finding_subject(f),
						  str_dup("--force moves it aside; nothing is deleted"), "%s %s",
						  rows[i].path, rows[i].what);
}

static void check_host_clock_synchronized(const struct host_facts *f, struct findings *out)
{
	if (f->clock_alone)
		findings_add_health_issue(
			out, WARNING, "clock-alone", host_finding_subject(f),
			str_dup("apt install chrony; 'timedatectl' shows when the clock is synchronized"),
			"its clock is not synchronized");
}

/* ---- checks with the other host */

#define CLOCK_SKEW_WARN_MS 1000
#define CLOCK_SKEW_FATAL_MS (12 * 3600 * 1000) /* certificates are valid from a day before they were made */

static char *join_target_host_name(const struct host_facts *f)
{
	return str_printf("host %s", f->reply->report ? f->reply->report->host : f->peer);
}

/* Opens all ports at once, because all are needed. */
static char *firewall_open_ports_hint(const struct host_facts *f, const char *on, const char *from)
{
	if (f->setup->worker)
		return str_printf("on %s: nft insert rule inet filter input %s saddr %s tcp dport '{ %d, %d }' accept; "
				  "add the same rule to /etc/nftables.conf",
				  on, strchr(from, ':') ? "ip6" : "ip", from, PORT_CTL, PORT_MIGRATION);
	return str_printf("on %s: nft insert rule inet filter input %s saddr %s meta l4proto '{ tcp, udp }' th dport "
			  "'{ %d, %d, %d }' accept; add the same rule to /etc/nftables.conf",
			  on, strchr(from, ':') ? "ip6" : "ip", from, PORT_COROSYNC, PORT_CTL, PORT_MIGRATION);
}

static void check_peer_ports_reachable(const struct host_facts *f, const char *on, const char *from, bool udp, bool ctl,
				       bool agent, struct findings *out)
{
	const char *by = f->reply->report->host;

	udp = udp || f->setup->worker;
	if (udp && ctl && agent)
		return;
	findings_add_health_issue(out, ERROR, "port-closed", str_printf("host %s", on),
				  firewall_open_ports_hint(f, on, from), "%s cannot reach its ports%s%s%s",
				  strcmp(on, by) == 0 ? f->setup->name : by, udp ? "" : " UDP 5405 (corosync)",
				  ctl ? "" : " TCP 8001 (clusterd)", agent ? "" : " TCP 8002 (gantry-agent)");
}

/* Long datagrams are lost in one direction while short ones arrive. */
static void check_peer_path_mtu(const struct host_facts *f, struct findings *out)
{
	const Gantry__CtlHostChecked *report = f->reply->report;
	const struct path_probe_result *got = &f->reply->here;

	if (report->mtu != f->reply->mtu)
		findings_add_health_issue(out, WARNING, "mtu-differs", host_finding_subject(f),
					  str_dup("set the same MTU on all hosts with 'ip link set NIC mtu N' and in "
						  "/etc/network/interfaces"),
					  "its MTU towards %s is %u, but that of the other direction is %u",
					  report->host, f->reply->mtu, report->mtu);
	else if ((report->heard && !report->heard_full) || (got->heard && !got->heard_full))
		findings_add_health_issue(
			out, ERROR, "mtu-path", host_finding_subject(f),
			str_dup("lower the MTU of all hosts to what the network between them supports (1400 "
				"usually works) with 'ip link set NIC mtu N', or raise it in the network"),
			"packets of %u bytes to or from %s are lost, shorter ones arrive", report->mtu, report->host);
}

static void check_peer_clock_skew(const struct host_facts *f, struct findings *out)
{
	int64_t ahead = f->reply->clock_ahead_ms, off = ahead < 0 ? -ahead : ahead;

	if (off > CLOCK_SKEW_WARN_MS)
		findings_add_health_issue(
			out, off > CLOCK_SKEW_FATAL_MS ? ERROR : WARNING, "clock-differs", host_finding_subject(f),
			str_dup("apt install chrony on both hosts; 'chronyc makestep' corrects the clock immediately"),
			"its clock is %.1f s %s that of %s", (double)off / 1000, ahead < 0 ? "behind" : "ahead of",
			f->reply->report->host);
}

static void check_join_target_host(const struct host_facts *f, struct findings *out)
{
	const Gantry__CtlHostChecked *report = f->reply->report;
	const struct path_probe_result *got = &f->reply->here;

	if (!report && f->reply->unable) {
		findings_add_health_issue(
			out, WARNING, "peer-unable", join_target_host_name(f),
			str_dup("see 'journalctl -u clusterd' there, or name another host of the cluster"),
			"it cannot check this host: %s", f->reply->error);
		return;
	}
	if (!report) {
		findings_add_health_issue(out, ERROR, "peer-silent", join_target_host_name(f),
					  firewall_open_ports_hint(f, f->peer, f->setup->address),
					  "%s; if clusterd is running there, a firewall may block the connection",
					  f->reply->error);
		return;
	}
	if (report->refusal[0] != '\0')
		findings_add_health_issue(out, ERROR, "refused", join_target_host_name(f), str_dup(""), "%s",
					  report->refusal);
	if (strcmp(report->release, GANTRY_VERSION) != 0)
		findings_add_health_issue(out, WARNING, "release-differs", host_finding_subject(f),
					  str_dup("install the same release on all hosts"),
					  "it has gantry " GANTRY_VERSION ", but %s has %s", report->host,
					  report->release);
	check_peer_clock_skew(f, out);
	if (!report->probed)
		return;
	check_peer_ports_reachable(f, f->setup->name, f->reply->ip, got->heard, report->ctl_open, report->agent_open,
				   out);
	check_peer_ports_reachable(f, report->host, f->setup->address, report->heard, got->tcp_open[0],
				   got->tcp_open[1], out);
	check_peer_path_mtu(f, out);
}

static void sort_findings_errors_first(struct findings *found)
{
	size_t errors = 0;

	for (size_t i = 0; i < found->n; i++) {
		struct finding one = found->list[i];
		if (one.severity != ERROR)
			continue;
		memmove(&found->list[errors + 1], &found->list[errors], (i - errors) * sizeof(one));
		found->list[errors++] = one;
	}
}

void host_check_prerequisites(const struct host_facts *f, struct findings *out)
{
	check_old_cluster_leftovers(f, out);
	check_host_address(f, out);
	if (f->reply)
		check_join_target_host(f, out);
	if (f->setup->uplink[0] != '\0')
		check_host_uplink(f, out);
	else
		check_host_bridge(f, out);
	check_host_kvm(f, out);
	check_host_clock_synchronized(f, out);
	sort_findings_errors_first(out);
}
