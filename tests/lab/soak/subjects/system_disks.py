"""Faults of the disk on which a host keeps the cluster's log and its records."""

import os
import shutil
import time

from lab.soak.candidates import dispensable_hosts
from lab.soak.oracle import ALIVE, DEAD
from lab.soak.small_disk import SmallDisk
from lab.soak.subject import Subject, fault
from lab.soak.subjects.outages import HOST_MISSING, LONG_S, is_whole, shows
from lab.soak.world import MIB

DISK_MIB = 1536  # sparse; a backup needs 1 GiB of free space
NEARLY_FULL_MIB = 40
CONDITION = "system-disk-nearly-full"
STEPPED_OUT = ("agent-not-connected", *HOST_MISSING)


def hosts_with_space(world):
    return set(dispensable_hosts(world)) - {s.arguments["host"] for s in world.faults if "system_disk" in s.name}


def none_or_other_host(world, host):
    return {"none", *dispensable_hosts(world)} - {host}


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
        with self.world.outages.outage(ALIVE, host), self._disks[host].full():
            yield shows(host, CONDITION, *STEPPED_OUT)

    @fault(when=is_whole, host=dispensable_hosts, seconds=(1, 8), failed=none_or_other_host)
    def slow_log_disk(self, host, seconds, failed):
        """Each sync takes so many seconds. When another host fails, the quorum depends on this disk."""
        world, victims = self.world, [] if failed == "none" else [failed]
        with world.outages.outage(ALIVE, host):
            world.lab.slow_disk(host, 0)
            world.cluster.wait_online(host)
            world.lab.slow_disk(host, seconds)
            world.cluster.ctl("cluster", "token", check=False)  # any command: the disk is still writing it
            with world.outages.outage(DEAD, *victims):
                for victim in victims:
                    world.lab.kill(victim)
                time.sleep(LONG_S)
                world.lab.slow_disk(host, 0)
                world.cluster.switch_on(host, *victims)
        yield

    @fault(weight=0.5, host=hosts_with_space)
    def read_only_system_disk(self, host):
        with self.world.outages.outage(ALIVE, host):
            with self._disks[host].read_only():
                yield shows(host, CONDITION, *STEPPED_OUT)
            self.world.outages.service(host, "restart", "clusterd")  # it writes nothing after an I/O error
