#include "agent/daemon/host/host_info.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/core/host_pressure.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/host_probe.h"
#include "agent/daemon/host/fence/host_watchdog.h"
#include "agent/daemon/host/maintenance.h"
#include "lib/base/cleanup.h"
#include "lib/base/cpu_load.h"
#include "lib/base/sys_usage.h"
#include "lib/cluster/feature_level.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/host_numa.h"

#define SIZE_EVERY_MS 1000

/* The messages have no measured values, because each new one is a command of the cluster. */
static void check_system_disks(struct host *h)
{
	static const char *const paths[] = {PATH_STATE, PATH_LOG, PATH_RUN};
	bool was = host_condition_is_set(h, CONDITION(HOST_SYSTEM_DISK_FULL));
	char text[CONDITION_MESSAGE_CHARS] = "";
	struct statvfs fs;

	for (size_t i = 0; i < ARRAY_SIZE(paths) && !*text; i++) {
		if (statvfs(paths[i], &fs) < 0)
			continue;
		if (access(paths[i], W_OK) < 0 && (errno == EROFS || errno == EPERM)) /* EPERM: immutable */
			snprintf(text, sizeof(text), "the file system of %s is read-only", paths[i]);
		else if (host_pressure_lacks_space(fs.f_blocks * fs.f_frsize, fs.f_bavail * fs.f_frsize, was))
			snprintf(text, sizeof(text), "the file system of %s is nearly full", paths[i]);
		else if (host_pressure_lacks_inodes(fs.f_files, fs.f_favail, was))
			snprintf(text, sizeof(text), "the file system of %s is running out of inodes", paths[i]);
	}
	host_condition_set(h, CONDITION(HOST_SYSTEM_DISK_FULL), text);
}

static void check_memory(struct host *h)
{
	bool was = host_condition_is_set(h, CONDITION(HOST_MEMORY_PRESSURE));
	const char *text = NULL;
	uint64_t all, used;

	sys_usage_read_host_memory(&all, &used);
	if (all && host_pressure_lacks_memory(all - used, was))
		text = "hardly any of its memory is available";
	else if (host_pressure_is_thrashing(cpu_load_read_pressure("/proc/pressure/memory", "full"), was))
		text = "its processes spend much of their time waiting for memory";
	host_condition_set(h, CONDITION(HOST_MEMORY_PRESSURE), text);
}

void host_info_read_capacity(struct agent *a)
{
	uint64_t now = host_now_ms(&a->host);

	if (a->host.size.read_ms != 0 && now - a->host.size.read_ms < SIZE_EVERY_MS)
		return;
	a->host.size.read_ms = now;
	a->host.size.memory_bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
	a->host.size.cpus = (uint32_t)sysconf(_SC_NPROCESSORS_ONLN);
	for (unsigned pages = 0; pages < HUGE_PAGES_KINDS; pages++)
		a->host.size.huge_bytes[pages] = host_hugepage_bytes(PATH_SYS, (Gantry__HugePages)pages);
	check_system_disks(&a->host);
	check_memory(&a->host);
}

/* QEMUs that the goals in force do not own and no migration explains. Before the first goals there are none, because
 * their owners are unknown. */
static uint32_t count_orphaned_domains(const struct agent *a)
{
	uint32_t n = 0;

	for (const struct domain *d = a->host.domains; a->host.goals && d; d = d->next) {
		const Gantry__DomainGoal *goal = d->life.goal;
		bool owned = goal && goal->generation == d->life.generation;
		n += d->qemu && !owned && !host_find_migration_goal(&a->host, d->uuid);
	}
	return n;
}

Gantry__Host *host_info_to_message(const struct agent *a)
{
	Gantry__Host *host = PB_NEW(Gantry__Host, gantry__host__init);

	pb_set_string(&host->name, a->host.conf.name);
	pb_set_string(&host->address, a->host.conf.address);
	pb_set_string(&host->agent_version, GANTRY_VERSION);
	host->level = feature_level_newest_supported();
	pb_set_string(&host->default_bridge, a->host.conf.bridge);
	pb_set_string(&host->migration_address, a->host.conf.migration_address);
	pb_set_string(&host->watchdog, host_watchdog_device_if_armed(a));
	host->leftovers = count_orphaned_domains(a);
	host->runs_dlm = access(PATH_DLM_PID, F_OK) == 0;
	host->huge_2m_bytes = a->host.size.huge_bytes[GANTRY__HUGE_PAGES__HUGE_PAGES_2M];
	host->huge_1g_bytes = a->host.size.huge_bytes[GANTRY__HUGE_PAGES__HUGE_PAGES_1G];
	host->memory_bytes = host_guest_memory_capacity(&a->host);
	host->counts_overhead = a->host.conf.memory_mib == 0;
	pb_set_string(&host->boot, a->boot);
	host->cpus = a->host.conf.cpus != 0 ? a->host.conf.cpus : a->host.size.cpus;
	host->agent_connected = true;
	host_probe_report(&a->host, host);
	host_conditions_report(&a->host, host);
	maintenance_list_steps(host);
	return host;
}
