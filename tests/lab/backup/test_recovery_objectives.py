"""Restore tests: a real backup is restored in a closed network, and nothing of it stays. A violated objective
raises an alarm."""

import json

import pytest

from lab.support.failover import leader
from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import finding_kinds

KEY = "/etc/gantry/nas.key"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("objectives", hosts=3) as lab:
        (lab.store_path("backup")).mkdir()
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.add_guest("shop", host="hostA", memory=160, mb=16, rate=1, volume_format="qcow2", extra="gw.disk_ms=10")
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", KEY, host="hostA")
        cluster.ctl("backup-plan", "set", "nightly", "--for", "@all", "--at", "02:00")
        cluster.ctl("backup", "create", "shop", timeout=300)
        yield cluster


def restore_test(cluster, seen_from=None):
    return cluster.domain("shop", seen_from).get("restore_test") or {}


def restored_domain(cluster):
    """The domain that tries a backup, once it runs."""
    tried = [d for d in cluster.json("list") if d.get("restore_test_of")]
    return tried[0] if tried and tried[0]["state"] == "running" else None


def objective(cluster):
    """From the next full minute on, by the hosts' clocks, the backup is tested."""
    at = cluster.lab.exec("hostA", ["date", "-d", "+1 min", "+%H:%M"]).stdout.strip()
    cluster.ctl("objective", "set", "shop", "--rpo", "24h", "--rto", "15m", "--at", at)


def wait_for_nothing_left(cluster):
    def nothing():
        return [d["name"] for d in cluster.json("list")] == ["shop"] and [
            v["name"] for v in cluster.json("vol", "list")
        ] == ["shop"]

    wait_until("only the domain and its volume are there", nothing, 120)
    for host in cluster.lab.hosts:
        arguments = cluster.lab.exec(host, ["ps", "-eo", "args"]).stdout
        assert "restore-test-" not in arguments, arguments


def test_restore_test_runs_isolated_and_cleans_up(cluster):
    objective(cluster)
    tried = wait_until("the restored domain runs", lambda: restored_domain(cluster), 300)
    assert tried["name"] == "restore-test-shop" and not tried["ha"], tried
    arguments = next(
        line
        for line in cluster.lab.exec(tried["host"], ["ps", "-eo", "args", "-ww"]).stdout.splitlines()
        if "qemu" in line and "restore-test-shop" in line
    )
    assert '"type":"hubport"' in arguments and '"type":"tap"' not in arguments, arguments
    done = wait_until("it was ready", lambda: restore_test(cluster).get("good_ms") and restore_test(cluster), 300)
    assert not done.get("reason") and int(done["took_ms"]) > 0, done
    wait_for_nothing_left(cluster)
    shown = cluster.ctl("objective", "list").stdout
    assert "met; last tested at " in shown and " in " in shown, shown
    assert "objective" not in cluster.ctl("cluster", "verify", check=False).stdout


def test_new_leader_finishes_restore_test(cluster):
    before = restore_test(cluster)["good_ms"]
    objective(cluster)
    wait_until("the restored domain runs", lambda: restored_domain(cluster), 300)
    first = leader(cluster)
    other = next(host for host in cluster.lab.hosts if host != first)
    cluster.lab.service(first, "stop", "clusterd")
    try:
        wait_until("the restore test has succeeded", lambda: restore_test(cluster, other)["good_ms"] != before, 300)
    finally:
        cluster.lab.service(first, "start", "clusterd")
    cluster.wait_online(first)
    wait_for_nothing_left(cluster)


def test_failed_restore_test_raises_alert(cluster):
    # Overwritten, not deleted: the NFS server keeps files open.
    for chunk in (cluster.lab.store_path("backup") / "chunks").glob("*/*"):
        chunk.write_bytes(bytes(chunk.stat().st_size))
    objective(cluster)
    failed = wait_until("the restore test has failed", lambda: restore_test(cluster).get("reason"), 400)
    wait_for_nothing_left(cluster)
    shown = json.loads(cluster.ctl("objective", "list", "-o", "json").stdout)[0]
    assert not shown["met"] and failed in shown["state"], shown
    found = cluster.ctl("cluster", "verify", "-o", "json", check=False)
    assert "objective-test-failed" in finding_kinds(found), found
    wait_until("there is an event", lambda: cluster.events("objective-violated"), 90)
    assert 'gantry_objective_met{domain="shop"} 0' in cluster.ctl("metrics").stdout
    cluster.ctl("objective", "delete", "shop")
    assert "objective-test-failed" not in finding_kinds(cluster.ctl("cluster", "verify", "-o", "json", check=False))
