"""Tests networks that need a real kernel: VLANs and vhost-net, which labs of namespaces lack, and a routed network
between two hosts."""

import time

import pytest
from lab.support.ovs_by_hand import start_ovs, stop_ovs

from labkit.cluster import wait_until
from labkit.io_guest import configure_host, vhost_threads

HERE, THERE = "hostA", "hostB"


def run_guest(cluster, host, vif, address, observer, extra=""):
    """It speaks to its observer alone."""
    extra = f"gw.observer={observer} {extra}"
    options = {"memory": 64, "mb": 4, "rate": 1, "disk": False, "bare": True, "extra": extra}
    config = cluster.guest_config("speaks", address, more=[f"vif = ['{vif}']"], **options)
    cluster.put_file(host, "/run/speaks.cfg", config)
    cluster.ctl("create", "/run/speaks.cfg", "--host", host, host=host, timeout=120)


def end_guest(cluster):
    cluster.ctl("destroy", "speaks")
    cluster.ctl("undefine", "speaks")


def wait_known(cluster, host, bridge, address):
    known = lambda: cluster.lab.exec(host, ["ip", "neigh", "show", "dev", bridge]).stdout  # noqa: E731
    wait_until(f"{host} has heard {address} on {bridge}", lambda: f"{address} lladdr" in known(), 60, 1)


def in_order(cluster, name):
    return cluster.ctl("net", "check", name, check=False, timeout=60).returncode == 0


@pytest.fixture(scope="module", autouse=True)
def hosts_hear_ticks(cluster):
    cluster.ctl("fw", "add", "ticks", "infra", "udp/7900", "to", "any")
    cluster.ctl("fw", "use", "ticks", "--for", "@all")
    yield
    cluster.ctl("fw", "delete", "ticks", "--force")


@pytest.fixture
def office(cluster):
    """VLAN 42 of the hosts' own bridge; HERE has an address in it."""
    cluster.ctl("net", "create", "office", "vlan:gbr0.42")
    wait_until("the hosts have it, joined", lambda: in_order(cluster, "office"), 60, 1)
    cluster.lab.exec(HERE, ["ip", "addr", "add", "10.90.0.1/24", "dev", "gbr0v42"])
    yield "gbr0v42"
    cluster.ctl("net", "delete", "office")
    links = lambda: cluster.lab.exec(HERE, ["ip", "-o", "link"]).stdout  # noqa: E731
    wait_until("what was made for it is gone", lambda: "gbr0v42" not in links() and "gbr0.42" not in links(), 30, 1)


@pytest.mark.parametrize("vif", ["bridge=office", "vlan=42p"])
def test_domain_is_reachable_in_vlan(cluster, office, vif):
    run_guest(cluster, THERE, vif, "10.90.0.2", "10.90.0.1")
    wait_known(cluster, HERE, office, "10.90.0.2")
    assert "10.90.0.2" not in cluster.lab.exec(HERE, ["ip", "neigh", "show", "dev", "gbr0"]).stdout
    end_guest(cluster)


@pytest.mark.parametrize("vif", ["bridge=office", "vlan=42p"])
def test_vlan_is_restored_with_its_parent_bridge(cluster, office, vif):
    run_guest(cluster, THERE, vif, "10.90.0.2", "10.90.0.1")
    cluster.lab.exec(THERE, ["ip", "link", "del", "gbr0"])
    count = f"/sys/class/net/{office}/statistics/rx_packets"
    heard = lambda: int(cluster.lab.exec(HERE, ["cat", count]).stdout)  # noqa: E731
    before = heard()
    wait_until("it goes on speaking", lambda: heard() > before + 20, 60, 1)
    end_guest(cluster)


def test_domain_reaches_the_gateway_of_a_routed_network(cluster):
    cluster.ctl("net", "create", "far", "routed:10.6.0.0/24")
    wait_until("the hosts have it, joined", lambda: in_order(cluster, "far"), 60, 1)
    gateway = cluster.json("net", "show", "far")["gateway"]
    bridge = f"gnet{cluster.json('net', 'show', 'far')['number']}"
    run_guest(cluster, HERE if gateway != HERE else THERE, "bridge=far,ip=10.6.0.5", "10.6.0.5", "10.6.0.1")
    wait_known(cluster, gateway, bridge, "10.6.0.5")
    end_guest(cluster)
    cluster.ctl("net", "delete", "far")


@pytest.fixture
def vhost(cluster):
    """HERE uses vhost-net although it has no KVM."""
    cluster.lab.exec(HERE, ["modprobe", "vhost_net"])
    configure_host(cluster, HERE, 'vhost_net: "on"')
    yield
    cluster.lab.exec(HERE, ["sed", "-i", "/^vhost_net/d", "/etc/gantry/host.yaml"])
    configure_host(cluster, HERE)


def test_domain_migrates_to_host_without_vhost_net_and_back(cluster, vhost):
    run_guest(cluster, HERE, "", "10.80.0.52", "10.80.0.254")
    boots = set()
    for host in (HERE, THERE, HERE):
        if boots:
            cluster.ctl("migrate", "speaks", host, timeout=300)
        tick = cluster.lab.observer.wait_tick("10.80.0.52", since=time.monotonic(), timeout=120)
        assert tick and not tick.verify_errors, f"on {host}: {tick}"
        assert vhost_threads(cluster, host) == (host == HERE)
        boots.add(tick.boot)
    assert len(boots) == 1
    end_guest(cluster)


@pytest.fixture
def red(cluster):
    """VLAN 42 of Open vSwitch with the kernel's datapath; HERE has an address in it, on the interface `seen`."""
    for host in (HERE, THERE):
        cluster.lab.exec(host, ["modprobe", "openvswitch"])
        start_ovs(cluster.lab, host, "system")
    cluster.lab.exec(HERE, ["ovs-vsctl", "add-port", "ovs0", "seen", "tag=42", "--", "set", "interface", "seen",
                            "type=internal"])
    cluster.lab.exec(HERE, ["sh", "-c", "ip addr add 10.91.0.1/24 dev seen && ip link set seen up"])
    cluster.ctl("net", "create", "red", "ovs:ovs0,vlan=42")
    has_it = lambda: [host["host"] for host in cluster.json("net", "show", "red")["hosts"] if host["ok"]]  # noqa: E731
    wait_until("two hosts have it", lambda: sorted(has_it()) == [HERE, THERE], 30, 1)
    yield "seen"
    cluster.ctl("net", "delete", "red")
    for host in (HERE, THERE):
        stop_ovs(cluster.lab, host)


def test_open_vswitch_guest_cannot_spoof_address(cluster, red):
    """Rules of nftables see its frames before Open vSwitch does."""
    count = f"/sys/class/net/{red}/statistics/rx_packets"
    heard = lambda: int(cluster.lab.exec(HERE, ["cat", count]).stdout)  # noqa: E731
    run_guest(cluster, THERE, "bridge=red,ip=10.91.0.2", "10.91.0.2", "10.91.0.1")
    wait_known(cluster, HERE, red, "10.91.0.2")
    before = heard()
    wait_until("it goes on speaking", lambda: heard() > before + 20, 60, 1)
    editor = "EDITOR=sed -i s/ip=10.91.0.2/ip=10.91.0.9/"
    cluster.lab.exec(THERE, ["env", "-u", "VISUAL", editor, "clusterctl", "edit", "speaks"])
    rules = lambda: cluster.lab.exec(THERE, ["nft", "list", "ruleset"]).stdout  # noqa: E731
    wait_until("it has another address now", lambda: "10.91.0.9" in rules(), 30, 1)
    time.sleep(1)  # what was on its way
    before = heard()
    time.sleep(5)
    assert heard() <= before + 2
    end_guest(cluster)
