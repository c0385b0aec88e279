"""Moves a volume to another pool while a guest checks its disk; after a failure at any step one complete disk
remains."""

import contextlib
import time

import pytest
from lab.support import uefi_guest
from lab.support.agent_qmp import with_agent_qmp

from labkit.cluster import POOL, STORE, wait_until
from labkit.codes import Status, assert_refused

FAULT = "/run/gantry/fault"
SECOND = "second"


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.lab.store_path(SECOND).mkdir(exist_ok=True)
    cluster.ctl("pool", "create", SECOND, f"nfs://{STORE}/pool/{SECOND}")
    cluster.add_guest("shop", host="hostA", memory=160, mb=16, rate=1, volume_format="qcow2", extra="gw.disk_ms=10")
    return "shop"


def tick(cluster, guest, since=None):
    found = cluster.lab.observer.wait_tick(cluster.guests[guest], since=since or time.monotonic(), timeout=90)
    assert found, "the guest is silent"
    return found


def is_sound(cluster, guest, since):
    """It writes on, and each time looks at its last record and at the free block behind it."""
    first = tick(cluster, guest)
    wait_until("the guest writes", lambda: tick(cluster, guest).disk_records > first.disk_records + 10, 60)
    ticks = cluster.lab.observer.ticks(cluster.guests[guest], since=since)
    assert not any(t.verify_errors or t.disk_errors for t in ticks)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)
    return ticks


def pool_of(cluster, guest):
    return cluster.domain(guest)["spec"]["disks"][0]["pool"]


def other(pool):
    return SECOND if pool == POOL else POOL


def only_one_is_left(cluster, guest):
    """The volume of the domain; neither a second one, nor the file of one."""
    files = [cluster.lab.store_path(f"{guest}.qcow2"), cluster.lab.store_path(f"{SECOND}/{guest}.qcow2")]

    def volumes():
        return [volume["pool"] for volume in cluster.json("vol", "list") if volume["name"] == guest]

    wait_until("the other volume is deleted", lambda: volumes() == [pool_of(cluster, guest)], 60)
    assert [path.exists() for path in files] == [pool_of(cluster, guest) == POOL, pool_of(cluster, guest) == SECOND]


def test_volume_moves_while_guest_runs(cluster, guest):
    began = time.monotonic()
    boot = tick(cluster, guest).boot
    output = cluster.ctl("vol", "move", f"{POOL}/{guest}", SECOND)
    assert f"is now in pool {SECOND}" in output.stdout
    ticks = is_sound(cluster, guest, began)
    assert {t.boot for t in ticks} == {boot} and pool_of(cluster, guest) == SECOND
    only_one_is_left(cluster, guest)
    # All that is done to disks by their names is done to the new one.
    cluster.ctl("snapshot", "create", guest, "there")
    refused = cluster.ctl("vol", "move", f"{SECOND}/{guest}", POOL, check=False)
    assert_refused(refused, Status.CONSTRAINT, "snapshot delete")
    cluster.ctl("snapshot", "delete", guest, "there", "--yes")
    cluster.ctl("migrate", guest, "hostB")
    is_sound(cluster, guest, began)


@pytest.mark.parametrize("point", ["move.copy", "move.finishing", "move.closed", "move.recorded", "move.committed",
                                   "move.switched"])
def test_volume_move_survives_agent_crash(cluster, guest, point):
    """Its QEMU goes on, and the next agent finds out how far it was."""
    home, was, began = cluster.domain(guest)["host"], pool_of(cluster, guest), time.monotonic()
    boot = tick(cluster, guest).boot
    cluster.put_file(home, FAULT, f"{point}=exit\n")
    cluster.ctl("vol", "move", f"{was}/{guest}", other(was))
    assert cluster.lab.exec(home, ["test", "-e", FAULT], check=False).returncode != 0, "the agent has not ended"
    assert {t.boot for t in is_sound(cluster, guest, began)} == {boot} and pool_of(cluster, guest) == other(was)
    only_one_is_left(cluster, guest)


@contextlib.contextmanager
def move_held_at(cluster, guest, point):
    """Starts a move and suspends the agent at the fault point. Yields the host and the task."""
    home, was = cluster.domain(guest)["host"], pool_of(cluster, guest)
    cluster.put_file(home, FAULT, f"{point}=pause\n")
    cluster.ctl("vol", "move", f"{was}/{guest}", other(was), "--no-wait")
    try:
        wait_until("it is held", lambda: cluster.lab.exec(home, ["test", "-e", FAULT], check=False).returncode, 60)
        yield home, max(int(task["id"]) for task in cluster.json("task", "list"))
    finally:
        cluster.put_file(home, f"{FAULT}-continue", "")


@pytest.fixture
def guest_stays_intact(cluster, guest):
    began, boot = time.monotonic(), tick(cluster, guest).boot
    yield
    try:
        assert {t.boot for t in is_sound(cluster, guest, began)} == {boot}
        only_one_is_left(cluster, guest)
    finally:
        cluster.lab.exec(cluster.domain(guest)["host"], ["rm", "-f", f"{FAULT}-continue"])


def outcome(cluster, task):
    def state():
        return next(t["state"] for t in cluster.json("task", "list") if int(t["id"]) == task)

    wait_until(f"task {task} has ended", lambda: state() != "running", 60)
    return state()


def test_volume_move_rejects_mirror_that_ended_before_the_pause(cluster, guest, guest_stays_intact):
    """The last command of a dead agent can take effect that late. The target lacks the writes since."""
    finish = b'{"execute": "block-job-cancel", "arguments": {"device": "move"}, "id": 0}\n'
    with move_held_at(cluster, guest, "move.ready") as (home, task):
        with_agent_qmp(cluster, home, "oob.sock", f"qmp.send({finish})")
        records = tick(cluster, guest).disk_records
        wait_until("the guest writes", lambda: tick(cluster, guest).disk_records > records + 50, 60)
    assert outcome(cluster, task) == "failed"


def test_volume_move_survives_qmp_session_loss_during_the_pause(cluster, guest, guest_stays_intact):
    with move_held_at(cluster, guest, "move.paused") as (home, task):
        with_agent_qmp(cluster, home, "qmp.sock", "qmp.shutdown(socket.SHUT_RDWR)")
    assert outcome(cluster, task) == "done"


def test_guest_resumes_after_agent_crash_if_aborted_move_cannot_lease_its_target(cluster, guest, guest_stays_intact):
    directory = cluster.lab.store_path(SECOND if pool_of(cluster, guest) == POOL else "")
    with move_held_at(cluster, guest, "move.recorded") as (home, task):
        cluster.ctl("task", "cancel", task, "--no-wait")
        lease = next((directory / ".gantry" / guest).glob("lease.*"))
        newer = lease.with_name("lease.999." + lease.name.split(".", 2)[2])
        newer.write_bytes(lease.read_bytes())
        cluster.lab.service(home, "kill", "gantry-agent")
    try:
        tick(cluster, guest)
    finally:
        newer.unlink(missing_ok=True)


def test_resize_logs_that_it_waits_for_a_cancelled_volume_move(cluster, guest, guest_stays_intact):
    with move_held_at(cluster, guest, "move.copy") as (home, task):
        cluster.ctl("task", "cancel", task, "--no-wait")
        cluster.ctl("vol", "resize", f"{pool_of(cluster, guest)}/{guest}", "+1M", "--no-wait")
        resize = max(int(t["id"]) for t in cluster.json("task", "list"))
    assert outcome(cluster, resize) == "done"
    log = cluster.lab.exec(home, ["cat", "/var/log/gantry/gantry-agent.log"]).stdout
    assert log.count("job 'resize' waits for job 'volume move'") == 1


@pytest.mark.parametrize("end", ["cancelled", "done"])
def test_volume_move_survives_agent_crash_after_failed_record_write(cluster, guest, guest_stays_intact, end):
    """The domain's record still says that the guest waits for the decision, with the old volume."""
    record = f"/run/gantry/domains/{cluster.domain(guest)['spec']['uuid']}/state.json"
    with move_held_at(cluster, guest, "move.recorded") as (home, task):
        cluster.lab.exec(home, ["mount", "--bind", record, record])  # a mount point cannot be replaced
        if end == "cancelled":
            cluster.ctl("task", "cancel", task, "--no-wait")
    is_sound(cluster, guest, time.monotonic())
    cluster.lab.service(home, "pause", "gantry-agent")
    cluster.lab.exec(home, ["umount", record])
    cluster.lab.service(home, "kill", "gantry-agent")
    wait_until("it is rewritten", lambda: "mirrored_task" not in cluster.lab.exec(home, ["cat", record]).stdout, 30)
    assert outcome(cluster, task) == end
    cluster.wait_online(home)
    cluster.ctl("pause", guest)
    cluster.ctl("unpause", guest)


@pytest.mark.parametrize("point", ["move.closed", "move.committed"])
def test_host_failure_during_volume_move_leaves_one_complete_disk(cluster, guest, point):
    """Before the commit it is the old volume that the domain starts with, after it the new one."""
    home, was, began = cluster.domain(guest)["host"], pool_of(cluster, guest), time.monotonic()
    records = tick(cluster, guest).disk_records
    cluster.put_file(home, FAULT, f"{point}=pause\n")
    survivor = next(host for host in cluster.lab.hosts if host != home)
    moving = cluster.start_ctl("vol", "move", f"{was}/{guest}", other(was), host=survivor)
    wait_until("its agent is there", lambda: cluster.lab.exec(home, ["test", "-e", FAULT], check=False).returncode, 60)
    killed = time.monotonic()
    cluster.lab.kill(home)
    assert moving.wait(120) != 0
    wait_until("it has read its disk", lambda: tick(cluster, guest).disk_records, 60)
    ticks = cluster.lab.observer.ticks(cluster.guests[guest], since=killed)
    assert next(t.disk_records for t in ticks if t.disk_records) >= records
    is_sound(cluster, guest, began)
    assert pool_of(cluster, guest) == (was if point == "move.closed" else other(was))
    only_one_is_left(cluster, guest)
    cluster.switch_on(home)


def test_volume_move_can_be_cancelled_and_works_offline(cluster, guest):
    was, began = pool_of(cluster, guest), time.monotonic()
    moving = cluster.start_ctl("vol", "move", f"{was}/{guest}", other(was), "--bandwidth", "64K")
    wait_until("it has begun", lambda: any(t["state"] == "running" for t in cluster.json("task", "list")), 30)
    refused = cluster.ctl("migrate", guest, check=False)
    assert_refused(refused, Status.RETRY, "disk moved")
    cluster.ctl("task", "cancel", cluster.json("task", "list")[-1]["id"])
    assert moving.wait(60) != 0 and pool_of(cluster, guest) == was
    only_one_is_left(cluster, guest)
    is_sound(cluster, guest, began)

    cluster.ctl("destroy", guest)
    cluster.ctl("vol", "move", f"{was}/{guest}", other(was))
    only_one_is_left(cluster, guest)
    cluster.ctl("start", guest)
    is_sound(cluster, guest, time.monotonic())


def test_volume_move_fails_on_full_destination(cluster, guest):
    was, began, small = pool_of(cluster, guest), time.monotonic(), "/var/lib/gantry/small"
    boot, home = tick(cluster, guest).boot, cluster.domain(guest)["host"]
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["sh", "-c", f"mkdir {small} && mount -t tmpfs -o size=256M tmpfs {small}"])
    cluster.ctl("pool", "create", "small", f"dir:{small}")
    cluster.put_file(home, FAULT, "move.copy=pause\n")
    moving = cluster.start_ctl("vol", "move", f"{was}/{guest}", "small", "--bandwidth", "64K")
    wait_until("it copies", lambda: cluster.lab.exec(home, ["test", "-e", FAULT], check=False).returncode, 60)
    cluster.lab.exec(home, ["dd", "if=/dev/zero", f"of={small}/filler", "bs=1M"], check=False)
    cluster.put_file(home, f"{FAULT}-continue", "")
    assert "No space left on device" in moving.communicate(timeout=120)[1] and pool_of(cluster, guest) == was
    assert {t.boot for t in is_sound(cluster, guest, began)} == {boot}
    only_one_is_left(cluster, guest)


def test_volume_moves_to_local_pool_of_another_host(cluster, guest):
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", "/var/lib/gantry/local"])
    cluster.ctl("pool", "create", "local", "dir:/var/lib/gantry/local")
    began = time.monotonic()
    there = next(host for host in cluster.lab.hosts if host != cluster.domain(guest)["host"])
    cluster.ctl("migrate", guest, there, "--storage", "local")
    assert cluster.domain(guest)["host"] == there and pool_of(cluster, guest) == "local"
    back = next(host for host in cluster.lab.hosts if host != there)
    cluster.ctl("migrate", guest, back, "--storage", SECOND)
    assert cluster.domain(guest)["host"] == back and pool_of(cluster, guest) == SECOND
    is_sound(cluster, guest, began)


def test_uefi_variables_move_with_first_disk(cluster, guest):
    """They are beside it, whether its domain runs or not, and the old place keeps none."""
    name = uefi_guest.create(cluster, "efi2")
    here, there = cluster.lab.store_path(name), cluster.lab.store_path(f"{SECOND}/{name}")
    cluster.ctl("vol", "move", f"{POOL}/efi2", SECOND)
    assert uefi_guest.VARIABLE in there.read_bytes()
    wait_until("the old ones are deleted", lambda: not here.exists(), 30)
    before = there.stat().st_mtime_ns
    cluster.ctl("migrate", "efi2", "hostB")  # where they are written anew
    wait_until("QEMU uses the new ones", lambda: there.stat().st_mtime_ns > before, 10)
    cluster.ctl("destroy", "efi2")
    cluster.ctl("vol", "move", f"{SECOND}/efi2", POOL)
    assert uefi_guest.VARIABLE in here.read_bytes()
    wait_until("those there are deleted", lambda: not there.exists(), 30)
    cluster.ctl("start", "efi2")
    cluster.ctl("destroy", "efi2")
    cluster.ctl("undefine", "efi2")
