#include "clusterctl/xl_commands.h"

#include <string.h>

#include "lib/base/cleanup.h"

#define POLICY "Xen security policies are not available; QEMU processes are confined on every host"
#define NOT_AVAILABLE "not available"

static const struct {
	const char *name, *here;
} same[] = {
	{"info", "host show"},	   {"sched-credit", "sched"}, {"sched-credit2", "sched"}, {"vncviewer", "vnc"},
	{"config-update", "edit"}, {"undefine", "delete"},    {"new", "create"},	  {"dominfo", "show"},
	{"vm-list", "list"},	   {"suspend", "save"},	      {"resume", "restore"},	  {"button-press", "trigger"},
};

static const struct {
	const char *name, *hint; /* "x-*" matches all names that begin with "x-" */
} commands[] = {
	{"dmesg", "there is no hypervisor log: use 'clusterctl events', or 'journalctl -k' on the host"},
	{"log", "use 'clusterctl events', or 'journalctl -u gantry-agent' on the host"},
	{"debug-keys", "there is no hypervisor console; 'clusterctl sysrq' sends keys to a guest"},
	{"remus", "continuous replication is not available; after a host failure domains restart on another host "
		  "('clusterctl ha set')"},
	{"migrate-receive", "not needed: the agents receive migrations automatically"},
	{"sched-rtds", "use 'clusterctl sched' with a weight and a cap"},
	{"sched-sedf", "use 'clusterctl sched' with a weight and a cap"},
	{"cpupool-*", "CPU pools are not available: use 'clusterctl vcpu-pin'"},
	{"psr-*", "cache allocation is not available"},
	{"set-parameters", "there are no hypervisor parameters; the settings of a host are in its host.yaml"},
	{"qemu-monitor-command",
	 "the QEMU monitor is reserved for the agent; 'clusterctl showcmd' prints QEMU's command line"},
	{"claims", "memory is reserved when a domain is placed: see 'clusterctl host list'"},
	{"channel-list", "domains have only the channel of the guest agent"},
	{"devd", "the service gantry-agent does this"},
	{"pci-assignable-*",
	 "not needed: a device is taken from the host when a domain gets it; 'clusterctl device list HOST' shows them"},
	{"usbctrl-*", "not needed: each device of 'clusterctl usbdev-attach' brings its own controller"},
	{"vtpm-*", NOT_AVAILABLE},
	{"vdispl-*", NOT_AVAILABLE},
	{"vkb-*", NOT_AVAILABLE},
	{"vsnd-*", NOT_AVAILABLE},
	{"getenforce", POLICY},
	{"setenforce", POLICY},
	{"loadpolicy", POLICY},
};

static const struct {
	const char *command, *option, *hint;
} options[] = {
	{"create", "-d", "use -N, which prints the resulting configuration"},
	{"create", "-F", "omit it: the command ends when the domain is running"},
	{"create", "-A", "see 'clusterctl vnc'"},
	{"create", "-V", "see 'clusterctl vnc'"},
	{"create", "--vncviewer", "see 'clusterctl vnc'"},
	{"list", "-c", "CPU pools are not available"},
	{"list", "-Z", "Xen security labels are not available"},
	{"sched", "-s", "only domains have scheduler parameters: a weight and a cap"},
	{"sched", "-p", "CPU pools are not available"},
	{"list", "-n", "'clusterctl vcpu-list' shows the affinity of the vCPUs"},
	{"reboot", "-a", "specify the domains"},
	{"restore", "-e", "omit it: the command ends when the domain is running again"},
	{"restore", "-d", "use --verify, which shows the contents of the image"},
	{"restore", "-V", "see 'clusterctl vnc'"},
	{"host show", "-n", "'clusterctl host show' shows the CPUs, 'lscpu' on the host its NUMA nodes"},
	{"uptime", "-s", "use 'clusterctl uptime -o json'"},
	{"mem-set", "-f", "omit it"},
};

const char *xl_command_equivalent(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(same); i++)
		if (strcmp(same[i].name, name) == 0)
			return same[i].here;
	return NULL;
}

const char *xl_command_hint(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
		size_t len = strcspn(commands[i].name, "*");
		if (strncmp(commands[i].name, name, len) == 0 && (commands[i].name[len] == '*' || name[len] == '\0'))
			return commands[i].hint;
	}
	return NULL;
}

const char *xl_option_hint(const char *command, const char *option)
{
	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		if (strcmp(options[i].command, command) == 0 && strcmp(options[i].option, option) == 0)
			return options[i].hint;
	return NULL;
}
