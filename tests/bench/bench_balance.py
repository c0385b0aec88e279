"""tools/bench balance: the planner (clusterd/core/sched) compared with Ganeti's hbal, on the same random clusters.

hbal is the referee: it scores what both have made of a cluster. Its own balancing of 64 hosts takes more than ten
minutes, so that there it only scores. Times are processor time, so that other work on the machine counts little.
"""

import json
import os
import re
import resource
import statistics
import subprocess
import tempfile
from pathlib import Path

from labkit.layout import LabError

SIZES = ((16, 200), (32, 400), (64, 1000))
REFEREED = 32  # hosts up to which hbal balances, too
LOAD = "tests/bench/balance_load"
SCORE = re.compile(r"(?:Initial score|Cluster score): ([\d.]+)")
IMPROVED = re.compile(r"Cluster score improved from [\d.]+ to ([\d.]+)")
LENGTH = re.compile(r"Solution length=(\d+)")


def hbal(directory, data, *options):
    command = ["hbal", "-t", str(directory / data), "-U", str(directory / "load.util"), *options]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def found(pattern, text):
    match = pattern.search(text)
    if not match:
        raise LabError(f"hbal's answer is not understood: {text[-500:]}")
    return float(match.group(1))


def cpu_seconds():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def balance_both(build, hosts, domains, seed):
    """One cluster: what each made of it, in which time."""
    with tempfile.TemporaryDirectory(prefix="gantry-bench-") as name:
        directory = Path(name)
        command = [str(Path(build) / LOAD), str(hosts), str(domains), str(seed), name]
        run = json.loads(subprocess.run(command, check=True, capture_output=True, text=True).stdout)
        run["seed"] = seed
        run["score_before"] = found(SCORE, hbal(directory, "before.data", "-l", "0"))
        run["score"] = found(SCORE, hbal(directory, "after.data", "-l", "0"))
        if hosts <= REFEREED:
            began = cpu_seconds()
            text = hbal(directory, "before.data")
            run["hbal"] = {
                "balance_s": round(cpu_seconds() - began, 3),
                "score": found(IMPROVED, text),
                "moves": int(found(LENGTH, text)),
            }
    return run


def ratio(runs, key):
    return round(statistics.median(run[key] / run["hbal"][key] for run in runs), 5)


def bench_balance(build, runs):
    """runs: seeds of each size."""
    sizes = {}
    for hosts, domains in SIZES:
        name = f"{hosts}_{domains}"
        sizes[name] = []
        for seed in range(1, runs + 1):
            run = balance_both(build, hosts, domains, seed)
            sizes[name].append(run)
            print(f"{hosts} hosts, {domains} domains, seed {seed}: {json.dumps(run)}", flush=True)
    figures = {}
    for name in ("16_200", "32_400"):
        figures[f"balance.score_to_hbal_{name}"] = ratio(sizes[name], "score")
        figures[f"balance.moves_to_hbal_{name}"] = ratio(sizes[name], "moves")
        figures[f"balance.time_to_hbal_{name}"] = ratio(sizes[name], "balance_s")
    largest = sizes["64_1000"]
    figures["balance.seconds_64_1000"] = max(run["balance_s"] for run in largest)
    figures["place.ms_64_1000"] = max(run["place_ms"] for run in largest)
    figures["reserve.ms_64_1000"] = max(run["reserve_ms"] for run in largest)
    return {"figures": figures, "runs": sizes, "cpus": os.cpu_count()}
