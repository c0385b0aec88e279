#include "agent/daemon/host/domain_adopt.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/core/goals_check.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_profile.h"
#include "agent/daemon/domain/domain_logs.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/exit_record.h"
#include "agent/daemon/guest/console.h"
#include "agent/daemon/guest/domain_io.h"
#include "agent/daemon/guest/guest_exit.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qmp.h"

#define CMDLINE_BYTES_MAX (256u << 10)
#define STRAY_DIES_MS 1000

/* Whether the process of this pidfd was started for this run directory: its arguments name the sockets there.
 * successor: it has this QEMU_SUCCESSOR_PREFIX(); NULL: any, or none. */
static bool process_uses_domain_run_dir(pid_t pid, const char *run_dir, const char *successor)
{
	const char *const prefixes[] = {successor ?: "", QEMU_SUCCESSOR_PREFIX(0), QEMU_SUCCESSOR_PREFIX(1)};
	_cleanup_free_ char *path = str_printf("/proc/%d/cmdline", (int)pid);
	struct buf args = {0};
	bool found = false;
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = 1;

	while (fd >= 0 && n > 0 && args.len < CMDLINE_BYTES_MAX) {
		n = read(fd, buf_reserve(&args, 4096), 4096);
		args.len += n > 0 ? (size_t)n : 0;
	}
	for (size_t i = 0; args.len > 0 && i < (successor ? 1 : ARRAY_SIZE(prefixes)); i++) {
		_cleanup_free_ char *socket = str_printf("%s/%sqmp.sock", run_dir, prefixes[i]);

		found |= memmem(args.data, args.len, socket, strlen(socket)) != NULL;
	}
	buf_free(&args);
	return found;
}

/* Returns a pidfd of the next such process in /proc (NULL: none), or -1. */
static int open_next_qemu(DIR *proc, const char *run_dir, const char *successor, pid_t *ret_pid)
{
	struct dirent *e;

	while (proc && (e = readdir(proc))) {
		int pidfd;

		*ret_pid = (pid_t)strtol(e->d_name, NULL, 10);
		if (*ret_pid <= 1 || (pidfd = (int)syscall(SYS_pidfd_open, *ret_pid, 0)) < 0)
			continue;
		if (process_uses_domain_run_dir(*ret_pid, run_dir, successor))
			return pidfd;
		close(pidfd);
	}
	return -1;
}

/* Kills a QEMU that is not on record: an agent leaves one if it is killed right after starting the process, or in a
 * live update. It has never run a guest, but it holds taps and images. Blocks for STRAY_DIES_MS at most, at the agent's
 * start. */
static void domain_adopt_kill_stray_qemus(const struct domain *d, const char *run_dir, const char *successor)
{
	DIR *proc = opendir("/proc");
	pid_t pid;

	for (int pidfd; (pidfd = open_next_qemu(proc, run_dir, successor, &pid)) >= 0; close(pidfd)) {
		log_warning("domain %s: process %d was started for it but is not on record: killed", d->name, (int)pid);
		syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, NULL, 0);
		poll(&(struct pollfd){.fd = pidfd, .events = POLLIN}, 1, STRAY_DIES_MS);
	}
	if (proc)
		closedir(proc);
}

struct unmanaged_qemu {
	struct unmanaged_qemu *next;
	int pidfd;
	char *message;
};

static void find_unmanaged_qemus(struct agent *a, const char *run_dir, const char *why)
{
	DIR *proc = opendir("/proc");
	pid_t pid;

	for (int pidfd; (pidfd = open_next_qemu(proc, run_dir, NULL, &pid)) >= 0;) {
		struct unmanaged_qemu *q = mem_alloc(sizeof(*q));

		*q = (struct unmanaged_qemu){.next = a->unmanaged, .pidfd = pidfd};
		q->message = str_printf("its agent cannot take over the QEMU with process ID %d: %s", (int)pid, why);
		a->unmanaged = q;
	}
	if (proc)
		closedir(proc);
}

void domain_adopt_watch_unmanaged(struct agent *a)
{
	struct unmanaged_qemu *q;

	while ((q = a->unmanaged) && poll(&(struct pollfd){.fd = q->pidfd, .events = POLLIN}, 1, 0) > 0) {
		a->unmanaged = q->next;
		close(q->pidfd);
		free(q->message);
		free(q);
	}
	host_condition_set(&a->host, CONDITION(HOST_DOMAIN_UNMANAGED), q ? q->message : NULL);
}

static void adopt_running_domain(struct agent *a, const char *uuid, unsigned *found)
{
	_cleanup_free_ char *run_dir = domain_run_dir(uuid), *log_path = NULL;
	struct domain_record note = {0};
	struct domain *d;
	struct err err;
	int rc = domain_record_read_state_file(uuid, &note, &err);

	if (rc == 0)
		rc = host_find_or_add_domain(&a->host, uuid, note.spec->name, &d, &err);
	if (rc < 0) {
		find_unmanaged_qemus(a, run_dir, err.text);
		domain_record_free(&note);
		return;
	}
	d->spec = TAKE_PTR(note.spec);
	domain_run_set(d, note.run);
	if (note.run)
		gantry__run_record__free_unpacked(note.run, NULL);
	d->uid = note.uid;
	d->nodes = note.nodes;
	d->mirrored_task = note.mirrored_task;
	d->reboot_requested = note.reboot_requested;
	d->memory_id = note.memory_id;
	d->instance = note.instance;
	d->updated_task = note.updated_task;
	d->running_since_ms = note.running_since_ms;
	d->taps = TAKE_PTR(note.taps);
	hotplug_devs_load(d);
	domain_profile_adopt(d);
	d->life.generation = note.generation;
	d->life.ha = note.ha;
	d->life.left = note.left;
	d->life.run.post_copy = note.post_copy;
	d->life.run.task_id = note.task_id;
	d->life.run.has_run = note.running_since_ms != 0;
	log_path = domain_logs_path(d, "qemu");
	qemu_process_complete_swap(run_dir, QEMU_SUCCESSOR_PREFIX(d->instance));
	if (note.stage == RECORD_OUTGOING && d->run->shared_memory)
		domain_adopt_kill_stray_qemus(d, run_dir, QEMU_SUCCESSOR_PREFIX(!d->instance));
	rc = qemu_process_adopt(a->host.loop, run_dir, log_path, a->host.qemu_callbacks, d, &d->qemu, &err);
	domain_life_adopt_running_qemu(&d->life, note.stage, rc == 0);
	if (rc < 0) {
		log_notice("domain %s: no QEMU is left of generation %" PRIu64 ": %s", d->name, d->life.generation,
			   err.text);
		d->qemu = NULL;
		domain_adopt_kill_stray_qemus(d, run_dir, NULL);
		return;
	}
	(*found)++;
	log_notice("domain %s: QEMU %d found again, generation %" PRIu64, d->name, (int)qemu_process_pid(d->qemu),
		   d->life.generation);
}

unsigned domain_adopt_all(struct agent *a)
{
	DIR *dir = opendir(PATH_DOMAINS);
	unsigned found = 0;
	struct dirent *e;

	exit_record_load_all_domains(&a->host);
	if (!dir)
		return 0;
	while ((e = readdir(dir))) {
		if (e->d_name[0] == '.')
			continue;
		if (goals_uuid_valid(e->d_name))
			adopt_running_domain(a, e->d_name, &found);
		else
			log_warning(PATH_DOMAINS "/%s is not a domain's directory", e->d_name);
	}
	closedir(dir);
	return found;
}
