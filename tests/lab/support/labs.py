"""Creates the lab of a test, and saves its logs."""

import os
import shutil
from pathlib import Path

from labkit import Lab

# Only tests of failure detection need the product's own deadlines. Others must not lose a host to a busy machine.
DEADLINE_SCALE = 3


def make_lab(name, hosts=3, **options):
    return Lab(f"test-{name[-19:]}-{os.getpid()}", hosts=hosts, with_parent=os.getpid(), **options)


def keep_logs(cluster, directory):
    """What --soak-logs wants of a step that failed. directory: None: nothing."""
    if not directory:
        return
    shutil.copytree(
        cluster.lab.state, Path(directory), ignore=shutil.ignore_patterns("store", "*.sock", "nfs"), dirs_exist_ok=True
    )
    for what in (["events"], ["task", "list"], ["list"], ["host", "list"]):
        Path(directory, f"{'-'.join(what)}.json").write_text(cluster.ctl(*what, "-o", "json", check=False).stdout)
    print(f"the lab's logs are in {directory}", flush=True)
