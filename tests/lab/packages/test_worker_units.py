"""A worker under systemd, with the units of the Debian packages."""

import os
from concurrent.futures import ThreadPoolExecutor

from labkit.cluster import Cluster, wait_until
from labkit.vm_lab import SystemdLab
from test_packages import boot_id, packages


def corosync(cluster):
    return cluster.lab.exec("hostB", ["systemctl", "is-active", "corosync"], check=False).stdout.strip()


def test_corosync_runs_on_members_only():
    with SystemdLab(f"test-worker-units-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda host: lab.install_packages(host, packages()), lab.hosts))
        cluster = Cluster(lab, print, workers=["hostB"])
        cluster.create_all(pool=False, fence=False)
        assert corosync(cluster) == "inactive"
        cluster.ctl("host", "promote", "hostB")
        assert corosync(cluster) == "active"
        cluster.ctl("host", "demote", "hostB")
        wait_until("corosync has ended", lambda: corosync(cluster) == "inactive", 60, 1)
        has_key = ["test", "-e", "/etc/corosync/authkey"]
        wait_until("its key is deleted", lambda: lab.exec("hostB", has_key, check=False).returncode, 60, 1)
        boot = boot_id(cluster, "hostB")
        lab.exec("hostB", ["systemctl", "--no-block", "reboot"])
        wait_until("hostB has booted", lambda: boot_id(cluster, "hostB") not in ("", boot), 300, 1)
        cluster.wait_online("hostB", 180)
        assert corosync(cluster) == "inactive"
