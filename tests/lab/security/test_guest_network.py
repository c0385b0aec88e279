"""Tests what a guest reaches of the infrastructure, and how much of a gateway it can use (docs/admin/isolation.md)."""

import json

import pytest
from lab.support.isolation import (
    GROUPS,
    HUB,
    add_guest,
    assert_isolated,
    exception,
    next_hops,
    probes,
    reached,
    run,
    send,
    wait_reached,
)
from lab.support.labs import make_lab

from labkit.cluster import Cluster, wait_until
from labkit.layout import HUB_ADDRESS

OUTSIDE = "10.79.0.200"  # of the hub, and unknown to the cluster
NETWORKS = {
    "nat": "nat:10.5.0.0/24",
    "routed": "routed:10.6.0.0/24",
    "isolated": "isolated:10.7.0.0/24",
    "nat2": "nat:10.8.0.0/24",
    "bare": "isolated",
    "bridge": "bridge:gbr0",
}
GATEWAYS = {"nat": "10.5.0.1", "routed": "10.6.0.1", "isolated": "10.7.0.1"}
LINKS = ["10.79.0.1", "10.79.0.2", "10.82.0.1", "10.82.0.2"]


@pytest.fixture(scope="module")
def cluster():
    """hostA is the gateway of all networks. Both have addresses on the guests' bridge, too."""
    with make_lab(__name__, hosts=2) as lab:
        cluster = Cluster(lab, links=2)
        cluster.create_all()
        cluster.ctl("host", "cordon", "hostB")
        for name, kind in NETWORKS.items():
            cluster.ctl("net", "create", name, kind)
        wait_until("they have a gateway", lambda: cluster.json("net", "show", "nat2")["gateway"] == "hostA", 30)
        cluster.ctl("host", "uncordon", "hostB")
        for n, host in enumerate(cluster.hosts, 1):
            for address in (f"10.80.0.{n}/24", f"fd80::{n}/64 nodad", f"fe80::80:{n}/64 nodad"):
                run(cluster, host, f"ip addr add {address} dev gbr0; sysctl net.ipv4.ip_forward=1")
        run(cluster, HUB, f"ip addr add {OUTSIDE} dev lo")
        yield cluster


@pytest.fixture(scope="module")
def nics(cluster):
    return {host: add_guest(cluster, f"on-{host}", host, NETWORKS) for host in cluster.hosts}


def is_incomplete(cluster):
    findings = json.loads(cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout)["findings"]
    return any(finding["kind"] == "isolation-incomplete" for finding in findings)


@pytest.mark.parametrize("host", ["hostA", "hostB"])
@pytest.mark.parametrize("network", ["nat", "routed", "isolated", "bare", "bridge"])
def test_guest_reaches_no_listening_port_of_the_infrastructure(cluster, nics, network, host):
    routed = [*LINKS, HUB_ADDRESS, "fd80::1"]
    controls = {"isolated": ["10.7.0.1"], "bare": [], "bridge": [*routed, "fd80::2", "fe80::80:1", "fe80::80:2"]}
    assert_isolated(cluster, nics[host][network], controls.get(network, routed), GATEWAYS.get(network))


def test_guest_reaches_the_outside_unless_its_network_is_isolated(cluster, nics):
    web = {(OUTSIDE, "tcp", 80)}
    for network, nic in nics["hostB"].items():
        assert reached(cluster, nic, web) == (set() if "isolated" in NETWORKS[network] else web), network


def test_exception_opens_one_service_for_one_domain(cluster, nics):
    nic, nfs = nics["hostB"]["nat"], (HUB_ADDRESS, "tcp", 2049)
    packets = [nfs, (HUB_ADDRESS, "tcp", 6230), ("10.79.0.1", "tcp", 2049)]
    with exception(cluster, nic, f"infra tcp/2049 to {HUB_ADDRESS}"):
        wait_reached(cluster, nic, packets, [nfs])
        assert not reached(cluster, nics["hostA"]["nat"], packets)
        cluster.ctl("fw", "test", nic.domain, f"{HUB_ADDRESS}:2049")
        run(cluster, "hostA", "clusterctl cluster export | grep -v ^revision: >/run/all.yaml")
    wait_reached(cluster, nic, packets, [])
    assert cluster.ctl("fw", "test", nic.domain, f"{HUB_ADDRESS}:2049", check=False).returncode == 1
    flows = cluster.json("fw", "log", nic.domain)["flows"]
    assert ("infra", "tcp/2049") in {(flow["direction"], flow["service"]) for flow in flows}
    cluster.ctl("cluster", "apply", "/run/all.yaml", host="hostA")
    wait_reached(cluster, nic, packets, [nfs])
    cluster.ctl("fw", "delete", "exceptions", "--force")


def test_servers_that_are_added_later_or_by_name_are_closed(cluster, nics):
    nic, addresses = nics["hostB"]["nat"], ["10.79.0.201", "10.79.0.209"]
    bmc, switch = packets = [(address, "udp", 623) for address in addresses]
    for address in addresses:
        run(cluster, HUB, f"ip addr add {address} dev lo")
    wait_reached(cluster, nic, packets, packets)
    cluster.ctl("cluster", "set", "infrastructure=10.79.0.208/30")
    wait_reached(cluster, nic, packets, [bmc])
    assert not is_incomplete(cluster)
    cluster.ctl("fence", "set", "hostA", "fence_lab", "ip=bmc.invalid", "ipport=6230", "plug=hostA")
    wait_until("the unknown name is a condition", lambda: is_incomplete(cluster), 90)
    for host in cluster.hosts:
        run(cluster, host, f"echo {bmc[0]} bmc.invalid >>/etc/hosts")
    wait_until("the name is known", lambda: not is_incomplete(cluster), 90)
    wait_reached(cluster, nic, packets, [])
    # An agent that starts while DNS fails keeps what its predecessor has found.
    run(cluster, nic.host, 'rest=$(grep -v bmc /etc/hosts); echo "$rest" >/etc/hosts')
    cluster.lab.service(nic.host, "restart", "gantry-agent")
    wait_until("the name is unknown again", lambda: is_incomplete(cluster), 90)
    cluster.ctl("cluster", "set", "infrastructure=")
    wait_reached(cluster, nic, packets, [switch])


def test_only_hosts_send_into_an_overlay(cluster, nics):
    sender = nics["hostB"]["nat"]
    number = cluster.json("net", "show", "bare")["number"]
    # The overlay learns the source address of each frame that it accepts.
    marker = "02:00:00:00:be:ef"
    frame = f"08000000{number:06x}00" + "ff" * 6 + marker.replace(":", "") + "88b5" + "00" * 46
    udp = f"import socket; socket.socket(type=socket.SOCK_DGRAM).sendto(bytes.fromhex('{frame}'), ('10.79.0.2', 4789))"

    def has_entered():
        return any(marker in run(cluster, host, f"bridge fdb show dev gvx{number}") for host in cluster.hosts)

    run(cluster, HUB, f'python3 -c "{udp}"')
    with exception(cluster, sender, "infra any to any"):
        control = [("10.79.0.2", "udp", 4790)]
        wait_reached(cluster, sender, control, control)
        for nic in (sender, nics["hostB"]["bridge"], nics["hostB"]["bridge"]._replace(ip="10.79.0.1")):
            packets = [(to, "udp", 4789, frame) for to in (*LINKS, *GROUPS)]
            send(cluster, nic, packets, next_hops(cluster), dscp=0)
    assert not has_entered()
    run(cluster, "hostA", f'python3 -c "{udp}"')
    wait_until("a host's frame enters", has_entered, 10)


def test_gateway_does_not_lead_into_private_networks(cluster, nics):
    inside = {network: nics["hostA"][network].ip for network in ("nat2", "isolated", "routed")}
    for network in ("nat", "bare", "bridge"):
        send(cluster, nics["hostB"][network], probes(inside.values(), [("udp", 9)]), next_hops(cluster))
    # The gateway looks for the MAC address of each guest to which it forwards a packet.
    queried = {neighbour["dst"] for neighbour in json.loads(run(cluster, "hostA", "ip -j neigh"))}
    assert queried & set(inside.values()) == {inside["routed"]}


def test_isolation_outlasts_a_flush_of_nftables(cluster, nics):
    def rules():
        return {line for line in run(cluster, "hostA", "nft list tables").splitlines() if "gantry" in line}

    before = rules()
    assert {"table inet gantry_host", "table ip gantry_networks"} <= before
    cluster.lab.service("hostA", "pause", "gantry-agent")
    try:
        run(cluster, "hostA", "nft flush ruleset")
        assert not reached(cluster, nics["hostA"]["nat"], probes([*LINKS, HUB_ADDRESS], [("tcp", 8001)]))
    finally:
        cluster.lab.service("hostA", "cont", "gantry-agent")
    wait_until("the tables are back", lambda: rules() == before, 30)


def test_domain_gets_only_its_share_of_the_gateways_connections(cluster, nics):
    def conntrack(what):
        return int(run(cluster, "hostA", f"cat /proc/sys/net/netfilter/nf_conntrack_{what}"))

    share, before = conntrack("max") // 16, conntrack("count")
    flood = [(OUTSIDE, "tcp", port) for port in range(1, min(share + 2000, 65536))]
    reached(cluster, nics["hostB"]["nat"], [])  # from now on the hub does not answer
    for network in ("nat", "nat2"):
        gateway = f"0a:00:00:00:00:{cluster.json('net', 'show', network)['number']:02x}"
        send(cluster, nics["hostB"][network], flood, [gateway])
    assert share // 2 < conntrack("count") < before + share + 1000
    web = {(OUTSIDE, "udp", 443)}
    assert reached(cluster, nics["hostA"]["nat"], web) == web


@pytest.fixture(scope="module")
def intruder(cluster, nics):
    """Two NICs, at positions that the host's other guest lacks: in a full subnet, and with a gateway's MAC address."""
    cluster.ctl("net", "create", "tiny", "isolated:10.9.0.0/29")
    gateway = f"0a:00:00:00:00:{cluster.json('net', 'show', 'nat')['number']:02x}"
    yield add_guest(cluster, "intruder", "hostB", [*["tiny"] * (len(NETWORKS) + 1), f"nat,mac={gateway}"])
    cluster.ctl("destroy", "intruder")


def bridge_learns(cluster, nic):
    send(cluster, nic, [("ff02::1", "udp", 9)], ["33:33:00:00:00:01"], dscp=0)
    entries = json.loads(run(cluster, nic.host, "bridge -j fdb"))
    return any(entry["mac"] == nic.mac and entry["ifname"].startswith("vif") for entry in entries)


def test_nic_in_a_full_subnet_cannot_forge_addresses(cluster, intruder):
    assert bridge_learns(cluster, intruder["tiny"])
    assert not bridge_learns(cluster, intruder["tiny"]._replace(mac="02:00:00:00:00:99"))
    assert "intruder" in cluster.events("subnet-full")[0]["text"]


def test_guest_on_another_host_cannot_take_the_gateways_mac_address(cluster, nics, intruder):
    assert not bridge_learns(cluster, intruder["nat"])
