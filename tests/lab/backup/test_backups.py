"""Backs up a running guest that checks its memory and disk, and restores it beside the old one."""

import json
import time

import pytest
from lab.support import uefi_guest

from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until

KEY = "/etc/gantry/nas.key"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("backups", hosts=2) as lab:
        (lab.store_path("backup")).mkdir()
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.add_guest("shop", host="hostA", memory=160, mb=16, rate=1, volume_format="qcow2", extra="gw.disk_ms=10")
        yield cluster


def records(cluster, name="shop"):
    return cluster.domain(name)["backups"]


def test_repo_add_probes_repository_first(cluster):
    url = f"nfs://{STORE}/pool/backup"
    wrong = cluster.ctl("repo", "create", "nas", url + "x", "--key-file", KEY, host="hostA", check=False)
    assert wrong.returncode != 0 and "repository nas cannot be used" in wrong.stderr, wrong.stderr
    added = cluster.ctl("repo", "create", "nas", url, "--key-file", KEY, host="hostA").stdout
    assert "worthless" in added and KEY in added, added
    assert cluster.lab.exec("hostA", ["stat", "-c", "%a %s", KEY]).stdout.split() == ["600", "65"]
    shown = cluster.ctl("repo", "show", "nas", "-o", "json").stdout
    assert json.loads(shown)["id"] and cluster.lab.exec("hostA", ["cat", KEY]).stdout.strip() not in shown


def test_cluster_export_omits_repository_key_and_apply_keeps_it(cluster):
    text = cluster.ctl("cluster", "export", host="hostA").stdout
    assert cluster.lab.exec("hostA", ["cat", KEY]).stdout.strip() not in text
    cluster.put_file("hostA", "/run/cluster.yaml", text)
    assert "nothing to change" in cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA").stdout
    plan = "\nbackup-plans: {weekly: {domains: shop, at: 02:00, on: sun, repository: nas}}\n"
    plan += "objectives: {shop: {rpo: 8d, rto: 1h, at: 04:00}}\n"
    cluster.put_file("hostA", "/run/cluster.yaml", plan)
    assert "added" in cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA").stdout
    objective = cluster.json("objective", "list")[0]
    assert (objective["domain"], objective["rpo_s"], objective["rto_s"]) == ("shop", 8 * 86400, 3600), objective
    cluster.ctl("backup-plan", "delete", "weekly")
    cluster.ctl("objective", "delete", "shop")


def test_verify_refuses_unknown_repository(cluster):
    refused = cluster.ctl("backup", "verify", "--repo", "typo", check=False)
    assert refused.returncode != 0 and "no repository 'typo'" in refused.stderr, refused


def test_running_guest_is_backed_up_and_restored(cluster):
    made = json.loads(cluster.ctl("backup", "create", "shop", "-o", "json", timeout=300).stdout)["task"]
    assert (made["state"], made["repository"]) == ("done", "nas"), made
    cluster.ctl("backup", "create", "shop", timeout=300)
    wait_until("the leader has counted them", lambda: records(cluster)[0]["kept"] == 2, 60)
    listed = cluster.json("backup", "list", "shop")
    assert [b["domain_name"] for b in listed] == ["shop", "shop"] and not any(b["damage"] for b in listed)
    cluster.ctl("backup", "verify", "shop", timeout=300)

    cluster.ctl("restore", "--backup", "shop@last", "--as", "copy", timeout=300)
    old, new = cluster.domain("shop"), cluster.domain("copy")
    assert new["state"] == "stopped" and new["id"] != old["id"], (old, new)
    cluster.ctl("start", "copy", "--host", "hostB")
    cluster.wait_state("copy", "running")
    assert "VERIFY ok" in cluster.console("copy", "verify", "VERIFY", timeout=60)


def test_uefi_variables_are_restored_from_backup(cluster):
    old = cluster.lab.store_path(uefi_guest.create(cluster, "efi"))
    cluster.ctl("backup", "create", "efi", timeout=300)
    cluster.ctl("destroy", "efi")
    variables = old.read_bytes()
    cluster.ctl("restore", "--backup", "efi@last", "--as", "efi-copy", timeout=300)
    copy = cluster.lab.store_path(cluster.domain("efi-copy")["spec"]["uuid"] + ".uefi")
    assert uefi_guest.VARIABLE in copy.read_bytes()

    cluster.ctl("undefine", "efi-copy")
    wait_until("the variables are deleted with the domain", lambda: not copy.exists(), 60)
    cluster.ctl("undefine", "efi")
    cluster.ctl("restore", "--backup", "efi@last", "--start", timeout=300)
    cluster.wait_state("efi", "running")
    assert uefi_guest.VARIABLE in old.read_bytes() and len(old.read_bytes()) == len(variables)


def test_stopped_domain_is_backed_up_and_stays_stopped(cluster):
    cluster.ctl("destroy", "copy")
    cluster.ctl("backup", "create", "copy", timeout=300)
    assert cluster.domain("copy")["state"] == "stopped"
    assert len(cluster.json("backup", "list", "copy")) == 1
    cluster.ctl("backup", "verify", "copy", timeout=300)


def test_deleting_newest_backup_leaves_older_one_valid(cluster):
    newest = cluster.json("backup", "list", "shop")[0]
    cluster.ctl("backup", "delete", "shop@last", "--yes")
    wait_until("the leader has counted them", lambda: records(cluster)[0]["kept"] == 1, 60)
    assert int(records(cluster)[0]["good_ms"]) < int(newest["time_ms"])
    cluster.ctl("repo", "gc", "nas", timeout=300)
    cluster.ctl("backup", "verify", "shop", timeout=300)


def test_repo_sync_mirrors_backups_to_second_site(cluster):
    cluster.lab.store_path("far").mkdir()
    cluster.ctl("repo", "create", "far", f"nfs://{STORE}/pool/far", "--key-file", "/etc/gantry/far.key", host="hostA")

    def listed(repository):
        return [b["time_ms"] for b in cluster.json("backup", "list", "shop", "--repo", repository)]

    # The copy is caught as soon as it begins, so that there is time to look at it and to cancel it. Nothing else must
    # be caught.
    wait_until("the leader has counted the backups", lambda: all(r.get("counted") for r in records(cluster)), 60)
    leader = next(m["name"] for m in cluster.json("cluster", "status")["members"] if m.get("leader"))
    catch = "until pkill -STOP -x gantry-backup; do sleep 0.02; done"
    with cluster.lab.spawn(leader, ["sh", "-c", catch]) as caught:
        cluster.ctl("repo", "sync", "nas", "far", "--no-wait")
        assert caught.wait(60) == 0
    (task,) = cluster.json("task", "list", "--running")
    assert (task["kind"], task["repository"], task["into"]) == ("repository_sync", "nas", "far"), task
    twice = cluster.ctl("repo", "sync", "nas", "far", check=False)
    assert twice.returncode != 0 and "already" in twice.stderr, twice.stderr
    cluster.ctl("task", "cancel", str(task["id"]))
    gone = lambda: cluster.lab.exec(leader, ["pgrep", "-x", "gantry-backup"], check=False).returncode
    wait_until("the leader has ended it", gone, 60)
    assert not cluster.json("task", "list", "--running")

    assert "copied to far" in cluster.ctl("repo", "sync", "nas", "far", timeout=300).stdout
    assert listed("far") == listed("nas") != []
    cluster.ctl("backup", "create", "shop", "--to", "nas", timeout=300)
    cluster.ctl("repo", "sync", "nas", "far", "--every", "10m")

    def copied():
        sync = json.loads(cluster.ctl("repo", "show", "nas", "-o", "json").stdout)["sync"]
        return int(sync["good_ms"]) and sync

    assert not wait_until("the leader has copied it", copied, 120)["reason"]
    text = cluster.ctl("cluster", "export", host="hostA").stdout
    for every, expected in (("10m", "nothing to change"), ("1h", "synced to far every 1h")):
        assert "sync-every: 10m" in text
        cluster.put_file("hostA", "/run/cluster.yaml", text.replace("sync-every: 10m", f"sync-every: {every}"))
        assert expected in cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA").stdout
    assert copied()["every_s"] == 3600
    assert listed("far") == listed("nas")
    several = cluster.ctl("backup", "delete", "shop@last", "--yes", check=False)
    assert several.returncode != 0 and "--repo" in several.stderr, several.stderr

    cluster.ctl("restore", "--backup", "shop@last", "--repo", "far", "--as", "again", timeout=300)
    cluster.ctl("start", "again", "--host", "hostB")
    assert "VERIFY ok" in cluster.console("again", "verify", "VERIFY", timeout=60)
    cluster.ctl("destroy", "again")
    cluster.ctl("repo", "sync", "nas", "far", "--stop")
    cluster.ctl("repo", "delete", "far")


def test_scheduled_backups_run_and_keep_last_prunes(cluster):
    """At the next two full minutes, by the hosts' clocks."""
    times = [cluster.lab.exec("hostA", ["date", "-d", f"+{n} min", "+%H:%M"]).stdout.strip() for n in (1, 2)]
    cluster.ctl("backup-plan", "set", "often", "--for", "shop", "--at", ",".join(sorted(times)), "--keep", "last=1")

    def of_plan():
        return [r for r in records(cluster) if r["plan"] == "often" and r["counted"]]

    first = wait_until("the first run is over", of_plan, 120)[0]
    second = wait_until("the second one, too", lambda: [r for r in of_plan() if r["good_ms"] != first["good_ms"]], 120)
    assert second[0]["kept"] == 1
    assert len([b for b in cluster.json("backup", "list", "shop") if b["plan"] == "often"]) == 1
    cluster.ctl("backup-plan", "delete", "often")


def test_failing_repository_does_not_block_others(cluster):
    """The leader cannot count the backups of 'old' any more, and still counts those of 'nas'."""
    store = cluster.lab.store_path("old")
    store.mkdir()
    cluster.ctl("repo", "create", "old", f"nfs://{STORE}/pool/old", "--key-file", KEY, host="hostA")
    cluster.ctl("backup", "create", "shop", "--to", "old", timeout=300)

    def counted(repository):
        return next(r for r in records(cluster) if r["repository"] == repository)["counted"]

    # Not renamed: the NFS server remembers names for a while.
    mark = store / "gantry-repository"
    good = mark.read_bytes()
    for _ in range(5):
        cluster.ctl("backup", "create", "shop", "--to", "old", timeout=300)
        mark.write_bytes(bytes(len(good)))
        time.sleep(2)  # for a count that has begun
        if not counted("old"):
            break
        mark.write_bytes(good)
    cluster.ctl("backup", "create", "shop", "--to", "nas", timeout=300)
    wait_until("the leader has counted them", lambda: counted("nas"), 60)
    assert not counted("old")
