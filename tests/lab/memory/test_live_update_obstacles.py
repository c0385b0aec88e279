"""Live updates of guests whose QEMU or storage is in trouble. The update may fail or wait, but the guest survives."""

import time

from lab.support.updated_guest import UpdatedGuest
from labkit.cluster import wait_until

SMALL_POOL = "/var/lib/gantry/small"


def begin_update(cluster, name):
    cluster.ctl("live-update", name, "--in-place", "--no-wait")
    return cluster.json("task", "list")[-1]["id"]


def state_of(cluster, task_id):
    return next(task["state"] for task in cluster.json("task", "list") if task["id"] == task_id)


def result_of(cluster, task_id):
    return wait_until("the task ends", lambda: (state := state_of(cluster, task_id)) != "running" and state, 90)


def test_unresponsive_qemu_survives_its_failed_update(cluster):
    with UpdatedGuest(cluster, "hung") as guest:
        old = guest.only_qemu()
        guest.on_host(f"kill -STOP {old}")
        task = begin_update(cluster, "hung")
        wait_until("the new QEMU has started", lambda: len(guest.qemus()) == 2, 30)
        cluster.ctl("task", "cancel", task)
        assert result_of(cluster, task) == "cancelled"
        assert guest.only_qemu() == old
        guest.on_host(f"kill -CONT {old}")
        guest.update()
        guest.assert_intact()


def test_update_waits_for_guest_whose_pool_is_full(cluster):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mount", "--mkdir", "-t", "tmpfs", "-o", "size=64M", "small", SMALL_POOL])
    cluster.ctl("pool", "create", "small", f"dir:{SMALL_POOL}")
    cluster.ctl("vol", "create", "small/disk", "32M", "--format", "raw", "--host", "hostA")
    with UpdatedGuest(cluster, "full", disk=False, more=["disk = ['small/disk,raw,xvda,rw']"]) as guest:
        guest.on_host(f"cat /dev/zero > {SMALL_POOL}/filler")
        cluster.wait_state("full", "paused")
        task = begin_update(cluster, "full")
        time.sleep(5)
        assert state_of(cluster, task) == "running"
        guest.on_host(f"rm {SMALL_POOL}/filler")
        assert result_of(cluster, task) == "done"
        guest.assert_intact()
