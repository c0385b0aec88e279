"""A part of tools/bench links: how soon a guest is reachable after its bridge was created again.

Both times end with the guest's next tick at the observer. A repair begins with the commands that create the bridge, a
start with `clusterctl start`. The guest has no operating system and no disk, so no start is shorter.
"""

import os
import time

from labkit import Lab
from labkit.cluster import Cluster
from labkit.layout import LabError

from .bench_log import middle

HOST = "hostA"
RUNS_MAX = 10
CABLE = "ip link add nic9 up type veth peer name veth9 && ip link set veth9 master gbr0 up"
IFUP = "ip link add br9 type bridge && ip link set nic9 master br9 && ip link set br9 up"


def until_tick_ms(lab, address, argv):
    time.sleep(0.3)  # for the ticks that were on their way
    began = time.monotonic()
    lab.exec(HOST, argv)
    if not (tick := lab.observer.wait_tick(address, since=began)):
        raise LabError(f"the guest is not reachable after {argv}")
    return round((tick.time - began) * 1000, 1)


def measure_tap_repair(build, runs):
    repairs, starts = [], []
    with Lab(f"bench-tap-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        lab.exec(HOST, ["sh", "-c", f"{CABLE} && {IFUP}"])
        address = cluster.add_guest("web", bare=True, disk=False, memory=32, mb=1, rate=0, extra="gw.tick_ms=2",
                                    more=["vif = ['bridge=br9']"])
        for _ in range(min(runs, RUNS_MAX)):
            lab.exec(HOST, ["ip", "link", "del", "br9"])
            repairs.append(until_tick_ms(lab, address, ["sh", "-c", IFUP]))
            cluster.ctl("destroy", "web")
            starts.append(until_tick_ms(lab, address, ["clusterctl", "start", "web"]))
    ratio = round(middle(repairs) / middle(starts), 3)
    print(f"links: a tap is repaired in {middle(repairs):.0f} ms, which is {ratio} of a start (at most 1)")
    return {"tap_repair_to_start": ratio, "tap_repair_ms": repairs, "start_ms": starts}
