"""Tests resizing, importing and exporting volumes, with failures in between."""

import hashlib
import itertools
import os

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

FAULT = "/run/gantry/fault"
MIB = 1 << 20
marks = itertools.count(100)


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("grower", host="hostA", memory=160, mb=16, volume_format="qcow2")
    return "grower"


def volume(cluster, name):
    return cluster.json("vol", "show", f"vms/{name}")


def sees(cluster, guest, device, mib):
    """The guest itself says how large its disk is. The mark tells the answer from the echo."""

    def has_output():
        mark = f"mark{next(marks)}"
        command = f"echo {mark[:2]}''{mark[2:]} `cat /sys/block/{device}/size`"
        return f"{mark} {mib * 2048}" in cluster.console(guest, command, mark + " ").replace("\r", "")

    wait_until(f"{device} has {mib} MiB", has_output, 30)


def left(cluster):
    """What is half made in the pool."""
    return [path.name for path in cluster.lab.store_path().iterdir() if path.name.endswith(".copy")]


def test_running_guest_sees_its_disks_grow(cluster, guest):
    cluster.ctl("vol", "create", "vms/more", "32M", "--format", "raw")
    cluster.ctl("vol", "attach", "vms/more", guest, "--as", "xvdb")
    assert volume(cluster, "more")["used_by"] == [guest]
    sees(cluster, guest, "vdb", 32)
    cluster.ctl("vol", "resize", "vms/more", "+32M")
    sees(cluster, guest, "vdb", 64)
    cluster.ctl("vol", "resize", f"vms/{guest}", "128M")
    sees(cluster, guest, "vda", 128)
    assert int(volume(cluster, "more")["size_bytes"]) == 64 * MIB
    done = cluster.ctl("vol", "resize", "vms/more", "16M", check=False)
    assert_refused(done, Status.CONSTRAINT, "vms/more", "MiB", "16")
    # The agent dies before QEMU knows, and after: the next one says so.
    for size, point in ((96, "grown"), (128, "told")):
        cluster.put_file("hostA", FAULT, f"volume.resize.{point}=exit")
        cluster.ctl("vol", "resize", "vms/more", f"{size}M")
        sees(cluster, guest, "vdb", size)
        assert int(volume(cluster, "more")["size_bytes"]) == size * MIB
    cluster.ctl("migrate", guest, "hostB")
    sees(cluster, guest, "vdb", 128)
    cluster.ctl("vol", "detach", "vms/more")
    cluster.ctl("vol", "resize", "vms/more", "160M")
    assert int(volume(cluster, "more")["size_bytes"]) == 160 * MIB
    assert (cluster.lab.store_path() / "more.raw").stat().st_size == 160 * MIB


def test_volume_is_cloned_within_and_across_pools(cluster, guest):
    content = os.urandom(8 * MIB)
    cluster.lab.exec("hostB", ["mkdir", "-p", "/var/lib/gantry/mine"])
    cluster.lab.exec("hostB", ["tee", "/var/lib/gantry/mine/seed.raw"], input=content, text=False)
    cluster.ctl("pool", "create", "mine", "dir:/var/lib/gantry/mine", host="hostB")
    cluster.ctl("vol", "adopt", "mine/seed", host="hostB")
    # Asked on a host that does not have it; the agent that copies dies when all is there, and nobody knows.
    cluster.put_file("hostB", FAULT, "volume.named=exit")
    cluster.ctl("vol", "clone", "mine/seed", "vms/copied", host="hostC")
    cluster.ctl("vol", "clone", "vms/copied", "vms/twice")
    assert cluster.lab.store_path("twice.raw").read_bytes() == content
    assert_refused(cluster.ctl("vol", "clone", "vms/copied", "vms/twice", check=False), Status.EXISTS, "vms/twice")
    done = cluster.ctl("vol", "clone", f"vms/{guest}", "vms/no", check=False)
    assert_refused(done, Status.CONSTRAINT, f"'{guest}'", "running")
    assert left(cluster) == []


def test_host_failure_during_import_leaves_no_volume(cluster, guest):
    """It had its name already, and nobody knew."""
    cluster.put_file("hostC", FAULT, "volume.named=pause")
    cluster.lab.exec("hostC", ["sh", "-c", "head -c 4M /dev/urandom > /run/in.raw"])
    importing = cluster.lab.spawn("hostC", ["clusterctl", "vol", "import", "vms/late", "/run/in.raw", "--format", "raw",
                                            "--to", "raw"])
    file = cluster.lab.store_path("late.raw")
    wait_until("it has its name", lambda: file.exists() and file.stat().st_size, 30)
    cluster.lab.kill("hostC")
    importing.wait()
    wait_until("the cluster has given it up", lambda: "vms/late" not in cluster.ctl("vol", "list").stdout, 90, 1)
    assert not [path for path in cluster.lab.store_path().iterdir() if path.name.startswith("late")]
    cluster.lab.on("hostC")
    cluster.wait_online("hostC")


def test_remains_of_failed_creation_are_deleted_when_the_storage_recovers(cluster, guest):
    directory = "/var/lib/gantry/failing"
    cluster.lab.exec("hostA", ["mkdir", directory])
    cluster.ctl("pool", "create", "failing", f"dir:{directory}", host="hostA")
    cluster.ctl("vol", "create", "failing/whole", "8M", "--format", "raw", host="hostA")

    def remains():
        return list(cluster.lab.host_path("hostA", directory).glob("cut.*"))

    cluster.lab.exec("hostA", ["chattr", "+a", directory])  # files can be created, but neither renamed nor removed
    try:
        done = cluster.ctl("vol", "create", "failing/cut", "8M", "--format", "raw", host="hostA", check=False)
        assert done.returncode and "cannot rename" in done.stderr and remains()
    finally:
        cluster.lab.exec("hostA", ["chattr", "-a", directory])
    wait_until("the files are gone", lambda: not remains(), 60)
    wait_until("the name is free", lambda: cluster.ctl("vol", "show", "failing/cut", check=False).returncode, 30)
    cluster.ctl("vol", "create", "failing/cut", "8M", "--format", "raw", host="hostA")


def test_disk_images_are_imported_and_exported(cluster, guest):
    content = os.urandom(8 * MIB)
    digest = hashlib.sha256(content).hexdigest()

    def on_host(script, check=True, **options):
        return cluster.lab.exec("hostA", ["sh", "-c", f"cd /run && {script}"], check=check, **options)

    on_host("clusterctl vol import vms/in - --format raw", input=content, text=False)
    assert int(volume(cluster, "in")["size_bytes"]) == 8 * MIB
    on_host("clusterctl vol export vms/in out.vmdk --format vmdk")
    # The agent dies when all is there, and nobody knows.
    cluster.put_file("hostA", FAULT, "volume.named=exit")
    on_host("clusterctl vol import vms/again out.vmdk --to raw")
    assert digest in on_host("clusterctl vol export vms/again - --format raw | sha256sum").stdout
    cluster.put_file("hostA", FAULT, "volume.exported=exit")
    on_host("clusterctl vol export vms/again out.qcow2 --compress && qemu-img check out.qcow2")
    done = on_host("clusterctl vol export vms/again out.qcow2", check=False)
    assert_refused(done, Status.EXISTS, "out.qcow2", "--force")
    on_host("qemu-img create -q -f qcow2 -b out.qcow2 -F qcow2 thin.qcow2")
    assert "backing file" in on_host("clusterctl vol import vms/thin thin.qcow2", check=False).stderr
    done = on_host(f"clusterctl vol export vms/{guest} x", check=False)
    assert_refused(done, Status.CONSTRAINT, f"'{guest}'", "running")
    assert on_host("ls -A | grep -c gantry-export", check=False).stdout.strip() == "0"
    assert left(cluster) == [] and "vms/thin" not in cluster.ctl("vol", "list").stdout
