"""tools/bench channel: CPU time in s/GiB that a migration's data channel costs each agent, and that of its parts
alone, in turn.

Without QEMU and the cluster, between four processes on this machine (tests/bench/channel_load.c).
"""

import json
import statistics
import subprocess
from pathlib import Path

KINDS = ("channel", "copy", "seal", "crc")


def bench_channel(build, runs):
    load = Path(build) / "tests" / "bench" / "channel_load"
    found = {kind: [] for kind in KINDS}
    for _ in range(runs):
        for kind in KINDS:
            found[kind].append(
                json.loads(subprocess.run([load, kind], check=True, capture_output=True, timeout=60).stdout)
            )
    return {
        kind: {key: round(statistics.median(run[key] for run in done), 3) for key in done[0]}
        for kind, done in found.items()
    }
