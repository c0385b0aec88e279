"""Loses one of five hosts just before another one's corosync ends: corosync does not report an orderly end while it
misses a token."""

import time

import pytest

from lab.support.failover import Watch, at_home, make_cluster, whole_again
from lab.support.labs import make_lab

HOMES = {"web2": "hostB", "web5": "hostE"}


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-five", hosts=5) as lab:
        yield make_cluster(lab, HOMES)


@pytest.mark.parametrize("seconds", (0.3, 1.6))
def test_corosync_restart_right_after_host_failure_causes_no_extra_fencing(cluster, seconds):
    whole_again(cluster)
    at_home(cluster, HOMES)
    watch = Watch(cluster)
    cluster.lab.kill("hostE")
    time.sleep(seconds)
    cluster.lab.service("hostB", "restart", "corosync")
    print(f"web5 runs after {watch.wait_elsewhere('web5', seen_from='hostA'):.2f} s")
    assert not cluster.was_fenced("hostB")
    for host in ("hostA", "hostB", "hostC", "hostD"):
        cluster.wait_online(host)
    watch.check(started={"web5": 1}, not_on=["hostE"])
