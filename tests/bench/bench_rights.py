"""tools/bench rights: the cost of permission checks in clusterd.

Each figure is a function of the build directory that returns one number; FIGURES names it, and `tools/bench` gives the
median of its runs as rights.NAME.
"""

import os
import statistics
import subprocess
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster
from labkit.io_guest import configure_host
from labkit.kvm_lab import KvmLab

from .bench_domains import Stopwatch
from .bench_log import STATE_DIR, Ours, schedule
from .bench_sim import build_old
from .bench_unauthenticated import httpd_mib_200_unauthenticated, memory_mib_250_unauthenticated

DOMAINS, ROLES, CHECKS = 1000, 100, 200_000
BEFORE = "966fbb56"  # the last commit without projects, and without limits for commands and workers
CLIENTS, ROUNDS, SECONDS = 64, 3, 2
START_ROUNDS, STARTS = 4, 3


def check_us(build):
    """Microseconds of processor time until it is known whether a user may do what a command says."""
    load = Path(build) / "tests" / "bench" / "rights_load"
    argv = [str(load), str(DOMAINS), str(ROLES), str(CHECKS)]
    return float(subprocess.run(argv, check=True, capture_output=True, text=True, timeout=300).stdout)


def commands_to_before(build):
    """Commands that a cluster commits, to those of one of the commit BEFORE: two labs, measured in turn."""
    os.environ.setdefault("GANTRY_LAB_DIR", STATE_DIR)
    name = f"bench-rights-{os.getpid()}"
    baseline = build_old(build, BEFORE, "programs", "bench-tools")
    with (
        Lab(f"{name}-old", hosts=3, build=baseline, with_parent=os.getpid()) as old,
        Lab(f"{name}-new", hosts=3, build=build, with_parent=os.getpid()) as new,
    ):
        clusters = [Ours(old, lambda text: None), Ours(new, lambda text: None)]
        for lab in (old, new):
            schedule(lab, realtime=False)
        rates = [[cluster.run(CLIENTS, SECONDS)["per_s"] for cluster in clusters] for _ in range(ROUNDS)]
    return statistics.median(after / before for before, after in rates)


def compare_starts(cluster):
    """Switches the host's AppArmor setting in turn. The guest stays paused, so that its boot is not measured."""
    lab, host, times = cluster.lab, cluster.hosts[0], {"auto": [], "off": []}
    lab.exec(host, ["mkdir", "-p", "/srv/bench"])
    cluster.ctl("pool", "create", "bench", "dir:/srv/bench")
    cluster.ctl("vol", "create", "bench/one", "16M")
    config = "name = 'one'\ntype = 'hvm'\nmemory = 64\nvif = ['']\ndisk = ['bench/one,qcow2,xvda']\n"
    cluster.put_file(host, "/run/one.cfg", config)
    cluster.ctl("create", "/run/one.cfg", "--paused")
    watch = Stopwatch(lab, host)
    for setting in ("off", "auto") * START_ROUNDS:
        lab.exec(host, ["sed", "-i", "/^apparmor:/d", "/etc/gantry/host.yaml"])
        configure_host(cluster, host, f'apparmor: "{setting}"')
        for _ in range(STARTS):
            cluster.ctl("destroy", "one")
            times[setting].append(watch.ms("clusterctl", "start", "one", "--paused"))
        profiles = lab.exec(host, ["cat", "/sys/kernel/security/apparmor/profiles"]).stdout
        assert ("gantry-" in profiles) == (setting == "auto")
    watch.close()
    own, none = (statistics.median(values) for values in times.values())
    print(f"a start takes {own:.0f} ms with its own profile, and {none:.0f} ms without one", flush=True)
    return own / none


def start_to_before(build):
    """A start that compiles and loads its own profile, to one without a profile, on a virtual host. The latter is a
    little faster than with the shared profile that domains had before."""
    with KvmLab(f"bench-start-{os.getpid()}", 1, build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        return compare_starts(cluster)


FIGURES = {
    "start_to_before": start_to_before,
    "check_us": check_us,
    "memory_mib_250_unauthenticated": memory_mib_250_unauthenticated,
    "httpd_mib_200_unauthenticated": httpd_mib_200_unauthenticated,
    "commands_to_before": commands_to_before,
}


def bench_rights(build, runs):
    found = {name: [figure(build) for _ in range(runs)] for name, figure in FIGURES.items()}
    return {**{name: round(statistics.median(values), 2) for name, values in found.items()}, "runs": found}
