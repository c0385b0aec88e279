"""Reverts a guest that checks its memory and disk to a snapshot, on another host."""

import subprocess
import time

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.io_guest import shell

FAULT, CONTINUE = "/run/gantry/fault", "/run/gantry/fault-continue"


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("shop", host="hostA", memory=160, mb=16, rate=1, volume_format="qcow2", extra="gw.disk_ms=10")
    return "shop"


def tick(cluster, guest):
    found = cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=60)
    assert found, "the guest is silent"
    return found


def writes_on(cluster, guest, more=15):
    """Until its disk has so many records more; returns its last tick."""
    first = tick(cluster, guest)
    wait_until("the guest writes", lambda: tick(cluster, guest).disk_records >= first.disk_records + more, 60)
    return tick(cluster, guest)


def is_sound(cluster, guest, since):
    """The guest looks at its last record and at the free block behind it before each write: disks of another time are
    found out at once."""
    ticks = cluster.lab.observer.ticks(cluster.guests[guest], since=since)
    assert ticks and not any(t.verify_errors or t.disk_errors for t in ticks)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)


def have(cluster, guest, *names):
    """Makes those snapshots that there are not: of those that earlier tests make, in a lab that is new."""
    there = [snapshot["name"] for snapshot in cluster.json("snapshot", "list", guest)]
    for name in names:
        if name not in there:
            cluster.ctl("snapshot", "create", guest, name, *(["--memory"] if name == "before-upgrade" else []))


def in_volume(cluster, guest):
    """Of the names of its snapshots."""
    return subprocess.run(
        ["qemu-img", "snapshot", "-l", "-U", cluster.lab.store_path(f"{guest}.qcow2")], capture_output=True, text=True
    ).stdout.count("gantry-")


def test_memory_snapshot_reverts_on_another_host(cluster, guest):
    then = tick(cluster, guest)
    assert "is created" in cluster.ctl("snapshot", "create", guest, "before-upgrade", "--memory", host="hostB").stdout
    kept = tick(cluster, guest)
    cluster.ctl("migrate", guest, "hostC")
    cluster.ctl("rename", guest, "bazaar")
    now = writes_on(cluster, guest, more=30)
    refused = cluster.ctl("snapshot", "revert", "bazaar", "before-upgrade", "--yes", check=False)
    assert_refused(refused, Status.NEEDS_FORCE, "--force")

    requested_at = time.monotonic()
    cluster.ctl("snapshot", "revert", "bazaar", "before-upgrade", "--host", "hostB", "--force", "--yes")
    cluster.ctl("rename", "bazaar", guest)
    began = time.monotonic()
    tick(cluster, guest)
    # Its first tick there: it writes on, and soon has as many records as before.
    back = min(cluster.lab.observer.ticks(cluster.guests[guest], since=requested_at), key=lambda t: t.disk_records)
    assert cluster.domain(guest)["host"] == "hostB"
    assert back.boot == then.boot and then.disk_records <= back.disk_records < now.disk_records, (then, kept, now, back)
    writes_on(cluster, guest)
    is_sound(cluster, guest, began)


def test_qcow2_growth_during_migration_is_visible_on_destination(cluster, guest):
    """Its file gets new clusters after the new host has opened it: QEMU's nfs driver would read zeros there."""
    first, file = writes_on(cluster, guest), cluster.lab.store_path(f"{guest}.qcow2")
    there = "hostC" if cluster.domain(guest)["host"] != "hostC" else "hostB"
    far = "bs=64k count=64"  # at 48 MiB, where the guest's log does not get
    written = shell(cluster, guest, f"dd if=/dev/urandom of=/tmp/far {far} 2> /dev/null; md5sum < /tmp/far")
    cluster.put_file(there, FAULT, "migrate.destination.pre-copy=pause\n")
    migrate = cluster.start_ctl("migrate", guest, there, host=cluster.domain(guest)["host"])
    wait_until("it is open there", lambda: cluster.lab.exec(there, ["test", "-e", FAULT], check=False).returncode, 60)
    blocks = file.stat().st_blocks
    write = f"dd of=/dev/vda {far} seek=768 oflag=direct conv=fsync"
    shell(cluster, guest, f"{write} if=/tmp/far")
    assert file.stat().st_blocks > blocks, "the file has no new clusters"
    cluster.put_file(there, CONTINUE, "")
    assert migrate.wait(120) == 0, migrate.stderr.read()
    cluster.lab.exec(there, ["rm", "-f", CONTINUE])
    assert shell(cluster, guest, f"dd if=/dev/vda {far} skip=768 iflag=direct 2> /dev/null | md5sum") == written
    shell(cluster, guest, f"{write} if=/dev/zero")
    writes_on(cluster, guest)
    is_sound(cluster, guest, first.time)


def test_paused_guest_accepts_disk_operations_after_migration(cluster, guest):
    """Its new QEMU would not use its disks before it runs, and end at whatever works on them."""
    before = writes_on(cluster, guest)
    home = cluster.domain(guest)["host"]
    there, further = [host for host in cluster.lab.hosts if host != home][:2]
    cluster.ctl("pause", guest)
    cluster.ctl("migrate", guest, there)
    cluster.ctl("snapshot", "create", guest, "paused")
    cluster.ctl("migrate", guest, further)
    cluster.ctl("snapshot", "delete", guest, "paused", "--yes")
    cluster.ctl("snapshot", "create", guest, "paused-memory", "--memory")
    # QEMU sends a memory once, until it has changed.
    assert "unpause it first" in cluster.ctl("migrate", guest, there, check=False).stderr
    assert cluster.domain(guest)["state"] == "paused" and cluster.domain(guest)["host"] == further
    began = time.monotonic()
    cluster.ctl("unpause", guest)
    assert writes_on(cluster, guest).boot == before.boot, "its memory was lost"
    is_sound(cluster, guest, began)
    cluster.ctl("snapshot", "delete", guest, "paused-memory", "--yes")


def test_disk_only_snapshot_reverts_despite_agent_crash(cluster, guest):
    have(cluster, guest, "before-upgrade")
    began = time.monotonic()
    cluster.ctl("snapshot", "create", guest, "disks")
    old = writes_on(cluster, guest)
    home = cluster.domain(guest)["host"]
    cluster.ctl("destroy", guest)
    # The agent of whichever host gets it ends when the disks are done and nobody knows it yet: they are done again.
    for host in cluster.lab.hosts:
        cluster.put_file(host, FAULT, "snapshot.disks=exit\n")
    assert "stopped" in cluster.ctl("snapshot", "revert", guest, "disks", "--yes").stdout
    left = [host for host in cluster.lab.hosts if cluster.lab.exec(host, ["rm", FAULT], check=False).returncode == 0]
    assert len(left) == len(cluster.lab.hosts) - 1, "no agent has ended meanwhile"
    cluster.ctl("snapshot", "create", guest, "cold")
    assert cluster.domain(guest)["state"] == "stopped" and in_volume(cluster, guest) == 3
    cluster.ctl("start", guest, "--host", home)
    new = writes_on(cluster, guest)
    assert new.boot != old.boot
    is_sound(cluster, guest, began)


def test_snapshot_revert_survives_host_failure(cluster, guest):
    have(cluster, guest, "before-upgrade")
    cluster.ctl("destroy", guest)
    cluster.put_file("hostC", FAULT, "snapshot.disks=pause\n")
    revert = cluster.start_ctl("snapshot", "revert", guest, "before-upgrade", "--host", "hostC", "--yes", host="hostA")
    wait_until(
        "hostC works on its disks",
        lambda: cluster.lab.exec("hostC", ["test", "-e", FAULT], check=False).returncode != 0,
        60,
    )
    wait_until("the others know it", lambda: cluster.domain(guest)["half_reverted"] == "before-upgrade", 30)
    killed = time.monotonic()
    cluster.lab.kill("hostC")
    assert revert.wait(120) == 0 and cluster.domain(guest)["host"] != "hostC"
    writes_on(cluster, guest)
    is_sound(cluster, guest, killed)


def test_snapshot_delete_removes_disk_and_memory_state(cluster, guest):
    have(cluster, guest, "before-upgrade", "disks", "cold")
    assert [s["name"] for s in cluster.json("snapshot", "list", guest)] == ["before-upgrade", "disks", "cold"]
    cluster.ctl("snapshot", "delete", guest, "disks", "--yes")
    cluster.ctl("suspend", guest)
    cluster.ctl("snapshot", "delete", guest, "cold", "--yes")
    assert in_volume(cluster, guest) == 1
    cluster.ctl("resume", guest)
    tick(cluster, guest)
    cluster.ctl("destroy", guest)
    # Somebody has been at its volume: nothing is reverted, and the domain is not held up by that.
    tag = cluster.json("snapshot", "list", guest)[0]["tag"]
    subprocess.run(["qemu-img", "snapshot", "-d", tag, cluster.lab.store_path(f"{guest}.qcow2")], check=True)
    refused = cluster.ctl("snapshot", "revert", guest, "before-upgrade", "--yes", check=False)
    assert refused.returncode == 1 and "nothing was reverted" in refused.stderr, refused.stderr
    wait_until("it is stopped", lambda: cluster.domain(guest)["state"] == "stopped", 60)
    cluster.ctl("start", guest)
    cluster.ctl("destroy", guest)
    assert "all its snapshots" in cluster.ctl("undefine", guest, check=False).stderr
    cluster.ctl("undefine", guest, "--yes")
    wait_until(
        "its memory is deleted",
        lambda: not [path for path in cluster.lab.store_path().iterdir() if ".image" in path.name],
        60,
    )
    assert not cluster.json("snapshot", "list")
