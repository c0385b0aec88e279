"""Volumes that exist on two hosts: no guest loses a write that it was told is complete, whichever host dies."""

import time

import pytest

from lab.support.labs import make_lab
from lab.support.replicated_disks import (
    DIRECTORY,
    acknowledged,
    add_guest,
    assert_both_have_all,
    assert_nothing_lost,
    replica,
    image,
    roles,
    volume,
    wait_replica,
    wait_writes,
)
from lab.support.failover import Watch, query_domain, qemus, whole_again
from labkit.cluster import POOL, Cluster, wait_until


class ReplicasWatch(Watch):
    def image(self, guest):
        return image(self.cluster, query_domain(self.cluster, guest)["host"])


@pytest.fixture(scope="module")
def cluster():
    with make_lab("replicas") as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", DIRECTORY])
        cluster.ctl("pool", "create", POOL, f"dir:{DIRECTORY}", "--replicas", "2")
        add_guest(cluster)
        yield cluster


@pytest.fixture(autouse=True)
def whole(cluster):
    whole_again(cluster)
    wait_replica(cluster, "current")
    wait_writes(cluster)


def both_have_all(cluster, since):
    assert_both_have_all(cluster, lambda host: image(cluster, host), since)


def replicas(cluster, host):
    return cluster.lab.exec(host, ["pgrep", "-x", "gantry-replica"], check=False).stdout.split()


def test_guest_survives_killed_replication_daemon(cluster):
    home, second, _ = roles(cluster)
    watch = ReplicasWatch(cluster)
    for host in (home, second):
        cluster.lab.exec(host, ["pkill", "-KILL", "-x", "gantry-replica"])
        wait_writes(cluster)
    socket = cluster.lab.exec(home, ["stat", "-c", "%a %u", f"/run/gantry/replicas/{POOL}/shop.disk"]).stdout.split()
    (pid,) = qemus(cluster, "shop")[home]
    user = cluster.lab.exec(home, ["stat", "-c", "%u", f"/proc/{pid}"]).stdout.strip()
    assert socket == ["600", user], "not only the domain's QEMU can open its disk"
    watch.check(on={"shop": home})


def test_starting_domain_waits_for_the_socket_of_a_restarting_replication_daemon(cluster):
    home, _, _ = roles(cluster)
    wrapper = "/run/lab/bin/qemu-system-x86_64"
    socket = f"/run/gantry/replicas/{POOL}/shop.disk"
    away = f"mv {socket} {socket}.away; (sleep 2; mv {socket}.away {socket}) &"
    script = f'case "$*" in *guest=shop*) {away} ;; esac; exec /usr/bin/qemu-system-x86_64 "$@"'
    cluster.ctl("destroy", "shop")
    cluster.put_file(home, f"{wrapper}.new", f"#!/bin/sh\n{script}\n")
    cluster.lab.exec(home, ["install", f"{wrapper}.new", wrapper])
    generation = cluster.domain("shop")["generation"]
    try:
        cluster.ctl("start", "shop", "--host", home)
    finally:
        cluster.lab.exec(home, ["rm", wrapper, f"{wrapper}.new"])
    assert cluster.domain("shop")["generation"] == generation + 1
    wait_writes(cluster)


def test_primary_host_failure_loses_no_writes(cluster):
    home, second, _ = roles(cluster)
    watch = ReplicasWatch(cluster)
    cluster.lab.kill(home)
    print(f"it runs again after {watch.wait_elsewhere('shop'):.2f} s")
    assert query_domain(cluster, "shop")["host"] == second
    watch.check(started={"shop": 1}, on={"shop": second})
    assert_nothing_lost(acknowledged(cluster, watch.began - 1), image(cluster, second))


def test_guest_survives_secondary_failure_and_never_starts_on_stale_replica(cluster):
    began, (home, second, third) = time.monotonic(), roles(cluster)
    cluster.lab.kill(second)
    wait_replica(cluster, "old")
    wait_writes(cluster)
    # Whoever dies next: the old replica is never started.
    cluster.lab.kill(home)
    cluster.lab.on(second)
    wait_until("the domain waits", lambda: (query_domain(cluster, "shop", third) or {}).get("state") == "waiting", 60)
    wait_until("the old replica is the reason", lambda: "old" in query_domain(cluster, "shop", third)["reason"], 30)
    cluster.lab.on(home)
    # On either host: the other replica may be current again before this host has probed its QEMU.
    cluster.wait_state("shop", "running", 90)
    both_have_all(cluster, began)


def test_returning_host_resyncs_its_replica(cluster):
    began, second = time.monotonic(), roles(cluster)[1]
    cluster.lab.kill(second)
    wait_replica(cluster, "old")
    cluster.switch_on(second)
    both_have_all(cluster, began)


def test_domain_migrates_to_its_replica_host_and_back(cluster):
    home, second, _ = roles(cluster)
    watch = ReplicasWatch(cluster)
    for there in (second, home):
        cluster.ctl("migrate", "shop", there)
        wait_replica(cluster, "current")
        assert volume(cluster)["host"] == there
    watch.check(on={"shop": home})


def test_replicated_domain_migrates_to_host_without_replica(cluster):
    home, second, third = roles(cluster)
    watch = ReplicasWatch(cluster)
    assert f"is replicated to {third} first" in cluster.ctl("migrate", "shop", third, "--dry-run").stdout
    # Its gantry-replica has to end, although no agent hears of the change.
    cluster.lab.service(second, "stop", "gantry-agent")
    cluster.ctl("migrate", "shop", third, host=home)
    cluster.lab.service(second, "start", "gantry-agent")
    assert roles(cluster) == (third, home, second)
    watch.check(on={"shop": third})
    both_have_all(cluster, watch.began)
    wait_until("the former replica is deleted", lambda: not image(cluster, second).exists(), 60)
    wait_until("its gantry-replica has ended", lambda: not replicas(cluster, second), 60)


def test_drain_prefers_replica_host_and_falls_back_to_others(cluster):
    home, second, third = roles(cluster)
    watch = ReplicasWatch(cluster)
    assert second in cluster.ctl("plan", "drain", home).stdout
    cluster.ctl("host", "cordon", second)
    cluster.ctl("host", "drain", home)
    watch.check(on={"shop": third})
    cluster.ctl("host", "uncordon", second)
    cluster.ctl("host", "return", home)
    cluster.wait_state("shop", "running", 90, home)
    watch.check(on={"shop": home})
    both_have_all(cluster, watch.began)


def test_frozen_secondary_delays_guest_but_loses_no_writes(cluster):
    home, second, _ = roles(cluster)
    watch = ReplicasWatch(cluster)
    cluster.lab.freeze(second)
    wait_replica(cluster, "old")
    wait_writes(cluster)
    watch.check(on={"shop": home})


def test_disk_replica_on_dead_host_is_rebuilt_on_third_host_after_timeout(cluster):
    home, second, third = roles(cluster)
    watch = ReplicasWatch(cluster)
    cluster.ctl("cluster", "set", "replica-timeout=30")
    cluster.lab.kill(second)
    moved = {"host": third, "state": "current"}
    wait_until("the third host has a replica", lambda: moved.items() <= replica(cluster).items(), 120)
    wait_writes(cluster)
    watch.check(on={"shop": home})
    cluster.switch_on(second)
    wait_until("the old replica is deleted", lambda: not image(cluster, second).exists(), 60)
