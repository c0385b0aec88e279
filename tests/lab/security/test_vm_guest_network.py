"""Tests what a guest reaches of the infrastructure in the networks that labs of namespaces lack."""

import os

import pytest
from lab.support.isolation import add_guest, assert_isolated, run
from lab.support.ovs_by_hand import start_ovs

from labkit.cluster import Cluster, wait_until
from labkit.vm_lab import VmLab

HOST = "hostA"
NETWORKS = {"vlan": ("vlan:gbr0.42", "gbr0v42", 42), "ovs": ("ovs:ovs0,vlan=43", "seen", 43)}


@pytest.fixture(scope="module")
def cluster():
    """The host has addresses in both networks."""
    with VmLab(f"test-vm-isolation-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        run(cluster, HOST, "modprobe openvswitch")
        start_ovs(lab, HOST, "system")
        run(cluster, HOST, "ovs-vsctl add-port ovs0 seen tag=43 -- set interface seen type=internal")
        # With NAT, this kernel has to accept all of Gantry's nftables rules.
        cluster.ctl("net", "create", "nat", "nat:10.5.0.0/24")
        for name, (kind, link, n) in NETWORKS.items():
            cluster.ctl("net", "create", name, kind)
            wait_until("the host has it", lambda link=link: f" {link}:" in run(cluster, HOST, "ip link"), 60, 1)
            run(cluster, HOST, f"echo 0 >/proc/sys/net/ipv6/conf/{link}/disable_ipv6; ip link set {link} up")
            for address in (f"10.{n}.0.1/24", f"fd{n}::1/64 nodad", f"fe80::{n}/64 nodad"):
                run(cluster, HOST, f"ip addr add {address} dev {link}")
        wait_until("it has the rules of NAT", lambda: "gantry_networks" in run(cluster, HOST, "nft list tables"), 60, 1)
        yield cluster


@pytest.fixture(scope="module")
def nics(cluster):
    return add_guest(cluster, "guest", HOST, NETWORKS)


@pytest.mark.parametrize("network", NETWORKS)
def test_guest_reaches_no_listening_port_of_the_infrastructure(cluster, nics, network):
    n = NETWORKS[network][2]
    assert_isolated(cluster, nics[network], ["10.79.0.1", f"10.{n}.0.1", f"fd{n}::1", f"fe80::{n}"])
