"""A part of tools/bench api: one `tofu apply` of twenty domains beside one `clusterctl clone` of twenty, in turn.

Both end when all domains run. The apply includes its plan, and has OpenTofu's default of ten creations at a time.
"""

import os
import tempfile
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster
from labkit.layout import LabError
from labkit.tofu import APPLY, Tofu

from .bench_clone import CLONES, TEMPLATE, delete_clones, make_template
from .bench_domains import Stopwatch
from .bench_log import middle

RUNS_MAX = 7


def bench_tofu(build, runs):
    times = {"tofu_apply_ms": [], "clusterctl_clone_ms": []}
    lab = Lab(f"bench-tofu-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid())
    with lab, tempfile.TemporaryDirectory(prefix="gantry-bench-") as home:
        cluster = Cluster(lab, print)
        cluster.create_all(fence=False)
        make_template(cluster)
        tofu, watch = Tofu(cluster, Path(home)), Stopwatch(lab, "hostA")
        tofu.write({"gantry_domain.web": {"count": CLONES, "name": "web${count.index + 1}", "template": TEMPLATE}})

        def measure(name, *argv):
            times[name].append(watch.ms(*argv))
            if [domain["state"] for domain in cluster.json("list")] != ["running"] * CLONES:
                raise LabError(f"{name}: not all {CLONES} domains run")

        for _ in range(min(runs, RUNS_MAX)):
            measure("clusterctl_clone_ms", "clusterctl", "clone", TEMPLATE, f"web[1-{CLONES}]")
            delete_clones(cluster)
            measure("tofu_apply_ms", *tofu.argv(*APPLY))
            tofu.destroy()
        watch.close()
    ratio = middle([apply / clone for apply, clone in zip(*times.values())], 2)
    return {"figures": {f"tofu.apply_{CLONES}_to_clone": ratio}, "runs": times}
