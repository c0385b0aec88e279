"""tools/bench drain: `clusterctl host drain` compared with the same migrations started manually, several at a time.

Twenty domains leave hostA for two other hosts. By hand means one `clusterctl migrate` after the other in each of N
shells, to each of the other hosts in turn; the best N is what the drain is compared with. Afterwards the domains come
back as they went, which is not measured. One guest ticks fast enough to show its silences in a drain.
"""

import os
import time
from concurrent.futures import ThreadPoolExecutor

from labkit import Lab
from labkit.cluster import Cluster, wait_until

from . import silence
from .bench_domains import raise_cpu_count
from .bench_log import BUSY_WARN, busy_elsewhere, middle
from .bench_migration import BARE_MIB

DOMAINS = 20
MEMORY_MIB = 128
HOME = "hostA"
BY_HAND = (1, 2, 4, 8)
LIMIT = 1.15  # of the drain's time to the best by hand


def add_domains(cluster):
    names = [f"drain{number}" for number in range(DOMAINS)]
    for name in names:
        cluster.add_guest(
            name,
            host=HOME,
            memory=MEMORY_MIB,
            mb=MEMORY_MIB - BARE_MIB,
            rate=0,
            extra=f"gw.tick_ms={5 if name == names[0] else 1000}",
            bare=True,
            disk=False,
        )
    return names


def move(cluster, names, at_once, hosts):
    """Seconds until every domain has been moved by hand, to these hosts in turn."""
    cluster.ctl("cluster", "set", f"migration-concurrent={at_once}")
    began = time.monotonic()
    with ThreadPoolExecutor(at_once) as shells:
        moves = [
            shells.submit(cluster.ctl, "migrate", name, hosts[number % len(hosts)], host=HOME)
            for number, name in enumerate(names)
        ]
        for done in moves:
            done.result()
    return time.monotonic() - began


def drain(cluster, names):
    """Seconds of `host drain`, how many migrations were under way at most, and the first guest's silences."""
    cluster.ctl("cluster", "set", "migration-concurrent=auto")
    first = max((int(task["id"]) for task in cluster.json("task", "list")), default=0)
    began = time.monotonic()
    cluster.ctl("host", "drain", HOME, host=HOME, timeout=300)
    took = time.monotonic() - began
    tasks = [task for task in cluster.json("task", "list") if int(task["id"]) > first]
    cluster.ctl("host", "return", HOME, "--stay")
    wait_until("the host gets domains again", lambda: cluster.host(HOME).get("mode", "active") == "active", 20)
    silences = silence.of_run(cluster.silences(cluster.guests[names[0]], began))
    return took, max(int(task.get("at_once", 0)) for task in tasks), silences


def bench_drain(build, runs):
    with Lab(f"bench-drain-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        for host in lab.hosts:
            raise_cpu_count(cluster, DOMAINS, host)
        names = add_domains(cluster)
        others = [host for host in lab.hosts if host != HOME]
        measured = {"drain_s": [], **{f"by_hand_{n}_s": [] for n in BY_HAND}}
        busy, at_once, silences = [], [], []
        for run in range(runs):
            busy.append(busy_elsewhere())
            for n in BY_HAND:
                measured[f"by_hand_{n}_s"].append(round(move(cluster, names, n, others), 2))
                move(cluster, names, 4, [HOME])
            took, most, silent = drain(cluster, names)
            silences.append(silent)
            measured["drain_s"].append(round(took, 2))
            at_once.append(most)
            move(cluster, names, 4, [HOME])
            print(f"run {run + 1}: " + ", ".join(f"{n} {v[-1]}" for n, v in measured.items()), flush=True)
    result = {name: middle(values, 2) for name, values in measured.items()} | silence.summary(silences)
    best = min(BY_HAND, key=lambda n: result[f"by_hand_{n}_s"])
    result |= {"best_by_hand": best, "at_once": middle(at_once, 0), "busy_elsewhere": middle(busy)}
    ratio = round(result["drain_s"] / result[f"by_hand_{best}_s"], 3)
    print(f"drain: {ratio} times {best} at once by hand (at most {LIMIT}: {'reached' if ratio <= LIMIT else 'NOT'})")
    if result["busy_elsewhere"] > BUSY_WARN:
        print(f"other work used {result['busy_elsewhere']:.0%} of this machine's CPU time")
    return {**result, "runs": {**measured, "at_once": at_once}, "figures": {"drain.time_to_by_hand": ratio}}
