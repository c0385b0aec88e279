"""Saves domains on one host and restores them on another, with damaged files, full disks, and failing agents and
hosts."""

import subprocess
import time

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import TREE

FAULT = "/run/gantry/fault"


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("sleeper", host="hostA", memory=160, mb=32)
    return "sleeper"


def files(cluster):
    """What there is of images in the pool."""
    return sorted(path.name for path in cluster.lab.store_path().iterdir() if ".image" in path.name)


def goes_on(cluster, guest, began):
    """The same guest, not one that has booted."""
    assert cluster.lab.observer.wait_tick(
        cluster.guests[guest], since=time.monotonic(), timeout=20
    ), "the guest is silent"
    boots = {tick.boot for tick in cluster.lab.observer.ticks(cluster.guests[guest], since=began)}
    assert len(boots) == 1, f"the guest booted again: {boots}"
    assert not cluster.lab.observer.faults(cluster.guests[guest], since=began)


def flip(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))


def test_domain_saved_on_one_host_restores_on_another(cluster, guest):
    began = time.monotonic()
    task = cluster.json("save", guest)["task"]
    assert (task["state"], task["volume"]) == ("done", "vms/sleeper"), task
    assert cluster.domain(guest)["state"] == "stopped" and files(cluster) == ["sleeper.image"]
    assert "sleeper.image" not in cluster.ctl("vol", "list").stdout
    wait_until("hostC knows it, too", lambda: cluster.domain(guest, seen_from="hostC")["state"] == "stopped", 30)
    assert "is intact" in cluster.ctl("restore", "--verify", guest, host="hostC").stdout

    image = cluster.lab.store_path("sleeper.image")
    flip(image, image.stat().st_size // 2)
    for arguments in (("--verify",), ("--host", "hostB")):
        done = cluster.ctl("restore", guest, *arguments, check=False)
        assert done.returncode != 0 and "chunk" in done.stderr and "checksum" in done.stderr, done.stderr
    assert cluster.domain(guest)["state"] == "stopped" and files(cluster) == ["sleeper.image"]
    flip(image, image.stat().st_size // 2)

    cluster.ctl("restore", guest, "--host", "hostB")
    assert cluster.domain(guest)["host"] == "hostB"
    goes_on(cluster, guest, began)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)
    wait_until("the image is deleted", lambda: not files(cluster) and not cluster.json("image", "list"), 30)


def test_restoring_saved_image_twice_requires_force(cluster, guest):
    began = time.monotonic()
    cluster.ctl("save", guest, "vms/once")
    cluster.ctl("restore", "vms/once", "--keep", "--paused")
    assert cluster.domain(guest)["state"] == "paused" and files(cluster) == ["once.image"]
    cluster.ctl("unpause", guest)
    goes_on(cluster, guest, began)
    done = cluster.ctl("restore", "vms/once", check=False)
    assert_refused(done, Status.NEEDS_FORCE, "clusterctl start", "--force")
    # The old file in the place of a new one is found out, too.
    cluster.ctl("save", guest)
    new, old = cluster.lab.store_path("sleeper.image"), cluster.lab.store_path("once.image")
    content = new.read_bytes()
    new.write_bytes(old.read_bytes())
    done = cluster.ctl("restore", guest, check=False)
    assert done.returncode != 0 and "the image was replaced" in done.stderr, done.stderr
    new.write_bytes(content)
    cluster.ctl("restore", guest)
    goes_on(cluster, guest, began)
    cluster.ctl("image", "delete", "vms/once", "--yes")
    wait_until("the image is deleted", lambda: not files(cluster), 30)


def test_save_to_full_disk_leaves_domain_running(cluster, guest):
    home, began = cluster.domain(guest)["host"], time.monotonic()
    cluster.lab.exec(home, ["mkdir", "-p", "/run/small"])
    cluster.lab.exec(home, ["mount", "-t", "tmpfs", "-o", "size=8m", "none", "/run/small"])
    done = cluster.ctl("save", guest, "/run/small/x", check=False)
    assert done.returncode != 0 and "No space left" in done.stderr, done.stderr
    goes_on(cluster, guest, began)
    assert not cluster.lab.exec(home, ["ls", "/run/small"]).stdout
    cluster.wait_state(guest, "running")  # it was paused when the save was given up
    # Nothing of the save is left in its QEMU either.
    cluster.ctl("migrate", guest, next(host for host in cluster.lab.hosts if host != home))
    goes_on(cluster, guest, began)


def test_save_to_name_of_existing_file_leaves_that_file(cluster, guest):
    existing = cluster.lab.store_path("taken.image")
    existing.write_bytes(b"of another cluster")
    try:
        done = cluster.ctl("save", guest, "vms/taken", check=False)
        assert done.returncode != 0 and "already exists" in done.stderr, done.stderr
        wait_until("the failed save is cleaned up", lambda: not cluster.json("image", "list"), 30)
        assert files(cluster) == ["taken.image"] and existing.read_bytes() == b"of another cluster"
        cluster.wait_state(guest, "running")
    finally:
        existing.unlink(missing_ok=True)


@pytest.mark.parametrize("point", ["copy", "finish"])
def test_guest_survives_agent_crash_during_save(cluster, guest, point):
    home, began = cluster.domain(guest)["host"], time.monotonic()
    cluster.put_file(home, FAULT, f"save.{point}=exit\n")
    done = cluster.ctl("save", guest, check=False)
    assert done.returncode != 0 and "restarted" in done.stderr, done.stderr
    goes_on(cluster, guest, began)
    wait_until("no half file is left", lambda: not files(cluster), 60)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)


@pytest.mark.parametrize("point", ["feed", "used"])
def test_guest_survives_agent_crash_during_restore(cluster, guest, point):
    home, began = cluster.domain(guest)["host"], time.monotonic()
    cluster.ctl("save", guest)
    cluster.put_file(home, FAULT, f"restore.{point}=exit\n")
    cluster.ctl("restore", guest, "--host", home)
    goes_on(cluster, guest, began)
    wait_until("the image is deleted", lambda: not files(cluster), 60)


def test_host_failure_during_save_leaves_no_partial_image(cluster, guest):
    home = cluster.domain(guest)["host"]
    cluster.put_file(home, FAULT, "save.copy=pause\n")
    client_host = next(host for host in cluster.lab.hosts if host != home)
    save = cluster.start_ctl("save", guest, host=client_host)
    wait_until(
        "the copy has begun", lambda: cluster.lab.exec(home, ["test", "-e", FAULT], check=False).returncode != 0, 60
    )
    assert files(cluster) == ["sleeper.image.part"]
    killed = time.monotonic()
    cluster.lab.kill(home)
    assert save.wait(120) != 0
    wait_until(
        "it runs elsewhere",
        lambda: (lambda d: d["state"] == "running" and d["host"] != home)(cluster.domain(guest)),
        60,
    )
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=killed, timeout=60)
    wait_until("no half file is left", lambda: not files(cluster), 60)
    cluster.ctl("shutdown", guest)
    checked = subprocess.run(
        [TREE / "tests/lab/support/guest/disklog", cluster.lab.store_path(f"{guest}.raw")],
        capture_output=True,
        text=True,
    )
    assert checked.returncode == 0, checked.stdout + checked.stderr


def test_stopped_domain_is_migrated_offline(cluster, guest):
    cluster.ctl("destroy", guest, check=False)
    alive = [host["name"] for host in cluster.lab.status()["hosts"] if host["power"] == "on"]
    last = cluster.domain(guest)["last_host"]
    there = next(host for host in alive if host != last)
    cluster.ctl("migrate", "--cold", guest, there)
    cluster.ctl("start", guest)
    assert cluster.domain(guest)["host"] == there
