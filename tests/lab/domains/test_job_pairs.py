"""Two operations on one domain: the second is refused, waits or preempts the first, as the documented table says.
tests/unit/agent/test_domain_job.c compares that table with the agent's."""

import contextlib
import itertools
import time
from pathlib import Path

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until

PAGE = Path(__file__).resolve().parents[3] / "docs/admin/concurrent-operations.md"
FAULT, CONTINUE = "/run/gantry/fault", "/run/gantry/fault-continue"
GUEST, SECOND_POOL, DISK_MIB = "shop", "second", 4
# The fault point at which each operation is held.
HELD_AT = {
    "migration": "migrate.source.pre-copy",
    "volume move": "move.copy",
    "save": "save.copy",
    "restore": "restore.feed",
    "snapshot": "snapshot.live",
    "change": "change.applied",
    "backup": "backup.switched",
}
numbers = itertools.count(10000)


def documented(first, second):
    rows = [line.strip("| ").split(" | ") for line in PAGE.read_text().splitlines() if line.startswith("| ")]
    return next(row for row in rows if row[0] == first)[rows[0].index(second)]


@pytest.fixture(scope="module")
def cluster():
    with make_lab("job-pairs", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        for directory in ("backup", SECOND_POOL):
            lab.store_path(directory).mkdir()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        cluster.ctl("pool", "create", SECOND_POOL, f"nfs://{STORE}/pool/{SECOND_POOL}")
        disk = {"volume_format": "qcow2", "volume_mib": DISK_MIB, "extra": "gw.tick_ms=50 gw.disk_rate=64"}
        cluster.add_guest(GUEST, host="hostA", bare=True, memory=64, mb=4, rate=1, **disk)
        cluster.console(GUEST, "fill", "DISK filled")
        yield cluster


def tick(cluster):
    found = cluster.lab.observer.wait_tick(cluster.guests[GUEST], since=time.monotonic(), timeout=60)
    assert found, "the guest sends no ticks"
    return found


@pytest.fixture(autouse=True)
def guest_stays_intact(cluster):
    boot = tick(cluster).boot
    yield
    wait_until("all tasks have ended", lambda: not cluster.json("task", "list", "--running"), 60)
    if cluster.json("image", "list") and not cluster.domain(GUEST).get("host"):
        cluster.ctl("restore", GUEST)
    for snapshot in cluster.json("snapshot", "list", GUEST):
        cluster.ctl("snapshot", "delete", GUEST, snapshot["name"], "--yes")
    last = tick(cluster)
    assert last.boot == boot and not last.verify_errors
    assert f"mb={DISK_MIB} bad=0" in cluster.console(GUEST, "check", "DISK checked")
    wait_until("no volume or image is left", lambda: len(cluster.json("vol", "list")) == 1
               and not cluster.json("image", "list"), 60)


def command(cluster, operation):
    domain = cluster.domain(GUEST)
    pool = domain["spec"]["disks"][0]["pool"]
    return {
        "migration": ["migrate", GUEST, "hostB" if domain.get("host") == "hostA" else "hostA"],
        "volume move": ["vol", "move", f"{pool}/{GUEST}", SECOND_POOL if pool == POOL else POOL],
        "save": ["save", GUEST, f"{POOL}/image{next(numbers)}"],
        "restore": ["restore", GUEST, "--host", "hostA"],
        "snapshot": ["snapshot", "create", GUEST, f"snapshot{next(numbers)}"],
        "change": ["block-limit", GUEST, "xvda", f"iops={next(numbers)}"],
        "backup": ["backup", "create", GUEST],
    }[operation]


def tasks(cluster):
    return {int(task["id"]): task["state"] for task in cluster.json("task", "list") if task.get("domain_name") == GUEST}


def start(cluster, operation):
    """Returns the ID of its task."""
    cluster.ctl(*command(cluster, operation), "--no-wait")
    return max(tasks(cluster))


def outcome(cluster, task):
    wait_until(f"task {task} has ended", lambda: tasks(cluster)[task] != "running", 120)
    return tasks(cluster)[task]


@contextlib.contextmanager
def held(cluster, operation):
    """Starts the operation, and suspends its agent in the middle of it. Yields the task and the host."""
    if operation == "restore":
        cluster.ctl(*command(cluster, "save"))
    host = cluster.domain(GUEST).get("host") or "hostA"
    cluster.lab.exec(host, ["rm", "-f", CONTINUE])
    cluster.put_file(host, FAULT, f"{HELD_AT[operation]}=pause\n")
    task = start(cluster, operation)
    try:
        wait_until("it is held", lambda: cluster.lab.exec(host, ["test", "-e", FAULT], check=False).returncode, 60)
        yield task, host
    finally:
        cluster.put_file(host, CONTINUE, "")


def count_waits(cluster, host, second):
    log = cluster.lab.exec(host, ["cat", "/var/log/gantry/gantry-agent.log"]).stdout
    return log.count(f"job '{second}' waits for job")


@pytest.mark.parametrize("first, second", list(itertools.product(HELD_AT, repeat=2)))
def test_concurrent_domain_job_is_rejected_or_cancels_first_as_documented(cluster, first, second):
    with held(cluster, first) as (task, host):
        waits = count_waits(cluster, host, second)
        result = cluster.ctl(*command(cluster, second), "--no-wait", check=False)
        newest = max(tasks(cluster))
    if documented(first, second) == "refused":
        assert result.returncode != 0 and newest == task, result.stdout
        cause = "was not saved" if second == "restore" != first else f"task {task}"
        assert cause in result.stderr + result.stdout
        assert outcome(cluster, task) == "done"
    else:
        assert documented(first, second) == "preempts" and result.returncode == 0, result.stderr
        assert (outcome(cluster, task), outcome(cluster, newest)) == ("cancelled", "done")
        assert count_waits(cluster, host, second) > waits


@pytest.mark.parametrize("second", ["migration", "save", "snapshot", "change", "backup"])
@pytest.mark.parametrize("first", ["volume move", "backup", "save"])
def test_next_domain_job_waits_for_cleanup_of_cancelled_job(cluster, first, second):
    with held(cluster, first) as (task, host):
        waits = count_waits(cluster, host, second)
        cluster.ctl("task", "cancel", task, "--no-wait")
        newest = start(cluster, second)
    assert (outcome(cluster, task), outcome(cluster, newest)) == ("cancelled", "done")
    assert first == second or count_waits(cluster, host, second) > waits


def test_volume_move_cancelled_while_agent_is_down_leaves_no_block_job(cluster):
    """The next move would take that job for its own, and switch to a volume that was never written."""
    with held(cluster, "volume move") as (task, host):
        cluster.ctl("task", "cancel", task, "--no-wait")
        cluster.lab.service(host, "kill", "gantry-agent")
    cluster.wait_online(host)
    wait_until("the new volume is deleted", lambda: len(cluster.json("vol", "list")) == 1, 60)
    assert outcome(cluster, start(cluster, "volume move")) == "done"
