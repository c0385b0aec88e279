"""Faults that need neither a fence nor the end of a guest (docs/internals/self-fence.md), with the default settings.
Each lasts longer than the countdown of a self-fence and the grace time of a fence together."""

import contextlib
import time

import pytest

from lab.support.failover import boots, power, settings, without_pool_heartbeats
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

FAULT_S = 50
WATCHDOG = "/run/lab/watchdog"


def make_cluster(lab):
    cluster = Cluster(lab)
    cluster.create_all()
    for host in lab.hosts:
        cluster.add_guest(f"on-{host}", host=host, bare=True, memory=64, mb=4, rate=0, extra="gw.tick_ms=200")
    return cluster


@pytest.fixture(scope="module")
def cluster():
    with make_lab("contact") as lab:
        yield make_cluster(lab)


@pytest.fixture(scope="module")
def pair():
    with make_lab("contact-pair", hosts=2) as lab:
        yield add_watchdogs(make_cluster(lab))


@pytest.fixture(scope="module")
def guarded():
    with make_lab("contact-guarded") as lab:
        yield add_watchdogs(make_cluster(lab))


def add_watchdogs(cluster):
    for host in cluster.lab.hosts:
        settings(cluster, host, watchdog=WATCHDOG)
        wait_until("its watchdog is known", lambda host=host: cluster.host(host).get("watchdog"), 60)
        cluster.ctl("fence", "set", host, "--level", "2", "watchdog")
    return cluster


def guest_boots(cluster, but=()):
    observer, now = cluster.lab.observer, time.monotonic()
    names = [name for name in cluster.guests if name not in but]
    ticks = {name: observer.wait_tick(cluster.guests[name], since=now, timeout=30) for name in names}
    return {name: tick and tick.boot for name, tick in ticks.items()}


@contextlib.contextmanager
def no_harm(cluster):
    """Around a fault that lab.heal() and a start of all services end."""
    lab = cluster.lab
    guests, hosts = guest_boots(cluster), boots(cluster)
    yield
    time.sleep(FAULT_S)
    assert guest_boots(cluster) == guests
    lab.heal()
    for host in lab.hosts:
        for service in ("corosync", "gantry-agent", "clusterd"):
            lab.service(host, "start", service)
    cluster.wait_synced(len(lab.hosts), timeout=120)
    for host in lab.hosts:
        cluster.wait_online(host)
    assert guest_boots(cluster) == guests and boots(cluster) == hosts
    assert all(power(cluster, host) == "on" for host in lab.hosts)


def test_heartbeat_files_exist_before_the_pool_can_be_full(cluster):
    def hosts_with_file():
        files = cluster.lab.store_path().glob(".gantry-heartbeats/*")
        return {path.suffix[1:] for path in files if path.stat().st_size}

    wait_until("each host has its file", lambda: hosts_with_file() == set(cluster.lab.hosts), 30)


def test_guests_run_on_while_the_switch_reboots(cluster):
    with no_harm(cluster):
        cluster.lab.cut_switch()


def test_host_that_only_reaches_the_pool_is_not_fenced(cluster):
    with no_harm(cluster):
        cluster.lab.cut_link(0, "hostB")
        wait_until("it is known to live", lambda: cluster.events("corosync-split", host="hostA"), 60)
        refused = cluster.ctl("fence", "confirm", "hostB", "--yes", host="hostA", check=False)
        assert refused.returncode and "only a lost host" in refused.stderr


def test_two_hosts_that_lose_each_other_cost_no_guest(cluster):
    with no_harm(cluster):
        cluster.lab.cut_pair("hostA", "hostC")


def test_two_hosts_that_share_only_their_pool_do_not_fence_each_other(pair):
    with no_harm(pair):
        pair.lab.cut_link(0)


def test_agent_that_restarts_without_a_quorum_still_uses_the_pool(pair):
    with no_harm(pair):
        pair.lab.cut_link(0)
        time.sleep(10)
        pair.lab.service("hostB", "restart", "gantry-agent")


@pytest.mark.parametrize("service", ["clusterd", "corosync"])
def test_stopped_daemon_of_one_of_two_hosts_costs_no_guest(pair, service):
    with no_harm(pair):
        pair.lab.service("hostB", "stop", service)


@pytest.mark.parametrize("hosts", ["hostA", "hostA,hostB"])
def test_stopped_corosync_costs_no_guest_while_agents_are_stopped(pair, hosts):
    with no_harm(pair):
        for host in hosts.split(","):
            pair.lab.service(host, "stop", "gantry-agent")
        pair.lab.service("hostB", "stop", "corosync")


def test_agent_that_crashes_and_stays_away_resets_neither_of_two_hosts(pair):
    with no_harm(pair):
        pair.lab.service("hostB", "kill", "gantry-agent")
        pair.lab.service("hostB", "stop", "gantry-agent")


def test_hosts_with_watchdogs_outlast_stopped_clusterds(guarded):
    with no_harm(guarded):
        guarded.lab.service("hostA", "stop", "clusterd")
        guarded.lab.service("hostB", "stop", "clusterd")


def test_hosts_with_watchdogs_outlast_a_stopped_corosync_and_a_stopped_agent(guarded):
    with no_harm(guarded):
        guarded.lab.service("hostB", "stop", "gantry-agent")
        guarded.lab.service("hostC", "stop", "corosync")


def test_hosts_with_watchdogs_outlast_their_network_by_their_pool(guarded):
    with no_harm(guarded):
        guarded.lab.cut_link(0)


def test_fence_level_of_a_watchdog_that_does_not_work_costs_no_guest(guarded):
    settings(guarded, "hostC", watchdog="/dev/missing")
    wait_until("it reports none", lambda: not guarded.host("hostC").get("watchdog"), 60)
    guarded.wait_online("hostC")
    guarded.lab.power("fail on")
    with without_pool_heartbeats(guarded), no_harm(guarded):
        guarded.lab.cut_link(0, "hostC")
    guarded.lab.power("fail off")
    settings(guarded, "hostC", watchdog=WATCHDOG)
    wait_until("it reports one", lambda: guarded.host("hostC").get("watchdog"), 60)


def test_slow_disk_and_a_failed_host_cost_no_other_guest(guarded):
    lab = guarded.lab
    lab.slow_disk("hostB", 0)
    guarded.wait_synced(timeout=120)
    guarded.wait_online("hostB")
    before = guest_boots(guarded, but=["on-hostA"])
    lab.slow_disk("hostB", 8)
    guarded.ctl("notes", "on-hostC", "hostB is still writing this", host="hostC")
    lab.kill("hostA")
    time.sleep(FAULT_S)
    assert guest_boots(guarded, but=["on-hostA"]) == before
    lab.slow_disk("hostB", 0)
    assert lab.observer.wait_tick(guarded.guests["on-hostA"], since=time.monotonic(), timeout=120)
