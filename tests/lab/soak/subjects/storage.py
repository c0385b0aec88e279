"""Pools and volumes, and faults of disks."""

from lab.soak.small_disk import SmallDisk
from lab.soak.subject import Subject

MOUNT_POINT = "/var/lib/gantry/data"
DISK_MIB = 1024


class Storage(Subject):
    def prepare_hosts(self):
        self.disks = {host: SmallDisk(self.world, f"data-{host}", DISK_MIB) for host in self.world.lab.hosts}
        for host, disk in self.disks.items():
            self.world.lab.host_path(host, MOUNT_POINT).symlink_to(disk.path)
            for pool in ("local", "mirror", "spare"):
                (disk.local / pool).mkdir()

    def set_up(self):
        self.world.cluster.ctl("pool", "create", "local", f"dir:{MOUNT_POINT}/local")
        self.world.cluster.ctl("pool", "create", "mirror", f"dir:{MOUNT_POINT}/mirror", "--replicas", 2)

    def is_lost(self, domain):
        return False
