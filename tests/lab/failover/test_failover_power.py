"""Cuts the power of one host, the leader, two of three, all, and the same one repeatedly."""

import time

import pytest

from lab.support.failover import Watch, at_home, leader, query_domain, make_cluster, move, power, whole_again
from lab.support.labs import make_lab
from labkit.cluster import wait_until
from labkit.codes import Status
from labkit.layout import host_address

COROSYNC = "/etc/corosync/corosync.conf"
SETTINGS = "/etc/gantry/host.yaml"  # written last
HOMES = {"web1": "hostA", "web2": "hostB", "web3": "hostC"}


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-power") as lab:
        yield make_cluster(lab, HOMES)


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


def state(cluster, host):
    """What the host says of the cluster and its own part in it."""
    return cluster.ctl("cluster", "status", host=host, check=False).stdout


def test_member_power_loss_fails_over_its_domain(cluster):
    victim = next(host for host in cluster.lab.hosts if host != leader(cluster))
    guest = next(name for name, home in HOMES.items() if home == victim)
    watch = Watch(cluster)
    cluster.lab.kill(victim)
    print(f"{victim} lost: {guest} runs after {watch.wait_elsewhere(guest):.2f} s")
    watch.check(started={guest: 1}, not_on=[victim])
    assert "host-dead" in [event["kind"] for event in cluster.events()]


def test_domain_fails_over_each_of_three_times_the_same_host_loses_power(cluster):
    victim = leader(cluster)
    guest = next(name for name, home in HOMES.items() if home == victim)
    for _ in range(3):
        watch = Watch(cluster)
        cluster.lab.kill(victim)
        print(f"{victim} lost: {guest} runs after {watch.wait_elsewhere(guest):.2f} s")
        watch.check(started={guest: 1}, not_on=[victim])
        cluster.switch_on(victim)
        move(cluster, guest, victim)


def test_two_of_three_lose_power_and_nothing_starts_without_quorum(cluster):
    """With one of them back there is one: what this one and the third have runs; with the other one back all do."""
    watch = Watch(cluster)
    cluster.lab.kill("hostA", "hostB")
    deadline = time.monotonic() + 6
    while time.monotonic() < deadline:
        for guest in HOMES:
            assert (
                query_domain(cluster, guest, "hostC")["starts"] == watch.before[guest]["starts"]
            ), f"{guest} was started without a quorum"
        time.sleep(1)
    cluster.lab.power("fail on")  # else the leader would have its confirmation once hostA has had time to boot
    cluster.lab.on("hostB")
    watch.check_guest("web2", (1,), seen_from="hostC")
    watch.check_guest("web3", (0,), seen_from="hostC")
    assert (
        query_domain(cluster, "web1", "hostC")["starts"] == watch.before["web1"]["starts"]
    ), "nobody has confirmed hostA dead"
    cluster.lab.power("fail off")
    cluster.lab.on("hostA")
    watch.check(started={"web1": 1, "web2": 1}, seen_from="hostC")


def test_cluster_recovers_from_total_power_loss_in_different_boot_order(cluster):
    watch = Watch(cluster)
    cluster.lab.kill(*cluster.lab.hosts)
    for host in ("hostC", "hostA", "hostB"):
        cluster.lab.on(host)
        time.sleep(2)
    for host in cluster.lab.hosts:
        assert power(cluster, host) == "on", f"{host} was fenced while it booted"
    cluster.wait_quorate()
    watch.check(started=dict.fromkeys(HOMES, 1))


def test_cold_start_does_not_wait_for_host_that_is_off(cluster):
    watch = Watch(cluster)
    cluster.lab.kill(*cluster.lab.hosts)
    for host in ("hostA", "hostC"):
        cluster.lab.on(host)
    cluster.wait_quorate()
    watch.check(started=dict.fromkeys(HOMES, 1), not_on=["hostB"])
    assert "found it already off" in cluster.events("host-dead", host="hostA")[-1]["text"]


def test_last_host_is_recovered_manually_after_permanent_quorum_loss(cluster):
    """The last one here: a person lets hostA go on alone. hostB returns with its old log, takes no part, and joins
    anew."""
    watch = Watch(cluster)
    cluster.lab.kill("hostB", "hostC")
    wait_until("hostA misses them", lambda: "hostB, hostC are missing" in state(cluster, "hostA"), 30)
    result = cluster.ctl("cluster", "recover", host="hostA", check=False)
    assert (
        result.returncode == Status.NEEDS_FORCE
        and "clusterctl cluster recover hostB hostC --yes" in result.stderr
        and "may be lost" in result.stdout
    )
    cluster.ctl("cluster", "recover", "hostB", "hostC", "--yes", host="hostA")
    for guest in ("web2", "web3"):
        watch.check_guest(guest, (1,), on="hostA", seen_from="hostA")
    cluster.wait_state("web1", "running", 30, "hostA")

    cluster.lab.on("hostB")
    wait_until("hostB learns it", lambda: "recovered without host hostB" in state(cluster, "hostB"), 60)
    assert "cluster join" in state(cluster, "hostB")
    token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
    for service in ("clusterd", "gantry-agent", "corosync"):
        cluster.lab.service("hostB", "stop", service)
    joins = cluster.start_ctl(
        "cluster",
        "join",
        host_address("hostA"),
        "--token",
        token,
        "--address",
        host_address("hostB"),
        "--host-name",
        "hostB",
        "--uplink",
        "eth1",
        "--accel",
        cluster.accel,
        "--force",
        "--replace",
        host="hostB",
    )

    def has_new_files():
        corosync = cluster.lab.exec("hostB", ["cat", COROSYNC], check=False).stdout
        return "hostA" in corosync and "hostC" not in corosync and cluster.lab.host_path("hostB", SETTINGS).exists()

    wait_until("hostB has its new files", has_new_files, 30)
    for service in ("corosync", "gantry-agent", "clusterd"):
        cluster.lab.service("hostB", "start", service)
    assert joins.wait(90) == 0
    cluster.wait_synced(2)
    assert {guest: query_domain(cluster, guest, "hostB")["host"] for guest in HOMES} == dict.fromkeys(HOMES, "hostA")
