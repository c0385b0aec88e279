"""Finds out what a guest reaches. It sends marked packets; each machine records those that have passed all its filters,
and drops them before a service gets them. So UDP is tested as strictly as TCP."""

import contextlib
import itertools
import json
import subprocess
from pathlib import Path
from typing import NamedTuple

from labkit.cluster import wait_until
from labkit.layout import HUB_ADDRESS

HUB = "hub"
DSCP = 0x2B
GROUPS = ("255.255.255.255", "10.79.0.255", "224.0.0.1", "ff02::1")
DHCP, VXLAN = ("udp", 67), ("udp", 4789)
WITNESS = f"""add table inet witness
delete table inet witness
table inet witness {{
    set v4 {{ type ipv4_addr . inet_proto . inet_service; flags dynamic; }}
    set v6 {{ type ipv6_addr . inet_proto . inet_service; flags dynamic; }}
    chain input {{
        type filter hook input priority 1000;
        ip dscp {DSCP} meta l4proto {{ tcp, udp }} add @v4 {{ ip daddr . meta l4proto . th dport }} drop
        ip6 dscp {DSCP} meta l4proto {{ tcp, udp }} add @v6 {{ ip6 daddr . meta l4proto . th dport }} drop
    }}
}}
"""


class Nic(NamedTuple):
    domain: str
    host: str
    nic: int
    mac: str
    ip: str


def run(cluster, machine, script):
    if machine != HUB:
        return cluster.lab.exec(machine, ["sh", "-ec", script]).stdout
    process = cluster.lab.spawn_in_hub(["sh", "-ec", script], stdout=subprocess.PIPE, text=True)
    output = process.communicate()[0]
    assert process.returncode == 0, script
    return output


def machines(cluster):
    return [*cluster.hosts, HUB]


def add_guest(cluster, name, host, networks):
    """Returns its NICs by network. It is paused: send() speaks for it."""
    vifs = [f"bridge={network}" for network in networks]
    cluster.add_guest(name, host, wait=False, bare=True, disk=False, memory=64, mb=4, more=[f"vif = {vifs}"])
    cluster.ctl("pause", name)
    nics = cluster.domain(name)["spec"]["nics"]
    return {n["bridge"]: Nic(name, host, i, n["mac"], n.get("ip") or "10.80.0.99") for i, n in enumerate(nics)}


def interfaces(cluster, machine):
    return [link for link in json.loads(run(cluster, machine, "ip -j addr")) if link["ifname"] != "lo"]


def host_addresses(cluster):
    return {a["local"] for host in cluster.hosts for link in interfaces(cluster, host) for a in link["addr_info"]}


def listening_ports(cluster):
    lines = [line.split() for machine in machines(cluster) for line in run(cluster, machine, "ss -Hlntu").splitlines()]
    return {(line[0], int(line[4].rpartition(":")[2])) for line in lines}


def next_hops(cluster):
    """Each MAC address by which a frame can enter a machine."""
    links = [link for machine in machines(cluster) for link in interfaces(cluster, machine)]
    own = {link["address"] for link in links if link["link_type"] == "ether" and "master" not in link}
    return [*own, "ff:ff:ff:ff:ff:ff", "01:80:c2:00:00:0e"]


def send(cluster, nic, packets, hops, dscp=DSCP):
    job = {**nic._asdict(), "tos": dscp << 2, "hops": hops, "packets": list(packets)}
    sender = str(Path(__file__).with_name("guest_frames.py"))
    cluster.lab.exec(nic.host, ["python3", sender], input=json.dumps(job), timeout=300)


def arrivals(cluster, machine):
    items = json.loads(run(cluster, machine, "nft -j list table inet witness"))["nftables"]
    found = {tuple(element["concat"]) for item in items for element in item.get("set", {}).get("elem", [])}
    # No host can keep a segment's broadcasts from the other machines in it.
    return {packet for packet in found if machine != HUB or packet[0] not in GROUPS}


def reached(cluster, nic, packets):
    """Which of these (address, protocol, port) arrive, by any next hop."""
    for machine in machines(cluster):
        no_rp_filter = "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done"
        run(cluster, machine, f"{no_rp_filter}; echo '{WITNESS}' | nft -f -")
    send(cluster, nic, packets, next_hops(cluster))
    return set().union(*(arrivals(cluster, machine) for machine in machines(cluster)))


def wait_reached(cluster, nic, packets, expected):
    wait_until(f"of {packets} only {expected} arrive", lambda: reached(cluster, nic, packets) == set(expected), 60)


@contextlib.contextmanager
def exception(cluster, nic, rule):
    cluster.ctl("fw", "add", "exceptions", *rule.split())
    cluster.ctl("fw", "use", "exceptions", "--for", nic.domain)
    try:
        yield
    finally:
        cluster.ctl("fw", "delete", "exceptions", "--force")


def probes(addresses, ports):
    return {(address, *port) for address, port in itertools.product(addresses, ports)}


def assert_isolated(cluster, nic, controls, gateway=None):
    """Tries all listening ports of all machines at each address of the infrastructure. controls: addresses at which
    they have to arrive with an exception."""
    ports = listening_ports(cluster)
    assert ("tcp", 8001) in ports
    everything = probes({*host_addresses(cluster), HUB_ADDRESS}, ports) | probes(GROUPS, ports - {DHCP})
    with exception(cluster, nic, "infra any to any"):
        missing = probes(controls, ports - {DHCP, VXLAN})

        def all_have_arrived():
            missing.difference_update(reached(cluster, nic, missing))
            return not missing

        wait_until(f"the probes reach {controls}", all_have_arrived, 60)
    wait_reached(cluster, nic, probes(controls, [("tcp", 8001)]), [])
    dns = probes([gateway] if gateway else [], [("tcp", 53), ("udp", 53)])
    found = reached(cluster, nic, everything)
    assert found == dns, sorted(found ^ dns)
