"""A guest keeps its virtual hardware, and the cluster knows its QEMU, while QEMU is upgraded under it."""

import json
import time

import pytest

from labkit.cluster import wait_until
from labkit.io_guest import qemu_arguments


def install_qemu(cluster, host, release):
    """The restart makes the agent read the record of each QEMU that it finds."""
    cluster.lab.install_qemu(host, release)
    cluster.lab.service(host, "restart", "gantry-agent")
    wait_until(f"{host} has QEMU {release}", lambda: cluster.host(host)["qemu_version"].startswith(f"{release}."), 60)
    cluster.wait_online(host)


def show(cluster, guest):
    return json.loads(cluster.ctl("show", guest, "-o", "json").stdout)


def outdated(cluster, guest):
    return [c["message"] for c in show(cluster, guest)["conditions"] if c["type"] == "qemu-outdated"]


def hardware(cluster, guest):
    arguments = qemu_arguments(cluster, guest)
    return {option: arguments[arguments.index(option) + 1] for option in ("-machine", "-accel", "-cpu", "-m")}


@pytest.fixture
def guest(cluster):
    """Booted with QEMU 7.2 on hostA, which has 10 since then, like hostC. It has not rebooted at the end."""
    for host in cluster.lab.hosts:
        install_qemu(cluster, host, "7.2")
    cluster.add_guest("old", host="hostA", bare=True, memory=64, mb=8)
    began = time.monotonic()
    for host in ("hostA", "hostC"):
        install_qemu(cluster, host, "10")
    yield "old"
    assert "VERIFY ok" in cluster.console("old", "verify", "VERIFY")
    assert len({tick.boot for tick in cluster.lab.observer.ticks(cluster.guests["old"], since=began)}) == 1
    cluster.ctl("destroy", "old")
    cluster.ctl("undefine", "old")
    cluster.ctl("vol", "delete", "vms/old", "--yes")


def test_guest_of_replaced_qemu_migrates_between_releases(cluster, guest):
    booted = hardware(cluster, guest)
    assert "older" not in cluster.ctl("migrate", guest, "hostB", "--dry-run").stdout
    message = wait_until("the domain is listed", lambda: outdated(cluster, guest), 30)[0]
    assert "QEMU 7.2." in message and "hostA has 10." in message
    assert message in cluster.ctl("cluster", "verify", check=False).stdout.replace("\n", " ")

    for host, release in (("hostC", "10."), ("hostB", "7.2."), ("hostA", "10.")):
        cluster.ctl("migrate", guest, host)
        assert show(cluster, guest)["run"]["qemu_version"].startswith(release)
        assert hardware(cluster, guest) == booted and not outdated(cluster, guest)


def test_guest_saved_after_qemu_upgrade_restores_on_both_releases(cluster, guest):
    booted = hardware(cluster, guest)
    for host in ("hostB", "hostC"):
        cluster.ctl("save", guest)
        assert "by QEMU 7.2." in cluster.ctl("restore", "--verify", guest).stdout
        cluster.ctl("restore", guest, "--host", host)
        assert hardware(cluster, guest) == booted


def test_update_that_keeps_qemu_version_marks_domain_outdated(cluster):
    """As Debian's security updates do."""
    program = "/run/lab/bin/qemu-system-x86_64"
    copy = f"cp /usr/bin/qemu-system-x86_64 {program}.new && mv {program}.new {program}"
    # QEMU looks for its modules and firmware beside its own directory.
    cluster.lab.exec("hostB", ["sh", "-c", f"ln -s /usr/lib /usr/share /run/lab && {copy}"])
    cluster.lab.service("hostB", "restart", "gantry-agent")
    cluster.wait_online("hostB")
    cluster.add_guest("patched", host="hostB", bare=True, disk=False, memory=32, mb=2)
    assert not outdated(cluster, "patched")

    cluster.lab.exec("hostB", ["sh", "-c", copy])
    assert "was updated on hostB" in wait_until("the domain is listed", lambda: outdated(cluster, "patched"), 30)[0]
    cluster.ctl("destroy", "patched")
    assert not outdated(cluster, "patched") and show(cluster, "patched")["run"] is None
    cluster.ctl("undefine", "patched")
    cluster.lab.exec("hostB", ["rm", program, "/run/lab/lib", "/run/lab/share"])
