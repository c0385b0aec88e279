"""Guests for the two hosts of a KvmLab, and the checks that they use KVM and are undamaged."""

import itertools
import json
import time

from labkit.cluster import POOL, wait_until
from labkit.io_guest import shell

addresses = (f"10.80.0.{number}" for number in itertools.cycle(range(51, 250)))
# Each tick and each rewritten page costs the emulator several exits of the nested guest.
BARE = {"bare": True, "memory": 32, "mb": 2, "rate": 0, "extra": "gw.tick_ms=100"}
LINUX = {"memory": 160, "mb": 2, "rate": 0, "extra": "gw.tick_ms=500 gw.disk_ms=1000"}


class Guest:
    """A domain with the lab's bare guest or its Linux."""

    def __init__(self, cluster, name, bare, disk):
        self.cluster, self.name, self.bare, self.disk = cluster, name, bare, disk
        self.address = cluster.guests[name]
        self.boot = None

    def ctl(self, command, *arguments, **options):
        """Runs `clusterctl COMMAND NAME ARGUMENTS`; the command may have two words."""
        return self.cluster.ctl(*command.split(), self.name, *arguments, **{"timeout": 180, **options})

    def host(self):
        return self.cluster.domain(self.name)["host"]

    def other_host(self):
        here = self.host()
        return next(host for host in self.cluster.hosts if host != here)

    def migrate(self, *options):
        """Migrates it to the other host, and returns the migration's figures."""
        there = self.other_host()
        output = self.ctl("migrate", there, "--progress", "json", *options).stdout
        assert self.host() == there
        return json.loads(output.splitlines()[-1])["figures"]

    def tick(self):
        tick = self.cluster.lab.observer.wait_tick(self.address, since=time.monotonic(), timeout=120)
        assert tick, f"{self.name} is silent"
        return tick

    def wait_booted(self):
        """Waits for another boot than the last known one."""
        self.boot = wait_until(f"{self.name} has booted", lambda: {self.tick().boot} - {self.boot}, 120).pop()

    def console(self, command, expect):
        return self.cluster.console(self.name, command, expect, timeout=120, again=3600)

    def shell(self, command):
        return shell(self.cluster, self.name, command, 120)

    def on_qemu(self, script):
        """Runs a shell script on its host, with the ID of its QEMU's process in $pid. Returns the output."""
        find = f"pid=$(pgrep -f '^[^ ]*qemu-system.* [g]uest={self.name},')"
        return self.cluster.lab.exec(self.host(), ["sh", "-ec", f"{find}; {script}"]).stdout

    def assert_uses_kvm(self):
        """By what the host's kernel knows of its QEMU: a vCPU of KVM, vhost-net, the profile, a user of its own."""
        state = self.on_qemu("ls -l /proc/$pid/fd; cat /proc/$pid/attr/current /proc/$pid/status; pgrep -l vhost-$pid")
        profile = f"gantry-{self.cluster.domain(self.name)['spec']['uuid']} (enforce)"
        for expected in ("kvm-vcpu:0", "/dev/vhost-net", " vhost-", profile, "Seccomp:\t2"):
            assert expected in state
        assert "Uid:\t0" not in state

    def assert_intact(self):
        """The same boot runs with KVM, and finds its memory and its disk as it has written them."""
        tick = self.tick()
        assert (tick.boot, tick.verify_errors, tick.disk_errors) == (self.boot, 0, 0)
        self.assert_uses_kvm()
        assert "VERIFY ok" in self.console("verify", "VERIFY")
        if self.disk and self.bare:
            assert self.console("check", "DISK checked").endswith(" bad=0")
        elif self.disk:
            wait_until(f"{self.name} writes", lambda: self.tick().disk_records > tick.disk_records, 60)
            assert not self.tick().disk_errors


class Guests:
    def __init__(self, cluster):
        self.cluster = cluster

    def add(
        self, name, *more, linux=False, pool=POOL, size="2M", volume_format="qcow2", host="hostA", fill=True, **config
    ):
        """Starts a guest with a volume in `pool` (None: without a disk), which the bare guest fills.
        more: lines of its file; config: arguments of Cluster.guest_config()."""
        if pool:
            self.cluster.ctl("vol", "create", f"{pool}/{name}", size, "--format", volume_format, host=host)
            more = (f"disk = ['{pool}/{name},{volume_format},xvda,rw']", *more)
        config = (LINUX if linux else BARE) | config
        self.cluster.add_guest(name, host, next(addresses), wait=False, at=host, disk=False, more=more, **config)
        guest = Guest(self.cluster, name, not linux, bool(pool))
        guest.wait_booted()
        if pool and fill and not linux:
            assert guest.console("fill", "DISK filled").endswith("bad=0")
        return guest

    def delete_all(self):
        """Deletes all domains and volumes of the cluster."""
        for domain in self.cluster.json("list"):
            self.cluster.ctl("destroy", domain["name"], check=False)
            self.cluster.ctl("undefine", domain["name"], "--yes")
        for volume in self.cluster.json("vol", "list"):
            self.cluster.ctl("vol", "delete", f"{volume['pool']}/{volume['name']}", "--yes")
        self.cluster.guests.clear()
