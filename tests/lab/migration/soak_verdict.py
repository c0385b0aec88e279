"""Checks the state after each step of a soak test, and which reboots of a guest a host failure explains.

The witnesses are the guests (their memory, their disk), the observer of their ticks, the processes and files of the
hosts, and the
lab's own record of which host lost its power when.
"""

import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

from lab.support.failover import LATE_TICK_S, disklog, query_domain, qemus, quorate_host
from labkit.cluster import wait_until
from labkit.layout import LabError

TASKS_END_S = 120  # the longest wait of the product itself: a post-copy whose source is cut off, and its HA restart
CLEAN_S = 30
MOVING = ("migrate", "restore", "start")
LIVE_LEASES = ("held", "claim", "handed")
LIST = """
ls /run/gantry/domains; echo --
ls /sys/class/net | grep ^vif; echo --
ss -Htn state established '( sport = :8002 or dport = :8002 )'
"""


class Verdict:
    """Notes how the guests are before a step; check() says what became of them."""

    def __init__(self, cluster):
        self.cluster, self.observer = cluster, cluster.lab.observer
        self.began = time.monotonic()
        self.before = {guest: query_domain(cluster, guest) for guest in cluster.guests}
        self.ticks = {guest: self.observer.wait_tick(address) for guest, address in cluster.guests.items()}
        self.last_task = max(int(task["id"]) for task in cluster.json("task", "list"))

    def tasks(self):
        return [
            task
            for task in self.cluster.json("task", "list", host=quorate_host(self.cluster))
            if int(task["id"]) > self.last_task
        ]

    def check(self, killed=()):
        """The step's tasks, and how many guests booted anew; AssertionError or LabError if anything is not as it must
        be.

        killed: (guest, host, wall time) of each QEMU that the step ended.
        """
        wait_until("no task is left", lambda: all(task["state"] != "running" for task in self.tasks()), TASKS_END_S)
        tasks = self.tasks()
        for task in tasks:
            assert (
                task["state"] == "done" or task["reason"]
            ), f"task {task['id']} ended as {task['state']} and says no reason"
        restarts = 0
        for guest in self.cluster.guests:
            lost = sorted(
                [*self.hosts_lost(), *((host, at) for name, host, at in killed if name == guest)],
                key=lambda one: one[1],
            )
            restarts += self.check_guest(guest, [task for task in tasks if task["domain_name"] == guest], lost)
        self.check_hosts()
        return tasks, restarts

    def check_guest(self, guest, tasks, lost):
        domain = wait_until(f"{guest} runs", lambda: self.runs(guest), 90)
        boot = wait_until(f"{guest} ticks and writes", lambda: self.writes(guest), 90)
        wait_until(f"one QEMU of {guest}, on {domain['host']}", lambda: self.one_qemu(guest), CLEAN_S)
        restarts = self.check_ticks(guest, boot)
        allowed = restarts_allowed(self.before[guest]["host"], tasks, lost)
        assert restarts <= allowed, f"{guest} booted {restarts} times anew, where {allowed} are explained: {lost}"
        if not restarts:
            home = [
                self.before[guest]["host"],
                *(task["destination"] for task in tasks if task["kind"] in MOVING and task["state"] == "done"),
            ][-1]
            assert domain["host"] == home, f"{guest} is on {domain['host']}, but it was moved to {home}"
        self.check_volume(guest, boot)
        wait_until(f"the lease of {guest} is with its owner alone", lambda: self.lease_is_right(guest), CLEAN_S)
        output = wait_until(f"{guest} speaks", lambda: self.verify(guest), 90)
        assert "VERIFY ok" in output, f"{guest}: {output}"
        return restarts

    def verify(self, guest):
        """What the guest says of its memory; None while its host's agent is only being started again."""
        try:
            return self.cluster.console(guest, "verify", "VERIFY", timeout=20, host=quorate_host(self.cluster))
        except LabError:
            return None

    def hosts_lost(self):
        """(host, wall time) of each loss of power since the step began, fences among them."""
        return [
            (event["host"], event["time"])
            for event in self.cluster.lab.events()
            if event["event"] == "powered-off" and event["monotonic"] > self.began
        ]

    def runs(self, guest):
        domain = query_domain(self.cluster, guest)
        return domain if domain and domain["state"] == "running" else None

    def writes(self, guest):
        """The boot that ticks now and has written to its disk a moment ago."""
        ticks = self.observer.ticks(self.cluster.guests[guest], since=time.monotonic() - 2.5)
        if (
            not ticks
            or ticks[-1].time < time.monotonic() - 0.5
            or ticks[-1].disk_records <= ticks[0].disk_records
            or ticks[0].boot != ticks[-1].boot
        ):
            return None
        return ticks[-1].boot

    def one_qemu(self, guest):
        found = qemus(self.cluster, guest)
        return [(host, len(pids)) for host, pids in found.items()] == [(query_domain(self.cluster, guest)["host"], 1)]

    def check_ticks(self, guest, boot):
        """No fault in memory, disk or order, no two boots at once, the last one runs. How often the guest booted
        since the step began."""
        address = self.cluster.guests[guest]
        bad = self.observer.faults(address, since=self.began)
        assert not bad, f"{guest}: {len(bad)} ticks speak of damage, the first: {bad[0]}"
        ticks = self.observer.ticks(address, since=self.began)
        order = list(dict.fromkeys([self.ticks[guest].boot, *(tick.boot for tick in ticks)]))
        assert order[-1] == boot, f"{guest}: boot {boot:x} runs, but {order[-1]:x} began last"
        for old, new in zip(order, order[1:]):
            ended = max((tick.time for tick in ticks if tick.boot == old), default=self.began)
            began = min(tick.time for tick in ticks if tick.boot == new)
            assert (
                ended < began + LATE_TICK_S
            ), f"{guest}: boot {old:x} ticked {ended - began:.2f} s after {new:x} had begun"
        return len(order) - 1

    def check_volume(self, guest, boot):
        """Its chain of records is whole, nothing that the disk acknowledged is missing, and no two boots wrote in
        turns."""
        acknowledged = max(
            tick.disk_records for tick in self.observer.ticks(self.cluster.guests[guest], since=self.began)
        )
        volume = next(
            path for path in self.cluster.lab.store_path().glob(f"{guest}.*") if path.suffix in (".raw", ".qcow2")
        )
        found, writers = read_volume(volume)
        assert found["ok"], f"{guest}: {volume.name}: {found['error']}"
        assert (
            found["records"] >= acknowledged
        ), f"{guest}: {acknowledged} records were acknowledged, {found['records']} are there"
        assert writers[-1] == boot and len(set(writers)) == len(
            writers
        ), f"{guest}: {boot:x} runs, wrote: {[f'{one:x}' for one in writers]}"

    def lease_is_right(self, guest):
        domain = query_domain(self.cluster, guest)
        live = []
        for record in self.cluster.lab.store_path(f".gantry/{guest}").glob("lease.*"):
            _, generation, _, _, host = record.name.split(".")
            state = record.read_text().split("state=")[1].split()[0]
            live += [(host, int(generation), state)] * (state in LIVE_LEASES)
        return live == [(domain["host"], int(domain["generation"]), "held")]

    def check_hosts(self):
        """Each host has the directories, taps and memory of its own domains and nothing else; the pool holds no
        image."""

        def homes():
            return {guest: query_domain(self.cluster, guest) for guest in self.cluster.guests}

        for host in self.cluster.lab.hosts:
            wait_until(f"nothing is left over on {host}", lambda: leftovers(self.cluster, host, homes()) == [], CLEAN_S)
        images = [path.name for path in self.cluster.lab.store_path().iterdir() if ".image" in path.name]
        assert not images, f"images are left in the pool: {images}"


def restarts_allowed(home, tasks, lost):
    """How many new boots the deaths of hosts, or of QEMUs on them, explain: of those that held the guest, or a part
    of its memory that was still to be sent."""
    allowed = 0
    for host, at in lost:
        holders = {home}
        for task in tasks:
            if task["kind"] not in ("migrate", "save", "restore") or at * 1000 < int(task["created_ms"]):
                continue
            if task["kind"] != "migrate":
                holders |= {
                    task["source"],
                    task["destination"],
                }  # an image whose guest may have run by then boots instead
            elif task["committed"]:
                holders = {task["destination"]} | (
                    {task["source"]} if task["post_copy"] and task["state"] != "done" else set()
                )
        allowed += allowed > 0 or host in holders  # after the first one it may have been anywhere
    return allowed


def leftovers(cluster, host, domains):
    """What a host has that it should not have, as texts."""
    here = [domain for domain in domains.values() if domain["host"] == host]
    listed = cluster.lab.exec(host, ["sh", "-c", LIST]).stdout.split("--\n")
    directories, taps, connections = (part.splitlines() for part in listed)
    wrong = sorted(set(directories) ^ {domain["spec"]["uuid"] for domain in here})
    if len(taps) != len(here):
        wrong.append(f"{len(taps)} taps for {len(here)} domains")
    seen = cluster.host(host, quorate_host(cluster))
    kept = (
        int(seen["memory_bytes"])
        - int(seen["memory_free_bytes"])
        - sum(int(domain["spec"]["memory_bytes"]) * 129 // 128 + (96 << 20) for domain in here)  # with QEMU's overhead
    )
    if kept:
        wrong.append(f"{kept} bytes of memory are kept")
    return wrong + connections


def read_volume(volume):
    """disklog's verdict, and the boots that wrote, each as often as it took over from another one."""
    with tempfile.TemporaryDirectory() as directory:
        raw = Path(directory) / "raw"
        subprocess.run(["qemu-img", "convert", "-U", "-O", "raw", str(volume), str(raw)], check=True)
        with open(raw, "rb") as opened:
            found = disklog.check(opened)
            writers = []
            opened.seek(0)
            for _ in range(found["records"]):
                boot = disklog.RECORD.unpack(opened.read(512))[1]  # each was checked already
                if not writers or writers[-1] != boot:
                    writers.append(boot)
    return found, writers


def count(tasks):
    """What became of the moves, saves and failovers of a step."""
    names = {"migrate": "moves", "save": "saves", "restore": "restores", "failover": "failovers"}
    return Counter(
        f"{names[task['kind']]}{' by post-copy' if task['post_copy'] else ''} {task['state']}"
        for task in tasks
        if task["kind"] in names
    )
