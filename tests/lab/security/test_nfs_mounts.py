"""Tests NFS pools that the kernel mounts. hostA does that, and hostB uses libnfs."""

import contextlib
import os

import pytest

from lab.support.disk_writer import SECTOR, DiskWriter, create_domain, open_to_others
from labkit.cluster import STORE, wait_until
from labkit.vm_lab import vm_cluster


@pytest.fixture(scope="module")
def cluster(request):
    with vm_cluster(request.config.getoption("--vm-lab"), "test-nfs", hosts=2) as cluster:
        cluster.lab.exec("hostB", ["sed", "-i", 's/^#nfs_mount:.*/nfs_mount: "off"/', "/etc/gantry/host.yaml"])
        cluster.lab.service("hostB", "restart", "gantry-agent")
        cluster.wait_online("hostB")
        yield cluster


def add_pool(cluster, name, export, scheme="nfs"):
    """Returns its directory on the server."""
    path = cluster.lab.state / export / name
    path.mkdir()
    if export == "squashed":
        os.chown(path, 65534, 65534)
    cluster.ctl("pool", "create", name, f"{scheme}://{STORE}/{export}/{name}", host="hostA")
    return path


def mount_options(cluster, pool):
    lines = cluster.lab.exec("hostA", ["cat", "/proc/mounts"]).stdout.splitlines()
    return {option for line in lines if line.split()[0].endswith(f"/{pool}") for option in line.split()[3].split(",")}


def is_lost(cluster, pool):
    return pool in cluster.host("hostA")["lost_pools"]


@contextlib.contextmanager
def silent_server(cluster):
    """hostA's frames for the server get lost."""
    neighbour = [STORE, "dev", "eth0"]
    cluster.lab.exec("hostA", ["ip", "neigh", "replace", *neighbour, "lladdr", "02:00:00:00:00:99"])
    try:
        yield
    finally:
        cluster.lab.exec("hostA", ["ip", "neigh", "delete", *neighbour])


@pytest.mark.parametrize("export, version", [("low-ports", "3"), ("only-v4", "4.2")])
def test_pool_is_mounted_privately_until_it_is_deleted(cluster, export, version):
    pool = f"on-{export}"
    add_pool(cluster, pool, export)
    assert {f"vers={version}", "nosuid", "nodev", "noexec", "hard"} <= mount_options(cluster, pool)
    assert cluster.lab.exec("hostA", ["stat", "-c", "%a %u", "/run/gantry/nfs"]).stdout == "700 0\n"
    cluster.ctl("pool", "delete", pool)
    wait_until("it is unmounted", lambda: not mount_options(cluster, pool), 90, 1)


def test_domain_migrates_between_kernel_client_and_libnfs_with_root_squash(cluster):
    path = add_pool(cluster, "mixed", "squashed")
    guest = DiskWriter(cluster, "migrates", "mixed", path)
    for host in ("hostB", "hostA"):
        cluster.ctl("migrate", guest.name, host, timeout=180)
        guest.wait_write()
        guest.assert_unprivileged()
        assert ("/run/gantry/nfs/" in guest.read_proc("cmdline")) == (host == "hostA")
    cluster.ctl("save", guest.name, timeout=180)
    assert open_to_others(path) == []


def test_linked_clone_runs_with_both_clients(cluster):
    cluster.ctl("vol", "create", "vms/base", "1M")
    create_domain(cluster, "base", "vms/base,qcow2,xvda,rw", "--no-start")
    cluster.ctl("template", "create", "base", "--from", "base")
    cluster.ctl("clone", "base", "linked", "--no-start")
    cluster.ctl("start", "linked", "--host", "hostB")
    cluster.ctl("migrate", "linked", "hostA", timeout=180)
    cluster.ctl("destroy", "linked")
    cluster.ctl("snapshot", "create", "linked", "offline")
    cluster.ctl("snapshot", "delete", "linked", "offline", "--yes")
    cluster.ctl("vol", "resize", "vms/linked", "2M", host="hostA")
    cluster.lab.store_path("backups").mkdir()
    repository = (f"nfs://{STORE}/pool/backups", "--key-file", "/etc/gantry/nas.key")
    cluster.ctl("repo", "create", "nas", *repository, host="hostA")
    cluster.ctl("backup", "create", "linked", timeout=180)
    cluster.ctl("vol", "export", "vms/linked", "/run/linked.raw", host="hostA")
    cluster.ctl("block-detach", "linked", "xvda")
    guest = DiskWriter(cluster, "plugs", "vms", cluster.lab.store_path())
    cluster.ctl("block-attach", guest.name, "vms/linked,qcow2,xvdb,rw")
    assert cluster.domain(guest.name)["state"] == "running"
    cluster.ctl("destroy", guest.name)


@pytest.mark.parametrize("scheme", ["nfs", "nfs4"])
def test_hung_server_hangs_no_daemon_and_gets_no_write_of_destroyed_domain(cluster, scheme):
    lab, pool, local = cluster.lab, f"hangs-{scheme}", f"local-{scheme}"
    path = add_pool(cluster, pool, "low-ports", scheme)
    ends, stays = (DiskWriter(cluster, f"{name}-{scheme}", pool, path) for name in ("ends", "stays"))
    hangs = lab.services("hostA")["gantry-agent"]["hangs"]
    with silent_server(cluster):
        wait_until("the pool is lost", lambda: is_lost(cluster, pool), 90, 1)
        lab.service("hostA", "restart", "gantry-agent")
        lab.exec("hostA", ["mkdir", f"/run/{local}"])
        create = ("pool", "create", local, f"dir:/run/{local}")
        wait_until("the agent is back", lambda: cluster.ctl(*create, host="hostA", check=False).returncode == 0, 90, 1)
        cluster.ctl("vol", "create", f"{local}/disk", "1M", host="hostA")
        cluster.ctl("destroy", ends.name, timeout=180)
        assert lab.exec("hostA", ["pgrep", f"qemu:{ends.name}"], check=False).returncode == 1
        ends.write(SECTOR, b"next")  # as its next host would
    stays.wait_write()
    stays.wait_write()  # all that was queued in their common connection has arrived
    assert ends.counter() == b"next"
    assert lab.services("hostA")["gantry-agent"]["hangs"] == hangs
    cluster.ctl("destroy", stays.name)
