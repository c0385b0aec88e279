/* All that a bug report has of a host. It is an allowlist: add nothing that may hold a key, the arguments or the
 * environment of a foreign process, or data of a guest. Commands must not touch the storage, which may hang. */
#include <glob.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "clusterctl/report/collector.h"
#include "clusterctl/report/report.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"

#define DEFAULT_SINCE_S 86400
#define SMALL_FILE_BYTES (256u << 10)
#define DOMAIN_LOGS (LIMIT_BUG_REPORT_HOST_FILES - 56)

static const struct {
	const char *name, *command;
	const char *only_with; /* a path that has to exist; or NULL */
} commands[] = {
	{"cluster-status.txt", "clusterctl --context local --timeout 10 cluster status", NULL},
	{"version.txt", "clusterctl --version", NULL},
	{"date.txt", "date --rfc-3339=ns", NULL},
	{"uname.txt", "uname -a", NULL},
	{"cpu.txt", "lscpu", NULL},
	{"packages.txt", "dpkg-query --show", "/var/lib/dpkg"},
	{"processes.txt", "ps -e -o pid,ppid,uid,stat,etime,time,rss,nlwp,wchan:24,comm", NULL},
	{"addresses.txt", "ip -details -statistics address", NULL},
	{"routes.txt", "ip route show table all", NULL},
	{"disk-space.txt", "df -h / " PATH_STATE " " PATH_LOG " " PATH_RUN, NULL},
	{"block-devices.txt", "lsblk -o NAME,TYPE,SIZE,RO,STATE", "/sys/dev/block"},
	{"files.txt", "ls -l --full-time " PATH_STATE " " PATH_LOG, NULL},
	{"corosync-quorum.txt", "corosync-quorumtool -s -i", PATH_COROSYNC_CONF},
	{"corosync-links.txt", "corosync-cfgtool -s", PATH_COROSYNC_CONF},
	{"services.txt", "systemctl list-units --all --plain --type=service", PATH_SYSTEMD},
	{"boots.txt", "journalctl --list-boots", PATH_SYSTEMD},
};

static const char *const files[] = {
	PATH_HOST_CONFIG, PATH_COROSYNC_CONF, PATH_WORKER,    "/etc/os-release",	   "/proc/loadavg",
	"/proc/uptime",	  "/proc/meminfo",    "/proc/mounts", PATH_LOG "/make-bridge.log",
};

/* Without systemd they log to files. */
static const char *const services[] = {"clusterd",	   "gantry-agent",   "gantry-httpd",
				       "gantry-xenstored", "gantry-domains", "corosync"};

/* It includes earlier boots, as a host that was fenced has its story there. */
static void add_journal(struct collector *c, const char *subject, const char *matches, uint32_t since_s)
{
	_cleanup_free_ char *name = str_printf("journal-%s.log", subject);
	_cleanup_free_ char *command = str_printf(
		"journalctl --quiet --all --reverse --no-hostname --output=short-iso-precise --since=@%lld %s",
		MAX((long long)time(NULL) - since_s, 1), matches);

	collector_add_command(c, name, command, true);
}

static void add_journals(struct collector *c, uint32_t since_s)
{
	add_journal(c, "kernel", "_TRANSPORT=kernel", since_s);
	add_journal(c, "san", "-u iscsid -u multipathd -u dlm -u lvmlockd -u sanlock -u wdmd", since_s);
	for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
		/* Not its syslog messages: those of the audit log and of PAM quote what users have typed. */
		_cleanup_free_ char *matches = str_printf(
			"_SYSTEMD_UNIT=%s.service _TRANSPORT=stdout + UNIT=%s.service + COREDUMP_UNIT=%s.service",
			services[i], services[i], services[i]);

		add_journal(c, services[i], matches, since_s);
	}
}

static void add_file_if_present(struct collector *c, const char *path, size_t max_bytes)
{
	if (access(path, F_OK) == 0)
		collector_add_file(c, path, max_bytes);
}

static time_t modification_time(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? st.st_mtime : 0;
}

static int compare_newest_first(const void *a, const void *b)
{
	time_t x = modification_time(*(char *const *)a), y = modification_time(*(char *const *)b);

	return (x < y) - (x > y);
}

/* The age does not matter: an old log of a running domain has the arguments of its QEMU. */
static void add_domain_logs(struct collector *c)
{
	glob_t found;

	if (glob(PATH_LOG "/{qemu,replica}-*.log", GLOB_BRACE, NULL, &found) != 0)
		return;
	qsort(found.gl_pathv, found.gl_pathc, sizeof(*found.gl_pathv), compare_newest_first);
	for (size_t i = 0; i < MIN(found.gl_pathc, DOMAIN_LOGS); i++)
		add_file_if_present(c, found.gl_pathv[i], SMALL_FILE_BYTES);
	if (found.gl_pathc > DOMAIN_LOGS)
		collector_add_text(c, basename(found.gl_pathv[DOMAIN_LOGS]), "",
				   "there are too many logs: this one and all older ones were left out");
	globfree(&found);
}

Gantry__BugReportFiles *report_collect_host(const Gantry__HostFilesRequest *request, const struct redactor *redactor)
{
	struct collector c;

	collector_begin(&c, redactor, MIN(request->max_bytes, LIMIT_BUG_REPORT_HOST_BYTES));
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		add_file_if_present(&c, files[i], SMALL_FILE_BYTES);
	for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
		_cleanup_free_ char *path = str_printf(PATH_LOG "/%s.log", services[i]);

		add_file_if_present(&c, path, c.max_bytes);
	}
	add_domain_logs(&c);
	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		if (!commands[i].only_with || access(commands[i].only_with, F_OK) == 0)
			collector_add_command(&c, commands[i].name, commands[i].command, false);
	if (access(PATH_SYSTEMD, F_OK) == 0)
		add_journals(&c, request->since_s ?: DEFAULT_SINCE_S);
	return collector_finish(&c);
}
