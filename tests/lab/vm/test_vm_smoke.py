"""Tests a SAN pool and Debian's kernel on two virtual hosts, one for each of CI's cores. Three overload them."""

import os

import pytest
import san_pool

from labkit.cluster import Cluster
from labkit.vm_lab import VmLab


@pytest.fixture(scope="module")
def cluster():
    with VmLab(f"test-vm-smoke-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        yield cluster


def test_debian_kernel_verifier_accepts_firewall_bpf(cluster):
    """Its verifier accepts less than that of a newer kernel."""
    test = cluster.lab.build / "tests/unit/test_port_filter"
    assert "1 test(s) run" in cluster.lab.exec("hostA", [str(test), "test_only_allowed_*"], timeout=300).stdout


def test_domain_with_an_iscsi_volume_migrates(cluster):
    san_pool.add_pool(cluster)
    san_pool.add_guest(cluster)
    boot = cluster.lab.observer.last_tick(san_pool.GUEST).boot
    cluster.ctl("migrate", "web1", "hostA", timeout=180)
    assert cluster.domain("web1")["host"] == "hostA"
    assert cluster.lab.observer.wait_tick(san_pool.GUEST, timeout=60).boot == boot
