"""Replicated volumes whose disks are replaced, rolled back, full or rotten: the cluster notices it, the guest keeps its
data, and afterwards there are two equal replicas again."""

import contextlib
import json
import os
import time

import pytest

from lab.support import replicated_disks
from lab.support.failover import Watch, query_domain, quorate_host, whole_again
from lab.support.replicated_disks import GUEST, replica, roles, wait_replica, wait_writes
from labkit.cluster import POOL, wait_until
from labkit.codes import Status, assert_refused, finding_kinds

VOLUME = f"{POOL}/{GUEST}"
# The guest's records do not get this far. No map names this part, so only a comparison of everything copies it.
COLD_OFFSET, COLD = 48 << 20, os.urandom(1 << 20)


class DisksWatch(Watch):
    def image(self, guest):
        return self.cluster.disks.image(query_domain(self.cluster, guest)["host"])


@pytest.fixture(scope="module", params=["dir", "lvm"])
def cluster(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("disks")
    with replicated_disks.cluster_with_own_disks("replica-repair", request.param, directory) as cluster:
        wait_replica(cluster, "current")
        for host in roles(cluster)[:2]:
            overwrite(cluster, host, COLD)
        yield cluster


@pytest.fixture(autouse=True)
def nothing_is_lost(cluster):
    wait_writes(cluster)
    began = time.monotonic() - 1
    yield
    whole_again(cluster)
    wait_until("the conditions have ended", lambda: not conditions(cluster), 90)
    replicated_disks.assert_both_have_all(cluster, cluster.disks.image, began)
    assert has_cold_data(cluster, roles(cluster)[0])
    assert not {kind for kind in findings(cluster) if kind.startswith("replica")}
    assert "gantry_condition{" not in cluster.ctl("metrics").stdout


def overwrite(cluster, host, data):
    with cluster.disks.image(host).open("r+b") as image:
        image.seek(COLD_OFFSET)
        image.write(data)


def has_cold_data(cluster, host):
    with cluster.disks.image(host).open("rb") as image:
        image.seek(COLD_OFFSET)
        return image.read(len(COLD)) == COLD


def conditions(cluster):
    shown = json.loads(cluster.ctl("vol", "show", VOLUME, "-o", "json", host=quorate_host(cluster)).stdout)
    return {condition["type"]: condition["message"] for condition in shown["conditions"]}


def findings(cluster):
    return finding_kinds(cluster.ctl("cluster", "verify", "-o", "json", host=quorate_host(cluster), check=False))


def wait_reported(cluster, kind):
    """Returns the message of the volume's condition, once JSON, `cluster verify` and the metrics have it."""
    message = wait_until(f"the condition {kind}", lambda: conditions(cluster).get(kind), 60)
    assert kind in findings(cluster)
    metrics = cluster.ctl("metrics", host=quorate_host(cluster)).stdout
    assert f'gantry_condition{{type="{kind}",object="{VOLUME}"}} 1' in metrics
    return message


def wait_event(cluster, kind, since):
    return wait_until(f"the event {kind}", lambda: cluster.events(kind, since * 1000, quorate_host(cluster)), 90)[0]


@contextlib.contextmanager
def switched_off(cluster, host):
    cluster.lab.kill(host)
    wait_until(f"{host} is dead", lambda: cluster.host(host, quorate_host(cluster))["state"] == "dead", 60)
    yield
    cluster.switch_on(host)


def stop_guest(cluster):
    cluster.ctl("shutdown", GUEST)
    cluster.wait_state(GUEST, "stopped")
    wait_replica(cluster, "current")


def blank(image):
    """As truncate or lvcreate would make it."""
    size = image.stat().st_size
    os.truncate(image, 0)
    os.truncate(image, size)


def copy_for_rollback(cluster, host):
    """Returns the host's image as it is before the guest writes for another while."""
    image = cluster.disks.image(host)
    content = image.read_bytes()
    for _ in range(2):
        superblock = image.read_bytes()[-replicated_disks.SUPERBLOCK_BYTES :]
        wait_until("a new generation", lambda: not image.read_bytes().endswith(superblock), 30, 0.5)
    return content


@pytest.mark.parametrize("fault, text", [("empty-disk", "is missing"), ("blank", "replaced"), ("old", "rolled back")])
def test_replaced_secondary_is_rebuilt(cluster, fault, text):
    since, second = time.time(), roles(cluster)[1]
    watch, image = DisksWatch(cluster), cluster.disks.image(second)
    if fault == "old":
        overwrite(cluster, second, b"as it was last year")
        old = copy_for_rollback(cluster, second)
        overwrite(cluster, second, COLD)
    with switched_off(cluster, second):
        if fault == "empty-disk":
            cluster.disks.replace(second)
        elif fault == "blank":
            blank(image)
        else:
            image.write_bytes(old)
    # After a short outage the replica has missed no write, and is current until its agent has examined it.
    assert text in wait_event(cluster, "replica-missing", since)["text"]
    wait_replica(cluster, "current")
    assert has_cold_data(cluster, second), "a replica without the data is called current"
    cluster.ctl("migrate", GUEST, second)
    watch.check(on={GUEST: second})


@pytest.mark.parametrize("fault", ["empty-disk", "blank"])
def test_stopped_domain_starts_from_secondary_after_primary_is_replaced(cluster, fault):
    home, second, _ = roles(cluster)
    stop_guest(cluster)
    with switched_off(cluster, home):
        if fault == "empty-disk":
            cluster.disks.replace(home)
        else:
            blank(cluster.disks.image(home))
    cluster.ctl("start", GUEST)
    wait_writes(cluster)
    assert has_cold_data(cluster, second)


def test_guest_continues_on_secondary_when_its_disk_fails(cluster):
    home, second, _ = roles(cluster)
    cluster.disks.make_thin(cluster)
    watch = DisksWatch(cluster)
    cluster.ctl("host", "cordon", second)
    try:
        cluster.disks.fill(home)
        message = wait_reported(cluster, "replica-failing")
        assert f"on {home}: cannot write" in message and "uses the other replica" in message
        assert f"{second} ({home}: failed)" in cluster.ctl("vol", "list").stdout
        needed = f"{GUEST} would lose its disk without {second}"
        assert needed in cluster.ctl("whatif", "fail", second, check=False).stdout
        for command in (("host", "drain", second), ("cluster", "selftest", "--fence", second, "--yes"),
                        ("fence", "test", second, "--really", "--yes")):
            assert_refused(cluster.ctl(*command, host=home, check=False), Status.CONSTRAINT, needed)
        # Neither the agent nor gantry-replica has to remember anything.
        cluster.lab.service(home, "restart", "gantry-agent")
        cluster.lab.exec(home, ["pkill", "-KILL", "-x", "gantry-replica"])
        wait_writes(cluster)
        assert cluster.domain(GUEST)["host"] == home
        cluster.ctl("host", "uncordon", second)
        cluster.wait_state(GUEST, "running", 90, second)
        watch.check(on={GUEST: second})
        assert replica(cluster)["state"] == "old"
    finally:
        cluster.ctl("host", "uncordon", second, check=False)
        cluster.disks.empty(home)


def test_guest_continues_when_its_image_is_deleted_while_it_runs(cluster):
    home, second, _ = roles(cluster)
    watch = DisksWatch(cluster)
    cluster.disks.replace(home)
    watch.wait_elsewhere(GUEST)
    watch.check(on={GUEST: second})


def test_drained_host_is_not_safe_to_switch_off_once_the_other_replica_fails(cluster):
    home, second, _ = roles(cluster)
    cluster.ctl("host", "drain", second)
    try:
        assert "safe to switch off" in cluster.ctl("host", "list").stdout
        cluster.disks.replace(home)
        wait_until("it is needed", lambda: "has the only replica" in cluster.ctl("host", "list").stdout, 60)
    finally:
        cluster.ctl("host", "return", second)
    cluster.wait_state(GUEST, "running", 90, second)


def test_old_secondary_is_kept_until_promoted_when_primary_is_lost(cluster):
    """The guest is paused, so that the old replica happens to lack nothing."""
    home, second, _ = roles(cluster)
    cluster.ctl("pause", GUEST)
    with switched_off(cluster, second):
        assert second in wait_reported(cluster, "replica-old")
        cluster.ctl("destroy", GUEST)
        cluster.disks.replace(home)
        cluster.lab.exec(home, ["pkill", "-KILL", "-x", "gantry-replica"])
        assert f"on {home}" in wait_reported(cluster, "replica-missing")
    refused = cluster.ctl("start", GUEST, check=False, timeout=30)
    assert refused.returncode and f"vol promote {VOLUME} {second}" in refused.stderr, refused.stderr
    assert_refused(cluster.ctl("vol", "promote", VOLUME, second, check=False), Status.NEEDS_FORCE, "--yes", second)
    assert has_cold_data(cluster, second)
    cluster.ctl("vol", "promote", VOLUME, second, "--yes")
    cluster.ctl("start", GUEST, check=False)


def test_verify_finds_and_repairs_bit_rot_while_guest_writes(cluster):
    home, second, _ = roles(cluster)
    watch = DisksWatch(cluster)
    for _ in range(10):
        cluster.ctl("vol", "verify", VOLUME)
    overwrite(cluster, second, b"rot")
    failed = cluster.ctl("vol", "verify", VOLUME, check=False)
    assert failed.returncode and "differ in 4 KiB" in failed.stderr, failed.stderr
    assert home in wait_reported(cluster, "replica-damaged")
    assert f"{home} ({second}: differs)" in cluster.ctl("vol", "list").stdout
    assert not has_cold_data(cluster, second), "it was overwritten without --repair"
    assert "4 KiB differed" in cluster.ctl("vol", "verify", VOLUME, "--repair").stdout
    assert has_cold_data(cluster, second) and not conditions(cluster)
    assert "are equal" in cluster.ctl("vol", "verify", VOLUME).stdout
    watch.check()


def test_promote_repairs_bit_rot_on_primary(cluster):
    home, second, _ = roles(cluster)
    overwrite(cluster, home, b"rot")
    assert f"vol promote {VOLUME} {second}" in cluster.ctl("vol", "verify", VOLUME, check=False).stderr
    assert_refused(cluster.ctl("vol", "promote", VOLUME, second, "--yes", check=False), Status.CONSTRAINT, GUEST)
    stop_guest(cluster)
    cluster.ctl("vol", "promote", VOLUME, second, "--yes")
    wait_replica(cluster, "current")
    assert has_cold_data(cluster, home)
    cluster.ctl("start", GUEST)


def test_scheduled_verification_reports_bit_rot_and_repairs_it_only_if_allowed(cluster):
    since, second = time.time(), roles(cluster)[1]
    overwrite(cluster, second, b"rot")
    cluster.ctl("cluster", "set", "replica-verify-every=10")
    try:
        wait_reported(cluster, "replica-damaged")
        assert not has_cold_data(cluster, second)
        cluster.ctl("cluster", "set", "replica-auto-repair=on")
        wait_event(cluster, "replica-repaired", since)
        assert has_cold_data(cluster, second)
    finally:
        cluster.ctl("cluster", "set", "replica-verify-every=never", "replica-auto-repair=off")
