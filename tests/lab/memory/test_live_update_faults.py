"""Kills the new QEMU, the agent or clusterd in each phase of a live update. Exactly one QEMU continues the guest."""

import contextlib

import pytest

from lab.migration.test_migration_matrix import CONTINUE, FAULT, arm, was_hit
from lab.support.updated_guest import UpdatedGuest
from labkit.cluster import wait_until

HOST = "hostA"
WITH_TWO_QEMUS = [
    "live-update.launched", "migrate.destination.reservation", "migrate.source.pre-copy", "migrate.source.hand-over",
    "migrate.source.verification", "migrate.destination.commitment",
]
PHASES = ["live-update.begun", *WITH_TWO_QEMUS, "live-update.committed", "live-update.replaced", "live-update.ended"]


@pytest.fixture(scope="module")
def guest(cluster):
    with UpdatedGuest(cluster, "web") as guest:
        yield guest


@pytest.fixture(autouse=True)
def leaves_nothing_behind(cluster, guest):
    before = guest.host_resources()
    yield
    cluster.wait_online(HOST)
    cluster.lab.exec(HOST, ["rm", "-f", FAULT, CONTINUE])
    wait_until(f"the host has only {before}", lambda: guest.host_resources() == before, 30)


def update_until(cluster, phase, action):
    arm(cluster, HOST, phase, action)
    cluster.ctl("live-update", "web", "--in-place", "--no-wait")
    wait_until(f"the agent is at {phase}", lambda: was_hit(cluster, HOST), 30)


@contextlib.contextmanager
def agent_held_at(cluster, phase):
    update_until(cluster, phase, "pause")
    try:
        yield
    finally:
        cluster.put_file(HOST, CONTINUE, "")


def last_update(cluster):
    return [task for task in cluster.json("task", "list", host="hostB") if task["kind"] == "live_update"][-1]


def result(cluster):
    return wait_until("the task ends", lambda: (task := last_update(cluster))["state"] != "running" and task, 90)


@pytest.mark.parametrize("phase", WITH_TWO_QEMUS)
def test_old_qemu_continues_if_new_one_dies(cluster, guest, phase):
    old = guest.only_qemu()
    with agent_held_at(cluster, phase):
        new = guest.on_host(f"cat {guest.run_dir}/?-pid")[0]
        guest.on_host(f"kill -9 {new}")
        wait_until("it has exited", lambda: guest.on_host(f"ps -o state=,nlwp= -p {new}") == ["Z", "1"], 30)
    task = result(cluster)
    assert task["state"] == "failed" and "QEMU" in task["reason"], task
    assert guest.only_qemu() == old
    guest.assert_intact()


@pytest.mark.parametrize("phase", PHASES)
def test_next_agent_completes_update(cluster, guest, phase):
    old = guest.only_qemu()
    update_until(cluster, phase, "exit")
    assert result(cluster)["state"] == "done"
    assert guest.only_qemu() != old
    guest.assert_intact()


@pytest.mark.parametrize("phase", PHASES)
def test_update_needs_no_clusterd(cluster, guest, phase):
    old = guest.only_qemu()
    with agent_held_at(cluster, phase):
        cluster.lab.service(HOST, "kill", "clusterd")
    assert result(cluster)["state"] == "done"
    cluster.wait_online(HOST)
    assert guest.only_qemu() != old
    guest.assert_intact()


def test_cancelled_update_keeps_old_qemu(cluster, guest):
    old = guest.only_qemu()
    with agent_held_at(cluster, "live-update.launched"):
        guest.on_host(f"kill -STOP $(cut -d' ' -f1 {guest.run_dir}/?-pid)")
    cluster.ctl("task", "cancel", last_update(cluster)["id"])
    assert result(cluster)["state"] != "done"
    assert guest.only_qemu() == old
    guest.assert_intact()


def test_paused_guest_does_not_run_in_a_rollback(cluster, guest):
    cluster.ctl("pause", "web")
    last = guest.observer.last_tick(guest.address)
    update_until(cluster, "live-update.launched", "exit")
    assert result(cluster)["state"] == "done"
    assert guest.observer.last_tick(guest.address) == last
    cluster.ctl("unpause", "web")
    guest.assert_intact()


def test_crash_of_old_qemu_ends_new_one_too(cluster, guest):
    with agent_held_at(cluster, "migrate.destination.reservation"):
        both = guest.qemus()
        guest.on_host(f"kill -9 $(cut -d' ' -f1 {guest.run_dir}/pid)")
    assert len(both) == 2 and result(cluster)["state"] == "failed"
    cluster.wait_state("web", "running")
    assert guest.only_qemu() not in both
