"""What survives a live update. The firewall, the TPM, XenStore and incremental backups have a test in their suites."""

import select
import subprocess

import pytest

from lab.migration.test_migration_matrix import CONTINUE, arm, was_hit
from lab.support.updated_guest import UpdatedGuest
from labkit.cluster import POOL, console_talk, wait_until

RECORDS_PER_CLUSTER = 128
VNC_GREETING = "import socket; print(socket.create_connection(('127.0.0.1', 5907), 5).recv(3).decode())"


@pytest.fixture(scope="module")
def guest(cluster):
    with UpdatedGuest(cluster, "web", more=["maxvcpus = 2"]) as guest:
        yield guest


def memory_file(guest):
    return guest.on_host(f"stat -L -c %d:%i /proc/{guest.only_qemu()}/fd/4")


def test_guest_continues_in_new_qemu_on_the_same_memory(cluster, guest):
    before, memory, resources = guest.domain(), memory_file(guest), guest.host_resources()
    for _ in range(2):
        guest.update()
        guest.assert_intact()
    assert memory_file(guest) == memory and guest.host_resources() == resources
    assert 0 < int(cluster.json("task", "list")[-1]["figures"]["transferred_bytes"]) < 4 << 20
    assert [guest.domain()[key] for key in ("host", "generation")] == [before["host"], before["generation"]]
    assert guest.on_host(f"ps -o uid= -p {guest.only_qemu()}") != ["0"]


def test_new_qemu_reads_clusters_that_were_allocated_after_its_start(cluster):
    """QEMU's NFS client learns the length of a file only when it opens it."""
    with UpdatedGuest(cluster, "grows", extra="gw.disk_ms=15") as guest:
        arm(cluster, "hostA", "migrate.destination.reservation", "pause")
        update = cluster.start_ctl("live-update", "grows", "--in-place")
        wait_until("the new QEMU has opened the image", lambda: was_hit(cluster, "hostA"), 30)
        wanted = guest.observer.wait_tick(guest.address).disk_records + RECORDS_PER_CLUSTER
        wait_until("the image grows", lambda: guest.observer.wait_tick(guest.address).disk_records > wanted, 30)
        cluster.put_file("hostA", CONTINUE, "")
        assert update.wait(90) == 0, update.stderr.read()
        cluster.lab.exec("hostA", ["rm", "-f", CONTINUE])
        guest.assert_intact()


def test_open_console_stays_connected(cluster, guest):
    argv = ["clusterctl", "console", "web"]
    console = cluster.lab.spawn("hostB", argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert select.select([console.stdout], [], [], 30)[0]
    guest.update()
    assert console_talk(console, "echo STILL''HERE", "STILLHERE", 30)


def test_paused_guest_stays_paused(cluster, guest):
    cluster.ctl("pause", "web")
    last = guest.observer.last_tick(guest.address)
    guest.update()
    guest.update()
    cluster.ctl("snapshot", "create", "web", "paused")
    cluster.ctl("snapshot", "delete", "web", "paused", "--yes")
    assert guest.domain()["state"] == "paused" and guest.observer.last_tick(guest.address) == last
    cluster.ctl("unpause", "web")
    guest.assert_intact()


def test_devices_are_plugged_between_updates(cluster, guest):
    taps = guest.host_resources()["taps"]
    guest.update()
    cluster.ctl("vol", "create", f"{POOL}/more", "8M")
    cluster.ctl("block-attach", "web", f"{POOL}/more,raw,xvdb,rw")
    cluster.ctl("network-attach", "web", "mac=00:16:3e:00:00:77")
    cluster.ctl("vcpu-set", "web", "2")
    guest.update()
    assert guest.host_resources()["taps"] == taps + 1
    cluster.ctl("network-detach", "web", "00:16:3e:00:00:77")
    cluster.ctl("block-detach", "web", "xvdb")
    guest.update()
    assert guest.host_resources()["taps"] == taps
    guest.assert_intact()


def test_migration_and_save_after_update_carry_the_memory(cluster, guest):
    guest.update()
    cluster.ctl("migrate", "web", "hostB")
    guest.assert_intact()
    guest.update()
    cluster.ctl("save", "web")
    cluster.ctl("restore", "web")
    guest.update()
    guest.assert_intact()


@pytest.mark.parametrize("pool, options", [("local", []), ("replicated", ["--replicas", "2"])])
def test_guest_with_disk_on_its_host_is_updated(cluster, pool, options):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", f"/var/lib/gantry/{pool}"])
    cluster.ctl("pool", "create", pool, f"dir:/var/lib/gantry/{pool}", *options)
    cluster.ctl("vol", "create", f"{pool}/disk", "16M", "--format", "raw", host="hostA")
    with UpdatedGuest(cluster, pool, host=None, disk=False, more=[f"disk = ['{pool}/disk,raw,xvda,rw']"]) as guest:
        guest.update()
        guest.update()
        guest.assert_intact()


def test_display_keeps_its_tcp_port(cluster):
    display = "vfb = ['vnc=1,vnclisten=127.0.0.1,vncdisplay=7,vncunused=0,vncpasswd=sesame']"
    with UpdatedGuest(cluster, "desk", more=[display]) as guest:
        for _ in range(2):
            guest.update()
            wait_until("it answers", lambda: guest.on_host(f'/usr/bin/python3 -c "{VNC_GREETING}"') == ["RFB"], 30)


def test_guest_goes_from_qemu_7_2_to_10_and_back(cluster):
    def install(release):
        cluster.lab.install_qemu("hostC", release)
        wait_until("it is probed", lambda: cluster.host("hostC")["qemu_version"].startswith(release), 90)
        cluster.wait_online("hostC")

    install("7.2")
    with UpdatedGuest(cluster, "old", host="hostC") as guest:
        for release in ("10", "7.2"):
            install(release)
            guest.update()
            running = guest.on_host(f"/proc/{guest.only_qemu()}/exe --version")[3]
            assert running.startswith(release) and guest.domain()["run"]["qemu_version"] == running
            guest.assert_intact()
