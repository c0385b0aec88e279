"""Tests fence devices that fail, are slow or report a wrong state, and a frozen host that continues after its domain
was restarted elsewhere."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.support.failover import (
    Watch,
    at_home,
    confirm_dead,
    query_domain,
    make_cluster,
    power,
    qemus,
    whole_again,
    without_pool_heartbeats,
)
from lab.support.labs import make_lab
from labkit.cluster import STORE, wait_until
from labkit.layout import host_address

HOMES = {"web1": "hostA", "web2": "hostB"}
LOST = "hostB"
BROKEN = ["fence_lab", f"ip={STORE}", "ipport=6231", f"plug={LOST}"]  # nobody listens there
GOOD = ["fence_lab", f"ip={STORE}", "ipport=6230", f"plug={LOST}"]


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-fencing") as lab:
        yield make_cluster(lab, HOMES)


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


def not_started(cluster, watch, deadline):
    """Until then the lost domain stays where it was; an answer that comes later says nothing."""
    while True:
        domain = query_domain(cluster, "web2", "hostA")
        if time.monotonic() >= deadline:
            return
        assert domain["starts"] == watch.before["web2"]["starts"] and domain["host"] == LOST, "started unfenced"
        time.sleep(0.5)


def test_fencing_falls_back_to_slow_second_level(cluster):
    cluster.ctl("fence", "set", LOST, *BROKEN, "+", *GOOD)
    cluster.lab.power("delay 2")  # each of off and status
    try:
        watch = Watch(cluster)
        deadline = time.monotonic() + 3
        cluster.lab.cut(LOST)
        not_started(cluster, watch, deadline)
        print(f"web2 runs after {watch.wait_elsewhere('web2'):.2f} s")
        assert power(cluster, LOST) == "off"
        watch.check(started={"web2": 1}, not_on=[LOST])
        confirmation = cluster.events("host-dead", host="hostA")[-1]["text"]
        assert "level 2" in confirmation, confirmation
    finally:
        cluster.ctl("fence", "set", LOST, *GOOD, host="hostA")


def test_switch_on_outlasts_pending_power_command(cluster):
    """A device carries out what it has accepted, also if the host is online again by then."""

    def boots():
        return next(host["boots"] for host in cluster.status() if host["name"] == LOST)

    before = boots()
    cluster.lab.power("delay 4")
    with ThreadPoolExecutor() as pool:
        reply = pool.submit(cluster.lab.power, f"off {LOST}")
        wait_until("the command is accepted", lambda: cluster.lab.status()["power"]["pending"], 3)
        cluster.lab.power("delay 0")
        cluster.switch_on()
        assert boots() > before
    assert reply.result() == "ok off"


@pytest.fixture
def watched(cluster):
    """The host has a hardware watchdog."""
    settings = cluster.lab.host_path(LOST, "/etc/gantry/host.yaml")
    text = settings.read_text()
    settings.write_text(
        "\n".join(
            [line for line in text.splitlines() if not line.startswith("watchdog:")]
            + ["watchdog: /run/lab/watchdog", ""]
        )
    )
    cluster.lab.service(LOST, "restart", "gantry-agent")
    wait_until(
        "it is fed",
        lambda: next(host for host in cluster.lab.status()["hosts"] if host["name"] == LOST)["watchdog"] == "armed",
        60,
    )
    yield
    settings.write_text(text)


def test_frozen_host_is_reset_by_watchdog_before_failover(cluster, watched):
    """Its fence device fails; what it would write when it wakes up it cannot: its watchdog has reset it. Only then
    somebody vouches for it."""
    watch = Watch(cluster)
    cluster.lab.power("fail on")
    cluster.lab.freeze(LOST)
    wait_until("it is lost", lambda: cluster.host(LOST, "hostA")["state"] != "online", 40)
    not_started(cluster, watch, time.monotonic() + 3)
    wait_until("its watchdog has reset it", lambda: power(cluster, LOST) == "off", 40)
    print(f"reset {time.monotonic() - watch.began:.1f} s after the freeze")
    confirm_dead(cluster, LOST, "hostA")
    watch.check(started={"web2": 1}, not_on=[LOST])


@pytest.fixture
def unheard(cluster):
    with without_pool_heartbeats(cluster):
        yield


def test_false_fence_success_causes_no_second_disk_writer(cluster, unheard):
    """'Off', it says of a host that only the others do not hear: it still reaches the store."""
    watch = Watch(cluster)
    cluster.lab.power("lie on")
    others = [host for host in cluster.lab.hosts if host != LOST]
    for host in others:
        cluster.lab.exec(LOST, ["ip", "route", "add", "blackhole", host_address(host)])
    try:
        print(f"web2 runs after {watch.wait_elsewhere('web2'):.2f} s")
        began = time.monotonic()
        wait_until("the old copy is gone", lambda: LOST not in qemus(cluster, "web2"), 30, interval=0.02)
        print(f"the old copy was gone {time.monotonic() - began:.2f} s later")
        watch.check(started={"web2": 1}, not_on=[LOST], overlap=True, seen_from="hostA")
    finally:
        for host in others:
            cluster.lab.exec(LOST, ["ip", "route", "del", "blackhole", host_address(host)])
