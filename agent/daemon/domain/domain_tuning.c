#include "agent/daemon/domain/domain_tuning.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_run.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/log.h"

/* For all users: QEMU gives up root. */
static bool io_uring_works(void)
{
	FILE *f = fopen("/proc/sys/kernel/io_uring_disabled", "re");
	int disabled = f ? fgetc(f) : '0';
	struct io_uring_params params = {0};
	_cleanup_close_ int ring = (int)syscall(SYS_io_uring_setup, 1, &params);

	if (f)
		fclose(f);
	return ring >= 0 && disabled == '0';
}

/* A QEMU that runs already may be older than the installed one. */
static bool can_qemu_use_io_uring(const struct domain *d)
{
	return accel_qemu_has_reliable_io_uring(d->host->accel.qemu_version_text) &&
	       (!d->qemu || accel_qemu_has_reliable_io_uring(d->run->qemu_version));
}

/* The kernel may complete the requests of a ring after its process has ended. So no file that another host could open
 * next gets one. */
static bool is_disk_local_file(const struct domain *d, const Gantry__Disk *disk, const char *uri)
{
	struct statfs fs;

	/* The server of a shared pool may be away, and statfs() would wait for it. */
	for (size_t i = 0; d->host->goals && i < d->host->goals->n_pools; i++)
		if (strcmp(d->host->goals->pools[i]->name, disk->pool) == 0 && d->host->goals->pools[i]->shared)
			return false;
	return uri && *uri == '/' && statfs(uri, &fs) == 0 &&
	       (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC);
}

void domain_tuning_for_disk(const struct domain *d, const Gantry__Disk *disk, struct qemu_args_disk *choice)
{
	const struct hostconf *conf = &d->host->conf;
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);
	const Gantry__DomainGoal *goal = d->life.goal;

	if (goal || migration) {
		choice->overlays = goal ? goal->overlays : migration->overlays;
		choice->n_overlays = goal ? goal->n_overlays : migration->n_overlays;
	}
	/* The job that fills a disk changes its nodes while the guest runs, which QEMU 7.2 does not survive in a
	 * thread. */
	choice->thread = d->spec->io_threads && strcmp(conf->io_threads, "off") != 0 && !choice->filled;
	choice->io_uring = strcmp(conf->io_uring, "off") != 0 && !disk->cdrom && can_qemu_use_io_uring(d) &&
			   is_disk_local_file(d, disk, choice->uri) && io_uring_works();
}

static bool should_use_vhost_net(const struct domain *d)
{
	const char *wanted = d->host->conf.vhost_net;

	if (strcmp(wanted, "off") == 0 || (strcmp(wanted, "auto") == 0 && domain_is_emulated(d)))
		return false;
	_cleanup_close_ int fd = open(QEMU_VHOST_NET, O_RDWR | O_CLOEXEC);
	if (fd < 0)
		log_notice("domain %s: QEMU copies its network frames itself, which is slower: " QEMU_VHOST_NET
			   ": %s; try 'modprobe vhost_net'",
			   d->name, strerror(errno));
	return fd >= 0;
}

struct qemu_args_nic domain_tuning_for_nic(const struct domain *d)
{
	return (struct qemu_args_nic){.vhost = should_use_vhost_net(d)};
}
