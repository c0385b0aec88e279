"""Tests a SAN pool that workers use: its lock manager is sanlock. hostA is the only member at first."""

import os
import time

import pytest
import san_by_hand
import san_pool
from san_pool import GUEST, LUN
from test_vm_pools import end_guest, run_guest

from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import SAN_PORTALS, SAN_TARGET
from labkit.vm_lab import VmLab, lvm, wait_logged_out, wait_pool

ADD = ["pool", "create", "san", f"iscsi://{','.join(SAN_PORTALS)}/{SAN_TARGET}", "--lun", LUN, "--create"]
BOOT_ID = "/proc/sys/kernel/random/boot_id"


def start_sanlock(lab, host, watchdog):
    lab.exec(host, ["mkdir", "-p", "/etc/sanlock"])
    lab.exec(host, ["tee", "/etc/sanlock/sanlock.conf"], input=f"use_watchdog = {int(watchdog)}\n")
    lab.service(host, "restart", "sanlock")
    wait_until("sanlock runs", lambda: f"use_watchdog={int(watchdog)}" in status(lab, host), 60, 1)


def status(lab, host):
    return lab.exec(host, ["sanlock", "client", "status", "-D"], check=False).stdout


def is_locked_out(cluster, host, volume="san/web1.raw"):
    """Whether the host cannot open the guest's volume, because another one has its lock."""
    result = cluster.lab.exec(host, lvm("lvchange", "-asy", volume), check=False)
    if result.returncode == 0:
        cluster.lab.exec(host, lvm("lvchange", "-an", volume))
    return "locked by other host" in result.stderr


def ticks(cluster, timeout=60):
    return cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=timeout)


def bring_back(cluster):
    cluster.switch_on("hostB", timeout=240)
    wait_pool(cluster, "san")
    cluster.ctl("migrate", "web1", "hostB", timeout=180)
    assert ticks(cluster)


@pytest.fixture(scope="module")
def cluster():
    """web1 runs on hostB, with a volume of the pool. Each test leaves it so."""
    with VmLab(f"test-vm-sanlock-{os.getpid()}", with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, workers=("hostB", "hostC"))
        cluster.create_all(pool=False)
        lab.san("lun", number=LUN, mib=512)
        start_sanlock(lab, "hostB", watchdog=False)
        assert "sanlock has no watchdog" in cluster.ctl(*ADD, host="hostB", check=False, timeout=200).stderr
        for host in lab.hosts:
            start_sanlock(lab, host, watchdog=True)
        cluster.ctl(*ADD, host="hostB", timeout=200)
        wait_pool(cluster, "san")
        san_pool.add_guest(cluster)
        yield cluster
        san_pool.delete_guest(cluster)
        cluster.ctl("pool", "delete", "san")
        wait_logged_out(lab)


def test_domain_on_sanlock_pool_migrates_between_workers_and_members(cluster):
    cluster.ctl("pool", "check", "san", timeout=120)
    for host in ("hostC", "hostA", "hostB"):
        cluster.ctl("migrate", "web1", host, timeout=180)
        assert ticks(cluster)
    wait_until("its lock is exclusive again", lambda: is_locked_out(cluster, "hostC"), 90, 7)


def test_sanlock_volume_is_resized_on_worker_host(cluster):
    cluster.ctl("vol", "resize", "san/web1", "32M", timeout=120)
    assert int(cluster.lab.exec("hostB", ["blockdev", "--getsize64", "/dev/san/web1.raw"]).stdout) == 32 << 20


def test_second_pool_uses_manually_configured_lun(cluster):
    lab = cluster.lab
    wwid = san_by_hand.create_disk(lab, LUN + 1, mib=512)

    def add_disk(host):
        lab.exec(host, ["multipath", "-a", wwid])
        lab.exec(host, ["iscsiadm", "-m", "session", "--rescan"])
        san_by_hand.wait_map(lab, host, wwid, 60)

    def remove_disk(host):
        lab.exec(host, lvm("vgchange", "-an", "theirs"), timeout=120)
        lab.exec(host, lvm("vgchange", "--lock-stop", "theirs"), timeout=120)
        assert "lvm_theirs" not in status(lab, host)
        lab.exec(host, ["multipath", "-w", wwid])
        lab.exec(host, ["multipath", "-R", "30", "-f", wwid])  # each scan of LVM opens it for a moment
        lab.exec(host, ["sh", "-c", f"echo 1 | tee /sys/class/scsi_device/*:{LUN + 1}/device/delete"])

    san_by_hand.on_all(lab, add_disk)
    add = ["pool", "create", "theirs", "lvm-shared:theirs", "--create", f"/dev/mapper/{wwid}"]
    cluster.ctl(*add, host="hostB", timeout=200)
    wait_pool(cluster, "theirs")
    run_guest(cluster, "second", "theirs/disk", "hostC")
    cluster.ctl("migrate", "second", "hostA", timeout=180)
    wait_until("hostA has the lock", lambda: is_locked_out(cluster, "hostC", "theirs/disk.raw"), 90, 7)
    end_guest(cluster, "second", "theirs/disk")
    cluster.ctl("pool", "delete", "theirs")
    san_by_hand.on_all(lab, remove_disk)
    lab.san("remove", number=LUN + 1)
    assert ticks(cluster)


def test_member_may_become_a_worker_once_its_dlm_is_stopped(cluster):
    """The lab starts dlm_controld on every member."""
    dlm = lambda arg: cluster.lab.exec("hostA", ["dlm_tool", arg]).stdout  # noqa: E731
    generation = cluster.domain("web1")["generation"]
    cluster.ctl("host", "promote", "hostC", timeout=240)
    wait_until("its dlm has joined", lambda: "node 3 M" in dlm("status") and cluster.host("hostC").get("runs_dlm"), 60)
    assert_refused(cluster.ctl("host", "demote", "hostC", check=False), Status.CONSTRAINT, "hostC", "dlm_controld")
    cluster.lab.service("hostC", "stop", "dlm_controld")
    wait_until("its dlm has ended", lambda: not cluster.host("hostC").get("runs_dlm"), 60)
    cluster.ctl("host", "demote", "hostC", timeout=240)
    wait_pool(cluster, "san")
    assert "daemon remove 3 leave need_fencing 0" in dlm("dump")
    assert ticks(cluster) and cluster.domain("web1")["generation"] == generation


def test_host_reacquires_volume_locks_after_sanlock_lease_expiry(cluster):
    """Only the volume with the leases is unreachable, so that the guest's writes show that it goes on."""
    lab = cluster.lab
    lab.exec("hostB", ["dmsetup", "suspend", "san-lvmlock"])
    try:
        wait_until("the lease has expired", lambda: "space_dead=1" in status(lab, "hostB"), 120, 1)
    finally:
        lab.exec("hostB", ["dmsetup", "resume", "san-lvmlock"])
    joined = lambda text: "host_generation=2" in text and "list=held" in text  # noqa: E731
    wait_until("it has joined again, with a lock", lambda: joined(status(lab, "hostB")), 120, 2)
    assert is_locked_out(cluster, "hostC")
    assert cluster.domain("web1")["host"] == "hostB" and ticks(cluster)


def test_sanlock_leases_of_dead_worker_host_are_released(cluster):
    """They would expire by themselves much later. The lease of a living host stays as it is."""

    def timestamp(node):
        lease = f"lvm_san:{node}:/dev/mapper/san-lvmlock:0"
        fields = cluster.lab.exec("hostA", ["sanlock", "direct", "read_leader", "-s", lease]).stdout.split()
        return int(fields[fields.index("timestamp") + 1])

    began = time.monotonic()
    cluster.lab.kill("hostB")
    assert ticks(cluster, 300)
    print(f"web1 runs again after {time.monotonic() - began:.0f} s")
    assert [timestamp(node) > 0 for node in (1, 2, 3)] == [True, False, True]
    bring_back(cluster)


def test_san_outage_resets_only_host_holding_volume_lock(cluster):
    lab = cluster.lab
    boots = lambda: [lab.exec(host, ["cat", BOOT_ID]).stdout for host in ("hostA", "hostC")]  # noqa: E731
    # The source of the last migration releases its lock some seconds later, and would be reset until then.
    holders = lambda: [host for host in lab.hosts if "list=held" in status(lab, host)]  # noqa: E731
    wait_until("only hostB has a lock", lambda: holders() == ["hostB"], 90, 2)
    before, began = boots(), time.monotonic()
    for portal in (1, 2):
        lab.san("portal", number=portal, up=False)
    try:
        gone = lambda: not cluster.is_online("hostB")  # noqa: E731
        wait_until("the watchdog has reset hostB", gone, 240, 2)
        print(f"hostB is lost after {time.monotonic() - began:.0f} s")
    finally:
        for portal in (1, 2):
            lab.san("portal", number=portal, up=True)
    assert ticks(cluster, 400)
    assert boots() == before
    bring_back(cluster)
