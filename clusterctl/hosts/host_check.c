#include "clusterctl/hosts/host_check.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/paths.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING

static char *here(const struct host_facts *f)
{
	return str_printf("host %s", f->setup->name);
}

static void check_address(const struct host_facts *f, struct findings *out)
{
	const char *address = f->setup->address;

	if (f->peer_is_self)
		findings_add(out, ERROR, "peer-self", here(f),
			     str_dup("specify the IP address of a cluster host, as shown by 'ip addr' there"),
			     "on this host %s is the host itself", f->peer);
	else if (f->address_loopback)
		findings_add(out, ERROR, "address-loopback", here(f),
			     str_dup("use --address with an address that other hosts can reach"),
			     "other hosts cannot reach its address %s", address);
	else if (f->address_missing)
		findings_add(out, ERROR, "address-missing", here(f),
			     str_dup("use --address with an address from 'ip addr'"), "no interface has the address %s",
			     address);
}

static void check_uplink(const struct host_facts *f, struct findings *out)
{
	const char *uplink = f->setup->uplink;

	if (f->uplink_missing)
		findings_add(out, ERROR, "uplink-missing", here(f),
			     str_dup("use --uplink with an interface from 'ip link'"), "interface %s does not exist",
			     uplink);
	else if (f->uplink_has_address)
		findings_add(out, ERROR, "uplink-used", here(f),
			     str_printf("'clusterctl cluster make-bridge br0 %s' moves the card and its address to a "
					"bridge; then use --bridge br0",
					uplink),
			     "%s has the host's own address, which would be lost in a bridge", uplink);
}

static void check_bridge(const struct host_facts *f, struct findings *out)
{
	char *remedy;

	if (!f->bridge_alone)
		return;
	if (f->other_bridge[0] != '\0')
		remedy = str_printf("use --bridge %s, which has an uplink", f->other_bridge);
	else if (f->free_card[0] != '\0')
		remedy = str_printf("use --uplink %s, a card that the host does not use", f->free_card);
	else
		remedy = str_dup("'clusterctl cluster make-bridge br0 CARD' moves the host's network card to a bridge; "
				 "then use --bridge br0");
	findings_add(out, WARNING, "bridge-alone", here(f), remedy,
		     "the bridge %s has no uplink, so domains can only reach each other", f->setup->bridge);
}

static void check_kvm(const struct host_facts *f, struct findings *out)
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
	findings_add(out, strcmp(f->setup->accel, "kvm") == 0 ? ERROR : WARNING, "kvm-missing", here(f), remedy,
		     "/dev/kvm is missing, so guests would be many times slower");
}

static void check_leftovers(const struct host_facts *f, struct findings *out)
{
	/* An interrupted join can simply be repeated. */
	bool waited_for = f->answer && f->answer->said && f->answer->said->waited_for;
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
			findings_add(out, ERROR, "leftover", here(f),
				     str_dup("--force moves it aside; nothing is deleted"), "%s %s", rows[i].path,
				     rows[i].what);
}

static void check_clock(const struct host_facts *f, struct findings *out)
{
	if (f->clock_alone)
		findings_add(out, WARNING, "clock-alone", here(f),
			     str_dup("apt install chrony; 'timedatectl' shows when the clock is synchronized"),
			     "its clock is not synchronized");
}

/* ---- checks with the other host */

#define CLOCK_MS 1000
#define CLOCK_FATAL_MS (12 * 3600 * 1000) /* certificates are valid from a day before they were made */

static char *peer_name(const struct host_facts *f)
{
	return str_printf("host %s", f->answer->said ? f->answer->said->host : f->peer);
}

/* Opens all ports at once, because all are needed. */
static char *open_ports(const struct host_facts *f, const char *on, const char *from)
{
	if (f->setup->worker)
		return str_printf("on %s: nft insert rule inet filter input %s saddr %s tcp dport '{ %d, %d }' accept; "
				  "add the same rule to /etc/nftables.conf",
				  on, strchr(from, ':') ? "ip6" : "ip", from, PORT_CTL, PORT_MIGRATION);
	return str_printf("on %s: nft insert rule inet filter input %s saddr %s meta l4proto '{ tcp, udp }' th dport "
			  "'{ %d, %d, %d }' accept; add the same rule to /etc/nftables.conf",
			  on, strchr(from, ':') ? "ip6" : "ip", from, PORT_COROSYNC, PORT_CTL, PORT_MIGRATION);
}

static void check_ports(const struct host_facts *f, const char *on, const char *from, bool udp, bool ctl, bool agent,
			struct findings *out)
{
	const char *by = f->answer->said->host;

	udp = udp || f->setup->worker;
	if (udp && ctl && agent)
		return;
	findings_add(out, ERROR, "port-closed", str_printf("host %s", on), open_ports(f, on, from),
		     "%s cannot reach its ports%s%s%s", strcmp(on, by) == 0 ? f->setup->name : by,
		     udp ? "" : " UDP 5405 (corosync)", ctl ? "" : " TCP 8001 (clusterd)",
		     agent ? "" : " TCP 8002 (gantry-agent)");
}

/* Long datagrams are lost in one direction while short ones arrive. */
static void check_mtu(const struct host_facts *f, struct findings *out)
{
	const Gantry__CtlHostChecked *said = f->answer->said;
	const struct path_probe_result *got = &f->answer->here;

	if (said->mtu != f->answer->mtu)
		findings_add(out, WARNING, "mtu-differs", here(f),
			     str_dup("set the same MTU on all hosts with 'ip link set CARD mtu N' and in "
				     "/etc/network/interfaces"),
			     "its MTU towards %s is %u, but that of the other direction is %u", said->host,
			     f->answer->mtu, said->mtu);
	else if ((said->heard && !said->heard_full) || (got->heard && !got->heard_full))
		findings_add(out, ERROR, "mtu-path", here(f),
			     str_dup("lower the MTU of all hosts to what the network between them supports (1400 "
				     "usually works) with 'ip link set CARD mtu N', or raise it in the network"),
			     "packets of %u bytes to or from %s are lost, shorter ones arrive", said->mtu, said->host);
}

static void check_clocks(const struct host_facts *f, struct findings *out)
{
	int64_t ahead = f->answer->clock_ahead_ms, off = ahead < 0 ? -ahead : ahead;

	if (off > CLOCK_MS)
		findings_add(
			out, off > CLOCK_FATAL_MS ? ERROR : WARNING, "clock-differs", here(f),
			str_dup("apt install chrony on both hosts; 'chronyc makestep' corrects the clock immediately"),
			"its clock is %.1f s %s that of %s", (double)off / 1000, ahead < 0 ? "behind" : "ahead of",
			f->answer->said->host);
}

static void check_peer(const struct host_facts *f, struct findings *out)
{
	const Gantry__CtlHostChecked *said = f->answer->said;
	const struct path_probe_result *got = &f->answer->here;

	if (!said && f->answer->unable) {
		findings_add(out, WARNING, "peer-unable", peer_name(f),
			     str_dup("see 'journalctl -u clusterd' there, or name another host of the cluster"),
			     "it cannot check this host: %s", f->answer->error);
		return;
	}
	if (!said) {
		findings_add(out, ERROR, "peer-silent", peer_name(f), open_ports(f, f->peer, f->setup->address),
			     "%s; if clusterd is running there, a firewall may block the connection", f->answer->error);
		return;
	}
	if (said->refusal[0] != '\0')
		findings_add(out, ERROR, "refused", peer_name(f), str_dup(""), "%s", said->refusal);
	if (strcmp(said->release, GANTRY_VERSION) != 0)
		findings_add(out, WARNING, "release-differs", here(f), str_dup("install the same release on all hosts"),
			     "it has gantry " GANTRY_VERSION ", but %s has %s", said->host, said->release);
	check_clocks(f, out);
	if (!said->probed)
		return;
	check_ports(f, f->setup->name, f->answer->ip, got->heard, said->ctl_open, said->agent_open, out);
	check_ports(f, said->host, f->setup->address, said->heard, got->tcp_open[0], got->tcp_open[1], out);
	check_mtu(f, out);
}

static void errors_first(struct findings *found)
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

void host_check(const struct host_facts *f, struct findings *out)
{
	check_leftovers(f, out);
	check_address(f, out);
	if (f->answer)
		check_peer(f, out);
	if (f->setup->uplink[0] != '\0')
		check_uplink(f, out);
	else
		check_bridge(f, out);
	check_kvm(f, out);
	check_clock(f, out);
	errors_first(out);
}
