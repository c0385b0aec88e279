"""Tests that the agent keeps the taps in their bridges, that guests change no bridge, and that the cluster knows
which bridges lead nowhere."""

import json

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

BARE = {"bare": True, "disk": False, "memory": 32, "mb": 1, "rate": 0}
# The administrator's second bridge, with a cable to the first. "veth..." is no uplink of that one.
CABLE = "ip link add nic9 up type veth peer name veth9 && ip link set veth9 master gbr0 up"
IFUP = "ip link add br9 type bridge && ip link set nic9 master br9 && ip link set br9 up"


def sh(cluster, host, command):
    return cluster.lab.exec(host, ["sh", "-c", command]).stdout


def link(cluster, host, name):
    return json.loads(sh(cluster, host, f"ip -j link show {name}"))[0]


def conditions(cluster, host):
    shown = json.loads(cluster.ctl("host", "show", host, "-o", "json").stdout)
    return {condition["type"]: condition["message"] for condition in shown["conditions"]}


def findings(cluster, *command):
    output = cluster.ctl(*command, "-o", "json", check=False).stdout
    return {(finding["kind"], finding["subject"]) for finding in json.loads(output)["findings"]}


def assert_reachable(cluster, guest):
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], timeout=20), f"{guest} is cut off"


def wait_healthy(cluster, host):
    def healthy():
        now = cluster.host(host)
        faults = {"uplink-down", "network-lost", "tap-detached"} & conditions(cluster, host).keys()
        return not faults and not now["dead_uplinks"] and not now["lost_networks"]

    wait_until(f"{host} is healthy", healthy, 15, 0.3)


@pytest.fixture(scope="module", autouse=True)
def guests(cluster):
    """web is in the default bridge of hostA, and db in br9, which hostC lacks."""
    for host in ("hostA", "hostB"):
        sh(cluster, host, f"{CABLE} && {IFUP}")
    cluster.add_guest("web", host="hostA", more=["vif = ['vifname=web0']"], **BARE)
    cluster.add_guest("db", host="hostA", more=["vif = ['bridge=br9,vifname=db0']"], **BARE)


@pytest.mark.parametrize("damage", [
    f"ip link del br9 && {IFUP}",
    "ip link set db0 nomaster",
    "ip link set db0 down",
    "ip link set db0 master gbr0",
    "ip link set db0 mtu 576",
    "ip link set db0 address 00:00:00:00:00:01",
], ids=["bridge", "nomaster", "down", "other-bridge", "mtu", "mac"])
def test_tap_is_repaired(cluster, damage):
    def state():
        tap = link(cluster, "hostA", "db0")
        return tap.get("master"), "UP" in tap["flags"], tap["mtu"], tap["address"][:2]

    sh(cluster, "hostA", damage)
    wait_until("the tap is as before", lambda: state() == ("br9", True, 1500, "fe"), 15)
    assert_reachable(cluster, "db")
    assert link(cluster, "hostA", "br9")["mtu"] == 1500


def test_restarted_agent_repairs_what_it_has_missed(cluster):
    cluster.lab.service("hostA", "stop", "gantry-agent")
    sh(cluster, "hostA", f"ip link del br9 && {IFUP}")
    cluster.lab.service("hostA", "start", "gantry-agent")
    assert_reachable(cluster, "db")
    cluster.wait_online("hostA")


def test_default_bridge_is_restored_with_its_uplink(cluster):
    sh(cluster, "hostA", "ip link del gbr0")
    assert_reachable(cluster, "web")
    sh(cluster, "hostA", "ip link set veth9 master gbr0")


def test_missing_bridge_is_reported_and_not_replaced_by_an_empty_one(cluster):
    sh(cluster, "hostA", "ip link del br9")
    wait_until("it is a condition", lambda: "network-lost" in conditions(cluster, "hostA"), 15, 0.3)
    assert conditions(cluster, "hostA")["network-lost"] == "bridge br9 is missing"
    assert cluster.host("hostA")["lost_networks"] == ["br9"]
    assert_refused(cluster.ctl("network-attach", "web", "bridge=br9", check=False), Status.FAILED, "br9")
    sh(cluster, "hostA", IFUP)
    assert_reachable(cluster, "db")
    wait_healthy(cluster, "hostA")


def test_domain_does_not_migrate_to_host_without_its_bridge(cluster):
    wait_until("hostC lacks it", lambda: cluster.host("hostC")["lost_networks"] == ["br9"], 15, 0.3)
    assert_refused(cluster.ctl("migrate", "db", "hostC", check=False), Status.CONSTRAINT, "hostC has no bridge br9")
    assert "network-lost" not in conditions(cluster, "hostC")
    assert findings(cluster, "net", "check") == {("network-lost", "bridge br9 on hostC")}


def test_uplink_without_carrier_is_reported(cluster):
    cluster.ctl("net", "create", "office", "bridge:gbr0")
    cluster.ctl("net", "create", "private", "isolated")
    sh(cluster, "hostB", "ip link add alone0 up type bridge")
    cluster.lab.cut("hostB", "guest")
    wait_until("the cluster knows", lambda: cluster.host("hostB")["dead_uplinks"] == ["", "gbr0", "office"], 15, 0.3)
    assert conditions(cluster, "hostB")["uplink-down"] == "bridge gbr0: eth1 has no carrier"
    assert ("uplink-down", "host hostB") in findings(cluster, "cluster", "verify")
    assert findings(cluster, "net", "check", "office") == {("uplink-down", "network office on hostB")}
    assert "hostB: its uplink is down" in cluster.ctl("net", "list").stdout
    for options in ((), ("--dry-run",)):
        refused = cluster.ctl("migrate", "web", "hostB", *options, check=False)
        assert refused.returncode and "the uplink of gbr0 is down" in refused.stdout + refused.stderr, refused
    cluster.lab.heal()
    wait_healthy(cluster, "hostB")
    for name in ("office", "private"):
        cluster.ctl("net", "delete", name)


def test_removed_uplink_of_an_unused_bridge_is_reported_after_agent_restart(cluster):
    cluster.lab.service("hostB", "stop", "gantry-agent")
    sh(cluster, "hostB", "ip link set nic9 nomaster")
    cluster.lab.service("hostB", "start", "gantry-agent")
    wait_until("the cluster knows", lambda: cluster.host("hostB")["dead_uplinks"] == ["br9"], 15, 0.3)
    sh(cluster, "hostB", "ip link set nic9 master br9")
    wait_healthy(cluster, "hostB")
    cluster.wait_online("hostB")


def test_guests_do_not_change_the_mtu_of_a_bridge(cluster):
    for host in ("hostA", "hostB"):
        sh(cluster, host, "ip link set nic9 mtu 9000")
    wait_until("br9 follows its uplink", lambda: link(cluster, "hostA", "br9")["mtu"] == 9000, 15)
    # Below 1280 the kernel would delete the address, even if the MTU were repaired at once.
    sh(cluster, "hostB", "ip addr add fd00:9::1/64 dev br9 nodad")
    cluster.add_guest("small", host="hostB", more=["vif = ['bridge=br9,mtu=576,vifname=small0']"], **BARE)
    cluster.ctl("network-attach", "small", "bridge=br9,mtu=576,vifname=small1")
    assert "fd00:9::1" in sh(cluster, "hostB", "ip addr show dev br9")
    assert {link(cluster, "hostB", name)["mtu"] for name in ("br9", "small0", "small1")} == {9000}
    sh(cluster, "hostA", "ip addr add fd00:9::2/64 dev br9 nodad")
    cluster.ctl("migrate", "small", "hostA")
    assert "fd00:9::2" in sh(cluster, "hostA", "ip addr show dev br9")
    assert {link(cluster, "hostA", name)["mtu"] for name in ("br9", "small0", "small1")} == {9000}
    cluster.ctl("destroy", "small")


def test_deleted_tap_is_a_condition_until_the_domain_migrates(cluster):
    sh(cluster, "hostA", "ip link del web0")
    wait_until("it is a condition", lambda: "tap-detached" in conditions(cluster, "hostA"), 15, 0.3)
    assert conditions(cluster, "hostA")["tap-detached"] == "domain web: its tap 'web0' was deleted"
    cluster.ctl("migrate", "web", "hostB")
    assert_reachable(cluster, "web")
    wait_healthy(cluster, "hostA")


def test_bridge_created_for_a_nic_is_deleted_after_its_last_domain(cluster):
    def bridges():
        return {name for name in sh(cluster, "hostC", "ip -br link").split() if name.startswith("own")}

    sh(cluster, "hostC", "ip link add own0 up type bridge")
    cluster.add_guest("brief", host="hostC", more=[f"vif = {['', *(f'bridge=own{i}' for i in range(4))]}"], **BARE)
    assert bridges() == {"own0", "own1", "own2", "own3"}
    sh(cluster, "hostC", "ip addr add 10.9.1.1/24 dev own1; ip link add veth7 master own2 type veth peer name veth8")
    cluster.ctl("destroy", "brief")
    wait_until("own3 is deleted", lambda: "own3" not in bridges(), 20)
    assert bridges() == {"own0", "own1", "own2"}
