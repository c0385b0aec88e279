"""Tests pools that need a real kernel but no iSCSI: volume groups on existing disks, and NFS 4 mounts."""

import contextlib
import os
import time

import pytest

from labkit.cluster import STORE, wait_until
from labkit.vm_lab import wait_pool

DISK = "/run/disk"
GUEST = "10.80.0.52"


def run_guest(cluster, name, volume, host):
    """With a raw disk; returns when it ticks."""
    cluster.ctl("vol", "create", volume, "8M", "--format", "raw", host=host, timeout=120)
    disk = [f"disk = ['{volume},raw,xvda,rw']"]
    config = cluster.guest_config(name, GUEST, memory=64, mb=4, rate=1, disk=False, bare=True, more=disk)
    cluster.put_file(host, f"/run/{name}.cfg", config)
    since = time.monotonic()
    cluster.ctl("create", f"/run/{name}.cfg", "--host", host, host=host, timeout=120)
    assert cluster.lab.observer.wait_tick(GUEST, since=since, timeout=120)


def end_guest(cluster, name, volume):
    cluster.ctl("destroy", name)
    cluster.ctl("undefine", name)
    cluster.ctl("vol", "delete", volume, "--yes", timeout=120)


def volumes(cluster, host, group):
    return cluster.lab.exec(host, ["lvs", "--noheadings", "-o", "lv_name", group]).stdout.split()


@contextlib.contextmanager
def own_disk(cluster, host):
    """An empty one of this host alone."""
    made = cluster.lab.exec(host, ["sh", "-c", f"rm -f {DISK} && truncate -s 128M {DISK} && losetup -f --show {DISK}"])
    yield made.stdout.strip()
    cluster.lab.exec(host, ["losetup", "-d", made.stdout.strip()])


@pytest.fixture
def device(cluster):
    with own_disk(cluster, "hostA") as device:
        yield device


@pytest.fixture
def second(cluster):
    with own_disk(cluster, "hostB") as device:
        yield device


def test_local_lvm_pool_is_created_without_harming_existing_data(cluster, device):
    """Made on an empty disk only; what others have in it stays as it is."""
    add = ["pool", "create", "own", "lvm:own", "--create", device]
    cluster.lab.exec("hostA", ["mkswap", device])
    result = cluster.ctl(*add, host="hostA", check=False)
    assert "not empty: it has swap" in result.stderr
    cluster.lab.exec("hostA", ["wipefs", "-a", device])
    cluster.ctl(*add, host="hostA", timeout=120)
    run_guest(cluster, "own1", "own/disk", "hostA")
    cluster.lab.exec("hostA", ["lvcreate", "-n", "theirs.raw", "-L", "4M", "own"])
    found = cluster.ctl("pool", "check", "own", check=False, timeout=120)
    assert found.returncode == 1
    assert "vol adopt own/theirs.raw" in found.stdout and "disk.raw" not in found.stdout
    end_guest(cluster, "own1", "own/disk")
    cluster.ctl("pool", "delete", "own")
    left = cluster.lab.exec("hostA", ["lvs", "--noheadings", "-o", "lv_name,lv_active", "own"]).stdout.split()
    assert left == ["theirs.raw", "active"]
    cluster.lab.exec("hostA", ["vgremove", "-ff", "-y", "own"])


def test_restore_to_lvm_overwrites_stale_data(cluster, device):
    """Where it has zeros, the group still has what a deleted volume left there."""
    cluster.ctl("pool", "create", "own", "lvm:own", "--create", device, host="hostA", timeout=120)
    content = "(head -c 4M /dev/urandom; head -c 8M /dev/zero; head -c 4M /dev/urandom) > /run/image"
    cluster.lab.exec("hostA", ["sh", "-c", f"{content}; head -c 24M /dev/zero | tr '\\0' x > /run/noise"])
    for name in ("image", "noise"):
        raw = ["--format", "raw", "--to", "raw"]
        cluster.ctl("vol", "import", f"own/{name}", f"/run/{name}", *raw, host="hostA", timeout=180)
    config = "name = 'kept'\ntype = 'hvm'\nmemory = 64\nvif = []\ndisk = ['own/image,raw,xvda,rw']\n"
    cluster.put_file("hostA", "/run/kept.cfg", config)
    cluster.ctl("create", "--no-start", "/run/kept.cfg", host="hostA")
    os.makedirs(cluster.lab.store_path("backup"), exist_ok=True)
    key = ["--key-file", "/etc/gantry/nas.key"]
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", *key, host="hostA", timeout=120)
    cluster.ctl("backup", "create", "kept", host="hostA", timeout=300)
    cluster.ctl("vol", "delete", "own/noise", "--yes", host="hostA", timeout=180)
    cluster.ctl("restore", "--backup", "kept@last", "--as", "again", host="hostA", timeout=300)
    assert "again-xvda.raw" in volumes(cluster, "hostA", "own")
    digests = "clusterctl vol export own/again-xvda - --format raw | sha256sum; sha256sum < /run/image"
    restored, expected = cluster.lab.exec("hostA", ["sh", "-c", digests], timeout=300).stdout.splitlines()
    assert restored == expected
    for name, volume in (("kept", "image"), ("again", "again-xvda")):
        cluster.ctl("undefine", name, host="hostA")
        cluster.ctl("vol", "delete", f"own/{volume}", "--yes", host="hostA", timeout=120)
    cluster.ctl("repo", "delete", "nas", host="hostA")
    cluster.ctl("pool", "delete", "own", host="hostA")
    cluster.lab.exec("hostA", ["vgremove", "-ff", "-y", "own"])


def test_domain_migrates_between_local_lvm_pools(cluster, device, second):
    for host, disk in (("hostA", device), ("hostB", second)):
        cluster.ctl("pool", "create", "own", "lvm:own", "--create", disk, host=host, timeout=120)
    run_guest(cluster, "own1", "own/disk", "hostA")
    cluster.ctl("migrate", "own1", "hostB", "--storage", "own", timeout=300)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)
    assert volumes(cluster, "hostB", "own") == ["disk.1.raw"]
    wait_until("hostA has none of it", lambda: volumes(cluster, "hostA", "own") == [], 60, 1)
    end_guest(cluster, "own1", "own/disk.1")
    cluster.ctl("pool", "delete", "own")
    for host in ("hostA", "hostB"):
        cluster.lab.exec(host, ["vgremove", "-ff", "-y", "own"])


def test_shared_volume_group_is_created_on_shared_disk(cluster, disk):
    add = ["pool", "create", "theirs", "lvm-shared:theirs", "--create", f"/dev/mapper/{disk}"]
    cluster.ctl(*add, host="hostA", timeout=120)
    wait_pool(cluster, "theirs")
    run_guest(cluster, "shared1", "theirs/disk", "hostA")
    cluster.ctl("migrate", "shared1", "hostC", timeout=180)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)
    end_guest(cluster, "shared1", "theirs/disk")
    cluster.ctl("pool", "delete", "theirs")


def test_domain_migrates_on_nfs4_pool(cluster):
    os.makedirs(cluster.lab.store_path("nfs42"), exist_ok=True)
    cluster.ctl("pool", "create", "nfs42", f"nfs4://{STORE}/pool/nfs42", host="hostA", timeout=120)
    wait_until("every host has it", lambda: cluster.ctl("pool", "check", "nfs42", check=False).returncode == 0, 60, 1)
    run_guest(cluster, "moves", "nfs42/moves", "hostB")
    cluster.ctl("migrate", "moves", "hostA", timeout=180)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)
    end_guest(cluster, "moves", "nfs42/moves")
    cluster.ctl("pool", "delete", "nfs42")
    mounts = lambda: cluster.lab.exec("hostB", ["cat", "/proc/mounts"]).stdout  # noqa: E731
    wait_until("it is unmounted", lambda: "nfs42" not in mounts(), 30, 1)
