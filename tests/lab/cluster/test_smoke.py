"""Tests the four main uses and a backup with its restore, with a Linux guest whose disk is on NFS. Each test also
passes alone."""

import hashlib

import pytest

from lab.support.failover import Watch, make_cluster, power
from lab.support.labs import make_lab
from labkit.cluster import STORE, wait_until

GUEST = "web1"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("smoke") as lab:
        yield make_cluster(lab, {GUEST: "hostB"})


def home(cluster):
    return cluster.domain(GUEST)["host"]


def other_host(cluster):
    return "hostB" if home(cluster) == "hostC" else "hostC"


def test_live_migration_preserves_memory_and_disk(cluster):
    watch, destination = Watch(cluster), other_host(cluster)
    cluster.ctl("migrate", GUEST, destination)
    watch.check(on={GUEST: destination})
    assert "VERIFY ok" in cluster.console(GUEST, "verify", "VERIFY")


def test_failover_fences_the_host_and_restarts_its_domain_once(cluster):
    watch, failed = Watch(cluster), home(cluster)
    cluster.lab.cut(failed)
    watch.check(started={GUEST: 1}, not_on=[failed], seen_from="hostB" if failed == "hostA" else "hostA")
    assert power(cluster, failed) == "off"
    cluster.lab.heal()
    cluster.switch_on(failed)


def test_rolling_maintenance_drains_each_host_and_restarts_no_guest(cluster):
    step = "#!/bin/sh\npgrep -c qemu-system > /run/guests-in-maintenance || true\n"
    for host in cluster.hosts:
        cluster.lab.exec(host, ["install", "-D", "/dev/stdin", "/etc/gantry/maintenance.d/10-count"], input=step)
    watch = Watch(cluster)
    cluster.ctl("cluster", "roll", timeout=180)
    for host in cluster.hosts:
        assert cluster.lab.exec(host, ["cat", "/run/guests-in-maintenance"]).stdout == "0\n", host
    watch.check()


def test_balancing_policy_of_the_cluster_file_migrates_a_domain(cluster):
    """Each host has a domain, and two hosts are enough for them and the HA reserve."""
    cluster.overstate_cpus()
    source, third = (host for host in cluster.hosts if host != home(cluster))
    address = cluster.add_guest("small", host=source, memory=32, mb=4, disk=False, bare=True)
    cluster.add_guest("medium", host=third, memory=64, mb=4, disk=False, bare=True)
    boot = cluster.lab.observer.last_tick(address).boot
    cluster.put_file("hostA", "/run/cluster.yaml", "settings: {balance: pack, balance-warmup: 5s}\n")
    cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA")
    wait_until(f"small has left {source}", lambda: cluster.domain("small")["host"] != source, 60)
    wait_until("the migration has ended", lambda: cluster.json("task", "list")[-1]["state"] == "done", 30)
    assert cluster.lab.observer.wait_tick(address, timeout=60).boot == boot
    cluster.ctl("cluster", "set", "balance=rules")
    for name in ("small", "medium"):
        cluster.ctl("destroy", name)
        del cluster.guests[name]


def test_restored_backup_equals_the_disk(cluster):
    store = cluster.lab.store_path
    store("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
    Watch(cluster).check()
    cluster.ctl("backup", "create", GUEST, timeout=180)
    Watch(cluster).check()  # it has written again, so the next backup differs
    cluster.ctl("pause", GUEST)
    cluster.ctl("backup", "create", GUEST, timeout=180)
    disk = store(f"{GUEST}.raw").read_bytes()
    cluster.ctl("unpause", GUEST)
    cluster.ctl("restore", "--backup", f"{GUEST}@last", "--as", "restored", timeout=180)
    volume = cluster.domain("restored")["spec"]["disks"][0]["volume"]
    assert volume != GUEST and any(disk)
    assert hashlib.sha256(store(f"{volume}.raw").read_bytes()).digest() == hashlib.sha256(disk).digest()
