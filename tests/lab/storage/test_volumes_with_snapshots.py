"""A volume keeps its snapshots when it grows or moves to another pool."""

import pytest

from lab.guests.test_windows import create, identity, key_of, store, wait_written
from lab.support.disk_monitor import MIB, add_bare_guest, monitors_of
from labkit.cluster import POOL, STORE, wait_until
from labkit.codes import Status, assert_refused

SECOND = "second"


@pytest.fixture(scope="module")
def monitors(cluster):
    cluster.lab.store_path(SECOND).mkdir()
    cluster.ctl("pool", "create", SECOND, f"nfs://{STORE}/pool/{SECOND}")
    with monitors_of(cluster) as monitors:
        yield monitors


def test_revert_gives_resized_volume_the_size_of_the_snapshot(cluster, monitors):
    disk, image = add_bare_guest(monitors, "grows", POOL, "qcow2"), cluster.lab.store_path("grows.qcow2")
    disk.write(15)
    contents = {}
    for snapshot, options, mib in (("small", ["--memory"], 32), ("medium", [], 48)):
        cluster.ctl("snapshot", "create", "grows", snapshot, *options)
        contents[snapshot] = disk.expected
        cluster.ctl("vol", "resize", f"{POOL}/grows", f"{mib}M")
        disk.grow(mib)
        disk.write(15, mib - 15)
        disk.assert_is_in(image)
    cluster.ctl("destroy", "grows")
    cluster.ctl("snapshot", "create", "grows", "large")
    contents["large"] = disk.expected
    cluster.ctl("vol", "resize", f"{POOL}/grows", "64M")
    cluster.ctl("start", "grows")
    assert disk.mib_seen_by_guest() == 64

    for snapshot in ("small", "large", "medium"):
        cluster.ctl("snapshot", "revert", "grows", snapshot, "--force", "--yes")
        disk.expected = contents[snapshot]
        disk.assert_is_in(image)
        (listed,) = (volume for volume in cluster.json("vol", "list") if volume["name"] == "grows")
        assert int(listed["size_bytes"]) == disk.mib_seen_by_guest() * MIB == len(disk.expected)
    cluster.ctl("vol", "resize", f"{POOL}/grows", "40M")
    disk.grow(40)
    disk.assert_is_in(image)
    cluster.ctl("destroy", "grows")


def test_snapshots_move_with_volume_of_stopped_domain(cluster, monitors):
    disk, contents = add_bare_guest(monitors, "moves", POOL, "qcow2"), {}
    for snapshot, options in (("disks", []), ("all", ["--memory"])):
        disk.write(2, 8)
        cluster.ctl("snapshot", "create", "moves", snapshot, *options)
        contents[snapshot] = disk.expected
    disk.write(6, 8)
    refused = cluster.ctl("vol", "move", f"{POOL}/moves", SECOND, check=False)
    assert_refused(refused, Status.CONSTRAINT, "stopped", "snapshot delete")
    cluster.ctl("destroy", "moves")
    cluster.ctl("vol", "move", f"{POOL}/moves", SECOND)
    image = cluster.lab.store_path(f"{SECOND}/moves.qcow2")
    disk.assert_is_in(image)
    wait_until("the old volume is deleted", lambda: not cluster.lab.store_path("moves.qcow2").exists(), 60)

    for snapshot, state in (("disks", "stopped"), ("all", "running")):
        cluster.ctl("snapshot", "revert", "moves", snapshot, "--yes")
        assert cluster.domain("moves")["state"] == state
        disk.expected = contents[snapshot]
        disk.assert_is_in(image)
    disk.write(0)
    disk.assert_is_in(image)
    cluster.ctl("destroy", "moves")


def test_detached_volume_does_not_lose_its_snapshots_in_a_move(cluster, monitors):
    add_bare_guest(monitors, "apart", POOL, "qcow2")
    cluster.ctl("destroy", "apart")
    cluster.ctl("snapshot", "create", "apart", "one")
    cluster.ctl("vol", "detach", f"{POOL}/apart")
    refused = cluster.ctl("vol", "move", f"{POOL}/apart", SECOND, check=False)
    assert_refused(refused, Status.CONSTRAINT, "attach", "snapshot delete apart one")
    cluster.ctl("snapshot", "delete", "apart", "one", "--yes")
    cluster.ctl("vol", "move", f"{POOL}/apart", SECOND)


def test_tpm_of_snapshot_moves_with_first_volume(cluster, monitors):
    create(cluster, "win")
    wait_written(cluster, "win")
    key, old = key_of(cluster, "win"), store(cluster, "win")
    cluster.ctl("destroy", "win")
    cluster.ctl("snapshot", "create", "win", "one")
    then = old.read_bytes()
    cluster.ctl("vol", "move", f"{POOL}/win", SECOND)
    wait_until("the old stores are deleted", lambda: not list(old.parent.glob(f"{old.stem}*.uefi")), 60)
    new = cluster.lab.store_path(f"{SECOND}/{old.name}")
    new.unlink()
    cluster.ctl("snapshot", "revert", "win", "one", "--yes")
    assert new.read_bytes() == then and identity(new, key)
    cluster.ctl("undefine", "win", "--yes")
    wait_until("the new stores are deleted", lambda: not list(new.parent.glob("*.uefi")), 60)
