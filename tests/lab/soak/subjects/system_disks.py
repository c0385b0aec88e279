"""Faults of the disk on which a host keeps the cluster's log and its records."""

import os
import shutil

from lab.soak.candidates import dispensable_hosts
from lab.soak.small_disk import SmallDisk
from lab.soak.subject import Subject, fault
from lab.soak.subjects.outages import HOST_MISSING, shows
from lab.soak.world import MIB

DISK_MIB = 1536  # sparse; a backup needs 1 GiB of free space
NEARLY_FULL_MIB = 40
CONDITION = "system-disk-nearly-full"
STEPPED_OUT = ("agent-not-connected", *HOST_MISSING)


def hosts_with_space(world):
    return set(dispensable_hosts(world)) - {s.arguments["host"] for s in world.faults if "system_disk" in s.name}


class SystemDisks(Subject):
    def prepare_hosts(self):
        self._disks = {host: SmallDisk(self.world, f"system-{host}", DISK_MIB) for host in self.world.lab.hosts}
        for host, disk in self._disks.items():
            self.world.lab.mount_disk(host, "/var/lib/gantry", disk.path)

    @fault(weight=4, host=hosts_with_space)
    def nearly_full_system_disk(self, host):
        path = self._disks[host].local / "filler"
        with path.open("wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(path).free - NEARLY_FULL_MIB * MIB)
        yield shows(host, CONDITION)
        path.unlink()

    @fault(host=hosts_with_space)
    def full_system_disk(self, host):
        with self.world.outages.outage(host, may_fence=False), self._disks[host].full():
            yield shows(host, CONDITION, *STEPPED_OUT)

    @fault(weight=0.5, host=hosts_with_space)
    def read_only_system_disk(self, host):
        with self.world.outages.outage(host, may_fence=False):
            with self._disks[host].read_only():
                yield shows(host, CONDITION, *STEPPED_OUT)
            self.world.outages.service(host, "restart", "clusterd")  # it writes nothing after an I/O error
