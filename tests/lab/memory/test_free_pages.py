"""Tests free page reporting with the Linux guest and both releases of QEMU (docs/admin/free-memory.md)."""

import json

import pytest
from lab.support.labs import make_lab

from labkit.cluster import Cluster, wait_until
from labkit.guest_memory import fill_and_free, rss_mib, set_ballast
from labkit.io_guest import configure_host, shell
from labkit.qemu_release import RELEASES

NAME, SHARES = "sparse", "/var/lib/gantry/shares"
MEMORY_MIB, FREED_MIB = 512, 352
USED_MOST_MIB = MEMORY_MIB - 0.8 * FREED_MIB
REPORTING_BIT, BALLOON = 5, "/sys/bus/virtio/drivers/virtio_balloon/virtio*"


@pytest.fixture(scope="module", params=RELEASES)
def cluster(request):
    with make_lab("free-pages") as lab:
        for host in lab.hosts:
            lab.install_qemu(host, request.param)
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.ctl("cluster", "set", "migration-trusted=yes")
        lab.exec("hostA", ["install", "-d", "-m", "700", SHARES, f"{SHARES}/data"])
        configure_host(cluster, "hostA", f"share_directories: [{SHARES}]")
        yield cluster


@pytest.fixture
def start(cluster):
    """Starts the guest with further lines in its file. Its memory has to be intact after the test."""
    yield lambda *more: cluster.add_guest(
        NAME, "hostA", memory=MEMORY_MIB, mb=8, rate=1, volume_format="qcow2", more=more
    )
    verdict = cluster.console(NAME, "verify", "VERIFY")
    cluster.ctl("destroy", NAME)
    cluster.ctl("undefine", NAME, "--yes")
    for volume in cluster.json("vol", "list"):
        cluster.ctl("vol", "delete", f"{volume['pool']}/{volume['name']}", "--yes")
    assert "VERIFY ok" in verdict


def migrate(cluster, *options):
    there = "hostB" if cluster.domain(NAME)["host"] == "hostA" else "hostA"
    output = cluster.ctl("migrate", NAME, there, "--progress", "json", *options, timeout=180).stdout
    return json.loads(output.splitlines()[-1])["figures"]


def dry_run(cluster):
    options = ("--dry-run", "--bandwidth", "8M", "-o", "json")
    return json.loads(cluster.ctl("migrate", NAME, "hostB", *options, check=False).stdout)


def report(cluster):
    return cluster.domain(NAME).get("report", {})


def reported_mib(cluster):
    return int(report(cluster).get("resident_bytes", 0)) >> 20


def assert_still_free(cluster, full_mib):
    assert rss_mib(cluster, NAME, "RssAnon") < full_mib - 0.7 * FREED_MIB


def test_migrations_neither_send_nor_allocate_freed_memory(cluster, start):
    start()
    full = fill_and_free(cluster, NAME, FREED_MIB)
    post_copy = ["--post-copy", "--deadline", "1s", "--bandwidth", "16M"]
    for options in ([], ["--plane", "direct"], ["--channels", "2"], post_copy):
        figures = migrate(cluster, *options)
        assert int(figures["transferred_bytes"]) >> 20 < USED_MOST_MIB
        assert_still_free(cluster, full)
    assert figures["post_copy"]
    fill_and_free(cluster, NAME, FREED_MIB)


def test_images_neither_contain_nor_allocate_freed_memory(cluster, start):
    start()
    full = fill_and_free(cluster, NAME, FREED_MIB)
    cluster.ctl("save", NAME)
    assert int(cluster.json("image", "list")[0]["size_bytes"]) >> 20 < USED_MOST_MIB
    cluster.ctl("restore", NAME)
    assert_still_free(cluster, full)
    cluster.ctl("snapshot", "create", NAME, "sparse", "--memory")
    assert_still_free(cluster, full)
    cluster.ctl("snapshot", "delete", NAME, "sparse", "--yes")


def test_snapshot_is_intact_if_guest_frees_memory_meanwhile(cluster, start):
    start()
    set_ballast(cluster, NAME, FREED_MIB)
    snapshot = cluster.start_ctl("snapshot", "create", NAME, "busy", "--memory")
    while snapshot.poll() is None:
        set_ballast(cluster, NAME, 32)
    assert snapshot.returncode == 0
    cluster.ctl("snapshot", "revert", NAME, "busy", "--force", "--yes")
    cluster.ctl("snapshot", "delete", NAME, "busy", "--yes")
    cluster.console(NAME, "status", "STATUS")  # the snapshot may have interrupted a command
    fill_and_free(cluster, NAME, FREED_MIB)


def test_prediction_and_report_leave_out_freed_memory(cluster, start):
    def predicted_ms():
        cluster.ctl("pause", NAME)  # so that only its size counts
        prediction = dry_run(cluster)["prediction"]
        cluster.ctl("unpause", NAME)
        return int(prediction["total_ms"])

    start()
    set_ballast(cluster, NAME, FREED_MIB)
    wait_until("the planner knows that it is full", lambda: reported_mib(cluster) > FREED_MIB, 30)
    full_ms = predicted_ms()
    set_ballast(cluster, NAME, 0)
    wait_until("the planner knows that it is sparse", lambda: 0 < reported_mib(cluster) < MEMORY_MIB / 2, 90, 1)
    assert predicted_ms() < 0.7 * full_ms


def test_guest_is_not_offered_reporting_if_it_is_turned_off(cluster, start):
    start("gantry_free_page_reporting = 0")
    assert shell(cluster, NAME, f"cat {BALLOON}/features")[REPORTING_BIT] == "0"


def test_guest_with_share_returns_memory(cluster, start):
    start(f"share = ['tag=data,path={SHARES}/data']")
    fill_and_free(cluster, NAME, FREED_MIB, "RssShmem")


def test_shared_memory_is_counted_and_returned_after_live_update(cluster, start):
    start("gantry_live_update = 1")
    set_ballast(cluster, NAME, FREED_MIB)
    old = wait_until("its QEMU is reported", lambda: report(cluster).get("pid"), 30)
    cluster.ctl("live-update", NAME, "--in-place")
    wait_until("the new one is", lambda: report(cluster).get("pid", old) != old, 30)
    assert reported_mib(cluster) > FREED_MIB
    set_ballast(cluster, NAME, 0)
    wait_until("it returns its memory", lambda: 0 < reported_mib(cluster) < MEMORY_MIB / 2, 90, 1)
    dry_run(cluster)
    assert rss_mib(cluster, NAME, "RssShmem") < MEMORY_MIB / 2, "the prediction has allocated it"
    assert int(migrate(cluster)["transferred_bytes"]) >> 20 < MEMORY_MIB / 2
