#include "hypervisor/qemu/qemu_preview.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/pool_kind.h"

#define QEMU_VERSION 0x070200	   /* the oldest supported QEMU */
#define QEMU_VERSION_HUGE 0x090000 /* QEMU that also supports huge pages without KVM */

/* Returns the path that QEMU opens for a disk. Without the cluster the pool's location is unknown, so its name is used.
 */
static char *qemu_disk_uri(const Gantry__ClusterModel *s, const Gantry__Disk *disk)
{
	const char *suffix = disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW ? "raw" : "qcow2";

	if (disk->empty)
		return NULL;
	if (disk->script[0] != '\0')
		return str_printf("/dev/from-script/%s", disk->vdev);
	if (disk->pool[0] == '\0')
		return str_dup(disk->path);
	for (size_t i = 0; s && i < s->n_pools; i++) {
		const Gantry__Pool *pool = s->pools[i];
		_cleanup_free_ char *mounted =
			pool->type == GANTRY__POOL_TYPE__POOL_TYPE_NFS4 ? pool_kind_mount_point(pool) : NULL;

		if (strcmp(pool->name, disk->pool) == 0)
			return str_printf("%s/%s.%s", mounted ?: pool->target, disk->volume, suffix);
	}
	return str_printf("/%s/%s.%s", disk->pool, disk->volume, suffix);
}

/* Uses the QEMU version of the domain's host. A domain with huge pages needs a QEMU that supports them. */
static uint32_t qemu_version_for_domain(const struct qemu_preview *p)
{
	unsigned major = 0, minor = 0;

	for (size_t i = 0; p->domain && i < p->state->n_hosts; i++)
		if (strcmp(p->state->hosts[i]->name, p->domain->host) == 0 &&
		    sscanf(p->state->hosts[i]->qemu_version, "%u.%u", &major, &minor) == 2 && major < 256 &&
		    minor < 256)
			return major << 16 | minor << 8;
	return p->spec->huge_pages ? QEMU_VERSION_HUGE : QEMU_VERSION;
}

int qemu_preview_arguments(const struct qemu_preview *p, char ***ret, struct err *err)
{
	const Gantry__DomainSpec *spec = p->spec;
	struct qemu_args_disk *disks = mem_alloc((spec->n_disks + 1) * sizeof(*disks));
	struct qemu_args_nic *nics = mem_alloc((spec->n_nics + 1) * sizeof(*nics));
	_cleanup_free_ char *run_dir = str_printf("%s/%s", PATH_DOMAINS, spec->uuid);
	struct qemu_args_host host = {.binary = p->binary ?: "qemu-system-x86_64",
				      .accel = p->accel,
				      .qemu_version = qemu_version_for_domain(p),
				      .run_dir = run_dir,
				      .disks = disks,
				      .nics = nics,
				      .now_s = p->now_s};
	Gantry__RunRecord run;
	int rc;

	for (size_t i = 0; i < spec->n_disks; i++)
		disks[i].uri = qemu_disk_uri(p->state, spec->disks[i]);
	for (size_t i = 0; i < spec->n_nics; i++)
		nics[i].ifname =
			spec->nics[i]->ifname[0] != '\0' ? str_dup(spec->nics[i]->ifname) : str_printf("tap%zu", i);
	if (p->domain && p->domain->run) {
		run = *p->domain->run;
		run.shared_memory = false; /* only the agent can create that */
		host.run = &run;
	}
	rc = qemu_args_build(spec, &host, ret, err);
	for (size_t i = 0; i < spec->n_disks; i++)
		free((char *)disks[i].uri);
	for (size_t i = 0; i < spec->n_nics; i++)
		free((char *)nics[i].ifname);
	free(disks);
	free(nics);
	return rc;
}
