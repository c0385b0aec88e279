"""tools/bench network: the time to attach a port with filter rules to a bridge (port.attach_ms), and the share of a
guest's throughput that the rules cost (port.rules_cost), with and without them in turn over one connection
(tests/bench/port_load.c)."""

import json
import statistics
import subprocess
from pathlib import Path


def bench_network(build, runs):
    load = Path(build) / "tests" / "bench" / "port_load"
    done = []
    for _ in range(runs):
        done.append(json.loads(subprocess.run([load], check=True, capture_output=True, timeout=120).stdout))
    return {"port": {key: round(statistics.median(run[key] for run in done), 4) for key in done[0]}, "runs": done}
