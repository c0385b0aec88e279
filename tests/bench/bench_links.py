"""tools/bench links: what the failure of a cluster link costs.

Three hosts have two links, fence devices and the product's timeouts. A client on each host sends one command after the
other while a link is cut: link 0 and then link 1, of all hosts and then of each. So the link that carries the log is
always among them. The gap is the longest time that any client waited for a commit, in any cut.
"""

import itertools
import os
import time

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.links import wait_knet_connected
from labkit.log_load import LogLoad

from .bench_log import busy_elsewhere, middle
from .bench_tap_repair import measure_tap_repair

CUTS = 50
LOAD_S = 4  # a lost token and a new membership would fit in
GAP_LIMIT = 1.5  # of the gap to corosync's token timeout


def commit_gap_ms(cluster, number, link, hosts):
    lab, load = cluster.lab, LogLoad(cluster.lab)
    acked = lab.state / f"acked-{number}"
    load.start("--clients", len(lab.hosts), "--seconds", LOAD_S, "--name", f"cut{number}", "--acked", acked)
    try:
        wait_until("the load runs", lambda: acked.exists() and acked.stat().st_size, 30, 0.02)
        time.sleep(number % 10 / 20)  # at different moments between two pings
        lab.cut_link(link, *hosts)
        return load.wait()["max_ms"]
    finally:
        load.kill()
        lab.heal()
        acked.unlink(missing_ok=True)


def measure_link_failures(build, cuts):
    with Lab(f"bench-links-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print, links=2)
        cluster.create_all(pool=False)
        scopes = [(), *((host,) for host in lab.hosts)]
        runs, busy = [], busy_elsewhere()
        for number, (hosts, link) in zip(range(cuts), itertools.cycle(itertools.product(scopes, (0, 1)))):
            cluster.switch_on()
            wait_knet_connected(cluster, lab.hosts, 2)
            gap = commit_gap_ms(cluster, number, link, hosts)
            runs.append({"link": link, "hosts": hosts or lab.hosts, "gap_ms": gap})
            print(f"cut {number + 1}: link {link} of {' '.join(hosts) or 'all hosts'}: {gap:.0f} ms", flush=True)
        cluster.switch_on()
        fenced = sum(host["boots"] - 1 for host in cluster.status())
    gaps = [run["gap_ms"] for run in runs]
    ratio = round(max(gaps) / lab.token, 3)
    print(f"links: the longest gap is {ratio} token timeouts (at most {GAP_LIMIT}); {fenced} hosts were fenced")
    return {
        "cuts": cuts,
        "token_ms": lab.token,
        "commit_gap_ms": max(gaps),
        "commit_gap_median_ms": middle(gaps),
        "commit_gap_to_token": ratio,
        "fenced": fenced,
        "busy_elsewhere": busy,
        "runs": runs,
    }


def bench_links(build, runs):
    """Each measurement has a lab of its own, and adds its numbers to the result."""
    result = {}
    for measure in (measure_link_failures, measure_tap_repair):
        result |= measure(build, runs)
    return result
