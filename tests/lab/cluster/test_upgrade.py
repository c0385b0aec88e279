"""Upgrades a cluster host by host, under running guests, from the programs of the last release (`tools/release build`)
to those of this tree. Its daemons are linked with tests/lab/support/next_release.c, so that the feature level always
rises. The tests depend on each other, in order."""

import time

import pytest

from compat.release import frozen
from lab.support import failover
from lab.support.labs import make_lab
from labkit.cluster import STORE, wait_until
from labkit.layout import PROGRAMS, TREE

RELEASED = TREE / "build-previous/build"
OLD = frozen()[-1].name.rpartition(".")[0] + ".0"  # a level is named after its minor release
NEW = "a newer release"
KEPT = "10.80.0.53"
NEW_FEATURE = ("host", "label", "hostA", "feature=next")


def next_release(lab):
    """Returns a directory with the layout of a build directory, and with the daemons of the next release."""
    release = lab.build / "next-release"
    for program, directory in PROGRAMS.items():
        link = release / directory / program
        target = f"tests/lab/next-{program}" if program in ("clusterd", "gantry-agent") else f"{directory}/{program}"
        link.parent.mkdir(parents=True, exist_ok=True)
        if not link.is_symlink():
            link.symlink_to(lab.build / target)
    return release


@pytest.fixture(scope="module")
def cluster():
    assert RELEASED.exists(), "run 'tools/release build'"
    with make_lab("upgrade") as lab:
        for host in lab.hosts:
            lab.install(host, RELEASED)
        yield failover.make_cluster(lab, {"vm1": "hostA", "vm2": "hostC"}, changes=())


def upgrade(cluster, host):
    """Restarts both daemons of the host as the next release; its domains keep running."""
    cluster.lab.install(host, next_release(cluster.lab))
    cluster.wait_online(host)


def level(cluster, host="hostA"):
    return cluster.cluster_status(host).get("release")


def test_cluster_begins_with_the_released_programs(cluster):
    script = "for pid in $(pidof clusterd gantry-agent); do readlink /proc/$pid/exe; done"
    for host in cluster.lab.hosts:
        running = cluster.lab.exec(host, ["sh", "-c", script]).stdout.splitlines()
        assert set(running) == {str(RELEASED / PROGRAMS[name] / name) for name in ("clusterd", "gantry-agent")}


def test_old_release_backs_up_and_saves_a_domain_with_a_replicated_disk(cluster):
    cluster.lab.store_path("vault").mkdir()
    cluster.ctl("repo", "create", "vault", f"nfs://{STORE}/pool/vault", "--key-file", "/run/vault.key")
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "/var/lib/gantry/mirror"])
    cluster.ctl("pool", "create", "mirror", "dir:/var/lib/gantry/mirror", "--replicas", "2")
    cluster.add_guest_with_disks("kept", None, 1, pool="mirror", memory=32)
    assert cluster.guests.pop("kept") == KEPT  # the other tests expect all of these to run
    cluster.ctl("backup", "create", "kept")
    cluster.ctl("save", "kept", "vms/kept")


def test_domain_migrates_between_upgraded_and_old_release_hosts(cluster):
    watch = failover.Watch(cluster)
    upgrade(cluster, "hostB")
    cluster.wait_synced(3, host="hostB")
    # From old to new, between old ones past it, and from new to old.
    cluster.ctl("migrate", "vm1", "hostB", host="hostA")
    cluster.ctl("migrate", "vm1", "hostA", host="hostB")
    cluster.ctl("migrate", "vm1", "hostB", host="hostC")
    watch.check(on={"vm1": "hostB"})


def test_upgraded_leader_manages_host_of_old_release(cluster):
    upgrade(cluster, "hostA")
    cluster.lab.service(
        "hostC", "restart", "clusterd"
    )  # who was away for a moment has not the newest log, and does not lead
    wait_until(
        "an upgraded host leads",
        lambda: cluster.is_online("hostC") and failover.leader(cluster) in ("hostA", "hostB"),
        60,
    )
    assert level(cluster) == OLD
    assert f"hostC runs {OLD}" in cluster.ctl("cluster", "status").stdout
    cluster.add_guest("vm3", host="hostC", address="10.80.0.54", memory=128, mb=8, rate=1, volume_mib=16)
    cluster.ctl("migrate", "vm3", "hostA", host="hostC")
    cluster.ctl("migrate", "vm3", "hostC")


def test_dead_unupgraded_host_pins_feature_level_and_its_domains_fail_over(cluster):
    watch = failover.Watch(cluster)
    cluster.lab.kill("hostC")
    for guest in ("vm2", "vm3"):
        watch.wait_elsewhere(guest)
    assert level(cluster) == OLD
    assert f"hostC runs {OLD}" in cluster.ctl("cluster", "status").stdout
    cluster.switch_on("hostC")
    watch.check(started={"vm2": 1, "vm3": 1})


def test_partly_upgraded_cluster_survives_total_power_loss(cluster):
    cluster.lab.kill(*cluster.lab.hosts)
    failover.whole_again(cluster)
    cluster.wait_synced(3)
    assert level(cluster) == OLD


def test_upgrading_last_host_raises_feature_level(cluster):
    watch = failover.Watch(cluster)
    refused = cluster.ctl(*NEW_FEATURE, check=False)
    assert refused.returncode != 0 and f"not yet: hostC runs {OLD}" in refused.stderr
    upgrade(cluster, "hostC")
    wait_until("the cluster is at the new level", lambda: level(cluster) == NEW, 30)
    assert [event["subject"] for event in cluster.events("level-raised")] == ["cluster demo"]
    assert all(level(cluster, host) == NEW for host in cluster.lab.hosts)
    cluster.ctl(*NEW_FEATURE)
    watch.check()


def test_downgraded_host_is_excluded_but_keeps_its_domains(cluster):
    failover.move(cluster, "vm1", "hostC")
    watch = failover.Watch(cluster)
    boots = failover.boots(cluster)
    cluster.lab.install("hostC", RELEASED)
    log = cluster.lab.host_path("hostC", "/var/log/gantry/clusterd.log")
    wait_until(
        "the old clusterd says that it is too old",
        lambda: "install the cluster's release" in log.read_text(errors="replace")[-4000:],
        30,
    )
    assert not cluster.is_quorate("hostC")
    cluster.wait_synced(2)
    upgrade(cluster, "hostC")
    assert failover.boots(cluster) == boots
    watch.check()


def test_saved_image_and_backup_of_old_release_are_restored(cluster):
    saved, began = cluster.lab.observer.wait_tick(KEPT, since=0), time.monotonic()
    cluster.ctl("restore", "kept")
    assert cluster.lab.observer.wait_tick(KEPT, since=began, timeout=60).boot == saved.boot
    cluster.ctl("restore", "--backup", "kept", "--as", "copy", "--pool", "vms")
    assert cluster.domain("copy")["state"] == "stopped"
