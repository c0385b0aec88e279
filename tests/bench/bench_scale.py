"""tools/bench scale: a leader with 1,000 hosts and 20,000 domains beside one with 32 hosts (tests/bench/scale_load.c),
and the simulator's speed beside an older commit (--old REV). Figures are processor time.
"""

import os
import statistics
from pathlib import Path

from .bench_sim import SIM, build_old, compare_simulators, run

OLD = "aeb717e1"  # before the model, the manager and the planner were made for 1,000 hosts
FEW, MANY = 32, 1000
LOAD = "tests/bench/scale_load"


def measure(build, hosts):
    lines = (line.split() for line in run(Path(build) / LOAD, hosts).splitlines())
    return {name: float(value) for name, value in lines}


def bench_scale(build, runs, old):
    rounds = {FEW: [], MANY: []}
    for _ in range(runs):
        for hosts, found in rounds.items():
            found.append(measure(build, hosts))
    few, many = (
        {name: statistics.median(one[name] for one in rounds[hosts]) for name in rounds[hosts][0]} for hosts in rounds
    )
    sims = compare_simulators(build_old(build, old, SIM), Path(build), runs)
    return {
        "figures": {
            "scale.apply_us_to_32_hosts": round(many["apply_us"] / few["apply_us"], 2),
            "scale.member_mib": many["member_mib"],
            "scale.failover_extra_ms": many["failover_ms"],
            "scale.plan_drain_ms": many["plan_drain_ms"],
            "scale.sim_speedup": sims["speedup"],
        },
        f"hosts_{FEW}": few,
        f"hosts_{MANY}": many,
        "same_stories": sims["same_stories"],
        "runs": {"load": rounds, "sim": sims["speed"]},
        "cpus": os.cpu_count(),
    }
