"""Random operations of several users under random faults, beside a model (docs/internals/soak.md)."""

import argparse
import contextlib
import os
import re
import sys
import time
import traceback
from pathlib import Path

from lab.soak.machine import run_machine
from lab.soak.runner import Runner
from lab.soak.script import format_rounds, parse_rounds
from lab.soak.subjects import SUBJECTS
from lab.soak.world import World
from lab.support.labs import keep_logs
from labkit import Lab
from labkit.layout import TREE, LabError

DEADLINE_SCALE = 3


def parse_arguments():
    parser = argparse.ArgumentParser("tools/test soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=15, help="no round begins later (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("SEED", time.time())), help="default: a new one")
    parser.add_argument("--only", type=re.compile, default="", metavar="REGEX", help="of SUBJECT.ACTION")
    parser.add_argument("--replay", type=argparse.FileType(), metavar="FILE", help="runs this script instead")
    parser.add_argument("--results", type=Path, metavar="DIR", help="for the script and the logs of a failure")
    return parser.parse_args()


def main():
    options = parse_arguments()
    results = options.results or TREE / f"build/test-results/soak-{options.seed}"
    Lab.deadline_scale = DEADLINE_SCALE
    with World(SUBJECTS) as world:
        world.start()
        runner = Runner(world)

        def is_wanted(name):
            return bool(options.only.search(f"{type(runner.actions[name][0]).__module__.rpartition('.')[2]}.{name}"))

        try:
            if options.replay:
                runner.replay(parse_rounds(options.replay.read()))
            else:
                runner.log(f"# seed {options.seed}")
                run_machine(runner, options.seed, options.minutes, is_wanted)
        except (Exception, KeyboardInterrupt):
            print(runner.summary())
            traceback.print_exc(limit=-6, file=sys.stdout)
            results.mkdir(parents=True, exist_ok=True)
            (results / "episode.soak").write_text(format_rounds(runner.rounds))
            with contextlib.suppress(OSError, LabError):
                keep_logs(world.cluster, results)
            return 1
        print(runner.summary())
    return 0


sys.exit(main())
