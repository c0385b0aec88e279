"""Takes the fixes of old faults out, one at a time, and checks that the soak test finds them (mutants/)."""

import argparse
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from labkit.layout import TREE

MUTANTS = {path.stem: path for path in sorted(Path(__file__).with_name("mutants").glob("*.patch"))}
WORKSPACE = TREE / "build-mutants"
SOURCES = WORKSPACE / "sources"


def expected_checks(name):
    return re.search(r"^Check: (.*)", MUTANTS[name].read_text(), re.M)[1].split()


def apply_patch(name, tree, *options):
    argv = ["patch", "--silent", "--forward", "--fuzz=0", "--no-backup-if-mismatch", "-p1", "-i", MUTANTS[name]]
    subprocess.run([*argv, *options], cwd=tree, check=True)


def build(name):
    """Builds the mutant in a copy of the tree, and leaves its programs in WORKSPACE/NAME."""
    excluded = [f"--exclude={path}" for path in ("/.git", "/build/", "/build-*/", "node_modules")]
    rsync = ["rsync", "--archive", "--delete", "--mkpath"]
    subprocess.run([*rsync, "--no-times", "--checksum", *excluded, f"{TREE}/", SOURCES], check=True)
    (SOURCES / "build").mkdir(exist_ok=True)
    subprocess.run(["ln", "-sfT", TREE / "build/sysroot", SOURCES / "build/sysroot"], check=True)
    apply_patch(name, SOURCES)
    subprocess.run([SOURCES / "tools/build", "programs", "lab-tools"], check=True)
    subprocess.run([*rsync, "--exclude=*.[ap]", f"{SOURCES}/build/", WORKSPACE / name], check=True)


def is_found(name, arguments):
    """Runs the soak test on a mutant, and prints the result."""
    began, log = time.monotonic(), WORKSPACE / f"{name}.log"
    argv = [sys.executable, "-B", "-m", "lab.soak", "--shrink-minutes=0", f"--results={WORKSPACE / name}/results"]
    with open(log, "w") as output:
        environment = os.environ | {"GANTRY_BUILD": str(WORKSPACE / name)}
        status = subprocess.run([*argv, *arguments], env=environment, stdout=output, stderr=output).returncode
    violation = re.search(r"^VIOLATION ([^:]*)", log.read_text(), re.M)
    check = violation[1] if violation else "an error" if status else "no violation"
    found, minutes = check in expected_checks(name), (time.monotonic() - began) / 60
    print(f"{name}: {'found' if found else 'NOT FOUND'}: {check} after {minutes:.1f} minutes ({log})", flush=True)
    return found


def main():
    parser = argparse.ArgumentParser("tools/test soak-mutants", description=__doc__)
    parser.add_argument("--mutant", action="append", choices=MUTANTS, metavar="NAME", help="default: all")
    parser.add_argument("--minutes", type=float, help="random episodes for so long; default: each mutant's script")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("SEED", time.time())), help="of the first one")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="labs at the same time")
    options = parser.parse_args()
    names = options.mutant or list(MUTANTS)

    def arguments(name):
        if options.minutes:
            return [f"--minutes={options.minutes}", f"--seed={options.seed + names.index(name)}"]
        return [f"--replay={MUTANTS[name].with_suffix('.soak')}"]

    for name in names:
        build(name)
    with ThreadPoolExecutor(options.jobs) as pool:
        found = sum(pool.map(is_found, names, map(arguments, names)))
    print(f"{found} of {len(names)} mutants were found")
    return int(found < len(names))


if __name__ == "__main__":
    sys.exit(main())
