"""Tests the firewall in the networks that labs of namespaces lack."""

import os

import pytest
from lab.support.ovs_by_hand import start_ovs
from test_vm_networks import end_guest, run_guest

from labkit.cluster import Cluster, wait_until
from labkit.vm_lab import VmLab

HOST = "hostA"
SUBNET = "10.90.0"  # the host is .1, the guest .5
# The bare guest derives these from those. A NIC in a routed network may use only link-local IPv6 addresses.
HOST6, GUEST6 = "fe80::a5a:1", "fe80::a5a:5"
MAC = "00:16:3e:90:00:05"


@pytest.fixture(scope="module")
def one_host():
    with VmLab(f"test-vm-firewall-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        yield cluster


def shell(cluster, script):
    return cluster.lab.exec(HOST, ["bash", "-ec", script]).stdout


def assert_firewall_holds(cluster, kind, link=None, nic=""):
    """The guest and its host send to each other, by IPv4 and IPv6. link: gets the host's addresses; None: the bridge
    of the network, which has the IPv4 address already."""

    def heard():
        four = dict(zip(*map(str.split, shell(cluster, "grep ^Udp: /proc/net/snmp").splitlines())))["NoPorts"]
        return int(four), int(shell(cluster, "grep ^Udp6NoPorts /proc/net/snmp6").split()[1])

    def knock():
        shell(cluster, f"for to in {SUBNET}.5 {GUEST6}%{link6}; do echo >/dev/udp/$to/9 || true; done")

    def refused():
        knock()
        flows = cluster.json("fw", "log")["flows"]
        return {(flow["direction"], flow["service"], flow.get("peer_ip")) for flow in flows}

    def let_in():
        knock()
        return int(cluster.json("fw", "show", "jail")["sets"][0]["rules"][-1].get("connections", 0))

    cluster.ctl("net", "create", "lan", kind)
    wait_until("the host has it", lambda: any(h["ok"] for h in cluster.json("net", "show", "lan")["hosts"]), 60, 1)
    if link:
        shell(cluster, f"ip addr add {SUBNET}.1/24 dev {link}; ip link set {link} up")
    link6 = link or f"gnet{cluster.json('net', 'show', 'lan')['number']}"
    shell(cluster, f"echo 0 >/proc/sys/net/ipv6/conf/{link6}/disable_ipv6; ip addr add {HOST6}/64 dev {link6} nodad")
    # The guest does not answer neighbour discovery.
    shell(cluster, f"ip neigh replace {GUEST6} lladdr {MAC} dev {link6}")
    cluster.ctl("fw", "add", "jail", "out", "none")
    cluster.ctl("fw", "use", "jail", "--for", "@all")
    four, six = heard()
    run_guest(cluster, HOST, f"bridge=lan,mac={MAC}{nic}", f"{SUBNET}.5", f"{SUBNET}.1", "gw.ipv6=1")
    tried = {(*way, host) for way in (("infra", "udp/7900"), ("in", "udp/9")) for host in (f"{SUBNET}.1", HOST6)}
    wait_until("both directions are refused", lambda: tried <= refused(), 120, 1)
    assert heard() == (four, six)
    cluster.ctl("fw", "add", "jail", "infra", "udp", "to", f"{SUBNET}.1")
    wait_until("the rule lets IPv4 through", lambda: heard()[0] > four, 60, 1)
    assert heard()[1] == six
    cluster.ctl("fw", "add", "jail", "infra", "udp", "to", HOST6)
    wait_until("the rule lets IPv6 through", lambda: heard()[1] > six, 60, 1)
    cluster.ctl("fw", "add", "jail", "in", "udp/9", "from", HOST6)
    wait_until("the rule lets IPv6 in", let_in, 60, 1)
    end_guest(cluster)
    cluster.ctl("fw", "delete", "jail", "--force")
    if link:
        shell(cluster, f"ip addr flush dev {link}")
    cluster.ctl("net", "delete", "lan")


def test_firewall_filters_open_vswitch_network(one_host):
    shell(one_host, "modprobe openvswitch")
    start_ovs(one_host.lab, HOST, "system")
    shell(one_host, "ovs-vsctl add-port ovs0 seen tag=42 -- set interface seen type=internal")
    assert_firewall_holds(one_host, "ovs:ovs0,vlan=42", "seen")


def test_firewall_filters_vlan_network(one_host):
    assert_firewall_holds(one_host, "vlan:gbr0.42", "gbr0v42")


def test_firewall_filters_routed_network(one_host):
    assert_firewall_holds(one_host, f"routed:{SUBNET}.0/24", nic=f",ip={SUBNET}.5")
