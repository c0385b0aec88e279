"""Tests the Debian packages on hosts with systemd and KVM. The lab sets up nothing that the packages should."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.support.kvm_guest import Guests
from lab.support.post_copy import allow_post_copy
from labkit.cluster import STORE, Cluster, wait_until
from labkit.kvm_lab import SystemdKvmLab
from test_packages import packages


@pytest.fixture(scope="module")
def cluster():
    with SystemdKvmLab(f"test-packages-kvm-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda host: lab.install_packages(host, packages()), lab.hosts))
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


@pytest.fixture(scope="module")
def guest(cluster):
    """Its volume is raw, because it never flushes."""
    return Guests(cluster).add("web1", volume_format="raw", mb=8, extra="gw.tick_ms=100 gw.touch=20")


def test_guest_uses_kvm_and_vhost_net_in_its_scope(cluster, guest):
    guest.assert_intact()
    assert "/machine.slice/gantry-" in guest.on_qemu("cat /proc/$pid/cgroup")
    assert guest.on_qemu("cat /proc/$pid/oom_score_adj").strip() == "0"


def test_guest_migrates_by_post_copy_without_root(cluster, guest):
    assert cluster.lab.exec("hostA", ["sysctl", "-n", "vm.unprivileged_userfaultfd"]).stdout == "0\n"
    allow_post_copy(cluster)
    assert guest.migrate("--bandwidth", "1M", "--post-copy", "--deadline", "5s")["post_copy"]
    guest.assert_intact()


def test_guest_is_saved_restored_and_backed_up(cluster, guest):
    there = guest.other_host()
    guest.ctl("save")
    guest.ctl("restore", "--host", there)
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key", timeout=180)
    guest.ctl("backup create")
    guest.assert_intact()


def test_live_update_keeps_the_scope_and_its_limits_can_change(cluster):
    live = Guests(cluster).add("live", "gantry_live_update = 1")
    scope = live.on_qemu("cut -d: -f3 /proc/$pid/cgroup").strip()
    live.ctl("live-update", "--in-place")
    live.ctl("sched", "--weight", "512")
    wait_until("it has the weight", lambda: live.on_qemu(f"cat /sys/fs/cgroup{scope}/cpu.weight").strip() == "200", 60)
    assert scope in live.on_qemu("cat /proc/$pid/cgroup")
    live.assert_intact()
    live.ctl("destroy")


def test_domain_with_huge_pages_starts_and_is_updated(cluster):
    cluster.lab.exec("hostA", ["sysctl", "vm.nr_hugepages=16"])
    wait_until("hostA reports its pages", lambda: int(cluster.host("hostA")["huge_2m_bytes"]), 60)
    huge = Guests(cluster).add("huge", "gantry_hugepages = 1", pool=None)
    huge.assert_intact()
    huge.ctl("live-update", "--in-place")
    huge.assert_intact()
    huge.ctl("destroy")


def test_power_loss_restarts_guest_on_other_host(cluster, guest):
    cluster.lab.kill(guest.host())
    guest.wait_booted()
    guest.assert_intact()
