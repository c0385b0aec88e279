"""Resize, snapshots and the TPM in the hosts' own volume groups (lvm_stand_in.py), replicated or not."""

import pytest

from lab.guests.test_windows import create, identity, key_of, newest
from lab.replication.test_replicated_pools import Store
from lab.support.disk_monitor import MIB, add_bare_guest, monitors_of
from lab.support.labs import make_lab
from lab.support.replicated_disks import OwnDisks
from labkit.cluster import POOL, STORE, Cluster, wait_until


@pytest.fixture
def cluster(tmp_path):
    with make_lab("volume-groups", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.disks = OwnDisks(lab, tmp_path)
        with cluster.disks.as_volume_groups() as cluster.group:
            cluster.disks.boot_hosts()
            cluster.create_all(pool=False)
            yield cluster


def images(cluster, file):
    """Of both hosts, once they are current."""

    def state():
        (volume,) = cluster.json("vol", "list")
        return (volume.get("replica") or {}).get("state")

    wait_until("both are current", lambda: state() == "current", 90)
    return [cluster.disks.path(host, f"{file}.volume") for host in cluster.lab.hosts]


def wait_tpm_write(store, after=0):
    wait_until("the TPM has written", lambda: newest(store.read_bytes())[0] > after, 90)


def test_replicated_logical_volume_grows_for_snapshots_until_the_group_is_full(cluster):
    cluster.ctl("pool", "create", POOL, f"lvm:{cluster.group}", "--replicas", "2")
    with monitors_of(cluster) as monitors:
        disk = add_bare_guest(monitors, "db", POOL, "qcow2")
        disk.write(0, 16)
        cluster.ctl("vol", "resize", f"{POOL}/db", "40M")
        disk.grow(40)
        disk.write(8, 32)
        then = disk.expected
        cluster.ctl("snapshot", "create", "db", "one")
        disk.write(0, 40)
        refused = cluster.ctl("snapshot", "create", "db", "two", check=False)
        assert refused.returncode != 0 and "free" in refused.stderr, refused.stderr
        disk.write(4)
        for image in images(cluster, "db.qcow2"):
            disk.assert_is_in(image)
        cluster.ctl("snapshot", "revert", "db", "one", "--force", "--host", "hostB", "--yes")
        disk.expected = then
        for image in images(cluster, "db.qcow2"):
            disk.assert_is_in(image)


def test_tpm_migrates_on_replicated_logical_volume(cluster):
    cluster.ctl("pool", "create", POOL, f"lvm:{cluster.group}", "--replicas", "2")
    create(cluster, "win")
    stores = [Store(image) for image in images(cluster, "win.qcow2")]
    wait_tpm_write(stores[1])
    key = key_of(cluster, "win")
    first = identity(stores[1], key)
    cluster.ctl("migrate", "win", "hostB")
    written = newest(stores[0].read_bytes())[0]
    cluster.ctl("trigger", "win", "reset")
    wait_tpm_write(stores[0], written)
    cluster.ctl("destroy", "win")
    assert first and [identity(store, key) for store in stores] == [first, first]


def test_tpm_migrates_between_volume_groups_and_is_missed_there(cluster):
    cluster.ctl("pool", "create", POOL, f"lvm:{cluster.group}")
    cluster.ctl("vol", "create", f"{POOL}/raw", "8M", "--format", "raw", host="hostA")
    create(cluster, "win", f"disk=['{POOL}/raw,raw,xvda,rw']")
    name = cluster.domain("win")["spec"]["uuid"] + ".uefi"
    old, new = (cluster.disks.path(host, f"{name}.volume") for host in ("hostA", "hostB"))
    wait_tpm_write(old)
    key = key_of(cluster, "win")
    first = identity(old, key)
    cluster.ctl("migrate", "win", "hostB", "--storage", POOL)
    wait_until("the old store is deleted", lambda: not old.exists(), 60)
    cluster.ctl("destroy", "win")
    written = newest(new.read_bytes())[0]
    cluster.ctl("start", "win")
    wait_tpm_write(new, written)
    cluster.ctl("destroy", "win")
    assert first and identity(new, key) == first

    cluster.lab.exec("hostB", ["/usr/sbin/lvm", "lvremove", f"{cluster.group}/{name}"])
    assert name in cluster.ctl("pool", "check", POOL, check=False).stdout
    assert "reset-nvram win" in cluster.ctl("start", "win", check=False).stderr


def test_snapshots_move_into_volume_group_and_out(cluster):
    cluster.ctl("pool", "create", POOL, f"nfs://{STORE}/pool")
    cluster.ctl("pool", "create", "group", f"lvm:{cluster.group}")
    with monitors_of(cluster) as monitors:
        disk = add_bare_guest(monitors, "db", POOL, "qcow2")
        disk.write(0, 8)
        then = disk.expected
        cluster.ctl("snapshot", "create", "db", "one")
        disk.write(4, 8)
        cluster.ctl("destroy", "db")
        cluster.ctl("vol", "move", f"{POOL}/db", "group")
        cluster.ctl("start", "db")
        image = cluster.disks.path(cluster.domain("db")["host"], "db.qcow2.volume")
        disk.write(12)
        # Unlike the guest's own writes, the next one would fail instead of waiting for that.
        wait_until("the logical volume is extended", lambda: image.stat().st_size >= 32 * MIB, 30)
        disk.write(10, 6)
        disk.assert_is_in(image)
        cluster.ctl("destroy", "db")
        cluster.ctl("vol", "move", "group/db", POOL)
        disk.assert_is_in(cluster.lab.store_path("db.qcow2"))
        cluster.ctl("snapshot", "revert", "db", "one", "--yes")
        disk.expected = then
        disk.assert_is_in(cluster.lab.store_path("db.qcow2"))
