"""Tests the firewall in the networks that labs of namespaces lack."""

import os

import pytest
from ovs_by_hand import start_ovs
from test_vm_networks import end_guest, run_guest

from labkit.cluster import Cluster, wait_until
from labkit.vm_lab import VmLab

pytestmark = pytest.mark.long

HOST = "hostA"
SUBNET = "10.90.0"  # the host is .1, the guest .5


@pytest.fixture(scope="module")
def one_host():
    with VmLab(f"test-vm-firewall-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        yield cluster


def shell(cluster, script):
    return cluster.lab.exec(HOST, ["bash", "-ec", script]).stdout


def assert_firewall_holds(cluster, kind, link=None, card=""):
    """The guest and its host send to each other. link: gets the host's address."""

    def heard():
        return int(dict(zip(*map(str.split, shell(cluster, "grep ^Udp: /proc/net/snmp").splitlines())))["NoPorts"])

    def refused():
        shell(cluster, f"echo >/dev/udp/{SUBNET}.5/9 || true")
        return {(flow["direction"], flow["service"]) for flow in cluster.json("fw", "log")["flows"]}

    cluster.ctl("net", "add", "lan", kind)
    wait_until("the host has it", lambda: any(h["ok"] for h in cluster.json("net", "show", "lan")["hosts"]), 60, 1)
    if link:
        shell(cluster, f"ip addr add {SUBNET}.1/24 dev {link}; ip link set {link} up")
    cluster.ctl("fw", "add", "jail", "out", "none")
    cluster.ctl("fw", "use", "jail", "--for", "@all")
    before = heard()
    run_guest(cluster, HOST, f"bridge=lan{card}", f"{SUBNET}.5", f"{SUBNET}.1")
    wait_until("both directions are refused", lambda: {("out", "udp/7900"), ("in", "udp/9")} <= refused(), 120, 1)
    assert heard() == before
    cluster.ctl("fw", "add", "jail", "out", "udp", "to", f"{SUBNET}.1")
    wait_until("the rule lets it through", lambda: heard() > before, 60, 1)
    end_guest(cluster)
    cluster.ctl("fw", "delete", "jail", "--force")
    if link:
        shell(cluster, f"ip addr flush dev {link}")
    cluster.ctl("net", "delete", "lan")


def test_the_firewall_in_open_vswitch(one_host):
    shell(one_host, "modprobe openvswitch")
    start_ovs(one_host.lab, HOST, "system")
    shell(one_host, "ovs-vsctl add-port ovs0 seen tag=42 -- set interface seen type=internal")
    assert_firewall_holds(one_host, "ovs:ovs0,vlan=42", "seen")


def test_the_firewall_in_a_vlan(one_host):
    assert_firewall_holds(one_host, "vlan:gbr0.42", "gbr0v42")


def test_the_firewall_in_a_routed_network(one_host):
    assert_firewall_holds(one_host, f"routed:{SUBNET}.0/24", card=f",ip={SUBNET}.5")
