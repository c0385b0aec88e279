#include "lib/base/buf.h"
#include "lib/cluster/condition.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/repository_kind.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING

#define RENEWAL_REMEDY                                                                                                 \
	"check its clock, and that it reaches a member with quorum; it then renews the certificate itself"
#define FENCE_REMEDY "repair the device, or correct it with 'clusterctl fence set'; then run 'clusterctl fence test'"
#define CONFINEMENT_REMEDY "see 'Confinement' in the manual; 'weak_confinement: accept' in host.yaml accepts the risk"
#define CA_REMEDY "run 'clusterctl cert rotate-ca', and give the new /etc/gantry/pki/ca.crt to all clients"
#define CONSOLE_REMEDY "run 'clusterctl cert set' there with a new one, or repair its ACME client"

static const struct condition_kind kinds[] = {
	[CONDITION(NONE)] = {"unknown-condition", "object", WARNING, "upgrade this program"},
	[CONDITION(
		REPOSITORY_UNREACHABLE)] = {"repository-unreachable", "repository", ERROR,
					    "check its server, and that all hosts reach it; the cluster keeps trying"},
	[CONDITION(REPOSITORY_NEARLY_FULL)] = {"repository-nearly-full", "repository", WARNING,
					       "enlarge it, or delete backups and run 'clusterctl repo gc'"},
	[CONDITION(REPOSITORY_DAMAGED)] = {"repository-damaged", "repository", ERROR,
					   "back these domains up again, run 'clusterctl backup verify', and delete "
					   "the backups that are still damaged"},
	[CONDITION(REPOSITORY_PRUNE_FAILING)] = {"repository-prune-failing", "repository", WARNING,
						 "check that the hosts may delete in it; the cluster keeps trying"},
	[CONDITION(REPOSITORY_GC_FAILING)] = {"repository-gc-failing", "repository", WARNING,
					      "remove the cause, and run 'clusterctl repo gc'"},
	[CONDITION(REPOSITORY_VERIFY_FAILING)] = {"repository-verify-failing", "repository", WARNING,
						  "remove the cause, and run 'clusterctl backup verify'"},
	[CONDITION(REPOSITORY_SYNC_STALE)] = {"repository-sync-old", "repository", WARNING,
					      "remove the cause, and run 'clusterctl repo sync'"},
	[CONDITION(DOMAIN_CPU_UNMATCHED)] =
		{"domain-cpu-unmatched", "domain", WARNING,
		 "stop and start it, so that it gets the baseline ('clusterctl cpu-baseline'); "
		 "with gantry_cpu, name one that other hosts have, or set nomigrate"},
	[CONDITION(HOST_CPU_BELOW_BASELINE)] = {"host-cpu-below-baseline", "host", ERROR,
						"check its microcode, firmware settings and QEMU, or pin a lower "
						"baseline ('clusterctl cpu-baseline')"},
	[CONDITION(
		HOST_CPU_BELOW_V2)] = {"host-cpu-below-v2", "host", WARNING,
				       "if it is a virtual machine, give it a better CPU model; otherwise remove it, "
				       "or set gantry_cpu for the domains that need more"},
	[CONDITION(REPLICA_STALE)] =
		{"replica-old", "volume", WARNING,
		 "make sure that both hosts are online and have free space; the replica then catches up by itself"},
	[CONDITION(REPLICA_MISSING)] = {"replica-missing", "volume", ERROR,
					"it is rebuilt once its domain does not run on that host: if it does not leave "
					"by itself, migrate or stop it. If the other replica is old, put the disk back "
					"or see 'clusterctl vol promote'"},
	[CONDITION(REPLICA_FAILING)] = {"replica-failing", "volume", ERROR,
					"free space on the disk or replace it, and let the domain migrate to the other "
					"host; the replica is then rebuilt"},
	[CONDITION(REPLICA_DAMAGED)] = {"replica-damaged", "volume", ERROR,
					"check both disks; then run 'clusterctl vol verify --repair' to keep the "
					"primary replica, or 'clusterctl vol promote' to keep the secondary"},
	[CONDITION(
		ASYNC_REPLICA_MISSING)] = {"async-replica-missing", "domain", ERROR,
					   "put its volumes back, or let the domain run: the replica is then rebuilt"},
	[CONDITION(ASYNC_REPLICA_STALE)] = {"async-replica-old", "domain", WARNING,
					    "make sure that the domain runs, that the replica's host is online and has "
					    "free space, and that the clocks are right"},
	[CONDITION(HOST_MIGRATION_PORT_UNAVAILABLE)] =
		{"migration-port-unavailable", "host", WARNING,
		 "give the host that address, or stop the program that uses the port; its agent keeps trying"},
	[CONDITION(HOST_KVM_UNAVAILABLE)] =
		{"kvm-unavailable", "host", WARNING,
		 "enable virtualization in its firmware (in a virtual machine: nested virtualization), and load "
		 "kvm_intel or kvm_amd; 'accel: kvm' in its host.yaml accepts a slow KVM, and 'accel: tcg' the "
		 "emulator"},
	[CONDITION(HOST_CONFINEMENT_WEAK)] = {"host-confinement-weak", "host", WARNING, CONFINEMENT_REMEDY},
	[CONDITION(DOMAIN_CONFINEMENT_WEAK)] = {"confinement-weak", "domain", WARNING, CONFINEMENT_REMEDY,
						.of_qemu = true},
	[CONDITION(HOST_QEMU_UNUSABLE)] =
		{"qemu-unusable", "host", ERROR,
		 "reinstall qemu-system-x86, or check qemu_binary and accel in its host.yaml; its agent keeps trying"},
	[CONDITION(HOST_LINK_DOWN)] = {"link-down", "host", WARNING,
				       "check its NIC, cable and switch on that network, and that firewalls let UDP "
				       "port 5405 plus the link's number pass; see 'clusterctl host link list'"},
	[CONDITION(HOST_ADDRESS_MISSING)] = {"address-missing", "host", ERROR,
					     "give it that address, or tell the cluster the one that it has "
					     "('clusterctl host link set')"},
	[CONDITION(HOST_ADDRESS_MISMATCH)] =
		{"address-mismatch", "host", ERROR,
		 "tell the cluster with 'clusterctl host link set' or 'clusterctl host link add', or "
		 "undo the change in the file"},
	[CONDITION(HOST_COROSYNC_CONFIG_FAILING)] = {"corosync-config-failing", "host", ERROR,
						     "check /etc/corosync/corosync.conf there with 'corosync -t', and "
						     "see the journal of corosync; the host keeps trying"},
	[CONDITION(HOST_KEY_ROTATION_STALLED)] =
		{"key-rotation-stalled", "host", WARNING,
		 "remove the cause, and the rotation continues; until then corosync keeps its former key"},
	[CONDITION(HOST_DLM_LINK_MISMATCH)] =
		{"dlm-link-mismatch", "host", WARNING,
		 "dlm reads the links only when it starts: keep the host's former addresses, drain it, and reboot it; "
		 "a change from TCP needs more: see 'SAN pools with dlm' in the manual"},
	[CONDITION(
		HOST_SYSTEM_DISK_FULL)] = {"system-disk-nearly-full", "host", ERROR,
					   "free some space there: on a full disk the host drops out of the cluster"},
	[CONDITION(HOST_MEMORY_PRESSURE)] =
		{"memory-pressure", "host", ERROR,
		 "stop the programs that use its memory, or raise memory_reserve_mib in its host.yaml"},
	[CONDITION(HOST_CLOCK_DIFFERS)] =
		{"clock-differs", "host", WARNING,
		 "apt install chrony on all hosts; 'chronyc makestep' corrects the clock immediately"},
	[CONDITION(HOST_POOL_LOST)] = {"pool-lost", "host", ERROR, "repair the connection; see 'clusterctl pool list'"},
	[CONDITION(HOST_WATCHDOG_UNAVAILABLE)] =
		{"watchdog-unavailable", "host", ERROR,
		 "load its driver, or correct 'watchdog' in its host.yaml; its agent keeps trying"},
	[CONDITION(HOST_FENCE_KEY_MISSING)] =
		{"fence-key-missing", "host", WARNING,
		 "wait: the host registers its key again once it runs no domain that belongs to another host"},
	[CONDITION(HOST_FENCE_DEVICE_FAILING)] = {"fence-device-failing", "host", WARNING, FENCE_REMEDY},
	[CONDITION(HOST_FENCE_UNAVAILABLE)] = {"fence-unavailable", "host", ERROR, FENCE_REMEDY},
	[CONDITION(HOST_FENCE_INEFFECTIVE)] =
		{"fence-ineffective", "host", ERROR,
		 "correct the device's address or plug with 'clusterctl fence set', or add the outlet of a second "
		 "power supply; then repeat 'clusterctl cluster selftest --fence'"},
	[CONDITION(HOST_DOMAIN_UNMANAGED)] = {"domain-unmanaged", "host", ERROR,
					      "install the release that has started it; or shut its guest down and end "
					      "that process, and the domain starts again"},
	[CONDITION(HOST_AUDIT_LOG_FAILING)] =
		{"audit-log-failing", "host", ERROR,
		 "free space in /var/lib/gantry, and check its syslog service; 'clusterctl audit' names the gaps"},
	[CONDITION(HOST_USAGE_HISTORY_FAILING)] = {"usage-history-failing", "host", WARNING,
						   "remove the cause; clusterd keeps trying"},
	[CONDITION(HOST_GOALS_REFUSED)] =
		{"goals-refused", "host", WARNING,
		 "see 'journalctl -u gantry-agent' there, and restart gantry-agent: its domains keep running"},
	[CONDITION(HOST_ROLE_CHANGE_FAILING)] =
		{"role-change-failing", "host", WARNING,
		 "remove the cause, and the host tries again; see the journals of clusterd and corosync"},
	[CONDITION(HOST_QUORUM_DEVICE_VOTE_MISSING)] = {"quorum-device", "host", WARNING,
							"run 'systemctl enable --now corosync-qdevice' and "
							"'corosync-qdevice-tool -sv' there, and check corosync-qnetd"},
	[CONDITION(
		HOST_UPLINK_DOWN)] = {"uplink-down", "host", ERROR,
				      "check the cable, the switch and 'ip link' there; if the bridge needs an uplink "
				      "no longer, restart gantry-agent"},
	[CONDITION(HOST_NETWORK_MISSING)] = {"network-lost", "host", WARNING,
					     "create the bridge there, and its guests are connected again; see also "
					     "'clusterctl net check'"},
	[CONDITION(
		HOST_TAP_DETACHED)] = {"tap-detached", "host", ERROR,
				       "remove the cause, or migrate the domain: it gets new taps on the other host"},
	[CONDITION(
		HOST_FIREWALL_FAILING)] = {"firewall-failing", "host", ERROR,
					   "remove the cause; until then migrate or shut down its protected domains"},
	[CONDITION(HOST_NETWORK_CUT_OFF)] = {"network-cut-off", "host", ERROR,
					     "check the VLANs of its switch port; see also 'clusterctl net check'"},
	[CONDITION(HOST_PROBATION)] = {"probation", "host", WARNING,
				       "look for the cause in its journal and its BMC's log; the probation ends by "
				       "itself, or with 'clusterctl host uncordon'"},
	[CONDITION(HOST_ISOLATION_INCOMPLETE)] =
		{"isolation-incomplete", "host", WARNING,
		 "remove the cause, or keep these guests from the hosts and their servers at your switches"},
	[CONDITION(HOST_GATEWAY_FAILING)] = {"gateway-failing", "host", ERROR,
					     "check dnsmasq-base and nftables there, or cordon the host: another one "
					     "becomes the gateway"},
	[CONDITION(HOST_CERTIFICATE_EXPIRING)] = {"certificate-expiring", "host", WARNING, RENEWAL_REMEDY},
	[CONDITION(HOST_CERTIFICATE_EXPIRED)] = {"certificate-expired", "host", ERROR, RENEWAL_REMEDY},
	[CONDITION(HOST_CERTIFICATE_RENEWAL_FAILING)] = {"certificate-renewal-failing", "host", WARNING,
							 "remove the cause, and the host tries again; if no member has "
							 "the CA's key, run 'clusterctl cert rotate-ca'"},
	[CONDITION(HOST_CA_EXPIRING)] = {"ca-expiring", "host", WARNING, CA_REMEDY},
	[CONDITION(HOST_CA_EXPIRED)] = {"ca-expired", "host", ERROR, CA_REMEDY},
	[CONDITION(HOST_CONSOLE_CERTIFICATE_EXPIRING)] = {"console-certificate-expiring", "host", WARNING,
							  CONSOLE_REMEDY},
	[CONDITION(HOST_CONSOLE_CERTIFICATE_EXPIRED)] = {"console-certificate-expired", "host", ERROR, CONSOLE_REMEDY},
	[CONDITION(HOST_API_PORT_UNAVAILABLE)] =
		{"api-port-unavailable", "host", ERROR,
		 "give the host that address, or stop the program that uses the port; its clusterd keeps trying"},
	[CONDITION(HOST_BRIDGE_ALONE)] = {"bridge-alone", "host", WARNING,
					  "set 'uplink' to a free NIC in /etc/gantry/host.yaml, or 'bridge' to a "
					  "bridge that has a network; then 'systemctl restart gantry-agent'"},
	[CONDITION(HOST_DEVICE_SETUP_FAILING)] = {"device-setup-failing", "host", WARNING,
						  "see the kernel's log there; its agent keeps trying"},
	[CONDITION(HOST_IMAGE_REMOVAL_FAILING)] = {"image-removal-failing", "host", WARNING,
						   "check that the host may delete the file; its agent keeps trying"},
	[CONDITION(HOST_HEALTH_CHECK_FAILING)] = {"health-check-failing", "host", WARNING,
						  "run 'clusterctl cluster verify' there, and remove the cause"},
	[CONDITION(ROLL_PAUSED)] = {"roll-paused", "cluster", WARNING,
				    "remove the cause, and run 'clusterctl cluster roll resume'; or end it with "
				    "'clusterctl cluster roll abort'"},
	[CONDITION(BACKUP_STALE)] = {"backup-old", "domain", WARNING,
				     "see 'clusterctl backup list', and run 'clusterctl backup create'"},
	[CONDITION(QEMU_OUTDATED)] = {"qemu-outdated", "domain", WARNING,
				      "run 'clusterctl live-update DOMAIN', or 'clusterctl cluster roll --live-update' "
				      "for all; an emulated domain "
				      "gets KVM when it is stopped and started",
				      .of_qemu = true},
	[CONDITION(QEMU_UNRESPONSIVE)] = {"qemu-unresponsive", "domain", ERROR,
					  "check its storage, and whether the process was stopped; if it stays so, "
					  "destroy the domain and start it",
					  .of_qemu = true},
	[CONDITION(QEMU_SETUP_FAILED)] = {"qemu-setup-failed", "domain", WARNING,
					  "migrate the domain, or stop and start it", .of_qemu = true},
	[CONDITION(DOMAIN_CONSOLE_UNREACHABLE)] = {"console-unreachable", "domain", WARNING,
						   "restart gantry-agent on its host, or migrate the domain",
						   .of_qemu = true},
	[CONDITION(DOMAIN_SHARE_LOST)] = {"share-lost", "domain", ERROR, "shut the domain down, and start it again",
					  .of_qemu = true},
	[CONDITION(
		DOMAIN_LIMITS_FAILING)] = {"limits-failing", "domain", WARNING,
					   "check systemd and the control groups on its host; the agent keeps trying",
					   .of_qemu = true},
	[CONDITION(DOMAIN_BALLOON_IGNORED)] = {"balloon-ignored", "domain", WARNING,
					       "install a balloon driver in its guest, give it more with 'clusterctl "
					       "mem-set', or lower its maxmem with 'clusterctl mem-max'",
					       .of_qemu = true},
	[CONDITION(DOMAIN_PINNING_FAILING)] = {"pinning-failing", "domain", WARNING,
					       "choose CPUs that its host has ('clusterctl vcpu-pin'), or migrate it",
					       .of_qemu = true},
	[CONDITION(DOMAIN_DISK_GROWTH_FAILING)] =
		{"disk-growth-failing", "domain", ERROR,
		 "free space in the pool, or repair it: the guest is paused when the volume is full", .of_qemu = true},
};

const struct condition_kind *condition_kind_of(Gantry__ConditionType type)
{
	return &kinds[(size_t)type < ARRAY_SIZE(kinds) && kinds[type].name ? type : CONDITION(NONE)];
}

static bool has_valid_message(const Gantry__Condition *c)
{
	for (const char *at = c->message; *at; at++)
		if (*at < ' ' || *at > '~' || at - c->message == CONDITION_MESSAGE_CHARS)
			return false;
	return true;
}

bool condition_is_valid_host_report(const Gantry__Condition *c)
{
	return has_valid_message(c) && strcmp(condition_kind_of(c->type)->object, "host") == 0;
}

bool condition_is_valid_domain_report(const Gantry__Condition *c)
{
	return has_valid_message(c) && condition_kind_of(c->type)->of_qemu;
}

char *condition_clean_message(const char *message, char ret[CONDITION_MESSAGE_CHARS + 1])
{
	snprintf(ret, CONDITION_MESSAGE_CHARS + 1, "%s", message ?: "");
	for (char *at = ret; *at; at++)
		*at = *at < ' ' || *at > '~' ? '?' : *at;
	return ret;
}

bool condition_is_recorded(Gantry__Condition *const *list, size_t n, const Gantry__Condition *observed)
{
	const Gantry__Condition *known = condition_find(list, n, observed->type);

	return strcmp(known ? known->message : "", observed->message) == 0;
}

/* The roll has all that this condition needs, so the model keeps no copy. */
static void visit_paused_roll(const Gantry__ClusterModel *m,
			      void (*visit)(void *data, const char *name, const Gantry__Condition *c), void *data)
{
	Gantry__Condition c = GANTRY__CONDITION__INIT;
	_cleanup_free_ char *message =
		str_printf("rolling maintenance is paused at %s: %s", m->roll->hosts[m->roll->at], m->roll->why_paused);

	c.type = CONDITION(ROLL_PAUSED);
	c.message = message;
	visit(data, m->cluster_name, &c);
}

void condition_for_each(const Gantry__ClusterModel *m,
			void (*visit)(void *data, const char *name, const Gantry__Condition *c), void *data)
{
	if (m->roll && m->roll->paused && m->roll->at < m->roll->n_hosts)
		visit_paused_roll(m, visit, data);
	for (size_t i = 0; i < m->n_hosts; i++)
		for (size_t k = 0; k < m->hosts[i]->n_conditions; k++)
			visit(data, m->hosts[i]->name, m->hosts[i]->conditions[k]);
	for (size_t i = 0; i < m->n_repositories; i++) {
		const Gantry__RepositoryStatus *status = repository_get_status(m->repositories[i]);

		for (size_t k = 0; k < status->n_conditions; k++)
			visit(data, m->repositories[i]->name, status->conditions[k]);
	}
	for (size_t i = 0; i < m->n_volumes; i++) {
		const Gantry__Volume *v = m->volumes[i];
		_cleanup_free_ char *name = v->n_conditions ? str_printf("%s/%s", v->pool, v->name) : NULL;

		for (size_t k = 0; k < v->n_conditions; k++)
			visit(data, name, v->conditions[k]);
	}
	for (size_t i = 0; i < m->n_domains; i++)
		for (size_t k = 0; k < m->domains[i]->n_conditions; k++)
			visit(data, m->domains[i]->spec->name, m->domains[i]->conditions[k]);
}

const Gantry__Condition *condition_find(Gantry__Condition *const *list, size_t n, Gantry__ConditionType type)
{
	for (size_t i = 0; i < n; i++)
		if (list[i]->type == type)
			return list[i];
	return NULL;
}
