"""Tests how fence devices are set and watched, switching hosts on, and corosync's timeouts beside dlm."""

import json
import time

import pytest

from lab.support.failover import consensus_timeouts, make_cluster, power, whole_again
from lab.support.labs import make_lab
from labkit.cluster import STORE, wait_until
from labkit.codes import Status, assert_refused

DLM_PID = "/run/dlm_controld/dlm_controld.pid"


def device(plug, port=6230):
    return ["fence_lab", f"ip={STORE}", f"ipport={port}", f"plug={plug}"]


BROKEN = device("hostB", 6231)  # nobody listens there


@pytest.fixture(scope="module")
def cluster():
    with make_lab("fence-devices") as lab:
        yield make_cluster(lab, {"web2": "hostB"})


@pytest.fixture(autouse=True)
def working_devices(cluster):
    whole_again(cluster)
    for host in cluster.hosts:
        cluster.ctl("fence", "set", host, *device(host))


def findings(cluster):
    found = json.loads(cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout)["findings"]
    return {finding["kind"] for finding in found if finding["kind"].startswith("fence-")}


def test_device_is_tested_when_it_is_set(cluster):
    cluster.ctl("fence", "set", "hostB", *BROKEN, "+", *device("hostB"))
    wait_until("one level fails", lambda: findings(cluster) == {"fence-device-failing"}, 30)
    cluster.ctl("whatif", "fail", "hostB")
    cluster.ctl("fence", "set", "hostB", *device("hostB"), ",", *BROKEN)
    wait_until("the only level fails", lambda: findings(cluster) == {"fence-unavailable"}, 30)
    predicted = cluster.ctl("whatif", "fail", "hostB", check=False)
    assert predicted.returncode == Status.CONSTRAINT and "NOT FENCED" in predicted.stdout
    assert "If hostB fails, it cannot be fenced" in cluster.ctl("status", check=False).stdout


def test_result_of_fence_test_is_kept(cluster):
    time.sleep(3)  # until the cluster has tested the new devices
    cluster.lab.power("fail on")
    assert cluster.ctl("fence", "test", "hostB", host="hostC", check=False).returncode
    wait_until("it is a condition", lambda: findings(cluster) == {"fence-unavailable"}, 10)
    cluster.lab.power("fail off")
    cluster.ctl("fence", "test", "hostB", host="hostC")
    wait_until("it is resolved", lambda: not findings(cluster), 10)


def test_levels_with_two_outlets_and_timeouts_survive_export_and_apply(cluster):
    def levels():
        return [(d["level"], d["timeout_s"]) for d in cluster.json("fence", "list") if d["host"] == "hostC"]

    outlets = [["fence_apc_snmp", f"ip={STORE}", "ipport=6231", f"plug={plug}"] for plug in (4, 5)]
    cluster.ctl("fence", "set", "hostC", "--level", "2", *outlets[0])
    assert "fence-single-outlet" in findings(cluster)
    cluster.ctl("fence", "set", "hostC", "--level", "2", "--timeout", "2m", *outlets[0], ",", *outlets[1])
    assert levels() == [(1, 0), (2, 120), (2, 120)] and "fence-single-outlet" not in findings(cluster)
    text = cluster.ctl("cluster", "export").stdout
    cluster.put_file("hostA", "/run/cluster.yaml", text.replace("timeout: 2m", "timeout: 45s", 1))
    cluster.ctl("cluster", "apply", "/run/cluster.yaml", "--yes", host="hostA")
    assert levels() == [(1, 0), (2, 45), (2, 120)]
    for extra, named in (([","], "missing"), (["--timeout", "2h"], "--timeout")):
        assert_refused(cluster.ctl("fence", "set", "hostC", *outlets[0], *extra, check=False), Status.USAGE, named)


def test_real_fence_test_fails_if_the_host_stays_up(cluster):
    cluster.lab.power("lie on")
    done = cluster.ctl("fence", "test", "hostC", "--really", "--yes", host="hostA", check=False, timeout=120)
    assert done.returncode and "it is still online" in done.stdout
    wait_until("it is a condition", lambda: "fence-ineffective" in findings(cluster), 10)


def test_ten_seconds_without_network_change_no_membership_beside_dlm(cluster):
    """dlm would have a host fenced that has left the ring. Its PID file stands for it."""
    before = consensus_timeouts(cluster)
    cluster.lab.exec("hostC", ["install", "-D", "/dev/null", DLM_PID])
    cluster.lab.service("hostC", "restart", "gantry-agent")
    wait_until("corosync waits longer", lambda: consensus_timeouts(cluster) == {14000 - cluster.lab.token}, 60)
    began = time.time() * 1000
    cluster.lab.cut("hostC")
    time.sleep(10)
    cluster.lab.heal()
    time.sleep(8)
    cluster.wait_quorate()
    assert not cluster.events("host-lost", began) and not cluster.events("corosync-split", began)
    cluster.lab.exec("hostC", ["rm", DLM_PID])
    cluster.lab.service("hostC", "restart", "gantry-agent")
    wait_until("corosync waits as before", lambda: consensus_timeouts(cluster) == before, 60)


def test_hosts_are_switched_on_without_a_quorum(cluster):
    cluster.lab.kill("hostA", "hostC")
    wait_until("the quorum is lost", lambda: not cluster.is_quorate("hostB"), 30)
    cluster.ctl("host", "power-on", "hostA", "hostC", host="hostB")
    assert [power(cluster, host) for host in cluster.hosts] == ["on"] * 3
    cluster.wait_quorate()
