#include "clusterctl/cmdline/other_tools.h"

#include <string.h>

#include "clusterctl/cmdline/token_list.h"
#include "lib/base/cleanup.h"

#define POLICY "Xen security policies are not available; QEMU processes are confined on every host"
#define NOT_AVAILABLE "not available"

static const struct tool_verb xl[] = {
	{"info", "host show", .runs = true},
	{"sched-credit", "sched", .runs = true},
	{"sched-credit2", "sched", .runs = true},
	{"vncviewer", "vnc", .runs = true},
	{"config-update", "edit", .runs = true},
	{"dominfo", "show", .runs = true},
	{"vm-list", "list", .runs = true},
	{"suspend", "save", .runs = true},
	{"resume", "restore", .runs = true},
	{"button-press", "trigger", .runs = true},
	{"dmesg", .note = "there is no hypervisor log: use 'clusterctl events', or 'journalctl -k' on the host"},
	{"log", .note = "use 'clusterctl events', or 'journalctl -u gantry-agent' on the host"},
	{"debug-keys", .note = "there is no hypervisor console; 'clusterctl sysrq' sends keys to a guest"},
	{"remus",
	 .note = "continuous replication is not available; after a host failure domains restart on another host "
		 "('clusterctl ha set')"},
	{"migrate-receive", .note = "not needed: the agents receive migrations automatically"},
	{"sched-rtds", .note = "use 'clusterctl sched' with a weight and a cap"},
	{"sched-sedf", .note = "use 'clusterctl sched' with a weight and a cap"},
	{"cpupool-*", .note = "CPU pools are not available: use 'clusterctl vcpu-pin'"},
	{"psr-*", .note = "cache allocation is not available"},
	{"set-parameters", .note = "there are no hypervisor parameters; the settings of a host are in its host.yaml"},
	{"qemu-monitor-command",
	 .note = "the QEMU monitor is reserved for the agent; 'clusterctl showcmd' prints QEMU's command line"},
	{"claims", .note = "memory is reserved when a domain is placed: see 'clusterctl host list'"},
	{"channel-list", .note = "domains have only the channel of the guest agent"},
	{"devd", .note = "the service gantry-agent does this"},
	{"pci-assignable-*", .note = "not needed: a device is taken from the host when a domain gets it; 'clusterctl "
				     "device list HOST' shows them"},
	{"usbctrl-*", .note = "not needed: each device of 'clusterctl usbdev-attach' brings its own controller"},
	{"vtpm-*", .note = NOT_AVAILABLE},
	{"vdispl-*", .note = NOT_AVAILABLE},
	{"vkb-*", .note = NOT_AVAILABLE},
	{"vsnd-*", .note = NOT_AVAILABLE},
	{"getenforce", .note = POLICY},
	{"setenforce", .note = POLICY},
	{"loadpolicy", .note = POLICY},
	{NULL},
};

static const struct tool_verb virsh[] = {
	{"dominfo domstate domuuid domifaddr", .ours = "show", .runs = true},
	{"domblklist", .ours = "block-list", .runs = true},
	{"domiflist", .ours = "network-list", .runs = true},
	{"domrename", .ours = "rename", .runs = true},
	{"domstats", .ours = "top", .runs = true},
	{"vcpuinfo", .ours = "vcpu-list", .runs = true},
	{"vncdisplay domdisplay", .ours = "vnc", .runs = true},
	{"managedsave", .ours = "save", .runs = true},
	{"nodeinfo", .ours = "host show", .runs = true},
	{"nodedev-list", .ours = "device list", .runs = true},
	{"dump", .ours = "dump-core", .runs = true},
	{"define", .ours = "import FILE.xml --pool POOL"},
	{"create", .ours = "import FILE.xml --pool POOL --start"},
	{"dumpxml", .ours = "export DOMAIN --format xml"},
	{"suspend", .ours = "pause DOMAIN"},
	{"resume", .ours = "unpause DOMAIN"},
	{"reset", .ours = "trigger DOMAIN reset"},
	{"inject-nmi", .ours = "trigger DOMAIN nmi"},
	{"desc", .ours = "notes DOMAIN"},
	{"setmem", .ours = "mem-set DOMAIN SIZE", .note = "a plain number is in MiB, not KiB"},
	{"setmaxmem", .ours = "mem-max DOMAIN SIZE", .note = "a plain number is in MiB, not KiB"},
	{"setvcpus", .ours = "vcpu-set DOMAIN N"},
	{"vcpupin", .ours = "vcpu-pin DOMAIN VCPU CPUS"},
	{"schedinfo", .ours = "sched DOMAIN"},
	{"attach-disk", .ours = "vol attach POOL/NAME DOMAIN"},
	{"detach-disk", .ours = "block-detach DOMAIN VDEV"},
	{"attach-interface", .ours = "network-attach DOMAIN bridge=NETWORK"},
	{"detach-interface", .ours = "network-detach DOMAIN MAC"},
	{"attach-device", .ours = "pci-attach DOMAIN DEVICE", .note = "or 'usbdev-attach'"},
	{"detach-device", .ours = "pci-detach DOMAIN DEVICE", .note = "or 'usbdev-detach'"},
	{"change-media", .ours = "cd-insert DOMAIN VDEV IMAGE"},
	{"blkdeviotune", .ours = "block-limit DOMAIN VDEV LIMIT=VALUE"},
	{"blockcopy", .ours = "vol move POOL/NAME POOL"},
	{"blockresize vol-resize", .ours = "vol resize POOL/NAME SIZE"},
	{"domjobinfo", .ours = "task list --running"},
	{"domjobabort", .ours = "task cancel TASK"},
	{"backup-begin", .ours = "backup create DOMAIN"},
	{"snapshot-list", .ours = "snapshot list", .runs = true},
	{"snapshot-info", .ours = "snapshot show", .runs = true},
	{"snapshot-create*", .ours = "snapshot create DOMAIN NAME"},
	{"snapshot-revert", .ours = "snapshot revert DOMAIN NAME"},
	{"snapshot-delete", .ours = "snapshot delete DOMAIN NAME"},
	{"pool-list", .ours = "pool list", .runs = true},
	{"pool-info", .ours = "pool show", .runs = true},
	{"pool-define* pool-create*", .ours = "pool create NAME TARGET"},
	{"pool-undefine pool-destroy pool-delete", .ours = "pool delete POOL", .note = "its data stay"},
	{"vol-list", .ours = "vol list", .runs = true},
	{"vol-info", .ours = "vol show POOL/NAME"},
	{"vol-create*", .ours = "vol create POOL/NAME SIZE"},
	{"vol-clone", .ours = "vol clone POOL/NAME POOL/NEW"},
	{"vol-upload", .ours = "vol import POOL/NAME FILE"},
	{"vol-download", .ours = "vol export POOL/NAME FILE"},
	{"vol-delete", .ours = "vol delete POOL/NAME"},
	{"net-list", .ours = "net list", .runs = true},
	{"net-info net-dhcp-leases", .ours = "net show", .runs = true},
	{"net-define net-create", .ours = "net create NAME KIND"},
	{"net-undefine net-destroy", .ours = "net delete NETWORK"},
	{"nwfilter-*", .ours = "help fw"},
	{NULL},
};

static const struct tool_verb qm[] = {
	{"stop", .ours = "destroy DOMAIN", .note = "it pulls the plug and deletes nothing"},
	{"destroy", .ours = "delete DOMAIN --volumes", .note = "it deletes the domain and its disks"},
	{"status", .ours = "show DOMAIN"},
	{"config pending", .ours = "show", .runs = true},
	{"terminal", .ours = "console", .runs = true},
	{"listsnapshot", .ours = "snapshot list", .runs = true},
	{"set", .ours = "edit DOMAIN KEY=VALUE"},
	{"suspend", .ours = "pause DOMAIN", .note = "or 'save' for --todisk"},
	{"resume", .ours = "unpause DOMAIN"},
	{"reset", .ours = "trigger DOMAIN reset"},
	{"sendkey", .ours = "send-key DOMAIN KEYS"},
	{"vncproxy", .ours = "vnc DOMAIN --listen PORT"},
	{"snapshot", .ours = "snapshot create DOMAIN NAME"},
	{"rollback", .ours = "snapshot revert DOMAIN NAME"},
	{"delsnapshot", .ours = "snapshot delete DOMAIN NAME"},
	{"template", .ours = "template create NAME --from DOMAIN"},
	{"cloudinit", .ours = "cloud-init DOMAIN"},
	{"resize", .ours = "vol resize POOL/NAME +SIZE"},
	{"move-disk move_disk", .ours = "vol move POOL/NAME POOL"},
	{"importdisk", .ours = "vol import POOL/NAME FILE"},
	{"importovf", .ours = "import FILE --pool POOL"},
	{"disk", .ours = "help vol"},
	{"remote-migrate", .ours = "migrate DOMAIN --to-cluster PEER"},
	{"unlock", .ours = "task cancel TASK", .note = "only a running task locks a domain"},
	{NULL},
};

static const struct tool_verb pvecm[] = {
	{"create", .ours = "cluster init NAME"}, {"add", .ours = "cluster join ADDRESS --token TOKEN"},
	{"status", .ours = "cluster status"},	 {"nodes", .ours = "host list"},
	{"delnode", .ours = "host delete HOST"}, {"expected", .ours = "help cluster recover"},
	{"updatecerts", .ours = "help cert"},	 {NULL},
};

static const struct tool_verb pvesm[] = {
	{"status", .ours = "pool list"},
	{"add", .ours = "pool create NAME TARGET"},
	{"remove", .ours = "pool delete POOL"},
	{"list", .ours = "vol list POOL"},
	{"alloc", .ours = "vol create POOL/NAME SIZE"},
	{"free", .ours = "vol delete POOL/NAME"},
	{NULL},
};

static const struct tool_verb pvesr[] = {
	{"*", .ours = "help replication"},
	{NULL},
};

static const struct tool_verb pveum[] = {
	{"*", .ours = "help access"},
	{NULL},
};

static const struct tool_verb ha_manager[] = {
	{"status config", .ours = "ha status"},
	{"add set remove", .ours = "ha set DOMAIN", .note = "new domains have HA unless they are created with --no-ha"},
	{"relocate", .ours = "migrate DOMAIN HOST"},
	{"groupadd rules", .ours = "rule create NAME hosts HOST --for DOMAIN"},
	{"crm-command", .ours = "host drain HOST", .note = "'host return' ends the maintenance"},
	{NULL},
};

static const struct tool_verb vzdump[] = {
	{"*", .ours = "backup create DOMAIN", .note = "'backup-plan set' schedules backups"},
	{NULL},
};

static const struct tool_verb qmrestore[] = {
	{"*", .ours = "restore --backup DOMAIN@TIME"},
	{NULL},
};

static const struct tool_verb virt_install[] = {
	{"*", .ours = "help create"},
	{NULL},
};

static const struct tool_verb kubectl[] = {
	{"drain", .ours = "host drain", .runs = true},
	{"cordon", .ours = "host cordon", .runs = true},
	{"uncordon", .ours = "host uncordon", .note = "'host return' also brings the domains back", .runs = true},
	{"cluster-info", .ours = "cluster status", .runs = true},
	{"apply", .ours = "cluster apply FILE"},
	{"diff", .ours = "cluster apply FILE --dry-run"},
	{"run", .ours = "help create"},
	{"logs", .ours = "events DOMAIN", .note = "'console' shows the guest's output"},
	{"exec attach", .ours = "console DOMAIN"},
	{"patch", .ours = "edit DOMAIN KEY=VALUE"},
	{"annotate", .ours = "notes DOMAIN TEXT"},
	{"scale", .ours = "clone TEMPLATE web[1-20]"},
	{"taint", .ours = "rule create NAME not-hosts HOST --for @LABEL"},
	{"rollout", .ours = "cluster roll", .note = "it maintains one host after another"},
	{"config", .ours = "help context"},
	{NULL},
};

const struct other_tool other_tools[] = {
	{"xl", "", xl},
	{"virsh",
	 "start shutdown reboot destroy undefine list console migrate save restore edit autostart domid domname "
	 "screenshot send-key",
	 virsh},
	{"qm", "create start shutdown reboot list migrate clone showcmd", qm},
	{"pvecm", "", pvecm},
	{"pvesm", "", pvesm},
	{"pvesr", "", pvesr},
	{"pveum", "", pveum},
	{"ha-manager", "migrate", ha_manager},
	{"vzdump", "", vzdump},
	{"qmrestore", "", qmrestore},
	{"virt-install", "", virt_install},
	{"kubectl", "get describe delete edit label top events version", kubectl},
	{NULL},
};

static const struct {
	const char *command, *options, *hint; /* options: a token list */
} options[] = {
	{"create", "--cores --cpus --cpu --vcpu --sockets", "use --vcpus N"},
	{"create", "--ram --mem", "use --memory SIZE"},
	{"create", "--storage", "use --pool POOL"},
	{"create", "--cdrom", "use --iso SOURCE"},
	{"create", "--net --net[0-9] --bridge", "use --network NETWORK"},
	{"create", "--sshkey --sshkeys", "use --ssh-key FILE"},
	{"create", "--format",
	 "run 'clusterctl vol import POOL/NAME FILE --format FORMAT', then use --image POOL/NAME"},
	{"clone", "--count", "give a range of names, such as web[1-10]"},
	{"delete", "--purge --disks --remove-all-storage", "--volumes deletes its disks, too"},
	{"delete", "--force -f", "'clusterctl destroy' stops running domains at once, and --yes skips the question"},
	{"shutdown", "--force -f", "'clusterctl destroy' stops a domain at once, and deletes nothing"},
	{"console", "--log", "it begins with the earlier output; see --history and --read-only"},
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
	{"list", "--all", "omit it: stopped domains are always listed"},
	{"migrate", "--online", "omit it: a running domain always migrates live"},
	{"destroy", "--purge", "it only pulls the plug; 'clusterctl delete --volumes' deletes a domain and its disks"},
	{"delete", "--remove-all-storage", "use --volumes"},
	{"cluster apply", "-f", "omit it: the file is the argument"},
};

const struct other_tool *other_tool_find(const char *name)
{
	for (const struct other_tool *tool = other_tools; tool->name; tool++)
		if (strcmp(tool->name, name) == 0)
			return tool;
	return NULL;
}

const struct tool_verb *other_tool_find_verb(const struct other_tool *tool, const char *verb)
{
	for (const struct tool_verb *row = tool->rows; row->verbs; row++)
		if (token_list_matches(row->verbs, verb))
			return row;
	return NULL;
}

void other_tool_append_advice(struct buf *out, const struct tool_verb *row)
{
	if (row->ours)
		buf_printf(out, "use 'clusterctl %s'", row->ours);
	if (row->note)
		buf_printf(out, row->ours ? " (%s)" : "%s", row->note);
}

void other_tools_explain_verb(struct buf *out, const char *verb, const char *before)
{
	for (const struct other_tool *tool = other_tools; tool->name; tool++) {
		const struct tool_verb *row = other_tool_find_verb(tool, verb);

		if (!row || strcmp(row->verbs, "*") == 0)
			continue;
		buf_printf(out, "%s", before);
		if (row->ours)
			buf_printf(out, "for '%s %.40s' ", tool->name, verb);
		other_tool_append_advice(out, row);
	}
}

const char *other_tools_option_hint(const char *command, const char *option)
{
	_cleanup_free_ char *name = str_printf("%.*s", (int)strcspn(option, "="), option);

	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		if (strcmp(options[i].command, command) == 0 && token_list_matches(options[i].options, name))
			return options[i].hint;
	return NULL;
}
