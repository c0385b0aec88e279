"""Runs Debian's fence_ipmilan and fence_redfish against management controllers that are slow or silent."""

import subprocess
import sys
import time

import pytest

from lab.support.failover import Watch, at_home, make_cluster, power, whole_again
from lab.support.labs import make_lab
from labkit import bmc, bmc_mock
from labkit.cluster import wait_until
from labkit.layout import HUB_ADDRESS, POWER_PORT

HOMES = {"web2": "hostB"}
GRACE_S = 15
REQUEST_S = 3  # a status takes three requests, and `off` six
LOGIN = [f"username={bmc.USER}", f"password={bmc.PASSWORD}"]
IPMI = ["fence_ipmilan", f"ip={bmc.bmc_address('hostB')}", *LOGIN, "lanplus=1", "cipher=3"]
SILENT = [f"ip={HUB_ADDRESS}", f"ipport={bmc_mock.SILENT_PORT}", *LOGIN]
SILENT_IPMI = ["fence_ipmilan", *SILENT, "lanplus=1"]
SILENT_REDFISH = ["fence_redfish", *SILENT, "ssl_insecure=1"]
SLOW_REDFISH = ["fence_redfish", f"ip={HUB_ADDRESS}", f"ipport={bmc_mock.REDFISH_PORT}", *LOGIN, "ssl_insecure=1"]


@pytest.fixture(scope="module")
def cluster():
    with make_lab("real-fence-agents") as lab:
        certificate = lab.state / "bmc.pem"
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bmc"
        subprocess.run([*request.split(), "-keyout", certificate, "-out", certificate], check=True, capture_output=True)
        arguments = [HUB_ADDRESS, str(POWER_PORT), "hostB", str(REQUEST_S), certificate]
        mock = lab.spawn_in_hub([sys.executable, "-I", bmc_mock.__file__, *arguments], stdout=subprocess.PIPE)
        assert mock.stdout.readline() == b"ready\n"
        bmc.start_bmc(lab, "hostB")
        yield make_cluster(lab, HOMES)


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


def confirmation(cluster):
    return cluster.events("host-dead", host="hostA")[-1]["text"]


def test_silent_controllers_do_not_delay_the_failover_of_a_host_that_is_off(cluster):
    """fence_ipmilan gives up after 22 s, and fence_redfish never."""
    cluster.ctl("fence", "set", "hostB", *SILENT_IPMI, "+", *SILENT_REDFISH, "+", *IPMI)
    watch = Watch(cluster)
    cluster.lab.kill("hostB")
    assert watch.wait_elsewhere("web2") < 20
    assert "fence_ipmilan (level 3) found it already off" in confirmation(cluster)


def test_silent_controller_does_not_delay_the_next_level(cluster):
    cluster.ctl("fence", "set", "hostB", *SILENT_REDFISH, "+", *IPMI)
    watch = Watch(cluster)
    cluster.lab.cut("hostB")
    assert GRACE_S < watch.wait_elsewhere("web2") < GRACE_S + 30
    assert "fence_ipmilan (level 2) fenced it" in confirmation(cluster)
    watch.check(started={"web2": 1}, not_on=["hostB"])


def test_slow_controller_spares_a_host_that_returns_and_fences_one_that_does_not(cluster):
    cluster.ctl("fence", "set", "hostB", *SLOW_REDFISH)
    watch = Watch(cluster)
    cluster.lab.cut("hostB")
    time.sleep(10)
    cluster.lab.heal()
    cluster.wait_online("hostB")
    watch.check()
    cluster.lab.cut("hostB")
    watch.wait_elsewhere("web2", timeout=120)
    assert power(cluster, "hostB") == "off" and "fence_redfish fenced it" in confirmation(cluster)
    cluster.lab.heal()
    cluster.ctl("host", "power-on", "hostB", host="hostA")
    cluster.wait_online("hostB")


def test_silent_controller_is_reported_after_its_timeout(cluster):
    cluster.ctl("fence", "set", "hostB", *SILENT_REDFISH, "--timeout", "3")

    def message():
        return " ".join(condition["message"] for condition in cluster.host("hostB")["conditions"])

    wait_until("the cluster has tested it", lambda: "did not end within 3 s" in message(), 30)
