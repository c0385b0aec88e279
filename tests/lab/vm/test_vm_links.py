"""Redundant networks where they need a kernel: the locks of a SAN pool, and a bond with VLANs."""

import re
import textwrap
import time

import pytest
import san_pool

from labkit.cluster import wait_until
from labkit.codes import Status
from labkit.layout import TREE, host_address, link_address
from labkit.links import conditions_of, wait_knet_connected
from labkit.vm_lab import vm_cluster, wait_pool


@pytest.fixture(scope="module")
def cluster(request):
    with vm_cluster(request.config.getoption("--vm-lab"), "test-vm-links", hosts=2, links=2) as cluster:
        if "san" not in cluster.ctl("pool", "list", "-o", "name").stdout.split():
            san_pool.add_pool(cluster)
        yield cluster


def take_locks_on_both_hosts(cluster):
    name = f"san/v{time.monotonic_ns()}"
    cluster.ctl("vol", "create", name, "4M", "--format", "raw", host="hostA", timeout=180)
    cluster.ctl("vol", "delete", name, "--yes", host="hostB", timeout=180)


@pytest.mark.parametrize("link", [0, 1])
def test_san_pool_works_while_a_link_is_dead(cluster, link):
    began = time.time() * 1000
    cluster.lab.cut_link(link)
    try:
        take_locks_on_both_hosts(cluster)
    finally:
        cluster.lab.heal()
    wait_knet_connected(cluster, cluster.hosts, 2)
    assert not cluster.events("host-lost", began)


def test_host_with_dlm_is_not_demoted(cluster):
    result = cluster.ctl("host", "demote", "hostB", check=False)
    assert result.returncode == Status.CONSTRAINT and "dlm" in result.stderr


def test_documented_bond_is_a_dead_uplink_only_without_both_nics(cluster):
    def sh(script, **options):
        return cluster.lab.exec("hostA", ["sh", "-ec", script], timeout=120, **options).stdout

    def dead_uplinks():
        return cluster.json("host", "show", "hostA")["dead_uplinks"]

    page = (TREE / "docs/admin/cluster-network.md").read_text()
    interfaces = re.search(r"(?s)    auto bond0\n.*?\n(?=\S)", page)[0]
    cluster.put_file("hostA", "/run/interfaces", textwrap.dedent(interfaces))
    sh("for n in 1 2 3; do ip link add eno$n type veth peer switch$n; ip link set switch$n up; done")
    sh("mkdir -p /run/network; ifup -a -i /run/interfaces")
    sh("ip link set switch1 down; ip link set switch2 down")
    wait_until("the bridge has no uplink", lambda: dead_uplinks() == ["br0"], 60, 1)
    sh("ip link set switch2 up")
    wait_until("one NIC is enough", lambda: not dead_uplinks(), 60, 1)
    sh("ifdown -a -i /run/interfaces; for n in 1 2 3; do ip link del eno$n; done")


def test_dlm_keeps_a_former_address_until_the_reboot(cluster):
    lab, former, new = cluster.lab, link_address("hostB", 1), link_address("hostB", 1) + "0"
    lab.exec("hostB", ["ip", "addr", "replace", f"{new}/24", "dev", "eth0"])
    changed = cluster.ctl("host", "link", "set", "--link", 1, f"hostB={new}", timeout=120)
    assert former in changed.stderr and former in conditions_of(cluster, "hostB")["dlm-link-mismatch"]
    take_locks_on_both_hosts(cluster)

    lab.choose_addresses("hostB", host_address("hostB"), new)
    lab.exec("hostB", ["sync"])
    lab.kill("hostB")
    wait_until("it is fenced", lambda: cluster.json("host", "show", "hostB", host="hostA")["state"] == "dead", 120, 1)
    cluster.switch_on(timeout=300)
    wait_pool(cluster, "san")
    wait_until("dlm has the address", lambda: not conditions_of(cluster, "hostB"), 60, 1)
    lab.cut_link(0)
    take_locks_on_both_hosts(cluster)
    lab.heal()
