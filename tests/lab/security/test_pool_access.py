"""Tests that no pool makes QEMU root, and that other users can read nothing in a pool. The NFS client is libnfs."""

import pytest

from lab.support.disk_writer import DiskWriter, create_domain, open_to_others
from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until


@pytest.fixture(scope="module")
def cluster():
    with make_lab("pool-access", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.ctl("pool", "create", "low", f"{STORE}:/low-ports")
        yield cluster


def make_directory(cluster, kind, name):
    """Returns its target and its path."""
    if kind == "nfs":
        target, path = f"nfs://{STORE}/pool/{name}", cluster.lab.store_path(name)
    else:
        target, path = f"dir:/var/lib/gantry/{name}", cluster.lab.host_path("hostA", f"/var/lib/gantry/{name}")
    path.mkdir(mode=0o755)
    return target, path


def nft_rules(cluster):
    return cluster.lab.exec("hostA", ["nft", "list", "ruleset"]).stdout


def test_unprivileged_qemu_reconnects_to_export_that_wants_reserved_port(cluster):
    guest = DiskWriter(cluster, "reconnects", "low", cluster.lab.state / "low-ports")
    guest.assert_unprivileged()
    cluster.lab.exec("hostA", ["nft", "flush", "ruleset"])
    wait_until("the rule is restored", lambda: "gantry_nfs" in nft_rules(cluster), 30)
    cluster.lab.store("kill")
    cluster.lab.store("start")
    guest.wait_write()
    cluster.ctl("destroy", guest.name)
    wait_until("no user has reserved ports", lambda: "gantry_nfs" not in nft_rules(cluster), 30)


def test_running_domain_moves_to_export_that_wants_reserved_port(cluster):
    guest = DiskWriter(cluster, "moves", "vms", cluster.lab.store_path())
    cluster.ctl("vol", "move", "vms/moves", "low")
    guest.path = cluster.lab.state / "low-ports/moves.raw"
    guest.wait_write()
    guest.assert_unprivileged()
    cluster.ctl("destroy", guest.name)


@pytest.mark.parametrize("kind", ["dir", "nfs"])
def test_nothing_in_pool_or_repository_is_open_to_others(cluster, kind):
    target, pool = make_directory(cluster, kind, f"pool-{kind}")
    cluster.ctl("pool", "create", kind, target)
    target, repository = make_directory(cluster, kind, f"repo-{kind}")
    cluster.ctl("repo", "create", kind, target, "--key-file", f"/etc/gantry/{kind}.key")
    DiskWriter(cluster, kind, kind, pool)
    cluster.ctl("backup", "create", kind, "--to", kind)
    cluster.ctl("save", kind, f"{kind}/memory")
    (pool / "adopted.raw").write_bytes(bytes(1 << 20))
    cluster.ctl("vol", "adopt", f"{kind}/adopted")
    for directory in (pool, repository):
        assert open_to_others(directory) == []
        assert directory.stat().st_mode & 0o006 == 0


@pytest.mark.parametrize("kind", ["dir", "nfs"])
def test_modes_of_existing_files_are_repaired(cluster, kind):
    target, pool = make_directory(cluster, kind, f"old-{kind}")
    (pool / ".gantry/a").mkdir(parents=True)
    for name in ("a.raw", "a.qcow2", "c.qcow2.copy", "d.uefi", ".gantry/a/lease", "foreign.qcow2"):
        (pool / name).touch()
        (pool / name).chmod(0o644)
    cluster.ctl("pool", "create", f"old-{kind}", target)
    wait_until("they are repaired", lambda: open_to_others(pool) == [f"{pool}/foreign.qcow2 -rw-r--r--"], 30)


@pytest.mark.parametrize("kind", ["dir", "nfs"])
def test_linked_clone_with_private_backing_volume_is_hot_plugged(cluster, kind):
    pool, base, clone = f"links-{kind}", f"base-{kind}", f"clone-{kind}"
    target, path = make_directory(cluster, kind, pool)
    cluster.ctl("pool", "create", pool, target)
    cluster.ctl("vol", "create", f"{pool}/{base}", "1M")
    create_domain(cluster, base, f"{pool}/{base},qcow2,xvda,rw", "--no-start")
    cluster.ctl("template", "create", base, "--from", base)
    cluster.ctl("clone", base, clone)
    cluster.ctl("destroy", clone)
    cluster.ctl("block-detach", clone, "xvda")
    guest = DiskWriter(cluster, f"plugs-{kind}", pool, path)
    cluster.ctl("block-attach", guest.name, f"{pool}/{clone},qcow2,xvdb,rw")
    assert open_to_others(path) == []
    cluster.ctl("destroy", guest.name)
