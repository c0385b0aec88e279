"""Takes snapshots with memory of running guests, with slow, stalled and full pools, and with an agent that dies."""

import contextlib
import time

import pytest

from lab.domains.test_lifecycle import typed
from lab.guests import test_windows as windows
from lab.storage.test_snapshots import CONTINUE, FAULT, is_sound, tick, writes_on
from labkit.cluster import POOL, STORE, wait_until
from labkit.io_guest import shell

HOME, OTHER = "hostA", "hostB"
MIB = 1 << 20
LAST_ROUND_MAX_S = 10


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("shop", host=HOME, memory=192, mb=16, rate=2, volume_format="qcow2", extra="gw.disk_ms=20")
    return "shop"


@contextlib.contextmanager
def bare_guest(cluster, name, mib, touch=0, **config):
    """A guest that has filled `mib` of its memory, and dirties `touch` MiB a second."""
    config = {"bare": True, "volume_format": "qcow2", "extra": f"gw.tick_ms=10 gw.touch={touch}", **config}
    cluster.add_guest(name, host=HOME, memory=mib + 32, mb=mib, rate=1, **config)
    try:
        yield name
    finally:
        cluster.ctl("destroy", name)


@contextlib.contextmanager
def slow_pool(cluster, rate="20mbit"):
    cluster.lab.exec(HOME, f"tc qdisc add dev eth0 root tbf rate {rate} burst 128k latency 20ms".split())
    try:
        yield
    finally:
        cluster.lab.exec(HOME, "tc qdisc del dev eth0 root".split())


def partial_files(cluster):
    return list(cluster.lab.store_path().glob("*.image.part"))


def begin(cluster, *command):
    """Returns the running command once a part of the memory is in the pool."""
    process = cluster.start_ctl(*command, host=OTHER)
    wait_until("memory is written", lambda: any(path.stat().st_size for path in partial_files(cluster)), 60)
    return process


def cancel(cluster):
    (task,) = (task for task in cluster.json("task", "list", host=OTHER) if task["state"] == "running")
    cluster.ctl("task", "cancel", str(task["id"]), host=OTHER)


def wait_fault_point(cluster):
    wait_until("the agent is there", lambda: cluster.lab.exec(HOME, ["test", "-e", FAULT], check=False).returncode, 60)


def assert_unharmed(cluster, guest, before):
    """before: a tick of the same boot."""
    assert tick(cluster, guest).boot == before.boot
    is_sound(cluster, guest, before.time)
    cluster.wait_state(guest, "running")
    wait_until("no partial image is left", lambda: not partial_files(cluster), 60)


def assert_reverts(cluster, guest, snapshot, writes=True):
    """The Linux guest notices a disk that is one record older or newer than its memory."""
    proceed = writes_on if writes else tick
    before = proceed(cluster, guest)
    cluster.ctl("snapshot", "revert", guest, snapshot, "--force", "--host", HOME, "--yes")
    proceed(cluster, guest)
    assert min(t.seq for t in cluster.lab.observer.ticks(cluster.guests[guest], since=before.time)) < before.seq
    assert_unharmed(cluster, guest, before)


def test_guest_runs_during_snapshot_and_reverts_to_one_moment(cluster, guest):
    with slow_pool(cluster):
        snapshot = begin(cluster, "snapshot", "create", guest, "live", "--memory")
        during = writes_on(cluster, guest, more=1)
    assert snapshot.wait(120) == 0, snapshot.stderr.read()
    created = time.monotonic()
    assert_reverts(cluster, guest, "live")
    assert all(t.seq > during.seq for t in cluster.lab.observer.ticks(cluster.guests[guest], since=created))


def test_busy_guest_continues_before_slow_pool_has_its_last_round(cluster):
    with bare_guest(cluster, "busy", 64, touch=200) as guest:
        with slow_pool(cluster, "100mbit"):
            cluster.put_file(HOME, FAULT, "save.switchover=pause\n")
            snapshot = begin(cluster, "snapshot", "create", guest, "one", "--memory")
            wait_fault_point(cluster)
            cluster.put_file(HOME, CONTINUE, "")
            cluster.lab.exec(HOME, "tc qdisc change dev eth0 root tbf rate 20mbit burst 128k latency 20ms".split())
            tick(cluster, guest)
            (path,) = partial_files(cluster)
            written = path.stat().st_size
        cluster.lab.exec(HOME, ["rm", "-f", CONTINUE])
        assert snapshot.wait(120) == 0, snapshot.stderr.read()
        assert path.with_suffix("").stat().st_size > written + 32 * MIB
        assert_reverts(cluster, guest, "one", writes=False)


def test_snapshot_that_cannot_converge_fails_and_works_after_pause(cluster):
    with bare_guest(cluster, "hot", 320, touch=1000) as guest:
        before = tick(cluster, guest)
        with slow_pool(cluster, "500mbit"):
            failed = cluster.ctl("snapshot", "create", guest, "one", "--memory", check=False, timeout=180)
        assert failed.returncode and "clusterctl pause hot" in failed.stderr, failed.stderr
        assert_unharmed(cluster, guest, before)
        cluster.ctl("pause", guest)
        cluster.ctl("snapshot", "create", guest, "one", "--memory")
        cluster.wait_state(guest, "paused")


def test_cancelled_snapshot_leaves_guest_running(cluster, guest):
    before = tick(cluster, guest)
    with slow_pool(cluster):
        snapshot = begin(cluster, "snapshot", "create", guest, "broken", "--memory")
        cancel(cluster)
        assert snapshot.wait(60) != 0
    assert_unharmed(cluster, guest, before)


@pytest.mark.parametrize("point", ["pre-copy", "switchover", "copy", "finish"])
def test_guest_survives_agent_crash_during_snapshot(cluster, guest, point):
    before = tick(cluster, guest)
    cluster.put_file(HOME, FAULT, f"save.{point}=exit\n")
    failed = cluster.ctl("snapshot", "create", guest, "broken", "--memory", check=False)
    assert failed.returncode and "restarted" in failed.stderr, failed.stderr
    writes_on(cluster, guest)
    assert_unharmed(cluster, guest, before)


def test_new_agent_ends_switchover_of_snapshot_that_was_cancelled_meanwhile(cluster, guest):
    before = tick(cluster, guest)
    cluster.put_file(HOME, FAULT, "save.switchover=pause\n")
    snapshot = cluster.start_ctl("snapshot", "create", guest, "broken", "--memory", host=OTHER)
    wait_fault_point(cluster)
    cancel(cluster)
    assert snapshot.wait(60) != 0
    cluster.lab.service(HOME, "kill", "gantry-agent")
    writes_on(cluster, guest)
    assert_unharmed(cluster, guest, before)


def test_slow_snapshot_of_disks_does_not_fail_snapshot(cluster):
    with bare_guest(cluster, "large", 8) as guest:
        cluster.put_file(HOME, FAULT, "save.switchover=pause\n")
        snapshot = cluster.start_ctl("snapshot", "create", guest, "one", "--memory", host=OTHER)
        wait_fault_point(cluster)
        time.sleep(LAST_ROUND_MAX_S + 0.5)
        cluster.put_file(HOME, CONTINUE, "")
        status = snapshot.wait(60)
        cluster.lab.exec(HOME, ["rm", "-f", CONTINUE])
        assert status == 0, snapshot.stderr.read()


def test_guest_that_crashes_during_snapshot_leaves_its_core(cluster):
    more = ["on_crash = 'coredump-destroy'"]
    cluster.add_guest("sick", host=HOME, mb=16, volume_format="qcow2", more=more)
    with slow_pool(cluster):
        snapshot = begin(cluster, "snapshot", "create", "sick", "one", "--memory")
        refused = cluster.ctl("dump-core", "sick", "/run/sick.core", check=False)
        with typed(cluster, "sick", "crash"):
            assert snapshot.wait(60) != 0
    wait_until("it has ended", lambda: not cluster.domain("sick").get("host"), 60)
    assert "its memory is in" in cluster.domain("sick")["reason"]
    assert refused.returncode and "is being saved" in refused.stderr, refused.stderr


def test_guest_that_is_reset_during_snapshot_reverts_to_its_new_boot(cluster):
    with bare_guest(cluster, "reset", 32) as guest:
        first = tick(cluster, guest)
        with slow_pool(cluster):
            snapshot = begin(cluster, "snapshot", "create", guest, "one", "--memory")
            cluster.ctl("trigger", guest, "reset")
            wait_until("it has booted again", lambda: tick(cluster, guest).boot != first.boot, 60)
        assert snapshot.wait(120) == 0, snapshot.stderr.read()
        assert_reverts(cluster, guest, "one", writes=False)


def test_full_pool_fails_snapshot_and_not_guest(cluster):
    cluster.lab.exec(HOME, ["sh", "-ec", "mkdir /run/small; mount -t tmpfs -o size=32m none /run/small"])
    cluster.ctl("pool", "create", "small", "dir:/run/small", host=HOME)
    cluster.ctl("vol", "create", "small/tight", "2M", host=HOME)
    with bare_guest(cluster, "tight", 64, disk=False, more=["disk = ['small/tight,qcow2,xvda,rw']"]) as guest:
        before = tick(cluster, guest)
        failed = cluster.ctl("snapshot", "create", guest, "one", "--memory", check=False)
        assert failed.returncode and "No space left" in failed.stderr, failed.stderr
        assert cluster.console(guest, "fill", "DISK filled").endswith("bad=0")
        assert_unharmed(cluster, guest, before)


def test_snapshot_between_migrations_keeps_backups_incremental(cluster, guest):
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
    # Data that the second backup need not read, beyond the guest's log.
    shell(cluster, guest, "dd if=/dev/urandom of=/dev/vda bs=1M seek=48 count=2 oflag=direct")
    cluster.ctl("backup", "create", guest)
    cluster.ctl("migrate", guest, OTHER)
    cluster.ctl("snapshot", "create", guest, "between", "--memory")
    cluster.ctl("migrate", guest, HOME)
    cluster.ctl("backup", "create", guest)
    assert cluster.json("backup", "list", guest)[0].get("base_ms")
    assert_reverts(cluster, guest, "between")


def test_snapshot_after_live_update_contains_shared_memory(cluster):
    with bare_guest(cluster, "shared", 32, more=["gantry_live_update = 1"]) as guest:
        cluster.ctl("live-update", guest, "--in-place")
        cluster.ctl("snapshot", "create", guest, "one", "--memory")
        cluster.ctl("live-update", guest, "--in-place")
        assert_reverts(cluster, guest, "one", writes=False)


def test_ballooned_guest_that_frees_memory_during_snapshot_reverts(cluster, guest):
    cluster.ctl("mem-set", guest, "176")
    cluster.console(guest, "dd if=/dev/urandom of=/tmp/big bs=1M count=24; echo FILL''ED", "FILLED", again=60)
    with slow_pool(cluster):
        snapshot = begin(cluster, "snapshot", "create", guest, "freed", "--memory")
        cluster.console(guest, "busybox rm /tmp/big && busybox sleep 3 && echo FRE''ED", "FREED", again=60)
    assert snapshot.wait(120) == 0, snapshot.stderr.read()
    assert_reverts(cluster, guest, "freed")


def test_snapshot_of_running_guest_has_its_tpm_and_uefi_variables(cluster):
    windows.create(cluster, "win")
    windows.wait_written(cluster, "win")
    path, key = windows.store(cluster, "win"), windows.key_of(cluster, "win")
    cluster.ctl("snapshot", "create", "win", "one", "--memory")
    cluster.ctl("destroy", "win")
    identity = windows.identity(path, key)
    path.write_bytes(bytes(path.stat().st_size))
    cluster.ctl("snapshot", "revert", "win", "one", "--yes")
    cluster.wait_state("win", "running")
    cluster.ctl("destroy", "win")
    assert identity and windows.identity(path, key) == identity
    assert all(name in path.read_bytes() for name in windows.KEYS)


def test_guest_runs_while_pool_of_its_image_is_stalled(cluster):
    """The guest has no disk, for which it would have to wait."""
    with bare_guest(cluster, "diskless", 64, disk=False) as guest:
        with slow_pool(cluster):
            save = begin(cluster, "save", guest, f"{POOL}/stalled", "--leave-running")
            cluster.lab.store("kill")
        try:
            during = tick(cluster, guest)
            assert save.poll() is None
            assert save.wait(120) != 0
            tick(cluster, guest)
        finally:
            cluster.lab.store("start")
        assert_unharmed(cluster, guest, during)
