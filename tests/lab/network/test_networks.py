"""Tests the cluster's networks: domains on all hosts get an address, and keep it when they migrate."""

import itertools
import json

import pytest
from lab.support.ovs_by_hand import start_ovs

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

OUTSIDE = "10.79.0.200"  # of the hub, whose first address belongs to the infrastructure
NIC_UP = "until ip link set eth1 up; do sleep 0.2; done"  # the guest takes a moment to find a new NIC
marks = itertools.count(100)


def network(cluster, name):
    return cluster.json("net", "show", name)


def address(cluster, guest):
    return cluster.domain(guest)["spec"]["nics"][1]["ip"]


def unused_address(cluster, guests, first):
    """An address in `lan` that no guest has: theirs depend on their MAC addresses, which are drawn by chance."""
    return min({f"10.5.0.{first + i}" for i in range(len(guests) + 1)} - {address(cluster, name) for name in guests})


def can(cluster, guest, command):
    """Whether the guest itself succeeds. The mark tells the answer from the echo."""
    mark = f"end{next(marks)}"
    output = cluster.console(guest, f"{command}; echo {mark[:2]}''{mark[2:]}=$?", f"{mark}=", timeout=60)
    return f"{mark}=0" in output


def reaches(cluster, guest, whom):
    return can(cluster, guest, f"ping -c 1 -W 2 {whom}")


@pytest.fixture(scope="module")
def guests(cluster):
    """Two hosts' domains, with a second NIC in the network `lan`, which takes its address by DHCP."""
    assert cluster.lab.spawn_in_hub(["ip", "addr", "add", OUTSIDE, "dev", "lo"]).wait() == 0
    cluster.ctl("net", "create", "lan", "nat:10.5.0.0/24")
    wait_until("it has a gateway", lambda: network(cluster, "lan")["gateway"], 30)
    for name, host in (("one", "hostA"), ("two", "hostB")):
        cluster.add_guest(name, host=host, memory=160, mb=16)
        cluster.ctl("network-attach", name, "bridge=lan")
        mine = address(cluster, name)
        assert can(cluster, name, NIC_UP)
        wait_until("it has a lease", lambda name=name, mine=mine: can(
            cluster, name, f"udhcpc -i eth1 -n -q -f -s /bin/true 2>&1 | grep -q 'lease of {mine} '"), 30, 1)
        assert can(cluster, name, f"ip addr add {mine}/24 dev eth1 && ip route add {OUTSIDE} via 10.5.0.1")
    return "one", "two"


def test_domains_reach_each_other_and_outside_from_any_host(cluster, guests):
    one, two = guests
    assert address(cluster, one) != address(cluster, two)
    assert reaches(cluster, two, address(cluster, one)) and reaches(cluster, two, OUTSIDE)
    assert reaches(cluster, two, "10.5.0.1")
    assert can(cluster, two, "nslookup one 10.5.0.1 | grep -q 'Name:.*one'")
    cluster.ctl("migrate", one, "hostC")
    assert reaches(cluster, two, address(cluster, one)) and reaches(cluster, one, OUTSIDE)


def test_guest_cannot_spoof_ip_address(cluster, guests):
    one, two = guests
    stolen = unused_address(cluster, guests, 250)
    assert can(cluster, one, f"ip addr add {stolen}/32 dev eth1")
    assert not can(cluster, one, f"ping -c 1 -W 2 -I {stolen} {address(cluster, two)}")
    assert reaches(cluster, one, address(cluster, two))
    home = cluster.domain(one)["host"]
    cluster.lab.exec(home, ["nft", "flush", "ruleset"])
    table = lambda: cluster.lab.exec(home, ["nft", "list", "tables"]).stdout  # noqa: E731
    wait_until("the rules are back", lambda: "bridge gantry" in table(), 30, 1)


def test_nic_address_changes_on_running_domain(cluster, guests):
    one, two = guests
    old, new = address(cluster, one), unused_address(cluster, guests, 70)
    host = cluster.domain(one)["host"]
    editor = f"EDITOR=sed -i s/ip={old}/ip={new}/"
    cluster.lab.exec(host, ["env", "-u", "VISUAL", editor, "clusterctl", "edit", one])
    assert address(cluster, one) == new and not cluster.domain(one)["pending"]
    assert can(cluster, one, f"ip addr add {new}/24 dev eth1")
    wait_until("the new one is allowed", lambda: can(
        cluster, one, f"ping -c 1 -W 2 -I {new} {address(cluster, two)}"), 10, 1)
    assert not can(cluster, one, f"ping -c 1 -W 2 -I {old} {address(cluster, two)}")
    assert can(cluster, one, f"ip addr del {old}/24 dev eth1 && ip addr add {new}/24 dev eth1; "
                             f"ip route add {OUTSIDE} via 10.5.0.1; true")


def test_new_nic_reuses_address_of_detached_nic_immediately(cluster, guests):
    two = guests[1]
    nic = cluster.domain(two)["spec"]["nics"][1]
    cluster.ctl("network-detach", two, nic["mac"])
    cluster.ctl("network-attach", two, f"bridge=lan,ip={nic['ip']}")
    assert cluster.domain(two)["spec"]["nics"][1]["mac"] != nic["mac"]
    assert can(cluster, two, NIC_UP)
    wait_until("it has the lease", lambda: can(
        cluster, two, f"udhcpc -i eth1 -n -q -f -s /bin/true 2>&1 | grep -q 'lease of {nic['ip']} '"), 30, 1)
    assert can(cluster, two, f"ip addr add {nic['ip']}/24 dev eth1 && ip route add {OUTSIDE} via 10.5.0.1")


def test_cloned_domain_gets_its_own_ip_address(cluster, guests):
    cluster.ctl("shutdown", "two", timeout=120)
    cluster.ctl("clone", "two", "three", "--no-start")
    assert address(cluster, "three") not in {"", *(address(cluster, guest) for guest in guests)}
    cluster.ctl("start", "two")


def test_network_gateway_fails_over(cluster, guests):
    one, two = guests
    lost = network(cluster, "lan")["gateway"]
    other = one if cluster.domain(one)["host"] != lost else two
    cluster.lab.kill(lost)
    wait_until("another host is it", lambda: network(cluster, "lan")["gateway"] != lost, 60, 1)
    wait_until("the world is there again", lambda: reaches(cluster, other, OUTSIDE), 60, 1)
    cluster.switch_on(lost)


def found(cluster, name):
    """What `net check` finds: kind, subject."""
    output = cluster.ctl("net", "check", name, "-o", "json", check=False)
    return {(finding["kind"], finding["subject"]) for finding in json.loads(output.stdout)["findings"]}


def test_net_check_reports_blocked_forwarding_duplicate_ip_and_blocked_vxlan(cluster, guests):
    lab, one = cluster.lab, guests[0]
    assert found(cluster, "lan") == set(), found(cluster, "lan")
    gateway = network(cluster, "lan")["gateway"]
    other = next(host for host in ("hostA", "hostB", "hostC") if host != gateway)
    firewall = "table ip filter { chain FORWARD { type filter hook forward priority 0; policy drop; }; }"
    lab.exec(gateway, ["nft", firewall])
    # A machine with the same address: the end of a cable into the bridge.
    lab.exec(other, ["sh", "-ec", "ip netns add twin; ip link add twinport type veth peer name twin netns twin; "
                     "ip link set twinport master gnet1 up; ip -n twin link set twin up; "
                     f"ip -n twin addr add {address(cluster, one)}/32 dev twin"])
    wrong = {("not-forwarded", f"network lan on {gateway}"), ("double-address", f"domain {one}")}
    assert found(cluster, "lan") == wrong
    lab.exec(gateway, ["nft", "delete", "table", "ip", "filter"])
    lab.exec(other, ["ip", "link", "del", "twinport"])
    # As when a switch lets nothing of the VXLAN pass.
    lab.exec(other, ["nft", "table inet cut { chain i { type filter hook input priority 0; udp dport 4789 drop; }; "
                            "chain o { type filter hook output priority 0; udp dport 4789 drop; }; }"])
    kinds = {kind for kind, _ in found(cluster, "lan")}
    lab.exec(other, ["nft", "delete", "table", "inet", "cut"])
    assert "other-segment" in kinds
    wait_until("all is well", lambda: found(cluster, "lan") == set(), 30, 1)


def test_domain_is_placed_on_host_that_has_its_network(cluster):
    cluster.lab.exec("hostB", ["ip", "link", "add", "br9", "type", "bridge"])
    cluster.ctl("net", "create", "office", "bridge:br9")
    lacks = lambda: {host["host"] for host in network(cluster, "office")["hosts"] if not host["ok"]}  # noqa: E731
    wait_until("two hosts lack it", lambda: lacks() == {"hostA", "hostC"}, 30, 1)
    cluster.add_guest("clerk", memory=160, mb=16, more=["vif = ['', 'bridge=office']"])
    assert cluster.domain("clerk")["host"] == "hostB", cluster.domain("clerk")
    refused = cluster.ctl("migrate", "clerk", "hostA", check=False)
    assert_refused(refused, Status.CONSTRAINT, "hostA", "net show office")
    assert found(cluster, "office") == {("network-lost", f"network office on {host}") for host in ("hostA", "hostC")}
    assert_refused(cluster.ctl("net", "delete", "office", check=False), Status.CONSTRAINT, "'clerk'", "network-detach")


def test_invalid_network_definitions_are_rejected(cluster, guests):
    for kind, why in (
        ("nat:10.5.0.128/25", "overlaps with 10.5.0.0/24 of network 'lan'"),
        ("nat:10.79.0.0/24", "the hosts' own addresses"),
        ("nat:10.6.0.1/24", "it needs an IPv4 subnet"),
        ("vlan:br0.5000", "such as br0.42"),
        ("wifi", "must be bridge:"),
    ):
        assert why in cluster.ctl("net", "create", "other", kind, check=False).stderr
    taken = f"bridge=lan,ip={address(cluster, 'one')}"
    done = cluster.ctl("network-attach", "two", taken, check=False)
    assert_refused(done, Status.EXISTS, "'one'", address(cluster, "one"))


def ovs_ports(cluster, host):
    output = cluster.lab.exec(host, ["ovs-vsctl", "--bare", "--columns=name,tag", "find", "port", "tag>0"])
    return dict(zip(*[iter(output.stdout.split())] * 2))


def test_open_vswitch_isolates_vlans(cluster):
    lab = cluster.lab
    cluster.ctl("net", "create", "red", "ovs:ovs0,vlan=42")
    cluster.ctl("net", "create", "ovs0", "ovs:ovs0,vlan=43")
    wait_until("all hosts lack it", lambda: all(
        "Open vSwitch does not run on" in host["reason"] for host in network(cluster, "red")["hosts"]), 30, 1)
    for host in ("hostA", "hostB"):
        start_ovs(lab, host, "netdev")  # the kernel here has no module for it
    lacks = lambda name: {host["host"] for host in network(cluster, name)["hosts"] if not host["ok"]}  # noqa: E731
    wait_until("one host lacks it", lambda: lacks("red") == lacks("ovs0") == {"hostC"}, 30, 1)
    lost = ("network-lost", "network red on hostC")
    assert found(cluster, "red") == {lost, *(("not-heard", f"network red on {host}") for host in ("hostA", "hostB"))}
    for host in ("hostA", "hostB"):
        lab.exec(host, ["ip", "link", "set", "ovs0", "up"])
    assert found(cluster, "red") == {lost}
    lab.exec("hostB", ["ip", "link", "set", "ovsout", "down"])
    wait_until("its uplink is down", lambda: lacks("red") == {"hostB", "hostC"}, 30, 1)
    assert found(cluster, "red") == {lost, ("uplink-down", "network red on hostB")}
    lab.exec("hostB", ["ip", "link", "set", "ovsout", "nomaster", "up"])
    wait_until("its uplink has a carrier", lambda: lacks("red") == {"hostC"}, 30, 1)
    assert found(cluster, "red") == {lost, ("other-segment", "network red on hostB")}
    lab.exec("hostB", ["ip", "link", "set", "ovsout", "master", "gbr0"])
    guests = {"red1": ("hostA", "red"), "red2": ("hostB", "red"), "blue1": ("hostB", "ovs0,script=vif-openvswitch")}
    for number, (name, (host, where)) in enumerate(guests.items(), 1):
        cluster.add_guest(name, host=host, memory=160, mb=16, more=[f"vif = ['', 'bridge={where}']"])
        up = f"{NIC_UP}; ip addr add 10.9.0.{number}/24 dev eth1"
        assert can(cluster, name, f"ip addr flush dev eth1; {up}")  # a slow guest gets it twice
    wait_until("they reach each other", lambda: reaches(cluster, "red2", "10.9.0.1"), 10, 1)
    assert not reaches(cluster, "blue1", "10.9.0.1")
    assert_refused(cluster.ctl("migrate", "red1", "hostC", check=False), Status.CONSTRAINT, "hostC", "net show red")
    assert list(ovs_ports(cluster, "hostA").values()) == ["42"]
    cluster.ctl("migrate", "red1", "hostB")
    assert reaches(cluster, "red2", "10.9.0.1") and not reaches(cluster, "blue1", "10.9.0.1")
    wait_until("its port is gone", lambda: ovs_ports(cluster, "hostA") == {}, 20, 1)
    assert sorted(ovs_ports(cluster, "hostB").values()) == ["42", "42", "43"]
    tap = next(name for name, tag in ovs_ports(cluster, "hostB").items() if tag == "43")
    lab.exec("hostB", ["ovs-vsctl", "set", "port", tap, "tag=42"])
    wait_until("it is in its VLAN again", lambda: ovs_ports(cluster, "hostB").get(tap) == "43", 20, 1)
    # As when the host, or its agent, was lost before it could take the port out.
    lab.exec("hostB", ["ovs-vsctl", "--no-wait", "add-port", "ovs0", "vif1.0", "tag=7", "external_ids:gantry=1.0"])
    wait_until("what was left is gone", lambda: "7" not in ovs_ports(cluster, "hostB").values(), 20, 1)
    refused = cluster.ctl("network-attach", "red1", "bridge=red,ip=10.9.0.9", check=False)
    assert "userspace datapath" in refused.stderr, refused
