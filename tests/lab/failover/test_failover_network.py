"""Cuts cables: a single host, one direction only, a loose plug."""

import time

import pytest

from lab.support.failover import Watch, at_home, boots, make_cluster, power, qemus, whole_again
from lab.support.labs import make_lab
from labkit.cluster import wait_until

HOMES = {"web1": "hostA", "web2": "hostB", "web3": "hostC"}
SELF_FENCE_S = 20  # agent/core/selffence.h


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-network") as lab:
        yield make_cluster(lab, HOMES)


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


@pytest.mark.parametrize("host, direction", [("hostA", "both"), ("hostB", "out"), ("hostC", "in")])
def test_isolated_host_is_fenced_and_its_domain_restarts_once(cluster, host, direction):
    """Also if it hears and is not heard, or is heard and does not hear: a ring needs both."""
    watch = Watch(cluster)
    before = boots(cluster)
    guest = next(name for name, home in HOMES.items() if home == host)
    cluster.lab.cut(host, direction)
    print(f"{host} cut {direction}: {guest} runs after {watch.wait_elsewhere(guest):.2f} s")
    assert power(cluster, host) == "off"
    watch.check(started={guest: 1}, not_on=[host])
    assert boots(cluster) == before, "of the rest nobody was fenced"


@pytest.fixture
def isolation_stop(cluster):
    cluster.ctl("ha", "set", "web1", "--isolation", "stop")
    yield
    cluster.ctl("ha", "set", "web1", "--isolation", "leave")


def test_isolated_host_stops_a_domain_with_isolation_stop(cluster, isolation_stop):
    """Nothing is started without a fence confirmation; the cable back, the domain runs again."""
    watch = Watch(cluster)
    cluster.lab.power("fail on")
    began = time.monotonic()
    cluster.lab.cut("hostA")
    wait_until(
        "it says how long they run yet",
        lambda: "are stopped in" in cluster.ctl("cluster", "status", host="hostA").stdout,
        15,
    )
    wait_until("hostA has ended its domain", lambda: not qemus(cluster, "web1"), SELF_FENCE_S + 10, interval=0.5)
    print(f"hostA has ended its domain after {time.monotonic() - began:.1f} s")
    assert time.monotonic() - began > SELF_FENCE_S - 6, "its clusterd was still heard"
    assert cluster.domain("web1", "hostB")["starts"] == watch.before["web1"]["starts"], "started unfenced"
    wait_until("it does not call it running", lambda: cluster.domain("web1", "hostA")["state"] == "stopped", 20)
    assert "were stopped" in cluster.ctl("cluster", "status", host="hostA").stdout
    cluster.lab.heal()
    wait_until(
        "hostA is a member again, and nobody wants to fence it any more",
        lambda: cluster.is_quorate("hostA") and cluster.host("hostA", "hostB")["state"] == "online",
        60,
    )
    cluster.lab.power("fail off")
    watch.check(started={"web1": 1})
    assert power(cluster, "hostA") == "on"


def test_flapping_link_starts_no_domain_twice(cluster):
    watch = Watch(cluster)
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        cluster.lab.cut("hostB")
        time.sleep(0.7)
        cluster.lab.heal("hostB")
        time.sleep(0.7)
    time.sleep(3)  # what corosync has yet to find out
    fenced = cluster.was_fenced("hostB")
    cluster.wait_quorate()
    watch.check(started={"web2": 1} if fenced else {}, not_on=["hostB"] if fenced else [])
    assert [power(cluster, host) for host in ("hostA", "hostC")] == ["on", "on"]
