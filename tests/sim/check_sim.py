#!/usr/bin/python3
"""Checks of the simulator itself.

    check_sim.py same SIM                    one seed gives one story, byte for byte
    check_sim.py streams SIM                 one more draw in corosync changes neither faults nor users
    check_sim.py scripts SIM                 wrong scenarios fail
    check_sim.py mutants SIM FILE [NAME...]  each planted bug is caught, in a run that the shipped code passes
    check_sim.py shrink SIM                  a minimized seed fails in the same way as a scenario
    check_sim.py shipped PROGRAM...          no planted bug is in these programs
"""

import concurrent.futures
import os
import re
import subprocess
import sys
import tempfile

SEEDS = "1-400"  # the search for a planted bug ends at the first that catches it


def run(*argv):
    return subprocess.run(argv, capture_output=True, text=True)


def same(sim):
    stories = [
        run(sim, "--seed", "4242", "--hosts", "3", "--domains", "8", "--minutes", "2", "--trace").stdout
        for _ in range(2)
    ]
    stories = [[line for line in story.splitlines() if "simulated s/s" not in line] for story in stories]
    if len(stories[0]) < 100 or stories[0] != stories[1]:
        print(f"one seed, two stories ({len(stories[0])} and {len(stories[1])} lines)")
        return 1
    print(f"{len(stories[0])} lines, twice the same")
    return 0


def streams(sim):
    world = "--seed", "4243", "--hosts", "3", "--domains", "4", "--minutes", "1", "--trace"
    traces = [run(sim, *world, *more).stdout for more in ((), ("--extra-draw",))]
    hashes = [re.findall(r"hash \w+", trace) for trace in traces]
    assert hashes[0] != hashes[1], "the extra draw has no effect"
    for pattern in r"  fault \w+, host\d+, for \d+ ms", *(rf"user{n}: turn .*" for n in range(4)):
        # A user waits for answers, so the number of turns may differ.
        pairs = list(zip(*(re.findall(pattern, trace) for trace in traces)))
        assert len(pairs) >= 5, f"too few lines match {pattern}"
        for one, other in pairs:
            assert one == other, f"the extra draw changes '{one}' to '{other}'"
    return 0


def scripts(sim):
    for line, status in (
        ("expect domain web1 state=running", 0),
        ("expect domain web1 state=paused", 1),
        ("expect domain web1 colour=*", 1),
        ("expect domain web9 state=*", 1),
        ("await trace this never happens", 1),
        ('command host1 domain_start {"domain": "web9"}', 1),
        ('command host1 domain_start {"colour": "red"}', 64),
        ("fault power_loss host2 1s", 64),
        ("fault flood host1 1s", 64),
        ("sleep 1", 64),
        ("at", 64),
    ):
        with tempfile.NamedTemporaryFile("w") as f:
            print("options --hosts 1 --domains 1", line, sep="\n", file=f, flush=True)
            done = run(sim, "--scenario", f.name)
        assert done.returncode == status, f"{line}: {done}"
        assert ("VIOLATION: scenario:" in done.stdout) == (status == 1), f"{line}: {done}"
    return 0


def violation(done):
    """Returns the seed and the invariant, or None. A script that loses its way has violated no invariant."""
    found = re.search(r"seed (\d+): VIOLATION: (?!scenario:)(\S+):", done.stdout)
    return found.groups() if found and done.returncode == 1 else None


def shrink(sim):
    bug, world = ("--mutant", "failover_forgets_domain"), ("--hosts", "3", "--domains", "4", "--minutes", "1")
    seed, invariant = violation(run(sim, *bug, *world, "--seeds", SEEDS, "--until-violation"))
    with tempfile.NamedTemporaryFile("r") as f:
        done = run(sim, *bug, *world, "--seed", seed, "--shrink", f.name)
        assert f.read().count("\nat ") < int(re.search(r"(\d+) faults", done.stdout)[1])
        assert violation(run(sim, *bug, "--scenario", f.name)) == (seed, invariant)
        assert run(sim, "--scenario", f.name).returncode == 0
    return 0


def search(sim, path, name):
    """Returns whether the bug is caught, and a line that says how."""
    with open(path, encoding="utf-8") as f:
        world = next((line.split()[1:] for line in f if line.startswith(name + " ")), None)
    if not world:
        return False, f"missing in {path}"
    if world[0] == "--scenario":
        world[1] = os.path.join(os.path.dirname(path), world[1])
    found = violation(run(sim, "--mutant", name, "--seeds", SEEDS, *world, "--until-violation"))
    if not found:
        return False, "NOT CAUGHT"
    if run(sim, *world, "--seed", found[0]).returncode:
        return False, f"seed {found[0]} FAILS WITHOUT IT, too: {' '.join(world)}"
    return True, f"seed {found[0]} catches it ({found[1]})"


def mutants(sim, path, *names):
    names = names or [line.split()[0] for line in run(sim, "--list-mutants").stdout.splitlines()]
    faults = 0
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for name, (ok, text) in zip(names, pool.map(lambda name: search(sim, path, name), names)):
            print(f"{name}: {text}", flush=True)
            faults += not ok
    print(f"{len(names)} planted bugs, {faults} faults")
    return 1 if faults or not names else 0


def shipped(*programs):
    faults = 0
    for program in programs:
        symbols = run("nm", program).stdout
        if "mutant" in symbols or len(symbols) < 1000:
            print(f"{program}: holds planted bugs, or its symbols cannot be read")
            faults += 1
    print(f"{len(programs)} programs, {faults} faults")
    return 1 if faults or not programs else 0


def main():
    checks = {check.__name__: check for check in (same, streams, scripts, shrink, mutants, shipped)}
    if len(sys.argv) < 3 or sys.argv[1] not in checks:
        return __doc__
    return checks[sys.argv[1]](*sys.argv[2:])


if __name__ == "__main__":
    sys.exit(main())
