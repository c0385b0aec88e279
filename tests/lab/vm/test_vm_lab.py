"""Tests what the lab of virtual machines has to provide before anything of Gantry runs there: a SAN with two paths,
and a domain. Uses standard tools only."""

import time

from san_by_hand import on_all, paths

from labkit.cluster import wait_until
from labkit.layout import SAN_PORTALS, SAN_TARGET

GUEST = "10.80.0.50"


def test_clocks_of_hosts_run_at_the_rate_of_the_machine(cluster):
    def sample(host):
        """The host's uptime, between two readings of this machine's clock; in seconds."""
        before = time.monotonic()
        uptime = float(cluster.lab.exec(host, ["cat", "/proc/uptime"]).stdout.split()[0])
        return before, uptime, time.monotonic()

    first = {host: sample(host) for host in cluster.lab.hosts}
    time.sleep(10)
    for host, (first_before, first_uptime, first_after) in first.items():
        before, uptime, after = sample(host)
        assert 0.99 * (before - first_after) <= uptime - first_uptime <= 1.01 * (after - first_before), host


def test_multipath_survives_path_loss(cluster, disk):
    lab = cluster.lab
    lab.san("portal", number=2, up=False)
    read = ["dd", f"if=/dev/mapper/{disk}", "of=/dev/null", "bs=64k", "count=16", "iflag=direct"]
    lab.exec("hostA", read, timeout=90)
    wait_until("one path has failed", lambda: "failed" in paths(lab, "hostA", disk), 90, 1)
    lab.exec("hostA", read)
    lab.san("portal", number=2, up=True)
    wait_until("it is back", lambda: "failed" not in paths(lab, "hostA", disk), 90, 1)


def test_preempted_scsi_reservation_blocks_writes(cluster, disk):
    """SCSI-3, as a fence device uses it: write exclusive, registrants only."""
    path = f"/dev/disk/by-path/ip-{SAN_PORTALS[0]}:3260-iscsi-{SAN_TARGET}-lun-1"

    def persist(host, *args):
        cluster.lab.exec(host, ["sg_persist", "--out", "--prout-type=5", *args, path])

    def write(host):
        command = ["dd", "if=/dev/zero", f"of={path}", "bs=4096", "seek=200000", "count=1", "oflag=direct"]
        return cluster.lab.exec(host, command, check=False).returncode == 0

    persist("hostA", "--register", "--param-sark=0xa")
    persist("hostB", "--register", "--param-sark=0xb")
    persist("hostA", "--reserve", "--param-rk=0xa")
    assert write("hostA") and write("hostB") and not write("hostC")
    persist("hostB", "--preempt", "--param-rk=0xb", "--param-sark=0xa")
    assert write("hostB") and not write("hostA")
    persist("hostB", "--clear", "--param-rk=0xb")
    assert write("hostA")


def test_domain_runs_from_local_directory_pool(cluster):
    on_all(cluster.lab, lambda host: cluster.lab.exec(host, ["mkdir", "-p", "/srv/vm"]))
    cluster.ctl("pool", "create", "local", "dir:/srv/vm")
    cluster.ctl("vol", "create", "local/tiny", "16M", host="hostB")
    config = cluster.guest_config(
        "tiny", GUEST, memory=64, mb=4, rate=1, disk=False, bare=True, more=["disk = ['local/tiny,raw,xvda,rw']"]
    )
    cluster.put_file("hostB", "/run/tiny.cfg", config)
    since = time.monotonic()
    cluster.ctl("create", "/run/tiny.cfg", "--host", "hostB", host="hostB")
    assert cluster.lab.observer.wait_tick(GUEST, since=since, timeout=120)
    cluster.ctl("destroy", "tiny")
    cluster.ctl("undefine", "tiny")
    cluster.ctl("vol", "delete", "local/tiny", "--yes", host="hostB")
    cluster.ctl("pool", "delete", "local")
