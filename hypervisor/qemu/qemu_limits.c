#include "hypervisor/qemu/qemu_limits.h"

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/qemu/qemu_args_internal.h"

static void set_io_throttle_field(json_t *args, const char *name, uint64_t limit, uint64_t burst, uint64_t seconds)
{
	_cleanup_free_ char *most = str_printf("%s_max", name), *length = str_printf("%s_max_length", name);

	json_object_set_new(args, name, json_integer((json_int_t)limit));
	if (burst == 0)
		return;
	json_object_set_new(args, most, json_integer((json_int_t)burst));
	json_object_set_new(args, length, json_integer(seconds ? (json_int_t)seconds : 1));
}

json_t *qemu_io_throttle_args(const Gantry__DomainSpec *spec, const Gantry__Disk *disk)
{
	static const Gantry__DiskLimits none = GANTRY__DISK_LIMITS__INIT;
	const Gantry__DiskLimits *l = disk->limits ? disk->limits : &none;
	json_t *args = json_pack("{s:s++}", "id", "/machine/peripheral/vdev-", disk->vdev,
				 qemu_args__disk_is_virtio(spec, disk) ? "/virtio-backend" : "");

	set_io_throttle_field(args, "bps", l->bps, l->bps_burst, l->burst_seconds);
	set_io_throttle_field(args, "bps_rd", l->read_bps, l->read_bps_burst, l->burst_seconds);
	set_io_throttle_field(args, "bps_wr", l->write_bps, l->write_bps_burst, l->burst_seconds);
	set_io_throttle_field(args, "iops", l->iops, l->iops_burst, l->burst_seconds);
	set_io_throttle_field(args, "iops_rd", l->read_iops, l->read_iops_burst, l->burst_seconds);
	set_io_throttle_field(args, "iops_wr", l->write_iops, l->write_iops_burst, l->burst_seconds);
	return args;
}
