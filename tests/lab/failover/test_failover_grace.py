"""Tests, with the default settings, the time that a host has to return or to boot, and that a fenced one boots."""

import time

import pytest

from lab.support.failover import Watch, at_home, boots, make_cluster, power, whole_again
from lab.support.labs import make_lab
from labkit.cluster import wait_until

HOMES = {"web2": "hostB"}
GRACE_S = 15


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-grace") as lab:
        made = make_cluster(lab, HOMES)
        made.ctl("cluster", "set", "fence-power-on=on")
        yield made


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


def test_ten_seconds_without_network_cost_nothing(cluster):
    watch, before, began = Watch(cluster), boots(cluster), time.time() * 1000
    cluster.lab.cut("hostB")
    time.sleep(10)
    cluster.lab.heal()
    cluster.wait_online("hostB")
    time.sleep(GRACE_S - 5)
    assert power(cluster, "hostB") == "on" and boots(cluster) == before
    assert not cluster.events("host-fencing", began, host="hostA")
    watch.check()


def test_host_that_boots_late_after_power_failure_is_not_switched_off(cluster):
    watch = Watch(cluster)
    cluster.lab.kill(*cluster.lab.hosts)
    cluster.lab.cut("hostB")  # in its self-test it is on, and silent
    for host in cluster.lab.hosts:
        cluster.lab.on(host)
    before = boots(cluster)
    wait_until("the others have a quorum", lambda: cluster.is_quorate("hostA"), 60)
    time.sleep(30 + GRACE_S)
    assert power(cluster, "hostB") == "on" and boots(cluster) == before
    cluster.lab.heal()
    watch.check(started={"web2": 1}, on=HOMES)


def test_fenced_host_is_switched_on_again_once(cluster):
    watch, before = Watch(cluster), boots(cluster)["hostB"]
    cluster.lab.cut("hostB")
    assert watch.wait_elsewhere("web2") > GRACE_S
    cluster.lab.heal()
    cluster.wait_online("hostB")
    assert boots(cluster)["hostB"] == before + 1
    cluster.lab.cut("hostB")
    wait_until("it is fenced again", lambda: cluster.events("host-stays-off", host="hostA"), 90)
    time.sleep(12)
    assert power(cluster, "hostB") == "off"
