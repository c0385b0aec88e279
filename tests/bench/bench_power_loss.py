"""tools/bench failover --only power-loss: the time from a power loss until the guest runs again.

Each run has a new cluster of three hosts with its release's defaults, so that no run inherits a probation or a
restart delay. Runs of this tree and of the last release alternate, and both lose the same host. The observer ends the
measurement, at the first packet of the guest's next boot. The cluster's events only divide that time into parts.
"""

import os
import tempfile
import time
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import GUEST_OPTIONS, LabError
from labkit.qmp import Qmp

from .bench_log import BUSY_WARN, busy_elsewhere, middle

LIMIT = 1.2  # of this tree's median to that of the last release
SETTLE_S = 3


def raw_start(lab, memory, mb):
    """Seconds from QEMU's exec to an answer on QMP, in a host of the lab."""
    kernel, initrd = lab.guest_files()
    with tempfile.TemporaryDirectory(prefix="gantry-bench-") as directory:
        began = time.monotonic()
        process = lab.spawn(
            "hostA",
            [
                "qemu-system-x86_64",
                "-accel",
                lab.accel,
                "-M",
                "pc-q35-7.2",
                "-display",
                "none",
                "-nodefaults",
                "-no-user-config",
                "-m",
                f"{memory}",
                "-kernel",
                str(kernel),
                "-initrd",
                str(initrd),
                "-append",
                f"{GUEST_OPTIONS} gw.mb={mb}",
                "-qmp",
                f"unix:{directory}/qmp,server=on,wait=off",
            ],
        )
        try:
            Qmp(f"{directory}/qmp")
            return time.monotonic() - began
        finally:
            process.kill()
            process.wait()


def wait_next_boot(lab, address, boot, since):
    def first_tick():
        return next((tick for tick in lab.observer.ticks(address, since) if tick.boot != boot), None)

    return wait_until("the guest runs again", first_tick, 120)


def lose_power(build, run, memory):
    """Returns the seconds of one failover and of its parts."""
    with Lab(f"bench-power-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster, home = Cluster(lab, default_token=True), lab.hosts[run % len(lab.hosts)]
        cluster.create_all()
        address = cluster.add_guest("bench", home, memory=memory, mb=4, rate=0, bare=True, extra="gw.tick_ms=10")
        raw_start_s = raw_start(lab, memory, 4)
        time.sleep(SETTLE_S + run % 10 / 10)  # at different moments between two pings
        boot = lab.observer.last_tick(address).boot
        killed, killed_ms = time.monotonic(), time.time() * 1000
        lab.kill(home)
        tick = wait_next_boot(lab, address, boot, killed)
        lost, dead = (int(cluster.events(kind, killed_ms)[0]["time_ms"]) for kind in ("host-lost", "host-dead"))
    total_s = tick.time - killed
    return {
        "total_s": total_s,
        "detect_s": (lost - killed_ms) / 1000,
        "fence_s": (dead - lost) / 1000,
        "own_s": total_s - (dead - killed_ms) / 1000,
        "raw_start_s": raw_start_s,
    }


def bench_power_loss(build, before, runs, memory):
    if not Path(before, "clusterd/daemon/clusterd").exists():
        raise LabError(f"{before} has no programs: run 'tools/release build --release'")
    builds, busy = [("gantry", build), ("before", before)], []
    measured = {name: [] for name, _ in builds}
    for run in range(runs):
        busy.append(busy_elsewhere())
        for name, its_build in builds[:: -1 if run % 2 else 1]:
            parts = {part: round(seconds, 3) for part, seconds in lose_power(its_build, run, memory).items()}
            measured[name].append(parts)
            print(f"run {run + 1}, {name}: " + ", ".join(f"{part} {s:.2f}" for part, s in parts.items()), flush=True)
    result = {name: {part: middle([run[part] for run in its]) for part in its[0]} for name, its in measured.items()}
    ratio = round(result["gantry"]["total_s"] / result["before"]["total_s"], 3)
    print(f"power loss: {ratio} times the last release (at most {LIMIT}: {'' if ratio <= LIMIT else 'NOT '}reached)")
    if middle(busy) > BUSY_WARN:
        print(f"other work used {middle(busy):.0%} of this machine's CPU time")
    return {**result, "power_loss_to_before": ratio, "busy_elsewhere": middle(busy), "runs": measured}
