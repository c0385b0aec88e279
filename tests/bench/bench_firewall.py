"""tools/bench firewall:

- fw.rate_ratio_100_rules: TCP between two guests that both have 100 rules, of which the last one allows it, divided by
  the rate without a firewall. The guests are network namespaces, so no QEMU hides the cost (tests/bench/port_load.c).
- fw.update_ms_1000_domains: the sum of two times, because one machine cannot run 1000 guests. command_ms: in a cluster
  with 1000 protected domains, from the start of `clusterctl fw add` to the first frame that the new rule allows.
  host_ms: what a host needs to replace the rules of 1000 taps.
- fw.first_frame_leaks: frames that arrive from a guest that may send nothing, and that tries from its first moment,
  over starts, migrations and a failover.
"""

import json
import os
import statistics
import subprocess
import time
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import LabError

from .bench_takeover import bench_takeover

DOMAINS = 1000
CLONES_AT_ONCE = 200
GUEST = "probe"
TICKS = ("out", "udp/7900", "to", "any")


def wait_refused(cluster):
    """Until the guest has tried again."""

    def refused():
        return int(cluster.json("fw", "show", "jail")["sets"][0]["refused_out"])

    before = refused()
    wait_until("the firewall refuses its ticks", lambda: refused() > before, 60)


def first_frame_leaks(cluster, runs):
    address = cluster.add_guest(GUEST, "hostB", wait=False, memory=64, mb=4, rate=1, disk=False, bare=True)
    for _ in range(runs):
        wait_refused(cluster)
        cluster.ctl("migrate", GUEST, "hostC" if cluster.domain(GUEST)["host"] == "hostB" else "hostB")
        wait_refused(cluster)
        cluster.ctl("destroy", GUEST)
        cluster.ctl("start", GUEST)
    lost = cluster.domain(GUEST)["host"]
    cluster.lab.kill(lost)
    wait_until("it has failed over", lambda: cluster.domain(GUEST).get("host") not in (lost, None, ""), 120)
    cluster.wait_state(GUEST, "running")
    cluster.switch_on(lost)
    wait_refused(cluster)
    return len(cluster.lab.observer.ticks(address))


def add_domains(cluster):
    host = cluster.any_host()
    cluster.put_file(host, "/run/idle.cfg", cluster.guest_config("idle", "", memory=64, disk=False, bare=True))
    cluster.ctl("create", "/run/idle.cfg", host=host)
    cluster.ctl("destroy", "idle")
    for first in range(3, DOMAINS + 1, CLONES_AT_ONCE):
        last = min(first + CLONES_AT_ONCE - 1, DOMAINS)
        cluster.ctl("clone", "idle", f"idle[{first}-{last}]", "--no-start")


def command_ms(cluster):
    host = cluster.any_host()
    began = time.monotonic()
    cluster.ctl("fw", "add", "jail", *TICKS, host=host)
    tick = cluster.lab.observer.wait_tick(cluster.guests[GUEST], since=began)
    if not tick:
        raise LabError("the new rule lets no tick pass")
    cluster.ctl("fw", "remove", "jail", *TICKS)
    wait_refused(cluster)
    return (tick.time - began) * 1000


def bench_firewall(build, runs):
    load = [Path(build) / "tests" / "bench" / "port_load", "firewall"]
    loads = [json.loads(subprocess.run(load, check=True, capture_output=True, timeout=600).stdout) for _ in range(runs)]
    with Lab(f"bench-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        cluster.ctl("fw", "add", "jail", "out", "none")
        cluster.ctl("fw", "add", "jail", "in", "icmp", "from", "@all")
        cluster.ctl("fw", "use", "jail", "--for", "@all")
        leaks = first_frame_leaks(cluster, runs)
        add_domains(cluster)
        commands = [round(command_ms(cluster), 1) for _ in range(3 * runs)]
    result = {key: statistics.median(run[key] for run in loads) for key in loads[0]}
    result["command_ms"] = statistics.median(commands)
    figures = {
        "fw.rate_ratio_100_rules": result["rate_ratio"],
        "fw.update_ms_1000_domains": round(result["command_ms"] + result["host_ms"], 1),
        "fw.first_frame_leaks": leaks,
    }
    takeover = bench_takeover(build, runs)
    return {**result, "runs": {"loads": loads, "command_ms": commands} | takeover["runs"],
            "figures": figures | takeover["figures"]}
