"""Checks that unneeded hosts are switched off, and on again (balance-power)."""

import pytest

from lab.support.failover import power
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

ASLEEP = "hostE"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("power-saving", hosts=5) as lab:
        for host in lab.hosts:
            lab.clock(host, 0)
            lab.service(host, "restart", "clusterd")
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


def test_idle_host_is_powered_off_until_capacity_is_needed(cluster):
    cluster.ctl("cluster", "set", "balance=pack", "balance-power=on")
    for host in cluster.lab.hosts:
        cluster.lab.clock(host, 3600)  # all have rested by now
    wait_until(f"{ASLEEP} is off", lambda: power(cluster, ASLEEP) == "off", 40)
    wait_until("the cluster knows it", lambda: cluster.host(ASLEEP)["state"] == "dead", 20)
    assert "asleep" in cluster.ctl("host", "list").stdout
    assert ASLEEP not in cluster.ctl("cluster", "verify", check=False).stdout
    kinds = {event["kind"] for event in cluster.events() if event["subject"] == f"host {ASLEEP}"}
    assert "host-asleep" in kinds and not kinds & {"host-lost", "host-fencing", "host-dead"}, kinds

    cluster.add_guest("web1", host=ASLEEP, memory=128)
    assert cluster.domain("web1")["host"] == ASLEEP
    assert cluster.host(ASLEEP).get("mode", "active") == "active"
    assert [power(cluster, host) for host in cluster.lab.hosts] == ["on"] * 5
