"""Tests missing storage: an empty mount point, a host that died with its leases, a server that does not answer, and
one that never returns."""

import pytest

from labkit.cluster import POOL, wait_until
from labkit.codes import Status, assert_refused

OWN = "/var/lib/gantry/own"


def refused(cluster, *args, host=None):
    done = cluster.ctl(*args, host=host, check=False)
    assert done.returncode not in (0, 64), done
    return done.stderr


def test_unmounted_pool_directory_is_detected(cluster, tmp_path):
    directory = str(tmp_path)
    cluster.ctl("pool", "create", "mounted", f"dir:{directory}", "--shared")
    cluster.lab.exec("hostB", ["mount", "-t", "tmpfs", "none", directory])
    wait_until("hostB notices", lambda: "not mounted" in cluster.ctl("pool", "list").stdout, 60)
    assert "not mounted" in refused(cluster, "vol", "create", "mounted/disk", "8M", host="hostB")
    assert not cluster.lab.exec("hostB", ["ls", "-A", directory]).stdout
    cluster.lab.exec("hostB", ["umount", directory])
    cluster.ctl("vol", "create", "mounted/disk", "8M", host="hostB")
    cluster.ctl("vol", "delete", "mounted/disk", "--yes")
    cluster.ctl("pool", "delete", "mounted")


def test_volume_leased_by_fenced_host_can_be_resized_and_deleted(cluster):
    cluster.ctl("vol", "create", f"{POOL}/gone", "64M", "--format", "raw")
    cluster.put_file("hostC", "/run/gone.cfg", cluster.guest_config("gone", "10.80.0.99"))
    cluster.ctl("create", "/run/gone.cfg", "--host", "hostC", "--no-ha", host="hostC")
    cluster.wait_state("gone", "running")
    cluster.lab.kill("hostC")
    cluster.was_fenced("hostC")
    wait_until("it is known to be dead", lambda: cluster.host("hostC")["state"] == "dead", 60)
    cluster.ctl("destroy", "gone")
    cluster.ctl("vol", "resize", f"{POOL}/gone", "80M")
    cluster.ctl("undefine", "gone")
    cluster.ctl("vol", "delete", f"{POOL}/gone", "--yes")
    cluster.switch_on("hostC")


@pytest.fixture
def moving(cluster):
    """A guest on its host's own disk."""
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", OWN])
    cluster.ctl("pool", "create", "own", f"dir:{OWN}")
    cluster.add_guest("mover", host="hostA", memory=160, mb=16, rate=1, volume_format="qcow2")
    cluster.ctl("vol", "move", f"{POOL}/mover", "own")
    yield "mover"
    cluster.lab.store("start")


def test_volume_move_to_unresponsive_storage_can_be_cancelled(cluster, moving):
    copy = cluster.lab.store_path(f"{moving}.qcow2")
    wait_until("the volume that it had is deleted", lambda: len(cluster.json("vol", "list")) == 1, 60)
    # One that has hardly begun leaves nothing either.
    cluster.start_ctl("vol", "move", f"own/{moving}", POOL, "--bandwidth", "4K")
    wait_until("it is there", copy.exists, 30)
    cluster.ctl("task", "cancel", cluster.json("task", "list")[-1]["id"])
    wait_until("it is gone", lambda: not copy.exists(), 60)
    wait_until("nobody knows it", lambda: [v["pool"] for v in cluster.json("vol", "list")] == ["own"], 60)

    begun = cluster.start_ctl("vol", "move", f"own/{moving}", POOL, "--bandwidth", "4K")

    def copies():
        return any(v["pool"] == POOL and v["state"] == "ready" for v in cluster.json("vol", "list"))

    wait_until("it copies", copies, 30)
    task = cluster.json("task", "list")[-1]["id"]
    cluster.lab.store("kill")
    cluster.ctl("task", "cancel", task)
    assert begun.wait(60) != 0
    assert cluster.domain(moving)["spec"]["disks"][0]["pool"] == "own"
    cluster.lab.store("start")
    wait_until("what was copied is gone", lambda: not copy.exists(), 180)
    wait_until("nobody knows it", lambda: [v["pool"] for v in cluster.json("vol", "list")] == ["own"], 60)
    assert cluster.lab.observer.wait_tick(cluster.guests[moving], timeout=90)


def test_pool_forget_removes_permanently_lost_storage(cluster, tmp_path):
    directory = tmp_path / "old"
    directory.mkdir()
    cluster.ctl("pool", "create", "old", f"dir:{directory}", "--shared")
    cluster.ctl("vol", "create", "old/data", "8M")
    directory.rename(directory.with_name("lost"))
    assert "clusterctl pool forget old" in refused(cluster, "vol", "delete", "old/data", "--yes")
    assert_refused(cluster.ctl("pool", "delete", "old", check=False), Status.CONSTRAINT, "clusterctl pool forget old")
    assert_refused(cluster.ctl("pool", "forget", "old", check=False), Status.NEEDS_FORCE, "'old'", "data", "--yes")
    cluster.ctl("pool", "forget", "old", "--yes")
    assert "old" not in cluster.ctl("pool", "list").stdout
