"""tools/bench failover --only harm: what faults cost after which every host and every guest could simply go on.

Clusters of two, three and five hosts run at the same time, with the product's defaults and deadlines. Each host has a
fence device and a guest with a disk in the NFS pool. Only the lab counts: its observer hears the guests on their own
network, and its journal has each loss of power. A real power loss at the end proves that both would have noticed.
"""

import itertools
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import LabError

FAULTS = 50
SIZES = (2, 3, 5)
GAP_S, SWITCH_S, DAEMON_S, SLOW_DISK_S = 10, 300, 90, 60
SYNC_S = 10  # of a slow disk, in its longest fault
SILENCE_MAX_S = 5  # a guest that sends nothing for longer counts as stopped, even if it keeps its memory
AFTERMATH_S = 10  # later harm counts for the next fault
LAST_AFTERMATH_S = 40


def cut_cable(direction, cluster, host, seconds):
    cluster.lab.cut(host, direction)
    time.sleep(seconds)
    cluster.lab.heal()


def reboot_switch(cluster, _host, seconds):
    cluster.lab.cut_switch()
    time.sleep(seconds)
    cluster.lab.heal()


def reboot_link_switch(cluster, _host, seconds):
    """The storage and the fence devices have networks of their own."""
    cluster.lab.cut_link(0)
    time.sleep(seconds)
    cluster.lab.heal()


def is_on(cluster, host):
    return any(known["name"] == host and known["power"] == "on" for known in cluster.status())


def disturb_daemon(action, daemon, cluster, host, seconds):
    cluster.lab.service(host, action, daemon)
    time.sleep(seconds)
    if is_on(cluster, host):
        if cluster.lab.services(host)[daemon]["pid"]:
            cluster.lab.service(host, "cont", daemon)
        cluster.lab.service(host, "start", daemon)


def slow_down_disk(cluster, host, seconds):
    """Commands keep the log busy."""
    cluster.lab.slow_disk(host, 0)
    cluster.wait_online(host)
    cluster.lab.slow_disk(host, SYNC_S * seconds / SLOW_DISK_S)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        cluster.ctl("notes", f"on-{host}", time.monotonic(), check=False)
        time.sleep(1)
    if is_on(cluster, host):
        cluster.lab.slow_disk(host, 0)


KINDS = {  # the function that injects and repairs it, and its longest duration
    "gap": (partial(cut_cable, "both"), GAP_S),
    "stopped-clusterd": (partial(disturb_daemon, "stop", "clusterd"), DAEMON_S),
    "slow-disk": (slow_down_disk, SLOW_DISK_S),
    "hung-agent": (partial(disturb_daemon, "pause", "gantry-agent"), DAEMON_S),
    "gap-in": (partial(cut_cable, "in"), GAP_S),
    "switch": (reboot_switch, SWITCH_S),
    "starved-clusterd": (partial(disturb_daemon, "starve", "clusterd"), DAEMON_S),
    "stopped-agent": (partial(disturb_daemon, "stop", "gantry-agent"), DAEMON_S),
    "gap-out": (partial(cut_cable, "out"), GAP_S),
    "link-switch": (reboot_link_switch, SWITCH_S),
    "hung-clusterd": (partial(disturb_daemon, "pause", "clusterd"), DAEMON_S),
    "stopped-corosync": (partial(disturb_daemon, "stop", "corosync"), DAEMON_S),
}


def plan_faults(count, sizes, kinds, seconds_max):
    """Returns (kind, index of the host, seconds) of the faults of each size, the same in each run. A cluster first has
    each kind for its longest duration, and then shorter ones. Each begins with another kind, for short runs."""
    plans, draw = {}, random.Random(0)
    for index, size in enumerate(sizes):
        plans[size] = []
        for number in range(len(range(index, count, len(sizes)))):
            kind = kinds[(number + index * len(kinds) // len(sizes)) % len(kinds)]
            longest = min(KINDS[kind][1], seconds_max or SWITCH_S)
            seconds = longest if number < len(kinds) else round(longest * draw.uniform(0.1, 1), 1)
            plans[size].append((kind, draw.randrange(size), seconds))
    return plans


class Harm:
    """Each count covers the time since the one before."""

    def __init__(self, cluster):
        self.cluster, self.since = cluster, time.monotonic()
        self.boots = {name: cluster.lab.observer.last_tick(address).boot for name, address in cluster.guests.items()}

    def count(self):
        lab, since, self.since = self.cluster.lab, self.since, time.monotonic()
        stopped, silences = [], []
        for name, address in self.cluster.guests.items():
            ticks = lab.observer.ticks(address, since, self.since)
            times = [since, *(tick.time for tick in ticks), self.since]
            silences.append(max(later - earlier for earlier, later in itertools.pairwise(times)))
            if silences[-1] > SILENCE_MAX_S or any(tick.boot != self.boots[name] for tick in ticks):
                stopped.append(name)
            self.boots[name] = ticks[-1].boot if ticks else None
        events = [event for event in lab.events() if since < event["monotonic"] <= self.since]
        fenced = [event["host"] for event in events if event["event"] == "powered-off"]
        return {"guests_stopped": stopped, "hosts_fenced": fenced, "longest_silence_s": round(max(silences), 2)}


def recover(cluster):
    """Returns when each host is online, and its guest runs there."""
    cluster.switch_on(timeout=180)
    for host in cluster.hosts:
        name = f"on-{host}"
        if cluster.wait_state(name, "running", 120)["host"] != host:
            wait_until(f"{name} is back", partial(migrate_back, cluster, name, host), 120, 2)
        if not cluster.lab.observer.wait_tick(cluster.guests[name]):
            raise LabError(f"{name} is said to run, but sends nothing")


def migrate_back(cluster, name, host):
    cluster.ctl("migrate", name, host, check=False)
    return cluster.domain(name).get("host") == host


def prove_counts(cluster, harm):
    """No harm would be no result if the cluster never failed over, or the lab never noticed."""
    host, killed = cluster.hosts[-1], time.monotonic()
    cluster.lab.kill(host)
    if not cluster.lab.observer.wait_tick(cluster.guests[f"on-{host}"], timeout=120):
        raise LabError(f"the guest of {host} does not run {time.monotonic() - killed:.0f} s after a power loss")
    counted = harm.count()
    if f"on-{host}" not in counted["guests_stopped"] or host not in counted["hosts_fenced"]:
        raise LabError(f"the power loss of {host} was counted as {counted}")


def measure_cluster(build, size, plan):
    runs = []
    with Lab(f"bench-harm{size}-{os.getpid()}", hosts=size, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, default_token=True)
        cluster.create_all()
        for host in lab.hosts:
            cluster.add_guest(f"on-{host}", host, memory=32, mb=1, rate=0, bare=True, extra="gw.tick_ms=200")
        harm = Harm(cluster)
        for number, (kind, index, seconds) in enumerate(plan, 1):
            host = lab.hosts[index]
            KINDS[kind][0](cluster, host, seconds)
            recover(cluster)
            time.sleep(AFTERMATH_S if number < len(plan) else LAST_AFTERMATH_S)
            recover(cluster)
            runs.append({"hosts": size, "fault": kind, "host": host, "seconds": seconds, **harm.count()})
            print(", ".join(f"{key} {value}" for key, value in runs[-1].items()), flush=True)
        prove_counts(cluster, harm)
    return runs


def bench_harm(build, count, sizes=None, kinds=None, seconds_max=None):
    plans = plan_faults(count, sorted(set(sizes or SIZES)), kinds or list(KINDS), seconds_max)
    with ThreadPoolExecutor(len(plans)) as pool:
        clusters = [pool.submit(measure_cluster, build, size, plan) for size, plan in plans.items() if plan]
    runs = [run for cluster in clusters for run in cluster.result()]
    stopped, fenced = (sum(len(run[key]) for run in runs) for key in ("guests_stopped", "hosts_fenced"))
    print(f"harm: {len(runs)} faults have stopped {stopped} guests and fenced {fenced} hosts (at most 0 and 0)")
    return {
        "faults": len(runs),
        "guests_stopped": stopped,
        "hosts_fenced": fenced,
        "longest_silence_s": max(run["longest_silence_s"] for run in runs),
        "runs": runs,
    }
