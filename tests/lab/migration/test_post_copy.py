"""Tests post-copy with the commands of a user: a guest that dirties its memory faster than the network can send it
still migrates in time. Failures while its memory follows do no damage, or count as a host failure. Also migrates the
same guest once in every other way."""

import contextlib
import json
import time

import pytest

from lab.support.failover import Watch, whole_again
from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.linux import patience

GUEST = "busy"
SOURCE, DESTINATION = "hostB", "hostC"
DEADLINE_S = 5
MIGRATIONS = "tcp dport 8002 drop; tcp sport 8002 drop"


@pytest.fixture(scope="module", autouse=True)
def guest(cluster):
    cluster.add_guest(GUEST, host=SOURCE, mb=64, extra="gw.touch=300")


@pytest.fixture
def at_home(cluster):
    whole_again(cluster)
    if cluster.domain(GUEST)["host"] != SOURCE:
        cluster.ctl("migrate", GUEST, SOURCE, "--post-copy")


def last_task(cluster, seen_from=None):
    return [task for task in cluster.json("task", "list", host=seen_from) if task["kind"] == "migrate"][-1]


def move(cluster, destination, *options):
    """The figures of a whole move. What it said on its way is printed with a failure."""
    output = cluster.ctl("migrate", GUEST, destination, "--progress", "json", *options).stdout
    print(output)
    return json.loads(output.splitlines()[-1])["figures"]


def begin_post_copy(cluster, rate):
    """Returns once the guest runs on DESTINATION, with most of its memory still on SOURCE."""
    options = ["--post-copy", "--deadline", "2s", "--bandwidth", rate, "--no-wait"]
    cluster.ctl("migrate", GUEST, DESTINATION, *options, host="hostA")

    def runs_there():
        domain = cluster.domain(GUEST, "hostA")
        return domain["host"] == DESTINATION and domain["state"] == "running"

    wait_until("it is handed over", runs_there, 60)
    task = last_task(cluster, "hostA")
    assert task["state"] == "running" and task.get("post_copy"), task
    return task


def ended(cluster):
    def over():
        task = last_task(cluster, "hostA")
        return task if task["state"] != "running" else None

    return wait_until("the task has ended", over, 60)


def whole(cluster, watch, **expected):
    watch.check(**expected)
    assert "VERIFY ok" in cluster.console(GUEST, "verify", "VERIFY", timeout=60)


@contextlib.contextmanager
def migrations_cut(cluster, host):
    """The cable of the migration network: what the cluster says of itself goes another way."""
    rules = "".join(
        f"chain {hook} {{ type filter hook {hook} priority 0; {MIGRATIONS}; }}\n" for hook in ("input", "output")
    )
    cluster.lab.exec(host, ["nft", "-f", "-"], input=f"table inet cut {{\n{rules}}}\n")
    try:
        yield
    finally:
        cluster.lab.exec(host, ["nft", "delete", "table", "inet", "cut"])


def test_non_converging_guest_migrates_by_post_copy_within_deadline(cluster, at_home):
    watch = Watch(cluster)
    figures = move(cluster, DESTINATION, "--post-copy", "--deadline", f"{DEADLINE_S}s", "--bandwidth", "40M")
    # By copying alone it would never end. A second beyond that is this machine's.
    assert figures["post_copy"] and int(figures["total_ms"]) <= DEADLINE_S * 1000 + patience(1000), figures
    whole(cluster, watch, on={GUEST: DESTINATION})


def test_busy_guest_gets_no_post_copy_unless_requested(cluster, at_home):
    watch = Watch(cluster)
    figures = move(cluster, DESTINATION, "--bandwidth", "40M")
    assert not figures["post_copy"], figures
    whole(cluster, watch, on={GUEST: DESTINATION})


def test_guest_that_powers_off_during_post_copy_stays_off(cluster):
    cluster.add_guest("leaving", host=SOURCE, bare=True, disk=False, memory=96, mb=48, extra="gw.touch=40")
    cluster.ctl("migrate", "leaving", DESTINATION, "--post-copy", "--deadline", "1s", "--bandwidth", "2M", "--no-wait")
    wait_until("it is handed over", lambda: cluster.domain("leaving")["host"] == DESTINATION, 60)
    typing = "(sleep 0.5; echo poweroff; sleep 1) | timeout 10 clusterctl console leaving --history 0"
    cluster.lab.exec(DESTINATION, ["sh", "-c", typing], check=False)
    task = ended(cluster)
    assert task["post_copy"] and task["state"] == "failed" and "lost" not in task["reason"], task
    assert cluster.domain("leaving")["state"] == "stopped"
    cluster.ctl("start", "leaving", "--host", SOURCE)
    cluster.ctl("destroy", "leaving")
    del cluster.guests["leaving"]


def test_post_copy_recovers_from_broken_connection(cluster, at_home):
    watch = Watch(cluster)
    task = begin_post_copy(cluster, "8M")
    refused = cluster.ctl("task", "cancel", task["id"], host="hostA", check=False)
    assert_refused(refused, Status.CONSTRAINT, GUEST, task["source"], task["destination"])
    with migrations_cut(cluster, SOURCE):
        time.sleep(3)
        assert last_task(cluster, "hostA")["state"] == "running"
    assert ended(cluster)["state"] == "done"
    whole(cluster, watch, on={GUEST: DESTINATION})


def test_post_copy_survives_long_source_partition(cluster, at_home):
    """All of its cables, for longer than any connection lives. Nobody ends it meanwhile: what it has is still wanted,
    and comes when the cable is back."""
    watch = Watch(cluster)
    cluster.ctl("ha", "disarm", "--for", "10m", host="hostA")
    begin_post_copy(cluster, "8M")
    cluster.lab.cut(SOURCE)
    wait_until("it is missed", lambda: cluster.host(SOURCE, "hostA")["state"] != "online", 60)
    time.sleep(12)
    assert last_task(cluster, "hostA")["state"] == "running"
    cluster.lab.heal(SOURCE)
    assert ended(cluster)["state"] == "done"
    cluster.wait_online(
        SOURCE
    )  # its memory may be there before it is a member again: armed then, the cluster would fence it
    cluster.ctl("ha", "arm", host="hostA")
    whole(cluster, watch, on={GUEST: DESTINATION})


@pytest.mark.parametrize(
    "options,figures",
    [
        (["--plane", "direct"], {"plane": "direct", "compression": "off"}),
        (["--compression", "zstd"], {"plane": "secure", "compression": "zstd"}),
        (["--channels", "2", "--deadline", "3s", "--max-pause", "30s"], {"plane": "secure", "compression": "off"}),
        (["--offline"], {"plane": "secure", "compression": "off", "post_copy": False}),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, list) else "",
)
def test_busy_guest_migrates_with_each_migration_mode(cluster, options, figures):
    cluster.ctl("cluster", "set", "migration-trusted=yes")
    destination = next(host for host in cluster.lab.hosts if host != cluster.domain(GUEST)["host"])
    watch = Watch(cluster)
    used = move(cluster, destination, *options)
    assert figures.items() <= used.items(), used
    whole(cluster, watch, on={GUEST: destination})


def test_source_power_loss_during_post_copy_restarts_domain_once(cluster, at_home):
    """Half of the guest is gone with it: it is started again, once, and not before the source is known to be dead."""
    watch = Watch(cluster)
    begin_post_copy(cluster, "4M")
    cluster.lab.kill(SOURCE)
    watch.check(started={GUEST: 1}, not_on=[SOURCE])
    task = ended(cluster)
    assert task["state"] == "failed" and SOURCE in task["reason"], task
