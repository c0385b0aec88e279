"""For the tests of volumes on two hosts: a guest with such a disk, own disks that can become full, and the check that
no write was lost."""

import contextlib
import json
import os
import subprocess
import time
from pathlib import Path

import pytest

from lab.support.failover import disklog, quorate_host
from lab.support.labs import make_lab
from labkit.cluster import POOL, Cluster, wait_until

DIRECTORY = "/var/lib/gantry/own"
GUEST = "shop"
CONFIG = {"memory": 128, "mb": 8, "rate": 1, "extra": "gw.disk_ms=20"}
DISK_MIB = 160  # of each host; enough for the volume, and for the capacity that a pool has to have left
RECORD_BYTES = 512
SUPERBLOCK_BYTES = 4096
STAND_IN = Path(__file__).with_name("lvm_stand_in.py")


class OwnDisks:
    """A small file system for each host, at DIRECTORY. The hub has the mounts, so they survive a power failure."""

    def __init__(self, lab, directory):
        self.lab, self.directory = lab, directory
        self.hub_root = f"/proc/{json.loads((lab.state / 'supervisor.json').read_text())['pid']}/root"
        self.suffix = "raw"
        for host in lab.hosts:
            (directory / host).mkdir()
            lab.run_in_hub(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m,mode=755", "own", directory / host])
            lab.host_path(host, DIRECTORY).symlink_to(directory / host)

    def path(self, host, name):
        return Path(f"{self.hub_root}{self.directory}/{host}/{name}")

    def image(self, host):
        return self.path(host, f"{GUEST}.{self.suffix}")

    def boot_hosts(self):
        """A host sees the mounts that the hub had when it booted."""
        self.lab.kill(*self.lab.hosts)
        for host in self.lab.hosts:
            self.lab.on(host)

    @contextlib.contextmanager
    def as_volume_groups(self):
        """Each disk is a volume group (lvm_stand_in.py); yields its name. When it is full, its volumes fail."""
        group, program = Path(f"/dev/replicas{os.getpid()}"), self.directory / "lvm"
        self.suffix = "raw.volume"
        program.write_text(f'#!/bin/sh\nexec "{STAND_IN}" {DIRECTORY} "$@"\n')
        program.chmod(0o755)
        self.lab.run_in_hub(["mount", "--bind", program, "/usr/sbin/lvm"])
        for host in self.lab.hosts:
            self.path(host, "mib").write_text(str(DISK_MIB))
            self.path(host, "devices").mkdir()
        group.symlink_to(f"{DIRECTORY}/devices")  # another directory on each host
        try:
            yield group.name
        finally:
            group.unlink()
            for host in self.lab.hosts:
                for link in self.path(host, "devices").iterdir():
                    subprocess.run(["losetup", "-d", os.readlink(link)], check=False)

    def replace(self, host):
        """The host gets a new and empty disk. Its processes keep what they have open."""
        self.image(host).unlink()
        for link in self.path(host, "devices").glob("*"):
            subprocess.run(["losetup", "-d", os.readlink(link)], check=True)
            link.unlink()

    def make_thin(self, cluster):
        """A full disk does no harm to an image that has all of its blocks."""
        cluster.ctl("pause", GUEST)
        for host in roles(cluster)[:2]:
            subprocess.run(["fallocate", "--dig-holes", self.image(host)], check=True)
        cluster.ctl("unpause", GUEST)

    def fill(self, host):
        with contextlib.suppress(OSError), self.path(host, "filler").open("wb", buffering=0) as filler:
            while filler.write(bytes(1 << 20)):
                pass

    def empty(self, host):
        self.path(host, "filler").unlink(missing_ok=True)


@contextlib.contextmanager
def cluster_with_own_disks(name, kind, directory, hosts=3):
    """Yields a cluster with a replicated pool of this kind ("dir" or "lvm") on its `disks`, and the guest."""
    if kind == "lvm" and subprocess.run(["losetup", "-f"], capture_output=True, check=False).returncode:
        pytest.fail("this machine has no loop devices")
    with make_lab(name, hosts=hosts) as lab, contextlib.ExitStack() as stack:
        cluster = Cluster(lab)
        cluster.disks = OwnDisks(lab, directory)
        place = DIRECTORY if kind == "dir" else stack.enter_context(cluster.disks.as_volume_groups())
        cluster.disks.boot_hosts()
        cluster.create_all(pool=False)
        cluster.ctl("pool", "create", POOL, f"{kind}:{place}", "--replicas", "2")
        add_guest(cluster)
        yield cluster


def add_guest(cluster):
    cluster.add_guest(GUEST, volume_mib=64, **CONFIG)


def image(cluster, host):
    """Without OwnDisks."""
    return cluster.lab.host_path(host, f"{DIRECTORY}/{GUEST}.raw")


def volume(cluster):
    return next(v for v in cluster.json("vol", "list", host=quorate_host(cluster)) if v["name"] == GUEST)


def replica(cluster):
    return volume(cluster).get("replica") or {"state": "none"}


def wait_replica(cluster, state, timeout=90):
    """A replica that has missed no write keeps the state "current" when its image fails. That does not count."""

    def reached():
        now = volume(cluster)
        if state == "current" and now["replica_set"]["secondary"].get("fault"):
            return False
        return (now.get("replica") or {}).get("state") == state

    wait_until(f"the other replica of {POOL}/{GUEST} is {state}", reached, timeout)


def roles(cluster):
    """The hosts of the guest, of the other replica, and the remaining ones."""
    now = volume(cluster)
    both = now["host"], now["replica"]["host"]
    return *both, *(host for host in cluster.lab.hosts if host not in both)


def wait_writes(cluster):
    """Until the guest's disk has acknowledged further writes."""

    def records():
        tick = cluster.lab.observer.wait_tick(cluster.guests[GUEST], since=time.monotonic(), timeout=60)
        return tick.disk_records if tick else 0

    before = wait_until("the guest has read its disk", records, 90)
    wait_until("the guest writes", lambda: records() > before + 10, 90)


def acknowledged(cluster, since):
    """Returns, for each boot of the guest, the first and the last number of records that it told the observer."""
    counts = {}
    for tick in cluster.lab.observer.ticks(cluster.guests[GUEST], since=since):
        if tick.disk_records:
            counts[tick.boot] = counts.get(tick.boot, (tick.disk_records,))[0], tick.disk_records
    return counts


def assert_nothing_lost(counts, path):
    """Counting the records would not do: a guest that starts from an old replica writes the missing numbers again."""
    content = path.read_bytes()
    assert counts, "the guest has not written"
    for boot, (first, last) in counts.items():
        for number in range(first, last):
            _, writer, seq, *_ = disklog.RECORD.unpack_from(content, number * RECORD_BYTES)
            assert (writer, seq) == (boot, number), f"{path} lacks record {number} of boot {boot:x}"


def are_equal(first, second):
    """Compares two images up to their superblocks, whose generations follow each other with a delay."""
    size = first.stat().st_size - SUPERBLOCK_BYTES
    return subprocess.run(["cmp", "-n", str(size), first, second], check=False).returncode == 0


def assert_both_have_all(cluster, image_of, since):
    """When the log calls the other replica current, both are equal and have every write that was acknowledged."""
    wait_replica(cluster, "current")
    wait_writes(cluster)
    counts = acknowledged(cluster, since)
    cluster.ctl("pause", GUEST)
    wait_replica(cluster, "current")
    images = [image_of(host) for host in roles(cluster)[:2]]
    for path in images:
        assert_nothing_lost(counts, path)
    assert are_equal(*images)
    cluster.ctl("unpause", GUEST)
    assert not cluster.lab.observer.faults(cluster.guests[GUEST], since=since)
