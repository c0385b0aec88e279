#include "agent/daemon/domain/offline/disk_server.h"

#include <errno.h>

#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "hypervisor/qemu/qemu_live_restore.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "storage/volume.h"

static void add_server_argument(struct disk_server *s, const char *argument)
{
	s->argv = mem_realloc(s->argv, mem_round_up_array_capacity(s->n + 2) * sizeof(*s->argv));
	s->argv[s->n++] = str_dup(argument);
	s->argv[s->n] = NULL;
}

void disk_server_add_option(struct disk_server *s, const char *option, const char *value)
{
	add_server_argument(s, option);
	add_server_argument(s, value);
}

struct disk_server disk_server_new(const char *address)
{
	struct disk_server s = {0};

	add_server_argument(&s, "qemu-storage-daemon");
	disk_server_add_option(&s, "--nbd-server", address);
	return s;
}

static void allow_disk(struct image_sandbox *sandbox, const struct domain *d, const Gantry__Disk *disk,
		       const struct qemu_args_disk *from)
{
	_cleanup_free_ char *backup = from->filled ? str_printf(NBD_SOCKET_URI "%s", from->filled) : NULL;

	image_sandbox_allow(sandbox, from->uri, false);
	if (backup)
		image_sandbox_allow(sandbox, backup, false);
	if (!*disk->pool && *from->uri == '/' && disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2)
		image_sandbox_allow_backing_files(sandbox, from->uri);
	volume_allow_backing_volumes(sandbox, storage_find_pool(d->host->storage, disk->pool), from->overlays,
				     from->n_overlays);
}

int disk_server_add_disk(struct disk_server *s, const struct domain *d, size_t i, struct err *err)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	const Gantry__Disk *disk = d->spec->disks[i];
	_cleanup_free_ struct qemu_args_disk *disks = mem_alloc(d->spec->n_disks * sizeof(*disks));
	_cleanup_free_ char *uri = *disk->script ? hotplug_devs_block_dev_path(d, disk->vdev) : NULL;
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *filled = NULL;
	_cleanup_free_ char *export =
		str_printf("type=nbd,id=export-%s,name=%s,node-name=disk-%s", disk->vdev, disk->vdev, disk->vdev);
	struct qemu_steps steps = {0};
	int rc = uri ? 0 : storage_disk_uri(d->host->storage, disk, &uri, err);

	if (rc < 0 || !goal)
		return rc ?: err_set(err, ECANCELED, "it no longer belongs to this host");
	if (host_find_live_restore_volume(d->host, disk))
		filled = qemu_live_restore_socket_path(run_dir, disk);
	disks[i] = (struct qemu_args_disk){uri, filled, .overlays = goal->overlays, .n_overlays = goal->n_overlays};
	allow_disk(&s->sandbox, d, disk, &disks[i]);
	Gantry__DomainSpec *spec = pb_clone(d->spec);
	spec->disks[i]->readonly = true;
	rc = qemu_plug_plan_add_blockdevs(spec, i, &(struct qemu_args_host){.disks = disks}, &steps, err);
	for (size_t k = 0; rc == 0 && k < steps.n; k++) {
		/* The sandbox would not see the socket of the next gantry-replica. */
		json_object_del(steps.v[k].args, "reconnect-delay");
		_cleanup_free_ char *node = json_dumps(steps.v[k].args, JSON_COMPACT);
		disk_server_add_option(s, "--blockdev", node);
	}
	disk_server_add_option(s, "--export", export);
	qemu_steps_clear(&steps);
	gantry__domain_spec__free_unpacked(spec, NULL);
	return rc;
}

void disk_server_free(struct disk_server *s)
{
	image_sandbox_free(&s->sandbox);
	strv_free(s->argv);
}
