"""tools/bench sim: the speed of the simulator with a large cluster, and the cost of a committed command depending on
the number of domains, compared with an older commit (--old REV), in turn with the same seeds.

Both are built into directories of their own below the build directory. Figures are processor time, so that other work
on the machine counts little.
"""

import itertools
import os
import re
import resource
import shutil
import statistics
import subprocess
from pathlib import Path

from labkit.cluster import Cluster
from labkit.layout import PROGRAMS, TREE, LabError

OLD = "ba0cbc7"  # before members had an index (clusterd/core/model/model.c)
HOSTS, DOMAINS, MINUTES = 32, 1000, 1
VIOLATIONS = 1  # how a simulator ends that has found a broken rule
BAD_SEEDS_MAX = 5  # one more, and the old commit is none to compare with
FEW, MANY, COMMANDS = 10, 1000, 4000
APPLY = "tests/bench/apply_load"
SIM = "tests/sim/gantry-sim"


def run(*command, **more):
    return subprocess.run([str(part) for part in command], check=True, capture_output=True, text=True, **more).stdout


def add_load(source):
    """An older commit gets this tree's load: it needs nothing but the members of the unit tests."""
    shutil.copy(TREE / f"{APPLY}.c", source / f"{APPLY}.c")
    with open(source / "tests/bench/meson.build", "a", encoding="utf-8") as build:
        build.write(
            "executable('apply_load', 'apply_load.c', include_directories : root_inc,\n"
            "  dependencies : [dep_scenarios, dep_cmocka])\n"
        )


class BaselineCluster(Cluster):
    """A cluster with the programs of a baseline, whose clusterctl has a variable instead of --all-fields."""

    def whole_json(self, *arguments, host=None):
        command = ["env", "GANTRY_TEST_WHOLE_JSON=1", "clusterctl", *map(str, arguments), "-o", "json"]
        return self.lab.exec(host or self.any_host(), command, timeout=90).stdout


def link_programs(build):
    """Links the programs of a tree with another layout to the paths where the lab expects them."""
    for program, directory in PROGRAMS.items():
        expected = build / directory / program
        built = next(filter(Path.is_file, build.rglob(program)), None)
        if built and not expected.exists():
            expected.parent.mkdir(parents=True, exist_ok=True)
            expected.symlink_to(built.absolute())


def build_old(build, revision, *targets):
    """The directory with the programs of a commit or a git tree; targets: which of them, and none is all."""
    try:
        commit = run("git", "-C", TREE, "rev-parse", "--verify", f"{revision}^{{tree}}").strip()
    except subprocess.CalledProcessError as error:
        raise LabError(f"no commit '{revision}' in this clone: name one with --old") from error
    directory = Path(build) / f"old-{commit[:12]}"
    source = directory / "source"
    if not (directory / "build" / "build.ninja").exists():
        shutil.rmtree(directory, ignore_errors=True)
        source.mkdir(parents=True)
        archive = subprocess.run(["git", "-C", str(TREE), "archive", commit], check=True, capture_output=True).stdout
        subprocess.run(["tar", "-x", "-C", str(source)], input=archive, check=True)
        if not (source / f"{APPLY}.c").exists():
            add_load(source)
        run("meson", "setup", directory / "build", source)
    run("ninja", "-C", directory / "build", *targets)
    link_programs(directory / "build")
    return directory / "build"


def simulate(build, seed):
    """(simulated seconds of faults for each second of processor time, how the seed went)."""
    began = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    text = run(build / SIM, "--seed", seed, "--hosts", HOSTS, "--domains", DOMAINS, "--minutes", MINUTES)
    used = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - began
    return MINUTES * 60 / used, re.sub(r"\d+ simulated s/s", "", text)


def compare_simulators(old, new, runs):
    """Runs the simulators of two build directories in turn with the same seeds."""
    builds = {"old": old, "new": new}
    speed = {name: [] for name in builds}
    same, without = True, []
    seeds = itertools.count(1)
    while len(speed["old"]) < runs:
        seed, stories = next(seeds), {}
        try:
            old_rate, stories["old"] = simulate(builds["old"], seed)
        except subprocess.CalledProcessError as error:
            without.append(seed)
            if error.returncode != VIOLATIONS or len(without) > BAD_SEEDS_MAX:
                raise LabError(
                    f"seed {seed}: the old simulator ends with {error.returncode}: name another commit with --old"
                ) from error
            print(f"seed {seed}: the old commit breaks a rule there, and ends early: another seed instead", flush=True)
            continue
        new_rate, stories["new"] = simulate(builds["new"], seed)
        for name, rate in (("old", old_rate), ("new", new_rate)):
            speed[name].append(rate)
        same = same and stories["old"] == stories["new"]
        print(f"seed {seed}: " + ", ".join(f"{name} {rates[-1]:.2f} s/s" for name, rates in speed.items()), flush=True)
    speedup = round(statistics.median(n / o for o, n in zip(speed["old"], speed["new"])), 2)
    return {"speed": speed, "speedup": speedup, "same_stories": same, "seeds_without": without}


def bench_sim(build, runs, old):
    builds = {"old": build_old(build, old, SIM, APPLY), "new": Path(build)}
    sims = compare_simulators(builds["old"], builds["new"], runs)
    speed = sims["speed"]
    apply = {name: {FEW: [], MANY: []} for name in builds}
    for _ in range(runs):
        for name, by in apply.items():
            for domains, found in by.items():
                found.append(float(run(builds[name] / APPLY, domains, COMMANDS)))
    middle = {name: statistics.median(rates) for name, rates in speed.items()}
    cost = {name: {n: statistics.median(found) for n, found in by.items()} for name, by in apply.items()}
    growth = {name: round(by[MANY] / by[FEW], 2) for name, by in cost.items()}
    return {
        "figures": {
            "sim.speedup": sims["speedup"],
            "sim.new_s_per_cpu_s": round(middle["new"], 2),
            "sim.old_s_per_cpu_s": round(middle["old"], 2),
            "apply.growth_10_to_1000": growth["new"],
            "apply.old_growth_10_to_1000": growth["old"],
            "apply.us_at_1000": cost["new"][MANY],
            "apply.old_us_at_1000": cost["old"][MANY],
        },
        "same_stories": sims["same_stories"],
        "seeds_without": sims["seeds_without"],
        "runs": {"sim": speed, "apply_us": apply},
        "cpus": os.cpu_count(),
    }
