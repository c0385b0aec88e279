#include "clusterctl/hosts/host_facts.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timex.h>
#include <unistd.h>

#include "clusterctl/hosts/host_address.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/local_address.h"
#include "lib/base/paths.h"

#define CPUINFO_MAX (16u << 20)
#define NET PATH_SYS "/class/net"

static bool interface_has_sysfs_entry(const char *interface, const char *file)
{
	_cleanup_free_ char *path = str_printf(NET "/%s/%s", interface, file);

	return access(path, F_OK) == 0;
}

/* Like the agent (hypervisor/network/bridge.h), counts a port that is not a tap, or an address of the host, which may
 * route. */
static bool bridge_has_uplink(const char *bridge)
{
	_cleanup_free_ char *path = str_printf(NET "/%s/brif", bridge);
	bool out = host_interface_has_address(bridge);
	DIR *dir = out ? NULL : opendir(path);
	struct dirent *port;

	while (dir && !out && (port = readdir(dir)))
		out = port->d_name[0] != '.' && !interface_has_sysfs_entry(port->d_name, "tun_flags");
	if (dir)
		closedir(dir);
	return out;
}

/* Finds an alternative to a bridge without an uplink. */
static void find_alternative_uplink(struct host_facts *f)
{
	DIR *dir = opendir(NET);
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		const char *name = entry->d_name;
		if (strlen(name) >= IFNAMSIZ || !host_interface_has_uplink(name))
			continue;
		if (interface_has_sysfs_entry(name, "bridge"))
			strcpy(f->other_bridge, name);
		else if (interface_has_sysfs_entry(name, "device") && !interface_has_sysfs_entry(name, "master") &&
			 !host_interface_has_address(name))
			strcpy(f->free_nic, name);
	}
	if (dir)
		closedir(dir);
}

static const char *kvm_module_for_cpu(void)
{
	struct buf text = {0};
	const char *module = NULL;

	if (atomic_file_read("/proc/cpuinfo", CPUINFO_MAX, &text, NULL) == 0)
		module = strstr(buf_str(&text), " vmx")	  ? "kvm_intel"
			 : strstr(buf_str(&text), " svm") ? "kvm_amd"
							  : NULL;
	buf_free(&text);
	return module;
}

/* Chrony, ntpd and systemd-timesyncd all set this state in the kernel. */
static bool is_clock_synchronized(void)
{
	struct timex clock = {0};

	return adjtimex(&clock) < 0 || !(clock.status & STA_UNSYNC);
}

void host_facts_gather(const struct host_setup *setup, const char *peer, struct host_facts *ret)
{
	struct host_facts f = {.setup = setup, .peer = peer};

	f.peer_is_self = peer && host_address_is_self(peer);
	f.address_missing = !local_address_is_assigned(setup->address);
	for (size_t i = 0; i < setup->n_links; i++)
		if (!local_address_is_assigned(setup->links[i]) || host_address_is_loopback(setup->links[i]))
			f.link_missing = setup->links[i];
	f.address_loopback = host_address_is_loopback(setup->address);
	f.clock_alone = !is_clock_synchronized();
	f.kvm_missing = access("/dev/kvm", F_OK) < 0;
	f.kvm_module = kvm_module_for_cpu();
	f.uplink_missing = if_nametoindex(setup->uplink) == 0;
	f.uplink_has_address = host_interface_has_address(setup->uplink);
	f.bridge_alone = !bridge_has_uplink(setup->bridge);
	if (f.bridge_alone)
		find_alternative_uplink(&f);
	if (!setup->set_aside) {
		f.left_setup = host_setup_config_exists();
		f.left_log = !f.left_setup && access(PATH_CLUSTER_DB, F_OK) == 0;
		f.left_corosync = host_setup_has_foreign_corosync();
	}
	*ret = f;
}
