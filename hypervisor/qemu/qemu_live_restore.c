#include "hypervisor/qemu/qemu_live_restore.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args_internal.h"

char *qemu_live_restore_socket_path(const char *run_dir, const Gantry__Disk *disk)
{
	return str_printf("%s/fill-%s.sock", run_dir, disk->vdev);
}

json_t *qemu_live_restore_stream_args(const Gantry__Disk *disk)
{
	_cleanup_free_ char *name = qemu_live_restore_node_name(disk), *node = str_printf("disk-%s", disk->vdev);

	/* Its end stays visible, also for an agent that is started later. */
	return json_pack("{s:s, s:s, s:s, s:b}", "job-id", name, "device", node, "on-error", "stop", "auto-dismiss", 0);
}

json_t *qemu_live_restore_flush_args(const Gantry__Disk *disk)
{
	json_t *node = qemu_args__build_format_node(disk);

	json_object_set_new(node, "backing", json_null());
	return json_pack("{s:[o]}", "options", node);
}
