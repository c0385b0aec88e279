"""Loses all hosts with their disks, and restores the cluster from its backup (docs/admin/disaster.md)."""

import subprocess
import time

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address

BACKUP = "/var/log/gantry/cluster.backup"  # on a disk that is not burned below


@pytest.fixture(scope="module")
def cluster():
    with make_lab("disaster") as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


def burn(cluster, *hosts):
    """They were lost, and are there again with nothing on their system disks."""
    cluster.lab.kill(*hosts)
    for host in hosts:
        cluster.lab.wipe(host)
        cluster.lab.on(host)


def restore(cluster, host, file=BACKUP, check=True):
    own = ["--host-name", host, "--address", host_address(host), "--uplink", "eth1", "--accel", cluster.accel]
    return cluster.ctl("cluster", "restore", file, *own, cluster.passphrase(host), host=host, check=check)


def join(cluster, host, by):
    token = cluster.ctl("cluster", "token", host=by).stdout.split()[-1]
    own = ["--host-name", host, "--address", host_address(host), "--uplink", "eth1", "--accel", cluster.accel]
    cluster.ctl("cluster", "join", host_address(by), "--replace", "--token", token, *own, host=host)


def test_cluster_backup_is_complete_private_and_overwrites_nothing(cluster):
    output = cluster.ctl("cluster", "backup", BACKUP, cluster.passphrase("hostB"), host="hostB")
    path = cluster.lab.host_path("hostB", BACKUP)
    assert "keys and passwords" in output.stdout
    assert path.stat().st_mode & 0o777 == 0o600 and b"PRIVATE KEY" not in path.read_bytes()
    before = path.read_bytes()
    again = cluster.ctl("cluster", "backup", BACKUP, cluster.passphrase("hostB"), host="hostB", check=False)
    assert again.returncode == Status.EXISTS and "--force" in again.stderr and path.read_bytes() == before
    member = restore(cluster, "hostB", check=False)
    assert_refused(member, Status.EXISTS, "'hostB'", "'demo'")


# Connects to clusterd's port of a host as soon as something listens there, as ten members do that miss the host.
MEMBERS_RECONNECT = """
import socket, sys, time
connections = []
print("dialing", flush=True)
for _ in range(20000):
    try:
        connections.append(socket.create_connection((sys.argv[1], 8001), timeout=1))
    except OSError:
        time.sleep(0.003)
    if len(connections) == 10:
        break
"""


def test_founding_host_can_be_replaced_after_loss(cluster):
    """Another member has the CA's key, too, and lets it in again. The members that try to reconnect to the lost host
    do not make its ports seem closed."""
    cluster.lab.kill("hostA")
    wait_until("hostA is confirmed dead", lambda: cluster.host("hostA", "hostB")["state"] == "dead", 90)
    burn(cluster, "hostA")
    argv = ["python3", "-c", MEMBERS_RECONNECT, host_address("hostA")]
    with cluster.lab.spawn("hostC", argv, stdout=subprocess.PIPE) as members:
        assert members.stdout.readline()
        join(cluster, "hostA", by="hostB")
    cluster.wait_synced(host="hostB")


def test_cluster_is_restored_from_backup_after_losing_all_hosts(cluster):
    cluster.add_guest("web1", host="hostA")
    cluster.add_guest("web2", host="hostB")
    cluster.ctl("destroy", "web2")
    before = {name: cluster.domain(name) for name in ("web1", "web2")}
    authority = cluster.lab.host_path("hostA", "/etc/gantry/pki/ca.crt").read_bytes()
    cluster.ctl("cluster", "backup", BACKUP, "--force", cluster.passphrase("hostA"), host="hostA")
    burn(cluster, *cluster.lab.hosts)

    file = cluster.lab.host_path("hostA", BACKUP)
    whole = file.read_bytes()
    file.write_bytes(whole[:-1])
    damaged = restore(cluster, "hostA", check=False)
    assert_refused(damaged, Status.BAD_DATA, "damaged")
    assert not cluster.lab.host_path("hostA", "/etc/gantry/host.yaml").exists()
    file.write_bytes(whole)

    output = restore(cluster, "hostA").stdout
    assert "'clusterctl start DOMAIN': web1\n" in output, output
    assert cluster.lab.host_path("hostA", "/etc/gantry/pki/ca.crt").read_bytes() == authority
    time.sleep(5)  # the leader would have started an HA domain by now
    for name, old in before.items():
        now = cluster.domain(name, "hostA")
        assert now["state"] == "stopped" and now["spec"]["uuid"] == old["spec"]["uuid"], now

    started = time.monotonic()
    cluster.ctl("start", "web1", host="hostA")
    assert cluster.lab.observer.wait_tick(cluster.guests["web1"], since=started, timeout=60), "its disk is there"
    for host in ("hostB", "hostC"):
        join(cluster, host, by="hostA")
    cluster.wait_synced()
    cluster.ctl("migrate", "web1", "hostC", host="hostA")
    cluster.wait_state("web1", "running", 30, "hostC")


def test_old_host_is_excluded_from_restored_cluster(cluster):
    """Not all were lost: hostC comes back with its old disk after hostA began again without it."""
    cluster.ctl("cluster", "backup", BACKUP, "--force", cluster.passphrase("hostA"), host="hostA")
    cluster.lab.kill("hostB", "hostC")
    burn(cluster, "hostA")
    restore(cluster, "hostA")
    cluster.lab.on("hostC")

    def knows():
        return "recovered without host hostC" in cluster.cluster_status("hostC").get("log_state", "")

    wait_until("hostC learns it", knows, 60)
    assert cluster.is_quorate("hostA")


def test_old_host_is_excluded_by_a_member_without_a_quorum(cluster):
    """hostB has been off since the restore of the test before."""
    cluster.lab.service("hostA", "stop", "corosync")
    wait_until("hostA has no quorum", lambda: not cluster.is_quorate("hostA"), 60)
    cluster.lab.on("hostB")

    def knows():
        return "recovered without host hostB" in cluster.cluster_status("hostB").get("log_state", "")

    wait_until("hostB learns it", knows, 60)
    assert not cluster.is_quorate("hostA")
