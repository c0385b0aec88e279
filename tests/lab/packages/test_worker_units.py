"""A member and a worker change their roles, certificates and addresses under the units of the Debian packages."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.support import bug_report
from lab.support.certificates import curl, make_console_certificate
from labkit.cluster import Cluster, wait_until
from labkit.layout import host_address
from labkit.links import wait_no_conditions
from labkit.vm_lab import SystemdLab
from test_packages import boot_id, packages


def corosync(cluster):
    return cluster.lab.exec("hostB", ["systemctl", "is-active", "corosync"], check=False).stdout.strip()


@pytest.fixture(scope="module")
def cluster():
    with SystemdLab(f"test-worker-units-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda host: lab.install_packages(host, packages()), lab.hosts))
        cluster = Cluster(lab, print, workers=["hostB"])
        cluster.create_all(pool=False, fence=False)
        yield cluster


def test_corosync_runs_on_members_only(cluster):
    lab = cluster.lab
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


def test_sandboxed_clusterd_collects_the_journal_without_the_audit_log(cluster):
    cluster.ctl("user", "create", "audited", "--no-password", host="hostA")
    report = bug_report.collect(cluster.lab, "hostA")
    assert "[QUORUM]" in report["hosts/hostA/journal-corosync.log"]
    for host in cluster.hosts:
        assert "has connected" in report[f"hosts/{host}/journal-gantry-agent.log"], report["missing.txt"]
        assert "kernel: " in report[f"hosts/{host}/journal-kernel.log"]
        journal = report[f"hosts/{host}/journal-clusterd.log"]
        assert "systemd[1]: " in journal and "gantry-audit" not in journal


def test_sandboxed_daemons_replace_certificates(cluster, tmp_path):
    make_console_certificate(cluster, tmp_path)
    cluster.ctl("cert", "set", "/run/chain.pem", "/run/key.pem", host="hostA")
    assert curl(cluster, "hostA", "console.example.org", "/run/root.crt")
    cluster.ctl("cert", "rotate-ca", host="hostA", timeout=180)
    for host in cluster.hosts:
        wait_until(f"{host} has the new CA", lambda host=host: curl(cluster, host, host), 120, 1)


def test_sandboxed_clusterd_restarts_corosync_for_a_new_address(cluster):
    former = host_address("hostA")
    new = f"{former}1"
    cluster.lab.set_addresses("hostA", former, new)
    cluster.ctl("host", "link", "set", f"hostA={new}", host="hostA", timeout=240)
    assert new in cluster.lab.exec("hostA", ["corosync-cfgtool", "-s"]).stdout
    assert new in cluster.lab.exec("hostA", ["cat", "/etc/gantry/host.yaml"]).stdout
    wait_until("its certificate has the address", lambda: curl(cluster, "hostA", new), 120, 1)
    cluster.wait_online("hostB", 180)
    wait_no_conditions(cluster)
