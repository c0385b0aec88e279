#include "agent/daemon/guest/arrival_check.h"
#include "agent/daemon/domain/domain_call.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define ANNOUNCE_AGAIN_MS 3000
#define ARRIVAL_STILL_MS 7000 /* even an idle system runs more often than this */
#define VCPU_THREAD "CPU "    /* QEMU's names of these threads: "CPU 0/KVM" */

struct arrival {
	uint64_t check_ms; /* when to check next; 0: nothing to check */
	uint64_t vcpu_ns;  /* at the last check */
	bool still;
};

DOMAIN_PART_DATA(struct arrival, arrival_of, arrival_check)

/* Reads the first line of a small file in /proc; false: it does not exist. */
static bool read_proc_first_line(pid_t pid, const char *thread, const char *file, char *ret, size_t size)
{
	char path[128];
	bool there;
	FILE *f;

	snprintf(path, sizeof(path), "/proc/%d/task/%.16s/%s", (int)pid, thread, file);
	f = fopen(path, "re");
	there = f && fgets(ret, (int)size, f);
	if (f)
		fclose(f);
	return there;
}

static uint64_t vcpu_time_ns(pid_t pid)
{
	char path[64], line[128];
	const struct dirent *entry;
	uint64_t sum = 0, ns;
	DIR *dir;

	snprintf(path, sizeof(path), "/proc/%d/task", (int)pid);
	dir = opendir(path);
	while (dir && (entry = readdir(dir)))
		if (read_proc_first_line(pid, entry->d_name, "comm", line, sizeof(line)) &&
		    strncmp(line, VCPU_THREAD, strlen(VCPU_THREAD)) == 0 &&
		    read_proc_first_line(pid, entry->d_name, "schedstat", line, sizeof(line)) &&
		    sscanf(line, "%" SCNu64, &ns) == 1)
			sum += ns;
	if (dir)
		closedir(dir);
	return sum;
}

/* Tells the switches where the guest is now; QEMU's own announcements began before the guest had its tap. */
void arrival_announce_macs(struct domain *d)
{
	domain_qmp_execute(d, "announce-self",
			   json_pack("{s:i, s:i, s:i, s:i}", "initial", 50, "max", 550, "rounds", 5, "step", 100),
			   domain_log_qmp_failure);
}

void arrival_check_begin_vcpu_watch(struct domain *d)
{
	*arrival_of(d) = (struct arrival){.check_ms = host_now_ms(d->host) + ANNOUNCE_AGAIN_MS};
}

static void check_vcpus_run_after_migration(struct domain *d)
{
	struct arrival *a = arrival_of(d);
	uint64_t now = host_now_ms(d->host), ran_ns;
	bool first = a->vcpu_ns == 0, was = a->still;

	if (a->check_ms == 0 || now < a->check_ms)
		return;
	a->check_ms = 0;
	a->still = false;
	if (d->life.actual != ACTUAL_RUNNING || !domain_has_qemu(d))
		return;
	if (first)
		arrival_announce_macs(d);
	ran_ns = vcpu_time_ns(qemu_process_pid(d->qemu));
	a->still = ran_ns != 0 && ran_ns == a->vcpu_ns;
	a->vcpu_ns = ran_ns;
	if ((first && ran_ns != 0) || a->still)
		a->check_ms = now + ARRIVAL_STILL_MS;
	if (a->still != was)
		host_schedule_reconcile(d->host);
}

static const char *post_migration_status_reason(const struct domain *d)
{
	return arrival_of(d)->still ? "its vCPUs have not run since the migration: check its console" : NULL;
}

static void report_vcpus_stuck_on_arrival(const struct domain *d, Gantry__DomainReport *report)
{
	report->still |= arrival_of(d)->still;
}

static Gantry__StallCause arrival_stall_cause(const struct domain *d)
{
	return STALL(IDLE_VCPUS);
}

const struct domain_part arrival_check_part = {.size = sizeof(struct arrival),
					       .reconcile = check_vcpus_run_after_migration,
					       .reason = post_migration_status_reason,
					       .stall_cause = arrival_stall_cause,
					       .report = report_vcpus_stuck_on_arrival};
