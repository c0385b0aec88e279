"""Adds and removes memory, vCPUs, disks, NICs and CD-ROM images of running domains, which have to keep them
on every host."""

import itertools
import json
import os
import time

import pytest
from lab.support.agent_qmp import with_agent_qmp

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

marks = itertools.count(100)


@pytest.fixture(scope="module")
def guest(cluster):
    for name in ("data", "disc"):
        cluster.ctl("vol", "create", f"vms/{name}", "32M", "--format", "raw")
    cluster.add_guest(
        "changeling",
        host="hostA",
        memory=192,
        mb=16,
        more=["maxvcpus = 2", "disk = ['vms/changeling,raw,xvda,rw', 'vdev=xvdd,devtype=cdrom,format=empty']"],
    )
    return "changeling"


def refused(cluster, *args):
    """The text of a refusal."""
    done = cluster.ctl(*args, check=False)
    assert done.returncode not in (0, 64), done
    return done.stderr


def has(cluster, guest, command, expect):
    """What the guest itself says. The mark tells the answer from the echo, and from what the console remembers."""

    def has_output():
        mark = f"mark{next(marks)}"
        return expect in cluster.console(guest, f"echo {mark[:2]}''{mark[2:]} `{command} 2>&1`", mark + " ")

    wait_until(f"'{command}' says '{expect}'", has_output, 30)


def test_hotplugged_devices_persist_across_hosts(cluster, guest):
    cluster.ctl("block-attach", guest, "vms/data,raw,xvdb,rw")
    has(cluster, guest, "ls /sys/block", "vdb")
    cluster.ctl("network-attach", guest, "mac=00:16:3e:77:00:01")
    has(cluster, guest, "cat /sys/class/net/eth1/address", "00:16:3e:77:00:01")
    cluster.ctl("mem-set", guest, "160")
    cluster.ctl("vcpu-set", guest, "2")
    has(cluster, guest, "cat /sys/devices/system/cpu/present", "0-1")

    cluster.ctl("migrate", guest, "hostB")
    spec = cluster.domain(guest)["spec"]
    assert int(spec["memory_bytes"]) == 160 << 20 and spec["vcpus"] == 2 and len(spec["nics"]) == 2
    has(cluster, guest, "dd if=/dev/vdb of=/dev/null bs=1M count=8", "8+0 records in")

    cluster.ctl("block-detach", guest, "xvdb")
    cluster.ctl("network-detach", guest, "1")
    if cluster.accel == "tcg":
        assert "without KVM a vCPU cannot be removed" in refused(cluster, "vcpu-set", guest, "1")
    cluster.ctl("mem-set", guest, "192m")
    has(cluster, guest, "ls /sys/block | grep -c vd", " 1")


def test_next_agent_completes_attachment_of_nic_that_qemu_has(cluster, guest):
    cluster.put_file(cluster.domain(guest)["host"], "/run/gantry/fault", "change.applied=exit")
    cluster.ctl("network-attach", guest, "mac=00:16:3e:77:00:03")
    cluster.ctl("migrate", guest, "hostA" if cluster.domain(guest)["host"] != "hostA" else "hostB")
    has(cluster, guest, "cat /sys/class/net/*/address", "00:16:3e:77:00:03")
    cluster.ctl("network-detach", guest, "00:16:3e:77:00:03")


def test_disk_stays_attached_while_its_block_node_is_in_use(cluster, guest):
    def on_holder(command, **arguments):
        line = json.dumps({"execute": command, "arguments": {"node-name": "holder", **arguments}, "id": 0}) + "\n"
        with_agent_qmp(cluster, cluster.domain(guest)["host"], "qmp.sock", f"qmp.send({line.encode()})")

    cluster.ctl("block-attach", guest, "vms/data,raw,xvdb,rw")
    has(cluster, guest, "ls /sys/block", "vdb")
    on_holder("blockdev-add", driver="raw", file="disk-xvdb")
    assert "in use" in refused(cluster, "block-detach", guest, "xvdb")
    has(cluster, guest, "dd if=/dev/vdb of=/dev/null bs=1M count=8", "8+0 records in")
    on_holder("blockdev-del")
    cluster.ctl("block-detach", guest, "xvdb")


def test_cdrom_insert_and_eject(cluster, guest):
    cluster.ctl("cd-insert", guest, "xvdd", "vms/disc")
    assert "vms/disc" in cluster.ctl("block-list", guest).stdout
    cluster.ctl("save", guest)
    cluster.ctl("restore", guest, "--host", "hostC")
    cluster.ctl("cd-eject", guest, "xvdd")
    assert "no ISO image in xvdd" in refused(cluster, "cd-eject", guest, "xvdd")


def test_bad_disk_or_memory_hotplug_fails_and_attach_survives_agent_restart(cluster, guest):
    home = cluster.domain(guest)["host"]
    before = cluster.domain(guest)["spec"]
    done = cluster.ctl("block-attach", guest, "vms/none,raw,xvdb,rw", check=False)
    assert_refused(done, Status.NO_SUCH, "vol create vms/none")
    done = cluster.ctl("block-attach", guest, "vms/changeling,raw,xvdb,rw", check=False)
    assert_refused(done, Status.BAD_DATA, "vms/changeling", "xvda", "xvdb")
    assert "No such file" in refused(cluster, "block-attach", guest, "/none/x.raw,raw,xvdb,rw")
    assert "not all disks are whole ones" in refused(cluster, "block-attach", guest, "vms/data,raw,xvdb1,rw")
    assert_refused(cluster.ctl("mem-set", guest, "1g", check=False), Status.CONSTRAINT, "192 MiB", "mem-max")
    # An agent that dies in the middle: the next one goes on.
    cluster.lab.exec(home, ["sh", "-c", "clusterctl block-attach --no-wait changeling vms/data,raw,xvdb,rw"])
    cluster.lab.service(home, "restart", "gantry-agent")
    wait_until("the disk is there", lambda: len(cluster.domain(guest)["spec"]["disks"]) == len(before["disks"]) + 1, 60)
    has(cluster, guest, "ls /sys/block", "vdb")


def test_hotplug_works_with_unprivileged_qemu(cluster, guest):
    """QEMU has given its rights up when it gets something new: what only root may open is handed to it."""
    away = next(host for host in ("hostA", "hostB") if host != cluster.domain(guest)["host"])
    cluster.lab.exec(away, ["sh", "-c", "umask 077; truncate -s 16M /run/secret.raw; truncate -s 8M /run/disc.iso"])
    cluster.ctl("destroy", guest)
    cluster.ctl("start", guest, "--host", away)
    # It has 20 s to give a disk up: not to boot as well.
    assert cluster.lab.observer.wait_tick(
        cluster.guests[guest], since=time.monotonic(), timeout=60
    ), "the guest is silent"
    cluster.ctl("block-detach", guest, "xvdb", check=False)
    cluster.ctl("block-attach", guest, "vms/data,raw,xvdb,rw")
    cluster.ctl("block-attach", guest, "/run/secret.raw,raw,xvdc,rw")
    has(cluster, guest, "dd if=/dev/zero of=/dev/vdc bs=1M count=4", "4+0 records out")
    cluster.ctl("network-attach", guest, "mac=00:16:3e:77:00:02")
    has(cluster, guest, "cat /sys/class/net/*/address", "00:16:3e:77:00:02")
    cluster.ctl("cd-insert", guest, "xvdd", "vms/disc")
    cluster.ctl("cd-insert", guest, "xvdd", "/run/disc.iso")
    cluster.ctl("cd-eject", guest, "xvdd")
    cluster.ctl("block-detach", guest, "xvdc")
    pid = cluster.domain(guest)["report"]["pid"]
    assert "Uid:\t19" in cluster.lab.exec(away, ["cat", f"/proc/{pid}/status"]).stdout


def test_host_local_iso_is_ejected_on_other_host(cluster, guest):
    home = cluster.domain(guest)["host"]
    cluster.ctl("cd-insert", guest, "xvdd", "/run/disc.iso")
    cluster.ctl("destroy", guest)
    cluster.ctl("start", guest, "--host", next(host for host in ("hostA", "hostB") if host != home))
    wait_until(
        "its drive is empty",
        lambda: next(disk for disk in cluster.domain(guest)["spec"]["disks"] if disk["vdev"] == "xvdd")["empty"],
        20,
    )
    assert any(event["kind"] == "cdrom-lost" for event in cluster.events())


def test_deleted_iso_does_not_block_migration(cluster, guest):
    """The domain moves, and its drive is empty there."""
    home = cluster.domain(guest)["host"]
    cluster.ctl("cd-insert", guest, "xvdd", "vms/disc")
    os.unlink(cluster.lab.store_path("disc.raw"))
    # The server remembers what was there, as long as it runs.
    cluster.lab.store("stop")
    cluster.lab.store("start")
    wait_until("every host has the pool again", lambda: "ok on 3" in cluster.ctl("pool", "list").stdout, 60)
    cluster.ctl("migrate", guest, next(host for host in ("hostA", "hostB") if host != home))
    wait_until(
        "the cluster has forgotten the CD-ROM",
        lambda: next(disk for disk in cluster.domain(guest)["spec"]["disks"] if disk["vdev"] == "xvdd")["empty"],
        20,
    )
    assert any("vms/disc" in event["text"] for event in cluster.events("cdrom-lost"))
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=60)
