"""Tests qcow2 volumes on small devices, which have to grow before a guest has filled them.

The group is one of loop devices (lvm_stand_in.py); tests/lab/vm has the real one.
"""

import contextlib
import fcntl
import hashlib
import os
import subprocess
from pathlib import Path

import pytest
from lab.support import uefi_guest
from lab.support.failover import qemus

from labkit.cluster import POOL, wait_until
from labkit.codes import Status, assert_refused, finding_kinds

STAND_IN = Path(__file__).parents[1] / "support/lvm_stand_in.py"
DISK_MIB = 400
GROUP_MIB = 700


@contextlib.contextmanager
def pool_of_loop_devices(cluster, hosts, directory):
    """The pool `san`, on these hosts."""
    if subprocess.run(["losetup", "-f"], capture_output=True, check=False).returncode:
        pytest.fail("this machine has no loop devices")
    name = f"lab{os.getpid()}"
    (directory / "mib").write_text(str(GROUP_MIB))
    (directory / "shared").touch()
    program = directory / "lvm"
    program.write_text(f'#!/bin/sh\nexec "{STAND_IN}" {directory} "$@"\n')
    program.chmod(0o755)
    for host in hosts:
        cluster.lab.exec(host, ["mount", "--bind", program, "/usr/sbin/lvm"])
    cluster.ctl("pool", "create", "san", f"lvm-shared:{name}")
    try:
        yield directory
    finally:
        # An agent may still be deleting a volume. Its device number could then be another test's already.
        with (directory / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            for link in Path("/dev", name).glob("*"):
                subprocess.run(["losetup", "-d", link.resolve()], check=False)
                link.unlink()
            with contextlib.suppress(FileNotFoundError):  # no volume was ever created
                Path("/dev", name).rmdir()


@pytest.fixture(scope="module")
def group(cluster, tmp_path_factory):
    with pool_of_loop_devices(cluster, cluster.lab.hosts, tmp_path_factory.mktemp("group")) as directory:
        yield directory


def size_mib(directory, volume):
    return (directory / f"{volume}.volume").stat().st_size >> 20


def log(cluster, host, name="gantry-agent"):
    return cluster.lab.exec(host, ["cat", f"/var/log/gantry/{name}.log"]).stdout


def files_of(cluster, guest, host):
    """That its QEMU has open."""
    (pid,) = qemus(cluster, guest)[host]
    return cluster.lab.exec(host, ["find", f"/proc/{pid}/fd", "-printf", "%l\\n"]).stdout.split("\n")


@pytest.fixture
def writer(cluster, group):
    cluster.ctl("vol", "create", "san/thin", f"{DISK_MIB}M", "--format", "qcow2")
    assert size_mib(group, "thin.qcow2") < 80
    disk = ["disk = ['san/thin,qcow2,xvda,rw']"]
    cluster.add_guest("thin", host="hostB", memory=64, mb=4, disk=False, bare=True, extra="gw.disk_rate=10", more=disk)
    cluster.console("thin", "fill", "DISK")
    yield "thin"
    cluster.ctl("destroy", "thin")
    cluster.ctl("undefine", "thin")
    cluster.ctl("vol", "delete", "san/thin", "--yes")


def test_thin_volume_is_extended_before_it_fills(cluster, group, writer):
    """While the guest stays, while it moves, and once a full group has capacity again."""
    wait_until("it has grown", lambda: size_mib(group, "thin.qcow2") > 80, 60)
    cluster.ctl("migrate", writer, "hostA")
    moved_at = size_mib(group, "thin.qcow2")
    wait_until("it grows there, too", lambda: size_mib(group, "thin.qcow2") > moved_at, 60)
    assert "has to grow" not in log(cluster, "hostA") + log(cluster, "hostB")
    (group / "mib").write_text("0")
    wait_until("the guest waits for space", lambda: "is full" in cluster.domain(writer)["report"]["reason"], 120)
    (group / "mib").write_text(str(GROUP_MIB))
    filled = f"DISK filled mb={DISK_MIB} bad=0"
    wait_until("all is written", lambda: filled in log(cluster, "hostA", "console-thin"), 180)
    assert size_mib(group, "thin.qcow2") <= DISK_MIB + 4
    cluster.console(writer, "check", "DISK busy")
    checked = f"DISK checked mb={DISK_MIB} bad=0"
    wait_until("all is as it was written", lambda: checked in log(cluster, "hostA", "console-thin"), 180)


def test_slow_extension_is_not_reported_as_a_full_pool(cluster, group, writer):
    before = len(log(cluster, "hostB"))
    with (group / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        wait_until("the guest waits for LVM", lambda: "has to grow" in log(cluster, "hostB")[before:], 120)
    wait_until("it continues", lambda: "the guest continues" in log(cluster, "hostB")[before:], 120)
    assert "is full" not in log(cluster, "hostB")[before:]


def test_guest_resumes_when_full_file_pool_has_space_again(cluster):
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "/run/small"])
        cluster.lab.exec(host, ["mount", "-t", "tmpfs", "-o", "size=24m", "none", "/run/small"])
    cluster.ctl("pool", "create", "small", "dir:/run/small")
    cluster.ctl("vol", "create", "small/full", "64M", "--format", "qcow2", host="hostC")
    disk = ["disk = ['small/full,qcow2,xvda,rw']"]
    cluster.add_guest("full", host="hostC", memory=64, mb=4, disk=False, bare=True, extra="gw.disk_rate=30", more=disk)
    cluster.console("full", "fill", "DISK")
    cluster.wait_state("full", "paused", 60)
    assert "pool 'small' is full" in cluster.ctl("list").stderr
    found = cluster.ctl("cluster", "verify", "-o", "json", check=False)
    assert "stands-still" in finding_kinds(found) and "pool 'small' is full" in found.stdout, found
    cluster.lab.exec("hostC", ["mount", "-o", "remount,size=200m", "/run/small"])
    wait_until("all is written", lambda: "DISK filled mb=64 bad=0" in log(cluster, "hostC", "console-full"), 120)
    cluster.wait_state("full", "running", 20)
    cluster.ctl("destroy", "full")
    cluster.ctl("undefine", "full")
    cluster.ctl("vol", "delete", "small/full", "--yes")
    cluster.ctl("pool", "delete", "small")


@pytest.mark.parametrize(
    "manager, reason, remedy",
    [
        ("idm", "uses the lock manager idm", "'vgchange --lock-type dlm"),
        ("sanlock", "needs sanlock, which does not run", "'systemctl enable --now sanlock'"),
    ],
    ids=["idm", "sanlock"],
)
def test_shared_volume_group_without_lock_manager_is_rejected(cluster, group, manager, reason, remedy):
    (group / "shared").write_text(manager)
    refusal = cluster.ctl("pool", "create", "other", f"lvm-shared:other{os.getpid()}", check=False).stderr
    (group / "shared").write_text("")
    wait_until("every host has the group again", lambda: cluster.ctl("pool", "list").stdout.count("ok on 3") == 2, 30)
    assert reason in refusal and remedy in refusal, refusal


def test_thin_volume_moves_to_file_pool_and_back(cluster, group):
    cluster.ctl("vol", "create", "san/mover", "64M", "--format", "qcow2")
    disk = ["disk = ['san/mover,qcow2,xvda,rw']"]
    cluster.add_guest("mover", host="hostB", memory=64, mb=4, disk=False, bare=True, extra="gw.disk_rate=30", more=disk)
    cluster.console("mover", "fill", "DISK")
    cluster.ctl("vol", "move", "san/mover", POOL)
    wait_until("the old volume is gone", lambda: "san/mover" not in cluster.ctl("vol", "list").stdout, 60)
    assert not (group / "mover.qcow2.volume").exists()
    cluster.ctl("vol", "move", f"{POOL}/mover", "san")
    wait_until("all is written", lambda: "DISK filled mb=64 bad=0" in log(cluster, "hostB", "console-mover"), 120)
    cluster.console("mover", "check", "DISK busy")
    checked = "DISK checked mb=64 bad=0"
    wait_until("all is as it was written", lambda: checked in log(cluster, "hostB", "console-mover"), 120)
    # What QEMU was given while its guest stood still, it closes too: LVM frees no device that somebody has open.
    device = str(next(Path("/dev").glob("lab*/mover.qcow2")).resolve())
    assert device in files_of(cluster, "mover", "hostB")
    cluster.ctl("vol", "move", "san/mover", POOL)
    assert device not in files_of(cluster, "mover", "hostB")
    cluster.ctl("destroy", "mover")
    cluster.ctl("undefine", "mover")
    cluster.ctl("vol", "delete", f"{POOL}/mover", "--yes")


def test_thin_volumes_of_linked_clones_are_extended_automatically(cluster, group):
    """Each has what the template had, and what it writes is its own."""
    content = os.urandom(100 << 20)
    command = ["clusterctl", "vol", "import", "san/old", "-", "--format", "raw", "--to", "raw"]
    cluster.lab.exec("hostA", command, input=content, text=False)
    disk = ["disk = ['san/old,raw,xvda,rw']"]
    options = {"memory": 64, "mb": 4, "disk": False, "bare": True, "extra": "gw.disk_rate=30"}
    cluster.put_file("hostA", "/run/old.cfg", cluster.guest_config("old", "10.80.0.60", more=disk, **options))
    cluster.ctl("create", "--no-start", "/run/old.cfg", host="hostA")
    cluster.ctl("template", "create", "mould", "--from", "old")
    cluster.ctl("clone", "mould", "web[1-2]", "--no-start")
    export = "clusterctl vol export san/web1 - --format raw | sha256sum"
    digest = hashlib.sha256(content).hexdigest()
    assert digest in cluster.lab.exec("hostB", ["sh", "-c", export]).stdout
    assert size_mib(group, "web1.qcow2") < 80
    for name, host in (("web1", "hostB"), ("web2", "hostC")):
        cluster.ctl("start", name, "--host", host)
        cluster.console(name, "fill", "DISK")
    for name, host in (("web1", "hostB"), ("web2", "hostC")):
        filled = lambda name=name, host=host: "DISK filled mb=100 bad=0" in log(cluster, host, f"console-{name}")
        wait_until("all is written", filled, 180)
    assert size_mib(group, "web1.qcow2") >= 100
    cluster.ctl("migrate", "web1", "hostA")
    cluster.console("web1", "check", "DISK busy")
    checked = lambda: "DISK checked mb=100 bad=0" in log(cluster, "hostA", "console-web1")  # noqa: E731
    wait_until("all is as it was written", checked, 180)
    assert (group / "old.raw.volume").read_bytes()[: len(content)] == content
    for name in ("web1", "web2"):
        assert_refused(cluster.ctl("template", "delete", "mould", check=False), Status.CONSTRAINT, name, "vol move")
        cluster.ctl("destroy", name)
        cluster.ctl("undefine", name)
        cluster.ctl("vol", "delete", f"san/{name}", "--yes")
    cluster.ctl("template", "delete", "mould")
    cluster.ctl("vol", "delete", "san/old", "--yes")


def test_uefi_variables_move_into_lvm_pool(cluster, group):
    """In a group they are a device of their own."""
    name = uefi_guest.create(cluster, "efi3")
    here, there = cluster.lab.store_path(name), group / f"{name}.volume"
    cluster.ctl("vol", "move", f"{POOL}/efi3", "san")
    assert uefi_guest.VARIABLE in there.read_bytes()
    wait_until("the old ones are deleted", lambda: not here.exists(), 30)
    cluster.ctl("migrate", "efi3", "hostB")
    cluster.ctl("vol", "move", "san/efi3", POOL)
    assert uefi_guest.VARIABLE in here.read_bytes()
    wait_until("the device is gone", lambda: not there.exists(), 30)
    cluster.ctl("destroy", "efi3")
    cluster.ctl("undefine", "efi3")
