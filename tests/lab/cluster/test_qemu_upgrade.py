"""Upgrades a cluster from QEMU 7.2 to 10 as docs/admin/upgrade.md says. The tests depend on each other, in order."""

import json
import shlex
import time

import pytest

from lab.support import failover
from lab.support.labs import make_lab
from labkit import qemu_release
from labkit.cluster import wait_until

HOOKS = "/etc/gantry/maintenance.d"
GUESTS = {"vm1": "hostA", "vm2": "hostC", "saved": "hostB"}


@pytest.fixture(scope="module")
def cluster():
    with make_lab("qemu-upgrade") as lab:
        for host in lab.hosts:
            lab.install_qemu(host, "7.2")
        yield failover.make_cluster(lab, GUESTS)


def release_of(cluster, name):
    """Of the process itself, and as the cluster has recorded it."""
    domain = wait_until(f"{name} has a pid", lambda: (d := cluster.domain(name)).get("report", {}).get("pid") and d, 30)
    actual = cluster.lab.exec(domain["host"], [f"/proc/{domain['report']['pid']}/exe", "--version"]).stdout.split()[3]
    wait_until(f"{name} is recorded with {actual}", lambda: cluster.domain(name)["run"]["qemu_version"] == actual, 30)
    return actual.split(".")[0]


def wait_for_qemu(cluster, host, release):
    def is_probed():
        found = cluster.host(host)
        return found["qemu_version"].startswith(release) and not found.get("probing")

    wait_until(f"{host} has QEMU {release}", is_probed, 90)


def outdated(cluster):
    findings = json.loads(cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout)["findings"]
    return [finding for finding in findings if finding["kind"] == "qemu-outdated"]


def test_roll_upgrades_qemu_under_running_guests(cluster):
    cluster.ctl("save", "saved")
    address = cluster.guests.pop("saved")
    cluster.saved = address, cluster.lab.observer.last_tick(address)
    watch = failover.Watch(cluster)
    assert {release_of(cluster, name) for name in cluster.guests} == {"7"}

    # An administrator was too quick on hostC.
    cluster.lab.install_qemu("hostC", "10")
    wait_for_qemu(cluster, "hostC", "10")
    assert "vm2" in str(wait_until("vm2 is listed", lambda: outdated(cluster), 30))

    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", HOOKS])
        cluster.put_file(host, f"{HOOKS}/qemu", f"#!/bin/sh\nexec {shlex.join(qemu_release.argv('10'))}\n")
        cluster.lab.exec(host, ["chmod", "755", f"{HOOKS}/qemu"])
    cluster.ctl("cluster", "roll", timeout=400)

    for host in cluster.hosts:
        wait_for_qemu(cluster, host, "10")
    assert {release_of(cluster, name) for name in cluster.guests} == {"10"}
    assert not outdated(cluster)
    watch.check()


def test_domain_saved_with_qemu_7_2_continues_with_10(cluster):
    address, before = cluster.saved
    began = time.monotonic()
    cluster.ctl("start", "saved")
    observer = cluster.lab.observer

    def has_written():
        tick = observer.wait_tick(address, since=time.monotonic())
        return tick and tick.disk_records > before.disk_records + 10 and tick

    assert wait_until("it writes to its disk", has_written, 60).boot == before.boot
    assert release_of(cluster, "saved") == "10" and not observer.faults(address, since=began)
    cluster.guests["saved"] = address


def test_host_rolled_back_to_qemu_7_2_takes_its_domain_back(cluster):
    watch = failover.Watch(cluster)
    cluster.ctl("host", "drain", "hostA", timeout=200)
    cluster.lab.install_qemu("hostA", "7.2")
    cluster.ctl("host", "return", "hostA")
    wait_until("vm1 is back", lambda: cluster.domain("vm1")["host"] == "hostA", 120)
    cluster.wait_state("vm1", "running")
    assert release_of(cluster, "vm1") == "7"
    watch.check_guest("vm1", (0,))
