"""Migrates a guest with its disk between local pools; after any failure it continues with its old disk."""

import contextlib
import time

import pytest

from labkit.cluster import POOL, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import LabError

FAULT = "/run/gantry/fault"
DIRECTORY = "/var/lib/gantry/own"
DIRECTORIES = {"local": DIRECTORY, "fast": f"{DIRECTORY}/fast"}


@pytest.fixture(scope="module")
def guest(cluster):
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", DIRECTORIES["fast"]])
    for pool, directory in DIRECTORIES.items():
        cluster.ctl("pool", "create", pool, f"dir:{directory}")
    cluster.add_guest("shop", host="hostA", memory=160, mb=16, rate=1, volume_format="qcow2", extra="gw.disk_ms=10")
    cluster.ctl("vol", "move", f"{POOL}/shop", "local")
    return "shop"


def tick(cluster, guest, since=None):
    found = cluster.lab.observer.wait_tick(cluster.guests[guest], since=since or time.monotonic(), timeout=90)
    assert found, "the guest is silent"
    return found


def is_verified(cluster, guest):
    """An agent that has just begun may not know its domain yet."""
    with contextlib.suppress(LabError):
        return "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=30)
    return False


def is_sound(cluster, guest, since):
    """The same boot writes on, and each time looks at its last record and at the free block behind it."""
    first = tick(cluster, guest)
    wait_until("the guest writes", lambda: tick(cluster, guest).disk_records > first.disk_records + 10, 60)
    ticks = cluster.lab.observer.ticks(cluster.guests[guest], since=since)
    assert not any(t.verify_errors or t.disk_errors for t in ticks) and len({t.boot for t in ticks}) == 1
    wait_until("it finds its disk right", lambda: is_verified(cluster, guest), 60)


def place(cluster, guest):
    domain = cluster.domain(guest)
    return domain["host"], domain["spec"]["disks"][0]["pool"], domain["spec"]["disks"][0]["volume"]


def images(cluster, guest):
    found = set()
    for host in cluster.lab.hosts:
        for pool, directory in DIRECTORIES.items():
            names = cluster.lab.exec(host, ["ls", directory]).stdout.split()
            found |= {(host, pool, name.removesuffix(".qcow2")) for name in names if name.startswith(guest)}
    return found


def only_its_own_is_left(cluster, guest):
    wait_until("the other volume is deleted", lambda: images(cluster, guest) == {place(cluster, guest)}, 60)
    assert [(v["pool"], v["name"]) for v in cluster.json("vol", "list")] == [place(cluster, guest)[1:]]


def test_local_storage_migration_round_trip(cluster, guest):
    began = time.monotonic()
    tick(cluster, guest)
    refused = cluster.ctl("migrate", guest, "hostB", check=False)
    assert_refused(refused, Status.CONSTRAINT, "--storage POOL")
    cluster.ctl("migrate", guest, "hostB", "--storage", "fast")
    assert place(cluster, guest) == ("hostB", "fast", guest)
    is_sound(cluster, guest, began)
    only_its_own_is_left(cluster, guest)
    # The pool of that name is another directory on each host. Several channels must not stall the disks.
    cluster.ctl("migrate", guest, "hostA", "--storage", "fast", "--channels", "2")
    assert place(cluster, guest) == ("hostA", "fast", f"{guest}.1")
    is_sound(cluster, guest, began)
    only_its_own_is_left(cluster, guest)


def other(cluster, host):
    return next(name for name in cluster.lab.hosts if name != host)


@pytest.mark.parametrize(
    "point",
    ["source.disks", "source.pre-copy", "source.hand-over", "destination.pre-copy", "destination.verification"],
)
def test_agent_crash_during_storage_migration_leaves_one_disk(cluster, guest, point):
    """Before the commit: the guest goes on with the disk that it had, and of the new one nothing stays."""
    was, began = place(cluster, guest), time.monotonic()
    there = other(cluster, was[0])
    tick(cluster, guest)
    dying = was[0] if point.startswith("source") else there
    cluster.put_file(dying, FAULT, f"migrate.{point}=exit\n")
    failed = cluster.ctl("migrate", guest, there, "--storage", "fast", check=False)
    assert cluster.lab.exec(dying, ["test", "-e", FAULT], check=False).returncode, "the agent has not ended"
    assert failed.returncode != 0 and place(cluster, guest) == was, failed.stderr
    is_sound(cluster, guest, began)
    only_its_own_is_left(cluster, guest)


def test_paused_guest_stays_paused_after_cancelled_storage_migration(cluster, guest):
    was, began = place(cluster, guest), time.monotonic()
    cluster.ctl("pause", guest)
    paused = time.monotonic()
    moving = cluster.start_ctl("migrate", guest, other(cluster, was[0]), "--storage", "local", "--bandwidth", "1M")
    task = wait_until("it copies", lambda: (t := cluster.json("task", "list")[-1])["stage"] == "pre_copy" and t, 60)
    cluster.ctl("task", "cancel", task["id"])
    assert moving.wait(60) != 0 and place(cluster, guest) == was
    only_its_own_is_left(cluster, guest)
    assert not cluster.lab.observer.ticks(cluster.guests[guest], since=paused + 0.5)
    cluster.ctl("unpause", guest)
    is_sound(cluster, guest, began)


def test_guest_survives_destination_failure_during_disk_transfer(cluster, guest):
    was, began = place(cluster, guest), time.monotonic()
    there = other(cluster, was[0])
    moving = cluster.start_ctl("migrate", guest, there, "--storage", "local", "--bandwidth", "1M", host=was[0])
    wait_until("it copies", lambda: cluster.json("task", "list")[-1]["stage"] == "pre_copy", 60)
    cluster.lab.kill(there)
    assert moving.wait(120) != 0 and place(cluster, guest) == was
    is_sound(cluster, guest, began)
    cluster.switch_on(there)
    only_its_own_is_left(cluster, guest)
    # And it can still go there.
    cluster.ctl("migrate", guest, there, "--storage", "local")
    is_sound(cluster, guest, began)
    only_its_own_is_left(cluster, guest)


def test_storage_migration_survives_source_failure_after_commit(cluster, guest):
    was, began = place(cluster, guest), time.monotonic()
    there = other(cluster, was[0])
    cluster.put_file(was[0], FAULT, "migrate.source.commitment=pause\n")
    cluster.start_ctl("migrate", guest, there, "--storage", "fast", host=there)
    wait_until("it runs there", lambda: place(cluster, guest)[0] == there, 60)
    cluster.lab.kill(was[0])
    is_sound(cluster, guest, began)
    assert place(cluster, guest)[1] == "fast"
    cluster.switch_on(was[0])
    only_its_own_is_left(cluster, guest)


def test_source_failure_before_commit_keeps_disk_on_source(cluster, guest):
    """Its disk is nowhere else: the domain waits for it, and boots with all that it had written."""
    was, records = place(cluster, guest), tick(cluster, guest).disk_records
    there = other(cluster, was[0])
    cluster.put_file(was[0], FAULT, "migrate.source.hand-over=pause\n")
    cluster.start_ctl("migrate", guest, there, "--storage", "local", host=there)
    wait_until("it stands still", lambda: cluster.lab.exec(was[0], ["test", "-e", FAULT], check=False).returncode, 60)
    killed = time.monotonic()
    cluster.lab.kill(was[0])
    wait_until("it is confirmed dead", lambda: not cluster.domain(guest, seen_from=there)["host"], 60)
    cluster.switch_on(was[0])
    wait_until("it has read its disk", lambda: tick(cluster, guest).disk_records, 90)
    ticks = cluster.lab.observer.ticks(cluster.guests[guest], since=killed)
    assert next(t.disk_records for t in ticks if t.disk_records) >= records and place(cluster, guest) == was
    is_sound(cluster, guest, time.monotonic())
    only_its_own_is_left(cluster, guest)


def test_storage_migration_works_with_post_copy(cluster, guest):
    was, began = place(cluster, guest), time.monotonic()
    there = other(cluster, was[0])
    cluster.ctl("migrate", guest, there, "--storage", "local", "--post-copy", "--deadline", "2s", "--bandwidth", "8M")
    task = [task for task in cluster.json("task", "list") if task["kind"] == "migrate"][-1]
    assert task["post_copy"] and place(cluster, guest)[0] == there, task
    is_sound(cluster, guest, began)
    only_its_own_is_left(cluster, guest)


def test_guest_that_a_full_pool_pauses_does_not_wait_for_the_copy_of_its_disk(cluster):
    small, fill = "/var/lib/gantry/small", "/var/lib/gantry/small/fill"
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["sh", "-c", f"mkdir {small} && mount -t tmpfs -o size=200M small {small}"])
    cluster.ctl("pool", "create", "small", f"dir:{small}")
    cluster.add_guest("db", host="hostA", memory=160, mb=4, rate=0, volume_format="qcow2", volume_mib=128)
    write = "dd if=/dev/urandom of=/dev/vda bs=1M seek={} count={} oflag=direct 2>/dev/null"
    cluster.console("db", write.format(16, 96) + "; echo WRIT''TEN", "WRITTEN", timeout=90, again=90)
    cluster.ctl("vol", "move", f"{POOL}/db", "small")
    migrate = ("migrate", "db", "hostB", "--storage", "small", "--bandwidth", "1M")  # 96 s
    moving = cluster.start_ctl(*migrate)
    wait_until("it copies", lambda: cluster.json("task", "list")[-1]["stage"] == "pre_copy", 60)
    cluster.lab.exec("hostA", ["sh", "-c", f"cat /dev/zero > {fill}"], check=False)
    cluster.console("db", f"(sleep 1; {write.format(120, 4)}) & echo GO''ES", "GOES", timeout=30, again=30)
    assert moving.wait(45) != 0
    wait_until("it is shown as paused", lambda: cluster.domain("db")["state"] == "paused", 60)
    assert cluster.ctl(*migrate, check=False, timeout=60).returncode != 0
    reasons = [task["reason"] for task in cluster.json("task", "list") if task["kind"] == "migrate"][-2:]
    assert all("paused by a storage error" in reason for reason in reasons), reasons
    cluster.lab.exec("hostA", ["rm", fill])
    wait_until("it continues", lambda: cluster.domain("db")["state"] == "running", 60)
    tick(cluster, "db")
    assert cluster.domain("db")["starts"] == 1
    cluster.ctl("destroy", "db")
    cluster.ctl("delete", "db", "--volumes", "--yes")
