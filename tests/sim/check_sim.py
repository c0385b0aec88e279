#!/usr/bin/python3
"""Checks of the simulator itself.

    check_sim.py same SIM                    one seed gives one story, byte for byte
    check_sim.py streams SIM                 one more draw in corosync changes neither faults nor users
    check_sim.py mutants SIM FILE [SEEDS]    each planted bug is caught by its known seed, which the shipped code
    passes; with
                                             SEEDS, fresh ones from there for those that are caught often (a time
                                             bound each)
    check_sim.py seeds SIM FILE              after a change of the cores or of the simulated world, which makes
    another story of each seed:
                                             new known seeds into FILE where the old ones catch nothing any more, then
                                             "mutants"
    check_sim.py shipped PROGRAM...          no planted bug is in these programs
"""

import concurrent.futures
import os
import random
import re
import subprocess
import sys
import time

FRESH_SECONDS = 5  # for one bug; those that are caught often need less
FRESH_WANTED = 15  # bugs; it stops when fresh seeds have caught that many
SEEDS_LOOKED_AT = 1000  # of each size, for a known one
SIZES = [("3", "8"), ("2", "4"), ("5", "20")]  # hosts, domains


def run(*argv, timeout=300):
    return subprocess.run(argv, capture_output=True, text=True, timeout=timeout)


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
    for pattern in r"  fault \S+ .*, for \d+ ms", *(rf"user{n}: turn .*" for n in range(4)):
        # A user waits for answers, so the number of turns may differ.
        pairs = list(zip(*(re.findall(pattern, trace) for trace in traces)))
        assert len(pairs) >= 5, f"too few lines match {pattern}"
        for one, other in pairs:
            assert one == other, f"the extra draw changes '{one}' to '{other}'"
    return 0


def caught(done):
    return done.returncode == 1 and "VIOLATION:" in done.stdout


def rows(path):
    with open(path, encoding="utf-8") as f:
        lines = [line.split("#")[0].split() for line in f]
    return {line[0]: line[1:] for line in lines if line}


def world(row):
    return "--hosts", row[0], "--domains", row[1], "--minutes", row[2], *row[4:]


def first_caught(sim, name, row, first, last, timeout=None):
    """The first of these seeds that catches the bug in the row's world, and the rule that was broken; None."""
    try:
        done = run(
            sim, "--mutant", name, *world(row), "--seeds", f"{first}-{last}", "--until-violation", timeout=timeout
        )
    except subprocess.TimeoutExpired:
        return None
    found = re.search(r"seed (\d+): VIOLATION: (\S+):", done.stdout)
    return (int(found[1]), found[2]) if caught(done) and found else None


def renewed(sim, name, row):
    """The row as it is if its seed catches the bug, or if none is found that does; else with the first that does, of
    its own size before others."""
    if caught(run(sim, "--mutant", name, *world(row), "--seed", row[3])):
        return row
    print(f"{name}: seed {row[3]} does not catch it; looking for another", flush=True)
    for size in dict.fromkeys([tuple(row[:2]), *SIZES]):
        new = [*size, row[2], row[3], *row[4:]]
        found = first_caught(sim, name, new, 1, SEEDS_LOOKED_AT)
        if found:
            return [*size, row[2], str(found[0]), *row[4:]]
    return row


def seeds(sim, path):
    known = rows(path)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        new = dict(zip(known, pool.map(lambda name: renewed(sim, name, known[name]), known)))
    with open(path, encoding="utf-8") as f:
        lines = [
            " ".join([name, *new[name]]) if (name := line.split(" ")[0]) in new else line
            for line in f.read().splitlines()
        ]
    with open(path, "w", encoding="utf-8") as f:
        f.write("\n".join(lines) + "\n")
    return mutants(sim, path)


def mutants(sim, path, base=None):
    known, faults, n_fresh = rows(path), 0, 0
    names = [line.split()[0] for line in run(sim, "--list-mutants").stdout.splitlines()]
    if base is not None:
        random.Random(base).shuffle(names)  # other bugs get the fresh seeds each time
    for name in names:
        if name not in known:
            print(f"{name}: no seed is known to catch it ({path})")
            faults += 1
            continue
        row, seed = known[name], known[name][3]
        with_it, without = (run(sim, *bug, *world(row), "--seed", seed) for bug in (("--mutant", name), ()))
        word = re.search(r"VIOLATION: (\S+?):", with_it.stdout)
        ok = caught(with_it) and without.returncode == 0
        faults += not ok
        text = f"{name}: seed {seed} " + (
            f"catches it ({word[1]})" if ok else "does not catch it" if not caught(with_it) else "fails without it too"
        )
        if ok and base is not None and n_fresh < FRESH_WANTED:
            began = time.monotonic()
            found = first_caught(sim, name, row, base, base + 1999, FRESH_SECONDS)
            n_fresh += bool(found)
            text += (
                f"; fresh seeds: {found[0] - base + 1} until {found[1]}, {time.monotonic() - began:.1f} s"
                if found
                else f"; fresh seeds: not within {FRESH_SECONDS} s"
            )
        print(text, flush=True)
    if base is not None:
        print(f"fresh seeds have caught {n_fresh} bugs; {FRESH_WANTED} are wanted")
        faults += n_fresh < FRESH_WANTED
    print(f"{len(names)} planted bugs, {faults} faults")
    return 1 if faults or len(names) < 15 else 0


def shipped(programs):
    faults = 0
    for program in programs:
        symbols = run("nm", program).stdout
        if "mutant" in symbols or len(symbols) < 1000:
            print(f"{program}: holds planted bugs, or its symbols cannot be read")
            faults += 1
    print(f"{len(programs)} programs, {faults} faults")
    return 1 if faults or not programs else 0


def main():
    what, rest = sys.argv[1], sys.argv[2:]
    if what == "same":
        return same(rest[0])
    if what == "streams":
        return streams(rest[0])
    if what == "mutants":
        return mutants(rest[0], rest[1], int(rest[2]) if len(rest) > 2 else None)
    if what == "seeds":
        return seeds(*rest)
    return shipped(rest)


if __name__ == "__main__":
    sys.exit(main())
