"""Random operations of several users under random faults, beside a model (docs/internals/soak.md)."""

import argparse
import os
import re
import sys
import time
from pathlib import Path

from lab.soak.machine import run_machine
from lab.soak.script import format_rounds, parse_rounds
from lab.soak.session import new_runner, violated_check
from lab.soak.shrink import shrink, steps_of
from lab.soak.subject import Violation
from lab.support.labs import DEADLINE_SCALE
from labkit import Lab
from labkit.layout import TREE


def regex(text):
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(error) from None


def script(path):
    try:
        return parse_rounds(Path(path).read_text())
    except (OSError, ValueError) as error:
        raise argparse.ArgumentTypeError(error) from None


def parse_arguments():
    parser = argparse.ArgumentParser("tools/test soak", description=__doc__)
    add = parser.add_argument
    add("--minutes", type=float, default=15, metavar="N", help="no round begins later (default: %(default)s)")
    add("--seed", type=int, default=int(os.environ.get("SEED", time.time())), metavar="S", help="default: a new one")
    add("--only", type=regex, default="", metavar="REGEX", help="draws only these of SUBJECT.ACTION")
    add("--replay", type=script, metavar="FILE", help="runs this script instead")
    add("--shrink-minutes", type=float, metavar="N", help="to shorten a failure's script (default: 10; of a replay: 0)")
    add("--results", type=Path, metavar="DIR", help="for the script and the logs of a failure")
    options = parser.parse_args()
    options.results = options.results or TREE / f"build/test-results/soak-{options.seed}"
    if options.shrink_minutes is None:
        options.shrink_minutes = 10 if options.replay is None else 0
    return options


def print_short_script(rounds, violation, options):
    deadline = time.monotonic() + options.shrink_minutes * 60

    def still_fails(shorter):
        check = violated_check(shorter)
        print(f"shrinking: {len(steps_of(shorter))} steps: {check or 'no violation'}", flush=True)
        return check == violation.check

    short = shrink(rounds, str(violation), still_fails, lambda: time.monotonic() < deadline)
    path = options.results / "short.soak"
    path.write_text(format_rounds(short))
    origin = "No shorter script has repeated it; this is the episode" if short is rounds else "This script repeated it"
    print(f"\n{origin}:\n\n{path.read_text()}\nTo run it: tools/test soak --replay {path}")


def main():
    options, runner = parse_arguments(), None
    Lab.deadline_scale = DEADLINE_SCALE
    try:
        with new_runner(options.results) as runner:
            if options.replay is not None:
                runner.replay(options.replay)
            else:
                runner.log(f"# seed {options.seed}")
                run_machine(runner, options.seed, options.minutes, options.only)
    except Violation as violation:
        print(f"VIOLATION {violation}", flush=True)
        if runner and options.shrink_minutes:
            print_short_script(runner.rounds, violation, options)
        return 1
    return 0


sys.exit(main())
